//! Copies the output of a container into the log of its node, before Kubernetes discards it.

use std::io;
use std::path::Path;
use std::process::Stdio;

use rashomon_process::clock::Clock;
use rashomon_process::output::PipeReader;
use rashomon_sandbox::caught_signal::CaughtSignal;
use rashomon_sandbox::command::TaskProcess;

use super::requests;

/// A running `kubectl logs`.
#[derive(Debug)]
pub struct PodLog {
    process: TaskProcess,
    /// Reads the lines of the log.
    pub reader: PipeReader,
    /// The fatal signal that the log has reported, if any.
    pub signal: CaughtSignal,
}

impl PodLog {
    /// Appends the output that `arguments` select to `file`, and passes each line to the function that
    /// `watch` returns.
    pub fn start<Watch: Fn(&str) + Send + 'static>(
        arguments: &[&str],
        executable: &Path,
        file: &Path,
        clock: Clock,
        watch: impl FnOnce(CaughtSignal) -> Watch,
    ) -> io::Result<PodLog> {
        let task = requests::task(&[&["logs"], arguments].concat(), executable);
        let mut process = task.spawn(Stdio::null(), Stdio::piped())?;
        let output = process.child.stdout.take().expect("the command has a pipe");
        let signal = CaughtSignal::default();
        let reader = PipeReader::watched(output, file, Some(clock), watch(signal.clone()))?;
        Ok(PodLog { process, reader, signal })
    }

    /// Whether `kubectl logs` has ended.
    pub fn has_ended(&mut self) -> bool {
        !matches!(self.process.child.try_wait(), Ok(None))
    }
}

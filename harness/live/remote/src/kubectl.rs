//! Runs `kubectl`, which knows the user's context and every way to log in to a cluster.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rashomon_system_file::tool::{Background, CANNOT_RUN, supervised};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;

/// How long one call may take. `--request-timeout` would make kubectl ignore the service account of a pod.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Why a call of `kubectl` has no result.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It is not installed.
    #[error("no program `kubectl` is installed")]
    Missing,
    /// It did not end in time.
    #[error("kubectl got no answer from the cluster within {} s", TIMEOUT.as_secs())]
    Timeout,
    /// It failed with this message.
    #[error("{0}")]
    Failed(String),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        Error::Failed(format!("kubectl: {error}"))
    }
}

/// The command `kubectl` with these arguments.
pub fn command(arguments: &[&str]) -> Command {
    supervised(Command::new("kubectl").args(arguments), Background::Stays)
}

/// Runs `kubectl` with this standard input, and returns its standard output. Ctrl-C does not reach it.
pub fn run(arguments: &[&str], input: Option<&str>) -> Result<String, Error> {
    let mut command = command(arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let mut child = command.spawn()?;
    let (group, input) = (Pid::from_child(&child), input.unwrap_or_default().to_owned());
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        // If kubectl does not read its input, its own message says why.
        let _ = child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes()));
        let _ = sender.send(child.wait_with_output());
    });
    let output = receiver.recv_timeout(TIMEOUT).map_err(|_| {
        let _ = kill_process_group(group, Signal::KILL);
        Error::Timeout
    })??;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    if output.status.code() == Some(CANNOT_RUN) {
        return Err(Error::Missing);
    }
    let message = if output.stderr.is_empty() { output.stdout } else { output.stderr };
    Err(Error::Failed(without_log(&String::from_utf8_lossy(&message))))
}

/// Like [`run`] without input, for arguments that make `kubectl` print JSON.
pub fn json(arguments: &[&str]) -> Result<Value, Error> {
    serde_json::from_str(&run(arguments, None)?)
        .map_err(|error| Error::Failed(format!("kubectl printed no JSON: {error}")))
}

/// Leaves out log lines such as `E0101 12:00:00 ...`, which repeat the message for each retry.
fn without_log(message: &str) -> String {
    let is_log = |line: &str| line.get(1..5).is_some_and(|date| date.parse::<u16>().is_ok());
    message.trim().lines().filter(|line| !is_log(line)).collect::<Vec<_>>().join("\n")
}

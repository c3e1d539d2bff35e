//! Follows the file to which the Antithesis SDK of a program writes.

mod tail;

use std::io;
use std::path::Path;
use std::sync::mpsc::Sender;
use std::thread::JoinHandle;

use rashomon_core::NodeId;
use rashomon_process::clock::Clock;
use rashomon_process::machine::Machine;
use rashomon_process::notice::{Notice, Notices};
use rashomon_process::output::PipeReader;

use crate::line::CommandLine;
use crate::log_watch::LogWatch;
use tail::Tail;

/// The output of the SDK in one process of a node, or in one command of the tests.
#[derive(Clone, Copy)]
pub struct Output<'a> {
    /// The node, or [`NodeId::CLIENTS`] for the tests.
    pub node: NodeId,
    /// The folder of the node.
    pub dir: &'a Path,
    /// Which start of the node or of the tests this is.
    pub incarnation: u32,
    /// Collects the findings.
    pub watch: &'a LogWatch,
    /// The clock of the run.
    pub clock: Clock,
}

impl Output<'_> {
    /// Starts a thread that reads the SDK's file. The thread ends after the returned sender is dropped.
    pub fn follow(
        self,
        machine: &Machine,
        command: &CommandLine,
        notices: Notices,
    ) -> io::Result<(JoinHandle<()>, Sender<()>)> {
        let node = self.node;
        let clock = self.clock;
        let watch = self.watch.clone();
        let command = command.clone();
        let findings = watch.clone();
        let path = command.sdk_path(self.dir, self.incarnation);
        let (tail, running) = machine.run(move || Tail::create(path, &command, findings))?;
        let reader = PipeReader::watched(tail, &self.dir.join("sdk.jsonl"), None, move |line| {
            for notice in watch.sdk(|findings| findings.observe(clock.now(), node, line)) {
                // Pass on only the assertions of the user's tests, and not their events. An event can trigger
                // a fault at its source, and the tests are not a node.
                if node != NodeId::CLIENTS || matches!(notice, Notice::Assertion(..)) {
                    // If the world has ended, the findings still record the violation.
                    let _ = notices.blocking_send(notice);
                }
            }
        })?;
        Ok((reader.into_thread(), running))
    }
}

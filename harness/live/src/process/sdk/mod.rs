//! The assertions and events that a program reports through an Antithesis SDK.
//!
//! Outside Antithesis, these SDKs write JSON lines to the file that a variable of the environment names. The
//! program under test may write anything there, so everything that is kept or passed on has a limit.
//!
//! A false assertion stops the run at once, but the verdict on assertions is made after the nodes have ended.

mod message;
mod tail;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;
use std::thread::JoinHandle;
use std::time::Duration;

use rashomon_core::{Assertion, AssertionStatus, NodeId, Time, Value};

use super::control::MAX_LINE;
use super::log_watch::LogWatch;
use super::machine::Machine;
use super::notice::{Notice, Notices};
use super::output::PipeReader;
use crate::clock::Clock;
use crate::command::line::CommandLine;
use crate::container::enter::Entry;
use message::Message;
use tail::Tail;

/// The environment variable with the path of the file that an SDK writes.
pub(crate) const VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";

/// Maximum number of assertions per node. Violations have a separate limit.
const MAX_ASSERTIONS: usize = 2_000;
const MAX_VIOLATIONS: usize = 20;
/// Maximum number of distinct event names per node.
const MAX_NAMES: usize = 64;
/// Event limit per `WINDOW`. Beyond the limit, only the first event of each name is passed on.
const MAX_EVENTS: u32 = 500;
const WINDOW: Duration = Duration::from_millis(100);

/// The path of the file to which the SDK of a node writes. Some SDKs empty the file when they start, so each
/// start of the node gets a new file.
pub(crate) fn path(node: &Path, incarnation: u32, command: &CommandLine) -> PathBuf {
    // For a container, the file is kept in memory, because a file that a container can change must not
    // outlive the run.
    command.container.as_ref().map_or(node, Entry::stage).join(format!("sdk-{incarnation}.tmp"))
}

/// The output of the SDK in one process of a node, or in one command of the tests.
#[derive(Clone, Copy)]
pub(crate) struct Output<'a> {
    pub(crate) node: NodeId,
    /// The folder of the node.
    pub(crate) dir: &'a Path,
    pub(crate) incarnation: u32,
    pub(crate) watch: &'a LogWatch,
    pub(crate) clock: Clock,
}

impl Output<'_> {
    /// Starts a thread that reads the SDK's file. The thread ends after the returned sender is dropped.
    pub(crate) fn follow(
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
        let path = path(self.dir, self.incarnation, &command);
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

/// The first violation of an assertion at a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FalseAssertion {
    /// When the harness read the violation.
    pub at: Time,
    /// The assertion.
    pub assertion: Assertion,
    /// The details that the program passed; truncated text if they are long.
    pub details: Value,
}

/// What the SDK of a node has reported, over all its processes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SdkFindings {
    /// Its assertions, by name.
    pub assertions: BTreeMap<String, Assertion>,
    /// The violated assertions.
    pub violations: Vec<FalseAssertion>,
    /// Number of lines that are not valid SDK messages.
    pub malformed: u64,
    /// Number of events and assertions dropped because of a limit.
    pub dropped: u64,
    /// Whether some output was skipped or unreadable, so that a violation may have been missed.
    pub is_incomplete: bool,
    /// For each event name, the start of the last rate-limit window that had such an event.
    names: BTreeMap<String, Time>,
    /// When the current window began.
    window_start: Time,
    /// The number of events in the current window.
    window_events: u32,
}

impl SdkFindings {
    /// Parses a line and returns the notices to send to the world.
    pub(crate) fn observe(&mut self, at: Time, node: NodeId, line: &str) -> Vec<Notice> {
        let mut notices = Vec::new();
        // The Rust SDK writes the end of a line separately, so a line may have the messages of several
        // threads.
        for value in serde_json::Deserializer::from_str(line).into_iter::<Value>() {
            // A process can be killed while it writes.
            let is_torn = line.len() < MAX_LINE && value.as_ref().is_err_and(serde_json::Error::is_eof);
            match value.ok().and_then(Message::parse) {
                Some(Message::Assertion(assertion, details)) => {
                    if self.is_new_violation(&assertion) {
                        notices.push(Notice::Assertion(node, assertion.to_string()));
                        self.assertions.insert(assertion.name(), assertion.clone());
                        self.violations.push(FalseAssertion { at, assertion, details });
                    } else {
                        self.add(assertion);
                    }
                }
                Some(Message::Event(event)) if self.admit(at, &event.probe) => {
                    notices.push(Notice::Event(node, event));
                }
                Some(Message::Event(_)) => self.dropped += 1,
                Some(Message::Other) => {}
                None => {
                    self.malformed += 1;
                    self.is_incomplete |= !is_torn && line.contains(message::ASSERTION);
                    break;
                }
            }
        }
        notices
    }

    fn is_new_violation(&self, assertion: &Assertion) -> bool {
        assertion.status == AssertionStatus::Violated
            && self.violations.len() < MAX_VIOLATIONS
            && self.assertions.get(&assertion.name()).is_none_or(|known| known.status != assertion.status)
    }

    fn add(&mut self, assertion: Assertion) {
        match self.assertions.get(&assertion.name()) {
            Some(known) if known.status >= assertion.status => {}
            None if self.assertions.len() >= MAX_ASSERTIONS => self.dropped += 1,
            Some(_) | None => drop(self.assertions.insert(assertion.name(), assertion)),
        }
    }

    /// Counts an event. Returns false if it is beyond a limit.
    fn admit(&mut self, at: Time, name: &str) -> bool {
        if self.names.len() >= MAX_NAMES && !self.names.contains_key(name) {
            return false;
        }
        if at.since(self.window_start) >= WINDOW {
            self.window_start = at;
            self.window_events = 0;
        }
        self.window_events += 1;
        let is_first = self.names.insert(name.to_owned(), self.window_start) != Some(self.window_start);
        is_first || self.window_events <= MAX_EVENTS
    }
}

#[cfg(test)]
mod tests;

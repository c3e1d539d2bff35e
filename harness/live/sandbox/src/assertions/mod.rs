//! The assertions and events that a program reports through an Antithesis SDK.
//!
//! Outside Antithesis, these SDKs write JSON lines to the file that a variable of the environment names. The
//! program under test may write anything there, so everything that is kept or passed on has a limit.
//!
//! A false assertion stops the run at once, but the verdict on assertions is made after the nodes have ended.

mod message;

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::{Assertion, AssertionStatus, NodeId, Time, Value};
use rashomon_process::control::MAX_LINE;
use rashomon_process::notice::Notice;

use message::Message;

/// Maximum number of assertions per node. Violations have a separate limit.
const MAX_ASSERTIONS: usize = 2_000;
const MAX_VIOLATIONS: usize = 20;
/// Maximum number of distinct event names per node.
const MAX_NAMES: usize = 64;
/// Event limit per `WINDOW`. Beyond the limit, only the first event of each name is passed on.
const MAX_EVENTS: u32 = 500;
const WINDOW: Duration = Duration::from_millis(100);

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

//! Checks that polls return the messages that were sent, starting at the requested offsets.

use std::collections::BTreeSet;

use super::{Log, add};
use crate::findings::{Cited, Findings};

/// What a successful poll asked of one log, and what it got.
#[derive(Debug)]
pub(super) struct Poll {
    pub(super) from: Option<u64>,
    /// Offsets with their messages.
    pub(super) entries: Vec<(u64, u64)>,
    pub(super) op: Cited,
}

impl Log {
    /// Finds offsets with two messages, messages that were not sent, and gaps.
    pub(super) fn check_polls(&self, name: &str, findings: &mut Findings) {
        let polled = self.polls.iter().flat_map(|poll| poll.entries.iter().map(|entry| (*entry, poll.op)));
        for ((offset, message), op) in
            self.acknowledged.iter().map(|send| (send.entry, send.op)).chain(polled)
        {
            let (first, shown_by) = self.messages[&offset];
            if first != message {
                add(findings, "inconsistent-offsets", name, [shown_by, op], |[one, two]| {
                    format!(
                        "{first} and {message} both have the offset {offset} of {name} (ops {one} and {two})"
                    )
                });
            }
            let send = self.sends.get(&message);
            if send.is_none_or(|send| send.index() > op.completed()) {
                add(findings, "garbage-read", name, [*send.unwrap_or(&op), op], |[_, poll]| {
                    format!(
                        "a poll (op {poll}) returned {message} from {name}, but no send can have put it there"
                    )
                });
            }
        }
        for Poll { from, entries, op } in &self.polls {
            let mut next = *from;
            for (offset, _) in entries {
                let Some(next) = next.replace(offset.saturating_add(1)) else { continue };
                if *offset < next {
                    add(findings, "nonmonotonic-poll", name, [*op; 2], |[poll, _]| {
                        format!(
                            "the poll of op {poll} returned the offset {offset} of {name} where {next} or more was due"
                        )
                    });
                } else if let Some((skipped, (message, shown_by))) = self.messages.range(next..*offset).next()
                {
                    add(findings, "poll-skip", name, [*shown_by, *op], |[other, poll]| {
                        format!(
                            "the poll of op {poll} skipped {message}, which has the offset {skipped} of {name} (op {other})"
                        )
                    });
                }
            }
        }
    }

    /// The number of acknowledged messages that no poll returned.
    pub(super) fn unseen(&self) -> usize {
        let polled: BTreeSet<_> = self.polls.iter().flat_map(|poll| &poll.entries).collect();
        self.acknowledged.iter().filter(|send| !polled.contains(&send.entry)).count()
    }
}

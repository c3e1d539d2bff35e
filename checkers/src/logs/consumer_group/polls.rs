//! Checks that polls return the messages that were sent, starting at the requested offsets.

use std::collections::BTreeSet;

use rashomon_core::history::Pair;

use super::{Log, add};
use crate::anomalies::{Anomalies, impossible_read};

/// What a successful poll asked of one log, and what it got.
#[derive(Debug)]
pub(super) struct Poll<'h> {
    pub(super) from: Option<u64>,
    /// Offsets with their messages.
    pub(super) entries: Vec<(u64, u64)>,
    pub(super) pair: Pair<'h>,
}

impl Log<'_> {
    /// Finds offsets with two messages, messages that were not sent, and gaps.
    pub(super) fn check_polls(&self, name: &str, anomalies: &mut Anomalies) {
        let polled = self.polls.iter().flat_map(|poll| poll.entries.iter().map(|entry| (*entry, poll.pair)));
        for ((offset, message), pair) in self.acknowledged.iter().copied().chain(polled) {
            let (first, shown_by) = self.messages[&offset];
            if first != message {
                add(anomalies, "inconsistent-offsets", name, [shown_by, pair], |[one, two]| {
                    format!(
                        "{first} and {message} both have the offset {offset} of {name} (ops {one} and {two})"
                    )
                });
            }
            let send = self.sends.get(&message);
            if send.is_none_or(|send| impossible_read(&pair, send).is_some()) {
                add(anomalies, "garbage-read", name, [*send.unwrap_or(&pair), pair], |[_, op]| {
                    format!(
                        "a poll (op {op}) returned {message} from {name}, but no send can have put it there"
                    )
                });
            }
        }
        for Poll { from, entries, pair } in &self.polls {
            let mut next = *from;
            for (offset, _) in entries {
                let Some(next) = next.replace(offset.saturating_add(1)) else { continue };
                if *offset < next {
                    add(anomalies, "nonmonotonic-poll", name, [*pair; 2], |[op, _]| {
                        format!(
                            "the poll of op {op} returned the offset {offset} of {name} where {next} or more was due"
                        )
                    });
                } else if let Some((skipped, (message, shown_by))) = self.messages.range(next..*offset).next()
                {
                    add(anomalies, "poll-skip", name, [*shown_by, *pair], |[other, op]| {
                        format!(
                            "the poll of op {op} skipped {message}, which has the offset {skipped} of {name} (op {other})"
                        )
                    });
                }
            }
        }
    }

    /// The number of acknowledged messages that no poll returned.
    pub(super) fn unseen(&self) -> usize {
        let polled: BTreeSet<_> = self.polls.iter().flat_map(|poll| &poll.entries).collect();
        self.acknowledged.iter().filter(|(entry, _)| !polled.contains(entry)).count()
    }
}

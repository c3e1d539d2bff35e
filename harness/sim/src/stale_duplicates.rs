//! Stale duplicates: copies of old messages, delivered when they are most likely to cause harm.
//!
//! A node can mistake an old reply for a new reply only while it waits for a reply. That time is often a
//! single round trip, so a randomly delayed copy rarely arrives within it. Instead, the old message is
//! delivered just before a new message of the same kind on the same link.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Write as _};

use rashomon_core::{Link, Seed};

use crate::machine::Envelope;

/// Number of messages kept per link and kind. Each slot is replaced a quarter as often as the previous slot,
/// so their ages range from one message to about a thousand.
const KEPT: u32 = 6;

/// A sample of the earlier messages of each link, from which stale duplicates are chosen.
#[derive(Debug)]
pub(crate) struct StaleDuplicates {
    seed: Seed,
    /// Number of leading type and variant names that identify a kind of message: 1 to 4.
    names: u64,
    kept: BTreeMap<(Link, u64), Vec<Envelope>>,
}

impl StaleDuplicates {
    pub(crate) fn new(seed: Seed) -> StaleDuplicates {
        StaleDuplicates { seed, names: 1 + seed.0 % 4, kept: BTreeMap::new() }
    }

    /// Keeps a new message. If a copy is `wanted`, returns an older message of the same kind on the same
    /// link.
    pub(crate) fn exchange(&mut self, link: Link, new: &Envelope, wanted: bool) -> Option<Envelope> {
        let kind = kind(&new.message, self.names);
        let kept = self.kept.entry((link, kind)).or_default();
        let random = self.seed.split_number(link.to.0.into()).split_number(new.sequence).0;
        let old = (wanted && !kept.is_empty()).then(|| kept[(random >> 32) as usize % kept.len()].clone());
        if kept.len() < KEPT as usize {
            kept.insert(0, new.clone());
        } else {
            kept[(random.trailing_zeros() / 2).min(KEPT - 1) as usize] = new.clone();
        }
        // Traces and schedules identify the duplicate by the message that triggered it.
        old.map(|old| Envelope { sequence: new.sequence, ..old })
    }
}

/// Identifies the kind of a message by hashing the first `names` type and variant names in its debug output.
/// With several names, messages that are wrapped in the same outer variant get different kinds.
fn kind(message: &impl Debug, names: u64) -> u64 {
    struct Names {
        hash: Seed,
        left: u64,
    }
    impl fmt::Write for Names {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            if text.starts_with(|first: char| first.is_ascii_uppercase()) {
                *self = Names { hash: self.hash.split(text), left: self.left - 1 };
            }
            // Stop at a list, which holds only data. Returning an error stops the formatting.
            if self.left == 0 || text == "[" { Err(fmt::Error) } else { Ok(()) }
        }
    }
    let mut names = Names { hash: Seed(0), left: names };
    let _ = write!(names, "{message:?}");
    names.hash.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_depends_on_names_and_not_on_data() {
        assert_eq!(kind(&Some((1, ["A"])), 4), kind(&Some((2, ["B"])), 4));
        assert_ne!(kind(&Some(1), 1), kind(&None::<u8>, 1));
        let ok = Some(Ok::<u8, u8>(1));
        let error = Some(Err::<u8, u8>(1));
        assert_eq!(kind(&ok, 1), kind(&error, 1));
        assert_ne!(kind(&ok, 2), kind(&error, 2));
    }
}

//! What a node reports about its state, so that an invariant can say how two states differ.
//!
//! The digest decides whether states are equal. The excerpts only explain a difference. Their size is
//! bounded, because a node reports a fingerprint after every command.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

use rashomon_core::NodeId;
use serde::{Deserialize, Serialize};

use super::{Answer, Digest, LastRequest, Machine, Proposal, Register};

/// Maximum number of entries in an excerpt of a whole table of a machine.
const MAX_ENTRIES: usize = 16;
/// Maximum number of entries of one table that an explanation names.
const MAX_NAMED: usize = 3;

/// The number of entries of a table, and some of the entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excerpt<K, V>(usize, Vec<(K, V)>);

impl<K, V> Default for Excerpt<K, V> {
    fn default() -> Excerpt<K, V> {
        Excerpt(0, Vec::new())
    }
}

impl<K: Clone + Ord + Display, V: Display> Excerpt<K, V> {
    /// The entries of `table` that have one of these keys. `value` gives the reported form of each value.
    pub fn new<T>(
        table: &BTreeMap<K, T>,
        keys: impl IntoIterator<Item = K>,
        value: impl Fn(&T) -> V,
    ) -> Excerpt<K, V> {
        let entry = |key| table.get(&key).map(|found| (key, value(found)));
        Excerpt(table.len(), keys.into_iter().filter_map(entry).collect())
    }

    /// The last entries of `table`, at most `limit`.
    pub fn last<T>(table: &BTreeMap<K, T>, limit: usize, value: impl Fn(&T) -> V) -> Excerpt<K, V> {
        Excerpt::new(table, table.keys().rev().take(limit).cloned(), value)
    }

    /// The value of a key in words. `None` if the key may be among the omitted entries.
    fn value(&self, key: &K) -> Option<String> {
        let Excerpt(length, entries) = self;
        match entries.iter().find(|(other, _)| other == key) {
            Some((_, value)) => Some(value.to_string()),
            None => (entries.len() == *length).then(|| "missing".to_owned()),
        }
    }

    /// The differences that two excerpts prove, such as `register x is 7 at n1 and 8 at n2`. `noun` says what
    /// an entry is.
    pub fn differences(&self, other: &Self, noun: &str, [here, there]: [&dyn Display; 2]) -> Vec<String> {
        let sizes = (self.0 != other.0)
            .then(|| format!("the number of {noun}s is {} at {here} and {} at {there}", self.0, other.0));
        let keys: BTreeSet<&K> = self.1.iter().chain(&other.1).map(|(key, _)| key).collect();
        let entries = keys.into_iter().filter_map(|key| {
            let (ours, theirs) = (self.value(key)?, other.value(key)?);
            (ours != theirs).then(|| format!("{noun} {key} is {ours} at {here} and {theirs} at {there}"))
        });
        sizes.into_iter().chain(entries.take(MAX_NAMED)).collect()
    }

    fn examples(&self, noun: &str) -> impl Iterator<Item = String> {
        self.1.iter().take(MAX_NAMED).map(move |(key, value)| format!("{noun} {key} is {value}"))
    }
}

/// The digest of a state, with excerpts of its tables. It is printed as the digest.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    digest: Digest,
    registers: Excerpt<String, i64>,
    sets: Excerpt<String, Size>,
    sessions: Excerpt<u64, Session>,
}

/// The number of elements of a set.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Size(usize);

impl Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "of size {}", self.0)
    }
}

/// The last request of a session.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Session {
    sequence: u64,
    answer: Answer,
}

impl Machine {
    /// The fingerprint with the last few entries of each table.
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint {
            digest: self.digest(),
            registers: self.excerpt_of_registers(self.registers.rows().rev().take(MAX_ENTRIES)),
            sets: Excerpt::last(&self.sets, MAX_ENTRIES, |set| Size(set.len())),
            sessions: self.excerpt_of_sessions(self.sessions.rows().rev().take(MAX_ENTRIES)),
        }
    }

    /// The fingerprint with only the key and the session of the proposal that was just applied, if any.
    pub fn fingerprint_after(&self, proposal: Option<&Proposal>) -> Fingerprint {
        let key = proposal.map(|proposal| proposal.command.key());
        let register = key.and_then(|key| self.registers.get(key));
        let set = key.filter(|_| !self.sets.is_empty()).map(str::to_owned);
        let session = proposal.and_then(|proposal| self.sessions.get(&proposal.id?.session));
        Fingerprint {
            digest: self.digest(),
            registers: self.excerpt_of_registers(register),
            sets: Excerpt::new(&self.sets, set, |set| Size(set.len())),
            sessions: self.excerpt_of_sessions(session),
        }
    }

    fn excerpt_of_registers<'r>(&self, rows: impl IntoIterator<Item = &'r Register>) -> Excerpt<String, i64> {
        let entries = rows.into_iter().map(|Register(key, value)| (key.clone(), *value));
        Excerpt(self.registers.len(), entries.collect())
    }

    fn excerpt_of_sessions<'r>(
        &self,
        rows: impl IntoIterator<Item = &'r LastRequest>,
    ) -> Excerpt<u64, Session> {
        let entry = |&LastRequest(session, sequence, answer)| (session, Session { sequence, answer });
        Excerpt(self.sessions.len(), rows.into_iter().map(entry).collect())
    }
}

impl Fingerprint {
    /// How this state, at `here`, differs from the state at `there`. `None` if the states are equal.
    pub fn difference(&self, here: impl Display, other: &Fingerprint, there: impl Display) -> Option<String> {
        if self.digest == other.digest {
            return None;
        }
        let places: [&dyn Display; 2] = [&here, &there];
        let mut differences = self.registers.differences(&other.registers, "register", places);
        differences.extend(self.sets.differences(&other.sets, "set", places));
        differences.extend(self.sessions.differences(&other.sessions, "session", places));
        if differences.is_empty() {
            return Some(format!("at {here}, {}; at {there}, {}", self.examples(), other.examples()));
        }
        Some(differences.join("; "))
    }

    /// An error if two nodes have different states.
    pub fn all_equal<'a>(mut states: impl Iterator<Item = (NodeId, &'a Fingerprint)>) -> Result<(), String> {
        let Some((first, expected)) = states.next() else { return Ok(()) };
        states.try_for_each(|(node, state)| match expected.difference(first, state, node) {
            Some(difference) => Err(format!("{first} and {node} have different states: {difference}")),
            None => Ok(()),
        })
    }

    /// What is known of this state, for a difference that the excerpts do not locate.
    fn examples(&self) -> String {
        let mut parts: Vec<String> = self.registers.examples("register").collect();
        parts.extend(self.sets.examples("set"));
        parts.extend(self.sessions.examples("session"));
        parts.push(format!("the digest is {}", self.digest));
        parts.join(", ")
    }
}

/// The fingerprint of a state that is not a [`Machine`]. It has no excerpts.
impl From<Digest> for Fingerprint {
    fn from(digest: Digest) -> Fingerprint {
        Fingerprint { digest, ..Fingerprint::default() }
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(&self.digest, f)
    }
}

impl Display for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "request {} ({:?})", self.sequence, self.answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Command;

    /// The fingerprint of a large state after one more write.
    fn after_write(key: u32, value: i64) -> Fingerprint {
        let write =
            |key: u32, value| Proposal { id: None, command: Command::Write { key: key.to_string(), value } };
        let mut machine = Machine::new();
        for key in 0..100 {
            machine.apply(&write(key, 0));
        }
        machine.apply(&write(key, value));
        machine.fingerprint_after(Some(&write(key, value)))
    }

    #[test]
    fn a_difference_has_the_key_and_both_values() {
        let difference = after_write(5, 7).difference("n1", &after_write(5, 8), "n2");
        assert_eq!(difference.unwrap(), "register 5 is 7 at n1 and 8 at n2");
    }

    #[test]
    fn equal_states_may_have_different_excerpts() {
        assert_eq!(after_write(5, 0).difference("n1", &after_write(6, 0), "n2"), None);
    }

    #[test]
    fn an_omitted_entry_is_not_called_missing() {
        let difference = after_write(5, 7).difference("n1", &after_write(6, 8), "n2").unwrap();
        assert!(difference.starts_with("at n1, register 5 is 7,"), "{difference}");
        assert!(difference.contains("at n2, register 6 is 8,"), "{difference}");
    }
}

//! The replicated log: entries after a prefix that is discarded.

use std::collections::VecDeque;

use rashomon_core::{NodeId, SmallSet};
use rashomon_kit::kv::{Digest, Hasher, Machine};

use super::protocol::{Entry, Index, Payload, Position, Prefix, Term};
use super::state::StateMachine;

/// Maximum number of bytes of JSON that the entries of one message have. With the rest of the message and its
/// frame, they stay below 8 KiB.
const BATCH_BYTES: usize = 6 << 10;

impl<M: StateMachine> Entry<M> {
    /// The digest of a log that ends with this entry, given that of the log before it.
    fn chain(&self, before: Digest) -> Digest {
        let hasher = Hasher::new("entry").number(before.0).number(self.term.0);
        match &self.payload {
            Payload::Noop => hasher.text("noop"),
            Payload::Run(command) => M::hash(command, hasher),
            Payload::Configuration(members) => members
                .iter()
                .fold(hasher.text("configuration"), |hasher, member| hasher.number(member.0.into())),
        }
        .finish()
    }

    fn bytes(&self) -> usize {
        serde_json::to_string(self).expect("an entry is plain data").len() + 1
    }
}

#[derive(Clone, Debug)]
struct Slot<M: StateMachine> {
    entry: Entry<M>,
    chain: Digest,
    bytes: usize,
}

/// The log of one node.
///
/// With each entry it keeps the *chain*, a digest of the whole log up to there. Log matching (5.3) then
/// means: equal index and term, equal chain.
#[derive(Clone, Debug)]
pub(super) struct Log<M: StateMachine = Machine> {
    base: Prefix,
    slots: VecDeque<Slot<M>>,
    /// The configurations after the base, with their indices.
    configurations: VecDeque<(Index, SmallSet<NodeId>)>,
}

impl<M: StateMachine> Log<M> {
    /// A log whose entries up to here are discarded.
    pub(super) fn starting_at(base: Prefix) -> Log<M> {
        Log { base, slots: VecDeque::new(), configurations: VecDeque::new() }
    }

    /// The latest configuration, committed or not.
    pub(super) fn members(&self) -> &SmallSet<NodeId> {
        self.configurations.back().map_or(&self.base.members, |(_, members)| members)
    }

    /// The index of the latest configuration, or of the base if that is later.
    pub(super) fn configured_at(&self) -> Index {
        self.configurations.back().map_or(self.base.last.index, |(index, _)| *index)
    }

    /// The summary of the discarded entries.
    pub(super) fn base(&self) -> &Prefix {
        &self.base
    }

    /// The position of the last entry.
    pub(super) fn last(&self) -> Position {
        match self.slots.back() {
            None => self.base.last,
            Some(slot) => {
                Position { term: slot.entry.term, index: self.base.last.index.plus(self.slots.len()) }
            }
        }
    }

    /// The digest of the whole log.
    pub(super) fn chain(&self) -> Digest {
        self.slots.back().map_or(self.base.chain, |slot| slot.chain)
    }

    fn slot(&self, index: Index) -> Option<&Slot<M>> {
        self.slots.get(index.0.checked_sub(self.base.last.index.0 + 1)? as usize)
    }

    /// The entry at an index, if the log has it.
    pub(super) fn entry(&self, index: Index) -> Option<&Entry<M>> {
        self.slot(index).map(|slot| &slot.entry)
    }

    /// The term at an index; it is known for the base too.
    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        let base = self.base.last;
        if index == base.index { Some(base.term) } else { self.entry(index).map(|entry| entry.term) }
    }

    /// The log up to an index, if the log has that entry or starts after it.
    pub(super) fn prefix(&self, index: Index) -> Option<Prefix> {
        if index == self.base.last.index {
            return Some(self.base.clone());
        }
        let Slot { entry, chain, .. } = self.slot(index)?;
        let latest = self.configurations.iter().rev().find(|(at, _)| *at <= index);
        let members = latest.map_or(&self.base.members, |(_, members)| members).clone();
        Some(Prefix { last: Position { term: entry.term, index }, chain: *chain, members })
    }

    /// The first index with the same term as `index`, as far as the log goes back.
    pub(super) fn first_of_term_at(&self, index: Index) -> Index {
        let term = self.term_at(index);
        let mut first = index;
        while first.previous() > self.base.last.index && self.term_at(first.previous()) == term {
            first = first.previous();
        }
        first
    }

    /// The last index up to `limit` whose entry has this term.
    pub(super) fn last_of_term(&self, term: Term, limit: Index) -> Option<Index> {
        let mut index = limit.min(self.last().index);
        // Terms never fall along a log, so the search ends at a lower one.
        while let Some(found) = self.term_at(index)
            && found >= term
        {
            if found == term {
                return Some(index);
            }
            if index == self.base.last.index {
                return None;
            }
            index = index.previous();
        }
        None
    }

    /// Appends an entry.
    pub(super) fn push(&mut self, entry: Entry<M>) {
        let (chain, bytes) = (entry.chain(self.chain()), entry.bytes());
        if let Payload::Configuration(members) = &entry.payload {
            self.configurations.push_back((self.last().index.next(), members.clone()));
        }
        self.slots.push_back(Slot { entry, chain, bytes });
    }

    /// Removes this entry and all after it.
    pub(super) fn truncate_from(&mut self, index: Index) {
        self.slots.truncate(index.0.saturating_sub(self.base.last.index.0 + 1) as usize);
        // When the entry of a configuration is gone, the one before it is active again (dissertation 4.1).
        self.configurations.retain(|(at, _)| *at < index);
    }

    /// Discards all entries up to this one, if the log has it.
    pub(super) fn discard_to(&mut self, index: Index) {
        if let Some(base) = self.prefix(index) {
            self.slots.drain(..(index.0 - self.base.last.index.0) as usize);
            self.configurations.retain(|(at, _)| *at > index);
            self.base = base;
        }
    }

    /// The entries from `first` on that fit into one message: at most `count`, and at least one if there is
    /// one.
    pub(super) fn batch(&self, first: Index, count: usize) -> Vec<Entry<M>> {
        let mut bytes = 0;
        let skip = first.0.saturating_sub(self.base.last.index.0 + 1) as usize;
        let fits = |slot: &&Slot<M>| {
            let fits = bytes == 0 || bytes + slot.bytes <= BATCH_BYTES;
            bytes += slot.bytes;
            fits
        };
        let slots = self.slots.iter().skip(skip).take(count).take_while(fits);
        slots.map(|slot| slot.entry.clone()).collect()
    }

    /// All entries, in batches that each fit into one message, with the index of the first entry of each.
    pub(super) fn batches(&self) -> Vec<(Index, Vec<Entry<M>>)> {
        let mut batches = Vec::new();
        let mut first = self.base.last.index.next();
        while first <= self.last().index {
            let entries = self.batch(first, usize::MAX);
            let next = first.plus(entries.len());
            batches.push((first, entries));
            first = next;
        }
        batches
    }
}

#[cfg(test)]
mod tests {
    use rashomon_kit::kv::{Command, LONGEST_KEY, Proposal};

    use super::*;

    fn log(terms: &[u64]) -> Log {
        let mut log = Log::starting_at(Prefix::default());
        for term in terms {
            log.push(Entry { term: Term(*term), payload: Payload::Noop });
        }
        log
    }

    fn position(index: u64, term: u64) -> Position {
        Position { term: Term(term), index: Index(index) }
    }

    #[test]
    fn discarding_keeps_indices_and_digests() {
        let mut log = log(&[1, 1, 2, 3]);
        let chain = log.chain();
        log.discard_to(Index(2));
        assert_eq!((log.base().last, log.last(), log.chain()), (position(2, 1), position(4, 3), chain));
        assert_eq!((log.term_at(Index(2)), log.term_at(Index(1))), (Some(Term(1)), None));
        log.truncate_from(Index(3));
        assert_eq!(log.last(), position(2, 1));
        log.discard_to(Index(9));
        assert_eq!(log.base().last, position(2, 1), "an entry that the log does not have");
    }

    #[test]
    fn the_latest_configuration_counts_and_goes_with_its_entry() {
        let members = |count| NodeId::first(count).into_iter().collect::<SmallSet<NodeId>>();
        let mut log = Log::starting_at(Prefix { members: members(5), ..Prefix::default() });
        let push = |log: &mut Log, payload| log.push(Entry { term: Term(1), payload });
        push(&mut log, Payload::Noop);
        assert_eq!((log.members(), log.configured_at()), (&members(5), Index(0)));
        push(&mut log, Payload::Configuration(members(4)));
        push(&mut log, Payload::Noop);
        push(&mut log, Payload::Configuration(members(3)));
        assert_eq!((log.members(), log.configured_at()), (&members(3), Index(4)));
        assert_eq!([0, 1, 2, 3, 4].map(|at| log.prefix(Index(at)).unwrap().members.len()), [5, 5, 4, 4, 3]);
        log.truncate_from(Index(4));
        assert_eq!((log.members(), log.configured_at()), (&members(4), Index(2)));
        log.discard_to(Index(3));
        assert_eq!((log.members(), log.configured_at()), (&members(4), Index(3)));
    }

    #[test]
    fn logs_that_differ_before_their_last_entry_have_different_digests() {
        assert_ne!(log(&[1, 2, 4]).chain(), log(&[2, 2, 4]).chain());
        assert_eq!(Some(log(&[1, 2, 4]).chain()), log(&[1, 2, 4, 4]).prefix(Index(3)).map(|log| log.chain));
    }

    #[test]
    fn the_first_and_the_last_entry_of_a_term_are_found() {
        let mut log = log(&[1, 1, 4, 4, 5]);
        assert_eq!(log.first_of_term_at(Index(4)), Index(3));
        assert_eq!(log.last_of_term(Term(4), Index(5)), Some(Index(4)));
        assert_eq!(log.last_of_term(Term(3), Index(5)), None);
        assert_eq!(log.last_of_term(Term(1), Index(1)), Some(Index(1)));
        assert_eq!(log.last_of_term(Term(0), Index(3)), Some(Index(0)), "before the first entry");
        log.discard_to(Index(3));
        assert_eq!(log.first_of_term_at(Index(4)), Index(4), "the base itself is gone");
        assert_eq!(log.last_of_term(Term(4), Index(3)), Some(Index(3)), "but its term is known");
        assert_eq!(log.last_of_term(Term(1), Index(5)), None);
    }

    #[test]
    fn a_batch_fits_into_a_message_and_is_never_empty() {
        let mut log = log(&[]);
        for number in 0..100 {
            let command = Command::Write { key: "\u{1}".repeat(LONGEST_KEY / 6), value: number };
            log.push(Entry { term: Term(1), payload: Payload::Run(Proposal { id: None, command }) });
        }
        let batch = log.batch(Index(3), 64);
        assert!(batch.len() > 1);
        assert!(serde_json::to_string(&batch).unwrap().len() <= BATCH_BYTES + 2);
        assert_eq!(log.batch(Index(100), 64).len(), 1);
        assert!(log.batch(Index(101), 64).is_empty());
        let batches = log.batches();
        assert_eq!(batches[0].0, Index(1));
        assert_eq!(batches.iter().map(|(_, entries)| entries.len()).sum::<usize>(), 100);
    }
}

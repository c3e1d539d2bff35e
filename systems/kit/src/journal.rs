//! State that survives a restart: a log of its changes, which a checkpoint replaces from time to time.

use std::ops::Deref;

use rashomon_core::{Context, Protocol};

/// State that changes only by records.
pub trait Journaled: Default {
    /// One change.
    type Record;

    /// Applies a change. Called when the record is appended, and again when the log is replayed after a
    /// restart.
    fn apply(&mut self, record: &Self::Record);

    /// The records that rebuild this state from the default state. A checkpoint replaces the log with them.
    fn snapshot(&self) -> Vec<Self::Record>;

    /// How many ordinary records cost as much to write as this `snapshot` of the state.
    fn weight(&self, snapshot: &[Self::Record]) -> usize {
        snapshot.len()
    }
}

/// Durable state. It can be read like the state itself, and changed only by [`append`](Journal::append).
#[derive(Debug, Default)]
pub struct Journal<S> {
    state: S,
    /// The number of records in the log, in which a checkpoint counts with its weight.
    length: usize,
    /// The weight of the last checkpoint. It is 0 after a start, so a long replay soon causes a checkpoint.
    checkpointed: usize,
}

impl<S: Journaled> Journal<S> {
    /// Rebuilds the state by replaying the records of the log.
    pub fn restore(records: impl IntoIterator<Item = S::Record>) -> Journal<S> {
        let mut journal = Journal::<S>::default();
        for record in records {
            journal.state.apply(&record);
            journal.length += 1;
        }
        journal
    }

    /// Applies and persists a record. A checkpoint replaces the node's whole log, so a node has only one
    /// journal.
    pub fn append<P: Protocol<Record: From<S::Record>>>(
        &mut self,
        record: S::Record,
        cx: &mut Context<'_, P>,
    ) {
        self.state.apply(&record);
        self.length += 1;
        // Waiting until the log has doubled keeps the cost for each record constant.
        if self.length < 2 * self.checkpointed + cx.limit(512, 8) {
            return cx.persist(record.into());
        }
        let snapshot = self.state.snapshot();
        let weight = self.state.weight(&snapshot);
        (self.length, self.checkpointed) = (weight, weight);
        cx.checkpoint(snapshot.into_iter().map(Into::into).collect());
    }
}

impl<S> Deref for Journal<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.state
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Effect, NodeId, Seed, Time};

    use super::*;

    #[derive(Default)]
    struct Sum(u64);

    impl Journaled for Sum {
        type Record = u64;

        fn apply(&mut self, record: &u64) {
            self.0 += record;
        }

        fn snapshot(&self) -> Vec<u64> {
            vec![self.0]
        }
    }

    impl Protocol for Sum {
        type Message = ();
        type Timer = ();
        type Record = u64;
        type Request = ();
        type Reply = ();
        type Probe = ();
    }

    #[test]
    fn the_log_stays_short_and_restores_the_state_after_every_record() {
        let (mut log, mut rng) = (Vec::new(), Seed(1).rng());
        for number in 1..=100 {
            let mut effects: Vec<Effect<Sum>> = Vec::new();
            let cx = Context::new(NodeId(1), Time::ZERO, &[], &mut rng, &mut effects);
            Journal::<Sum>::restore(log.clone()).append(number, &mut cx.with_small_limits(true));
            match effects.remove(0) {
                Effect::Persist(record) => log.push(record),
                Effect::Checkpoint(records) => log = records,
                _ => unreachable!(),
            }
            assert!(log.len() < 8);
            assert_eq!(Journal::<Sum>::restore(log.clone()).0, number * (number + 1) / 2);
        }
    }
}

//! The history of a server: transactions in the order of their zxids.
//!
//! Two histories with the same transaction are equal up to that transaction, for three reasons: a leader
//! assigns each zxid only once, a follower has the leader's history before it gets anything new, and a
//! channel loses and reorders nothing.

use rashomon_kit::SharedList;
use serde::{Deserialize, Serialize};

use super::protocol::{Epoch, Transaction, Zxid};

/// Maximum number of bytes of transactions in a message.
const MAX_BYTES: usize = 6 << 10;
/// Maximum number of epochs that a follower names. All of them fit into a message.
const MAX_EPOCHS: usize = 300;

/// A history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Log(SharedList<Transaction>);

impl Log {
    /// The last transaction.
    pub(super) fn last(&self) -> Zxid {
        self.0.last().map_or_default(|transaction| transaction.zxid)
    }

    /// How many transactions there are up to this one.
    pub(super) fn place(&self, zxid: Zxid) -> usize {
        self.0.partition_point(|transaction| transaction.zxid <= zxid)
    }

    /// The transactions after `after`, up to and including `to`.
    pub(super) fn range(&self, after: Zxid, to: Zxid) -> impl Iterator<Item = &Transaction> {
        self.0.range(self.place(after)..self.place(to))
    }

    pub(super) fn append(&mut self, transactions: impl IntoIterator<Item = Transaction>) {
        for transaction in transactions {
            self.0.push(transaction);
        }
    }

    /// Removes everything after `to`.
    pub(super) fn truncate(&mut self, to: Zxid) {
        self.0.truncate(self.place(to));
    }

    /// The last transaction of an epoch before this one, if there is any.
    fn last_before(&self, epoch: Epoch) -> Option<Zxid> {
        let count = self.0.partition_point(|transaction| transaction.zxid.epoch < epoch);
        Some(self.0[count.checked_sub(1)?].zxid)
    }

    /// The last transaction of an epoch, if there is any.
    fn end_of(&self, epoch: Epoch) -> Option<Zxid> {
        self.last_before(Epoch(epoch.0 + 1)).filter(|last| last.epoch == epoch)
    }

    /// The last transaction of each epoch, the latest ones only.
    pub(super) fn ends(&self) -> Vec<Zxid> {
        let last = self.0.last().map(|transaction| transaction.zxid);
        let ends = std::iter::successors(last, |end| self.last_before(end.epoch));
        let mut ends: Vec<Zxid> = ends.take(MAX_EPOCHS).collect();
        ends.reverse();
        ends
    }

    /// The last transaction that this history shares with another. `ends` has the other history's last zxid
    /// of each epoch.
    ///
    /// Within the latest epoch that both histories contain, one is a prefix of the other. So the lower of
    /// their two ends is the answer.
    pub(super) fn common(&self, ends: &[Zxid]) -> Zxid {
        let shared = ends.iter().rev().find_map(|end| self.end_of(end.epoch).map(|own| own.min(*end)));
        shared.unwrap_or_default()
    }

    /// The transactions after this one, in parts that each fit into a message.
    pub(super) fn batches(&self, after: Zxid) -> Vec<Vec<Transaction>> {
        let (mut batches, mut filled) = (Vec::new(), usize::MAX);
        for transaction in self.range(after, self.last()) {
            let bytes = serde_json::to_vec(transaction).expect("a transaction is plain data").len() + 1;
            if filled.saturating_add(bytes) > MAX_BYTES {
                batches.push(Vec::new());
                filled = 0;
            }
            filled += bytes;
            batches.last_mut().expect("the first transaction begins a part").push(transaction.clone());
        }
        batches
    }
}

#[cfg(test)]
mod tests {
    use super::super::protocol::Change;
    use super::*;

    fn zxid(epoch: u64, counter: u64) -> Zxid {
        Zxid { epoch: Epoch(epoch), counter }
    }

    /// A history with the given number of transactions in each epoch.
    fn log(epochs: &[(u64, u64)]) -> Log {
        let mut log = Log::default();
        for (epoch, count) in epochs {
            let transaction =
                |counter| Transaction { zxid: zxid(*epoch, counter), origin: None, change: Change::Nothing };
            log.append((1..=*count).map(transaction));
        }
        log
    }

    #[test]
    fn the_common_part_ends_in_the_latest_epoch_of_both() {
        let leader = log(&[(1, 10), (3, 4)]);
        for (follower, common) in [
            (log(&[(1, 7)]), zxid(1, 7)),
            (log(&[(1, 12)]), zxid(1, 10)),
            (log(&[(1, 8), (2, 5)]), zxid(1, 8)),
            (log(&[(1, 10), (3, 9)]), zxid(3, 4)),
            (log(&[(2, 5)]), Zxid::default()),
            (log(&[]), Zxid::default()),
        ] {
            assert_eq!(leader.common(&follower.ends()), common, "{:?}", follower.ends());
        }
    }

    #[test]
    fn parts_of_a_history_fit_into_messages() {
        let log = log(&[(1, 300), (2, 5)]);
        let batches = log.batches(zxid(1, 100));
        assert!(batches.len() > 1);
        assert!(batches.iter().all(|batch| serde_json::to_vec(batch).unwrap().len() <= MAX_BYTES + 2));
        assert!(batches.iter().flatten().eq(log.range(zxid(1, 100), log.last())));
        assert!(log.batches(log.last()).is_empty());
    }
}

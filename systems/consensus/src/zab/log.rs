//! The history of a server: transactions in the order of their zxids.
//!
//! Two histories with the same transaction are equal up to that transaction, for three reasons: a leader
//! assigns each zxid only once, a follower has the leader's history before it gets anything new, and a
//! channel loses and reorders nothing.

use serde::{Deserialize, Serialize};

use super::protocol::{Epoch, Transaction, Zxid};

/// Maximum number of bytes of transactions in a message.
pub(super) const MAX_BYTES: usize = 6 << 10;
/// Maximum number of epochs that a follower names. All of them fit into a message.
const MAX_EPOCHS: usize = 300;

/// A history, without the old transactions that a snapshot has replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Log {
    /// The last transaction that was purged, and how many there were.
    base: Zxid,
    purged: usize,
    transactions: Vec<Transaction>,
}

impl Log {
    /// A history whose `purged` transactions up to `base` are all in a snapshot.
    pub(super) fn after(base: Zxid, purged: usize) -> Log {
        Log { base, purged, transactions: Vec::new() }
    }

    /// The last transaction.
    pub(super) fn last(&self) -> Zxid {
        self.transactions.last().map_or(self.base, |transaction| transaction.zxid)
    }

    /// Whether it still has all transactions after this one.
    pub(super) fn continues(&self, zxid: Zxid) -> bool {
        zxid >= self.base
    }

    /// How many of the transactions up to this one it still has.
    pub(super) fn kept(&self, zxid: Zxid) -> usize {
        self.transactions.partition_point(|transaction| transaction.zxid <= zxid)
    }

    /// How many transactions there are up to this one.
    pub(super) fn place(&self, zxid: Zxid) -> usize {
        self.purged + self.kept(zxid)
    }

    /// The transactions after `after`, up to and including `to`.
    pub(super) fn range(&self, after: Zxid, to: Zxid) -> &[Transaction] {
        self.transactions.get(self.kept(after)..self.kept(to)).unwrap_or_default()
    }

    pub(super) fn append(&mut self, transactions: impl IntoIterator<Item = Transaction>) {
        self.transactions.extend(transactions);
    }

    /// Removes everything after `to`.
    pub(super) fn truncate(&mut self, to: Zxid) {
        self.transactions.truncate(self.kept(to));
    }

    /// Removes the transactions up to `to`, except for the `spared` latest of them.
    pub(super) fn purge(&mut self, to: Zxid, spared: usize) {
        let count = self.kept(to).saturating_sub(spared);
        self.purged += count;
        if let Some(last) = self.transactions.drain(..count).next_back() {
            self.base = last.zxid;
        }
    }

    /// The last transaction of an epoch before this one, if the history still shows it.
    fn last_before(&self, epoch: Epoch) -> Option<Zxid> {
        match self.transactions.partition_point(|transaction| transaction.zxid.epoch < epoch) {
            0 => (self.purged > 0 && self.base.epoch < epoch).then_some(self.base),
            count => Some(self.transactions[count - 1].zxid),
        }
    }

    /// The last transaction of an epoch, if there is any.
    fn end_of(&self, epoch: Epoch) -> Option<Zxid> {
        self.last_before(Epoch(epoch.0 + 1)).filter(|last| last.epoch == epoch)
    }

    /// The last transaction of each epoch, the latest ones only.
    pub(super) fn ends(&self) -> Vec<Zxid> {
        let last = self.last_before(Epoch(u64::MAX));
        let ends = std::iter::successors(last, |end| self.last_before(end.epoch));
        let mut ends: Vec<Zxid> = ends.take(MAX_EPOCHS).collect();
        ends.reverse();
        ends
    }

    /// The last transaction that this history shares with another. `ends` has the other history's last zxid
    /// of each epoch.
    ///
    /// Within the latest epoch that both histories contain, one is a prefix of the other. So the lower of
    /// their two ends is the answer. If that epoch was purged, the answer is zero.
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
    fn a_purged_history_continues_only_those_that_reach_its_base() {
        let mut leader = log(&[(1, 10), (3, 6)]);
        leader.purge(zxid(3, 5), 2);
        assert_eq!((leader.kept(zxid(3, 5)), leader.place(zxid(3, 5))), (2, 15));
        let continues = |follower: Log| leader.continues(leader.common(&follower.ends()));
        assert!(continues(log(&[(1, 10), (3, 3)])));
        assert!(continues(Log::after(zxid(3, 4), 14)));
        assert!(!continues(log(&[(1, 10), (3, 2)])));
        assert!(!continues(log(&[(1, 8), (2, 5)])));
        assert!(!continues(log(&[])));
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

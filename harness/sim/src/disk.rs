//! The disk of one node.

use rand::RngExt;
use rashomon_core::Rng;

/// A change of the log.
#[derive(Clone, Debug)]
pub(crate) enum Write<R> {
    /// Adds a record.
    Append(R),
    /// Atomically replaces all records.
    Checkpoint(Vec<R>),
}

/// A log that can lose unsynced writes.
///
/// As in the live world, a sync covers every write that waits when it begins. Later writes are only in the
/// memory of the process and are lost with it.
#[derive(Debug)]
pub(crate) struct Disk<R> {
    /// The durable records.
    log: Vec<R>,
    /// The writes that the operating system has received, and is syncing.
    syncing: Vec<Write<R>>,
    /// The writes that are only in the memory of the process, and wait for the next sync.
    waiting: Vec<Write<R>>,
}

impl<R> Disk<R> {
    pub(crate) fn new() -> Disk<R> {
        Disk { log: Vec::new(), syncing: Vec::new(), waiting: Vec::new() }
    }

    /// The records that a process gets when it starts.
    pub(crate) fn records(&self) -> &[R] {
        &self.log
    }

    /// Adds a write, which waits for the next sync.
    pub(crate) fn write(&mut self, write: Write<R>) {
        self.waiting.push(write);
    }

    /// Begins to sync the pending writes. Returns their number, or 0 if a sync is already in progress.
    pub(crate) fn begin_sync(&mut self) -> usize {
        if !self.syncing.is_empty() {
            return 0;
        }
        std::mem::swap(&mut self.syncing, &mut self.waiting);
        self.syncing.len()
    }

    /// The writes that are being synced.
    pub(crate) fn syncing(&self) -> &[Write<R>] {
        &self.syncing
    }

    /// Ends the sync and returns how many writes became durable.
    pub(crate) fn end_sync(&mut self) -> usize {
        let mut writes = std::mem::take(&mut self.syncing);
        let count = writes.len();
        writes.drain(..).for_each(|write| self.apply(write));
        // The empty vector keeps its memory for the next sync.
        self.syncing = writes;
        count
    }

    fn apply(&mut self, write: Write<R>) {
        match write {
            Write::Append(record) => self.log.push(record),
            Write::Checkpoint(records) => self.log = records,
        }
    }

    /// Simulates the death of the process. The operating system still has the records that it was given. A
    /// checkpoint that was not finished is lost, with everything after it.
    pub(crate) fn process_died(&mut self) {
        self.waiting.clear();
        for write in std::mem::take(&mut self.syncing) {
            match write {
                Write::Append(record) => self.log.push(record),
                Write::Checkpoint(_) => break,
            }
        }
    }

    /// The power fails: the data being synced is cut at a random byte, and a torn record is dropped at the
    /// next start. Returns the number of lost bytes; `bytes` gives the size of a record.
    pub(crate) fn power_failed(&mut self, rng: &mut Rng, bytes: impl Fn(&R) -> u64) -> u64 {
        self.waiting.clear();
        let writes = std::mem::take(&mut self.syncing);
        let sizes: Vec<u64> = writes.iter().map(|write| size(write, &bytes)).collect();
        let total: u64 = sizes.iter().sum();
        // In half of all failures, nothing has reached the disk yet.
        let cut = if rng.random_bool(0.5) { 0 } else { rng.random_range(0..=total) };
        let mut end = 0;
        for (write, size) in writes.into_iter().zip(sizes) {
            end += size;
            if end > cut {
                break;
            }
            self.apply(write);
        }
        total - cut
    }
}

/// The size of a write on a real disk without checksums.
fn size<R>(write: &Write<R>, bytes: impl Fn(&R) -> u64) -> u64 {
    match write {
        Write::Append(record) => bytes(record),
        // One extra byte stands for the directory entry, without which a checkpoint does not exist.
        Write::Checkpoint(records) => 1 + records.iter().map(bytes).sum::<u64>(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rashomon_core::Seed;

    use super::*;

    fn disk(durable: &[u32], syncing: &[Write<u32>], waiting: &[u32]) -> Disk<u32> {
        let mut disk = Disk::new();
        for record in durable {
            disk.write(Write::Append(*record));
        }
        disk.begin_sync();
        disk.end_sync();
        for write in syncing {
            disk.write(write.clone());
        }
        assert_eq!(disk.begin_sync(), syncing.len());
        for record in waiting {
            disk.write(Write::Append(*record));
        }
        disk
    }

    #[test]
    fn a_sync_covers_what_waited_when_it_began() {
        let mut disk = disk(&[1], &[Write::Append(2), Write::Append(3)], &[4]);
        assert_eq!(disk.records(), [1]);
        assert_eq!(disk.begin_sync(), 0, "one sync at a time");
        disk.end_sync();
        assert_eq!(disk.records(), [1, 2, 3]);
        assert_eq!(disk.begin_sync(), 1);
        disk.end_sync();
        assert_eq!(disk.records(), [1, 2, 3, 4]);
    }

    #[test]
    fn a_kill_keeps_what_the_operating_system_was_given() {
        let mut written = disk(&[1], &[Write::Append(2), Write::Append(3)], &[4]);
        written.process_died();
        assert_eq!(written.records(), [1, 2, 3]);
        assert_eq!(written.begin_sync(), 0);
        let mut unfinished =
            disk(&[1], &[Write::Append(2), Write::Checkpoint(vec![9]), Write::Append(3)], &[]);
        unfinished.process_died();
        assert_eq!(unfinished.records(), [1, 2]);
    }

    #[test]
    fn a_power_failure_keeps_a_prefix_of_what_was_not_synced() {
        let writes =
            [Write::Append(20), Write::Append(30), Write::Checkpoint(vec![40, 41]), Write::Append(50)];
        let mut seen = BTreeSet::new();
        for seed in 0..200 {
            let mut disk = disk(&[10], &writes, &[60]);
            let lost = disk.power_failed(&mut Seed(seed).rng(), |_| 2);
            assert_eq!(lost == 0, disk.records() == [40, 41, 50]);
            seen.insert(disk.records().to_vec());
        }
        let prefixes: [&[u32]; 5] = [&[10], &[10, 20], &[10, 20, 30], &[40, 41], &[40, 41, 50]];
        assert_eq!(seen, prefixes.into_iter().map(<[u32]>::to_vec).collect());
    }

    #[test]
    fn a_power_failure_loses_nothing_if_all_is_synced() {
        let mut disk = disk(&[1, 2], &[], &[3]);
        assert_eq!(disk.power_failed(&mut Seed(1).rng(), |_| 2), 0);
        assert_eq!(disk.records(), [1, 2]);
    }
}

//! Chooses the keys of registers so that an overwrite does not hide a lost write.
//!
//! - After a crash, a recently written key is not written again until a read of it has succeeded. Reads
//!   prefer these keys, the latest write first.
//! - Some keys are written once and read later. They show a loss that no known crash has caused, and the loss
//!   of old data.
//!
//! Only keys change: a write of a key that waits for its read goes to a new key. So the mix of reads and
//! writes stays the same, and writes continue even if no read succeeds.

use std::collections::VecDeque;
use std::ops::Range;

use rand::RngExt;
use rashomon_core::generator::Keys;
use rashomon_core::{Kind, Rng, SmallMap};

/// Number of recently written keys that are read after a crash.
const RECENT: usize = 32;
/// Number of keys that are read after a crash because a recent write to them had an unknown outcome. Such a
/// write may be torn, or be visible and then lost.
const INDETERMINATE: usize = 8;
/// Maximum number of keys that wait for a read.
const MAX_UNREAD: usize = 256;
/// How far the keys that are written only once are above the first ordinary key. If the ordinary keys ever
/// get that far, a key serves both purposes, which does no harm.
const WRITE_ONCE_OFFSET: u64 = 100_000;
/// One of this many operations uses a write-once key.
const WRITE_ONCE_RATIO: u32 = 16;
/// Maximum number of writes between two crashes that are randomly redirected to a write-once key.
const MAX_DRAWN: u32 = 32;
/// Number of write-once keys that are kept for later reads. Each costs a final read at every node.
const MAX_KEPT: usize = 64;

/// The keys that an operation reads and writes.
#[derive(Debug, Default)]
pub(crate) struct Access {
    reads: Vec<u64>,
    writes: Vec<u64>,
}

impl Access {
    /// Collects keys, each with whether it is written.
    pub(crate) fn of(keys: impl IntoIterator<Item = (u64, bool)>) -> Access {
        let mut access = Access::default();
        for (key, is_write) in keys {
            if is_write {
                access.writes.push(key);
            } else {
                access.reads.push(key);
            }
        }
        access
    }
}

/// Replaces some of the keys that a workload chooses, so that a new write does not hide the loss of an
/// earlier one.
#[derive(Debug, Default)]
pub(crate) struct OverwriteGuard {
    /// The open operation of each thread. Reads from before the last crash are left out.
    open: SmallMap<usize, Access>,
    /// The keys of the last acknowledged writes, the latest first.
    recent: VecDeque<u64>,
    /// The keys of the last writes with an unknown outcome. They have their own list because an outage causes
    /// many such writes, which must not displace the acknowledged ones.
    indeterminate: VecDeque<u64>,
    /// The keys that must be read before they are written again, the latest write first.
    unread: VecDeque<u64>,
    /// The unread keys that the next reads use.
    due: VecDeque<u64>,
    /// Write-once keys with an acknowledged write: a sample that favours the latest.
    kept: Vec<u64>,
    /// The write-once keys so far.
    created: Range<u64>,
    /// How many writes were randomly redirected to a write-once key since the last crash.
    drawn: u32,
}

impl OverwriteGuard {
    /// Chooses the key for a read: either `drawn`, which the workload chose, or a key that may show a lost
    /// write.
    pub(crate) fn key_to_read(&mut self, drawn: String, keys: &Keys, rng: &mut Rng) -> String {
        // If the workload's own key is waiting for a read, often read it now. That lets its writes continue,
        // even if crashes keep the queue of such keys long.
        if self.is_unread(&drawn) && rng.random_bool(0.5) {
            return drawn;
        }
        let other = self.due.pop_front().or_else(|| {
            let is_due = !self.kept.is_empty() && rng.random_ratio(1, WRITE_ONCE_RATIO);
            is_due.then(|| self.kept[rng.random_range(0..self.kept.len())])
        });
        other.map_or(drawn, |key| name(key, keys))
    }

    /// Returns a new write-once key to write instead of `drawn`, which the workload chose. `None` keeps
    /// `drawn`.
    pub(crate) fn key_to_write(&mut self, drawn: &str, keys: &Keys, rng: &mut Rng) -> Option<String> {
        if !self.is_unread(drawn) {
            if self.drawn == MAX_DRAWN || !rng.random_ratio(1, WRITE_ONCE_RATIO) {
                return None;
            }
            self.drawn += 1;
        }
        while self.kept.len() >= MAX_KEPT {
            // The first keys stay, since they have the oldest data.
            self.kept.remove(rng.random_range(MAX_KEPT / 8..MAX_KEPT / 2));
        }
        let first = OverwriteGuard::first_key(keys);
        let key = self.created.end.max(first);
        self.created = first..key + 1;
        Some(name(key, keys))
    }

    /// The number of the first write-once key.
    pub(crate) fn first_key(keys: &Keys) -> u64 {
        keys.first() + WRITE_ONCE_OFFSET
    }

    /// All write-once keys so far.
    pub(crate) fn write_once_keys(&self, keys: &Keys) -> impl Iterator<Item = String> {
        self.created.clone().map(|key| name(key, keys))
    }

    fn is_unread(&self, key: &str) -> bool {
        key.parse().is_ok_and(|key| self.unread.contains(&key))
    }

    /// Records the invocation or the completion of an operation.
    pub(crate) fn update(&mut self, thread: usize, kind: Kind, access: impl FnOnce() -> Access) {
        if kind == Kind::Invoke {
            self.open.insert(thread, access());
            return;
        }
        let Some(Access { reads, writes }) = self.open.remove(&thread) else { return };
        for key in writes {
            let is_write_once = self.created.contains(&key);
            match kind {
                Kind::Ok => move_to_front(&mut self.recent, key, RECENT),
                Kind::Info => move_to_front(&mut self.indeterminate, key, INDETERMINATE),
                Kind::Invoke | Kind::Fail => {}
            }
            if kind == Kind::Ok && is_write_once && !self.kept.contains(&key) {
                self.kept.push(key);
            }
        }
        if kind == Kind::Ok && reads.iter().any(|key| self.unread.contains(key)) {
            self.unread.retain(|key| !reads.contains(key));
            // Failed reads are repeated only after such progress, so an unreadable key cannot take all reads.
            let is_open = |key: &u64| self.open.values().any(|access| access.reads.contains(key));
            self.due = self.unread.iter().copied().filter(|key| !is_open(key)).collect();
        }
    }

    /// After a crash, holds back writes to the recently written keys until each has been read.
    pub(crate) fn observe_crash(&mut self) {
        // The acknowledgement of an open write may already be on its way.
        let open = self.open.values().flat_map(|access| &access.writes);
        for key in self.recent.iter().rev().chain(open).chain(self.indeterminate.iter().rev()) {
            move_to_front(&mut self.unread, *key, MAX_UNREAD);
        }
        self.open.values_mut().for_each(|access| access.reads.clear());
        self.due.clone_from(&self.unread);
        self.drawn = 0;
    }

    /// The keys that the final reads cover: those of the workload, and write-once keys.
    pub(crate) fn final_keys(guard: Option<&OverwriteGuard>, keys: &Keys) -> Vec<String> {
        let kept = guard.into_iter().flat_map(|guard| &guard.kept);
        keys.all().iter().cloned().chain(kept.map(|key| name(*key, keys))).collect()
    }
}

/// The name of a key, padded like the first key of the workload.
fn name(key: u64, keys: &Keys) -> String {
    format!("{key:00$}", keys.all()[0].len())
}

fn move_to_front(keys: &mut VecDeque<u64>, key: u64, limit: usize) {
    keys.retain(|other| *other != key);
    keys.push_front(key);
    keys.truncate(limit);
}

#[cfg(test)]
mod tests {
    use rashomon_core::generator::{GeneratorContext, Next};
    use rashomon_core::{Op, Process, Seed, Time};

    use super::*;
    use crate::{Workload, by_name};

    const WORKLOADS: [&str; 3] = ["register", "many-registers", "rw-register"];

    /// Runs operations that all end as `outcome`. Returns each key that they use, and whether it is written.
    fn run(workload: &mut dyn Workload, count: usize, outcome: Kind, rng: &mut Rng) -> Vec<(String, bool)> {
        let mut accesses = Vec::new();
        for _ in 0..count {
            let mut context = GeneratorContext {
                now: Time::ZERO,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[0],
                threads: 1,
                rng,
            };
            let Next::Do(_, asked) = workload.next(&mut context) else { panic!("it never waits") };
            match (&asked.key, asked.value.as_array()) {
                (Some(key), _) => accesses.push((key.clone(), asked.f != "read")),
                (None, ops) => {
                    accesses.extend(ops.unwrap().iter().map(|op| (op[1].to_string(), op[0] == "w")));
                }
            }
            for kind in [Kind::Invoke, outcome] {
                let op = Op::new(Process::Client(0), kind, &*asked.f, asked.value.clone());
                workload.update(0, &Op { key: asked.key.clone(), ..op });
            }
        }
        accesses
    }

    fn start(name: &str) -> (Box<dyn Workload>, Rng) {
        let mut workload = (by_name(name).unwrap().make)();
        workload.test_storage();
        (workload, Seed(1).rng())
    }

    #[test]
    fn after_every_crash_the_last_write_is_read_before_it_is_overwritten() {
        for (mut workload, mut rng) in WORKLOADS.map(start) {
            let mut served = run(&mut *workload, 60, Kind::Ok, &mut rng);
            for _ in 0..100 {
                let (last, _) = served.iter().rfind(|(_, is_write)| *is_write).cloned().unwrap();
                workload.observe_crash();
                let outage = run(&mut *workload, 40, Kind::Fail, &mut rng);
                assert!(outage.iter().any(|(_, is_write)| *is_write), "writes continue");
                assert!(!outage.contains(&(last.clone(), true)));
                served = run(&mut *workload, 100, Kind::Ok, &mut rng);
                assert_eq!(served.iter().find(|(key, _)| *key == last), Some(&(last, false)));
                assert!(served.iter().any(|(key, is_write)| *is_write && key.len() < 6), "overwrites resume");
            }
        }
    }

    #[test]
    fn some_keys_are_written_once_and_read_later() {
        for (mut workload, mut rng) in WORKLOADS.map(start) {
            let mut accesses = run(&mut *workload, 2000, Kind::Ok, &mut rng);
            accesses.retain(|(key, _)| key == "100000");
            assert!(
                accesses.len() > 1 && accesses[0].1 && accesses[1..].iter().all(|(_, is_write)| !is_write)
            );
            assert!(format!("{:?}", workload.final_reads()).contains("100000"));
        }
    }

    #[test]
    fn a_new_key_with_an_unknown_outcome_is_read_after_each_crash() {
        let (mut workload, mut rng) = start("read-write");
        run(&mut *workload, 60, Kind::Ok, &mut rng);
        workload.observe_crash();
        let outage = run(&mut *workload, 10, Kind::Info, &mut rng);
        let (key, _) = outage.into_iter().rfind(|(_, is_write)| *is_write).unwrap();
        for _ in 0..2 {
            workload.observe_crash();
            assert!(run(&mut *workload, 30, Kind::Ok, &mut rng).contains(&(key.clone(), false)));
        }
    }

    #[test]
    fn replies_from_before_a_crash_release_no_key() {
        let mut guard = OverwriteGuard::default();
        guard.update(0, Kind::Invoke, || Access { reads: vec![], writes: vec![3] });
        guard.update(1, Kind::Invoke, || Access { reads: vec![3], writes: vec![] });
        guard.observe_crash();
        (0..2).for_each(|thread| guard.update(thread, Kind::Ok, Access::default));
        assert!(guard.is_unread("003"));
    }
}

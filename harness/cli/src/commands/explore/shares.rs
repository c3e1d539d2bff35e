//! Holds each program of a class to its share of the time and of the disk, so that none costs another its
//! row.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use rashomon_results::{RunFolder, StoreError};
use rashomon_run::Experience;
use walkdir::WalkDir;
use walkdir::os::unix::MetadataExt;

/// A search never cuts its last checks short. This is enough for them to find that a program has stopped.
const GRACE: Duration = Duration::from_mins(1);
/// The shortest pause between two looks at a program.
const POLL: Duration = Duration::from_millis(250);
/// Counting the files of a program takes at most one in this many parts of the time.
const COUNTING: u32 = 20;
/// The unit of [`MetadataExt::blocks`].
const BLOCK: u64 = 512;

/// What each program gets.
#[derive(Clone, Copy)]
pub(super) struct Shares {
    time: Duration,
    bytes: u64,
}

/// The share that a program has run out of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Excess {
    Time,
    Disk,
}

impl Shares {
    /// Divides the free space of `out` among the programs, and keeps one share for Rashomon's own files.
    pub(super) fn new(time: Duration, out: &Path, programs: usize) -> std::io::Result<Shares> {
        let disk = rustix::fs::statvfs(out)?;
        // A file system that does not know its size says that it has no blocks.
        let free = if disk.f_blocks == 0 { u64::MAX } else { disk.f_bavail.saturating_mul(disk.f_frsize) };
        Ok(Shares { time, bytes: free / (programs as u64 + 1) })
    }

    /// Carries out the `search` of a program, and sets `interrupted` if it runs out of a share.
    pub(super) fn enforce<T>(
        self,
        experience: &Experience,
        interrupted: &AtomicBool,
        search: impl FnOnce() -> T,
    ) -> (T, Option<Excess>) {
        let start = Instant::now();
        let is_too_large = || experience.folders().iter().map(bytes_of_nodes).sum::<u64>() > self.bytes;
        let (is_running, end) = mpsc::channel::<()>();
        let watch = move || {
            let (mut excess, mut pause) = (None, POLL);
            while excess.is_none() && end.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                let now = Instant::now();
                let is_late = now - start > self.time + GRACE;
                excess = is_too_large().then_some(Excess::Disk).or(is_late.then_some(Excess::Time));
                pause = POLL.max(now.elapsed() * COUNTING);
            }
            interrupted.fetch_or(excess.is_some(), Ordering::Relaxed);
            excess
        };
        std::thread::scope(|scope| {
            let watcher = scope.spawn(watch);
            let result = search();
            drop(is_running);
            let excess = watcher.join().expect("counting files does not panic");
            // A full disk may end the search before the next look.
            (result, is_too_large().then_some(Excess::Disk).or(excess))
        })
    }

    /// The finding in the row of a program that has run out of a share.
    pub(super) fn describe(self, excess: Excess) -> String {
        match excess {
            Excess::Time => format!(
                "it ran out of its share of the time: it was not done {} s after its {:.0} s",
                GRACE.as_secs(),
                self.time.as_secs_f64()
            ),
            Excess::Disk => format!(
                "it ran out of its share of the disk: its files and logs had more than {} MB, and its runs were \
                 deleted",
                self.bytes / 1_000_000
            ),
        }
    }
}

/// The space that the nodes of a run take. A disk of Rashomon's is in memory.
fn bytes_of_nodes(run: &RunFolder) -> u64 {
    let entries = WalkDir::new(run.path().join("nodes")).same_file_system(true).into_iter().flatten();
    entries.filter_map(|entry| entry.metadata().ok()).map(|found| found.blocks() * BLOCK).sum()
}

/// Deletes the runs of a search from the folder `out`.
pub(super) fn delete_runs(experience: &Experience, out: &Path) -> Result<(), StoreError> {
    for run in experience.folders().into_iter().filter(|run| run.path().exists()) {
        unlock(run.path());
        run.remove()?;
    }
    RunFolder::remove_dangling_latest(out)
}

/// Makes a folder and those below it writable, since a program may have changed their modes. Deleting them
/// reports what has failed here.
fn unlock(folder: &Path) {
    let _ = fs::set_permissions(folder, Permissions::from_mode(0o700));
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            unlock(&entry.path());
        }
    }
}

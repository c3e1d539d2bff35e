//! Finds out whether a program has changed its disk.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::time::{ClockId, clock_gettime};

/// A time on the clock from which files get their timestamps. That clock lags by a few milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileTime(i64, i64);

impl FileTime {
    /// The current time.
    pub fn now() -> FileTime {
        let now = clock_gettime(ClockId::RealtimeCoarse);
        FileTime(now.tv_sec, now.tv_nsec)
    }
}

/// Whether a file or a folder in `root` has changed at this time or later. Links are not followed. The
/// program may still be running, so entries that vanish are ignored; their folder has then changed.
pub(super) fn any_since(root: &Path, since: FileTime) -> bool {
    let mut open = vec![root.to_owned()];
    while let Some(path) = open.pop() {
        let Ok(file) = path.symlink_metadata() else { continue };
        // Unlike the time of the last write, a program cannot set this one.
        if (file.is_file() || file.is_dir()) && FileTime(file.ctime(), file.ctime_nsec()) >= since {
            return true;
        }
        if file.is_dir() {
            open.extend(fs::read_dir(&path).into_iter().flatten().flatten().map(|entry| entry.path()));
        }
    }
    false
}

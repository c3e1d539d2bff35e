//! Notices when other work blocks a disk, by syncing a small file again and again.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use rashomon_core::Time;

use super::now;

/// The time between two syncs.
const PAUSE: Duration = Duration::from_millis(100);
/// A sync may take this long even on an idle hard disk.
const USUAL_SYNC: Duration = Duration::from_millis(50);

/// Holds the time at which the current sync is late. Its thread ends when this is dropped.
pub(super) struct DiskProbe(Arc<AtomicU64>);

impl DiskProbe {
    pub(super) fn start(folder: &Path) -> io::Result<DiskProbe> {
        let path = folder.join("sync-probe");
        let mut file = File::create(&path)?;
        fs::remove_file(path)?;
        let probe = DiskProbe(Arc::new(AtomicU64::new(Time::MAX.0)));
        let shared = Arc::downgrade(&probe.0);
        thread::Builder::new().name("disk-probe".to_owned()).spawn(move || {
            while let Some(due) = shared.upgrade() {
                due.store((now() + USUAL_SYNC).0, Ordering::Relaxed);
                // Only the duration matters here. If the disk fails, the nodes report that.
                let _ = file.write_all(b".").and_then(|()| file.sync_data());
                due.store(Time::MAX.0, Ordering::Relaxed);
                thread::sleep(PAUSE);
            }
        })?;
        Ok(probe)
    }

    /// Since when the current sync is late, if it is.
    pub(super) fn blocked_since(&self) -> Option<Time> {
        Some(Time(self.0.load(Ordering::Relaxed))).filter(|due| *due < now())
    }
}

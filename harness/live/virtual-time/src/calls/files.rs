//! The times and the space of files.
//!
//! The kernel sets the times from the real clock, so a program would find each new file years old. A changed
//! file therefore gets the virtual time when a program next asks for its status.

use std::fs::{File, FileTimes};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rustix::fs::{fstat as status_of, ftruncate};

use super::{Begun, Call, returns};
use crate::Scheduler;
use crate::threads::Answer;

/// The clock of the kernel's files lags behind the real one by less than this.
const LAG: Duration = Duration::from_secs(1);

/// `stat` and `lstat`.
pub(super) fn stat(scheduler: &mut Scheduler, call: Call) -> Begun {
    look_up(scheduler, call, libc::AT_FDCWD, call.pointer(0))
}

pub(super) fn fstat(scheduler: &mut Scheduler, call: Call) -> Begun {
    look_up(scheduler, call, call.int(0), None)
}

/// `newfstatat` and `statx`.
pub(super) fn stat_at(scheduler: &mut Scheduler, call: Call) -> Begun {
    look_up(scheduler, call, call.int(0), call.pointer(1))
}

fn look_up(scheduler: &Scheduler, call: Call, folder: i32, name: Option<u64>) -> Begun {
    if scheduler.is_harness(call.process) {
        return Ok(Answer::Pass.into());
    }
    let name = name.map(|address| call.read_text(address)).transpose()?;
    // The real call reports what is wrong with the file.
    let _ = set_time(scheduler, &call.reach(folder, &name.unwrap_or_default()));
    Ok(Answer::Pass.into())
}

fn set_time(scheduler: &Scheduler, path: &Path) -> std::io::Result<()> {
    let status = path.metadata()?;
    let is_own = status.dev() == scheduler.data.device && (status.is_file() || status.is_dir());
    if is_own && (scheduler.data.created - LAG..=SystemTime::now()).contains(&status.modified()?) {
        let now = SystemTime::UNIX_EPOCH + scheduler.clock.reading(libc::CLOCK_REALTIME);
        File::open(path)?.set_times(FileTimes::new().set_modified(now).set_accessed(now))?;
    }
    Ok(())
}

/// Reserves no space. Servers reserve far more than a short run fills, and our files are in memory.
pub(super) fn fallocate(scheduler: &mut Scheduler, call: Call) -> Begun {
    let file = scheduler.descriptor(call.process, call.int(0))?;
    let (status, mode) = (status_of(&file)?, call.int(1));
    let (offset, length) = (call.argument(2).cast_signed(), call.argument(3).cast_signed());
    let is_plain = status.st_dev == scheduler.data.device && mode & !libc::FALLOC_FL_KEEP_SIZE == 0;
    // The real call reports what is wrong.
    let Some(end) = offset.checked_add(length).filter(|_| is_plain && offset >= 0 && length > 0) else {
        return Ok(Answer::Pass.into());
    };
    if mode == 0 && end > status.st_size && ftruncate(&file, end.cast_unsigned()).is_err() {
        return Ok(Answer::Pass.into());
    }
    returns(0)
}

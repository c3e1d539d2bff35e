//! The times of files. The kernel sets them from the real clock, so a program would find each new file years
//! old. A changed file therefore gets the virtual time when a program next asks for its status.

use std::fs::{File, FileTimes};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use super::{Begun, Call};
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

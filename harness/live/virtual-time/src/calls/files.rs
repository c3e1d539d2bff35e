//! The times and the space of files.
//!
//! The kernel sets the times from the real clock, so a program would find each new file years old. The
//! scheduler therefore notes the virtual time of each change, and reports the status of such files itself.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::fs::{
    AtFlags, CWD, FileType, Stat, Statx, StatxFlags, StatxTimestamp, Timespec, Timestamps,
    fstat as status_of, ftruncate, makedev, statx, utimensat,
};

use super::status::{self, Format};
use super::{Begun, Call, returns};
use crate::Scheduler;
use crate::threads::{Answer, Wait};

/// The latest changes of files, by device and inode.
pub(crate) type Changes = BTreeMap<(u64, u64), Change>;

/// The virtual times of the changes of one file.
#[derive(Debug, Default)]
pub(crate) struct Change {
    /// That of the last write, until it has become the file's time of modification.
    content: Option<Duration>,
    /// That of the last change of any kind. No call can set this time of a file.
    status: Duration,
}

/// The file that a call means.
struct Name {
    folder: i32,
    /// The address of a path from that folder. Without it, the folder itself is meant.
    path: Option<u64>,
    flags: i32,
}

impl Name {
    fn of_path(call: Call, flags: i32) -> Name {
        Name { folder: libc::AT_FDCWD, path: Some(call.argument(0)), flags }
    }

    fn of_descriptor(call: Call) -> Name {
        Name { folder: call.int(0), path: None, flags: 0 }
    }

    fn of_both(call: Call, flags: i32) -> Name {
        Name { folder: call.int(0), path: call.pointer(1), flags }
    }

    /// The status of the file with virtual times, if it has changed in this run. Otherwise the real call has
    /// the right answer or error.
    fn look_up(&self, scheduler: &mut Scheduler, call: Call) -> Option<Statx> {
        if scheduler.is_harness(call.process) {
            return None;
        }
        let name = self.path.map(|address| call.read_text(address)).transpose().ok()?;
        let name = match name {
            Some(name) if name.is_empty() && self.flags & libc::AT_EMPTY_PATH == 0 => return None,
            other => other.unwrap_or_default(),
        };
        // A descriptor is a link in `/proc`.
        let follows = name.is_empty() || self.flags & libc::AT_SYMLINK_NOFOLLOW == 0;
        let flags = if follows { AtFlags::empty() } else { AtFlags::SYMLINK_NOFOLLOW };
        let path = call.reach(self.folder, &name);
        let status = statx(CWD, &path, flags, StatxFlags::BASIC_STATS | StatxFlags::MNT_ID).ok()?;
        is_own(scheduler, call, &status).then(|| with_virtual_times(scheduler, &path, status))?
    }
}

fn key(status: &Statx) -> (u64, u64) {
    (makedev(status.stx_dev_major, status.stx_dev_minor), status.stx_ino)
}

/// Whether the kernel has read this time from its clock during the run.
fn is_real(scheduler: &Scheduler, time: StatxTimestamp) -> bool {
    let time = UNIX_EPOCH + Duration::new(time.tv_sec.try_into().unwrap_or_default(), time.tv_nsec);
    (scheduler.data.created..=SystemTime::now()).contains(&time)
}

/// Whether a file has changed in this run, and disappears with it.
fn is_own(scheduler: &Scheduler, call: Call, status: &Statx) -> bool {
    let is_in_own_tmp = || {
        let seen =
            statx(CWD, call.reach(libc::AT_FDCWD, b"/tmp"), AtFlags::empty(), StatxFlags::MNT_ID).ok()?;
        Some(seen.stx_mnt_id == status.stx_mnt_id && key(&seen).0 != fs::metadata("/tmp").ok()?.dev())
    };
    matches!(FileType::from_raw_mode(status.stx_mode.into()), FileType::RegularFile | FileType::Directory)
        && is_real(scheduler, status.stx_ctime)
        && (key(status).0 == scheduler.data.device || is_in_own_tmp() == Some(true))
}

fn with_virtual_times(scheduler: &mut Scheduler, path: &Path, mut status: Statx) -> Option<Statx> {
    let set = |field: &mut StatxTimestamp, time: Duration| {
        (field.tv_sec, field.tv_nsec) = (time.as_secs().cast_signed(), time.subsec_nanos());
    };
    let now = scheduler.clock.wall_time();
    let [was_modified, was_read] = [status.stx_mtime, status.stx_atime].map(|time| is_real(scheduler, time));
    let change = scheduler.changes.entry(key(&status)).or_insert(Change { content: None, status: now });
    if was_modified {
        // Other changes than writes, such as those through a mapping, count from now.
        let written = change.content.take().unwrap_or(now);
        change.status = change.status.max(written);
        // A real time then shows the next change.
        let time = Timespec::try_from(written).ok()?;
        utimensat(CWD, path, &Timestamps { last_access: time, last_modification: time }, AtFlags::empty())
            .ok()?;
        set(&mut status.stx_mtime, written);
    }
    if was_modified || was_read {
        status.stx_atime = status.stx_mtime;
    }
    set(&mut status.stx_ctime, change.status);
    Some(status)
}

/// Notes that a program writes to the file with this status.
pub(super) fn note_write(scheduler: &mut Scheduler, status: &Stat) {
    let now = scheduler.clock.wall_time();
    scheduler.changes.insert((status.st_dev, status.st_ino), Change { content: Some(now), status: now });
}

/// Answers a call that wants the status of a file at this address.
fn report(scheduler: &mut Scheduler, call: Call, name: &Name, format: Format, address: u64) -> Begun {
    let Some(found) = name.look_up(scheduler, call) else { return Ok(Answer::Pass.into()) };
    call.write(address, &status::encode(&found, format, call.thread))?;
    Ok(Answer::PassWithZero.into())
}

pub(super) fn stat(scheduler: &mut Scheduler, call: Call) -> Begun {
    report(scheduler, call, &Name::of_path(call, 0), Format::Stat, call.argument(1))
}

pub(super) fn lstat(scheduler: &mut Scheduler, call: Call) -> Begun {
    report(scheduler, call, &Name::of_path(call, libc::AT_SYMLINK_NOFOLLOW), Format::Stat, call.argument(1))
}

pub(super) fn fstat(scheduler: &mut Scheduler, call: Call) -> Begun {
    report(scheduler, call, &Name::of_descriptor(call), Format::Stat, call.argument(1))
}

pub(super) fn newfstatat(scheduler: &mut Scheduler, call: Call) -> Begun {
    report(scheduler, call, &Name::of_both(call, call.int(3)), Format::Stat, call.argument(2))
}

pub(super) fn extended_stat(scheduler: &mut Scheduler, call: Call) -> Begun {
    report(scheduler, call, &Name::of_both(call, call.int(2)), Format::Statx, call.argument(4))
}

/// Notes a call that changes only the status of a file. Programs show in this way that they are alive.
fn touch(scheduler: &mut Scheduler, call: Call, name: &Name) -> Wait {
    if let Some(status) = name.look_up(scheduler, call) {
        scheduler.changes.entry(key(&status)).or_default().status = scheduler.clock.wall_time();
    }
    Answer::Pass.into()
}

pub(super) fn chmod(scheduler: &mut Scheduler, call: Call) -> Begun {
    Ok(touch(scheduler, call, &Name::of_path(call, 0)))
}

pub(super) fn fchmod(scheduler: &mut Scheduler, call: Call) -> Begun {
    Ok(touch(scheduler, call, &Name::of_descriptor(call)))
}

/// `fchmodat` and `utimensat`.
pub(super) fn touch_at(scheduler: &mut Scheduler, call: Call) -> Begun {
    Ok(touch(scheduler, call, &Name::of_both(call, 0)))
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

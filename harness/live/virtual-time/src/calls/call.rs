//! A parked call, and the memory that its arguments point to.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_linux::foreign_memory;
use rashomon_linux::seccomp::PendingCall;
use rustix::io::{Errno, Result};

const PAGE: u64 = 4096;
const NANOSECOND: Duration = Duration::from_nanos(1);
const MICROSECOND: Duration = Duration::from_micros(1);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub(crate) pending: PendingCall,
    pub(crate) thread: u32,
    pub(crate) process: u32,
}

/// How a time lies in memory: seconds, and then a fraction.
#[derive(Clone, Copy, Debug)]
pub(super) enum TimeFormat {
    Timespec,
    Timeval,
}

impl TimeFormat {
    /// The size in bytes.
    pub(super) const SIZE: u64 = 16;

    fn unit(self) -> Duration {
        match self {
            TimeFormat::Timespec => NANOSECOND,
            TimeFormat::Timeval => MICROSECOND,
        }
    }
}

impl Call {
    pub(crate) fn new(pending: PendingCall, process: u32) -> Call {
        Call { pending, thread: pending.thread, process }
    }

    /// The argument at this position, counted from 0.
    pub(super) fn argument(self, position: usize) -> u64 {
        self.pending.arguments[position]
    }

    /// An argument of the type `int`.
    pub(super) fn int(self, position: usize) -> i32 {
        self.argument(position) as i32
    }

    /// An argument that is an address, unless it is null.
    pub(super) fn pointer(self, position: usize) -> Option<u64> {
        Some(self.argument(position)).filter(|address| *address != 0)
    }

    pub(super) fn read(self, address: u64, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        foreign_memory::read(self.thread, address, &mut bytes).map(|()| bytes)
    }

    /// The bytes before the next zero, but no more than a path may have.
    pub(super) fn read_text(self, address: u64) -> Result<Vec<u8>> {
        // The next page need not exist.
        let first = PAGE - address % PAGE;
        let mut text = self.read(address, first as usize)?;
        if !text.contains(&0) {
            text.extend(self.read(address + first, PAGE as usize)?);
        }
        Ok(text.into_iter().take_while(|byte| *byte != 0).collect())
    }

    /// The path by which the harness reaches a name that is relative to this descriptor of the thread.
    pub(super) fn reach(self, folder: i32, name: &[u8]) -> PathBuf {
        let name = Path::new(OsStr::from_bytes(name));
        let mut path = PathBuf::from(format!("/proc/{}", self.thread));
        match name.strip_prefix("/") {
            Ok(below) => path.extend([Path::new("root"), below]),
            Err(_) if folder == libc::AT_FDCWD => path.extend([Path::new("cwd"), name]),
            Err(_) => path.extend(Path::new(&format!("fd/{folder}")).iter().chain(name)),
        }
        path
    }

    pub(super) fn read_int(self, address: u64) -> Result<i32> {
        let mut bytes = [0; 4];
        foreign_memory::read(self.thread, address, &mut bytes).map(|()| i32::from_ne_bytes(bytes))
    }

    pub(super) fn read_words<const N: usize>(self, address: u64) -> Result<[u64; N]> {
        let mut words = [[0; 8]; N];
        foreign_memory::read(self.thread, address, words.as_flattened_mut())?;
        Ok(words.map(u64::from_ne_bytes))
    }

    pub(super) fn read_time(self, address: u64, format: TimeFormat) -> Result<Duration> {
        let [seconds, fraction] = self.read_words(address)?;
        let fraction = u32::try_from(fraction).map(|count| format.unit() * count);
        match fraction {
            Ok(fraction) if fraction.as_secs() == 0 && seconds.cast_signed() >= 0 => {
                Ok(Duration::from_secs(seconds) + fraction)
            }
            _ => Err(Errno::INVAL),
        }
    }

    /// The `timespec` that an argument points to, unless that is null.
    pub(super) fn timeout(self, position: usize) -> Result<Option<Duration>> {
        self.pointer(position).map(|address| self.read_time(address, TimeFormat::Timespec)).transpose()
    }

    pub(super) fn write(self, address: u64, bytes: &[u8]) -> Result<()> {
        foreign_memory::write(self.thread, address, bytes)
    }

    pub(super) fn write_time(self, address: u64, format: TimeFormat, time: Duration) -> Result<()> {
        let fraction = time.subsec_nanos() / format.unit().subsec_nanos();
        self.write(address, [time.as_secs(), fraction.into()].map(u64::to_ne_bytes).as_flattened())
    }
}

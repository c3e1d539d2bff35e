//! The CPU time and the memory that processes have used.

use std::time::Duration;

use procfs_core::FromRead;
use procfs_core::process::{Io, Schedstat, Stat, Status};

use crate::tree;

/// The unit of times in `/proc`, in nanoseconds.
const TICK: u64 = 10_000_000;

/// The CPU time of these processes and their descendants. Processes that cannot be read are left out.
pub fn cpu_time_below(pids: &[i32]) -> Duration {
    Duration::from_nanos(
        tree::with_descendants(pids).unwrap_or_default().into_iter().filter_map(cpu_time).sum(),
    )
}

/// The CPU time of a process and of its children that have ended, in nanoseconds.
#[expect(
    unsafe_code,
    reason = "rustix cannot read the CPU clock of another process, and ticks are too coarse"
)]
pub fn cpu_time(pid: i32) -> Option<u64> {
    let (mut clock, mut own) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: each call writes only to the local variable that it is given.
    let is_read = unsafe {
        libc::clock_getcpuclockid(pid, &raw mut clock) == 0 && libc::clock_gettime(clock, &raw mut own) == 0
    };
    let stat = Stat::from_file(format!("/proc/{pid}/stat")).ok()?;
    let ticks = (stat.cutime + stat.cstime) as u64;
    is_read.then(|| own.tv_sec as u64 * 1_000_000_000 + own.tv_nsec as u64 + ticks * TICK)
}

/// The bytes that a process and its children that have ended have written.
pub fn written_bytes(pid: i32) -> Option<u64> {
    Some(Io::from_file(format!("/proc/{pid}/io")).ok()?.wchar)
}

/// The peak of the resident memory of a process, in bytes.
pub fn peak_memory(pid: i32) -> Option<u64> {
    Some(Status::from_file(format!("/proc/{pid}/status")).ok()?.vmhwm? * 1024)
}

/// How long each thread of a process has run, and how long it has waited for a CPU, by thread id. With a
/// `name`, only those threads that have it. Empty if the process has ended.
pub fn thread_times(pid: i32, name: Option<&str>) -> Vec<(u32, [Duration; 2])> {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let times = |thread: std::fs::DirEntry| {
        let read = |file| std::fs::read_to_string(thread.path().join(file)).ok();
        if name.is_some_and(|name| read("comm").is_none_or(|own| own.trim_end() != name)) {
            return None;
        }
        let stat = Schedstat::from_file(thread.path().join("schedstat")).ok()?;
        let times = [stat.sum_exec_runtime, stat.run_delay].map(Duration::from_nanos);
        Some((thread.file_name().to_str()?.parse().ok()?, times))
    };
    threads.filter_map(times).collect()
}

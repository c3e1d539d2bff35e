//! The CPU time and the memory that processes have used.

use std::time::Duration;

use procfs_core::process::{Io, Schedstat, SmapsRollup, Stat, Status};
use procfs_core::{FromRead, Meminfo};

use crate::{guest, tree};

/// The unit of times in `/proc`, in nanoseconds.
const TICK: u64 = 10_000_000;

/// The CPU time of these processes and their descendants. Processes that cannot be read are left out.
pub fn cpu_time_below(pids: &[i32]) -> Duration {
    Duration::from_nanos(
        tree::with_descendants(pids).unwrap_or_default().into_iter().filter_map(cpu_time).sum(),
    )
}

/// The CPU time of a process and of its children that have ended, in nanoseconds. Virtual time has none.
#[expect(
    unsafe_code,
    reason = "rustix cannot read the CPU clock of another process, and ticks are too coarse"
)]
pub fn cpu_time(pid: i32) -> Option<u64> {
    if guest::is_active() {
        return None;
    }
    let (mut clock, mut own) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: each call writes only to the local variable that it is given.
    let is_read = unsafe {
        libc::clock_getcpuclockid(pid, &raw mut clock) == 0 && libc::clock_gettime(clock, &raw mut own) == 0
    };
    let stat = Stat::from_file(format!("/proc/{pid}/stat")).ok()?;
    let ticks = (stat.cutime + stat.cstime) as u64;
    is_read.then(|| own.tv_sec as u64 * 1_000_000_000 + own.tv_nsec as u64 + ticks * TICK)
}

/// The number of bytes written by a process, including its children that have ended.
pub fn written_bytes(pid: i32) -> Option<u64> {
    Some(Io::from_file(format!("/proc/{pid}/io")).ok()?.wchar)
}

/// The time for which the CPUs of the machine have been idle, added up.
pub fn idle_time() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/stat").ok()?;
    // The first line has the name `cpu`, and then the ticks of user, nice, system, idle and more.
    let ticks: u64 = text.split_whitespace().nth(4)?.parse().ok()?;
    Some(Duration::from_millis(ticks * (TICK / 1_000_000)))
}

/// The memory that new processes can get, in bytes. In a container, its limit counts too.
pub fn available_memory() -> Option<u64> {
    let read = |name| {
        std::fs::read_to_string(format!("/sys/fs/cgroup/memory.{name}")).ok()?.trim().parse::<u64>().ok()
    };
    let of_container = read("max").zip(read("current")).map(|(max, current)| max.saturating_sub(current));
    Some(Meminfo::from_file("/proc/meminfo").ok()?.mem_available?.min(of_container.unwrap_or(u64::MAX)))
}

/// The most memory that a group of processes is known to have used, in bytes: the peak of one of them, or
/// what all have now. A page that they share counts once.
pub fn memory_of_group(pids: &[i32]) -> Option<u64> {
    let share = |pid: &i32| {
        let rollup = SmapsRollup::from_file(format!("/proc/{pid}/smaps_rollup")).ok()?;
        rollup.memory_map_rollup.iter().next()?.extension.map.get("Pss").copied()
    };
    let peak = pids.iter().copied().filter_map(peak_memory).max()?;
    Some(peak.max(pids.iter().filter_map(share).sum()))
}

/// Whether a process can sync without a system call for it: through `io_uring`, or a file that is open with
/// `O_SYNC` or `O_DSYNC`.
pub fn syncs_implicitly(pid: i32) -> bool {
    let has_sync_flag = |descriptor: &std::ffi::OsStr| {
        let info = std::fs::read_to_string(format!("/proc/{pid}/fdinfo/{}", descriptor.display())).ok()?;
        let flags = info.lines().find_map(|line| line.strip_prefix("flags:"))?;
        // `O_SYNC` includes the bit of `O_DSYNC`.
        Some(i32::from_str_radix(flags.trim(), 8).ok()? & libc::O_DSYNC != 0)
    };
    std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten().any(|file| {
        std::fs::read_link(file.path()).is_ok_and(|target| target.as_os_str() == "anon_inode:[io_uring]")
            || has_sync_flag(&file.file_name()) == Some(true)
    })
}

/// The peak of the resident memory of a process, in bytes.
pub fn peak_memory(pid: i32) -> Option<u64> {
    Some(Status::from_file(format!("/proc/{pid}/status")).ok()?.vmhwm? * 1024)
}

/// The resident memory of a process in bytes, without its program and other files.
pub fn heap(pid: i32) -> Option<u64> {
    Some(Status::from_file(format!("/proc/{pid}/status")).ok()?.rssanon? * 1024)
}

/// What the scheduler has counted for a thread since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadTimes {
    /// The time on a CPU.
    pub running: Duration,
    /// The time spent waiting for a CPU. A wait is counted only when it ends.
    pub waiting: Duration,
    /// How often the thread has got a CPU.
    pub slices: u64,
}

/// The times of each thread of a process, by thread id. Empty if the process has ended, or if the kernel has
/// no scheduler statistics.
pub fn thread_times(pid: i32) -> impl Iterator<Item = (i32, ThreadTimes)> {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads.filter_map(|thread| {
        let stat = Schedstat::from_file(thread.path().join("schedstat")).ok()?;
        let times = ThreadTimes {
            running: Duration::from_nanos(stat.sum_exec_runtime),
            waiting: Duration::from_nanos(stat.run_delay),
            slices: stat.pcount,
        };
        Some((thread.file_name().to_str()?.parse().ok()?, times))
    })
}

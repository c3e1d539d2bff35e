//! The nodes' network, disk, CPU and memory usage.

use std::fs;
use std::time::Duration;

use rashomon_core::Usage;
use rashomon_core::switch::LinkCounts;

use super::{LAST_COUNTERS, LiveWorld};
use crate::fabric::FabricKind;
use crate::program::tree;

/// The unit of times in `/proc`, in nanoseconds.
const TICK: u64 = 10_000_000;

impl LiveWorld {
    pub(super) fn read_usage(&mut self) -> Usage {
        if self.nodes.iter().any(|node| !self.backend(*node).capabilities().supervised) {
            return Usage::default();
        }
        let is_program = self.config.program.is_some();
        // On the loopback fabric, the packets of programs do not pass the harness.
        let traffic =
            self.fabric.traffic().ok().filter(|_| !is_program || self.config.fabric == FabricKind::Tun);
        let between_nodes = |count: fn(&LinkCounts) -> u64| {
            let links = traffic.as_ref()?.links.iter().filter(|(link, _)| !link.is_of_clients());
            Some(links.map(|(_, counts)| count(counts)).sum())
        };
        // The supervisor of a program belongs to the harness.
        let processes = |pid| if is_program { tree::descendants(pid).unwrap_or_default() } else { vec![pid] };
        let nodes: Vec<Vec<i32>> = self.pids().into_values().map(processes).collect();
        let of_nodes = |read: fn(i32) -> Option<u64>| {
            nodes
                .iter()
                .filter_map(move |pids| pids.iter().copied().filter_map(read).reduce(u64::saturating_add))
        };
        let has_counters = self.ping(LAST_COUNTERS).is_empty();
        Usage {
            messages: between_nodes(|counts| counts.sent),
            bytes: between_nodes(|counts| counts.bytes),
            syncs: has_counters.then(|| self.states.values().map(|state| state.syncs.counters().syncs).sum()),
            cpu: of_nodes(cpu_time).reduce(u64::saturating_add),
            memory: of_nodes(peak_memory).max(),
        }
    }
}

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
fn cpu_time(pid: i32) -> Option<u64> {
    let (mut clock, mut own) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: each call writes only to the local variable that it is given.
    let is_read = unsafe {
        libc::clock_getcpuclockid(pid, &raw mut clock) == 0 && libc::clock_gettime(clock, &raw mut own) == 0
    };
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // These are `cutime` and `cstime`.
    let children = stat.rsplit_once(") ")?.1.split(' ').skip(13).take(2);
    let ticks: u64 = children.filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
    is_read.then(|| own.tv_sec as u64 * 1_000_000_000 + own.tv_nsec as u64 + ticks * TICK)
}

/// The peak of the resident memory of a process, in bytes.
fn peak_memory(pid: i32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kibibytes: u64 = status.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes * 1024)
}

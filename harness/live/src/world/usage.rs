//! The nodes' network, disk, CPU and memory usage.

use rashomon_core::switch::LinkCounts;
use rashomon_core::{FabricKind, Usage};
use rashomon_linux::tree;
use rashomon_linux::usage::{cpu_time, peak_memory};

use super::{LAST_COUNTERS, LiveWorld};

impl LiveWorld {
    pub(super) fn read_usage(&mut self) -> Usage {
        if self.nodes.iter().any(|node| !self.backend(*node).capabilities().supervised) {
            return Usage::default();
        }
        let is_program = self.config.program.is_some();
        // On the loopback network, the packets of programs do not pass the harness.
        let sees_traffic = !is_program || self.config.fabric == FabricKind::Tun;
        let traffic = match self.fabric.traffic() {
            Ok(traffic) if sees_traffic => Some(traffic),
            _ => None,
        };
        let between_nodes = |count: fn(&LinkCounts) -> u64| {
            let links = traffic.as_ref()?.links.iter().filter(|(link, _)| !link.is_of_clients());
            Some(links.map(|(_, counts)| count(counts)).sum())
        };
        // For a program, leave out its supervisor, which belongs to the harness.
        let processes = |pid| if is_program { tree::descendants(pid).unwrap_or_default() } else { vec![pid] };
        let nodes: Vec<Vec<i32>> = self.pids().into_values().map(processes).collect();
        let of_nodes = |read: fn(i32) -> Option<u64>| {
            nodes
                .iter()
                .filter_map(move |pids| pids.iter().copied().filter_map(read).reduce(u64::saturating_add))
        };
        let has_counters = self.ping(LAST_COUNTERS).is_empty() && self.config.traps.syncs;
        Usage {
            messages: between_nodes(|counts| counts.sent),
            bytes: between_nodes(|counts| counts.bytes),
            syncs: has_counters.then(|| self.states.values().map(|state| state.syncs.counters().syncs).sum()),
            cpu: of_nodes(cpu_time).reduce(u64::saturating_add),
            memory: of_nodes(peak_memory).max(),
        }
    }
}

//! Decides how many clusters a search runs at once.
//!
//! Most of a run is waiting, so a small machine often has room for several. The search begins with one
//! cluster, measures what it uses under faults, and adds clusters while the CPUs and the memory have room.

use std::time::{Duration, Instant};

use rashomon_linux::usage;

/// Maximum number of clusters at once. Even an idle cluster needs dozens of threads and open files.
pub const MAX_CLUSTERS: usize = 16;
/// The length of one measurement. It should include a restart, which needs the most CPU time.
const WINDOW: Duration = Duration::from_secs(10);
/// The share of the CPUs that stays free, since clusters may restart nodes at the same moment.
const HEADROOM: f64 = 1.0 / 3.0;
/// The machine counts as overloaded if less than this share of its CPUs is free.
const OVERLOADED: f64 = 0.05;
/// The memory reserved for a new cluster, as a multiple of the measured use, since a cluster may still grow.
const GROWTH: f64 = 3.0;

/// The resources that all clusters used during one measurement, and those that stayed free. CPU is in cores,
/// and memory in bytes.
#[derive(Clone, Copy, Debug)]
struct Load {
    cores: f64,
    cpu_used: f64,
    cpu_free: f64,
    memory_used: f64,
    memory_free: f64,
}

impl Load {
    /// How many clusters may run, given that `running` clusters caused this load. The number at most doubles.
    fn clusters(self, running: usize) -> usize {
        if self.cpu_free < self.cores * OVERLOADED {
            return (running - 1).max(1);
        }
        let by_cpu = (self.cpu_free - self.cores * HEADROOM) / self.cpu_used;
        let by_memory = self.memory_free / (self.memory_used * GROWTH);
        running + (running as f64 * by_cpu.min(by_memory).clamp(0.0, 1.0)) as usize
    }
}

/// The CPU time of this process with its descendants, and the idle time of the machine, at one moment.
#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Instant,
    own: Duration,
    idle: Duration,
}

impl Sample {
    fn take() -> Option<Sample> {
        let own = usage::cpu_time_below(&[std::process::id() as i32]);
        Some(Sample { at: Instant::now(), own, idle: usage::idle_time()? })
    }
}

/// The number of clusters that may run at once.
#[derive(Debug)]
pub struct Capacity {
    limit: usize,
    /// The limit never grows beyond this.
    ceiling: usize,
    /// The available memory before the first cluster.
    memory: Option<u64>,
    /// The beginning of the current measurement.
    window: Option<Sample>,
}

impl Default for Capacity {
    fn default() -> Capacity {
        Capacity { limit: 1, ceiling: MAX_CLUSTERS, memory: usage::available_memory(), window: None }
    }
}

impl Capacity {
    /// The current limit.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Continues the measurement. `testing` is the number of clusters that have begun their trials.
    pub fn measure(&mut self, testing: usize) {
        match self.window {
            _ if testing != self.limit => self.window = None,
            None => self.window = Sample::take(),
            Some(start) if start.at.elapsed() >= WINDOW => {
                self.window = Sample::take();
                if let Some(load) = self.window.and_then(|end| self.load(start, end)) {
                    self.limit = load.clusters(testing).min(self.ceiling);
                }
            }
            Some(_) => {}
        }
    }

    /// Whether the limit is more than one cluster, or may grow to that.
    pub fn may_have_several(&self) -> bool {
        self.ceiling > 1
    }

    /// Permanently lowers the limit to `clusters`, but not below one.
    pub fn restrict(&mut self, clusters: usize) {
        self.ceiling = clusters.clamp(1, self.ceiling);
        self.limit = self.limit.min(self.ceiling);
    }

    fn load(&self, start: Sample, end: Sample) -> Option<Load> {
        // `available_parallelism` respects the CPU quota of a container. The idle time does not: it is that
        // of the whole host.
        let cores = std::thread::available_parallelism().ok()?.get() as f64;
        let length = end.at.duration_since(start.at);
        let idle = end.idle.checked_sub(start.idle)?.div_duration_f64(length);
        // The CPU time of a killed process can be missing from our own counters, but it still reduces the
        // idle time.
        let cpu_used = end.own.saturating_sub(start.own).div_duration_f64(length).max(cores - idle);
        let memory_free = usage::available_memory()?;
        Some(Load {
            cores,
            cpu_used,
            cpu_free: idle.min(cores - cpu_used),
            memory_used: self.memory?.saturating_sub(memory_free) as f64,
            memory_free: memory_free as f64,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_are_added_while_there_is_room_and_removed_under_overload() {
        let load = |cpu_used, memory_used| Load {
            cores: 4.0,
            cpu_used,
            cpu_free: 4.0 - cpu_used,
            memory_used,
            memory_free: 8.0,
        };
        assert_eq!([0.1, 1.7, 2.5, 3.9].map(|cpu| load(cpu, 1.0).clusters(2)), [4, 3, 2, 1]);
        assert_eq!([0.0, 5.0, 6.0].map(|memory| load(0.1, memory).clusters(2)), [4, 3, 2]);
        assert_eq!(load(4.0, 1.0).clusters(1), 1);
    }
}

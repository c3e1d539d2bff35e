//! Distinguishes programs that are still starting from those that wait.

use std::time::Duration;

use rashomon_linux::usage::cpu_time_below;

use crate::stalls::Stopwatch;

/// A program that waits uses less CPU time than this in an interval, even if it polls.
const MAX_IDLE_CPU: Duration = Duration::from_millis(5);
/// A program that is busy for longer may never wait.
const MAX_START: Duration = Duration::from_secs(10);

/// Follows the CPU time of some processes and their descendants.
#[derive(Debug)]
pub struct Activity {
    pids: Vec<i32>,
    cpu: Duration,
    since: Stopwatch,
}

impl Activity {
    /// The time between two calls of [`Activity::is_starting`].
    pub const INTERVAL: Duration = Duration::from_millis(400);

    /// Begins to follow these processes.
    pub fn below(pids: Vec<i32>) -> Activity {
        Activity { cpu: cpu_time_below(&pids), pids, since: Stopwatch::start() }
    }

    /// Whether the processes have worked since the last call.
    pub fn is_starting(&mut self) -> bool {
        let before = std::mem::replace(&mut self.cpu, cpu_time_below(&self.pids));
        self.cpu.abs_diff(before) > MAX_IDLE_CPU && self.since.elapsed() < MAX_START
    }
}

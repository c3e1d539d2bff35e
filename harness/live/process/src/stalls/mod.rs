//! Measures the [stalls](rashomon_core::Stalls) of the runs in this process.
//!
//! One thread takes a sample about ten times a second. A run has lost time in the interval before it if:
//!
//! - its threads were waiting for CPUs that other work used (`cpu`);
//! - the sample itself is late, because the machine or the harness stood still;
//! - the run's nodes write to a disk that other work has blocked (`disk`).
//!
//! All of this is about the machine of the harness. The threads of pods and of other hosts are not measured.

mod cpu;
mod disk;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, thread};

use rashomon_core::{ActiveClock, SmallMap, Stall, StallSource, Stalls, Time};
use rustix::time::{ClockId, clock_gettime};

use crate::clock::{Clock, monotonic};
use crate::guest;
use cpu::{CPUS, Demand, Sampler};
use disk::DiskProbe;

/// The bounds of the pause between two samples.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_millis(500);
/// Within those bounds, the pause is this multiple of the CPU time that a sample takes.
const PAUSE_PER_COST: u32 = 40;
/// A sample may be this late on an idle machine.
const SLACK: Duration = Duration::from_millis(25);
/// A smaller loss in one interval is the usual noise of a scheduler, and is not recorded.
const MIN_SHARE: f64 = 0.25;
/// Threads that wait for a CPU still make some progress, so they lose at most this share of the time.
const MAX_SHARE: f64 = 0.99;
/// If a run uses this share of all CPUs, it has delayed the sample itself, unless that is very late.
const SATURATED: f64 = 0.75;
const VERY_LATE: Duration = Duration::from_secs(2);

static MONITOR: Mutex<Monitor> =
    Mutex::new(Monitor { runs: SmallMap::new(), next_id: 0, due: None, lost: Duration::ZERO });

/// The times in this module are readings of `CLOCK_MONOTONIC`, except in the stalls of a run.
struct Monitor {
    runs: SmallMap<u64, Run>,
    next_id: u64,
    /// When the next sample is late. `None` while there is no run, and so no thread.
    due: Option<Time>,
    /// The total time that the most affected run of each interval has lost.
    lost: Duration,
}

struct Run {
    clock: Clock,
    /// The children of the harness that belong to this run alone: its nodes and their disk servers.
    children: BTreeSet<i32>,
    /// The number of CPUs that the run may expect.
    cpus: u32,
    disk: Option<DiskProbe>,
    stalls: Stalls,
}

fn monitor() -> MutexGuard<'static, Monitor> {
    MONITOR.lock().unwrap_or_else(PoisonError::into_inner)
}

fn now() -> Time {
    Time(monotonic())
}

impl Monitor {
    /// The span by which the next sample is already late. After a standstill, other threads may run before
    /// the one that samples, and must not take that time for active.
    fn overdue(&self) -> Option<Range<Time>> {
        Some(self.due?..now()).filter(|span| !span.is_empty())
    }

    fn record(&mut self, interval: &Range<Time>, demands: &BTreeMap<i32, Demand>) {
        let due = self.due.unwrap_or(interval.end);
        let owners: BTreeMap<i32, u64> =
            self.runs.iter().flat_map(|(id, run)| run.children.iter().map(|child| (*child, *id))).collect();
        let mut most = Duration::ZERO;
        for (id, run) in &mut self.runs {
            run.children.retain(|child| rashomon_linux::tree::state(*child).is_some());
            // The other runs are other work. The threads of the harness, and its commands, work for all runs.
            let own = demands.iter().filter(|(child, _)| owners.get(child).is_none_or(|owner| owner == id));
            let demand = own.map(|(_, demand)| *demand).sum();
            let blocked = run.disk.as_ref().and_then(DiskProbe::blocked_since);
            let Some(stall) = find_stall(interval, due, demand, run.cpus, blocked) else { continue };
            most = most.max(Duration::from_nanos(stall.lost_ns));
            run.stalls.add(in_run(stall, run.clock));
        }
        self.lost += most;
    }
}

/// The stall in an interval whose sample was `due` at some time. The disk may be `blocked` since some time.
fn find_stall(
    interval: &Range<Time>,
    due: Time,
    demand: Demand,
    cpus: u32,
    blocked: Option<Time>,
) -> Option<Stall> {
    let length = interval.end.since(interval.start);
    let is_own_delay = demand.used_share(length, cpus) >= SATURATED && interval.end.since(due) < VERY_LATE;
    let late = if is_own_delay { interval.end } else { due };
    let standstill =
        Stall::total(blocked.map_or(late, |since| since.max(interval.start).min(late))..interval.end);
    if standstill.is_long() || standstill.from == interval.start {
        return Some(standstill);
    }
    let lost =
        demand.lost(length, cpus).min(length.mul_f64(MAX_SHARE)).max(interval.end.since(standstill.from));
    (lost >= length.mul_f64(MIN_SHARE)).then(|| Stall::new(interval.clone(), lost))
}

fn in_run(stall: Stall, clock: Clock) -> Stall {
    Stall::new(clock.time_of(stall.from.0)..clock.time_of(stall.until.0), Duration::from_nanos(stall.lost_ns))
}

/// Takes samples for as long as there are runs.
fn sample_runs(mut last: Time) {
    let cpu_time = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
    let mut sampler = Sampler::default();
    // The first reading only has the times from before the run.
    sampler.sample(MIN_PAUSE);
    let mut pause = MIN_PAUSE;
    loop {
        thread::sleep((last + pause).since(now()));
        let before = cpu_time();
        let interval = last..now();
        let demands = sampler.sample(interval.end.since(interval.start));
        let cost = cpu_time().saturating_sub(before);
        let mut monitor = monitor();
        if monitor.runs.is_empty() {
            monitor.due = None;
            return;
        }
        monitor.record(&interval, &demands);
        last = interval.end;
        pause = (cost * PAUSE_PER_COST).clamp(MIN_PAUSE, MAX_PAUSE);
        monitor.due = Some(last + pause + cost + SLACK);
    }
}

/// Measures the stalls of one run, until it and all its clocks are dropped.
#[derive(Clone, Debug)]
pub struct StallMonitor(Arc<Subscription>);

#[derive(Debug)]
struct Subscription(u64);

impl StallMonitor {
    /// Starts to measure. The stalls get the times of `clock`.
    pub fn start(clock: Clock) -> io::Result<StallMonitor> {
        let mut monitor = monitor();
        // Virtual time has no stalls.
        if monitor.due.is_none() && !guest::is_active() {
            let start = now();
            thread::Builder::new().name("stalls".to_owned()).spawn(move || sample_runs(start))?;
            monitor.due = Some(start + MIN_PAUSE + SLACK);
        }
        let id = monitor.next_id;
        monitor.next_id += 1;
        monitor.runs.insert(
            id,
            Run { clock, children: BTreeSet::new(), cpus: *CPUS, disk: None, stalls: Stalls::NONE },
        );
        Ok(StallMonitor(Arc::new(Subscription(id))))
    }

    /// A clock that leaves out the stalls that this monitor measures.
    pub fn clock(&self) -> ActiveClock {
        ActiveClock::new(self.0.clone())
    }

    /// Declares that a child of the harness and its descendants belong to this run.
    pub fn add_child(&self, pid: i32) {
        self.change(|run| run.children.extend([pid]));
    }

    /// Declares that the nodes are state machines in Rust, with their files in this folder. They do little
    /// work for each event, and have short timeouts. So they also lose time while they wait for each other on
    /// slow CPUs, or while the disk is blocked.
    pub fn watch_reference_nodes(&self, folder: &Path) -> io::Result<()> {
        let probe = DiskProbe::start(folder)?;
        self.change(|run| (run.cpus, run.disk) = (u32::MAX, Some(probe)));
        Ok(())
    }

    fn change(&self, change: impl FnOnce(&mut Run)) {
        change(monitor().runs.get_mut(&self.0.0).expect("a run stays until its subscription is dropped"));
    }
}

impl StallSource for Subscription {
    fn stalls(&self) -> Stalls {
        let monitor = monitor();
        let run = &monitor.runs[&self.0];
        let mut stalls = run.stalls.clone();
        if let Some(span) = monitor.overdue() {
            stalls.add(in_run(Stall::total(span), run.clock));
        }
        stalls
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        monitor().runs.remove(&self.0);
    }
}

/// Measures active time for code that belongs to no particular run, such as a command. The stalls of any run
/// count.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch(Time);

impl Stopwatch {
    /// Starts measuring now.
    pub fn start() -> Stopwatch {
        let monitor = monitor();
        let now = monitor.overdue().map_or_else(now, |span| span.start);
        Stopwatch(now - monitor.lost)
    }

    /// The active time since the start.
    pub fn elapsed(self) -> Duration {
        Stopwatch::start().0.since(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> Time {
        Duration::from_millis(milliseconds).into()
    }

    /// The stall of an idle run, in an interval from 0 to `end` whose sample was due at 125 ms.
    fn stall(end: u64, blocked: Option<u64>) -> Option<Stall> {
        find_stall(&(at(0)..at(end)), at(125), Demand::default(), 2, blocked.map(at))
    }

    #[test]
    fn a_late_sample_shows_a_stall() {
        assert_eq!(stall(130, None), None);
        assert_eq!(stall(500, None), Some(Stall::new(at(0)..at(500), Duration::from_millis(375))));
        assert_eq!(stall(4100, None), Some(Stall::total(at(125)..at(4100))));
    }

    #[test]
    fn a_blocked_disk_is_a_stall() {
        assert_eq!(stall(100, Some(0)), Some(Stall::total(at(0)..at(100))));
        assert_eq!(stall(100, Some(90)), None);
    }
}

//! Runs candidates and compares their failures with the original one.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rashomon_core::{History, Link, NodeId, Time, TraceEvent, Validity};
use rashomon_plan::schedule::Schedule;
use rashomon_results::{Finding, RunVerdict};
use rashomon_run::progress::{Event, Observer};
use rashomon_run::{SimulatedRun, Source, simulate};
use rashomon_verdict::check::Limits;

/// The limits of the search.
#[derive(Clone, Copy, Debug)]
pub struct Effort {
    /// The number of parallel attempts.
    pub jobs: usize,
    /// The maximum number of attempts.
    pub attempts: u64,
    /// The time limit, in real time.
    pub time: Option<Duration>,
}

/// The state of the search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// What the search is removing.
    pub step: &'static str,
    /// Attempts so far.
    pub attempts: u64,
    /// Faults of the smallest run so far.
    pub faults: usize,
    /// Ops of the smallest run so far.
    pub ops: usize,
}

/// Runs attempts until it reaches a limit.
pub(super) struct Shrinker<'a> {
    findings: Vec<Finding>,
    jobs: usize,
    max_attempts: u64,
    deadline: Option<Instant>,
    interrupted: &'a AtomicBool,
    attempts: AtomicU64,
    progress: Mutex<Progress>,
    watch: &'a (dyn Fn(&Progress) + Sync),
}

impl<'a> Shrinker<'a> {
    /// Looks for runs with one of these anomalies.
    pub(super) fn new(
        findings: Vec<Finding>,
        effort: &Effort,
        begun: Instant,
        interrupted: &'a AtomicBool,
        watch: &'a (dyn Fn(&Progress) + Sync),
    ) -> Shrinker<'a> {
        Shrinker {
            findings,
            jobs: effort.jobs.max(1),
            max_attempts: effort.attempts,
            deadline: effort.time.and_then(|time| begun.checked_add(time)),
            interrupted,
            attempts: AtomicU64::new(0),
            progress: Mutex::new(Progress::default()),
            watch,
        }
    }

    /// The number of attempts so far.
    pub(super) fn attempts(&self) -> u64 {
        self.attempts.load(Ordering::Relaxed)
    }

    /// Whether no further attempt may begin.
    pub(super) fn is_over(&self) -> bool {
        self.attempts() >= self.max_attempts || self.must_stop()
    }

    /// Whether the time is up or the search was interrupted. This also ends the attempts that have begun.
    fn must_stop(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed) || self.deadline.is_some_and(|end| Instant::now() >= end)
    }

    /// Reports what the search removes next, and from which schedule.
    pub(super) fn step(&self, step: &'static str, schedule: &Schedule) {
        let faults = schedule.faults().len();
        let ops = schedule.ops.len();
        *self.progress.lock().expect("no thread panics while it holds the lock") =
            Progress { step, attempts: 0, faults, ops };
    }

    /// Runs a candidate. Returns the time of the anomaly if it fails in the same way.
    pub(super) fn fails(&self, schedule: &Schedule) -> Option<Time> {
        let run = self.run(schedule, false)?;
        if run.verdict.valid != Validity::Invalid {
            return None;
        }
        self.findings.iter().filter_map(|finding| found_at(finding, &run.verdict, &run.history)).min()
    }

    /// The messages that faults dropped, delayed, duplicated or corrupted in a run.
    pub(super) fn touched(&self, schedule: &Schedule) -> Vec<(Link, u64)> {
        let run = self.run(schedule, true);
        let mut messages: Vec<(Link, u64)> =
            run.iter().flat_map(|run| run.trace.events.iter().filter_map(touched)).collect();
        // A request that arrives twice has two events.
        messages.dedup();
        messages
    }

    fn run(&self, schedule: &Schedule, is_traced: bool) -> Option<SimulatedRun> {
        if self.is_over() {
            return None;
        }
        let attempts = self.attempts.fetch_add(1, Ordering::Relaxed) + 1;
        let progress = *self.progress.lock().expect("no thread panics while it holds the lock");
        (self.watch)(&Progress { attempts, ..progress });
        let enough = AtomicBool::new(false);
        let mut clock = Clock { search: self, enough: &enough };
        let time =
            self.deadline.map_or(Limits::default().time, |end| end.saturating_duration_since(Instant::now()));
        let limits = Limits { time, ..Limits::default() };
        let run = simulate(Source::Schedule(schedule), limits, is_traced, &mut clock, &enough).ok()?;
        // An interrupted run proves nothing.
        (!enough.load(Ordering::Relaxed)).then_some(run)
    }

    /// The first of `count` candidates, in order, that fails. Several run in parallel.
    pub(super) fn first(
        &self,
        count: usize,
        candidate: &(dyn Fn(usize) -> Schedule + Sync),
    ) -> Option<usize> {
        let before = self.attempts();
        let count = (count as u64).min(self.max_attempts - before) as usize;
        let next = AtomicUsize::new(0);
        let found = AtomicUsize::new(usize::MAX);
        let work = || {
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                // Candidates start in order, so every candidate before the one that was found is running or
                // done.
                if number >= count || number > found.load(Ordering::Relaxed) || self.is_over() {
                    break;
                }
                if self.fails(&candidate(number)).is_some() {
                    found.fetch_min(number, Ordering::Relaxed);
                }
            }
        };
        if self.jobs == 1 || count == 1 {
            work();
        } else {
            std::thread::scope(|scope| {
                for _ in 0..self.jobs.min(count) {
                    scope.spawn(work);
                }
            });
        }
        let found = Some(found.into_inner()).filter(|number| *number < count)?;
        // Later candidates ran only because of the parallelism. Counting them would make the result depend on
        // the machine.
        self.attempts.store(before + found as u64 + 1, Ordering::Relaxed);
        Some(found)
    }
}

/// Ends an attempt when time is up.
struct Clock<'a> {
    search: &'a Shrinker<'a>,
    enough: &'a AtomicBool,
}

impl Observer for Clock<'_> {
    fn event(&mut self, event: &Event<'_>) {
        if matches!(event, Event::Tick(_)) && self.search.must_stop() {
            self.enough.store(true, Ordering::Relaxed);
        }
    }
}

/// The time of the earliest anomaly of this finding: that of the probe, or of the last operation, that shows
/// it.
pub(in crate::shrink) fn found_at(
    finding: &Finding,
    verdict: &RunVerdict,
    history: &History,
) -> Option<Time> {
    let end = history.ops().iter().map(|op| op.time).max().unwrap_or_default();
    let complete = |anomaly: &rashomon_core::Anomaly| {
        if let Some(time) = anomaly.details.get("time").and_then(rashomon_core::Value::as_u64) {
            return Time(time);
        }
        let times =
            anomaly.events.iter().filter_map(|index| history.ops().get(usize::try_from(*index).ok()?));
        times.map(|op| op.time).max().unwrap_or(end)
    };
    finding.among(&verdict.checkers).map(complete).min()
}

/// The link and number of a message that a fault affected.
pub(super) fn touched(event: &TraceEvent) -> Option<(Link, u64)> {
    match event {
        TraceEvent::Message { link, sequence, fate, .. } if !fate.is_empty() => Some((*link, *sequence)),
        TraceEvent::Request { node, sequence, fate, .. } if !fate.is_empty() => {
            Some((Link { from: NodeId::CLIENTS, to: *node }, *sequence))
        }
        TraceEvent::Answer { node, sequence, fate, .. } if !fate.is_empty() => {
            Some((Link { from: *node, to: NodeId::CLIENTS }, *sequence))
        }
        _ => None,
    }
}

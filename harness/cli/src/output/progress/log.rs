//! Progress as plain lines, for a file or the log of a CI job.

use std::time::Duration;

use rashomon_core::{FaultId, Kind, SmallMap, Time};
use rashomon_plan::Plan;
use rashomon_results::trials::TrialStatus;
use rashomon_run::progress::{Event, Observer, Phase};

use super::screen::RunningCase;
use super::{FRESH_CLUSTER, overdue};
use crate::kubernetes::shard;

/// The current state of a run.
#[derive(Default)]
struct Status {
    limit: Duration,
    /// Whether to print one line per trial, instead of one per fault and per violation.
    has_trials: bool,
    phase: Option<Phase>,
    /// When the phase began.
    start: Time,
    now: Time,
    /// How much time the stalls of the machine have taken.
    stalled: Duration,
    ok: u64,
    fail: u64,
    info: u64,
    faults: SmallMap<FaultId, String>,
    /// The time and the number of completions at the last update of `rate`.
    window: (Time, u64),
    rate: f64,
}

impl Status {
    fn update(&mut self, event: &Event<'_>) {
        match event {
            Event::Phase(phase) => (self.phase, self.start) = (Some(*phase), self.now),
            Event::Op(op) => match op.kind {
                Kind::Ok => self.ok += 1,
                Kind::Fail => self.fail += 1,
                Kind::Info if op.process != rashomon_core::Process::Nemesis => self.info += 1,
                // The last tick may have come before the fault.
                Kind::Info => self.now = op.time,
                Kind::Invoke => {}
            },
            Event::Injected(id, fault, target) => {
                drop(self.faults.insert(*id, format!("{} {target}", fault.kind())));
            }
            Event::Healed(id) => drop(self.faults.remove(id)),
            Event::FreshCluster => {
                *self = Status { limit: self.limit, has_trials: self.has_trials, ..Status::default() }
            }
            Event::Stalled(time) => self.stalled = *time,
            Event::Nodes(_)
            | Event::Trial(_)
            | Event::Problem(_)
            | Event::Violation(_)
            | Event::Waiting(_) => {}
            Event::Tick(now) => {
                self.now = *now;
                let seconds = now.since(self.window.0).as_secs_f64();
                if seconds >= 1.0 {
                    let done = self.ok + self.fail + self.info;
                    self.rate = (done - self.window.1) as f64 / seconds;
                    self.window = (*now, done);
                }
            }
        }
    }

    /// Describes the main phase so far.
    fn line(&self) -> String {
        let faults: Vec<&str> = self.faults.values().map(String::as_str).collect();
        let faults = if faults.is_empty() { "no fault".to_owned() } else { faults.join(", ") };
        let (passed, limit) = (self.now.since(self.start), self.limit);
        let running = overdue(passed, limit, self.stalled)
            .unwrap_or_else(|| format!("running {:.0}/{:.0} s", passed.as_secs_f64(), limit.as_secs_f64()));
        format!(
            "{running}  {:.0} ops/s  {} ok {} fail {} info  [{faults}]",
            self.rate, self.ok, self.fail, self.info
        )
    }
}

/// Prints a line for each important event.
pub(super) struct Log {
    status: Status,
    last: Time,
}

impl Log {
    pub(super) fn new(plan: &Plan) -> Log {
        let has_trials = plan.system.kind.is_program() && plan.nemesis.adaptive().is_some();
        Log { status: Status { limit: plan.time_limit, has_trials, ..Status::default() }, last: Time::ZERO }
    }
}

impl Observer for Log {
    fn event(&mut self, event: &Event<'_>) {
        shard::record(event);
        self.status.update(event);
        match event {
            // The other phases are brief.
            Event::Phase(phase @ (Phase::Starting | Phase::Scenario(_) | Phase::Repeating)) => {
                errln!("{}", phase.title());
            }
            Event::Phase(_) | Event::Op(_) | Event::Healed(_) | Event::Nodes(_) | Event::Stalled(_) => {}
            Event::FreshCluster => errln!("{FRESH_CLUSTER}"),
            Event::Injected(..) | Event::Violation(_) if self.status.has_trials => {}
            Event::Injected(_, fault, target) => {
                errln!("{:7.3} s  {} {target}", self.status.now.as_secs_f64(), fault.kind());
            }
            Event::Violation(text) => errln!("{:7.3} s  violation: {text}", self.status.now.as_secs_f64()),
            Event::Trial(result) => {
                self.last = self.status.now;
                errln!("  {result}");
            }
            Event::Waiting(text) => errln!("  waiting for {text}"),
            Event::Problem(problem) => errln!("problem: {problem}"),
            Event::Tick(now) => {
                let interval = Duration::from_secs(if self.status.has_trials { 30 } else { 5 });
                if self.status.phase == Some(Phase::Main)
                    && now.since(self.last.max(self.status.start)) >= interval
                {
                    self.last = *now;
                    errln!("{}", self.status.line());
                }
            }
        }
    }
}

/// Prints only the result of each trial. Commands with many runs use this instead of the full progress.
pub(super) struct TrialLines<'a> {
    case: RunningCase,
    /// Returns the name that marks this run's lines, while several runs print at once.
    run: Box<dyn Fn() -> Option<String> + 'a>,
    /// The name of the previous trial.
    previous: String,
}

impl<'a> TrialLines<'a> {
    pub(super) fn new(case: RunningCase, run: impl Fn() -> Option<String> + 'a) -> TrialLines<'a> {
        TrialLines { case, run: Box::new(run), previous: String::new() }
    }
}

impl Observer for TrialLines<'_> {
    fn event(&mut self, event: &Event<'_>) {
        shard::record(event);
        self.case.event(event);
        let line = match event {
            // Do not print repeated passes of the same trial: a search has hundreds of short trials at crash
            // points.
            Event::Trial(result) if result.status == TrialStatus::Passed && result.name == self.previous => {
                return;
            }
            Event::Trial(result) => {
                self.previous.clone_from(&result.name);
                result.to_string()
            }
            Event::FreshCluster => FRESH_CLUSTER.to_owned(),
            Event::Waiting(text) => format!("waiting for {text}"),
            Event::Phase(Phase::Repeating) => Phase::Repeating.title().to_owned(),
            _ => return,
        };
        let prefix = (self.run)().map_or_default(|name| format!("{name}:"));
        self.case.print(format!("{prefix}  {line}"));
    }
}

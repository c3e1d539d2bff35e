//! The progress of a run on standard error: one line that changes on a terminal, and a log everywhere else.

use std::collections::BTreeMap;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use rashomon_core::{DiskKind, FabricKind, FaultId, Kind, Time};
use rashomon_plan::Plan;
use rashomon_results::counted;
use rashomon_results::trials::TrialStatus;
use rashomon_run::progress::{Event, Observer, Phase};

use super::terminal::is_terminal;
use crate::kubernetes::shard;

const FRESH_CLUSTER: &str = "a fresh cluster takes over";

/// Prints which nodes have which role, if a program has several.
pub(crate) fn list_roles(plan: &Plan) {
    if let Some(legend) = plan.system.names().legend() {
        errln!("nodes: {legend}");
    }
}

/// An observer that writes to standard error.
pub(crate) fn observer(plan: &Plan) -> Box<dyn Observer> {
    let has_trials = plan.system.kind.is_program() && plan.nemesis.adaptive().is_some();
    let status = Status { limit: plan.time_limit, has_trials, ..Status::default() };
    let bugs =
        if plan.bugs.is_empty() { String::new() } else { format!(", with bug {}", plan.bugs.join(", ")) };
    let disk = if plan.disk == DiskKind::Default { String::new() } else { format!(", disk {}", plan.disk) };
    let fabric = match plan.fabric {
        FabricKind::Tun => ", fabric tun",
        FabricKind::Loopback if plan.system.kind.is_program() && !plan.is_exclusive() => {
            ", fabric loopback (without network faults)"
        }
        FabricKind::Loopback => "",
    };
    errln!(
        "{} on {}, workload {}, {}, seed {}{bugs}{fabric}{disk}",
        plan.system.name,
        counted(plan.nodes.into(), "node", "nodes"),
        plan.workload,
        if plan.has_clients() {
            counted(plan.concurrency as u64, "client", "clients")
        } else {
            "no other clients".to_owned()
        },
        plan.seed
    );
    list_roles(plan);
    if plan.nemesis.adaptive().is_some_and(|random| random.at_least.is_some() && random.only.is_empty()) {
        errln!("runs until each service has had its trials, for at most {} s", plan.time_limit.as_secs());
    }
    if !shows_bars() {
        return Box::new(Log { status, last: Time::ZERO });
    }
    let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
    let style = ProgressStyle::with_template("{spinner} {wide_msg}").expect("the template is well formed");
    bar.set_style(style);
    bar.enable_steady_tick(Duration::from_millis(120));
    Box::new(Line { status, bar })
}

/// A progress bar up to `count`; invisible without a terminal.
pub(crate) fn counter(count: u64, template: &str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(Some(count), target());
    bar.set_style(ProgressStyle::with_template(template).expect("the template is well formed"));
    bar.enable_steady_tick(Duration::from_millis(120));
    bar
}

/// A line that describes the current work; invisible without a terminal.
pub(crate) fn spinner(template: &str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(None, target());
    bar.set_style(ProgressStyle::with_template(template).expect("the template is well formed"));
    bar.enable_steady_tick(Duration::from_millis(120));
    bar
}

fn target() -> ProgressDrawTarget {
    if shows_bars() { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() }
}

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
    ok: u64,
    fail: u64,
    info: u64,
    faults: BTreeMap<FaultId, String>,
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
            Event::Injected(id, kind, target) => drop(self.faults.insert(*id, format!("{kind} {target}"))),
            Event::Healed(id) => drop(self.faults.remove(id)),
            Event::FreshCluster => {
                *self = Status { limit: self.limit, has_trials: self.has_trials, ..Status::default() }
            }
            Event::Trial(_) | Event::Problem(_) | Event::Violation(_) | Event::Waiting(_) => {}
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

    fn line(&self) -> String {
        let phase = self.phase.map_or("", Phase::title);
        if self.phase != Some(Phase::Main) {
            return phase.to_owned();
        }
        let faults: Vec<&str> = self.faults.values().map(String::as_str).collect();
        let faults = if faults.is_empty() { "no fault".to_owned() } else { faults.join(", ") };
        format!(
            "{phase} {:.0}/{:.0} s  {:.0} ops/s  {} ok {} fail {} info  [{faults}]",
            self.now.since(self.start).as_secs_f64(),
            self.limit.as_secs_f64(),
            self.rate,
            self.ok,
            self.fail,
            self.info
        )
    }
}

/// Shows progress on a terminal, as one status line that is updated in place.
struct Line {
    status: Status,
    bar: ProgressBar,
}

impl Observer for Line {
    fn event(&mut self, event: &Event<'_>) {
        self.status.update(event);
        match event {
            Event::Op(_) => {}
            Event::Violation(_) if self.status.has_trials => {}
            Event::FreshCluster => self.bar.println(FRESH_CLUSTER),
            Event::Violation(text) => {
                self.bar.println(format!("  {:.3} s  violation: {text}", self.status.now.as_secs_f64()));
            }
            Event::Trial(result) => self.bar.println(format!("  {result}")),
            Event::Waiting(text) => self.bar.println(format!("  waiting for {text}")),
            Event::Problem(problem) => self.bar.println(format!("  {problem}")),
            Event::Phase(_) | Event::Injected(..) | Event::Healed(_) | Event::Tick(_) => {
                self.bar.set_message(self.status.line());
            }
        }
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Shows progress without a status line, by printing a line for each important event.
struct Log {
    status: Status,
    last: Time,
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
            Event::Phase(_) | Event::Op(_) | Event::Healed(_) => {}
            Event::FreshCluster => errln!("{FRESH_CLUSTER}"),
            Event::Injected(..) | Event::Violation(_) if self.status.has_trials => {}
            Event::Injected(_, kind, target) => {
                errln!("{:7.3} s  {kind} {target}", self.status.now.as_secs_f64());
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
pub(crate) struct TrialLines<'a> {
    bar: &'a ProgressBar,
    run: Box<dyn Fn() -> Option<String> + 'a>,
    /// The name of the previous trial.
    previous: String,
}

impl<'a> TrialLines<'a> {
    /// Creates the observer. While several runs print at once, `run` returns the name that marks this run's
    /// lines.
    pub(crate) fn new(bar: &'a ProgressBar, run: impl Fn() -> Option<String> + 'a) -> TrialLines<'a> {
        TrialLines { bar, run: Box::new(run), previous: String::new() }
    }
}

impl Observer for TrialLines<'_> {
    fn event(&mut self, event: &Event<'_>) {
        shard::record(event);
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
        let prefix = (self.run)().map(|name| format!("{name}:")).unwrap_or_default();
        self.bar.suspend(|| errln!("{prefix}  {line}"));
    }
}

/// Whether to show progress bars. They need a terminal, and would overwrite the log lines of `--verbose`.
fn shows_bars() -> bool {
    is_terminal(&std::io::stderr()) && !rashomon_live::logging::is_verbose()
}

//! Progress on standard error: a live view on a terminal, and plain lines everywhere else.
//!
//! The live view has three parts. The events of a run update a [`state`] of bounded size. Pure functions
//! [`draw`] that state as lines of text. A thread of its own writes them to the [`screen`], so a slow
//! terminal never delays a run.

mod state;
mod draw;
mod screen;
mod log;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use rashomon_core::{DiskKind, FabricKind};
use rashomon_plan::Plan;
use rashomon_results::counted;
use rashomon_run::progress::{Event, Observer};

use log::{Log, TrialLines};
pub(crate) use screen::clear_before_exit;
use screen::{RunningCase, Screen};
use state::{Detail, Run, Suite};

const FRESH_CLUSTER: &str = "a fresh cluster takes over";

/// Describes a run that has passed its time limit. Stalls and the last recovery check can prolong it.
fn overdue(passed: Duration, limit: Duration, stalled: Duration) -> Option<String> {
    let (passed, limit) = (passed.as_secs_f64().round(), limit.as_secs_f64().round());
    let cause = if stalled >= Duration::from_secs(1) { "; the machine is busy" } else { "" };
    (passed > limit).then(|| format!("running, {passed} s ({limit} s planned{cause})"))
}

/// Shows a single run. The live view is cleared when the observer is dropped.
pub(crate) fn observer(plan: &Plan) -> Box<dyn Observer> {
    if is_drawn() { live_view(&Screen::start(None), "", plan) } else { log(plan) }
}

/// Shows a single run as plain lines, also on a terminal.
pub(crate) fn log(plan: &Plan) -> Box<dyn Observer> {
    for line in heading(plan) {
        errln!("{line}");
    }
    Box::new(Log::new(plan))
}

fn live_view(screen: &Arc<Screen>, name: &str, plan: &Plan) -> Box<dyn Observer> {
    for line in heading(plan) {
        screen.print(line);
    }
    Box::new(screen.begin(name, Some(Run::new(plan, &plan.node_ids(), Detail::Strips))))
}

/// Shows only the long waits of a run, above the progress bar of its command. The text is the name of the
/// run.
pub(crate) struct Waits<'a>(pub(crate) &'a ProgressBar, pub(crate) &'a str);

impl Observer for Waits<'_> {
    fn event(&mut self, event: &Event<'_>) {
        if let Event::Waiting(text) = event {
            self.0.suspend(|| errln!("  {}: waiting for {text}", self.1));
        }
    }
}

/// Shows how many cases of a suite are done, and which are running.
pub(crate) struct SuiteView(Arc<Screen>);

impl SuiteView {
    /// Starts the view. `unit` is the plural for the cases, such as `runs`, and `count` is their number.
    pub(crate) fn start(unit: &'static str, count: Option<u64>, budget: Option<Duration>) -> SuiteView {
        SuiteView(Screen::start(Some(Suite { unit, count, budget, done: 0, failure: None })))
    }

    /// Lists a case as running, until the result is dropped.
    pub(crate) fn begin(&self, name: &str) -> RunningCase {
        self.0.begin(name, None)
    }

    /// Shows a case with real processes: like a single run if there is one job, and otherwise in one row.
    pub(crate) fn observer(&self, name: &str, plan: &Plan, jobs: usize) -> Box<dyn Observer> {
        match jobs {
            1 if is_drawn() => live_view(&self.0, name, plan),
            1 => log(plan),
            _ => Box::new(self.trial_lines(name, plan, || true)),
        }
    }

    /// Shows a case in one row, and prints its trials. Their lines begin with `name` while `is_named` holds.
    pub(crate) fn trial_lines<'a, F: Fn() -> bool + 'a>(
        &self,
        name: &str,
        plan: &Plan,
        is_named: F,
    ) -> impl Observer + use<'a, F> {
        let case = self.0.begin(name, is_drawn().then(|| Run::new(plan, &plan.node_ids(), Detail::Row)));
        let name = name.to_owned();
        TrialLines::new(case, move || is_named().then(|| name.clone()))
    }

    /// Prints a line that stays, above the running cases.
    pub(crate) fn print(&self, line: String) {
        self.0.print(line);
    }

    /// Prints which nodes have which role, if a program has several.
    pub(crate) fn list_roles(&self, plan: &Plan) {
        if let Some(legend) = legend(plan) {
            self.print(legend);
        }
    }

    /// Counts a case as done, and returns how many are.
    pub(crate) fn count_case(&self) -> u64 {
        self.0.state().suite.as_mut().map_or(0, |suite| {
            suite.done += 1;
            suite.done
        })
    }

    /// Shows the latest failure for as long as the suite runs.
    pub(crate) fn show_failure(&self, text: String) {
        if let Some(suite) = &mut self.0.state().suite {
            suite.failure = Some(text);
        }
    }

    /// Clears the view, so that the results can be printed.
    pub(crate) fn finish(&self) {
        self.0.finish();
    }
}

/// The lines that say what a run tests.
fn heading(plan: &Plan) -> impl Iterator<Item = String> {
    let bugs =
        if plan.bugs.is_empty() { String::new() } else { format!(", with bug {}", plan.bugs.join(", ")) };
    let disk = if plan.disk == DiskKind::Default { String::new() } else { format!(", disk {}", plan.disk) };
    let fabric = match plan.fabric {
        FabricKind::Tun => ", fabric tun",
        FabricKind::Loopback if plan.bypasses_harness() && !plan.is_exclusive() => {
            ", fabric loopback (without network faults)"
        }
        FabricKind::Loopback => "",
    };
    let title = format!(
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
    let has_open_end =
        plan.nemesis.adaptive().is_some_and(|random| random.at_least.is_some() && random.only.is_empty());
    let length = has_open_end.then(|| {
        format!("runs until each service has had its faults, for at most {} s", plan.time_limit.as_secs())
    });
    [Some(title), legend(plan), length].into_iter().flatten()
}

fn legend(plan: &Plan) -> Option<String> {
    plan.system.names().legend().map(|legend| format!("nodes: {legend}"))
}

/// A progress bar up to `count`; invisible without a terminal.
pub(crate) fn counter(count: u64, template: &str) -> ProgressBar {
    ticking(Some(count), template)
}

/// A line that describes the current work; invisible without a terminal.
pub(crate) fn spinner(template: &str) -> ProgressBar {
    ticking(None, template)
}

/// Says what a spinner waits for. The text may have the name of a file.
pub(crate) fn describe(bar: &ProgressBar, text: &str) {
    bar.set_message(rashomon_core::inert(text, false));
}

fn ticking(count: Option<u64>, template: &str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(count, target());
    bar.set_style(ProgressStyle::with_template(template).expect("the template is well formed"));
    bar.enable_steady_tick(Duration::from_millis(120));
    bar
}

/// Whether progress is drawn in place. That needs a terminal, and would overwrite the lines of `--verbose`.
pub(crate) fn is_drawn() -> bool {
    !target().is_hidden()
}

fn target() -> ProgressDrawTarget {
    // The target for standard error is hidden too, unless that is a terminal that can move its cursor.
    if rashomon_live::logging::is_verbose() {
        ProgressDrawTarget::hidden()
    } else {
        ProgressDrawTarget::stderr()
    }
}

//! Shrinks a failing run, and keeps both the original and the shrunk run.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_results::{Shrunk, Size};
use rashomon_run::progress::NoObserver;
use rashomon_run::shrink::sim::{Effort, Progress, shrink, trace};
use rashomon_run::{FinishedRun, Plan, RunError};

use super::SimArguments;
use crate::driver::Driver;
use crate::input::plan::{program, quoted};
use crate::output::progress;
use crate::output::terminal::is_terminal;

/// A failing run as it is kept.
pub(super) struct Kept {
    /// The run: the shrunk one, if it could be shrunk.
    pub(super) outcome: FinishedRun,
    /// What shrinking changed.
    pub(super) shrunk: Option<Shrunk>,
    /// A human-readable summary of the shrinking.
    pub(super) text: String,
}

/// The time for shrinking one run if there is no `--budget`.
const DEFAULT_TIME: Duration = Duration::from_mins(1);

/// Shrinks an invalid run, unless that is not wanted. The folder of the shrunk run contains that of the
/// original.
pub(super) fn shrink_and_keep(
    arguments: &SimArguments,
    plan: &Plan,
    original: FinishedRun,
    command: &str,
    driver: &Driver,
) -> Result<Kept, RunError> {
    let interrupted = &driver.interrupted;
    let time = arguments.budget.map_or(DEFAULT_TIME, |budget| budget.saturating_sub(driver.elapsed()));
    if arguments.no_shrink {
        trace(plan, &original, interrupted)?;
        return Ok(Kept { outcome: original, shrunk: None, text: String::new() });
    }
    if !is_terminal(&std::io::stderr()) {
        errln!("shrinking, for {:.0} s at most", time.as_secs_f64());
    }
    let bar = progress::spinner("{spinner} shrinking  {msg}");
    let watch = |progress: &Progress| {
        let Progress { step, attempts, faults, ops } = progress;
        bar.set_message(format!("{faults} faults, {ops} ops  trying fewer {step}, run {attempts}"));
    };
    let effort = Effort { jobs: driver.jobs(), time };
    let schedule = shrink(plan, command, &effort, interrupted, &watch);
    bar.finish_and_clear();
    let schedule = match schedule {
        Ok(schedule) => schedule,
        Err(reason) => {
            trace(plan, &original, interrupted)?;
            let text = format!("  not shrunk: {reason}\n");
            return Ok(Kept { outcome: original, shrunk: None, text });
        }
    };
    let folder = rashomon_results::RunFolder::create_fresh(&driver.shared.out, &plan.system.name)?;
    let original = folder.adopt(&original.folder)?;
    let file = quoted(&folder.shrunk_file().to_string_lossy());
    let settings = driver.settings(plan, &format!("{} sim --plan {file}", program()));
    // Ctrl-C stops the shrinking, but the best result so far is still saved.
    let never = AtomicBool::new(false);
    let outcome = rashomon_run::scheduled_in(folder, &schedule, &settings, &mut NoObserver, &never)?;
    let text = schedule.shrunk.as_ref().map(|shrunk| text(shrunk, &outcome, original.path()));
    Ok(Kept { outcome, shrunk: schedule.shrunk, text: text.unwrap_or_default() })
}

/// What shrinking changed, and the commands for both runs.
fn text(shrunk: &Shrunk, outcome: &FinishedRun, original: &Path) -> String {
    let Shrunk { before, after, attempts, took_ms, unfinished, .. } = shrunk;
    let change = |name: &str, of: fn(&Size) -> u64| format!("{name} {} to {}", of(before), of(after));
    let (faults, nodes) = (change("faults", |size| size.faults), change("nodes", |size| size.nodes));
    let (clients, ops) = (change("clients", |size| size.clients), change("ops", |size| size.ops));
    let messages = change("messages", |size| size.messages);
    let touched = change("touched by the network", |size| size.touched);
    let seconds = *took_ms as f64 / 1000.0;
    let more = if *unfinished { "; the time was up before everything was tried" } else { "" };
    let schedule = quoted(&outcome.folder.shrunk_file().display().to_string());
    format!(
        "  shrunk  {faults}, {nodes}, {clients}, {ops}\n          \
         {messages}, {touched}\n          \
         in {attempts} runs and {seconds:.1} s{more}\n  \
         live    {} test --plan {schedule} --times 10\n  \
         from    {}\n          \
         kept in {}\n",
        program(),
        shrunk.command,
        original.display()
    )
}

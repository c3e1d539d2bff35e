//! Shrinks a failing run, and keeps both the original and the shrunk run.

use std::path::Path;
use std::time::Duration;

use rashomon_plan::Plan;
use rashomon_run::{FinishedRun, RunError, Settings};
use rashomon_search::shrink::sim::{Effort, Kept, NotShrunk, Progress, keep, shrink};

use crate::driver::Driver;
use crate::input::plan::command_of_file;
use crate::output::progress;
use crate::output::terminal::is_terminal;

/// The time for shrinking one run if there is no `--budget`.
const DEFAULT_TIME: Duration = Duration::from_mins(1);

/// Shrinks an invalid run, unless that is not wanted. The folder of the shrunk run contains that of the
/// original.
pub(crate) fn shrink_and_keep(
    is_wanted: bool,
    plan: &Plan,
    original: FinishedRun,
    settings: &Settings,
    driver: &Driver,
) -> Result<Kept, RunError> {
    let replay = |file: &Path| driver.repeating(plan, &command_of_file("sim", file));
    let time = driver.shared.budget.left_before_report().unwrap_or(DEFAULT_TIME);
    if !is_wanted {
        return keep(plan, original, Err(NotShrunk::Disabled), settings, replay);
    }
    if !is_terminal(&std::io::stderr()) {
        errln!("shrinking, for {:.0} s at most", time.as_secs_f64());
    }
    let bar = progress::spinner("{spinner} shrinking  {msg}");
    let watch = |progress: &Progress| {
        let Progress { step, attempts, faults, ops } = progress;
        bar.set_message(format!("{faults} faults, {ops} ops  trying fewer {step}, run {attempts}"));
    };
    let effort = Effort { jobs: driver.jobs(), attempts: u64::MAX, time: Some(time) };
    let schedule = shrink(plan, &settings.command, &effort, &driver.interrupted, &watch);
    bar.finish_and_clear();
    keep(plan, original, schedule, settings, replay)
}

/// What shrinking changed, and the commands for both runs.
pub(crate) fn text(kept: &Kept) -> String {
    let Ok(shrunk) = &kept.shrunk else { return kept.summary() };
    format!(
        "{}  live    {}\n  \
         from    {}\n          \
         kept in {}\n",
        kept.summary(),
        command_of_file("test", &kept.outcome.folder.shrunk_file()).with_flag("--times", 10),
        shrunk.command,
        kept.outcome.folder.original().display()
    )
}

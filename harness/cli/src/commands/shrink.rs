//! Shrinks a failing run, and keeps both.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use rashomon_results::{Shrunk, Size};
use rashomon_run::progress::NoObserver;
use rashomon_run::shrink::{Effort, Progress, shrink, trace};
use rashomon_run::{Outcome, Plan, RunError, Settings};

use super::plan::{program, quoted};
use crate::args::SimArguments;
use crate::progress;
use crate::terminal::is_terminal;

/// A failing run as it is kept.
pub(super) struct Kept {
    /// The run: the shrunk one, if it could be shrunk.
    pub(super) outcome: Outcome,
    /// What shrinking changed.
    pub(super) shrunk: Option<Shrunk>,
    /// The same for people, in lines.
    pub(super) text: String,
}

/// How many seeds, or attempts to shrink, at a time.
pub(super) fn jobs(arguments: &SimArguments) -> usize {
    arguments.jobs.map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), usize::from)
}

/// The command that repeats a schedule.
pub(super) fn command(file: &Path) -> String {
    format!("{} sim --schedule {}", program(), quoted(&file.display().to_string()))
}

/// Shrinks an invalid run, unless that is not wanted. The folder of the shrunk run contains that of the original.
pub(super) fn shrink_and_keep(
    arguments: &SimArguments,
    plan: &Plan,
    original: Outcome,
    settings: &Settings,
    interrupted: &AtomicBool,
) -> Result<Kept, RunError> {
    if arguments.no_shrink {
        trace(plan, &original, interrupted)?;
        return Ok(Kept { outcome: original, shrunk: None, text: String::new() });
    }
    if !is_terminal(&std::io::stderr()) {
        errln!("shrinking, for {} at most", humantime::format_duration(arguments.shrink_time));
    }
    let bar = progress::spinner("{spinner} shrinking  {msg}");
    let watch = |progress: &Progress| {
        let Progress { step, attempts, faults, ops } = progress;
        bar.set_message(format!("{faults} faults, {ops} ops  trying fewer {step}, run {attempts}"));
    };
    let effort = Effort { jobs: jobs(arguments), time: arguments.shrink_time };
    let schedule = shrink(plan, &settings.command, &effort, interrupted, &watch);
    bar.finish_and_clear();
    let schedule = match schedule {
        Ok(schedule) => schedule,
        Err(reason) => {
            trace(plan, &original, interrupted)?;
            let text = format!("  not shrunk: {reason}\n");
            return Ok(Kept { outcome: original, shrunk: None, text });
        }
    };
    let folder = rashomon_results::RunFolder::create_fresh(&settings.out, &plan.system.name)?;
    let original = folder.adopt(&original.folder)?;
    let settings = Settings { command: command(&folder.shrunk_file()), ..settings.clone() };
    // Ctrl-C ends the shrinking; what is left is kept all the same.
    let never = AtomicBool::new(false);
    let outcome = rashomon_run::scheduled_in(folder, &schedule, &settings, &mut NoObserver, &never)?;
    let text = schedule.shrunk.as_ref().map(|shrunk| text(shrunk, &outcome, original.path()));
    Ok(Kept { outcome, shrunk: schedule.shrunk, text: text.unwrap_or_default() })
}

/// What shrinking changed, and the commands for both runs.
fn text(shrunk: &Shrunk, outcome: &Outcome, original: &Path) -> String {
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
         live    {} test --schedule {schedule} --times 10\n  \
         from    {}\n          \
         kept in {}\n",
        program(),
        shrunk.command,
        original.display()
    )
}

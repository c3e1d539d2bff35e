//! Stores a shrunk run together with its original.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use rashomon_core::Validity;
use rashomon_plan::{Plan, Schedule};
use rashomon_report::index;
use rashomon_results::{CommandLine, RunFolder, Shrunk, Size};
use rashomon_run::progress::NoObserver;
use rashomon_run::{FinishedRun, RunError, Settings, scheduled_in};

use super::NotShrunk;

/// A failing run that has been stored, after an attempt to shrink it.
#[derive(Debug)]
pub struct Kept {
    /// The run: the shrunk one, if it could be shrunk.
    pub outcome: FinishedRun,
    /// What shrinking changed, or why the run is the original.
    pub shrunk: Result<Shrunk, NotShrunk>,
}

/// Runs the shrunk `schedule`, stores its files, and moves `original` into the new folder. Keeps only
/// `original` if shrinking gave no schedule, or if the schedule no longer fails.
///
/// `replay` returns the command that repeats the schedule in a file.
pub fn keep(
    plan: &Plan,
    original: FinishedRun,
    schedule: Result<Schedule, NotShrunk>,
    settings: &Settings,
    replay: impl FnOnce(&Path) -> CommandLine,
) -> Result<Kept, RunError> {
    // Ctrl-C stops the shrinking, but the best result so far is still saved.
    let never = AtomicBool::new(false);
    let schedule = match schedule {
        Ok(schedule) => schedule,
        Err(reason) => return Ok(Kept::unshrunk(original, reason)),
    };
    let folder = RunFolder::create_fresh(&settings.out, &plan.system.name)?;
    let settings = Settings { command: replay(&folder.shrunk_file()), ..settings.clone() };
    let outcome = scheduled_in(folder, &schedule, &settings, &mut NoObserver, &never)?;
    let kept = if outcome.verdict.valid == Validity::Invalid {
        outcome.folder.adopt(&original.folder)?;
        // The report links to the original.
        rashomon_report::write(&outcome.folder)?;
        Kept { outcome, shrunk: Ok(schedule.shrunk.expect("the schedule was shrunk")) }
    } else {
        outcome.folder.remove()?;
        original.folder.make_latest()?;
        Kept::unshrunk(original, NotShrunk::Nondeterministic)
    };
    index::write(&settings.out)?;
    Ok(kept)
}

impl Kept {
    /// An original run, with the reason why it was not shrunk.
    pub fn unshrunk(outcome: FinishedRun, reason: NotShrunk) -> Kept {
        Kept { outcome, shrunk: Err(reason) }
    }

    /// Describes what shrinking changed, as indented lines. Empty if shrinking is turned off.
    pub fn summary(&self) -> String {
        let Shrunk { before, after, attempts, took_ms, unfinished, .. } = match &self.shrunk {
            Ok(shrunk) => shrunk,
            Err(NotShrunk::Disabled) => return String::new(),
            Err(reason) => return format!("  not shrunk: {reason}\n"),
        };
        let change = |name: &str, of: fn(&Size) -> u64| format!("{name} {} to {}", of(before), of(after));
        let faults = change("faults", |size| size.faults);
        let nodes = change("nodes", |size| size.nodes);
        let clients = change("clients", |size| size.clients);
        let ops = change("ops", |size| size.ops);
        let messages = change("messages", |size| size.messages);
        let touched = change("touched by the network", |size| size.touched);
        let seconds = *took_ms as f64 / 1000.0;
        let more = if *unfinished { "; it stopped before everything was tried" } else { "" };
        format!(
            "  shrunk  {faults}, {nodes}, {clients}, {ops}\n          \
             {messages}, {touched}\n          \
             in {attempts} runs and {seconds:.1} s{more}\n"
        )
    }
}

//! `rashomon check RUN`: judges the folder of a run again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use rashomon_checkers::formats::Format;
use rashomon_live::links::Links;
use rashomon_plan::System;
use rashomon_plan::registry::is_program;
use rashomon_results::{Ended, RunFolder, Status};
use rashomon_run::custom::CustomTest;
use rashomon_run::read_program;
use rashomon_verdict::Commands;
use rashomon_verdict::check::Limits;
use rashomon_verdict::stored::{JudgedRun, Options, judge_folder};

use super::flags::CheckArguments;
use super::{Checked, levels};
use crate::input::history::InputFailure;

pub(super) fn check(path: &Path, arguments: &CheckArguments) -> Result<Checked, InputFailure> {
    let started = Instant::now();
    let folder = RunFolder::open(path).map_err(InputFailure::input)?;
    let system = system(&folder, arguments)?;
    let program = system.as_ref().and_then(|system| system.kind.program());
    let executable = Path::new("/proc/self/exe");
    let links = program
        .filter(|_| arguments.run_commands)
        .map(|program| Links::of_run(program, folder.path(), executable));
    let links = links.transpose().map_err(InputFailure::input)?.unwrap_or_default();
    let commands = |folder: &RunFolder, workload: &str| -> Option<Box<dyn Commands>> {
        Some(Box::new(CustomTest::new(program?, workload, folder.path(), &links.paths, executable)?))
    };
    let options = Options {
        limits: Limits { time: arguments.budget, bytes: arguments.budget_memory, ..Limits::default() },
        known: program.and(system.as_ref()).map(|system| &system.declared.known[..]),
        isolation: arguments.isolation,
        commands: arguments.run_commands.then_some(&commands),
    };
    let JudgedRun { verdict, folder, history } =
        judge_folder(&folder, options).map_err(InputFailure::input)?;

    let mut notes = Vec::new();
    let has_ended_early =
        verdict.is_cut_short || verdict.status == Status::Known && verdict.ended == Ended::Violation;
    if program.is_some() && has_ended_early {
        notes.push("this run ended at a finding that is now known; a new run goes on after it".to_owned());
    }
    if folder.is_continued() {
        notes.push("this is one of several clusters of a test".to_owned());
    }
    let with_levels = verdict.checkers.iter().find(|row| row.stats.contains_key("levels"));
    Ok(Checked {
        levels: with_levels.or(verdict.checkers.first()).and_then(|row| levels(arguments, row)),
        history: history.unwrap_or_default(),
        folder: Some(folder),
        left_out: 0,
        format: Format::Jsonl,
        notes,
        verdict,
        exhausted: None,
        reading: Duration::ZERO,
        checking: started.elapsed(),
    })
}

/// Reads the file of `--system`. The settings of the run can change commands, so they apply only if the user
/// repeats them.
fn system(folder: &RunFolder, arguments: &CheckArguments) -> Result<Option<System>, InputFailure> {
    let Some(file) = &arguments.system else { return Ok(None) };
    if !is_program(file) {
        return Err(InputFailure::input(format!(
            "--system: `{file}` is neither a system file nor a built-in program"
        )));
    }
    let mut settings = BTreeMap::new();
    if arguments.run_commands {
        settings = rashomon_plan::read(&folder.plan_file()).map_err(InputFailure::input)?.0.settings;
        crate::input::words::conceal_settings(&mut settings);
    }
    let expected: BTreeSet<String> = settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
    if expected != arguments.set.iter().cloned().collect() {
        return Err(InputFailure::input(format!(
            "--run-commands: settings can change commands, so repeat exactly those of the run with --set: {expected:?}"
        )));
    }
    read_program(file, &settings).map(Some).map_err(InputFailure::input)
}

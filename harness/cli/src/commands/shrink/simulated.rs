//! Shrinks a failure that a program had in virtual time. Each attempt repeats exactly, so none runs twice.

use std::path::Path;

use rashomon_plan::{Environment, Mode, PlanFile};
use rashomon_results::{CommandLine, RunFolder, Status};
use rashomon_run::TimeBudget;
use rashomon_run::progress::NoObserver;
use serde_json::json;

use super::ShrinkArguments;
use crate::commands::sim::shrink::{shrink_and_keep, text};
use crate::driver::Driver;
use crate::exit::{CommandError, Exit};
use crate::input::flags::PlanArguments;
use crate::input::plan;
use crate::output::results::print;

/// The command of the run in a folder, if that has simulated a program.
pub(super) fn command_of(run: &Path) -> Option<CommandLine> {
    let (file, _) = rashomon_plan::read(&RunFolder::open(run).ok()?.plan_file()).ok()?;
    let is_program = rashomon_plan::registry::is_program(file.system.as_deref()?);
    CommandLine::parse(&file.command?).filter(|command| is_program && command.verb() == Some("sim"))
}

/// Shrinks the run in the folder `run`, which `command` repeats, and writes the result to `out`.
pub(super) fn shrink(
    arguments: &ShrinkArguments,
    run: &Path,
    command: &CommandLine,
    out: &Path,
) -> Result<Exit, CommandError> {
    let folder = RunFolder::open(run).map_err(|error| CommandError::usage(&error))?;
    if folder.shrunk_file().exists() {
        return Err(CommandError::usage(&format!(
            "{} is shrunk already; `{command}` repeats it",
            run.display()
        )));
    }
    let file = Some(folder.plan_file().display().to_string());
    let flags = PlanArguments {
        plan: file,
        fields: PlanFile::default(),
        set: Vec::new(),
        nemesis: None,
        nemesis_interval: None,
    };
    let plan = plan::read(&flags, None, Environment::Simulation, Mode::Test)?.resolve_or(0)?;
    let plan = plan.with_known(!command.words().iter().any(|word| word == "--no-known"));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut driver = Driver::start(Environment::Simulation, [&plan], out)?
        .with_jobs(arguments.jobs.map_or(cores, usize::from));
    driver.shared.use_known = plan.uses_known;
    driver.shared.budget = TimeBudget::start(arguments.budget);
    let original =
        driver.run(&plan, command, &mut NoObserver).map_err(|error| CommandError::harness(&error))?;
    if original.verdict.status != Status::Invalid {
        let status = original.verdict.status;
        errln!("NOT REPEATED  the seed is {status} now. If the program has changed, search again with `sim`");
        return Ok(Exit::Unknown);
    }
    let kept = shrink_and_keep(true, &plan, original, &driver.settings(&plan, command), &driver)
        .map_err(|error| CommandError::harness(&error))?;
    let folder = &kept.outcome.folder;
    if arguments.json {
        let result = json!({
            "version": rashomon_core::format::VERSION,
            "plan": kept.shrunk.is_ok().then(|| folder.shrunk_file()),
            "run": folder.path(),
            "shrunk": kept.shrunk.as_ref().ok(),
        });
        outln!("{result:#}");
    } else {
        print(&kept.outcome);
        out!("{}", text(&kept));
    }
    Ok(if kept.shrunk.is_ok() { Exit::Valid } else { Exit::Unknown })
}

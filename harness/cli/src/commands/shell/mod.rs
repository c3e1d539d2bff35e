//! `rashomon shell`: requests and faults by hand, or from a script.

mod prompt;
mod script;

use std::io::{self, IsTerminal};

use clap::Args;
use rashomon_plan::{Environment, Mode};
use rashomon_results::{NoteKind, counted};
use rashomon_run::interpreter::shell::Console;
use rashomon_run::progress::{Event, Observer, Phase};

use crate::driver::Driver;
use crate::exit::{CommandError, Exit};
use crate::input::flags::PlanArguments;
use crate::input::plan;
use crate::output::flags::OutputArguments;
use crate::output::results::conclude;

/// Send requests and inject faults by hand, and get a verdict on what you saw.
///
/// This starts an empty cluster, and reads commands from the terminal or from standard input. `help` lists
/// the requests and faults of the system. See `rashomon docs shell`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon shell raft
  rashomon shell raft --bug local-read < script.txt
  rashomon shell kv.toml --workload set")]
pub(crate) struct ShellArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
}

pub(crate) fn run(arguments: &ShellArguments) -> Result<Exit, CommandError> {
    let plan = plan::read(&arguments.plan, None, Environment::Processes, Mode::Shell)?
        .resolve_or(plan::fresh_seed())?;
    let mut driver = Driver::for_plan(Environment::Processes, &plan, &arguments.output)?;
    driver.shared.use_known = true;
    let bugs =
        if plan.bugs.is_empty() { String::new() } else { format!(", with bug {}", plan.bugs.join(", ")) };
    let nodes = counted(plan.nodes.into(), "node", "nodes");
    errln!("{} on {nodes}, workload {}{bugs}", plan.system.name, plan.workload);

    let (console, printer): (Box<dyn Console>, _) = if io::stdin().is_terminal() && !arguments.output.json {
        let prompt = prompt::Prompt::new().map_err(|error| CommandError::harness(&error))?;
        let printer = prompt.printer();
        (Box::new(prompt), Some(printer))
    } else {
        (Box::new(script::Script::new(arguments.output.json)), None)
    };
    let settings = driver.settings(&plan, &plan::command("shell", &plan, &arguments.plan));
    let outcome =
        rashomon_run::shell(&plan, console, &settings, &mut Messages { printer }, &driver.interrupted);
    let has_errors =
        outcome.iter().flat_map(|run| &run.verdict.notes).any(|note| note.kind == NoteKind::SkippedLines);
    let exit = conclude(outcome, &format!("shell {}", plan.system.name), &arguments.output);
    Ok(if has_errors { exit.max(Exit::Usage) } else { exit })
}

/// Prints the phases before and after the commands, and violations as soon as they are seen.
struct Messages {
    printer: Option<prompt::Printer>,
}

impl Observer for Messages {
    fn event(&mut self, event: &Event<'_>) {
        let text = match event {
            Event::Phase(Phase::Main | Phase::Draining)
            | Event::Op(_)
            | Event::Injected(..)
            | Event::Healed(_)
            | Event::Nodes(_)
            | Event::Trial(_)
            | Event::FreshCluster
            | Event::Stalled(_)
            | Event::Tick(_) => return,
            Event::Phase(phase) => return errln!("{}", phase.title()),
            Event::Violation(text) => format!("violation: {text}"),
            Event::Waiting(text) => format!("waiting for {text}"),
            Event::Problem(text) => format!("problem: {text}"),
        };
        match &self.printer {
            Some(printer) => printer.print(&text),
            None => errln!("{text}"),
        }
    }
}

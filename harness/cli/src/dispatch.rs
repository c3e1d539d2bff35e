//! The entry point of the program: reads the arguments, and runs their command.

use std::process::ExitCode;

use clap::error::ErrorKind;
use rashomon_live::Subprocess;

use crate::command_line::{Arguments, Command};
use crate::commands::maelstrom::flags::MaelstromCommand;
use crate::exit::{CommandError, Exit, fail};
use crate::output::ending;
use crate::{Extensions, commands, kubernetes, output};

/// Runs the `rashomon` command line, with the systems, workloads and checkers of `extensions` added to the
/// built-in ones.
///
/// It must be the first thing that `main` does: a run starts the same binary again for each node.
///
/// ```no_run
/// # use rashomon_systems::echo::Echo as Mine;
/// use std::process::ExitCode;
///
/// fn main() -> ExitCode {
///     rashomon::main_with(rashomon::Extensions::default().system::<Mine>())
/// }
/// ```
pub fn main_with(extensions: Extensions) -> ExitCode {
    let subprocess = Subprocess::requested();
    // A guest runs a plan, and so needs all that a command needs.
    if let Some(subprocess) = subprocess.clone().filter(|subprocess| *subprocess != Subprocess::Guest) {
        let run = || {
            rashomon_live::run_subprocess(&subprocess)
                .map_or_else(|error| fail(Exit::Harness, &error), |()| Exit::Valid)
        };
        return std::panic::catch_unwind(run).unwrap_or(Exit::Harness).into();
    }
    rashomon_run::before_stuck_exit(ending::finish_stuck);
    rashomon_system_file::tool::set_supervisor(Subprocess::Tool.arguments());
    rashomon_user_text::secrets::inherit();
    rashomon_results::store::set_redactor(rashomon_user_text::secrets::redact_file);
    if let Err(error) = rashomon_plan::registry::extend(with_builtin(extensions)) {
        return fail(Exit::Usage, &error).into();
    }
    if subprocess.is_some() {
        return rashomon_run::serve_as_guest()
            .map_or_else(|error| fail(Exit::Harness, &error), |()| Exit::Valid)
            .into();
    }
    let exit = match Arguments::read() {
        Ok(arguments) => {
            rashomon_live::logging::set_verbose(arguments.verbose);
            std::panic::catch_unwind(|| dispatch(arguments.command).unwrap_or_else(|error| error.report()))
                .unwrap_or(Exit::Harness)
        }
        Err(error) if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) => {
            // Nothing can be done about a closed terminal.
            let _ = error.print();
            Exit::Valid
        }
        Err(error) => {
            let message = rashomon_user_text::secrets::redact(&error.to_string());
            errln!("{}", message.trim_end());
            ending::begin_unparsed();
            ending::report_error(message.trim_start_matches("error: ").lines().take(1).collect());
            Exit::Usage
        }
    };
    // Failing to print the verdict is a harness failure.
    let exit = if output::terminal::is_complete() { exit } else { Exit::Harness };
    ending::finish(exit).into()
}

/// Adds the systems that come with Rashomon.
pub(crate) fn with_builtin(extensions: Extensions) -> Extensions {
    extensions.systems(rashomon_systems::systems()).files(rashomon_systems::FILES)
}

/// Whether the duration or the measurements of a command depend on how well this binary is optimised.
fn is_cpu_bound(command: &Command) -> bool {
    const LARGE_FILE_BYTES: u64 = 1 << 20;
    match command {
        Command::Sim(arguments) => arguments.seeds.is_some() || arguments.budget.is_set(),
        Command::Zoo(_) | Command::Compare(_) => true,
        Command::Check(arguments) => commands::check::input_bytes(arguments) >= LARGE_FILE_BYTES,
        _ => false,
    }
}

fn dispatch(command: Command) -> Result<Exit, CommandError> {
    if let Some((files, runs)) = command.outputs() {
        ending::begin(files, runs)?;
    }
    if let Some(task) = kubernetes::Task::of(&command)? {
        return kubernetes::run(&task);
    }
    if env!("OPT_LEVEL") == "0" && is_cpu_bound(&command) {
        errln!("note: this build is not optimised; `cargo run --release --` is much faster");
    }
    Ok(match command {
        Command::New(arguments) => commands::new::run(&arguments),
        Command::Test(arguments) => commands::test::run(&arguments)?,
        Command::Shell(arguments) => commands::shell::run(&arguments)?,
        Command::Explore(arguments) => commands::explore::run(&arguments)?,
        Command::Compare(arguments) => commands::compare::run(&arguments)?,
        Command::Shrink(arguments) => commands::shrink::run(&arguments)?,
        Command::Sim(arguments) => commands::sim::run(&arguments)?,
        Command::Zoo(arguments) => commands::zoo::run(&arguments)?,
        Command::Maelstrom(arguments) => match arguments.command {
            MaelstromCommand::Test(arguments) => commands::maelstrom::test(&arguments)?,
        },
        Command::Merge(arguments) => commands::merge::run(&arguments)?,
        Command::Check(arguments) => commands::check::run(&arguments)?,
        Command::Convert(arguments) => commands::convert::run(&arguments)?,
        Command::Generate(arguments) => commands::generate::run(&arguments)?,
        Command::List(arguments) => commands::list::run(&arguments),
        Command::Docs(arguments) => commands::docs::run(&arguments),
        Command::Doctor(arguments) => commands::doctor::run(&arguments),
        Command::Report(arguments) => commands::report::run(&arguments),
        Command::Completions(arguments) => commands::completions::run(&arguments),
        Command::Exec(arguments) => commands::exec::run(&arguments),
        Command::Heal(arguments) => commands::heal::run(&arguments),
        Command::Schema { plans } => commands::schema::run(plans),
        Command::Node(arguments) => commands::node::run(&arguments),
        Command::Shard(command) => kubernetes::shard::run(&command),
    })
}

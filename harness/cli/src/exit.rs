//! Exit codes.

use std::process::ExitCode;

use rashomon_plan::PlanError;
use rashomon_results::{Status, troubleshooting};
use rashomon_run::RunError;

use crate::output::ending;

/// How the program ends, from good to bad: of several runs the worst decides.
///
/// No other code reaches the shell. A panic's 101, clap's 2 and a returned error's 1 could be mistaken for
/// verdicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Exit {
    /// Everything is valid, or a command without a verdict succeeded.
    Valid,
    /// The verdict is unknown.
    Unknown,
    /// A violation was found.
    Invalid,
    /// The arguments or the input are wrong.
    Usage,
    /// The harness itself failed.
    Harness,
}

impl From<Status> for Exit {
    fn from(status: Status) -> Exit {
        match status {
            Status::Valid | Status::Known => Exit::Valid,
            Status::Invalid => Exit::Invalid,
            Status::Unknown => Exit::Unknown,
        }
    }
}

impl From<&RunError> for Exit {
    fn from(error: &RunError) -> Exit {
        if error.is_usage() { Exit::Usage } else { Exit::Harness }
    }
}

impl Exit {
    pub(crate) fn code(self) -> u8 {
        match self {
            Exit::Valid => 0,
            Exit::Invalid => 1,
            Exit::Unknown => 2,
            Exit::Usage => 254,
            Exit::Harness => 255,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit.code())
    }
}

/// Prints the error, records it for a CI system, and returns `exit`.
pub(crate) fn fail(exit: Exit, error: &dyn std::fmt::Display) -> Exit {
    let message = rashomon_user_text::secrets::redact(&error.to_string());
    errln!("error: {message}");
    if let Some(entry) = troubleshooting::of_error(&message) {
        errln!("  help    {}", troubleshooting::command(entry));
    }
    ending::report_error(message);
    exit
}

/// An error that ends a command.
#[derive(Debug)]
pub(crate) struct CommandError {
    pub(crate) exit: Exit,
    pub(crate) message: String,
}

impl CommandError {
    pub(crate) fn usage(error: &dyn std::fmt::Display) -> CommandError {
        CommandError { exit: Exit::Usage, message: format!("{error:#}") }
    }

    pub(crate) fn harness(error: &dyn std::fmt::Display) -> CommandError {
        CommandError { exit: Exit::Harness, message: format!("{error:#}") }
    }

    /// Prints the error, and returns its exit code.
    pub(crate) fn report(&self) -> Exit {
        fail(self.exit, &self.message)
    }
}

impl From<PlanError> for CommandError {
    fn from(error: PlanError) -> CommandError {
        CommandError::usage(&error)
    }
}

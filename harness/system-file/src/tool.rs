//! Ties the programs that the harness calls, such as git, Docker, Compose and kubectl, to its own life.
//!
//! A signal on the death of the parent would not be enough, since it does not reach grandchildren, such as
//! Docker's plugin for Compose. So a tool runs below a supervisor, like the commands of a system file.

use std::ffi::OsString;
use std::process::Command;
use std::sync::OnceLock;

/// The exit status of a supervisor whose program cannot be run, as in a shell.
pub const CANNOT_RUN: i32 = 127;

/// The arguments with which this executable becomes the supervisor of a tool.
static SUPERVISOR: OnceLock<Vec<OsString>> = OnceLock::new();

/// Declares that this executable supervises a [`Tool`] if it is started with these arguments. In an
/// executable that cannot do so, such as that of a unit test, tools are direct children.
pub fn set_supervisor(arguments: Vec<OsString>) {
    SUPERVISOR.get_or_init(|| arguments);
}

/// What happens to the processes that a tool leaves behind when it exits by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Background {
    /// They are killed.
    Ends,
    /// They keep running. A login may start the user's browser or key agent, which are not ours to end.
    Stays,
}

impl Background {
    fn word(self) -> &'static str {
        match self {
            Background::Ends => "ends",
            Background::Stays => "stays",
        }
    }
}

/// The same program, arguments, variables and folder under a supervisor, which kills all processes of the
/// program when the harness ends. The caller sets the streams and the process group on the result.
///
/// The supervisor exits as the program does, or with [`CANNOT_RUN`].
pub fn supervised(tool: &Command, background: Background) -> Command {
    let mut command = Command::new(tool.get_program());
    if let Some(arguments) = SUPERVISOR.get() {
        command = Command::new("/proc/self/exe");
        command.args(arguments).arg(std::process::id().to_string()).arg(background.word());
        command.arg(tool.get_program());
    }
    command.args(tool.get_args());
    for (name, value) in tool.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    if let Some(folder) = tool.get_current_dir() {
        command.current_dir(folder);
    }
    command
}

/// What [`supervised`] asks of a supervisor.
#[derive(Debug)]
pub struct Tool {
    /// The process id of the harness.
    pub parent: i32,
    /// What happens to the processes that it leaves behind.
    pub background: Background,
    /// The program and its arguments. It inherits all else from the supervisor.
    pub command: Command,
}

impl Tool {
    /// Reads the arguments that follow those of [`set_supervisor`].
    pub fn parse(mut arguments: impl Iterator<Item = OsString>) -> Option<Tool> {
        let parent = arguments.next()?.to_str()?.parse().ok()?;
        let word = arguments.next()?;
        let background = [Background::Ends, Background::Stays].into_iter().find(|one| word == one.word())?;
        let mut command = Command::new(arguments.next()?);
        command.args(arguments);
        Some(Tool { parent, background, command })
    }
}

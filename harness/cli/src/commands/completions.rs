//! `rashomon completions`: a script with which a shell completes commands and flags.

use clap::Args;

use crate::command_line::Arguments;
use crate::exit::Exit;

/// Print a script with which a shell completes commands and flags.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  source <(rashomon completions bash)
  rashomon completions fish | source")]
pub(crate) struct CompletionsArguments {
    /// The shell.
    pub(crate) shell: clap_complete::Shell,
}

pub(crate) fn run(arguments: &CompletionsArguments) -> Exit {
    // The generator would panic on a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut Arguments::definition(false), "rashomon", &mut script);
    out!("{}", String::from_utf8_lossy(&script));
    Exit::Valid
}

//! `rashomon completions`: a script with which a shell completes commands and flags.

use crate::args::{Arguments, CompletionsArguments};
use crate::exit::Exit;

pub(crate) fn run(arguments: &CompletionsArguments) -> Exit {
    // The generator would panic on a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut Arguments::definition(false), "rashomon", &mut script);
    out!("{}", String::from_utf8_lossy(&script));
    Exit::Valid
}

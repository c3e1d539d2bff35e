//! Whether a program is installed, and which version of it.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use rashomon_linux::tree;
use rashomon_user_text::fields::{Field, ProgramError};

use crate::tool::{Background, supervised};

/// Maximum number of bytes that are read of the line with a version. Results show only its beginning.
const MAX_LINE: u64 = 64 << 10;

/// The installation settings of a system file, and the cached result of the installation check.
#[derive(Clone, Debug)]
pub(super) struct Installation {
    /// Why the command of a node or of clients cannot be executed.
    pub(super) missing: Option<ProgramError>,
    /// The command that prints the version, and the error if it prints nothing.
    version: Option<(Vec<String>, ProgramError)>,
    /// The command that installs the program.
    install: Option<String>,
    /// The cached result, so that a command with many runs checks the installation only once.
    result: OnceLock<Result<Option<String>, ProgramError>>,
}

impl Installation {
    pub(super) fn read(
        missing: Option<ProgramError>,
        version: Option<Field>,
        install: Option<String>,
    ) -> Result<Installation, ProgramError> {
        let version = version.map(|field| {
            let unanswered = field.error(format!("`{}` prints no version", field.text()?));
            let words =
                field.command(&[])?.iter().map(|word| field.constant(word)).collect::<Result<_, _>>()?;
            Ok((words, unanswered))
        });
        Ok(Installation { missing, version: version.transpose()?, install, result: OnceLock::new() })
    }

    /// Checks that the program is installed, and returns its version. `expand` turns words into a runnable
    /// command.
    pub(super) fn check(&self, expand: impl Fn(&[String]) -> Command) -> Result<Option<&str>, ProgramError> {
        let result = self.result.get_or_init(|| {
            let result = match (&self.missing, &self.version) {
                (Some(missing), _) => Err(missing.clone()),
                (None, None) => Ok(None),
                (None, Some((command, unanswered))) => {
                    first_line(&expand(command)).map(Some).ok_or_else(|| unanswered.clone())
                }
            };
            result.map_err(|error| match &self.install {
                Some(install) => {
                    ProgramError { reason: format!("{}; install it: {install}", error.reason), ..error }
                }
                None => error,
            })
        });
        result.as_ref().map(Option::as_deref).map_err(Clone::clone)
    }
}

/// A command of this machine that runs in `folder`. The folders in `path` come before those of `PATH`.
pub fn local_command(words: &[String], folder: &Path, path: &[PathBuf]) -> Command {
    let name = words.first().map_or("", String::as_str);
    let mut command = Command::new(if name.contains('/') { folder.join(name) } else { name.into() });
    command.args(words.iter().skip(1)).current_dir(folder);
    if !path.is_empty() {
        let inherited = std::env::var_os("PATH").unwrap_or_default();
        let path = std::env::join_paths(path.iter().cloned().chain(std::env::split_paths(&inherited)));
        command.env("PATH", path.unwrap_or(inherited));
    }
    command
}

/// The first line that a command prints, unless it is empty.
fn first_line(command: &Command) -> Option<String> {
    let mut command = supervised(command, Background::Ends);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().ok()?;
    let mut line = Vec::new();
    let read =
        child.stdout.take().map(|output| BufReader::new(output.take(MAX_LINE)).read_until(b'\n', &mut line));
    // The rest of its output does not matter.
    let _ = tree::kill_with_supervisor(&mut child);
    read?.ok()?;
    let line = rashomon_user_text::beginning(line.trim_ascii());
    (!line.is_empty()).then_some(line)
}

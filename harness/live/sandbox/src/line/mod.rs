//! A command with its environment, after placeholders are expanded.

mod entry;
mod user;

use std::path::{Path, PathBuf};
use std::process::Command;

use rashomon_linux::privileges;
use rashomon_process::subprocess::Subprocess;
use rashomon_system_file::{PlainPaths, Program, local_command};
use serde::{Deserialize, Serialize};

pub(crate) use entry::Entry;
pub(crate) use user::Account;

/// Environment variable that passes a command to a supervisor. A file could expose the command's secrets.
pub const PROGRAM_VARIABLE: &str = "RASHOMON_PROGRAM";

/// The environment variable with the path of the file that an Antithesis SDK writes.
pub(crate) const SDK_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";

/// A command without placeholders.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CommandLine {
    /// The program and its arguments.
    pub words: Vec<String>,
    /// The working directory.
    pub(crate) folder: PathBuf,
    /// Folders prepended to `PATH`.
    pub(crate) path: Vec<PathBuf>,
    /// The environment variables that the command gets.
    pub env: Vec<(String, String)>,
    pub(crate) account: Option<Account>,
    /// The container in which the command runs. If set, `folder` is a path inside the container, and `env` is
    /// the whole environment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) container: Option<Entry>,
    /// For a command of `[tests]`, the file to which an Antithesis SDK writes its assertions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sdk: Option<PathBuf>,
}

impl CommandLine {
    /// A command with the user and the environment of the harness.
    pub fn new(words: Vec<String>, folder: PathBuf) -> CommandLine {
        CommandLine {
            words,
            folder,
            path: Vec::new(),
            env: Vec::new(),
            account: None,
            container: None,
            sdk: None,
        }
    }

    /// A command with the working directory and the `PATH` of a program. `run` is the folder of the run.
    pub fn in_run(program: &Program, run: &Path, plain: &PlainPaths, words: Vec<String>) -> CommandLine {
        let mut words = program.words_in(&plain.of(run), words);
        let folder = program.folder_in(run);
        // A script gets its own absolute path, as `$0`.
        if let Some(name) = words.first_mut().filter(|name| name.contains('/') && plain.of(&folder) != folder)
        {
            *name = plain.join(&folder, name).display().to_string();
        }
        let path = program.path.iter().map(|folder| plain.of(folder)).collect();
        CommandLine { path, ..CommandLine::new(words, folder) }
    }

    /// The same command in another working directory, which may be relative to the present one. Outside of a
    /// container, its program and the existing paths that begin with `./` or `../` keep their meaning. Any
    /// other such path is one that the program will create, such as its data.
    pub(crate) fn moved_to(mut self, folder: &Path, plain: &PlainPaths) -> CommandLine {
        if self.container.is_none() {
            let old = std::path::absolute(&self.folder).unwrap_or_else(|_| self.folder.clone());
            let absolute = |path: &str| plain.join(&old, path).display().to_string();
            if let Some(program) = self.words.first_mut().filter(|program| program.contains('/')) {
                *program = absolute(program);
            }
            let is_relative = |part: &str| {
                (part.starts_with("./") || part.starts_with("../"))
                    && old.join(part.trim_end_matches([':', '=', '*'])).exists()
            };
            for text in self.words.iter_mut().chain(self.env.iter_mut().map(|(_, value)| value)) {
                // A path may be part of a word, as in `--config=./a.conf` or in a class path.
                let parts = text.split_inclusive(['=', ':']);
                *text =
                    parts.map(|part| if is_relative(part) { absolute(part) } else { part.into() }).collect();
            }
        }
        CommandLine { folder: self.folder.join(folder), ..self }
    }

    /// The user id and group id of the command; `None` if it runs as the same user as the harness.
    pub(crate) fn owner(&self) -> Option<(u32, u32)> {
        let account = self.account.as_ref().and_then(Account::owner);
        self.container.as_ref().map(Entry::owner).or(account)
    }

    /// The path of the file to which the SDK of a node writes. Some SDKs empty the file when they start, so
    /// each start of the node gets a new file.
    pub fn sdk_path(&self, node: &Path, incarnation: u32) -> PathBuf {
        // For a container, the file is kept in memory, because a file that a container can change must not
        // outlive the run.
        self.container.as_ref().map_or(node, Entry::stage).join(format!("sdk-{incarnation}.tmp"))
    }

    /// Gives a supervisor of this command the privileges that the command needs to start.
    pub(crate) fn prepare_supervisor(&self, supervisor: &mut Command) {
        if self.container.is_some() {
            privileges::keep_capabilities(supervisor);
        }
    }

    /// The command for the standard library.
    pub fn command(&self) -> Command {
        let output = self.sdk.iter().map(|file| (SDK_VARIABLE, file));
        if self.container.is_some() {
            let mut command = Command::new("/proc/self/exe");
            let line = serde_json::json!(self).to_string();
            command
                .args(Subprocess::Container.arguments())
                .env(PROGRAM_VARIABLE, line)
                .env_remove(SDK_VARIABLE)
                .envs(output);
            privileges::keep_capabilities(&mut command);
            return command;
        }
        let mut command = local_command(&self.words, &self.folder, &self.path);
        command.env_remove(PROGRAM_VARIABLE).envs(output);
        if let Some(account) = &self.account {
            account.apply(&mut command);
        }
        command.envs(self.env.iter().cloned());
        command
    }
}

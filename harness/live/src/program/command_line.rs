//! A command with its environment, after placeholders are expanded.

use std::path::PathBuf;
use std::process::Command;

use serde::{Deserialize, Serialize};

use super::image::enter::{CONTAINER, Entry};
use super::user::Account;
use crate::sdk;
use crate::tun::namespace;

/// Environment variable that passes a command to a supervisor. A file could expose the command's secrets.
pub(crate) const PROGRAM_VARIABLE: &str = "RASHOMON_PROGRAM";

/// A command without placeholders.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CommandLine {
    /// The program and its arguments.
    pub(crate) words: Vec<String>,
    /// The working directory.
    pub(crate) folder: PathBuf,
    /// Folders prepended to `PATH`.
    pub(crate) path: Vec<PathBuf>,
    pub(crate) env: Vec<(String, String)>,
    pub(crate) account: Option<Account>,
    /// The container in which it runs. Then `folder` is a path in there, and `env` is the whole environment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) container: Option<Entry>,
}

impl CommandLine {
    pub(crate) fn new(words: Vec<String>, folder: PathBuf) -> CommandLine {
        CommandLine { words, folder, path: Vec::new(), env: Vec::new(), account: None, container: None }
    }

    /// The user and group of the command, unless they are those of the harness.
    pub(crate) fn owner(&self) -> Option<(u32, u32)> {
        let account = self.account.as_ref().map(|account| (account.uid, account.gid));
        self.container.as_ref().map(Entry::owner).or(account)
    }

    /// Gives a supervisor of this command the privileges that the command needs to start.
    pub(crate) fn prepare_supervisor(&self, supervisor: &mut Command) {
        if self.container.is_some() {
            namespace::keep_capabilities(supervisor);
        }
    }

    pub(super) fn command(&self) -> Command {
        if self.container.is_some() {
            let (mut command, line) = (Command::new("/proc/self/exe"), serde_json::json!(self).to_string());
            command
                .args(["node", CONTAINER, "--config", "-"])
                .env(PROGRAM_VARIABLE, line)
                .env_remove(sdk::VARIABLE);
            namespace::keep_capabilities(&mut command);
            return command;
        }
        let name = self.words.first().map_or("", String::as_str);
        let mut command = Command::new(if name.contains('/') { self.folder.join(name) } else { name.into() });
        command.args(self.words.iter().skip(1)).current_dir(&self.folder).env_remove(PROGRAM_VARIABLE);
        if !self.path.is_empty() {
            let inherited = std::env::var_os("PATH").unwrap_or_default();
            let path =
                std::env::join_paths(self.path.iter().cloned().chain(std::env::split_paths(&inherited)));
            command.env("PATH", path.unwrap_or(inherited));
        }
        if let Some(account) = &self.account {
            account.apply(&mut command);
        }
        command.envs(self.env.iter().cloned());
        command
    }
}

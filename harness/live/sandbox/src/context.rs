//! The folders and commands of one node of a program.

use std::path::PathBuf;

use rashomon_system_file::{CommandTemplate, DIR, NodeContext, User};
use rashomon_user_text::Template;

use crate::container;
use crate::container::root::Place;
use crate::line::{Account, CommandLine};

/// How a node runs commands on this machine.
pub trait NodeCommands {
    /// The node's disk, and the folder on which its container is mounted.
    fn place(self) -> Place;
    /// The node's data folder, as a path in the node's mount namespace.
    fn dir(self) -> PathBuf;
    /// A command with the user and the environment of the harness.
    fn client_command(self, words: &[Template]) -> CommandLine;
    /// A command with the user, the environment and the container of the node.
    fn command(self, command: &CommandTemplate) -> CommandLine;
    /// Like [`NodeCommands::command`], but in the role's `workdir`.
    fn start_command(self, command: &CommandTemplate) -> CommandLine;
    /// Like [`NodeCommands::command`], but `user` replaces the role's user.
    fn command_as(self, command: &CommandTemplate, user: Option<&User>) -> CommandLine;
}

impl NodeCommands for NodeContext<'_> {
    fn place(self) -> Place {
        Place { disk: self.disk(), stage: self.folder().join("container") }
    }

    fn dir(self) -> PathBuf {
        if self.container().is_some() { self.place().anonymous_volume(DIR) } else { self.disk() }
    }

    fn client_command(self, words: &[Template]) -> CommandLine {
        let words = words.iter().map(|word| self.expand(word)).collect();
        CommandLine::in_run(self.program, self.run, self.plain, words)
    }

    fn command(self, command: &CommandTemplate) -> CommandLine {
        self.command_as(command, None)
    }

    fn start_command(self, command: &CommandTemplate) -> CommandLine {
        let line = self.command(command);
        match self.process().and_then(|process| process.workdir.as_ref()) {
            Some(workdir) => line.moved_to(self.expand(workdir).as_ref(), self.plain),
            // Maelstrom gives a program no other place for its files.
            None if self.program.client.maelstrom().is_some() => {
                line.moved_to(self.value("dir").as_ref(), self.plain)
            }
            None => line,
        }
    }

    fn command_as(self, command: &CommandTemplate, user: Option<&User>) -> CommandLine {
        let role = self.role();
        let env = role.env.iter().map(|(name, value)| (name.clone(), self.expand(value))).collect();
        if let Some(container) = self.container() {
            // This lookup cannot fail: the parser of the system file has checked that the image has this
            // user.
            let other = user.and_then(|user| container.as_user(&user.name).ok());
            let words = command.words.iter().map(|word| self.expand(word)).collect();
            return container::command::command(
                other.as_ref().unwrap_or(container),
                words,
                env,
                &self.host_name(),
                self.place().root(),
            );
        }
        let line = self.client_command(&command.words);
        let home = self.plain.of(&self.dir());
        let account = user.or(role.user()).and_then(|user| Account::for_folders(user, &home, &line.folder));
        CommandLine { env, account, ..line }
    }
}

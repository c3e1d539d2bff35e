//! A program in one run: the values of its placeholders, and the commands that follow from them.

use std::io;
use std::path::{Path, PathBuf};

use rashomon_adapters::Template;
use rashomon_core::NodeId;
use regex_lite::Regex;

use super::command_line::CommandLine;
use super::definition::Program;
use super::file::Folder;
use super::file::commands::{CommandTemplate, Pattern};
use super::file::launch::ProcessSpec;
use super::file::roles::Role;
use super::image::container::{Container, DIR};
use super::image::root::Place;
use super::user::User;
use crate::address::NodeAddresses;

/// The folder of a run that has the files of a built-in program.
const UNPACKED: &str = "program";

impl Program {
    /// The working directory of the program's commands, given the run's folder.
    fn folder_in(&self, run: &Path) -> PathBuf {
        if let Folder::Embedded(_) = self.folder { run.join(UNPACKED) } else { self.folder.path() }
    }

    /// Writes embedded files into the folder of a run.
    pub(crate) fn unpack(&self, run: &Path) -> io::Result<()> {
        let (files, folder) = (self.folder.embedded(), run.join(UNPACKED));
        if files.is_empty() {
            return Ok(());
        }
        std::fs::create_dir_all(&folder)?;
        files.iter().try_for_each(|(name, text)| std::fs::write(folder.join(name), text))
    }

    /// A command in the run with this folder. Names of files from a built-in base become their paths.
    pub(super) fn command_in(&self, run: &Path, mut words: Vec<String>) -> CommandLine {
        if let Folder::Disk(..) = self.folder {
            // A name may be part of a word, as in `--file=schema.sql` or in a script for `sh -c`.
            let is_separator = |c: char| c.is_whitespace() || "=<;'\"".contains(c);
            let resolve = |part: &str| match self.folder.embedded_file(part.trim_end_matches(is_separator)) {
                Some(_) => run.join(UNPACKED).join(part).display().to_string(),
                None => part.to_owned(),
            };
            for word in &mut words {
                *word = word.split_inclusive(is_separator).map(resolve).collect();
            }
        }
        self.command_line(words, self.folder_in(run))
    }

    pub(super) fn command_line(&self, words: Vec<String>, folder: PathBuf) -> CommandLine {
        CommandLine { path: self.path.clone(), ..CommandLine::new(words, folder) }
    }
}

/// One node of a program.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeContext<'a> {
    pub(crate) program: &'a Program,
    pub(crate) addresses: &'a NodeAddresses,
    /// The run's folder.
    pub(crate) run: &'a Path,
    pub(crate) node: NodeId,
}

impl<'a> NodeContext<'a> {
    /// The index of the node's role, and the node's index within the role. The last role has all remaining
    /// nodes.
    pub(crate) fn position(self) -> (usize, u16) {
        let (roles, mut role, mut index) = (&self.program.roles, 0, self.node.0 - 1);
        while role + 1 < roles.len() && index >= roles[role].count {
            index -= roles[role].count;
            role += 1;
        }
        (role, index)
    }

    pub(crate) fn role(self) -> &'a Role {
        &self.program.roles[self.position().0]
    }

    /// The settings of the node's process, if the harness starts it.
    pub(crate) fn process(self) -> Option<&'a ProcessSpec> {
        self.role().launch.process()
    }

    /// The nodes of a role.
    pub(super) fn members(self, role: &str) -> Vec<NodeContext<'a>> {
        let all = self.addresses.keys().map(|node| NodeContext { node: *node, ..self });
        all.filter(|context| context.role().name == role).collect()
    }

    /// The container of the node's commands, if its role has an image.
    pub(crate) fn container(self) -> Option<&'a Container> {
        self.role().launch.container()
    }

    /// The node's disk, and the folder on which its container is mounted.
    pub(crate) fn place(self) -> Place {
        let folder = self.run.join(format!("nodes/{}", self.node));
        Place { disk: folder.join("data"), stage: folder.join("container") }
    }

    /// Its data folder, as the node's machine sees it.
    pub(crate) fn dir(self) -> PathBuf {
        if self.container().is_some() { self.place().anonymous_volume(DIR) } else { self.place().disk }
    }

    /// Whether clients or other roles wait for the node to accept connections.
    pub(crate) fn is_awaited(self) -> bool {
        let waits =
            |role: &Role| role.after.iter().chain(&role.after_start).any(|other| *other == self.position().0);
        self.role().clients && !self.uses_stdio() || self.program.roles.iter().any(waits)
    }

    /// Whether the node is a container that stays up, and has neither `ready` nor a health check.
    pub(crate) fn is_ready_when_listening(self) -> bool {
        self.role().ready.is_none()
            && self.process().is_some_and(|process| !process.runs_once)
            && self.container().is_some_and(|container| container.health_command().is_none())
    }

    /// The names that the system file or the Compose project has chosen for the node.
    fn chosen_names(self) -> impl Iterator<Item = String> {
        let role = self.role();
        let templates = role.host_name.iter().chain(&role.aliases).map(move |name| self.expand(name));
        templates.chain([role.name.clone()])
    }

    /// Whether another node has chosen this name. That takes precedence over a generated name.
    fn is_taken(self, name: &str) -> bool {
        let others = self.addresses.keys().filter(|node| **node != self.node);
        others
            .flat_map(|node| NodeContext { node: *node, ..self }.chosen_names())
            .any(|other| other.eq_ignore_ascii_case(name))
    }

    pub(crate) fn host_name(self) -> String {
        match &self.role().host_name {
            Some(name) => self.expand(name),
            None if self.is_taken(&self.value("node")) => format!("host-{}", self.node),
            None => self.value("node"),
        }
    }

    /// All names of the node, its host name first.
    pub(crate) fn names(self) -> impl Iterator<Item = String> {
        let generated = [self.value("node"), format!("{}-{}", self.role().name, self.value("role-index"))];
        let generated = generated.into_iter().filter(move |name| !self.is_taken(name));
        [self.host_name()].into_iter().chain(self.chosen_names()).chain(generated)
    }

    /// The node's entry in lists of nodes.
    pub(super) fn peer(self) -> String {
        self.role().peer.as_ref().map_or_else(|| self.value("ip"), |peer| self.expand(peer))
    }

    /// The elements of `{all}`, `{peers}`, `{first}` or `{ip}` of a role.
    pub(super) fn list(self, role: &str, name: &str) -> Vec<String> {
        let members = self.members(role).into_iter();
        match name {
            "ip" => members.take(1).map(|context| context.value("ip")).collect(),
            "first" => members.take(1).map(NodeContext::peer).collect(),
            _ => members
                .filter(|context| name == "all" || context.node != self.node)
                .map(NodeContext::peer)
                .collect(),
        }
    }

    /// The value of a placeholder.
    pub(crate) fn value(self, name: &str) -> String {
        let (role, index) = (self.role(), usize::from(self.position().1));
        match name {
            "index" => self.node.0.to_string(),
            "node" => self.node.to_string(),
            "ip" => role
                .launch
                .addresses()
                .get(index)
                .cloned()
                .unwrap_or_else(|| self.addresses[&self.node].to_string()),
            "dir" if self.container().is_some() => DIR.to_owned(),
            "dir" => self.dir().to_string_lossy().into_owned(),
            "role" => role.name.clone(),
            "role-index" => (index + 1).to_string(),
            _ => {
                let (role, name) = name.split_once('.').unwrap_or((&role.name, name));
                self.list(role, name).join(",")
            }
        }
    }

    pub(crate) fn expand(self, template: &Template) -> String {
        template.expand(|name| self.value(name))
    }

    pub(crate) fn regex(self, pattern: &Pattern) -> Regex {
        pattern.expand(|name| self.value(name))
    }

    /// A command with the user and the environment of the harness.
    pub(crate) fn client_command(self, words: &[Template]) -> CommandLine {
        self.program.command_in(self.run, words.iter().map(|word| self.expand(word)).collect())
    }

    /// A command with the user, the environment and the container of the node.
    pub(crate) fn command(self, command: &CommandTemplate) -> CommandLine {
        self.command_as(command, None)
    }

    /// Like [`NodeContext::command`], but `user` replaces the role's user.
    pub(crate) fn command_as(self, command: &CommandTemplate, user: Option<&User>) -> CommandLine {
        let role = self.role();
        let env = role.env.iter().map(|(name, value)| (name.clone(), self.expand(value))).collect();
        if let Some(container) = self.container() {
            // Reading the system file has checked that the image has this user.
            let other = user.and_then(|user| container.as_user(&user.name).ok());
            let words = command.words.iter().map(|word| self.expand(word)).collect();
            return other.as_ref().unwrap_or(container).command(
                words,
                env,
                &self.host_name(),
                self.place().root(),
            );
        }
        let line = self.client_command(&command.words);
        let account = user.or(role.user()).and_then(|user| user.for_folders(&self.dir(), &line.folder));
        CommandLine { env, account, ..line }
    }
}

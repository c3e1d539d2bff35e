//! A program in one run: the values of its placeholders, and the commands that follow from them.

use std::io;
use std::path::{Path, PathBuf};

use rashomon_adapters::Template;
use rashomon_core::NodeId;
use regex_lite::Regex;

use super::file::commands::{NodeCondition, Pattern};
use super::ready::Ready;
use super::supervisor::SupervisedProgram;
use super::task::{CommandLine, Task};
use super::{CommandTemplate, Folder, NodeAddresses, Program, ProgramError, Role};

/// The folder of a run that has the files of a built-in program.
const UNPACKED: &str = "program";

impl Program {
    /// The folder in which its commands run, in the run with this folder.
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
    fn command_in(&self, run: &Path, mut words: Vec<String>) -> CommandLine {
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

    /// A command of a custom workload, in the run with this folder.
    pub fn task(&self, command: &CommandTemplate, run: &Path, executable: &Path) -> Task {
        let run = std::env::current_dir().unwrap_or_default().join(run);
        let history = run.join("history.jsonl");
        let words = command.words.iter().map(|word| word.expand(|_| history.to_string_lossy())).collect();
        Task::new(self.command_in(&run, words), &command.place, executable)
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
    /// The position of its role, and its own position in that. The last role has all nodes that are left.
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

    /// The nodes of a role.
    pub(super) fn members(self, role: &str) -> Vec<NodeContext<'a>> {
        let all = self.addresses.keys().map(|node| NodeContext { node: *node, ..self });
        all.filter(|context| context.role().name == role).collect()
    }

    /// Its data folder.
    pub(crate) fn dir(self) -> PathBuf {
        self.run.join(format!("nodes/{}/data", self.node))
    }

    /// How it is written in lists of nodes.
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
            "ip" => role.hosts.get(index).cloned().unwrap_or_else(|| self.addresses[&self.node].to_string()),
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

    /// A command with those of the node.
    pub(crate) fn command(self, command: &CommandTemplate) -> CommandLine {
        let (role, line) = (self.role(), self.client_command(&command.words));
        let account = role.user.as_ref().and_then(|user| user.for_folders(&self.dir(), &line.folder));
        let env = role.env.iter().map(|(name, value)| (name.clone(), self.expand(value))).collect();
        CommandLine { env, account, ..line }
    }

    /// The condition of readiness, if the supervisor can check it.
    pub(crate) fn ready(self) -> Option<Ready> {
        match self.role().ready.as_ref()? {
            NodeCondition::Http(url, None) => Some(Ready::Http(self.expand(url))),
            NodeCondition::Tcp(url) => Some(Ready::Tcp(self.expand(url))),
            NodeCondition::Log(pattern) => Some(Ready::Log(self.regex(pattern).to_string())),
            NodeCondition::Http(..) | NodeCondition::Command(_) => None,
        }
    }

    /// What its supervisor runs. `is_empty` says whether its data folder is.
    pub(crate) fn supervised(
        self,
        is_first_start: bool,
        is_empty: bool,
    ) -> Result<SupervisedProgram, ProgramError> {
        let role = self.role();
        let special = if is_first_start {
            role.first_command.as_ref().filter(|_| self.position().1 == 0)
        } else {
            role.restart_command.as_ref()
        };
        let command = special.or(role.command.as_ref()).expect("only roles with a command are started");
        let files = role.files.iter().filter(|file| is_empty || !file.once);
        Ok(SupervisedProgram {
            init: role
                .init
                .iter()
                .filter(|_| is_empty)
                .map(|init| (init.place.clone(), self.command(init)))
                .collect(),
            files: files.map(|file| file.render(self)).collect::<Result<_, _>>()?,
            command: self.command(command),
            dir: self.dir(),
            syncs: false,
            ready: self.ready(),
        })
    }
}

//! The values of placeholders and the host names for each node of a program, in one run.

use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use rashomon_adapters::ClientProtocol;
use rashomon_core::{NodeId, SmallMap};
use rashomon_user_text::Template;
use regex_lite::Regex;

use super::definition::Program;
use super::file::Folder;
use super::file::commands::{NodeCondition, Pattern};
use super::file::launch::ProcessSpec;
use super::file::roles::Role;
use super::image::container::{Container, DIR, SHARED};
use super::plain_paths::PlainPaths;

/// The address of every node.
pub type NodeAddresses = SmallMap<NodeId, Ipv4Addr>;

/// The folder of a run that has the files of a built-in program.
const UNPACKED: &str = "program";

impl Program {
    /// The working directory of the program's commands, given the run's folder.
    pub fn folder_in(&self, run: &Path) -> PathBuf {
        if let Folder::Embedded(_) = self.folder { run.join(UNPACKED) } else { self.folder.path() }
    }

    /// The folder `{shared}` of a run. Its parent is a disk, so all paths on that disk begin with `shared/`.
    pub fn shared_folder(run: &Path) -> PathBuf {
        run.join("nodes/all/shared")
    }

    /// Writes embedded files into the folder of a run.
    pub fn unpack(&self, run: &Path) -> io::Result<()> {
        let (files, folder) = (self.folder.embedded(), run.join(UNPACKED));
        if files.is_empty() {
            return Ok(());
        }
        std::fs::create_dir_all(&folder)?;
        files.iter().try_for_each(|(name, text)| std::fs::write(folder.join(name), text))
    }

    /// Resolves the file names in a command. A file that the system file inherits from a built-in program is
    /// replaced by its unpacked path in the folder `run`.
    pub fn words_in(&self, run: &Path, mut words: Vec<String>) -> Vec<String> {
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
        words
    }
}

/// One node of a program in one run, with all that is needed to expand its placeholders.
#[derive(Clone, Copy, Debug)]
pub struct NodeContext<'a> {
    /// The program.
    pub program: &'a Program,
    /// The addresses of all nodes.
    pub addresses: &'a NodeAddresses,
    /// The run's folder.
    pub run: &'a Path,
    /// The paths that commands and templates get for the folders of the run and of the system file.
    pub plain: &'a PlainPaths,
    /// The node.
    pub node: NodeId,
}

impl<'a> NodeContext<'a> {
    /// The index of the node's role, and the node's index within the role. The last role has all remaining
    /// nodes.
    pub fn position(self) -> (usize, u16) {
        let (roles, mut role, mut index) =
            (&self.program.roles, 0, self.node.0 - self.program.first_node().0);
        while role + 1 < roles.len() && index >= roles[role].count {
            index -= roles[role].count;
            role += 1;
        }
        (role, index)
    }

    /// The node's role.
    pub fn role(self) -> &'a Role {
        &self.program.roles[self.position().0]
    }

    /// The settings of the node's process, if the harness starts it.
    pub fn process(self) -> Option<&'a ProcessSpec> {
        self.role().launch.process()
    }

    /// The nodes of a role.
    pub(super) fn members(self, role: &str) -> Vec<NodeContext<'a>> {
        let all = self.addresses.keys().map(|node| NodeContext { node: *node, ..self });
        all.filter(|context| context.role().name == role).collect()
    }

    /// The container of the node's commands, if its role has an image.
    pub fn container(self) -> Option<&'a Container> {
        self.role().launch.container()
    }

    /// The node's folder in the run.
    pub fn folder(self) -> PathBuf {
        self.run.join(format!("nodes/{}", self.node))
    }

    /// The folder that is the node's disk.
    pub fn disk(self) -> PathBuf {
        self.folder().join("data")
    }

    /// Whether the node gets requests on standard input.
    pub fn uses_stdio(self) -> bool {
        matches!(self.program.client, ClientProtocol::Stdio) && self.role().clients
    }

    /// Whether clients or other roles wait for the node to accept connections.
    pub fn is_awaited(self) -> bool {
        let waits =
            |role: &Role| role.after.iter().chain(&role.after_start).any(|other| *other == self.position().0);
        self.role().clients && !self.uses_stdio() || self.program.roles.iter().any(waits)
    }

    /// Whether an open port is the only sign that the node is ready: it is a long-running container with
    /// neither `ready` nor a health check.
    pub fn is_ready_when_listening(self) -> bool {
        self.role().ready.is_none()
            && self.process().is_some_and(|process| !process.runs_once)
            && self.container().is_some_and(|container| container.health_command().is_none())
    }

    /// The node's published ports, as pairs of the port at the clients' 127.0.0.1 and the port at the node.
    /// If the file has `[tests]`, a node without `ports` publishes the port in its `ready`.
    pub fn published_ports(self) -> Vec<(u16, u16)> {
        let published = self.container().map_or_default(|own| own.options.published.clone());
        match &self.role().ready {
            Some(NodeCondition::Tcp(url) | NodeCondition::Http(url, _))
                if published.is_empty() && self.program.tests.is_some() && self.role().clients =>
            {
                let url = self.expand(url);
                let port = url.split('/').nth(2).and_then(|host| host.rsplit_once(':')?.1.parse().ok());
                Vec::from_iter(port.zip(port))
            }
            _ => published,
        }
    }

    /// The host and port at which a browser would reach this port of the node, if Docker ran it.
    pub fn published_host(self, port: u16) -> String {
        let outside = self.container().and_then(|container| container.options.published_as(port));
        format!("localhost:{}", outside.unwrap_or(port))
    }

    /// The names that the system file or the Compose project has chosen for the node.
    fn chosen_names(self) -> impl Iterator<Item = String> {
        let role = self.role();
        let templates = role.host_name.iter().chain(&role.aliases).map(move |name| self.expand(name));
        templates.chain([role.name.clone()])
    }

    /// Whether the user has given this name to another node. Such a name takes precedence over a generated
    /// name.
    fn is_taken(self, name: &str) -> bool {
        let others = self.addresses.keys().filter(|node| **node != self.node);
        others
            .flat_map(|node| NodeContext { node: *node, ..self }.chosen_names())
            .any(|other| other.eq_ignore_ascii_case(name))
    }

    /// The node's host name.
    pub fn host_name(self) -> String {
        match &self.role().host_name {
            Some(name) => self.expand(name),
            None if self.is_taken(&self.value("node")) => format!("host-{}", self.node),
            None => self.value("node"),
        }
    }

    /// All names of the node, its host name first.
    pub fn names(self) -> impl Iterator<Item = String> {
        let generated = [self.value("node"), format!("{}-{}", self.role().name, self.value("role-index"))];
        let generated = generated.into_iter().filter(move |name| !self.is_taken(name));
        [self.host_name()].into_iter().chain(self.chosen_names()).chain(generated)
    }

    /// How this node appears in `{peers}` and `{all}`: the role's `peer`, or else the node's IP address.
    pub fn peer(self) -> String {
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
    pub fn value(self, name: &str) -> String {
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
            "dir" => self.plain.of(&self.disk()).to_string_lossy().into_owned(),
            "shared" if self.container().is_some() => SHARED.to_owned(),
            "shared" => self.plain.of(&Program::shared_folder(self.run)).to_string_lossy().into_owned(),
            "role" => role.name.clone(),
            "role-index" => (index + 1).to_string(),
            "role-index0" => index.to_string(),
            _ => {
                let (role, name) = name.split_once('.').unwrap_or((&role.name, name));
                self.list(role, name).join(",")
            }
        }
    }

    /// Replaces the placeholders of a template.
    pub fn expand(self, template: &Template) -> String {
        template.expand(|name| self.value(name))
    }

    /// Replaces the placeholders of a pattern.
    pub fn regex(self, pattern: &Pattern) -> Regex {
        pattern.expand(|name| self.value(name))
    }
}

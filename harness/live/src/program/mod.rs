//! External programs, run as nodes without any change to them.
//!
//! A TOML file describes a program: how to start a node, when it is ready, and how clients express their requests.
//! `docs/reference/system-files.md` documents it for users. [`Program::read`] checks everything that can be checked before a run, so
//! the rest of the harness never meets an unknown placeholder or a request that the client cannot express.

/// Writes a line to standard error as `eprintln!` does, but does not panic once the harness has ended and nothing reads it: a
/// host process must still end its program then.
macro_rules! log {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let _ = std::io::stderr().write_all(format!("{}{}\n", $crate::program::HOST_PREFIX, format_args!($($text)*)).as_bytes());
    }};
}

pub(crate) mod file;

mod description;
mod installation;

pub mod redactor;
pub(crate) mod site;
pub(crate) mod templates;
mod user;

mod dialogue;
pub mod exec;
pub mod ledger;
pub(crate) mod task;

pub mod host;
pub(crate) mod ready;
pub(crate) mod tree;

mod faults;

pub(crate) mod damage;
pub(crate) mod disk;

mod sync_delay;

mod clock;
mod seccomp;
mod vdso;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_adapters::{ClientProtocol, fields};
use rashomon_core::rpc::RequestExample;
use rashomon_core::{NodeId, Value};

pub use dialogue::Dialogue;
pub use faults::{check_clocks, check_own_disks, check_slow_disks};
pub use fields::ProgramError;
pub use file::commands::CommandTemplate;
use file::commands::CustomFault;
use file::roles::Role;
pub use file::workload::{CustomWorkload, Domain, Operation};
pub use file::{Folder, Selection};
use installation::Installation;
pub use rashomon_adapters::{plain, secrets};
pub use task::Task;

/// The JSON Schema of system files.
pub const SCHEMA: &str = include_str!("file/schema.json");

/// What the lines of a host process begin with, among those of its program.
pub(crate) const HOST_PREFIX: &str = "[rashomon] ";

/// After which exits a node is started again. Any other exit is a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Restart {
    Never,
    /// After a signal, or a status other than 0.
    OnFailure,
    Always,
}

/// A workload that a system file may name.
#[derive(Clone, Copy, Debug)]
pub struct WorkloadRequests<'a> {
    /// Its name.
    pub name: &'a str,
    /// An example of each of its requests.
    pub requests: &'a [RequestExample<'a>],
    /// The meaning of `settle` for this workload, if the file must set it.
    pub needs_settle: Option<&'a str>,
}

/// A field of `[defaults]`. Whether plans have such a field is checked with a plan.
#[derive(Clone, Debug)]
pub struct PlanDefault {
    /// Its key.
    pub name: String,
    /// Its value.
    pub value: Value,
    /// Its file and line.
    pub place: ProgramError,
}

/// A valid system file.
#[derive(Clone, Debug)]
pub struct Program {
    /// The system's name.
    pub name: String,
    /// What it is, in one line.
    pub summary: String,
    /// How many nodes run when the plan does not say.
    pub nodes: u16,
    /// The workloads that it can serve, the default first. Clients can send all their requests.
    pub workloads: Vec<String>,
    /// Whether its nodes keep their state on disk.
    pub durable: bool,
    /// The isolation level of its transactions, as the file says. Whether there is such a level is checked with a plan.
    pub isolation: Option<String>,
    /// How long it needs to converge once all faults are healed.
    pub settle: Duration,
    /// How long it may take to serve clients: at first, and once all faults are healed. `None` for the default.
    pub recovery_timeout: Option<Duration>,
    /// How long the slowest node may take until it is ready.
    pub start_timeout: Duration,
    /// How long an operation of a client may take.
    pub timeout: Duration,
    /// The workloads that the file defines.
    pub custom_workloads: Vec<CustomWorkload>,
    /// What a plan has unless it says otherwise.
    pub defaults: Vec<PlanDefault>,
    /// The variant and the settings that were asked for.
    pub selection: Selection,
    /// The variant that a rolling upgrade starts.
    pub upgrade: Option<Box<Program>>,
    /// The folder of the file, in which all commands run.
    folder: Folder,
    /// The names of the system file and of its bases.
    system_files: Vec<String>,
    path: Vec<PathBuf>,
    settings: Vec<templates::Setting>,
    /// The placeholders of nodes that requests have.
    pub(crate) in_requests: Vec<String>,
    pub(crate) roles: Vec<Role>,
    pub(crate) faults: Vec<CustomFault>,
    pub(crate) setup: Vec<CommandTemplate>,
    pub(crate) setup_timeout: Option<Duration>,
    pub(crate) client: ClientProtocol,
    installation: Installation,
}

/// The address of every node.
pub(crate) type NodeAddresses = BTreeMap<NodeId, Ipv4Addr>;

impl Program {
    /// Reads a system file. `known` are the workloads that it may name.
    pub fn read(path: &Path, known: &[WorkloadRequests<'_>]) -> Result<Program, ProgramError> {
        Program::read_selected(path, &Selection::default(), known, |_| None)
    }

    /// The same for a variant of the file, or with other settings. `built_in` finds the built-in program that
    /// `base` names.
    pub fn read_selected(
        path: &Path,
        selection: &Selection,
        known: &[WorkloadRequests<'_>],
        built_in: fn(&str) -> Option<Folder>,
    ) -> Result<Program, ProgramError> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let folder = Folder::on_disk(path.parent().unwrap_or(path), &name, built_in);
        Program::parse(&folder, &name, selection, known)
    }

    /// The same for the file of this name in any folder.
    pub fn parse(
        folder: &Folder,
        name: &str,
        selection: &Selection,
        known: &[WorkloadRequests<'_>],
    ) -> Result<Program, ProgramError> {
        file::parse(folder, name, selection, known)
    }

    /// The files on disk that define the test: the system file, its bases, its templates, and the files that
    /// checks, models and generators name. A file that a node's command also names is under test instead.
    pub fn test_files(&self) -> Vec<PathBuf> {
        let folder = self.folder.path();
        let named = |command: &CommandTemplate| -> Vec<PathBuf> {
            command.words.iter().map(|word| folder.join(word.expand(|_| ""))).collect()
        };
        let tested: Vec<PathBuf> = self.roles.iter().flat_map(Role::commands).flat_map(named).collect();
        let rules = self.custom_workloads.iter().flat_map(|own| [&own.check, &own.model, &own.generator]);
        let scripts = rules.flatten().flat_map(named).filter(|path| !tested.contains(path));
        let templates = self.roles.iter().flat_map(|role| &role.files).filter_map(|file| file.name.as_ref());
        let files = self.system_files.iter().chain(templates).map(|name| folder.join(name)).chain(scripts);
        files
            .filter(|path| path.is_file())
            .chain(self.upgrade.iter().flat_map(|next| next.test_files()))
            .collect()
    }

    /// Checks that the program is installed. Returns its version, if the file has a command that prints it.
    pub fn installed(&self) -> Result<Option<&str>, ProgramError> {
        let version =
            self.installation.check(|words| self.command_line(words.to_vec(), self.folder.path()))?;
        let mut users = self
            .roles
            .iter()
            .map(|role| &role.user)
            .chain(self.faults.iter().map(|fault| &fault.user))
            .flatten();
        users.try_for_each(|user| user.account().map(drop))?;
        Ok(version)
    }
}

#[cfg(test)]
pub(crate) mod tests;

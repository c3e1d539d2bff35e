//! A parsed system file.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rashomon_adapters::{ClientProtocol, ValueSize};
use rashomon_core::Value;
use rashomon_core::recovery::Share;
use rashomon_core::rpc::RequestExample;
use rashomon_user_text::Template;
use rashomon_user_text::fields::ProgramError;

use super::file::commands::{CommandTemplate, CustomFault};
use super::file::roles::Role;
use super::file::workload::CustomWorkload;
use super::file::{self, Folder, Selection};
use super::image::{ExportImage, no_images};
use super::installation::{Installation, local_command};
use super::{Project, templates};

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

/// A field of `[defaults]`. The key is validated when a plan is built.
#[derive(Clone, Debug)]
pub struct PlanDefault {
    /// Its key.
    pub name: String,
    /// Its value.
    pub value: Value,
    /// Its file and line.
    pub place: ProgramError,
    /// Whether it stands in a file of the user's, and not in a built-in one.
    pub is_from_user: bool,
}

/// The faults that a program's acknowledged writes survive: the key `durable`.
#[derive(Clone, Debug)]
pub enum Durable {
    /// The nodes keep nothing on disk.
    No,
    /// Writes survive kills, but not power failures. The field holds the key's location, for error messages.
    ProcessCrash(ProgramError),
    /// Kills and power failures.
    Yes,
}

/// A valid system file.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct Program {
    /// The system's name.
    pub name: String,
    /// A one-line description of the system.
    pub summary: String,
    /// The default number of nodes.
    pub nodes: u16,
    /// Whether the file is the user's, and says neither by `nodes` nor by roles how many nodes run.
    pub lacks_size: bool,
    /// Whether the file is the user's, and says how requests are sent.
    pub describes_requests: bool,
    /// The workloads that it can serve, the default first. Clients can send all their requests.
    pub workloads: Vec<String>,
    /// Whether the file is the user's and lists these workloads itself, so that a test runs each of them.
    pub lists_workloads: bool,
    /// Whether the file gives its clients a request that deletes a register, so that runs send it by default.
    pub defines_delete: bool,
    /// The faults that its acknowledged writes survive.
    pub durable: Durable,
    /// Whether a lock may end with the process of the node that granted it.
    pub locks_end_with_node: bool,
    /// The declared isolation level of transactions. The name is validated when a plan is built.
    pub isolation: Option<String>,
    /// How long the system needs to converge once all faults are healed.
    pub settle: Duration,
    /// Whether the file sets `settle`.
    pub has_settle: bool,
    /// The kernel setting `net.ipv4.tcp_retries2` of each node, if it is not the default.
    pub tcp_retries: Option<u16>,
    /// How long the system may take to serve clients, at startup and once all faults are healed. `None` for
    /// the default.
    pub recovery_timeout: Option<Duration>,
    /// The share of requests and health checks that may fail without a fault. `None` for the default.
    pub expected_errors: Option<Share>,
    /// How long the slowest node may take until it is ready.
    pub start_timeout: Duration,
    /// How long an operation of a client may take. Zero without a `[client]`, and for
    /// `[client.maelstrom]`, where it depends on the workload.
    pub timeout: Duration,
    /// The sizes of values, with their place in the file. `None` if values are sent as numbers.
    pub value_size: Option<(ValueSize, ProgramError)>,
    /// `[explore.settings]`: the possible values of each setting. `explore` chooses among them randomly for
    /// each run.
    pub explored_settings: Vec<(String, Vec<String>)>,
    /// The workloads that the file defines.
    pub custom_workloads: Vec<CustomWorkload>,
    /// The accepted findings.
    pub known: Vec<super::KnownTable>,
    /// Notes for the user about ignored parts of the Compose project and of the images.
    pub notes: Vec<String>,
    /// Default values for plan fields.
    pub defaults: Vec<PlanDefault>,
    /// The variant and the settings that were asked for.
    pub selection: Selection,
    /// The variant that a rolling upgrade starts.
    pub upgrade: Option<Arc<Program>>,
    /// The folder of the file, in which all commands run.
    pub folder: Folder,
    /// The names of the system file and of its bases.
    pub system_files: Vec<String>,
    /// All strings of the selected variant. They are searched for the names of files to copy into a run's
    /// folder.
    pub(super) strings: Vec<Template>,
    /// Folders that are searched for programs before `PATH`.
    pub path: Vec<PathBuf>,
    pub(super) settings: Vec<templates::Setting>,
    /// The node placeholders that requests use.
    pub in_requests: Vec<String>,
    /// The roles, in the order in which their nodes are numbered.
    pub roles: Vec<Role>,
    /// The faults that the file defines.
    pub faults: Vec<Arc<CustomFault>>,
    /// The commands that run when all nodes are ready.
    pub setup: Vec<CommandTemplate>,
    /// How long those commands may take; `None` for the default.
    pub setup_timeout: Option<Duration>,
    /// How clients send requests.
    pub client: ClientProtocol,
    /// The file and the line of the table in `[client]`.
    pub client_place: Option<String>,
    /// The user's own test suite, from `[tests]`.
    pub tests: Option<super::TestSuite>,
    /// If this test was generated from a Compose file: the command that writes it out as an editable system
    /// file.
    pub new_command: Option<String>,
    /// The file that the user has named, if that is the program itself.
    pub(super) executable: Option<PathBuf>,
    pub(super) installation: Installation,
}

impl Program {
    /// Reads a system file that has no image. `known` are the workloads that it may name.
    pub fn read(path: &Path, known: &[WorkloadRequests<'_>]) -> Result<Program, ProgramError> {
        Program::read_selected(path, &Selection::default(), known, |_| None, no_images)
    }

    /// Like [`Program::read`], with a variant or other settings. `built_in` finds the built-in program that
    /// `base` names.
    pub fn read_selected(
        path: &Path,
        selection: &Selection,
        known: &[WorkloadRequests<'_>],
        built_in: fn(&str) -> Option<Folder>,
        export: ExportImage,
    ) -> Result<Program, ProgramError> {
        rashomon_user_text::secrets::keep_path(path);
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let folder = Folder::on_disk(path.parent().unwrap_or(path), &name, built_in);
        Program::parse(&folder, &name, selection, known, export)
    }

    /// If this test was generated from a Compose file, adds advice on how to edit the test to an error
    /// message.
    pub fn with_advice(&self, reason: &str) -> String {
        self.new_command.as_ref().map_or_else(|| reason.to_owned(), |command| how_to_edit(reason, command))
    }

    /// The [recovery test](Project::recovery_test) of one or more Compose files, as a system of this name.
    pub fn of_compose(
        files: &[PathBuf],
        name: &str,
        selection: &Selection,
        export: ExportImage,
    ) -> Result<Program, ProgramError> {
        for file in files {
            rashomon_user_text::secrets::keep_path(file);
        }
        let path = &files[0];
        let wrong = |reason| ProgramError { origin: path.display().to_string(), line: None, reason };
        let folder = |files| Folder::Disk(path.with_file_name(""), files);
        let root = folder(Vec::new()).path();
        let names = Project::names_in(&root, files);
        let paths: Vec<PathBuf> = names.iter().map(|name| root.join(name)).collect();
        let project = Project::read(&paths, &format!("{name} {} recovery localhost", names.join(" ")));
        let text = project.map_err(|error| wrong(error.to_string()))?.recovery_test(name, &names);
        let compose = super::compose::key_value(&names);
        let command = Project::new_command(files);
        let text = text.ok_or_else(|| {
            wrong(format!(
                "found no URL to test: no service of your own publishes or exposes an HTTP port. Write a file such \
                 as this test.toml, and run `rashomon test test.toml`:\n\n  name = \"{name}\"\n  \
                 compose = {compose}\n  workloads = [\"recovery\"]\n  roles.SERVICE.clients = true\n\n  \
                 [client.http]\n  base = \"http://{{ip}}:PORT\"\n  home = {{ get = \"/\" }}\n\n\
                 Without HTTP, [tests] runs your own commands, and `{command}` has clients for some databases"
            ))
        })?;
        let file = format!("{}.generated.toml", names[0]);
        match Program::parse(&folder(vec![(file.clone(), text)]), &file, selection, &[], export) {
            Ok(program) => Ok(Program { new_command: Some(command), ..program }),
            Err(error) if error.origin == file => Err(wrong(how_to_edit(&error.reason, &command))),
            Err(error) => Err(error),
        }
    }

    /// Like [`Program::read_selected`], for a named file in a [`Folder`].
    pub fn parse(
        folder: &Folder,
        name: &str,
        selection: &Selection,
        known: &[WorkloadRequests<'_>],
        export: ExportImage,
    ) -> Result<Program, ProgramError> {
        file::parse(folder, name, selection, known, export)
    }

    /// Checks that the program is installed. Returns its version, if the file has a command that prints it.
    pub fn installed(&self) -> Result<Option<&str>, ProgramError> {
        let folder = self.folder.path();
        // `PATH` could not hold the path of the folder if that has a colon.
        let relative = |path: &PathBuf| Path::new(".").join(path.strip_prefix(&folder).unwrap_or(path));
        let path: Vec<PathBuf> = self.path.iter().map(relative).collect();
        let version = self.installation.check(|words| local_command(words, &folder, &path))?;
        let mut users = self
            .roles
            .iter()
            .map(Role::user)
            .chain(self.faults.iter().map(|fault| fault.local_user(&self.roles)))
            .flatten();
        users.try_for_each(|user| user.ids().map(drop))?;
        Ok(version)
    }
}

fn how_to_edit(reason: &str, new_command: &str) -> String {
    format!("{reason}\n`{new_command}` writes this test as a system file that you can change")
}

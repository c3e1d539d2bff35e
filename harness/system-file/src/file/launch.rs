//! The keys of a role that say where its nodes come from. Each [`Launch`] has a backend in the
//! live world.

use std::time::Duration;

use rashomon_adapters::Template;
use rashomon_adapters::fields::{Field, ProgramError, Table};
use rashomon_core::{Wipes, unknown};

use super::commands::{CommandTemplate, Pattern};
use super::keys::{CONTAINER, PROCESS};
use super::layers::Folder;
use crate::image::ExportImage;
use crate::image::container::{Container, Options};
use crate::templates::FileTemplate;
use crate::user::User;

/// Maximum number of nodes. A run has a /24 network, whose upper half is reserved for relays.
pub const MAX_NODES: u16 = 100;

pub(super) const RESTARTS: [(&str, Restart); 3] =
    [("never", Restart::Never), ("on-failure", Restart::OnFailure), ("always", Restart::Always)];
const SIGNALS: [(&str, i32); 9] = [
    ("SIGTERM", libc::SIGTERM),
    ("SIGINT", libc::SIGINT),
    ("SIGQUIT", libc::SIGQUIT),
    ("SIGHUP", libc::SIGHUP),
    ("SIGUSR1", libc::SIGUSR1),
    ("SIGUSR2", libc::SIGUSR2),
    ("SIGWINCH", libc::SIGWINCH),
    ("SIGPWR", libc::SIGPWR),
    ("SIGKILL", libc::SIGKILL),
];

/// How the nodes of a role are started.
#[derive(Clone, Debug)]
pub enum Launch {
    /// The harness runs a command on this machine.
    Command(Box<ProcessSpec>),
    /// The harness runs a command in the files of an image.
    Image(Box<ProcessSpec>, Box<Container>),
    /// The nodes are already running at these addresses.
    Hosts(Vec<String>),
}

/// What the harness can do with a role's nodes. This depends on how the nodes are started.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent properties")]
pub struct BackendCapabilities {
    /// The harness reads the nodes' output and resource usage, and can inject built-in faults.
    pub supervised: bool,
    /// The nodes outlive a run and all runs share them, so runs must not overlap or leave a fault active.
    pub exclusive: bool,
    /// The nodes can be reached from the `tun` fabric.
    pub tun: bool,
    /// The nodes run on the `loopback` fabric too.
    pub loopback: bool,
}

impl BackendCapabilities {
    /// The capabilities of nodes that run as commands on this machine.
    pub const LOCAL: Self = Self { supervised: true, exclusive: false, tun: true, loopback: true };
    pub(crate) const IMAGE: Self = Self { loopback: false, ..Self::LOCAL };
    /// The capabilities of existing hosts, which the harness does not start.
    pub const HOSTS: Self = Self { supervised: false, exclusive: true, tun: false, loopback: true };
}

impl Launch {
    /// Reads from a role's table how its nodes are started, and how many there are. `service` has the
    /// settings of the role's Compose service.
    pub(super) fn read(
        table: &mut Table,
        common: &Common,
        folder: &Folder,
        service: Options,
    ) -> Result<(Launch, u16), ProgramError> {
        let hosts = table.read("hosts", hosts)?;
        check_keys(table.clone(), hosts.is_some())?;
        let Some(hosts) = hosts else {
            let count = table.read("count", count)?.unwrap_or(common.count);
            let Some(image) = table.take("image") else {
                let command = CommandTemplate::read(&table.need("command")?)?;
                let process = ProcessSpec::read(table, command, libc::SIGTERM, count, common, folder)?;
                return Ok((Launch::Command(Box::new(process)), count));
            };
            let container = Container::read(&image, table, service, common.export)?;
            let command = container.start_command(&image, table.take("command").as_ref())?;
            let of_image = container
                .image
                .config
                .stop_signal
                .as_deref()
                .filter(|name| !name.is_empty() && !table.has("stop-signal"));
            let stop_signal = of_image
                .map_or(Ok(libc::SIGTERM), signal)
                .map_err(|reason| image.error(format!("its stop signal: {reason}")))?;
            let mut process = ProcessSpec::read(table, command, stop_signal, count, common, folder)?;
            // Like `command`, `first-command` and `restart-command` are arguments to the entrypoint.
            for other in process.first_command.iter_mut().chain(&mut process.restart_command) {
                other.words.splice(..0, container.entrypoint());
            }
            return Ok((Launch::Image(Box::new(process), Box::new(container)), count));
        };
        let nodes = hosts.len() as u16;
        if let Some(field) = table.take("count")
            && count(&field)? != nodes
        {
            return Err(field.error(format!("the role has {nodes} `hosts`")));
        }
        Ok((Launch::Hosts(hosts), nodes))
    }

    /// The capabilities of its backend.
    pub fn capabilities(&self) -> BackendCapabilities {
        match self {
            Launch::Command(_) => BackendCapabilities::LOCAL,
            Launch::Image(..) => BackendCapabilities::IMAGE,
            Launch::Hosts(_) => BackendCapabilities::HOSTS,
        }
    }

    /// The settings of the process, if the harness starts one.
    pub fn process(&self) -> Option<&ProcessSpec> {
        match self {
            Launch::Command(process) | Launch::Image(process, _) => Some(process),
            Launch::Hosts(_) => None,
        }
    }

    /// The container, if the role has an image.
    pub fn container(&self) -> Option<&Container> {
        match self {
            Launch::Image(_, container) => Some(container),
            Launch::Command(_) | Launch::Hosts(_) => None,
        }
    }

    /// The fixed addresses of the nodes. Empty if the fabric assigns them.
    pub fn addresses(&self) -> &[String] {
        match self {
            Launch::Command(_) | Launch::Image(..) => &[],
            Launch::Hosts(hosts) => hosts,
        }
    }
}

/// How the harness runs a node's process. The fields are keys in `keys.rs`.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the fields are keys of the file")]
pub struct ProcessSpec {
    pub command: CommandTemplate,
    pub runs_once: bool,
    pub first_command: Option<CommandTemplate>,
    pub restart_command: Option<CommandTemplate>,
    pub init: Vec<CommandTemplate>,
    pub files: Vec<FileTemplate>,
    pub user: Option<User>,
    pub events: Vec<(String, Pattern)>,
    pub restart: Restart,
    pub fatal_log: Option<Pattern>,
    pub stop_signal: i32,
    pub stop_timeout: Option<Duration>,
    pub join: Option<CommandTemplate>,
    pub leave: Option<CommandTemplate>,
    pub(crate) survives_wipes: Wipes,
    pub data_files: Option<Pattern>,
}

/// The restart policy of a node. An exit that the policy does not cover is reported as a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Restart {
    /// Never restart.
    Never,
    /// Restart after a signal, or a status other than 0.
    OnFailure,
    /// Restart after any exit.
    Always,
}

/// Top-level settings that are the defaults for every role.
pub(super) struct Common {
    pub(super) count: u16,
    pub(super) restart: Restart,
    pub(super) fatal_log: Option<Pattern>,
    pub(super) export: ExportImage,
}

impl ProcessSpec {
    fn read(
        table: &mut Table,
        command: CommandTemplate,
        stop_signal: i32,
        count: u16,
        common: &Common,
        folder: &Folder,
    ) -> Result<Self, ProgramError> {
        Ok(ProcessSpec {
            command,
            runs_once: table.need("once")?.flag()?,
            first_command: table.read("first-command", CommandTemplate::read)?,
            restart_command: table.read("restart-command", CommandTemplate::read)?,
            init: table.read("init", CommandTemplate::read_list)?.unwrap_or_default(),
            files: table
                .entries("files")?
                .iter()
                .map(|file| FileTemplate::read(file, folder))
                .collect::<Result<_, _>>()?,
            user: table.read("user", User::read)?,
            events: table
                .entries("events")?
                .iter()
                .map(|event| Ok((event.name.clone(), Pattern::read(event)?)))
                .collect::<Result<_, _>>()?,
            restart: table.read("restart", restart)?.unwrap_or(common.restart),
            fatal_log: table.read("fatal-log", Pattern::read)?.or_else(|| common.fatal_log.clone()),
            stop_signal: table
                .read("stop-signal", |field| signal(&field.text()?).map_err(|reason| field.error(reason)))?
                .unwrap_or(stop_signal),
            stop_timeout: table.read("stop-timeout", Field::duration)?,
            join: table.read("join", CommandTemplate::read)?,
            leave: table.read("leave", CommandTemplate::read)?,
            survives_wipes: table
                .read("survives-wipes", |field| field.number(0..MAX_NODES + 1))?
                .map_or(Wipes::Minority, |wipes| Wipes::Of(wipes, count)),
            data_files: table.read("data-files", Pattern::read)?,
        })
    }

    pub(super) fn commands(&self) -> impl Iterator<Item = &CommandTemplate> {
        std::iter::once(&self.command)
            .chain(&self.first_command)
            .chain(&self.restart_command)
            .chain(&self.init)
    }
}

/// Checks the keys that need or exclude each other.
fn check_keys(mut table: Table, has_hosts: bool) -> Result<(), ProgramError> {
    if has_hosts {
        let field = PROCESS.own.iter().chain(CONTAINER.own).find_map(|key| table.take(key.name));
        return field.map_or(Ok(()), |field| {
            Err(field.error("a role with `hosts` runs already, so it cannot have this"))
        });
    }
    let has_image = table.has("image");
    if !has_image && let Some(field) = CONTAINER.own.iter().find_map(|key| table.take(key.name)) {
        return Err(field.error("only a role with `image` can have this"));
    }
    let command = if has_image {
        table.take("command").filter(|command| command.raw() != Ok(""))
    } else {
        Some(table.need("command")?)
    };
    let names_others = |name: &&str| !table.has("peer") && ["peers", "all"].contains(name);
    if let Some(command) = command
        && let Some(name) = command.command(&[])?.iter().flat_map(Template::placeholders).find(names_others)
    {
        return Err(command.error(format!(
            "`{{{name}}}` needs a line `peer` that says how one node is written, such as \"{{ip}}:8000\""
        )));
    }
    if table.has("join") || table.has("leave") {
        table.need("join")?;
        table.need("leave")?;
    }
    match (table.read("once", Field::flag)?, table.take("ready")) {
        (Some(true), Some(ready)) => {
            Err(ready.error("a role that runs `once` is ready when its command has succeeded"))
        }
        (Some(false) | None, None) if !has_image => table.need("ready").map(drop),
        _ => Ok(()),
    }
}

/// Parses a signal as Docker does: `SIGTERM`, `TERM` or `15`.
fn signal(text: &str) -> Result<i32, String> {
    let name = text.to_uppercase();
    let found = SIGNALS
        .iter()
        .find(|(known, number)| [*known, &known[3..], &number.to_string()].contains(&name.as_str()));
    found.map(|(_, number)| *number).ok_or_else(|| unknown("signal", text, SIGNALS.map(|(name, _)| name)))
}

pub(super) fn restart(field: &Field) -> Result<Restart, ProgramError> {
    field.choice("restart policy", RESTARTS)
}

/// Reads `hosts`. An element may be a comma-separated list, so that one setting can name all hosts.
fn hosts(field: &Field) -> Result<Vec<String>, ProgramError> {
    let elements: Vec<String> = field.list()?.iter().map(Field::checked_text).collect::<Result<_, _>>()?;
    let hosts: Vec<String> = elements.join(",").split(',').map(|host| host.trim().to_owned()).collect();
    if hosts.iter().any(String::is_empty) || hosts.len() > MAX_NODES.into() {
        return Err(field.error(format!("it needs 1 to {MAX_NODES} names or addresses")));
    }
    Ok(hosts)
}

pub(super) fn count(field: &Field) -> Result<u16, ProgramError> {
    field.number(1..MAX_NODES + 1)
}

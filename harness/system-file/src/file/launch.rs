//! The keys of a role that say where its nodes come from. Each [`Launch`] has a backend in the
//! live world.

use std::time::Duration;

use rashomon_core::{FaultKind, Wipes, unknown};
use rashomon_linux::signals;
use rashomon_user_text::Template;
use rashomon_user_text::fields::{Field, ProgramError, Table};

use super::commands::{CommandTemplate, Pattern};
use super::keys::CONTAINER;
use super::layers::Folder;
use super::remote::{self, HostControl, Pods};
use crate::image::ExportImage;
use crate::image::container::{Container, Options};
use crate::templates::FileTemplate;
use crate::user::User;

/// Maximum number of nodes. A run has a /24 network, whose upper half is reserved for relays.
pub const MAX_NODES: u16 = 100;

pub(super) const RESTARTS: [(&str, Restart); 3] =
    [("never", Restart::Never), ("on-failure", Restart::OnFailure), ("always", Restart::Always)];

/// How the nodes of a role are started.
#[derive(Clone, Debug)]
pub enum Launch {
    /// The harness runs a command on this machine.
    Command(Box<ProcessSpec>),
    /// The harness runs a command in the files of an image.
    Image(Box<ProcessSpec>, Box<Container>),
    /// The nodes are already running at these addresses.
    Hosts(Vec<String>, Option<Box<HostControl>>),
    /// The nodes are already running in Kubernetes.
    Pods(Box<Pods>),
}

/// What the harness can do with a role's nodes. This depends on how the nodes are started.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent properties")]
pub struct BackendCapabilities {
    /// The harness starts the nodes, reads their resource usage, and can inject all built-in faults.
    pub supervised: bool,
    /// The nodes outlive a run and all runs share them, so runs must not overlap or leave a fault active.
    pub exclusive: bool,
    /// The nodes can be reached from the `tun` network.
    pub tun: bool,
    /// The nodes run on the `loopback` network too.
    pub loopback: bool,
}

impl BackendCapabilities {
    /// The capabilities of nodes that run as commands on this machine.
    pub const LOCAL: Self = Self { supervised: true, exclusive: false, tun: true, loopback: true };
    pub(crate) const IMAGE: Self = Self { loopback: false, ..Self::LOCAL };
    /// The capabilities of existing hosts and pods, which the harness does not start.
    pub const REMOTE: Self = Self { supervised: false, exclusive: true, tun: false, loopback: true };
}

impl Launch {
    /// The built-in faults that an agent injects, on a host or in a pod.
    pub const AGENT_FAULTS: [FaultKind; 3] = [FaultKind::Kill, FaultKind::Pause, FaultKind::Partition];
    /// The built-in faults of pods.
    pub const POD_FAULTS: [FaultKind; 5] =
        [FaultKind::Kill, FaultKind::Pause, FaultKind::Partition, FaultKind::Stop, FaultKind::RollingRestart];

    /// Reads from a role's table how its nodes are started, and how many there are. `service` has the
    /// settings of the role's Compose service.
    pub(super) fn read(
        table: &mut Table,
        common: &Common,
        folder: &Folder,
        service: Options,
    ) -> Result<(Launch, u16), ProgramError> {
        if let Some(remote) = remote::read(table, common)? {
            return Ok(remote);
        }
        check_keys(table.clone(), common)?;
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
        Ok((Launch::Image(Box::new(process), Box::new(container)), count))
    }

    /// The pods, if the role has them.
    pub fn pods(&self) -> Option<&Pods> {
        if let Launch::Pods(pods) = self { Some(pods) } else { None }
    }

    /// The built-in faults of nodes that run elsewhere.
    pub(crate) fn remote_faults(&self) -> &'static [FaultKind] {
        match self {
            Launch::Pods(_) => &Launch::POD_FAULTS,
            Launch::Hosts(_, Some(_)) => &Launch::AGENT_FAULTS,
            Launch::Hosts(_, None) | Launch::Command(_) | Launch::Image(..) => &[],
        }
    }

    /// Whether the nodes run elsewhere, and get faults through an agent.
    pub fn has_agent(&self) -> bool {
        !self.remote_faults().is_empty()
    }

    /// The patterns for the output of the nodes, if the harness reads it.
    pub fn log(&self) -> Option<&LogPatterns> {
        self.process().map(|process| &process.log).or(self.pods().map(|pods| &pods.log))
    }

    /// The capabilities of its backend.
    pub fn capabilities(&self) -> BackendCapabilities {
        match self {
            Launch::Command(_) => BackendCapabilities::LOCAL,
            Launch::Image(..) => BackendCapabilities::IMAGE,
            Launch::Hosts(..) | Launch::Pods(_) => BackendCapabilities::REMOTE,
        }
    }

    /// The settings of the process, if the harness starts one.
    pub fn process(&self) -> Option<&ProcessSpec> {
        match self {
            Launch::Command(process) | Launch::Image(process, _) => Some(process),
            Launch::Hosts(..) | Launch::Pods(_) => None,
        }
    }

    /// The container, if the role has an image.
    pub fn container(&self) -> Option<&Container> {
        match self {
            Launch::Image(_, container) => Some(container),
            Launch::Command(_) | Launch::Hosts(..) | Launch::Pods(_) => None,
        }
    }

    /// The fixed addresses of the nodes. Empty if the fabric or Kubernetes assigns them.
    pub fn addresses(&self) -> &[String] {
        match self {
            Launch::Command(_) | Launch::Image(..) | Launch::Pods(_) => &[],
            Launch::Hosts(hosts, _) => hosts,
        }
    }
}

/// How the harness runs a node's process. The fields are keys in `keys.rs`.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the fields are keys of the file")]
pub struct ProcessSpec {
    pub command: CommandTemplate,
    pub workdir: Option<Template>,
    pub runs_once: bool,
    pub first_command: Option<CommandTemplate>,
    pub restart_command: Option<CommandTemplate>,
    pub init: Vec<CommandTemplate>,
    pub files: Vec<FileTemplate>,
    pub user: Option<User>,
    log: LogPatterns,
    pub restart: Restart,
    pub stop_signal: i32,
    pub stop_timeout: Option<Duration>,
    pub join: Option<CommandTemplate>,
    pub leave: Option<CommandTemplate>,
    pub(crate) survives_wipes: Wipes,
    pub data_files: Option<Pattern>,
}

/// The lines to look for in the output of a node.
#[derive(Clone, Debug)]
pub struct LogPatterns {
    /// The key `events`.
    pub events: Vec<(String, Pattern)>,
    /// The key `fatal-log`.
    pub fatal: Option<Pattern>,
}

impl LogPatterns {
    pub(super) fn read(table: &mut Table, common: &Common) -> Result<LogPatterns, ProgramError> {
        let event = |event: &Field| Ok((event.name.clone(), Pattern::read(event)?));
        Ok(LogPatterns {
            events: table.entries("events")?.iter().map(event).collect::<Result<_, _>>()?,
            fatal: table.read("fatal-log", Pattern::read)?.or_else(|| common.fatal_log.clone()),
        })
    }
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
    /// Whether a node is ready when it has answered Maelstrom's `init`.
    pub(super) is_ready_after_init: bool,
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
            workdir: table.read("workdir", |field| field.template(&[]))?,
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
            log: LogPatterns::read(table, common)?,
            restart: table.read("restart", restart)?.unwrap_or(common.restart),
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

    /// The command that starts the node with this index in its role.
    pub fn command_of_start(&self, is_first_start: bool, index: u16) -> &CommandTemplate {
        let special = match (is_first_start, index) {
            (false, _) => self.restart_command.as_ref(),
            (true, 0) => self.first_command.as_ref(),
            (true, _) => None,
        };
        special.unwrap_or(&self.command)
    }

    pub(crate) fn commands(&self) -> impl Iterator<Item = &CommandTemplate> {
        std::iter::once(&self.command)
            .chain(&self.first_command)
            .chain(&self.restart_command)
            .chain(&self.init)
    }
}

/// Checks the keys that need or exclude each other.
fn check_keys(mut table: Table, common: &Common) -> Result<(), ProgramError> {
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
        (_, Some(ready)) if common.is_ready_after_init => {
            Err(ready.error("a program for Maelstrom is ready when it has answered `init`"))
        }
        (Some(false) | None, None) if !has_image && !common.is_ready_after_init => {
            table.need("ready").map(drop)
        }
        _ => Ok(()),
    }
}

/// Parses a signal as Docker does: `SIGTERM`, `TERM` or `15`.
fn signal(text: &str) -> Result<i32, String> {
    let name = text.to_uppercase();
    let all: Vec<(String, i32)> = signals::all().collect();
    let found =
        all.iter().find(|(known, number)| [known, &known[3..], &number.to_string()].contains(&name.as_str()));
    let names = all.iter().map(|(name, _)| name.as_str());
    found.map(|(_, number)| *number).ok_or_else(|| unknown("signal", text, names))
}

pub(super) fn restart(field: &Field) -> Result<Restart, ProgramError> {
    field.choice("restart policy", RESTARTS)
}

pub(super) fn count(field: &Field) -> Result<u16, ProgramError> {
    field.number(1..MAX_NODES + 1)
}

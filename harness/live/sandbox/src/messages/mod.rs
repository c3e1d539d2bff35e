//! What the harness sends to a supervisor when it starts one.

#[cfg(test)]
mod tests;

use std::net::SocketAddrV4;
use std::os::fd::RawFd;
use std::path::PathBuf;

use rashomon_system_file::{NodeCondition, NodeContext, ProgramError, RenderedFile};
use serde::{Deserialize, Serialize};

use crate::context::NodeCommands;
use crate::line::CommandLine;

/// The port on which the supervisor accepts the connections of clients.
const STDIO_PORT: u16 = 19_999;

/// The program that a supervisor runs, sent as the first line of the supervisor's standard input.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SupervisedProgram {
    /// The commands that prepare an empty data folder, each with its place in the system file.
    pub init: Vec<(String, CommandLine)>,
    /// The configuration files to write.
    pub files: Vec<RenderedFile>,
    /// The command that starts the program.
    pub command: CommandLine,
    /// The folder of `{dir}`, as the supervisor sees it.
    pub dir: PathBuf,
    /// The value of `{dir}`, which is the path that the program gets for that folder.
    pub named_dir: PathBuf,
    /// The mount point of the node's disk, which is `dir` or a parent of `dir`, and that of `{shared}`.
    pub disks: Vec<PathBuf>,
    /// Whether the program is a one-off job. Its node is ready when the program has exited with status 0.
    pub runs_once: bool,
    /// Whether the data folder is synced after `init` and the configuration files, so that a power failure
    /// cannot lose them.
    pub syncs: bool,
    /// Whether the data folder is a FUSE file system.
    pub is_fuse: bool,
    /// The system calls to intercept.
    pub traps: Traps,
    /// The readiness condition; `None` if the harness checks readiness.
    pub ready: Option<Ready>,
    /// The address for clients, if the program reads their requests on standard input.
    pub stdio: Option<SocketAddrV4>,
    /// The inherited descriptors of the program's standard input and output, if the harness has their other
    /// ends.
    pub pipes: Option<[RawFd; 2]>,
}

impl SupervisedProgram {
    /// The program for a node's supervisor. `is_empty` says whether the data folder is empty.
    pub fn new(
        context: NodeContext<'_>,
        is_first_start: bool,
        is_empty: bool,
    ) -> Result<SupervisedProgram, ProgramError> {
        let process = context.process().expect("only roles with a process have a supervisor");
        let command = process.command_of_start(is_first_start, context.position().1);
        let files = process.files.iter().filter(|file| is_empty || !file.once);
        let init = if is_empty { &process.init[..] } else { &[] };
        Ok(SupervisedProgram {
            init: init.iter().map(|init| (init.place.clone(), context.start_command(init))).collect(),
            files: files.map(|file| file.render(context)).collect::<Result<_, _>>()?,
            command: context.start_command(command),
            dir: context.dir(),
            named_dir: context.value("dir").into(),
            disks: vec![context.place().disk],
            runs_once: process.runs_once,
            syncs: false,
            is_fuse: false,
            traps: Traps::default(),
            ready: Ready::of(context),
            stdio: context.uses_stdio().then(|| stdio_address(context)),
            pipes: None,
        })
    }
}

/// A supervised program that inherits the supervisor's standard input and output.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PipedProgram {
    /// The process id of the harness; 0 in a PID namespace, from where it cannot be seen.
    pub parent: i32,
    /// The command that starts the program.
    pub command: CommandLine,
    /// Whether the program's background processes keep running after it exits.
    pub detaches: bool,
    /// The FUSE disks on which the program's `sync` and `syncfs` take effect.
    pub disks: Vec<PathBuf>,
}

/// The groups of system calls that must be intercepted for the faults of a run.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Traps {
    /// Whether syncs are intercepted. A FUSE disk sees the syncs of single files itself, so there only `sync`
    /// and `syncfs` are intercepted.
    pub syncs: bool,
    /// Whether `exec` and reads of a wrong wall clock are intercepted.
    pub clocks: bool,
}

impl Traps {
    /// Supports every fault.
    pub const ALL: Traps = Traps { syncs: true, clocks: true };
}

/// A program's readiness condition, with placeholders expanded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ready {
    /// A GET request to this URL is answered with a status below 400.
    Http(String),
    /// This address accepts connections.
    Tcp(String),
    /// A line of the program's output matches this regular expression.
    Log(String),
}

impl Ready {
    /// The condition of readiness, if the supervisor can check it.
    pub fn of(context: NodeContext<'_>) -> Option<Ready> {
        match context.role().ready.as_ref()? {
            NodeCondition::Http(url, None) => Some(Ready::Http(context.expand(url))),
            NodeCondition::Tcp(url) => Some(Ready::Tcp(context.expand(url))),
            NodeCondition::Log(pattern) => Some(Ready::Log(context.regex(pattern).to_string())),
            NodeCondition::Http(..) | NodeCondition::Command(_) => None,
        }
    }
}

/// The address at which a node's supervisor accepts requests for standard input.
pub fn stdio_address(context: NodeContext<'_>) -> SocketAddrV4 {
    SocketAddrV4::new(context.addresses[&context.node], STDIO_PORT)
}

//! `rashomon exec`: runs a command beside a node of a running test.

use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;

use clap::Args;
use rashomon_core::NodeId;
use rashomon_live::command::exec;

use crate::exit::{Exit, fail};

/// Run a command in the network of a node, during a test or a shell.
///
/// `{ip}` and `{dir}` in the command are those of the node. The exit code is that of the command.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon exec n1 -- redis-cli -h {ip} info replication
  rashomon exec n2 -- bash")]
pub(crate) struct ExecArguments {
    /// The node, such as n1.
    pub(crate) node: NodeId,
    /// The run's folder.
    #[arg(long, value_name = "RUN", default_value = "runs/latest")]
    pub(crate) run: PathBuf,
    /// The program and its arguments.
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<String>,
}

pub(crate) fn run(ExecArguments { node, run, command }: &ExecArguments) -> Exit {
    let folder = run.join(format!("nodes/{node}"));
    if !folder.is_dir() {
        return fail(Exit::Usage, &format!("{} is no run with a node {node}", run.display()));
    }
    match exec::run(&folder, command) {
        Ok(status) => std::process::exit(status.code().unwrap_or(128 + status.signal().unwrap_or(0))),
        Err(error) => fail(Exit::Usage, &format!("{node}: {error}")),
    }
}

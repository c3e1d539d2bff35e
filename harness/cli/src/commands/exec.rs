//! `rashomon exec`: runs a command in the network of a node of a running test.

use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;

use clap::Args;
use rashomon_live::command::exec;
use rashomon_results::RunFolder;

use crate::exit::{Exit, fail};

/// Run a command in the network of a node, during a test or a shell.
///
/// `{ip}` and `{dir}` in the command are those of the node. The exit code is that of the command.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon exec n1 -- redis-cli -h {ip} info replication
  rashomon exec db -- bash")]
pub(crate) struct ExecArguments {
    /// The node, such as n1, or the name of its service.
    pub(crate) node: String,
    /// The run's folder.
    #[arg(long, value_name = "RUN", default_value = "runs/latest")]
    pub(crate) run: PathBuf,
    /// The program and its arguments.
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<String>,
}

pub(crate) fn run(ExecArguments { node, run, command }: &ExecArguments) -> Exit {
    let names = RunFolder::open(run).map_or_default(|run| run.names());
    let folder = match names.parse(node) {
        Ok(id) => run.join(format!("nodes/{id}")),
        Err(error) => return fail(Exit::Usage, &error),
    };
    if !folder.is_dir() {
        return fail(Exit::Usage, &format!("{} is no run with a node {node}", run.display()));
    }
    match exec::run(&folder, command) {
        Ok(status) => std::process::exit(status.code().unwrap_or(128 + status.signal().unwrap_or(0))),
        Err(error) => fail(Exit::Usage, &format!("{node}: {error}")),
    }
}

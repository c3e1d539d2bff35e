//! `rashomon node`: the main function of a node process.

use std::path::PathBuf;

use clap::Args;
use rashomon_live::reference_node;
use rashomon_plan::registry;
use rashomon_sim::with_node_log;

use crate::exit::{Exit, fail};

/// Run a node of a system. The harness starts these processes.
#[derive(Debug, Args)]
pub(crate) struct NodeArguments {
    /// The system.
    pub(crate) system: String,
    /// The configuration of the node.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
}

pub(crate) fn run(arguments: &NodeArguments) -> Exit {
    let serve = |system| {
        with_node_log(|line| eprintln!("{line}"), || reference_node::run(&system, &arguments.config))
    };
    match registry::system(&arguments.system).map(serve) {
        Ok(Ok(())) => Exit::Valid,
        Ok(Err(error)) => fail(Exit::Harness, &error),
        Err(error) => fail(Exit::Usage, &error),
    }
}

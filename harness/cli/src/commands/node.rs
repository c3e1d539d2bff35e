//! `rashomon node`: the main function of a node process.

use std::path::PathBuf;

use clap::Args;
use rashomon_live::reference_node;
use rashomon_run::registry;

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
    match registry::system(&arguments.system).map(|system| reference_node::run(&system, &arguments.config)) {
        Ok(Ok(())) => Exit::Valid,
        Ok(Err(error)) => fail(Exit::Harness, &error),
        Err(error) => fail(Exit::Usage, &error),
    }
}

//! The backends of nodes that run elsewhere: hosts, and pods.
//!
//! The harness neither starts these nodes nor carries their messages. It injects faults through agents, which
//! undo their faults when their connection closes.

mod agents;
mod partitions;
mod hosts;
mod pods;

pub(crate) use hosts::Hosts;
pub(crate) use pods::Pods;

use std::time::Duration;

use rashomon_core::{Disruption, TraceEvent, WorldError};
use rashomon_process::doing;

use crate::config::Config;
use crate::node::{Node, Nodes};

/// Returns an error if a fault is not possible at the hosts or pods that it would hit.
pub fn check_fault(config: &Config, nodes: &Nodes, disruption: &Disruption) -> Result<(), WorldError> {
    let kind = disruption.kind();
    let of_roles = config.program.as_ref().and_then(|program| program.refusal(kind));
    // A plan may name nodes whose role has `faults = false`.
    let mut named = nodes.contexts().filter(|context| disruption.nodes().contains(&context.node));
    let of_named = named.find_map(|context| context.role().launch.pods()?.permissions.refusals.get(&kind));
    match of_roles.or(of_named.map(String::as_str)) {
        Some(reason) => Err(doing(format!("injecting {kind}"))(std::io::Error::other(reason))),
        None => Ok(()),
    }
}

/// Records that a node runs elsewhere, and must be ready within `timeout`.
fn attach(config: &Config, node: &mut Node, timeout: Duration) {
    let now = config.now();
    node.startup.next_incarnation();
    config.tracer.record(TraceEvent::Boot {
        at: now,
        node: node.id,
        incarnation: node.startup.incarnation(),
    });
    node.lifecycle.attach_external(node.deadline(timeout));
    node.startup.begin(now);
}

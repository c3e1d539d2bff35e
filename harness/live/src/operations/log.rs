//! The log of the commands that faults have run at a node.

use rashomon_backends::Node;
use rashomon_process::clock::Clock;
use rashomon_process::job::{JobResult, log_result};

/// Appends the result of a command to the log of its node.
pub(super) fn log(node: &Node, clock: Clock, what: &str, result: &JobResult) {
    log_result(&node.dir.join("commands.log"), clock, &format!("{what} at {}", node.id), result);
}

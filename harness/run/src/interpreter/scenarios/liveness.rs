//! `liveness` and `every-node-serves`: clients continue without faults, and a system that has recovered must
//! serve them.

use std::time::Duration;

use super::service::{expect_service, grace};
use crate::interpreter::{Interpreter, Step};

/// How long the system must serve the clients.
const CHECKED: Duration = Duration::from_secs(5);

pub(super) fn run(run: &mut Interpreter<'_>, at_every_node: bool) -> Step {
    let must_serve = if at_every_node { run.nodes().to_vec() } else { Vec::new() };
    let grace = grace(run);
    run.run_clients(run.calm_from().since(run.now()) + grace, &mut ())?;
    expect_service(run, CHECKED, &must_serve, &format!("more than {grace:?} after all faults were healed"))
}

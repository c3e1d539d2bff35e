//! `liveness` and `every-node-serves`: clients continue without faults, and a system that has recovered must
//! serve them.

use std::time::Duration;

use rashomon_core::NodeId;

use crate::interpreter::{Interpreter, Step};

/// How long the system must serve the clients.
const CHECKED: Duration = Duration::from_secs(5);

pub(super) fn run(run: &mut Interpreter<'_>, must_serve: &[NodeId]) -> Step {
    let grace = run.grace();
    run.run_clients(run.calm_from().since(run.world.now()) + grace)?;
    run.expect_service(CHECKED, must_serve, &format!("more than {grace:?} after all faults were healed"))
}

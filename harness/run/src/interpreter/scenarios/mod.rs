//! Scenarios: faults with an expected outcome, which run after the faults of the plan.
//!
//! Under random faults any operation may fail, and every node returns in the end. So random faults do not
//! reveal a system that waits for a dead node forever, or keeps electing leaders. A scenario sets up one such
//! situation and says what the system must do in it.
//!
//! Each scenario has a file here, its own random numbers and its own row in the verdict. It begins and ends
//! with all faults healed, and does not depend on another having run.

mod faults;
mod service;

mod bad_requests;
mod control_plane_outage;
mod custom;
mod dead_node_removal;
mod decommission;
mod failover;
mod failover_under_load;
mod inbound_partition;
mod liveness;
mod outage;
mod quiescence;
mod repeated_faults;
mod shrink_and_grow;
mod slow;

use std::collections::BTreeMap;

use rashomon_core::Scenario;
use rashomon_core::rpc::Body;

use super::{Interpreter, Step};

/// What a scenario may need to know about the run so far.
pub(super) struct Context {
    /// The last request of each operation.
    pub(super) last_requests: BTreeMap<String, Body>,
    pub(super) has_recovery_invariants: bool,
}

/// Runs the steps of a scenario. The caller heals the faults that they leave.
pub(super) fn run(run: &mut Interpreter<'_>, scenario: Scenario, context: &Context) -> Step {
    let rng = &mut run.plan().seed.split(scenario.name()).rng();
    match scenario {
        Scenario::RepeatedFaults => repeated_faults::run(run, context.has_recovery_invariants, rng),
        Scenario::FailoverUnderLoad => failover_under_load::run(run, rng),
        Scenario::InboundPartition => inbound_partition::run(run, rng),
        Scenario::DeadNodeRemoval => dead_node_removal::run(run, rng),
        Scenario::Custom(scenario) => custom::run(run, scenario, rng),
        Scenario::ControlPlaneOutage(role) => control_plane_outage::run(run, role, rng),
        Scenario::Outage => outage::run(run, rng),
        Scenario::Liveness => liveness::run(run, false),
        Scenario::EveryNodeServes => liveness::run(run, true),
        Scenario::SlowNetwork(delay) => slow::network(run, delay, rng),
        Scenario::SlowDisks(sync) => slow::disks(run, sync, rng),
        Scenario::Decommission => decommission::run(run, rng),
        Scenario::Failover => failover::run(run, rng),
        Scenario::ShrinkAndGrow => shrink_and_grow::run(run, rng),
        Scenario::Quiescence => quiescence::run(run, &[]),
        Scenario::BadRequests => bad_requests::run(run, &context.last_requests, rng),
    }
}

#[cfg(test)]
mod tests;

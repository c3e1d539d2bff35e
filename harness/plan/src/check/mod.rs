//! Validation of the sizes and the faults of a plan.

mod script;

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::{Disruption, Fault, NodeId, Reconfiguration, Roles, Shape, Target};

use crate::capabilities::{affects_clients, names_clients};
use crate::file::Mistake;
use crate::support::{Cluster, Reach};
use crate::{
    Environment, LEAST_LATE, Nemesis, Pacing, Random, RecordedFault, System, Timed, points, programs,
};

const MAX_NODES: u16 = 32;
const MAX_SIMULATED_NODES: u16 = 128;
const MAX_CONCURRENCY: usize = 1000;

/// Checks that the number of nodes is within the limits, and enough for the roles of the system.
pub(super) fn cluster_size(nodes: u16, system: &System, environment: Environment) -> Result<(), String> {
    let most = if environment == Environment::Simulation { MAX_SIMULATED_NODES } else { MAX_NODES };
    if !(1..=most).contains(&nodes) {
        return Err(format!(
            "{nodes} nodes; from 1 to {MAX_NODES} can be run, and up to {MAX_SIMULATED_NODES} can be simulated"
        ));
    }
    let roles = Roles::assign(&system.roles, &system.node_ids(nodes));
    roles.map(drop).map_err(|error| format!("{}: {error}", system.name))
}

pub(super) fn concurrency(clients: usize) -> Result<(), String> {
    if !(1..=MAX_CONCURRENCY).contains(&clients) {
        return Err(format!("a concurrency of {clients}; from 1 to {MAX_CONCURRENCY} can be run"));
    }
    Ok(())
}

/// Checks that the time limit is above zero and at most a day.
pub(super) fn time_limit(limit: Duration) -> Result<(), String> {
    if limit.is_zero() || limit > Duration::from_hours(24) {
        return Err("the time limit must be above zero and at most a day".to_owned());
    }
    Ok(())
}

pub(super) fn interval(random: &Random) -> Result<(), Mistake> {
    if random.interval().is_some_and(|interval| interval < Duration::from_millis(10)) {
        return Err(Mistake::at(&["interval"], "the nemesis interval must be at least 10ms"));
    }
    Ok(())
}

/// Checks all of a random nemesis but its interval and its kinds.
pub(super) fn random_options(
    nemesis: &Nemesis,
    random: &Random,
    cluster: Cluster<'_>,
) -> Result<(), Mistake> {
    points::check(nemesis, cluster)?;
    if random.late.is_some_and(|late| !(LEAST_LATE..=Duration::from_hours(1)).contains(&late)) {
        return Err(Mistake::at(&["late"], "messages can be late by 100ms to an hour"));
    }
    if matches!(random.pacing, Pacing::Timed(Timed { at_once: Some(0), .. })) {
        return Err(Mistake::at(&["at-once"], "at least one fault must be active at a time"));
    }
    Ok(())
}

pub(super) fn kinds(random: &Random, cluster: Cluster<'_>) -> Result<(), Mistake> {
    for &kind in &random.kinds {
        let wrong = |reason: String| Mistake::at(&["kinds", kind.name()], reason);
        cluster.allows(kind, Reach::AnyNodes).map_err(wrong)?;
        if random.clients && kind.changes_messages() {
            cluster.allows(kind, Reach::Clients).map_err(wrong)?;
        }
    }
    Ok(())
}

/// Validates a nemesis.
pub(super) fn nemesis(nemesis: &Nemesis, cluster: Cluster<'_>) -> Result<(), Mistake> {
    match nemesis {
        Nemesis::Random(random) => {
            interval(random)?;
            random_options(nemesis, random, cluster)?;
            kinds(random, cluster)
        }
        Nemesis::Recorded(faults) => {
            points::check(nemesis, cluster)?;
            let mut ids = BTreeSet::new();
            for (number, fault) in faults.iter().enumerate() {
                let wrong = |reason| {
                    let reason = format!("fault {} of those recorded: {reason}", number + 1);
                    Mistake::at(&["recorded", &number.to_string()], reason)
                };
                recorded(fault, cluster).map_err(wrong)?;
                let id = fault.id_at(number).0;
                if !ids.insert(id) {
                    return Err(wrong(format!("another one has the id {id}")));
                }
            }
            Ok(())
        }
        Nemesis::Script(script) => {
            points::check(nemesis, cluster).and_then(|()| script::steps(script, cluster))
        }
    }
}

/// Checks that this fault can be injected into the system in this world, and that its targets exist.
pub(super) fn fault_fits(fault: &Fault, cluster: Cluster<'_>) -> Result<(), String> {
    let Cluster { system, nodes, .. } = cluster;
    cluster.allows(fault.kind(), if names_clients(fault) { Reach::Clients } else { Reach::Nodes })?;
    names_exist(fault, cluster)?;
    programs::supports_at(fault.kind(), &fault.targets(), system, nodes)
}

/// Validates a recorded fault.
pub(crate) fn recorded(recorded: &RecordedFault, cluster: Cluster<'_>) -> Result<(), String> {
    const LONGEST: Duration = Duration::from_hours(24);
    let Cluster { system, nodes, world } = cluster;
    let disruption = &recorded.disruption;
    cluster
        .allows(disruption.kind(), if affects_clients(disruption) { Reach::Clients } else { Reach::Nodes })?;
    nodes_struck_exist(disruption, &cluster.ids())?;
    recorded.leader.iter().try_for_each(|leader| exists(*leader, &cluster.ids()))?;
    programs::supports_at(disruption.kind(), &[Target::Nodes(disruption.nodes().to_vec())], system, nodes)?;
    if recorded.until.is_some_and(|until| until < recorded.at) {
        return Err("it ends before it starts".to_owned());
    }
    let (durations, shares) = match disruption {
        Disruption::Links { rule, .. } => (
            [rule.delay, rule.jitter, rule.hold, rule.queue],
            [rule.loss, rule.duplicate, rule.reorder, rule.corrupt],
        ),
        Disruption::SlowDisk { at_least, at_most, .. } => {
            ([*at_least, *at_most, Duration::ZERO, Duration::ZERO], [0; 4])
        }
        Disruption::SlowNode { factor, .. } => {
            slowdown(*factor)?;
            ([Duration::ZERO; 4], [0; 4])
        }
        Disruption::Preempt { calls, .. } => {
            programs::can_hold(calls, world)?;
            ([Duration::ZERO; 4], [0; 4])
        }
        Disruption::Wipe { nodes: wiped } => {
            wipeable(wiped, cluster)?;
            ([Duration::ZERO; 4], [0; 4])
        }
        Disruption::Clock { skew, .. } => {
            skew.validate().map_err(|error| error.to_string())?;
            ([Duration::ZERO; 4], [0; 4])
        }
        Disruption::Kill { .. }
        | Disruption::PowerOff { .. }
        | Disruption::Pause { .. }
        | Disruption::Restart { .. }
        | Disruption::FullDisk { .. }
        | Disruption::Operational { .. }
        | Disruption::Membership { .. } => ([Duration::ZERO; 4], [0; 4]),
    };
    if durations.iter().chain([&recorded.at]).chain(&recorded.until).any(|duration| *duration > LONGEST) {
        return Err("it takes longer than a day".to_owned());
    }
    match shares.iter().find(|share| **share > 100) {
        Some(share) => Err(format!("{share} percent; it must be from 0 to 100")),
        None => Ok(()),
    }
}

/// Checks that the nodes of a recorded fault exist: its run may have had more nodes.
fn nodes_struck_exist(disruption: &Disruption, nodes: &[NodeId]) -> Result<(), String> {
    if let Disruption::Membership { steps } = disruption {
        never_empty(steps)?;
    }
    disruption.mentioned_nodes().into_iter().try_for_each(|node| exists(node, nodes))
}

/// Checks that this is a node of the cluster.
pub fn exists(node: NodeId, nodes: &[NodeId]) -> Result<(), String> {
    if node == NodeId::CLIENTS {
        Err("`clients` is no node".to_owned())
    } else if !nodes.contains(&node) {
        Err(format!("there is no {node}: the nodes are {} to {}", nodes[0], nodes[nodes.len() - 1]))
    } else {
        Ok(())
    }
}

fn slowdown(factor: u8) -> Result<(), String> {
    if (2..=100).contains(&factor) {
        Ok(())
    } else {
        Err(format!("a factor of {factor}; it must be from 2 to 100"))
    }
}

/// Checks that the system promises to survive a wipe of these nodes.
fn wipeable(wiped: &[NodeId], cluster: Cluster<'_>) -> Result<(), String> {
    let Cluster { system, nodes, world } = cluster;
    let mut roles = Roles::assign(&system.roles, &system.node_ids(nodes)).map_err(|error| error.0)?;
    if world.is_experiment || wiped.iter().all(|node| roles.record_loss(*node)) {
        return Ok(());
    }
    let names: Vec<String> = wiped.iter().map(NodeId::to_string).collect();
    Err(format!("{} does not promise to survive a wipe of {}", system.name, names.join(" ")))
}

/// Checks that each step of a membership change leaves at least one member.
fn never_empty(steps: &[Vec<NodeId>]) -> Result<(), String> {
    if steps.is_empty() || steps.iter().any(Vec::is_empty) {
        return Err("a membership needs at least one node".to_owned());
    }
    Ok(())
}

/// Checks that every node and role that a fault names exists, and that percentages are in their range.
fn names_exist(fault: &Fault, cluster: Cluster<'_>) -> Result<(), String> {
    let Cluster { system, nodes, world } = cluster;
    if names_clients(fault) && fault.kind().is_connection() {
        return Err(format!("{} targets nodes; name `clients` in the `from` of a `point`", fault.kind()));
    }
    if names_clients(fault) && !fault.kind().is_link() {
        return Err(format!(
            "`clients` is a target only for faults of the network, and not for {}",
            fault.kind()
        ));
    }
    let exists =
        |node: &NodeId| if *node == NodeId::CLIENTS { Ok(()) } else { exists(*node, &cluster.ids()) };
    let roles = Roles::assign(&system.roles, &system.node_ids(nodes)).map_err(|error| error.0)?;
    for target in fault.targets() {
        match &target {
            Target::Nodes(named) if named.is_empty() => return Err("a target is empty".to_owned()),
            Target::Nodes(named) => named.iter().try_for_each(exists)?,
            other => other.check_roles(&roles)?,
        }
    }
    let share = |percent: u8| {
        // A comparison may need a column without the fault.
        let least = u8::from(!world.is_experiment);
        if (least..=100).contains(&percent) {
            Ok(())
        } else {
            Err(format!("{percent} percent; it must be from {least} to 100"))
        }
    };
    match fault {
        Fault::Partition { shape: Shape::Sides(sides) } if sides[..] == [Target::All] => {
            Err("a partition cannot cut off `all`, since no node would be on the other side".to_owned())
        }
        Fault::Partition { shape: Shape::Links(links) } => links.iter().try_for_each(|link| {
            if link.from == link.to {
                return Err(format!("{} has no link to itself", link.from));
            }
            self::exists(link.from, &cluster.ids()).and(self::exists(link.to, &cluster.ids()))
        }),
        Fault::Membership { change: Reconfiguration::Members(steps) } => {
            never_empty(steps)?;
            steps.iter().flatten().try_for_each(|node| self::exists(*node, &cluster.ids()))
        }
        Fault::Bandwidth { bytes_per_second: 0, .. } => {
            Err("a bandwidth of 0; use isolate or partition to cut links".to_owned())
        }
        Fault::Wipe { target: Target::Nodes(wiped) } => wipeable(wiped, cluster),
        Fault::Preempt { calls, .. } => programs::can_hold(calls, world),
        Fault::SlowNode { factor, .. } => slowdown(*factor),
        Fault::Clock { skew, .. } => skew.validate().map_err(|error| error.to_string()),
        Fault::Loss { percent, .. }
        | Fault::Duplicate { percent, .. }
        | Fault::Reorder { percent, .. }
        | Fault::Corrupt { percent, .. } => share(*percent),
        _ => Ok(()),
    }
}

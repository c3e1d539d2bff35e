//! Builders of clusters, faults and schedules for tests.

use std::time::Duration;

use rashomon_core::{Cluster, Fault, FaultKind, NodeId, Point, Role, RoleInfo, Roles, Time};

use crate::tests::commands;
use crate::{FaultCommand, FaultScheduler, Seen};

pub(crate) fn millis(millis: u64) -> Time {
    Duration::from_millis(millis).into()
}

pub(crate) fn ids(nodes: &[u16]) -> Vec<NodeId> {
    nodes.iter().copied().map(NodeId).collect()
}

/// A role with exactly this many nodes.
pub(crate) fn role(name: &'static str, nodes: u16) -> RoleInfo {
    RoleInfo { at_least: nodes, at_most: nodes, ..RoleInfo::new(name, "") }
}

/// A cluster whose nodes all run, and have these roles in order. n2 leads it, unless it has only one node.
pub(crate) fn cluster_of(roles: &[RoleInfo]) -> Cluster<'static> {
    let nodes = &*NodeId::first(roles.iter().map(|role| role.at_least).sum()).leak();
    let operational_faults = || vec![FaultKind::Reset, FaultKind::Stop, FaultKind::RollingRestart];
    let roles: Vec<Role> = roles
        .iter()
        .map(|role| Role { operational_faults: operational_faults(), ..(*role).into() })
        .collect();
    let roles = Box::leak(Box::new(Roles::assign(&roles, nodes).unwrap()));
    Cluster { nodes, roles, running: nodes, leader: nodes.get(1).copied(), group_leaders: &[], source: None }
}

/// A cluster with the single role `peer`.
pub(crate) fn peers(nodes: u16) -> Cluster<'static> {
    cluster_of(&[role("peer", nodes)])
}

/// Two groups of three nodes, which n2 and n5 lead.
pub(crate) fn two_groups() -> Cluster<'static> {
    Cluster { group_leaders: &[NodeId(2), NodeId(5)], ..cluster_of(&[role("a", 3), role("b", 3)]) }
}

/// The fault that a text such as `kill leader` describes.
pub(crate) fn fault(text: &str) -> Fault {
    let (kind, target) = text.split_once(' ').unwrap();
    serde_json::from_value(serde_json::json!({"fault": kind, "target": target})).unwrap()
}

pub(crate) fn partition(shape: &str) -> Fault {
    Fault::Partition { shape: shape.parse().unwrap() }
}

/// The crash point of a file operation while a node serves.
pub(crate) fn point(operation: &str) -> Point {
    serde_json::from_value(serde_json::json!({"operation": operation})).unwrap()
}

/// A line of a schedule, such as `500 ms: kill n1`. A heal names the id of its fault.
pub(crate) fn line(at: Duration, command: &FaultCommand) -> String {
    let at = at.as_millis();
    match command {
        FaultCommand::Inject { disruption, .. } => format!("{at} ms: {disruption}"),
        FaultCommand::Skip { fault, .. } => format!("{at} ms: skip {}", fault.kind()),
        FaultCommand::Heal { id } => format!("{at} ms: heal {}", id.0),
    }
}

/// Runs a nemesis up to this second, and returns its commands as [lines](line).
pub(crate) fn schedule(scheduler: &mut FaultScheduler, until: u64) -> Vec<String> {
    let commands = commands(scheduler, Duration::from_secs(until));
    commands.iter().map(|(at, command)| line(at.since(Time::ZERO), command)).collect()
}

/// What a run with a time limit of 10 s has seen.
pub(crate) fn seen(is_complete: bool) -> Seen<'static> {
    Seen {
        time_limit: Duration::from_secs(10),
        is_complete,
        events: &|_| "; other events came".to_owned(),
        points: &|_| "; other points were reached".to_owned(),
    }
}

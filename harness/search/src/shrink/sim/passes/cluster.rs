//! Reduces the number of nodes and of clients.

use std::collections::BTreeMap;

use rashomon_core::{Disruption, Link, NodeId, SmallMap};
use rashomon_plan::schedule::{Schedule, ScheduledOp};
use rashomon_plan::{Nemesis, Plan, RecordedFault};

use super::super::search::Shrinker;
use super::faults::with_disruption;

/// Runs the remaining faults and all operations of the original run in a smaller cluster. All random
/// decisions differ there, so the run fails differently, if at all. This pass is therefore tried only once,
/// and with all operations.
pub(super) fn smaller(search: &Shrinker<'_>, whole: &Schedule, current: Schedule) -> Schedule {
    let nodes = current.plan.nodes;
    let system = &whole.plan.system;
    for left in [3, 4].into_iter().filter(|left| *left < nodes) {
        let ids = system.node_ids(left);
        let with_plan = |group: Vec<NodeId>| {
            let nemesis = Nemesis::Recorded(faults_within(current.faults(), &new_names(&group, &ids)));
            Some((whole.plan.changed(|plan| (plan.nodes, plan.nemesis) = (left, nemesis)).ok()?, group))
        };
        let plans: Vec<(Plan, Vec<NodeId>)> =
            subsets(&system.node_ids(nodes), left).into_iter().filter_map(with_plan).collect();
        let candidate = |number: usize| {
            let (plan, group) = &plans[number];
            let names = new_names(group, &ids);
            let home = |node: NodeId| names.get(&node).copied().unwrap_or(ids[usize::from(node.0 % left)]);
            let ops = whole.ops.iter().map(|op| ScheduledOp { node: home(op.node), ..op.clone() }).collect();
            Schedule { plan: plan.clone(), ops, ..whole.clone() }
        };
        if let Some(number) = search.first(plans.len(), &candidate) {
            return candidate(number);
        }
    }
    current
}

/// The first few subsets that have `left` of `all` nodes.
fn subsets(all: &[NodeId], left: u16) -> Vec<Vec<NodeId>> {
    const MAX: usize = 24;
    let mut chosen = vec![Vec::new()];
    for _ in 0..left {
        chosen = chosen
            .into_iter()
            .flat_map(|group: Vec<NodeId>| {
                let after = group.last().copied();
                let later = all.iter().filter(move |node| Some(**node) > after).copied();
                later.map(move |node| group.iter().copied().chain([node]).collect()).collect::<Vec<_>>()
            })
            .collect();
    }
    chosen.truncate(MAX);
    chosen
}

/// Gives these nodes the `ids` of a smaller cluster.
fn new_names(nodes: &[NodeId], ids: &[NodeId]) -> SmallMap<NodeId, NodeId> {
    let numbers = nodes.iter().copied().zip(ids.iter().copied());
    numbers.chain([(NodeId::CLIENTS, NodeId::CLIENTS)]).collect()
}

/// The faults of only the nodes that have new `names`.
fn faults_within(faults: &[RecordedFault], names: &SmallMap<NodeId, NodeId>) -> Vec<RecordedFault> {
    let renamed = |link: &Link| Some(Link { from: *names.get(&link.from)?, to: *names.get(&link.to)? });
    let faults = faults.iter().filter_map(|fault| {
        let disruption = match &fault.disruption {
            Disruption::Links { kind, links, rule } => {
                let links: Vec<Link> = links.iter().filter_map(renamed).collect();
                (!links.is_empty()).then_some(Disruption::Links { kind: *kind, links, rule: *rule })
            }
            Disruption::Membership { steps } => {
                let renamed = |step: &Vec<NodeId>| -> Vec<NodeId> {
                    step.iter().filter_map(|node| names.get(node)).copied().collect()
                };
                let steps: Vec<Vec<NodeId>> = steps.iter().map(renamed).collect();
                steps.iter().all(|step| !step.is_empty()).then_some(Disruption::Membership { steps })
            }
            on_nodes => {
                let nodes: Vec<NodeId> =
                    on_nodes.nodes().iter().filter_map(|node| names.get(node)).copied().collect();
                (!nodes.is_empty()).then(|| on_nodes.with_nodes(nodes))
            }
        }?;
        Some(with_disruption(fault, disruption))
    });
    faults.collect()
}

/// Merges clients, and numbers the rest from 0, as long as the run still fails.
pub(super) fn fewest_clients(search: &Shrinker<'_>, mut current: Schedule) -> Schedule {
    let clients = current.clients();
    for (place, (process, home)) in clients.iter().enumerate().rev() {
        let earlier = || clients[..place].iter();
        // Clients with the same preferred node come first.
        let same = earlier().filter(|(_, node)| node == home);
        let others = earlier().filter(|(_, node)| node != home);
        let hosts: Vec<(u64, NodeId)> = same.chain(others).copied().collect();
        let candidate = |number: usize| renamed(&current, &BTreeMap::from([(*process, hosts[number])]));
        if let Some(number) = search.first(hosts.len(), &candidate) {
            current = candidate(number);
        }
    }
    let numbers =
        current.clients().into_iter().zip(0..).map(|((process, home), number)| (process, (number, home)));
    let numbered = renamed(&current, &numbers.collect());
    if search.first(1, &|_| numbered.clone()).is_some() { numbered } else { current }
}

/// The schedule with other numbers and preferred nodes for some clients.
fn renamed(current: &Schedule, names: &BTreeMap<u64, (u64, NodeId)>) -> Schedule {
    let ops = current.ops.iter().map(|op| {
        let (process, node) = names.get(&op.process).copied().unwrap_or((op.process, op.node));
        ScheduledOp { process, node, ..op.clone() }
    });
    Schedule { ops: ops.collect(), ..current.clone() }
}

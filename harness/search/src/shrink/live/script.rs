//! Turns recorded faults into a script that has the same effect under a different leader.

use std::time::Duration;

use rashomon_core::{
    Cluster, Disruption, Fault, Link, MessageName, NodeId, Reconfiguration, Roles, Seed, Shape, SmallSet,
    Target,
};
use rashomon_plan::{Nemesis, Plan, PlanError, Script, ScriptStep};

use super::candidate::{Candidate, TimedFault};

/// The nodes of a plan and their roles.
pub(super) struct Layout {
    nodes: Vec<NodeId>,
    roles: Roles,
}

impl Layout {
    pub(super) fn of(plan: &Plan) -> Layout {
        Layout { nodes: plan.node_ids(), roles: plan.roles() }
    }

    pub(super) fn resolve(&self, fault: &Fault, leader: Option<NodeId>, seed: Seed) -> Option<Disruption> {
        let Layout { nodes, roles } = self;
        fault.resolve(
            &Cluster { nodes, roles, running: nodes, leader, group_leaders: &[], source: None },
            &mut seed.rng(),
        )
    }

    /// A fault that causes `disruption` without a random choice.
    pub(super) fn pinned(&self, fault: Fault, disruption: &Disruption) -> Fault {
        let is_exact = |fault: &Fault| self.resolve(fault, None, Seed(0)).as_ref() == Some(disruption);
        let nodes_where = |holds: &dyn Fn(NodeId) -> bool| -> Vec<NodeId> {
            self.nodes.iter().copied().filter(|node| holds(*node)).collect()
        };
        let nodes = match (&fault, disruption) {
            _ if is_fixed(&fault) => return fault,
            (_, Disruption::Membership { steps }) => {
                return Fault::Membership { change: Reconfiguration::Members(steps.clone()) };
            }
            (Fault::Partition { .. }, Disruption::Links { links, .. }) => {
                let reached = |from| nodes_where(&|to| !links.contains(&Link { from, to }));
                // A node that reaches all others is in every group.
                let groups: SmallSet<_> =
                    self.nodes.iter().copied().map(reached).filter(|group| *group != self.nodes).collect();
                let groups = Fault::Partition { shape: Shape::of_groups(groups) };
                return if is_exact(&groups) {
                    groups
                } else {
                    Fault::Partition { shape: Shape::Links(links.clone()) }
                };
            }
            (Fault::Isolate { .. }, Disruption::Links { links, .. }) => nodes_where(&|node| {
                links.iter().any(|link| link.is_of_clients() && [link.from, link.to].contains(&node))
            }),
            (_, Disruption::Links { links, .. }) => nodes_where(&|from| {
                self.nodes.iter().all(|&to| to == from || links.contains(&Link { from, to }))
            }),
            _ => disruption.nodes().to_vec(),
        };
        let on_all = fault.clone().at(Target::All);
        if is_exact(&on_all) { on_all } else { fault.at(Target::Nodes(nodes)) }
    }

    /// One step per fault. Each step looks up the leader again, unless it reuses the nodes of an earlier
    /// step.
    fn steps(&self, faults: &[TimedFault]) -> Vec<ScriptStep> {
        let mut steps = Vec::new();
        let mut targeted = SmallSet::new();
        // The leader that the latest `leader-as` has named, and when the fault of that step ends.
        let mut named_leader = None;
        let mut named_until = Duration::ZERO;
        for TimedFault { at, until, fault, leader, message, .. } in faults {
            let targets = targets(fault);
            let is_follow_up = *leader == named_leader && *at < named_until
                || !targets.is_empty()
                    && targets.iter().all(|node| targeted.contains(node) && Some(*node) != *leader);
            targeted.extend(targets);
            let leader_as = if names_nodes(fault) && !is_follow_up { *leader } else { None };
            let mut fault = fault.clone();
            if leader_as.is_some() {
                named_leader = leader_as;
                named_until = *until;
                let symbolic = match fault {
                    Fault::Partition { .. } => Fault::Partition { shape: Shape::Leader },
                    _ => fault.clone().at(Target::Leader),
                };
                if self.resolve(&symbolic, leader_as, Seed(0)) == self.resolve(&fault, None, Seed(0)) {
                    fault = symbolic;
                }
            }
            let lasts = Some(until.saturating_sub(*at));
            steps.push(ScriptStep {
                at: Some(*at),
                leader_as,
                fault: Some(fault),
                lasts,
                point: message.map(MessageName::point),
                ..ScriptStep::default()
            });
        }
        for step in steps.iter_mut().rev().take_while(|step| !step.fault.iter().any(names_nodes)) {
            step.leader_as = None;
        }
        steps
    }
}

/// `base` with the faults, the time limit, the clients and the mix of a candidate.
pub(super) fn plan(base: &Plan, candidate: &Candidate) -> Result<Plan, PlanError> {
    let steps = super::points::add(Layout::of(base).steps(&candidate.faults), &candidate.faults);
    let nemesis = Nemesis::Script(Script { steps });
    let base = candidate.mix.map_or_else(|| base.clone(), |mix| base.with_mix(mix));
    base.changed(|plan| {
        (plan.nemesis, plan.time_limit, plan.concurrency) = (nemesis, candidate.end, candidate.clients);
    })
}

/// The same fault on the leader alone, if it names more nodes than that.
pub(super) fn on_leader_only(base: &Plan, timed: &TimedFault) -> Option<Fault> {
    let leader = timed.leader?;
    let fault = if let Fault::Partition { .. } = timed.fault {
        let layout = Layout::of(base);
        let alone = Fault::Partition { shape: Shape::Leader };
        let disruption = layout.resolve(&alone, timed.leader, Seed(0))?;
        layout.pinned(alone, &disruption)
    } else if targets(&timed.fault).contains(&leader) {
        timed.fault.clone().at(Target::Nodes(vec![leader]))
    } else {
        return None;
    };
    (fault != timed.fault).then_some(fault)
}

/// The nodes that a fault names as its target, or the smallest side of a partition.
fn targets(fault: &Fault) -> Vec<NodeId> {
    let ids = |target| if let Target::Nodes(nodes) = target { Some(nodes) } else { None };
    fault.targets().into_iter().filter_map(ids).min_by_key(Vec::len).unwrap_or_default()
}

/// Whether a fault hits the same nodes in every run.
fn is_fixed(fault: &Fault) -> bool {
    let is_fixed = |target: &Target| {
        matches!(target, Target::All | Target::Clients | Target::Role(_) | Target::Nodes(_))
    };
    !fault.targets().is_empty() && fault.targets().iter().all(is_fixed)
}

fn names_nodes(fault: &Fault) -> bool {
    !targets(fault).is_empty()
        || matches!(fault, Fault::Partition { shape: Shape::Links(_) } | Fault::Membership { .. })
}

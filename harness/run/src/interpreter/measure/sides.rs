//! The availability of each side of a partition.
//!
//! A partition cuts only links between nodes. A client that tried one node after the other would cross it,
//! and every system with a working majority would look fully available. So a client stays on the side of the
//! node that it asks first.

use std::collections::BTreeSet;

use rashomon_core::figure::{Better, Figure, Figures, Statistic, Unit};
use rashomon_core::{Disruption, FaultId, FaultKind, Link, NodeId, SmallMap, SmallSet, Time};
use rashomon_plan::Plan;
use rashomon_results::measurement::Request;

/// Each figure, whether it is about the majority, and whether it is about writes.
const SERVED: [(Figure, bool, bool); 4] = [
    (served("majority: reads served"), true, false),
    (served("majority: writes served"), true, true),
    (served("minority: reads served"), false, false),
    (served("minority: writes served"), false, true),
];

const fn served(name: &'static str) -> Figure {
    Figure::new(name, Unit::Percent, Statistic::Mean).better(Better::Higher)
}

#[derive(Default)]
pub(crate) struct Sides {
    is_measured: bool,
    nodes: Vec<NodeId>,
    /// The links that each active partition cuts.
    cuts: SmallMap<FaultId, SmallSet<Link>>,
    /// When the healing of each partition began, in order.
    healings: Vec<Time>,
    /// The number of each request that was sent in a partition, and whether it went to the majority.
    requests: Vec<(usize, bool)>,
    /// The node that each request went to first.
    firsts: Vec<NodeId>,
    /// The numbers of the requests that were open in a minority at any time.
    in_minority: BTreeSet<usize>,
}

impl Sides {
    pub(super) fn new(plan: &Plan) -> Sides {
        let is_measured = plan.measure.is_some_and(|measure| measure.sides == Some(true));
        Sides { is_measured, nodes: plan.node_ids(), ..Sides::default() }
    }

    /// Records the start of a fault. `open` has the numbers of the requests that are under way.
    pub(super) fn injected(
        &mut self,
        id: FaultId,
        disruption: &Disruption,
        open: impl Iterator<Item = usize>,
    ) {
        if self.is_measured
            && let Disruption::Links { kind: FaultKind::Partition, links, .. } = disruption
        {
            self.cuts.insert(id, links.iter().copied().collect());
            let cut_off: Vec<usize> =
                open.filter(|number| !self.is_in_majority(self.firsts[*number])).collect();
            self.in_minority.extend(cut_off);
        }
    }

    /// Records the end of a fault, whose healing began at the time `begun`.
    pub(super) fn healed(&mut self, id: FaultId, begun: Time, requests: &[Request]) {
        if self.cuts.remove(&id).is_some() {
            self.healings.push(begun);
            // The links may already have been clear for the requests that were sent since.
            while self.requests.pop_if(|(number, _)| requests[*number].sent >= begun).is_some() {}
        }
    }

    /// Whether two nodes are on different sides now.
    pub(crate) fn separate(&self, from: NodeId, to: NodeId) -> bool {
        self.cuts
            .values()
            .any(|cut| cut.contains(&Link { from, to }) || cut.contains(&Link { from: to, to: from }))
    }

    fn is_in_majority(&self, node: NodeId) -> bool {
        let reached = self.nodes.iter().filter(|other| !self.separate(node, **other)).count();
        2 * reached > self.nodes.len()
    }

    pub(super) fn sent(&mut self, number: usize, first: NodeId) {
        self.firsts.push(first);
        if !self.cuts.is_empty() {
            let is_majority = self.is_in_majority(first);
            self.requests.push((number, is_majority));
            self.in_minority.extend((!is_majority).then_some(number));
        }
    }

    /// The requests that do not count for outages: those of a minority, if a majority got requests of their
    /// kind. One of them nearly always waits, so every pause of the other clients would look like an outage.
    pub(super) fn cut_off(&self, requests: &[Request]) -> BTreeSet<usize> {
        let of_majority = self.requests.iter().filter(|(_, is_majority)| *is_majority);
        let kinds: BTreeSet<bool> = of_majority.map(|(number, _)| requests[*number].is_write).collect();
        self.in_minority
            .iter()
            .copied()
            .filter(|number| kinds.contains(&requests[*number].is_write))
            .collect()
    }

    /// Samples the requests that began and ended within a partition.
    pub(super) fn figures(&self, requests: &[Request]) -> Figures {
        let mut figures = Figures::default();
        for (figure, is_majority, is_write) in &SERVED {
            let of_side = self.requests.iter().filter(|(_, side)| side == is_majority);
            for request in of_side.map(|(number, _)| &requests[*number]) {
                let healing = self.healings.get(self.healings.partition_point(|at| *at <= request.sent));
                if request.is_write == *is_write
                    && let Some(ended) = request.ended.filter(|ended| healing.is_none_or(|at| ended < at))
                {
                    figures.add_share(figure, ended, request.is_ok || request.is_mismatch);
                }
            }
        }
        figures
    }
}

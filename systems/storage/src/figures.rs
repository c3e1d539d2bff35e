//! The figures by which storage systems are compared: the placement of keys, and the repair of replicas.

use std::collections::BTreeMap;
use std::fmt::Display;

use rashomon_core::figure::{Better, Figure, Period, Statistic, Unit};
use rashomon_core::{Lanes, NodeId, SmallMap, Time};
use rashomon_kit::remember;

/// The part of the keys that get another owner when a node joins.
pub(crate) const KEYS_MOVED: Figure = Figure::new("keys moved by a join", Unit::Percent, Statistic::Mean)
    .over(Period::WholeRun)
    .better(Better::Neither);
/// After a join, the keys of the busiest owner divided by the mean of all owners.
pub(crate) const PEAK_LOAD: Figure =
    Figure::new("peak to mean load", Unit::Number, Statistic::Mean).over(Period::WholeRun);
/// The time from the death of a node until all its data has enough current replicas on running nodes.
const SHORT: Figure =
    Figure::new("short of replicas", Unit::Milliseconds, Statistic::Max).over(Period::SinceFault);
/// The chunks or blocks whose latest version was only on disks that a fault has wiped.
pub(crate) const LOST: Figure =
    Figure::new("lost blocks", Unit::Number, Statistic::Sum).over(Period::SinceFault);

/// Times the repair of the parts of a store, such as chunks, whose replicas have versions.
pub(crate) struct Repairs<Part, Version> {
    copies: usize,
    replicas: BTreeMap<Part, SmallMap<NodeId, Version>>,
    down: SmallMap<NodeId, Time>,
}

impl<Part: Copy + Ord + Display, Version: Ord> Repairs<Part, Version> {
    /// Each part should have `copies` replicas.
    pub(crate) fn new(copies: usize) -> Self {
        Repairs { copies, replicas: BTreeMap::new(), down: SmallMap::new() }
    }

    /// Notices the nodes that have died, returned or lost their disks. Call it for every probe. After a wipe,
    /// returns the number of parts whose latest version is gone.
    pub(crate) fn follow_nodes(&mut self, lanes: &mut Lanes) -> Option<usize> {
        self.follow_deaths(lanes);
        let wiped = lanes.take_wiped();
        if wiped.is_empty() {
            return None;
        }
        let mut lost = 0;
        for replicas in self.replicas.values_mut() {
            let gone = replicas
                .take_if(|node, _| wiped.contains(node))
                .into_iter()
                .map(|(_, version)| version)
                .max();
            lost += usize::from(gone.as_ref() > replicas.values().max());
        }
        Some(lost)
    }

    fn follow_deaths(&mut self, lanes: &mut Lanes) {
        if self.down == *lanes.down() {
            return;
        }
        self.down.clone_from(lanes.down());
        for (part, replicas) in &self.replicas {
            if self.are_enough(replicas) {
                lanes.time(&SHORT, part, false);
            } else if let Some(died) = replicas.keys().filter_map(|node| self.down.get(node)).max() {
                lanes.time_since(&SHORT, part, *died);
            }
        }
    }

    /// Records that a node has a complete replica in this version.
    pub(crate) fn store(&mut self, part: Part, node: NodeId, version: Version, lanes: &mut Lanes) {
        remember(&mut self.replicas, part, SmallMap::new).insert(node, version);
        if self.are_enough(&self.replicas[&part]) {
            lanes.time(&SHORT, part, false);
        }
    }

    fn are_enough(&self, replicas: &SmallMap<NodeId, Version>) -> bool {
        let latest = replicas.values().max();
        let running = replicas.iter().filter(|(node, _)| !self.down.contains_key(node));
        running.filter(|(_, version)| Some(*version) == latest).count() >= self.copies
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::StateView;

    use super::*;

    #[test]
    fn a_repair_lasts_from_the_death_until_enough_running_nodes_have_the_latest_version() {
        let at = |millis: u64| Time(millis * 1_000_000);
        let mut repairs = Repairs::new(2);
        let mut view = StateView::of_figures(move |node, &(part, version): &(char, u8), lanes| {
            if let Some(lost) = repairs.follow_nodes(lanes) {
                lanes.sample(&LOST, lost as f64);
            }
            repairs.store(part, node, version, lanes);
        });
        view.measure();
        for (node, part) in [(1, 'a'), (2, 'a'), (2, 'b'), (3, 'b'), (1, 'c'), (3, 'c')] {
            view.observe(at(0), NodeId(node), &(part, 1));
        }
        view.set_down(at(10), NodeId(1), true);
        for (millis, node, version) in [(20, 2, 2), (30, 3, 1), (40, 3, 2)] {
            view.observe(at(millis), NodeId(node), &('a', version));
        }
        view.set_wiped(NodeId(2));
        view.set_wiped(NodeId(3));
        view.observe(at(50), NodeId(4), &('d', 1));
        let figures = view.take_figures(at(100));
        // Part b has lost nothing by the death, and part c is never repaired.
        assert_eq!(figures.values("short of replicas"), [30.0, 90.0]);
        assert_eq!(figures.values("lost blocks"), [2.0], "only part c is on another disk");
    }
}

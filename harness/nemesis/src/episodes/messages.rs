//! The faults of an episode that lose or hold back some kinds of message.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::{Fault, FaultKind, MessageName, Point, Rng, Target};

use super::View;
use crate::bag::Bag;
use crate::choices::Choices;
use crate::step::Step;

/// Maximum number of kinds of message that have a fault of their own at once.
const MAX_SELECTED: usize = 3;
/// The kinds of fault that make messages late, while others pass them.
const LATE: [FaultKind; 2] = [FaultKind::Reorder, FaultKind::Duplicate];

pub(super) struct MessageFaults {
    /// The plan's kinds of fault that change messages.
    kinds: Vec<FaultKind>,
    /// The same kinds, for the phases of a swarm.
    phases: Bag<FaultKind>,
    names: Vec<MessageName>,
    unit: Duration,
}

impl MessageFaults {
    pub(super) fn new(kinds: &[FaultKind], view: &View) -> MessageFaults {
        let kinds: Vec<FaultKind> = kinds.iter().copied().filter(|kind| kind.changes_messages()).collect();
        let messages = view.messages.iter().filter_map(Point::message);
        let mut names: Vec<MessageName> = messages.filter_map(|point| point.name.parse().ok()).collect();
        names.sort_unstable();
        names.dedup();
        MessageFaults { phases: Bag::new(kinds.clone()), kinds, names, unit: view.unit }
    }

    pub(super) fn can_be_late(&self) -> bool {
        self.kinds.iter().any(|kind| *kind == FaultKind::Delay || LATE.contains(kind))
    }

    pub(super) fn can_swarm(&self) -> bool {
        !self.kinds.is_empty()
    }

    /// The faults that make some messages several units late, for a whole episode.
    pub(super) fn late(&self, rng: &mut Rng) -> Vec<Step> {
        let kinds: Vec<FaultKind> = LATE.into_iter().filter(|kind| self.kinds.contains(kind)).collect();
        let names: Vec<MessageName> = self.names.sample(rng, MAX_SELECTED).copied().collect();
        let late = |name| {
            let (target, percent) = (Target::All, rng.random_range(10..=30));
            let up_to = self.unit * rng.random_range(2..=5);
            let fault = match kinds.choose(rng)? {
                FaultKind::Duplicate => Fault::Duplicate { target, percent, up_to },
                _ => Fault::Reorder { target, percent, up_to },
            };
            Some(Step::Select(name, fault))
        };
        names.into_iter().filter_map(late).collect()
    }

    /// One phase of a swarm. It has a single kind of fault, since clients that wait for lost messages would
    /// send none that a delay could affect.
    pub(super) fn swarm(&mut self, choices: &mut Choices, rng: &mut Rng) -> Vec<Step> {
        let Some(kind) = self.phases.draw(rng) else { return Vec::new() };
        let mut steps = vec![Step::HealAll];
        let count = rng.random_range(1..=MAX_SELECTED);
        for name in self.names.sample(rng, count).copied().collect::<Vec<_>>() {
            steps.extend(self.selective(kind, rng).map(|fault| Step::Select(name, fault)));
        }
        if steps.len() == 1 || rng.random_bool(0.5) {
            steps.push(Step::Background(choices.fault(kind, rng)));
        }
        steps.push(Step::Units(rng.random_range(300..=800)));
        steps
    }

    /// A fault for one kind of message, on all links or on those of one node. `None` if this kind of fault
    /// always affects all messages.
    fn selective(&self, kind: FaultKind, rng: &mut Rng) -> Option<Fault> {
        let target = if rng.random_ratio(2, 3) { Target::All } else { Target::One };
        let time = self.unit * *[10, 30, 100, 200].choose(rng)? / 100;
        let percent = *[30, 60, 100].choose(rng)?;
        match kind {
            FaultKind::Loss => Some(Fault::Loss { target, percent }),
            FaultKind::Delay => Some(Fault::Delay { target, by: time }),
            FaultKind::Reorder => Some(Fault::Reorder { target, percent, up_to: time }),
            FaultKind::Duplicate => Some(Fault::Duplicate { target, percent, up_to: time }),
            _ => None,
        }
    }
}

//! Reduces the targets and durations of faults.

use std::time::Duration;

use rashomon_core::{Disruption, Link, NodeId, SmallSet};
use rashomon_plan::RecordedFault;
use rashomon_plan::schedule::Schedule;

use super::super::search::Shrinker;
use crate::shrink::minimize::minimize;

/// Reduces each fault to the nodes or links that it needs, and replaces a power failure or a wipe by a kill
/// where that suffices.
pub(super) fn narrower(search: &Shrinker<'_>, mut current: Schedule) -> Schedule {
    for place in 0..current.faults().len() {
        let fault = current.faults()[place].clone();
        if let Disruption::PowerOff { nodes } | Disruption::Wipe { nodes } = &fault.disruption {
            let kill = with_disruption(&fault, Disruption::Kill { nodes: nodes.clone() });
            let simpler = replaced(&current, place, kill);
            if search.first(1, &|_| simpler.clone()).is_some() {
                current = simpler;
            }
        }
        let fault = current.faults()[place].clone();
        let disruption = match &fault.disruption {
            Disruption::Links { kind, links, rule } => {
                let on = |pairs: &[(NodeId, NodeId)]| {
                    let links = links.iter().filter(|link| pairs.contains(&pair(**link))).copied().collect();
                    Disruption::Links { kind: *kind, links, rule: *rule }
                };
                let pairs: SmallSet<(NodeId, NodeId)> = links.iter().copied().map(pair).collect();
                on(&fewest(search, &current, place, pairs.into_iter().collect(), &on))
            }
            Disruption::Membership { steps } => {
                let on = |steps: &[Vec<NodeId>]| Disruption::Membership { steps: steps.to_vec() };
                on(&fewest(search, &current, place, steps.clone(), &on))
            }
            on_nodes => {
                let on = |nodes: &[NodeId]| on_nodes.with_nodes(nodes.to_vec());
                on(&fewest(search, &current, place, on_nodes.nodes().to_vec(), &on))
            }
        };
        if disruption != fault.disruption {
            current = replaced(&current, place, with_disruption(&fault, disruption));
        }
    }
    current
}

/// Reduces `all` targets of the fault at index `place` to those that the failure needs, but keeps at least
/// one.
fn fewest<T: Clone + Sync>(
    search: &Shrinker<'_>,
    current: &Schedule,
    place: usize,
    all: Vec<T>,
    on: &(dyn Fn(&[T]) -> Disruption + Sync),
) -> Vec<T> {
    let fault = &current.faults()[place];
    let kept = all.clone();
    let left = minimize(all, &|count, things| {
        // Never try an empty list of targets: an earlier pass has already tried to remove the whole fault.
        let some = |number: usize| {
            let things = things(number);
            if things.is_empty() { kept.clone() } else { things }
        };
        let candidate = |number| replaced(current, place, with_disruption(fault, on(&some(number))));
        let found = search.first(count, &candidate)?;
        (!things(found).is_empty()).then_some(found)
    });
    if left.is_empty() { kept } else { left }
}

/// Shortens each fault as far as possible, by halves.
pub(super) fn shorter(search: &Shrinker<'_>, mut current: Schedule) -> Schedule {
    const TRIES: u32 = 6;
    for place in 0..current.faults().len() {
        let fault = current.faults()[place].clone();
        let Some(until) = fault.until else { continue };
        let lasts = until.saturating_sub(fault.at);
        if lasts < Duration::from_millis(2) {
            continue;
        }
        // The shortest duration first, three quarters last.
        let lengths: Vec<Duration> =
            (1..=TRIES).rev().map(|power| lasts / 2_u32.pow(power)).chain([lasts * 3 / 4]).collect();
        let candidate = |number: usize| {
            let until = Some(fault.at + lengths[number]);
            replaced(&current, place, RecordedFault { until, ..fault.clone() })
        };
        if let Some(number) = search.first(lengths.len(), &candidate) {
            current = candidate(number);
        }
    }
    current
}

fn pair(link: Link) -> (NodeId, NodeId) {
    (link.from.min(link.to), link.from.max(link.to))
}

/// The schedule with another fault at this index.
fn replaced(current: &Schedule, place: usize, fault: RecordedFault) -> Schedule {
    let mut faults = current.faults().to_vec();
    faults[place] = fault;
    current.with_faults(faults)
}

/// The fault with another disruption, and a description that matches.
pub(super) fn with_disruption(fault: &RecordedFault, disruption: Disruption) -> RecordedFault {
    let asked = disruption.to_fault().unwrap_or_else(|| fault.fault.clone());
    RecordedFault { fault: asked, disruption, ..fault.clone() }
}

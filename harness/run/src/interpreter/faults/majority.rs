//! When a majority of the nodes could talk, and how long clients had no service in those times.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::{Disruption, Link, NodeId, Stalls, Time};

/// The times in which faults have left no majority.
#[derive(Debug, Default)]
pub(crate) struct Majority {
    /// In order. The last one ends at [`Time::MAX`] while it lasts.
    lost: Vec<Range<Time>>,
}

impl Majority {
    /// Records the faults that are active from `now` on.
    pub(super) fn observe(&mut self, now: Time, nodes: &[NodeId], faults: &[&Disruption]) {
        match (self.lost.last_mut().filter(|span| span.end == Time::MAX), can_talk(nodes, faults)) {
            (Some(span), true) => span.end = now,
            (None, false) => self.lost.push(now..Time::MAX),
            (Some(_), false) | (None, true) => {}
        }
    }

    /// The longest part of an outage after `start` in which a majority could talk, without the stalls of the
    /// machine.
    pub(crate) fn longest_outage(&self, outages: &[Range<Time>], start: Time, stalls: &Stalls) -> Duration {
        let mut longest = Duration::ZERO;
        for outage in outages {
            let mut from = outage.start.max(start);
            let later = &self.lost[self.lost.partition_point(|span| span.end <= from)..];
            let within = later.iter().take_while(|span| span.start < outage.end).cloned();
            for span in within.chain([outage.end..Time::MAX]) {
                longest = longest.max(stalls.active(from..span.start.max(from)));
                from = span.end;
            }
        }
        longest
    }
}

/// Whether some node can reach the clients and a majority, with no fault on these nodes or their links.
fn can_talk(nodes: &[NodeId], faults: &[&Disruption]) -> bool {
    let is_clear = |one: NodeId, other: NodeId| {
        faults.iter().all(|fault| match fault {
            Disruption::Links { links, .. } => {
                !links.contains(&Link { from: one, to: other })
                    && !links.contains(&Link { from: other, to: one })
            }
            _ => !fault.nodes().contains(&one) && !fault.nodes().contains(&other),
        })
    };
    nodes.iter().any(|&centre| {
        let reached = nodes.iter().filter(|other| is_clear(centre, **other)).count();
        is_clear(centre, NodeId::CLIENTS) && reached * 2 > nodes.len()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_parts_of_an_outage_with_a_majority_count() {
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let nodes = NodeId::first(3);
        let [first, second] = [1, 2].map(|node| Disruption::Pause { nodes: vec![NodeId(node)] });
        let mut majority = Majority::default();
        for (seconds, faults) in
            [(1, &[&first][..]), (4, &[&first, &second]), (20, &[&second]), (30, &[&first, &second])]
        {
            majority.observe(at(seconds), &nodes, faults);
        }
        let longest = |from, to, start| {
            majority.longest_outage(&[at(from)..at(to)], at(start), &Stalls::NONE).as_secs()
        };
        assert_eq!([longest(1, 21, 0), longest(1, 21, 2), longest(1, 25, 0)], [3, 2, 5]);
        assert_eq!([longest(5, 19, 0), longest(28, 60, 0), longest(1, 2, 3)], [0, 2, 0]);
    }
}

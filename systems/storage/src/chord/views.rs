//! The views that the HTML report shows of the ring.

use rashomon_core::figure::{Figure, Statistic, Unit};
use rashomon_core::{LaneState, NodeId, OrderBy, SmallMap, SmallSet, StateView};
use rashomon_kit::{RING_PARTS, names};

use super::protocol::Probe;
use super::ring::Position;

/// The requests to other nodes that a lookup for a client needs.
const HOPS: Figure = Figure::new("hops per lookup", Unit::Number, Statistic::Mean);

/// Measures the length of lookups.
pub(super) fn figures() -> StateView<Probe> {
    StateView::of_figures(|_, probe, lanes| {
        if let Probe::Lookup { hops } = *probe {
            lanes.sample(&HOPS, hops.into());
        }
    })
}

/// The pointers of each member, and the ring that they make.
pub(super) fn ring() -> StateView<Probe> {
    let mut members: SmallMap<NodeId, Vec<NodeId>> = SmallMap::new();
    StateView::new(
        "Ring",
        "The successors of each member, and its predecessor. The circle shows the owners of all positions, as the members before \
         them know it. If these disagree, a part has several owners.",
        move |node, probe, lanes| {
            match probe {
                Probe::Pointers { predecessor, successors } => {
                    members.insert(node, successors.clone());
                    let after =
                        predecessor.map_or("no predecessor".to_owned(), |node| format!("after {node}"));
                    let before =
                        if successors.is_empty() { "no successor".to_owned() } else { names(successors) };
                    lanes.set(node.to_string(), format!("{before}, {after}"));
                }
                Probe::Outside => {
                    members.remove(&node);
                    lanes.set(node.to_string(), "outside");
                }
                _ => return,
            }
            let mut order: Vec<&NodeId> = members.keys().collect();
            order.order_by_key(|node| Position::of(**node));
            let text =
                if order.is_empty() { "no members".to_owned() } else { format!("ring: {}", names(order)) };
            let parts = (0..RING_PARTS).map(|part| owners(&members, middle_of(part)));
            lanes.set("ring", LaneState::ring(text, parts));
        },
    )
}

/// The position in the middle of a part of the circle.
fn middle_of(part: u32) -> Position {
    Position(((u64::from(part) * 2 + 1) * (1 << 31) / u64::from(RING_PARTS)) as u32)
}

/// The owners of a position. Each member that has the position between itself and its successor names one.
fn owners(members: &SmallMap<NodeId, Vec<NodeId>>, position: Position) -> SmallSet<NodeId> {
    let owner = |(node, successors): (&NodeId, &Vec<NodeId>)| {
        let successor = *successors.first().unwrap_or(node);
        position.is_between(Position::of(*node), Position::of(successor)).then_some(successor)
    };
    members.iter().filter_map(owner).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chord::Pointers;

    /// How many parts of the circle have no owner, one, or several, if these nodes have these successors.
    fn parts(successors: &[(NodeId, NodeId)]) -> [usize; 3] {
        let members = successors.iter().map(|(node, successor)| (*node, vec![*successor])).collect();
        let mut parts = [0; 3];
        for part in 0..RING_PARTS {
            parts[owners(&members, middle_of(part)).len().min(2)] += 1;
        }
        parts
    }

    #[test]
    fn a_part_has_several_owners_if_members_disagree() {
        let all = NodeId::first(4);
        let mut order = vec![NodeId(1)];
        order.extend(Pointers::ideal(NodeId(1), &all, 4).successors);
        let [a, b, c, d] = order[..] else { panic!("four nodes") };
        let whole = RING_PARTS as usize;
        assert_eq!(parts(&[(a, b), (b, c), (c, d), (d, a)]), [0, whole, 0]);
        assert_eq!(parts(&[(a, a)]), [0, whole, 0], "it is alone");
        let [none, one, several] = parts(&[(a, c), (b, c), (c, d), (d, a)]);
        assert_eq!((none, one, several), (0, whole, 0), "b is beside the ring, and all name the same owners");
        let [none, _, several] = parts(&[(a, c), (c, a), (b, d), (d, b)]);
        assert!(none == 0 && several > whole / 2, "two rings: {several} parts have several owners");
    }
}

//! The identifier circle: positions of nodes and keys, and the pointers that connect the nodes to a ring.

use rashomon_core::NodeId;
use rashomon_kit::kv::Hasher;
use rashomon_kit::{debug_as_display, display_inner};
use serde::{Deserialize, Serialize};

/// A position on the circle: an identifier of 32 bits. After the last one follows the first.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position(pub u32);

display_inner!(Position);
debug_as_display!(Position);

impl Position {
    /// The position of a node: the hash of its name.
    pub fn of(node: NodeId) -> Position {
        Position((Hasher::new("chord node").number(node.0.into()).finish().0 >> 32) as u32)
    }

    /// The position of a key. A number is hashed like that of a node, so some keys lie exactly at their
    /// owners.
    pub fn of_key(key: &str) -> Position {
        if let Ok(number) = key.parse() {
            return Position::of(NodeId(number));
        }
        Position((Hasher::new("chord key").text(key).finish().0 >> 32) as u32)
    }

    /// How far the other position is, clockwise.
    pub fn distance_to(self, other: Position) -> u32 {
        other.0.wrapping_sub(self.0)
    }

    /// Whether it lies between two positions, clockwise and without these. Between a position and itself lies
    /// the rest of the circle (Zave, `between`).
    pub fn is_between(self, from: Position, to: Position) -> bool {
        let distance = from.distance_to(self);
        distance != 0 && (from == to || distance < from.distance_to(to))
    }
}

/// Whether a node lies between two others.
pub(super) fn is_between(from: NodeId, node: NodeId, to: NodeId) -> bool {
    Position::of(node).is_between(Position::of(from), Position::of(to))
}

/// How a member is connected to the ring.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pointers {
    /// The member before it, as far as it knows.
    pub predecessor: Option<NodeId>,
    /// The members after it, the next one first. Empty if it knows no other member.
    pub successors: Vec<NodeId>,
}

impl Pointers {
    /// The pointers of `me` in a ring of these members, with `most` successors.
    pub fn ideal(me: NodeId, members: &[NodeId], most: usize) -> Pointers {
        let distance = |node: &NodeId| Position::of(me).distance_to(Position::of(*node));
        let mut others: Vec<NodeId> = members.iter().copied().filter(|node| *node != me).collect();
        others.sort_by_key(distance);
        let predecessor = others.last().copied();
        others.truncate(most);
        Pointers { predecessor, successors: others }
    }

    /// Makes `successor` the next member after `me`, and its successors those after it.
    ///
    /// The new list is in the order of the circle and ends before `me`, whatever the other node believes. If
    /// the successor's list is too short, because it has just lost members, entries of the old list fill the
    /// rest.
    pub fn follow(&mut self, me: NodeId, successor: NodeId, its_successors: &[NodeId], most: usize) {
        let mut list = vec![successor];
        let (mut end, mut is_whole_ring) = (successor, false);
        for node in its_successors {
            is_whole_ring = !is_between(end, *node, me);
            if is_whole_ring {
                break;
            }
            list.push(*node);
            end = *node;
        }
        if !is_whole_ring {
            for node in &self.successors {
                if is_between(end, *node, me) {
                    list.push(*node);
                    end = *node;
                }
            }
        }
        list.truncate(most);
        self.successors = list;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Nodes in the order of the circle, beginning with n1.
    fn circle(count: u16) -> Vec<NodeId> {
        let nodes = NodeId::first(count);
        let mut order = vec![NodeId(1)];
        order.extend(Pointers::ideal(NodeId(1), &nodes, nodes.len()).successors);
        order
    }

    #[test]
    fn between_goes_around_the_circle() {
        let is_between = |from, position, to| Position(position).is_between(Position(from), Position(to));
        assert!(is_between(3, 4, 5) && !is_between(3, 3, 5) && !is_between(3, 5, 5) && !is_between(3, 6, 5));
        assert!(is_between(5, 6, 3) && is_between(5, 0, 3) && !is_between(5, 4, 3));
        assert!(is_between(5, 4, 5) && !is_between(5, 5, 5));
    }

    #[test]
    fn every_node_has_its_own_position() {
        let positions: BTreeSet<Position> = NodeId::first(1000).into_iter().map(Position::of).collect();
        assert_eq!(positions.len(), 1000);
    }

    #[test]
    fn a_list_of_successors_is_in_order_and_ends_before_its_node() {
        let [a, b, c, d] = circle(4)[..] else { panic!("four nodes") };
        let follow = |before: &[NodeId], successor, list: &[NodeId]| {
            let mut pointers = Pointers { predecessor: None, successors: before.to_vec() };
            pointers.follow(a, successor, list, 3);
            pointers.successors
        };
        assert_eq!(follow(&[], b, &[c, d, a]), [b, c, d]);
        assert_eq!(follow(&[c, d], b, &[c, a]), [b, c], "the ring has three members");
        assert_eq!(follow(&[c, d], b, &[]), [b, c, d], "b has no successor, so the list keeps its own");
        assert_eq!(follow(&[], c, &[b, d]), [c], "c takes b for the next one, which is behind it");
    }
}

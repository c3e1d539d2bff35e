//! Tracks, for each moment in a stack's history, how many values are certainly on the stack. Such a value
//! *covers* the moment.

/// A segment tree over moments. It counts how many values cover each moment, and finds those that no value
/// covers any more. It also holds ranges with labels, and finds the ones that contain such a moment.
///
/// Each range is stored at the few nodes that together cover it. So the ranges that contain a moment are on
/// the path from its leaf to the root.
#[derive(Debug)]
pub(super) struct CoverTree {
    nodes: Vec<Node>,
    /// The number of leaves, a power of two.
    leaves: usize,
    /// The entries of the nodes' linked lists of labels. Each has a label, and the index of the next entry or
    /// [`END`].
    labels: Vec<(u32, u32)>,
}

#[derive(Clone, Copy, Debug)]
struct Node {
    /// The minimum count in this subtree, excluding the `added` of its ancestors.
    least: i32,
    /// What was added to all moments below this node.
    added: i32,
    /// The index of the first entry in this node's list of labels, or [`END`].
    first_label: u32,
}

const END: u32 = u32::MAX;

/// A count that never drops to 0: greater than any number of values.
const NEVER_FREE: i32 = i32::MAX / 2;

impl CoverTree {
    /// Counts how many of the ranges contain each moment. A range is its first and its last moment.
    pub(super) fn new(moments: u32, ranges: impl Iterator<Item = (u32, u32)>) -> CoverTree {
        let leaves = (moments as usize).next_power_of_two();
        let mut changes = vec![0_i32; moments as usize + 1];
        for (first, last) in ranges {
            changes[first as usize] += 1;
            changes[last as usize + 1] -= 1;
        }
        let mut nodes = vec![Node { least: NEVER_FREE, added: 0, first_label: END }; 2 * leaves];
        let mut count = 0;
        for (moment, change) in changes.iter().take(moments as usize).enumerate() {
            count += change;
            nodes[leaves + moment].least = count;
        }
        for node in (1..leaves).rev() {
            nodes[node].least = nodes[2 * node].least.min(nodes[2 * node + 1].least);
        }
        CoverTree { nodes, leaves, labels: Vec::new() }
    }

    /// The nodes that together cover the range from the first to the last moment.
    fn nodes_of(&self, first: u32, last: u32) -> impl Iterator<Item = usize> + use<> {
        let (mut left, mut right) = (self.leaves + first as usize, self.leaves + last as usize + 1);
        std::iter::from_fn(move || {
            while left < right {
                if left & 1 == 1 {
                    left += 1;
                    return Some(left - 1);
                }
                if right & 1 == 1 {
                    right -= 1;
                    return Some(right);
                }
                left /= 2;
                right /= 2;
            }
            None
        })
    }

    /// Updates the minima above the leaf of a moment.
    fn update_above(&mut self, moment: u32) {
        let mut node = usize::midpoint(self.leaves, moment as usize);
        while node > 0 {
            let least = self.nodes[2 * node].least.min(self.nodes[2 * node + 1].least);
            self.nodes[node].least = least + self.nodes[node].added;
            node /= 2;
        }
    }

    /// Subtracts 1 from each moment of a range.
    pub(super) fn uncover(&mut self, first: u32, last: u32) {
        for node in self.nodes_of(first, last) {
            self.nodes[node].least -= 1;
            self.nodes[node].added -= 1;
        }
        self.update_above(first);
        self.update_above(last);
    }

    /// Adds a label to the range from the first to the last moment.
    pub(super) fn label(&mut self, (first, last): (u32, u32), label: u32) {
        for node in self.nodes_of(first, last) {
            let next = std::mem::replace(&mut self.nodes[node].first_label, self.labels.len() as u32);
            self.labels.push((label, next));
        }
    }

    /// A moment with a count of 0 that was not returned before. Reports the labels of all ranges that contain
    /// it, except those that were reported before. One range may be reported several times.
    pub(super) fn next_free(&mut self, mut report: impl FnMut(u32)) -> Option<u32> {
        if self.nodes[1].least != 0 {
            return None;
        }
        let mut node = 1;
        while node < self.leaves {
            node *= 2;
            node += usize::from(self.nodes[node + 1].least < self.nodes[node].least);
        }
        let moment = (node - self.leaves) as u32;
        self.nodes[node].least += NEVER_FREE;
        self.update_above(moment);
        while node > 0 {
            let mut entry = std::mem::replace(&mut self.nodes[node].first_label, END);
            while entry != END {
                let (label, next) = self.labels[entry as usize];
                report(label);
                entry = next;
            }
            node /= 2;
        }
        Some(moment)
    }
}

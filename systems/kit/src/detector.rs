//! A failure detector: a node counts as dead when its heartbeats stop.

use rashomon_core::{NodeId, SmallMap};

/// The nodes that have sent a heartbeat recently.
///
/// The detector measures time in ticks of a timer instead of reading a clock. Otherwise a jump of the wall
/// clock, or a pause of the observing node, would make all nodes expire at once.
#[derive(Clone, Debug)]
pub struct FailureDetector {
    timeout: u32,
    /// The number of ticks since the last heartbeat of each live node.
    silence: SmallMap<NodeId, u32>,
}

impl FailureDetector {
    /// Creates an empty detector. A node expires after more than `timeout` ticks without a heartbeat.
    pub fn new(timeout: u32) -> FailureDetector {
        FailureDetector { timeout, silence: SmallMap::new() }
    }

    /// Records a heartbeat. Returns true if the node is new or had expired.
    pub fn heartbeat(&mut self, node: NodeId) -> bool {
        self.silence.insert(node, 0).is_none()
    }

    /// Counts a tick, and returns the nodes that expire with it.
    pub fn tick(&mut self) -> Vec<NodeId> {
        self.silence.values_mut().for_each(|ticks| *ticks += 1);
        self.silence.take_if(|_, ticks| *ticks > self.timeout).into_iter().map(|(node, _)| node).collect()
    }

    /// Whether a node has sent a heartbeat, and has not expired since.
    pub fn is_alive(&self, node: NodeId) -> bool {
        self.silence.contains_key(&node)
    }

    /// The live nodes, in order.
    pub fn alive(&self) -> impl Iterator<Item = NodeId> {
        self.silence.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_node_expires_once_and_can_return() {
        let (mut detector, node) = (FailureDetector::new(2), NodeId(1));
        assert!(detector.heartbeat(node) && detector.tick().is_empty() && !detector.heartbeat(node));
        assert_eq!([(); 4].map(|()| detector.tick().len()), [0, 0, 1, 0]);
        assert!(!detector.is_alive(node) && detector.heartbeat(node));
    }
}

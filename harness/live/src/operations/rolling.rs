//! Rolling restarts: each node is stopped when the node before it serves again.

use std::time::Duration;

use rashomon_backends::{Backends, Impacts, Nodes, Turns};
use rashomon_core::{FaultId, NodeId, Time};

/// How long a node serves before a rolling restart stops the next one.
const PAUSE: Duration = Duration::from_millis(500);

/// The active rolling restarts and upgrades. They take turns with each other too.
#[derive(Debug, Default)]
pub(crate) struct RollingRestarts {
    waiting: Turns,
    turn: Option<Turn>,
}

/// The restart of one node.
#[derive(Clone, Copy, Debug)]
struct Turn {
    fault: FaultId,
    node: NodeId,
    /// When the next node may be stopped. It is `Time::MAX` until this node serves again.
    end: Time,
}

impl RollingRestarts {
    pub(crate) fn add(&mut self, fault: FaultId, node: NodeId) {
        self.waiting.push_back((fault, node));
    }

    /// Whether this fault is restarting a node, or has yet to.
    pub(crate) fn is_in_progress(&self, fault: FaultId) -> bool {
        self.waiting.iter().any(|(other, _)| *other == fault)
            || self.turn.is_some_and(|turn| turn.fault == fault)
    }

    /// Drops the remaining turns of a fault, and returns their nodes.
    pub(crate) fn cancel(&mut self, fault: FaultId) -> Vec<NodeId> {
        let left = self.waiting.iter().filter(|(other, _)| *other == fault).map(|(_, node)| *node).collect();
        self.waiting.retain(|(other, _)| *other != fault);
        left
    }

    /// Asks the next node to stop, if its turn has come. Returns that node, with its fault.
    pub(crate) fn advance(
        &mut self,
        now: Time,
        nodes: &mut Nodes,
        backends: &mut Backends,
        impacts: &mut Impacts,
    ) -> Option<(FaultId, NodeId)> {
        if let Some(Turn { node, end, .. }) = &mut self.turn {
            if nodes[*node].is_serving() {
                *end = (*end).min(now + PAUSE);
            }
            if now < *end {
                return None;
            }
        }
        self.turn = None;
        let &(fault, next) = self.waiting.front()?;
        if backends.iter().any(|backend| backend.is_in_progress(nodes, fault))
            || backends.of_mut(next).roll_out(nodes, &mut self.waiting, impacts)
        {
            return None;
        }
        let (fault, node) = self.waiting.pop_front_if(|(_, node)| nodes[*node].is_serving())?;
        backends.of_mut(node).ask_to_stop(&mut nodes[node], fault, impacts);
        self.turn = Some(Turn { fault, node, end: Time::MAX });
        Some((fault, node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{N1, N2, create, program, serve};

    #[test]
    fn the_next_node_is_stopped_only_when_the_last_has_served_for_a_while() {
        let (mut nodes, mut backends, ..) = create(Some(program(&["count = 2"])));
        let (mut rolling, fault) = (RollingRestarts::default(), FaultId(1));
        rolling.add(fault, N1);
        rolling.add(fault, N2);
        let mut advance = |pauses: u32, nodes: &mut Nodes| {
            rolling.advance(Time::ZERO + PAUSE * pauses, nodes, &mut backends, &mut Impacts::default())
        };
        assert_eq!(advance(0, &mut nodes), None, "a node that is down keeps its turn");
        nodes.iter_mut().for_each(serve);
        assert_eq!(advance(0, &mut nodes), Some((fault, N1)));
        nodes[N1].lifecycle.keep_down();
        assert_eq!(advance(5, &mut nodes), None);
        serve(&mut nodes[N1]);
        assert_eq!([6, 7].map(|pauses| advance(pauses, &mut nodes)), [None, Some((fault, N2))]);
        assert!(rolling.is_in_progress(fault), "the last node is not back yet");
    }
}

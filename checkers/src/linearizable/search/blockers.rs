//! Which operations blocked a search that found no order.
//!
//! Most operations play no part in a contradiction, because the search could place them at once. The others
//! are *blocking*. They are a good candidate for a smaller contradiction, but not a proof, so the caller must
//! search again with only these operations.

use super::path::{Blockers, Search};
use crate::linearizable::key_history::NEVER;

impl Search {
    /// Makes the next search record which operations block it.
    pub(crate) fn record_blockers(&mut self) {
        self.blockers = Some(Blockers { nodes: Vec::new(), states: Vec::new(), first_return: NEVER });
    }

    /// Forgets what was recorded, and makes room for the current nodes.
    pub(super) fn clear_blockers(&mut self) {
        if let Some(blockers) = &mut self.blockers {
            blockers.nodes.clear();
            blockers.nodes.resize(self.nodes.len(), false);
            blockers.states.clear();
            blockers.first_return = NEVER;
        }
    }

    /// Records that the return of this operation kept the search from placing others before it. If it had
    /// returned later, there might have been an order.
    pub(super) fn record_blocking_return(&mut self, node: u32) {
        if let Some(blockers) = &mut self.blockers {
            blockers.nodes[node as usize] = true;
            blockers.first_return = blockers.first_return.min(self.nodes[node as usize].ret);
        }
    }

    /// Records that the search cannot leave this state.
    pub(super) fn record_blocking_state(&mut self, state: u32) {
        if let Some(blockers) = &mut self.blockers
            && !blockers.states.contains(&state)
        {
            blockers.states.push(state);
        }
    }

    /// The blocking operations, if the search found no order and knows every effect.
    pub(crate) fn take_blockers(&mut self) -> Option<Vec<u32>> {
        let Blockers { mut nodes, states, first_return } = self.blockers.take()?;
        if !self.knows_all_effects() {
            return None;
        }
        if self.visited.is_empty() {
            return Some(self.farthest.candidates.clone());
        }
        for state in states {
            let requires = |node: &usize| self.nodes[*node].effect.required_state() == Some(state);
            // The last operation that requires the state blocked the search all the time.
            if let Some(node) = (0..self.sentinel as usize).rev().find(requires) {
                nodes[node] = true;
            }
        }
        // An operation that leads to a required state but was called too late might have helped with an
        // earlier call.
        let is_required = |state: u32| {
            let mut all = self.nodes.iter().map(|node| node.effect).chain(self.pending.effects());
            all.any(|effect| effect.required_state() == Some(state))
        };
        let is_too_late =
            |call: u32, result: Option<u32>| call >= first_return && result.is_some_and(is_required);
        let definite = self.nodes[..self.sentinel as usize].iter().zip(nodes);
        let definite = definite
            .filter(|(node, blocks)| *blocks || is_too_late(node.call, node.effect.resulting_state()));
        let pending = self.pending_input.iter().filter(|pending| pending.call >= first_return);
        Some(definite.map(|(node, _)| node.op).chain(pending.map(|pending| pending.op)).collect())
    }
}

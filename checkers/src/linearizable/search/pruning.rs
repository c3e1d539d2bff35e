//! Pruning rules: which configurations are dead ends, and which pending operations are worth trying.

use super::path::{FarthestConfiguration, Frame, NONE, Node, Pruning, Search};
use crate::linearizable::Effect;
use crate::linearizable::key_history::{KeyHistory, NEVER};

/// How many operations [`Search::is_dead_end`] looks ahead.
const LOOKAHEAD: usize = 32;

impl Search {
    /// Whether a definite operation requires a state that no operation leads to. Records the first one as the
    /// farthest configuration.
    pub(super) fn requires_unwritten_state(&mut self, initial: u32) -> bool {
        let is_unwritten = |state| state != initial && self.counts.writers[state as usize] == 0;
        let mut definite = self.nodes[..self.sentinel as usize].iter();
        let reader = if self.knows_all_effects() {
            definite.find(|node| node.effect.required_state().is_some_and(is_unwritten))
        } else {
            self.allowance.impossible.and_then(|read| definite.find(|node| node.op == read.op))
        };
        if let Some(reader) = reader {
            self.farthest = FarthestConfiguration {
                blocking_return: reader.ret,
                state: initial,
                candidates: vec![reader.op],
                ..FarthestConfiguration::default()
            };
        }
        reader.is_some()
    }

    /// Whether the step from one state to the next leaves a state that a definite operation still requires
    /// and that no operation can lead back to.
    pub(super) fn abandons_required_state(&mut self, state: u32, next: u32, effect: Effect<u32>) -> bool {
        if !self.knows_all_effects() || state == next {
            return false;
        }
        let own = i32::from(effect.required_state() == Some(state));
        let counts = &self.counts;
        let abandons = counts.definite_readers[state as usize] > own && counts.writers[state as usize] == 0;
        if abandons {
            self.record_blocking_state(state);
        }
        abandons
    }

    /// Whether an operation that must come soon requires a state that can no longer be reached. For searches
    /// where some effects are unknown.
    ///
    /// Consider an operation in the lookahead window that returned before the first operation after the
    /// window was called. Only operations in the window and pending operations can precede it. So its
    /// required state must be reachable from the current state, or from a state that one of them leads to.
    pub(super) fn is_dead_end(&self, history: &KeyHistory, state: u32) -> bool {
        if self.pruning != Pruning::ByLookahead {
            return false;
        }
        let mut ahead = [self.nodes[self.sentinel as usize]; LOOKAHEAD];
        let mut count = 0;
        let mut index = self.nodes[self.sentinel as usize].next;
        while index != self.sentinel && count < LOOKAHEAD {
            ahead[count] = self.nodes[index as usize];
            count += 1;
            index = self.nodes[index as usize].next;
        }
        let horizon = self.nodes[index as usize].call;
        let ahead = &ahead[..count];
        ahead.iter().filter(|node| node.ret < horizon).any(|node| {
            let Some(required) = node.effect.required_state() else { return false };
            let can_lead = |from: u32| history.object.reachable(from, required);
            let before = || ahead.iter().filter(|other| other.call < node.ret);
            !can_lead(state)
                && !before().any(|other| other.effect.resulting_state().is_some_and(can_lead))
                && !self.pending.resulting_states(node.ret).any(can_lead)
        })
    }

    /// Whether an operation that equals this one can come next too, and returns earlier.
    pub(super) fn has_earlier_equal(&self, node: Node, first_return: u32) -> bool {
        let next = |node: &Node| Some(self.nodes[node.next as usize]);
        // The sentinel is never called, so it ends the candidates.
        let unplaced = std::iter::successors(next(&self.nodes[self.sentinel as usize]), next);
        let mut candidates = unplaced.take_while(|other| other.call < first_return);
        node.class != NONE && candidates.any(|other| other.class == node.class && other.ret < node.ret)
    }

    /// Places all writes that can come next, except `except`, whose values no operation requires. Returns the
    /// exclusive or of their hashes.
    pub(super) fn place_dead_writes(&mut self, except: u32) -> u128 {
        let mut hash = 0;
        let mut first_return = NEVER;
        let mut index = self.nodes[self.sentinel as usize].next;
        while index != self.sentinel {
            let node = self.nodes[index as usize];
            if node.call > first_return {
                break;
            }
            let is_dead =
                matches!(node.effect, Effect::Write(state) if self.counts.readers[state as usize] == 0);
            if is_dead && index != except {
                hash ^= self.op_hash(node.op);
                self.place_node(index);
            } else {
                first_return = first_return.min(node.ret);
            }
            index = node.next;
        }
        hash
    }

    /// The next group of pending operations to try in this frame.
    pub(super) fn next_pending_choice(&mut self, history: &mut KeyHistory, top: Frame) -> Option<u32> {
        if !top.choices_listed {
            let depth = self.frames.len() - 1;
            self.frames[depth].choices_listed = true;
            if self.pending.len() > 0 {
                self.list_choices(history, top);
            }
        }
        (self.choices.len() > top.choices as usize).then(|| self.choices.pop()).flatten()
    }

    /// Lists the groups that lead to a state that a candidate requires, directly or through other groups.
    fn list_choices(&mut self, history: &mut KeyHistory, top: Frame) {
        self.seen_states.clear();
        self.seen_states.insert(top.state);
        let mut required = std::mem::take(&mut self.open_states);
        required.clear();
        // An unplaced read-only operation is impossible now, and which states it requires is unknown.
        let mut requires_unknown = false;
        let mut index = self.nodes[self.sentinel as usize].next;
        while index != self.sentinel && self.nodes[index as usize].call < top.first_return {
            let node = self.nodes[index as usize];
            required.extend(node.effect.required_state().filter(|state| self.seen_states.insert(*state)));
            requires_unknown |= node.effect == Effect::ReadOnly;
            index = node.next;
        }
        if !self.knows_all_effects() || requires_unknown {
            self.list_all_choices(history, top, &required);
            self.open_states = required;
            return;
        }
        while let Some(state) = required.pop() {
            for group in self.pending.leading_to(state) {
                if self.pending.next(group, top.first_return).is_none() {
                    continue;
                }
                match self.pending.effect(group).required_state() {
                    Some(from) if from != top.state => {
                        if self.seen_states.insert(from) {
                            required.push(from);
                        }
                    }
                    Some(_) | None => self.choices.push(group),
                }
            }
        }
        self.open_states = required;
    }

    /// Lists all groups that are possible now. Those from which a required state is reachable are tried
    /// first.
    fn list_all_choices(&mut self, history: &mut KeyHistory, top: Frame, required: &[u32]) {
        self.steps += self.pending.len() as u64;
        let mut first = Vec::new();
        for group in 0..self.pending.len() as u32 {
            let Some(op) = self.pending.next(group, top.first_return) else { continue };
            let Some(next) = history.step(top.state, op as usize) else { continue };
            if required.iter().any(|state| history.object.reachable(next, *state)) {
                first.push(group);
            } else {
                self.choices.push(group);
            }
        }
        self.choices.append(&mut first);
    }
}

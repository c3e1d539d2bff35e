//! The depth-first search: enters configurations, tries the candidate operations, and backtracks.

use super::path::{FarthestConfiguration, Frame, NONE, Node, Placed, Search};
use super::{Effort, FindOrder, KeyHistory, visited};
use crate::linearizable::Effect;
use crate::linearizable::key_history::NEVER;

/// How far a search has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// It is not finished.
    Running,
    /// It found an order.
    Found,
    /// It tried everything: there is no order.
    Exhausted,
}

impl Frame {
    /// Whether `op` would lead to `next` even without the pending operation that was placed just before it.
    fn absorbs_pending(self, history: &mut KeyHistory, op: usize, next: u32) -> bool {
        let without = self.state_without_pending;
        without != NONE && history.step(without, op) == Some(next)
    }
}

impl FindOrder for Search {
    fn run(&mut self, history: &mut KeyHistory, steps: u64) -> Progress {
        let end = self.steps.saturating_add(steps);
        if !self.started {
            self.started = true;
            if self.requires_unwritten_state(history.initial) {
                return Progress::Exhausted;
            }
            let fingerprint = self.state_hash(history.initial);
            if self.enter(history, history.initial, NONE, fingerprint) {
                return Progress::Found;
            }
        }
        while self.steps < end {
            self.steps += 1;
            let Some(top) = self.frames.last().copied() else { return Progress::Exhausted };
            let found = if top.cursor != NONE {
                self.try_definite(history, top)
            } else if let Some(group) = self.next_pending_choice(history, top) {
                self.try_pending(history, top, group)
            } else {
                self.leave(top);
                false
            };
            if found {
                return Progress::Found;
            }
        }
        Progress::Running
    }

    fn order(&self, _history: &KeyHistory) -> Vec<u32> {
        self.placed.iter().map(|placed| placed.op).collect()
    }

    fn farthest(&mut self, initial: u32) -> FarthestConfiguration {
        let (state, first_return) =
            self.frames.last().map_or((initial, 0), |top| (top.state, top.first_return));
        self.update_farthest(state, first_return);
        self.farthest.clone()
    }

    fn effort(&self) -> Effort {
        let bytes = visited::bytes(&self.visited)
            + self.nodes.len() * size_of::<Node>()
            + self.placed.capacity() * size_of::<Placed>()
            + self.frames.capacity() * size_of::<Frame>()
            + self.choices.capacity() * size_of::<u32>()
            + self.counts.bytes()
            + self.seen_states.bytes();
        let (size, configurations) = (self.sentinel as usize, self.visited.len());
        Effort { size, configurations, steps: self.steps, bytes }
    }
}

impl Search {
    /// Continues the search from the state to which the operations placed so far have led. Returns true if
    /// the order is complete: it has every operation that returned.
    fn enter(
        &mut self,
        history: &mut KeyHistory,
        state: u32,
        mut state_without_pending: u32,
        mut fingerprint: u128,
    ) -> bool {
        let placed_before = self.frames.last().map_or(0, |frame| frame.placed);
        let (mut first_return, mut first_to_return) = (NEVER, self.sentinel);
        let mut index = self.nodes[self.sentinel as usize].next;
        while index != self.sentinel {
            let node = self.nodes[index as usize];
            if node.call > first_return {
                break;
            }
            if node.effect.is_read_only() && history.step(state, node.op as usize).is_some() {
                fingerprint ^= self.op_hash(node.op);
                self.place_node(index);
                state_without_pending = NONE;
            } else if node.ret < first_return {
                (first_return, first_to_return) = (node.ret, index);
            }
            index = node.next;
        }
        self.record_blocking_return(first_to_return);
        let first = self.nodes[self.sentinel as usize].next;
        if first == self.sentinel {
            return true;
        }
        if !self.visited.insert(fingerprint) || self.is_dead_end(history, state) {
            // This configuration gets no frame, so the operations placed for it are undone here.
            self.update_farthest(state, first_return);
            self.undo_to(placed_before);
            return false;
        }
        self.frames.push(Frame {
            fingerprint,
            placed: self.placed.len() as u32,
            state,
            state_without_pending,
            cursor: first,
            return_before_cursor: NEVER,
            first_return,
            choices: self.choices.len() as u32,
            choices_listed: false,
        });
        false
    }

    /// Backtracks from a configuration.
    fn leave(&mut self, top: Frame) {
        self.update_farthest(top.state, top.first_return);
        self.frames.pop();
        self.choices.truncate(top.choices as usize);
        self.undo_to(self.frames.last().map_or(0, |frame| frame.placed));
    }

    /// Tries to append the completed operation at the frame's cursor to the order, and advances the cursor.
    fn try_definite(&mut self, history: &mut KeyHistory, top: Frame) -> bool {
        let node = self.nodes[top.cursor as usize];
        let depth = self.frames.len() - 1;
        if node.call > top.return_before_cursor || top.cursor == self.sentinel {
            self.frames[depth].cursor = NONE;
            return false;
        }
        self.frames[depth].cursor = node.next;
        self.frames[depth].return_before_cursor = top.return_before_cursor.min(node.ret);
        if self.has_earlier_equal(node, top.first_return) {
            return false;
        }
        let op = node.op as usize;
        let Some(next) = history.step(top.state, op) else { return false };
        if top.absorbs_pending(history, op, next)
            || self.abandons_required_state(top.state, next, node.effect)
        {
            return false;
        }
        let mut fingerprint = top.fingerprint ^ self.state_hash(top.state) ^ self.state_hash(next);
        if self.knows_all_effects() && !self.has_unknown_reads && matches!(node.effect, Effect::Write(_)) {
            fingerprint ^= self.place_dead_writes(top.cursor);
        }
        fingerprint ^= self.op_hash(node.op);
        self.place_node(top.cursor);
        self.enter(history, next, NONE, fingerprint)
    }

    /// Tries to append a pending operation (one that never returned) to the order: the next unused one of
    /// `group`.
    fn try_pending(&mut self, history: &mut KeyHistory, top: Frame, group: u32) -> bool {
        let effect = self.pending.effect(group);
        let Some(op) = self.pending.next(group, top.first_return) else { return false };
        let Some(next) = history.step(top.state, op as usize) else { return false };
        let pending_sum = self.pending_sum_with(history, op);
        if next == top.state
            || pending_sum > self.allowance.at(top.first_return)
            || top.absorbs_pending(history, op as usize, next)
            || self.abandons_required_state(top.state, next, effect)
        {
            return false;
        }
        let fingerprint =
            top.fingerprint ^ self.state_hash(top.state) ^ self.state_hash(next) ^ self.op_hash(op);
        self.place_pending(group, op, pending_sum);
        self.enter(history, next, top.state, fingerprint)
    }
}

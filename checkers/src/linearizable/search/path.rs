//! The state of a search: which operations are placed, which are not, and how to undo a step.

use super::allowance::Allowance;
use super::pending::PendingOps;
use super::visited::{Visited, zobrist};
use crate::linearizable::key_history::{KeyHistory, NEVER, SearchOp};
use crate::linearizable::states::StateSet;
use crate::linearizable::{CounterOp, Effect};

/// Sentinel for a missing node or state, as at the end of a list.
pub(super) const NONE: u32 = u32::MAX;

/// How many of the placed operations [`FarthestConfiguration`] stores.
const LAST_PLACED: usize = 64;

/// A restarted search keeps capacity for this many visited configurations, because clearing a larger set is
/// slow.
const SMALL_SET: usize = 64;

/// The partial order with which the search got farthest into the history. It shows where the search is stuck.
#[derive(Clone, Debug, Default)]
pub(crate) struct FarthestConfiguration {
    /// The index of the first return whose operation the search could not place.
    pub(crate) blocking_return: u32,
    /// How many operations are placed.
    pub(crate) placed: usize,
    /// The last few placed operations, in order.
    pub(crate) last_placed: Vec<u32>,
    /// The state after the placed operations.
    pub(crate) state: u32,
    /// The operations that could come next in real time.
    pub(crate) candidates: Vec<u32>,
}

impl FarthestConfiguration {
    fn clear(&mut self) {
        (self.blocking_return, self.placed, self.state) = (0, 0, 0);
        self.last_placed.clear();
        self.candidates.clear();
    }
}

/// An operation that has returned, as a node in the linked list of operations that are not in the order yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Node {
    pub(super) call: u32,
    pub(super) ret: u32,
    pub(super) next: u32,
    previous: u32,
    pub(super) op: u32,
    pub(super) effect: Effect<u32>,
    /// The class of equal operations with an unknown effect, or [`NONE`] if no other operation equals this
    /// one.
    pub(super) class: u32,
}

/// An operation that the search has appended to its order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Placed {
    pub(super) op: u32,
    from: Source,
}

/// Where an operation was before it was placed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Source {
    /// In this node of the list.
    Node(u32),
    /// In this group of pending operations.
    Pending(u32),
}

/// One frame of the depth-first search: a partial order, and the operations that remain to be tried after it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Frame {
    pub(super) fingerprint: u128,
    /// How many operations are placed.
    pub(super) placed: u32,
    pub(super) state: u32,
    /// The state before the last operation, if that was a pending one, else [`NONE`].
    pub(super) state_without_pending: u32,
    /// The node to try next, or [`NONE`] when all have been tried.
    pub(super) cursor: u32,
    /// The first return among the nodes before the cursor.
    pub(super) return_before_cursor: u32,
    /// The first return of all unplaced operations.
    pub(super) first_return: u32,
    /// Where the choices of this frame start in [`Search::choices`], and whether they have been listed.
    pub(super) choices: u32,
    pub(super) choices_listed: bool,
}

/// How the search recognizes dead ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Pruning {
    /// Counts the operations that require each state and those that lead to it. This works only if the model
    /// declares the effect of every operation.
    #[default]
    ByCounts,
    /// Checks whether the states that the next few operations require can still be reached.
    ByLookahead,
    /// No pruning.
    Off,
}

/// For each state, how many unplaced operations require it or lead to it. Empty unless every effect is known.
#[derive(Clone, Debug, Default)]
pub(super) struct StateCounts {
    /// For each state, the number of completed operations that require it.
    pub(super) definite_readers: Vec<i32>,
    /// All operations that require the state.
    pub(super) readers: Vec<i32>,
    /// All operations that lead to the state.
    pub(super) writers: Vec<i32>,
}

impl StateCounts {
    pub(super) fn reset(&mut self, states: usize) {
        for counts in [&mut self.definite_readers, &mut self.readers, &mut self.writers] {
            counts.clear();
            counts.resize(states, 0);
        }
    }

    /// Adds `by` to the counts of an operation.
    #[inline]
    pub(super) fn change(&mut self, effect: Effect<u32>, is_definite: bool, by: i32) {
        if self.readers.is_empty() {
            return;
        }
        if let Some(state) = effect.required_state() {
            self.readers[state as usize] += by;
            self.definite_readers[state as usize] += i32::from(is_definite) * by;
        }
        if let Some(state) = effect.resulting_state() {
            self.writers[state as usize] += by;
        }
    }

    pub(super) fn bytes(&self) -> usize {
        3 * self.readers.len() * size_of::<u32>()
    }
}

/// Which operations blocked the search so far; see [`Search::take_blockers`].
#[derive(Clone, Debug)]
pub(super) struct Blockers {
    /// For each node, whether others had to wait for its return.
    pub(super) nodes: Vec<bool>,
    /// The states that the search could not leave, because an operation still required them.
    pub(super) states: Vec<u32>,
    /// The first return that others had to wait for.
    pub(super) first_return: u32,
}

/// The general search for a valid order of the operations on one key. It can be paused and resumed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Search {
    pub(super) seed: u64,
    /// The operations that have returned, in the order of their calls, and then the sentinel of their
    /// circular linked list.
    pub(super) nodes: Vec<Node>,
    pub(super) sentinel: u32,
    pub(super) pending: PendingOps,
    /// The pending operations before they are grouped.
    pub(super) pending_input: Vec<SearchOp>,
    pub(super) counts: StateCounts,
    pub(super) allowance: Allowance,
    /// For a counter, the sum of the pending adds after each one that is placed.
    pending_sums: Vec<i128>,
    pub(super) pruning: Pruning,
    /// Whether some effect is [`Effect::ReadOnly`], so that it requires unknown states.
    pub(super) has_unknown_reads: bool,
    pub(super) visited: Visited,
    pub(super) placed: Vec<Placed>,
    pub(super) frames: Vec<Frame>,
    /// The groups of pending operations that frames have yet to try.
    pub(super) choices: Vec<u32>,
    /// Scratch memory: the required states that were seen, and those that are still to be visited.
    pub(super) seen_states: StateSet,
    pub(super) open_states: Vec<u32>,
    pub(super) farthest: FarthestConfiguration,
    /// The operations that blocked the search, if the caller asked for them.
    pub(super) blockers: Option<Blockers>,
    pub(super) started: bool,
    pub(super) steps: u64,
}

impl Search {
    /// A search for an order of `ops`, which are sorted by call.
    pub(crate) fn new(history: &KeyHistory, ops: &[SearchOp], seed: u64) -> Search {
        let mut search = Search::default();
        search.restart(history, ops, seed);
        search
    }

    /// Creates a search that does not detect dead ends early. It gets stuck only at an operation that is
    /// plainly impossible, which makes it useful for explanations.
    pub(crate) fn without_pruning(history: &KeyHistory, ops: &[SearchOp], seed: u64) -> Search {
        let mut search = Search::new(history, ops, seed);
        search.pruning = Pruning::Off;
        search.counts.reset(0);
        search.allowance = Allowance::default();
        search
    }

    /// Starts again with other operations, and reuses the memory.
    pub(crate) fn restart(&mut self, history: &KeyHistory, ops: &[SearchOp], seed: u64) {
        let effect = |op: u32| history.operations[op as usize].effect;
        self.seed = seed;
        (self.pruning, self.has_unknown_reads) = (Pruning::ByCounts, false);
        self.nodes.clear();
        self.pending_input.clear();
        for search_op in ops {
            let effect = effect(search_op.op);
            if effect == Effect::Unknown {
                self.pruning = Pruning::ByLookahead;
            }
            if search_op.ret == NEVER {
                self.pending_input.extend((!effect.is_read_only()).then_some(*search_op));
                continue;
            }
            self.has_unknown_reads |= effect == Effect::ReadOnly;
            let node = self.nodes.len() as u32;
            let SearchOp { op, call, ret } = *search_op;
            let previous = node.saturating_sub(1);
            self.nodes.push(Node { call, ret, next: node + 1, previous, op, effect, class: NONE });
        }
        self.sentinel = self.nodes.len() as u32;
        let previous = self.sentinel.saturating_sub(1);
        let effect = Effect::ReadOnly;
        self.nodes.push(Node { call: NEVER, ret: NEVER, next: 0, previous, op: NONE, effect, class: NONE });
        self.nodes[0].previous = self.sentinel;
        self.group_pending(history);
        if !self.knows_all_effects() {
            self.find_equal_nodes(history);
        }
        self.count_states(history.object.state_count());
        self.allowance = Allowance::new(history, ops);
        self.pending_sums.clear();
        self.visited.clear();
        self.visited.shrink_to(SMALL_SET);
        self.placed.clear();
        self.frames.clear();
        self.choices.clear();
        self.farthest.clear();
        self.clear_blockers();
        (self.started, self.steps) = (false, 0);
    }

    /// Groups the pending operations, without those that cannot help.
    fn group_pending(&mut self, history: &KeyHistory) {
        let effect = |op: u32| history.operations[op as usize].effect;
        let unknown = self.pending_input.iter().map(|pending| pending.op);
        let unknown: Vec<u32> = unknown.filter(|op| effect(*op) == Effect::Unknown).collect();
        let numbers = history.object.number_equal(&unknown);
        self.pending.fill(&self.pending_input, effect, |op| numbers[&op]);
        if self.knows_all_effects() && !self.has_unknown_reads && !self.pending_input.is_empty() {
            self.seen_states.clear();
            let required = self.nodes.iter().filter_map(|node| node.effect.required_state());
            self.open_states.clear();
            self.open_states.extend(required.filter(|state| self.seen_states.insert(*state)));
            self.pending.drop_useless(&mut self.open_states, &mut self.seen_states, effect);
        }
        self.pending.group(effect);
    }

    /// Gives equal operations with unknown effects the same class, so that the search need try only one of
    /// them.
    fn find_equal_nodes(&mut self, history: &KeyHistory) {
        let is_unknown = |node: &Node| node.effect == Effect::Unknown;
        let ops: Vec<u32> = self.nodes.iter().filter(|node| is_unknown(node)).map(|node| node.op).collect();
        let classes = history.object.number_equal(&ops);
        let mut sizes = vec![0_u32; ops.len()];
        for class in classes.values() {
            sizes[*class as usize] += 1;
        }
        for node in self.nodes.iter_mut().filter(|node| is_unknown(node)) {
            let class = classes[&node.op];
            node.class = if sizes[class as usize] > 1 { class } else { NONE };
        }
    }

    fn count_states(&mut self, states: usize) {
        self.counts.reset(if self.knows_all_effects() { states } else { 0 });
        for node in &self.nodes {
            self.counts.change(node.effect, true, 1);
        }
        for effect in self.pending.effects() {
            self.counts.change(effect, false, 1);
        }
    }

    pub(super) fn knows_all_effects(&self) -> bool {
        self.pruning == Pruning::ByCounts
    }

    pub(super) fn state_hash(&self, state: u32) -> u128 {
        zobrist(self.seed, u64::from(state) | 1 << 33)
    }

    pub(super) fn op_hash(&self, op: u32) -> u128 {
        zobrist(self.seed, u64::from(op))
    }

    /// Records the current configuration if it is the farthest so far.
    #[inline]
    pub(super) fn update_farthest(&mut self, state: u32, first_return: u32) {
        if first_return > self.farthest.blocking_return {
            self.record_farthest(state, first_return);
        }
    }

    fn record_farthest(&mut self, state: u32, first_return: u32) {
        let FarthestConfiguration { candidates, last_placed, .. } = &mut self.farthest;
        candidates.clear();
        let mut index = self.nodes[self.sentinel as usize].next;
        while index != self.sentinel && self.nodes[index as usize].call < first_return {
            candidates.push(self.nodes[index as usize].op);
            index = self.nodes[index as usize].next;
        }
        last_placed.clear();
        let last = self.placed[self.placed.len().saturating_sub(LAST_PLACED)..].iter();
        last_placed.extend(last.map(|placed| placed.op));
        (self.farthest.blocking_return, self.farthest.placed) = (first_return, self.placed.len());
        self.farthest.state = state;
    }

    /// Appends a completed operation to the order, and unlinks it from the list of remaining operations.
    pub(super) fn place_node(&mut self, index: u32) {
        let node = self.nodes[index as usize];
        self.nodes[node.previous as usize].next = node.next;
        self.nodes[node.next as usize].previous = node.previous;
        self.placed.push(Placed { op: node.op, from: Source::Node(index) });
        self.counts.change(node.effect, true, -1);
    }

    /// The sum of the pending adds of a counter, if `op` were placed too. It is 0 for other objects.
    pub(super) fn pending_sum_with(&self, history: &KeyHistory, op: u32) -> i128 {
        let Some(CounterOp::Add(amount)) = history.object.counter_op(op as usize) else { return 0 };
        self.pending_sums.last().unwrap_or(&0) + amount
    }

    /// Appends the pending operation `op` to the order. It must be the next unused operation of `group`.
    pub(super) fn place_pending(&mut self, group: u32, op: u32, pending_sum: i128) {
        self.pending_sums.push(pending_sum);
        self.pending.take(group);
        self.placed.push(Placed { op, from: Source::Pending(group) });
        self.counts.change(self.pending.effect(group), false, -1);
    }

    /// Undoes the last placements until `count` operations remain placed.
    pub(super) fn undo_to(&mut self, count: u32) {
        while self.placed.len() > count as usize {
            let Some(Placed { from, .. }) = self.placed.pop() else { return };
            match from {
                Source::Node(index) => {
                    let node = self.nodes[index as usize];
                    self.nodes[node.previous as usize].next = index;
                    self.nodes[node.next as usize].previous = index;
                    self.counts.change(node.effect, true, 1);
                }
                Source::Pending(group) => {
                    self.pending.put_back(group);
                    self.pending_sums.pop();
                    self.counts.change(self.pending.effect(group), false, 1);
                }
            }
        }
    }
}

//! The search for an order of the operations on a stack, where values may repeat or are unknown.
//!
//! A configuration of the general search contains the whole stack, so wrong guesses about the order of
//! overlapping pushes multiply until the values are popped. This search treats a push like a call of a
//! procedure, and the pop of its value like the return. What happens between them does not depend on the
//! values below. So each *level* of the stack, from a push in one configuration, is searched only once, and
//! its results are reused for every stack below it. This is the tabulation of Reps, Horwitz and Sagiv (1995).
//! The time is polynomial in the number of operations, if few overlap.

use rustc_hash::{FxHashMap, FxHashSet};

use super::depth_first::Progress;
use super::interval::{Interval, Placed, first_of_each, intervals};
use super::path::FarthestConfiguration;
use super::{COST, Effort, FindOrder, KeyHistory, SearchOp};
use crate::linearizable::CollectionOp;
use crate::linearizable::key_history::NEVER;
use crate::values::ValueId;

/// The level that begins with the empty stack.
const BOTTOM: u32 = 0;

/// The part of the search between the push of one value and its pop. It does not depend on the values below,
/// so it is searched once and reused.
#[derive(Debug, Default)]
struct Level {
    /// The value, which a pop may remove. `None` for the empty stack.
    value: Option<ValueId>,
    /// Whether the push is pending. Then only a definite pop may remove the value, since a pending pair has
    /// no effect.
    is_pending: bool,
    /// The pushes that lead here, each with the path before it.
    callers: Vec<(u32, u32)>,
    /// The configurations after the pop of the value, with the path before the pop, and the pop.
    exits: Vec<(u32, u32, u32)>,
}

/// How a configuration was reached within a level.
#[derive(Clone, Copy, Debug)]
struct Path {
    level: u32,
    configuration: u32,
    last: LastStep,
}

#[derive(Clone, Copy, Debug)]
enum LastStep {
    /// The level begins here.
    Begin,
    /// The path `before`, then this operation.
    Op { before: u32, op: u32 },
    /// The path `before`, the push, the path `inside` the level above, and the pop.
    Level { before: u32, push: u32, inside: u32, pop: u32 },
}

/// A search for an order of the operations on a stack.
#[derive(Debug)]
pub(super) struct StackSearch {
    seed: u64,
    ops: Vec<Interval>,
    /// Sets of placed operations, and their numbers by fingerprint.
    configurations: Vec<Placed>,
    numbers: FxHashMap<u128, u32>,
    levels: Vec<Level>,
    /// The level of a push, by the configuration after it, the value, and whether the push is pending.
    level_numbers: FxHashMap<(u32, ValueId, bool), u32>,
    paths: Vec<Path>,
    /// The level and the configuration of each path.
    reached: FxHashSet<(u32, u32)>,
    /// The pairs of a level and a configuration in which the search has already popped that level's value.
    left: FxHashSet<(u32, u32)>,
    /// The paths to continue, the most promising one last.
    open: Vec<u32>,
    /// A path that places every operation that returned.
    found: Option<u32>,
    farthest: FarthestConfiguration,
    steps: u64,
}

impl StackSearch {
    /// A search for an order of `ops`, which are sorted by call. `None` if some do not belong to a stack.
    pub(super) fn new(history: &KeyHistory, ops: &[SearchOp], seed: u64) -> Option<StackSearch> {
        let mut search = StackSearch {
            seed,
            ops: intervals(history, ops)?,
            configurations: Vec::new(),
            numbers: FxHashMap::default(),
            levels: vec![Level::default()],
            level_numbers: FxHashMap::default(),
            paths: Vec::new(),
            reached: FxHashSet::default(),
            left: FxHashSet::default(),
            open: Vec::new(),
            found: None,
            farthest: FarthestConfiguration { state: history.initial, ..FarthestConfiguration::default() },
            steps: 0,
        };
        let start = search.number(Placed::default());
        search.reach(BOTTOM, start, LastStep::Begin);
        Some(search)
    }

    fn number(&mut self, placed: Placed) -> u32 {
        let next = self.configurations.len() as u32;
        let number = *self.numbers.entry(placed.fingerprint).or_insert(next);
        if number == next {
            self.configurations.push(placed);
        }
        number
    }

    /// The configuration after one more operation.
    fn place(&mut self, configuration: u32, index: u32) -> u32 {
        let mut placed = self.configurations[configuration as usize].clone();
        placed.place(index, &self.ops, self.seed);
        self.number(placed)
    }

    /// Records a path and queues it for expansion, unless another path has already reached this configuration
    /// in this level.
    fn reach(&mut self, level: u32, configuration: u32, last: LastStep) {
        if self.reached.insert((level, configuration)) {
            self.open.push(self.paths.len() as u32);
            self.paths.push(Path { level, configuration, last });
        }
    }

    /// Continues a path by one operation.
    fn expand(&mut self, path: u32) {
        let Path { level, configuration, .. } = self.paths[path as usize];
        let placed = &self.configurations[configuration as usize];
        let first_return = placed.first_return(&self.ops);
        if first_return > self.farthest.blocking_return {
            let next = placed.called_before(&self.ops, first_return);
            self.farthest.candidates = next.map(|index| self.ops[index as usize].op).collect();
            self.farthest.blocking_return = first_return;
            self.farthest.placed = self.ops.len() - placed.others(&self.ops).count();
        }
        if first_return == NEVER {
            self.found = Some(path);
            return;
        }
        let mut next = first_of_each(&self.ops, placed.called_before(&self.ops, first_return), false);
        if level == BOTTOM
            && let Some(empty) =
                next.iter().find(|index| self.ops[**index as usize].action == CollectionOp::FindEmpty)
        {
            // A pop that finds the stack empty changes nothing, so place it without branching.
            let op = self.ops[*empty as usize].op;
            let after = self.place(configuration, *empty);
            self.reach(level, after, LastStep::Op { before: path, op });
            return;
        }
        if let Some((push, pop)) = self.unique_pair(&next) {
            // A unique push directly followed by its pop leaves the stack unchanged, so place both without
            // branching.
            let pushed = self.place(configuration, push);
            let popped = self.place(pushed, pop);
            let [push, pop] = [push, pop].map(|index| self.ops[index as usize].op);
            let before = self.paths.len() as u32;
            let last = LastStep::Op { before: path, op: push };
            self.paths.push(Path { level, configuration: pushed, last });
            self.reach(level, popped, LastStep::Op { before, op: pop });
            return;
        }
        next.sort_by_key(|index| std::cmp::Reverse(self.ops[*index as usize].ret));
        for index in next {
            let Interval { op, action, .. } = self.ops[index as usize];
            let is_pending = self.ops[index as usize].is_pending();
            match action {
                CollectionOp::Insert(value) => {
                    let after = self.place(configuration, index);
                    self.enter(path, op, (after, value, is_pending));
                }
                pop => {
                    let Level { value, is_pending: is_push_pending, .. } = self.levels[level as usize];
                    let is_top = value.is_some_and(|value| pop == CollectionOp::Remove(value));
                    let is_possible = is_top || (pop == CollectionOp::RemoveUnknown && level != BOTTOM);
                    if is_possible && !(is_push_pending && is_pending) {
                        let after = self.place(configuration, index);
                        self.leave(level, (after, path, op));
                    }
                }
            }
        }
    }

    /// A push and a pop among the next operations that belong together.
    fn unique_pair(&self, next: &[u32]) -> Option<(u32, u32)> {
        next.iter().find_map(|push| {
            let Interval { action: CollectionOp::Insert(value), is_unique: true, .. } =
                self.ops[*push as usize]
            else {
                return None;
            };
            let pop = next.iter().find(|pop| self.ops[**pop as usize].action == CollectionOp::Remove(value));
            pop.map(|pop| (*push, *pop))
        })
    }

    /// Enters the level of a push, and reuses its known exits.
    fn enter(&mut self, before: u32, push: u32, (after, value, is_pending): (u32, ValueId, bool)) {
        let next = self.levels.len() as u32;
        let level = *self.level_numbers.entry((after, value, is_pending)).or_insert(next);
        if level == next {
            self.levels.push(Level { value: Some(value), is_pending, ..Level::default() });
        }
        self.levels[level as usize].callers.push((before, push));
        self.reach(level, after, LastStep::Begin);
        let below = self.paths[before as usize].level;
        for exit in 0..self.levels[level as usize].exits.len() {
            let (after, inside, pop) = self.levels[level as usize].exits[exit];
            self.reach(below, after, LastStep::Level { before, push, inside, pop });
        }
    }

    /// Continues after the pop of the value of a level, in all levels below it.
    fn leave(&mut self, level: u32, exit: (u32, u32, u32)) {
        let (after, inside, pop) = exit;
        if !self.left.insert((level, after)) {
            return;
        }
        self.levels[level as usize].exits.push(exit);
        for caller in 0..self.levels[level as usize].callers.len() {
            let (before, push) = self.levels[level as usize].callers[caller];
            let below = self.paths[before as usize].level;
            self.reach(below, after, LastStep::Level { before, push, inside, pop });
        }
    }
}

/// The remaining work while an order is reconstructed backwards.
enum Rest {
    Path(u32),
    Op(u32),
}

impl FindOrder for StackSearch {
    fn run(&mut self, _history: &mut KeyHistory, steps: u64) -> Progress {
        let end = self.steps.saturating_add(steps);
        while self.steps < end {
            if self.found.is_some() {
                return Progress::Found;
            }
            let Some(path) = self.open.pop() else { return Progress::Exhausted };
            self.steps += COST;
            self.expand(path);
        }
        Progress::Running
    }

    fn order(&self, _history: &KeyHistory) -> Vec<u32> {
        let mut order = Vec::with_capacity(self.ops.len());
        let mut rest: Vec<Rest> = self.found.map(Rest::Path).into_iter().collect();
        while let Some(next) = rest.pop() {
            let path = match next {
                Rest::Op(op) => {
                    order.push(op);
                    continue;
                }
                Rest::Path(path) => self.paths[path as usize],
            };
            match path.last {
                LastStep::Op { before, op } => {
                    order.push(op);
                    rest.push(Rest::Path(before));
                }
                LastStep::Level { before, push, inside, pop } => {
                    order.push(pop);
                    rest.extend([Rest::Path(before), Rest::Op(push), Rest::Path(inside)]);
                }
                // The value of this level is never popped, so any caller will do.
                LastStep::Begin if rest.is_empty() => {
                    if let Some((before, push)) = self.levels[path.level as usize].callers.first() {
                        order.push(*push);
                        rest.push(Rest::Path(*before));
                    }
                }
                LastStep::Begin => {}
            }
        }
        order.reverse();
        order
    }

    fn farthest(&mut self, _initial: u32) -> FarthestConfiguration {
        self.farthest.clone()
    }

    fn effort(&self) -> Effort {
        let path = size_of::<Path>() + 4 * size_of::<(u32, u32)>();
        let level = size_of::<Level>() + 64;
        let configuration = size_of::<Placed>() + 2 * size_of::<(u128, u32)>() + 32;
        let bytes = self.ops.len() * size_of::<Interval>()
            + self.paths.len() * path
            + self.levels.len() * level
            + self.configurations.len() * configuration;
        Effort { size: self.ops.len(), configurations: self.paths.len(), steps: self.steps, bytes }
    }
}

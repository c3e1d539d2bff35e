//! Checks all keys of a history. A key gets a fast algorithm (a *monitor*) if one applies, and otherwise the
//! general search. The searches of different keys take turns.

use super::key_history::{KeyHistory, SearchOp};
use super::minimal_core::has_recent_core;
use super::monitors::{self, Conflict};
use super::search::{self, FarthestConfiguration, FindOrder, Progress, Search};
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::{Budget, Job};

/// The seed with which the first search of each key hashes the configurations that it has visited.
const FIRST_SEED: u64 = 0x7261_7368_6f6d_6f6e;
/// The hash seed of the searches that confirm a violation and minimize it. It differs from the first, so that
/// a hash collision does not repeat.
const SECOND_SEED: u64 = 0x6b75_726f_7361_7761;

/// The steps in the first time slice of a key. Each slice is twice as long as the one before.
const FIRST_SLICE: u64 = 1024;
/// The number of keys that are checked at the same time.
const KEYS_AT_ONCE: usize = 64;
/// The steps between two checks of the budget, when a single key is searched.
const STEPS_ALONE: u64 = 256;
/// The steps between two checks of the budget, when several keys are searched.
const STEPS_TOGETHER: u64 = 1024;
/// After this many steps, and at each doubling, the solver checks whether the last few operations before the
/// point where the search is stuck already rule out every order.
const FIRST_LOOK: u64 = 4096;
/// Building this many bytes of new states takes about as long as one step.
const BYTES_PER_STEP: u64 = 32;
/// The steps that [`farthest_attempt`] may take.
const ATTEMPT_STEPS: u64 = 2_000;

/// What is known about one key.
#[derive(Clone, Debug)]
pub(crate) enum KeyResult {
    /// This order explains all operations.
    Order(Vec<u32>),
    /// The search found that there is no order.
    NoOrder(FarthestConfiguration),
    /// A monitor found operations that no order explains.
    Conflict(Conflict),
    /// The budget ran out, or another key had no order. `size` is the number of operations to place.
    Undecided { farthest: FarthestConfiguration, size: usize },
}

/// Which part of the budget ran out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutOfBudget {
    Time,
    Memory,
}

impl OutOfBudget {
    pub(crate) fn cause(self) -> Undecided {
        match self {
            OutOfBudget::Time => Undecided::out_of_time(),
            OutOfBudget::Memory => Undecided::out_of_memory(),
        }
    }
}

/// What is known about all keys.
#[derive(Debug)]
pub(crate) struct Solution {
    /// One result for each key, in the same order.
    pub(crate) results: Vec<KeyResult>,
    /// The algorithm selected for each key, with the reason.
    pub(crate) methods: Vec<(&'static str, &'static str)>,
    pub(crate) configurations: u64,
    pub(crate) out_of_budget: Option<OutOfBudget>,
}

/// Checks all keys, and stops when one has no order.
///
/// If `use_monitors` is set, a monitor decides each key that meets its conditions. The others are searched.
/// Small keys come first, and time slices grow, so that a hard key does not delay an easy one.
///
/// The workers of the budget check several keys at the same time. Which keys, and for how many steps, does
/// not depend on the workers. So the verdict depends only on the history and on when the budget ran out.
pub(crate) fn solve(keys: &mut [KeyHistory], use_monitors: bool, budget: &Budget<'_>) -> Solution {
    let reason = if use_monitors { "not started" } else { "requested" };
    let solver = |history| KeySolver {
        history,
        use_monitors,
        method: ("search", reason),
        result: None,
        search: None,
        next_look: FIRST_LOOK,
        bytes: 0,
    };
    let mut solvers: Vec<KeySolver<'_>> = keys.iter_mut().map(solver).collect();
    let mut by_size: Vec<&mut KeySolver<'_>> = solvers.iter_mut().collect();
    by_size.order_by(|key| key.history.operations.len());
    let out_of_budget = solve_all(&mut by_size, budget);
    let methods = solvers.iter().map(|key| key.method).collect();
    let configurations = solvers.iter().filter_map(|key| key.search.as_ref());
    let configurations = configurations.map(|search| search.effort().configurations as u64).sum();
    let results = solvers.into_iter().map(KeySolver::finish).collect();
    Solution { results, methods, configurations, out_of_budget }
}

/// Solves one key.
struct KeySolver<'k> {
    history: &'k mut KeyHistory,
    use_monitors: bool,
    method: (&'static str, &'static str),
    result: Option<KeyResult>,
    /// `None` before the first time slice, and where a monitor decided.
    search: Option<Box<dyn FindOrder>>,
    /// The step count at which `examine` next checks the operations where the search is stuck.
    next_look: u64,
    /// The memory in use at the last check of the budget.
    bytes: usize,
}

impl KeySolver<'_> {
    /// Runs the monitor, or continues the search for `steps` steps.
    fn run(&mut self, steps: u64) {
        let history = &mut *self.history;
        if self.use_monitors && self.search.is_none() {
            match monitors::check(history) {
                Ok((method, result)) => {
                    self.method = method;
                    self.result = Some(result.map_or_else(KeyResult::Conflict, KeyResult::Order));
                    return;
                }
                Err(reason) => self.method.1 = reason,
            }
        }
        let search = self.search.get_or_insert_with(|| {
            let ops = history.all_ops();
            search::special(history, &ops, FIRST_SEED)
                .unwrap_or_else(|| Box::new(Search::new(history, &ops, FIRST_SEED)))
        });
        self.result = match search.run(history, steps) {
            Progress::Running => None,
            Progress::Found => Some(KeyResult::Order(search.order(history))),
            Progress::Exhausted => Some(KeyResult::NoOrder(search.farthest(history.initial))),
        };
    }

    /// Periodically checks whether the operations where the search is stuck already rule out an order.
    fn examine(&mut self, budget: &Budget<'_>) {
        let Some(search) = self.search.as_mut().filter(|search| search.effort().steps >= self.next_look)
        else {
            return;
        };
        self.next_look = search.effort().steps * 2;
        let farthest = search.farthest(self.history.initial);
        if has_recent_core(self.history, farthest.blocking_return.saturating_add(1), budget) {
            self.result = Some(KeyResult::NoOrder(farthest));
        }
    }

    /// The change in memory use since the last call, in bytes.
    fn growth(&mut self) -> isize {
        let running = self.search.as_ref().filter(|_| self.result.is_none());
        let now = running.map_or(0, |search| search.effort().bytes + self.history.object.state_bytes());
        let before = std::mem::replace(&mut self.bytes, now);
        now as isize - before as isize
    }

    fn finish(self) -> KeyResult {
        let KeySolver { history, result, search, .. } = self;
        result.unwrap_or_else(|| KeyResult::Undecided {
            size: search.as_ref().map_or(history.operations.len(), |search| search.effort().size),
            farthest: search.map_or_default(|mut search| search.farthest(history.initial)),
        })
    }
}

/// Solves the keys in time slices until all are decided, one has no order, or the budget runs out. Returns
/// which part of the budget ran out.
fn solve_all(keys: &mut [&mut KeySolver<'_>], budget: &Budget<'_>) -> Option<OutOfBudget> {
    if keys.iter().any(|key| key.use_monitors && monitors::bytes(key.history) > budget.bytes) {
        return Some(OutOfBudget::Memory);
    }
    let mut slice = FIRST_SLICE;
    let mut bytes = 0_isize;
    while keys.iter().any(|key| key.result.is_none()) {
        let mut undecided: Vec<_> = keys.iter_mut().filter(|key| key.result.is_none()).collect();
        for batch in undecided.chunks_mut(KEYS_AT_ONCE) {
            let steps = if batch.len() == 1 { STEPS_ALONE } else { STEPS_TOGETHER };
            for _ in 0..slice / steps {
                if (budget.expired)() {
                    return Some(OutOfBudget::Time);
                }
                let running = batch.iter_mut().filter(|key| key.result.is_none());
                budget.workers.run(running.map(|key| Box::new(move || key.run(steps)) as Job<'_>).collect());
                for key in batch.iter_mut().filter(|key| key.result.is_none()) {
                    key.examine(budget);
                }
                let has_no_order =
                    |result| matches!(result, &KeyResult::NoOrder(_) | &KeyResult::Conflict(_));
                if batch.iter().filter_map(|key| key.result.as_ref()).any(has_no_order) {
                    return None;
                }
                bytes += batch.iter_mut().map(|key| key.growth()).sum::<isize>();
                if usize::try_from(bytes).is_ok_and(|bytes| bytes > budget.bytes) {
                    return Some(OutOfBudget::Memory);
                }
                if batch.iter().all(|key| key.result.is_some()) {
                    break;
                }
            }
        }
        slice = slice.saturating_mul(2);
    }
    None
}

/// Decides whether `ops` have an order, within the budget and a number of steps. Reuses the memory of
/// `search`, which uses the second seed. Also returns how many steps it took. Large states count as
/// several steps.
pub(crate) fn has_order(
    history: &mut KeyHistory,
    search: &mut Search,
    ops: &[SearchOp],
    steps: u64,
    budget: &Budget<'_>,
) -> (Result<bool, OutOfBudget>, u64) {
    if (budget.expired)() {
        return (Err(OutOfBudget::Time), 0);
    }
    let mut special = search::special(history, ops, SECOND_SEED);
    let search: &mut dyn FindOrder = if let Some(special) = &mut special {
        &mut **special
    } else {
        search.restart(history, ops, SECOND_SEED);
        search
    };
    let bytes_before = history.object.state_bytes();
    let mut cost = 0;
    while cost < steps {
        let progress = search.run(history, (steps - cost).min(STEPS_ALONE));
        let new_bytes = history.object.state_bytes() - bytes_before;
        cost = search.effort().steps + new_bytes as u64 / BYTES_PER_STEP;
        let result = match progress {
            Progress::Found => Ok(true),
            Progress::Exhausted => Ok(false),
            Progress::Running if (budget.expired)() => Err(OutOfBudget::Time),
            Progress::Running if search.effort().bytes + history.object.state_bytes() > budget.bytes => {
                Err(OutOfBudget::Memory)
            }
            Progress::Running => continue,
        };
        return (result, cost);
    }
    (Err(OutOfBudget::Time), cost)
}

/// Where a search without pruning gets stuck. A person who orders `ops` by hand would get stuck at the same
/// place.
pub(crate) fn farthest_attempt(history: &mut KeyHistory, ops: &[SearchOp]) -> FarthestConfiguration {
    let mut search = Search::without_pruning(history, ops, SECOND_SEED);
    search.run(history, ATTEMPT_STEPS);
    search.farthest(history.initial)
}

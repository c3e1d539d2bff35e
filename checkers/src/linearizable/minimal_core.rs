//! Finds a *minimal core*: a few operations which prove that a history is not linearizable.
//!
//! To *relax* an operation is to forget when it happened and whether it happened. A relaxed read disappears,
//! and a relaxed update may take effect at any time or never. An order that explains a history also explains
//! it with some operations relaxed. So if the relaxed history has no order, neither has the whole. Deleting
//! operations would be unsound: the reads of a deleted write would have no explanation, although the system
//! did nothing wrong.
//!
//! A *core* is a set of operations that no order explains when all others are relaxed. It is minimal if
//! relaxing any one of its operations too makes an order possible. (A core alone, with the others deleted,
//! has no order either, since an update that may or may not take effect can only help.)

use std::cell::Cell;

use super::key_history::{KeyHistory, NEVER, SearchOp, sorted};
use super::monitors::{Conflict, counter};
use super::prefix::{self, Prefix};
use super::search::{FarthestConfiguration, Search};
use super::solver::{OutOfBudget, farthest_attempt, has_order};
use crate::Budget;
use crate::linearizable::{Effect, ObjectType};
use crate::sort::OrderBy;

/// The step limit of one search that only makes a proof smaller.
const STEPS_PER_SEARCH: u64 = 1_000_000;

/// All searches for a core together may take `MIN_STEPS`, plus one step for every `SHARE` configurations that
/// the check itself visited. The violation is certain by then, and a quick core that is not minimal is more
/// useful than a minimal core much later. Finding the shortest prefix may take as many steps again.
const MIN_STEPS: u64 = 2_000_000;
const SHARE: u64 = 4;

/// The reduction first tries the operations on the state where the search got stuck, if there are at most
/// this many.
const RELATED: usize = 64;

/// A violation that a fast algorithm (a monitor) has found is confirmed by the general search only if at most
/// this many operations are relevant to it.
const CONFIRMED: usize = 1_000;

/// The reduction relaxes operations in groups. It starts with `GROUPS` groups, and divides their size by
/// `SHRINK` after each pass. About a third of the operations belong to the core in the end, so larger groups
/// would rarely succeed.
const GROUPS: usize = 6;
const SHRINK: usize = 4;

/// With at most this many operations, the reduction tries to remove each one separately, and not in groups.
const ONE_BY_ONE: usize = 32;

/// For keys checked by a monitor, a search for the longest order runs if there are at most this many
/// operations.
const ATTEMPTED: usize = 10_000;

/// If a core has more operations than this, it is too large to read. It is then replaced by a *recent* core
/// if there is one: operations shortly before the violation that have no order from any earlier state.
const SCREENFUL: usize = 24;

/// Maximum number of operations of a core that are described.
const DESCRIBED: usize = 100;

/// A few operations that no order explains.
#[derive(Clone, Debug)]
pub(crate) struct Core {
    /// The operations, as sorted indices into the history of the key.
    pub(crate) ops: Vec<usize>,
    /// How many operations were left out of a core that is too large to describe.
    pub(crate) left_out: usize,
    /// For a *recent* core, the event at which it starts. The state before that event does not matter.
    pub(crate) since: Option<u32>,
    /// Whether relaxing any one operation makes an order possible. False if the budget ran out before that
    /// was known.
    pub(crate) is_minimal: bool,
    /// Where a search got stuck in the shortest prefix without an order. `None` if no such search ran.
    pub(crate) farthest: Option<FarthestConfiguration>,
    /// How the core ends, if it is a whole prefix that was not reduced.
    pub(crate) prefix_end: Option<PrefixEnd>,
}

/// The last return of a prefix that has no order.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PrefixEnd {
    pub(crate) op: usize,
    /// False if a shorter prefix may have no order either. The result of `op` may then be correct.
    pub(crate) is_impossible: bool,
}

/// The budget of the checker, and the steps that are left for making the proof of a violation smaller.
#[derive(Clone)]
pub(crate) struct ProofBudget<'a> {
    pub(super) checker: &'a Budget<'a>,
    steps_left: Cell<u64>,
}

impl<'a> ProofBudget<'a> {
    /// The budget after a check that visited so many configurations.
    pub(crate) fn after(configurations: u64, checker: &'a Budget<'a>) -> ProofBudget<'a> {
        ProofBudget { checker, steps_left: Cell::new(MIN_STEPS + configurations / SHARE) }
    }

    /// Decides whether `ops` have an order, and spends the steps that this takes.
    pub(super) fn has_order(
        &self,
        history: &mut KeyHistory,
        search: &mut Search,
        ops: &[SearchOp],
    ) -> Result<bool, OutOfBudget> {
        let limit = STEPS_PER_SEARCH.min(self.steps_left.get());
        let (result, steps) = has_order(history, search, ops, limit, self.checker);
        // Preparing a search costs about one step for each operation.
        self.steps_left.update(|left| left.saturating_sub(steps + ops.len() as u64));
        result
    }

    fn is_spent(&self) -> bool {
        self.steps_left.get() == 0 || (self.checker.expired)()
    }
}

/// The operations of a core, and whether it is minimal.
type Reduced = (Vec<usize>, bool);

/// Confirms that a key has no order, with another seed or from a few operations alone, and finds a core.
///
/// Returns `None` if this search finds an order, which means that the first search had a fingerprint
/// collision.
pub(crate) fn from_search(
    history: &mut KeyHistory,
    farthest: &FarthestConfiguration,
    budget: &ProofBudget<'_>,
) -> Result<Option<Core>, OutOfBudget> {
    let prefix_budget = budget.clone();
    let Some(Prefix { end, is_shortest }) =
        prefix::shortest(history, farthest.blocking_return, &prefix_budget)?
    else {
        return Ok(None);
    };
    if !history.object.reduces_cores() {
        let end = prefix::extend_to_wrong_result(history, end, &prefix_budget);
        return Ok(Some(match prefix::stale_read(history, end) {
            Some(ops) => Core::new(history, ops.into(), false, None),
            None => Core::of_prefix(history, Prefix { end, is_shortest }, farthest),
        }));
    }
    let prefix = history.ops_before(end);
    let farthest = farthest_attempt(history, &prefix);
    let knows_all_effects = history.knows_all_effects();
    let most = if knows_all_effects { RELATED } else { usize::MAX };
    let near = neighbourhood(history, end, &farthest, most, budget);
    let is_enough = near.as_ref().is_some_and(|(ops, _)| ops.len() <= SCREENFUL || !knows_all_effects);
    let recent = if is_enough { None } else { recent(history, end, usize::MAX, budget) };
    if let Some((mut reducer, ops, since)) = recent {
        let (ops, is_minimal) = reducer.reduce(ops);
        history.initial = state_before(history, &ops);
        return Ok(Some(Core { since: Some(since), ..Core::new(history, ops, is_minimal, Some(farthest)) }));
    }
    let near = near.or_else(|| neighbourhood(history, end, &farthest, usize::MAX, budget));
    let Some((ops, is_minimal)) = near else { return Ok(None) };
    // The general explanation blames the last result of a core. If the reduction gave up, that may be a
    // correct result from after the violation.
    let has_general_explanation = !knows_all_effects && history.object.object_type() == ObjectType::Register;
    let returns_later = |op: &usize| (end..NEVER).contains(&history.operations[*op].ret);
    let may_blame_wrongly = !is_shortest || (has_general_explanation && ops.iter().any(returns_later));
    if !is_minimal && may_blame_wrongly {
        return Ok(Some(Core::of_prefix(history, Prefix { end, is_shortest }, &farthest)));
    }
    Ok(Some(Core::new(history, ops, is_minimal, Some(farthest))))
}

/// Confirms with a search that the conflict found by a monitor has no order, and finds a core.
///
/// Returns `None` if the search finds an order. Then the monitor is wrong.
pub(crate) fn from_conflict(
    history: &mut KeyHistory,
    conflict: &Conflict,
    budget: &ProofBudget<'_>,
) -> Result<Option<Core>, OutOfBudget> {
    if (budget.checker.expired)() {
        return Err(OutOfBudget::Time);
    }
    let relevant = history.relevant_to(&conflict.ops);
    let (ops, is_minimal) = if relevant.len() > CONFIRMED {
        (conflict.ops.clone(), false)
    } else {
        match Reducer::new(history, relevant, budget).core(&conflict.ops) {
            Ok(None) => return Ok(None),
            Ok(Some(core)) => core,
            Err(_) => (conflict.ops.clone(), false),
        }
    };
    let end = ops.iter().map(|op| history.operations[*op].ret).filter(|ret| *ret != NEVER).max();
    let farthest = end.filter(|_| history.operations.len() <= ATTEMPTED).map(|end| {
        let prefix = history.ops_before(end + 1);
        farthest_attempt(history, &prefix)
    });
    let mut core = Core::new(history, ops, is_minimal, farthest);
    if let Some(read) = counter::first_read(history, &core.ops) {
        // The core lacks the adds that lead from the initial count to this read.
        core.since = Some(read.call);
        history.initial = read.effect.required_state().unwrap_or(history.initial);
    }
    Ok(Some(core))
}

impl Core {
    /// Builds a core. A large core keeps only the operations that returned last, since the last one has the
    /// impossible result.
    fn new(
        history: &KeyHistory,
        mut ops: Vec<usize>,
        is_minimal: bool,
        farthest: Option<FarthestConfiguration>,
    ) -> Core {
        let left_out = ops.len().saturating_sub(DESCRIBED);
        if left_out > 0 {
            let end = farthest.as_ref().map_or(NEVER, |farthest| farthest.blocking_return.saturating_add(1));
            ops.order_by(|op| (history.operations[*op].ret < end, history.operations[*op].ret));
            ops.drain(..left_out);
            ops.sort_unstable();
        }
        Core {
            ops,
            left_out,
            since: None,
            is_minimal: is_minimal && left_out == 0,
            farthest,
            prefix_end: None,
        }
    }

    /// The operation with the first impossible result, if the core is a whole prefix that ends with it.
    pub(crate) fn first_impossible(&self) -> Option<usize> {
        self.prefix_end.filter(|end| end.is_impossible).map(|end| end.op)
    }

    /// The operations of a prefix that has no order. A long prefix keeps only the operations that returned
    /// last or are still open.
    fn of_prefix(history: &mut KeyHistory, prefix: Prefix, farthest: &FarthestConfiguration) -> Core {
        let Prefix { end, is_shortest } = prefix;
        let prefix = history.ops_before(end);
        // A search with pruning gets stuck early, but a new attempt may give up even earlier.
        let farthest = if farthest.blocking_return == end - 1 {
            farthest.clone()
        } else {
            farthest_attempt(history, &prefix)
        };
        let mut ops: Vec<usize> = prefix.iter().map(|op| op.op as usize).collect();
        let last = ops.iter().copied().find(|op| history.operations[*op].ret == end - 1);
        ops.order_by(|op| (Some(*op) == last, history.operations[*op].ret));
        let left_out = ops.len().saturating_sub(DESCRIBED);
        let ops = sorted(ops.split_off(left_out));
        let prefix_end = last.map(|op| PrefixEnd { op, is_impossible: is_shortest });
        Core { ops, left_out, since: None, is_minimal: false, farthest: Some(farthest), prefix_end }
    }
}

/// Looks for a core among the operations near `end` and the operations on the states where the search got
/// stuck. Returns `None` if that needs more than `most` operations near `end`. Without a limit, the core may
/// be the whole history.
fn neighbourhood(
    history: &KeyHistory,
    end: u32,
    farthest: &FarthestConfiguration,
    most: usize,
    budget: &ProofBudget<'_>,
) -> Option<Reduced> {
    let operations = &history.operations;
    let required = farthest.candidates.iter();
    let required = required.filter_map(|op| operations[*op as usize].effect.required_state());
    let states: Vec<u32> = required.chain([farthest.state]).collect();
    let touches = |op: &usize| {
        let effect = operations[*op].effect;
        let touched = [effect.required_state(), effect.resulting_state()];
        touched.into_iter().flatten().any(|state| states.contains(&state))
    };
    let mut related: Vec<usize> = (0..operations.len()).filter(touches).collect();
    if related.len() > RELATED {
        related.clear();
    }
    let count = operations.len();
    let called = operations.partition_point(|operation| operation.call < end);
    let mut reach = 8;
    loop {
        let near = called.saturating_sub(reach)..called.saturating_add(reach / 8).min(count);
        let is_all = near.len() == count || budget.is_spent();
        if reach > most && !is_all {
            return None;
        }
        let ops =
            if is_all { (0..count).collect() } else { sorted(related.iter().copied().chain(near).collect()) };
        match Reducer::new(history, history.relevant_to(&ops), budget).core(&ops) {
            Ok(Some(core)) => return Some(core),
            Ok(None) | Err(_) if is_all => return Some((ops, false)),
            Ok(None) | Err(_) => reach *= 2,
        }
    }
}

/// Finds a *recent* core, which holds for any state before some event. Returns the core before its reduction,
/// with the reducer for it, and that event.
///
/// If a few values are written repeatedly, any write of a value may explain any read of it, so an ordinary
/// core contains most writes. But shortly before the end of the shortest prefix without an order, there is an
/// event after which the operations have no order from *any* state. Operations that returned before that
/// event are irrelevant; operations that were open at that event may have taken effect already.
fn recent<'a>(
    history: &KeyHistory,
    end: u32,
    most: usize,
    budget: &'a ProofBudget<'a>,
) -> Option<(Reducer<'a>, Vec<usize>, u32)> {
    let operations = &history.operations;
    let called = operations.partition_point(|operation| operation.call < end);
    let mut reach = 8;
    while !budget.is_spent() {
        let first = called.saturating_sub(reach);
        let since = operations.get(first)?.call;
        let is_open = |op: &usize| operations[*op].ret > since && !operations[*op].effect.is_read_only();
        let relevant = (0..first).filter(is_open).chain(first..called).collect();
        let mut reducer = Reducer::new(history, relevant, budget);
        let required = reducer.history.operations.iter().filter_map(|op| op.effect.required_state());
        reducer.initial_states.extend(required);
        reducer.initial_states.sort_unstable();
        reducer.initial_states.dedup();
        // An operation that returned after `end` may have seen an operation that was called after `end`.
        let ended: Vec<usize> = (first..called).filter(|op| operations[*op].ret < end).collect();
        if let Ok(Some(core)) = reducer.contradiction(&ended) {
            return Some((reducer, core, since));
        }
        if first == 0 || reach >= most {
            break;
        }
        reach *= 2;
    }
    None
}

/// Whether the last few operations before the event `end` have no valid order, whatever the state was before
/// them. This is a shortcut: the full search would first try all orders of the earlier operations.
pub(crate) fn has_recent_core(history: &KeyHistory, end: u32, budget: &Budget<'_>) -> bool {
    history.knows_all_effects() && recent(history, end, RELATED, &ProofBudget::after(0, budget)).is_some()
}

/// The initial state from which a search of these operations gets farthest.
fn state_before(history: &mut KeyHistory, ops: &[usize]) -> u32 {
    let search_ops = history.relaxed(ops.iter().copied(), ops);
    let required = ops.iter().filter_map(|op| history.operations[*op].effect.required_state());
    let mut states: Vec<u32> = required.chain([history.initial]).collect();
    states.dedup();
    let placed = states.into_iter().map(|state| {
        history.initial = state;
        let attempt = farthest_attempt(history, &search_ops);
        (attempt.blocking_return, attempt.placed, state)
    });
    placed.max().map_or(0, |(.., state)| state)
}

/// Finds cores among a few operations of a history.
struct Reducer<'a> {
    /// An excerpt of the history with only the relevant operations.
    history: KeyHistory,
    /// The index in the whole history of each operation of the excerpt, sorted.
    relevant: Vec<usize>,
    budget: &'a ProofBudget<'a>,
    /// The possible initial states. Operations are a contradiction only if they have no order from any of
    /// these.
    initial_states: Vec<u32>,
    /// All operations that may change the state, sorted by their effects, as the search groups them.
    updates: Vec<usize>,
    /// Memory reused by each search: which operations are kept, and the input of the search.
    is_kept: Vec<bool>,
    search_ops: Vec<SearchOp>,
    search: Search,
}

impl<'a> Reducer<'a> {
    fn new(history: &KeyHistory, relevant: Vec<usize>, budget: &'a ProofBudget<'a>) -> Reducer<'a> {
        let history = history.excerpt(&relevant);
        let effect = |op: &usize| history.operations[*op].effect;
        let mut updates: Vec<usize> = (0..relevant.len()).filter(|op| !effect(op).is_read_only()).collect();
        updates.order_by(|op| (effect(op).resulting_state(), effect(op).required_state()));
        Reducer {
            initial_states: vec![history.initial],
            is_kept: vec![false; relevant.len()],
            history,
            relevant,
            budget,
            updates,
            search_ops: Vec::new(),
            search: Search::default(),
        }
    }

    /// Reduces `ops`, which are indices in the whole history, to a core. Returns `None` if they are no
    /// contradiction: they have an order when all other operations may happen at any time or never.
    fn core(&mut self, ops: &[usize]) -> Result<Option<Reduced>, OutOfBudget> {
        Ok(self.contradiction(ops)?.map(|core| self.reduce(core)))
    }

    /// If `ops` are a contradiction, returns a part of them that is one too, as indices in the excerpt.
    fn contradiction(&mut self, ops: &[usize]) -> Result<Option<Vec<usize>>, OutOfBudget> {
        let mut core: Vec<usize> = ops.iter().filter_map(|op| self.relevant.binary_search(op).ok()).collect();
        Ok(self.is_contradiction(&mut core, &[])?.then_some(core))
    }

    /// Removes as many operations from a [`contradiction`](Reducer::contradiction) as possible. Returns the
    /// rest as indices in the whole history.
    ///
    /// Reads are removed first. So the core prefers updates to reads: "9 was written" is simpler evidence
    /// than "9 was read".
    fn reduce(&mut self, mut core: Vec<usize>) -> Reduced {
        let stage_of = |effect| match effect {
            Effect::ReadOnly => 0,
            Effect::Read(_) => 1,
            Effect::Write(_) | Effect::Cas(..) | Effect::Unknown => 2,
        };
        let mut is_minimal = true;
        for stage in 0..3 {
            let (part, rest): (Vec<usize>, Vec<usize>) =
                core.iter().partition(|op| stage_of(self.history.operations[**op].effect) == stage);
            let (part, is_part_minimal) = self.reduce_part(part, &rest);
            core = rest;
            core.extend(part);
            is_minimal &= is_part_minimal;
        }
        (sorted(core.into_iter().map(|op| self.relevant[op]).collect()), is_minimal)
    }

    /// Removes as many operations from `part` as possible, in groups that get smaller, while `rest` is kept.
    fn reduce_part(&mut self, mut part: Vec<usize>, rest: &[usize]) -> Reduced {
        let mut group = if part.len() > ONE_BY_ONE { part.len().div_ceil(GROUPS) } else { 1 };
        let mut is_minimal = true;
        while group > 0 {
            let (mut kept, mut open) = (rest.to_vec(), part);
            while !open.is_empty() {
                let others = open.split_off(group.min(open.len()));
                let tried = std::mem::replace(&mut open, others);
                let is_contradiction = self.is_contradiction(&mut open, &kept);
                if is_contradiction != Ok(true) {
                    is_minimal &= is_contradiction.is_ok() || group > 1;
                    kept.extend(tried);
                }
                if self.budget.is_spent() {
                    kept.append(&mut open);
                    is_minimal = false;
                }
            }
            part = kept.split_off(rest.len());
            // Relaxing more operations only allows more orders. So a needed operation stays needed, and one
            // pass over single operations is enough.
            group = if group == 1 || !is_minimal { 0 } else { group.div_ceil(SHRINK) };
        }
        (part, is_minimal)
    }

    /// Whether no order exists when all operations except `open` and `kept` are relaxed. If so, also removes
    /// from `open` the operations that did not block the search.
    fn is_contradiction(&mut self, open: &mut Vec<usize>, kept: &[usize]) -> Result<bool, OutOfBudget> {
        let with_kept = |open: &[usize]| [open, kept].concat();
        self.search.record_blockers();
        let has_no_order = self.has_no_order(&with_kept(open));
        if let Some(blockers) = self.search.take_blockers().filter(|_| has_no_order == Ok(true)) {
            let blocks = |op: &usize| blockers.contains(&(*op as u32));
            let fewer: Vec<usize> = open.iter().copied().filter(blocks).collect();
            if fewer.len() < open.len() && self.has_no_order(&with_kept(&fewer)) == Ok(true) {
                *open = fewer;
            }
        }
        has_no_order
    }

    /// Whether no order exists when all operations except `keep` are relaxed.
    fn has_no_order(&mut self, keep: &[usize]) -> Result<bool, OutOfBudget> {
        if keep.is_empty() {
            return Ok(false);
        }
        for op in keep {
            self.is_kept[*op] = true;
        }
        self.search_ops.clear();
        let relaxed = self.updates.iter().filter(|op| !self.is_kept[**op]);
        self.search_ops.extend(relaxed.map(|op| SearchOp { op: *op as u32, call: 0, ret: NEVER }));
        for (operation, op) in self.history.operations.iter().zip(0..) {
            if std::mem::take(&mut self.is_kept[op as usize]) {
                self.search_ops.push(SearchOp { op, call: operation.call, ret: operation.ret });
            }
        }
        for state in &self.initial_states {
            self.history.initial = *state;
            if self.budget.has_order(&mut self.history, &mut self.search, &self.search_ops)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

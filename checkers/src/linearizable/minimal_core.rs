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
//!
//! Cores are taken from the shortest prefix without an order. So every core contains the culprit.

use std::cell::Cell;

use super::key_history::{KeyHistory, NEVER, Operation, SearchOp, sorted};
use super::monitors::Conflict;
use super::prefix::Prefix;
use super::search::{FarthestConfiguration, Search};
use super::solver::{OutOfBudget, farthest_attempt, has_order};
use super::stale::{self, Proof};
use crate::Budget;
use crate::linearizable::Effect;
use crate::sort::OrderBy;

/// The step limit of one search that only makes a proof smaller.
const STEPS_PER_SEARCH: u64 = 1_000_000;

/// All searches for a core together may take `MIN_STEPS`, plus one step for every `SHARE` configurations that
/// the check itself visited. The violation is certain by then, and a quick core that is not minimal is more
/// useful than a minimal core much later. Finding the shortest prefix may take as many steps again.
const MIN_STEPS: u64 = 2_000_000;
const SHARE: u64 = 4;

/// Showing that no earlier result is impossible takes a search of the whole prefix. That may take this many
/// steps for each operation, and `MIN_STEPS_FOR_CULPRIT` more.
const STEPS_PER_OP: u64 = 16;
const MIN_STEPS_FOR_CULPRIT: u64 = 20_000;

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

/// Where a core needs no search, one for the longest order runs if there are at most this many operations.
const ATTEMPTED: usize = 10_000;

/// If a core has more operations than this, it is too large to read. It is then replaced by a *recent* core
/// if that is smaller: operations shortly before the violation that have no order from any earlier state.
const SCREENFUL: usize = 8;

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
    /// The operation with the last result.
    pub(crate) culprit: usize,
    /// False if only an earlier result may be impossible, and that of `culprit` may be correct.
    pub(crate) is_certain: bool,
    /// Whether the core is a whole prefix that was not reduced.
    pub(crate) is_prefix: bool,
}

/// The budget of the checker, and the steps that are left for making the proof of a violation smaller.
pub(crate) struct ProofBudget<'a> {
    pub(super) checker: &'a Budget<'a>,
    steps_left: Cell<u64>,
    steps_per_search: u64,
}

impl<'a> ProofBudget<'a> {
    /// The budget after a check that visited so many configurations.
    pub(crate) fn after(configurations: u64, checker: &'a Budget<'a>) -> ProofBudget<'a> {
        let steps_left = Cell::new(MIN_STEPS + configurations / SHARE);
        ProofBudget { checker, steps_left, steps_per_search: STEPS_PER_SEARCH }
    }

    /// This budget, with enough more steps for an easy search of so many operations.
    pub(super) fn with_search_of(self, operations: usize) -> ProofBudget<'a> {
        let more = operations as u64 * STEPS_PER_OP;
        self.steps_left.update(|left| left + more);
        ProofBudget { steps_per_search: self.steps_per_search + more, ..self }
    }

    /// The budget for looking for a better culprit among so many operations, when one is known already.
    pub(super) fn for_culprit(operations: usize, checker: &'a Budget<'a>) -> ProofBudget<'a> {
        let steps = MIN_STEPS_FOR_CULPRIT;
        ProofBudget { checker, steps_left: Cell::new(steps), steps_per_search: steps }
            .with_search_of(operations)
    }

    /// Decides whether `ops` have an order, and spends the steps that this takes.
    pub(super) fn has_order(
        &self,
        history: &mut KeyHistory,
        search: &mut Search,
        ops: &[SearchOp],
    ) -> Result<bool, OutOfBudget> {
        let limit = self.steps_per_search.min(self.steps_left.get());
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

/// Finds a core of `history`, which is cut to this prefix. `stuck` is where the check's search has ended, if
/// one ran.
///
/// Returns `None` if a search finds an order for the conflict of a monitor. Then the monitor is wrong.
pub(super) fn find(
    history: &mut KeyHistory,
    prefix: &Prefix,
    stuck: Option<&FarthestConfiguration>,
    budget: &ProofBudget<'_>,
) -> Option<Core> {
    let last = history.operations.iter().rposition(|operation| operation.ret == prefix.end - 1)?;
    let attempt = |history: &mut KeyHistory| farthest_attempt(history, &history.all_ops());
    let short_attempt =
        |history: &mut KeyHistory| (history.operations.len() <= ATTEMPTED).then(|| attempt(history));
    if let Some(Proof { ops, since }) = stale::proof(history, last) {
        let (is_minimal, farthest) = (history.object.reduces_cores(), short_attempt(history));
        return Some(Core { since, farthest, ..Core::new(history, (ops, is_minimal), last) });
    }
    // A relaxed update keeps its result, so a contradiction may seem to need no culprit that is an update.
    let culprit = prefix.is_shortest.then_some(last);
    if let Some(conflict) = &prefix.conflict {
        let reduced = confirm(history, conflict, culprit, budget)?;
        return Some(Core { farthest: short_attempt(history), ..Core::new(history, reduced, last) });
    }
    let farthest = attempt(history);
    if history.object.reduces_cores() {
        let (reduced, since) = search_for_core(history, prefix.end, culprit, &farthest, budget)?;
        // If the reduction gave up, the last result may be a correct one from after the violation.
        if reduced.1 || prefix.is_shortest {
            return Some(Core { since, farthest: Some(farthest), ..Core::new(history, reduced, last) });
        }
    }
    // A search with pruning gets stuck early, but a new attempt may give up even earlier.
    let farthest = stuck.filter(|stuck| stuck.blocking_return == prefix.end - 1).cloned().unwrap_or(farthest);
    let all = Core::new(history, ((0..history.operations.len()).collect(), false), last);
    Some(Core { farthest: Some(farthest), is_certain: prefix.is_shortest, is_prefix: true, ..all })
}

/// Confirms with a search that the conflict found by a monitor has no order, and reduces it.
fn confirm(
    history: &KeyHistory,
    conflict: &Conflict,
    culprit: Option<usize>,
    budget: &ProofBudget<'_>,
) -> Option<Reduced> {
    let is_in_prefix = |op: &usize| history.operations.get(*op).is_some_and(Operation::constrains);
    let ops = sorted(conflict.ops.iter().copied().filter(is_in_prefix).chain(culprit).collect());
    let relevant = history.relevant_to(&ops);
    if relevant.len() > CONFIRMED {
        return Some((ops, false));
    }
    Reducer::new(history, relevant, budget).core(&ops, culprit).unwrap_or(Some((ops, false)))
}

/// Searches a prefix for a core. Also returns the event at which it starts, if it is a recent core.
fn search_for_core(
    history: &KeyHistory,
    end: u32,
    culprit: Option<usize>,
    farthest: &FarthestConfiguration,
    budget: &ProofBudget<'_>,
) -> Option<(Reduced, Option<u32>)> {
    let knows_all_effects = history.knows_all_effects();
    let most = if knows_all_effects { RELATED } else { usize::MAX };
    let near = neighbourhood(history, culprit, farthest, most, budget);
    let size = near.as_ref().map_or(usize::MAX, |(ops, _)| ops.len());
    if knows_all_effects
        && size > SCREENFUL
        && let Some((mut reducer, ops, since)) = recent(history, end, usize::MAX, budget)
        && let reduced = reducer.reduce(ops, culprit)
        && reduced.0.len() < size
    {
        return Some((reduced, Some(since)));
    }
    Some((near.or_else(|| neighbourhood(history, culprit, farthest, usize::MAX, budget))?, None))
}

impl Core {
    /// Builds a core of the prefix that ends with the operation `last`. A large core keeps only the culprit
    /// and the operations nearest to it.
    fn new(history: &KeyHistory, (mut ops, is_minimal): Reduced, last: usize) -> Core {
        let operations = &history.operations;
        // If the prefix is not the shortest, its core may end earlier.
        let culprit = history.last_result(&ops, operations[last].ret).unwrap_or(last);
        let end = operations[culprit].ret;
        ops.retain(|op| operations[*op].call < end && operations[*op].constrains());
        let left_out = ops.len().saturating_sub(DESCRIBED);
        if left_out > 0 {
            let is_open = |op: usize| operations[op].ret == NEVER;
            ops.order_by(|op| {
                (*op == culprit, if is_open(*op) { operations[*op].call } else { operations[*op].ret })
            });
            ops = sorted(ops.split_off(left_out));
        }
        let is_minimal = is_minimal && left_out == 0;
        Core {
            ops,
            left_out,
            since: None,
            is_minimal,
            farthest: None,
            culprit,
            is_certain: true,
            is_prefix: false,
        }
    }
}

/// Looks for a core among the operations at the end of a prefix and the operations on the states where the
/// search got stuck. Returns `None` if that needs more than `most` operations at the end. Without a limit,
/// the core may be the whole history.
fn neighbourhood(
    history: &KeyHistory,
    culprit: Option<usize>,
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
    let mut reach = 8;
    loop {
        let near = count.saturating_sub(reach)..count;
        let is_all = near.len() == count || budget.is_spent();
        if reach > most && !is_all {
            return None;
        }
        let ops = if is_all {
            (0..count).collect()
        } else {
            sorted(related.iter().copied().chain(near).chain(culprit).collect())
        };
        match Reducer::new(history, history.relevant_to(&ops), budget).core(&ops, culprit) {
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
    let called = history.called_before(end);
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
    fn core(&mut self, ops: &[usize], culprit: Option<usize>) -> Result<Option<Reduced>, OutOfBudget> {
        Ok(self.contradiction(ops)?.map(|core| self.reduce(core, culprit)))
    }

    /// If `ops` are a contradiction, returns a part of them that is one too, as indices in the excerpt.
    fn contradiction(&mut self, ops: &[usize]) -> Result<Option<Vec<usize>>, OutOfBudget> {
        let mut core: Vec<usize> = ops.iter().filter_map(|op| self.relevant.binary_search(op).ok()).collect();
        Ok(self.is_contradiction(&mut core, &[])?.then_some(core))
    }

    /// Removes as many operations from a [`contradiction`](Reducer::contradiction) as possible, but not
    /// the `culprit`. Returns the rest. Both are indices in the whole history.
    ///
    /// Reads are removed first. So the core prefers updates to reads: "9 was written" is simpler evidence
    /// than "9 was read".
    fn reduce(&mut self, mut core: Vec<usize>, culprit: Option<usize>) -> Reduced {
        let culprit = culprit.and_then(|op| self.relevant.binary_search(&op).ok());
        core.extend(culprit.filter(|op| !core.contains(op)));
        let stage_of = |effect| match effect {
            Effect::ReadOnly => 0,
            Effect::Read(_) => 1,
            Effect::Write(_) | Effect::Cas(..) | Effect::Unknown => 2,
        };
        let mut is_minimal = true;
        for stage in 0..3 {
            let is_tried =
                |op: usize| Some(op) != culprit && stage_of(self.history.operations[op].effect) == stage;
            let (part, rest): (Vec<usize>, Vec<usize>) = core.iter().partition(|op| is_tried(**op));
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

//! The checker of linearizability, for any model.

use std::collections::BTreeMap;

use rashomon_core::{History, HistoryError, Verdict};
use serde_json::json;

use super::evidence::anomaly;
use super::key_history::KeyHistory;
use super::minimal_core::ProofBudget;
use super::prefix::{self, Prefix};
use super::recording::Recording;
use super::solver::{KeyResult, OutOfBudget, Solution, solve};
use super::witness::Replay;
use crate::archive::{Archive, Excerpt};
use crate::describe::describe;
use crate::linearizable::DataType;
use crate::recorder::{self, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};

/// If the search gives up, the verdict names at most this many of the operations that could have come next.
const NAMED: usize = 8;

/// Checks whether a history is linearizable for a model.
///
/// - *Valid*: every key has an order, which was replayed step by step.
/// - *Invalid*: one key has no order. Two searches with different fingerprints confirmed that, or a monitor
///   and a search. The anomaly shows the *culprit*: the operation whose result ends the shortest prefix of
///   the history that has no order. Its events are a few operations up to the culprit that no order explains,
///   and the writers of their values. Its details contain what a diagram needs. A lock with two holders is
///   shown by their two acquires. For a model that does not [reduce cores](DataType::reduces_cores), the
///   events are the last operations before the culprit.
/// - *Unknown*: the budget ran out, the model does not support an operation, or no result could be wrong.
#[derive(Clone, Debug)]
pub struct Linearizable<M> {
    pub(super) name: &'static str,
    pub(super) model: M,
    pub(super) use_monitors: bool,
}

impl<M: DataType> Linearizable<M> {
    /// A checker for a model, with a generic name.
    pub fn new(model: M) -> Linearizable<M> {
        Linearizable::named("linearizable", model)
    }

    /// A checker for a model, with its own name.
    pub fn named(name: &'static str, model: M) -> Linearizable<M> {
        Linearizable { name, model, use_monitors: true }
    }

    /// Returns this checker without the *monitors*, the near-linear algorithms for special cases. It then
    /// uses the general search for every key.
    pub fn by_search(mut self) -> Linearizable<M> {
        self.use_monitors = false;
        self
    }
}

impl<M: DataType> Checker for Linearizable<M> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::new(Recording::new(self.clone())), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::new(Recording::new(self.clone())))))
    }
}

/// The statistic with the [late reads without a result](KeyHistory::late_unrecorded).
pub(crate) const LATE_UNRECORDED: &str = "late_unrecorded";

/// Checks the keys of a history, whose operations can be read again from the archive. Does not depend on the
/// type of the model, so it is compiled only once.
pub(super) fn check(
    name: &'static str,
    use_monitors: bool,
    mut keys: Vec<KeyHistory>,
    replay: &Replay<'_>,
    archive: &dyn Archive,
    budget: &Budget<'_>,
) -> Verdict {
    let solution = solve(&mut keys, use_monitors, budget);
    let checker = KeyChecker { name, use_monitors, archive, budget, replay };
    let verdict = checker.verdict(&mut keys, &solution).unwrap_or_else(|error| {
        Verdict::unknown(name, format!("cannot read the operations that the verdict names again: {error}"))
    });
    let mut methods: BTreeMap<&str, u64> = BTreeMap::new();
    let mut reasons: BTreeMap<&str, BTreeMap<&str, u64>> = BTreeMap::new();
    for &(method, reason) in &solution.methods {
        *methods.entry(method).or_default() += 1;
        *reasons.entry(method).or_default().entry(reason).or_default() += 1;
    }
    let sum = |count: fn(&KeyHistory) -> usize| keys.iter().map(count).sum::<usize>();
    let verdict = match sum(|key| key.unrecorded) {
        0 => verdict,
        _ => verdict.with_stat(LATE_UNRECORDED, sum(|key| key.late_unrecorded)),
    };
    verdict
        .with_stat("model", keys[0].object.model_name())
        .with_stat("keys", keys.len())
        .with_stat("operations", sum(|key| key.operations.len()))
        .with_stat("unconstraining", sum(|key| key.unconstraining))
        .with_stat("unrecorded", sum(|key| key.unrecorded))
        .with_stat("configurations", solution.configurations)
        .with_stat("methods", json!(methods))
        .with_stat("why", json!(reasons))
}

struct KeyChecker<'a> {
    name: &'static str,
    use_monitors: bool,
    archive: &'a dyn Archive,
    budget: &'a Budget<'a>,
    replay: &'a Replay<'a>,
}

impl KeyChecker<'_> {
    fn verdict(&self, keys: &mut [KeyHistory], solution: &Solution) -> Result<Verdict, HistoryError> {
        for (key, (result, history)) in solution.results.iter().zip(keys.iter_mut()).enumerate() {
            let size = history.operations.len();
            let found = match result {
                KeyResult::NoOrder(farthest) => {
                    let budget =
                        ProofBudget::after(solution.configurations, self.budget).with_search_of(size);
                    prefix::after_search(history, farthest, &budget)
                }
                KeyResult::Conflict(conflict) => {
                    prefix::after_monitor(history, conflict, &ProofBudget::for_culprit(size, self.budget))
                }
                KeyResult::Order(_) | KeyResult::Undecided { .. } => continue,
            };
            let invalid = match found {
                Ok(Some(found)) => self.invalid(keys, solution, key, found)?,
                Ok(None) => None,
                Err(out_of_budget) => {
                    let cause = out_of_budget.cause().map(|text| text + " before a violation was confirmed");
                    return self.unknown(keys, solution, cause);
                }
            };
            let disagreement = || "two algorithms disagree about a key".to_owned().into();
            return invalid.map_or_else(|| self.unknown(keys, solution, disagreement()), Ok);
        }
        if let Some(cause) = solution.out_of_budget.map(OutOfBudget::cause) {
            return self.unknown(keys, solution, cause);
        }
        if let Some(reason) = says_nothing(keys) {
            return Ok(reason.verdict(self.name));
        }
        let orders = solution.results.iter().zip(&*keys).filter_map(|(result, history)| {
            let KeyResult::Order(order) = result else { return None };
            let calls = order.iter().map(|op| history.operations[*op as usize].call);
            Some((history.key.as_deref(), calls.collect()))
        });
        let orders: Vec<(Option<&str>, Vec<u32>)> = orders.collect();
        Ok(match (self.replay)(&orders) {
            Ok(()) => {
                let operations: usize = orders.iter().map(|(_, order)| order.len()).sum();
                let summary = match keys.len() {
                    1 => format!("{operations} operations are linearizable; the order found was replayed"),
                    keys => format!(
                        "{operations} operations on {keys} keys are linearizable; the order found for each key was \
                         replayed"
                    ),
                };
                Verdict::valid(self.name, summary)
            }
            Err(reason) => Verdict::unknown(self.name, format!("the order found is wrong: {reason}")),
        })
    }

    /// Builds the verdict after the key with the index `first` has shown this prefix. It is about another key
    /// if that has an earlier culprit. `None` if two algorithms disagree.
    fn invalid(
        &self,
        keys: &mut [KeyHistory],
        solution: &Solution,
        first: usize,
        found: Prefix,
    ) -> Result<Option<Verdict>, HistoryError> {
        let is_open = |key: &usize| *key != first && !matches!(solution.results[*key], KeyResult::Order(_));
        let others: Vec<usize> = (0..keys.len()).filter(is_open).collect();
        let size = others.iter().map(|key| keys[*key].called_before(found.end)).sum();
        let budget = ProofBudget::for_culprit(size, self.budget);
        let (mut key, mut is_first, mut found) = (first, found.is_shortest, found);
        for other in others {
            match prefix::before(&mut keys[other], found.end - 1, self.use_monitors, &budget) {
                Ok(None) => {}
                Ok(Some(earlier)) if earlier.is_shortest || earlier.conflict.is_some() => {
                    is_first &= earlier.is_shortest;
                    (key, found) = (other, earlier);
                }
                Ok(Some(_)) | Err(_) => is_first = false,
            }
        }
        let stuck = match &solution.results[key] {
            KeyResult::NoOrder(farthest) => Some(farthest),
            _ => None,
        };
        let budget = ProofBudget::after(solution.configurations, self.budget);
        Ok(anomaly(self.archive, &mut keys[key], &found, stuck, &budget)?.map(|mut anomaly| {
            anomaly.details.insert("first".to_owned(), is_first.into());
            let key = prefix(self.name, anomaly.key.as_deref());
            Verdict::invalid(self.name, format!("{key}{}: {}", anomaly.name, anomaly.because), vec![anomaly])
        }))
    }

    /// Builds the unknown verdict if some keys are undecided. It describes the key at which the fewest
    /// operations could come next: how far the search got, and which operations these are.
    fn unknown(
        &self,
        keys: &[KeyHistory],
        solution: &Solution,
        cause: Undecided,
    ) -> Result<Verdict, HistoryError> {
        let undecided = solution.results.iter().zip(keys).filter_map(|(result, history)| match result {
            KeyResult::Undecided { farthest, size } => Some((farthest, *size, history)),
            KeyResult::NoOrder(farthest) => Some((farthest, history.operations.len(), history)),
            KeyResult::Conflict(_) | KeyResult::Order(_) => None,
        });
        let started = undecided.filter(|(farthest, _, _)| !farthest.candidates.is_empty());
        let mut verdict = cause.verdict(self.name);
        if let Some((farthest, size, history)) =
            started.min_by_key(|(farthest, _, _)| farthest.candidates.len())
        {
            let candidates = farthest.candidates.iter().map(|op| history.operations[*op as usize]);
            let stuck = candidates.clone().find(|operation| operation.ret == farthest.blocking_return);
            let stuck = stuck.map(|operation| operation.call);
            let calls: Vec<u32> = candidates.map(|operation| operation.call).collect();
            let shown = &calls[..calls.len().min(NAMED)];
            let excerpt = Excerpt::new(self.archive, shown.iter().copied().chain(stuck))?;
            let name = |call: &u32| format!("{} (op {call})", describe(&excerpt.pair(*call)));
            let past = stuck.iter().map(|call| format!("; no order found gets past {}", name(call)));
            let more = match calls.len() - shown.len() {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            verdict.unknown.push(format!(
                "{}{} of {size} operations placed{}; candidates for the next place: {}{more}",
                prefix(self.name, history.key.as_deref()),
                farthest.placed,
                past.collect::<String>(),
                shown.iter().map(name).collect::<Vec<_>>().join(", ")
            ));
            let window = json!({
                "key": history.key,
                "ops": calls,
                "farthest": farthest.blocking_return,
                "stuck": stuck,
                "placed": farthest.placed,
                "configurations": solution.configurations,
            });
            verdict = verdict.with_stat("window", window);
        }
        let decided = solution.results.iter().filter(|result| matches!(result, KeyResult::Order(_))).count();
        let undecided = keys.len() - decided;
        verdict.summary = format!(
            "{} after {} configurations, {undecided} of {} keys undecided",
            verdict.summary,
            solution.configurations,
            keys.len()
        );
        Ok(verdict.with_stat("undecided", undecided))
    }
}

/// If no operation has a result that could have been wrong, the history proves nothing. Returns that reason
/// for an unknown verdict.
pub(crate) fn says_nothing(keys: &[KeyHistory]) -> Option<Undecided> {
    if keys.iter().any(KeyHistory::has_results) {
        return None;
    }
    let operations: usize = keys.iter().map(|key| key.operations.len() + key.unconstraining).sum();
    let unrecorded: usize = keys.iter().map(|key| key.unrecorded).sum();
    Some(Undecided::vacuous(&if unrecorded == 0 {
        format!("none of {operations} operations returned a result that depends on the others")
    } else {
        format!(
            "{unrecorded} reads succeeded, and none says what it read; a read of null counts as one that was \
             not recorded, unless null is a value here"
        )
    }))
}

fn prefix(checker: &str, key: Option<&str>) -> String {
    let noun = crate::registry::find(checker).and_then(|entry| entry.noun).unwrap_or("key");
    key.map_or_else(String::new, |key| format!("{noun} {key}: "))
}

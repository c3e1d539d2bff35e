//! Chooses the explanation for a *core*, the few operations that prove a violation, and formats the phrases
//! that all explanations share.

use rashomon_core::history::Pair;
use rashomon_core::{HistoryError, Kind, Value};

use crate::archive::{Archive, Excerpt};
use crate::describe::{describe, node, operation, short};
use crate::linearizable::evidence::Evidence;
use crate::linearizable::key_history::{KeyHistory, NEVER, Operation};
use crate::linearizable::search::FarthestConfiguration;
use crate::linearizable::{CollectionOp, ObjectType};

/// Maximum number of operations that a sentence lists.
const LISTED: usize = 6;

/// The name of a violation that has no better one.
pub(super) const GENERAL: &str = "nonlinearizable";

/// The name of an anomaly, and the reason in words.
pub(in crate::linearizable) struct Explanation {
    pub(in crate::linearizable) name: String,
    pub(in crate::linearizable) because: String,
    /// One more operation for the evidence, such as a write that failed, in the form of the details.
    pub(in crate::linearizable) source: Option<Value>,
}

impl Explanation {
    pub(super) fn new(name: impl Into<String>, because: String) -> Explanation {
        Explanation { name: name.into(), because, source: None }
    }
}

/// Explains why the evidence has no order, as specifically as possible. `attempt` is the longest order of its
/// operations.
pub(in crate::linearizable) fn explain(
    archive: &dyn Archive,
    excerpt: &Excerpt,
    history: &KeyHistory,
    evidence: &Evidence,
    attempt: &FarthestConfiguration,
) -> Result<Explanation, HistoryError> {
    let Evidence { core, .. } = evidence;
    let culprit = history.operations[core.culprit];
    let in_prefix = |op: &usize| {
        let operation = history.operations[*op];
        Operation { ret: if operation.ret > culprit.ret { NEVER } else { operation.ret }, ..operation }
    };
    let explainer = Explainer {
        archive,
        excerpt,
        history,
        evidence,
        attempt,
        culprit,
        core: core.ops.iter().map(in_prefix).collect(),
        ops: core.ops.iter().map(|op| history.object.collection_op(*op)).collect(),
    };
    if core.is_prefix {
        return Ok(Explanation::new(GENERAL, explainer.no_order_of_prefix()));
    }
    match history.object.object_type() {
        // A lock has no reads or writes.
        ObjectType::Register if history.object.lock_op(0).is_some() => Ok(explainer.no_order(GENERAL)),
        ObjectType::Register => explainer.register(),
        ObjectType::Queue | ObjectType::Stack | ObjectType::PriorityQueue => explainer.queue(),
        ObjectType::Set => explainer.set_element(),
        ObjectType::GrowOnlySet | ObjectType::GrowOnlyList => explainer.grow_only(),
    }
}

pub(super) struct Explainer<'a> {
    pub(super) archive: &'a dyn Archive,
    excerpt: &'a Excerpt,
    /// The whole history of the key, also after the culprit.
    pub(super) history: &'a KeyHistory,
    evidence: &'a Evidence,
    attempt: &'a FarthestConfiguration,
    pub(super) culprit: Operation,
    /// The operations that prove the violation, in the order of their calls. Those that returned after the
    /// culprit are pending.
    pub(super) core: Vec<Operation>,
    /// What each operation of `core` does to a collection.
    pub(super) ops: Vec<CollectionOp>,
}

/// The names for a value that no operation had written when the culprit found it.
pub(super) struct Unwritten<'a> {
    /// Says what the culprit found: `read -> 5 (op 2) on n1 found the value 5`.
    pub(super) fact: String,
    /// What an update does to a value: `written`, `enqueued`.
    pub(super) verb: &'a str,
    /// The name if an update with the value had failed.
    pub(super) failed: &'a str,
    /// The name if one began only later.
    pub(super) later: &'a str,
    /// The name if there is none.
    pub(super) never: &'a str,
}

/// Names an operation in an explanation: `write 9 (op 790)`.
fn name(pair: &Pair<'_>) -> String {
    format!("{} (op {})", describe(pair), pair.invoke.index)
}

/// Names an operation with its node, as in `read -> 7 (op 812) on n3`, or with its process if the node is
/// unknown.
pub(super) fn full_name(pair: &Pair<'_>) -> String {
    match node(pair) {
        Some(node) => format!("{} on {node}", name(pair)),
        None => format!("{} by process {}", name(pair), pair.invoke.process),
    }
}

impl<'a> Explainer<'a> {
    pub(super) fn pair(&self, operation: &Operation) -> Pair<'a> {
        self.excerpt.pair(operation.call)
    }

    pub(super) fn name(&self, operation: &Operation) -> String {
        name(&self.pair(operation))
    }

    pub(super) fn full_name(&self, operation: &Operation) -> String {
        full_name(&self.pair(operation))
    }

    /// The operations of the key that began before the culprit ended.
    pub(super) fn prefix(&self) -> &'a [Operation] {
        &self.history.operations[..self.history.called_before(self.culprit.ret)]
    }

    /// The same operations, each with what it does to a collection.
    pub(super) fn prefix_ops(&self) -> impl Iterator<Item = (&'a Operation, CollectionOp)> {
        self.prefix().iter().zip(self.history.collection_ops())
    }

    /// The index of an operation in the history of the key.
    pub(super) fn index(&self, operation: &Operation) -> usize {
        self.history.called_before(operation.call)
    }

    /// The operations of the core besides the culprit.
    pub(super) fn others(&self) -> Vec<Operation> {
        self.core.iter().filter(|operation| **operation != self.culprit).copied().collect()
    }

    pub(super) fn state(&self, state: u32) -> String {
        short(&self.history.object.show(state))
    }

    /// Lists operations in a sentence: `write 1 (op 0), write 2 (op 2) and read -> 3 (op 4)`. Of many, it
    /// names the last ones.
    pub(super) fn list(&self, operations: &[Operation]) -> String {
        let (earlier, listed) = operations.split_at(operations.len().saturating_sub(LISTED));
        let earlier = (!earlier.is_empty()).then(|| format!("{} earlier", earlier.len()));
        let names: Vec<String> = earlier.into_iter().chain(listed.iter().map(|one| self.name(one))).collect();
        match names.as_slice() {
            [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
            names => names.concat(),
        }
    }

    /// The general explanation, for a core of no known shape. It reads like `dequeue -> 2 (op 4) on n1 is
    /// impossible: no order of these 4 operations explains their results: ...`.
    pub(super) fn no_order(&self, name: &str) -> Explanation {
        let culprit = self.full_name(&self.culprit);
        let all: Vec<Operation> = self.evidence.ops.iter().map(|op| self.history.operations[*op]).collect();
        let reason = match all.len() {
            1 => format!("no order of the other operations explains {culprit}"),
            several => format!(
                "{culprit} is impossible: no order of these {several} operations explains their results: {}",
                self.list(&all)
            ),
        };
        let end = match self.evidence.core.left_out {
            0 if all.len() == 1 => String::new(),
            0 => self.last_state(),
            // Without the earlier operations, the last state would be wrong.
            left_out => format!("; {left_out} earlier operations belong to them"),
        };
        Explanation::new(name, reason + &end)
    }

    /// The explanation for a prefix that was not reduced.
    fn no_order_of_prefix(&self) -> String {
        let (name, count) = (self.full_name(&self.culprit), self.core.len() + self.evidence.core.left_out);
        if !self.evidence.core.is_certain {
            return format!(
                "no order of the {count} operations up to the return of {name} explains their results; the first \
                 impossible result may be an earlier one"
            );
        }
        let reason = match count {
            1 => "the initial state does not allow its result".to_owned(),
            _ => format!("no order of the {count} operations up to its return explains their results"),
        };
        format!("{name} is impossible: {reason}{}", self.last_state())
    }

    /// A clause with the state in which the longest order got stuck. Empty if that was not at the culprit.
    fn last_state(&self) -> String {
        if self.culprit.ret == self.attempt.blocking_return {
            format!("; the longest possible order ends in the state {}", self.state(self.attempt.state))
        } else {
            String::new()
        }
    }

    /// Explains a value that no operation had written when the culprit ended. `is_source` recognizes the
    /// updates with that value.
    pub(super) fn unwritten(
        &self,
        names: &Unwritten<'_>,
        mut is_source: impl FnMut(&Pair<'_>) -> bool,
    ) -> Result<Explanation, HistoryError> {
        let end = u64::from(self.culprit.ret);
        // The last source that failed, and the first that began too late.
        let (mut failed, mut later) = (None::<(u64, String, Value)>, None::<(u64, String)>);
        self.archive.for_each(&mut |pair| {
            let (call, has_failed) = (pair.invoke.index, pair.outcome() == Kind::Fail);
            let is_nearer = if call < end {
                has_failed && failed.as_ref().is_none_or(|(other, ..)| *other < call)
            } else {
                !has_failed && later.as_ref().is_none_or(|(other, _)| call < *other)
            };
            if is_nearer && pair.invoke.key == self.history.key && is_source(pair) {
                if has_failed {
                    failed = Some((call, name(pair), operation(pair)));
                } else {
                    later = Some((call, name(pair)));
                }
            }
        })?;
        let Unwritten { fact, verb, .. } = names;
        Ok(match (failed, later) {
            (Some((_, source, failed)), _) => {
                let because =
                    format!("{fact}, which was not {verb}: {source} failed and did not take effect");
                Explanation { source: Some(failed), ..Explanation::new(names.failed, because) }
            }
            (None, Some((_, source))) => {
                Explanation::new(names.later, format!("{fact} before it was {verb}: {source} began later"))
            }
            (None, None) => Explanation::new(names.never, format!("{fact}, which was never {verb}")),
        })
    }
}

impl<'a> Unwritten<'a> {
    /// The names for the result of a read.
    pub(super) fn read(fact: String, verb: &'a str) -> Unwritten<'a> {
        Unwritten { fact, verb, failed: "dirty-read", later: "future-read", never: "garbage-read" }
    }
}

/// `once`, `twice` or `3 times`.
pub(super) fn times(count: usize) -> String {
    match count {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        more => format!("{more} times"),
    }
}

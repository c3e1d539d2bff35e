//! Chooses the explanation for a *core*, the few operations that prove a violation, and formats the phrases
//! that all explanations share.

use rashomon_core::history::Pair;
use rashomon_core::{HistoryError, Kind};

use crate::archive::{Archive, Excerpt};
use crate::describe::{describe, node, short};
use crate::linearizable::key_history::{KeyHistory, NEVER, Operation};
use crate::linearizable::minimal_core::{Core, PrefixEnd};
use crate::linearizable::search::FarthestConfiguration;
use crate::linearizable::{CollectionOp, ObjectType};

/// Maximum number of operations that a sentence lists.
const LISTED: usize = 6;

/// The name of an anomaly, and the reason in words.
pub(in crate::linearizable) type Explanation = (String, String);

#[expect(clippy::unnecessary_wraps, reason = "each pattern of anomalies has an explanation or none")]
pub(super) fn found(name: impl Into<String>, because: String) -> Option<Explanation> {
    Some((name.into(), because))
}

/// Explains why a core has no order, as specifically as possible. `attempt` is the longest order of its
/// operations.
pub(in crate::linearizable) fn explain(
    archive: &dyn Archive,
    excerpt: &Excerpt,
    history: &KeyHistory,
    core: &Core,
    attempt: &FarthestConfiguration,
) -> Result<Explanation, HistoryError> {
    let operations = core.ops.iter().map(|op| history.operations[*op]).collect();
    let ops = core.ops.iter().map(|op| history.object.collection_op(*op)).collect();
    let explainer = Explainer { excerpt, history, core: operations, ops };
    if let Some(end) = core.prefix_end {
        let because = explainer.no_order_of_prefix(end, core.left_out, attempt);
        return Ok(("nonlinearizable".to_owned(), because));
    }
    if core.left_out > 0 {
        // Without the earlier operations, the state in which `attempt` ends would be wrong.
        let because =
            format!("{}; {} earlier operations belong to them", explainer.no_order_of(""), core.left_out);
        return Ok(("nonlinearizable".to_owned(), because));
    }
    let explanation = match history.object.object_type() {
        // A lock has no reads or writes.
        ObjectType::Register if history.object.lock_op(0).is_some() => None,
        ObjectType::Register => explainer.register(archive)?,
        ObjectType::Queue | ObjectType::Stack | ObjectType::PriorityQueue => explainer.queue(),
        ObjectType::Set => explainer.set_element(),
        ObjectType::GrowOnlySet | ObjectType::GrowOnlyList => explainer.grow_only(archive)?,
    };
    Ok(explanation.unwrap_or_else(|| explainer.no_order(attempt)))
}

pub(super) struct Explainer<'a> {
    pub(super) excerpt: &'a Excerpt,
    pub(super) history: &'a KeyHistory,
    /// The operations that prove the violation, in the order of their calls.
    pub(super) core: Vec<Operation>,
    /// What each operation of `core` does to a collection.
    pub(super) ops: Vec<CollectionOp>,
}

impl<'a> Explainer<'a> {
    pub(super) fn pair(&self, operation: &Operation) -> Pair<'a> {
        self.excerpt.pair(operation.call)
    }

    /// Names an operation in an explanation: `write 9 (op 790)`.
    pub(super) fn name(&self, operation: &Operation) -> String {
        format!("{} (op {})", describe(&self.pair(operation)), operation.call)
    }

    /// Names an operation with its node, as in `read -> 7 (op 812) on n3`, or with its process if the node is
    /// unknown.
    pub(super) fn full_name(&self, operation: &Operation) -> String {
        let pair = self.pair(operation);
        match node(&pair) {
            Some(node) => format!("{} on {node}", self.name(operation)),
            None => format!("{} by process {}", self.name(operation), pair.invoke.process),
        }
    }

    pub(super) fn state(&self, state: u32) -> String {
        short(&self.history.object.show(state))
    }

    /// Lists operations in a sentence: `write 1 (op 0), write 2 (op 2) and read -> 3 (op 4)`.
    pub(super) fn list(&self, operations: &[Operation]) -> String {
        let names: Vec<String> =
            operations.iter().take(LISTED).map(|operation| self.name(operation)).collect();
        match names.as_slice() {
            _ if operations.len() > LISTED => {
                format!("{} and {} more", names.join(", "), operations.len() - LISTED)
            }
            [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
            names => names.concat(),
        }
    }

    /// The general explanation, for violations that match no known pattern.
    fn no_order(&self, attempt: &FarthestConfiguration) -> Explanation {
        let end = self.impossible().map(|operation| self.last_state(operation, attempt)).unwrap_or_default();
        ("nonlinearizable".to_owned(), format!("{}{end}", self.no_order_of("")))
    }

    /// The explanation for a prefix that was not reduced.
    fn no_order_of_prefix(&self, end: PrefixEnd, left_out: usize, attempt: &FarthestConfiguration) -> String {
        let last = &self.history.operations[end.op];
        let (name, count) = (self.full_name(last), self.core.len() + left_out);
        if !end.is_impossible {
            return format!(
                "no order of the {count} operations up to the return of {name} explains their results; the first \
                 impossible result may be an earlier one"
            );
        }
        let reason = match count {
            1 => "the initial state does not allow its result".to_owned(),
            _ => format!("no order of the {count} operations up to its return explains their results"),
        };
        format!("{name} is impossible: {reason}{}", self.last_state(last, attempt))
    }

    /// A clause with the state in which `attempt` got stuck. Empty if it got stuck at another operation.
    fn last_state(&self, impossible: &Operation, attempt: &FarthestConfiguration) -> String {
        if impossible.ret == attempt.blocking_return {
            format!("; the longest possible order ends in the state {}", self.state(attempt.state))
        } else {
            String::new()
        }
    }

    /// The operation to show as impossible: the last one that returned a result. The set of operations is
    /// minimal, so the others would have a valid order without that result.
    fn impossible(&self) -> Option<&Operation> {
        let has_result = |operation: &Operation| {
            let op = self.history.operations.partition_point(|other| other.call < operation.call);
            !self.history.object.is_blind(op)
        };
        let completed = self.core.iter().filter(|operation| operation.ret != NEVER);
        completed.max_by_key(|operation| (has_result(operation), operation.ret))
    }

    /// Formats a sentence such as `dequeue -> 2 (op 4) on n1 is impossible: no order of these 4 operations
    /// explains their results: ...`. `object` is inserted after the word "operations".
    pub(super) fn no_order_of(&self, object: &str) -> String {
        let impossible = self.impossible().map_or_else(String::new, |operation| self.full_name(operation));
        match self.core.len() {
            1 => format!("no order of the other operations explains {impossible}"),
            several => format!(
                "{impossible} is impossible: no order of these {several} operations{object} explains their results: {}",
                self.list(&self.core)
            ),
        }
    }

    /// Explains a result with a value that no operation wrote or added; `fact` describes it. If a failed
    /// operation matches `is_source`, this is a dirty read; otherwise a garbage read.
    pub(super) fn unwritten(
        &self,
        fact: String,
        archive: &dyn Archive,
        mut is_source: impl FnMut(&Pair<'_>) -> bool,
    ) -> Result<Option<Explanation>, HistoryError> {
        let mut failed: Option<(u64, String)> = None;
        archive.for_each(&mut |pair| {
            if pair.outcome() == Kind::Fail
                && pair.invoke.key == self.history.key
                && failed.as_ref().is_none_or(|(call, _)| pair.invoke.index < *call)
                && is_source(pair)
            {
                failed = Some((pair.invoke.index, describe(pair)));
            }
        })?;
        Ok(match failed {
            Some((call, operation)) => {
                let reason = format!("{operation} (op {call}) failed and did not take effect");
                found("dirty-read", format!("{fact}: {reason}"))
            }
            None => found("garbage-read", fact),
        })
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

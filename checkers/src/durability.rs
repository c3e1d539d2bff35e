//! Whether the final reads of a run contain the writes that were acknowledged.
//!
//! An isolation level without real time allows a read to be arbitrarily stale. So a database that loses its
//! last commits is still serializable: the final reads are ordered before these commits. This check closes
//! the gap. It needs to know which reads came after healing and settling, which a history does not record.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Op, Validity, Value, Verdict};

use crate::anomalies::{Anomalies, anomaly, completed};
use crate::archive::{Archive, EventRanges};
use crate::describe::{node, returned};
use crate::isolation::{Isolation, Level};
use crate::recorder::{Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};

const NAME: &str = "durability";
const LOST: &str = "lost-write";
/// Estimated memory for each value of a final read, in bytes.
const BYTES_PER_VALUE: usize = 64;

/// Reports acknowledged writes that the last final reads lack.
///
/// Operations are transactions over lists or registers, or `read` and `write` with a key. Written values
/// are unique integers.
///
/// - An append is lost if no final list contains it. If the level allows lost updates, a concurrent append
///   that is in the list may have overwritten it.
/// - A write is lost if the register is empty, or has an older value. Real time alone does not order writes
///   at different replicas. So a value is older only if the transaction has read it, or if its node had
///   returned or acknowledged it before. For a plain `write`, the process counts instead of the node.
#[derive(Clone, Debug)]
pub struct Durability {
    /// Indices of the events of the final reads.
    pub final_reads: Range<u64>,
    /// The promised isolation level; `None` is the strongest.
    pub isolation: Option<Level>,
    /// The verdict if some nodes have a write and others lack it. It depends on whether replicas must have
    /// converged.
    pub lagging_replica: Validity,
}

/// The state of a key at the end of the run.
#[derive(Default)]
struct FinalState {
    /// The values of this key that the last final read of any node returned.
    values: BTreeSet<i64>,
    /// Position of one of these reads in the list of final reads.
    read: usize,
    /// For a list, when the append of each value began and ended.
    appends: Vec<Range<u64>>,
    /// For a register, when each [`observer`] first returned or acknowledged each value.
    observed: BTreeMap<(String, i64), u64>,
}

/// The verb (`r`, `w` or `append`), the key and the value of each access of an operation.
fn accesses<'h>(pair: &Pair<'h>) -> Vec<(&'h str, String, &'h Value)> {
    let value = returned(pair).unwrap_or(&pair.invoke.value);
    match &pair.invoke.key {
        Some(key) if pair.invoke.f == "read" => vec![("r", key.clone(), value)],
        Some(key) => vec![("w", key.clone(), &pair.invoke.value)],
        None => {
            let micro_ops = value.as_array().into_iter().flatten();
            micro_ops.filter_map(|op| Some((op[0].as_str()?, op[1].to_string(), &op[2]))).collect()
        }
    }
}

/// Identifies who orders this operation: the node for a transaction, or the client process for a plain read
/// or write. The writes of such an *observer* must come after the values that it has already seen.
fn observer(pair: &Pair<'_>) -> String {
    match node(pair) {
        Some(node) if pair.invoke.key.is_none() => node.to_owned(),
        _ => pair.invoke.process.to_string(),
    }
}

/// The state of each key. `reads` has the invocations and completions of the final reads, the latest first.
fn final_states(reads: &[(Op, Op)]) -> BTreeMap<String, FinalState> {
    let (mut states, mut seen) = (BTreeMap::new(), BTreeSet::new());
    for (read, (invoke, completion)) in reads.iter().enumerate() {
        for (_, key, value) in accesses(&Pair { invoke, completion: Some(completion) }) {
            if seen.insert((key.clone(), &completion.node)) {
                let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
                let state = states.entry(key).or_insert_with(|| FinalState { read, ..FinalState::default() });
                state.values.extend(values.iter().filter_map(Value::as_i64));
            }
        }
    }
    states
}

/// Records when an operation wrote or read a final value.
fn observe(states: &mut BTreeMap<String, FinalState>, pair: &Pair<'_>) {
    let end = if pair.outcome() == Kind::Ok { completed(pair) } else { u64::MAX };
    for (verb, key, value) in accesses(pair) {
        let Some(state) = states.get_mut(&key) else { continue };
        let Some(value) = value.as_i64().filter(|value| state.values.contains(value)) else { continue };
        if verb == "append" {
            state.appends.push(pair.invoke.index..end);
        } else {
            let first = state.observed.entry((observer(pair), value)).or_insert(end);
            *first = end.min(*first);
        }
    }
}

fn unreadable(error: impl std::fmt::Display) -> String {
    format!("cannot read the history again: {error}")
}

impl Durability {
    fn allows_lost_updates(&self) -> bool {
        let forbidding = [Isolation::CursorStability, Isolation::UpdateAtomic];
        self.isolation.is_some_and(|level| !forbidding.iter().any(|other| level.isolation.implies(*other)))
    }

    fn decide(&self, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let (mut reads, mut bytes) = (Vec::new(), 0);
        let mut keep = |pair: &Pair<'_>| {
            if let Some(completion) =
                pair.completion.filter(|op| op.kind == Kind::Ok && bytes <= budget.bytes)
            {
                let values: usize =
                    accesses(pair).iter().map(|(.., read)| read.as_array().map_or(1, Vec::len)).sum();
                bytes += 2 * size_of::<Op>() + values * BYTES_PER_VALUE;
                reads.push((pair.invoke.clone(), completion.clone()));
            }
        };
        archive
            .for_each_in(&EventRanges::around(self.final_reads.clone(), 0), &mut keep)
            .map_err(unreadable)?;
        budget.check(0, bytes)?;
        reads.sort_unstable_by_key(|(invoke, _)| std::cmp::Reverse(invoke.index));
        let verdict = self.find_losses(&reads, "every node", archive, budget)?;
        let mut by_node = BTreeMap::<String, Vec<_>>::new();
        for read in reads {
            by_node.entry(read.1.node.clone().unwrap_or_default()).or_default().push(read);
        }
        if verdict.valid != Validity::Valid || self.lagging_replica == Validity::Valid || by_node.len() == 1 {
            return Ok(verdict);
        }
        for (node, reads) in &by_node {
            let of_node = self.find_losses(reads, node, archive, budget)?;
            let Some(lost) = of_node.anomalies.first() else { continue };
            let reason =
                format!("{}. It may only be behind; `settle` sets the time to catch up", lost.because);
            return Ok(if self.lagging_replica == Validity::Invalid {
                of_node
            } else {
                Verdict::unknown(NAME, reason)
            });
        }
        Ok(verdict)
    }

    /// Reports the writes that none of these final reads contains. `nodes` names the nodes that served the
    /// reads.
    fn find_losses(
        &self,
        reads: &[(Op, Op)],
        nodes: &str,
        archive: &dyn Archive,
        budget: &Budget<'_>,
    ) -> Result<Verdict, Undecided> {
        let mut states = final_states(reads);
        archive.for_each(&mut |pair| observe(&mut states, pair)).map_err(unreadable)?;
        budget.check(0, 0)?;

        let (mut anomalies, mut writes) = (Anomalies::within(budget), 0);
        let mut check = |pair: &Pair<'_>| {
            let (begin, end) = (pair.invoke.index, completed(pair));
            if pair.outcome() != Kind::Ok || end >= self.final_reads.start {
                return;
            }
            let accesses = accesses(pair);
            for (position, (verb, key, value)) in
                accesses.iter().enumerate().filter(|(_, access)| access.0 != "r")
            {
                let (Some(state), Some(value)) = (states.get(key), value.as_i64()) else { continue };
                writes += 1;
                let is_concurrent =
                    |other: &Range<u64>| other.start != begin && other.start < end && begin < other.end;
                let is_older = |old: &i64| {
                    state.observed.get(&(observer(pair), *old)).is_some_and(|first| *first < begin)
                        || accesses[..position].iter().any(|(_, other, seen)| other == key && **seen == *old)
                };
                let (action, found) = match *verb {
                    _ if state.values.contains(&value) => continue,
                    "append" if self.allows_lost_updates() && state.appends.iter().any(is_concurrent) => {
                        continue;
                    }
                    "append" => ("append", "lacks it"),
                    _ if state.values.iter().all(is_older) => ("write", "has an older value or none"),
                    _ => continue,
                };
                let (invoke, completion) = &reads[state.read];
                anomalies.add(LOST, || {
                    let because = format!(
                        "the {action} of {value} to key {key} was acknowledged (op {begin}), but after all faults \
                         were healed and the `settle` time had passed, {nodes} {found} (final read: op {})",
                        invoke.index
                    );
                    let ops = vec![*pair, Pair { invoke, completion: Some(completion) }];
                    let append = [("list".to_owned(), key.as_str().into()), ("element".to_owned(), value.into())];
                    anomaly(LOST, because, ops, append.into_iter().filter(|_| *verb == "append"))
                });
            }
        };
        archive.for_each(&mut check).map_err(unreadable)?;
        let facts = format!("{writes} acknowledged writes to {} keys", states.len());
        let tested = if writes == 0 { Err("") } else { Ok(": the final reads show no loss") };
        Ok(anomalies.conclude(NAME, &[LOST], &facts, tested, &[("writes", writes)]))
    }
}

impl Checker for Durability {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        self.decide(history, budget).unwrap_or_else(|reason| reason.verdict(NAME))
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::new(self.clone()))))
    }
}

/// Records nothing: the check begins with the end of the history, and reads the rest from the archive.
impl Recorder for Durability {
    fn name(&self) -> &'static str {
        NAME
    }

    fn invoke(&mut self, _invoke: &Op) -> usize {
        0
    }

    fn record(&mut self, _number: usize, _pair: &Pair<'_>) -> Result<(), String> {
        Ok(())
    }

    fn bytes(&self) -> usize {
        0
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        self.decide(archive, budget)
    }
}

//! Whether at most one value was decided for each key, and was proposed before.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, by_key, completed, wrong};
use crate::describe::{node, returned};
use crate::nemesis::first_fault;
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::values::{ValueId, ValueTable};

/// Checks consensus: of the values that are proposed for a key, at most one is ever decided.
///
/// Operations: `propose` with the proposed value, whose `ok` value is the decided one; `learn`, whose `ok`
/// value is the decided one, or nil. Each key is a decision of its own. An `ok` operation that does not
/// return nil is an *answer*.
///
/// Required, and *invalid* otherwise:
///
/// - *agreement*: all answers for a key return the same value, from whichever node and at whatever time;
/// - *integrity*: a node decides once: two of its answers for a key never differ, even if it restarted in
///   between. Each violation also violates agreement, and is reported as both;
/// - *validity*: an answer returns a value that was proposed for that key, by an operation that began before
///   the answer came. A proposal that ended `fail` did not happen, so its value must not be decided. One that
///   ended `info`, or not at all, may have reached a node, so its value may be decided.
///
/// It is also *invalid* (*never-learned*) if no `learn` ever returns a decision, although many ask a node
/// that has returned it before. Only those before the first fault count.
///
/// Not required:
///
/// - that a proposer gets its own value;
/// - that a node knows the decisions of others. Nil means that it knows none now. It may return nil after
///   others know the decision, and after it knew the decision itself, since it may have to learn it again
///   after a restart. Such answers are counted as `late_nils`;
/// - *termination*: no algorithm can guarantee it while messages are lost, and a history does not say when
///   that ends. Keys without an answer are counted as `undecided`.
///
/// *Unknown* when there is no answer, since then nothing was tested.
#[derive(Clone, Copy, Debug, Default)]
pub struct Consensus;

/// Its anomalies, the worst first.
const ORDER: [&str; 4] = ["agreement", "integrity", "validity", "never-learned"];

/// This many learns must miss a decision that their node has returned, since a few may only be early.
const MIN_MISSED: usize = 10;

impl Decide for Consensus {
    fn name(&self) -> &'static str {
        "consensus"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut values = ValueTable::default();
        let mut keys = by_key(history, budget, |key: &mut Decision<'_>, pair| key.add(pair, &mut values))?;
        let mut anomalies = Anomalies::within(budget);
        for decision in &mut keys {
            decision.answers.order_by(|(_, answer)| completed(answer));
            decision.check_agreement(&values, &mut anomalies);
            decision.check_validity(&values, &mut anomalies);
        }
        check_learning(&keys, first_fault(history), &mut anomalies);
        let sum = |count: fn(&Decision<'_>) -> usize| keys.iter().map(count).sum::<usize>();
        let decided = sum(|decision| usize::from(!decision.answers.is_empty()));
        let answers = sum(|decision| decision.answers.len());
        let facts = format!("{decided} of {} keys decided, {answers} answers", keys.len());
        let tested = match decided {
            0 => Err("no operation returned a decision"),
            _ => Ok(": one value for each key, and it was proposed"),
        };
        let counts = [
            ("keys", keys.len()),
            ("decided", decided),
            ("undecided", keys.len() - decided),
            ("proposals", sum(|decision| decision.proposals.len())),
            ("answers", answers),
            ("late_nils", keys.iter().map(Decision::late_nils).sum()),
        ];
        Ok(anomalies.conclude(self.name(), &ORDER, &facts, tested, &counts))
    }
}

/// Reports a system whose learns never return a decision.
fn check_learning(keys: &[Decision<'_>], first_fault: u64, anomalies: &mut Anomalies) {
    if keys.iter().flat_map(|key| &key.answers).any(|(_, answer)| answer.invoke.f == "learn") {
        return;
    }
    let missed = keys.iter().flat_map(Decision::missed_decisions);
    let missed: Vec<[Pair<'_>; 2]> = missed.filter(|[_, learn]| completed(learn) < first_fault).collect();
    if missed.len() >= MIN_MISSED {
        let [answer, learn] = missed[0];
        anomalies.report("never-learned", [answer, learn], || {
            format!(
                "no learn ever returned a decision, although {} of them, such as op {}, asked a node that had \
                 returned it before (op {})",
                missed.len(),
                learn.invoke.index,
                answer.invoke.index
            )
        });
    }
}

/// The operations on one key.
#[derive(Debug, Default)]
struct Decision<'h> {
    proposals: Vec<(ValueId, Pair<'h>)>,
    /// The operations that returned a decision. Sorted by completion after all are collected.
    answers: Vec<(ValueId, Pair<'h>)>,
    /// The learns that returned nil.
    nils: Vec<Pair<'h>>,
}

impl<'h> Decision<'h> {
    /// Adds an operation. Returns its size in bytes, or an error if it is malformed.
    fn add(&mut self, pair: Pair<'h>, values: &mut ValueTable) -> Result<usize, String> {
        let is_proposal = match pair.invoke.f.as_str() {
            "propose" => true,
            "learn" => false,
            other => return Err(wrong(&pair, format!("consensus has no operation `{other}`"))),
        };
        if is_proposal {
            self.proposals.push((values.intern(&pair.invoke.value), pair));
        }
        match returned(&pair) {
            Some(value) if !value.is_null() => self.answers.push((values.intern(value), pair)),
            Some(_) if is_proposal => {
                return Err(format!(
                    "op {}: a proposal returned null instead of a decision",
                    completed(&pair)
                ));
            }
            Some(_) => self.nils.push(pair),
            None => {}
        }
        Ok(0)
    }

    /// How many learns returned nil although they began after the first answer.
    fn late_nils(&self) -> usize {
        let known = self.answers.first().map_or(u64::MAX, |(_, answer)| completed(answer));
        self.nils.iter().filter(|learn| learn.invoke.index > known).count()
    }

    /// The learns that returned nil, each after an earlier answer of the same node.
    fn missed_decisions(&self) -> impl Iterator<Item = [Pair<'h>; 2]> {
        self.nils.iter().filter_map(|learn| {
            let asked = node(learn)?;
            let (_, answer) = self.answers.iter().find(|(_, answer)| node(answer) == Some(asked))?;
            (completed(answer) < learn.invoke.index).then_some([*answer, *learn])
        })
    }

    /// Reports the first answer that differs from the earliest answer, and the first that differs from an
    /// earlier answer of the same node.
    fn check_agreement(&self, values: &ValueTable, anomalies: &mut Anomalies) {
        let Some(first) = self.answers.first() else { return };
        if let Some(other) = self.answers.iter().find(|(value, _)| *value != first.0) {
            anomalies.report("agreement", [first.1, other.1], || {
                format!("{}, and {}: two values for one key", show(first, values), show(other, values))
            });
        }
        let mut by_node: BTreeMap<&str, &(ValueId, Pair<'_>)> = BTreeMap::new();
        for answer in &self.answers {
            let Some(node) = node(&answer.1) else { continue };
            let first = *by_node.entry(node).or_insert(answer);
            if first.0 != answer.0 {
                let (one, two) = (show(first, values), show(answer, values));
                let because = || format!("{one}, and later {two}: {node} decided twice");
                anomalies.report("integrity", [first.1, answer.1], because);
                return;
            }
        }
    }

    /// Finds the first answer with a value that no proposal explains.
    fn check_validity(&self, values: &ValueTable, anomalies: &mut Anomalies) {
        let mut checked = BTreeSet::new();
        // The proposals that explain an answer also explain later ones with the same value.
        for answer in self.answers.iter().filter(|(value, _)| checked.insert(*value)) {
            let of_value = self.proposals.iter().filter(|(value, _)| *value == answer.0);
            let of_value: Vec<Pair<'_>> = of_value.map(|(_, proposal)| *proposal).collect();
            let possible = of_value.iter().find(|proposal| proposal.outcome() != Kind::Fail);
            if possible.is_some_and(|proposal| proposal.invoke.index < completed(&answer.1)) {
                continue;
            }
            let proposal = possible.or(of_value.first());
            anomalies.report("validity", proposal.copied().into_iter().chain([answer.1]), || {
                let reason = match proposal.map(|proposal| proposal.invoke.index) {
                    None => "no operation proposed it".to_owned(),
                    Some(index) if possible.is_some() => format!("its proposal (op {index}) began later"),
                    Some(index) => format!("its proposal (op {index}) failed, so it did not happen"),
                };
                format!("{}, but {reason}", show(answer, values))
            });
            return;
        }
    }
}

/// An answer, with the node that returned it.
fn show((value, answer): &(ValueId, Pair<'_>), values: &ValueTable) -> String {
    let decision = format!("the decision {} (op {})", values.get(*value), completed(answer));
    match node(answer) {
        Some(node) => format!("{node} returned {decision}"),
        None => format!("process {} received {decision}", answer.invoke.process),
    }
}

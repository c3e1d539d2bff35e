//! An oracle for linearizability that tries every order.

use std::collections::BTreeSet;

use proptest::prelude::*;
use rashomon_checkers::linearizable::{CollectionOp, DataType, Effect, Linearizable};
use rashomon_checkers::{Budget, Checker};
use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, Cause, History, Kind, Op, Validity, Value};

/// Below this number of operations the oracle tries every order, even if it leads to a configuration that was
/// visited before.
const FEW: usize = 7;

/// An operation as the oracle sees it.
struct Operation<A> {
    action: A,
    call: u64,
    /// `None` for a pending operation.
    ret: Option<u64>,
}

/// Whether some order explains the operations on one key before the event `end`. Tries every order that real
/// time allows, with every subset of the pending operations. All operations are relaxed except those whose
/// invocations are in `keep`, if given.
fn has_order<M: DataType>(mut model: M, history: &History, end: u64, keep: Option<&[u64]>) -> bool {
    let mut operations = Vec::new();
    for mut pair in history.pairs().filter(|pair| pair.outcome() != Kind::Fail && pair.invoke.index < end) {
        let Some(mut action) = model.action(&pair).expect("an operation of the model") else { continue };
        let is_read = matches!(model.effect(&action), Effect::Read(_) | Effect::ReadOnly);
        let is_open = pair.completion.is_some_and(|op| op.index >= end);
        if is_open {
            // Its result is not known yet. But like a failed write, a failed cas has no effect.
            if is_read && model.collection_op(&action) != CollectionOp::FindEmpty {
                continue;
            }
            pair.completion = None;
            // An open acquire explains no other result, whatever its token is.
            if model.lock_op(&action).is_none() {
                action = model.action(&pair).expect("an operation of the model").expect("an update");
            }
        }
        let ret = pair.completion.filter(|op| op.kind == Kind::Ok).map(|op| op.index);
        if keep.is_none_or(|keep| keep.contains(&pair.invoke.index)) {
            operations.push(Operation { action, call: pair.invoke.index, ret });
        } else if is_open || !is_read {
            operations.push(Operation { action, call: 0, ret: None });
        }
    }
    let state = model.initial();
    let mut is_placed = vec![false; operations.len()];
    search(&model, &operations, &mut is_placed, &state, &mut BTreeSet::new())
}

fn search<M: DataType>(
    model: &M,
    operations: &[Operation<M::Action>],
    is_placed: &mut [bool],
    state: &M::State,
    visited: &mut BTreeSet<(Vec<bool>, String)>,
) -> bool {
    if (0..operations.len()).all(|op| is_placed[op] || operations[op].ret.is_none()) {
        return true;
    }
    for op in 0..operations.len() {
        let Operation { action, call, .. } = &operations[op];
        let must_precede =
            |other: usize| !is_placed[other] && operations[other].ret.is_some_and(|ret| ret < *call);
        if is_placed[op] || (0..operations.len()).any(must_precede) {
            continue;
        }
        if let Some(next) = model.step(state, action) {
            is_placed[op] = true;
            // With many pending operations, very many orders lead to the same configuration.
            let is_new = operations.len() < FEW || visited.insert((is_placed.to_vec(), format!("{next:?}")));
            let found = is_new && search(model, operations, is_placed, &next, visited);
            is_placed[op] = false;
            if found {
                return true;
            }
        }
    }
    false
}

/// Asserts that the checker agrees with the oracle about the verdict and about its evidence.
pub(crate) fn assert_agreement<M: DataType + Send + Sync>(
    checker: &Linearizable<M>,
    model: &M,
    history: &History,
) -> Result<(), TestCaseError> {
    if history.pairs().all(|pair| pair.outcome() != Kind::Ok) {
        return Ok(());
    }
    let verdict = checker.check(history, &Budget::unlimited());
    let expected = has_order(model.clone(), history, u64::MAX, None);
    if verdict.cause == Some(Cause::Vacuous) {
        prop_assert!(expected && proves_nothing(model.clone(), history), "{:?}\n{}", verdict, text(history));
        return Ok(());
    }
    prop_assert_eq!(
        verdict.valid,
        if expected { Validity::Valid } else { Validity::Invalid },
        "{:?}\n{}",
        verdict,
        text(history)
    );
    for anomaly in &verdict.anomalies {
        if let Err(mistake) = check_evidence(model, history, anomaly) {
            prop_assert!(false, "{}: {:?}\n{}", mistake, anomaly, text(history));
        }
    }
    Ok(())
}

/// Checks that an anomaly marks the first impossible result, and that its evidence proves it.
fn check_evidence<M: DataType>(model: &M, history: &History, anomaly: &Anomaly) -> Result<(), &'static str> {
    let require = |holds: bool, mistake| if holds { Ok(()) } else { Err(mistake) };
    let culprit = anomaly.details["illegal"].as_u64().ok_or("no culprit")?;
    let end = history.op(culprit).and_then(|op| history.partner_of(op)).ok_or("no result")?.index + 1;
    let has_order_before = |end, keep: Option<&[u64]>| has_order(model.clone(), history, end, keep);
    require(!has_order_before(end, None), "the result of the culprit is possible")?;
    require(has_order_before(end - 1, None), "an earlier result is impossible")?;
    require(anomaly.because.contains(&format!("(op {culprit})")), "the reason lacks the culprit")?;

    let events = anomaly.events.iter().map(|index| history.op(*index).expect("an event").clone());
    let evidence = History::excerpt(events.collect()).expect("a history");
    require(evidence.op(culprit).is_some(), "the evidence lacks the culprit")?;
    require(evidence.pairs().all(|pair| pair.invoke.index < end), "an operation began after the culprit")?;
    require(!has_order(model.clone(), &evidence, u64::MAX, None), "the evidence alone has an order")?;
    if anomaly.name == "two-holders" {
        return require(evidence.pairs().map(|pair| &pair.invoke.f).eq(["acquire"; 2]), "not two acquires");
    }

    let core: Vec<u64> = serde_json::from_value(anomaly.details["core"].clone()).expect("indices");
    // A count has no single writer, and a result that is possible in no state is wrong without its writers.
    let needs_writers = |pair: &Pair<'_>| {
        let mut model = model.clone();
        let action = model.action(pair).expect("an operation of the model");
        action.is_some_and(|action| {
            model.name() != "counter" && model.collection_op(&action) != CollectionOp::Impossible
        })
    };
    for reader in evidence.pairs().filter(|pair| core.contains(&pair.invoke.index)).filter(needs_writers) {
        let end = end.min(reader.completion.map_or(end, |op| op.index));
        let lacks_writer =
            |value: &&Value| has_writer(history, value, end) && !has_writer(&evidence, value, end);
        require(!found(&reader).iter().any(lacks_writer), "a value has no writer")?;
    }
    // A recent core holds for any earlier state, and not with the earlier operations relaxed.
    if !anomaly.details["since"].is_null() {
        return Ok(());
    }
    require(!has_order_before(end, Some(&core)), "the core has an order")?;
    let is_needed = |op: &u64| {
        let fewer: Vec<u64> = core.iter().copied().filter(|other| other != op).collect();
        *op == culprit || has_order_before(end, Some(&fewer))
    };
    let is_minimal = || anomaly.details["minimal"] == true && core.iter().all(is_needed);
    require(!model.reduces_cores() || is_minimal(), "the core is not minimal")
}

/// The values that an operation on a register or a collection has found.
fn found<'h>(pair: &Pair<'h>) -> Vec<&'h Value> {
    let Some(result) = pair.completion.filter(|op| op.kind == Kind::Ok).map(|op| &op.value) else {
        return Vec::new();
    };
    match (pair.invoke.f.as_str(), result) {
        ("read", Value::Array(elements)) => elements.iter().collect(),
        ("read" | "dequeue" | "pop" | "poll", _) => vec![result],
        ("cas", _) if *result != false => vec![&pair.invoke.value[0]],
        ("contains", Value::Bool(true)) => vec![&pair.invoke.value],
        _ => Vec::new(),
    }
}

/// Whether an operation that began before the event `end` may have written this value.
fn has_writer(history: &History, value: &Value, end: u64) -> bool {
    let earlier = history.pairs().filter(|pair| pair.invoke.index < end && pair.outcome() != Kind::Fail);
    let is_refused =
        |pair: &Pair<'_>| pair.completion.is_some_and(|op| op.value == false || op.value[1] == false);
    earlier.filter(|pair| !is_refused(pair)).any(|pair| match (pair.invoke.f.as_str(), &pair.invoke.value) {
        ("write" | "enqueue" | "push" | "insert" | "add" | "append", written) => written == value,
        ("cas", both) => both[0] != both[1] && both[1] == *value,
        _ => false,
    })
}

/// The history in the notation for histories written by hand.
fn text(history: &History) -> String {
    let line = |op: &Op| format!("{} {} {} {}\n", op.process, op.kind, op.f, op.value);
    history.ops().iter().map(line).collect()
}

/// Whether every successful operation is a blind write, or uses a lock that has at most two operations.
fn proves_nothing<M: DataType>(mut model: M, history: &History) -> bool {
    history.pairs().filter(|pair| pair.outcome() == Kind::Ok).all(|pair| {
        let on_key = history.pairs().filter(|other| other.invoke.key == pair.invoke.key).count();
        let action = model.action(&pair).expect("a supported operation");
        action.is_none_or(|action| model.is_blind(&action) || model.lock_op(&action).is_some() && on_key <= 2)
    })
}

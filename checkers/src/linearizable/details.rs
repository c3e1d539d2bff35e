//! The details of an anomaly, from which reports draw a diagram.

use rashomon_core::{Map, Value};
use serde_json::json;

use super::evidence::Evidence;
use super::key_history::KeyHistory;
use super::search::FarthestConfiguration;
use super::solver::farthest_attempt;

/// The state before the evidence is sought among the states that this many of its first operations require.
const FIRST_STATES: usize = 8;

/// Maximum number of operations that are listed as impossible.
const IMPOSSIBLE: usize = 8;

/// States with more elements, or more characters, are shortened.
const ELEMENTS: usize = 16;
const CHARACTERS: usize = 120;

/// Orders as many operations of the evidence as possible, to show where every order gets stuck.
///
/// The evidence may lack the operations that lead to its first state. Then `history` begins with that state
/// from now on.
pub(super) fn longest_order(history: &mut KeyHistory, evidence: &Evidence) -> FarthestConfiguration {
    let Evidence { core, ops, .. } = evidence;
    if let Some(farthest) = core.farthest.as_ref().filter(|_| core.is_prefix) {
        // The core may lack the beginning of the prefix, without which every state would be wrong.
        return farthest.clone();
    }
    let (search_ops, initial) = (history.search_ops(ops.iter().copied()), history.initial);
    let end = history.operations[core.culprit].ret;
    let from_initial = farthest_attempt(history, &search_ops);
    if from_initial.blocking_return == end || core.left_out > 0 {
        return from_initial;
    }
    for op in ops.iter().filter(|op| **op != core.culprit).take(FIRST_STATES) {
        let Some(state) = history.operations[*op].effect.required_state() else { continue };
        history.initial = state;
        let attempt = farthest_attempt(history, &search_ops);
        if attempt.blocking_return == end {
            return attempt;
        }
    }
    history.initial = initial;
    from_initial
}

/// The details of an anomaly. An operation is named by the index of its invocation.
///
/// - `model`, `initial`: the name of the model, and the state before the evidence;
/// - `ops`, which the caller adds: each operation of the evidence with `process`, `node`, `f`, `value` (as
///   invoked), `result` (as returned), `outcome`, the indices `invoke` and `completion`, and the times
///   `invoked` and `completed` in nanoseconds. For an operation without a completion, `completion`,
///   `completed` and `result` are null;
/// - `illegal`: the culprit, or an empty list if no result is known to be impossible;
/// - `first`, which the caller adds: false if the budget ran out before all earlier results were checked;
/// - `writers`: the operations that wrote the values of the culprit's result;
/// - `core`: the operations that prove the violation. The others only wrote their values;
/// - `order`, `state`, `stuck`: the longest order of the evidence, the state after it, and the operation that
///   cannot follow;
/// - `states`: the state after each operation of `order`; long states are shortened. Empty if only the end of
///   the order is known;
/// - `impossible`: the operations that could come next in real time but are impossible, each with `invoke`
///   and `because`;
/// - `longest`: the same for the whole key up to the culprit: the number of operations `placed`, the `last`
///   of them, the `state` after them, and the `next` ones, all impossible. Null for a long key whose core
///   needed no search;
/// - `minimal`: whether the core is known to be minimal;
/// - `left_out`: how many operations of a core are not in `ops`, because it is large;
/// - `since`: null, or the event at which a recent core starts. Earlier states do not matter.
pub(super) fn details(
    history: &mut KeyHistory,
    evidence: &Evidence,
    attempt: &FarthestConfiguration,
) -> Map<String, Value> {
    let Evidence { core, writers, .. } = evidence;
    let states = states(history, attempt);
    let call = |op: &u32| history.operations[*op as usize].call;
    let calls = |ops: &[u32]| -> Vec<u32> { ops.iter().map(call).collect() };
    let named = |ops: &[usize]| -> Value { ops.iter().map(|op| history.operations[*op].call).collect() };
    let is_stuck = |op: &&u32| history.operations[**op as usize].ret == attempt.blocking_return;
    let show = |state: u32| history.object.show(state);
    let longest = core.farthest.as_ref().map(|farthest| {
        json!({
            "placed": farthest.placed,
            "last": calls(&farthest.last_placed),
            "state": show(farthest.state),
            "next": calls(&farthest.candidates),
        })
    });
    let details = [
        ("model", history.object.model_name().into()),
        ("initial", show(history.initial)),
        ("illegal", if core.is_certain { history.operations[core.culprit].call.into() } else { json!([]) }),
        ("writers", named(writers)),
        ("core", named(&core.ops)),
        ("order", calls(&attempt.last_placed).into()),
        ("state", show(attempt.state)),
        ("stuck", attempt.candidates.iter().find(is_stuck).map(call).into()),
        ("states", states.into()),
        ("impossible", impossible(history, attempt).into()),
        ("minimal", core.is_minimal.into()),
        ("left_out", core.left_out.into()),
        ("since", core.since.into()),
        ("longest", longest.into()),
    ];
    details.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// The state after each operation of an order, if the whole order is known.
fn states(history: &mut KeyHistory, attempt: &FarthestConfiguration) -> Vec<Value> {
    if attempt.last_placed.len() < attempt.placed {
        return Vec::new();
    }
    let mut state = history.initial;
    let after = attempt.last_placed.iter().map(|op| {
        state = history.step(state, *op as usize)?;
        Some(shortened(history.object.show(state)))
    });
    after.collect::<Option<_>>().unwrap_or_default()
}

/// Why the operations that could come next in real time are impossible.
fn impossible(history: &KeyHistory, attempt: &FarthestConfiguration) -> Vec<Value> {
    let shown = shortened(history.object.show(attempt.state));
    let is_impossible = |op: &&u32| !history.object.is_possible(attempt.state, **op as usize);
    let explain = |op: &u32| {
        let operation = history.operations[*op as usize];
        let because = match operation.effect.required_state() {
            Some(required) => {
                let required = shortened(history.object.show(required));
                format!("it requires the state {required}, but the state is {shown}")
            }
            None => format!("its result is impossible in the state {shown}"),
        };
        json!({"invoke": operation.call, "because": because})
    };
    attempt.candidates.iter().filter(is_impossible).take(IMPOSSIBLE).map(explain).collect()
}

/// A state, or a summary if it is long.
fn shortened(state: Value) -> Value {
    match state {
        Value::Array(list) if list.len() > ELEMENTS => {
            let end: Vec<String> = list[list.len() - ELEMENTS / 2..].iter().map(Value::to_string).collect();
            format!("{} elements, the last of them {}", list.len(), end.join(" ")).into()
        }
        Value::Object(fields) if fields.len() > ELEMENTS => format!("{} entries", fields.len()).into(),
        Value::String(text) if text.chars().count() > CHARACTERS => {
            text.chars().take(CHARACTERS - 1).chain(['…']).collect::<String>().into()
        }
        short => short,
    }
}

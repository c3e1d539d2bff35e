//! The details of an anomaly, from which reports draw a diagram.

use rashomon_core::{Map, Value};
use serde_json::json;

use super::key_history::KeyHistory;
use super::minimal_core::Core;
use super::search::FarthestConfiguration;
use super::solver::farthest_attempt;
use crate::archive::Excerpt;
use crate::describe::operation;

/// Maximum number of operations that a diagram shows as context, besides those that prove the violation.
const CONTEXT: usize = 8;

/// Maximum number of operations that are listed as impossible.
const IMPOSSIBLE: usize = 8;

/// States with more elements, or more characters, are shortened.
const ELEMENTS: usize = 16;
const CHARACTERS: usize = 120;

/// Finds the operations outside `core` that wrote the values which `core` reads. Their timing does not
/// matter, but without them a diagram would show values of unknown origin.
pub(super) fn context(history: &KeyHistory, core: &Core) -> Vec<usize> {
    if core.since.is_some() || core.prefix_end.is_some() {
        return Vec::new();
    }
    let effect = |op: &usize| history.operations[*op].effect;
    let required: Vec<u32> = core.ops.iter().filter_map(|op| effect(op).required_state()).collect();
    let explains = |op: &usize| {
        let result = effect(op).resulting_state();
        result.is_some_and(|state| required.contains(&state)) && core.ops.binary_search(op).is_err()
    };
    (0..history.operations.len()).filter(explains).take(CONTEXT).collect()
}

/// Orders as many operations of the violation and its context as possible, to show where every order gets
/// stuck.
pub(super) fn longest_order(history: &mut KeyHistory, core: &Core) -> FarthestConfiguration {
    if let (Some(_), Some(farthest)) = (core.prefix_end, &core.farthest) {
        // The core may lack the beginning of the prefix, without which every state would be wrong.
        return farthest.clone();
    }
    let context = context(history, core);
    let ops = history.relaxed(core.ops.iter().chain(&context).copied(), &core.ops);
    farthest_attempt(history, &ops)
}

/// The details of an anomaly:
///
/// - `model`, `initial`: the name of the model and its initial state;
/// - `ops`: each operation of the core with `process`, `node`, `f`, `value` (as invoked), `result` (as
///   returned), `outcome`, the indices `invoke` and `completion`, and the times `invoked` and `completed` in
///   nanoseconds. For an operation without a completion, `completion`, `completed` and `result` are null;
/// - `context`: operations outside the core that wrote what it read, in the same form. Their timing does not
///   matter;
/// - `order`, `state`, `stuck`: the longest order of the core and its context (as indices of invocations),
///   the state after it, and the operation that cannot follow;
/// - `states`: the state after each operation of `order`; long states are shortened. Empty if only the end of
///   the order is known;
/// - `impossible`: the operations that could come next in real time but are impossible, each with `invoke`
///   and `because`;
/// - `longest`: the same for the shortest prefix of the whole key that has no order: the number of operations
///   `placed`, the `last` of them, the `state` after them, and the `next` ones, all impossible. Null if a
///   long key was checked by a monitor, or if the model itself named the core;
/// - `illegal`: the operation with the first impossible result, only if it is known and the core was not
///   reduced;
/// - `minimal`: whether the core is known to be minimal;
/// - `left_out`: how many operations of a core are not in `ops`, because it is large;
/// - `since`: null, or the event at which a recent core starts. Earlier states do not matter, and `initial`
///   is then one possible state.
pub(super) fn details(
    excerpt: &Excerpt,
    history: &mut KeyHistory,
    core: &Core,
    attempt: &FarthestConfiguration,
) -> Map<String, Value> {
    let states = states(history, attempt);
    let call = |op: &u32| history.operations[*op as usize].call;
    let calls = |ops: &[u32]| -> Vec<u32> { ops.iter().map(call).collect() };
    let operations = |ops: &[usize]| -> Value {
        ops.iter().map(|op| operation(&excerpt.pair(history.operations[*op].call))).collect()
    };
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
        ("ops", operations(&core.ops)),
        ("context", operations(&context(history, core))),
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
    let illegal = core.first_impossible().map(|op| ("illegal", history.operations[op].call.into()));
    details.into_iter().chain(illegal).map(|(name, value)| (name.to_owned(), value)).collect()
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

//! `bad-requests`: no client may crash a node, or make it lose a request.
//!
//! Workloads send only requests that make sense. So at the end of a run, their last requests are sent again,
//! each with an extreme value in one field. The system may accept or refuse them. Their effect is unknown, so
//! neither checkers nor invariants see them.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;
use rashomon_core::rpc::Body;
use rashomon_core::{Class, Rng, Scenario, Value};
use rashomon_verdict::Failure;

use crate::interpreter::health::await_answers;
use crate::interpreter::{Halt, Interpreter, Report, Step, serving};

/// The number of bad requests in one run.
const REQUESTS: usize = 40;
/// More bytes or elements than fit into a message.
const TOO_MANY: usize = 10_000;
/// Timeout for a request near the size limits, such as a write of a thousand chunks.
const LONGEST_WORK: Duration = Duration::from_mins(1);

pub(super) fn run(run: &mut Interpreter<'_>, last_requests: &BTreeMap<String, Body>, rng: &mut Rng) -> Step {
    let mut requests: Vec<Body> = last_requests.values().flat_map(variants).collect();
    requests.shuffle(rng);
    for body in requests.into_iter().take(REQUESTS) {
        // Some requests go to nodes of any role.
        let mut nodes =
            if rng.random_ratio(1, 5) { run.nodes().to_vec() } else { serving(run.roles(), &body) };
        nodes.shuffle(rng);
        run.request(nodes, body.clone())?;
        if !run.crashed().is_empty() {
            let text = format!(
                "a node crashed after a bad request\nrequest: {:.200}",
                Value::Object(body).to_string()
            );
            let crash = Failure::new(Class::Crash, "crash", &text).anomaly;
            run.report(Report::Crash(Scenario::BadRequests.name(), crash));
            return Err(Halt::Reported);
        }
    }
    await_answers(run, LONGEST_WORK)
}

/// Copies of a request, each with an extreme value in one field.
fn variants(request: &Body) -> Vec<Body> {
    let with = |name: &String, value| {
        let mut request = request.clone();
        request.insert(name.clone(), value);
        request
    };
    let fields = request.iter().filter(|(name, _)| *name != "type");
    fields.flat_map(|(name, value)| extremes(value).into_iter().map(|value| with(name, value))).collect()
}

/// Extreme values of the same type.
fn extremes(value: &Value) -> Vec<Value> {
    match value {
        Value::Number(number) => {
            let small = [0, -1, i64::MIN].map(Value::from);
            let large = [u64::from(u32::MAX), i64::MAX.cast_unsigned(), u64::MAX].map(Value::from);
            // These values are often just within the limits.
            let moderate = [100, 1000, 4000].map(Value::from);
            // One of these values is often just past a limit.
            let next = [1, 2, 3].map(|more| number.as_i64().unwrap_or(0).saturating_add(more).into());
            [small, next, moderate, large].concat()
        }
        Value::String(_) => {
            let plain = [0, 256, 4000, TOO_MANY].map(|length| "x".repeat(length).into());
            // In JSON, these take twice and six times as many bytes.
            let escaped = ["\"", "\u{1}"].map(|character| character.repeat(256).into());
            plain.into_iter().chain(escaped).collect()
        }
        Value::Array(elements) => {
            let firsts = elements.first().into_iter().flat_map(extremes).map(|first| vec![first]);
            let many = elements.iter().cycle().take(TOO_MANY).cloned().collect();
            firsts.chain([Vec::new(), many]).map(Value::Array).collect()
        }
        Value::Object(fields) => {
            let many = |count: usize| {
                (0..count).map(|key| key.to_string()).zip(fields.values().cycle().cloned()).collect()
            };
            variants(fields).into_iter().chain([many(1000), many(TOO_MANY)]).map(Value::Object).collect()
        }
        Value::Null | Value::Bool(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_variant_changes_one_field_and_keeps_the_type() {
        let request = json!({"type": "send", "key": "a", "offsets": {"b": 7}, "values": [3]});
        let variants: Vec<Value> =
            variants(request.as_object().unwrap()).into_iter().map(Value::Object).collect();
        assert_eq!(variants.len(), 6 + 14 + 14);
        for (field, value) in [("key", json!("")), ("offsets", json!({"b": -1})), ("values", json!([0]))] {
            let mut expected = request.clone();
            expected[field] = value;
            assert!(variants.contains(&expected), "{expected}");
        }
        assert!(variants.iter().all(|variant| variant["type"] == "send" && *variant != request));
    }
}

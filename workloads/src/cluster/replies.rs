//! Validates the replies of a cluster scheduler.

use rashomon_core::Value;
use rashomon_core::generator::Invocation;
use rashomon_core::rpc::Body;

use crate::workload::{expect_type, list};

const STATES: &[&str] = &[
    "running",
    "pending",
    "terminating",
    "unreachable",
    "finished",
    "killed",
    "failed",
    "lost",
    "rejected",
    "conflict",
];

/// Checks the form of a reply, and extracts the value that the history records for it.
pub(super) fn parse(invocation: &Invocation, reply: &Body) -> Result<Value, String> {
    expect_type(reply, &format!("{}_ok", invocation.f))?;
    let field = |name: &str| reply.get(name).cloned().unwrap_or_default();
    let fields = match &*invocation.f {
        "list" => {
            let share = field("share");
            if !share.is_null() && share.as_u64().is_none_or(|share| share > 100) {
                return Err("`share` is not a percentage".to_owned());
            }
            let preempts = field("preempts");
            if !preempts.is_null() && !preempts.is_boolean() {
                return Err("`preempts` is not a boolean".to_owned());
            }
            let instances = list(reply, "instances", "instances", is_instance)?;
            vec![("share", share), ("preempts", preempts), ("instances", instances)]
        }
        "inspect" => {
            let capacity = field("capacity");
            if !has_numbers(&capacity, &["cpu", "mem"]) {
                return Err("`capacity` lacks the integers `cpu` and `mem`".to_owned());
            }
            vec![("capacity", capacity), ("runs", list(reply, "runs", "runs", is_run)?)]
        }
        _ => return Ok(invocation.value.clone()),
    };
    Ok(fields.into_iter().collect())
}

fn has_numbers(object: &Value, fields: &[&str]) -> bool {
    fields.iter().all(|field| object[field].as_u64().is_some_and(|number| u32::try_from(number).is_ok()))
}

pub(super) fn is_among(value: &Value, words: &[&str]) -> bool {
    value.as_str().is_some_and(|word| words.contains(&word))
}

fn is_instance(row: &Value) -> bool {
    (row["id"].is_u64() || row["id"].is_string())
        && matches!(row["node"], Value::Null | Value::String(_))
        && has_numbers(row, &["app", "ordinal"])
        && is_among(&row["state"], STATES)
}

fn is_run(row: &Value) -> bool {
    is_instance(row)
        && !is_among(&row["state"], &["pending", "terminating", "unreachable"])
        && has_numbers(row, &["run", "cpu", "mem", "version"])
        && is_among(&row["kind"], &["service", "stateful", "task", "master"])
}

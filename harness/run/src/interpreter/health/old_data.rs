//! Checks that a cluster which outlives its runs has no data under the keys of this run. Checkers would
//! report it as values that no client wrote.
//!
//! Most workloads get keys that no run has used, so this only finds a system file that ignores keys. The
//! other workloads have a fixed set of keys, all of which are read.

use std::time::Duration;

use rashomon_core::rpc::Body;
use rashomon_core::{Outcome, ReasonKind, Value};

use super::request_line;
use crate::interpreter::{Interpreter, InterpreterError, Step, TICK, serving};

/// How long the reads wait for a cluster that does not serve yet. Failing for longer is no error, because a
/// program may answer with an error for a key that it has never stored.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The fields in which replies to final reads have stored data.
const DATA: [&str; 8] = ["value", "values", "blocks", "msgs", "kvs", "node", "children", "entries"];

/// Reads the keys with which the workload begins. These reads are not in the history.
pub(crate) fn check_empty(run: &mut Interpreter<'_>) -> Step {
    // A custom workload may begin with any state.
    if !run.policy().has_lasting_cluster || run.plan().custom_workload().is_some() {
        return Ok(());
    }
    let end = run.deadline(run.now(), TIMEOUT);
    for read in run.workload().final_reads() {
        let body = run.workload().request(&read).body;
        loop {
            match run.request(serving(run.roles(), &body), body.clone())? {
                Outcome::Ok(_, reply) if has_data(&reply) => {
                    let reply = rashomon_plan::secrets::redact(&Value::Object(reply).to_string());
                    let text = format!(
                        "the cluster has data before the first write, probably from an earlier run. Delete it \
                         in `setup` of [cluster], which precedes each run\n  {}\n  reply:   {reply:.200}",
                        request_line(run, &read)
                    );
                    return Err(InterpreterError::NoService(text).into());
                }
                Outcome::Fail(reason) | Outcome::Info(reason)
                    if matches!(
                        reason.kind,
                        ReasonKind::Unavailable | ReasonKind::Indeterminate | ReasonKind::TimedOut
                    ) && !end.has_passed(run.now()) =>
                {
                    run.wait(TICK)?;
                }
                _ => break,
            }
        }
    }
    Ok(())
}

fn has_data(reply: &Body) -> bool {
    let list = |name: &str| reply.get(name).and_then(Value::as_array).into_iter().flatten();
    let reads = list("txn").map(|micro_op| &micro_op[2]);
    let transfers = list("accounts").map(|account| &account["transfers"]);
    !DATA.iter().filter_map(|name| reply.get(*name)).chain(reads).chain(transfers).all(is_empty)
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Array(elements) => elements.iter().all(Value::is_null),
        Value::Object(fields) => fields.values().all(is_empty),
        // A counter begins at 0.
        _ => value.is_null() || *value == 0 || *value == "",
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn initial_states_are_no_data() {
        let has_data = |text| super::has_data(&serde_json::from_str(text).unwrap());
        for (empty, used) in [
            (r#"{"value":null}"#, r#"{"value":7}"#),
            (r#"{"value":0}"#, r#"{"value":[0]}"#),
            (r#"{"txn":[["r",3,[]]]}"#, r#"{"txn":[["r",3,[1]]]}"#),
            (r#"{"msgs":{"0":[]}}"#, r#"{"msgs":{"0":[[0,5]]}}"#),
            (r#"{"accounts":[{"balance":9,"transfers":[]}]}"#, r#"{"accounts":[{"transfers":[1]}]}"#),
        ] {
            assert!(!has_data(empty) && has_data(used), "{used}");
        }
    }
}

//! The requests, errors and output that are shown with a failure.

use std::ops::Range;

use rashomon_core::generator::Invocation;
use rashomon_core::recovery::{Outage, Signal};
use rashomon_core::{Map, Op, Time, Value};
use rashomon_plan::secrets::redact;
use rashomon_verdict::Failure;
use rashomon_verdict::recovery::Evidence;

use crate::interpreter::Interpreter;
use crate::interpreter::capabilities::last_output;
use crate::interpreter::record::failure::node_of;
use crate::interpreter::recovery::LastError;
use crate::interpreter::user_tests::VerifyResults;

pub(crate) fn request_line(run: &Interpreter<'_>, invocation: &Invocation) -> String {
    let request = Value::Object(run.workload().request(invocation).body);
    let form = if run.plan().value_size().is_some() { ", with values as strings (`value-size`)" } else { "" };
    redact(&format!("request: {request}{form}"))
}

/// The request and the error of an operation that did not succeed, and the last output at its node.
/// Begins with a line break.
pub(crate) fn evidence(run: &Interpreter<'_>, invocation: &Invocation, op: &Op) -> String {
    let output = node_of(op).map_or_default(|node| last_output(run.world(), node));
    format!(
        "\n{}\nerror:   {}{output}",
        request_line(run, invocation),
        op.error.as_deref().unwrap_or("the node did not execute the request")
    )
}

/// Adds the failing operation to the details of a failure.
pub(crate) fn of_operation(mut failure: Failure, run: &Interpreter<'_>, invocation: &Invocation) -> Failure {
    failure.anomaly.details.extend(operation_details(run, invocation));
    failure
}

/// The name of an operation in the workload, and its request in the program's own protocol.
fn operation_details(run: &Interpreter<'_>, invocation: &Invocation) -> [(String, Value); 2] {
    let request = redact(described(run, invocation).as_deref().unwrap_or(&invocation.f));
    [("operation".into(), (*invocation.f).into()), ("request".into(), request.into())]
}

/// A request in the program's own protocol, if the protocol has names for requests.
fn described(run: &Interpreter<'_>, invocation: &Invocation) -> Option<String> {
    run.policy().system_file?.describe(run.workload().request(invocation).body.get("type")?.as_str()?)
}

/// The evidence of a failed recovery. `interrupted` is when the write was open whose key was tried last.
pub(crate) fn outage_evidence(
    run: &Interpreter<'_>,
    Outage { signal, results, .. }: &Outage,
    last_error: Option<&LastError>,
    verify: Option<&VerifyResults>,
    interrupted: &Range<Time>,
) -> Evidence {
    let mut details = Map::new();
    let text = match (signal, last_error) {
        (Signal::Verify, _) => verify.map_or_default(|verify| format!(". It {}", verify.last_failure)),
        (Signal::Ready(node), _) => last_output(run.world(), *node),
        (Signal::Health(node), Some(LastError::HealthCheck(reason))) => {
            format!("\nerror:   {reason}{}", last_output(run.world(), *node))
        }
        (_, Some(LastError::Request(request))) => {
            let (invocation, op) = &**request;
            details.insert("seen_at".to_owned(), op.node.clone().into());
            if *signal != Signal::FreshReads && results.errors == results.total {
                details.extend(operation_details(run, invocation));
            }
            evidence(run, invocation, op)
        }
        _ => String::new(),
    };
    if *signal == Signal::InterruptedKeys {
        details.insert("interrupted".to_owned(), [interrupted.start.0, interrupted.end.0].into());
    }
    Evidence { timeout_key: run.policy().timeout_key.to_owned(), text: redact(&text), details }
}

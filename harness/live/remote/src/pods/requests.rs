//! Requests to the Kubernetes API.

use std::path::Path;

use rashomon_sandbox::command::Task;
use rashomon_sandbox::line::CommandLine;
use rashomon_system_file::Pods;
use serde_json::{Value, json};

use super::pod::{Ended, Pod, elements, text, time};
use crate::kubectl;

pub(super) fn run(arguments: &[&str], input: Option<&str>) -> Result<String, String> {
    kubectl::run(arguments, input).map_err(|error| error.to_string())
}

pub(super) fn get(arguments: &[&str]) -> Result<Value, String> {
    kubectl::json(&[&["get", "--output=json"], arguments].concat()).map_err(|error| error.to_string())
}

/// A call of `kubectl` that keeps running, and ends with the harness.
pub(super) fn task(arguments: &[&str], executable: &Path) -> Task {
    let words = ["kubectl"].iter().chain(arguments).copied().map(str::to_owned).collect();
    Task::new(CommandLine::new(words, ".".into()), &format!("kubectl {}", arguments[0]), executable)
}

/// The pods of a role.
pub(super) fn list(role: &Pods) -> Result<Vec<Pod>, String> {
    let list = get(&["pods", "--selector", &role.selector])?;
    Ok(elements(&list["items"]).map(|json| Pod::new(json.clone(), role.container.as_deref())).collect())
}

/// Deletes a pod gracefully, unless a disruption budget forbids it.
pub fn evict(pod: &Pod, is_dry_run: bool) -> Result<(), String> {
    let query = if is_dry_run { "?dryRun=All" } else { "" };
    let path = format!("/api/v1/namespaces/{}/pods/{}/eviction{query}", pod.namespace(), pod.name());
    let eviction = json!({
        "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name()},
        "deleteOptions": {"preconditions": {"uid": pod.uid()}},
    });
    run(&["create", "--raw", &path, "--filename=-"], Some(&eviction.to_string())).map(drop)
}

/// Why the kubelet has ended a container, such as `Container db failed liveness probe, will be restarted`.
pub fn reason_for_end(pod: &Pod, ended: &Ended) -> Result<Option<String>, String> {
    let selector = format!("involvedObject.uid={},reason=Killing", pod.uid());
    let events = get(&["events", "--field-selector", &selector])?;
    let is_about = |event: &&Value| {
        text(&event["involvedObject"]["fieldPath"]).ends_with(&format!("{{{}}}", ended.container))
            && ended.started.is_some_and(|started| time(&event["lastTimestamp"]) > Some(started))
    };
    Ok(elements(&events["items"]).filter(is_about).last().map(|event| text(&event["message"]).to_owned()))
}

/// Begins to replace the pods of an object such as `Deployment/api`.
pub fn roll_out(owner: &str) -> Result<(), String> {
    run(&["rollout", "restart", owner], None).map(drop)
}

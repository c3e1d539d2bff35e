//! Reads the state of a shard from the objects of Kubernetes.

use serde_json::Value;

use super::manifests::CONTAINER;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum State<'a> {
    /// No pod runs. `object` is the pod that should, or else the Job.
    Pending {
        object: &'a Value,
        obstacle: Option<String>,
    },
    Running {
        pod: &'a str,
        node: &'a str,
    },
    /// The container cannot execute Rashomon, for this reason.
    Unusable(String),
    /// Kubernetes starts no further pod, for this reason.
    Failed(String),
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn reason(status: &Value) -> String {
    format!("{}: {}", text(&status["reason"]), text(&status["message"]).trim())
}

/// The state of the shard with this 0-based index, given the list of the Job and its pods.
pub(super) fn of_shard(objects: &Value, index: usize) -> State<'_> {
    let Some(job) = items(&objects["items"]).find(|object| object["kind"] == "Job") else {
        return State::Failed("the Job was deleted".to_owned());
    };
    let is_own = |pod: &&Value| {
        text(&pod["metadata"]["annotations"]["batch.kubernetes.io/job-completion-index"]).parse() == Ok(index)
    };
    let pods = items(&objects["items"]).filter(is_own);
    let pod = pods.max_by_key(|pod| text(&pod["metadata"]["creationTimestamp"])).unwrap_or(&Value::Null);
    let status = &pod["status"];
    let container = items(&status["containerStatuses"]).find(|container| container["name"] == CONTAINER);
    let state = &container.unwrap_or(&Value::Null)["state"];
    let ended = &state["terminated"];
    if ended["reason"] == "StartError" || ended["exitCode"] == 254 {
        return State::Unusable(reason(ended));
    }
    let is_over =
        ["failedIndexes", "completedIndexes"].iter().any(|key| has(text(&job["status"][key]), index));
    if ended["reason"] == "OOMKilled" || is_over {
        return State::Failed(match ended {
            Value::Null => "its pod was lost too often".to_owned(),
            _ => format!("its pod ended with status {}: {}", ended["exitCode"], reason(ended)),
        });
    }
    match text(&status["phase"]) {
        "Running" | "Pending" if state["running"].is_object() => {
            State::Running { pod: text(&pod["metadata"]["name"]), node: text(&pod["spec"]["nodeName"]) }
        }
        "Pending" => {
            let unscheduled =
                items(&status["conditions"]).find(|condition| condition["reason"] == "Unschedulable");
            let waiting = Some(&state["waiting"]).filter(|waiting| waiting["message"].is_string());
            State::Pending { object: pod, obstacle: unscheduled.or(waiting).map(reason) }
        }
        _ => State::Pending { object: job, obstacle: None },
    }
}

/// The latest event of an object, if that is a warning. Only events show that a policy refuses pods.
pub(super) fn warning(events: &Value, object: &Value) -> Option<String> {
    let own =
        items(&events["items"]).filter(|event| event["involvedObject"]["uid"] == object["metadata"]["uid"]);
    let latest = own.max_by_key(|event| text(&event["lastTimestamp"]))?;
    (latest["type"] == "Warning").then(|| reason(latest))
}

/// Whether a list such as `1,3-5` has this index.
fn has(ranges: &str, index: usize) -> bool {
    ranges.split(',').any(|range| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        first.parse().is_ok_and(|first| index >= first) && last.parse().is_ok_and(|last| index <= last)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_shard_without_a_pod_waits_until_the_job_gives_up() {
        let objects = json!({ "items": [{ "kind": "Job", "status": { "failedIndexes": "1,3-5" } }] });
        let failed = (0..7).filter(|index| matches!(of_shard(&objects, *index), State::Failed(_)));
        assert_eq!(failed.collect::<Vec<_>>(), [1, 3, 4, 5]);
    }
}

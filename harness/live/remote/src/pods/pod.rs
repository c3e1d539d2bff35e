//! The state of a pod, as the Kubernetes API describes it.

use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde_json::Value;

/// A pod at one moment.
#[derive(Clone, Debug)]
pub struct Pod {
    pub(super) json: Arc<Value>,
    /// The names of the containers that are the node.
    pub containers: Vec<String>,
}

/// One run of a container that has ended.
#[derive(Clone, Debug)]
pub struct Ended {
    /// The id of this run of the container.
    pub id: String,
    /// The name of the container.
    pub container: String,
    /// `None` if Kubernetes no longer knows it.
    pub status: Option<ExitStatus>,
    /// Whether the container was killed for lack of memory.
    pub is_out_of_memory: bool,
    /// When the container started.
    pub started: Option<SystemTime>,
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn time(value: &Value) -> Option<SystemTime> {
    humantime::parse_rfc3339(value.as_str()?).ok()
}

pub(super) fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

impl Pod {
    /// Without a `container`, the node is the whole pod.
    pub fn new(json: Value, container: Option<&str>) -> Pod {
        let pod = Pod { json: Arc::new(json), containers: Vec::new() };
        let all = || pod.container_names().map(str::to_owned).collect();
        Pod { containers: container.map_or_else(all, |name| vec![name.to_owned()]), ..pod }
    }

    /// The name of the pod.
    pub fn name(&self) -> &str {
        text(&self.json["metadata"]["name"])
    }

    /// The unique id, which differs from that of an earlier pod with the same name.
    pub fn uid(&self) -> &str {
        text(&self.json["metadata"]["uid"])
    }

    pub(super) fn namespace(&self) -> &str {
        text(&self.json["metadata"]["namespace"])
    }

    /// Whether the pod is being deleted.
    pub fn is_deleted(&self) -> bool {
        !self.json["metadata"]["deletionTimestamp"].is_null()
    }

    /// Whether the containers of the pod may start again.
    pub fn is_active(&self) -> bool {
        !self.is_deleted() && !["Succeeded", "Failed"].contains(&text(&self.json["status"]["phase"]))
    }

    /// Whether the pod has the condition `Ready`.
    pub fn is_ready(&self) -> bool {
        self.condition("Ready").is_some_and(|condition| condition["status"] == "True")
    }

    fn condition(&self, kind: &str) -> Option<&Value> {
        elements(&self.json["status"]["conditions"]).find(|condition| condition["type"] == kind)
    }

    /// The IP addresses of the pod.
    pub fn addresses(&self) -> Vec<IpAddr> {
        elements(&self.json["status"]["podIPs"]).filter_map(|entry| text(&entry["ip"]).parse().ok()).collect()
    }

    /// The first IPv4 address of the pod.
    pub fn ipv4(&self) -> Option<Ipv4Addr> {
        self.addresses().into_iter().find_map(|ip| if let IpAddr::V4(ip) = ip { Some(ip) } else { None })
    }

    /// The kind and name of the object that replaces the pod.
    pub(super) fn owner(&self) -> Option<(&str, &str)> {
        let metadata = &self.json["metadata"];
        let owner = elements(&metadata["ownerReferences"]).find(|owner| owner["controller"] == true)?;
        let (kind, name) = (text(&owner["kind"]), text(&owner["name"]));
        let hash = format!("-{}", text(&metadata["labels"]["pod-template-hash"]));
        let deployment = name.strip_suffix(&hash).filter(|_| kind == "ReplicaSet");
        Some(deployment.map_or((kind, name), |name| ("Deployment", name)))
    }

    /// The name of the Lease for this pod and its successors. It does not depend on a run's selector.
    pub(super) fn lease(&self) -> String {
        let (kind, name) = self.owner().unwrap_or(("Pod", self.name()));
        format!("rashomon-{}-{name}", kind.to_lowercase())
    }

    /// Whether this pod can take the place of a `former` one.
    pub fn succeeds(&self, former: &Pod) -> bool {
        self.name() == former.name() || !self.keeps_name() && !former.keeps_name()
    }

    /// Whether a successor gets the name of this pod, and so is created only when this pod is gone.
    pub(super) fn keeps_name(&self) -> bool {
        self.owner().is_some_and(|(kind, _)| kind == "StatefulSet")
    }

    /// Whether this is the container that `kubectl` would choose.
    pub fn is_default(&self, container: &str) -> bool {
        let named = self.json["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"].as_str();
        named.or(self.container_names().next()) == Some(container)
    }

    /// The specifications of the containers that keep running. An init container does that if it is a
    /// sidecar.
    pub(super) fn specifications(&self) -> impl Iterator<Item = &Value> {
        let spec = &self.json["spec"];
        let sidecars = elements(&spec["initContainers"]).filter(|init| init["restartPolicy"] == "Always");
        elements(&spec["containers"]).chain(sidecars)
    }

    /// The names of the pod's containers.
    pub fn container_names(&self) -> impl Iterator<Item = &str> {
        self.specifications().map(|container| text(&container["name"]))
    }

    /// The names and ids of the node's containers, if all of them run.
    pub fn all_running(&self) -> Option<Vec<(&str, &str)>> {
        self.containers.iter().map(|name| Some((name.as_str(), self.running(name)?))).collect()
    }

    /// How long it may take to replace the pod: its grace period, and the time it has needed to get ready.
    pub fn time_to_replace(&self) -> Duration {
        let grace = self.json["spec"]["terminationGracePeriodSeconds"].as_u64().unwrap_or_default();
        let started =
            self.statuses().filter_map(|status| time(&status["state"]["running"]["startedAt"])).max();
        let until = |condition: &str, start: Option<SystemTime>| {
            time(&self.condition(condition)?["lastTransitionTime"])?.duration_since(start?).ok()
        };
        // The containers may have been restarted between these two spans.
        let created = time(&self.json["metadata"]["creationTimestamp"]);
        let spans = [until("Initialized", created), until("Ready", started)];
        spans.into_iter().flatten().fold(Duration::from_secs(grace), Duration::saturating_add)
    }

    fn statuses(&self) -> impl Iterator<Item = &Value> {
        let status = &self.json["status"];
        elements(&status["initContainerStatuses"]).chain(elements(&status["containerStatuses"]))
    }

    /// The id of a container, if it runs. Each restart has a new id.
    pub fn running(&self, container: &str) -> Option<&str> {
        let status = self.statuses().find(|status| status["name"] == container)?;
        status["state"].get("running").and(status["containerID"].as_str())
    }

    /// The ends of containers that Kubernetes still remembers.
    pub fn ended(&self) -> Vec<Ended> {
        let of_state = |status: &Value, state: &str| {
            let end = &status[state]["terminated"];
            Some(Ended {
                id: end["containerID"].as_str()?.to_owned(),
                container: text(&status["name"]).to_owned(),
                status: end["exitCode"].as_i64().map(|code| ExitStatus::from_raw(i32::from(code as u8) << 8)),
                is_out_of_memory: end["reason"] == "OOMKilled",
                started: time(&end["startedAt"]),
            })
        };
        let all =
            self.statuses().flat_map(|status| ["lastState", "state"].map(|state| of_state(status, state)));
        all.flatten().collect()
    }

    /// Describes the pod and what it waits for.
    pub fn describe(&self) -> String {
        let status = &self.json["status"];
        let waiting = self.statuses().filter_map(|status| status["state"].get("waiting"));
        let unmet = elements(&status["conditions"]).filter(|condition| condition["status"] == "False");
        let reason = waiting
            .chain(unmet)
            .next()
            .map(|why| format!(": {} {}", text(&why["reason"]), text(&why["message"])));
        let phase = if self.is_deleted() { "Terminating" } else { text(&status["phase"]) };
        format!("the pod {} is {phase}{}", self.name(), reason.unwrap_or_default().trim_end())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_stateful_set_keeps_the_names_of_its_pods() {
        let pod = |name: &str, kind: &str| {
            let owners = json!([{"controller": true, "kind": kind, "name": "db-5f"}]);
            let labels = json!({"pod-template-hash": "5f"});
            Pod::new(json!({"metadata": {"name": name, "ownerReferences": owners, "labels": labels}}), None)
        };
        assert!(pod("a", "StatefulSet").succeeds(&pod("a", "StatefulSet")));
        assert!(!pod("b", "StatefulSet").succeeds(&pod("a", "StatefulSet")));
        assert!(pod("b", "ReplicaSet").succeeds(&pod("a", "ReplicaSet")));
        assert_eq!(pod("a", "ReplicaSet").owner(), Some(("Deployment", "db")));
    }

    #[test]
    fn the_node_runs_when_its_containers_and_sidecars_do() {
        let running = |name: &str| json!({"name": name, "containerID": name, "state": {"running": {}}});
        let json = json!({
            "spec": {
                "initContainers": [{"name": "migrate"}, {"name": "proxy", "restartPolicy": "Always"}],
                "containers": [{"name": "helper"}, {"name": "db"}],
            },
            "status": {"containerStatuses": [running("helper"), running("db")]},
        });
        let whole = Pod::new(json.clone(), None);
        assert_eq!(whole.containers, ["helper", "db", "proxy"]);
        assert_eq!(whole.all_running(), None);
        assert_eq!(Pod::new(json, Some("db")).all_running(), Some(vec![("db", "db")]));
    }

    #[test]
    fn a_crash_is_seen_although_the_container_runs_again() {
        let status = json!({
            "name": "db", "containerID": "new", "state": {"running": {}},
            "lastState": {"terminated": {"containerID": "old", "exitCode": 139}},
        });
        let pod = Pod::new(json!({"status": {"containerStatuses": [status]}}), Some("db"));
        assert_eq!(pod.running("db"), Some("new"));
        assert_eq!(pod.ended()[0].status.and_then(rashomon_system_file::fatal_signal), Some(libc::SIGSEGV));
    }
}

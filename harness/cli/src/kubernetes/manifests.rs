//! The objects of a task. They name no namespace, and all have the name of the Job.

use std::path::Path;

use rashomon_core::shell::quoted;
use rashomon_plan::Environment;
use rashomon_results::Suite;
use serde_json::{Map, Value, json};

use super::files::File;
use super::privileges::Privileges;
use super::shard::{INPUT, STATE};
use super::{REPEAT_WITH, Task};
use crate::input::plan::program;

/// The label of all objects. Its value is the name of the Job.
pub(super) const LABEL: &str = "rashomon/job";
pub(super) const CONTAINER: &str = "shard";
/// How often the pod of a shard is replaced.
const MAX_REPLACEMENTS: u32 = 4;
const RBAC: &str = "rbac.authorization.k8s.io/v1";

/// Prints all objects but the Secret, and the command that creates the Secret.
pub(super) fn print(task: &Task<'_>) {
    let mut objects = dependents(task, &json!([]));
    objects.retain(|object| object["kind"] != "Secret");
    objects.push(job(task));
    outln!("{:#}", list(&objects));
    let variables = task.variables.keys().map(|name| format!("--from-literal={name}=\"${name}\""));
    let files =
        files(task, true).map(|(key, path, _)| quoted(&format!("--from-file={key}=/{}", path.display())));
    let flags: Vec<String> = variables.chain(files).collect();
    if !flags.is_empty() {
        errln!("note: the Job also needs: kubectl create secret generic {} {}", task.name, flags.join(" "));
    }
}

pub(super) fn list(objects: &[Value]) -> Value {
    json!({ "apiVersion": "v1", "kind": "List", "items": objects })
}

fn object(task: &Task<'_>, version: &str, kind: &str, mut fields: Value) -> Value {
    fields["apiVersion"] = version.into();
    fields["kind"] = kind.into();
    fields["metadata"] = json!({ "name": task.name, "labels": { LABEL: task.name } });
    fields
}

/// The secret or the other files, each with its key.
fn files<'a>(task: &'a Task<'_>, is_secret: bool) -> impl Iterator<Item = (String, &'a Path, &'a File)> {
    let files = task.files.all.iter().filter(move |(_, file)| file.is_secret == is_secret);
    files.enumerate().map(|(number, (path, file))| (format!("file-{number}"), path.as_path(), file))
}

/// The objects that the Job needs. Its service account gets these secrets for pulling images.
pub(super) fn dependents(task: &Task<'_>, pull_secrets: &Value) -> Vec<Value> {
    let texts = |is_secret| -> Map<String, Value> {
        files(task, is_secret).map(|(key, _, file)| (key, json!(file.text))).collect()
    };
    let (public, mut secret, mut objects) = (texts(false), texts(true), Vec::new());
    secret.extend(task.variables.iter().map(|(name, value)| (name.clone(), json!(value))));
    if !public.is_empty() {
        objects.push(object(task, "v1", "ConfigMap", json!({ "data": public })));
    }
    if !secret.is_empty() {
        objects.push(object(task, "v1", "Secret", json!({ "stringData": secret })));
    }
    if !task.rules.is_empty() {
        let rules = task.rules.iter().map(
            |(group, resource, verbs)| json!({ "apiGroups": [group], "resources": [resource], "verbs": verbs }),
        );
        let binding = json!({
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": task.name },
            "subjects": [{ "kind": "ServiceAccount", "name": task.name }],
        });
        objects.extend([
            object(task, "v1", "ServiceAccount", json!({ "imagePullSecrets": pull_secrets })),
            object(task, RBAC, "Role", json!({ "rules": rules.collect::<Value>() })),
            object(task, RBAC, "RoleBinding", binding),
        ]);
    }
    objects
}

pub(super) fn job(task: &Task<'_>) -> Value {
    // A verdict is no reason to start a pod again. 255 is no verdict: containerd reports that code for a
    // container that has vanished, as after a reboot.
    let verdicts = json!({ "containerName": CONTAINER, "operator": "In", "values": [1, 2, 254] });
    let mut spec = json!({
        "completionMode": "Indexed",
        "completions": task.flags.shards,
        "parallelism": task.flags.shards,
        "backoffLimitPerIndex": MAX_REPLACEMENTS,
        "podFailurePolicy": { "rules": [{ "action": "FailIndex", "onExitCodes": verdicts }] },
        "template": { "metadata": { "labels": { LABEL: task.name } }, "spec": pod(task) },
    });
    if !task.flags.print_manifests {
        // The Job must exist before the objects that it owns.
        spec["suspend"] = true.into();
        spec["ttlSecondsAfterFinished"] = 60.into();
    }
    object(task, "batch/v1", "Job", json!({ "spec": spec }))
}

fn pod(task: &Task<'_>) -> Value {
    let source = |(kind, is_secret): (&str, bool)| {
        let item = |(key, path, file): (String, &Path, &File)| {
            let mode = if file.is_executable { 0o755 } else { 0o644 };
            json!({ "key": key, "path": path.to_string_lossy(), "mode": mode })
        };
        let items: Vec<Value> = files(task, is_secret).map(item).collect();
        (!items.is_empty()).then(|| json!({ kind: { "name": task.name, "items": items } }))
    };
    let (mut volumes, mut mounts) = (Vec::new(), Vec::new());
    let mut mount = |name: &str, path: &str, kind: &str, volume: Value| {
        volumes.push(json!({ "name": name, kind: volume }));
        mounts.push(json!({ "name": name, "mountPath": path }));
    };
    mount("state", STATE, "emptyDir", json!({}));
    for (name, kind) in [("public", ("configMap", false)), ("secret", ("secret", true))] {
        if let Some(source) = source(kind) {
            mount(name, &format!("{INPUT}/{name}"), "projected", json!({ "sources": [source] }));
        }
    }
    if task.privileges == Privileges::Network {
        mount("tun", "/dev/net/tun", "hostPath", json!({ "path": "/dev/net/tun", "type": "CharDevice" }));
    }
    let account = task.flags.service_account.as_ref().or((!task.rules.is_empty()).then_some(&task.name));
    let others = json!({
        "labelSelector": { "matchLabels": { LABEL: task.name } },
        "topologyKey": "kubernetes.io/hostname",
    });
    json!({
        "restartPolicy": "Never",
        // An evicted pod heals its faults, checks its runs and sends them.
        "terminationGracePeriodSeconds": 60,
        "serviceAccountName": account.map_or("default", String::as_str),
        "automountServiceAccountToken": account.is_some(),
        // Programs would take variables such as `REDIS_PORT` for their settings.
        "enableServiceLinks": false,
        "affinity": { "podAntiAffinity": {
            "preferredDuringSchedulingIgnoredDuringExecution": [{ "weight": 100, "podAffinityTerm": others }],
        } },
        "volumes": volumes,
        "containers": [{
            "name": CONTAINER,
            "image": task.image,
            "command": command(task),
            "env": environment(task),
            "resources": { "requests": task.flags.requests },
            "securityContext": task.privileges.security_context(),
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "volumeMounts": mounts,
        }],
    })
}

fn command(task: &Task<'_>) -> Vec<String> {
    let mut words = vec![
        program(),
        "shard".to_owned(),
        "run".to_owned(),
        format!("--of={}", task.flags.shards),
        format!("--current-folder={}", task.files.current_folder.display()),
        format!("--system-folder={}", task.files.system_folder.display()),
    ];
    words.extend(task.flags.print_manifests.then(|| "--detached".to_owned()));
    words.push("--".to_owned());
    // Kubernetes would expand `$(NAME)`.
    words.iter().chain(&task.words).map(|word| word.replace('$', "$$")).collect()
}

fn environment(task: &Task<'_>) -> Vec<Value> {
    let mut plain = vec![(Suite::JOB_VARIABLE, task.name.clone())];
    if task.environment == Environment::Processes {
        let account = task.flags.service_account.as_ref().map(|name| format!(" --service-account {name}"));
        plain.push((REPEAT_WITH, format!("--kubernetes {}{}", task.image, account.unwrap_or_default())));
        plain.push(("RASHOMON_AGENT_IMAGE", task.image.to_owned()));
    }
    if task.privileges == Privileges::Restricted {
        plain.push(("HOME", STATE.to_owned()));
    }
    let secret =
        |name| json!({ "name": name, "valueFrom": { "secretKeyRef": { "name": task.name, "key": name } } });
    let plain = plain.iter().map(|(name, value)| json!({ "name": name, "value": value }));
    plain.chain(task.variables.keys().map(secret)).collect()
}

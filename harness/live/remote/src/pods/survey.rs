//! Asks the cluster how many pods a role has, and which faults it allows.
//!
//! Each fault is tried as a dry run, so the answer covers roles, Pod Security and admission webhooks alike.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use rashomon_core::{FaultKind, OrderBy, SmallMap, SmallSet};
use rashomon_system_file::{Launch, MAX_NODES, PodPermissions, Pods, Program, ProgramError};

use super::pod::Pod;
use super::{ephemeral, requests};

/// The label of a namespace whose pods may get faults, and its value.
const LABEL: (&str, &str) = ("rashomon/faults", "allowed");

type Survey = (Vec<Pod>, PodPermissions);

/// Completes the roles with `pods`. A process asks only once, so all runs of a search have the same nodes.
pub fn survey_pods(program: &mut Program) -> Result<(), ProgramError> {
    static KNOWN: Mutex<SmallMap<(String, Option<String>), Survey>> = Mutex::new(SmallMap::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    let mut taken = BTreeSet::new();
    for role in &mut program.roles {
        let Launch::Pods(own) = &mut role.launch else { continue };
        let wrong = |reason| ProgramError { reason: format!("`pods`: {reason}"), ..own.place.clone() };
        let key = (own.selector.clone(), own.container.clone());
        let (pods, permissions) = known.get(&key).cloned().map_or_else(|| survey(own), Ok).map_err(wrong)?;
        if let Some(pod) = pods.iter().find(|pod| !taken.insert(pod.uid().to_owned())) {
            return Err(wrong(format!("another role also selects the pod {}", pod.name())));
        }
        let most = own.count.unwrap_or(MAX_NODES);
        if pods.len() > most.into() {
            return Err(wrong(format!("it selects {} pods, which is more than {most}", pods.len())));
        }
        role.count = own.count.unwrap_or(pods.len() as u16);
        own.permissions = permissions.clone();
        known.insert(key, (pods, permissions));
    }
    program.nodes = program.roles.iter().map(|role| role.count).sum();
    Ok(())
}

fn survey(role: &Pods) -> Result<Survey, String> {
    let mut pods = requests::list(role)?;
    // Another run may just be replacing a pod.
    pods.retain(|pod| pod.is_active() || pod.is_deleted() && pod.keeps_name());
    pods.order_by_key(Pod::is_deleted);
    for pod in &pods {
        let problem = if let Some(name) = &role.container
            && pod.container_names().all(|other| other != name)
        {
            format!("has no container `{name}`")
        } else if pod.ipv4().is_none() && !pod.addresses().is_empty() {
            "has no IPv4 address, which the clients need".to_owned()
        } else if std::env::var("HOSTNAME").is_ok_and(|own| own == pod.name()) {
            "runs Rashomon itself; choose a narrower selector".to_owned()
        } else {
            continue;
        };
        return Err(format!("the pod {} {problem}", pod.name()));
    }
    let Some(first) = pods.first() else {
        return Err(format!("no pod in the current namespace has the labels `{}`", role.selector));
    };
    let permissions = match check_label(first.namespace()) {
        Ok(()) => try_faults(&pods),
        Err(reason) => {
            let refusals = Launch::POD_FAULTS.map(|kind| (kind, reason.clone())).into();
            PodPermissions { refusals, ..PodPermissions::default() }
        }
    };
    let leases = pods.iter().map(Pod::lease).collect();
    Ok((pods, PodPermissions { leases, ..permissions }))
}

fn check_label(namespace: &str) -> Result<(), String> {
    let (key, value) = LABEL;
    let object = requests::get(&["namespace", namespace])
        .map_err(|error| format!("the label `{key}` of the namespace cannot be read: {error}"))?;
    if object["metadata"]["labels"][key] == value {
        return Ok(());
    }
    Err(format!(
        "the namespace is not marked for tests. If its pods may be broken, run \
         `kubectl label namespace {namespace} {key}={value}`"
    ))
}

fn try_faults(pods: &[Pod]) -> PodPermissions {
    let pod = &pods[0];
    let unless = |test: fn(&Pod) -> bool, reason: &str| match pods.iter().find(|pod| test(pod)) {
        Some(pod) => Err(format!("the pod {} {reason}", pod.name())),
        None => Ok(()),
    };
    let add = |container| ephemeral::add(pod, "rashomon", container, true);
    let add_to_all = |allows_ptrace| {
        pod.containers.iter().try_for_each(|name| add(ephemeral::for_processes(pod, name, allows_ptrace)))
    };
    let allows_ptrace = add_to_all(true).is_ok();
    let pause = if allows_ptrace { Ok(()) } else { add_to_all(false) };
    let kill =
        unless(|pod| pod.json["spec"]["restartPolicy"] == "Never", "would not restart").and(pause.clone());
    let partition =
        unless(|pod| pod.json["spec"]["hostNetwork"] == true, "shares the network of its machine")
            .and_then(|()| add(ephemeral::for_network()));
    // A disruption budget may protect only some pods, such as a primary.
    let stop =
        unless(|pod| pod.owner().is_none(), "has no controller that would replace it").and_then(|()| {
            let mut results = pods.iter().map(|pod| requests::evict(pod, true));
            results.find(Result::is_ok).unwrap_or_else(|| requests::evict(pod, true))
        });
    let exec = requests::run(&["auth", "can-i", "create", "pods", "--subresource=exec"], None)
        .map(drop)
        .map_err(|_| "its agent needs the permission to create `pods/exec`".to_owned());
    let rollouts = rollouts(pods).unwrap_or_default();
    let results = [
        (FaultKind::RollingRestart, if rollouts.is_empty() { stop.clone() } else { Ok(()) }),
        (FaultKind::Stop, stop),
        (FaultKind::Kill, kill.and(exec.clone())),
        (FaultKind::Pause, pause.and(exec.clone())),
        (FaultKind::Partition, partition.and(exec)),
    ];
    let refusals = results.into_iter().filter_map(|(kind, result)| Some((kind, result.err()?))).collect();
    PodPermissions { refusals, rollouts, allows_ptrace, ..PodPermissions::default() }
}

/// The owners of these pods, if their rollouts replace all of the pods and no others.
fn rollouts(pods: &[Pod]) -> Option<Vec<String>> {
    let owners: SmallSet<_> = pods.iter().map(Pod::owner).collect();
    let check = |owner: Option<(&str, &str)>| {
        let (kind, name) = owner.filter(|(kind, _)| ["StatefulSet", "Deployment"].contains(kind))?;
        let name = format!("{kind}/{name}");
        let object =
            requests::run(&["patch", &name, "--dry-run=server", "--patch={}", "--output=json"], None);
        let object: serde_json::Value = serde_json::from_str(&object.ok()?).ok()?;
        let spec = &object["spec"];
        let fits = spec["replicas"] == pods.iter().filter(|pod| pod.owner() == owner).count()
            && spec["paused"] != true
            && spec["updateStrategy"]["type"] != "OnDelete"
            && spec["updateStrategy"]["rollingUpdate"]["partition"].as_u64().unwrap_or(0) == 0
            // An operator would undo the change that starts a rollout.
            && object["metadata"]["ownerReferences"].is_null();
        fits.then_some(name)
    };
    owners.into_iter().map(check).collect()
}

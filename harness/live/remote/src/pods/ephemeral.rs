//! Runs agents in ephemeral containers of a pod.
//!
//! The agent for partitions shares only the pod's network, so it survives a kill. For kills and pauses, each
//! container gets an agent, which sees its processes and ends with them.

use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rashomon_process::job::pause;
use rashomon_process::subprocess::Subprocess;
use serde_json::{Value, json};

use super::pod::{Pod, elements, text};
use super::requests;
use super::watch::Latest;
use crate::agent::{Agent, Order, Target};

/// How long a container may take to start, which includes pulling its image.
const START_TIMEOUT: Duration = Duration::from_mins(3);
const NOBODY: u32 = 65534;

static IMAGE: OnceLock<Option<String>> = OnceLock::new();

/// Names the image of the agents in pods. Call it before a system file is read.
pub fn set_agent_image(image: &str) {
    IMAGE.get_or_init(|| Some(image.to_owned()));
}

/// The image of the agents. By default it is that of the harness's own pod.
fn image() -> Result<&'static str, &'static str> {
    let of_own_pod = || {
        std::env::var_os("KUBERNETES_SERVICE_HOST")?;
        let pod = Pod::new(requests::get(&["pod", &std::env::var("HOSTNAME").ok()?]).ok()?, None);
        pod.json["spec"]["containers"][0]["image"].as_str().map(str::to_owned)
    };
    let image = IMAGE.get_or_init(|| std::env::var("RASHOMON_AGENT_IMAGE").ok().or_else(of_own_pod));
    image.as_deref().ok_or("its agent needs an image with Rashomon; use `--kubernetes IMAGE`")
}

fn as_root(capabilities: &[&str]) -> Value {
    json!({"runAsUser": 0, "runAsNonRoot": false, "capabilities": {"drop": ["ALL"], "add": capabilities}})
}

/// The container of an agent for partitions.
pub(super) fn for_network() -> Value {
    json!({"securityContext": as_root(&["NET_ADMIN"])})
}

/// The container of an agent for kills and pauses. Without `SYS_PTRACE`, it needs the same user and
/// capabilities as the processes.
pub(super) fn for_processes(pod: &Pod, name: &str, allows_ptrace: bool) -> Value {
    let target = pod.specifications().find(|container| container["name"] == name);
    let mut context = target.map_or_default(|target| target["securityContext"].clone());
    let setting = |key: &str| context.get(key).unwrap_or(&pod.json["spec"]["securityContext"][key]).clone();
    if allows_ptrace {
        context = as_root(&["SYS_PTRACE", "DAC_OVERRIDE"]);
    } else if setting("runAsNonRoot") == true && setting("runAsUser").is_null() {
        context["runAsUser"] = NOBODY.into();
    }
    json!({"securityContext": context, "targetContainerName": name})
}

/// Adds an ephemeral container to a pod.
pub(super) fn add(pod: &Pod, name: &str, mut container: Value, is_dry_run: bool) -> Result<(), String> {
    container["name"] = name.into();
    container["image"] = image()?.into();
    container["imagePullPolicy"] = "IfNotPresent".into();
    container["command"] = json!(["rashomon"]);
    container["args"] = Subprocess::Standby.arguments().iter().map(|word| word.to_string_lossy()).collect();
    let patch =
        json!({"metadata": {"uid": pod.uid()}, "spec": {"ephemeralContainers": [container]}}).to_string();
    let mode = if is_dry_run { "--dry-run=server" } else { "--dry-run=none" };
    requests::run(
        &["patch", "pod", pod.name(), "--subresource=ephemeralcontainers", mode, "--patch", &patch],
        None,
    )
    .map(drop)
}

/// Starts the agent for partitions.
pub fn network_agent(
    pod: &Pod,
    latest: &Latest,
    executable: &Path,
    cancelled: &AtomicBool,
) -> Result<Agent, String> {
    connect(pod, for_network(), latest, executable, cancelled)
}

/// Starts the agent for kills and pauses of the container `name`.
pub fn process_agent(
    pod: &Pod,
    name: &str,
    allows_ptrace: bool,
    target: &Target,
    latest: &Latest,
    executable: &Path,
    cancelled: &AtomicBool,
) -> Result<Agent, String> {
    let mut container = for_processes(pod, name, allows_ptrace);
    let agent = connect(pod, container.clone(), latest, executable, cancelled)?;
    if allows_ptrace || agent.ask(&Order::Check(target.clone())).is_ok() {
        return Ok(agent);
    }
    // The image or its entrypoint has chosen the user, which the pod's specification does not show.
    container["securityContext"]["runAsUser"] = agent.ask(&Order::User(target.clone()))?.into();
    container["securityContext"]["runAsGroup"] = agent.ask(&Order::Group(target.clone()))?.into();
    connect(pod, container, latest, executable, cancelled)
}

/// Starts an agent in such a container, which is added unless the pod has one that runs.
fn connect(
    pod: &Pod,
    container: Value,
    latest: &Latest,
    executable: &Path,
    cancelled: &AtomicBool,
) -> Result<Agent, String> {
    let current = || latest.unchanged(pod).ok_or("the container has ended");
    let statuses = || current().map(|pod| pod.json["status"]["ephemeralContainerStatuses"].clone());
    let enter = |name: &str| {
        let arguments = ["exec", "--stdin", pod.name(), "--container", name, "--", "rashomon"];
        Agent::connect(requests::task(&arguments, executable))
    };
    let target = container["targetContainerName"].as_str().and_then(|name| pod.running(name));
    let prefix = format!(
        "rashomon-{:08x}",
        crc32c::crc32c(json!([container, image()?, target]).to_string().as_bytes())
    );
    let is_usable = |status: &&Value| {
        text(&status["name"]).starts_with(&prefix) && status["state"]["running"].is_object()
    };
    if let Some(agent) =
        elements(&statuses()?).filter(is_usable).find_map(|status| enter(text(&status["name"])).ok())
    {
        return Ok(agent);
    }
    let name = format!("{prefix}-{}", elements(&current()?.json["spec"]["ephemeralContainers"]).count());
    add(pod, &name, container, false)?;
    let begun = Instant::now();
    loop {
        let statuses = statuses()?;
        let state =
            &elements(&statuses).find(|status| status["name"] == *name).unwrap_or(&Value::Null)["state"];
        if state["running"].is_object() {
            return enter(&name);
        }
        let has_failed = state["terminated"].is_object()
            || ["ImagePullBackOff", "InvalidImageName", "CreateContainerConfigError"]
                .contains(&text(&state["waiting"]["reason"]));
        if has_failed || begun.elapsed() > START_TIMEOUT || cancelled.load(Ordering::Relaxed) {
            return Err(format!("the agent's container does not start in the pod {}: {state}", pod.name()));
        }
        pause(Duration::from_millis(50), cancelled);
    }
}

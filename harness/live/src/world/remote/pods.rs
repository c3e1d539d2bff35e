//! Keeps each node in step with its pod: its address, its starts, its readiness and its log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_clients::{AnyServer, ClientEnvironment};
use rashomon_core::{Event, FaultId, NodeId, Time, WorldError};
use rashomon_process::control::Report;
use rashomon_process::doing;
use rashomon_process::lifecycle::ProcessState;
use rashomon_process::logging::OrLog;
use rashomon_remote::pods::{Latest, Pod, PodLog, Watch};
use rashomon_sandbox::node_process::watch_lines;
use rashomon_system_file::Pods;

use super::evictions::Removal;
use super::exits::Exits;
use crate::world::LiveWorld;

/// How long the world waits for Kubernetes while no container starts or ends. A back-off takes up to five
/// minutes.
const MAX_WAIT: Duration = Duration::from_mins(6);
/// A log that ends this long before its container has lost its connection.
const LOG_DELAY: Duration = Duration::from_secs(10);

/// The pods of all roles.
#[derive(Debug, Default)]
pub(crate) struct WatchedPods {
    /// The watch of each role, with the role's nodes.
    pub(crate) watches: Vec<(Watch, Vec<NodeId>)>,
    /// The ids of the containers whose end needs no further report.
    pub(super) ended: BTreeSet<String>,
    /// The recent exits of each container, by the uid of its pod and its name.
    pub(super) exits: BTreeMap<(String, String), Exits>,
    /// The reported exits after which the interpreter has not revived the node. No wait outlasts a crash.
    pub(crate) unexcused_exits: i64,
    /// When a fault last began, or a container started or ended.
    pub(crate) changed: Time,
    /// The nodes that faults have hit, since the last time that no fault was active.
    pub(super) hit: BTreeSet<NodeId>,
    /// When the warm-up ended, and so the time limit began.
    pub(crate) warmed_up: Option<Time>,
    /// The longest time from the deletion of a pod until its successor was ready.
    pub(super) time_to_replace: Option<Duration>,
    /// The logs of containers that have ended, until their last lines have arrived.
    pub(crate) closing: Vec<PodLog>,
    /// What the verdict should say about the pods.
    pub(crate) notes: BTreeSet<String>,
}

/// The pod of a node.
#[derive(Debug, Default)]
pub(crate) struct PodNode {
    pub(super) latest: Latest,
    /// The last known state of the node's latest pod.
    pub(crate) pod: Option<Pod>,
    /// Whether that pod is being deleted, or is gone.
    pub(super) is_deleted: bool,
    /// When the deletion began, until the next pod is ready.
    pub(super) deleted_at: Option<Time>,
    /// The node's containers that run, by their names. The node runs while all of them do.
    pub(super) containers: BTreeMap<String, Container>,
    pub(super) removal: Option<Removal>,
    /// The fault that has ended the node's containers, until others have started.
    pub(super) ended_by: Option<FaultId>,
}

/// One run of a container.
#[derive(Debug)]
pub(super) struct Container {
    pub(super) id: String,
    pub(super) log: Option<PodLog>,
    log_ended: Option<Time>,
}

impl LiveWorld {
    pub(crate) fn pods_of(&self, node: NodeId) -> Option<&Pods> {
        self.context(node)?.role().launch.pods()
    }

    /// Notes about what has happened to pods, apart from faults and crashes.
    pub fn pod_notes(&self) -> impl Iterator<Item = &String> {
        self.pods.notes.iter()
    }

    pub(crate) fn watch_pods(&mut self) -> Result<(), WorldError> {
        let Some(program) = self.config.program.clone() else { return Ok(()) };
        for role in &program.roles {
            let Some(pods) = role.launch.pods() else { continue };
            let watch = Watch::start(pods, &self.config.executable)
                .map_err(doing(format!("watching the pods `{}`", pods.selector)))?;
            let own = self.contexts().filter(|context| context.role().name == role.name);
            let nodes: Vec<NodeId> = own.map(|context| context.node).collect();
            for node in &nodes {
                self.state_mut(*node).pod.latest = watch.latest.clone();
            }
            self.unstarted.retain(|node| !nodes.contains(node));
            self.pods.watches.push((watch, nodes));
        }
        Ok(())
    }

    /// Handles the changes that the watches have reported.
    pub(crate) fn follow_pods(&mut self) {
        for position in 0..self.pods.watches.len() {
            let nodes = self.pods.watches[position].1.clone();
            while let Ok(change) = self.pods.watches[position].0.changes.try_recv() {
                match change {
                    Ok(pods) => self.apply_change(&nodes, &pods),
                    Err(reason) => self.give_up(nodes[0], reason),
                }
            }
            for node in nodes {
                self.check_removal(node);
                self.check_wait(node);
                self.check_logs(node);
            }
        }
        self.pods.closing.retain_mut(|log| !log.has_ended());
        if let Some(reason) = self.config.lease.as_ref().and_then(|lease| lease.loss()) {
            self.give_up(self.nodes[0], reason);
        }
    }

    fn apply_change(&mut self, nodes: &[NodeId], pods: &[Pod]) {
        if self.states[&nodes[0]].pod.pod.is_none() {
            // These containers ended before the run.
            self.pods.ended.extend(pods.iter().flat_map(Pod::ended).map(|ended| ended.id));
        }
        for &node in nodes {
            self.update_pod(node, pods);
        }
        for pod in pods {
            let node = self.node_of(pod).or_else(|| self.adopt(nodes, pod));
            // In a rollout, a pod can fail before it replaces another. The role's first node reports that.
            for ended in pod.ended() {
                self.report_end(node.unwrap_or(nodes[0]), pod, &ended, None);
            }
        }
        for &node in nodes {
            self.update_address(node);
            self.attach(node);
        }
    }

    pub(super) fn node_of(&self, pod: &Pod) -> Option<NodeId> {
        let mut states = self.states.values();
        Some(states.find(|state| state.pod.pod.as_ref().is_some_and(|own| own.uid() == pod.uid()))?.node)
    }

    /// Notices the deletion of a node's pod, and the ends of its containers.
    fn update_pod(&mut self, node: NodeId, pods: &[Pod]) {
        let own = &mut self.state_mut(node).pod;
        let Some(former) = own.pod.clone() else { return };
        let current = pods.iter().find(|pod| pod.uid() == former.uid());
        let pod = current.unwrap_or(&former);
        own.pod = Some(pod.clone());
        let has_ended = |name: &String, container: &mut Container| {
            current.and_then(|pod| pod.running(name)) != Some(&container.id)
        };
        let ended: Vec<_> = own.containers.extract_if(.., has_ended).collect();
        let was_deleted = std::mem::replace(&mut own.is_deleted, !current.is_some_and(Pod::is_active));
        if own.is_deleted && !was_deleted {
            self.pod_deleted(node, pod);
        }
        for (name, container) in ended {
            self.container_ended(node, pod, name, container);
        }
    }

    /// Gives a new pod to a node that has lost its own.
    fn adopt(&mut self, nodes: &[NodeId], pod: &Pod) -> Option<NodeId> {
        let is_free = |node: &NodeId| {
            let own = &self.states[node].pod;
            own.pod
                .as_ref()
                .is_none_or(|former| own.is_deleted && own.containers.is_empty() && pod.succeeds(former))
        };
        let node = nodes.iter().copied().find(is_free).filter(|_| pod.is_active())?;
        tracing::info!("{node} is the pod {}", pod.name());
        let state = self.state_mut(node);
        state.pod.pod = Some(pod.clone());
        state.pod.is_deleted = false;
        state.agents = super::Agents::default();
        Some(node)
    }

    /// Directs the clients to the node's pod. Without one, they get an address that refuses connections,
    /// because an unrelated pod may get the old address.
    fn update_address(&mut self, node: NodeId) {
        let own = &self.states[&node].pod;
        let pod = own.pod.as_ref().filter(|_| !own.is_deleted || !own.containers.is_empty());
        let ip = pod.and_then(Pod::ipv4).unwrap_or(*self.fabric.addresses().client_address(node).ip());
        if self.ips.insert(node, ip) == Some(ip) {
            return;
        }
        for context in self.contexts().filter(|context| context.role().clients) {
            if context.node == node || context.program.names_other_nodes() {
                let environment = ClientEnvironment {
                    machine: &self.clients_machine,
                    executable: &self.config.executable,
                    dir: &self.states[&context.node].dir,
                    shared: &self.client_state,
                    clock: self.clock,
                };
                AnyServer::of_program(context, environment)
                    .map(|server| self.clients.replace_server(context.node, server))
                    .or_log("directing the clients to a pod");
            }
        }
    }

    /// Records that all containers of a node run, or that its pod has become ready.
    fn attach(&mut self, node: NodeId) {
        let own = &self.states[&node].pod;
        let Some(pod) = own.pod.clone().filter(|pod| !own.is_deleted && pod.ipv4().is_some()) else { return };
        let Some(running) = pod.all_running() else { return };
        if running.iter().any(|(_, id)| self.pods.ended.contains(*id)) {
            return;
        }
        if self.states[&node].lifecycle.is_killed() {
            self.pods.changed = self.clock.now();
            self.launch(node).or_log("following a container");
            self.note_narrowing(node, &pod);
            let state = self.state_mut(node);
            state.pod.ended_by = None;
            state.agents.forget_containers();
            let lines = if state.startup.incarnation() == 1 { "--since=1s" } else { "--tail=-1" };
            for (name, id) in running {
                if !self.states[&node].pod.containers.contains_key(name) {
                    let log = self.read_log(node, &pod, name, &["--follow", lines]);
                    let container = Container { id: id.to_owned(), log, log_ended: None };
                    self.state_mut(node).pod.containers.insert(name.to_owned(), container);
                }
            }
            if self.has_started {
                self.start_agents(node);
            }
        }
        if self.pod_health(node) == Some(Ok(())) && !self.states[&node].lifecycle.is_ready() {
            self.handle_report(node, self.states[&node].startup.incarnation(), Report::Ready);
        }
        if pod.is_ready()
            && let Some(deleted) = self.state_mut(node).pod.deleted_at.take()
        {
            self.pods.time_to_replace = self.pods.time_to_replace.max(Some(self.clock.now().since(deleted)));
        }
    }

    /// Says which containers get no faults, because the role's `container` names another.
    fn note_narrowing(&mut self, node: NodeId, pod: &Pod) {
        let (Some(context), [named]) = (self.context(node), &pod.containers[..]) else { return };
        let others: Vec<&str> = pod.container_names().filter(|name| name != named).collect();
        if !others.is_empty() {
            let (role, others) = (&context.role().name, others.join("`, `"));
            let text =
                format!("kills and pauses of {role} hit only the container `{named}`, and not `{others}`");
            self.pods.notes.insert(text);
        }
    }

    /// Whether Kubernetes considers the node ready. `None` unless it is a pod whose role has no `ready`.
    pub(crate) fn pod_health(&self, node: NodeId) -> Option<Result<(), String>> {
        let pod = self.states[&node].pod.pod.as_ref()?;
        self.context(node)?
            .role()
            .ready
            .is_none()
            .then(|| if pod.is_ready() { Ok(()) } else { Err(pod.describe()) })
    }

    /// Begins to copy the output of a container into the node's log.
    pub(super) fn read_log(
        &mut self,
        node: NodeId,
        pod: &Pod,
        container: &str,
        flags: &[&str],
    ) -> Option<PodLog> {
        let mut watch = self.states[&node].watch.clone();
        watch.follow(self.context(node)?);
        self.state_mut(node).watch = watch.clone();
        let state = &self.states[&node];
        let (tracer, notices) = (self.config.tracer.clone(), self.notices_sender.clone());
        let (incarnation, clock) = (state.startup.incarnation(), self.clock);
        let watch = |signal| watch_lines(node, incarnation, watch, signal, tracer, clock, notices);
        let arguments = [&[pod.name(), "--container", container], flags].concat();
        PodLog::start(&arguments, &self.config.executable, &state.dir.join("stderr.log"), self.clock, watch)
            .inspect_err(|error| {
                self.pods.notes.insert(format!("the log of {node} cannot be read: {error}"));
            })
            .ok()
    }

    /// Follows a log again if its connection has ended.
    fn check_logs(&mut self, node: NodeId) {
        let now = self.clock.now();
        let own = &mut self.state_mut(node).pod;
        let Some(pod) = own.pod.clone().filter(|_| !own.is_deleted) else { return };
        let mut broken = Vec::new();
        for (name, Container { log, log_ended, .. }) in &mut own.containers {
            *log_ended = log.as_mut().is_some_and(PodLog::has_ended).then_some(log_ended.unwrap_or(now));
            broken.extend(log_ended.take_if(|ended| now.since(*ended) > LOG_DELAY).map(|_| name.clone()));
        }
        for name in broken {
            self.pods.notes.insert(format!("`kubectl logs` ended early, so the log of {node} may have gaps"));
            let log = self.read_log(node, &pod, &name, &["--follow", &format!("--since={LOG_DELAY:?}")]);
            self.state_mut(node).pod.containers.entry(name).and_modify(|container| container.log = log);
        }
    }

    /// Describes a pod for which the run is waiting.
    pub(crate) fn awaited_pod(&self) -> Option<String> {
        let is_awaited = |node: &NodeId| {
            let state = &self.states[node];
            self.pods_of(*node).is_some() && (state.pod.is_deleted || !state.lifecycle.is_ready())
        };
        let node = self.nodes.iter().copied().find(is_awaited)?;
        Some(format!("{node}: {}", self.states[&node].pod.describe()))
    }

    /// Whether Kubernetes has yet to remove the node's pod, or to start its container.
    pub(crate) fn awaits_kubernetes(&self, node: NodeId) -> bool {
        let state = &self.states[&node];
        self.pods_of(node).is_some()
            && (state.lifecycle.is_killed() || state.pod.is_deleted || state.pod.removal.is_some())
            && !self.states.values().any(|state| matches!(state.lifecycle.state(), ProcessState::Crashed(_)))
    }

    /// Limits the wait for Kubernetes, and keeps it out of the time that other nodes have to get ready.
    fn check_wait(&mut self, node: NodeId) {
        if !self.awaits_kubernetes(node) {
            return;
        }
        let now = self.clock.now();
        let limit = if self.has_started { MAX_WAIT } else { self.start_timeout(node) };
        if now.since(self.pods.changed) > limit {
            let state = self.states[&node].pod.describe();
            self.give_up(node, format!("a restart or rollout has been stuck for {limit:?}: {state}"));
        } else if self.has_started
            && self.states[&node].lifecycle.is_killed()
            && self.states[&node].pod.is_starting()
        {
            let deadline = self.deadline(self.restart_timeout);
            self.states.values_mut().for_each(|state| state.lifecycle.extend_deadline(deadline.clone()));
        }
    }

    /// Takes a node out of the run, which then cannot be valid.
    fn give_up(&mut self, node: NodeId, reason: String) {
        tracing::error!("{node}: {reason}");
        self.pods.notes.insert(format!("{node}: {reason}"));
        self.state_mut(node).lifecycle.crash_external(reason);
        self.events.push_back(Event::LostControl { node });
    }
}

impl PodNode {
    fn describe(&self) -> String {
        self.pod.as_ref().map_or("there is no pod".to_owned(), Pod::describe)
    }

    /// The last lines of each container. `None` if no log is being read.
    pub(crate) fn last_lines(&self) -> Option<Vec<String>> {
        let logs = self.containers.values().filter_map(|container| container.log.as_ref());
        logs.map(|log| log.reader.last_lines(Duration::ZERO)).reduce(|all, more| [all, more].concat())
    }

    pub(crate) fn take_logs(&mut self) -> impl Iterator<Item = PodLog> {
        self.containers.values_mut().filter_map(|container| container.log.take())
    }

    /// Whether the node has a pod in which the kubelet will start a container. A pod that does not exist yet
    /// may be waiting for another to get ready.
    fn is_starting(&self) -> bool {
        self.pod.is_some() && !self.is_deleted
    }

    /// Whether the pod is being deleted, or its eviction was requested.
    pub(crate) fn is_leaving(&self) -> bool {
        self.is_deleted || self.removal.as_ref().is_some_and(|removal| !removal.is_rollout)
    }
}

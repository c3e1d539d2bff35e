//! Keeps each node in step with its pod: its address, its starts, its readiness and its log.

use std::time::Duration;

use rashomon_core::{Event, NodeId};
use rashomon_remote::pods::{Pod, PodLog};
use rashomon_sandbox::node_process::watch_lines;

use super::Pods;
use super::node::Container;
use crate::backend::{Change, NodeBackend};
use crate::impacts::Impacts;
use crate::node::{Node, Nodes};
use crate::remote::agents::Site;

/// How long the run waits for Kubernetes while no container starts or ends. A back-off takes up to five
/// minutes.
const MAX_WAIT: Duration = Duration::from_mins(6);
/// A log that ends this long before its container has lost its connection.
const LOG_DELAY: Duration = Duration::from_secs(10);

impl Pods {
    /// Handles a new state of the pods of the role that has these nodes.
    pub(super) fn apply(&mut self, nodes: &mut Nodes, impacts: &mut Impacts, role: &[NodeId], pods: &[Pod]) {
        if self.own[&role[0]].pod.is_none() {
            // These containers ended before the run.
            self.exits.known.extend(pods.iter().flat_map(Pod::ended).map(|ended| ended.id));
        }
        for &node in role {
            self.update_pod(nodes, impacts, node, pods);
        }
        for pod in pods {
            let node = self.node_of(pod).or_else(|| self.adopt(nodes, role, pod));
            // In a rollout, a pod can fail before it replaces another. The role's first node reports that.
            for ended in pod.ended() {
                self.report_end(&mut nodes[node.unwrap_or(role[0])], pod, &ended, None);
            }
        }
        for &node in role {
            if nodes.set_address(node, self.own[&node].address()) {
                self.changes.push(Change::Moved(node));
            }
            self.check_running(&nodes[node]);
        }
    }

    pub(super) fn node_of(&self, pod: &Pod) -> Option<NodeId> {
        let is_own = |own: &Pod| own.uid() == pod.uid();
        self.own.iter().find(|(_, own)| own.pod.as_ref().is_some_and(is_own)).map(|(node, _)| *node)
    }

    /// Stores the latest state of a node's pod, also for agents and partitions.
    fn set_pod(&mut self, node: &mut Node, pod: &Pod) {
        let role = node.context().and_then(|context| context.role().launch.pods());
        let allows_ptrace = role.is_some_and(|role| role.permissions.allows_ptrace);
        let latest = self.own[&node.id].latest.clone();
        self.agents.set_site(node.id, Site::Pod { pod: pod.clone(), latest, allows_ptrace });
        node.sources = Some(pod.addresses());
        self.own(node.id).pod = Some(pod.clone());
    }

    /// Notices the deletion of a node's pod, and the ends of its containers.
    fn update_pod(&mut self, nodes: &mut Nodes, impacts: &mut Impacts, node: NodeId, pods: &[Pod]) {
        let Some(former) = self.own[&node].pod.clone() else { return };
        let current = pods.iter().find(|pod| pod.uid() == former.uid());
        let pod = current.unwrap_or(&former);
        self.set_pod(&mut nodes[node], pod);
        let has_ended = |name: &String, container: &mut Container| {
            current.and_then(|pod| pod.running(name)) != Some(&container.id)
        };
        let own = self.own(node);
        let ended = own.containers.take_if(has_ended);
        let was_deleted = std::mem::replace(&mut own.is_deleted, !current.is_some_and(Pod::is_active));
        if own.is_deleted && !was_deleted {
            self.pod_deleted(node, pod, impacts);
        }
        for (name, container) in ended {
            self.container_ended(nodes, node, pod, name, container);
        }
    }

    /// Gives a new pod to a node that has lost its own.
    fn adopt(&mut self, nodes: &mut Nodes, role: &[NodeId], pod: &Pod) -> Option<NodeId> {
        let node =
            role.iter().copied().find(|node| self.own[node].can_adopt(pod)).filter(|_| pod.is_active())?;
        tracing::info!("{node} is the pod {}", pod.name());
        self.agents.close(node);
        self.partitions.forget_pod(node);
        self.set_pod(&mut nodes[node], pod);
        self.own(node).is_deleted = false;
        Some(node)
    }

    /// Notices that all containers of a node run, or that its pod has become ready.
    fn check_running(&mut self, node: &Node) {
        let own = &self.own[&node.id];
        let Some(pod) = own.pod.as_ref().filter(|pod| !own.is_deleted && pod.ipv4().is_some()) else {
            return;
        };
        let Some(running) = pod.all_running() else { return };
        if running.iter().any(|(_, id)| self.exits.known.contains(*id)) {
            return;
        }
        let (now, is_ready) = (self.config.now(), pod.is_ready());
        if node.lifecycle.is_killed() {
            self.changed = now;
            self.changes.push(Change::Runs(node.id));
        }
        if self.health(node) == Some(Ok(())) && !node.lifecycle.is_ready() {
            self.changes.push(Change::Ready(node.id));
        }
        if is_ready && let Some(deleted) = self.own(node.id).deleted_at.take() {
            self.time_to_replace = self.time_to_replace.max(Some(now.since(deleted)));
        }
    }

    /// Reads the logs of a node whose containers have just started, and gives them agents.
    pub(super) fn follow_containers(&mut self, node: &mut Node) {
        let Some(pod) = self.own[&node.id].pod.clone() else { return };
        self.note_narrowing(node, &pod);
        self.own(node.id).ended_by = None;
        self.agents.forget_containers(node.id);
        let lines = if node.startup.incarnation() == 1 { "--since=1s" } else { "--tail=-1" };
        for (name, id) in pod.all_running().unwrap_or_default() {
            if !self.own[&node.id].containers.contains_key(name) {
                let log = self.read_log(node, &pod, name, &["--follow", lines]);
                let container = Container { id: id.to_owned(), log, log_ended: None };
                self.own(node.id).containers.insert(name.to_owned(), container);
            }
        }
        if self.situation.has_started {
            self.agents.start(node);
        }
    }

    /// Says which containers get no faults, because the role's `container` names another.
    fn note_narrowing(&mut self, node: &Node, pod: &Pod) {
        let (Some(context), [named]) = (node.context(), &pod.containers[..]) else { return };
        let others: Vec<&str> = pod.container_names().filter(|name| name != named).collect();
        if !others.is_empty() {
            let (role, others) = (&context.role().name, others.join("`, `"));
            let text =
                format!("kills and pauses of {role} hit only the container `{named}`, and not `{others}`");
            self.notes.insert(text);
        }
    }

    /// Begins to copy the output of a container into the node's log.
    pub(super) fn read_log(
        &mut self,
        node: &mut Node,
        pod: &Pod,
        container: &str,
        flags: &[&str],
    ) -> Option<PodLog> {
        node.follow_log();
        let (id, incarnation, patterns) = (node.id, node.startup.incarnation(), node.watch.clone());
        let (tracer, notices) = (self.config.tracer.clone(), self.notices.clone());
        let clock = tracer.clock();
        let watch = |signal| watch_lines(id, incarnation, patterns, signal, tracer, clock, notices);
        let arguments = [&[pod.name(), "--container", container], flags].concat();
        PodLog::start(&arguments, &self.config.executable, &node.dir.join("stderr.log"), clock, watch)
            .inspect_err(|error| {
                self.notes.insert(format!("the log of {id} cannot be read: {error}"));
            })
            .ok()
    }

    /// Follows a log again if its connection has ended.
    pub(super) fn check_logs(&mut self, node: &mut Node) {
        let now = self.config.now();
        let own = self.own(node.id);
        let Some(pod) = own.pod.clone().filter(|_| !own.is_deleted) else { return };
        let mut broken = Vec::new();
        for (name, Container { log, log_ended, .. }) in &mut own.containers {
            *log_ended = log.as_mut().is_some_and(PodLog::has_ended).then_some(log_ended.unwrap_or(now));
            broken.extend(log_ended.take_if(|ended| now.since(*ended) > LOG_DELAY).map(|_| name.clone()));
        }
        for name in broken {
            self.notes.insert(format!("`kubectl logs` ended early, so the log of {} may have gaps", node.id));
            let log = self.read_log(node, &pod, &name, &["--follow", &format!("--since={LOG_DELAY:?}")]);
            self.own(node.id).containers.entry(name).and_modify(|container| container.log = log);
        }
    }

    /// Limits the wait for Kubernetes, and keeps it out of the time that other nodes have to get ready.
    pub(super) fn check_wait(&mut self, nodes: &mut Nodes, node: NodeId) {
        if !self.will_return(nodes, node) {
            return;
        }
        let own = &self.own[&node];
        let has_started = self.situation.has_started;
        let limit = if has_started { MAX_WAIT } else { nodes[node].start_timeout() };
        if self.config.now().since(self.changed) > limit {
            let reason = format!("a restart or rollout has been stuck for {limit:?}: {}", own.describe());
            self.give_up(&mut nodes[node], reason);
        } else if has_started && nodes[node].lifecycle.is_killed() && own.is_starting() {
            let deadline = nodes[node].deadline(self.situation.restart_timeout);
            nodes.iter_mut().for_each(|node| node.lifecycle.extend_deadline(deadline.clone()));
        }
    }

    /// Takes a node out of the run, which then cannot be valid.
    pub(super) fn give_up(&mut self, node: &mut Node, reason: String) {
        tracing::error!("{}: {reason}", node.id);
        self.notes.insert(format!("{}: {reason}", node.id));
        node.lifecycle.crash_external(reason);
        self.changes.push(Change::Event(Event::LostControl { node: node.id }));
    }
}

//! Reports the ends of containers as exits of a program that has a restart policy.

use std::collections::BTreeSet;
use std::time::Duration;

use libc::{SIGINT, SIGKILL, SIGQUIT, SIGTERM};
use rashomon_core::{
    Disruption, EndCause, Event, JobsDone, NodeId, ProcessExit, SmallMap, SmallSet, Time, TraceEvent, excerpt,
};
use rashomon_process::lifecycle::ProcessState;
use rashomon_remote::pods::{self, Ended, Pod, PodLog};
use rashomon_system_file::{describe, fatal_signal};

use super::Pods;
use super::node::Container;
use crate::backend::Change;
use crate::node::{Node, Nodes};

/// A container is in a crash loop after this many failures that no active fault explains. The kubelet's
/// back-off spreads them over more than a minute.
const CRASH_LOOP: u32 = 5;
/// How long the last lines of a container may take to arrive.
const LAST_LINES: Duration = Duration::from_secs(5);

/// The ends of all containers.
#[derive(Debug, Default)]
pub(super) struct Exits {
    /// The ids of the containers whose end needs no further report.
    pub(super) known: BTreeSet<String>,
    /// The reported exits after which the interpreter has not revived the node. No wait outlasts a crash.
    pub(super) open: i64,
    /// By the uid of the pod and the name of the container.
    recent: SmallMap<(String, String), RecentExits>,
    /// The nodes that faults have hit, since the last time that no fault was active.
    hit: SmallSet<NodeId>,
}

impl Exits {
    /// Records a new fault. `is_alone` says that no other is active.
    pub(super) fn begin_fault(&mut self, nodes: &[NodeId], disruption: &Disruption, is_alone: bool) {
        self.recent.clear();
        if is_alone {
            self.hit.clear();
        }
        self.hit.extend(disruption.nodes());
        let Disruption::Links { links, .. } = disruption else { return };
        // A partition hits the nodes that it cuts off from most others.
        let is_cut_off = |node: &&NodeId| {
            let peers = nodes.iter().filter(|peer| {
                links
                    .iter()
                    .any(|link| [[link.from, link.to], [link.to, link.from]].contains(&[**node, **peer]))
            });
            2 * peers.count() >= nodes.len()
        };
        self.hit.extend(nodes.iter().filter(is_cut_off));
    }
}

/// The exits of one container of a pod since the last fault began.
#[derive(Debug, Default)]
struct RecentExits {
    failures: u32,
    /// When the container would have ended last, if the kubelet never waited.
    last_end: Option<Time>,
}

impl RecentExits {
    /// Records a run of the container, and returns when it would have started without back-off. The
    /// judge decides by that time whether a fault may explain the exit.
    fn start_without_back_off(&mut self, started: Time, ended: Time) -> Time {
        let start = self.last_end.map_or(started, |end| end.min(started));
        self.last_end = Some(start + ended.since(started));
        start
    }
}

impl Pods {
    /// Handles the end of one of a node's containers. The node is down until all of them run again.
    pub(super) fn container_ended(
        &mut self,
        nodes: &mut Nodes,
        node: NodeId,
        pod: &Pod,
        name: String,
        container: Container,
    ) {
        let Container { id, log, .. } = container;
        let known = pod.ended().into_iter().find(|ended| ended.id == id);
        let ended = known.unwrap_or(Ended {
            id,
            container: name,
            status: None,
            is_out_of_memory: false,
            started: None,
        });
        if nodes[node].lifecycle.is_external() {
            if nodes[node].lifecycle.is_paused() && pod.containers.len() > 1 {
                self.notes.insert(format!("the pause of {node} ended early, when `{}` did", ended.container));
            }
            let cause = EndCause::Crashed(ended.status.map_or("ended".to_owned(), describe));
            self.config.tracer.record(TraceEvent::End { at: self.config.now(), node, cause });
            nodes.end(node, ProcessState::Killed);
            self.changes.push(Change::Ended(node));
            // This also ends a pause of the other containers.
            self.agents.forget_containers(node);
        }
        self.changes.push(Change::ContainerEnded);
        self.report_end(&mut nodes[node], pod, &ended, log.as_ref());
        self.closing.extend(log);
    }

    /// Reports the end of any container once, unless it was asked for. `log` exists if the container was
    /// seen to run.
    pub(super) fn report_end(&mut self, state: &mut Node, pod: &Pod, ended: &Ended, log: Option<&PodLog>) {
        let node = state.id;
        let is_of_node = pod.containers.contains(&ended.container);
        let is_own = self.node_of(pod).is_some();
        let is_success = ended.status.is_some_and(|status| status.success());
        if !self.exits.known.insert(ended.id.clone()) || is_success && !is_of_node {
            return;
        }
        let now = self.config.now();
        self.changed = now;
        let signal = |log: Option<&PodLog>| {
            let caught = log.and_then(|log| log.signal.recent(now)).filter(|_| !is_success);
            caught.map(|signal| signal.number).or(ended.status.and_then(fatal_signal))
        };
        let is_deleted = pod.is_deleted() || ended.status.is_none() && self.own[&node].is_deleted;
        if is_deleted && matches!(signal(log), None | Some(SIGTERM | SIGINT | SIGQUIT | SIGKILL)) {
            if is_of_node && is_own && signal(log) == Some(SIGKILL) {
                let name = &ended.container;
                let text = format!("{node}: `{name}` did not stop within the grace period, and was killed");
                self.notes.insert(text);
            }
            return;
        }
        let reason = reason(pod, ended);
        let status = ended.status.map_or("ended".to_owned(), describe);
        let ending = reason.as_ref().map_or(status.clone(), |reason| format!("{status} ({reason})"));
        if is_own && self.situation.has_started && !self.exits.hit.contains(&node) {
            let name = &ended.container;
            self.notes
                .insert(format!("{node} was restarted although no fault had hit it: `{name}` {ending}"));
        }
        // A sidecar may do one job in each of its runs.
        if is_success && reason.is_none() && pod.containers.len() > 1 && !pod.is_default(&ended.container) {
            return;
        }
        let previous = format!("--previous={}", pod.running(&ended.container).is_some());
        let fetched = if log.is_none() {
            self.read_log(state, pod, &ended.container, &[&previous, "--tail=300"])
        } else {
            None
        };
        let lines = log.or(fetched.as_ref()).map_or_default(|log| log.reader.last_lines(LAST_LINES));
        let startup = &state.startup;
        let started = if log.is_some() || !is_of_node { startup.started_at() } else { now };
        let ready_for = if log.is_some() { startup.ready_for(now) } else { Duration::ZERO };
        // A worker may exit when it has done some jobs, but it must not hold up a rollout for ever.
        let is_replacing = self.own.values().any(|own| own.removal.is_some());
        let may_be_planned = is_success && !ready_for.is_zero() && !is_replacing;
        let exits = self.exits.recent.entry((pod.uid().to_owned(), ended.container.clone())).or_default();
        exits.failures += u32::from(!may_be_planned && !self.situation.has_faults);
        let is_loop = exits.failures >= CRASH_LOOP;
        let started = if is_of_node { exits.start_without_back_off(started, now) } else { started };
        let report = format!(
            "{ending}{} in the container {} of the pod {}{}",
            if is_loop { " again and again" } else { "" },
            ended.container,
            pod.name(),
            excerpt("the end of its log", &lines)
        );
        tracing::info!("{node} {report}");
        let exit = ProcessExit {
            node,
            started,
            at: now,
            signal: signal(log.or(fetched.as_ref())),
            is_success,
            ready_for,
            has_served: log.is_some() && startup.has_served(),
            jobs: JobsDone::No,
            has_failed_sync: false,
            has_damage: false,
            stop_request: None,
            last_outside: None,
            restarts: !is_loop && !is_deleted,
            is_outside_policy: false,
        };
        if is_own && state.lifecycle.is_killed() {
            self.own(node).ended_by = None;
        }
        self.exits.open += 1;
        self.changes.push(Change::Event(Event::Exit { exit: Box::new(exit), ending, report }));
    }
}

/// The reason that Kubernetes gives for the end of a container.
fn reason(pod: &Pod, ended: &Ended) -> Option<String> {
    if ended.is_out_of_memory {
        return Some("out of memory".to_owned());
    }
    pods::reason_for_end(pod, ended)
        .unwrap_or_else(|error| Some(format!("its events cannot be read: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_that_containers_run_counts_but_back_off_does_not() {
        let mut exits = RecentExits::default();
        let runs = [(5, 6), (16, 19), (39, 40)];
        let starts = runs.map(|(started, ended)| exits.start_without_back_off(Time(started), Time(ended)));
        assert_eq!(starts, [Time(5), Time(6), Time(9)]);
    }
}

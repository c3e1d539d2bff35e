//! Reports the ends of containers as exits of a program that has a restart policy.

use std::time::Duration;

use libc::{SIGINT, SIGKILL, SIGQUIT, SIGTERM};
use rashomon_core::{EndCause, Event, JobsDone, NodeId, ProcessExit, Time, excerpt};
use rashomon_system_file::{describe, fatal_signal};

use crate::pods::{Ended, Pod, PodLog};
use crate::process::lifecycle::ProcessState;
use crate::world::LiveWorld;

/// A pod is in a crash loop after this many failures that no active fault explains. The kubelet's back-off
/// spreads them over more than a minute.
const CRASH_LOOP: u32 = 5;
/// How long the last lines of a container may take to arrive.
const LAST_LINES: Duration = Duration::from_secs(5);

/// The exits of one pod's containers since the last fault began.
#[derive(Debug, Default)]
pub(super) struct Exits {
    failures: u32,
    /// When the node's container would have ended last, if the kubelet never waited.
    last_end: Option<Time>,
}

impl Exits {
    /// Records a run of the node's container, and returns when it would have started without back-off. The
    /// judge decides by that time whether a fault may explain the exit.
    fn start_without_back_off(&mut self, started: Time, ended: Time) -> Time {
        let start = self.last_end.map_or(started, |end| end.min(started));
        self.last_end = Some(start + ended.since(started));
        start
    }
}

impl LiveWorld {
    /// Handles the end of the container that was a node's process.
    pub(super) fn container_ended(&mut self, node: NodeId, pod: &Pod, id: String) {
        let known = pod.ended().into_iter().find(|ended| ended.id == id);
        let ended =
            known.unwrap_or(Ended { id, container: pod.main.clone(), status: None, is_out_of_memory: false });
        if self.states[&node].lifecycle.is_external() {
            self.trace_end(node, EndCause::Crashed(ended.status.map_or("ended".to_owned(), describe)));
            self.remove_process(node, ProcessState::Killed);
        }
        self.witnesses.container_ended();
        let log = self.state_mut(node).pod.log.take();
        self.report_end(node, pod, &ended, log.as_ref());
        self.pods.closing.extend(log);
    }

    /// Reports the end of any container once, unless it was asked for. `log` exists if the world has seen the
    /// container run.
    pub(super) fn report_end(&mut self, node: NodeId, pod: &Pod, ended: &Ended, log: Option<&PodLog>) {
        let is_main = ended.container == pod.main;
        let is_own = self.node_of(pod).is_some();
        let is_success = ended.status.is_some_and(|status| status.success());
        if !self.pods.ended.insert(ended.id.clone()) || is_success && !is_main {
            return;
        }
        let now = self.clock.now();
        self.pods.changed = now;
        let signal = |world: &LiveWorld| {
            let caught = world.states[&node].pod.signal.recent(now).filter(|_| !is_success);
            caught.map(|signal| signal.number).or(ended.status.and_then(fatal_signal))
        };
        let is_deleted = pod.is_deleted() || ended.status.is_none() && self.states[&node].pod.is_deleted;
        if is_deleted && matches!(signal(self), None | Some(SIGTERM | SIGINT | SIGQUIT | SIGKILL)) {
            if is_main && is_own && signal(self) == Some(SIGKILL) {
                self.pods
                    .notes
                    .insert(format!("{node} did not stop within its grace period, and was killed"));
            }
            return;
        }
        let previous = format!("--previous={}", pod.running(&ended.container).is_some());
        let fetched = if log.is_none() {
            self.read_log(node, pod, &ended.container, &[&previous, "--tail=300"])
        } else {
            None
        };
        let lines = log.or(fetched.as_ref()).map(|log| log.reader.last_lines(LAST_LINES)).unwrap_or_default();
        let startup = &self.states[&node].startup;
        let started = if log.is_some() || !is_main { startup.started_at() } else { now };
        let ready_for = if log.is_some() { startup.ready_for(now) } else { Duration::ZERO };
        // A worker may exit when it has done some jobs, but it must not hold up a rollout for ever.
        let is_replacing = self.states.values().any(|state| state.pod.removal.is_some());
        let may_be_planned = is_success && !ready_for.is_zero() && !is_replacing;
        let exits = self.pods.exits.entry(pod.uid().to_owned()).or_default();
        exits.failures += u32::from(!may_be_planned && !self.faults.is_disruptive());
        let is_loop = exits.failures >= CRASH_LOOP;
        let started = if is_main { exits.start_without_back_off(started, now) } else { started };
        let ending = ended.status.map_or("ended".to_owned(), describe);
        let report = format!(
            "{ending}{}{} in the container {} of the pod {}{}",
            if ended.is_out_of_memory { " (out of memory)" } else { "" },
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
            signal: signal(self),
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
        if is_own && self.states[&node].lifecycle.is_killed() {
            self.state_mut(node).pod.ended_by = None;
        }
        self.pods.unexcused_exits += 1;
        self.events.push_back(Event::Exit { exit: Box::new(exit), ending, report });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_that_containers_run_counts_but_back_off_does_not() {
        let mut exits = Exits::default();
        let runs = [(5, 6), (16, 19), (39, 40)];
        let starts = runs.map(|(started, ended)| exits.start_without_back_off(Time(started), Time(ended)));
        assert_eq!(starts, [Time(5), Time(6), Time(9)]);
    }
}

//! The adaptive nemesis, for a system whose timing is unknown. Each trial lasts until the system has reacted
//! to its faults. The next trial begins only after the system has passed a recovery check. Otherwise
//! the next fault could repair the damage by restarting a node, and a report could not say which fault caused
//! a failure.
//!
//! This nemesis does not depend on a particular program. It sees only acknowledged writes, ready nodes,
//! points, probes, syncs and the leader. It therefore also runs in a simulation, which is how it is tested.
//!
//! A trial is a list of steps, which the [`Executor`] runs. It comes from the [`Checklist`] of named trials,
//! or from the [`Episodes`] if the checklist has an opening for one.

use std::time::Duration;

use rashomon_core::{Breakpoint, Cluster, FaultId, Rng, Roles, Time};

use super::checklist::{Checklist, Prepared};
use super::episodes::Episodes;
use super::executor::Executor;
use super::trials::Trial;
use crate::config::{AdaptiveOptions, Learned, Random};
use crate::{CrashSearch, Demand, FaultCommand, Observation, Reached, Strategy, TrialReport, TrialState};

/// The initial timeouts of the adaptive nemesis.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// The time limit of the run.
    pub run: Duration,
    /// The longest time that the system may need to recover.
    pub recovery: Duration,
    /// The request timeout of clients. Zero if the run has no clients.
    pub request: Duration,
    /// The longest wait for a failover or a point that the budget allows.
    pub longest_wait: Duration,
}

/// A trial that has just begun.
#[derive(Debug)]
pub struct NewTrial {
    /// The name, such as `kill db`.
    pub name: String,
    /// Whether the trial injects no fault on purpose.
    pub is_quiet: bool,
    /// Whether the trial is more than one ordinary outage: a long one, many, or one with other faults.
    pub is_special: bool,
}

/// The nemesis that adapts the timing of its faults to the reactions of the system.
#[derive(Debug)]
pub(super) struct AdaptiveNemesis {
    checklist: Checklist,
    episodes: Episodes,
    executor: Executor,
    new_trial: Option<NewTrial>,
    is_done: bool,
}

impl AdaptiveNemesis {
    pub(super) fn new(
        plan: &Random,
        options: &AdaptiveOptions,
        roles: &Roles,
        timeouts: Timeouts,
        rng: &mut Rng,
    ) -> AdaptiveNemesis {
        let checklist = Checklist::new(plan, options, roles, timeouts.run, rng);
        let executor = Executor::new(plan, timeouts, checklist.deadlines());
        AdaptiveNemesis {
            checklist,
            episodes: Episodes::new(plan),
            executor,
            new_trial: None,
            is_done: false,
        }
    }

    fn next_episode(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Option<Prepared> {
        let crashes = &self.executor.crashes;
        let opening = self.checklist.opening(now, cluster, crashes)?;
        let (episode, steps) = self.episodes.next(now, &opening, &self.executor.view(cluster), rng)?;
        Some(self.checklist.begin(Trial::Episode(episode), steps, None, cluster, crashes))
    }

    fn begin_trial(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) {
        assert!(!self.is_done, "a trial begins after the nemesis has ended");
        let leader = cluster.leader.or(self.executor.failover.owners().first().copied());
        let cluster = Cluster { leader, ..cluster.clone() };
        self.executor.crashes.end_trial(now);
        self.episodes.end_trial(now);
        let next = self.next_episode(now, &cluster, rng);
        let next = next.or_else(|| self.checklist.next(now, &cluster, &self.executor.crashes, rng));
        let Some(Prepared { trial, steps, round }) = next else {
            self.is_done = true;
            return;
        };
        self.executor.crashes.begin_trial(now, &trial, &steps);
        self.executor.begin(now, steps, round, self.checklist.deadlines());
        *self.executor.reached.learned.trials.entry(trial.to_string()).or_default() += 1;
        let is_special =
            !matches!(trial, Trial::Alone(..) | Trial::Together(..) | Trial::Link(..) | Trial::Within(_));
        self.new_trial =
            Some(NewTrial { name: trial.to_string(), is_quiet: trial == Trial::Quiet, is_special });
    }
}

impl Strategy for AdaptiveNemesis {
    fn observe(&mut self, now: Time, observation: Observation<'_>, rng: &mut Rng) {
        let AdaptiveNemesis { checklist, executor, .. } = self;
        match observation {
            Observation::Point(node, point) => executor.observe_point(now, node, point, rng),
            Observation::Probe(node, probe) => executor.observe_probe(now, node, probe),
            Observation::Sync(node, sync) => executor.observe_sync(now, node, sync),
            Observation::Ready(nodes) => executor.ready = nodes.len(),
            Observation::Sent(write) => executor.failover.sent(write),
            Observation::Acknowledged(node, write) => executor.observe_ack(now, write, node),
            Observation::Progress(invoked) => executor.observe_progress(invoked),
            Observation::StoreIsEmpty(is_empty) => {
                checklist.can_empty_store = true;
                executor.is_store_empty = is_empty;
            }
            Observation::Calls(calls) => checklist.observe_calls(calls),
            Observation::Silent(nodes) => checklist.silence.nodes.clone_from(nodes),
            Observation::Unobserved(roles) => checklist.silence.unobserved.clone_from(roles),
            Observation::NoEffect(kind) => checklist.retry(kind, &executor.crashes),
            Observation::Recovered => {
                checklist.observe_recovery_check(executor.pass_recovery_check(now));
                if executor.needs_longer_wait() {
                    checklist.repeat_last();
                }
            }
            Observation::Search(all) => {
                checklist.observe_tries(&all.trials);
                executor.crashes.known.clone_from(&all.points);
            }
            Observation::TimeLeft(time, is_last_run) => checklist.set_deadline(now + time, is_last_run),
            Observation::TrialsCancelled => self.is_done = true,
            Observation::Backoff(..) | Observation::Postponed(_) => {}
        }
    }

    fn next_due(&self) -> Option<Time> {
        (!self.is_done).then_some(self.executor.wake)
    }

    fn due(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<FaultCommand> {
        if self.next_due().is_none_or(|due| due > now) {
            return Vec::new();
        }
        let was_idle = self.executor.state() == TrialState::Idle;
        let commands = self.executor.due(now, cluster, rng);
        for command in &commands {
            if let (FaultCommand::Inject { fault, .. }, true) = (command, self.episodes.is_running()) {
                self.checklist.observe_turn_of(fault.kind());
            }
        }
        if was_idle {
            self.begin_trial(now, cluster, rng);
        }
        commands
    }

    fn take_id(&mut self) -> Option<FaultId> {
        Some(self.executor.fresh_id())
    }

    fn breakpoints(&self) -> Vec<Breakpoint> {
        self.executor.breakpoint().cloned().into_iter().collect()
    }

    fn awaits_new_leaders(&self) -> bool {
        true
    }

    fn demand(&self) -> Demand {
        if self.episodes.is_running() { Demand::EvenLoad } else { self.executor.demand() }
    }

    fn triggers_on_syncs(&self) -> bool {
        true
    }

    fn trial_state(&self) -> Option<TrialState> {
        Some(if self.is_done { TrialState::Done } else { self.executor.state() })
    }

    fn take_new_trial(&mut self) -> Option<NewTrial> {
        self.new_trial.take()
    }

    fn trial_report(&self) -> TrialReport {
        let Executor { crashes, reached, .. } = &self.executor;
        let learned = Learned {
            points: crashes.misses.clone(),
            rare_points: crashes.rare.by_state.clone(),
            ..reached.learned.clone()
        };
        TrialReport {
            reached: Reached { learned, ..*reached },
            remaining: self.checklist.remaining(),
            postponed: self.checklist.silence.left_out(),
            has_dropped_kinds: self.is_done && self.checklist.has_dropped_kinds(),
        }
    }

    fn crash_search(&mut self) -> Option<&mut CrashSearch> {
        Some(&mut self.executor.crashes)
    }
}

#[cfg(test)]
mod tests;

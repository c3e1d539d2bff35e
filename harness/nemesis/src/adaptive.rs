//! The adaptive nemesis, for a system whose timing is unknown. Each trial lasts until the system has reacted
//! to its faults. The next trial begins only after the system has passed a recovery check.
//!
//! This nemesis does not depend on a particular program. It sees only acknowledged writes, ready nodes,
//! events and the leader. It therefore also runs in a simulation, which is how it is tested.
//!
//! The [`Agenda`] chooses each trial, which is a list of steps, and the [`Executor`] runs them.

use std::time::Duration;

use rashomon_core::{Breakpoint, Cluster, FaultId, Rng, Roles, Time};
use rashomon_plan::{AdaptiveOptions, Learned, Random};

use super::agenda::{Agenda, Prepared};
use super::executor::Executor;
use super::trials::Trial;
use crate::{CrashSearch, FaultCommand, Observation, Reached, Strategy};

/// The initial timeouts of the adaptive nemesis.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// The time limit of the run.
    pub run: Duration,
    /// The longest time that the system may need to recover.
    pub recovery: Duration,
    /// The request timeout of clients. Zero if the run has no clients.
    pub request: Duration,
}

/// A trial that has just begun.
#[derive(Debug)]
pub struct NewTrial {
    /// The name, such as `kill db`.
    pub name: String,
    /// Whether the trial injects no fault on purpose.
    pub is_quiet: bool,
}

/// The nemesis that adapts the timing of its faults to the reactions of the system.
#[derive(Debug)]
pub struct AdaptiveNemesis {
    pub(super) agenda: Agenda,
    executor: Executor,
    pub(super) new_trial: Option<NewTrial>,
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
        let agenda = Agenda::new(plan, options, roles, timeouts.run, rng);
        let executor = Executor::new(plan, timeouts, agenda.deadlines());
        AdaptiveNemesis { agenda, executor, new_trial: None, is_done: false }
    }

    /// Whether the trials are over, so that the run can end before its time limit.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// Drops all further steps and trials. Returns false if the trials were already over.
    pub(super) fn end(&mut self) -> bool {
        let was_running = !self.is_done;
        self.is_done = true;
        was_running
    }

    /// Whether the next step begins a trial.
    pub fn is_between_trials(&self) -> bool {
        self.executor.is_idle()
    }

    /// Whether the next trial waits for a recovery check.
    pub fn is_at_recovery_check(&self) -> bool {
        !self.is_done && self.executor.is_at_recovery_check()
    }

    /// Whether the trials are over, and some kinds of fault were left out to stay within the time budget.
    pub fn has_dropped_kinds(&self) -> bool {
        self.is_done && self.agenda.has_dropped_kinds()
    }

    /// The reactions that the faults have caused so far.
    pub fn reached(&self) -> &Reached {
        &self.executor.reached
    }

    /// What this run has learned so far. For crash points, this counts only the waits that timed out, and not
    /// the faults that were injected.
    pub fn learned(&self) -> Learned {
        let crashes = &self.executor.crashes;
        Learned {
            points: crashes.misses.clone(),
            rare_points: crashes.rare.by_state.clone(),
            ..self.reached().learned.clone()
        }
    }

    pub(super) fn crash_search(&mut self) -> &mut CrashSearch {
        &mut self.executor.crashes
    }

    fn begin_trial(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) {
        assert!(!self.is_done, "a trial begins after the nemesis has ended");
        let leader = cluster.leader.or(self.executor.failover.owners().first().copied());
        let cluster = Cluster { leader, ..cluster.clone() };
        let crashes = &mut self.executor.crashes;
        crashes.end_trial(now);
        let Some(Prepared { trial, steps, round }) = self.agenda.next(now, &cluster, crashes, rng) else {
            self.is_done = true;
            return;
        };
        crashes.begin_trial(now, &trial, &steps);
        self.executor.begin(now, steps, round, self.agenda.deadlines());
        *self.executor.reached.learned.trials.entry(trial.to_string()).or_default() += 1;
        self.new_trial = Some(NewTrial { name: trial.to_string(), is_quiet: trial == Trial::Quiet });
    }
}

impl Strategy for AdaptiveNemesis {
    fn observe(&mut self, now: Time, observation: Observation<'_>, rng: &mut Rng) {
        let AdaptiveNemesis { agenda, executor, .. } = self;
        match observation {
            Observation::Probe(node, probe) => executor.observe_event(now, node, probe),
            Observation::Point(node, point) => executor.observe_point(now, node, point, rng),
            Observation::Ready(nodes) => executor.ready = nodes.len(),
            Observation::Sent(write) => executor.failover.sent(write),
            Observation::Acknowledged(node, write) => executor.observe_ack(now, write, node),
            Observation::Progress(invoked) => executor.observe_progress(invoked),
            Observation::Calls(calls) => agenda.observe_calls(calls),
            Observation::NoEffect(kind) => agenda.retry(kind, &executor.crashes),
            Observation::Recovered => {
                agenda.observe_recovery_check(executor.pass_recovery_check(now));
                if executor.needs_longer_wait() {
                    agenda.repeat_last(executor.has_failed_over());
                }
            }
            Observation::Search(all) => {
                agenda.observe_tries(&all.trials);
                executor.crashes.known.clone_from(&all.points);
            }
            Observation::Sync(..) => {}
        }
    }

    fn next_due(&self) -> Option<Time> {
        (!self.is_done).then_some(self.executor.wake)
    }

    fn due(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<FaultCommand> {
        if self.next_due().is_none_or(|due| due > now) {
            return Vec::new();
        }
        let was_idle = self.executor.is_idle();
        let commands = self.executor.due(now, cluster, rng);
        if was_idle {
            self.begin_trial(now, cluster, rng);
        }
        commands
    }

    fn take_id(&mut self) -> Option<FaultId> {
        Some(self.executor.fresh_id())
    }

    fn breakpoints(&self) -> Vec<Breakpoint> {
        self.executor.crashes.attempt.iter().map(|attempt| attempt.breakpoint.clone()).collect()
    }
}

//! Decides which of the named trials comes next, and when the trials of a run are over.
//!
//! A queue holds the required trials of the run. When the queue is empty, the checklist prefers the trials
//! that have run least often. These counts are shared by all runs of a search (`rashomon explore`).

mod catch_up;
mod opening;
mod order;
mod preempt;
mod silence;
#[cfg(test)]
pub(crate) mod fixtures;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;
use rashomon_core::{Cluster, FaultKind, Rng, Roles, Serves, Time};

pub(super) use self::opening::Opening;
use super::crashes::CrashSearch;
use super::patterns::{LONG_OUTAGE, Patterns};
use super::rounds::{self, Round, SHORT_ROUND};
use super::step::{Deadlines, Step};
use super::trials::{self, BASIC, Trial};
use crate::config::{AdaptiveOptions, DEFAULT_KINDS, LONG_ROUND, MaxDown, Random, round_name};

/// The time reserved for each fault kind that has not had its trial, if the run is long enough. The time of a
/// recovery check is added.
const RESERVE: Duration = Duration::from_secs(4);
/// Maximum number of extra trials for a kind of fault that has not taken effect.
const RETRIES: usize = 2;
/// The trial that ends a run. A blackhole can leave a program hanging, and a restart in a later trial would
/// repair that hang before the final check sees it.
const LAST: Trial = Trial::Round(FaultKind::Blackhole);

/// A trial with the steps that the executor runs for it.
pub(super) struct Prepared {
    pub(super) trial: Trial,
    pub(super) steps: Vec<Step>,
    pub(super) round: Option<Round>,
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts about the run")]
pub(super) struct Checklist {
    kinds: Vec<FaultKind>,
    /// The kinds that the user has named.
    named: Vec<FaultKind>,
    max_down: MaxDown,
    options: AdaptiveOptions,
    time_limit: Duration,
    /// When faults must end to stay within the time budget of the command. [`Time::MAX`] without a budget.
    budget_end: Time,
    /// Whether no further run fits into the budget, so that this run should use all the remaining time.
    is_last_run: bool,
    patterns: Patterns,
    /// Whether this is a search that spends most of its time on episodes.
    is_cluster: bool,
    /// Whether the clients can delete all keys.
    pub(super) can_empty_store: bool,
    /// The dependencies between roles, as pairs of caller and callee.
    calls: BTreeSet<(String, String)>,
    /// The trials that inject one kind of fault at one target.
    ordinary: Vec<Trial>,
    /// The trials that inject a fault during a rare state, such as the catch-up of a follower.
    rare: Vec<Trial>,
    /// The kinds of fault that are injected at message points, each in a [`Round`].
    rounds: Vec<FaultKind>,
    pub(super) silence: silence::Silence,
    /// Whether the follower did something new in the latest trial of catch-up.
    was_catch_up_new: bool,
    /// The required trials that have not run yet, in order.
    queue: Vec<Trial>,
    /// How many freely chosen trials must follow the queue before the run may end early.
    further: u32,
    /// The kinds that have had no trial in this run.
    pending: Vec<FaultKind>,
    /// One entry for each extra trial that a kind of fault may still get if it does not take effect.
    retries: Vec<FaultKind>,
    /// The latest trial other than [`Trial::CrashPoints`].
    last: Option<Trial>,
    /// When `preempt` last had its share of the time.
    preempted_until: Time,
    /// How often each trial took place, in this run and in the earlier runs of its search.
    tries: BTreeMap<String, u32>,
    /// How long each recovery check has taken, in ascending order.
    recovery_check_times: Vec<Duration>,
}

impl Checklist {
    pub(super) fn new(
        plan: &Random,
        options: &AdaptiveOptions,
        roles: &Roles,
        time_limit: Duration,
        rng: &mut Rng,
    ) -> Checklist {
        let mut checklist = Checklist {
            kinds: plan.kinds.clone(),
            named: plan.named_kinds(),
            max_down: plan.max_down,
            options: options.clone(),
            time_limit,
            budget_end: Time::MAX,
            is_last_run: false,
            patterns: Patterns::new(plan),
            is_cluster: false,
            can_empty_store: false,
            calls: BTreeSet::new(),
            ordinary: trials::ordinary(plan, roles, rng),
            rare: Vec::new(),
            rounds: plan.round_kinds(),
            silence: silence::Silence::default(),
            was_catch_up_new: false,
            queue: Vec::new(),
            further: 0,
            pending: plan.kinds.clone(),
            retries: plan.kinds.repeat(RETRIES),
            last: None,
            preempted_until: Time::ZERO,
            tries: plan.learned.trials.clone(),
            recovery_check_times: Vec::new(),
        };
        if !options.only.is_empty() {
            checklist.ordinary.retain(|trial| options.only.contains(&trial.to_string()));
            checklist.rounds.retain(|kind| options.only.contains(&round_name(*kind)));
            checklist.options.at_least = Some(Duration::ZERO);
        }
        checklist.queue_ordinary(roles.iter().map(|(_, nodes)| nodes.len()).sum());
        checklist
    }

    pub(super) fn set_deadline(&mut self, deadline: Time, is_last_run: bool) {
        self.budget_end = deadline;
        self.is_last_run = is_last_run;
    }

    /// The names of the trials in the queue, and of the round that ends the run.
    pub(super) fn remaining(&self) -> Vec<String> {
        let last = self.pending.contains(&FaultKind::Blackhole).then_some(LAST);
        self.queue.iter().chain(&last).map(Trial::to_string).collect()
    }

    pub(super) fn observe_calls(&mut self, calls: &BTreeSet<(String, String)>) {
        self.calls.extend(calls.iter().cloned());
    }

    /// Merges the trial counts of the whole search, and drops queued trials of single services that a
    /// parallel run has begun meanwhile.
    ///
    /// Every kind of fault keeps at least one trial. The trials before [`Trial::Quiet`] also stay, because
    /// its purpose is to wait for their delayed damage.
    pub(super) fn observe_tries(&mut self, tries: &BTreeMap<String, u32>) {
        let first = self.queue.iter().position(|trial| *trial == Trial::Quiet).unwrap_or(0);
        for position in (first..self.queue.len()).rev() {
            let trial = &self.queue[position];
            let kind = match trial {
                Trial::Alone(kind, Some(_)) | Trial::Together(kind, Some(_)) | Trial::Long(kind, _) => kind,
                Trial::Within(_) => &FaultKind::Partition,
                _ => continue,
            };
            let turns = self.queue.iter().filter(|other| other.kind() == Some(*kind)).count();
            let is_taken = tries.get(&trial.to_string()).is_some_and(|count| *count > self.count(trial));
            if is_taken && (turns > 1 || !self.pending.contains(kind)) {
                self.queue.remove(position);
            }
        }
        for (name, count) in tries {
            let own = self.tries.entry(name.clone()).or_default();
            *own = (*own).max(*count);
        }
    }

    pub(super) fn observe_recovery_check(&mut self, took: Duration) {
        self.recovery_check_times.push(took);
        self.recovery_check_times.sort();
    }

    /// Queues another trial for a kind of fault that has not taken effect, unless one is queued already.
    pub(super) fn retry(&mut self, kind: FaultKind, crashes: &CrashSearch) {
        if !self.plans(kind)
            && (!kind.is_connection() || !crashes.messages.is_empty())
            && let Some(turn) = self.retries.iter().position(|other| *other == kind)
        {
            self.retries.swap_remove(turn);
            self.queue_least_tried(kind);
        }
    }

    /// Queues the latest trial again, so that it can wait longer for a reaction.
    pub(super) fn repeat_last(&mut self) {
        let trial = self.last.clone().filter(|trial| !self.queue.contains(trial));
        self.queue.extend(trial);
    }

    /// The deadlines for the trial that has just begun.
    pub(super) fn deadlines(&self) -> Deadlines {
        let before_end = |time| Time::ZERO + self.left(Time::ZERO).saturating_sub(time);
        let owed = self.owed().len() as u32;
        // The opening of an episode has left enough time already.
        let is_episode = matches!(self.last, Some(Trial::Episode(_)));
        Deadlines {
            hurry_at: (owed > 0 && !is_episode).then(|| before_end(self.reserve() * (owed + 1))),
            // Under a time limit, waits are shortened so that every kind of fault gets a trial. Under a
            // budget, waits stay long, and some kinds are left out instead.
            shortest_wait: if self.end() == self.budget_end { self.reserve() } else { self.reserve() / 6 },
            budget_end: self.budget_end,
            last_repair: before_end(self.reserve() / 2),
        }
    }

    /// Begins the next trial. `None` if the run is over.
    pub(super) fn next(
        &mut self,
        now: Time,
        cluster: &Cluster<'_>,
        crashes: &CrashSearch,
        rng: &mut Rng,
    ) -> Option<Prepared> {
        if self.last.is_none() && self.options.only.is_empty() {
            if self.options.search {
                self.queue_search(cluster);
            }
            self.queue_groups(cluster, rng);
        }
        self.postpone_silent(cluster.roles);
        let (trial, round) = loop {
            if let Some(trial) = self.repeat_catch_up(now, crashes) {
                break (trial, None);
            }
            if let Some(round) = self.round_with_restart(now, cluster.roles, crashes, rng) {
                break (Trial::ResetInRecovery, Some(round));
            }
            let trial = self.choose(now, cluster, crashes, rng)?;
            let Trial::Round(kind) = trial else { break (trial, None) };
            if let Some(round) = self.round(kind, now, cluster.roles, crashes, rng) {
                break (trial, Some(round));
            }
        };
        let mut steps = self.patterns.steps(&trial, cluster, crashes, rng);
        steps.splice(..0, round.iter().flat_map(Round::first_steps));
        Some(self.begin(trial, steps, round, cluster, crashes))
    }

    /// Counts a trial that begins, and adds the healing and the recovery check to its steps.
    pub(super) fn begin(
        &mut self,
        trial: Trial,
        mut steps: Vec<Step>,
        round: Option<Round>,
        cluster: &Cluster<'_>,
        crashes: &CrashSearch,
    ) -> Prepared {
        self.tries.insert(trial.to_string(), self.count(&trial).saturating_add(1));
        self.pending.retain(|kind| !gives_turn(&trial, *kind));
        assert!(
            !steps.iter().any(|step| matches!(step, Step::RecoveryCheck)),
            "the trial `{trial}` has a recovery check before its faults are healed"
        );
        steps.extend([Step::HealAll, Step::Recover]);
        if trial != Trial::CrashPoints {
            self.last = Some(trial.clone());
            if !crashes.replaces_mixed_trials(cluster.nodes.len()) {
                steps.push(Step::Rest);
            }
        }
        steps.push(Step::RecoveryCheck);
        Prepared { trial, steps, round }
    }

    fn choose(
        &mut self,
        now: Time,
        cluster: &Cluster<'_>,
        crashes: &CrashSearch,
        rng: &mut Rng,
    ) -> Option<Trial> {
        let left = self.left(now);
        let owed = self.owed();
        let spare = left.saturating_sub(self.reserve() * (owed.len() as u32 + 2));
        self.queue.retain(|trial| trial.least_time() <= spare);
        let is_enough = self.is_enough(now);
        let is_late = left < self.reserve() * 2 + self.round_length(cluster.roles);
        let is_over = is_late || is_enough && self.queue.is_empty();
        if self.last == Some(LAST) && owed.is_empty() && !self.queue.contains(&LAST) && is_over {
            return None;
        }
        if owed == [FaultKind::Blackhole] && is_over {
            self.queue.retain(|trial| *trial != LAST);
            return Some(LAST);
        }
        // In a search, those come first that its other runs have not tried.
        let first_trials = self.queue.iter().enumerate().filter(|(_, trial)| self.is_first_of_named(trial));
        if self.last.is_some()
            && let Some((position, _)) = first_trials.min_by_key(|(_, trial)| self.count(trial) > 0)
        {
            return Some(self.queue.remove(position));
        }
        let nodes = cluster.nodes.len();
        if !is_over
            && !spare.is_zero()
            && let Some(trial) = self.due_preempt(now, nodes)
        {
            return Some(trial);
        }
        // The queue of a replicated system may fill the whole run, so crash points get a trial after each
        // episode instead of waiting until the queue is empty.
        if self.count(&Trial::CrashPoints) < self.count_episodes()
            && !spare.is_zero()
            && crashes.is_due(now, nodes)
        {
            return Some(Trial::CrashPoints);
        }
        // If this may be the only trial, it must hit a service that clients use, or a group behind one.
        let serves = |trial: &Trial| {
            let Trial::Alone(_, Some(name)) = trial else { return matches!(trial, Trial::Within(_)) };
            cluster.roles.iter().any(|(role, _)| role.name == *name && role.serves != Serves::Nothing)
        };
        if self.last.is_none()
            && spare.is_zero()
            && let Some(position) = self.queue.iter().position(serves)
        {
            return Some(self.queue.remove(position));
        }
        if !self.queue.is_empty() {
            // If time is short, prefer kinds of fault that have had no trial. At the end of a search, also
            // prefer trials with operator actions, and partitions inside groups.
            let is_urgent = |trial: &Trial| {
                owed.iter().any(|kind| gives_turn(trial, *kind))
                    || self.is_end_of_search()
                        && (trial.action().is_some() || matches!(trial, Trial::Within(_)))
            };
            let position =
                self.queue.iter().position(|trial| spare.is_zero() && is_urgent(trial)).unwrap_or(0);
            return Some(self.queue.remove(position));
        }
        if is_enough {
            return None;
        }
        if crashes.is_due(now, nodes) {
            if crashes.replaces_mixed_trials(nodes) {
                self.further = self.further.saturating_sub(1);
            }
            return Some(Trial::CrashPoints);
        }
        self.further = self.further.saturating_sub(1);
        let round = self.further_round(!crashes.messages.is_empty(), rng);
        Some(round.unwrap_or_else(|| self.further_trial(left, cluster.roles, rng)))
    }

    /// Decides randomly whether the next trial is a round, and if so returns the least tried round. Rounds
    /// are more likely if services call each other, since most bugs between services need a round to show.
    fn further_round(&self, has_messages: bool, rng: &mut Rng) -> Option<Trial> {
        let is_due = self.kinds.iter().all(|kind| kind.is_connection())
            || has_messages
                && self.is_long()
                && rng.random_ratio(1, if self.calls.is_empty() { 6 } else { 3 });
        if !is_due {
            return None;
        }
        let rounds = self.rounds.iter().copied().map(Trial::Round);
        // Stalls have many lengths and outcomes, so they get twice as many rounds.
        let rank = |trial: &Trial| {
            self.count(trial).saturating_mul(if trial.kind() == Some(FaultKind::Stall) { 1 } else { 2 })
        };
        rounds.filter(|round| *round != LAST || self.kinds.len() == 1).min_by_key(rank)
    }

    /// Chooses a trial for the time that remains after all required trials.
    fn further_trial(&self, left: Duration, roles: &Roles, rng: &mut Rng) -> Trial {
        let has_time = self.is_long() && left > LONG_OUTAGE * 3 / 2;
        if has_time && let Some(trial) = self.long_outages().find(|trial| self.count(trial) == 0) {
            return trial;
        }
        let mut pool = self.rare.clone();
        pool.push(Trial::Mixed);
        if rng.random_ratio(1, 4) {
            // Repeat only trials of single services. Mixed trials already cover crashes of all nodes, and
            // faults under which nodes keep working.
            let mut own = self.ordinary.clone();
            own.retain(|trial| matches!(trial, Trial::Alone(_, Some(_)) | Trial::Together(_, Some(_))));
            if self.kinds.contains(&FaultKind::Partition) {
                own.extend(self.calls.iter().map(|(from, to)| Trial::Link(from.clone(), to.clone())));
            }
            if own.iter().any(|trial| !self.silence.rules_out(trial, roles)) {
                pool = own;
            }
        }
        pool.retain(|trial| !self.silence.rules_out(trial, roles));
        pool.shuffle(rng);
        pool.into_iter().min_by_key(|trial| self.count(trial)).expect("the pool has the mixed trial")
    }

    /// Prepares a round that begins now. Returns `None` if the round would inject no fault.
    fn round(
        &self,
        kind: FaultKind,
        now: Time,
        roles: &Roles,
        crashes: &CrashSearch,
        rng: &mut Rng,
    ) -> Option<Round> {
        let length = self.round_length(roles);
        let end = if self.owed() == [kind] { now + length } else { self.deadlines().end(now, length) };
        let mut round = Round::new(kind, end, crashes, roles);
        if round.is_empty() && !kind.is_connection() {
            return None;
        }
        if self.options.search && self.count(&Trial::Round(kind)) > 0 {
            round.draw_length(self.left(now) / 4, rng);
        }
        // Allow extra time to reach every message point: services may restart slowly, and each call between
        // them can have a bug of its own. A test takes that time only to reset the calls of a driver.
        let has_calls = !self.calls.is_empty() || round.has_clients();
        if self.options.search && has_calls || kind == FaultKind::Reset && round.has_clients() {
            round.first_pass = end.max(self.deadlines().end(now, length * 5));
        }
        Some(round)
    }

    /// Prepares [`Trial::ResetInRecovery`] if it is due. It follows the ordinary rounds, if time remains.
    fn round_with_restart(
        &self,
        now: Time,
        roles: &Roles,
        crashes: &CrashSearch,
        rng: &mut Rng,
    ) -> Option<Round> {
        let resets = self.count(&Trial::Round(FaultKind::Reset));
        let is_due = [FaultKind::Kill, FaultKind::Reset].iter().all(|kind| self.kinds.contains(kind))
            && self.options.only.is_empty()
            && self.last != Some(LAST)
            && !self
                .queue
                .iter()
                .any(|trial| matches!(trial, Trial::Round(_)) || self.is_first_of_named(trial))
            && self.left(now) > self.reserve() * (self.owed().len() as u32 + 1)
            && self.count(&Trial::ResetInRecovery)
                < resets.saturating_mul(rounds::restarts(crashes, roles, self.is_long()));
        if is_due { Round::with_restart(crashes, roles, rng) } else { None }
    }

    fn round_length(&self, roles: &Roles) -> Duration {
        let is_long = self.options.search && roles.iter().count() > 1;
        if is_long { LONG_ROUND } else { SHORT_ROUND }.min(self.time_limit / 4)
    }

    /// One trial with a long outage for each role that another role calls.
    fn long_outages(&self) -> impl Iterator<Item = Trial> {
        let kind = BASIC.iter().find(|kind| self.kinds.contains(kind));
        self.calls.iter().filter_map(move |(_, callee)| Some(Trial::Long(*kind?, callee.clone())))
    }

    fn queue_least_tried(&mut self, kind: FaultKind) {
        let own = self.ordinary.iter().filter(|trial| trial.kind() == Some(kind));
        if let Some(trial) = own.min_by_key(|trial| self.count(trial)) {
            self.queue.push(trial.clone());
        } else if kind.is_connection() && !self.pending.contains(&kind) {
            self.queue.push(Trial::Round(kind));
        }
    }

    /// Whether the user has named the kind of this trial, and that kind has had no trial in this run.
    fn is_first_of_named(&self, trial: &Trial) -> bool {
        trial.kind().is_some_and(|kind| self.named.contains(&kind) && self.pending.contains(&kind))
    }

    /// Whether a trial of this kind is in the queue.
    fn plans(&self, kind: FaultKind) -> bool {
        self.queue.iter().any(|trial| trial.kind() == Some(kind))
    }

    fn count(&self, trial: &Trial) -> u32 {
        self.tries.get(&trial.to_string()).copied().unwrap_or(0)
    }

    /// The kinds of fault that have had no trial yet, and for which the run reserves time.
    ///
    /// When the budget of a search runs out, no time is reserved for the unusual kinds that the seed has
    /// added. The trials at the front of the queue are more important.
    fn owed(&self) -> Vec<FaultKind> {
        let mut kinds = self.pending.clone();
        if self.is_end_of_search() {
            kinds.retain(|kind| {
                DEFAULT_KINDS.contains(kind) || kind.is_connection() || self.named.contains(kind)
            });
        }
        kinds
    }

    /// Whether the run may end once its queue is empty.
    fn is_enough(&self, now: Time) -> bool {
        self.further == 0
            && !self.is_last_run
            && self.options.at_least.is_some_and(|time| now >= Time::ZERO + time)
    }

    fn is_end_of_search(&self) -> bool {
        self.options.search && self.end() == self.budget_end
    }

    /// Whether the final trial has begun although some kinds of fault had no trial, for lack of time.
    pub(super) fn has_dropped_kinds(&self) -> bool {
        self.last == Some(LAST) && self.owed().len() < self.pending.len()
    }

    /// Whether the run has time for more than its required trials.
    fn is_long(&self) -> bool {
        self.options.search || self.options.at_least.is_none()
    }

    /// When faults end: at the time limit or at the end of the budget, whichever comes first.
    fn end(&self) -> Time {
        self.budget_end.min(Time::ZERO + self.time_limit)
    }

    fn left(&self, now: Time) -> Duration {
        self.end().since(now)
    }

    /// The time that a trial is likely to need, but at most an equal share of the run for each kind.
    fn reserve(&self) -> Duration {
        let median =
            self.recovery_check_times.get(self.recovery_check_times.len() / 2).copied().unwrap_or_default();
        (RESERVE + median).min(self.time_limit / (self.kinds.len() as u32 + 1))
    }
}

/// Whether `trial` tests this kind of fault, so that the kind is no longer pending.
fn gives_turn(trial: &Trial, kind: FaultKind) -> bool {
    trial.kind().or(trial.action()) == Some(kind)
}

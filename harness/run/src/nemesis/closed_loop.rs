//! Faults for a system whose timing is unknown: each trial lasts until the system has reacted, and the next
//! waits for a checkpoint, at which the interpreter checks that the system has recovered.
//!
//! This nemesis knows no program. It sees only acknowledged writes, ready nodes, events and the leader. So it
//! also runs in a simulation, where it is tested.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use rand::seq::IndexedRandom;
use rashomon_core::{
    AnyProbe, Cluster, Downtime, Fault, FaultId, FaultKind, NodeId, Point, Rng, Roles, Shape, Target, Time,
};

use super::FaultCommand;
use super::crashes::{CrashSearch, Moment};
use super::learned::{Learned, Reaction};
use super::outage::{can_fail_over, hit};
use super::patterns::{Patterns, Step};
use super::rounds::{self, LONG_ROUND, Round, SHORT_ROUND};
use super::stalls::{Keys, Stalls, Write};
use super::trials::{Trial, Trials};
use crate::plan::Random;

/// Polling interval while waiting for the system.
const POLL: Duration = Duration::from_millis(20);
/// For how long a system works undisturbed after it has recovered, and before the first fault.
const CALM: Duration = Duration::from_millis(500);
/// The longest rest of a single node after a trial.
const MAX_REST: Duration = Duration::from_secs(5);
/// The longest wait for an event.
const EVENT_LIMIT: Duration = Duration::from_secs(2);
/// Maximum number of event kinds that trigger faults.
const MAX_EVENTS: usize = 100;
/// The time reserved for each fault kind that has not had its trial, if the run is long enough. The time of a
/// checkpoint is added.
const RESERVE: Duration = Duration::from_secs(4);
/// Minimum number of trials that a run of a search has after its agenda.
const FURTHER_TRIALS: u32 = 3;
/// How often a kind that has not taken effect gets another trial.
const RETRIES: usize = 2;

/// The initial timeouts of a closed loop.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// The time limit of the run.
    pub run: Duration,
    /// The longest time that the system may need to recover.
    pub recovery: Duration,
    /// How long a client waits. Zero without clients.
    pub request: Duration,
}

/// The system's reactions to the faults.
#[derive(Debug, Default)]
pub struct Reached {
    /// How often a leader, or the owner of some keys, was replaced after a fault had hit it.
    pub failovers: u64,
    /// How many faults followed an event.
    pub triggered: u64,
    /// The observations of this run alone.
    pub learned: Learned,
}

/// A trial that has just begun.
#[derive(Debug)]
pub(crate) struct NewTrial {
    pub(crate) name: String,
    /// Whether it is meant to have no fault.
    pub(crate) is_quiet: bool,
}

#[derive(Debug)]
struct Active {
    id: FaultId,
    kind: FaultKind,
    is_background: bool,
    /// When the fault is healed, if no step does that.
    until: Option<Time>,
    /// The nodes that the fault stops or isolates.
    hit: Vec<NodeId>,
}

/// The nemesis that observes the system.
#[derive(Debug)]
pub struct ClosedLoop {
    timeouts: Timeouts,
    at_least: Option<Duration>,
    /// When the budget of the command ends the faults. [`Time::MAX`] without a budget.
    budget_end: Time,
    /// Whether no other run can use the rest of that budget.
    is_last_run: bool,
    reserve: Duration,
    /// The reserve if all kinds share the run equally.
    max_reserve: Duration,
    /// How long each checkpoint has taken, in ascending order.
    checkpoint_times: Vec<Duration>,
    patterns: Patterns,
    pub(super) crashes: CrashSearch,
    pub(super) trials: Trials,
    trial: Option<Trial>,
    pub(super) new_trial: Option<NewTrial>,
    round: Option<Round>,
    /// The extra trials that are left for kinds that take no effect.
    retries: Vec<FaultKind>,
    /// The trials that must still follow the agenda.
    further: u32,
    /// The rest of the trial, and when its first step began.
    steps: VecDeque<Step>,
    since: Time,
    /// Whether commands were just carried out, which may have taken a while.
    has_acted: bool,
    /// The next wake-up time; `None` when the loop is done.
    pub(super) wake: Option<Time>,
    active: Vec<Active>,
    pub(super) next_id: u32,
    /// The observations of this run and of the earlier runs of its search.
    known: Learned,
    pub(super) stalls: Stalls,
    /// When the latest acknowledged write was invoked.
    pub(super) progress: Time,
    /// When a fault of this trial first stopped the service of a node.
    down_since: Option<Time>,
    /// The nodes that have finished starting, and that no fault is still working on.
    pub(crate) ready: Vec<NodeId>,
    /// The nodes that were not restarted since their disks failed.
    broken: Vec<NodeId>,
    /// The leader, if a fault of this trial has hit it.
    hit_leader: Option<NodeId>,
    /// One event of each kind, and how often a fault has waited for it.
    events: Vec<(AnyProbe, u32)>,
    awaited: Option<usize>,
    source: Option<NodeId>,
    is_triggered: bool,
    pub(crate) reached: Reached,
}

impl ClosedLoop {
    pub(super) fn new(plan: &Random, roles: &Roles, timeouts: Timeouts, rng: &mut Rng) -> ClosedLoop {
        let max_reserve = timeouts.run / (plan.kinds.len() as u32 + 1);
        ClosedLoop {
            timeouts,
            at_least: if plan.only.is_empty() { plan.at_least } else { Some(Duration::ZERO) },
            budget_end: Time::MAX,
            is_last_run: false,
            reserve: RESERVE.min(max_reserve),
            max_reserve,
            checkpoint_times: Vec::new(),
            patterns: Patterns::new(plan),
            crashes: CrashSearch::new(plan),
            trials: Trials::new(plan, roles, rng),
            trial: None,
            new_trial: None,
            round: None,
            retries: plan.kinds.repeat(RETRIES),
            further: if plan.search && plan.only.is_empty() { FURTHER_TRIALS } else { 0 },
            // The first trial has no fault.
            steps: [Step::Sleep((CALM * 3).min(timeouts.run / 3)), Step::Checkpoint].into(),
            since: Time::ZERO,
            has_acted: false,
            wake: Some(Time::ZERO),
            active: Vec::new(),
            next_id: 0,
            known: plan.learned.clone(),
            stalls: Stalls::default(),
            progress: Time::ZERO,
            down_since: None,
            ready: Vec::new(),
            broken: Vec::new(),
            hit_leader: None,
            events: Vec::new(),
            awaited: None,
            source: None,
            is_triggered: false,
            reached: Reached::default(),
        }
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        self.wake
    }

    pub(super) fn set_deadline(&mut self, deadline: Time, is_last_run: bool) {
        self.budget_end = deadline;
        self.is_last_run = is_last_run;
    }

    /// When the time limit or the budget ends the faults.
    fn end(&self) -> Time {
        self.budget_end.min(Time::ZERO + self.timeouts.run)
    }

    /// Whether the run need not go on.
    pub(crate) fn is_done(&self) -> bool {
        self.wake.is_none()
    }

    /// Gives another trial to a kind that has not taken effect.
    pub(super) fn retry(&mut self, kind: FaultKind) {
        if !self.trials.plans(kind)
            && (!kind.is_connection() || !self.crashes.messages.is_empty())
            && let Some(turn) = self.retries.iter().position(|other| *other == kind)
        {
            self.trials.retry(self.retries.swap_remove(turn));
        }
    }

    /// Handles a write that a node has acknowledged.
    pub(super) fn observe_ack(&mut self, now: Time, write: Write<'_>, node: NodeId) {
        self.reached.failovers += u64::from(self.stalls.acknowledged(now, write, node));
    }

    pub(super) fn observe(&mut self, now: Time, node: NodeId, probe: &AnyProbe) {
        match self.events.iter().position(|(known, _)| known.is_like(probe)) {
            None if self.events.len() < MAX_EVENTS => self.events.push((probe.clone(), 0)),
            position @ Some(_) if position == self.awaited => {
                self.next_step(now);
                (self.source, self.is_triggered, self.wake) = (Some(node), true, Some(now));
            }
            _ => {}
        }
    }

    /// Handles a node that waits at a point.
    pub(super) fn observe_point(&mut self, now: Time, node: NodeId, point: &Point, rng: &mut Rng) {
        let Some(attempt) = self.crashes.attempt.take() else { return };
        match &mut self.round {
            Some(round) => {
                round.hit(point, rng).into_iter().rev().for_each(|step| self.steps.push_front(step));
            }
            None => drop(self.steps.pop_front()),
        }
        self.steps.push_front(Step::Inject(attempt.fault));
        (self.source, self.wake) = (Some(node), Some(now));
    }

    /// Whether the next step begins a trial.
    pub(crate) fn is_between_trials(&self) -> bool {
        self.steps.is_empty()
    }

    /// Whether the next trial waits for a recovery check.
    pub(crate) fn is_at_checkpoint(&self) -> bool {
        !self.is_done() && matches!(self.steps.front(), Some(Step::Checkpoint))
    }

    /// Goes on after a checkpoint. Each later trial is likely to need the median time of the checkpoints too.
    pub(super) fn pass_checkpoint(&mut self, now: Time) {
        assert!(self.is_at_checkpoint(), "no checkpoint is waiting");
        self.checkpoint_times.push(now.since(self.since));
        self.checkpoint_times.sort();
        let median = self.checkpoint_times[self.checkpoint_times.len() / 2];
        self.reserve = (RESERVE + median).min(self.max_reserve);
        self.next_step(now);
    }

    fn next_step(&mut self, now: Time) {
        self.steps.pop_front();
        (self.since, self.awaited) = (now, None);
    }

    /// Runs at most one step, so that the next step sees its effects.
    pub(super) fn due(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<FaultCommand> {
        if self.wake.is_none_or(|wake| wake > now) {
            return Vec::new();
        }
        if std::mem::take(&mut self.has_acted) {
            self.since = now;
            self.stalls.set_hit(now + POLL, self.unavailable());
        }
        let is_replaced = self.hit_leader.take_if(|old| cluster.leader.is_some_and(|new| new != *old));
        if is_replaced.is_some() && !self.stalls.has_owners() {
            self.reached.failovers += 1;
            self.stalls.observe_new_leader();
        }
        self.wake = Some(now);
        let Some(step) = self.steps.front().cloned() else {
            self.begin_trial(now, cluster, rng);
            return Vec::new();
        };
        // A node that waits at a point gets its fault first, since any other command releases it.
        let expired = self.active.iter().position(|active| active.until.is_some_and(|until| until <= now));
        if let Some(position) = expired.filter(|_| !matches!(step, Step::Inject(_))) {
            return vec![self.heal(position)];
        }
        let (mut commands, mut until) = (Vec::new(), now);
        match step {
            Step::Inject(_) if now >= self.budget_end => {}
            Step::Inject(fault) if fault.kind().is_disk_error() && now >= self.last_repair() => {}
            Step::Inject(fault) => commands.push(self.inject(fault, false, cluster, rng)),
            Step::Background(fault) => commands.push(self.inject(fault, true, cluster, rng)),
            Step::Heal => {
                let oldest = self.active.iter().position(|active| !active.is_background);
                commands.extend(oldest.map(|position| self.heal(position)));
            }
            Step::HealAll => commands.extend((0..self.active.len()).map(|_| self.heal(0))),
            Step::HealAfter(length) => {
                let end = self.deadline(length);
                self.active.last_mut().into_iter().for_each(|active| active.until = Some(end));
            }
            Step::Round => until = self.advance_round(now, cluster, rng),
            Step::Sleep(duration) => until = self.deadline(duration),
            Step::Linger(percent) => until = self.deadline(self.linger(percent, cluster)),
            // Without clients, no reaction can be seen.
            Step::React { .. } if self.timeouts.request.is_zero() => until = self.deadline(self.pace() * 2),
            Step::React { may_repeat } => until = self.await_reaction(now, may_repeat, cluster),
            Step::Event => until = self.await_event(now, rng),
            Step::Rest => until = self.deadline(self.rest(cluster)),
            Step::Repair if self.broken.is_empty() => {}
            Step::Repair => {
                let target = Target::Nodes(std::mem::take(&mut self.broken));
                commands.push(self.inject(Fault::Restart { target }, false, cluster, rng));
            }
            Step::Arm(moment) => self.crashes.attempt = self.crashes.choose(moment, cluster, rng),
            Step::Point(moment) => until = self.await_point(now, moment, cluster),
            Step::Recover => until = self.await_service(now, cluster),
            Step::Checkpoint => until = Time::MAX,
        }
        if until > now {
            self.wake = Some(until.min(now + POLL));
        } else {
            self.next_step(now);
        }
        self.has_acted = !commands.is_empty();
        commands
    }

    fn begin_trial(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) {
        let (nodes, left) = (cluster.nodes.len(), self.end().since(now));
        self.crashes.end_trial(now);
        (self.hit_leader, self.source, self.down_since) = (None, None, None);
        self.stalls.begin_trial();
        self.round = None;
        let is_enough = self.further == 0
            && !self.is_last_run
            && self.at_least.is_some_and(|time| now >= Time::ZERO + time);
        let spare = left.saturating_sub(self.reserve * (self.trials.pending.len() as u32 + 2));
        let length = if self.trials.is_search { LONG_ROUND } else { SHORT_ROUND }.min(self.timeouts.run / 4);
        let last = Trial::Round(FaultKind::Blackhole);
        let (is_last_open, is_late) =
            (self.trials.pending == [FaultKind::Blackhole], left < self.reserve * 2 + length);
        if self.trial.as_ref() == Some(&last)
            && (is_enough || is_late)
            && self.trials.pending.is_empty()
            && !self.trials.plans(FaultKind::Blackhole)
        {
            return self.wake = None;
        }
        self.trials.plan_quiet_minute(spare);
        self.trials.plan_long_outage(spare);
        let trial = match self.trials.required(spare.is_zero()) {
            required if is_last_open && (is_late || is_enough && required.is_none()) => last,
            Some(trial) => trial,
            None if is_enough => return self.wake = None,
            None if let Some(steps) = self.crashes.trial(now, nodes, rng) => {
                self.further = self.further.saturating_sub(self.crashes.replaces_mixed_trials(nodes).into());
                self.new_trial = Some(NewTrial { name: "crash points".to_owned(), is_quiet: false });
                return self.steps = steps.into();
            }
            None => {
                self.further = self.further.saturating_sub(1);
                let round = self.trials.further_round(!self.crashes.messages.is_empty(), rng);
                round.unwrap_or_else(|| self.trials.further(left, rng))
            }
        };
        if let Trial::Round(kind) = trial {
            self.since = now;
            let end = if self.trials.pending == [kind] { now + length } else { self.deadline(length) };
            let mut round = Round::new(kind, end, &self.crashes, cluster.roles);
            if round.is_empty() && !kind.is_connection() {
                return;
            }
            if self.trials.is_search && self.trials.count(&trial) > 0 {
                round.draw_length(left / 4, rng);
            }
            // Services may restart slowly, and each of their calls can have a bug of its own.
            if self.trials.is_search && !self.trials.calls.is_empty() {
                round.first_pass = end.max(self.deadline(length * 5));
            }
            self.round = Some(round);
        }
        self.trials.begin(&trial);
        *self.reached.learned.trials.entry(trial.to_string()).or_default() += 1;
        let leader = cluster.leader.or(self.stalls.owners().first().copied());
        self.steps = self.patterns.steps(&trial, &Cluster { leader, ..cluster.clone() }, rng).into();
        self.steps.extend([Step::HealAll, Step::Recover]);
        self.steps.extend((!self.crashes.replaces_mixed_trials(nodes)).then_some(Step::Rest));
        self.steps.push_back(Step::Checkpoint);
        self.new_trial = Some(NewTrial { name: trial.to_string(), is_quiet: trial == Trial::Quiet });
        self.trial = Some(trial);
    }

    /// When a wait of this length ends. It is cut short if some kind would otherwise miss its trial.
    fn deadline(&self, length: Duration) -> Time {
        let pending = self.trials.pending.len() as u32;
        let latest = Time::ZERO + self.end().since(Time::ZERO + self.reserve * (pending + 1));
        // A time limit must have room for every kind. A budget drops kinds rather than make all faults brief.
        let shortest = if self.end() == self.budget_end { self.reserve } else { self.reserve / 6 };
        let end = self.budget_end.min(self.since + length);
        let end = if self.broken.is_empty() { end } else { end.min(self.last_repair()) };
        if pending == 0 { end } else { end.min(latest.max(self.since + shortest)) }
    }

    /// The latest time to restart the nodes whose disks have failed.
    fn last_repair(&self) -> Time {
        Time::ZERO + self.timeouts.run.saturating_sub(self.reserve / 2)
    }

    /// The system's time scale: the longer of its reaction time and half the request timeout, clamped.
    fn pace(&self) -> Duration {
        self.known
            .reaction_time()
            .unwrap_or_default()
            .max(self.timeouts.request / 2)
            .clamp(CALM * 2, CALM * 6)
    }

    /// This percentage of the pace. Nothing happens while a single node is unavailable, except that timers
    /// expire. So only its longest outages keep their length.
    fn linger(&self, percent: u32, cluster: &Cluster<'_>) -> Duration {
        let is_idle = cluster.nodes.len() == 1 && !self.unavailable().is_empty();
        self.pace() * if is_idle && percent < 125 { 10 + percent / 5 } else { percent } / 100
    }

    /// The time without faults after a trial. A single node did no work during the trial, so it gets longer.
    fn rest(&self, cluster: &Cluster<'_>) -> Duration {
        match self.down_since {
            Some(down) if cluster.nodes.len() == 1 => (self.since.since(down) * 2).clamp(CALM, MAX_REST),
            _ if self.stalls.has_idle_shard() => self.pace() * 2,
            // A new leader may not have shown itself yet.
            _ if self.hit_leader.is_some() => CALM * 3,
            _ => CALM,
        }
    }

    /// The nodes that the active faults stop or isolate. A custom fault may leave its node running.
    fn unavailable(&self) -> BTreeSet<NodeId> {
        let builtin = self.active.iter().filter(|active| !matches!(active.kind, FaultKind::Custom(_)));
        builtin.flat_map(|active| active.hit.iter().copied()).collect()
    }

    fn inject(
        &mut self,
        fault: Fault,
        is_background: bool,
        cluster: &Cluster<'_>,
        rng: &mut Rng,
    ) -> FaultCommand {
        let (id, kind) = (FaultId(self.next_id), fault.kind());
        self.next_id += 1;
        // Each shard has a leader of its own.
        let owners = self.stalls.owners();
        let leader = if owners.len() > 1 { owners.choose(rng).copied() } else { cluster.leader };
        let only_leader = cluster.leader.filter(|_| owners.len() <= 1);
        let cluster =
            Cluster { source: self.source, leader: leader.or(owners.first().copied()), ..cluster.clone() };
        if kind.is_outage() || kind.ends_process() && !kind.is_disk_error() {
            self.down_since.get_or_insert(self.since);
        }
        // A minority of the nodes may have most owners, or all copies of a shard.
        let is_plain = matches!(self.steps.get(1), Some(Step::React { may_repeat: true }));
        let cuts_one_owner = kind == FaultKind::Partition && is_plain && owners.len() > 1;
        let fault = if cuts_one_owner { Fault::Partition { shape: Shape::Leader } } else { fault };
        // The cluster may be too small for the shape, or the target may be unknown or down.
        let others = match kind {
            FaultKind::Partition => [Shape::Leader, Shape::One].map(|shape| Fault::Partition { shape }),
            _ => [Target::Leader, Target::One].map(|target| fault.clone().at(target)),
        };
        let resolved = [fault.clone()]
            .into_iter()
            .chain(others)
            .find_map(|fault| Some((fault.resolve(&cluster, rng)?, fault)));
        let hit = resolved.as_ref().map(|(disruption, _)| hit(disruption, &cluster)).unwrap_or_default();
        self.hit_leader = only_leader.filter(|leader| hit.contains(leader)).or(self.hit_leader);
        self.source = self.hit_leader.filter(|leader| hit.contains(leader)).or(hit.first().copied());
        self.reached.triggered += u64::from(std::mem::take(&mut self.is_triggered) && resolved.is_some());
        self.broken.extend(
            resolved.iter().filter(|_| kind.is_disk_error()).flat_map(|(disruption, _)| disruption.nodes()),
        );
        self.active.push(Active { id, kind, is_background, until: None, hit });
        match resolved {
            Some((disruption, fault)) => FaultCommand::Inject { id, fault, disruption },
            None => FaultCommand::Skip { id, fault },
        }
    }

    fn heal(&mut self, position: usize) -> FaultCommand {
        FaultCommand::Heal { id: self.active.remove(position).id }
    }

    /// Like the other waits, returns its deadline, or `now` if the wait is over.
    fn await_reaction(&mut self, now: Time, may_repeat: bool, cluster: &Cluster<'_>) -> Time {
        let hit: BTreeSet<NodeId> =
            self.active.iter().flat_map(|active| active.hit.iter().copied()).collect();
        let Some(kind) = self.active.last().map(|active| active.kind) else { return now };
        if kind.spec().downtime == Downtime::Restart
            || !can_fail_over(&hit, self.hit_leader.is_some(), cluster)
        {
            return now;
        }
        let recovery = self.timeouts.recovery;
        let longer = self.known.longer_wait(kind, recovery).filter(|_| may_repeat);
        let end =
            self.deadline(self.known.usual_wait(kind, recovery, self.pace()).max(longer.unwrap_or_default()));
        let waited = Duration::from_millis(now.since(self.since).as_millis() as u64 + 1);
        let has_other_leader =
            self.hit_leader.is_none() && cluster.leader.is_some() && !self.stalls.has_owners();
        let reaction = match self.stalls.keys(self.timeouts.request) {
            Keys::Resumed => Reaction::After(waited),
            Keys::Unaffected => Reaction::NotNeeded,
            Keys::Stalled if now < end => return end,
            // A longer wait cannot bring a failover that has already happened.
            Keys::Stalled if has_other_leader || end <= self.since => return now,
            Keys::Stalled => Reaction::NotWithin(waited),
        };
        if may_repeat {
            self.learn(kind, reaction);
        }
        now
    }

    /// Records the result of a plain trial, and repeats the trial if a longer wait may bring a reaction.
    fn learn(&mut self, kind: FaultKind, reaction: Reaction) {
        self.known.record(kind, reaction);
        self.reached.learned.record(kind, reaction);
        if matches!(reaction, Reaction::NotWithin(_))
            && self.known.longer_wait(kind, self.timeouts.recovery).is_some()
            && let Some(trial) = self.trial.clone()
        {
            self.trials.repeat(trial);
        }
    }

    fn await_event(&mut self, now: Time, rng: &mut Rng) -> Time {
        if self.awaited.is_none() {
            let fewest = self.events.iter().map(|(_, waits)| *waits).min();
            let rarest: Vec<usize> =
                (0..self.events.len()).filter(|at| Some(self.events[*at].1) == fewest).collect();
            let Some(position) = rarest.choose(rng) else { return now };
            self.events[*position].1 += 1;
            self.awaited = Some(*position);
        }
        self.deadline(EVENT_LIMIT)
    }

    fn advance_round(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Time {
        let timeout = self.deadline(rounds::WAIT);
        let Some(round) = &mut self.round else { return now };
        if let Some(attempt) = self.crashes.attempt.take_if(|_| timeout <= now) {
            self.since = now;
            round.miss(&attempt);
            // A stalled caller sends nothing, so later rounds still wait for its points.
            if self.active.is_empty() {
                self.crashes.miss(&attempt, Duration::ZERO);
            }
        }
        if self.crashes.attempt.is_none() && now < self.budget_end {
            self.crashes.attempt = round.choose(now, &self.crashes, cluster.roles, rng);
        }
        if self.crashes.attempt.is_some() || !self.active.is_empty() {
            return now + POLL;
        }
        // Without a point, the fault takes any message, or shows that there is none.
        if round.hits == 0 && round.kind.is_connection() {
            self.steps.insert(1, Step::Inject(round.fault(Target::All)));
            self.steps.insert(2, Step::Sleep(CALM));
        }
        now
    }

    fn await_point(&mut self, now: Time, moment: Moment, cluster: &Cluster<'_>) -> Time {
        let end = match moment {
            _ if self.crashes.attempt.is_none() => return now,
            Moment::Serving => self.deadline(self.crashes.timeout()),
            Moment::FirstStart | Moment::Restart => self.await_service(now, cluster),
        };
        match self.crashes.attempt.take_if(|_| end <= now) {
            Some(attempt) if moment == Moment::Serving => {
                self.crashes.miss(&attempt, now.since(self.since));
                self.steps.insert(1, Step::Inject(attempt.fault));
            }
            Some(attempt) => self.crashes.miss(&attempt, Duration::ZERO),
            None => {}
        }
        end
    }

    /// Waits until the next fault has a running system to hit. This has no limit: if the system misses its
    /// recovery, the interpreter ends the trials.
    fn await_service(&self, now: Time, cluster: &Cluster<'_>) -> Time {
        let is_serving = self.ready.len() == cluster.nodes.len() && self.progress > self.since + POLL;
        if is_serving { now } else { Time::MAX }
    }
}

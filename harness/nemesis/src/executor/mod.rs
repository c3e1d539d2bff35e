//! Runs the steps of one trial: injects and heals its faults, and waits for the system.
//!
//! The executor measures how long the system takes to fail over and to start, and derives the lengths of its
//! waits from these times.

mod episode;

use std::collections::VecDeque;
use std::time::Duration;

use rand::seq::IndexedRandom;
use rashomon_core::{
    Breakpoint, Cluster, Downtime, Fault, FaultId, FaultKind, NodeId, Point, Rng, Shape, SmallMap, SmallSet,
    Target, Time,
};

use super::crashes::{CrashSearch, Moment};
use super::failover::{FailoverDetector, Keys, Write};
use super::outage::{can_fail_over, first_node_of_action, hit};
use super::patterns::SHORT_ABSENCE;
use super::rounds::{self, Round};
use super::step::{Deadlines, Step};
use super::strategy::{Demand, TrialState};
use super::triggers::Triggers;
use super::{FaultCommand, Timeouts};
use crate::config::{Learned, MaxDown, Random, Reaction};

/// Polling interval while waiting for the system.
const POLL: Duration = Duration::from_millis(20);
/// For how long the system works without faults after it has recovered. Other short waits are multiples of
/// this time.
const CALM: Duration = Duration::from_millis(500);
/// The longest time without faults after a trial, for a system with a single node.
const MAX_REST: Duration = Duration::from_secs(5);
/// A partition lasts until each side that serves has acknowledged this many writes, but at most this much
/// longer than it otherwise would.
const MEETING: (u32, Duration) = (30, Duration::from_secs(5));
/// The longest wait for the clients to delete all keys.
const EMPTYING: Duration = Duration::from_secs(5);

/// The system's reactions to the faults.
#[derive(Debug, Default)]
pub struct Reached {
    /// How often a leader, or the owner of some keys, was replaced after a fault had hit it.
    pub failovers: u64,
    /// The observations of this run alone.
    pub learned: Learned,
}

#[derive(Debug)]
struct Active {
    id: FaultId,
    kind: FaultKind,
    is_background: bool,
    /// When to heal the fault, if [`Step::HealAfter`] has set a time.
    until: Option<Time>,
    /// The nodes that the fault stops or isolates.
    hit: Vec<NodeId>,
}

/// The state of the current trial.
#[derive(Debug, Default)]
struct Running {
    start: Time,
    steps: VecDeque<Step>,
    round: Option<Round>,
    deadlines: Deadlines,
    /// The node of the last point or fault.
    source: Option<NodeId>,
    /// When a fault first stopped the service of a node.
    down_since: Option<Time>,
    /// The leader of the cluster or of a group, if a fault has hit it, and since when it is hit.
    hit_leader: Option<NodeId>,
    leader_hit_at: Time,
    needs_longer_wait: bool,
    /// When the latest fault began, and how many later writes each node has acknowledged.
    injected_at: Time,
    writes_by_node: SmallMap<NodeId, u32>,
    /// The breakpoint of [`Step::Turn`], and the node that has last reached it.
    turn: Option<Breakpoint>,
    turn_of: Option<NodeId>,
    /// Whether the clients must keep the store empty.
    keeps_store_empty: bool,
}

#[derive(Debug)]
pub(super) struct Executor {
    timeouts: Timeouts,
    max_down: MaxDown,
    trial: Running,
    /// When the current step began.
    since: Time,
    /// Whether the last step returned commands. Carrying them out may take a while, so the time of the next
    /// step counts from the next poll.
    has_acted: bool,
    pub(super) wake: Time,
    active: Vec<Active>,
    next_id: u32,
    pub(super) crashes: CrashSearch,
    pub(super) failover: FailoverDetector,
    triggers: Triggers,
    /// The observations of this run and of the earlier runs of its search.
    known: Learned,
    /// How long each leader that a fault has hit was without a successor, in ascending order.
    failover_times: Vec<Duration>,
    /// Whether the clients have deleted all keys.
    pub(super) is_store_empty: bool,
    /// When the latest request that the system has served was invoked.
    progress: Time,
    /// The number of writes that were acknowledged during the current step.
    writes: u32,
    /// The number of nodes that have finished starting.
    pub(super) ready: usize,
    /// When crashed nodes were restarted, as long as some are not ready yet.
    starting_since: Option<Time>,
    /// The duration of the latest start that no other fault interrupted.
    start_time: Duration,
    /// The nodes that were not restarted since their disks failed.
    broken: Vec<NodeId>,
    pub(super) reached: Reached,
}

impl Executor {
    /// Creates an executor that begins with a short wait and a recovery check, before any fault.
    pub(super) fn new(plan: &Random, timeouts: Timeouts, deadlines: Deadlines) -> Executor {
        let steps = [Step::Sleep((CALM * 3).min(timeouts.run / 3)), Step::RecoveryCheck].into();
        Executor {
            timeouts,
            max_down: plan.max_down,
            trial: Running { steps, deadlines, ..Running::default() },
            since: Time::ZERO,
            has_acted: false,
            wake: Time::ZERO,
            active: Vec::new(),
            next_id: 0,
            crashes: CrashSearch::new(plan),
            failover: FailoverDetector::default(),
            triggers: Triggers::default(),
            known: plan.learned.clone(),
            failover_times: Vec::new(),
            is_store_empty: false,
            progress: Time::ZERO,
            writes: 0,
            ready: 0,
            starting_since: None,
            start_time: Duration::ZERO,
            broken: Vec::new(),
            reached: Reached::default(),
        }
    }

    pub(super) fn begin(&mut self, now: Time, steps: Vec<Step>, round: Option<Round>, deadlines: Deadlines) {
        assert_eq!(self.state(), TrialState::Idle, "the last trial has not passed its recovery check");
        assert!(matches!(steps.last(), Some(Step::RecoveryCheck)), "a trial ends with a recovery check");
        assert!(self.active.is_empty(), "the last trial has left a fault active");
        assert!(self.crashes.attempt.is_none(), "the last trial has left a breakpoint set");
        self.trial = Running { start: now, steps: steps.into(), round, deadlines, ..Running::default() };
        self.failover.begin_trial();
        self.since = now;
        self.wake = now;
    }

    pub(super) fn state(&self) -> TrialState {
        match self.trial.steps.front() {
            None => TrialState::Idle,
            Some(Step::RecoveryCheck) => TrialState::AtRecoveryCheck,
            Some(_) => TrialState::Running,
        }
    }

    /// Ends the trial, and returns how long its recovery check took.
    pub(super) fn pass_recovery_check(&mut self, now: Time) -> Duration {
        assert_eq!(self.state(), TrialState::AtRecoveryCheck, "no recovery check is waiting");
        let took = now.since(self.since);
        self.next_step(now);
        took
    }

    /// Whether the system did not react in this trial, but might after a longer wait.
    pub(super) fn needs_longer_wait(&self) -> bool {
        self.trial.needs_longer_wait
    }

    pub(super) fn demand(&self) -> Demand {
        match self.trial.steps.front() {
            Some(Step::Writes { count, .. }) if *count > SHORT_ABSENCE.0 => Demand::ManyWrites,
            _ if self.trial.keeps_store_empty => Demand::EmptyStore,
            _ => Demand::Usual,
        }
    }

    /// The point or the turn that the trial waits for.
    pub(super) fn breakpoint(&self) -> Option<&Breakpoint> {
        self.crashes.attempt.as_ref().map(|attempt| &attempt.breakpoint).or(self.trial.turn.as_ref())
    }

    pub(super) fn fresh_id(&mut self) -> FaultId {
        self.next_id += 1;
        FaultId(self.next_id - 1)
    }

    pub(super) fn observe_progress(&mut self, invoked: Time) {
        self.progress = self.progress.max(invoked);
    }

    /// Handles a write that a node has acknowledged.
    pub(super) fn observe_ack(&mut self, now: Time, write: Write<'_>, node: NodeId) {
        self.writes = self.writes.saturating_add(1);
        if write.invoked > self.trial.injected_at {
            *self.trial.writes_by_node.entry(node).or_default() += 1;
        }
        if self.failover.acknowledged(now, write, node) {
            self.reached.failovers += 1;
        }
    }

    /// Handles a node that has stopped at a breakpoint: the waiting fault becomes the next step.
    pub(super) fn observe_point(&mut self, now: Time, node: NodeId, point: &Point, rng: &mut Rng) {
        if self.trial.turn.take().is_some() {
            return self.observe_turn(now, node);
        }
        let Some(attempt) = self.crashes.attempt.take() else { return };
        if let Some(round) = &mut self.trial.round {
            for step in round.hit(point, rng).into_iter().rev() {
                self.trial.steps.push_front(step);
            }
        }
        self.trial.steps.push_front(Step::Inject(attempt.fault));
        self.trial.source = Some(node);
        self.wake = now;
    }

    fn next_step(&mut self, now: Time) {
        self.trial.steps.pop_front().expect("only a running trial has a step to finish");
        self.since = now;
        self.writes = 0;
    }

    /// Notices the end of the last command, of a failover and of a start.
    fn observe_cluster(&mut self, now: Time, cluster: &Cluster<'_>) {
        if std::mem::take(&mut self.has_acted) {
            self.since = now;
            self.trial.injected_at = now;
            self.trial.writes_by_node.clear();
            self.failover.set_hit(now + POLL, self.unavailable());
        }
        let is_replaced =
            self.trial.hit_leader.take_if(|old| cluster.leader_of(*old).is_some_and(|new| new != *old));
        if is_replaced.is_some_and(|old| self.unavailable().contains(&old)) {
            self.failover_times.push(now.since(self.trial.leader_hit_at));
            self.failover_times.sort();
        }
        if is_replaced.is_some() && !self.failover.has_owners() {
            self.reached.failovers += 1;
            self.failover.observe_new_leader();
        }
        if let Some(since) = self.starting_since
            && self.ready == cluster.nodes.len()
        {
            self.start_time = now.since(since);
            self.starting_since = None;
        }
    }

    /// Runs at most one step, so that the next step sees its effects.
    pub(super) fn due(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<FaultCommand> {
        self.observe_cluster(now, cluster);
        self.wake = now;
        let Some(step) = self.trial.steps.front().cloned() else { return Vec::new() };
        // A node that waits at a point gets its fault first, since any other command releases it.
        let expired = self.active.iter().position(|active| active.until.is_some_and(|until| until <= now));
        if let Some(position) = expired
            && !matches!(step, Step::Inject(_))
        {
            return vec![self.heal(position)];
        }
        let mut commands = Vec::new();
        let mut until = now;
        match step {
            _ if step.kind().is_some() && now >= self.trial.deadlines.budget_end => {}
            Step::Inject(fault)
                if fault.kind().is_disk_error() && now >= self.trial.deadlines.last_repair => {}
            Step::Inject(fault) => commands.push(self.inject(fault, false, cluster, rng)),
            Step::Background(fault) => commands.push(self.inject(fault, true, cluster, rng)),
            Step::Select(name, fault) => {
                let mut command = self.inject(fault, true, cluster, rng);
                if let FaultCommand::Inject { disruption, .. } = &mut command {
                    *disruption = disruption.clone().of_message(Some(name));
                }
                commands.push(command);
            }
            Step::Cut(cut) => commands = self.cut(cut, cluster, rng),
            Step::Heal => {
                let oldest = self.active.iter().position(|active| !active.is_background);
                commands.extend(oldest.map(|position| self.heal(position)));
            }
            Step::HealAll => commands.extend((0..self.active.len()).map(|_| self.heal(0))),
            Step::HealAfter(length) => {
                let end = self.deadline(length);
                if let Some(latest) = self.active.last_mut() {
                    latest.until = Some(end);
                }
            }
            Step::Round => until = self.advance_round(now, cluster, rng),
            Step::Sleep(duration) => until = self.deadline(duration),
            Step::Linger(percent) => until = self.deadline(self.linger(percent, cluster)),
            // Without clients, no reaction can be seen.
            Step::React { .. } if self.timeouts.request.is_zero() => until = self.deadline(self.pace() * 2),
            Step::React { may_repeat } => until = self.await_reaction(now, may_repeat, cluster),
            Step::Failover => until = self.await_quick_reaction(now, cluster),
            Step::Units(percent) => until = self.deadline(self.unit() * percent / 100),
            Step::Turn(points) => until = self.await_turn(now, points, cluster),
            Step::Await(_) => until = self.await_trigger(),
            Step::Meet if self.has_met_fault() => {}
            Step::Meet => until = self.deadline(MEETING.1.min(self.timeouts.longest_wait)),
            Step::Empty if self.trial.keeps_store_empty && self.is_store_empty => {}
            Step::Empty => {
                self.trial.keeps_store_empty = true;
                until = self.deadline(EMPTYING);
            }
            Step::Refill => self.trial.keeps_store_empty = false,
            Step::PartOfStart(percent) => until = self.deadline(self.start_time * percent / 100),
            Step::Writes { count, limit } => {
                if self.writes < count {
                    // Give up early at a pace that would not bring even half of the writes.
                    until = self.deadline(limit.min(SHORT_ABSENCE.1 + limit * 2 * self.writes / count));
                }
            }
            Step::Serve if self.ready < cluster.nodes.len() => until = self.deadline(self.timeouts.recovery),
            Step::Serve => until = self.await_service(now, cluster).min(self.deadline(self.return_time())),
            Step::EndAfter(length) => {
                if now >= self.trial.deadlines.end(self.trial.start, length) {
                    self.skip_to_healing();
                }
            }
            Step::Rest => until = self.deadline(self.rest(cluster)),
            Step::Repair if self.broken.is_empty() => {}
            Step::Repair => {
                let target = Target::Nodes(std::mem::take(&mut self.broken));
                commands.push(self.inject(Fault::Restart { target }, false, cluster, rng));
            }
            Step::Arm(moment) => {
                assert!(self.crashes.attempt.is_none(), "another crash still waits for its point");
                self.crashes.attempt = self.crashes.choose(moment, cluster, rng);
            }
            Step::Watch => {
                if self.crashes.attempt.is_some() {
                    until = self.deadline(self.return_time());
                }
            }
            Step::Point(moment) => until = self.await_point(now, moment, cluster),
            Step::Recover => until = self.await_service(now, cluster),
            Step::RecoveryCheck => until = Time::MAX,
        }
        if until > now {
            self.wake = until.min(now + POLL);
        } else {
            self.next_step(now);
        }
        self.has_acted = !commands.is_empty();
        commands
    }

    /// Drops the steps between the current step and the trial's last [`Step::HealAll`].
    fn skip_to_healing(&mut self) {
        let healing = self.trial.steps.iter().rposition(|step| matches!(step, Step::HealAll));
        self.trial.steps.drain(1..healing.expect("a trial heals its faults"));
    }

    /// When the current step ends if it waits for `length`, or earlier if the run is short of time.
    fn deadline(&self, length: Duration) -> Time {
        let end = self.trial.deadlines.end(self.since, length);
        if self.broken.is_empty() { end } else { end.min(self.trial.deadlines.last_repair) }
    }

    /// The time in which a crashed node is likely to serve again.
    fn return_time(&self) -> Duration {
        self.start_time + self.pace()
    }

    /// The time scale of the system: the longer of its reaction time and half the request timeout, kept
    /// between 1 s and 3 s.
    fn pace(&self) -> Duration {
        self.known
            .reaction_time()
            .unwrap_or_default()
            .max(self.timeouts.request / 2)
            .clamp(CALM * 2, CALM * 6)
    }

    /// How long a fault stays active: `percent` of [`Self::pace`].
    ///
    /// While the only node of a system is unavailable, nothing happens except that timers expire. Such
    /// outages are therefore shortened, except for the longest ones.
    fn linger(&self, percent: u32, cluster: &Cluster<'_>) -> Duration {
        let is_idle = cluster.nodes.len() == 1 && !self.unavailable().is_empty();
        self.pace() * if is_idle && percent < 125 { 10 + percent / 5 } else { percent } / 100
    }

    /// The time without faults after a trial. A system with a single node did no work while the node was
    /// down, so it gets more time.
    fn rest(&self, cluster: &Cluster<'_>) -> Duration {
        match self.trial.down_since {
            Some(down) if cluster.nodes.len() == 1 => (self.since.since(down) * 2).clamp(CALM, MAX_REST),
            _ => CALM,
        }
    }

    /// The nodes that the active faults stop or isolate. A custom fault may leave its node running.
    fn unavailable(&self) -> SmallSet<NodeId> {
        let builtin = self.active.iter().filter(|active| !active.kind.is_custom());
        builtin.flat_map(|active| active.hit.iter().copied()).collect()
    }

    /// Whether enough writes have met the latest fault on each side that acknowledges any.
    fn has_met_fault(&self) -> bool {
        let hit = self.unavailable();
        [true, false].into_iter().all(|is_hit| {
            let side = self.trial.writes_by_node.iter().filter(|(node, _)| hit.contains(node) == is_hit);
            !(1..MEETING.0).contains(&side.map(|(_, writes)| writes).sum())
        })
    }

    /// The leader of the system, or of a random shard.
    fn any_leader(&self, cluster: &Cluster<'_>, rng: &mut Rng) -> Option<NodeId> {
        let owners = self.failover.owners();
        let leader = if owners.len() > 1 { owners.choose(rng).copied() } else { cluster.any_leader(rng) };
        leader.or(owners.first().copied())
    }

    fn inject(
        &mut self,
        fault: Fault,
        is_background: bool,
        cluster: &Cluster<'_>,
        rng: &mut Rng,
    ) -> FaultCommand {
        let id = self.fresh_id();
        let kind = fault.kind();
        self.starting_since = None;
        let mut leaders = cluster.group_leaders.to_vec();
        leaders.extend(cluster.leader.filter(|_| self.failover.owners().len() <= 1));
        let cluster =
            Cluster { source: self.trial.source, leader: self.any_leader(cluster, rng), ..cluster.clone() };
        if kind.is_outage() || kind.ends_process() && !kind.is_disk_error() {
            self.trial.down_since.get_or_insert(self.since);
        }
        // Prepare fallbacks: the cluster may be too small for the shape, or the target may be unknown or
        // down.
        let others = match kind {
            FaultKind::Partition => [Shape::Leader, Shape::One].map(|shape| Fault::Partition { shape }),
            _ => [Target::Leader, Target::One].map(|target| fault.clone().at(target)),
        };
        let mut running = cluster.running.to_vec();
        if kind.wipes_disk() {
            // The leader may be a fixed primary, which only a script may wipe.
            let wipeable = cluster.roles.wipeable();
            running.retain(|node| wipeable.contains(node));
        }
        let candidates = Cluster { running: &running, ..cluster.clone() };
        let resolved = [fault.clone()]
            .into_iter()
            .chain(others)
            .find_map(|fault| Some((fault.resolve(&candidates, rng)?, fault)));
        let hit = match &resolved {
            Some((disruption, _)) if !is_background => hit(disruption, &cluster),
            _ => Vec::new(),
        };
        if let Some(leader) = leaders.into_iter().find(|leader| hit.contains(leader)) {
            self.trial.hit_leader = Some(leader);
            self.trial.leader_hit_at = self.since;
        }
        self.trial.source =
            self.trial.hit_leader.filter(|leader| hit.contains(leader)).or(hit.first().copied());
        if let Some((disruption, _)) = &resolved
            && let Some(node) = first_node_of_action(disruption, &cluster)
        {
            self.trial.source = Some(node);
        }
        if let Some((disruption, _)) = &resolved
            && kind.is_disk_error()
        {
            self.broken.extend(disruption.nodes());
        }
        self.active.push(Active { id, kind, is_background, until: None, hit });
        match resolved {
            Some((disruption, fault)) => FaultCommand::Inject { id, fault, disruption },
            None => FaultCommand::Skip { id, fault },
        }
    }

    fn heal(&mut self, position: usize) -> FaultCommand {
        let Active { id, kind, .. } = self.active.remove(position);
        if kind.is_crash() {
            self.starting_since = Some(self.since);
        }
        FaultCommand::Heal { id }
    }

    /// Waits until writes succeed again despite the active faults. Like the other `await_` methods, this does
    /// not block: it returns the deadline of the wait, or `now` if the wait is over.
    fn await_reaction(&mut self, now: Time, may_repeat: bool, cluster: &Cluster<'_>) -> Time {
        let hit: SmallSet<NodeId> =
            self.active.iter().flat_map(|active| active.hit.iter().copied()).collect();
        let Some(kind) = self.active.last().map(|active| active.kind) else { return now };
        if kind.spec().downtime == Downtime::Restart
            || !can_fail_over(&hit, self.trial.hit_leader.is_some(), cluster)
        {
            return now;
        }
        let Timeouts { recovery, longest_wait, .. } = self.timeouts;
        let longer = if may_repeat { self.known.longer_wait(kind, recovery, longest_wait) } else { None };
        let usual = self.known.usual_wait(kind, recovery, longest_wait, self.pace());
        let end = self.deadline(usual.max(longer.unwrap_or_default()));
        let waited = Duration::from_millis(now.since(self.since).as_millis() as u64 + 1);
        let has_other_leader =
            self.trial.hit_leader.is_none() && cluster.leader.is_some() && !self.failover.has_owners();
        let awaits_election = self.trial.hit_leader.is_some_and(|node| cluster.group_leaders.contains(&node));
        let reaction = match self.failover.keys(self.timeouts.request) {
            Keys::Resumed => Reaction::After(waited),
            // Behind a router, a leader that is cut off from its group may still acknowledge writes.
            Keys::Unaffected if awaits_election && now < end => return end,
            Keys::Unaffected => Reaction::NotNeeded,
            Keys::Blocked if now < end => return end,
            // A longer wait cannot bring a failover that has already happened.
            Keys::Blocked if has_other_leader || end <= self.since => return now,
            Keys::Blocked => Reaction::NotWithin(waited),
        };
        if may_repeat {
            self.learn(kind, reaction);
        }
        now
    }

    /// Like [`Self::await_reaction`], but waits only twice as long as a quick failover takes.
    fn await_quick_reaction(&mut self, now: Time, cluster: &Cluster<'_>) -> Time {
        let limit = self.known.quickest_reaction().unwrap_or_default().max(CALM).saturating_mul(2);
        self.await_reaction(now, false, cluster).min(self.deadline(limit.min(self.timeouts.recovery)))
    }

    /// Records how the system reacted to a single fault, and whether a longer wait is worth another trial.
    fn learn(&mut self, kind: FaultKind, reaction: Reaction) {
        self.known.record(kind, reaction);
        self.reached.learned.record(kind, reaction);
        self.trial.needs_longer_wait = matches!(reaction, Reaction::NotWithin(_))
            && self.known.longer_wait(kind, self.timeouts.recovery, self.timeouts.longest_wait).is_some();
    }

    fn advance_round(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Time {
        let has_restart = self.trial.round.as_ref().is_some_and(|round| round.restarted.is_some());
        if has_restart && self.ready < cluster.nodes.len() {
            self.since = now;
        }
        let timeout = self.deadline(rounds::WAIT);
        let round = self.trial.round.as_mut().expect("the checklist prepares a round for this step");
        if timeout <= now
            && let Some(attempt) = self.crashes.attempt.take()
        {
            self.since = now;
            // A caller whose connection is stalled sends nothing. So a miss under an active fault does not
            // show that the point is rare, and does not count for later rounds.
            if round.miss(&attempt) && self.active.is_empty() {
                self.crashes.miss(&attempt, Duration::ZERO);
            }
        }
        if self.crashes.attempt.is_none() && now < self.trial.deadlines.budget_end {
            self.crashes.attempt = round.choose(now, &self.crashes, cluster.roles, rng);
        }
        if self.crashes.attempt.is_some() || !self.active.is_empty() {
            return now + POLL;
        }
        // If no point was reached, inject the fault at any message. Its record then shows whether there was
        // any traffic to affect.
        if round.hits == 0 && round.kind.is_connection() && !has_restart {
            self.trial.steps.insert(1, Step::Inject(round.fault(Target::All)));
            self.trial.steps.insert(2, Step::Sleep(CALM));
        }
        now
    }

    fn await_point(&mut self, now: Time, moment: Moment, cluster: &Cluster<'_>) -> Time {
        let end = match moment {
            _ if self.crashes.attempt.is_none() => return now,
            Moment::Serving => self.deadline(self.crashes.timeout().min(self.timeouts.longest_wait)),
            Moment::FirstStart | Moment::Restart | Moment::During(_) => self.await_service(now, cluster),
        };
        if now < end {
            return end;
        }
        match self.crashes.attempt.take() {
            Some(attempt) if moment == Moment::Serving => {
                self.crashes.miss(&attempt, now.since(self.since));
                self.trial.steps.insert(1, Step::Inject(attempt.fault));
            }
            Some(attempt) => {
                self.crashes.miss(&attempt, Duration::ZERO);
                // The rare state is over. Crash anyway, to test a restart from the files that it has left.
                if let Moment::During(_) = moment {
                    self.trial.steps.insert(1, Step::Inject(attempt.fault));
                }
            }
            None => {}
        }
        end
    }

    /// Waits until all nodes are ready and a new request has succeeded. This wait needs no timeout, because
    /// the interpreter ends the trials if the system does not recover in time.
    fn await_service(&self, now: Time, cluster: &Cluster<'_>) -> Time {
        let is_serving = self.ready == cluster.nodes.len() && self.progress > self.since + POLL;
        if is_serving { now } else { Time::MAX }
    }
}

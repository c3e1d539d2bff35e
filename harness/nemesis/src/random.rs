//! Random faults on a timer. Every kind of fault is injected equally often.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::{
    AnyProbe, Cluster, Disruption, Downtime, Fault, FaultId, FaultKind, NodeId, Rng, Skew, SmallMap,
    SyncBegins, Target, Time,
};

use super::bag::Bag;
use super::choices::Choices;
use super::triggers::{Trigger, Triggers, kinds_of};
use super::{FaultCommand, Observation, Strategy};
use crate::config::{LEAST_LATE, Random, SLOW_BEFORE_POWER_OFF, Timed, Timetable};

/// The maximum number of active faults, unless the plan says otherwise. With many more, no operation would
/// succeed.
const MAX_ACTIVE: u8 = 2;
/// Maximum number of extra injections for a kind of fault that has not taken effect.
const MAX_RETRIES: usize = 3;
/// How long a restart counts as active. A restart takes effect if the nodes miss something while they boot,
/// and that is measured when the fault ends.
const RESTART: Duration = Duration::from_millis(50);
/// How long a triggered fault waits for its probe.
const TIMEOUT: Duration = Duration::from_millis(500);
/// The longest delay between a probe and the fault that it triggers. This is long enough to deliver a
/// message, or to write a record to a slow disk.
pub const REACTION: Duration = Duration::from_millis(30);

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "most are options of the plan")]
pub(super) struct RandomFaults {
    interval: Duration,
    kinds: Bag<FaultKind>,
    /// One entry for each extra injection that a kind of fault may still get.
    retries: Vec<FaultKind>,
    /// The faults that begin together with the first random fault, and last until the time limit.
    constant: Vec<Fault>,
    /// Whether every clock has its own rate until the time limit.
    drifts: bool,
    /// Whether the constant faults have begun.
    has_begun: bool,
    /// Whether faults are suspended until `next_start`, including those that events would trigger.
    is_suspended: bool,
    choices: Choices,
    next_start: Option<Time>,
    next_id: u32,
    heals: SmallMap<FaultId, Time>,
    /// Pending faults: power failures, which slow the disks first, and faults that wait for a probe.
    planned: SmallMap<FaultId, Planned>,
    max_active: usize,
    triggered: bool,
    no_slow_disk: bool,
    triggers: Triggers,
}

/// A fault that begins later.
#[derive(Debug)]
struct Planned {
    /// When the fault begins, or stops waiting for its trigger.
    at: Time,
    fault: Fault,
    /// The targets of a power failure, if already known, and the fault that slows their disks beforehand.
    power_off: Option<(Disruption, FaultId)>,
    /// The event that the fault waits for.
    trigger: Option<Trigger>,
    /// The node that fired the trigger.
    source: Option<NodeId>,
}

impl RandomFaults {
    pub(super) fn new(plan: &Random, timed: Timed, time_limit: Duration) -> RandomFaults {
        let timetable = Timetable::new(time_limit, timed.interval);
        let mut kinds = Vec::new();
        let mut constant = Vec::new();
        let up_to = plan.late.unwrap_or(LEAST_LATE);
        for kind in &plan.kinds {
            match kind {
                FaultKind::Duplicate if timed.delayed_messages => {
                    constant.push(Fault::Duplicate { target: Target::All, percent: 20, up_to });
                }
                FaultKind::Reorder if timed.delayed_messages => {
                    constant.push(Fault::Reorder { target: Target::All, percent: 3, up_to });
                }
                FaultKind::Clock if timed.delayed_messages => {}
                _ => kinds.push(*kind),
            }
        }
        RandomFaults {
            interval: timetable.interval,
            retries: kinds.repeat(if timed.retries { MAX_RETRIES } else { 0 }),
            kinds: Bag::new(kinds),
            constant,
            drifts: timed.delayed_messages && plan.kinds.contains(&FaultKind::Clock),
            has_begun: false,
            is_suspended: false,
            next_start: (!plan.kinds.is_empty()).then_some(Time::ZERO + timetable.quiet_start),
            next_id: 0,
            heals: SmallMap::new(),
            planned: SmallMap::new(),
            max_active: timed.at_once.unwrap_or(MAX_ACTIVE).into(),
            triggered: timed.triggered,
            no_slow_disk: plan.no_slow_disk,
            triggers: Triggers::default(),
            choices: Choices::new(plan),
        }
    }

    /// Heals the `active` faults at `now`, and resumes after `length`. Faults that have not begun are
    /// cancelled, and their kinds are chosen again later.
    fn suspend(&mut self, now: Time, length: Duration, active: &[FaultId]) {
        self.heals.extend(active.iter().map(|id| (*id, now)));
        for planned in std::mem::take(&mut self.planned).into_values() {
            self.kinds.put_back(planned.fault.kind());
        }
        self.has_begun = false;
        self.is_suspended = true;
        self.next_start = self.next_start.map(|_| now + length);
    }

    /// Schedules a kind of fault that has not taken effect again, after every kind was injected once. The
    /// retries are limited, because the system may have nothing that this kind can affect.
    fn retry(&mut self, kind: FaultKind) {
        if let Some(turn) = self.retries.iter().position(|other| *other == kind) {
            self.retries.swap_remove(turn);
            self.kinds.put_back(kind);
        }
    }

    /// Handles a probe. A fault that waits for it begins now, or shortly after.
    fn observe_probe(&mut self, now: Time, node: NodeId, probe: &AnyProbe, rng: &mut Rng) {
        if !self.triggered {
            return;
        }
        let reaction =
            |rng: &mut Rng| if rng.random_bool(0.5) { Duration::ZERO } else { up_to(REACTION, rng) };
        for planned in self.planned.values_mut() {
            if planned.trigger.take_if(|trigger| trigger.is_probe(probe)).is_some() {
                planned.at = now + reaction(rng);
                planned.source = Some(node);
            }
        }
        if is_hit(self.triggers.count_probe(probe), 2, rng)
            && self.has_room()
            && let Some(kind) = self.kinds.draw(rng)
        {
            self.strike(kind, node, now + reaction(rng), rng);
        }
    }

    /// Whether a rare event may cause a fault. Active faults often cause such events, so the limit may be
    /// exceeded by one.
    fn has_room(&self) -> bool {
        !self.is_suspended && self.heals.len() + self.planned.len() <= self.max_active
    }

    /// Plans a fault because of a rare event at a node.
    fn strike(&mut self, kind: FaultKind, node: NodeId, at: Time, rng: &mut Rng) {
        let fault = self.choices.fault(kind, rng);
        let id = self.fresh_id();
        self.planned.insert(id, Planned { at, fault, power_off: None, trigger: None, source: Some(node) });
    }

    /// Handles the beginning of a sync. A power failure that waits for this sync starts before the sync
    /// completes.
    fn observe_sync(&mut self, now: Time, node: NodeId, sync: SyncBegins, rng: &mut Rng) {
        let SyncBegins { has_sent, takes, .. } = sync;
        for planned in self.planned.values_mut() {
            let targets = planned.power_off.as_ref().map_or(&[][..], |(disruption, _)| disruption.nodes());
            if targets.contains(&node) && planned.trigger.take_if(|trigger| trigger.is_sync(sync)).is_some() {
                planned.at = now + up_to(takes, rng);
                planned.source = Some(node);
            }
        }
        for kind in kinds_of(sync) {
            let count = self.triggers.count_sync(kind);
            // If the node has sent a message, other nodes may have seen the state that it is about to lose.
            if is_hit(count, if has_sent { 1 } else { 2 }, rng) && self.has_room() {
                self.strike(FaultKind::PowerOff, node, now + up_to(takes, rng), rng);
            }
        }
    }

    /// The faults that last until the time limit.
    fn constant_faults(&self, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<Fault> {
        let mut faults = self.constant.clone();
        if self.drifts {
            for node in cluster.nodes {
                let skew = if rng.random_bool(0.5) { Skew::Fast } else { Skew::Slow };
                faults.push(Fault::Clock {
                    target: Target::Nodes(vec![*node]),
                    skew: skew(rng.random_range(1..=Skew::MAX_DRIFT)),
                });
            }
        }
        faults
    }

    /// Begins a fault that targets these nodes and links.
    fn inject(
        &mut self,
        id: FaultId,
        fault: Fault,
        disruption: Disruption,
        now: Time,
        rng: &mut Rng,
    ) -> FaultCommand {
        let lasting = match disruption.kind() {
            FaultKind::Restart => RESTART,
            // Half of these outages are very short, so that the node returns before the others elect a new
            // leader.
            kind if kind.spec().downtime == Downtime::UntilHealed
                && self.triggered
                && rng.random_bool(0.5) =>
            {
                up_to(REACTION * 2, rng)
            }
            _ => self.lasting(rng),
        };
        self.heals.insert(id, now + lasting);
        if self.triggered && !disruption.nodes().is_empty() {
            self.choices.last = disruption.nodes().to_vec();
        }
        FaultCommand::Inject { id, fault, disruption }
    }

    fn lasting(&self, rng: &mut Rng) -> Duration {
        let interval = self.interval.as_nanos() as u64;
        Duration::from_nanos(rng.random_range(interval / 2..=interval * 5 / 4))
    }

    fn fresh_id(&mut self) -> FaultId {
        let id = FaultId(self.next_id);
        self.next_id += 1;
        id
    }

    fn begin(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<FaultCommand> {
        let Some(kind) = self.kinds.draw(rng) else { return Vec::new() };
        let fault = self.choices.fault(kind, rng);
        let id = self.fresh_id();
        let trigger = self.trigger(kind, rng);
        let timeout = if trigger.is_some() { TIMEOUT } else { Duration::ZERO };
        if kind != FaultKind::PowerOff && trigger.is_some() {
            let planned = Planned { at: now + timeout, fault, power_off: None, trigger, source: None };
            self.planned.insert(id, planned);
            return Vec::new();
        }
        let fault = fault.or_any_node(cluster);
        let Some(disruption) = fault.resolve(cluster, rng) else {
            return vec![FaultCommand::Skip { id, fault }];
        };
        let Disruption::PowerOff { nodes } = &disruption else {
            return vec![self.inject(id, fault, disruption, now, rng)];
        };
        let slow = Fault::SlowDisk { target: Target::Nodes(nodes.clone()) };
        let slow_id = self.fresh_id();
        let slow_disk = slow.resolve(cluster, rng);
        let at = now + SLOW_BEFORE_POWER_OFF + timeout;
        let power_off = Some((disruption, slow_id));
        self.planned.insert(id, Planned { at, fault, power_off, trigger, source: None });
        match slow_disk {
            Some(disruption) if !self.no_slow_disk => {
                vec![FaultCommand::Inject { id: slow_id, fault: slow, disruption }]
            }
            _ => Vec::new(),
        }
    }

    /// Randomly chooses the trigger for a fault of this kind, if any. Half of the power failures wait for a
    /// sync.
    fn trigger(&self, kind: FaultKind, rng: &mut Rng) -> Option<Trigger> {
        if kind == FaultKind::PowerOff
            && let Some(sync) = self.triggers.sometimes_sync(rng)
        {
            return Some(sync);
        }
        if self.triggered && rng.random_bool(0.5) { self.triggers.any_probe(rng) } else { None }
    }
}

impl Strategy for RandomFaults {
    fn observe(&mut self, now: Time, observation: Observation<'_>, rng: &mut Rng) {
        match observation {
            Observation::Probe(node, probe) => self.observe_probe(now, node, probe, rng),
            Observation::Sync(node, sync) => self.observe_sync(now, node, sync, rng),
            Observation::NoEffect(kind) => self.retry(kind),
            Observation::Backoff(active, length) => self.suspend(now, length, active),
            _ => {}
        }
    }

    fn resume(&mut self, now: Time, unused: FaultId) -> bool {
        self.heals.clear();
        self.planned.clear();
        self.has_begun = false;
        self.next_id = self.next_id.max(unused.0);
        self.next_start = self.next_start.map(|_| now);
        self.next_start.is_some()
    }

    fn triggers_on_syncs(&self) -> bool {
        self.triggered && self.kinds.contains(&FaultKind::PowerOff)
    }

    fn next_due(&self) -> Option<Time> {
        let heal = self.heals.values().copied();
        let planned = self.planned.values().map(|planned| planned.at);
        self.next_start.into_iter().chain(heal).chain(planned).min()
    }

    fn due(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<FaultCommand> {
        let mut commands = Vec::new();
        while let Some((id, planned)) = take_due(&mut self.planned, |planned| planned.at <= now) {
            let Planned { mut fault, power_off, source, .. } = planned;
            if let Some((mut disruption, slow_disk)) = power_off {
                // Some bugs appear only if this node alone loses data, others only if all nodes lose the same
                // data.
                let alone = source.filter(|node| disruption.nodes().contains(node) && rng.random_bool(0.5));
                if let Some(node) = alone {
                    disruption = Disruption::PowerOff { nodes: vec![node] };
                    fault = Fault::PowerOff { target: Target::Source };
                }
                // The slow disk is healed right after the power failure, since a node without power syncs
                // nothing.
                self.heals.insert(slow_disk, now + Duration::from_millis(1));
                commands.push(self.inject(id, fault, disruption, now, rng));
            } else {
                let fault = if source.is_some() && rng.random_bool(0.75) { at_source(fault) } else { fault };
                let fault = fault.or_any_node(cluster);
                let leader = cluster.any_leader(rng);
                commands.push(match fault.resolve(&Cluster { leader, source, ..cluster.clone() }, rng) {
                    Some(disruption) => self.inject(id, fault, disruption, now, rng),
                    None => FaultCommand::Skip { id, fault },
                });
            }
        }
        while let Some((id, _)) = take_due(&mut self.heals, |at| *at <= now) {
            commands.push(FaultCommand::Heal { id });
        }
        if self.next_start.is_some_and(|start| start <= now) {
            self.is_suspended = false;
            let constant = if self.has_begun { Vec::new() } else { self.constant_faults(cluster, rng) };
            self.has_begun = true;
            for fault in constant {
                let id = self.fresh_id();
                commands.push(match fault.resolve(cluster, rng) {
                    Some(disruption) => FaultCommand::Inject { id, fault, disruption },
                    None => FaultCommand::Skip { id, fault },
                });
            }
            if self.heals.len() + self.planned.len() >= self.max_active {
                // The next fault can start when one is healed.
                let ends =
                    self.heals.values().copied().chain(self.planned.values().map(|planned| planned.at));
                self.next_start = ends.min().map(|end| end.max(now) + Duration::from_millis(1));
            } else {
                commands.extend(self.begin(now, cluster, rng));
                let gap = rng.random_range(
                    self.interval.as_nanos() as u64 / 2..=self.interval.as_nanos() as u64 * 3 / 2,
                );
                self.next_start = Some(now + Duration::from_nanos(gap));
            }
        }
        commands
    }

    fn take_id(&mut self) -> Option<FaultId> {
        Some(self.fresh_id())
    }
}

/// Decides randomly whether the `count`th event of a kind triggers a fault.
///
/// The probability falls with `count`, so the number of faults grows only logarithmically. Rare events thus
/// trigger almost as many faults as common ones. A higher `rarity` gives fewer faults.
fn is_hit(count: u32, rarity: u32, rng: &mut Rng) -> bool {
    rng.random_ratio(1, count.saturating_add(1).saturating_mul(rarity))
}

/// A random duration up to `longest`.
pub fn up_to(longest: Duration, rng: &mut Rng) -> Duration {
    Duration::from_nanos(rng.random_range(0..=longest.as_nanos() as u64))
}

/// Retargets an outage at the node whose probe triggered it. Wipes and operational faults keep their target,
/// since that node may not support them.
fn at_source(fault: Fault) -> Fault {
    let kind = fault.kind();
    let fits_any_node = !kind.wipes_disk() && !kind.is_operational();
    if kind.is_outage() && fits_any_node { fault.at(Target::Source) } else { fault }
}

/// Removes the first entry that is due.
fn take_due<T>(map: &mut SmallMap<FaultId, T>, due: impl Fn(&T) -> bool) -> Option<(FaultId, T)> {
    let id = map.iter().find(|(_, value)| due(value)).map(|(id, _)| *id)?;
    map.remove(&id).map(|value| (id, value))
}

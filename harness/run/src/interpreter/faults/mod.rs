//! Carries out the nemesis's commands, and records what the faults did.

pub(super) mod breakpoints;
mod change;
mod effect;
pub(super) mod first_start;
mod leaders;
mod log;
mod majority;
mod membership;

use std::sync::mpsc::Receiver;
use std::time::Duration;

use rashomon_core::{
    AnyProbe, Cluster, Disruption, Downtime, Family, Fault, FaultId, FaultKind, Link, NodeId, Outcome, Point,
    Roles, SmallMap, SmallSet, Target, Time, World,
};
use rashomon_nemesis::{FaultCommand, FaultScheduler, Observation, TrialState, hit, leaves_majority};
use rashomon_plan::{MaxDown, Plan, is_first_start};
use rashomon_results::services::ALL;
use rashomon_results::{ScheduleEntry, Tries, disruption};

use breakpoints::Breakpoints;
use effect::FailedRequests;
use leaders::Leaders;
use log::FaultLog;
use membership::Membership;

/// Polling interval while a fault is still ending.
const ENDING_POLL: Duration = Duration::from_millis(20);

/// The nemesis, the active faults, and the state of the cluster.
pub(crate) struct Faults {
    pub(super) scheduler: FaultScheduler,
    /// When a fault last began or ended.
    pub(super) changed: Time,
    /// When a fault or a membership change last disturbed the system.
    disturbed: Option<Time>,
    stopped: bool,
    /// How often a node was started again.
    pub(super) restarts: u64,
    pub(super) nodes: Vec<NodeId>,
    /// All nodes as a set, to describe partitions as groups.
    all: SmallSet<NodeId>,
    /// See [`SystemInfo::leads`](rashomon_core::SystemInfo::leads).
    leads: Option<fn(&AnyProbe) -> Option<u64>>,
    /// Whether any node stands in for a leader that was not inferred. The fault of a comparison has a fixed
    /// time, and cannot wait for one.
    has_stand_in_leader: bool,
    pub(super) roles: Roles,
    /// The nodes that use `{shared}`.
    sharing: Vec<NodeId>,
    pub(super) breakpoints: Breakpoints,
    /// The active faults that began at a point.
    at_points: SmallMap<FaultId, Point>,
    leaders: Leaders,
    /// For each active fault that has stopped a reported leader, the number of leader changes before it.
    stopped_leaders: SmallMap<FaultId, Option<u64>>,
    pub(super) active: SmallMap<FaultId, Disruption>,
    pub(super) majority: majority::Majority,
    failed_requests: FailedRequests,
    /// The highest fault id so far.
    last_id: Option<FaultId>,
    pub(super) membership: Membership,
    /// The latest arrival time of a request that a fault delayed.
    late_until: Option<Time>,
    /// The latest arrival time of any message that a fault delayed. The fault has an effect until then.
    pub(super) last_arrival: Time,
    /// The faults that are due to be healed, but are still in progress, such as a rolling restart.
    ending: Vec<FaultId>,
    /// When to try again to heal those faults.
    next_ending_poll: Time,
    /// The faults that a test in Rust injects itself.
    recorded: Option<Receiver<FaultCommand>>,
    /// Whether a failed recovery has ended the trials before all faults or services were tested.
    pub(super) has_dropped_trials: bool,
    log: FaultLog,
}

impl Faults {
    pub(super) fn new(
        scheduler: FaultScheduler,
        nodes: Vec<NodeId>,
        plan: &Plan,
        roles: Roles,
        recorded: Option<Receiver<FaultCommand>>,
    ) -> Faults {
        let system = &plan.system;
        let sharing = system.declared.sharing_services.iter();
        Faults {
            sharing: sharing.flat_map(|role| roles.nodes(role)).copied().collect(),
            scheduler,
            changed: Time::ZERO,
            disturbed: None,
            stopped: true,
            restarts: 0,
            all: nodes.iter().copied().collect(),
            membership: Membership::new(nodes.clone()),
            nodes,
            leads: system.leads,
            has_stand_in_leader: system.leads.is_none()
                && plan.measure.is_some_and(|measure| measure.steady.is_some()),
            leaders: if system.kind.is_black_box() { Leaders::of_roles(&roles) } else { Leaders::default() },
            roles,
            breakpoints: Breakpoints::default(),
            at_points: SmallMap::new(),
            stopped_leaders: SmallMap::new(),
            active: SmallMap::new(),
            majority: majority::Majority::default(),
            failed_requests: FailedRequests::default(),
            last_id: None,
            late_until: None,
            last_arrival: Time::ZERO,
            ending: Vec::new(),
            next_ending_poll: Time::ZERO,
            recorded,
            has_dropped_trials: false,
            log: FaultLog::new(plan),
        }
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        if self.stopped {
            return None;
        }
        let ending = if self.ending.is_empty() { None } else { Some(self.next_ending_poll) };
        [self.scheduler.next_due(), self.membership.next_due(), ending].into_iter().flatten().min()
    }

    /// The next fault that a test in Rust has injected or healed itself.
    pub(super) fn next_recorded(&self) -> Option<FaultCommand> {
        self.recorded.as_ref()?.try_recv().ok()
    }

    /// Lets the nemesis begin.
    pub(super) fn start(&mut self, now: Time) {
        assert!(self.stopped, "the nemesis starts while it is running");
        self.scheduler.start(now);
        self.stopped = false;
    }

    /// Since when no fault has kept the system from serving; [mild](is_mild) faults may still be active.
    /// `None` before the first fault, and during any other fault.
    pub(super) fn calm_since(&self) -> Option<Time> {
        let is_calm = self.membership.is_settled()
            && self.active.values().all(|fault| fault.kind().is_instant() || is_mild(fault));
        if is_calm { self.disturbed } else { None }
    }

    /// Since when no fault has been active, not even a mild one, and no delayed message has been under way.
    /// `None` during a fault.
    pub(super) fn quiet_since(&self) -> Option<Time> {
        let is_quiet =
            self.membership.is_settled() && self.active.values().all(|fault| fault.kind().is_instant());
        is_quiet.then(|| self.changed.max(self.disturbed.unwrap_or_default()))
    }

    /// The roles that this fault affects without affecting any other role, or [`ALL`] if it targets every
    /// node. A fault of links must cut a node off from all other roles, or divide its role.
    fn services(&self, disruption: &Disruption) -> Vec<String> {
        if disruption.kind().is_connection() {
            return Vec::new();
        }
        let is_hit = |own: &[NodeId]| match disruption {
            Disruption::Links { links, .. } => {
                let is_within = |link: &Link| own.contains(&link.from) && own.contains(&link.to);
                links.iter().all(|link| own.contains(&link.from) || own.contains(&link.to))
                    && (self.isolates_one(own, links) || links.iter().any(is_within))
            }
            _ => !disruption.nodes().is_empty() && disruption.nodes().iter().all(|node| own.contains(node)),
        };
        let hit = self.roles.iter().filter(|(_, own)| is_hit(own));
        let mut services: Vec<String> = hit.map(|(role, _)| role.name.clone()).collect();
        if services.is_empty() && disruption.nodes() == self.roles.fault_targets() {
            services.push(ALL.to_owned());
        }
        services
    }

    /// Whether these links cut a node of a role off from all other roles.
    fn isolates_one(&self, role: &[NodeId], links: &[Link]) -> bool {
        let others = || self.nodes.iter().filter(|other| !role.contains(other));
        let is_cut =
            |from, to| links.contains(&Link { from, to }) || links.contains(&Link { from: to, to: from });
        role.iter().any(|node| others().all(|other| is_cut(*node, *other)))
    }

    /// An active [mild](is_mild) fault, if any. Recovery is still tracked under such a fault.
    pub(super) fn active_mild_fault(&self) -> Option<&Disruption> {
        self.active.values().find(|fault| is_mild(fault))
    }

    /// Number of active faults that can end a process. A custom fault may do anything.
    pub(super) fn active_crashes(&self) -> usize {
        let kinds = self.active.values().map(Disruption::kind);
        kinds.filter(|kind| kind.ends_process() || kind.is_custom()).count()
    }

    /// Whether an active fault has ended the process of a node, and keeps it from starting.
    pub(super) fn keeps_down(&self, node: NodeId) -> bool {
        let mut own = self.active.values().filter(|fault| fault.nodes().contains(&node));
        own.any(|fault| fault.kind().spec().downtime == Downtime::UntilHealed)
    }

    /// Records that a fault disturbs the system until this time.
    pub(super) fn disturb(&mut self, until: Time) {
        self.disturbed = self.disturbed.max(Some(until));
    }

    /// Treats the cluster as if it had never had a fault.
    pub(super) fn forget_disturbance(&mut self) {
        self.changed = Time::ZERO;
        self.disturbed = None;
    }

    /// If a node waits at a point for this fault, adds that point to the schedule `entry`, and counts the
    /// point as tried.
    fn record_point(&mut self, entry: &mut ScheduleEntry, disruption: &Disruption) {
        let kind = disruption.kind();
        let reached = &mut self.breakpoints.reached;
        let reached = reached.take_if(|(node, point)| point.takes(kind) && disruption.nodes().contains(node));
        let Some((_, point)) = reached else { return };
        self.at_points.insert(entry.id, point.clone());
        self.log.points.record(&point, Tries::one(kind));
        if let Some(search) = self.scheduler.crash_search() {
            search.hit(&point, kind);
        }
        // A replay subtracts `waited` from later times. Stalls overlap with the waits for later stalls, so
        // that would shorten them.
        entry.waited = (!is_first_start(Some(&point)) && kind != FaultKind::Stall)
            .then(|| entry.time.since(self.breakpoints.since).into());
        entry.point = Some(point);
    }

    /// Whether the adaptive nemesis has injected its last fault.
    pub(super) fn has_none_left(&self) -> bool {
        self.scheduler.is(TrialState::Done)
    }

    /// Whether the nemesis has not begun, or has ended.
    pub(super) fn is_stopped(&self) -> bool {
        self.stopped
    }

    /// Stops the nemesis.
    pub(super) fn stop(&mut self) {
        self.stopped = true;
    }

    /// Lets the nemesis go on after [`Self::stop`]. If a command has become due meanwhile, the rest of the
    /// plan is postponed by as much.
    pub(super) fn go_on(&mut self, now: Time) {
        assert!(self.stopped, "the nemesis goes on while it is running");
        self.stopped = false;
        self.scheduler.postpone(now);
    }

    /// Lets random faults begin again, after all were healed. Returns false if the plan has none.
    pub(super) fn resume(&mut self, now: Time) -> bool {
        assert!(self.stopped, "the nemesis resumes while it is running");
        self.stopped = !self.scheduler.resume(now, self.unused_id());
        !self.stopped
    }

    pub(super) fn observe(&mut self, now: Time, node: NodeId, probe: &AnyProbe) {
        if let Some(term) = self.leads.and_then(|leads| leads(probe)) {
            self.leaders.report(node, term, self.changed == Time::ZERO);
        }
        self.scheduler.observe(now, Observation::Probe(node, probe));
    }

    /// The number of leader changes; `None` for a system without leaders.
    pub(super) fn leader_changes(&self) -> Option<u64> {
        self.leaders.changes().or(self.leads.map(|_| 0))
    }

    /// Records a leader that was inferred, and returns its term.
    pub(super) fn set_leader(&mut self, node: NodeId) -> u64 {
        self.leaders.infer(node, self.changed == Time::ZERO)
    }

    /// The leader of the latest term among `nodes`.
    pub(super) fn leader(&self, nodes: &[NodeId]) -> Option<NodeId> {
        self.leaders.among(nodes)
    }

    /// See [`Cluster::group_leaders`].
    pub(super) fn group_leaders(&self) -> Vec<NodeId> {
        self.leaders.of_groups()
    }

    /// Forgets the groups of a cluster that starts again from empty folders.
    pub(super) fn forget_groups(&mut self) {
        self.leaders.forget_groups();
    }

    /// The cluster as if every node were running.
    pub(super) fn cluster<'a>(&'a self, group_leaders: &'a [NodeId]) -> Cluster<'a> {
        let (nodes, roles) = (&self.nodes, &self.roles);
        Cluster { nodes, roles, running: nodes, leader: self.leader(nodes), group_leaders, source: None }
    }

    /// The nodes that the active faults stop or cut off.
    pub(super) fn unavailable(&self) -> SmallSet<NodeId> {
        let group_leaders = self.group_leaders();
        let cluster = self.cluster(&group_leaders);
        let builtin = self.active.values().filter(|fault| !fault.kind().is_custom());
        builtin.flat_map(|fault| hit(fault, &cluster)).collect()
    }

    /// The leader that a recording stores with a fault: that of a group which the fault hits, or else the
    /// latest.
    fn leader_for(&self, disruption: &Disruption) -> Option<NodeId> {
        let group_leaders = self.group_leaders();
        let cluster = self.cluster(&group_leaders);
        let targets = [&hit(disruption, &cluster)[..], disruption.nodes()].concat();
        let node = targets.iter().find(|node| group_leaders.contains(node)).or(targets.first());
        node.map_or(cluster.leader, |node| cluster.leader_of(*node))
    }

    /// A fault id that the run has not used.
    pub(super) fn unused_id(&self) -> FaultId {
        FaultId(self.last_id.map_or(0, |id| id.0.wrapping_add(1)))
    }

    /// The nemesis's commands for now.
    pub(super) fn due(&mut self, now: Time, world: &mut dyn World) -> Vec<FaultCommand> {
        let running = world.running();
        let leader = self.leader(if self.scheduler.awaits_new_leaders() { &self.nodes } else { &running });
        let stand_in = || self.has_stand_in_leader.then(|| self.roles.fault_targets().first().copied())?;
        let leader = leader.or_else(stand_in);
        let is_settled = self.ending.is_empty() && self.membership.is_settled();
        let ready = if is_settled { world.ready() } else { Vec::new() };
        self.scheduler.observe(now, Observation::Ready(&ready));
        let group_leaders = &self.leaders.of_groups();
        let cluster = Cluster {
            nodes: &self.nodes,
            roles: &self.roles,
            running: &running,
            leader,
            group_leaders,
            source: None,
        };
        let mut commands = self.scheduler.due(now, &cluster);
        commands.splice(..0, self.ending.drain(..).map(|id| FaultCommand::Heal { id }));
        self.next_ending_poll = now + ENDING_POLL;
        commands
    }

    /// Decides whether a command of the nemesis can be carried out now.
    ///
    /// Healing a fault that is still in progress is deferred, and returns `None`. An injection loses the
    /// targets that [`Self::narrow`] removes. It becomes a skip if no target is left, or if it would exceed
    /// `max-down`.
    pub(super) fn admit(&mut self, command: FaultCommand, world: &mut dyn World) -> Option<FaultCommand> {
        match command {
            FaultCommand::Heal { id } if !world.prepare_heal(id) => {
                self.ending.push(id);
                None
            }
            FaultCommand::Inject { id, fault, disruption } => {
                Some(match self.narrow(self.with_sharing(disruption)) {
                    Some(disruption) if self.keeps_limit(&disruption, world) => {
                        FaultCommand::Inject { id, fault, disruption }
                    }
                    _ => FaultCommand::Skip { id, fault },
                })
            }
            other => Some(other),
        }
    }

    /// Adds the paused nodes to a crash of all nodes, or of a whole role. Other targets choose only among the
    /// nodes that run. `resolved` is `None` if no target runs.
    pub(super) fn with_paused(&self, fault: &Fault, resolved: Option<Disruption>) -> Option<Disruption> {
        let (Fault::Kill { target } | Fault::PowerOff { target }) = fault else { return resolved };
        let mut nodes = match target {
            Target::All => self.roles.fault_targets(),
            Target::Role(role) => self.roles.nodes(role).to_vec(),
            _ => return resolved,
        };
        let kinds = |node| {
            self.active.values().filter(move |active| active.nodes().contains(&node)).map(Disruption::kind)
        };
        nodes.retain(|&node| kinds(node).any(FaultKind::pauses) && !kinds(node).any(FaultKind::ends_process));
        if nodes.is_empty() {
            return resolved;
        }
        nodes.extend(resolved.iter().flat_map(Disruption::nodes));
        nodes.sort_unstable();
        nodes.dedup();
        Some(if fault.kind() == FaultKind::Kill {
            Disruption::Kill { nodes }
        } else {
            Disruption::PowerOff { nodes }
        })
    }

    /// Extends a power failure or a full disk from one user of `{shared}` to all of them.
    pub(super) fn with_sharing(&self, disruption: Disruption) -> Disruption {
        let hits_user = disruption.nodes().iter().any(|node| self.sharing.contains(node));
        if !hits_user || !disruption.kind().needs_own_disk() {
            return disruption;
        }
        let mut nodes = disruption.nodes().to_vec();
        nodes.extend(&self.sharing);
        nodes.sort_unstable();
        nodes.dedup();
        disruption.with_nodes(nodes)
    }

    fn keeps_limit(&self, new: &Disruption, world: &dyn World) -> bool {
        let group_leaders = self.group_leaders();
        let cluster = Cluster { leader: None, ..self.cluster(&group_leaders) };
        self.scheduler.max_down == MaxDown::All
            || leaves_majority(new, self.active.values(), &world.ready(), &cluster)
    }

    /// Leaves out the nodes that already have this operational fault, or whose wipe the system need not
    /// survive. `None` if no node is left.
    pub(super) fn narrow(&self, disruption: Disruption) -> Option<Disruption> {
        if let Disruption::Wipe { mut nodes } = disruption {
            let mut roles = self.roles.clone();
            nodes.retain(|node| roles.record_loss(*node));
            return (!nodes.is_empty()).then_some(Disruption::Wipe { nodes });
        }
        let Disruption::Operational { kind, mut nodes } = disruption else { return Some(disruption) };
        let can_overlap = kind.is_instant() || kind.is_connection();
        for active in self.active.values().filter(|active| active.kind() == kind && !can_overlap) {
            nodes.retain(|node| !active.nodes().contains(node));
        }
        (!nodes.is_empty()).then_some(Disruption::Operational { kind, nodes })
    }

    /// Handles the end of a call if it was a membership change. Returns false for any other call.
    pub(super) fn completed(&mut self, now: Time, process: u64, outcome: &Outcome) -> bool {
        let is_change = self.membership.completed(now, process, outcome);
        if is_change {
            self.disturb(now);
        }
        is_change
    }

    /// If requests to leave may have been delayed, marks their nodes to be added again and returns the latest
    /// arrival time.
    pub(super) fn expect_late_changes(&mut self) -> Option<Time> {
        let late_until = self.late_until.take()?;
        if self.membership.forget_answers() { Some(late_until) } else { None }
    }

    /// The longest message delay of the active faults, on the links that `counts` selects.
    fn longest_delay(&self, counts: fn(&Link) -> bool) -> Duration {
        let delay = |disruption: &Disruption| match disruption {
            Disruption::Links { links, rule, .. } if links.iter().any(counts) => rule.longest_delay(),
            _ => Duration::ZERO,
        };
        self.active.values().map(delay).sum()
    }

    /// The active faults.
    pub(super) fn active(&self) -> Vec<FaultId> {
        self.active.keys().copied().collect()
    }

    /// Describes the targets of an active fault, and its point if it has one.
    pub(super) fn describe(&self, id: FaultId, disruption: &Disruption) -> String {
        let targets = disruption::resolved(disruption, &self.all);
        self.at_points.get(&id).map(|point| point.place(disruption.kind(), &targets)).unwrap_or(targets)
    }

    fn retry(&mut self, now: Time, kind: FaultKind) {
        if self.log.coverage.get(&kind).is_some_and(|fault| fault.took_effect == 0) {
            self.scheduler.observe(now, Observation::NoEffect(kind));
        }
    }
}

/// Whether a partition or a pause puts two nodes on different sides.
pub(super) fn separate(active: &SmallMap<FaultId, Disruption>, from: NodeId, to: NodeId) -> bool {
    active.values().any(|disruption| match disruption {
        Disruption::Links { links, rule, .. } => rule.cut && links.contains(&Link { from, to }),
        other => other.kind().pauses() && other.nodes().contains(&from) != other.nodes().contains(&to),
    })
}

/// Whether a fault leaves every process, link and write working, as a wrong clock or a slow disk does.
fn is_mild(disruption: &Disruption) -> bool {
    let spec = disruption.kind().spec();
    spec.downtime == Downtime::None && matches!(spec.family, Family::Clock | Family::Disk)
}

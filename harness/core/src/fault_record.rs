//! Tracks the active faults and their effects.
//!
//! Every world keeps one [`FaultRecord`] and implements [`FaultActions`]. The record decides which actions a
//! disruption needs, and when the last fault of a node is healed. The world only carries the actions out.
//!
//! A fault *took effect* when something depended on what it broke: it changed a message, a request or message
//! needed a process that was dead or paused, a sync took longer, or a node used a wrong clock. Worlds count
//! these events for each node, and the record compares the counts from before and after the fault.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::switch::LinkRule;
use crate::{
    Counter, Disruption, Downtime, DurationRange, FaultId, FaultKind, Impact, Link, NodeId, Skew, SmallMap,
    World, WorldError,
};

/// The actions with which a world applies faults to its nodes and links.
pub trait FaultActions: World {
    /// The world's record.
    fn faults(&mut self) -> &mut FaultRecord;

    /// Activates a rule on some links, in addition to the rules of other faults.
    fn install_rule(&mut self, id: FaultId, links: &[Link], rule: LinkRule);

    /// Removes a rule and returns how many messages it changed.
    fn remove_rule(&mut self, id: FaultId) -> u64;

    /// Stops the processes of nodes that are killed next, so that none can react to the end of another. A
    /// world needs this if its nodes can observe each other while it injects a fault.
    fn freeze_processes(&mut self, _nodes: &[NodeId]) -> Result<(), WorldError> {
        Ok(())
    }

    /// Kills a node's process. If the power fails, the node also loses data that it has not synced.
    fn kill_process(&mut self, node: NodeId, power_fails: bool) -> Result<Killed, WorldError>;

    /// Starts a node's process if a fault killed the last one. A node that crashed stays down.
    fn start_process(&mut self, node: NodeId) -> Result<(), WorldError>;

    /// Pauses a node's process. Returns false if there is none.
    fn pause_process(&mut self, node: NodeId) -> Result<bool, WorldError>;

    /// Continues a node's process if it is paused.
    fn resume_process(&mut self, node: NodeId) -> Result<(), WorldError>;

    /// Sets the added delay of each sync of a node; `None` removes the delay.
    fn set_disk(&mut self, node: NodeId, delay: Option<DurationRange>);

    /// Leaves little or no space on a node's disk, or frees it again. Returns whether the node has run out of
    /// space in the meantime.
    fn fill_disk(&mut self, node: NodeId, _full: bool) -> Result<bool, WorldError> {
        Err(WorldError::Node { node, reason: "it has no disk that can be full".to_owned() })
    }

    /// Deletes all data of a node whose process is not running.
    fn wipe_disk(&mut self, node: NodeId) -> Result<(), WorldError> {
        Err(WorldError::Node { node, reason: "it has no disk that can be wiped".to_owned() })
    }

    /// Sets the slowdown factor of a node; 1 is normal speed.
    fn set_slowdown(&mut self, _node: NodeId, _factor: u8) {}

    /// Whether the current slowdown has throttled the process of a node, in a world that slows whole
    /// processes.
    fn was_throttled(&self, _node: NodeId) -> bool {
        false
    }

    /// Begins an [operational](FaultKind::is_operational) fault at a node.
    fn begin_operational_fault(
        &mut self,
        _id: FaultId,
        kind: FaultKind,
        node: NodeId,
    ) -> Result<(), WorldError> {
        Err(WorldError::Node { node, reason: format!("{kind} is a fault of programs") })
    }

    /// Begins to hold threads before these system calls, until [`FaultActions::end_operation`].
    fn preempt(&mut self, _id: FaultId, _nodes: &[NodeId], _calls: &[String]) -> Result<(), WorldError> {
        Err(WorldError::Unsupported("hold threads"))
    }

    /// Ends an operational fault at all its nodes, and returns its effects.
    fn end_operation(
        &mut self,
        _id: FaultId,
        _kind: FaultKind,
        _nodes: &[NodeId],
    ) -> Result<Impact, WorldError> {
        Ok(Impact::default())
    }

    /// Replaces the clock skews of a node. An empty list corrects the clocks.
    fn set_clock(&mut self, node: NodeId, skews: Vec<Skew>);

    /// Waits for a limited time until the processes of these nodes use the disk and clock that were set.
    fn await_settings(&mut self, _nodes: &[NodeId]) {}

    /// Counts the requests and messages that needed a node while its process was dead or paused.
    fn missed(&self, node: NodeId) -> u64;

    /// Counts the syncs of a node that a slow disk delayed.
    fn slow_syncs(&self, node: NodeId) -> u64;

    /// Counts how often a node's process used its clock, or at least applied a new clock setting.
    fn clock_uses(&self, node: NodeId) -> u64;
}

/// The effects of killing a node's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Killed {
    /// Whether there was a process to kill.
    pub process: bool,
    /// Bytes that the node's log lost because the power failed.
    pub lost_bytes: u64,
}

/// The active faults of a run, and the impacts of the healed faults.
#[derive(Debug, Default)]
pub struct FaultRecord {
    active: SmallMap<FaultId, ActiveFault>,
    healed: BTreeMap<FaultId, Impact>,
}

/// A disruption that has not been healed.
#[derive(Debug)]
struct ActiveFault {
    disruption: Disruption,
    affected: Vec<AffectedNode>,
    lost_bytes: u64,
}

/// A node that a fault affects, with readings of a counter such as its missed requests. If the counter grew
/// during the fault, the fault took effect.
#[derive(Debug)]
struct AffectedNode {
    node: NodeId,
    /// The count when the fault began.
    before: u64,
    /// The count when the node was available again. Only faults that stop processes need it.
    after: Option<u64>,
}

impl FaultRecord {
    /// Activates a disruption. Implements [`World::inject`].
    pub fn inject(
        world: &mut impl FaultActions,
        id: FaultId,
        disruption: &Disruption,
    ) -> Result<(), WorldError> {
        if let Some(unknown) = disruption.nodes().iter().find(|node| !world.nodes().contains(node)) {
            let reason = "there is no such node".to_owned();
            return Err(WorldError::Node { node: *unknown, reason });
        }
        // The fault is recorded before anything is done, so that it can be healed after a failure half-way.
        world.faults().add(id, disruption)?;
        let kind = disruption.kind();
        if kind.kills_node() && !kind.damages_files() && disruption.nodes().len() > 1 {
            world.freeze_processes(disruption.nodes())?;
        }
        match disruption {
            Disruption::Links { links, rule, .. } => world.install_rule(id, links, *rule),
            Disruption::Kill { nodes } => {
                for node in nodes {
                    FaultRecord::kill(world, id, *node, false)?;
                }
            }
            Disruption::PowerOff { nodes } => {
                for node in nodes {
                    FaultRecord::kill(world, id, *node, true)?;
                }
            }
            Disruption::Restart { nodes } => {
                let mut killed = Vec::new();
                for node in nodes {
                    if FaultRecord::kill(world, id, *node, false)? {
                        killed.push(*node);
                    }
                }
                for node in killed {
                    world.start_process(node)?;
                }
            }
            Disruption::Pause { nodes } => {
                for node in nodes {
                    let before = world.missed(*node);
                    if world.pause_process(*node)? {
                        world.faults().affects(id, *node, before);
                    }
                }
            }
            Disruption::SlowDisk { nodes, .. } => {
                for node in nodes {
                    let before = world.slow_syncs(*node);
                    world.faults().affects(id, *node, before);
                }
                FaultRecord::apply_disks(world, nodes);
            }
            Disruption::FullDisk { nodes } => {
                for node in nodes {
                    world.fill_disk(*node, true)?;
                }
            }
            Disruption::Clock { nodes, .. } => {
                for node in nodes {
                    let before = world.clock_uses(*node);
                    world.faults().affects(id, *node, before);
                }
                FaultRecord::apply_clocks(world, nodes);
            }
            Disruption::SlowNode { nodes, factor } => {
                let links: Vec<Link> =
                    Link::all(world.nodes()).filter(|link| nodes.contains(&link.from)).collect();
                let delay = Duration::from_millis((*factor).into());
                world.install_rule(id, &links, LinkRule { delay, ..LinkRule::default() });
                FaultRecord::apply_slowdowns(world, nodes);
            }
            Disruption::Wipe { nodes } => {
                for node in nodes {
                    FaultRecord::kill(world, id, *node, false)?;
                    world.wipe_disk(*node)?;
                }
            }
            Disruption::Operational { kind, nodes } => {
                for node in nodes {
                    world.begin_operational_fault(id, *kind, *node)?;
                }
            }
            Disruption::Preempt { nodes, calls } => world.preempt(id, nodes, calls)?,
            // The nemesis changes the membership by sending requests to the system.
            Disruption::Membership { .. } => {}
        }
        Ok(())
    }

    /// Ends a disruption and returns its impact. Implements [`World::heal`].
    pub fn heal(world: &mut impl FaultActions, id: FaultId) -> Result<Impact, WorldError> {
        let record = world.faults();
        let Some(fault) = record.active.remove(&id) else {
            return Ok(record.healed.get(&id).cloned().unwrap_or_default());
        };
        let healed = fault.heal(world, id);
        match &healed {
            Ok(impact) => drop(world.faults().healed.insert(id, impact.clone())),
            Err(_) => drop(world.faults().active.insert(id, fault)),
        }
        healed
    }

    /// Whether any fault is active.
    pub fn is_active(&self) -> bool {
        !self.active.is_empty()
    }

    /// Whether an active fault may keep the cluster from working. A restart does not, once its node runs
    /// again.
    pub fn is_disruptive(&self) -> bool {
        self.active().any(|(_, kind)| !matches!(kind.spec().downtime, Downtime::Restart | Downtime::Rolling))
    }

    /// The active faults.
    pub fn active(&self) -> impl Iterator<Item = (FaultId, FaultKind)> {
        self.active.iter().map(|(id, fault)| (*id, fault.disruption.kind()))
    }

    /// Returns an error if a fault is active.
    pub fn verify_healed(&self) -> Result<(), WorldError> {
        match self.active.values().next() {
            Some(fault) => Err(WorldError::NotHealed(format!("{} is still active", fault.disruption))),
            None => Ok(()),
        }
    }

    /// Records that a node is available again, with its count of [`FaultActions::missed`]. Later misses are
    /// not attributed to earlier faults.
    pub fn node_returned(&mut self, node: NodeId, missed: u64) {
        for fault in self.active.values_mut() {
            match fault.disruption {
                Disruption::Kill { .. }
                | Disruption::PowerOff { .. }
                | Disruption::Wipe { .. }
                | Disruption::Restart { .. }
                | Disruption::Pause { .. } => {
                    for affected in fault.affected.iter_mut().filter(|affected| affected.node == node) {
                        affected.after.get_or_insert(missed);
                    }
                }
                Disruption::Links { .. }
                | Disruption::SlowDisk { .. }
                | Disruption::SlowNode { .. }
                | Disruption::FullDisk { .. }
                | Disruption::Clock { .. }
                | Disruption::Preempt { .. }
                | Disruption::Operational { .. }
                | Disruption::Membership { .. } => {}
            }
        }
    }

    fn add(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError> {
        if self.active.contains_key(&id) || self.healed.contains_key(&id) {
            let reason = format!("{disruption}: fault {} was injected before", id.0);
            return Err(WorldError::NotHealed(reason));
        }
        let fault = ActiveFault { disruption: disruption.clone(), affected: Vec::new(), lost_bytes: 0 };
        self.active.insert(id, fault);
        Ok(())
    }

    fn affects(&mut self, id: FaultId, node: NodeId, before: u64) {
        let fault = self.active.get_mut(&id).expect("a fault is active while it is injected");
        fault.affected.push(AffectedNode { node, before, after: None });
    }

    /// Kills a process for a fault. Returns whether there was one.
    fn kill(
        world: &mut impl FaultActions,
        id: FaultId,
        node: NodeId,
        power_fails: bool,
    ) -> Result<bool, WorldError> {
        let before = world.missed(node);
        let killed = world.kill_process(node, power_fails)?;
        let record = world.faults();
        if killed.process {
            // A pause ends with the process. Later misses are attributed to the kill alone.
            record.node_returned(node, before);
            record.affects(id, node, before);
        }
        record.add_lost_bytes(id, killed.lost_bytes);
        Ok(killed.process)
    }

    /// Counts data that an active fault has destroyed. A world may learn the amount after the injection.
    pub fn add_lost_bytes(&mut self, id: FaultId, bytes: u64) {
        if let Some(fault) = self.active.get_mut(&id) {
            fault.lost_bytes += bytes;
        }
    }

    /// The kind of an active fault.
    pub fn kind(&self, id: FaultId) -> Option<FaultKind> {
        self.active.get(&id).map(|fault| fault.disruption.kind())
    }

    /// Whether an active fault keeps a node down.
    pub fn keeps_dead(&self, node: NodeId) -> bool {
        self.active.values().any(|ActiveFault { disruption, .. }| {
            disruption.kind().spec().downtime == Downtime::UntilHealed && disruption.nodes().contains(&node)
        })
    }

    fn keeps_paused(&self, node: NodeId) -> bool {
        self.active.values().any(|fault| {
            matches!(fault.disruption, Disruption::Pause { .. })
                && fault.unavailable().any(|other| other == node)
        })
    }

    /// Sets the delay of each disk from its oldest active slow-disk fault.
    fn apply_disks(world: &mut impl FaultActions, nodes: &[NodeId]) {
        for node in nodes {
            let delay = world.faults().active.values().find_map(|fault| match &fault.disruption {
                Disruption::SlowDisk { nodes, at_least, at_most } if nodes.contains(node) => {
                    Some(DurationRange { at_least: *at_least, at_most: *at_most })
                }
                _ => None,
            });
            world.set_disk(*node, delay);
        }
        world.await_settings(nodes);
    }

    /// Sets the slowdown of each node to the highest factor of its active faults.
    fn apply_slowdowns(world: &mut impl FaultActions, nodes: &[NodeId]) {
        for node in nodes {
            let factors = world.faults().active.values().filter_map(|fault| match &fault.disruption {
                Disruption::SlowNode { nodes, factor } if nodes.contains(node) => Some(*factor),
                _ => None,
            });
            let factor = factors.max().unwrap_or(1);
            world.set_slowdown(*node, factor);
        }
        world.await_settings(nodes);
    }

    /// Applies the skews of all active faults to each clock.
    fn apply_clocks(world: &mut impl FaultActions, nodes: &[NodeId]) {
        for node in nodes {
            let skews = world.faults().active.values().filter_map(|fault| match &fault.disruption {
                Disruption::Clock { nodes, skew } if nodes.contains(node) => Some(*skew),
                _ => None,
            });
            let skews = skews.collect();
            world.set_clock(*node, skews);
        }
        world.await_settings(nodes);
    }
}

impl ActiveFault {
    /// Undoes the disruption, which is no longer in the record.
    fn heal(&self, world: &mut impl FaultActions, id: FaultId) -> Result<Impact, WorldError> {
        let kind = self.disruption.kind();
        Ok(match &self.disruption {
            Disruption::Links { .. } | Disruption::SlowNode { .. } => {
                let processes =
                    self.disruption.nodes().iter().filter(|node| world.was_throttled(**node)).count() as u64;
                FaultRecord::apply_slowdowns(world, self.disruption.nodes());
                let messages = world.remove_rule(id);
                Impact::new(kind, [(Counter::Messages, messages), (Counter::Processes, processes)])
            }
            Disruption::Kill { nodes } | Disruption::PowerOff { nodes } | Disruption::Wipe { nodes } => {
                // Measured before the nodes start: how much they miss until they are ready depends on the
                // machine.
                let impact = self.impact_of_downtime(world);
                for node in nodes {
                    if !world.faults().keeps_dead(*node) {
                        world.start_process(*node)?;
                    }
                }
                impact
            }
            Disruption::Restart { .. } => self.impact_of_downtime(world),
            Disruption::Pause { .. } => {
                let impact = self.impact_of_downtime(world);
                for node in self.unavailable() {
                    if !world.faults().keeps_paused(node) {
                        world.resume_process(node)?;
                    }
                }
                impact
            }
            Disruption::SlowDisk { nodes, .. } => {
                FaultRecord::apply_disks(world, nodes);
                let slow = |affected: &AffectedNode| world.slow_syncs(affected.node) - affected.before;
                let slow_syncs = self.affected.iter().map(slow).sum();
                Impact::new(kind, [(Counter::SlowSyncs, slow_syncs)])
            }
            Disruption::FullDisk { nodes } => {
                let mut full_disks = 0;
                for node in nodes {
                    let stays_full = world.faults().active.values().any(|fault| {
                        matches!(&fault.disruption, Disruption::FullDisk { nodes } if nodes.contains(node))
                    });
                    full_disks += u64::from(world.fill_disk(*node, stays_full)?);
                }
                Impact::new(kind, [(Counter::FullDisks, full_disks)])
            }
            Disruption::Clock { nodes, .. } => {
                FaultRecord::apply_clocks(world, nodes);
                let used = |affected: &&AffectedNode| world.clock_uses(affected.node) > affected.before;
                let clocks = self.affected.iter().filter(used).count() as u64;
                Impact::new(kind, [(Counter::Clocks, clocks)])
            }
            Disruption::Operational { nodes, .. } | Disruption::Preempt { nodes, .. } => {
                world.end_operation(id, kind, nodes)?
            }
            Disruption::Membership { .. } => Impact::default(),
        })
    }

    /// The nodes that have not been available since the fault stopped them.
    fn unavailable(&self) -> impl Iterator<Item = NodeId> {
        self.affected.iter().filter(|affected| affected.after.is_none()).map(|affected| affected.node)
    }

    /// The impact so far of a fault that stops processes.
    fn impact_of_downtime(&self, world: &impl FaultActions) -> Impact {
        let missed = |affected: &&AffectedNode| {
            affected.after.unwrap_or_else(|| world.missed(affected.node)) > affected.before
        };
        let processes = self.affected.iter().filter(missed).count() as u64;
        Impact::new(
            self.disruption.kind(),
            [(Counter::Processes, processes), (Counter::LostBytes, self.lost_bytes)],
        )
    }
}

//! Injects, heals and shows the faults of a shell.

use rashomon_core::{Cluster, Disruption, Downtime, Fault, FaultId, NodeId, Target};
use rashomon_results::disruption;
use rashomon_results::terminal::{Align, Table};

use super::{Shell, Stop};
use crate::interpreter::{Faults, Halt, Interpreter};
use crate::nemesis::FaultCommand;

impl Interpreter<'_> {
    pub(super) fn inject_typed(&mut self, fault: &Fault, shell: &mut Shell) -> Result<(), Stop> {
        if matches!(fault.target(), Some(Target::Leader | Target::Follower)) {
            self.await_leader(shell)?;
        }
        let (running, leader, id) =
            (&self.world.running(), self.running_leader(), self.faults.unused_id().max(FaultId(1)));
        let cluster =
            Cluster { nodes: &self.nodes, roles: self.router.roles(), running, leader, source: None };
        let disruption = fault.resolve(&cluster, &mut self.rng);
        let command = disruption.and_then(|disruption| {
            self.faults.admit(FaultCommand::Inject { id, fault: fault.clone(), disruption }, self.world)
        });
        let Some(command @ FaultCommand::Inject { .. }) = command else {
            return Err("the fault finds nothing to hit: its nodes are down, paused or spared"
                .to_owned()
                .into());
        };
        self.carry_out(command).map_err(Halt::from)?;
        shell.target = self.faults.target(id).or(shell.target);
        if fault.kind().spec().downtime == Downtime::Restart {
            shell.console.print(&self.faults.describe(id));
            return self.end_faults(&[id], shell);
        }
        shell.console.print(&format!("fault {}: {}", id.0, self.faults.describe(id)));
        Ok(())
    }

    pub(super) fn heal_typed(&mut self, id: Option<FaultId>, shell: &mut Shell) -> Result<(), Stop> {
        let mut ids = self.faults.active();
        if let Some(id) = id.filter(|id| !ids.contains(id)) {
            return Err(format!("fault {} is not active; see `status`", id.0).into());
        }
        ids.retain(|active| id.is_none_or(|id| id == *active));
        let healed: Vec<String> =
            ids.iter().map(|id| format!("healed: {}", self.faults.describe(*id))).collect();
        self.end_faults(&ids, shell)?;
        shell.console.print(&if ids.is_empty() {
            "no fault is active".to_owned()
        } else {
            healed.join("\n")
        });
        Ok(())
    }

    /// Heals faults, and waits until their nodes have started again.
    fn end_faults(&mut self, ids: &[FaultId], shell: &mut Shell) -> Result<(), Stop> {
        for &id in ids {
            if let Some(command) = self.faults.admit(FaultCommand::Heal { id }, self.world) {
                self.carry_out(command).map_err(Halt::from)?;
            }
        }
        let timeout = self.recovery.timeout();
        let is_over = |run: &Self| {
            let (active, ready) = (run.faults.active(), run.world.ready().len());
            let expected = if active.is_empty() {
                run.nodes.len() - run.crashed.len()
            } else {
                run.world.running().len()
            };
            !ids.iter().any(|id| active.contains(id)) && ready >= expected
        };
        if self.await_shell(shell, timeout, is_over)? {
            return Ok(());
        }
        Err(Stop::TimedOut(format!("the nodes were not back within {timeout:?}")))
    }

    pub(super) fn status(&self, width: usize) -> String {
        let (running, ready, leader) = (self.world.running(), self.world.ready(), self.running_leader());
        let mut table = Table::new(&["node", "role", "state"].map(|name| (name, Align::Left)));
        for (role, nodes) in self.router.roles().iter() {
            for node in nodes {
                let state = match node {
                    _ if self.crashed.contains(node) => "crashed",
                    _ if leader == Some(*node) => "running, leader",
                    _ if ready.contains(node) => "running",
                    _ if running.contains(node) => "starting",
                    _ if self.faults.is_paused(*node) => "paused",
                    _ => "down",
                };
                table.row(vec![node.to_string(), role.name.clone(), state.to_owned()]);
            }
        }
        let faults = self
            .faults
            .active()
            .into_iter()
            .map(|id| format!("fault {}: {}", id.0, self.faults.describe(id)));
        let none = self.faults.active().is_empty().then(|| "no fault is active".to_owned());
        [table.render(width)].into_iter().chain(faults).chain(none).collect::<Vec<_>>().join("\n")
    }
}

impl Faults {
    /// An active fault with its nodes or links: `kill n2`.
    fn describe(&self, id: FaultId) -> String {
        let fault = &self.active[&id];
        format!("{} {}", fault.kind(), disruption::resolved(fault, &self.all))
    }

    /// The first node of an active fault, or the node with most of its links.
    fn target(&self, id: FaultId) -> Option<NodeId> {
        let Disruption::Links { links, .. } = &self.active[&id] else {
            return self.active[&id].nodes().first().copied();
        };
        let count = |node: &NodeId| links.iter().filter(|link| [link.from, link.to].contains(node)).count();
        self.all.iter().rev().copied().max_by_key(count)
    }

    /// How many nodes are on the same side as this one. Clients count as more than all of them.
    pub(super) fn reach(&self, node: NodeId) -> (bool, usize) {
        let reaches = |other: &&NodeId| !self.separate(node, **other) && !self.separate(**other, node);
        (reaches(&&NodeId::CLIENTS), self.all.iter().filter(reaches).count())
    }

    fn is_paused(&self, node: NodeId) -> bool {
        self.active
            .values()
            .any(|fault| matches!(fault, Disruption::Pause { nodes } if nodes.contains(&node)))
    }
}

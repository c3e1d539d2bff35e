//! How faults act on the programs and their links.

use rashomon_core::switch::LinkRule;
use rashomon_core::{
    DurationRange, FaultActions, FaultId, FaultRecord, Killed, Link, NodeId, Skew, TraceEvent, WorldError,
};
use rashomon_process::doing;

use super::world::{MaelstromWorld, Member};

impl FaultActions for MaelstromWorld {
    fn faults(&mut self) -> &mut FaultRecord {
        &mut self.faults
    }

    fn install_rule(&mut self, id: FaultId, links: &[Link], rule: LinkRule) {
        self.network.switch.install(id, links, rule);
    }

    fn remove_rule(&mut self, id: FaultId) -> u64 {
        self.network.switch.remove(id)
    }

    fn kill_process(&mut self, node: NodeId, _power_fails: bool) -> Result<Killed, WorldError> {
        self.members[&node].presence.set_absent(true);
        let process = self.kill(node)?;
        self.members[&node].presence.set_absent(process);
        Ok(Killed { process, lost_bytes: 0 })
    }

    fn start_process(&mut self, node: NodeId) -> Result<(), WorldError> {
        if self.members[&node].lifecycle.is_killed() { self.launch(node) } else { Ok(()) }
    }

    fn pause_process(&mut self, node: NodeId) -> Result<bool, WorldError> {
        let Some(process) = self.member(node).process() else { return Ok(false) };
        process.stop().map_err(doing(format!("pausing {node}")))?;
        self.member(node).lifecycle.pause();
        self.config.tracer.record(TraceEvent::Paused { at: self.clock.now(), node });
        self.members[&node].presence.set_absent(true);
        Ok(true)
    }

    fn resume_process(&mut self, node: NodeId) -> Result<(), WorldError> {
        let ready_by = self.ready_deadline();
        if !self.members[&node].lifecycle.is_paused() {
            return Ok(());
        }
        self.config.tracer.record(TraceEvent::Resumed { at: self.clock.now(), node });
        let member = self.member(node);
        if let Some(process) = member.process() {
            process.resume().map_err(doing(format!("resuming {node}")))?;
        }
        member.lifecycle.resume(ready_by);
        if member.lifecycle.is_ready() {
            self.returned(node);
        }
        Ok(())
    }

    fn set_disk(&mut self, _node: NodeId, _delay: Option<DurationRange>) {
        unreachable!("no plan for a Maelstrom program has faults of disks");
    }

    fn set_clock(&mut self, _node: NodeId, _skews: Vec<Skew>) {
        unreachable!("no plan for a Maelstrom program has faults of clocks");
    }

    fn missed(&self, node: NodeId) -> u64 {
        self.members[&node].presence.missed()
    }

    fn slow_syncs(&self, _node: NodeId) -> u64 {
        0
    }

    fn clock_uses(&self, _node: NodeId) -> u64 {
        0
    }
}

impl MaelstromWorld {
    /// Records that a node serves again after a fault, and how many messages and requests it has missed.
    pub(super) fn returned(&mut self, node: NodeId) {
        let missed = self.missed(node);
        self.faults.node_returned(node, missed);
        self.members[&node].presence.set_absent(false);
    }

    /// Checks that no fault is active and every node serves.
    pub(super) fn verify_recovered(&mut self) -> Result<(), WorldError> {
        self.faults.verify_healed()?;
        let not_healed = |what: String| Err(WorldError::NotHealed(what));
        if !self.network.switch.is_clear() {
            return not_healed("a rule is still active on some links".to_owned());
        }
        let deadline = self.ready_deadline();
        while self.members.values().any(Member::is_initialising) && !deadline.has_passed(self.clock.now()) {
            self.pump(deadline.time());
        }
        match self.members.iter().find_map(|(node, member)| Some((node, member.problem()?))) {
            Some((node, problem)) => not_healed(format!("{node}: {problem}")),
            None => Ok(()),
        }
    }
}

//! How faults act on the nodes of a model program.

use rashomon_core::switch::LinkRule;
use rashomon_core::{
    Counter, DurationRange, FaultActions, FaultId, FaultKind, FaultRecord, Impact, Killed, Link, NodeId,
    Skew, WorldError,
};

use super::ModelWorld;
use crate::cluster::State;

impl FaultActions for ModelWorld {
    fn faults(&mut self) -> &mut FaultRecord {
        &mut self.cluster.faults
    }

    fn install_rule(&mut self, id: FaultId, links: &[Link], rule: LinkRule) {
        self.cluster.switch.install(id, links, rule);
    }

    fn remove_rule(&mut self, id: FaultId) -> u64 {
        self.cluster.switch.remove(id)
    }

    fn kill_process(&mut self, id: NodeId, power_fails: bool) -> Result<Killed, WorldError> {
        let node = self.cluster.node(id);
        node.is_off |= power_fails;
        if matches!(node.state, State::Killed | State::Crashed) {
            return Ok(Killed::default());
        }
        node.is_absent = true;
        let open_writes = self.clients.open_writes(id, node.incarnation);
        self.cluster.before_kill(id, &open_writes);
        self.cluster.end_process(id, State::Killed);
        Ok(Killed { process: true, lost_bytes: 0 })
    }

    fn start_process(&mut self, id: NodeId) -> Result<(), WorldError> {
        let node = self.cluster.node(id);
        node.is_off = false;
        if node.state == State::Killed {
            node.state = State::Waiting;
        }
        Ok(())
    }

    fn pause_process(&mut self, id: NodeId) -> Result<bool, WorldError> {
        let node = self.cluster.node(id);
        node.process.is_paused = node.has_process();
        node.is_absent |= node.has_process();
        Ok(node.has_process())
    }

    fn resume_process(&mut self, id: NodeId) -> Result<(), WorldError> {
        self.cluster.node(id).process.is_paused = false;
        if self.cluster.node(id).is_serving() {
            self.cluster.record_return(id);
        }
        Ok(())
    }

    /// A slow disk only prepares a power failure, and the model has no use for that.
    fn set_disk(&mut self, _id: NodeId, _delay: Option<DurationRange>) {}

    fn slow_syncs(&self, _id: NodeId) -> u64 {
        0
    }

    fn begin_operational_fault(
        &mut self,
        fault: FaultId,
        kind: FaultKind,
        id: NodeId,
    ) -> Result<(), WorldError> {
        assert_eq!(kind, FaultKind::Stop, "the model has no other operational fault");
        let node = self.cluster.node(id);
        if node.has_process() {
            node.process.stop_request = Some(fault);
            self.stops.push(fault);
        }
        Ok(())
    }

    fn end_operation(
        &mut self,
        fault: FaultId,
        kind: FaultKind,
        ids: &[NodeId],
    ) -> Result<Impact, WorldError> {
        for &id in ids {
            if !self.cluster.faults.keeps_dead(id) {
                self.start_process(id)?;
            }
        }
        let stops = self.stops.iter().filter(|other| **other == fault).count();
        Ok(Impact::new(kind, [(Counter::Stops, stops as u64)]))
    }

    fn set_clock(&mut self, id: NodeId, skews: Vec<Skew>) {
        let now = self.cluster.now;
        self.cluster.had_wrong_clock = true;
        self.cluster.node(id).clock.set(now, skews);
    }

    fn missed(&self, id: NodeId) -> u64 {
        self.cluster.nodes[&id].missed
    }

    fn clock_uses(&self, id: NodeId) -> u64 {
        self.cluster.nodes[&id].clock_reads
    }
}

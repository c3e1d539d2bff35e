//! How faults act on the simulated nodes, disks, clocks and links.

use std::time::Duration;

use rashomon_core::switch::LinkRule;
use rashomon_core::{
    DurationRange, EndCause, FaultActions, FaultId, FaultRecord, Killed, Link, NodeId, Skew, TRUE_RATE, Time,
    TraceEvent, WallClock, WorldError,
};

use super::SimWorld;
use crate::disk::Disk;
use crate::machine::ProcessState;

impl FaultActions for SimWorld {
    fn faults(&mut self) -> &mut FaultRecord {
        &mut self.faults
    }

    fn install_rule(&mut self, id: FaultId, links: &[Link], rule: LinkRule) {
        self.switch.install(id, links, rule);
    }

    fn remove_rule(&mut self, id: FaultId) -> u64 {
        self.switch.remove(id)
    }

    fn kill_process(&mut self, node: NodeId, power_fails: bool) -> Result<Killed, WorldError> {
        if !self.machine(node).is_alive() {
            return Ok(Killed::default());
        }
        self.becomes_absent(node);
        self.reset_connections(node);
        if self.code.is_program() {
            self.code.program().kill(node);
        }
        let at = self.now;
        let cause = if power_fails { EndCause::PowerFailed } else { EndCause::Killed };
        self.tracer.record(|| TraceEvent::End { at, node, cause });
        let mut rng = self.incarnation_seed(self.seeds.power_off, node).rng();
        let position = self.position(node);
        let machine = &mut self.machines[position];
        machine.process = ProcessState::Killed;
        let lost_bytes = if power_fails {
            let encode = |record: &_| (self.code.system().records.encode)(record);
            machine.disk.power_failed(&mut rng, |record| encode(record).map_or(1, |text| text.len() as u64))
        } else {
            machine.disk.process_died();
            0
        };
        machine.clear();
        Ok(Killed { process: true, lost_bytes })
    }

    fn start_process(&mut self, node: NodeId) -> Result<(), WorldError> {
        if matches!(self.machine(node).process, ProcessState::Killed) {
            self.launch(node);
        }
        Ok(())
    }

    fn pause_process(&mut self, node: NodeId) -> Result<bool, WorldError> {
        if !self.machine(node).is_alive() {
            return Ok(false);
        }
        self.machine_mut(node).paused = true;
        let at = self.now;
        self.tracer.record(|| TraceEvent::Paused { at, node });
        self.becomes_absent(node);
        Ok(true)
    }

    fn resume_process(&mut self, node: NodeId) -> Result<(), WorldError> {
        if std::mem::take(&mut self.machine_mut(node).paused) {
            if self.machine(node).has_started() {
                self.returned(node);
            }
            self.resume(node);
        }
        Ok(())
    }

    fn set_disk(&mut self, node: NodeId, delay: Option<DurationRange>) {
        self.machine_mut(node).disk_delay = delay;
    }

    fn wipe_disk(&mut self, node: NodeId) -> Result<(), WorldError> {
        self.machine_mut(node).disk = Disk::new();
        Ok(())
    }

    fn set_slowdown(&mut self, node: NodeId, factor: u8) {
        self.machine_mut(node).slowdown = factor;
    }

    fn set_clock(&mut self, node: NodeId, skews: Vec<Skew>) {
        let now = self.now;
        self.machine_mut(node).set_clock(now, skews);
        if self.code.is_program() {
            self.wake_program_at(node, now);
        } else {
            self.schedule_wake_up(node);
        }
    }

    fn missed(&self, node: NodeId) -> u64 {
        self.machine(node).counters.missed
    }

    fn slow_syncs(&self, node: NodeId) -> u64 {
        self.machine(node).counters.slow_syncs
    }

    /// Counts every step of the node, because each step reads the wall clock.
    fn clock_uses(&self, node: NodeId) -> u64 {
        self.machine(node).counters.steps
    }
}

impl SimWorld {
    /// Marks the process as unavailable because of a fault. Its pending attempts count as missed.
    fn becomes_absent(&mut self, node: NodeId) {
        let pending = self.clients.pending(node) as u64;
        let machine = self.machine_mut(node);
        if !machine.absent {
            machine.absent = true;
            machine.counters.missed += pending;
        }
    }

    /// Records that the node serves again.
    pub(super) fn returned(&mut self, node: NodeId) {
        self.machine_mut(node).absent = false;
        self.faults.node_returned(node, self.machine(node).counters.missed);
    }

    /// Checks that no fault is active and every node serves. Lets processes that are starting finish first.
    pub(super) fn verify_recovered(&mut self) -> Result<(), WorldError> {
        self.faults.verify_healed()?;
        let not_healed = |what: String| Err(WorldError::NotHealed(what));
        if !self.switch.is_clear() {
            return not_healed("a rule is still active on some links".to_owned());
        }
        let timeout = if self.code.is_program() { self.config.start_timeout } else { Duration::ZERO };
        let until: Time = self.now + self.config.timing.boot.at_most + timeout;
        while self.machines.iter().any(|machine| machine.is_alive() && !machine.has_started())
            && self.advance(until)
        {}
        for machine in &self.machines {
            if let Some(problem) = machine.problem() {
                return not_healed(format!("{}: {problem}", machine.node));
            }
            if machine.wall.reading(self.now) != self.now + WallClock::EPOCH
                || machine.monotonic.rate() != TRUE_RATE
            {
                return not_healed(format!("{}: its clock is wrong", machine.node));
            }
        }
        Ok(())
    }
}

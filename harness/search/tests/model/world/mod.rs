//! The world of a model program. Towards the interpreter, it acts like the live world on the `tun` network.
//!
//! It has no breakpoints, and no faults of single connections, files or threads.

mod host;
mod clock;
mod clients;
mod smoke_test;
mod faults;
mod capabilities;

use std::sync::Arc;
use std::time::Duration;

use rashomon_core::client::Policy;
use rashomon_core::{
    ActiveClock, Call, Connections, Disruption, Event, FaultId, FaultKind, FaultRecord, Impact,
    Instrumentation, NodeId, Supervision, TestCommand, Time, UserTests, World, WorldError,
};
use rashomon_results::Network;
use rashomon_run::{Finished, RunWorld};

use crate::cluster::{Cluster, Node, State, TICK};
use crate::disturbance::Disturbance;
use clients::Clients;
use clock::ClusterClock;
use host::Machine;
pub(crate) use host::ModelHost;
use smoke_test::SmokeTest;

struct ModelWorld {
    cluster: Cluster,
    clients: Clients,
    /// The policy of the clients, before any timeouts are scaled.
    planned_policy: Policy,
    policy: Policy,
    test: Option<(TestCommand, SmokeTest)>,
    /// One entry for each process that a fault has asked to stop.
    stops: Vec<FaultId>,
    next_tick: Time,
    clock: ClusterClock,
    machine: Arc<Machine>,
}

impl ModelWorld {
    fn new(cluster: Cluster, policy: Policy, machine: Arc<Machine>) -> ModelWorld {
        ModelWorld {
            cluster,
            clients: Clients::default(),
            planned_policy: policy,
            policy,
            test: None,
            stops: Vec::new(),
            next_tick: Time::ZERO,
            clock: ClusterClock::new(machine.disturbance.and_then(|one| one.stall(machine.now()))),
            machine,
        }
    }

    /// Carries out the next step, if one is due by `until`. Time passes only here.
    fn step(&mut self, until: Time) -> bool {
        let due = self.next_tick.min(self.clients.next_due());
        let before = self.clock.now;
        let freeze = self.clock.advance(self.clock.to_wall(due).min(until));
        self.machine.advance(self.clock.now.since(before));
        let now = self.clock.active_now();
        self.cluster.now = now;
        self.cluster.is_busy = self.clock.is_busy();
        if !freeze.is_zero() {
            self.cluster.after_freeze(freeze);
        }
        if self.next_tick <= now {
            self.next_tick = now + TICK;
            self.cluster.tick();
            if let Some((_, test)) = &mut self.test {
                test.tick(&mut self.cluster);
            }
        } else if due <= now {
            self.clients.step(&mut self.cluster);
        }
        due <= now
    }

    /// Lets the nodes go on while a slow harness carries out a fault.
    fn delay_harness(&mut self) {
        if let Some(Disturbance::SlowFaults(delay)) = self.machine.disturbance {
            let end = self.clock.now + delay;
            while self.step(end) {}
        }
    }

    fn select(&self, condition: fn(&Node) -> bool) -> Vec<NodeId> {
        self.cluster.nodes.iter().filter(|(_, node)| condition(node)).map(|(id, _)| *id).collect()
    }
}

impl World for ModelWorld {
    fn nodes(&self) -> &[NodeId] {
        &self.cluster.ids
    }

    fn now(&self) -> Time {
        self.clock.now
    }

    fn active_clock(&self) -> ActiveClock {
        self.clock.active_clock()
    }

    fn call(&mut self, call: Call) {
        self.clients.call(call, self.policy, self.cluster.now);
    }

    fn call_limit(&self) -> Duration {
        self.policy.deadline
    }

    fn inject(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError> {
        self.cluster.had_fault = true;
        self.cluster.calm_since = self.cluster.now;
        self.cluster.oracle().record_injection();
        let has_other = self.cluster.faults.active().any(|(_, kind)| kind != FaultKind::SlowDisk);
        self.cluster.oracle().has_overlap |= has_other || self.ready() != self.cluster.ids;
        FaultRecord::inject(self, id, disruption)?;
        self.delay_harness();
        Ok(())
    }

    fn heal(&mut self, id: FaultId) -> Result<Impact, WorldError> {
        self.delay_harness();
        let kind = self.cluster.faults.kind(id);
        let impact = FaultRecord::heal(self, id)?;
        self.cluster.oracle().effective_faults.extend(kind.filter(|_| impact.took_effect));
        for node in self.cluster.nodes.values_mut() {
            node.deadline = self.cluster.now + self.cluster.restart_timeout;
        }
        Ok(impact)
    }

    fn verify_healed(&mut self) -> Result<(), WorldError> {
        self.cluster.faults.verify_healed()?;
        let stays_down = |event: &Event| matches!(event, Event::Exit { exit, .. } if !exit.restarts);
        let is_pending = |node: &Node| node.is_coming_back() || node.process.stop_request.is_some();
        let mut starting = self.cluster.ids.clone();
        loop {
            if self.cluster.events.iter().any(stays_down) {
                return Err(WorldError::NotHealed("a program has exited".to_owned()));
            }
            starting.retain(|id| is_pending(&self.cluster.nodes[id]));
            if starting.is_empty() {
                break;
            }
            self.step(Time::MAX);
        }
        let down = self.select(|node| matches!(node.state, State::Killed | State::Crashed));
        down.first().map_or(Ok(()), |id| Err(WorldError::NotHealed(format!("{id} is down"))))
    }

    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        self.cluster.workload_start = Some(self.cluster.now);
        Ok(())
    }

    fn running(&self) -> Vec<NodeId> {
        self.select(Node::is_running)
    }

    fn ready(&self) -> Vec<NodeId> {
        self.select(Node::is_serving)
    }

    fn poll(&mut self, until: Time) -> Option<Event> {
        while self.cluster.events.is_empty() && self.step(until) {}
        self.cluster.events.pop_front().map(|event| self.clock.convert(event))
    }

    fn user_tests(&mut self) -> Result<&mut dyn UserTests, WorldError> {
        Ok(self)
    }

    fn supervision(&mut self) -> Result<&mut dyn Supervision, WorldError> {
        Ok(self)
    }

    fn connections(&self) -> Result<&dyn Connections, WorldError> {
        Ok(self)
    }

    fn instrumentation(&mut self) -> Result<&mut dyn Instrumentation, WorldError> {
        Ok(self)
    }
}

impl RunWorld for ModelWorld {
    fn finish(&mut self) -> Result<Finished, WorldError> {
        self.cluster.oracle().record_end_of_test();
        Ok(Finished {
            network: Network::new(self.cluster.switch.counts(), Vec::new()),
            service_messages: None,
        })
    }
}

//! Lets clients begin and end calls while the world is busy in another thread.
//!
//! That thread is temporary. Processes do not end with it, because the threads of their machines spawn them.

use std::sync::Arc;
use std::time::Duration;

use rashomon_clients::ClientPool;
use rashomon_core::{
    ActiveClock, Background, Call, Disruption, Event, FaultId, Impact, NodeId, Time, World, WorldError,
};
use rashomon_process::clock::Clock;
use rashomon_process::doing;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::LiveWorld;

impl Background for LiveWorld {
    fn stand_in(&self) -> Box<dyn World> {
        Box::new(StandIn {
            nodes: self.nodes.clone(),
            clock: self.clock,
            active_clock: self.active_clock(),
            clients: self.clients.clone(),
            runtime: Arc::clone(&self.runtime),
        })
    }

    fn run(
        &mut self,
        action: &mut (dyn FnMut(&mut dyn World) + Send),
        meanwhile: &mut dyn FnMut(),
    ) -> Result<(), WorldError> {
        // Calls that have just ended must not wait for the action either.
        self.handle_notices();
        let is_result = |event: &Event| matches!(event, Event::Completion { .. } | Event::Retried { .. });
        let (results, others) = self.events.drain(..).partition(is_result);
        self.events = others;
        self.clients.diversion().open(results, self.ready());
        let started = std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("world".to_owned());
            let thread = thread.spawn_scoped(scope, rashomon_process::logging::inherit(|| action(self)))?;
            while !thread.is_finished() {
                meanwhile();
            }
            Ok(())
        });
        self.events.extend(self.clients.diversion().close());
        started.map_err(doing("starting a thread for the world"))
    }
}

/// The clients of a [`LiveWorld`], without its nodes and its network.
struct StandIn {
    nodes: Vec<NodeId>,
    clock: Clock,
    active_clock: ActiveClock,
    clients: ClientPool,
    runtime: Arc<Runtime>,
}

const BUSY: WorldError = WorldError::Unsupported("act on its nodes while it injects or heals a fault");

impl World for StandIn {
    fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    fn active_clock(&self) -> ActiveClock {
        self.active_clock.clone()
    }

    fn call(&mut self, call: Call) {
        self.clients.call(call);
    }

    fn end_process(&mut self, process: u64) {
        self.clients.end_session(process);
    }

    fn last_client_start(&self) -> Time {
        self.clients.last_start()
    }

    fn call_limit(&self) -> Duration {
        self.clients.policy.deadline
    }

    fn poll(&mut self, until: Time) -> Option<Event> {
        let remaining = until.since(self.clock.now());
        self.runtime.block_on(async { timeout(remaining, self.clients.diversion().next()).await.ok() })
    }

    fn running(&self) -> Vec<NodeId> {
        self.clients.diversion().ready()
    }

    fn inject(&mut self, _id: FaultId, _disruption: &Disruption) -> Result<(), WorldError> {
        Err(BUSY)
    }

    fn heal(&mut self, _id: FaultId) -> Result<Impact, WorldError> {
        Err(BUSY)
    }

    fn verify_healed(&mut self) -> Result<(), WorldError> {
        Err(BUSY)
    }

    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        Err(BUSY)
    }
}

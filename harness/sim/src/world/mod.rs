//! The cluster in virtual time.

mod clients;
mod code;
mod faults;
mod network;
mod processes;
mod programs;
mod steps;

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use rashomon_core::client::Attempt;
use rashomon_core::erased::{AnyEffect, AnySystem, AnyValue};
use rashomon_core::switch::{LinkCounts, Switch};
use rashomon_core::{
    AnyProbe, Breakpoints, Call, Diagnostics, Disruption, Event, FaultId, FaultRecord, Impact, Inspection,
    Instrumentation, Link, MessageTrap, NodeId, Seed, Setup, SmallMap, Time, Trace, TraceEvent, Usage, World,
    WorldError, plain_debug,
};

use crate::config::Config;
use crate::logs::LogRecorder;
use crate::machine::{ClientRequest, Envelope, Machine, NodeCounters, ProcessState};
use crate::queue::Queue;
use crate::stale_duplicates::StaleDuplicates;
use crate::trace::Tracer;
use clients::Clients;
use code::Code;

/// Maximum number of nodes of a cluster.
const MAX_NODES: u16 = 1000;

/// Network counters for each link and each node.
#[derive(Clone, Debug, Default)]
pub struct Network {
    /// The messages of each link. Their bytes are an estimate unless they are encoded as JSON.
    pub links: SmallMap<Link, LinkCounts>,
    /// The counters of each node.
    pub nodes: SmallMap<NodeId, NodeCounters>,
}

/// An event in the queue. A number after a node says which start of that node the event belongs to, so that
/// events for a process that has ended are ignored.
enum Scheduled {
    /// A message arrives at a node.
    Message(NodeId, Envelope),
    /// A request arrives at a node.
    Request(NodeId, u32, ClientRequest),
    /// A node may have timers to fire.
    WakeUp(NodeId),
    /// A sync ends.
    Synced(NodeId, u32),
    /// A process has started.
    Boot(NodeId, u32),
    /// The process of a program should be ready by now.
    StartTimeout(NodeId, u32),
    /// An attempt ends. Holds the client process, the attempt number and the result.
    AttemptEnded(u64, u64, Attempt),
    /// An attempt times out or a pause ends. Holds the client process and the number of the attempt or pause.
    ClientTimeout(u64, u64),
}

/// The seeds of the world's random choices, one for each purpose.
#[derive(Clone, Copy, Debug)]
struct Seeds {
    message: Seed,
    client: Seed,
    sync: Seed,
    boot: Seed,
    power_off: Seed,
    resume: Seed,
    node: Seed,
}

/// A cluster in virtual time.
///
/// Everything happens in [`poll`](World::poll), which stops as soon as there is an event to return. So its
/// caller sees every probe before any node gets its next input.
pub struct SimWorld {
    code: Code,
    config: Config,
    setup: Setup,
    seeds: Seeds,
    now: Time,
    queue: Queue<Scheduled>,
    events: VecDeque<Event>,
    machines: Vec<Machine>,
    trap: MessageTrap<Envelope>,
    switch: Switch,
    stale_duplicates: Option<StaleDuplicates>,
    clients: Clients,
    faults: FaultRecord,
    /// When a fault was last healed.
    last_heal: Time,
    /// One example of each kind of record that was synced so far; its position numbers the kind in
    /// [`Event::Sync`]. `None` if syncs are not reported.
    record_kinds: Option<Vec<AnyValue>>,
    /// Whether restarts are reported as events.
    reports_restarts: bool,
    tracer: Tracer,
    logs: LogRecorder,
    /// A reused buffer for the effects of one step. It is empty between steps.
    effects: Vec<AnyEffect>,
    /// A reused buffer for arrival times.
    arrivals: Vec<Time>,
}

impl SimWorld {
    /// Starts every node at time zero. Returns an error if the configuration is invalid or a node does not
    /// start.
    pub fn start(system: &AnySystem, config: Config) -> Result<SimWorld, WorldError> {
        if config.nodes == 0 || config.nodes > MAX_NODES {
            return Err(invalid(format!("{} nodes; a simulated run has 1 to {MAX_NODES}", config.nodes)));
        }
        let nodes = NodeId::first(config.nodes);
        let setup = Setup::new(&system.info, nodes.clone(), config.bugs.clone(), config.options.clone())
            .map_err(|error| invalid(error.to_string()))?;
        let mut world = SimWorld::new(Code::Rust(Box::new(*system)), setup, config)?;
        for node in nodes {
            world.machine_mut(node).incarnation = 1;
            world.boot(node);
            if let Some(Event::Crash { node, report }) =
                world.events.iter().find(|event| matches!(event, Event::Crash { .. }))
            {
                return Err(WorldError::Node { node: *node, reason: report.clone() });
            }
        }
        Ok(world)
    }

    /// A world whose nodes have never been started.
    fn new(code: Code, setup: Setup, config: Config) -> Result<SimWorld, WorldError> {
        config.timing.validate().map_err(|error| invalid(error.to_string()))?;
        let nodes = setup.nodes.clone();
        let seeds = Seeds {
            message: config.seed.split("message"),
            client: config.seed.split("client"),
            sync: config.seed.split("sync"),
            boot: config.seed.split("boot"),
            power_off: config.seed.split("power-off"),
            resume: config.seed.split("resume"),
            node: config.seed.split("node"),
        };
        Ok(SimWorld {
            code,
            trap: MessageTrap::new(setup.roles.clone()),
            setup,
            seeds,
            now: Time::ZERO,
            queue: Queue::new(),
            events: VecDeque::new(),
            machines: nodes.iter().map(|node| Machine::new(*node, nodes.len(), seeds.node.rng())).collect(),
            switch: Switch::new(config.seed.split("switch")),
            stale_duplicates: config
                .stale_duplicates
                .then(|| StaleDuplicates::new(config.seed.split("old copies"))),
            clients: Clients::new(config.policy),
            faults: FaultRecord::default(),
            last_heal: Time::ZERO,
            record_kinds: None,
            reports_restarts: false,
            tracer: Tracer::new(config.trace),
            logs: LogRecorder::new(config.logs),
            effects: Vec::new(),
            arrivals: Vec::new(),
            config,
        })
    }

    /// The current network counters.
    pub fn network(&self) -> Network {
        Network {
            links: self.switch.counts(),
            nodes: self.machines.iter().map(|machine| (machine.node, machine.counters)).collect(),
        }
    }

    /// Removes and returns the traced events so far. The trace is empty unless the configuration asks for
    /// one.
    pub fn take_trace(&mut self) -> Trace {
        self.tracer.take()
    }

    /// Passes the traced events so far and all later ones to `sink`, instead of keeping them.
    pub fn trace_into(&mut self, sink: impl FnMut(TraceEvent) + Send + 'static) {
        self.tracer.redirect(Box::new(sink));
    }

    /// Removes and returns what each node has logged, with the virtual time of each entry. Empty unless the
    /// configuration asks for logs.
    pub fn take_node_logs(&mut self) -> SmallMap<NodeId, Vec<(Time, String)>> {
        self.logs.take()
    }

    /// How many inputs the nodes have handled: starts, messages, timers and requests.
    pub fn steps(&self) -> u64 {
        self.machines.iter().map(|machine| machine.counters.steps).sum()
    }

    /// The position of a node's machine. The numbers of nodes begin at 0 or at 1.
    fn position(&self, node: NodeId) -> usize {
        usize::from(node.0 - self.setup.nodes[0].0)
    }

    fn machine(&self, node: NodeId) -> &Machine {
        &self.machines[self.position(node)]
    }

    fn machine_mut(&mut self, node: NodeId) -> &mut Machine {
        let position = self.position(node);
        &mut self.machines[position]
    }

    /// Processes the next event in the queue. Returns false if there is none before `until`.
    fn advance(&mut self, until: Time) -> bool {
        let Some((at, event)) = self.queue.pop(until.max(self.now)) else { return false };
        // An event that was scheduled for an instant in the past happens now.
        self.now = self.now.max(at);
        match event {
            Scheduled::Message(to, envelope) => self.message_arrives(to, envelope),
            Scheduled::Request(to, incarnation, request) => self.request_arrives(to, incarnation, request),
            Scheduled::WakeUp(node) => self.wake_up(node),
            Scheduled::Synced(node, incarnation) => self.synced(node, incarnation),
            Scheduled::Boot(node, incarnation) => self.process_started(node, incarnation),
            Scheduled::StartTimeout(node, incarnation) => self.start_timed_out(node, incarnation),
            Scheduled::AttemptEnded(process, attempt, end) => self.attempt_ended(process, attempt, end),
            Scheduled::ClientTimeout(process, number) => self.client_timeout(process, number),
        }
        true
    }
}

fn invalid(reason: String) -> WorldError {
    WorldError::Io { context: "starting the cluster".to_owned(), source: io::Error::other(reason) }
}

impl World for SimWorld {
    fn nodes(&self) -> &[NodeId] {
        &self.setup.nodes
    }

    fn now(&self) -> Time {
        self.now
    }

    fn call(&mut self, call: Call) {
        self.begin_call(call);
    }

    fn call_limit(&self) -> Duration {
        self.clients.policy.deadline
    }

    fn inject(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError> {
        FaultRecord::inject(self, id, disruption)
    }

    fn heal(&mut self, id: FaultId) -> Result<Impact, WorldError> {
        self.last_heal = self.now;
        FaultRecord::heal(self, id)
    }

    fn verify_healed(&mut self) -> Result<(), WorldError> {
        self.verify_recovered()
    }

    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        // A simulation treats the warm-up like the rest of the run.
        Ok(())
    }

    fn running(&self) -> Vec<NodeId> {
        let running = self.machines.iter().filter(|machine| machine.is_alive() && !machine.paused);
        running.map(|machine| machine.node).collect()
    }

    fn ready(&self) -> Vec<NodeId> {
        let mut nodes = self.running();
        nodes.retain(|node| !self.code.is_program() || self.machine(*node).has_started());
        nodes
    }

    fn poll(&mut self, until: Time) -> Option<Event> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            if !self.advance(until) {
                // If the queue is empty, do not advance the clock to `Time::MAX`.
                if until < Time::MAX {
                    self.now = self.now.max(until);
                }
                return None;
            }
        }
    }

    fn breakpoints(&mut self) -> Result<&mut dyn Breakpoints, WorldError> {
        Ok(self)
    }

    fn instrumentation(&mut self) -> Result<&mut dyn Instrumentation, WorldError> {
        Ok(self)
    }

    fn inspection(&mut self) -> Result<&mut dyn Inspection, WorldError> {
        if self.code.is_program() {
            Err(WorldError::Unsupported("inspect the state of a program"))
        } else {
            Ok(self)
        }
    }

    fn diagnostics(&self) -> Result<&dyn Diagnostics, WorldError> {
        if self.code.is_program() {
            Ok(self)
        } else {
            Err(WorldError::Unsupported("read the output of nodes"))
        }
    }
}

impl Instrumentation for SimWorld {
    fn delivered(&mut self) -> Vec<(Link, u64)> {
        self.switch.counts().into_iter().map(|(link, counts)| (link, counts.delivered)).collect()
    }

    fn sent(&mut self) -> Vec<(Link, u64)> {
        self.switch.counts().into_iter().map(|(link, counts)| (link, counts.sent)).collect()
    }

    fn usage(&mut self) -> Usage {
        let links = self.switch.counts().into_iter().filter(|(link, _)| !link.is_of_clients());
        Usage {
            messages: Some(links.map(|(_, counts)| counts.sent).sum()),
            syncs: Some(self.machines.iter().map(|machine| machine.counters.syncs).sum()),
            ..Usage::default()
        }
    }

    fn report_events(&mut self) {
        self.reports_restarts = true;
        self.report_syncs();
    }

    fn scale_timeouts(&mut self, times: u32) {
        self.clients.policy = self.config.policy.times(times);
    }
}

impl Inspection for SimWorld {
    fn status(&self) -> SmallMap<NodeId, AnyProbe> {
        let status = |machine: &Machine| match &machine.process {
            ProcessState::Running(node) if !machine.paused => Some((machine.node, node.status()?)),
            _ => None,
        };
        self.machines.iter().filter_map(status).collect()
    }

    fn oldest_unanswered(&self) -> Option<(Time, NodeId, String)> {
        let of_machine = |machine: &Machine| {
            let (at, request) = machine.unanswered.values().min_by_key(|(at, _)| *at)?;
            Some((*at, machine.node, plain_debug(request)))
        };
        self.machines.iter().filter_map(of_machine).min()
    }

    fn records_written(&self) -> u64 {
        self.machines.iter().map(|machine| machine.counters.records).sum()
    }

    fn report_syncs(&mut self) {
        self.record_kinds.get_or_insert_default();
    }
}

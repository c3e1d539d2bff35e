//! The main loop of a node process.

use std::sync::Arc;
use std::time::Duration;

use mio::{Interest, Waker};
use rashomon_core::erased::{
    AnyEffect, AnyNode, AnySystem, AnyTimer, AnyValue, Codec, Environment, NodeInput, StateChanges,
    VisibleEffect,
};
use rashomon_core::{
    Gate, MonotonicClock, NodeId, Rng, Setup, Time, Timers, TraceEvent, WallClock, plain_debug,
};
use rashomon_process::clock::Clock;
use rashomon_process::config::NodeConfig;
use rashomon_process::control::{ClockState, NodeCounters, Order, Report};
use rashomon_process::poller::Poller;

use crate::console::Console;
use crate::disk::Disk;
use crate::error::{NodeError, doing};
use crate::peers::Peers;
use crate::server::{RequestLine, Server};

const DISK: u64 = 0;
const STDIN: u64 = 1;
const PEERS: u64 = 16;
const CLIENTS: u64 = 1024;

/// Maximum number of messages handled from one peer before serving other peers.
const PEER_BATCH: usize = 64;

/// How often changed counters are reported.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// A state machine with its clocks, timers, disk and sockets.
pub(super) struct Driver {
    system: AnySystem,
    me: NodeId,
    clock: Clock,
    /// The time that the state machine sees.
    wall: WallClock,
    /// The clock that its timers follow.
    monotonic: MonotonicClock,
    /// The slowdown factor; 1 is normal speed.
    slowdown: u8,
    rng: Rng,
    node: Box<dyn AnyNode>,
    /// The seeded bugs to enable.
    bugs: Vec<String>,
    effects: Vec<AnyEffect>,
    timers: Timers<AnyTimer>,
    gate: Gate<VisibleEffect>,
    poller: Poller,
    /// With this waker, the disk thread wakes the loop when records have become durable. It is kept here
    /// because closing it would discard a pending wake-up.
    _disk_waker: Arc<Waker>,
    disk: Disk,
    peers: Peers,
    server: Server,
    console: Console,
    /// Whether the harness wants events for the trace now.
    traces: bool,
    changes: StateChanges,
    /// The number of records that are known to be durable.
    durable: u64,
    counters: NodeCounters,
    reported: NodeCounters,
    report_at: Time,
}

/// Encodes something that the state machine emitted.
fn json(what: &'static str, codec: Codec, value: &AnyValue) -> Result<Vec<u8>, NodeError> {
    (codec.encode)(value).map_err(|error| NodeError::Encode { what, reason: error.to_string() })
}

impl Driver {
    /// Restores the log, opens every socket and starts the state machine.
    pub(super) fn start(system: &AnySystem, config: NodeConfig) -> Result<Driver, NodeError> {
        let poller = Poller::new().map_err(doing("creating a poller"))?;
        let disk_waker = poller.waker(DISK).map_err(doing("creating a waker"))?;
        let mut console = Console::open()?;
        poller.add(std::io::stdin(), STDIN, Interest::READABLE).map_err(doing("waiting for orders"))?;
        let seed = config
            .seed
            .split("node")
            .split_number(config.me.0.into())
            .split_number(config.incarnation.into());
        let (disk, restored) =
            Disk::open(&config.log, seed.split("disk"), config.disk_delay, Arc::clone(&disk_waker))?;
        eprintln!(
            "{} starts, incarnation {}: {} records in the log, {} damaged bytes dropped",
            config.me,
            config.incarnation,
            restored.records.len(),
            restored.dropped
        );
        let records = restored
            .records
            .iter()
            .enumerate()
            .map(|(number, payload)| {
                (system.records.decode)(payload)
                    .map_err(|error| NodeError::Record { number, reason: error.to_string() })
            })
            .collect::<Result<Vec<_>, _>>()?;
        console.trace(&TraceEvent::Boot {
            at: config.clock.now(),
            node: config.me,
            incarnation: config.incarnation,
        });
        console.flush()?;
        let peers = Peers::open(&config, &poller, PEERS)?;
        let server = Server::open(config.clients, &poller, CLIENTS)?;
        let setup = Setup::new(&system.info, config.nodes, config.bugs, config.options)?.of(config.me);
        let node = (system.boot)(&setup, config.incarnation, records)?;
        let mut driver = Driver {
            system: *system,
            me: config.me,
            clock: config.clock,
            monotonic: MonotonicClock::new(config.clock.now(), config.wall.rate()),
            wall: config.wall,
            slowdown: config.slowdown,
            rng: seed.rng(),
            node,
            bugs: setup.bugs,
            effects: Vec::new(),
            timers: Timers::default(),
            gate: Gate::default(),
            poller,
            _disk_waker: disk_waker,
            disk,
            peers,
            server,
            console,
            traces: config.traces,
            changes: StateChanges::default(),
            durable: 0,
            counters: NodeCounters::default(),
            reported: NodeCounters::default(),
            report_at: config.clock.now() + REPORT_INTERVAL,
        };
        driver.step(NodeInput::Start)?;
        driver.console.report(&Report::Ready)?;
        Ok(driver)
    }

    /// Serves until the harness closes standard input.
    pub(super) fn run(mut self) -> Result<(), NodeError> {
        let mut ready: Vec<u64> = Vec::new();
        let mut requests: Vec<RequestLine> = Vec::new();
        loop {
            self.fire_timers()?;
            self.report_counters()?;
            self.server.close_finished();
            self.console.flush()?;
            let next = self.timers.next().map(|timer| self.monotonic.instant(timer));
            let next = next.map_or(self.report_at, |timer| timer.min(self.report_at));
            let timeout = next.since(self.clock.now());
            self.poller.wait(Some(timeout), &mut ready).map_err(doing("waiting"))?;
            for token in &ready {
                match *token {
                    DISK => self.release()?,
                    STDIN => match self.console.orders()? {
                        Some(orders) => orders.into_iter().try_for_each(|order| self.execute(order))?,
                        None => return Ok(()),
                    },
                    token if self.peers.owns(token) => self.receive(token)?,
                    CLIENTS => self.server.accept(&self.poller)?,
                    client => {
                        self.server.write(client);
                        if self.server.read(client, &mut requests) {
                            self.poller.again(client);
                        }
                    }
                }
            }
            for line in requests.drain(..) {
                if let Some((ticket, request)) = self.server.parse_request(line, self.system.parse_request) {
                    self.step(NodeInput::Request(ticket, request))?;
                }
            }
        }
    }

    fn fire_timers(&mut self) -> Result<(), NodeError> {
        let now = self.monotonic.reading(self.clock.now());
        // A timer that is set again without delay fires in the next round, so that every round terminates.
        for _ in 0..self.timers.count() {
            let Some(timer) = self.timers.pop_due(now) else { break };
            if self.traces {
                let timer = plain_debug(&timer);
                self.console.trace(&TraceEvent::Timer { at: self.clock.now(), node: self.me, timer });
            }
            self.step(NodeInput::Timer(timer))?;
        }
        Ok(())
    }

    /// Handles the messages that wait at the socket of `token`.
    fn receive(&mut self, token: u64) -> Result<(), NodeError> {
        for _ in 0..PEER_BATCH {
            let Some((from, payload)) = self.peers.receive(token, &mut self.counters)? else { return Ok(()) };
            match (self.system.messages.decode)(payload) {
                Ok(message) => {
                    self.counters.received += 1;
                    self.step(NodeInput::Message(from, message))?;
                }
                Err(error) => {
                    eprintln!("a message of {from} has a valid checksum and cannot be parsed: {error}");
                    self.counters.damaged += 1;
                }
            }
        }
        self.poller.again(token);
        Ok(())
    }

    /// Gives one input to the state machine and carries out the effects.
    fn step(&mut self, input: NodeInput) -> Result<(), NodeError> {
        let mut effects = std::mem::take(&mut self.effects);
        let at = self.clock.now();
        let now = self.wall.reading(at);
        let environment = Environment {
            me: self.me,
            now,
            bugs: &self.bugs,
            small_limits: false,
            slowdown: self.slowdown,
            rng: &mut self.rng,
        };
        self.node
            .step(input, environment, &mut effects)
            .map_err(|error| NodeError::Reply(error.to_string()))?;
        for effect in effects.drain(..) {
            self.carry_out(effect)?;
        }
        self.effects = effects;
        self.trace_state(at);
        Ok(())
    }

    fn trace_state(&mut self, at: Time) {
        if self.traces
            && let Some(event) = self.changes.observe(at, self.me, &|| self.node.describe())
        {
            self.console.trace(&event);
        }
    }

    fn carry_out(&mut self, effect: AnyEffect) -> Result<(), NodeError> {
        match effect {
            AnyEffect::Persist(record) => {
                let payload = json("a record", self.system.records, &record)?;
                self.disk.append(self.gate.persist(), payload);
                Ok(())
            }
            AnyEffect::Checkpoint(records) => {
                let payloads = records
                    .iter()
                    .map(|record| json("a record", self.system.records, record))
                    .collect::<Result<_, _>>()?;
                self.disk.checkpoint(self.gate.persist(), payloads);
                Ok(())
            }
            AnyEffect::Visible(effect) => self.emit(effect),
            // Only the node itself sees its timers, so they need not wait for the disk.
            AnyEffect::SetTimer(timer, after) => {
                self.timers.set(timer, self.monotonic.reading(self.clock.now()) + after);
                Ok(())
            }
            AnyEffect::CancelTimer(timer) => {
                self.timers.cancel(&timer);
                Ok(())
            }
        }
    }

    fn emit(&mut self, effect: VisibleEffect) -> Result<(), NodeError> {
        match self.gate.emit(effect) {
            Some(effect) => self.perform(effect),
            None => Ok(()),
        }
    }

    /// Performs the effects that waited for records that are durable now.
    fn release(&mut self) -> Result<(), NodeError> {
        let before = std::mem::replace(&mut self.durable, self.disk.durable()?);
        if self.traces && self.durable > before {
            let writes = (self.durable - before) as usize;
            self.console.trace(&TraceEvent::Durable { at: self.clock.now(), node: self.me, writes });
        }
        self.gate.durable(self.durable);
        while let Some(effect) = self.gate.release() {
            self.perform(effect)?;
        }
        Ok(())
    }

    fn perform(&mut self, effect: VisibleEffect) -> Result<(), NodeError> {
        match effect {
            VisibleEffect::Send(to, message) => {
                let payload = json("a message", self.system.messages, &message)?;
                match self.peers.send(to, &payload, &mut self.counters) {
                    Err(error @ NodeError::TooLarge { .. }) => {
                        self.console.report(&Report::BeyondLimit { reason: error.to_string() })
                    }
                    sent => sent,
                }
            }
            VisibleEffect::Reply(ticket, reply) => {
                self.server.reply(ticket, &reply.unwrap_or_else(|error| error.to_body()));
                Ok(())
            }
            VisibleEffect::Probe(probe) => self.console.probe(&probe.record()),
        }
    }

    /// Carries out an order of the harness and acknowledges it.
    fn execute(&mut self, order: Order) -> Result<(), NodeError> {
        let id = match order {
            Order::ReportSyncs { id } => {
                self.disk.report_syncs();
                id
            }
            Order::Trace { id, on } => {
                self.traces = on;
                self.changes.forget();
                self.trace_state(self.clock.now());
                id
            }
            Order::Ping { id }
            | Order::Signal { id, .. }
            | Order::FailSyncs { id, .. }
            | Order::Preempt { id, .. } => id,
            Order::SlowDisk { id, delay } => {
                self.disk.set_delay(delay);
                id
            }
            Order::SlowNode { id, factor } => {
                self.slowdown = factor;
                id
            }
            // The monotonic clock continues from its current reading, so a jump of the wall clock fires no
            // timer.
            Order::Clock { id, wall } => {
                self.monotonic.set_rate(self.clock.now(), wall.rate());
                self.wall = wall;
                id
            }
        };
        let counters = self.current_counters();
        let clock = ClockState { ahead: self.wall.error(self.clock.now()), rate: self.monotonic.rate() };
        self.console.report(&Report::Done { id, counters, clock })
    }

    fn current_counters(&mut self) -> NodeCounters {
        let (records, syncs, slow_syncs) = self.disk.counts();
        self.counters = NodeCounters { records, syncs, slow_syncs, ..self.counters };
        self.counters
    }

    fn report_counters(&mut self) -> Result<(), NodeError> {
        let now = self.clock.now();
        // A slow sync is reported at once. It shows that a fault took effect, and the power may fail before
        // the next report.
        let slow_syncs = self.disk.counts().2;
        if now < self.report_at && slow_syncs == self.reported.slow_syncs {
            return Ok(());
        }
        self.report_at = now + REPORT_INTERVAL;
        let counters = self.current_counters();
        if counters == self.reported {
            return Ok(());
        }
        self.reported = counters;
        self.console.report(&Report::Counters { counters })
    }
}

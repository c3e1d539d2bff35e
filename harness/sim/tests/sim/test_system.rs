//! A system for tests. Clients control its nodes, and can make them misbehave.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::client::Policy;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_core::{
    AnySystem, BootError, BugInfo, Call, Context, Event, FoundIn, Links, Node, NodeId, OptionInfo, Outcome,
    ProbeRecord, Protocol, Seed, Setup, System, SystemInfo, Ticket, Time, Unit, Value, World,
};
use rashomon_sim::{Config, SimWorld};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The system and its protocol.
pub(crate) struct TestSystem;

impl Protocol for TestSystem {
    type Message = Message;
    type Timer = Timer;
    type Record = u64;
    type Request = Request;
    type Reply = Value;
    type Probe = Probe;
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Probe {
    Started { records: u64 },
    Received { from: u64, text: String },
    Reconnected { peer: NodeId },
    Timer { number: u64, wall: u64 },
    Written { value: u64 },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Message {
    text: String,
    /// NaN becomes `null` in JSON, which cannot be parsed again.
    fraction: f64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    Numbered(u64),
    Gossip,
    Loop,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub(crate) enum Request {
    /// Write the value to the log, then reply.
    Write { value: u64 },
    /// Reply, then write the value to the log.
    ReplyThenWrite { value: u64 },
    /// Replace the whole log, then reply.
    Replace { value: u64 },
    /// Return the log.
    Read,
    /// Refuse the first such request, and write the value for every other.
    RefuseOnce { value: u64 },
    /// Answer the first such request with an indeterminate error, and refuse all later ones.
    DoubtOnce,
    /// Never reply.
    Ignore,
    /// Send a text to another node.
    Send { to: u16, text: String },
    /// Report after this many milliseconds.
    SetTimer { number: u64, after: u64 },
    /// Send the last value to the other nodes at random intervals.
    Gossip,
    /// Break a rule.
    Misbehave { how: String },
}

struct TestNode {
    me: NodeId,
    nodes: Vec<NodeId>,
    log: Vec<u64>,
    /// The interval of an endless loop.
    every: Duration,
    has_refused: bool,
}

type Cx<'a> = Context<'a, TestSystem>;

fn gossip(cx: &mut Cx<'_>) {
    let wait = Duration::from_micros(cx.rng().random_range(500..=20_000));
    cx.set_timer(Timer::Gossip, wait);
}

impl Node<TestSystem> for TestNode {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        cx.probe(Probe::Started { records: self.log.len() as u64 });
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        if let Ok(value) = message.text.parse() {
            cx.persist(value);
            self.log.push(value);
        }
        cx.probe(Probe::Received { from: from.0.into(), text: message.text });
    }

    fn on_reconnect(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        cx.probe(Probe::Reconnected { peer });
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Numbered(number) => {
                tracing::info_span!("timer", number)
                    .in_scope(|| tracing::debug!(target: "test", late = false, "fires"));
                log::warn!(target: "test", "has fired");
                cx.probe(Probe::Timer { number, wall: cx.now().0 });
            }
            Timer::Gossip => {
                let text = self.log.last().map_or_else(|| "nothing".to_owned(), u64::to_string);
                cx.broadcast(&self.nodes, &Message { text, fraction: 0.5 });
                gossip(cx);
            }
            Timer::Loop => cx.set_timer(Timer::Loop, self.every),
        }
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        match request {
            Request::Write { value } => {
                cx.persist(value);
                self.log.push(value);
                cx.probe(Probe::Written { value });
                cx.reply(ticket, json!({"type": "ok"}));
            }
            Request::ReplyThenWrite { value } => {
                cx.reply(ticket, json!({"type": "ok"}));
                cx.persist(value);
                self.log.push(value);
            }
            Request::Replace { value } => {
                self.log = vec![value];
                cx.checkpoint(self.log.clone());
                cx.reply(ticket, json!({"type": "ok"}));
            }
            Request::Read => cx.reply(ticket, json!({"type": "ok", "values": self.log})),
            Request::RefuseOnce { .. } if !self.has_refused => {
                self.has_refused = true;
                cx.refuse(ticket, RpcError::unavailable("not now", None));
            }
            Request::RefuseOnce { value } => self.on_request(ticket, Request::Write { value }, cx),
            Request::DoubtOnce if !self.has_refused => {
                self.has_refused = true;
                cx.refuse(ticket, RpcError::new(ErrorCode::Crash, "it may yet happen"));
            }
            Request::DoubtOnce => cx.refuse(ticket, RpcError::unavailable("not now", None)),
            Request::Ignore => {}
            Request::Send { to, text } => {
                cx.send(NodeId(to), Message { text, fraction: 0.5 });
                cx.reply(ticket, json!({"type": "ok"}));
            }
            Request::SetTimer { number, after } => {
                cx.work(Timer::Numbered(number), Duration::from_millis(after));
                cx.reply(ticket, json!({"type": "ok"}));
            }
            Request::Gossip => {
                gossip(cx);
                cx.reply(ticket, json!({"type": "ok"}));
            }
            Request::Misbehave { how } => self.misbehave(ticket, &how, cx),
        }
    }
}

impl TestNode {
    fn misbehave(&mut self, ticket: Ticket, how: &str, cx: &mut Cx<'_>) {
        let empty = Message { text: String::new(), fraction: 0.0 };
        match how {
            "panic" => {
                tracing::error!(target: "test", "last words");
                panic!("a client asked for this")
            }
            "send to itself" => cx.send(self.me, empty),
            "send to an unknown node" => cx.send(NodeId(99), empty),
            "reply with a list" => cx.reply(ticket, json!([1, 2])),
            "reply without a type" => cx.reply(ticket, json!({"value": 1})),
            "storm" => (0..200_000).for_each(|_| cx.send(NodeId(2), empty.clone())),
            "loop" => cx.set_timer(Timer::Loop, self.every),
            "never return" => loop {
                cx.cancel_timer(Timer::Loop);
            },
            "send a large message" => {
                cx.broadcast(&self.nodes, &Message { text: "x".repeat(9000), fraction: 0.0 });
            }
            "send NaN" => cx.broadcast(&self.nodes, &Message { fraction: f64::NAN, ..empty }),
            "reply twice" => {
                cx.reply(ticket, json!({"type": "first"}));
                cx.reply(ticket, json!({"type": "second"}));
            }
            other => panic!("a test asks for `{other}`, which does not exist"),
        }
    }
}

const fn bug(name: &'static str) -> BugInfo {
    BugInfo { name, summary: "", anomaly: "", found_in: FoundIn::Sim, plan: None }
}

/// n2 does not start.
const NO_START: BugInfo = bug("no-start");
/// No node starts a second time.
const NO_RESTART: BugInfo = bug("no-restart");
const BOOT_PANICS: BugInfo = bug("boot-panics");
const EVERY: OptionInfo =
    OptionInfo { name: "every", summary: "", unit: Unit::Count, default: 0, range: (0, 0) };

impl System for TestSystem {
    type Protocol = TestSystem;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "test",
            nodes: 3,
            options: &[EVERY],
            bugs: &[NO_START, NO_RESTART, BOOT_PANICS],
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<u64>) -> Result<Box<dyn Node<TestSystem>>, BootError> {
        assert!(!setup.has(BOOT_PANICS));
        if setup.has(NO_START) && setup.me == NodeId(2) {
            return Err(BootError("n2 never starts".to_owned()));
        }
        if setup.has(NO_RESTART) && !records.is_empty() {
            return Err(BootError("it starts only once".to_owned()));
        }
        let every = setup.option(&EVERY)?;
        Ok(Box::new(TestNode {
            has_refused: false,
            me: setup.me,
            nodes: setup.nodes.clone(),
            log: records,
            every: Duration::from_nanos(every),
        }))
    }
}

/// The same nodes, with connections.
pub(crate) struct TcpSystem;

impl System for TcpSystem {
    type Protocol = TestSystem;

    const LINKS: Links = Links::Tcp;

    fn info() -> SystemInfo {
        TestSystem::info()
    }

    fn boot(setup: &Setup, records: Vec<u64>) -> Result<Box<dyn Node<TestSystem>>, BootError> {
        TestSystem::boot(setup, records)
    }
}

/// A simulated cluster of the test system.
pub(crate) struct TestCluster {
    pub(crate) world: SimWorld,
    /// The events that no test has waited for.
    pub(crate) events: Vec<Event>,
    /// The number of client processes so far.
    pub(crate) processes: u64,
}

pub(crate) const MILLISECOND: Duration = Duration::from_millis(1);

/// Three nodes that remember no sessions.
pub(crate) fn config(seed: u64) -> Config {
    let config = Config::new(3, Seed(seed));
    Config { policy: Policy { sessions: false, ..config.policy }, ..config }
}

impl TestCluster {
    pub(crate) fn new(config: Config) -> TestCluster {
        TestCluster::of::<TestSystem>(config)
    }

    pub(crate) fn of<S: System>(config: Config) -> TestCluster {
        TestCluster {
            world: SimWorld::start(&AnySystem::of::<S>(), config).unwrap(),
            events: Vec::new(),
            processes: 0,
        }
    }

    /// Begins a call of a new process.
    pub(crate) fn begin(&mut self, home: u16, body: Value) -> u64 {
        let Value::Object(body) = body else { panic!("not an object: {body}") };
        self.processes += 1;
        let read_only = body.get("type") == Some(&"read".into());
        let nodes = NodeId::starting_at(NodeId(home), self.world.nodes());
        let call = Call { read_only, ..Call::new(self.processes, nodes, body) };
        self.world.call(call);
        self.processes
    }

    /// Makes a call and waits for its end.
    pub(crate) fn call(&mut self, home: u16, body: Value) -> Outcome {
        let process = self.begin(home, body);
        loop {
            match self.world.poll(Time(u64::MAX - 1)).expect("every call ends") {
                Event::Completion { process: ended, outcome } if ended == process => return outcome,
                event => self.events.push(event),
            }
        }
    }

    pub(crate) fn ok(&mut self, home: u16, body: Value) -> Body {
        match self.call(home, body) {
            Outcome::Ok(node, body) => {
                assert_eq!(node, NodeId(home));
                body
            }
            other => panic!("{other:?}"),
        }
    }

    /// The log of a node.
    pub(crate) fn values(&mut self, node: u16) -> Vec<u64> {
        serde_json::from_value(self.ok(node, json!({"type": "read"}))["values"].clone()).unwrap()
    }

    /// Lets this much time pass.
    pub(crate) fn pass(&mut self, duration: Duration) {
        let until = self.world.now() + duration;
        while let Some(event) = self.world.poll(until) {
            self.events.push(event);
        }
        assert_eq!(self.world.now(), until);
    }

    /// The probes with this name so far, each with its time and node.
    pub(crate) fn probes(&self, name: &str) -> Vec<(Time, NodeId, ProbeRecord)> {
        let probes = self.events.iter().filter_map(|event| match event {
            Event::Probe { at, node, probe } => {
                let record = probe.record();
                (record.probe == name).then_some((*at, *node, record))
            }
            _ => None,
        });
        probes.collect()
    }

    /// The nodes that have crashed, with their reports.
    pub(crate) fn crashes(&self) -> Vec<(NodeId, String)> {
        let crashes = self.events.iter().filter_map(|event| match event {
            Event::Crash { node, report } => Some((*node, report.clone())),
            _ => None,
        });
        crashes.collect()
    }
}

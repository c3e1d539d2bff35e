//! A cluster whose every message is delivered and whose every timer is fired by hand, with a transcript.
//!
//! The transcript names messages, timers and probes as the code does. A golden test compares it with the
//! approved one. After each step, the node must describe its state in a small JSON object.

use std::fmt::Write;

use rashomon_core::{
    Context, Effect, Invariant, Node, NodeId, Protocol, Rng, Seed, Setup, SmallMap, System, Ticket, Time,
    Value,
};

/// The size of the largest message that fits through every socket.
const LARGEST_MESSAGE: usize = 8 << 10;
/// Maximum number of fields in the description of a node.
const MAX_STATE_FIELDS: usize = 12;
/// Maximum length of the description of a node, in bytes of JSON.
const MAX_STATE_BYTES: usize = 1500;

type Message<S> = <<S as System>::Protocol as Protocol>::Message;
type Record<S> = <<S as System>::Protocol as Protocol>::Record;
type Timer<S> = <<S as System>::Protocol as Protocol>::Timer;
type Probe<S> = <<S as System>::Protocol as Protocol>::Probe;

struct Process<S: System> {
    node: Option<Box<dyn Node<S::Protocol>>>,
    disk: Vec<Record<S>>,
    rng: Rng,
}

/// A message that has not arrived: sender, receiver, content.
type InFlight<S> = (NodeId, NodeId, Message<S>);

/// A cluster that a test drives step by step.
pub struct Scenario<S: System> {
    setup: Setup,
    processes: SmallMap<NodeId, Process<S>>,
    /// Messages that have not arrived, oldest first.
    network: Vec<InFlight<S>>,
    /// Messages that will arrive late.
    delayed: Vec<InFlight<S>>,
    /// Every timer that a node has set.
    timers: Vec<(NodeId, Timer<S>)>,
    invariants: Vec<Invariant<Probe<S>>>,
    /// The number of steps, which also serves as the time.
    steps: u64,
    /// Whether the transcript contains this message.
    shows_message: fn(&Message<S>) -> bool,
    /// Whether the transcript contains this probe.
    shows_probe: fn(&Probe<S>) -> bool,
    transcript: String,
}

impl<S: System> Scenario<S> {
    /// Nodes with empty disks. The transcript starts after they have started.
    pub fn new(nodes: u16, bugs: &[&str], options: &[(&str, u64)]) -> Scenario<S> {
        Scenario::from_disks((0..nodes).map(|_| Vec::new()).collect(), bugs, options)
    }

    /// Nodes that start from these records.
    pub fn from_disks(disks: Vec<Vec<Record<S>>>, bugs: &[&str], options: &[(&str, u64)]) -> Scenario<S> {
        let nodes = NodeId::first(disks.len() as u16);
        let options = options.iter().map(|(name, value)| ((*name).to_owned(), (*value).into())).collect();
        let bugs = bugs.iter().map(|bug| (*bug).to_owned()).collect();
        let process = |(node, disk): (&NodeId, _)| {
            (*node, Process { node: None, disk, rng: Seed(u64::from(node.0)).rng() })
        };
        let mut scenario = Scenario {
            processes: nodes.iter().zip(disks).map(process).collect(),
            setup: Setup::new(&S::info(), nodes.clone(), bugs, options).unwrap(),
            network: Vec::new(),
            delayed: Vec::new(),
            timers: Vec::new(),
            // A test fires timers by hand at any time, so skip the invariants that assume punctual timers.
            invariants: S::invariants()
                .into_iter()
                .filter(|invariant| !invariant.needs_timely_nodes)
                .collect(),
            steps: 0,
            shows_message: |_| true,
            shows_probe: |_| true,
            transcript: String::new(),
        };
        for node in nodes {
            scenario.boot(node);
        }
        scenario.transcript.clear();
        scenario
    }

    /// Leaves messages out of the transcript for which `shows_message` is false.
    pub fn with_messages(self, shows_message: fn(&Message<S>) -> bool) -> Scenario<S> {
        Scenario { shows_message, ..self }
    }

    /// Leaves probes out of the transcript for which `shows_probe` is false.
    pub fn with_probes(self, shows_probe: fn(&Probe<S>) -> bool) -> Scenario<S> {
        Scenario { shows_probe, ..self }
    }

    /// The transcript. It must violate exactly these invariants, given in alphabetical order.
    #[track_caller]
    pub fn transcript(self, violated: &[&str]) -> String {
        let lines = self.transcript.lines();
        let mut names: Vec<&str> =
            lines.filter_map(|line| line.strip_prefix("VIOLATION ")?.split(':').next()).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names, violated, "{}", self.transcript);
        self.transcript
    }

    /// Starts a new section of the transcript.
    pub fn comment(&mut self, text: &str) {
        if !self.transcript.is_empty() {
            self.transcript.push('\n');
        }
        self.log(format_args!("# {text}"));
    }

    /// Adds a line to the transcript.
    pub fn log(&mut self, line: impl std::fmt::Display) {
        writeln!(self.transcript, "{line}").unwrap();
    }

    /// The records of each node.
    pub fn disks(&self) -> impl Iterator<Item = (NodeId, &[Record<S>])> {
        self.processes.iter().map(|(node, process)| (*node, process.disk.as_slice()))
    }

    /// The state of a running node, as [`Node::describe`] gives it.
    pub fn state(&self, node: u16) -> Value {
        let running = self.processes[&NodeId(node)].node.as_ref().expect("the node runs");
        running.describe().unwrap_or_else(|| panic!("n{node} does not describe its state"))
    }

    fn check_state(&self, node: NodeId) {
        let state = self.state(node.0);
        let fields = state.as_object().map_or(0, serde_json::Map::len);
        assert!((1..=MAX_STATE_FIELDS).contains(&fields), "{node} has {fields} fields: {state}");
        assert!(state.to_string().len() <= MAX_STATE_BYTES, "the state of {node} is too long: {state}");
    }

    fn step(
        &mut self,
        me: NodeId,
        input: impl FnOnce(&mut dyn Node<S::Protocol>, &mut Context<'_, S::Protocol>),
    ) {
        self.steps += 1;
        let process = self.processes.get_mut(&me).unwrap();
        let Some(node) = &mut process.node else { return };
        let mut effects = Vec::new();
        let now = Time(self.steps);
        input(&mut **node, &mut Context::new(me, now, &self.setup.bugs, &mut process.rng, &mut effects));
        self.check_state(me);
        for effect in effects {
            match effect {
                // This disk is instant, so no effect waits for it.
                Effect::Persist(record) => self.processes.get_mut(&me).unwrap().disk.push(record),
                Effect::Checkpoint(records) => self.processes.get_mut(&me).unwrap().disk = records,
                Effect::Send(to, message) => {
                    let bytes = serde_json::to_string(&message).unwrap().len();
                    assert!(bytes < LARGEST_MESSAGE, "{bytes} bytes: {message:?}");
                    self.network.push((me, to, message));
                }
                Effect::Reply(_, Ok(reply)) => {
                    self.log(format_args!("{me} replies {}", serde_json::to_string(&reply).unwrap()));
                }
                Effect::Reply(_, Err(error)) => {
                    let hint = error.hint.map_or_else(String::new, |hint| format!(", try {hint}"));
                    self.log(format_args!("{me} replies with error: {error}{hint}"));
                }
                Effect::Probe(probe) => self.observe(me, &probe),
                Effect::SetTimer(timer, _) => self.timers.push((me, timer)),
                Effect::CancelTimer(_) => {}
            }
        }
    }

    fn observe(&mut self, node: NodeId, probe: &Probe<S>) {
        if (self.shows_probe)(probe) {
            self.log(format_args!("{node} reports {probe:?}"));
        }
        for invariant in &mut self.invariants {
            if let Err(violation) = invariant.observe(Time(self.steps), node, probe) {
                writeln!(self.transcript, "VIOLATION {}: {}", violation.invariant, violation.because)
                    .unwrap();
            }
        }
    }

    fn boot(&mut self, me: NodeId) {
        let process = self.processes.get_mut(&me).unwrap();
        process.node = Some(S::boot(&self.setup.of(me), process.disk.clone()).unwrap());
        self.step(me, |node, cx| node.on_start(cx));
    }

    /// Starts a node from the records on its disk.
    pub fn start(&mut self, node: u16) {
        self.log(format_args!("n{node} starts"));
        self.boot(NodeId(node));
    }

    /// Kills a node. Messages from and to it are lost.
    pub fn crash(&mut self, node: u16) {
        self.processes.get_mut(&NodeId(node)).unwrap().node = None;
        self.network.retain(|(from, to, _)| from.0 != node && to.0 != node);
        self.log(format_args!("n{node} crashes"));
    }

    /// Kills a node and starts it again.
    pub fn restart(&mut self, node: u16) {
        self.crash(node);
        self.start(node);
    }

    /// How often a node has set this timer.
    pub fn times_set(&self, node: u16, timer: &Timer<S>) -> usize {
        self.timers.iter().filter(|(other, set)| other.0 == node && set == timer).count()
    }

    /// Fires a timer.
    pub fn fire(&mut self, node: u16, timer: Timer<S>) {
        self.log(format_args!("n{node} timer {timer:?}"));
        self.quietly_fire(node, timer);
    }

    /// Fires a timer that the transcript does not show, because it fires again and again.
    pub fn quietly_fire(&mut self, node: u16, timer: Timer<S>) {
        self.step(NodeId(node), |node, cx| node.on_timer(timer, cx));
    }

    /// Sends a client's request.
    pub fn request(&mut self, node: u16, body: &str) {
        self.log(format_args!("client -> n{node}: {body}"));
        let (ticket, request) = (Ticket(self.steps), serde_json::from_str(body).unwrap());
        self.step(NodeId(node), |node, cx| node.on_request(ticket, request, cx));
    }

    /// Delivers the oldest message for which `passes` is true: sender, receiver, content.
    pub fn deliver_one(&mut self, passes: impl Fn(u16, u16, &Message<S>) -> bool) -> bool {
        let next = self.network.iter().position(|(from, to, message)| passes(from.0, to.0, message));
        let Some(position) = next else { return false };
        let (from, to, message) = self.network.remove(position);
        if (self.shows_message)(&message) {
            let lost = if self.processes[&to].node.is_none() { " (lost)" } else { "" };
            self.log(format_args!("{from} -> {to}: {message:?}{lost}"));
        }
        self.step(to, |node, cx| node.on_message(from, message, cx));
        true
    }

    /// Delivers messages for which `passes` is true, and those that they cause, until none is left.
    pub fn deliver(&mut self, passes: impl Fn(u16, u16, &Message<S>) -> bool) {
        while self.deliver_one(&passes) {}
    }

    /// Delivers every message, and those that they cause.
    pub fn deliver_all(&mut self) {
        self.deliver(|_, _, _| true);
    }

    /// Delivers messages between these nodes, and drops all others.
    pub fn deliver_among(&mut self, nodes: &[u16]) {
        self.deliver(|from, to, _| nodes.contains(&from) && nodes.contains(&to));
        self.network.clear();
    }

    /// Delays messages until [`release`](Scenario::release).
    pub fn delay(&mut self, which: impl Fn(u16, u16, &Message<S>) -> bool) {
        let delayed = self.network.extract_if(.., |(from, to, message)| which(from.0, to.0, message));
        self.delayed.extend(delayed);
    }

    /// Duplicates messages: the copies are delayed.
    pub fn duplicate(&mut self, which: impl Fn(u16, u16, &Message<S>) -> bool) {
        let copied = self.network.iter().filter(|(from, to, message)| which(from.0, to.0, message));
        self.delayed.extend(copied.cloned());
    }

    /// Puts delayed messages back, ahead of all others.
    pub fn release(&mut self) {
        let delayed = std::mem::take(&mut self.delayed);
        self.network.splice(0..0, delayed);
    }

    /// Drops messages for which `which` is true.
    pub fn drop_messages(&mut self, which: impl Fn(u16, u16, &Message<S>) -> bool) {
        self.network.retain(|(from, to, message)| !which(from.0, to.0, message));
    }
}

//! A cluster of programs that speak Maelstrom's protocol.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::time::Duration;

use mio::Interest;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::Body;
use rashomon_core::{
    ActiveClock, Call, Deadline, Diagnostics, Disruption, EndCause, Event, FaultId, FaultRecord, Impact,
    Link, NodeId, Time, TraceEvent, Value, World, WorldError,
};
use rashomon_net::presence::Presence;
use rashomon_process::clock::Clock;
use rashomon_process::control::NodeCounters;
use rashomon_process::doing;
use rashomon_process::lifecycle::{Lifecycle, ProcessState};
use rashomon_process::logging::OrLog;
use rashomon_process::notice::beginning;
use rashomon_process::poller::Poller;
use rashomon_process::stalls::StallMonitor;
use rashomon_sandbox::log_watch::LogWatch;
use rashomon_system_file::describe;
use serde_json::json;

use super::MaelstromConfig;
use super::clients::{HARNESS, OpenCalls};
use super::message::{self, Message};
use super::network::{Delivery, Messages};
use super::process::Process;
use super::services::Services;
use crate::statistics::Statistics;

/// How many invalid lines of one node are reported.
const MAX_INVALID: u32 = 5;
/// How long the last lines of a program may take to arrive after its end.
const LAST_LINES: Duration = Duration::from_secs(1);
/// Maximum number of chunks read from one program before serving other programs.
const CHUNKS: u32 = 16;

/// Programs on this machine, and the network between them.
#[derive(Debug)]
pub struct MaelstromWorld {
    pub(super) config: MaelstromConfig,
    pub(super) clock: Clock,
    stalls: StallMonitor,
    poller: Poller,
    pub(super) members: BTreeMap<NodeId, Member>,
    pub(super) network: Messages,
    services: Services,
    /// How many messages went to the services and back.
    service_messages: u64,
    /// How many messages were written to nodes.
    written: u64,
    clients: OpenCalls,
    events: VecDeque<Event>,
    pub(super) faults: FaultRecord,
}

/// A node, across restarts of its process.
#[derive(Debug)]
pub(super) struct Member {
    /// The node's folder. Files in `data` survive restarts.
    dir: PathBuf,
    pub(super) lifecycle: Lifecycle<Process>,
    /// The `msg_id` of the `init` or `topology` request that a starting node must answer next.
    setup_request: u64,
    pub(super) starts: u64,
    pub(super) presence: Presence,
    /// Whether the pipe to the node's standard input is full.
    blocked: bool,
    /// How many invalid lines the node has written.
    invalid: u32,
    /// Whether the node's input queue has overflowed.
    overflowed: bool,
    watch: LogWatch,
}

impl Member {
    /// A node without a process, whose files are in this folder.
    fn new(dir: PathBuf) -> Result<Member, WorldError> {
        std::fs::create_dir_all(dir.join("data")).map_err(doing(format!("creating {}", dir.display())))?;
        Ok(Member {
            dir,
            lifecycle: Lifecycle::new(),
            setup_request: 0,
            starts: 0,
            presence: Presence::default(),
            blocked: false,
            invalid: 0,
            overflowed: false,
            watch: LogWatch::default(),
        })
    }

    /// The startup deadline, if the node is starting.
    fn ready_by(&self) -> Option<Time> {
        self.lifecycle.is_starting().then(|| self.lifecycle.deadline().time())
    }

    pub(super) fn process(&mut self) -> Option<&mut Process> {
        self.lifecycle.process_mut()
    }

    /// Whether the node has a process that has not answered all setup requests yet.
    pub(super) fn is_initialising(&self) -> bool {
        self.lifecycle.is_alive() && !self.lifecycle.is_ready()
    }

    /// Why the node is not serving; `None` if it is serving.
    pub(super) fn problem(&self) -> Option<&str> {
        if self.is_initialising() { Some("is not ready") } else { self.lifecycle.problem() }
    }
}

/// What a descriptor in the poller belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Output = 0,
    Input = 1,
    End = 2,
}

fn token(node: NodeId, source: Source) -> u64 {
    u64::from(node.0) << 2 | source as u64
}

impl MaelstromWorld {
    /// Starts every node and waits until all are ready.
    ///
    /// Returns an error with the last lines of its standard error if a node ends, writes an invalid line or
    /// is not ready in time.
    pub fn start(config: MaelstromConfig) -> Result<MaelstromWorld, WorldError> {
        let dir = std::path::absolute(&config.dir).map_err(doing("finding the run's folder"))?;
        let config = MaelstromConfig { dir, ..config };
        let clock = config.tracer.clock();
        let mut members = BTreeMap::new();
        for node in &config.nodes {
            members.insert(*node, Member::new(config.dir.join("nodes").join(node.to_string()))?);
        }
        let stalls = StallMonitor::start(clock).map_err(doing("measuring stalls"))?;
        let mut world = MaelstromWorld {
            clock,
            poller: Poller::new().map_err(doing("preparing to wait for programs"))?,
            members,
            network: Messages::new(config.seed, config.latency, config.tracer.clone()),
            services: Services::new(config.seed.split("services")),
            service_messages: 0,
            written: 0,
            clients: OpenCalls::new(config.timeout, stalls.clock()),
            stalls,
            events: VecDeque::new(),
            faults: FaultRecord::default(),
            config,
        };
        for node in world.config.nodes.clone() {
            world.launch(node)?;
        }
        world.await_ready()?;
        Ok(world)
    }

    /// The deadline of a node that starts or resumes now.
    pub(super) fn ready_deadline(&self) -> Deadline {
        self.active_clock().deadline(self.clock.now(), self.config.ready_timeout)
    }

    /// Starts a node's process and sends it `init`.
    pub(super) fn launch(&mut self, node: NodeId) -> Result<(), WorldError> {
        let ready_by = self.ready_deadline();
        let member = self.members.get_mut(&node).expect("every node has a state");
        let incarnation = member.starts as u32 + 1;
        self.config.tracer.record(TraceEvent::Boot { at: self.clock.now(), node, incarnation });
        let process = Process::start(&self.config, node, &member.dir, member.watch.clone(), self.clock)
            .map_err(doing(format!("starting {node}")))?;
        self.stalls.add_child(process.supervisor());
        self.watch(node, &process).map_err(doing(format!("watching {node}")))?;
        let msg_id = self.clients.next_msg_id();
        let member = self.member(node);
        member.starts += 1;
        member.overflowed = false;
        member.setup_request = msg_id;
        member.lifecycle.start(process, ready_by);
        let nodes = json!(self.config.nodes);
        self.send_setup(node, json!({"type": "init", "msg_id": msg_id, "node_id": node, "node_ids": nodes}));
        Ok(())
    }

    fn watch(&self, node: NodeId, process: &Process) -> io::Result<()> {
        if let (Some(stdin), Some(stdout)) = (process.stdin(), process.stdout()) {
            self.poller.add(stdout, token(node, Source::Output), Interest::READABLE)?;
            self.poller.add(stdin, token(node, Source::Input), Interest::WRITABLE)?;
        }
        self.poller.add(process.end(), token(node, Source::End), Interest::READABLE)
    }

    /// Sends `init` or `topology` to a node. These messages bypass the switch, so no fault affects them.
    fn send_setup(&mut self, node: NodeId, body: Value) {
        let Value::Object(body) = body else { unreachable!("a body is an object") };
        let line = message::line(HARNESS, &node.to_string(), &body);
        self.write(node, &line, false);
    }

    /// Waits until every node is ready, at the start of a run.
    fn await_ready(&mut self) -> Result<(), WorldError> {
        while self.members.values().any(|member| !member.lifecycle.is_ready()) {
            for event in &self.events {
                if let Event::Crash { node, report }
                | Event::NotReady { node, report }
                | Event::InvalidOutput { node, line: report } = event
                {
                    return Err(WorldError::Node { node: *node, reason: report.clone() });
                }
            }
            self.pump(Time::MAX);
        }
        Ok(())
    }

    pub(super) fn member(&mut self, node: NodeId) -> &mut Member {
        self.members.get_mut(&node).expect("every node has a state")
    }

    /// Handles pending events. If there are none, waits for an event, at most until `until`.
    pub(super) fn pump(&mut self, until: Time) {
        self.flush_all();
        let due = [self.network.next_due(), self.clients.next_due(), self.next_ready_by()];
        let next = due.into_iter().flatten().fold(until, Time::min);
        let mut ready: Vec<u64> = Vec::new();
        // Polling only fails for lack of memory, and then there is nothing to handle.
        self.poller.wait(Some(next.since(self.clock.now())), &mut ready).or_log("polling the nodes");
        for token in ready {
            let node = NodeId((token >> 2) as u16);
            match token & 3 {
                source if source == Source::Output as u64 => self.read(node),
                source if source == Source::Input as u64 => self.flush(node),
                _ => self.process_ended(node),
            }
        }
        let now = self.clock.now();
        while let Some(delivery) = self.network.arrived(now) {
            self.arrives(delivery, now);
        }
        for (process, attempt) in self.clients.late(now) {
            self.end_call(process, attempt);
        }
        self.end_late_starters(now);
        self.flush_all();
    }

    /// A message arrives at a node or at a client.
    fn arrives(&mut self, delivery: Delivery, now: Time) {
        let Delivery { to, origin, line } = delivery;
        if to == NodeId::CLIENTS {
            let reply = Message::parse(&line).and_then(|message| self.clients.reply(&message));
            match (reply, origin) {
                (Ok(Some((process, attempt))), _) => self.end_call(process, attempt),
                (Err(reason), Some((link, _))) => self.invalid(link.from, &reason, &line),
                (Ok(None) | Err(_), _) => {}
            }
            return;
        }
        // Missed client requests are counted separately, while the client waits.
        if let Some((link, sequence)) = origin.filter(|(link, _)| !link.is_of_clients())
            && !self.members[&to].presence.message_arrives()
        {
            self.config.tracer.missed(now, link, sequence);
        }
        // A node must handle `init` before messages from other nodes and clients, so these are held until it
        // is ready. Replies of services are not held.
        let later = origin.is_some() && !self.members[&to].lifecycle.is_ready();
        self.write(to, &line, later);
    }

    /// Adds a message to the input of a node, if the node has a process. If `later` is true, the message is
    /// held until the node is ready.
    fn write(&mut self, node: NodeId, line: &[u8], later: bool) {
        let shows = self.config.shows.received;
        let line = &message::with_id(line, self.written);
        self.written += 1;
        let member = self.member(node);
        let Some(process) = member.process() else { return };
        if shows {
            eprint!("{node} received {}", rashomon_core::inert(&String::from_utf8_lossy(line), false));
        }
        let fits = if later { process.hold(line) } else { process.send(line) };
        if !fits && !member.overflowed {
            member.overflowed = true;
            self.events.push_back(Event::Overload { node });
        }
    }

    fn flush_all(&mut self) {
        for node in self.config.nodes.clone() {
            if !self.member(node).blocked {
                self.flush(node);
            }
        }
    }

    /// Writes a node's queued input. Input that does not fit into the pipe is written later.
    fn flush(&mut self, node: NodeId) {
        let member = self.member(node);
        member.blocked = member.process().is_some_and(Process::flush);
    }

    /// Reads what a node has written.
    fn read(&mut self, node: NodeId) {
        for _ in 0..CHUNKS {
            if !self.read_chunk(node) {
                return;
            }
        }
        self.poller.again(token(node, Source::Output));
    }

    /// Reads a part of what a node has written, and handles it. Returns false if there is no more now.
    fn read_chunk(&mut self, node: NodeId) -> bool {
        let mut received: Vec<Vec<u8>> = Vec::new();
        let Some(process) = self.member(node).process() else { return false };
        let more = process.read(|lines| received.extend(lines.iter().map(|line| line.to_vec())));
        for line in received {
            if let Err((reason, line)) = self.receive(node, line) {
                self.invalid(node, &reason, &line);
            }
        }
        more
    }

    /// Handles a line that a node has written. An error says why the line is not a message to an existing
    /// receiver.
    fn receive(&mut self, node: NodeId, text: Vec<u8>) -> Result<(), (String, Vec<u8>)> {
        if self.config.shows.sent {
            let shown = rashomon_user_text::secrets::redact(&String::from_utf8_lossy(&text));
            eprintln!("{node} sent {}", rashomon_core::inert(&shown, false));
        }
        let message = match Message::parse(&text) {
            Ok(message) => message,
            Err(reason) => return Err((reason, text)),
        };
        let now = self.clock.now();
        let dest = &*message.dest;
        let to = if dest == HARNESS {
            let result = message.body().and_then(|reply| self.handle_start(node, &reply));
            return result.map_err(|reason| (reason, text));
        } else if let Some(service) = Services::NAMES.iter().find(|name| **name == dest) {
            self.service_messages += 1;
            let request = match message.body() {
                Ok(request) => request,
                Err(reason) => return Err((reason, text)),
            };
            let msg_id = request.get("msg_id").cloned().unwrap_or_default();
            let Some(mut reply) = self.services.answer(service, &message.src, request) else { return Ok(()) };
            self.service_messages += 1;
            reply.insert("in_reply_to".to_owned(), msg_id);
            self.network.deliver(now, node, message::line(service, &message.src, &reply));
            return Ok(());
        } else if self.clients.process(dest).is_some() {
            NodeId::CLIENTS
        } else if let Some(to) = self.config.nodes.iter().copied().find(|to| to.to_string() == dest) {
            to
        } else {
            return Err((format!("it sent a message to `{dest}`, which does not exist"), text));
        };
        let link = Link { from: node, to };
        let fate = self.network.route(now, link, text.len(), || message.kind());
        self.network.forward(link, &fate, &message::line(&message.src, dest, &message.body));
        Ok(())
    }

    /// Handles the reply of a starting node to `init` or `topology`.
    fn handle_start(&mut self, node: NodeId, reply: &Body) -> Result<(), String> {
        let member = self.members.get_mut(&node).expect("every node has a state");
        let in_reply_to = reply.get("in_reply_to").and_then(Value::as_u64);
        if !member.is_initialising() || in_reply_to != Some(member.setup_request) {
            return Ok(());
        }
        let kind = reply.get("type").and_then(Value::as_str);
        match (kind, &self.config.topology) {
            (Some("init_ok"), Some(topology)) => {
                let msg_id = self.clients.next_msg_id();
                member.setup_request = msg_id;
                let topology = json!({"type": "topology", "msg_id": msg_id, "topology": topology});
                self.send_setup(node, topology);
            }
            (Some("init_ok" | "topology_ok"), _) => {
                member.process().expect("an initialising node has a process").release();
                member.lifecycle.mark_ready();
                if !member.lifecycle.is_paused() {
                    self.returned(node);
                }
            }
            (..) => return Err("it did not accept a message that every node must understand".to_owned()),
        }
        Ok(())
    }

    /// Reports that a node wrote something invalid. The first report of a node has the last lines of its
    /// standard error.
    fn invalid(&mut self, node: NodeId, reason: &str, line: &[u8]) {
        let reason = format!("{reason}: `{}`", beginning(line).trim_end());
        let member = self.member(node);
        member.invalid += 1;
        let line = match member.invalid {
            1 => {
                let last_lines = member.process().map(|process| process.last_lines(Duration::ZERO));
                reason + &last_lines.unwrap_or_default()
            }
            ..MAX_INVALID => reason,
            MAX_INVALID => format!("{reason}; further invalid lines are not reported"),
            _ => return,
        };
        self.events.push_back(Event::InvalidOutput { node, line });
    }

    /// Ends the call of a client process.
    fn end_call(&mut self, process: u64, attempt: Attempt) {
        if let Some((node, outcome)) = self.clients.end(process, attempt) {
            self.members[&node].presence.request_ends();
            self.events.push_back(Event::Completion { process, outcome });
        }
    }

    /// The earliest startup deadline.
    fn next_ready_by(&self) -> Option<Time> {
        self.members.values().filter_map(Member::ready_by).min()
    }

    /// Ends the nodes that were not ready in time.
    fn end_late_starters(&mut self, now: Time) {
        for node in self.config.nodes.clone() {
            if self.members[&node].ready_by().is_some_and(|ready_by| ready_by <= now) {
                if let Some(process) = self.member(node).process() {
                    // The node counts as crashed either way.
                    process.kill().or_log("killing a node");
                }
                let end = format!("did not answer `init` within {:?}", self.config.ready_timeout);
                self.stays_down(node, &end, |report| Event::NotReady { node, report });
            }
        }
    }

    /// Handles the exit of a process. The node has crashed if that was its current process, and not an
    /// earlier process that a fault killed.
    fn process_ended(&mut self, node: NodeId) {
        let status = self.member(node).process().map(Process::exit_status);
        if let Some(Ok(Some(status))) = status {
            self.stays_down(node, &describe(status), |report| Event::Crash { node, report });
        }
    }

    /// Reports with an event that a node stays down. Its process must have ended.
    fn stays_down(&mut self, node: NodeId, end: &str, event: impl FnOnce(String) -> Event) {
        // Handle the node's last messages first.
        while self.read_chunk(node) {}
        let Some(process) = self.member(node).process() else { return };
        let report = end.to_owned() + &process.last_lines(LAST_LINES);
        self.remove_process(node, ProcessState::Crashed(report.clone()), EndCause::Crashed(end.to_owned()));
        self.events.push_back(event(report));
    }

    fn remove_process(&mut self, node: NodeId, next: ProcessState<Process>, cause: EndCause) {
        self.config.tracer.record(TraceEvent::End { at: self.clock.now(), node, cause });
        let member = self.member(node);
        member.lifecycle.end(next);
        member.blocked = false;
        for process in self.clients.waiting_for(node) {
            self.end_call(process, Attempt::Indeterminate("the process ended".to_owned()));
        }
    }

    /// Kills a node's process. Returns false if there was none, or if it had already ended by itself.
    pub(super) fn kill(&mut self, node: NodeId) -> Result<bool, WorldError> {
        let Some(process) = self.member(node).process() else { return Ok(false) };
        let status = process.kill().map_err(doing(format!("killing {node}")))?;
        if status.signal() == Some(rustix::process::Signal::KILL.as_raw()) {
            while self.read_chunk(node) {}
            self.remove_process(node, ProcessState::Killed, EndCause::Killed);
            return Ok(true);
        }
        // The process had ended by itself before the kill, so report a crash.
        self.stays_down(node, &describe(status), |report| Event::Crash { node, report });
        Ok(false)
    }

    fn end_processes(&mut self) {
        for member in self.members.values_mut() {
            if let Some(mut process) = member.lifecycle.shut_down() {
                // A process that cannot be killed ends with the harness.
                process.kill().or_log("killing a node");
            }
        }
    }

    /// Ends every process, and returns the statistics of the whole run.
    pub fn shutdown(&mut self) -> Statistics {
        self.end_processes();
        let counters = |node: &NodeId| (*node, NodeCounters::default());
        Statistics {
            links: self.network.switch.counts(),
            nodes: self.config.nodes.iter().map(counters).collect(),
            starts: self.members.iter().map(|(node, member)| (*node, member.starts)).collect(),
            machines: BTreeMap::new(),
            strays: 0,
            service_messages: Some(self.service_messages),
        }
    }

    /// The findings in the log of each node.
    pub fn logs(&self) -> BTreeMap<NodeId, rashomon_sandbox::log_watch::LogFindings> {
        self.members.iter().map(|(node, member)| (*node, member.watch.findings())).collect()
    }
}

impl World for MaelstromWorld {
    fn nodes(&self) -> &[NodeId] {
        &self.config.nodes
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    fn active_clock(&self) -> ActiveClock {
        self.stalls.clock()
    }

    fn call(&mut self, call: Call) {
        let process = call.process;
        let now = self.clock.now();
        let kind = call.body.get("type").and_then(Value::as_str).unwrap_or_default().to_owned();
        let (node, request) = self.clients.begin(call, now);
        let link = Link { from: NodeId::CLIENTS, to: node };
        let fate = self.network.route(now, link, request.len(), || kind);
        self.members[&node].presence.request_begins();
        if self.members[&node].lifecycle.is_ready() || fate.deliveries.is_empty() {
            self.network.forward(link, &fate, &request);
        } else {
            let because = "the node was not ready".to_owned();
            self.config.tracer.record(TraceEvent::Undelivered {
                at: now,
                link,
                sequence: fate.sequence,
                because,
            });
            self.end_call(process, Attempt::Refused);
        }
    }

    fn call_limit(&self) -> Duration {
        self.config.timeout
    }

    fn inject(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError> {
        FaultRecord::inject(self, id, disruption)
    }

    fn heal(&mut self, id: FaultId) -> Result<Impact, WorldError> {
        FaultRecord::heal(self, id)
    }

    fn verify_healed(&mut self) -> Result<(), WorldError> {
        self.verify_recovered()
    }

    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        // This world treats the warm-up like the rest of the run.
        Ok(())
    }

    fn running(&self) -> Vec<NodeId> {
        self.members
            .iter()
            .filter(|(_, member)| member.lifecycle.is_running())
            .map(|(node, _)| *node)
            .collect()
    }

    fn poll(&mut self, until: Time) -> Option<Event> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            self.pump(until);
            if self.events.is_empty() && self.clock.now() >= until {
                return None;
            }
        }
    }

    fn diagnostics(&self) -> Result<&dyn Diagnostics, WorldError> {
        Ok(self)
    }
}

impl Diagnostics for MaelstromWorld {
    fn last_output(&self, node: NodeId) -> String {
        let lifecycle = &self.members[&node].lifecycle;
        match lifecycle.process() {
            Some(process) if lifecycle.is_ready() => {
                format!("\n{node} is running{}", process.last_lines(Duration::ZERO))
            }
            _ => String::new(),
        }
    }

    fn damaged(&self) -> Vec<NodeId> {
        // No fault of this world damages files.
        Vec::new()
    }
}

impl Drop for MaelstromWorld {
    fn drop(&mut self) {
        self.end_processes();
    }
}

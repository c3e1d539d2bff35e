//! Finds the receiver of each line: another node, a client, a service or the harness itself.
//!
//! It never waits and reads no clock, so runs in real time and in virtual time share it.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rand::RngExt;
use rashomon_adapters::ReplyLimit;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::Body;
use rashomon_core::{Link, NodeId, Seed, SmallMap, SmallSet, Value, inert, json::MAX_DEPTH};
use rashomon_process::control::Report;
use rashomon_process::notice::{Notice, OutputLine, beginning};
use rashomon_user_text::secrets;
use serde_json::json;

use super::calls::{Call, Calls, HARNESS};
use super::message::{self, Header, Message};
use super::process::{MAX_MESSAGE, MAX_WAITING, Output, Process, Stage};
use super::services::Services;
use super::{PendingReply, Settings};
use crate::ports::Received;

/// The `msg_id` of each request that a starting node gets.
const INIT: u64 = 1;
const TOPOLOGY: u64 = 2;
/// How many invalid lines of one node are reported.
const MAX_INVALID: u32 = 5;
/// How many bytes are read at a time.
const CHUNK: usize = 64 * 1024;

/// The pipes of all nodes, the open requests of their clients, and Maelstrom's services.
#[derive(Debug)]
pub struct Router {
    settings: Settings,
    nodes: Vec<NodeId>,
    seed: Seed,
    /// What the world has yet to learn: that a node is ready, has written invalid output, or is beyond a
    /// limit.
    notices: Vec<Notice>,
    /// The nodes that have got `init` or `topology` since they were last asked for.
    prompted: SmallSet<NodeId>,
    /// The nodes that have a process.
    processes: SmallMap<NodeId, Box<Process>>,
    /// The nodes that have ever answered `init`.
    initialised: SmallSet<NodeId>,
    calls: Calls,
    services: Services,
    /// How many invalid lines each node has written.
    invalid: SmallMap<NodeId, u32>,
    /// How many messages the nodes have got.
    delivered: u64,
    has_reached_limit: bool,
    chunk: Vec<u8>,
}

impl Router {
    /// A router for these nodes, none of which has a process yet.
    pub fn new(settings: Settings, nodes: &[NodeId], seed: Seed) -> Router {
        Router {
            settings,
            nodes: nodes.to_vec(),
            seed,
            notices: Vec::new(),
            prompted: SmallSet::new(),
            processes: SmallMap::new(),
            initialised: SmallSet::new(),
            calls: Calls::new(settings.schemas),
            services: Services::new(seed.split("services")),
            invalid: SmallMap::new(),
            delivered: 0,
            has_reached_limit: false,
            chunk: vec![0; CHUNK],
        }
    }

    /// Returns the standard input and output for a new process of a node, which gets `init`.
    pub fn connect(&mut self, node: NodeId, incarnation: u32) -> io::Result<[OwnedFd; 2]> {
        let (process, streams) = Process::new(incarnation)?;
        self.attach(node, Box::new(process));
        Ok(streams)
    }

    pub(super) fn attach(&mut self, node: NodeId, process: Box<Process>) {
        self.calls.abandon(node);
        self.processes.insert(node, process);
        let init = json!({"type": "init", "msg_id": INIT, "node_id": node, "node_ids": self.nodes});
        self.set_up(node, Stage::Init, &init);
    }

    /// Closes the pipes of a node whose process has ended.
    pub fn disconnect(&mut self, node: NodeId) {
        self.processes.remove(&node);
        self.calls.abandon(node);
    }

    /// Begins a request of a client process, which has its `msg_id`. Returns the line to
    /// [send](Router::send), unless the node is not ready.
    pub fn call(&mut self, process: u64, node: NodeId, request: Body) -> (Option<Vec<u8>>, PendingReply) {
        let (call, reply) = Call::new(process, node, request);
        (self.begin_call(call), reply)
    }

    pub(super) fn begin_call(&mut self, call: Call) -> Option<Vec<u8>> {
        if self.is_ready(call.node) {
            return Some(self.calls.begin(call));
        }
        call.end(Attempt::Refused);
        None
    }

    /// Takes the next line of a node's output, and puts the message that follows from it into `buffer`.
    pub fn receive(&mut self, node: NodeId, buffer: &mut Vec<u8>) -> Received {
        let line = match self.processes.get_mut(&node).map(|process| process.read(&mut self.chunk)) {
            Some(Output::Line(line)) => line,
            Some(Output::TooLong) => {
                self.report_limit(node, &format!("a message is longer than {} MiB", MAX_MESSAGE >> 20));
                return Received::Handled;
            }
            Some(Output::End) => {
                self.disconnect(node);
                return Received::Nothing;
            }
            Some(Output::Nothing) | None => return Received::Nothing,
        };
        if self.settings.shown.sent {
            show(node, "sent", &line);
        }
        self.address(node, &line, buffer).unwrap_or_else(|reason| {
            self.report_invalid(node, &reason, &line);
            Received::Handled
        })
    }

    /// Queues a message for a node, or ends the request that it answers.
    pub fn send(&mut self, link: Link, message: &[u8]) {
        if link.to != NodeId::CLIENTS {
            // A node must handle `init` before the messages of others. But it may need a service for that.
            self.write(link.to, message, link.from != link.to);
        } else if let Err(reason) = Message::parse(message).and_then(|reply| self.calls.answer(&reply)) {
            self.report_invalid(link.from, &reason, message);
        }
    }

    /// Writes as much of the queued input of a node as its pipe accepts.
    pub fn flush(&mut self, node: NodeId) {
        self.processes.entry(node).and_modify(|process| process.flush());
    }

    pub(super) fn flush_all(&mut self) {
        self.processes.values_mut().for_each(|process| process.flush());
    }

    /// How many bytes have passed through the pipes of the current process of a node.
    pub fn bytes_moved(&self, node: NodeId) -> u64 {
        self.processes.get(&node).map_or(0, |process| process.bytes_moved)
    }

    /// The nth message of a link always takes the same time, whatever happens elsewhere.
    pub fn latency(&self, link: Link, sequence: u64) -> Duration {
        if link.is_of_clients() {
            return Duration::ZERO;
        }
        self.settings.latency.draw(|| {
            let of_link = self.seed.split_number(u64::from(link.from.0) << 16 | u64::from(link.to.0));
            of_link.split_number(sequence).rng().random()
        })
    }

    /// Removes what the world has yet to learn.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    /// Removes the list of the nodes that the router itself has sent a request.
    pub fn take_prompted(&mut self) -> SmallSet<NodeId> {
        std::mem::take(&mut self.prompted)
    }

    /// Which start of a node is connected. Clients, and nodes without a process, have the number 0.
    pub(super) fn incarnation(&self, node: NodeId) -> u32 {
        self.processes.get(&node).map_or(0, |process| process.incarnation)
    }

    fn is_ready(&self, node: NodeId) -> bool {
        self.stage(node) == Some(Stage::Ready)
    }

    fn stage(&self, node: NodeId) -> Option<Stage> {
        self.processes.get(&node).map(|process| process.stage)
    }

    fn set_stage(&mut self, node: NodeId, stage: Stage) {
        self.processes.entry(node).and_modify(|process| process.stage = stage);
        if stage == Stage::Ready {
            self.report(node, OutputLine::Report(Report::Ready));
        }
    }

    /// Sends the request that a starting node must answer in this stage.
    fn set_up(&mut self, node: NodeId, stage: Stage, body: &Value) {
        self.set_stage(node, stage);
        self.prompted.insert(node);
        self.write(node, &message::line(HARNESS, &node.to_string(), body), false);
    }

    /// Handles the reply of a starting node to `init` or `topology`.
    fn continue_start(&mut self, node: NodeId, message: &Message<'_>) -> Result<(), String> {
        let Header { kind, in_reply_to } = message.header();
        match (self.stage(node), in_reply_to.as_u64(), kind.as_str()) {
            (Some(Stage::Init), Some(INIT), Some("init_ok")) => {
                self.initialised.insert(node);
                self.set_stage(
                    node,
                    if self.settings.topology.is_some() { Stage::Waiting } else { Stage::Ready },
                );
                self.send_topologies();
                self.processes.entry(node).and_modify(|process| process.release());
            }
            (Some(Stage::Topology), Some(TOPOLOGY), Some("topology_ok")) => {
                if let Some(schemas) = self.settings.schemas {
                    schemas.check(&message.body()?)?;
                }
                self.set_stage(node, Stage::Ready);
            }
            (Some(Stage::Init), Some(INIT), _) | (Some(Stage::Topology), Some(TOPOLOGY), _) => {
                return Err("it did not accept a message that every node must understand".to_owned());
            }
            _ => {}
        }
        Ok(())
    }

    /// Sends `topology` to the nodes that wait for it, once all have started. A node may then ask its
    /// neighbours before it answers.
    fn send_topologies(&mut self) {
        let have_all_started = self.initialised.len() == self.nodes.len();
        let Some(topology) = self.settings.topology.filter(|_| have_all_started) else { return };
        let body =
            json!({"type": "topology", "msg_id": TOPOLOGY, "topology": topology.neighbours(&self.nodes)});
        for node in self.nodes.clone() {
            if self.stage(node) == Some(Stage::Waiting) {
                self.set_up(node, Stage::Topology, &body);
            }
        }
    }

    /// Puts the message of a line, or the reply of a service, into `buffer`. An error says why the line is
    /// not a message to an existing receiver.
    fn address(&mut self, node: NodeId, line: &[u8], buffer: &mut Vec<u8>) -> Result<Received, String> {
        let message = Message::parse(line)?;
        let dest = &*message.dest;
        if dest == HARNESS {
            return self.continue_start(node, &message).map(|()| Received::Handled);
        }
        if Services::NAMES.contains(&dest) {
            let request = match message.body() {
                Err(_) if ReplyLimit::of_json(message.body.get().as_bytes()).is_some() => {
                    self.report_limit(
                        node,
                        &format!("a request to {dest} has more than {MAX_DEPTH} levels of JSON"),
                    );
                    return Ok(Received::Handled);
                }
                request => request?,
            };
            let msg_id = request.get("msg_id").cloned().unwrap_or_default();
            let Some(mut reply) = self.services.answer(dest, &message.src, request) else {
                return Ok(Received::Handled);
            };
            reply.insert("in_reply_to".to_owned(), msg_id);
            *buffer = message::line(dest, &message.src, &reply);
            return Ok(Received::OfService(node, buffer.len()));
        }
        let other = dest.parse().ok().filter(|to| self.nodes.contains(to) && to.to_string() == dest);
        let to = other.or_else(|| self.calls.process(dest).map(|_| NodeId::CLIENTS));
        let to = to.ok_or_else(|| {
            format!("it sent a message to `{:.60}`, which does not exist", secrets::redact(dest))
        })?;
        *buffer = message::line(&message.src, dest, &message.body);
        Ok(Received::Message(Link { from: node, to }, buffer.len()))
    }

    /// Adds a message to the input of a node, if the node has a process. If it `must_wait`, a node gets the
    /// message only when it has answered `init`.
    fn write(&mut self, node: NodeId, line: &[u8], must_wait: bool) {
        let Some(process) = self.processes.get_mut(&node) else { return };
        let line = message::with_id(line, self.delivered);
        self.delivered += 1;
        if self.settings.shown.received {
            show(node, "received", &line);
        }
        let is_early = must_wait && process.stage == Stage::Init;
        if !process.queue(&line, is_early) {
            self.report_limit(node, &format!("its unread messages have more than {} MiB", MAX_WAITING >> 20));
        }
    }

    /// Ends the run, since a message is lost.
    pub(super) fn report_limit(&mut self, node: NodeId, excess: &str) {
        if !std::mem::replace(&mut self.has_reached_limit, true) {
            self.notices.push(Notice::BeyondLimit(node, format!("{excess}, which is Rashomon's limit")));
        }
    }

    fn report_invalid(&mut self, node: NodeId, reason: &str, line: &[u8]) {
        let count = self.invalid.entry(node).or_default();
        *count = count.saturating_add(1);
        let more = match *count {
            ..MAX_INVALID => "",
            MAX_INVALID => "; further invalid lines are not reported",
            _ => return,
        };
        let text = format!("{reason}: `{}`{more}", beginning(line).trim_end());
        self.report(node, OutputLine::Invalid(secrets::redact(&text)));
    }

    fn report(&mut self, node: NodeId, line: OutputLine) {
        self.notices.push(Notice::Output { node, incarnation: self.incarnation(node), line });
    }
}

fn show(node: NodeId, verb: &str, line: &[u8]) {
    let text = secrets::redact(String::from_utf8_lossy(line).trim_end());
    eprintln!("{node} {verb} {}", inert(&text, false));
}

//! Finds the receiver of each line: another node, a client, a service or the harness itself.

use std::io::{self, Read};
use std::os::unix::net::UnixStream;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use mio::Interest;
use rand::RngExt;
use rashomon_adapters::ReplyLimit;
use rashomon_core::client::Attempt;
use rashomon_core::{Link, NodeId, Seed, SmallMap, SmallSet, Value, inert, json::MAX_DEPTH};
use rashomon_process::control::Report;
use rashomon_process::notice::{Notice, Notices, OutputLine, beginning};
use rashomon_process::poller::Poller;
use rashomon_user_text::secrets;
use serde_json::json;

use super::calls::{Calls, HARNESS};
use super::message::{self, Header, Message};
use super::process::{MAX_MESSAGE, MAX_WAITING, Output, Process, Stage};
use super::services::Services;
use super::{Order, Settings};
use crate::fabric::delays;
use crate::ports::{Ports, Received};

/// The port of the orders. That of a node is its number.
const ORDERS: u16 = NodeId::CLIENTS.0;
/// The `msg_id` of each request that a starting node gets.
const INIT: u64 = 1;
const TOPOLOGY: u64 = 2;
/// How many invalid lines of one node are reported.
const MAX_INVALID: u32 = 5;
/// How many bytes are read at a time.
const CHUNK: usize = 64 * 1024;

/// The pipes of all nodes, as the ports of a fabric.
#[derive(Debug)]
pub(crate) struct Exchange {
    settings: Settings,
    nodes: Vec<NodeId>,
    seed: Seed,
    notices: Notices,
    orders: Receiver<Order>,
    bell: UnixStream,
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

impl Exchange {
    pub(super) fn new(
        settings: Settings,
        nodes: &[NodeId],
        seed: Seed,
        notices: Notices,
        orders: Receiver<Order>,
        bell: UnixStream,
    ) -> Exchange {
        Exchange {
            settings,
            nodes: nodes.to_vec(),
            seed,
            notices,
            orders,
            bell,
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

    fn take_order(&mut self, buffer: &mut Vec<u8>, poller: &Poller) -> io::Result<Received> {
        // An order that comes after this rings the bell again.
        while self.bell.read(&mut self.chunk).is_ok_and(|count| count == CHUNK) {}
        match self.orders.try_recv() {
            Ok(Order::Connect(node, process)) => {
                process.register(poller, node.0.into())?;
                self.calls.abandon(node);
                self.processes.insert(node, process);
                let init = json!({"type": "init", "msg_id": INIT, "node_id": node, "node_ids": self.nodes});
                self.set_up(node, Stage::Init, &init);
            }
            Ok(Order::Call(call)) if self.is_ready(call.node) => {
                let link = Link { from: NodeId::CLIENTS, to: call.node };
                *buffer = self.calls.begin(call);
                return Ok(Received::Message(link, buffer.len()));
            }
            Ok(Order::Call(call)) => call.end(Attempt::Refused),
            Err(_) => return Ok(Received::Nothing),
        }
        Ok(Received::Handled)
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
    fn report_limit(&mut self, node: NodeId, excess: &str) {
        if !std::mem::replace(&mut self.has_reached_limit, true) {
            let notice = Notice::BeyondLimit(node, format!("{excess}, which is Rashomon's limit"));
            // Sending fails only if the run has ended.
            let _ = self.notices.blocking_send(notice);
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

    fn report(&self, node: NodeId, line: OutputLine) {
        let incarnation = self.incarnation(node).unwrap_or_default();
        // Sending fails only if the run has ended.
        let _ = self.notices.blocking_send(Notice::Output { node, incarnation, line });
    }
}

fn show(node: NodeId, verb: &str, line: &[u8]) {
    let text = secrets::redact(String::from_utf8_lossy(line).trim_end());
    eprintln!("{node} {verb} {}", inert(&text, false));
}

impl Ports for Exchange {
    const HAS_LINES: bool = true;

    fn register(&self, poller: &Poller) -> io::Result<()> {
        poller.add(&self.bell, ORDERS.into(), Interest::READABLE)
    }

    fn receive(&mut self, port: usize, buffer: &mut Vec<u8>, poller: &Poller) -> io::Result<Received> {
        if port == usize::from(ORDERS) {
            return self.take_order(buffer, poller);
        }
        let node = NodeId(port as u16);
        let line = match self.processes.get_mut(&node).map(|process| process.read(&mut self.chunk)) {
            Some(Output::Line(line)) => line,
            Some(Output::TooLong) => {
                self.report_limit(node, &format!("a message is longer than {} MiB", MAX_MESSAGE >> 20));
                return Ok(Received::Handled);
            }
            Some(Output::End) => {
                self.processes.remove(&node);
                self.calls.abandon(node);
                return Ok(Received::Nothing);
            }
            Some(Output::Nothing) | None => return Ok(Received::Nothing),
        };
        if self.settings.shown.sent {
            show(node, "sent", &line);
        }
        Ok(self.address(node, &line, buffer).unwrap_or_else(|reason| {
            self.report_invalid(node, &reason, &line);
            Received::Handled
        }))
    }

    fn send(&mut self, link: Link, message: &[u8]) -> io::Result<()> {
        if link.to != NodeId::CLIENTS {
            // A node must handle `init` before the messages of others. But it may need a service for that.
            self.write(link.to, message, link.from != link.to);
        } else if let Err(reason) = Message::parse(message).and_then(|reply| self.calls.answer(&reply)) {
            self.report_invalid(link.from, &reason, message);
        }
        Ok(())
    }

    fn datagram(_message: &[u8]) -> Option<&[u8]> {
        None
    }

    fn needs_process(_message: &[u8]) -> bool {
        true
    }

    /// The nth message of a link always takes the same time, whatever happens elsewhere.
    fn latency(&self, link: Link, sequence: u64) -> Duration {
        if link.is_of_clients() {
            return Duration::ZERO;
        }
        self.settings.latency.draw(|| {
            let of_link = self.seed.split_number(u64::from(link.from.0) << 16 | u64::from(link.to.0));
            of_link.split_number(sequence).rng().random()
        })
    }

    /// Clients, and nodes without a process, have the number 0.
    fn incarnation(&self, node: NodeId) -> Option<u32> {
        Some(self.processes.get(&node).map_or(0, |process| process.incarnation))
    }

    fn observe_full_queue(&mut self, link: Link) {
        let node = if link.from == NodeId::CLIENTS { link.to } else { link.from };
        self.report_limit(
            node,
            &format!("the delayed messages have more than {} MiB", delays::MAX_BYTES >> 20),
        );
    }

    fn flush(&mut self) {
        self.processes.values_mut().for_each(|process| process.flush());
    }
}

//! Finds the receiver of each line: another node, a client, a service or the harness itself.

use std::io::{self, Read};
use std::os::unix::net::UnixStream;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use mio::Interest;
use rand::RngExt;
use rashomon_core::client::Attempt;
use rashomon_core::{Link, NodeId, Seed, SmallMap, Value, inert};
use rashomon_process::control::Report;
use rashomon_process::notice::{Notice, Notices, OutputLine, beginning};
use rashomon_process::poller::Poller;
use rashomon_user_text::secrets;
use serde_json::json;

use super::calls::{Calls, HARNESS};
use super::message::{self, Header, Message};
use super::process::{Output, Process};
use super::services::Services;
use super::{Order, Settings};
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
    calls: Calls,
    services: Services,
    /// How many invalid lines each node has written.
    invalid: SmallMap<NodeId, u32>,
    /// How many messages the nodes have got.
    delivered: u64,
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
            calls: Calls::default(),
            services: Services::new(seed.split("services")),
            invalid: SmallMap::new(),
            delivered: 0,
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
                self.set_up(node, INIT, json!({"type": "init", "node_id": node, "node_ids": self.nodes}));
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
        self.processes.get(&node).is_some_and(|process| process.setup.is_none())
    }

    /// Sends a request that a starting node must answer.
    fn set_up(&mut self, node: NodeId, msg_id: u64, mut body: Value) {
        body["msg_id"] = msg_id.into();
        self.processes.entry(node).and_modify(|process| process.setup = Some(msg_id));
        self.write(node, &message::line(HARNESS, &node.to_string(), &body), false);
    }

    /// Handles the reply of a starting node to `init` or `topology`.
    fn continue_start(&mut self, node: NodeId, Header { kind, in_reply_to }: Header) -> Result<(), String> {
        let Some(process) = self.processes.get_mut(&node) else { return Ok(()) };
        if process.setup.is_none() || process.setup != in_reply_to.as_u64() {
            return Ok(());
        }
        match (kind.as_str(), self.settings.topology) {
            (Some("init_ok"), Some(topology)) => {
                let neighbours = topology.neighbours(&self.nodes);
                self.set_up(node, TOPOLOGY, json!({"type": "topology", "topology": neighbours}));
            }
            (Some("init_ok" | "topology_ok"), _) => {
                process.release();
                self.report(node, OutputLine::Report(Report::Ready));
            }
            (..) => return Err("it did not accept a message that every node must understand".to_owned()),
        }
        Ok(())
    }

    /// Puts the message of a line, or the reply of a service, into `buffer`. An error says why the line is
    /// not a message to an existing receiver.
    fn address(&mut self, node: NodeId, line: &[u8], buffer: &mut Vec<u8>) -> Result<Received, String> {
        let message = Message::parse(line)?;
        let dest = &*message.dest;
        if dest == HARNESS {
            return self.continue_start(node, message.header()).map(|()| Received::Handled);
        }
        if Services::NAMES.contains(&dest) {
            let request = message.body()?;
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
    /// message only when it is ready.
    fn write(&mut self, node: NodeId, line: &[u8], must_wait: bool) {
        let Some(process) = self.processes.get_mut(&node) else { return };
        let line = message::with_id(line, self.delivered);
        self.delivered += 1;
        if self.settings.shown.received {
            show(node, "received", &line);
        }
        let is_early = must_wait && process.setup.is_some();
        if !process.queue(&line, is_early) && !std::mem::replace(&mut process.has_overflowed, true) {
            // Sending fails only if the run has ended.
            let _ = self.notices.blocking_send(Notice::Overload(node));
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

    fn flush(&mut self) {
        self.processes.values_mut().for_each(|process| process.flush());
    }
}

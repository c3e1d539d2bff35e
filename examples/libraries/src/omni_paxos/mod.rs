//! omnipaxos, without and with snapshots. Reads go through the log.
//!
//! The library decides by the type of its entries whether it uses snapshots. That is the parameter `S`.

mod storage;

use std::sync::mpsc::Receiver;
use std::time::Duration;

use omnipaxos::messages::Message;
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use rashomon::core::{
    BootError, Context, Invariant, Links, Node, NodeId, Protocol, RoleInfo, Setup, System, SystemInfo, Ticket,
};

use crate::registers::{self, Probe, Registers, Reply, Request, not_leader};
use storage::{Entry, Log, Record};

const TICK: Duration = Duration::from_millis(25);

/// omnipaxos with a log that is never compacted.
pub struct Omnipaxos<const S: bool = false>;

/// omnipaxos with snapshots, by which a follower catches up.
pub type OmnipaxosWithSnapshots = Omnipaxos<true>;

type Cx<'a, const S: bool> = Context<'a, Omnipaxos<S>>;

impl<const S: bool> Protocol for Omnipaxos<S> {
    type Message = Message<Entry<S>>;
    type Timer = ();
    type Record = Record<S>;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

impl<const S: bool> System for Omnipaxos<S> {
    type Protocol = Self;

    const LINKS: Links = Links::Tcp;

    fn info() -> SystemInfo {
        SystemInfo {
            name: if S { "omnipaxos-snapshots" } else { "omnipaxos" },
            summary: "the crate omnipaxos 0.2.4",
            // The library refuses a cluster of one node.
            roles: &[RoleInfo { at_least: 2, ..RoleInfo::PEER }],
            workloads: if S { &["read-write"] } else { &["register"] },
            ..registers::INFO
        }
    }

    fn boot(setup: &Setup, records: Vec<Record<S>>) -> Result<Box<dyn Node<Self>>, BootError> {
        let (log, written) = Log::restore(records).map_err(|error| BootError(error.to_string()))?;
        let nodes = setup.nodes.iter().map(|node| node.0.into()).collect();
        let cluster = ClusterConfig { configuration_id: 1, nodes, flexible_quorum: None };
        let server = ServerConfig {
            pid: setup.me.0.into(),
            election_tick_timeout: 8,
            resend_message_tick_timeout: 8,
            buffer_size: 16,
            ..ServerConfig::default()
        };
        let paxos = cluster.build_for_server(server, log).map_err(|error| BootError(error.to_string()))?;
        Ok(Box::new(Replica { paxos, written, registers: Registers::default(), applied: 0 }))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        registers::invariants()
    }
}

struct Replica<const S: bool> {
    paxos: OmniPaxos<Entry<S>, Log<S>>,
    /// What the library has written to its storage since the last step.
    written: Receiver<Record<S>>,
    registers: Registers,
    applied: usize,
}

impl<const S: bool> Node<Omnipaxos<S>> for Replica<S> {
    fn on_start(&mut self, cx: &mut Cx<S>) {
        self.on_timer((), cx);
    }

    fn on_timer(&mut self, (): (), cx: &mut Cx<S>) {
        cx.set_timer((), TICK);
        self.paxos.tick();
        self.advance(cx);
    }

    fn on_message(&mut self, _: NodeId, message: Message<Entry<S>>, cx: &mut Cx<S>) {
        self.paxos.handle_incoming(message);
        self.advance(cx);
    }

    fn on_reconnect(&mut self, peer: NodeId, cx: &mut Cx<S>) {
        self.paxos.reconnected(peer.0.into());
        self.advance(cx);
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<S>) {
        if !self.is_leader(cx.me()) {
            return cx.refuse(ticket, not_leader(self.paxos.get_promise().pid));
        }
        let command = self.registers.submit(ticket, request, cx);
        self.paxos.append(Entry(command)).expect("only a reconfiguration stops the log");
        self.advance(cx);
    }
}

impl<const S: bool> Replica<S> {
    fn is_leader(&self, me: NodeId) -> bool {
        self.paxos.get_current_leader() == Some((me.0.into(), true))
    }

    /// Does all work that the last input has caused. The writes come first, so the rest waits for the disk.
    fn advance(&mut self, cx: &mut Cx<S>) {
        for record in self.written.try_iter() {
            cx.persist(record);
        }
        let mut outgoing = Vec::new();
        self.paxos.take_outgoing_messages(&mut outgoing);
        for message in outgoing {
            cx.send(NodeId(message.get_receiver() as u16), message);
        }
        for entry in self.paxos.read_decided_suffix(self.applied).unwrap_or_default() {
            self.apply(entry, cx);
        }
        if self.is_leader(cx.me()) {
            // A ballot is a round and a node, and a cluster here has fewer than 100 nodes.
            let ballot = self.paxos.get_promise();
            self.registers.announce_leader(u64::from(ballot.n) * 100 + ballot.pid, cx);
        }
    }

    fn apply(&mut self, entry: LogEntry<Entry<S>>, cx: &mut Cx<S>) {
        match entry {
            LogEntry::Decided(Entry(command)) => {
                self.applied += 1;
                self.registers.apply(self.applied as u64, &command, cx);
            }
            LogEntry::Snapshotted(entry) => {
                self.applied = entry.trimmed_idx;
                self.registers.values = entry.snapshot.0;
            }
            other => panic!("the decided suffix has {other:?}"),
        }
    }
}

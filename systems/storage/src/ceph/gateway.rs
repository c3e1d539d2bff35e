//! A gateway: the client of RADOS. It finds the primary of an object in its own copy of the map.

use rand::RngExt;
use rashomon_core::rpc::{ErrorCode, RequestId, RpcError};
use rashomon_core::{Node, NodeId, Ticket};
use rashomon_kit::kv::{Ask, Command, Query, Reply, Request};
use serde_json::{Value, json};

use super::config::{Config, TICK};
use super::map::ClusterMap;
use super::protocol::{Body, CephProtocol, Cx, Message, Op, Outcome, Record, Timer};

/// The number of ticks after which a request is sent again, and those after which it times out.
const RESEND: u32 = 2;
const TIMEOUT: u32 = 8;

#[derive(Debug)]
struct Pending {
    ticket: Ticket,
    tag: u64,
    group: usize,
    op: Op,
    ticks: u32,
}

impl Pending {
    fn send(&self, map: &ClusterMap, cx: &mut Cx<'_>) {
        if let Some(primary) = map.current[self.group].acting.first() {
            map.send(*primary, self.group, Body::Op { tag: self.tag, op: self.op.clone() }, cx);
        }
    }
}

#[derive(Debug)]
pub(super) struct Gateway {
    map: ClusterMap,
    pending: Vec<Pending>,
}

impl Gateway {
    pub(super) fn boot(config: Config, records: &[Record]) -> Gateway {
        Gateway { map: ClusterMap::restore(config, records), pending: Vec::new() }
    }
}

impl Node<CephProtocol> for Gateway {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        cx.broadcast(&self.map.config.monitors, &Message::GetMap(self.map.epoch()));
        cx.set_timer(Timer::Tick, TICK);
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let (group, tag) = (self.map.group_of(request.key()), cx.rng().random());
        let op = match request.ask {
            Ask::Command(Command::Delete { .. }) => {
                return cx
                    .refuse(ticket, RpcError::new(ErrorCode::NotSupported, "an object cannot be deleted"));
            }
            Ask::Query(Query::ReadSet { .. }) | Ask::Command(Command::Add { .. }) => {
                return cx.refuse(
                    ticket,
                    RpcError::new(ErrorCode::NotSupported, "an object is a number, not a set"),
                );
            }
            Ask::Query(Query::Read { key }) => Op::Read(key),
            Ask::Command(command) => {
                Op::Write(request.id.unwrap_or(RequestId { session: tag, sequence: 1 }), command)
            }
        };
        if self.map.current[group].acting.len() < self.map.config.min_size {
            return cx.refuse(ticket, RpcError::unavailable(format!("group {group} has too few OSDs"), None));
        }
        if self.pending.len() >= cx.limit(1024, 16) {
            return cx.refuse(ticket, RpcError::unavailable("too many requests wait already", None));
        }
        let pending = Pending { ticket, tag, group, op, ticks: 0 };
        pending.send(&self.map, cx);
        self.pending.push(pending);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Ping(epoch) => drop(self.map.receive(from, epoch, &[], cx)),
            Message::GetMap(after) => self.map.share(from, after, cx),
            Message::Map { after, increments } => {
                self.map.receive(from, after, &increments, cx);
                if let Some(record) = self.map.record_if_due(cx) {
                    cx.checkpoint(vec![record]);
                }
            }
            Message::Done { tag, outcome } => {
                let Some(Pending { ticket, .. }) =
                    self.pending.extract_if(.., |pending| pending.tag == tag).next()
                else {
                    return;
                };
                let reply = match outcome {
                    Outcome::Read(value) => Ok(Reply::ReadOk { value }),
                    Outcome::Write(answer) => answer.reply(),
                };
                match reply {
                    Ok(reply) => cx.reply(ticket, reply),
                    Err(error) => cx.refuse(ticket, error),
                }
            }
            Message::Paxos(_) | Message::Beacon { .. } | Message::Group { .. } => {}
        }
    }

    fn on_timer(&mut self, _: Timer, cx: &mut Cx<'_>) {
        self.pending.retain_mut(|pending| {
            pending.ticks += 1;
            if pending.ticks == TIMEOUT {
                cx.refuse(
                    pending.ticket,
                    RpcError::new(ErrorCode::Timeout, format!("group {} does not answer", pending.group)),
                );
            } else if pending.ticks % RESEND == 0 {
                pending.send(&self.map, cx);
            }
            pending.ticks < TIMEOUT
        });
        cx.set_timer(Timer::Tick, TICK);
    }

    fn describe(&self) -> Option<Value> {
        Some(json!({
            "map epoch": self.map.epoch(),
            "acting sets": self.map.describe_acting_sets(),
            "requests": self.pending.len(),
        }))
    }
}

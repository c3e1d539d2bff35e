//! A node that carries the messages of another node over connections.

use std::fmt::{self, Debug};
use std::marker::PhantomData;

use super::connection::{Connection, Delivery, TICK};
use super::packet::Packet;
use crate::{Context, Effect, Node, NodeId, Protocol, Setup, SmallMap, Ticket, Value};

/// The protocol `P`, as a world sees it if its links are connections.
pub(crate) struct OverConnections<P>(PhantomData<P>);

impl<P: Protocol> Protocol for OverConnections<P> {
    type Message = Packet<P::Message>;
    type Timer = Timer<P::Timer>;
    type Record = P::Record;
    type Request = P::Request;
    type Reply = P::Reply;
    type Probe = P::Probe;

    fn kind(packet: &Self::Message) -> String {
        packet.kind(P::kind)
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer<T> {
    Inner(T),
    Tick,
}

impl<T: Debug> Debug for Timer<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Timer::Inner(timer) => timer.fmt(f),
            Timer::Tick => f.write_str("TcpTick"),
        }
    }
}

type Cx<'a, P> = Context<'a, OverConnections<P>>;

pub(crate) struct ConnectedNode<P: Protocol> {
    inner: Box<dyn Node<P>>,
    connections: SmallMap<NodeId, Connection<P::Message>>,
    is_tick_set: bool,
}

impl<P: Protocol> ConnectedNode<P> {
    pub(crate) fn new(inner: Box<dyn Node<P>>, setup: &Setup, incarnation: u32) -> Self {
        let peers = setup.nodes.iter().filter(|node| **node != setup.me);
        let connections = peers.map(|peer| (*peer, Connection::new(incarnation))).collect();
        ConnectedNode { inner, connections, is_tick_set: false }
    }

    /// Passes an input to the inner node. Its effects keep their order, so a message still waits for the
    /// records that were persisted before it.
    fn step(&mut self, cx: &mut Cx<'_, P>, input: impl FnOnce(&mut dyn Node<P>, &mut Context<'_, P>)) {
        for effect in cx.inner(|cx| input(self.inner.as_mut(), cx)) {
            match effect {
                Effect::Send(to, message) => {
                    self.connection(to).send(message, P::kind);
                    self.transmit(to, cx);
                }
                Effect::Persist(record) => cx.persist(record),
                Effect::Checkpoint(records) => cx.checkpoint(records),
                Effect::Reply(ticket, Ok(reply)) => cx.reply(ticket, reply),
                Effect::Reply(ticket, Err(error)) => cx.refuse(ticket, error),
                Effect::SetTimer(timer, after) => cx.set_timer(Timer::Inner(timer), after),
                Effect::CancelTimer(timer) => cx.cancel_timer(Timer::Inner(timer)),
                Effect::Probe(probe) => cx.probe(probe),
            }
        }
    }

    fn connection(&mut self, peer: NodeId) -> &mut Connection<P::Message> {
        let connection = self.connections.get_mut(&peer);
        connection.unwrap_or_else(|| panic!("the node sends to {peer}, which is not a node of the cluster"))
    }

    fn transmit(&mut self, peer: NodeId, cx: &mut Cx<'_, P>) {
        let connection = self.connection(peer);
        while let Some(packet) = connection.transmit() {
            cx.send(peer, packet);
        }
        if connection.needs_tick() && !self.is_tick_set {
            self.is_tick_set = true;
            cx.set_timer(Timer::Tick, TICK);
        }
    }

    fn tick(&mut self, cx: &mut Cx<'_, P>) {
        self.is_tick_set = false;
        let peers: Vec<NodeId> = self.connections.keys().copied().collect();
        for peer in peers {
            self.connection(peer).tick();
            self.transmit(peer, cx);
        }
    }
}

impl<P: Protocol> Node<OverConnections<P>> for ConnectedNode<P> {
    fn on_start(&mut self, cx: &mut Cx<'_, P>) {
        self.tick(cx);
        self.step(cx, |node, cx| node.on_start(cx));
    }

    fn on_message(&mut self, from: NodeId, packet: Packet<P::Message>, cx: &mut Cx<'_, P>) {
        for delivery in self.connection(from).receive(packet) {
            self.step(cx, |node, cx| match delivery {
                Delivery::Reconnected => node.on_reconnect(from, cx),
                Delivery::Message(message) => node.on_message(from, message, cx),
            });
        }
        self.transmit(from, cx);
    }

    fn on_timer(&mut self, timer: Timer<P::Timer>, cx: &mut Cx<'_, P>) {
        match timer {
            Timer::Inner(timer) => self.step(cx, |node, cx| node.on_timer(timer, cx)),
            Timer::Tick => self.tick(cx),
        }
    }

    fn status(&self) -> Option<P::Probe> {
        self.inner.status()
    }

    fn describe(&self) -> Option<Value> {
        self.inner.describe()
    }

    fn on_request(&mut self, ticket: Ticket, request: P::Request, cx: &mut Cx<'_, P>) {
        self.step(cx, |node, cx| node.on_request(ticket, request, cx));
    }
}

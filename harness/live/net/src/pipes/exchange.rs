//! The [`Router`] as the ports of a fabric, which other threads reach through orders.

use std::io::{self, Read};
use std::os::unix::net::UnixStream;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use mio::Interest;
use rashomon_core::{Link, NodeId};
use rashomon_process::notice::Notices;
use rashomon_process::poller::Poller;

use super::{Order, Router};
use crate::fabric::delays;
use crate::ports::{Ports, Received};

/// The port of the orders. That of a node is its number.
const ORDERS: u16 = NodeId::CLIENTS.0;

#[derive(Debug)]
pub(crate) struct Exchange {
    pub(super) router: Router,
    pub(super) notices: Notices,
    pub(super) orders: Receiver<Order>,
    pub(super) bell: UnixStream,
}

impl Exchange {
    fn take_order(&mut self, buffer: &mut Vec<u8>, poller: &Poller) -> io::Result<Received> {
        // An order that comes after this rings the bell again.
        let mut rings = [0; 256];
        while self.bell.read(&mut rings).is_ok_and(|count| count == rings.len()) {}
        match self.orders.try_recv() {
            Ok(Order::Connect(node, process)) => {
                process.register(poller, node.0.into())?;
                self.router.attach(node, process);
            }
            Ok(Order::Call(call)) => {
                let link = Link { from: NodeId::CLIENTS, to: call.node };
                if let Some(line) = self.router.begin_call(call) {
                    *buffer = line;
                    return Ok(Received::Message(link, buffer.len()));
                }
            }
            Err(_) => return Ok(Received::Nothing),
        }
        Ok(Received::Handled)
    }

    fn pass_on_notices(&mut self) {
        for notice in self.router.take_notices() {
            // Sending fails only if the run has ended.
            let _ = self.notices.blocking_send(notice);
        }
    }
}

impl Ports for Exchange {
    const HAS_LINES: bool = true;

    fn register(&self, poller: &Poller) -> io::Result<()> {
        poller.add(&self.bell, ORDERS.into(), Interest::READABLE)
    }

    fn receive(&mut self, port: usize, buffer: &mut Vec<u8>, poller: &Poller) -> io::Result<Received> {
        let received = if port == usize::from(ORDERS) {
            self.take_order(buffer, poller)?
        } else {
            self.router.receive(NodeId(port as u16), buffer)
        };
        self.pass_on_notices();
        Ok(received)
    }

    fn send(&mut self, link: Link, message: &[u8]) -> io::Result<()> {
        self.router.send(link, message);
        self.pass_on_notices();
        Ok(())
    }

    fn datagram(_message: &[u8]) -> Option<&[u8]> {
        None
    }

    fn needs_process(_message: &[u8]) -> bool {
        true
    }

    fn latency(&self, link: Link, sequence: u64) -> Duration {
        self.router.latency(link, sequence)
    }

    fn incarnation(&self, node: NodeId) -> Option<u32> {
        Some(self.router.incarnation(node))
    }

    fn observe_full_queue(&mut self, link: Link) {
        let node = if link.from == NodeId::CLIENTS { link.to } else { link.from };
        let excess = format!("the delayed messages have more than {} MiB", delays::MAX_BYTES >> 20);
        self.router.report_limit(node, &excess);
        self.pass_on_notices();
    }

    fn flush(&mut self) {
        self.router.flush_all();
    }
}

//! What the switch needs from a fabric.

use std::fmt::Debug;
use std::io;
use std::time::Duration;

use rashomon_core::{Link, NodeId};
use rashomon_process::poller::Poller;

/// The sockets or devices through which messages reach the harness and leave it.
pub(crate) trait Ports: Debug + Send + 'static {
    /// Whether the messages are Maelstrom's lines of JSON. They have no checksum, so a damaged one is
    /// dropped.
    const HAS_LINES: bool = false;

    /// Adds each port to a poller, with its number as the token.
    fn register(&self, poller: &Poller) -> io::Result<()>;

    /// Receives the next message that waits at a port. The buffer has room for any packet. New ports are
    /// added to `poller`.
    fn receive(&mut self, port: usize, buffer: &mut Vec<u8>, poller: &Poller) -> io::Result<Received>;

    /// Passes a message to the receiver of its link.
    fn send(&mut self, link: Link, message: &[u8]) -> io::Result<()>;

    /// The data of a message that is a UDP datagram.
    fn datagram(message: &[u8]) -> Option<&[u8]>;

    /// Whether the receiver's process must handle this message, as opposed to its kernel alone. Only such
    /// messages count as missed while a node is down.
    fn needs_process(message: &[u8]) -> bool;

    /// If the message accepts a TCP connection, returns the port on which its sender listens.
    fn accepts(_message: &[u8]) -> Option<u16> {
        None
    }

    /// How long a message of this link takes without a fault. `sequence` is its number on that link.
    fn latency(&self, _link: Link, _sequence: u64) -> Duration {
        Duration::ZERO
    }

    /// Which start of a node is connected, if the ports know that.
    fn incarnation(&self, _node: NodeId) -> Option<u32> {
        None
    }

    /// Handles the loss of a message for which the queue of delayed ones had no room. A network of packets
    /// may lose some at any time.
    fn observe_full_queue(&mut self, _link: Link) {}

    /// Passes on what `send` has only queued.
    fn flush(&mut self) {}
}

/// The result of reading from a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Received {
    /// A message of this link and length.
    Message(Link, usize),
    /// A message of this length that the harness sends to a node. No fault affects it.
    OfService(NodeId, usize),
    /// A message that needs no forwarding.
    Handled,
    /// A message that is not between two endpoints of the run. It is dropped and counted.
    Stray,
    /// No message is waiting at the port.
    Nothing,
}

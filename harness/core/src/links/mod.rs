//! What the links between nodes guarantee.
//!
//! Both worlds carry only datagrams. For [`Links::Tcp`], each node is wrapped in another node, which builds
//! connections from datagrams: it splits messages into segments, numbers them, and retransmits them. So the
//! same code runs in both worlds, and faults act on packets, as they do under TCP.

mod packet;

mod connection;
mod node;

#[cfg(test)]
mod tests;

pub(crate) use node::{ConnectedNode, OverConnections};
pub use packet::is_transport;

/// What the links between the nodes of a [`System`](crate::System) guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Links {
    /// Messages are reordered even without faults. Faults also lose, duplicate and delay them.
    ///
    /// The JSON of a message must stay below 8 KiB. A larger message crashes its sender.
    Datagrams,
    /// Each pair of nodes has a connection, in which messages of any size arrive in order and once.
    ///
    /// A connection breaks when one of its nodes restarts, when data is not acknowledged for a second, or
    /// when 256 MiB wait to be sent. The receiver then has a prefix of the messages. The rest is lost, and so
    /// is each message that is sent before the next connection opens. Nodes reconnect by themselves, and both
    /// get [`on_reconnect`](crate::Node::on_reconnect) before any message of the new connection.
    Tcp,
}

//! The identifiers of nodes, links, processes, faults and runs.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::ParseError;

/// A node of the system under test, written `n1`, or [`NodeId::CLIENTS`]. Nodes are numbered from 1, except
/// that programs for Maelstrom are numbered from 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u16);

impl NodeId {
    /// All clients together, as an endpoint of a [`Link`]. It never appears in a list of a cluster's nodes.
    #[doc(hidden)]
    pub const CLIENTS: NodeId = NodeId(u16::MAX);

    /// The first `count` nodes, in order.
    pub fn first(count: u16) -> Vec<NodeId> {
        (1..=count).map(NodeId).collect()
    }

    /// `count` nodes in order, beginning with this one.
    #[doc(hidden)]
    pub fn and_following(self, count: u16) -> Vec<NodeId> {
        (self.0..NodeId::CLIENTS.0).take(count.into()).map(NodeId).collect()
    }

    /// These nodes in the same cyclic order, beginning with `first` if it is one of them.
    #[doc(hidden)]
    pub fn starting_at(first: NodeId, nodes: &[NodeId]) -> Vec<NodeId> {
        let start = nodes.iter().position(|node| *node == first).unwrap_or(0);
        nodes[start..].iter().chain(&nodes[..start]).copied().collect()
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == NodeId::CLIENTS { f.pad("clients") } else { f.pad(&format!("n{}", self.0)) }
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for NodeId {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        if text == "clients" {
            return Ok(NodeId::CLIENTS);
        }
        text.strip_prefix('n')
            .and_then(|number| number.parse().ok())
            .map(NodeId)
            .filter(|node| *node != NodeId::CLIENTS)
            .ok_or_else(|| ParseError(format!("`{text}` is not a node: nodes are n1, n2, ...")))
    }
}

impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        NodeId::from_document(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

/// The connection from one node to another, or between a node and all clients, in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Link {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
}

impl Link {
    /// Whether the link connects a node with the clients.
    pub fn is_of_clients(self) -> bool {
        self.from == NodeId::CLIENTS || self.to == NodeId::CLIENTS
    }

    /// Every ordered pair of distinct nodes.
    pub fn all(nodes: &[NodeId]) -> impl Iterator<Item = Link> + '_ {
        nodes
            .iter()
            .flat_map(move |from| nodes.iter().map(move |to| Link { from: *from, to: *to }))
            .filter(|link| link.from != link.to)
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}->{}", self.from, self.to)
    }
}

/// Performs ops: a client process, or the nemesis.
///
/// A client process has one op at a time. After an `info` its op may still be running, so the process retires
/// and its thread continues as a new process. In JSON it is an integer, or the string `"nemesis"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Process {
    /// A logical single-threaded client.
    Client(u64),
    /// The part of the harness that injects faults.
    Nemesis,
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Process::Client(number) => f.pad(&number.to_string()),
            Process::Nemesis => f.pad("nemesis"),
        }
    }
}

impl Serialize for Process {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Process::Client(number) => serializer.serialize_u64(*number),
            Process::Nemesis => serializer.serialize_str("nemesis"),
        }
    }
}

impl<'de> Deserialize<'de> for Process {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = Process;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a process: a non-negative integer or \"nemesis\"")
            }
            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Process, E> {
                Ok(Process::Client(number))
            }
            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Process, E> {
                u64::try_from(number)
                    .map(Process::Client)
                    .map_err(|_| E::invalid_value(de::Unexpected::Signed(number), &self))
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Process, E> {
                if text == "nemesis" {
                    Ok(Process::Nemesis)
                } else {
                    Err(E::invalid_value(de::Unexpected::Str(text), &self))
                }
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

/// The number of an injected fault in its run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FaultId(pub u32);

/// Identifies a run, on the network and on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RunId(pub u64);

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

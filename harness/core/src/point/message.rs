//! Message points: kinds of message of nodes and client programs, at which a fault can begin.
//!
//! The *caller* of a connection has opened it, and the *listener* has accepted it. Between the nodes
//! of a reference system, every message counts as a request of its sender.

use serde::{Deserialize, Serialize};

use crate::fault::is_default;
use crate::{FaultKind, Link, NodeId, NodePhase, Time};

/// The part that a message plays on its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MessageRole {
    /// A message from the node that opened the connection.
    Request,
    /// The answer to a request. It is identified by the name of that request.
    Reply,
    /// A message from the node that accepted the connection, which answers no request.
    Push,
    /// The moment after a reply has arrived, and before the next request of its connection.
    AfterReply,
}

/// A pattern for the messages at which a fault begins. A field that is `None` matches anything.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "Written")]
pub struct MessagePoint {
    /// The role of the node that opened the connection, or `clients`.
    pub from: Option<String>,
    /// The role of the node that accepted the connection.
    pub to: Option<String>,
    /// The port of the listener.
    pub port: Option<u16>,
    /// The first words of the message, such as `INSERT INTO orders`. A `*` at the end matches any rest.
    pub name: String,
    /// Whether it is a request, a reply or a push.
    pub role: MessageRole,
    /// The phase of the caller, or of a listener of the same role. An observed message has a phase only
    /// during a recovery.
    pub during: Option<NodePhase>,
    /// How many matching messages are let through before the fault begins.
    pub skip: u32,
}

impl MessagePoint {
    /// The keys that only a message point has.
    pub const KEYS: [&str; 7] = ["from", "to", "port", "request", "reply-to", "after-reply-to", "push"];

    /// Whether the observed message `seen` matches this pattern.
    pub fn matches(&self, seen: &MessagePoint) -> bool {
        self.role == seen.role
            && self
                .name
                .strip_suffix('*')
                .map_or(self.name == seen.name, |start| seen.name.starts_with(start))
            && (self.from.is_none() || self.from == seen.from)
            && (self.to.is_none() || self.to == seen.to)
            && (self.port.is_none() || self.port == seen.port)
            && self.during.is_none_or(|phase| phase == seen.during.unwrap_or_default())
    }

    /// Whether the caller is a client program.
    pub fn is_of_clients(&self) -> bool {
        self.from == Some(NodeId::CLIENTS.to_string())
    }

    /// Whether the point matches only while a node restarts.
    pub fn is_of_recovery(&self) -> bool {
        self.during == Some(NodePhase::Recovery)
    }

    /// The two roles: `app -> bank`.
    pub fn ends(&self) -> String {
        [&self.from, &self.to].map(|role| role.as_deref().unwrap_or("any")).join(" -> ")
    }

    /// The message: ``the reply to `charge` ``.
    pub fn label(&self) -> String {
        let role = match self.role {
            MessageRole::Request => "request",
            MessageRole::Reply => "reply to",
            MessageRole::Push => "push",
            MessageRole::AfterReply => "moment after the reply to",
        };
        let number = (self.skip > 0).then(|| format!(" number {}", u64::from(self.skip) + 1));
        let phase = if self.is_of_recovery() { " during recovery" } else { "" };
        format!("the {role} `{}`{}{phase}", self.name, number.unwrap_or_default())
    }
}

/// A message point as a plan writes it.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
struct Written {
    #[serde(skip_serializing_if = "is_default")]
    from: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    to: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    port: Option<u16>,
    #[serde(skip_serializing_if = "is_default")]
    request: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    reply_to: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    after_reply_to: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    push: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    during: Option<NodePhase>,
    #[serde(skip_serializing_if = "is_default")]
    skip: u32,
}

impl TryFrom<Written> for MessagePoint {
    type Error = &'static str;

    fn try_from(written: Written) -> Result<MessagePoint, &'static str> {
        let Written { from, to, port, request, reply_to, after_reply_to, push, during, skip } = written;
        let (role, name) = match (request, reply_to, after_reply_to, push) {
            (Some(name), None, None, None) => (MessageRole::Request, name),
            (None, Some(name), None, None) => (MessageRole::Reply, name),
            (None, None, Some(name), None) => (MessageRole::AfterReply, name),
            (None, None, None, Some(name)) => (MessageRole::Push, name),
            _ => {
                return Err(
                    "a message point takes one of `request`, `reply-to`, `after-reply-to` and `push`; \
                            `*` is any name",
                );
            }
        };
        Ok(MessagePoint { from, to, port, name, role, during, skip })
    }
}

impl From<MessagePoint> for Written {
    fn from(MessagePoint { from, to, port, name, role, during, skip }: MessagePoint) -> Written {
        let [request, reply_to, after_reply_to, push] =
            [MessageRole::Request, MessageRole::Reply, MessageRole::AfterReply, MessageRole::Push]
                .map(|own| (own == role).then(|| name.clone()));
        Written { from, to, port, request, reply_to, after_reply_to, push, during, skip }
    }
}

/// A connection that a fault has broken without notice, and that one end still keeps open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SilentConnection {
    /// The link from the node that opened the connection to the node that accepted it.
    pub link: Link,
    /// The port of the listener.
    pub port: u16,
    /// The node that still keeps the connection open. If both do, this is the node that opened it.
    pub open_at: NodeId,
    /// Whether the node `open_at` opened the connection, and is waiting for a message on it.
    pub is_awaited: bool,
    /// Whether the node `open_at` has sent data that TCP is still retransmitting.
    pub is_repeating: bool,
    /// The fault that broke the connection: `blackhole` or `power-off`.
    pub cause: FaultKind,
    /// When the connection broke.
    pub since: Time,
}

/// What happened on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallEvent {
    /// The fault hit this message.
    Hit,
    /// This reply was delivered, and a `reset` followed it.
    Followed,
    /// A message that a `stall` had held back was delivered.
    Released,
    /// The caller closed the stalled or silent connection.
    Closed,
}

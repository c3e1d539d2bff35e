//! Traces of the events inside a world, for diagrams.

use serde::{Deserialize, Serialize};

use crate::client::Attempt;
use crate::{Link, NodeId, ProbeRecord, Time};

/// One event inside a world. `at` is always the time at which it happened.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case", deny_unknown_fields)]
pub enum TraceEvent {
    /// A node sent a message.
    Message {
        /// The time of the event.
        at: Time,
        /// The sender and the receiver.
        link: Link,
        /// The number of messages that the link carried before. Link and number identify the message.
        sequence: u64,
        /// When its copies arrive; empty if the network dropped it.
        arrivals: Vec<Time>,
        /// The faults applied to the message: `cut`, `lost`, `delayed`, ...
        fate: Vec<String>,
        /// The content.
        text: String,
    },
    /// A message arrived, and the node did not receive it.
    Undelivered {
        /// The time of the event.
        at: Time,
        /// The sender and the receiver.
        link: Link,
        /// The message's number on its link.
        sequence: u64,
        /// The reason.
        because: String,
    },
    /// A client sent a request.
    Request {
        /// The time of the event.
        at: Time,
        /// The client.
        process: u64,
        /// The receiver.
        node: NodeId,
        /// The number of this attempt among those of all clients. A request that arrives twice has two
        /// events.
        attempt: u64,
        /// When the request arrives; `None` if the network dropped it or the node refused the connection.
        arrives: Option<Time>,
        /// The number of messages that the link from the clients to the node carried before.
        #[serde(default)]
        sequence: u64,
        /// The faults applied to the request: `cut`, `lost`, `delayed`, ...
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        fate: Vec<String>,
        /// The content.
        text: String,
    },
    /// An attempt ended for the client: with an answer, or because the node died.
    Answer {
        /// The time of the event.
        at: Time,
        /// The client.
        process: u64,
        /// The node.
        node: NodeId,
        /// The number of the attempt.
        attempt: u64,
        /// When the client receives the answer; `None` if the network dropped it.
        arrives: Option<Time>,
        /// The number of messages that the link from the node to the clients carried before.
        #[serde(default)]
        sequence: u64,
        /// Whether the attempt succeeded.
        kind: AnswerKind,
        /// The faults applied to the answer.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        fate: Vec<String>,
        /// The content.
        text: String,
    },
    /// A timer fired.
    Timer {
        /// The time of the event.
        at: Time,
        /// The node.
        node: NodeId,
        /// The timer.
        timer: String,
    },
    /// Records became durable.
    Durable {
        /// The time of the event.
        at: Time,
        /// The node.
        node: NodeId,
        /// Number of records and checkpoints.
        writes: usize,
    },
    /// A node emitted a probe.
    Probe {
        /// The time of the event.
        at: Time,
        /// The node.
        node: NodeId,
        /// The probe.
        probe: ProbeRecord,
    },
    /// A process started.
    Boot {
        /// The time of the event.
        at: Time,
        /// The node.
        node: NodeId,
        /// How often the node has been started, this start included.
        incarnation: u32,
    },
    /// A process ended.
    End {
        /// The time of the event.
        at: Time,
        /// The node.
        node: NodeId,
        /// Why the process ended.
        cause: EndCause,
    },
    /// A process was paused.
    Paused {
        /// The time of the event.
        at: Time,
        /// The node.
        node: NodeId,
    },
    /// A paused process continued.
    Resumed {
        /// The time of the event.
        at: Time,
        /// The node.
        node: NodeId,
    },
}

/// How the attempt of a client ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AnswerKind {
    /// The request succeeded.
    Ok,
    /// The node replied with this error message.
    Error(String),
    /// The connection was refused.
    Refused,
    /// The outcome is unknown, for this reason.
    Indeterminate(String),
}

impl From<&Attempt> for AnswerKind {
    fn from(attempt: &Attempt) -> AnswerKind {
        match attempt {
            Attempt::Reply(_) => AnswerKind::Ok,
            Attempt::Error(error) => AnswerKind::Error(error.text.clone()),
            Attempt::Refused => AnswerKind::Refused,
            Attempt::Indeterminate(reason) | Attempt::Malformed(reason) => {
                AnswerKind::Indeterminate(reason.clone())
            }
            Attempt::Classified(_, inner) => AnswerKind::from(&**inner),
        }
    }
}

/// Why a simulated process ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EndCause {
    /// A fault killed the process.
    Killed,
    /// A fault cut the power of its machine.
    PowerFailed,
    /// The process ended by itself, with this report.
    Crashed(String),
}

/// The events of a part of a run, up to a maximum number.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Trace {
    /// The events in the order in which they happened.
    pub events: Vec<TraceEvent>,
    /// Number of omitted events.
    pub left_out: u64,
}

impl TraceEvent {
    /// The time of the event.
    pub fn at(&self) -> Time {
        match self {
            TraceEvent::Message { at, .. }
            | TraceEvent::Undelivered { at, .. }
            | TraceEvent::Request { at, .. }
            | TraceEvent::Answer { at, .. }
            | TraceEvent::Timer { at, .. }
            | TraceEvent::Durable { at, .. }
            | TraceEvent::Probe { at, .. }
            | TraceEvent::Boot { at, .. }
            | TraceEvent::End { at, .. }
            | TraceEvent::Paused { at, .. }
            | TraceEvent::Resumed { at, .. } => *at,
        }
    }
}

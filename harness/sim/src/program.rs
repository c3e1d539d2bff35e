//! Nodes that are real processes, which run only when the world lets them.

use std::any::Any;
use std::time::Duration;

use rashomon_core::client::Attempt;
use rashomon_core::erased::AnyValue;
use rashomon_core::rpc::Body;
use rashomon_core::{Link, NodeId, Seed, Time};

/// The processes of all nodes of a cluster. Only the program itself can read its messages.
///
/// The same calls must give the same effects.
pub trait Program: Any + Send {
    /// Starts a process for a node, with the files of its earlier ones. An error says why that is not
    /// possible.
    fn start(&mut self, node: NodeId, incarnation: u32, seed: Seed) -> Result<(), String>;

    /// Ends the processes of a node, if it has any.
    fn kill(&mut self, node: NodeId);

    /// Lets a node work on its input and its timers, and appends what it does to `effects`.
    fn run(&mut self, node: NodeId, clocks: NodeClocks, effects: &mut Vec<ProgramEffect>);

    /// The message for an attempt of a client process, to a node that is ready.
    fn request(&mut self, process: u64, attempt: u64, node: NodeId, body: &Body) -> AnyValue;

    /// The result of the latest attempt of a client process, whose time is up.
    fn give_up(&mut self, process: u64) -> Attempt;

    /// Adds a message to the input of its receiver.
    fn deliver(&mut self, link: Link, message: &AnyValue);

    /// The time that the user adds to the message of a link with this sequence number.
    fn latency(&self, link: Link, sequence: u64) -> Duration;

    /// The name by which faults select a message.
    fn kind(&self, message: &AnyValue) -> String;

    /// The text of a message for the trace, and whether it is a reply.
    fn describe(&self, message: &AnyValue) -> (String, bool);

    /// The last lines of a node's log under a heading, after a line break. Empty if there are none.
    fn last_output(&self, node: NodeId) -> String;

    /// What is missing if a node has not become ready.
    fn why_not_ready(&self) -> &'static str;
}

/// The time of the run, and what the clocks of a node show.
#[derive(Clone, Copy, Debug)]
pub struct NodeClocks {
    /// The time of the run.
    pub now: Time,
    /// See [`MonotonicClock`](rashomon_core::MonotonicClock).
    pub monotonic: Time,
    /// See [`WallClock`](rashomon_core::WallClock).
    pub wall: Time,
}

/// Something that a node of a [`Program`] has done.
#[derive(Debug)]
pub enum ProgramEffect {
    /// It has finished its start.
    Ready,
    /// It has sent a message to this node.
    Send(NodeId, AnyValue),
    /// It has asked a service. No fault affects this reply, which takes this much longer than two messages.
    ServiceReply(Duration, AnyValue),
    /// It has answered the attempt with this number.
    Reply(u64, Attempt),
    /// It has logged a line.
    Log(String),
    /// It has begun a sync.
    Sync,
    /// It has written a line that is no message. The text says why.
    InvalidOutput(String),
    /// It must run again when its monotonic clock shows this time.
    WakeUp(Time),
    /// It has caused input for this node, which must run now.
    Prompt(NodeId),
    /// It has ended by itself. The text says how, and has the end of its log.
    Exit(String),
    /// It has done something that the harness cannot follow. The text says what.
    BeyondLimit(String),
}

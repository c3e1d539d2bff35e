//! The clients of a Maelstrom program. Each call sends one request to one node, and is never retried.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::client::{Attempt, Attempts, Outcome, Policy, Step};
use rashomon_core::rpc::{Body, parse_reply};
use rashomon_core::{ActiveClock, Call, NodeId, Time};

use super::message::{self, Message};

/// The name of the harness itself when it sends messages. Client process 0 is `c1`.
pub(super) const HARNESS: &str = "c0";

/// A call that has not ended.
#[derive(Debug)]
struct OpenCall {
    node: NodeId,
    msg_id: u64,
    deadline: Time,
    attempts: Attempts,
    body: Body,
}

/// All open calls, by client process.
#[derive(Debug)]
pub(super) struct OpenCalls {
    policy: Policy,
    open: BTreeMap<u64, OpenCall>,
    /// In the active time of `clock`.
    deadlines: BTreeSet<(Time, u64)>,
    clock: ActiveClock,
    last_msg_id: u64,
    /// The highest number of a client process so far, plus one. It shows which client names exist.
    processes: u64,
}

impl OpenCalls {
    pub(super) fn new(timeout: std::time::Duration, clock: ActiveClock) -> OpenCalls {
        // One attempt may take the whole time of the call.
        let policy = Policy { deadline: timeout, attempt: timeout, sessions: false, ..Policy::default() };
        OpenCalls {
            policy,
            open: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            clock,
            last_msg_id: 0,
            processes: 0,
        }
    }

    /// Allocates a request id, which the reply echoes.
    pub(super) fn next_msg_id(&mut self) -> u64 {
        self.last_msg_id += 1;
        self.last_msg_id
    }

    /// Begins a call. Returns the target node and the message.
    pub(super) fn begin(&mut self, call: Call, now: Time) -> (NodeId, Vec<u8>) {
        let Call { process, nodes, read_only, mut body, .. } = call;
        let now = self.clock.stalls().to_active(now);
        let mut attempts = Attempts::new(self.policy, vec![nodes[0]], read_only, now);
        let Step::Try(node, deadline) = attempts.step(now) else {
            unreachable!("a call begins with an attempt")
        };
        let msg_id = self.next_msg_id();
        body.insert("msg_id".to_owned(), msg_id.into());
        self.processes = self.processes.max(process + 1);
        self.deadlines.insert((deadline, process));
        let line = message::line(&format!("c{}", process + 1), &node.to_string(), &body);
        let before = self.open.insert(process, OpenCall { node, msg_id, deadline, attempts, body });
        assert!(before.is_none(), "process {process} has a call open already");
        (node, line)
    }

    /// When the next call times out.
    pub(super) fn next_due(&self) -> Option<Time> {
        self.deadlines.first().map(|(at, _)| self.clock.stalls().to_wall(*at))
    }

    /// The number of the client process with a name such as `c1`; `None` if no such client has existed.
    pub(super) fn process(&self, name: &str) -> Option<u64> {
        let number: u64 = name.strip_prefix('c')?.parse().ok()?;
        (1..=self.processes).contains(&number).then(|| number - 1)
    }

    /// Parses a reply and returns the client process waiting for it, if any. Fails if the message is not a
    /// valid reply.
    pub(super) fn reply(&self, message: &Message<'_>) -> Result<Option<(u64, Attempt)>, String> {
        let Some(process) = self.process(&message.dest) else { return Ok(None) };
        let mut body = message.body()?;
        let id = match body.remove("in_reply_to") {
            Some(id) => {
                id.as_u64().ok_or_else(|| format!("`in_reply_to` is {id}, not the `msg_id` of a request"))?
            }
            None => return Err("a reply without `in_reply_to`".to_owned()),
        };
        // A late reply is ignored.
        let Some(open) = self.open.get(&process).filter(|open| open.msg_id == id) else { return Ok(None) };
        let attempt = parse_reply(body)
            .map_err(|error| error.to_string())?
            .map_or_else(Attempt::Error, Attempt::Reply)
            .or_missing_key(&open.body);
        Ok(Some((process, attempt)))
    }

    /// Ends the call of a process, if it has one. Returns the target node and the outcome.
    pub(super) fn end(&mut self, process: u64, attempt: Attempt) -> Option<(NodeId, Outcome)> {
        let mut open = self.open.remove(&process)?;
        self.deadlines.remove(&(open.deadline, process));
        open.attempts.ended(attempt);
        Some((open.node, open.attempts.conclude()))
    }

    /// The processes whose calls have timed out.
    pub(super) fn late(&self, now: Time) -> Vec<u64> {
        let now = self.clock.stalls().to_active(now);
        let late = self.deadlines.iter().take_while(|(at, _)| *at <= now);
        late.map(|(_, process)| *process).collect()
    }

    /// The processes that wait for a node.
    pub(super) fn waiting_for(&self, node: NodeId) -> Vec<u64> {
        self.open.iter().filter(|(_, open)| open.node == node).map(|(process, _)| *process).collect()
    }
}

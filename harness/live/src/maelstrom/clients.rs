//! The clients of a Maelstrom program. Each call sends one request to one node, and is never retried.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_adapters::ReplyLimit;
use rashomon_core::client::{Attempt, Attempts, Outcome, Policy, Step};
use rashomon_core::rpc::{Body, parse_reply};
use rashomon_core::{ActiveClock, Call, NodeId, Time, Value};
use serde::Deserialize;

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
    /// Whether the client has skipped a message that has the type of its reply, but no `in_reply_to`.
    has_unlabelled_reply: bool,
}

/// The fields that say whether a message is the reply to a call.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Label {
    #[serde(rename = "type")]
    kind: Value,
    in_reply_to: Value,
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
        let before = self.open.insert(
            process,
            OpenCall { node, msg_id, deadline, attempts, body, has_unlabelled_reply: false },
        );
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

    /// Parses a message to a client. Returns the client process and the result, if it is the reply to an open
    /// call. As in Maelstrom, clients skip all other messages. Fails if the reply is not valid.
    pub(super) fn reply(&mut self, message: &Message<'_>) -> Result<Option<(u64, Attempt)>, String> {
        let Some(process) = self.process(&message.dest) else { return Ok(None) };
        let Some(open) = self.open.get_mut(&process) else { return Ok(None) };
        let Label { kind, in_reply_to } = serde_json::from_str(message.body.get()).unwrap_or_default();
        if in_reply_to != open.msg_id {
            let asked = kind.as_str().and_then(|kind| kind.strip_suffix("_ok"));
            open.has_unlabelled_reply |= !in_reply_to.is_u64() && asked == open.body["type"].as_str();
            return Ok(None);
        }
        let mut body = match message.body() {
            Ok(body) => body,
            Err(reason) => {
                let limit = ReplyLimit::of_json(message.body.get().as_bytes()).ok_or(reason)?;
                return Ok(Some((process, limit.into())));
            }
        };
        body.remove("in_reply_to");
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

    /// The processes whose calls have timed out, each with its result.
    pub(super) fn late(&self, now: Time) -> Vec<(u64, Attempt)> {
        let now = self.clock.stalls().to_active(now);
        let late = self.deadlines.iter().take_while(|(at, _)| *at <= now);
        let result = |open: &OpenCall| {
            if open.has_unlabelled_reply {
                Attempt::Malformed(
                    "its only reply lacks the `msg_id` of the request in `in_reply_to`".to_owned(),
                )
            } else {
                Attempt::Indeterminate("timed out".to_owned()).timed_out()
            }
        };
        late.map(|(_, process)| (*process, result(&self.open[process]))).collect()
    }

    /// The processes that wait for a node.
    pub(super) fn waiting_for(&self, node: NodeId) -> Vec<u64> {
        self.open.iter().filter(|(_, open)| open.node == node).map(|(process, _)| *process).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rashomon_core::ReasonKind;
    use serde_json::json;

    use super::*;

    /// The result of a `broadcast` with the `msg_id` 1, whose client receives these bodies before its
    /// timeout.
    fn result(bodies: &[&str]) -> Attempt {
        let mut calls = OpenCalls::new(Duration::from_secs(1), ActiveClock::default());
        let request = json!({"type": "broadcast"}).as_object().unwrap().clone();
        calls.begin(Call::new(0, vec![NodeId(1)], request), Time::ZERO);
        let reply = bodies.iter().find_map(|body| {
            let line = format!(r#"{{"src":"n1","dest":"c1","body":{body}}}"#);
            calls.reply(&Message::parse(line.as_bytes()).unwrap()).unwrap()
        });
        reply.unwrap_or_else(|| calls.late(Time::ZERO + Duration::from_secs(1)).remove(0)).1
    }

    #[test]
    fn a_client_skips_what_it_does_not_wait_for() {
        let others = [r#"{"type":"gossip"}"#, "{}", r#"{"type":"broadcast_ok","in_reply_to":7}"#];
        assert!(matches!(result(&others), Attempt::Classified(ReasonKind::TimedOut, _)));
        let ends = [r#"{"type":"broadcast_ok"}"#, r#"{"type":"broadcast_ok","in_reply_to":1}"#];
        assert!(matches!(result(&[&others[..], &ends].concat()), Attempt::Reply(_)));
    }

    #[test]
    fn a_call_whose_only_reply_does_not_name_it_is_malformed() {
        for body in [r#"{"type":"broadcast_ok"}"#, r#"{"type":"broadcast_ok","in_reply_to":"1"}"#] {
            assert!(matches!(result(&[body]), Attempt::Malformed(_)), "{body}");
        }
    }

    #[test]
    fn a_deep_reply_is_beyond_the_limits() {
        let body = format!(
            r#"{{"type":"broadcast_ok","in_reply_to":1,"a":{}{}}}"#,
            "[".repeat(200),
            "]".repeat(200)
        );
        assert_eq!(result(&[&body]), ReplyLimit::JsonDepth.into());
    }
}

//! The requests of clients that wait for a reply.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use rashomon_adapters::maelstrom::Schemas;
use rashomon_adapters::{ReplyLimit, TimeLeft, transcript, within};
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, parse_reply};
use rashomon_core::{NodeId, Value};
use tokio::sync::oneshot;

use super::message::{self, Header, Message};

/// The name of the harness itself when it sends messages. Client process 0 is `c1`.
pub(super) const HARNESS: &str = "c0";

/// A request, as the network holds it.
#[derive(Debug)]
pub(super) struct Call {
    process: u64,
    pub(super) node: NodeId,
    request: Body,
    reply: oneshot::Sender<Attempt>,
    /// Whether the client has skipped a message that has the type of its reply, but no `in_reply_to`.
    has_unlabelled_reply: Arc<AtomicBool>,
    /// Gets the body of the reply as it was written, if the attempt has a transcript.
    raw_reply: Option<Arc<OnceLock<String>>>,
}

/// A request, as its client holds it.
#[derive(Debug)]
pub struct PendingReply {
    reply: oneshot::Receiver<Attempt>,
    has_unlabelled_reply: Arc<AtomicBool>,
    raw_reply: Option<Arc<OnceLock<String>>>,
}

impl Call {
    pub(super) fn new(process: u64, node: NodeId, request: Body) -> (Call, PendingReply) {
        let (sender, reply) = oneshot::channel();
        let has_unlabelled_reply = Arc::<AtomicBool>::default();
        transcript::sent(|| Value::Object(request.clone()).to_string());
        let raw_reply = transcript::is_recorded().then(Arc::default);
        let pending = PendingReply {
            reply,
            has_unlabelled_reply: Arc::clone(&has_unlabelled_reply),
            raw_reply: raw_reply.clone(),
        };
        (Call { process, node, request, reply: sender, has_unlabelled_reply, raw_reply }, pending)
    }

    pub(super) fn end(self, attempt: Attempt) {
        // The client may have given up.
        let _ = self.reply.send(attempt);
    }
}

impl PendingReply {
    /// Waits for the result of the attempt, at most until its time is up.
    pub async fn result(self, time_left: TimeLeft<'_>) -> Attempt {
        let result = within(time_left, self.reply).await;
        if let Some(raw) = self.raw_reply.as_deref().and_then(OnceLock::get) {
            transcript::received(|| raw.clone());
        }
        match result {
            Some(Ok(attempt)) => attempt,
            Some(Err(_)) => Attempt::Indeterminate("the process ended".to_owned()),
            None => timeout(&self.has_unlabelled_reply),
        }
    }

    /// The result of the attempt, if a node has answered it.
    pub fn answer(&mut self) -> Option<Attempt> {
        self.reply.try_recv().ok()
    }

    /// The result of an attempt whose time is up.
    pub fn give_up(self) -> Attempt {
        timeout(&self.has_unlabelled_reply)
    }
}

fn timeout(has_unlabelled_reply: &AtomicBool) -> Attempt {
    if has_unlabelled_reply.load(Ordering::Relaxed) {
        Attempt::Malformed("its only reply lacks the `msg_id` of the request in `in_reply_to`".to_owned())
    } else {
        Attempt::Indeterminate("timed out".to_owned()).timed_out()
    }
}

/// The latest request of each client process, until it is answered.
#[derive(Debug, Default)]
pub(super) struct Calls {
    open: BTreeMap<u64, Call>,
    /// The highest number of a client process so far, plus one. It shows which client names exist.
    processes: u64,
    schemas: Option<Schemas>,
}

impl Calls {
    /// No calls yet. Their replies must fit these `schemas`.
    pub(super) fn new(schemas: Option<Schemas>) -> Calls {
        Calls { schemas, ..Calls::default() }
    }

    /// Returns the line of the request.
    pub(super) fn begin(&mut self, call: Call) -> Vec<u8> {
        if call.process >= self.processes {
            // A new process replaces one whose request has timed out.
            self.open.retain(|_, open| !open.reply.is_closed());
            self.processes = call.process + 1;
        }
        let line = message::line(&format!("c{}", call.process + 1), &call.node.to_string(), &call.request);
        self.open.insert(call.process, call);
        line
    }

    /// The number of the client process with a name such as `c1`; `None` if no such client has existed.
    pub(super) fn process(&self, name: &str) -> Option<u64> {
        let number: u64 = name.strip_prefix('c')?.parse().ok()?;
        (1..=self.processes).contains(&number).then(|| number - 1)
    }

    /// Ends the call that a message answers. As in Maelstrom, clients skip all other messages. An error says
    /// why the reply is not valid.
    pub(super) fn answer(&mut self, message: &Message<'_>) -> Result<(), String> {
        let Some(process) = self.process(&message.dest) else { return Ok(()) };
        let Some(call) = self.open.get(&process) else { return Ok(()) };
        let Header { kind, in_reply_to } = message.header();
        if Some(&in_reply_to) != call.request.get("msg_id") {
            let asked = kind.as_str().and_then(|kind| kind.strip_suffix("_ok"));
            if !in_reply_to.is_u64() && asked == call.request.get("type").and_then(Value::as_str) {
                call.has_unlabelled_reply.store(true, Ordering::Relaxed);
            }
            return Ok(());
        }
        if let Some(raw) = &call.raw_reply {
            raw.get_or_init(|| message.body.get().to_owned());
        }
        let attempt = match message.body() {
            Ok(body) if let Some(Err(reason)) = self.schemas.map(|schemas| schemas.check(&body)) => {
                Attempt::Malformed(reason)
            }
            Ok(mut body) => {
                body.remove("in_reply_to");
                let mut reply = parse_reply(body).map_err(|error| error.to_string())?;
                // A missing key does not have the expected value either, which a checker can verify.
                if let Err(error) = &mut reply
                    && error.code == ErrorCode::KeyDoesNotExist
                    && call.request.get("type").is_some_and(|kind| kind == "cas")
                {
                    error.code = ErrorCode::PreconditionFailed;
                }
                reply.map_or_else(Attempt::Error, Attempt::Reply).or_missing_key(&call.request)
            }
            Err(reason) => ReplyLimit::of_json(message.body.get().as_bytes()).ok_or(reason)?.into(),
        };
        self.open.remove(&process).expect("the call is open").end(attempt);
        Ok(())
    }

    /// Ends the calls of a node whose process has ended. Their outcome is unknown.
    pub(super) fn abandon(&mut self, node: NodeId) {
        self.open.retain(|_, call| call.node != node);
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
        let request = json!({"type": "broadcast", "msg_id": 1}).as_object().unwrap().clone();
        let (call, reply) = Call::new(0, NodeId(1), request);
        let mut calls = Calls::default();
        calls.begin(call);
        for body in bodies {
            let line = format!(r#"{{"src":"n1","dest":"c1","body":{body}}}"#);
            calls.answer(&Message::parse(line.as_bytes()).unwrap()).unwrap();
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(reply.result(&|| Duration::ZERO))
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

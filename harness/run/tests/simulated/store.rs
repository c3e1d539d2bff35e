//! The workloads that no reference system serves, each against a small server: whatever the faults, a correct
//! one is valid, and a server that answers before its record is on disk is found out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_core::{
    BootError, BugInfo, Context, FoundIn, Node, NodeId, Protocol, Setup, System, SystemInfo, Ticket, Time,
    Validity, Value,
};
use rashomon_plan::{Request, parse};
use rashomon_results::RunVerdict;
use rashomon_run::in_memory;
use rashomon_verdict::check::Limits;
use serde_json::json;

/// One durable node, whose log is the list of requests that changed something.
pub(crate) struct Store;

/// How long an element is hidden after a `receive`.
const VISIBILITY_TIMEOUT: Duration = Duration::from_millis(500);

const EARLY_ANSWER: BugInfo = BugInfo {
    name: "early-answer",
    summary: "answers before the record is on disk",
    anomaly: "lost writes",
    found_in: FoundIn::Live,
    plan: None,
};

const VOLATILE_RELEASE: BugInfo =
    BugInfo { name: "volatile-release", summary: "does not store releases", ..EARLY_ANSWER };
const FIRST_COMMIT: BugInfo =
    BugInfo { name: "first-commit", summary: "ignores commits once it has one", ..EARLY_ANSWER };
const LOST_ACKS: BugInfo =
    BugInfo { name: "lost-acks", summary: "ignores all acks of some elements", ..EARLY_ANSWER };
/// A correct variant.
const ONE_AT_A_TIME: BugInfo = BugInfo {
    name: "one-at-a-time",
    summary: "delivers only the first element, and ignores the first ack of some",
    ..EARLY_ANSWER
};

impl Protocol for Store {
    type Message = ();
    type Timer = ();
    type Record = Body;
    type Request = Body;
    type Reply = Value;
    type Probe = ();
}

impl System for Store {
    type Protocol = Store;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "store",
            nodes: 1,
            workloads: &[
                "append",
                "rw-register",
                "queue",
                "fifo-queue",
                "at-least-once-queue",
                "ack-queue",
                "records",
                "watch",
                "kafka",
                "mutex",
                "fenced-mutex",
                "unique-ids",
            ],
            settle: 2 * VISIBILITY_TIMEOUT,
            bugs: &[EARLY_ANSWER, VOLATILE_RELEASE, FIRST_COMMIT, LOST_ACKS, ONE_AT_A_TIME],
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(_: &Setup, records: Vec<Body>) -> Result<Box<dyn Node<Self>>, BootError> {
        let mut state = State::default();
        for record in records {
            // Only an acquire can fail now, if the release before it was not stored.
            drop(state.apply(&record, Time::ZERO));
        }
        Ok(Box::new(state))
    }
}

#[derive(Default)]
pub(crate) struct State {
    /// Registers, lists, queues, logs and the owners of locks, by their keys.
    values: BTreeMap<String, Value>,
    /// The offsets that consumers committed.
    committed: BTreeMap<String, Value>,
    /// The last id or fencing token.
    last: u64,
    /// Until when each received element is hidden.
    hidden: BTreeMap<String, Time>,
    /// The elements that have had an `ack`.
    acked: BTreeSet<u64>,
    /// The changes that a watch shows. The first has revision 1.
    changes: Vec<Value>,
}

impl Node<Store> for State {
    fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<'_, Store>) {}

    fn on_request(&mut self, ticket: Ticket, request: Body, cx: &mut Context<'_, Store>) {
        if let Some(reply) = self.reply_without_effect(&request, cx) {
            return cx.reply(ticket, reply);
        }
        let reply = match self.apply(&request, cx.now()) {
            Ok(reply) => reply,
            Err(error) => return cx.refuse(ticket, error),
        };
        if cx.has(VOLATILE_RELEASE) && request["type"] == "release" {
            cx.reply(ticket, reply);
        } else if cx.has(EARLY_ANSWER) {
            cx.reply(ticket, reply);
            cx.persist(request);
        } else {
            cx.persist(request);
            cx.reply(ticket, reply);
        }
    }
}

impl State {
    /// The reply to a request that a variant of the store ignores.
    fn reply_without_effect(&mut self, request: &Body, cx: &mut Context<'_, Store>) -> Option<Value> {
        let kind = request["type"].as_str()?;
        let is_ignored = match kind {
            "commit_offsets" => cx.has(FIRST_COMMIT) && !self.committed.is_empty(),
            "ack" => {
                let element = request["value"].as_u64()?;
                let is_first = self.acked.insert(element);
                element % 40 == 0 && (cx.has(LOST_ACKS) || cx.has(ONE_AT_A_TIME) && is_first)
            }
            "receive" if cx.has(ONE_AT_A_TIME) => {
                let first = self.value(request).get(0)?.to_string();
                self.hidden.get(&first).is_some_and(|end| *end > cx.now())
            }
            _ => false,
        };
        is_ignored.then(|| json!({"type": format!("{kind}_ok"), "value": null}))
    }

    /// The value under the key that a request names.
    fn value(&mut self, request: &Body) -> &mut Value {
        self.values.entry(request["key"].to_string()).or_default()
    }

    fn apply(&mut self, request: &Body, now: Time) -> Result<Value, RpcError> {
        let field = |name: &str| request.get(name).cloned().unwrap_or_default();
        let list = |value: &mut Value| match value {
            Value::Array(list) => std::mem::take(list),
            _ => Vec::new(),
        };
        Ok(match request["type"].as_str().unwrap_or_default() {
            "txn" => {
                let list = field("txn");
                let list = list.as_array().expect("a list of micro-ops");
                let done: Vec<Value> = list.iter().map(|micro_op| self.micro_op(micro_op)).collect();
                json!({"type": "txn_ok", "txn": done})
            }
            "enqueue" => {
                push(self.value(request), field("value"));
                json!({"type": "enqueue_ok"})
            }
            "dequeue" => {
                let queue = self.value(request);
                let mut elements = list(queue);
                let first = if elements.is_empty() { Value::Null } else { elements.remove(0) };
                *queue = elements.into();
                json!({"type": "dequeue_ok", "value": first})
            }
            "receive" => self.receive(request, now),
            "ack" => {
                let queue = self.value(request);
                *queue = list(queue).into_iter().filter(|element| *element != field("value")).collect();
                json!({"type": "ack_ok"})
            }
            "create" => {
                self.last += 1;
                self.values.insert(self.last.to_string(), field("value"));
                json!({"type": "create_ok", "id": self.last})
            }
            "fetch" => json!({"type": "fetch_ok", "value": self.values.get(&field("id").to_string())}),
            kind @ ("put" | "delete" | "range" | "watch" | "compact") => self.with_revisions(kind, request),
            "generate" => {
                self.last += 1;
                json!({"type": "generate_ok", "id": self.last})
            }
            "acquire" => {
                let owner = self.value(request);
                if !owner.is_null() {
                    return Err(RpcError::new(ErrorCode::PreconditionFailed, "it is taken"));
                }
                *owner = field("owner");
                self.last += 1;
                json!({"type": "acquire_ok", "token": self.last})
            }
            "release" => {
                let owner = self.value(request);
                if *owner != field("owner") {
                    return Err(RpcError::new(ErrorCode::PreconditionFailed, "another one holds it"));
                }
                *owner = Value::Null;
                json!({"type": "release_ok"})
            }
            "send" => json!({"type": "send_ok", "offset": push(self.value(request), field("msg"))}),
            "poll" => {
                let offsets = field("offsets");
                let log = |(key, from): (&String, &Value)| {
                    let messages = self.values.get(&json!(key).to_string())?.as_array()?;
                    let from = from.as_u64()? as usize;
                    // A few at a time, so that consumers must come back for more.
                    let entries: Vec<Value> = messages
                        .iter()
                        .enumerate()
                        .skip(from)
                        .take(20)
                        .map(|(at, message)| json!([at, message]))
                        .collect();
                    Some((key.clone(), entries.into()))
                };
                let logs: Body =
                    offsets.as_object().expect("offsets by key").iter().filter_map(log).collect();
                json!({"type": "poll_ok", "msgs": logs})
            }
            "commit_offsets" => {
                self.committed.extend(field("offsets").as_object().expect("offsets by key").clone());
                json!({"type": "commit_offsets_ok"})
            }
            "list_committed_offsets" => {
                json!({"type": "list_committed_offsets_ok", "offsets": self.committed})
            }
            _ => return Err(RpcError::new(ErrorCode::NotSupported, "unknown")),
        })
    }

    fn receive(&mut self, request: &Body, now: Time) -> Value {
        let queue = self.value(request).as_array().cloned().unwrap_or_default();
        let is_visible =
            |element: &Value| self.hidden.get(&element.to_string()).is_none_or(|end| *end <= now);
        let element = queue.into_iter().find(is_visible).unwrap_or_default();
        self.hidden.insert(element.to_string(), now + VISIBILITY_TIMEOUT);
        json!({"type": "receive_ok", "value": element})
    }

    /// Serves the requests of the workload `watch`.
    fn with_revisions(&mut self, kind: &str, request: &Body) -> Value {
        let key = request.get("key").and_then(Value::as_str).unwrap_or_default();
        let next = self.changes.len() + 1;
        match kind {
            "put" => {
                self.values.insert(key.to_owned(), json!([request["value"], next]));
                self.changes.push(json!([next, "put", key, request["value"]]));
                json!({"type": "put_ok", "revision": next})
            }
            "delete" => {
                let revision = self.values.remove(key).map(|_| next);
                self.changes.extend(revision.map(|revision| json!([revision, "delete", key])));
                json!({"type": "delete_ok", "revision": revision})
            }
            "range" => json!({"type": "range_ok", "revision": next - 1, "kvs": self.values}),
            "watch" => {
                let is_asked = |change: &&Value| change[0].as_u64() >= request["revision"].as_u64();
                json!({"type": "watch_ok", "events": self.changes.iter().filter(is_asked).collect::<Vec<_>>()})
            }
            _ => json!({"type": "compact_ok"}),
        }
    }

    fn micro_op(&mut self, micro_op: &Value) -> Value {
        let value = self.values.entry(micro_op[1].to_string()).or_default();
        match micro_op[0].as_str() {
            Some("r") => return json!(["r", micro_op[1], value]),
            Some("append") => {
                push(value, micro_op[2].clone());
            }
            _ => *value = micro_op[2].clone(),
        }
        micro_op.clone()
    }
}

/// Appends to a list, which need not exist yet. Returns the index of the new element.
fn push(value: &mut Value, element: Value) -> usize {
    match value {
        Value::Array(list) => {
            list.push(element);
            list.len() - 1
        }
        other => {
            *other = json!([element]);
            0
        }
    }
}

fn verdict(workload: &str, bugs: &str, seed: u64) -> RunVerdict {
    let plan = format!(
        r#"{{"version":1,"system":"store","workload":"{workload}","bugs":{bugs},"time-limit":"3s","rate":300,"concurrency":6,"seed":{seed},
            "nemesis":{{"kinds":["power-off"],"interval":"300ms"}}}}"#
    );
    let file = parse("test", &plan).unwrap();
    let plan = Request::new(file).resolve_or(0).unwrap();
    in_memory(&plan, Limits::default(), &AtomicBool::new(false)).unwrap()
}

#[test]
fn lost_writes_are_found_by_every_workload() {
    crate::register_systems();
    for workload in Store::info().workloads {
        for seed in 0..5 {
            let verdict = verdict(workload, "[]", seed);
            assert_eq!(verdict.valid, Validity::Valid, "{workload}, seed {seed}: {}", verdict.summary);
        }
        let is_found = |seed| verdict(workload, r#"["early-answer"]"#, seed).valid == Validity::Invalid;
        assert!((0..10).any(is_found), "{workload}: no lost write was found");
    }
}

#[test]
fn the_final_requests_show_whether_locks_are_free_and_queues_are_empty() {
    crate::register_systems();
    for (workload, bug, anomaly) in [
        ("mutex", "volatile-release", "unreadable"),
        ("kafka", "first-commit", "lost-commit"),
        ("ack-queue", "lost-acks", "stuck-element"),
    ] {
        let is_found = |seed: &u64| {
            let verdict = verdict(workload, &format!("[{bug:?}]"), *seed);
            verdict.checkers.iter().flat_map(|checker| &checker.anomalies).any(|one| one.name == anomaly)
        };
        let found = (0..10).filter(is_found).count();
        // A commit with an unknown outcome exempts its log, and a short run has few logs.
        assert!(found >= 7, "{bug} was found in {found} of 10 seeds");
    }
    for seed in 0..3 {
        let verdict = verdict("ack-queue", r#"["one-at-a-time"]"#, seed);
        assert_eq!(verdict.valid, Validity::Valid, "seed {seed}: {}", verdict.summary);
    }
}

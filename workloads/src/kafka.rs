//! Logs like those of Kafka: send messages, and poll them from an offset on.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rashomon_core::generator::{Choice, Generator, GeneratorContext, Invocation, Keys, Next, WorkloadOption};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Rng, SmallMap, Value};
use serde_json::json;

use crate::Field;
use crate::options::{self, Reads};
use crate::rehearsal::{Rehearsal, Step, has_content};
use crate::workload::{Request, RequestExample, ValuesPerReply, Workload, WorkloadInfo, expect_type};

/// The kafka workload, with the messages of Maelstrom: each key is a log, and a message has an offset in it.
///
/// Each client is also a consumer. It is *assigned* some keys, asks for their committed offsets and polls
/// from there on. Now and then it commits what it has polled. The operations are those of Jepsen: a list with
/// one micro-op, such as `["send", key, message]`. A poll is invoked with the offsets that it asks for,
/// `["poll", null, {key: offset}]`.
///
/// At the end of a run, a new consumer at each node polls every log from its beginning to its end.
#[derive(Debug)]
pub struct Kafka {
    keys: Keys,
    last_sent: i64,
    consumers: SmallMap<usize, Consumer>,
    /// The highest acknowledged offset of each log.
    sent: Offsets,
    commits: Commits,
}

/// The offsets that must be listed in the end. Of two commits that overlap, either may win.
#[derive(Debug, Default)]
struct Commits {
    /// The last commit of each log, unless another has overlapped it.
    last: Offsets,
    /// For each log the event up to which a commit may have taken effect.
    until: BTreeMap<String, u64>,
    /// The event with which the latest commit of each thread began.
    began: SmallMap<usize, u64>,
}

impl Commits {
    fn update(&mut self, thread: usize, op: &Op) {
        match op.kind {
            Kind::Invoke => drop(self.began.insert(thread, op.index)),
            Kind::Fail => {}
            Kind::Ok | Kind::Info => {
                for (key, offset) in offsets(&op.value).unwrap_or_default() {
                    let until = self.until.entry(key.clone()).or_default();
                    if op.kind == Kind::Ok && self.began.get(&thread) >= Some(until) {
                        self.last.insert(key, offset);
                    } else {
                        self.last.remove(&key);
                    }
                    *until = if op.kind == Kind::Ok { op.index.max(*until) } else { u64::MAX };
                }
            }
        }
    }
}

/// The offsets of a client.
#[derive(Debug, Default)]
pub(crate) struct Consumer {
    /// The next offset to poll of each assigned key.
    pub(crate) next: Offsets,
    /// The last offset that was polled of each key since the last commit.
    pub(crate) uncommitted: Offsets,
}

pub(crate) type Offsets = BTreeMap<String, u64>;

/// A `poll` counts as a read.
const OPTIONS: &[WorkloadOption] = &options::keyed(Reads.of(40, (30, 80)), 4);
/// The most keys that a consumer polls.
const MAX_ASSIGNED: usize = 3;
/// The most bytes of keys in one commit. That is enough for the longest keys that a consumer polls.
const MAX_COMMITTED_BYTES: usize = 3 << 10;
/// How many logs a consumer polls in one request at the end of a run.
const LOGS_AT_ONCE: usize = 4;

impl Kafka {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "kafka",
        summary: "send unique messages to logs, and poll the logs from committed offsets on",
        notes: "Each key is a log. `poll` returns the messages from the given offset on, as `[offset, \
                message]`. It may return only a few messages or none, but must keep their order and skip no \
                message.\n\n\
                `commit_offsets` stores the offset of the last processed message of each key. A reply may \
                leave out a key that has no messages, or no committed offset.\n\n\
                Each message has exactly one offset. Offsets are not negative and may have gaps. The \
                messages that one client sends to a log must get increasing offsets. \
                `list_committed_offsets` may be stale, but not forever. It returns a committed offset, \
                or else 0 or a negative number.\n\n\
                A `poll` must return only the logs that it asks for. In the end, every node must \
                return every acknowledged message.",
        ops: &["assign", "send", "poll", "commit"],
        requests: &[
            RequestExample {
                request: r#"{"type":"send","key":"0","msg":7}"#,
                reply: r#"{"type":"send_ok","offset":3}"#,
            },
            RequestExample {
                request: r#"{"type":"poll","offsets":{"0":2}}"#,
                reply: r#"{"type":"poll_ok","msgs":{"0":[[2,5],[3,7]]}}"#,
            },
            RequestExample {
                request: r#"{"type":"commit_offsets","offsets":{"0":3}}"#,
                reply: r#"{"type":"commit_offsets_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"list_committed_offsets","keys":["0"]}"#,
                reply: r#"{"type":"list_committed_offsets_ok","offsets":{"0":3}}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["kafka", "stats", "availability"],
        make: || Box::new(Kafka::new()),
        values_per_reply: Some(ValuesPerReply::OfKeys(4)),
        fields: &[Field::unique("msg"), Field::of_client("offsets")],
        ..WorkloadInfo::DEFAULT
    };

    /// Creates the workload for one run.
    pub fn new() -> Kafka {
        Kafka {
            keys: Keys::of(OPTIONS),
            last_sent: 0,
            consumers: SmallMap::new(),
            sent: Offsets::new(),
            commits: Commits::default(),
        }
    }
}

impl Default for Kafka {
    fn default() -> Kafka {
        Kafka::new()
    }
}

pub(crate) fn invocation(f: &'static str, value: Value) -> Invocation {
    Invocation { f: f.into(), key: None, value, node: None }
}

pub(crate) fn poll(offsets: &Offsets) -> Invocation {
    invocation("poll", json!([["poll", null, offsets]]))
}

/// Parses an object that maps keys to offsets.
pub(crate) fn offsets(value: &Value) -> Option<Offsets> {
    let offset = |(key, offset): (&String, &Value)| Some((key.clone(), offset.as_u64()?));
    by_key(value)?.iter().map(offset).collect()
}

/// Parses the committed offsets of a reply. A negative one means that the log has none.
fn listed_offsets(value: &Value) -> Option<Offsets> {
    let mut listed = by_key(value)?;
    listed.retain(|_, offset| !offset.as_i64().is_some_and(i64::is_negative));
    offsets(&listed.into())
}

/// The entries of a JSON object, without those that are `null`. Programs in Go may write `null` for an empty
/// list or object, so `null` itself counts as an empty object.
fn by_key(value: &Value) -> Option<Body> {
    let mut entries = if value.is_null() { Body::new() } else { value.as_object()?.clone() };
    entries.retain(|_, entry| !entry.is_null());
    Some(entries)
}

/// Whether the result of a poll has any message.
pub(crate) fn has_messages(result: &Value) -> bool {
    has_content(&result[0][1])
}

/// The last offset of each log that a poll returned, by key.
fn last_polled(completion: &Op) -> Offsets {
    let logs = completion.value[0][1].as_object();
    let last = |(key, log): (&String, &Value)| {
        let offsets = log.as_array()?.iter().filter_map(|entry| entry[0].as_u64());
        Some((key.clone(), offsets.max()?))
    };
    logs.into_iter().flatten().filter_map(last).collect()
}

impl Consumer {
    /// The offsets to commit. A system may store them in one record, so some are left out if keys are long.
    fn next_commit(&self) -> BTreeMap<&String, &u64> {
        let mut bytes = 0;
        let fits = |(key, _): &(&String, &u64)| {
            bytes += key.len();
            bytes <= MAX_COMMITTED_BYTES
        };
        self.uncommitted.iter().take_while(fits).collect()
    }

    /// Advances the consumer's offsets past the messages that a poll returned.
    pub(crate) fn advance(&mut self, polled: &Op) {
        for (key, last) in last_polled(polled) {
            self.next.insert(key.clone(), last.saturating_add(1));
            self.uncommitted.insert(key, last);
        }
    }
}

/// The logs that a `send` or a `poll` uses.
fn logs_of(invocation: &Invocation) -> Vec<&str> {
    let step = &invocation.value[0];
    let polled = step[2].as_object().into_iter().flat_map(|offsets| offsets.keys().map(String::as_str));
    step[1].as_str().into_iter().chain(polled).collect()
}

impl Generator<Invocation> for Kafka {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let thread = context.thread();
        let consumer = self.consumers.entry(thread).or_default();
        let invocation = match self.keys.choose(context.rng) {
            choice if matches!(choice, Choice::Write(..8)) || consumer.next.is_empty() => {
                let count = context.rng.random_range(1..=MAX_ASSIGNED);
                let keys: BTreeSet<String> = (0..count).map(|_| self.keys.draw(context.rng)).collect();
                invocation("assign", json!(keys))
            }
            Choice::Write(..33) if !consumer.uncommitted.is_empty() => {
                invocation("commit", json!(consumer.next_commit()))
            }
            Choice::Write(_) => {
                self.last_sent += 1;
                invocation("send", json!([["send", self.keys.draw(context.rng), self.last_sent]]))
            }
            Choice::Read(_) => poll(&consumer.next),
        };
        Next::Do(thread, invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        if op.f == "commit" {
            self.commits.update(thread, op);
        }
        let consumer = self.consumers.entry(thread).or_default();
        match (op.kind, op.f.as_str()) {
            (Kind::Ok, "send") => {
                let key = op.value[0][1].as_str().unwrap_or_default();
                let highest = self.sent.entry(key.to_owned()).or_default();
                *highest = op.value[0][2][0].as_u64().unwrap_or_default().max(*highest);
            }
            (Kind::Ok, "assign") => {
                let committed = offsets(&op.value["offsets"]).unwrap_or_default();
                let keys = op.value["keys"].as_array().into_iter().flatten().filter_map(Value::as_str);
                let next = |key: &str| {
                    let known = consumer.next.get(key).or(committed.get(key));
                    (key.to_owned(), known.copied().unwrap_or(0))
                };
                consumer.next = keys.map(next).collect();
            }
            (Kind::Ok, "poll") => consumer.advance(op),
            (Kind::Ok, "commit") => consumer.uncommitted.clear(),
            // After an unknown outcome, a new client process replaces this one, and needs its own assignment.
            (Kind::Info, _) => {
                self.consumers.remove(&thread);
                if op.f == "send" {
                    self.keys.info(op.value[0][1].as_str().unwrap_or_default());
                }
            }
            _ => {}
        }
    }
}

/// The keys in the value of an `assign`. That value is a list of keys, or an object with `keys` if the
/// consumer seeks to the beginning.
fn assigned(value: &Value) -> &Value {
    value.get("keys").unwrap_or(value)
}

impl Workload for Kafka {
    fn request(&self, invocation: &Invocation) -> Request {
        let value = &invocation.value;
        match &*invocation.f {
            "assign" => {
                Request::new("list_committed_offsets", [("keys", assigned(value).clone())]).read_only()
            }
            "poll" => Request::new("poll", [("offsets", value[0][2].clone())]).read_only(),
            "commit" => Request::new("commit_offsets", [("offsets", value.clone())]),
            _ => Request::new("send", [("key", value[0][1].clone()), ("msg", value[0][2].clone())]),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        let value = &invocation.value;
        let field = |name: &str| reply.get(name).unwrap_or(&Value::Null);
        match &*invocation.f {
            "assign" => {
                expect_type(reply, "list_committed_offsets_ok")?;
                let committed = reply.get("offsets").and_then(listed_offsets).ok_or_else(|| {
                    format!("list_committed_offsets_ok with the offsets {}", field("offsets"))
                })?;
                Ok(json!({"keys": assigned(value), "offsets": committed}))
            }
            "poll" => {
                expect_type(reply, "poll_ok")?;
                let is_entry = |entry: &Value| matches!(entry.as_array().map(Vec::as_slice), Some([offset, message]) if offset.is_u64() && message.is_i64());
                let is_log = |(key, log): (&String, &Value)| {
                    value[0][2].get(key).is_some()
                        && log.as_array().is_some_and(|log| log.iter().all(is_entry))
                };
                match reply.get("msgs").and_then(by_key) {
                    Some(logs) if logs.iter().all(is_log) => Ok(json!([["poll", logs]])),
                    _ => Err("`msgs` does not have lists of [offset, msg] for the keys asked for".to_owned()),
                }
            }
            "commit" => expect_type(reply, "commit_offsets_ok").map(|()| value.clone()),
            _ => {
                expect_type(reply, "send_ok")?;
                let offset = field("offset");
                if !offset.is_u64() {
                    return Err(format!("send_ok with the offset {offset}"));
                }
                Ok(json!([["send", value[0][1], [offset, value[0][2]]]]))
            }
        }
    }

    fn shares_key(&self, one: &Invocation, other: &Invocation) -> bool {
        let others = logs_of(other);
        logs_of(one).iter().any(|log| others.contains(log))
    }

    fn keys(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        invocation.f == "send"
    }

    fn first_reads(&self) -> Vec<Invocation> {
        let from_start = |keys: &[String]| poll(&keys.iter().map(|key| (key.clone(), 0)).collect());
        self.keys.all().chunks(LOGS_AT_ONCE).map(from_start).collect()
    }

    fn shows_data(&self, result: &Value) -> bool {
        has_messages(result)
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        let log = &rehearsal.key;
        Some(match rehearsal.done.len() {
            0 => Step::send(invocation("assign", json!([log]))),
            1 => {
                self.last_sent += 1;
                Step::send(invocation("send", json!([["send", log, self.last_sent]])))
            }
            2 => Step::send(poll(&[(log.clone(), 0)].into())).shows("the message", has_messages).may_lag(),
            3 => Step::send(invocation("commit", json!(last_polled(&rehearsal.done[2].1)))),
            _ => return None,
        })
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let assign = |keys: &[String]| invocation("assign", json!({"keys": keys, "seek-to-beginning": true}));
        self.keys.all().chunks(LOGS_AT_ONCE).map(assign).collect()
    }

    /// Continues the final reads: polls the assigned logs from offset 0, until a poll returns no more
    /// messages.
    fn after_final(&self, invocation: &Invocation, completion: &Op) -> Option<Invocation> {
        if completion.kind != Kind::Ok {
            return Some(invocation.clone());
        }
        if invocation.f == "assign" {
            let keys = assigned(&invocation.value).as_array().into_iter().flatten().filter_map(Value::as_str);
            return Some(poll(&keys.map(|key| (key.to_owned(), 0)).collect()));
        }
        let asked = offsets(&invocation.value[0][2]).unwrap_or_default();
        let mut consumer = Consumer { next: asked, uncommitted: Offsets::new() };
        consumer.advance(completion);
        (!consumer.uncommitted.is_empty()).then(|| poll(&consumer.next))
    }

    fn is_behind(&self, invocation: &Invocation, completion: &Op) -> bool {
        if invocation.f == "poll" {
            let asked = offsets(&invocation.value[0][2]).unwrap_or_default();
            return last_polled(completion).is_empty()
                && asked.iter().any(|(key, next)| self.sent.get(key) >= Some(next));
        }
        let mut keys = assigned(&invocation.value).as_array().into_iter().flatten().filter_map(Value::as_str);
        keys.any(|key| {
            let listed = completion.value["offsets"][key].as_u64().unwrap_or_default();
            self.commits.last.get(key) > Some(&listed)
        })
    }

    fn adopt(&mut self, thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        let (consumer, typed) = (self.consumers.entry(thread).or_default(), &invocation.value);
        invocation.value = match &*invocation.f {
            "send" => json!([["send", typed["key"], typed["msg"]]]),
            "poll" if consumer.next.is_empty() => return Err("`assign` logs to this client first".to_owned()),
            "poll" => poll(&consumer.next).value,
            "commit" if consumer.uncommitted.is_empty() => {
                return Err("`poll` some messages first".to_owned());
            }
            "commit" => json!(consumer.uncommitted),
            _ => return Ok(()),
        };
        Ok(())
    }

    fn has_state(&self, _thread: usize) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Process, Seed, Time};

    use super::*;

    #[test]
    fn a_negative_offset_in_a_list_means_that_nothing_is_committed() {
        assert_eq!(listed_offsets(&json!({"0": -1, "1": 4})), Some([("1".to_owned(), 4)].into()));
        assert_eq!(listed_offsets(&json!({"0": "-1"})), None);
    }

    fn op(invocation: &Invocation, kind: Kind, value: Value) -> Op {
        Op {
            index: 0,
            time: Time::ZERO,
            kind,
            process: Process::Client(0),
            f: invocation.f.to_string(),
            value,
            key: None,
            error: None,
            node: None,
        }
    }

    /// Generates invocations for thread 0 until one has the name `f`, and returns it.
    fn next(kafka: &mut Kafka, f: &str) -> Invocation {
        let mut rng = Seed(5).rng();
        loop {
            let mut context = GeneratorContext {
                now: Time::ZERO,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[0],
                threads: 1,
                rng: &mut rng,
            };
            match kafka.next(&mut context) {
                Next::Do(0, invocation) if invocation.f == f => return invocation,
                Next::Do(..) => {}
                other => panic!("{other:?}"),
            }
        }
    }

    fn answer(kafka: &mut Kafka, invocation: &Invocation, reply: &Value) -> Op {
        let value = kafka.response(invocation, reply.as_object().unwrap()).unwrap();
        let op = op(invocation, Kind::Ok, value);
        kafka.update(0, &op);
        op
    }

    #[test]
    fn a_consumer_polls_from_its_committed_offsets_on() {
        let mut kafka = Kafka::new();
        let assign = next(&mut kafka, "assign");
        let key = assign.value[0].as_str().unwrap().to_owned();
        let committed = json!({"type": "list_committed_offsets_ok", "offsets": {key.as_str(): 4}});
        answer(&mut kafka, &assign, &committed);
        let first = next(&mut kafka, "poll");
        assert_eq!(first.value[0][2][&key], 4);
        answer(&mut kafka, &first, &json!({"type": "poll_ok", "msgs": {key.as_str(): [[4, 1], [6, 2]]}}));
        assert_eq!(next(&mut kafka, "poll").value[0][2][&key], 7);
        let commit = next(&mut kafka, "commit");
        assert_eq!(commit.value, json!({key.as_str(): 6}));
        kafka.update(0, &op(&commit, Kind::Info, commit.value.clone()));
        assert!(kafka.consumers.is_empty(), "the next process starts anew");
    }

    #[test]
    fn a_final_consumer_polls_to_the_end_of_each_log() {
        let mut kafka = Kafka::new();
        let assign = kafka.final_reads().remove(0);
        let reply = json!({"type": "list_committed_offsets_ok", "offsets": {}});
        let assigned = answer(&mut kafka, &assign, &reply);
        let first = kafka.after_final(&assign, &assigned).unwrap();
        assert_eq!(first.value, json!([["poll", null, {"0": 0, "1": 0, "2": 0, "3": 0}]]));
        assert_eq!(kafka.after_final(&first, &op(&first, Kind::Fail, Value::Null)).as_ref(), Some(&first));
        let some = answer(&mut kafka, &first, &json!({"type": "poll_ok", "msgs": {"1": [[0, 9]]}}));
        let second = kafka.after_final(&first, &some).unwrap();
        assert_eq!(second.value, json!([["poll", null, {"0": 0, "1": 1, "2": 0, "3": 0}]]));
        let none = answer(&mut kafka, &second, &json!({"type": "poll_ok", "msgs": {"1": []}}));
        assert_eq!(kafka.after_final(&second, &none), None);
    }

    #[test]
    fn an_invalid_reply_is_an_error() {
        let kafka = Kafka::new();
        let poll = poll(&Offsets::from([("0".to_owned(), 0)]));
        let wrong = |msgs: Value| {
            kafka.response(&poll, json!({"type": "poll_ok", "msgs": msgs}).as_object().unwrap()).is_err()
        };
        assert!(!wrong(json!({"0": [[0, 1]]})));
        assert!(wrong(json!({"1": [[0, 1]]})), "this log was not asked for");
        assert!(wrong(json!({"0": [[0]]})));
        assert!(wrong(json!({"0": [["a", 1]]})));
        assert!(wrong(json!([])));
        let send = invocation("send", json!([["send", "0", 3]]));
        assert!(kafka.response(&send, json!({"type": "send_ok"}).as_object().unwrap()).is_err());
    }
}

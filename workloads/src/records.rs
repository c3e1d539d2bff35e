//! Records whose ids the server assigns, as in a REST API. A record may also be a job that must finish.
//! In the workload `write-once`, the records are keys of a store, which the clients choose.

use std::collections::{BTreeMap, VecDeque};

use rand::RngExt;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::{Body, MISSING, Meaning, PENDING};
use rashomon_core::{Kind, Op, Rng, Time, Value};
use serde_json::json;

use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, ValuesPerReply, Workload, WorkloadInfo, expect_type};
use crate::{Backlog, Field, Register, Sightings};

/// Values begin above this number, so that they differ from serial ids, and are long enough for a title.
const FIRST: i64 = 1000;
/// Number of the first write-once keys that are checked for old data.
const FIRST_READS: i64 = 100;
/// Number of the latest records that are fetched again after a crash.
const RECENT: usize = 8;
/// Maximum number of keys that are read although their write was aborted.
const MAX_ABORTED: usize = 16;
/// A write-once key gets a value that is larger by this much, so that no value is also a key.
const VALUE_OFFSET: i64 = 70_000_000;

/// The records workload. Each record has a unique value, which is also the key of its operations.
#[derive(Debug, Default)]
pub struct Records {
    /// Whether this is `write-once`. The key of a record is then its id, and differs from its value.
    is_write_once: bool,
    created: i64,
    /// What is added to the number of each record, to keep it from the keys of earlier runs.
    offset: i64,
    /// The acknowledged records.
    by_value: BTreeMap<i64, Record>,
    /// The records that were not seen complete yet, in the order in which clients fetch them.
    due: VecDeque<i64>,
    backlog: Backlog,
    /// The first write-once keys whose write was aborted. The final reads must not find them.
    aborted: Vec<i64>,
    sightings: Option<Sightings>,
}

#[derive(Debug, Default)]
struct Record {
    id: Value,
    acknowledged: Time,
    /// Whether a fetch has found the record complete. If not, the run is still waiting for it, or has given
    /// up.
    is_seen: bool,
}

impl Records {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "records",
        summary: "create records with unique values, and fetch them by the ids that the server has made",
        notes: "The server chooses each id, which is a string or an integer. For an unknown id, `fetch` \
                returns the `value` `null`.\n\n\
                A record can also stand for a background job. While the job has not finished, the reply to \
                `fetch` has the job's state as a string in `pending`. If a finished job has no value, the \
                reply has `\"done\":true`. [A recipe](../recipes/rest-api.md) maps these requests to HTTP.\n\n\
                No id may be given out twice, even after a crash. A record may be missing or pending for \
                a while, but must never have another value. In the end, every acknowledged record must \
                be found, and every job must have finished.",
        ops: &["create", "fetch"],
        requests: &[
            RequestExample {
                request: r#"{"type":"create","value":1007}"#,
                reply: r#"{"type":"create_ok","id":"f3a9"}"#,
            },
            RequestExample {
                request: r#"{"type":"fetch","id":"f3a9"}"#,
                reply: r#"{"type":"fetch_ok","value":1007}"#,
            },
        ],
        checkers: &["records", "stats", "availability"],
        make: || Box::<Records>::default(),
        fields: &[Field::unique("value")],
        ..WorkloadInfo::DEFAULT
    };

    /// Keys that are written once, for stores whose reads may lag.
    pub const WRITE_ONCE: WorkloadInfo = WorkloadInfo {
        name: "write-once",
        summary: "write each key once; a read may lag, but no acknowledged write may be lost",
        notes: "Use this workload for a store that answers reads from its own copy, as the followers of many \
                implementations of Raft do. Every system that supports `read-write` supports it too.\n\n\
                A read may return `null` while a write has not reached its node, but never another value. In \
                the end, every node must return every acknowledged write. If a node may lag for more than a \
                second without a fault, set `settle`.",
        ops: Register::SESSIONS.ops,
        requests: Register::READ_WRITE.requests,
        checkers: &["write-once", "stats", "availability"],
        make: || Box::new(Records { is_write_once: true, ..Records::default() }),
        values_per_reply: Some(ValuesPerReply::Fixed(1)),
        ..Records::INFO
    };

    /// The name of the operation that stores a record.
    fn write_operation(&self) -> &'static str {
        if self.is_write_once { "write" } else { "create" }
    }

    fn create(&mut self) -> Invocation {
        self.created += 1;
        let number = FIRST + self.offset + self.created;
        let value = if self.is_write_once { FIRST + self.created + VALUE_OFFSET } else { number };
        Invocation::new(self.write_operation(), number.to_string(), value)
    }

    fn fetch(&self, number: i64) -> Invocation {
        Invocation::new(self.backlog_operation(), number.to_string(), Value::Null)
    }

    /// Accepts a typed operation of `write-once`.
    fn adopt_key(&mut self, invocation: &Invocation) -> Result<(), String> {
        let key = number(invocation.key.as_ref()).ok_or("the keys of this workload are numbers")?;
        if invocation.f == "write" && self.by_value.contains_key(&key) {
            return Err(format!("the key {key} is written already"));
        }
        self.created = self.created.max(key.saturating_sub(FIRST));
        Ok(())
    }

    fn next_due(&mut self) -> Option<i64> {
        let number = std::iter::from_fn(|| self.due.pop_front()).find(|number| self.backlog.has(*number))?;
        self.due.push_back(number);
        Some(number)
    }
}

fn number(key: Option<&String>) -> Option<i64> {
    key?.parse().ok()
}

/// Whether the result of a fetch shows a record that exists and has finished.
fn is_complete(result: &Value) -> bool {
    !result.is_object() && !result.is_null()
}

impl Generator<Invocation> for Records {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        // Fetches of the backlog outnumber new records, so that it grows only if the system is behind.
        let draw = context.rng.random_range(0..6_u8);
        let due = (draw < 3).then(|| self.next_due()).flatten();
        let any =
            self.by_value.range(FIRST + self.offset + context.rng.random_range(0..=self.created)..).next();
        let invocation = match due.or(any.map(|(number, _)| *number).filter(|_| draw == 3)) {
            Some(number) => self.fetch(number),
            None => self.create(),
        };
        Next::Do(context.thread(), invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        let Some(number) = number(op.key.as_ref()) else { return };
        let is_fetch = op.f == self.backlog_operation();
        if let Some(sightings) = &mut self.sightings {
            let is_found = !op.value.is_null() && op.value.get(MISSING).is_none();
            sightings.update(thread, op, is_fetch.then(|| is_found.then_some(number).into_iter().collect()));
        }
        let is_aborted =
            op.kind == Kind::Fail && op.error_code().is_some_and(|code| code.meaning() == Meaning::Answered);
        if op.f == "write" && is_aborted && self.aborted.len() < MAX_ABORTED {
            self.aborted.push(number);
        }
        if op.kind != Kind::Ok {
            return;
        }
        if op.f == self.write_operation() {
            let record = Record { id: op.value.clone(), acknowledged: op.time, ..Record::default() };
            self.by_value.insert(number, record);
            self.backlog.add(op, number);
            self.due.push_back(number);
        } else if let Some(record) = self.by_value.get_mut(&number) {
            record.is_seen |= is_complete(&op.value);
            self.backlog.read(op, |_| is_complete(&op.value));
        }
    }
}

impl Workload for Records {
    fn start_keys_at(&mut self, first: u64) {
        // Otherwise the server chooses the ids.
        if self.is_write_once {
            self.offset = first.cast_signed();
        }
    }

    fn request(&self, invocation: &Invocation) -> Request {
        if self.is_write_once {
            return Register::plain_request(invocation, invocation.key.clone().unwrap_or_default().into());
        }
        if invocation.f == "create" {
            return Request::new("create", [("value", invocation.value.clone())]);
        }
        let record = number(invocation.key.as_ref()).and_then(|number| self.by_value.get(&number));
        Request::new("fetch", [("id", record.map_or_default(|record| record.id.clone()))]).read_only()
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        if self.is_write_once {
            return Register::plain_response(invocation, reply);
        }
        expect_type(reply, &format!("{}_ok", invocation.f))?;
        if invocation.f == "create" {
            let id = reply.get("id").filter(|id| id.is_i64() || id.is_u64() || id.is_string() && *id != "");
            return id.cloned().ok_or_else(|| "`id` is neither an integer nor a non-empty string".to_owned());
        }
        if let Some((name, text)) =
            [PENDING, MISSING].iter().find_map(|name| Some((*name, reply.get(*name)?.as_str()?)))
        {
            return Ok(json!({name: text}));
        }
        match reply.get("value") {
            Some(Value::Null) => Ok(json!({MISSING: "`value` is null"})),
            // Accept whole numbers such as 1007.0, as a decimal column of a database returns them.
            Some(value) if let Some(number) = value.as_f64().filter(|number| number.fract() == 0.0) => {
                Ok((number as i64).into())
            }
            None if reply.get("done") == Some(&true.into()) => Ok("done".into()),
            _ => Err("`value` is not an integer".to_owned()),
        }
    }

    fn backlog(&mut self) -> Option<&mut Backlog> {
        Some(&mut self.backlog)
    }

    fn backlog_operation(&self) -> &'static str {
        if self.is_write_once { "read" } else { "fetch" }
    }

    /// A crash most likely loses the latest records, so the next recovery check must fetch them again.
    fn observe_crash(&mut self) {
        for (number, record) in self.by_value.iter_mut().rev().take(RECENT) {
            if std::mem::take(&mut record.is_seen) {
                self.backlog.insert(Some(number.to_string()), *number, record.acknowledged);
                self.due.push_back(*number);
            }
        }
    }

    /// A `fetch` needs an id from the server, so only the keys of `write-once` can be read.
    fn first_reads(&self) -> Vec<Invocation> {
        let count = if self.is_write_once { FIRST_READS } else { 0 };
        (1..=count).map(|number| self.fetch(FIRST + self.offset + number)).collect()
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        match &rehearsal.done[..] {
            [] => Some(Step::send(self.create())),
            [(create, _)] => {
                let value = create.value.clone();
                let text = format!("the value {value}");
                let fetch = Step::send(self.fetch(number(create.key.as_ref())?));
                Some(fetch.shows(text, move |result| *result == value || *result == "done").may_lag())
            }
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.by_value.keys().chain(&self.aborted).map(|number| self.fetch(*number)).collect()
    }

    fn allow_lag(&mut self) {
        self.sightings = Some(Sightings::default());
    }

    fn sightings(&mut self) -> Option<&mut Sightings> {
        self.sightings.as_mut()
    }

    fn is_behind(&self, _invocation: &Invocation, completion: &Op) -> bool {
        let is_acknowledged =
            number(completion.key.as_ref()).is_some_and(|key| self.by_value.contains_key(&key));
        is_acknowledged && !is_complete(&completion.value)
    }

    fn adopt(&mut self, _thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        if self.is_write_once {
            return self.adopt_key(invocation);
        }
        if invocation.f == "create" {
            self.created = self.created.max(invocation.value.as_i64().unwrap_or_default() - FIRST);
            invocation.key = Some(invocation.value.to_string());
            return Ok(());
        }
        let text = |id: &Value| id.as_str().map_or_else(|| id.to_string(), str::to_owned);
        let id = text(&invocation.value["id"]);
        let found = self.by_value.iter().find(|(_, record)| text(&record.id) == id);
        let (number, _) = found.ok_or_else(|| format!("no `create` has returned the id {id}"))?;
        *invocation = Invocation { node: invocation.node, ..self.fetch(*number) };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_in_the_backlog_until_it_is_complete_and_again_after_a_crash() {
        let mut records = Records::default();
        let mut waiting_after = |f: &str, value: Value| {
            let op = Op::new(rashomon_core::Process::Client(0), Kind::Ok, f, value);
            records.update(0, &Op { key: Some("1001".to_owned()), ..op });
            records.backlog.len()
        };
        assert_eq!(waiting_after("create", json!("a")), 1);
        assert_eq!(waiting_after("fetch", json!({"pending": "open"})), 1);
        assert_eq!(waiting_after("fetch", json!(1001)), 0);
        records.observe_crash();
        assert_eq!(records.next_due(), Some(1001));
        records.backlog.forget();
        records.observe_crash();
        assert_eq!(records.next_due(), None);
    }
}

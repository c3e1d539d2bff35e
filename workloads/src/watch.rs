//! Stores like etcd, where every write has a revision: write keys, and watch all changes from a revision on.

use std::collections::BTreeSet;

use rand::RngExt;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Rng, SmallMap, Value};
use serde_json::json;

use crate::Field;
use crate::numbers::Numbers;
use crate::rehearsal::{Rehearsal, Step, has_content};
use crate::workload::{Request, RequestExample, Workload, WorkloadInfo, expect_type, list};

/// The watch workload: every client writes and deletes keys, reads all of them, and watches them.
///
/// A watch is a stream of changes, which the client closes once it has shown the revision that was current
/// when it began. The client's next watch resumes from there, usually through another node. From time to
/// time, a client compacts the store up to the last delete that all clients have seen or will see next. The
/// last watches of a run begin with that delete.
#[derive(Debug, Default)]
pub struct Watch {
    numbers: Numbers,
    /// The revision from which each client watches next.
    next: SmallMap<usize, u64>,
    /// The revisions of deletes that watches have shown.
    deletes: BTreeSet<u64>,
    /// Events before this revision may be gone.
    compacted: u64,
}

/// How many keys there are.
const KEYS: u8 = 5;
/// How many revisions the last watches of a run go back.
const LAST_REVISIONS: u64 = 5_000;

impl Watch {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "watch",
        summary: "write keys of a store with revisions, and watch every change",
        notes: "As in etcd, each write to any key increases the store's *revision*. `delete` returns the \
                revision `null` if the key did not exist.\n\n\
                `watch` returns all changes from the given revision on, at least up to the revision that \
                was current when the request began. The list may also have an entry such as \
                `[10,\"progress\"]`, which promises that all changes up to revision 10 precede it. \
                `compact` lets the store discard older changes: no client watches from an earlier revision \
                afterwards.\n\n\
                A watch lists each change once, in the order of revisions. `range` returns all keys as \
                of its `revision`, each as `[value, revision of its put]`. It must not be stale: its \
                revision is at least that of every write or range that ended before it began.",
        ops: &["put", "delete", "range", "watch", "compact"],
        requests: &[
            RequestExample {
                request: r#"{"type":"put","key":"k1","value":7}"#,
                reply: r#"{"type":"put_ok","revision":9}"#,
            },
            RequestExample {
                request: r#"{"type":"delete","key":"k1"}"#,
                reply: r#"{"type":"delete_ok","revision":10}"#,
            },
            RequestExample {
                request: r#"{"type":"range"}"#,
                reply: r#"{"type":"range_ok","revision":10,"kvs":{"k2":[5,8]}}"#,
            },
            RequestExample {
                request: r#"{"type":"watch","revision":9}"#,
                reply: r#"{"type":"watch_ok","events":[[9,"put","k1",7],[10,"delete","k1"]]}"#,
            },
            RequestExample {
                request: r#"{"type":"compact","revision":9}"#,
                reply: r#"{"type":"compact_ok"}"#,
            },
        ],
        checkers: &["watch", "stats", "availability"],
        make: || Box::new(Watch::default()),
        fields: &[Field::unique("value"), Field::of_client("watch.revision")],
        ..WorkloadInfo::DEFAULT
    };
}

fn invocation(f: &'static str, value: impl Into<Value>) -> Invocation {
    Invocation { f: f.into(), key: None, value: value.into(), node: None }
}

impl Generator<Invocation> for Watch {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let thread = context.thread();
        let key = format!("k{}", context.rng.random_range(0..KEYS));
        let next = |thread| self.next.get(&thread).copied().unwrap_or(1);
        let slowest = (0..context.threads).map(next).min().unwrap_or(1);
        let last_delete =
            self.deletes.range(self.compacted + 1..).take_while(|delete| **delete <= slowest).last();
        let invocation = match (context.rng.random_range(0..100_u8), last_delete.copied()) {
            (0..3, Some(delete)) => {
                self.compacted = delete;
                invocation("compact", delete)
            }
            (0..50, _) => invocation("put", json!([key, self.numbers.draw(context.rng)])),
            (50..60, _) => invocation("delete", key),
            (60..70, _) => invocation("range", Value::Null),
            _ => invocation("watch", next(thread)),
        };
        Next::Do(thread, invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        if op.f == "watch" && op.kind == Kind::Ok {
            let events = || op.value.as_array().into_iter().flatten();
            let deletes = events().filter(|event| event[1] == "delete");
            self.deletes.extend(deletes.filter_map(|event| event[0].as_u64()));
            if let Some(last) = events().filter_map(|event| event[0].as_u64()).max() {
                self.next.insert(thread, last.saturating_add(1));
            }
        }
    }
}

impl Workload for Watch {
    fn request(&self, invocation: &Invocation) -> Request {
        let value = &invocation.value;
        match &*invocation.f {
            "put" => Request::new("put", [("key", value[0].clone()), ("value", value[1].clone())]),
            "delete" => Request::new("delete", [("key", value.clone())]),
            "range" => Request::new("range", []).read_only(),
            "compact" => Request::new("compact", [("revision", value.clone())]),
            _ => {
                Request::new("watch", [("revision", value.get("from").unwrap_or(value).clone())]).read_only()
            }
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        expect_type(reply, &format!("{}_ok", invocation.f))?;
        let field = |name: &str| reply.get(name).unwrap_or(&Value::Null).clone();
        let (revision, kvs) = (field("revision"), field("kvs"));
        let is_item = |item: &Value| item[0].is_i64() && item[1].is_u64();
        let is_event = |event: &Value| {
            let is_change = event[1] == "delete" || event[1] == "put" && event[3].is_i64();
            event[0].is_u64() && (event[1] == "progress" || is_change && event[2].is_string())
        };
        match &*invocation.f {
            "put" if revision.is_u64() => Ok(revision),
            "delete" if revision.is_u64() || revision.is_null() => Ok(revision),
            "range" if revision.is_u64() && kvs.as_object().is_some_and(|kvs| kvs.values().all(is_item)) => {
                Ok(json!({ "revision": revision, "kvs": kvs }))
            }
            "watch" => list(reply, "events", "events", is_event),
            "compact" => Ok(invocation.value.clone()),
            f => Err(format!("{f}_ok without the fields of its example")),
        }
    }

    fn test_storage(&mut self) {
        self.numbers.has_mixed_lengths = true;
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        invocation.f == "put"
    }

    fn first_reads(&self) -> Vec<Invocation> {
        vec![invocation("range", Value::Null)]
    }

    fn shows_data(&self, result: &Value) -> bool {
        has_content(&result["kvs"])
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, rng: &mut Rng) -> Option<Step> {
        let key = format!("k{KEYS}");
        Some(match rehearsal.done.len() {
            0 => Step::send(invocation("put", json!([key, self.numbers.draw(rng)]))),
            1 => {
                let range = Step::send(invocation("range", Value::Null));
                range.shows(format!("the key {key}"), move |range| has_content(&range["kvs"][&key]))
            }
            2 => Step::send(invocation("delete", key)),
            // A compaction spares only the revisions that the workload's clients still need.
            3 => Step::of_load("watch").shows("an event", has_content),
            _ => return None,
        })
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let last = self.next.values().max().copied().unwrap_or(1);
        let first = last.saturating_sub(LAST_REVISIONS).max(self.compacted).max(1);
        vec![invocation("watch", json!({"from": first, "final": true})), invocation("range", Value::Null)]
    }

    fn adopt(&mut self, thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        let next = self.next.get(&thread).copied().unwrap_or(1);
        match (&*invocation.f, invocation.value.as_u64()) {
            ("watch", _) => invocation.value = next.max(self.compacted).into(),
            ("compact", Some(revision)) if revision > self.compacted && self.deletes.contains(&revision) => {
                self.compacted = revision;
            }
            ("compact", _) => {
                return Err("that is not the revision of a new delete that `watch` has shown".to_owned());
            }
            _ => {}
        }
        Ok(())
    }

    fn has_state(&self, _thread: usize) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Process, Time};

    use super::*;

    fn ok(events: Value) -> Op {
        Op::new(Process::Client(3), Kind::Ok, "watch", events)
    }

    #[test]
    fn a_client_resumes_after_the_last_event() {
        let mut watch = Watch::default();
        watch.update(0, &ok(json!([[8, "put", "k1", 2], [9, "delete", "k1"]])));
        watch.update(0, &ok(json!([])));
        assert_eq!(watch.next[&0], 10);
        assert_eq!(watch.final_reads()[0].value["from"], 1);
    }

    #[test]
    fn events_are_removed_only_before_a_delete_that_no_client_has_passed_alone() {
        let mut watch = Watch::default();
        let mut rng = rashomon_core::Seed(1).rng();
        let mut compactions = |watch: &mut Watch| -> BTreeSet<u64> {
            let mut context = GeneratorContext {
                now: Time::ZERO,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[0, 1],
                threads: 2,
                rng: &mut rng,
            };
            let invocations = (0..500).map(|_| watch.next(&mut context));
            let compacted = |next| match next {
                Next::Do(_, Invocation { f, value, .. }) if f == "compact" => value.as_u64(),
                _ => None,
            };
            invocations.filter_map(compacted).collect()
        };
        let events = json!([[8, "delete", "k1"], [9, "put", "k1", 2], [10, "delete", "k1"]]);
        watch.update(0, &ok(events.clone()));
        assert!(compactions(&mut watch).is_empty(), "the other client has seen nothing");
        watch.update(1, &ok(json!([[8, "delete", "k1"]])));
        assert_eq!(compactions(&mut watch), BTreeSet::from([8]));
        watch.update(1, &ok(events));
        assert_eq!(compactions(&mut watch), BTreeSet::from([10]));
        assert_eq!(watch.final_reads()[0].value["from"], 10);
    }
}

//! Files that many clients write and append to at the same time.

use std::collections::BTreeMap;

use rand::RngExt;
use rashomon_core::Value;
use rashomon_core::generator::{Choice, GeneratorContext, Invocation, Keys, Next, WorkloadOption};
use rashomon_core::rpc::Body;
use serde_json::json;

use crate::Field;
use crate::keyed::KeyedWorkload;
use crate::options::{self, Reads};
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, WorkloadInfo, expect_type, list};

/// Clients write regions of some files, append records to others, and read whole files.
///
/// Each block contains the number of the operation that wrote it. A `write` has the value `[offset, length,
/// number]`. An `append` has `[length, number]`, and returns `[offset, length, number]`. A `read` returns the
/// contents of all blocks. The reads at the end of a run each ask for a specific replica. Of the earlier
/// reads, a third have the value `{"fresh": true}` and must not be stale.
#[derive(Debug, Default)]
pub struct Files {
    written: i64,
    /// For each file that a user has changed in `rashomon shell`, whether it gets appends and not writes at
    /// offsets.
    typed: BTreeMap<Option<String>, bool>,
}

const OPTIONS: &[WorkloadOption] = &options::keyed(Reads.of(30, (10, 80)), 4);
/// The length, in blocks, of a file that clients write at chosen offsets.
const REGIONS: u32 = 24;
/// Maximum length of a write, in blocks.
const LONGEST_REGION: u32 = 6;
/// Maximum length of an appended record, in blocks.
const LONGEST_RECORD: u32 = 3;
/// How many replicas of each file are read at the end of a run.
const REPLICAS: u32 = 3;

/// Whether clients append records to this file. They write regions of the others.
fn has_records(key: &str) -> bool {
    key.parse::<u64>().is_ok_and(|number| number % 2 == 1)
}

/// The request for a whole file.
pub(crate) fn read_file(invocation: &Invocation) -> Request {
    let mut request = Request::new("read_file", [("key", json!(invocation.key))]).read_only();
    if let Some(replica) = invocation.value.get("replica") {
        request.body.insert("replica".to_owned(), replica.clone());
    }
    request
}

/// The final reads: each replica of each file.
pub(crate) fn read_every_replica(keys: &Keys) -> Vec<Invocation> {
    let read = |key: &String, replica| Invocation {
        f: "read".into(),
        key: Some(key.clone()),
        value: json!({ "replica": replica }),
        node: None,
    };
    keys.all().iter().flat_map(|key| (0..REPLICAS).map(move |replica| read(key, replica))).collect()
}

impl Files {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "files",
        summary: "write regions of files, append records to others, and read them",
        notes: "A file is a sequence of blocks. Each block holds a number, or `null` if it was never \
                written. `write_file` writes `value` into `length` blocks, starting at `offset`. \
                `append_record` does the same at an offset after the last block, which the system chooses \
                and returns.\n\n\
                A `read_file` with `\"fresh\":true` must bypass caches, and show every write and record \
                that was acknowledged before the read began. Other reads during the run may be stale.\n\n\
                To reveal differences between replicas, the final reads have a field `replica`, from 0 to \
                2. A system with fewer replicas takes that number modulo its number of replicas.\n\n\
                The final reads must show every acknowledged record at its offset, and every \
                acknowledged write that was not overwritten. They must agree on each block whose writes \
                were all acknowledged. Concurrent writes may leave a mix of their blocks, and a record \
                may have further copies at other offsets.",
        ops: &["write", "append", "read"],
        requests: &[
            RequestExample {
                request: r#"{"type":"write_file","key":"0","offset":3,"length":2,"value":7}"#,
                reply: r#"{"type":"write_file_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"append_record","key":"1","length":2,"value":9}"#,
                reply: r#"{"type":"append_record_ok","offset":12}"#,
            },
            RequestExample {
                request: r#"{"type":"read_file","key":"0","fresh":true}"#,
                reply: r#"{"type":"read_file_ok","blocks":[null,null,null,7,7]}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["files", "stats", "availability"],
        make: || Files::over(Keys::of(OPTIONS)),
        fields: &[
            Field::unique("value"),
            Field::required("offset").within(0, REGIONS as i64 - 1),
            Field::required("write.length").within(1, LONGEST_REGION as i64),
            Field::required("append.length").within(1, LONGEST_RECORD as i64),
            Field::optional("fresh", "false"),
        ],
        ..WorkloadInfo::DEFAULT
    };
}

impl KeyedWorkload for Files {
    const OVERWRITES: bool = true;

    fn next(&mut self, keys: &mut Keys, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let thread = context.thread();
        let key = keys.draw(context.rng);
        let choice = keys.choose(context.rng);
        let mut draw = |range| context.rng.random_range(range);
        let (f, value) = if let Choice::Read(kind) = choice {
            ("read", if kind < 33 { json!({ "fresh": true }) } else { Value::Null })
        } else {
            self.written += 1;
            if has_records(&key) {
                ("append", json!([draw(1..LONGEST_RECORD + 1), self.written]))
            } else {
                let length = draw(1..LONGEST_REGION + 1);
                ("write", json!([draw(0..REGIONS - length + 1), length, self.written]))
            }
        };
        Next::Do(thread, Invocation { f: f.into(), key: Some(key), value, node: None })
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, keys: &mut Keys) -> Option<Step> {
        let mut change = |key: &str| {
            self.written += 1;
            Step::send(if has_records(key) {
                Invocation::new("append", key, json!([1, self.written]))
            } else {
                Invocation::new("write", key, json!([0, 1, self.written]))
            })
        };
        match rehearsal.done.len() {
            0 => Some(change(&rehearsal.key)),
            1 => {
                let number = rehearsal.argument(0).as_array()?.last()?;
                Some(rehearsal.send("read", json!({ "fresh": true })).lists(number))
            }
            2 => {
                let is_of_other_kind = |key: &String| has_records(key) != has_records(&rehearsal.key);
                Some(change(&std::iter::repeat_with(|| keys.spare()).find(is_of_other_kind)?))
            }
            _ => None,
        }
    }

    fn request(&self, invocation: &Invocation) -> Request {
        let (key, value) = (json!(invocation.key), &invocation.value);
        match &*invocation.f {
            "write" => Request::new(
                "write_file",
                [
                    ("key", key),
                    ("offset", value[0].clone()),
                    ("length", value[1].clone()),
                    ("value", value[2].clone()),
                ],
            ),
            "append" => {
                let (length, value) = (value[0].clone(), value[1].clone());
                Request::new("append_record", [("key", key), ("length", length), ("value", value)])
            }
            _ => {
                let mut request = read_file(invocation);
                request.body.insert("fresh".to_owned(), (invocation.value["fresh"] == true).into());
                request
            }
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        let value = &invocation.value;
        match &*invocation.f {
            "write" => expect_type(reply, "write_file_ok").map(|()| value.clone()),
            "append" => {
                expect_type(reply, "append_record_ok")?;
                let offset = reply.get("offset").and_then(Value::as_u64);
                let offset = offset.ok_or("append_record_ok without an offset")?;
                Ok(json!([offset, value[0], value[1]]))
            }
            _ => {
                expect_type(reply, "read_file_ok")?;
                let is_block = |block: &Value| block.is_null() || block.is_i64();
                list(reply, "blocks", "integers and nulls", is_block)
            }
        }
    }

    fn final_reads(&self, keys: &Keys) -> Vec<Invocation> {
        read_every_replica(keys)
    }

    fn adopt(&mut self, invocation: &mut Invocation) -> Result<(), String> {
        let is_record = invocation.f == "append";
        if invocation.f != "read"
            && *self.typed.entry(invocation.key.clone()).or_insert(is_record) != is_record
        {
            return Err("a file is either written or appended to".to_owned());
        }
        Ok(())
    }
}

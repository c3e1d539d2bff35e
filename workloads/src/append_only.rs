//! Files with one writer, which appends and flushes.

use rashomon_core::Value;
use rashomon_core::generator::{Choice, GeneratorContext, Invocation, Keys, MixOption, Next, WorkloadOption};
use rashomon_core::rpc::Body;
use serde_json::json;

use crate::Field;
use crate::files::{read_every_replica, read_file};
use crate::keyed::KeyedWorkload;
use crate::options::{self, Reads};
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, ValuesPerReply, WorkloadInfo, expect_type, list};

/// Clients append values to some files, close them now and then, and read whole files.
///
/// Each value is appended once. An `append` takes the value, and returns `[offset, value]`. A `read` returns
/// all values. The reads at the end of a run each ask for a specific replica.
///
/// After a `close`, the same client appends `{"value": value, "open": false}`. That must fail unless another
/// append has opened the file again.
#[derive(Debug, Default)]
pub struct AppendOnly {
    appended: i64,
    /// The thread and the file of the latest `close`, until that thread has tried to append.
    closed: Option<(usize, String)>,
}

/// With fewer files, another client would always reopen a closed file before its writer can check it.
const OPTIONS: &[WorkloadOption] = &{
    let [arrivals, reads, _, skew, lifetime, length] = options::keyed(Reads.of(30, (10, 80)), 4);
    [arrivals, reads, MixOption::Keys.of(4, (4, 16)), skew, lifetime, length]
};

impl AppendOnly {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "append-only",
        summary: "append values to files, flush them, and read the files",
        notes: "A file is a list of numbers, and only one client at a time may write to it. `append_file` \
                opens the file if necessary, and returns once the value is flushed. With `\"open\":false`, \
                it must fail with error 22 if the client has closed the file. Every later `read_file` must \
                show the value at the returned offset. `close_file` lets another client write. It also \
                succeeds if the file is not open.\n\n\
                The final reads have a field `replica`, as in `files`.\n\n\
                An offset counts values, from 0. No value may appear twice. A value whose append has an \
                unknown outcome may appear and vanish again, but the final reads of a file must all be \
                equal.",
        ops: &["append", "close", "read"],
        requests: &[
            RequestExample {
                request: r#"{"type":"append_file","key":"0","value":7,"open":true}"#,
                reply: r#"{"type":"append_file_ok","offset":3}"#,
            },
            RequestExample {
                request: r#"{"type":"close_file","key":"0"}"#,
                reply: r#"{"type":"close_file_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"read_file","key":"0"}"#,
                reply: r#"{"type":"read_file_ok","values":[2,3,5,7]}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["append-only", "stats", "availability"],
        make: || AppendOnly::over(Keys::of(OPTIONS)),
        values_per_reply: Some(ValuesPerReply::OfKeys(1)),
        fields: &[Field::unique("value"), Field::optional("open", "true")],
        ..WorkloadInfo::DEFAULT
    };
}

/// The number of an `append`, and whether the append may open its file.
fn parts(append: &Invocation) -> (&Value, bool) {
    (append.value.get("value").unwrap_or(&append.value), append.value["open"] != false)
}

impl KeyedWorkload for AppendOnly {
    const HAS_LEASES: bool = true;

    fn covers(write: &Invocation, _earlier: &Invocation) -> bool {
        parts(write).1
    }

    fn next(&mut self, keys: &mut Keys, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        if let Some((thread, key)) = self.closed.take_if(|(thread, _)| context.free.contains(thread)) {
            self.appended += 1;
            let value = json!({"value": self.appended, "open": false});
            return Next::Do(thread, Invocation::new("append", key, value));
        }
        let thread = context.thread();
        let key = keys.draw(context.rng);
        let (f, value) = match keys.choose(context.rng) {
            Choice::Write(..4) => {
                self.closed = Some((thread, key.clone()));
                ("close", Value::Null)
            }
            Choice::Read(_) => ("read", Value::Null),
            Choice::Write(_) => {
                self.appended += 1;
                ("append", json!(self.appended))
            }
        };
        Next::Do(thread, Invocation { f: f.into(), key: Some(key), value, node: None })
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _keys: &mut Keys) -> Option<Step> {
        match rehearsal.done.len() {
            0 => {
                self.appended += 1;
                Some(rehearsal.send("append", self.appended))
            }
            1 => Some(rehearsal.send("read", Value::Null).lists(rehearsal.argument(0))),
            2 => Some(rehearsal.send("close", Value::Null)),
            _ => None,
        }
    }

    fn request(&self, invocation: &Invocation) -> Request {
        let key = json!(invocation.key);
        match &*invocation.f {
            "append" => {
                let (value, may_open) = parts(invocation);
                Request::new(
                    "append_file",
                    [("key", key), ("value", value.clone()), ("open", may_open.into())],
                )
            }
            "close" => Request::new("close_file", [("key", key)]),
            _ => read_file(invocation),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        match &*invocation.f {
            "append" => {
                expect_type(reply, "append_file_ok")?;
                let offset = reply.get("offset").and_then(Value::as_u64);
                Ok(json!([offset.ok_or("append_file_ok without an offset")?, parts(invocation).0]))
            }
            "close" => expect_type(reply, "close_file_ok").map(|()| Value::Null),
            _ => {
                expect_type(reply, "read_file_ok")?;
                list(reply, "values", "integers", Value::is_i64)
            }
        }
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        invocation.f == "append" && parts(invocation).1
    }

    fn final_reads(&self, keys: &Keys) -> Vec<Invocation> {
        read_every_replica(keys)
    }

    fn adopt(&mut self, invocation: &mut Invocation) -> Result<(), String> {
        if let (value, true) = parts(invocation) {
            invocation.value = value.clone();
        }
        Ok(())
    }
}

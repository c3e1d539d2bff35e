//! Counters: add amounts, read the sum.

use rand::RngExt;
use rashomon_core::Value;
use rashomon_core::generator::{GeneratorContext, Invocation, Keys, Next, WorkloadOption};
use rashomon_core::rpc::Body;

use crate::keyed::KeyedWorkload;
use crate::options::{self, Reads};
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, WorkloadInfo, expect_type};

/// The counter workload: every read lies between the adds that certainly happened before it and those that
/// may have.
///
/// Counters start at 0. Each add with an unknown outcome widens the range of legal reads, which weakens the
/// check. So counters are regularly replaced by new ones.
#[derive(Debug, Default)]
pub struct Counter;

const OPTIONS: &[WorkloadOption] = &options::keyed(Reads.of(33, (10, 90)), 3);
/// The amount that a rehearsal adds.
const REHEARSED: i64 = 5;

impl Counter {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "counter",
        summary: "add amounts to counters and read them",
        notes: "A counter begins at 0, which a read may return as `null`. It must be \
                [linearizable](linearizability.md), so a read includes every addition that was \
                acknowledged or read before it began. For a counter whose reads may be stale, use \
                `pn-counter`.",
        ops: &["add", "read"],
        requests: &[
            RequestExample {
                request: r#"{"type":"add","key":"0","delta":3}"#,
                reply: r#"{"type":"add_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"read","key":"0"}"#,
                reply: r#"{"type":"read_ok","value":12}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["counter", "linearizable-counter", "stats", "availability"],
        make: || Counter::over(Keys::of(OPTIONS)),
        ..WorkloadInfo::DEFAULT
    };
}

impl KeyedWorkload for Counter {
    fn next(&mut self, keys: &mut Keys, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let key = keys.draw(context.rng);
        let invocation = if keys.choose(context.rng).is_read() {
            Invocation::new("read", key, Value::Null)
        } else {
            Invocation::new("add", key, context.rng.random_range(1..=5_i64))
        };
        Next::Do(context.thread(), invocation)
    }

    fn read_back(&self, write: &Invocation) -> Option<Invocation> {
        Some(Invocation::new("read", write.key.clone()?, Value::Null))
    }

    fn shows_data(result: &Value) -> bool {
        *result != 0
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _keys: &mut Keys) -> Option<Step> {
        match rehearsal.done.len() {
            0 => Some(rehearsal.send("add", REHEARSED)),
            1 => Some(
                rehearsal.send("read", Value::Null).shows(format!("the sum {REHEARSED}"), |sum| *sum != 0),
            ),
            _ => None,
        }
    }

    fn request(&self, invocation: &Invocation) -> Request {
        let key = ("key", invocation.key.clone().into());
        match &*invocation.f {
            "read" => Request::new("read", [key]).read_only(),
            _ => Request::new("add", [key, ("delta", invocation.value.clone())]),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        if invocation.f != "read" {
            return expect_type(reply, "add_ok").map(|()| invocation.value.clone());
        }
        expect_type(reply, "read_ok")?;
        match reply.get("value") {
            Some(sum) if sum.is_i64() => Ok(sum.clone()),
            // Key-value stores have no value before the first add.
            Some(Value::Null) => Ok(0.into()),
            _ => Err("`value` is not an integer".to_owned()),
        }
    }
}

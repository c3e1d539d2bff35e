//! Critical sections: read a value, work, write it back.

use rashomon_core::Value;
use rashomon_core::generator::{GeneratorContext, Invocation, Keys, Next, WorkloadOption};
use rashomon_core::rpc::Body;
use serde_json::json;

use crate::Field;
use crate::keyed::KeyedWorkload;
use crate::options::{self, Reads};
use crate::rehearsal::{Rehearsal, Step, has_content};
use crate::workload::{Request, RequestExample, WorkloadInfo, expect_type, list};

/// The lock workload: pieces of work, each under the lock of its key, and reads of what they did.
///
/// A piece of work acquires the lock, reads the value that the lock protects, increments it, and releases the
/// lock. Its name is unique, so its reads and writes can be identified. A read returns the *journal* of a
/// key: all accepted reads and writes, in order. So mutual exclusion is checked by what happened, not by what
/// lock holders believed.
#[derive(Debug, Default)]
pub struct Lock {
    last: u64,
}

/// Reads are rare, since each returns the whole journal.
const OPTIONS: &[WorkloadOption] = &options::keyed(Reads.of(5, (5, 20)), 3);

impl Lock {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "lock",
        summary: "work under locks, so that critical sections must not overlap",
        options: OPTIONS,
        checkers: &["critical-sections", "stats", "availability"],
        notes: "A client's belief that it holds a lock proves nothing, since the client may have been \
                paused. So this workload checks the resource that the lock protects, which must be part of \
                the system. `work` takes the lock, reads a counter, and increments it one or more times. \
                `read` returns every access that the resource has accepted, as `[work, token, kind, \
                value]`. To test a lock service alone, use `mutex`.\n\n\
                The counter begins at 0, and each write adds 1. The reply to `work` has the value that \
                it `read`, and the last value that it `wrote`. The `token` is `null` if the lock has no \
                fencing tokens. Otherwise each `work` has one token, which is higher than those before \
                it. `read` lists the accesses in the order in which they were accepted, and must not be \
                stale.",
        ops: &["work", "read"],
        requests: &[
            RequestExample {
                request: r#"{"type":"work","key":"0","work":7}"#,
                reply: r#"{"type":"work_ok","token":4,"read":5,"wrote":7}"#,
            },
            RequestExample {
                request: r#"{"type":"read","key":"0"}"#,
                reply: r#"{"type":"read_ok","value":[[7,4,"read",5],[7,4,"write",6],[7,4,"write",7]]}"#,
            },
        ],
        make: || Lock::over(Keys::of(OPTIONS)),
        fields: &[Field::of_client("work")],
        ..WorkloadInfo::DEFAULT
    };
}

impl KeyedWorkload for Lock {
    fn next(&mut self, keys: &mut Keys, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let key = keys.draw(context.rng);
        let invocation = if keys.choose(context.rng).is_read() {
            Invocation::new("read", key, Value::Null)
        } else {
            self.last += 1;
            Invocation::new("work", key, self.last)
        };
        Next::Do(context.thread(), invocation)
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _keys: &mut Keys) -> Option<Step> {
        match rehearsal.done.len() {
            0 => {
                self.last += 1;
                Some(rehearsal.send("work", self.last))
            }
            1 => Some(rehearsal.send("read", Value::Null).shows("the accesses of the work", has_content)),
            _ => None,
        }
    }

    fn request(&self, invocation: &Invocation) -> Request {
        let key = ("key", invocation.key.clone().into());
        match &*invocation.f {
            "read" => Request::new("read", [key]).read_only(),
            _ => Request::new("work", [key, ("work", invocation.value.clone())]),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        if invocation.f == "read" {
            expect_type(reply, "read_ok")?;
            return list(reply, "value", "[work, token, \"read\" or \"write\", value]", |effect| {
                let Some([work, token, kind, value]) = effect.as_array().map(Vec::as_slice) else {
                    return false;
                };
                work.is_u64()
                    && (token.is_u64() || token.is_null())
                    && (kind == "read" || kind == "write")
                    && value.is_u64()
            });
        }
        expect_type(reply, "work_ok")?;
        let number = |field: &str| match reply.get(field) {
            Some(number) if number.is_u64() => Ok(number.clone()),
            _ => Err(format!("`{field}` is not a non-negative integer")),
        };
        let token = match reply.get("token") {
            None | Some(Value::Null) => Value::Null,
            Some(_) => number("token")?,
        };
        let (read, wrote) = (number("read")?, number("wrote")?);
        Ok(json!({ "work": invocation.value, "token": token, "read": read, "wrote": wrote }))
    }

    fn adopt(&mut self, invocation: &mut Invocation) -> Result<(), String> {
        if invocation.f == "work" {
            self.last += 1;
            invocation.value = self.last.into();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_says_under_which_token_what_was_done() {
        let lock = (Lock::INFO.make)();
        let work = Invocation::new("work", "0", 7);
        let said = |text: &str| lock.response(&work, &serde_json::from_str(text).unwrap());
        assert_eq!(
            said(r#"{"type":"work_ok","token":3,"read":4,"wrote":6}"#),
            Ok(json!({ "work": 7, "token": 3, "read": 4, "wrote": 6 }))
        );
        assert!(said(r#"{"type":"work_ok","token":null,"read":4,"wrote":6}"#).unwrap()["token"].is_null());
        assert!(said(r#"{"type":"work_ok","token":"x","read":4,"wrote":6}"#).is_err());
        assert!(said(r#"{"type":"work_ok","token":3,"read":4}"#).is_err());
        assert!(said(r#"{"type":"read_ok","value":[]}"#).is_err());
        let read = Invocation::new("read", "0", Value::Null);
        let body = |text: &str| serde_json::from_str::<Body>(text).unwrap();
        assert_eq!(lock.response(&read, &body(r#"{"type":"read_ok","value":[]}"#)), Ok(json!([])));
        assert!(lock.response(&read, &body(r#"{"type":"read_ok","value":7}"#)).is_err());
    }
}

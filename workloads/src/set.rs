//! Sets: add unique elements, read the whole set back.

use rashomon_core::Value;
use rashomon_core::generator::{GeneratorContext, Invocation, Keys, Next, WorkloadOption};
use rashomon_core::rpc::Body;

use crate::Field;
use crate::keyed::KeyedWorkload;
use crate::options::{self, Reads};
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, ValuesPerReply, WorkloadInfo, expect_type, list};

/// The set workload: an acknowledged element must be in every later read.
///
/// Sets are regularly replaced by new ones, so that a read of a whole set stays small. The final reads cover
/// all sets.
#[derive(Debug, Default)]
pub struct Set {
    last_added: i64,
}

const OPTIONS: &[WorkloadOption] = &options::keyed(Reads.of(25, (5, 80)), 2);

impl Set {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "set",
        summary: "add unique elements to sets and read whole sets",
        notes: "A set is empty at first. A read lists each element once, in any order. Reads may lag \
                behind, but the final reads must show every element that was acknowledged or read \
                before.",
        ops: &["add", "read"],
        requests: &[
            RequestExample {
                request: r#"{"type":"add","key":"0","element":7}"#,
                reply: r#"{"type":"add_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"read_set","key":"0"}"#,
                reply: r#"{"type":"read_set_ok","value":[5,7]}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["set", "stats", "availability"],
        make: || Set::over(Keys::of(OPTIONS)),
        values_per_reply: Some(ValuesPerReply::OfKeys(1)),
        fields: &[Field::unique("element")],
        ..WorkloadInfo::DEFAULT
    };
}

impl KeyedWorkload for Set {
    const IS_SET: bool = true;

    fn next(&mut self, keys: &mut Keys, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let key = keys.draw(context.rng);
        let invocation = if keys.choose(context.rng).is_read() {
            Invocation::new("read", key, Value::Null)
        } else {
            self.last_added += 1;
            Invocation::new("add", key, self.last_added)
        };
        Next::Do(context.thread(), invocation)
    }

    fn read_back(&self, write: &Invocation) -> Option<Invocation> {
        Some(Invocation::new("read", write.key.clone()?, Value::Null))
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _keys: &mut Keys) -> Option<Step> {
        match rehearsal.done.len() {
            0 => {
                self.last_added += 1;
                Some(rehearsal.send("add", self.last_added))
            }
            1 => Some(rehearsal.send("read", Value::Null).lists(rehearsal.argument(0)).may_lag()),
            _ => None,
        }
    }

    fn request(&self, invocation: &Invocation) -> Request {
        let key = ("key", invocation.key.clone().into());
        match &*invocation.f {
            "read" => Request::new("read_set", [key]).read_only(),
            _ => Request::new("add", [key, ("element", invocation.value.clone())]),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        if invocation.f != "read" {
            return expect_type(reply, "add_ok").map(|()| invocation.value.clone());
        }
        expect_type(reply, "read_set_ok")?;
        list(reply, "value", "integers", Value::is_i64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_read_is_a_list_of_integers() {
        let set = (Set::INFO.make)();
        let read = Invocation::new("read", "0", Value::Null);
        let body = |text: &str| serde_json::from_str::<Body>(text).unwrap();
        assert_eq!(
            set.response(&read, &body(r#"{"type":"read_set_ok","value":[1,2]}"#)),
            Ok(vec![1, 2].into())
        );
        assert!(set.response(&read, &body(r#"{"type":"read_set_ok","value":[1,"2"]}"#)).is_err());
        assert!(set.response(&read, &body(r#"{"type":"read_ok","value":[1]}"#)).is_err());
    }
}

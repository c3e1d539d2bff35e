//! Generators of unique ids.

use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Op, Rng, Value};

use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, Workload, WorkloadInfo, expect_type};

/// The unique-ids workload: no two requests get the same id. The messages are those of Maelstrom.
#[derive(Debug, Default)]
pub struct UniqueIds;

impl UniqueIds {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "unique-ids",
        summary: "ask for ids that must all be different",
        notes: "An id is a JSON value of any type except `null`. It must differ from all other ids of \
                all nodes, including those from before a crash.",
        ops: &["generate"],
        requests: &[RequestExample {
            request: r#"{"type":"generate"}"#,
            reply: r#"{"type":"generate_ok","id":"n1-7"}"#,
        }],
        checkers: &["unique-ids", "stats", "availability"],
        make: || Box::new(UniqueIds),
        ..WorkloadInfo::DEFAULT
    };
}

fn generate() -> Invocation {
    Invocation { f: "generate".into(), key: None, value: Value::Null, node: None }
}

impl Generator<Invocation> for UniqueIds {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        Next::Do(context.thread(), generate())
    }

    fn update(&mut self, _thread: usize, _op: &Op) {}
}

impl Workload for UniqueIds {
    /// Marks the request as read-only, so that a client may repeat it: an id that is never used does no harm.
    fn request(&self, _invocation: &Invocation) -> Request {
        Request::new("generate", []).read_only()
    }

    fn response(&self, _invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        expect_type(reply, "generate_ok")?;
        match reply.get("id") {
            None | Some(Value::Null) => Err("generate_ok without an id".to_owned()),
            Some(id) => Ok(id.clone()),
        }
    }

    fn first_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        rehearsal.done.is_empty().then(|| Step::send(generate()))
    }

    /// One more id from each node, which shows that the node works again.
    fn final_reads(&self) -> Vec<Invocation> {
        vec![generate()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_has_any_type_but_null() {
        let id = |text: &str| UniqueIds.response(&generate(), &serde_json::from_str(text).unwrap());
        assert_eq!(id(r#"{"type":"generate_ok","id":[1,"a"]}"#), Ok(serde_json::json!([1, "a"])));
        assert!(id(r#"{"type":"generate_ok","id":null}"#).is_err());
        assert!(id(r#"{"type":"generate_ok"}"#).is_err());
    }
}

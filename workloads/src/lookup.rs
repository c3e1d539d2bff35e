//! Lookups: which node owns a key.

use std::collections::BTreeSet;

use rand::RngExt;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Phase, Rng, Value};
use serde_json::json;

use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, Workload, WorkloadInfo, expect_type};

/// The workload `lookup`: clients ask every node for the owners of the same keys.
///
/// The final lookups are invoked with [`Phase::Final`], and only they must name the right owner.
#[derive(Debug, Default)]
pub struct Lookup {
    /// The positions of the nodes that have answered, if the run waits for the ring.
    ring: Option<BTreeSet<u64>>,
}

/// The number of keys: enough that each of a few nodes owns some.
const KEYS: u32 = 32;

impl Lookup {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "lookup",
        summary: "ask all nodes which node owns a key; in the end, all must name the right one",
        notes: "As in Chord, keys and nodes have positions on a ring, which are integers from 0 on. The \
                owner of a key is the first node at or after the key's position. `owner` and `asked`, the \
                node that answers, are each a name with a position. The optional `hops` counts the other \
                nodes that the lookup has asked. The ring needs time to repair itself after a fault, so \
                only the final lookups must name the right owner.\n\n\
                The names must be those of the nodes: `n1`, `n2` and so on. Each node and each key has \
                one position, which never changes, even after a restart.",
        ops: &["lookup"],
        requests: &[RequestExample {
            request: r#"{"type":"lookup","key":"0"}"#,
            reply: r#"{"type":"lookup_ok","position":7,"owner":["n3",9],"asked":["n1",2],"hops":1}"#,
        }],
        checkers: &["lookup-agreement", "stats", "availability"],
        make: || Box::<Lookup>::default(),
        // Final lookups must agree, and a failover changes the owners of keys.
        allows_failover: false,
        ..WorkloadInfo::DEFAULT
    };
}

impl Generator<Invocation> for Lookup {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let key = context.rng.random_range(0..KEYS).to_string();
        Next::Do(context.thread(), Invocation::new("lookup", key, Value::Null))
    }

    fn update(&mut self, _thread: usize, op: &Op) {
        if let Some(ring) = self.ring.as_mut().filter(|_| op.kind == Kind::Ok) {
            ring.extend(op.value["asked"][1].as_u64());
        }
    }
}

impl Workload for Lookup {
    fn request(&self, invocation: &Invocation) -> Request {
        Request::new("lookup", [("key", invocation.key.clone().into())]).read_only()
    }

    fn response(&self, _invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        expect_type(reply, "lookup_ok")?;
        let field = |name: &str| reply.get(name).cloned().unwrap_or_default();
        let is_node = |value: &Value| {
            let parts = value.as_array().map(Vec::as_slice);
            matches!(parts, Some([Value::String(_), position]) if position.is_u64())
        };
        let (position, owner, asked) = (field("position"), field("owner"), field("asked"));
        if !position.is_u64() || !is_node(&owner) || !is_node(&asked) {
            return Err(format!("lookup_ok with position {position}, owner {owner} and asked {asked}"));
        }
        if !field("hops").is_u64() && !field("hops").is_null() {
            return Err("`hops` is not a non-negative integer".to_owned());
        }
        Ok(json!({ "position": position, "owner": owner, "asked": asked, "hops": field("hops") }))
    }

    fn allow_lag(&mut self) {
        self.ring = Some(BTreeSet::new());
    }

    /// Whether a node that has answered is closer to the key than the owner that the lookup names.
    fn is_behind(&self, _invocation: &Invocation, Op { value, .. }: &Op) -> bool {
        let [key, owner] = [&value["position"], &value["owner"][1]].map(|at| at.as_u64().unwrap_or_default());
        self.ring.iter().flatten().any(|node| node.wrapping_sub(key) < owner.wrapping_sub(key))
    }

    fn converges(&self) -> bool {
        self.ring.is_some()
    }

    fn shared_state(&self, read: &Op) -> Value {
        read.value["owner"].clone()
    }

    fn first_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        rehearsal.done.is_empty().then(|| Step::send(Invocation::new("lookup", "0", Value::Null)))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        (0..KEYS).map(|key| Invocation::new("lookup", key.to_string(), Phase::Final)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_names_nodes_with_their_positions() {
        let response = |text: &str| {
            let reply = serde_json::from_str(text).unwrap();
            Lookup::default().response(&Invocation::new("lookup", "0", Value::Null), &reply)
        };
        let reply = response(r#"{"type":"lookup_ok","position":7,"owner":["n3",9],"asked":["n1",2]}"#);
        assert_eq!(reply, Ok(json!({ "position": 7, "owner": ["n3", 9], "asked": ["n1", 2], "hops": null })));
        for reply in [
            r#"{"type":"lookup_ok","position":-7,"owner":["n3",9],"asked":["n1",2]}"#,
            r#"{"type":"lookup_ok","position":7,"owner":"n3","asked":["n1",2]}"#,
            r#"{"type":"lookup_ok","position":7,"owner":["n3",9]}"#,
        ] {
            assert!(response(reply).is_err(), "{reply}");
        }
    }
}

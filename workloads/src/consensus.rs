//! Consensus: propose values, and learn which one is decided.

use rand::RngExt;
use rashomon_core::Value;
use rashomon_core::generator::{GeneratorContext, Invocation, Keys, Next, WorkloadOption};
use rashomon_core::rpc::Body;

use crate::Field;
use crate::keyed::KeyedWorkload;
use crate::options::{self, Reads};
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, ValuesPerReply, WorkloadInfo, expect_type};

/// The consensus workload. Every key is decided once, so keys are soon replaced by new ones.
///
/// Proposed values are unique, so a decision identifies its proposal. Some operations return to old keys: a
/// decision must survive a crash of the node, whatever is proposed afterwards.
#[derive(Debug, Default)]
pub struct Consensus {
    last_proposed: i64,
}

/// There are fewer keys than clients, so that proposals compete. The first few operations on a key decide its
/// value, and the others test that decision.
const OPTIONS: &[WorkloadOption] = &options::with_lifetime(Reads.of(33, (10, 80)), 3, 10);

/// How many replaced keys are remembered, so that some operations can return to them.
const REMEMBERED_KEYS: usize = 16;
/// One in this many operations returns to a replaced key.
const RETURN_ONE_IN: u8 = 4;

impl Consensus {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "consensus",
        summary: "propose values for keys and learn which value is decided",
        notes: "Each key is one decision. `propose` returns the decided value, which may be that of \
                another client. All replies for a key must have the same value, from a proposal that did \
                not fail. `learn` returns `null` if its node knows no decision yet.",
        ops: &["propose", "learn"],
        requests: &[
            RequestExample {
                request: r#"{"type":"propose","key":"0","value":7}"#,
                reply: r#"{"type":"propose_ok","value":5}"#,
            },
            RequestExample {
                request: r#"{"type":"learn","key":"0"}"#,
                reply: r#"{"type":"learn_ok","value":5}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["consensus", "stats", "availability"],
        make: || Consensus::over(Keys::of(OPTIONS)),
        values_per_reply: Some(ValuesPerReply::Fixed(1)),
        fields: &[Field::unique("value")],
        ..WorkloadInfo::DEFAULT
    };
}

impl KeyedWorkload for Consensus {
    fn next(&mut self, keys: &mut Keys, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let key = if context.rng.random_range(0..RETURN_ONE_IN) == 0 {
            let all = keys.all();
            let first = all.len().saturating_sub(REMEMBERED_KEYS);
            all[context.rng.random_range(first..all.len())].clone()
        } else {
            keys.draw(context.rng)
        };
        let invocation = if keys.choose(context.rng).is_read() {
            Invocation::new("learn", key, Value::Null)
        } else {
            self.last_proposed += 1;
            Invocation::new("propose", key, self.last_proposed)
        };
        Next::Do(context.thread(), invocation)
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _keys: &mut Keys) -> Option<Step> {
        match rehearsal.done.len() {
            0 => {
                self.last_proposed += 1;
                Some(rehearsal.send("propose", self.last_proposed))
            }
            1 => Some(rehearsal.send("learn", Value::Null).returns(rehearsal.result(0)).may_lag()),
            _ => None,
        }
    }

    fn request(&self, invocation: &Invocation) -> Request {
        let key = ("key", invocation.key.clone().into());
        match &*invocation.f {
            "learn" => Request::new("learn", [key]).read_only(),
            _ => Request::new("propose", [key, ("value", invocation.value.clone())]),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        let learns = invocation.f == "learn";
        expect_type(reply, if learns { "learn_ok" } else { "propose_ok" })?;
        match reply.get("value") {
            Some(value) if value.is_i64() => Ok(value.clone()),
            Some(Value::Null) if learns => Ok(Value::Null),
            _ => Err("`value` is not an integer".to_owned()),
        }
    }

    fn final_reads(&self, keys: &Keys) -> Vec<Invocation> {
        keys.all().iter().map(|key| Invocation::new("learn", key.as_str(), Value::Null)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use rashomon_core::{Seed, Time};

    use super::*;

    #[test]
    fn values_are_unique_and_old_keys_return() {
        let mut rng = Seed(5).rng();
        let mut consensus = (Consensus::INFO.make)();
        let (mut values, mut ops) = (BTreeSet::new(), BTreeMap::new());
        for _ in 0..1000 {
            let mut context = GeneratorContext {
                now: Time::ZERO,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[0, 1],
                threads: 2,
                rng: &mut rng,
            };
            let Next::Do(_, invocation) = consensus.next(&mut context) else { panic!("it is endless") };
            *ops.entry(invocation.key).or_insert(0) += 1;
            if invocation.f == "propose" {
                assert!(values.insert(invocation.value.to_string()));
            }
        }
        assert!(values.len() > 500 && values.len() < 800, "{}", values.len());
        assert!(ops.len() > 60, "{ops:?}");
        assert!(ops.values().any(|count| *count > 10), "{ops:?}");
    }

    #[test]
    fn the_answer_is_the_decision_and_not_the_proposal() {
        let consensus = (Consensus::INFO.make)();
        let body = |text: &str| serde_json::from_str::<Body>(text).unwrap();
        let propose = Invocation::new("propose", "0", 4);
        let learn = Invocation::new("learn", "0", Value::Null);
        assert_eq!(consensus.response(&propose, &body(r#"{"type":"propose_ok","value":7}"#)), Ok(7.into()));
        assert_eq!(consensus.response(&learn, &body(r#"{"type":"learn_ok","value":null}"#)), Ok(Value::Null));
        assert!(consensus.response(&propose, &body(r#"{"type":"propose_ok","value":null}"#)).is_err());
        assert!(consensus.response(&propose, &body(r#"{"type":"propose_ok"}"#)).is_err());
        assert!(consensus.response(&learn, &body(r#"{"type":"propose_ok","value":7}"#)).is_err());
    }
}

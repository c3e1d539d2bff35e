//! Sets that grow on every node and agree in the end.

use rand::RngExt;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Op, Phase, Rng, Value};

use crate::expected::Sets;
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, Workload, WorkloadInfo, expect_type, list};
use crate::{Backlog, Field, Sightings};

/// The workloads `g-set` and `broadcast`: one set, which every node shows completely once the faults are
/// healed and the system had time to settle. Both have the messages of Maelstrom, which has no keys.
///
/// The final reads are invoked with [`Phase::Final`], and only they must show every acknowledged element.
/// The set grows during the whole run, so reads become rarer over time. That keeps the size of the history
/// proportional to the number of adds.
#[derive(Debug)]
pub struct EventualSet {
    last_added: i64,
    /// The name of the operation that adds an element.
    add: &'static str,
    /// The name of the request field that holds the element.
    element: &'static str,
    backlog: Option<Backlog>,
    expected: Option<Sets>,
}

/// The mean number of elements that an operation reads when the set is large.
const ELEMENTS_READ: f64 = 50.0;

impl EventualSet {
    /// A set, with the requests of Maelstrom's `g-set`.
    pub const G_SET: WorkloadInfo = WorkloadInfo {
        name: "g-set",
        summary: "add unique elements to one set, which all nodes must show in the end",
        notes: "The set is eventually consistent, so only the final reads of a run must show every element.\n\n\
                A read lists each element once, in any order. The final reads must also agree on the \
                requests whose outcome is unknown.",
        ops: &["add", "read"],
        requests: &[
            RequestExample { request: r#"{"type":"add","element":7}"#, reply: r#"{"type":"add_ok"}"# },
            RequestExample { request: r#"{"type":"read"}"#, reply: r#"{"type":"read_ok","value":[5,7]}"# },
        ],
        checkers: &["g-set", "stats", "availability"],
        make: || Box::new(EventualSet::new("add", "element")),
        fields: &[Field::unique("element")],
        ..WorkloadInfo::DEFAULT
    };

    /// A set, with the requests of Maelstrom's `broadcast`.
    pub const BROADCAST: WorkloadInfo = WorkloadInfo {
        name: "broadcast",
        summary: "send unique messages to single nodes, which all nodes must show in the end",
        notes: "Messages may take time to spread, so only the final reads of a run must show every message. \
                As in Maelstrom, the reply to `read` may use the field `messages` instead of `value`.\n\n\
                A read lists each message once, in any order. The final reads must also agree on the \
                requests whose outcome is unknown.",
        ops: &["broadcast", "read"],
        requests: &[
            RequestExample {
                request: r#"{"type":"broadcast","message":7}"#,
                reply: r#"{"type":"broadcast_ok"}"#,
            },
            RequestExample { request: r#"{"type":"read"}"#, reply: r#"{"type":"read_ok","value":[5,7]}"# },
        ],
        checkers: &["broadcast", "stats", "availability"],
        make: || Box::new(EventualSet::new("broadcast", "message")),
        fields: &[Field::unique("message")],
        ..WorkloadInfo::DEFAULT
    };

    fn new(add: &'static str, element: &'static str) -> EventualSet {
        EventualSet { last_added: 0, add, element, backlog: None, expected: None }
    }
}

fn invocation(f: &'static str, value: Value) -> Invocation {
    Invocation { f: f.into(), key: None, value, node: None }
}

impl Generator<Invocation> for EventualSet {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let reads = (ELEMENTS_READ / (self.last_added + 1) as f64).min(0.5);
        let invocation = if context.rng.random_bool(reads) {
            invocation("read", Value::Null)
        } else {
            self.last_added += 1;
            invocation(self.add, self.last_added.into())
        };
        Next::Do(context.thread(), invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        self.expected.iter_mut().for_each(|expected| expected.update(thread, op));
        self.backlog.iter_mut().for_each(|backlog| backlog.observe_set(op));
    }
}

impl Workload for EventualSet {
    fn request(&self, invocation: &Invocation) -> Request {
        match &*invocation.f {
            "read" => Request::new("read", []).read_only(),
            add => Request::new(add, [(self.element, invocation.value.clone())]),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        if invocation.f != "read" {
            return expect_type(reply, &format!("{}_ok", self.add)).map(|()| invocation.value.clone());
        }
        expect_type(reply, "read_ok")?;
        let field = if reply.contains_key("messages") { "messages" } else { "value" };
        list(reply, field, "integers", Value::is_i64)
    }

    fn allow_lag(&mut self) {
        self.expected = Some(Sets::default());
    }

    fn is_behind(&self, _invocation: &Invocation, completion: &Op) -> bool {
        self.expected.as_ref().is_some_and(|expected| expected.is_behind(completion))
    }

    fn sightings(&mut self) -> Option<&mut Sightings> {
        Some(&mut self.expected.as_mut()?.sightings)
    }

    fn converges(&self) -> bool {
        self.expected.is_some()
    }

    fn shared_state(&self, read: &Op) -> Value {
        Sets::state(read)
    }

    fn track_backlog(&mut self) {
        self.backlog = Some(Backlog::default());
    }

    fn backlog(&mut self) -> Option<&mut Backlog> {
        self.backlog.as_mut()
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        match rehearsal.done.len() {
            0 => {
                self.last_added += 1;
                Some(Step::send(invocation(self.add, self.last_added.into())))
            }
            1 => Some(Step::send(invocation("read", Value::Null)).lists(rehearsal.argument(0)).may_lag()),
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![invocation("read", Phase::Final.into())]
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Seed, Time};

    use super::*;

    #[test]
    fn messages_are_read_as_maelstrom_writes_them() {
        let set = (EventualSet::BROADCAST.make)();
        let read =
            |text: &str| set.response(&invocation("read", Value::Null), &serde_json::from_str(text).unwrap());
        assert_eq!(read(r#"{"type":"read_ok","messages":[3]}"#), Ok(vec![3].into()));
        assert_eq!(read(r#"{"type":"read_ok","value":[3]}"#), Ok(vec![3].into()));
        assert!(read(r#"{"type":"read_ok","value":3}"#).is_err());
    }

    #[test]
    fn reads_become_rarer_as_the_set_grows() {
        let (mut set, mut rng) = ((EventualSet::G_SET.make)(), Seed(5).rng());
        let (mut added, mut read, mut first_reads) = (0, 0, 0);
        for number in 0..10_000 {
            let mut context = GeneratorContext {
                now: Time::ZERO,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[0],
                threads: 1,
                rng: &mut rng,
            };
            let Next::Do(_, invocation) = set.next(&mut context) else { panic!("the workload is endless") };
            if invocation.f == "read" {
                read += added;
                first_reads += usize::from(number < 100);
            } else {
                added += 1;
            }
        }
        assert!((30..70).contains(&first_reads), "{first_reads}");
        assert!((300_000..700_000).contains(&read), "{read} elements read, {added} added");
    }
}

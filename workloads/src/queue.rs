//! Queues: put unique elements in, and take them out.

use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Keys, Next, WorkloadOption};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Rng, Value};

use crate::Field;
use crate::expected::Queues;
use crate::options::{self, Reads};
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, ValuesPerReply, Workload, WorkloadInfo, expect_type};

/// The workloads of queues. They differ in what they expect of the order, and of elements that come out
/// twice.
///
/// A dequeue with an unknown outcome may have taken an element that its client never got. So one element may
/// be missing at the end for each such dequeue; any more count as lost. Queues are regularly replaced by new
/// ones, which limits the number of such dequeues in each. At the end of a run, every queue is emptied
/// through every node.
#[derive(Debug)]
pub struct Queue {
    keys: Keys,
    last_enqueued: i64,
    expected: Option<Queues>,
}

/// A `dequeue` counts as a read. Histories must be short, because the order is hard to check if some dequeues
/// found the queue empty and others got no reply.
const OPTIONS: &[WorkloadOption] = &options::with_lifetime(Reads.of(50, (50, 80)), 3, 60);
/// The number of operations with an unknown outcome after which a new queue replaces a queue.
const MAX_INFOS: u64 = 3;

impl Queue {
    /// Every element comes out exactly once, in any order.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "queue",
        summary: "put unique elements into queues, and take each out exactly once, in any order",
        notes: "If the queue is empty, `dequeue` returns `null`. An element that was dequeued must never be \
                returned again, even if the reply did not reach the client.\n\n\
                At the end of the run, clients dequeue through each node until it returns `null`. If an \
                acknowledged element has not come out, they keep asking for `settle` plus `recovery-timeout`. \
                It is then lost, unless a `dequeue` with an unknown outcome may have taken it.",
        ops: &["enqueue", "dequeue"],
        requests: &[
            RequestExample {
                request: r#"{"type":"enqueue","key":"0","value":7}"#,
                reply: r#"{"type":"enqueue_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"dequeue","key":"0"}"#,
                reply: r#"{"type":"dequeue_ok","value":7}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["total-queue", "unordered-queue", "stats", "availability"],
        make: || Box::new(Queue::new()),
        values_per_reply: Some(ValuesPerReply::Fixed(1)),
        fields: &[Field::unique("value")],
        ..WorkloadInfo::DEFAULT
    };

    /// Every element comes out exactly once, and in the order in which the elements were put in.
    pub const FIFO: WorkloadInfo = WorkloadInfo {
        name: "fifo-queue",
        summary: "put unique elements into queues, and take each out exactly once, in their order",
        notes: "The rules of `queue` apply, and each queue must also be \
                [linearizable](linearizability.md). So the order holds across all clients and nodes, and \
                `dequeue` may return `null` only if the queue is empty at that moment.",
        checkers: &["total-queue", "linearizable-queue", "stats", "availability"],
        ..Queue::INFO
    };

    /// For brokers that deliver an element again when they are not sure that it arrived.
    pub const AT_LEAST_ONCE: WorkloadInfo = WorkloadInfo {
        name: "at-least-once-queue",
        summary: "put unique elements into queues, and take each out at least once, in any order",
        notes: "The rules of `queue` apply, except that an element may be returned more than once, but not \
                forever.",
        checkers: &["total-queue", "stats", "availability"],
        ..Queue::INFO
    };

    /// Creates the workload for one run.
    pub fn new() -> Queue {
        Queue { keys: Keys::of(OPTIONS).with_max_infos(MAX_INFOS), last_enqueued: 0, expected: None }
    }
}

impl Default for Queue {
    fn default() -> Queue {
        Queue::new()
    }
}

fn dequeue(key: &str) -> Invocation {
    Invocation::new("dequeue", key, Value::Null)
}

impl Generator<Invocation> for Queue {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let key = self.keys.draw(context.rng);
        let invocation = if self.keys.choose(context.rng).is_read() {
            dequeue(&key)
        } else {
            self.last_enqueued += 1;
            Invocation::new("enqueue", key, self.last_enqueued)
        };
        Next::Do(context.thread(), invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        self.expected.iter_mut().for_each(|expected| expected.update(thread, op, &self.keys));
        if let (Kind::Info, Some(key)) = (op.kind, &op.key) {
            self.keys.info(key);
        }
    }
}

impl Workload for Queue {
    fn request(&self, invocation: &Invocation) -> Request {
        let key = ("key", invocation.key.clone().into());
        match &*invocation.f {
            "dequeue" => Request::new("dequeue", [key]),
            _ => Request::new("enqueue", [key, ("value", invocation.value.clone())]),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        if invocation.f == "enqueue" {
            return expect_type(reply, "enqueue_ok").map(|()| invocation.value.clone());
        }
        expect_type(reply, "dequeue_ok")?;
        match reply.get("value") {
            Some(element) if element.is_i64() || element.is_null() => Ok(element.clone()),
            _ => Err("`value` is not an integer or null".to_owned()),
        }
    }

    fn write_again(&mut self, write: &Invocation, _rng: &mut Rng) -> Option<Invocation> {
        self.last_enqueued += 1;
        Some(Invocation::new("enqueue", write.key.clone()?, self.last_enqueued))
    }

    fn keys(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        invocation.f == "enqueue"
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        match rehearsal.done.len() {
            0 => {
                self.last_enqueued += 1;
                Some(rehearsal.send("enqueue", self.last_enqueued))
            }
            1 => Some(Step::send(dequeue(&rehearsal.key)).returns(rehearsal.argument(0)).may_lag()),
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.keys.all().iter().map(|key| dequeue(key)).collect()
    }

    fn allow_lag(&mut self) {
        self.expected = Some(Queues::default());
    }

    fn is_behind(&self, _invocation: &Invocation, completion: &Op) -> bool {
        completion.value.is_null()
            && self.expected.as_ref().is_some_and(|expected| expected.misses_elements(completion))
    }

    /// Another dequeue, until the queue is empty.
    fn after_final(&self, invocation: &Invocation, completion: &Op) -> Option<Invocation> {
        let is_empty = completion.kind == Kind::Ok && completion.value.is_null();
        (!is_empty).then(|| invocation.clone())
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Process, Time};

    use super::*;

    #[test]
    fn a_queue_is_emptied_at_the_end() {
        let queue = Queue::new();
        let reads = queue.final_reads();
        assert_eq!(reads.len(), 3);
        let after = |kind, value: Value| {
            let op = Op {
                index: 0,
                time: Time::ZERO,
                kind,
                process: Process::Client(0),
                f: "dequeue".into(),
                value,
                key: reads[0].key.clone(),
                error: None,
                node: None,
            };
            queue.after_final(&reads[0], &op)
        };
        assert_eq!(after(Kind::Ok, 3.into()).as_ref(), Some(&reads[0]));
        assert_eq!(after(Kind::Info, Value::Null).as_ref(), Some(&reads[0]));
        assert_eq!(after(Kind::Ok, Value::Null), None);
    }

    #[test]
    fn an_element_is_an_integer_or_null() {
        let queue = Queue::new();
        let taken = |text: &str| queue.response(&dequeue("0"), &serde_json::from_str(text).unwrap());
        assert_eq!(taken(r#"{"type":"dequeue_ok","value":7}"#), Ok(7.into()));
        assert_eq!(taken(r#"{"type":"dequeue_ok","value":null}"#), Ok(Value::Null));
        assert!(taken(r#"{"type":"dequeue_ok"}"#).is_err());
        assert!(taken(r#"{"type":"dequeue_ok","value":"7"}"#).is_err());
        assert!(taken(r#"{"type":"enqueue_ok","value":7}"#).is_err());
    }
}

//! Queues whose consumers receive an element, and then acknowledge it.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Keys, Next, WorkloadOption};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, NodeId, Op, Phase, Rng, SmallMap, Value};
use serde_json::json;

use crate::Field;
use crate::expected::Queues;
use crate::options::{self, Reads};
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, ValuesPerReply, Workload, WorkloadInfo, expect_type};

/// Clients do not acknowledge the first delivery of one in this many elements, as if they had crashed.
const DROPPED_ONE_IN: i64 = 10;
/// A `receive` counts as a read. Clients receive more often than they enqueue, so that few messages are left
/// for the final receives. A final receive with an unknown outcome could hide a loss.
const OPTIONS: &[WorkloadOption] = &options::keyed(Reads.of(60, (60, 80)), 3);
/// The final receives give up on a queue once an element has come out in this many rounds.
const MAX_ROUNDS: usize = 12;

/// A queue workload that can prove the loss of a message, however many replies are lost.
///
/// With a plain queue, a dequeue whose reply was lost may have removed any element, which hides a real loss.
/// Here only an `ack` removes an element, and the request says which one.
#[derive(Debug)]
pub struct AckQueue {
    keys: Keys,
    last_enqueued: i64,
    /// The `ack` that each thread must send next, for the element that it has received. The same thread sends
    /// it to the same node, because a receipt may be valid only on the connection that got it.
    acks: SmallMap<usize, Invocation>,
    /// The nodes that serve `ack`.
    servers: Vec<NodeId>,
    /// The elements that still get no `ack` for their first delivery.
    to_drop: BTreeSet<i64>,
    /// The queues and elements of the current round of final receives. `None` before the first.
    delivered: Option<BTreeSet<(String, i64)>>,
    /// In how many earlier rounds each element has come out.
    rounds: BTreeMap<i64, usize>,
    expected: Option<Queues>,
}

impl AckQueue {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "ack-queue",
        summary: "put unique elements into queues, receive them, and acknowledge each to remove it",
        notes: "`receive` returns an element, or `null` if it finds none. The queue may then hide the \
                element for a while, but only `ack` removes it. The same client sends `receipt`, a string \
                or an integer, back in its `ack`. If your queue has no receipts, return the element as the \
                receipt.\n\n\
                Clients skip the first `ack` of one element in ten. \
                An element without an `ack` must become visible again, even if its client stays connected. \
                The required key `settle` says how long that may take.\n\n\
                Elements may come in any order and more than once, even after their `ack`. But without \
                faults, a queue whose elements all have an `ack` must run empty. In the end, clients \
                receive through each node until it still returns `null` after `settle`. If an element \
                has no `ack` and has not come out, they keep asking for `settle` plus `recovery-timeout`. \
                Only then is it lost, so a `receive` may look at only a part of the queue.",
        ops: &["enqueue", "receive", "ack"],
        requests: &[
            RequestExample {
                request: r#"{"type":"enqueue","key":"0","value":7}"#,
                reply: r#"{"type":"enqueue_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"receive","key":"0"}"#,
                reply: r#"{"type":"receive_ok","value":7,"receipt":"a1"}"#,
            },
            RequestExample {
                request: r#"{"type":"ack","key":"0","value":7,"receipt":"a1"}"#,
                reply: r#"{"type":"ack_ok"}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["ack-queue", "stats", "availability"],
        make: || Box::new(AckQueue::new()),
        // Without this wait, a message that is still hidden after a receive would count as lost.
        needs_settle: Some("a time after which a message without an ack is visible again"),
        values_per_reply: Some(ValuesPerReply::Fixed(1)),
        fields: &[Field::unique("enqueue.value"), Field::of_client("value"), Field::of_client("receipt")],
        ..WorkloadInfo::DEFAULT
    };

    fn new() -> AckQueue {
        AckQueue {
            keys: Keys::of(OPTIONS),
            last_enqueued: 0,
            acks: SmallMap::new(),
            servers: Vec::new(),
            to_drop: BTreeSet::new(),
            delivered: None,
            rounds: BTreeMap::new(),
            expected: None,
        }
    }

    /// The `ack` that follows this event, if it delivered an element.
    fn ack(&self, op: &Op) -> Option<Invocation> {
        let key =
            op.key.as_ref().filter(|_| op.kind == Kind::Ok && op.f == "receive" && !op.value.is_null())?;
        let node = op.node.as_ref().and_then(|name| name.parse().ok());
        let node = node.filter(|node| self.servers.contains(node));
        Some(Invocation { node, ..Invocation::new("ack", key, op.value.clone()) })
    }
}

fn final_receive(key: &String) -> Invocation {
    Invocation::new("receive", key, Phase::Final)
}

impl Generator<Invocation> for AckQueue {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        if let Some((thread, ack)) =
            context.free.iter().find_map(|thread| Some((*thread, self.acks.remove(thread)?)))
        {
            return Next::Do(thread, ack);
        }
        let key = self.keys.draw(context.rng);
        let invocation = if self.keys.choose(context.rng).is_read() {
            Invocation::new("receive", key, Value::Null)
        } else {
            self.last_enqueued += 1;
            self.to_drop.extend(Some(self.last_enqueued).filter(|element| element % DROPPED_ONE_IN == 0));
            Invocation::new("enqueue", key, self.last_enqueued)
        };
        Next::Do(context.thread(), invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        if op.kind == Kind::Invoke && op.phase() == Phase::Final {
            self.delivered.get_or_insert_default();
        }
        if let Some(expected) = &mut self.expected {
            expected.update(thread, op, &self.keys);
            let is_ack = op.f == "ack" && matches!(op.kind, Kind::Ok | Kind::Info);
            if is_ack || op.kind == Kind::Ok && self.delivered.is_some() {
                expected.remove(op, &op.value["value"]);
            }
        }
        if op.kind == Kind::Info {
            // A receipt ends with the process that got it.
            self.acks.remove(&thread);
        }
        let Some(ack) = self.ack(op) else { return };
        let element = ack.value["value"].as_i64().unwrap_or_default();
        if let Some(delivered) = &mut self.delivered {
            delivered.extend(ack.key.clone().map(|key| (key, element)));
        }
        if !self.to_drop.remove(&element) {
            self.acks.insert(thread, ack);
        }
    }
}

impl Workload for AckQueue {
    fn request(&self, invocation: &Invocation) -> Request {
        let (key, value) = (("key", invocation.key.clone().into()), &invocation.value);
        match &*invocation.f {
            "receive" => Request::new("receive", [key]),
            "ack" => Request::new(
                "ack",
                [key, ("value", value["value"].clone()), ("receipt", value["receipt"].clone())],
            ),
            _ => Request::new("enqueue", [key, ("value", value.clone())]),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        expect_type(reply, &format!("{}_ok", invocation.f))?;
        if invocation.f != "receive" {
            return Ok(invocation.value.clone());
        }
        match reply.get("value") {
            Some(Value::Null) => Ok(Value::Null),
            Some(value) if value.is_i64() => match reply.get("receipt").unwrap_or(value) {
                receipt if receipt.is_string() || receipt.is_i64() || receipt.is_u64() => {
                    Ok(json!({"value": value, "receipt": receipt}))
                }
                _ => Err("`receipt` is not a string or an integer".to_owned()),
            },
            _ => Err("`value` is not an integer or null".to_owned()),
        }
    }

    fn set_nodes(&mut self, serving: &dyn Fn(&str) -> Vec<NodeId>) {
        self.servers = serving("ack");
    }

    fn is_pinned(&self, invocation: &Invocation) -> bool {
        invocation.f == "ack" && invocation.node.is_some()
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
                // Ids often count from 1 too, and a system file that took the value for the receipt would
                // then work.
                self.last_enqueued = self.last_enqueued.max(1000) + 1;
                Some(rehearsal.send("enqueue", self.last_enqueued))
            }
            1 => {
                let element = rehearsal.argument(0).clone();
                let text = format!("the value {element}");
                let receive = rehearsal.send("receive", Value::Null);
                Some(receive.shows(text, move |delivery| delivery["value"] == element).may_lag())
            }
            2 => {
                self.acks.remove(&rehearsal.thread);
                self.ack(&rehearsal.done[1].1).map(Step::send)
            }
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.keys.all().iter().map(final_receive).collect()
    }

    fn allow_lag(&mut self) {
        self.expected = Some(Queues::default());
    }

    fn is_behind(&self, _invocation: &Invocation, completion: &Op) -> bool {
        completion.value.is_null()
            && self.expected.as_ref().is_some_and(|expected| expected.has_elements(completion))
    }

    /// Empties each queue again that has returned an element. That element may only be hidden, and others may
    /// wait behind it.
    fn more_final_reads(&mut self) -> Vec<Invocation> {
        let (mut keys, mut stuck) = (BTreeSet::new(), BTreeSet::new());
        for (key, element) in self.delivered.take().unwrap_or_default() {
            let rounds = self.rounds.entry(element).or_default();
            *rounds += 1;
            if *rounds < MAX_ROUNDS { &mut keys } else { &mut stuck }.insert(key);
        }
        keys.difference(&stuck).map(final_receive).collect()
    }

    /// Receives and acknowledges until the queue is empty.
    fn after_final(&self, invocation: &Invocation, completion: &Op) -> Option<Invocation> {
        match (&*invocation.f, completion.kind) {
            ("receive", Kind::Ok) => self.ack(completion),
            _ => invocation.key.as_ref().map(final_receive),
        }
    }

    fn adopt(&mut self, thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        if invocation.f == "ack" {
            let ack = self.acks.get(&thread).filter(|ack| ack.key == invocation.key);
            invocation.value =
                ack.ok_or("this client has not just received an element of that queue")?.value.clone();
            self.acks.remove(&thread);
        }
        Ok(())
    }

    fn has_state(&self, thread: usize) -> bool {
        self.acks.contains_key(&thread)
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::Process;

    use super::*;

    #[test]
    fn only_the_process_and_the_node_of_a_delivery_get_its_ack() {
        let mut queue = AckQueue::new();
        queue.set_nodes(&|_| NodeId::first(3));
        let op = |kind, value| Op {
            key: Some("0".to_owned()),
            node: Some("n2".to_owned()),
            ..Op::new(Process::Client(0), kind, "receive", value)
        };
        queue.update(0, &op(Kind::Ok, json!({"value": 1, "receipt": 1})));
        assert!(queue.acks[&0].node == Some(NodeId(2)) && queue.is_pinned(&queue.acks[&0]));
        queue.update(0, &op(Kind::Info, Value::Null));
        assert!(queue.acks.is_empty());
    }
}

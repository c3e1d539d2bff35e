//! A consumer group, whose members share the logs, and producers whose names pass from one process to the
//! next.

use std::collections::BTreeMap;

use rand::RngExt;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Gather, Kind, Op, Rng, SmallMap, Value};
use serde_json::json;

use crate::Field;
use crate::kafka::{Consumer, Kafka, Offsets, has_messages, invocation, offsets};
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, Workload, WorkloadInfo, expect_type};

/// Clients send messages to some logs, and process the messages of these logs as members of one group.
///
/// A member's processing of messages takes effect together with its commit, as in a transaction. So each
/// message must be in exactly one successful commit. A client that does not know the outcome of an operation
/// is replaced by a new client, which takes over its producer name. Now and then, a client also asks for a
/// new epoch by itself, and sends a message with its old one, as a zombie would.
///
/// The operations are `init` with the producer's name; `subscribe` with all logs, which returns those of this
/// member; `send` and `poll` as in [`Kafka`]; and `commit` with the generation and the first and last offset
/// of each log that was processed since the last commit.
#[derive(Debug)]
pub struct ConsumerGroup {
    kafka: Kafka,
    last_sent: i64,
    clients: SmallMap<usize, Client>,
    /// Whether `kafka` learns of the acknowledged messages, so that the final polls wait for them.
    may_lag: bool,
    /// The member that has just been given logs or messages.
    busy_member: Option<usize>,
}

/// The state of one client, as a producer and as a member of the group.
#[derive(Debug, Default)]
struct Client {
    /// Its epoch as a producer, once it has one.
    epoch: Option<u64>,
    /// Its epoch before the latest `init`, until the first message of the new one.
    old_epoch: Option<u64>,
    /// The log of that message, and the old epoch. The next `send` has both, and must fail.
    zombie: Option<(Value, u64)>,
    /// The generation of the group that the client has joined. `None` before it subscribes, and after a
    /// refusal.
    generation: Option<u64>,
    consumer: Consumer,
    /// The first offset of each log that it has processed since the last commit.
    first: Offsets,
}

/// The names of the logs that clients use.
const LOGS: [&str; 4] = ["0", "1", "2", "3"];

fn producer(thread: usize) -> String {
    format!("p{thread}")
}

impl ConsumerGroup {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "consumer-group",
        summary: "send messages to logs, and process each message once as members of a group",
        notes: "The keys `0` to `3` are four logs, which the members of a consumer group divide among \
                themselves. `subscribe` returns the logs that are assigned to the client, each with the \
                next offset to process. `generation` numbers these assignments.\n\n\
                `commit_offsets` stores the offset of the last processed message. It must fail if a newer \
                generation has begun.\n\n\
                `init_producer` fences off earlier producers with the same name: none of their messages may \
                follow a message of the new producer. Clients send some messages with an old `epoch` to test \
                that. At the end of the run, every node is polled without a generation.\n\n\
                Generations never decrease, and a log has at most one member in each. The next offset of \
                a log is exactly its last committed offset plus 1, or 0 without a commit. Each \
                `init_producer` must return a higher `epoch` than the earlier ones for that name. `send` \
                and `poll` work as in `kafka`, except that a message may have several offsets.",
        ops: &["init", "subscribe", "send", "poll", "commit"],
        requests: &[
            RequestExample {
                request: r#"{"type":"init_producer","producer":"p0"}"#,
                reply: r#"{"type":"init_producer_ok","epoch":1}"#,
            },
            RequestExample {
                request: r#"{"type":"subscribe"}"#,
                reply: r#"{"type":"subscribe_ok","generation":2,"offsets":{"0":3}}"#,
            },
            RequestExample {
                request: r#"{"type":"send","key":"0","msg":7,"producer":["p0",1]}"#,
                reply: r#"{"type":"send_ok","offset":3}"#,
            },
            RequestExample {
                request: r#"{"type":"poll","offsets":{"0":3},"generation":2}"#,
                reply: r#"{"type":"poll_ok","msgs":{"0":[[3,7]]}}"#,
            },
            RequestExample {
                request: r#"{"type":"commit_offsets","offsets":{"0":3},"generation":2}"#,
                reply: r#"{"type":"commit_offsets_ok"}"#,
            },
        ],
        checkers: &["consumer-group", "stats", "availability"],
        make: || Box::new(ConsumerGroup::new()),
        fields: &[
            Field::unique("msg"),
            Field::of_client("producer"),
            Field::of_client("offsets"),
            Field::of_client("generation"),
        ],
        ..WorkloadInfo::DEFAULT
    };

    /// Creates the workload for one run.
    pub fn new() -> ConsumerGroup {
        ConsumerGroup {
            kafka: Kafka::new(),
            last_sent: 0,
            clients: SmallMap::new(),
            may_lag: false,
            busy_member: None,
        }
    }

    /// Now and then, lets a member poll its new logs or commit its new messages at once. At a low rate,
    /// members time out so often that a generation would end before their next turn, and the group would
    /// stand still.
    fn follow_up(&mut self, context: &mut GeneratorContext<'_>) -> Option<Next<Invocation>> {
        let is_due = |thread: &usize| context.free.contains(thread) && context.rng.random_ratio(1, 3);
        let thread = self.busy_member.take().filter(is_due)?;
        let client = self.clients.get(&thread)?;
        let generation = client.generation?;
        let invocation =
            if client.first.is_empty() { client.poll(generation) } else { client.commit(generation) };
        Some(Next::Do(thread, invocation))
    }
}

impl Default for ConsumerGroup {
    fn default() -> ConsumerGroup {
        ConsumerGroup::new()
    }
}

impl Client {
    /// The first and last offset of each log that it has processed since the last commit.
    fn processed(&self) -> BTreeMap<&String, (u64, u64)> {
        let last = &self.consumer.uncommitted;
        self.first.iter().filter_map(|(log, first)| Some((log, (*first, *last.get(log)?)))).collect()
    }

    fn poll(&self, generation: u64) -> Invocation {
        invocation("poll", json!([["poll", generation, self.consumer.next]]))
    }

    fn commit(&self, generation: u64) -> Invocation {
        invocation("commit", json!({"generation": generation, "offsets": self.processed()}))
    }
}

impl Generator<Invocation> for ConsumerGroup {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        if let Some(next) = self.follow_up(context) {
            return next;
        }
        let thread = context.thread();
        let client = self.clients.entry(thread).or_default();
        let Some(epoch) = client.epoch.filter(|_| !context.rng.random_ratio(1, 50)) else {
            return Next::Do(thread, invocation("init", json!(producer(thread))));
        };
        let kind = context.rng.random_range(0..20_u8);
        let invocation = match client.generation {
            None => invocation("subscribe", json!(LOGS)),
            // A member without a log may get one later.
            Some(_) if kind == 0 && client.consumer.next.is_empty() => invocation("subscribe", json!(LOGS)),
            Some(generation) if kind < 4 && !client.first.is_empty() => {
                // A few commits name an earlier generation, and must fail.
                client.commit(generation.saturating_sub(context.rng.random_ratio(1, 6).into()))
            }
            Some(generation) if kind >= 12 && !client.consumer.next.is_empty() => client.poll(generation),
            Some(_) => {
                self.last_sent += 1;
                let log = LOGS[context.rng.random_range(0..LOGS.len())];
                let (log, epoch) = client.zombie.take().unwrap_or((log.into(), epoch));
                invocation("send", json!([["send", log, self.last_sent, [producer(thread), epoch]]]))
            }
        };
        Next::Do(thread, invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        if self.may_lag && op.kind == Kind::Ok && op.f == "send" {
            self.kafka.update(thread, op);
        }
        let client = self.clients.entry(thread).or_default();
        match (op.kind, op.f.as_str()) {
            (Kind::Ok, "init") => {
                client.old_epoch = std::mem::replace(&mut client.epoch, op.value[1].as_u64());
            }
            (Kind::Ok, "send") => {
                client.zombie = client.old_epoch.take().map(|epoch| (op.value[0][1].clone(), epoch));
            }
            (Kind::Ok, "subscribe") => {
                let next = offsets(&op.value["offsets"]).unwrap_or_default();
                client.generation = op.value["generation"].as_u64();
                client.consumer = Consumer { next, uncommitted: Offsets::new() };
                client.first.clear();
                if !client.consumer.next.is_empty() {
                    self.busy_member = Some(thread);
                }
            }
            (Kind::Ok, "poll") => {
                for (log, entries) in op.value[0][1].as_object().into_iter().flatten() {
                    if let Some(first) = entries[0][0].as_u64() {
                        client.first.entry(log.clone()).or_insert(first);
                        self.busy_member = Some(thread);
                    }
                }
                client.consumer.advance(op);
            }
            (Kind::Ok, "commit") => {
                client.first.clear();
                client.consumer.uncommitted.clear();
            }
            // Perhaps its logs were assigned to another member.
            (Kind::Fail, "poll" | "commit") => client.generation = None,
            // After an unknown outcome, a new client process replaces this one and starts without state.
            (Kind::Info, _) => {
                self.clients.remove(&thread);
            }
            _ => {}
        }
    }
}

impl Workload for ConsumerGroup {
    fn request(&self, invocation: &Invocation) -> Request {
        let value = &invocation.value;
        let mut request = match &*invocation.f {
            "init" => Request::new("init_producer", [("producer", value.clone())]),
            "subscribe" => Request::new("subscribe", []),
            "commit" => {
                let last = |(log, range): (&String, &Value)| (log.clone(), range[1].clone());
                let offsets: Body = value["offsets"].as_object().into_iter().flatten().map(last).gather();
                Request::new("commit_offsets", [("offsets", offsets.into())])
            }
            _ => self.kafka.request(invocation),
        };
        let (field, detail) = match &*invocation.f {
            "commit" => ("generation", &value["generation"]),
            "poll" => ("generation", &value[0][1]),
            "send" => ("producer", &value[0][3]),
            _ => return request,
        };
        if !detail.is_null() {
            request.body.insert(field.to_owned(), detail.clone());
        }
        request
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        let field = |name: &str| reply.get(name).unwrap_or(&Value::Null);
        match &*invocation.f {
            "init" => {
                expect_type(reply, "init_producer_ok")?;
                let epoch = field("epoch");
                if epoch.is_u64() {
                    Ok(json!([invocation.value, epoch]))
                } else {
                    Err(format!("init_producer_ok with the epoch {epoch}"))
                }
            }
            "subscribe" => {
                expect_type(reply, "subscribe_ok")?;
                match (field("generation"), reply.get("offsets").and_then(offsets)) {
                    (generation, Some(offsets)) if generation.is_u64() => {
                        Ok(json!({"generation": generation, "offsets": offsets}))
                    }
                    _ => Err(format!("subscribe_ok with {}", Value::Object(reply.clone()))),
                }
            }
            _ => self.kafka.response(invocation, reply),
        }
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        invocation.f == "send"
    }

    fn shows_data(&self, result: &Value) -> bool {
        has_messages(result)
    }

    /// A client of the rehearsal's own would join the group, and take logs from the others.
    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        match rehearsal.done.len() {
            0 => Some(Step::of_load("send")),
            1 => Some(Step::of_load("poll").shows("a message", has_messages).may_lag()),
            2 => Some(Step::of_load("commit")),
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let from: Offsets = LOGS.iter().map(|log| ((*log).to_owned(), 0)).collect();
        vec![crate::kafka::poll(&from)]
    }

    fn allow_lag(&mut self) {
        self.may_lag = true;
    }

    fn is_behind(&self, invocation: &Invocation, completion: &Op) -> bool {
        self.kafka.is_behind(invocation, completion)
    }

    fn after_final(&self, invocation: &Invocation, completion: &Op) -> Option<Invocation> {
        self.kafka.after_final(invocation, completion)
    }

    fn adopt(&mut self, thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        let (client, typed) = (self.clients.entry(thread).or_default(), &invocation.value);
        let generation = client.generation.ok_or("`subscribe` first");
        invocation.value = match &*invocation.f {
            "init" => json!(producer(thread)),
            "subscribe" => json!(LOGS),
            "send" if !LOGS.iter().any(|log| typed["key"] == *log) => {
                return Err(format!("the logs are {}", LOGS.join(", ")));
            }
            "send" => {
                let epoch = client.epoch.ok_or("`init` this client as a producer first")?;
                json!([["send", typed["key"], typed["msg"], [producer(thread), epoch]]])
            }
            "poll" => json!([["poll", generation?, client.consumer.next]]),
            _ if client.first.is_empty() => return Err("`poll` some messages first".to_owned()),
            _ => json!({"generation": generation?, "offsets": client.processed()}),
        };
        Ok(())
    }

    fn has_state(&self, _thread: usize) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Process, Seed, Time};

    use super::*;

    /// Generates invocations for thread 0 until one has the name `f`, and returns it.
    fn next(group: &mut ConsumerGroup, f: &str) -> Invocation {
        let mut rng = Seed(5).rng();
        for _ in 0..1000 {
            let mut context = GeneratorContext {
                now: Time::ZERO,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[0],
                threads: 1,
                rng: &mut rng,
            };
            match group.next(&mut context) {
                Next::Do(0, invocation) if invocation.f == f => return invocation,
                Next::Do(..) => {}
                other => panic!("{other:?}"),
            }
        }
        panic!("no {f}")
    }

    fn end(group: &mut ConsumerGroup, invocation: &Invocation, kind: Kind, reply: &Value) {
        let value = match reply.as_object() {
            Some(reply) => group.response(invocation, reply).unwrap(),
            None => invocation.value.clone(),
        };
        let op = Op {
            index: 0,
            time: Time::ZERO,
            kind,
            process: Process::Client(0),
            f: invocation.f.to_string(),
            value,
            key: None,
            error: None,
            node: None,
        };
        group.update(0, &op);
    }

    #[test]
    fn a_member_commits_what_it_polled_and_subscribes_again_when_it_is_refused() {
        let mut group = ConsumerGroup::new();
        let init = next(&mut group, "init");
        end(&mut group, &init, Kind::Ok, &json!({"type": "init_producer_ok", "epoch": 4}));
        let subscribe = next(&mut group, "subscribe");
        let assigned = json!({"type": "subscribe_ok", "generation": 2, "offsets": {"1": 3}});
        end(&mut group, &subscribe, Kind::Ok, &assigned);
        for msgs in [json!([[3, 8], [4, 9]]), json!([[5, 10]])] {
            let poll = next(&mut group, "poll");
            assert_eq!((&poll.value[0][1], &poll.value[0][2]["1"]), (&json!(2), &msgs[0][0]));
            end(&mut group, &poll, Kind::Ok, &json!({"type": "poll_ok", "msgs": {"1": msgs}}));
        }
        assert_eq!(next(&mut group, "send").value[0][3], json!(["p0", 4]));
        let commit = next(&mut group, "commit");
        assert_eq!(commit.value, json!({"generation": 2, "offsets": {"1": [3, 5]}}));
        assert_eq!(group.request(&commit).body["offsets"], json!({"1": 5}));
        end(&mut group, &commit, Kind::Fail, &Value::Null);
        let subscribe = next(&mut group, "subscribe");
        end(&mut group, &subscribe, Kind::Info, &Value::Null);
        next(&mut group, "init");
    }
}

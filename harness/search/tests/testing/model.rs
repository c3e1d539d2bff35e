//! One model of counters, against a simulated node and against a service.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::pin;
use std::task::{self, Poll, Waker};
use std::time::Duration;

use rashomon_checkers::Model;
use rashomon_core::rand::RngExt;
use rashomon_core::{
    BootError, Context, Node, NodeId, Protocol, Rng, Setup, System, SystemInfo, Ticket, Validity, Value,
};
use rashomon_search::testing::{ModelWorkload, RequestError, Service, TestOutcome, drive, simulate};
use serde_json::json;

use crate::{assert_contains, assert_reported};

/// An input is the name of a counter, and the amount to add.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Counter(u64);

impl Model for Counter {
    type Input = (String, u64);
    type Output = u64;

    fn step(&mut self, (_, amount): &Self::Input) -> u64 {
        self.0 += amount;
        self.0
    }

    fn key((name, _): &Self::Input) -> Option<String> {
        Some(name.clone())
    }
}

impl ModelWorkload for Counter {
    fn generate(key: &str, rng: &mut Rng) -> Self::Input {
        (key.to_owned(), rng.random_range(0..3))
    }

    fn final_read(key: &str) -> Self::Input {
        (key.to_owned(), 0)
    }

    fn is_read_only((_, amount): &Self::Input) -> bool {
        *amount == 0
    }
}

#[derive(Default)]
struct Counters(BTreeMap<String, u64>);

impl Counters {
    fn apply(&mut self, request: &Value) -> Value {
        let (name, amount): (String, u64) = serde_json::from_value(request["input"].clone()).unwrap();
        let count = self.0.entry(name).or_default();
        *count += amount;
        json!({"type": "apply_ok", "output": count})
    }
}

impl Protocol for Counters {
    type Message = ();
    type Timer = ();
    type Record = String;
    type Request = Value;
    type Reply = Value;
    type Probe = ();
}

impl Node<Counters> for Counters {
    fn on_start(&mut self, _: &mut Context<'_, Counters>) {}

    fn on_request(&mut self, ticket: Ticket, request: Value, cx: &mut Context<'_, Counters>) {
        cx.persist(request.to_string());
        cx.reply(ticket, self.apply(&request));
    }
}

struct Server<const REPLAYS_LOG: bool>;

impl<const REPLAYS_LOG: bool> System for Server<REPLAYS_LOG> {
    type Protocol = Counters;

    fn info() -> SystemInfo {
        SystemInfo { name: "counters", nodes: 1, durable: true, ..SystemInfo::DEFAULT }
    }

    fn boot(_: &Setup, log: Vec<String>) -> Result<Box<dyn Node<Counters>>, BootError> {
        let mut counters = Counters::default();
        if REPLAYS_LOG {
            for request in log {
                counters.apply(&request.parse().unwrap());
            }
        }
        Ok(Box::new(counters))
    }
}

fn simulate_kills<S: System>() -> TestOutcome {
    let test = simulate::<S>().with_model::<Counter>().nodes(1).faults("kill").seeds(0..5).jobs(1);
    test.rate(30).time_limit(Duration::from_secs(10)).run().unwrap()
}

#[test]
fn a_simulation_finds_and_shrinks_a_violation_of_the_model() {
    simulate_kills::<Server<true>>().assert_valid();
    let outcome = simulate_kills::<Server<false>>();
    let shrunk = assert_reported(&outcome, Validity::Invalid).shrunk().unwrap().unwrap();
    assert_contains(&outcome.failures[0].anomaly, &["linearizable-model"]);
    assert_eq!(shrunk.after.ops, 2, "{outcome}");
}

#[derive(Clone, Copy, PartialEq)]
enum Flaw {
    LosesReplies,
    LosesDataWhenHealed,
    RepliesWithText,
}

struct InMemory {
    flaw: Flaw,
    counters: RefCell<Counters>,
    now: Cell<Duration>,
}

#[expect(clippy::unused_async_trait_impl, reason = "users write these methods in this way")]
impl Service for InMemory {
    async fn request(&self, _: NodeId, request: Value) -> Result<Value, RequestError> {
        let reply = self.counters.borrow_mut().apply(&request);
        match self.flaw {
            Flaw::LosesReplies if self.now().as_secs() == 1 => {
                Err(RequestError::Indeterminate("lost".into()))
            }
            Flaw::RepliesWithText => Ok(json!({"type": "apply_ok", "output": "seven"})),
            Flaw::LosesReplies | Flaw::LosesDataWhenHealed => Ok(reply),
        }
    }

    fn now(&self) -> Duration {
        self.now.get()
    }

    async fn sleep(&self, duration: Duration) {
        self.now.set(self.now() + duration);
    }

    async fn heal(&self) {
        if self.flaw == Flaw::LosesDataWhenHealed {
            self.counters.take();
        }
    }
}

fn drive_with(flaw: Flaw) -> TestOutcome {
    let service = InMemory { flaw, counters: RefCell::default(), now: Cell::default() };
    let run = pin!(drive("model").with_model::<Counter>().run(&service));
    match run.poll(&mut task::Context::from_waker(Waker::noop())) {
        Poll::Ready(outcome) => outcome.unwrap(),
        Poll::Pending => unreachable!("the service never waits"),
    }
}

#[test]
fn a_service_is_checked_against_the_model() {
    drive_with(Flaw::LosesReplies).assert_valid();
    for (flaw, expected) in
        [(Flaw::LosesDataWhenHealed, "linearizable-model"), (Flaw::RepliesWithText, "malformed-reply")]
    {
        let outcome = drive_with(flaw);
        assert_reported(&outcome, Validity::Invalid);
        assert_contains(&outcome.failures[0].anomaly, &[expected]);
    }
}

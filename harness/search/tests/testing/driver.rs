//! The async driver against registers in memory, on a virtual clock.

use std::collections::BTreeMap;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use rashomon_core::{Kind, NodeId, Process, Validity, Value};
use rashomon_search::testing::{Driver, FaultLog, RequestError, Service, TestError, TestOutcome, drive};
use serde_json::json;

use crate::{assert_contains, assert_reported};

/// What happens from the first second until the faults are healed.
#[derive(Clone, Copy, PartialEq)]
enum Fault {
    Refuses,
    LosesReplies,
    Resets,
    OmitsType,
    RepliesWithNull,
    /// Only the final reads can show this.
    LosesDataWhenHealed,
    StaysReadOnly,
    NeverStarts,
    TaskPanics,
    /// A write is applied only when the driver yields to the runtime.
    AcknowledgesEarly,
    /// A recorded fault that deletes all data, and ends by itself.
    Wipes(NodeId),
}

struct Registers(Fault, Mutex<State>, FaultLog);

#[derive(Default)]
struct State {
    now: Duration,
    values: BTreeMap<String, Value>,
    queued: BTreeMap<String, Value>,
    is_faulty: bool,
}

impl Registers {
    fn state(&self) -> MutexGuard<'_, State> {
        self.1.lock().unwrap()
    }

    fn has(&self, fault: Fault) -> bool {
        self.0 == fault && self.state().is_faulty
    }
}

#[expect(clippy::unused_async_trait_impl, reason = "users write these methods in this way")]
impl Service for Registers {
    async fn request(&self, _: NodeId, request: Value) -> Result<Value, RequestError> {
        if self.has(Fault::Refuses) || self.0 == Fault::NeverStarts {
            return Err(RequestError::NotSent);
        }
        let key = request["key"].to_string();
        let reply = if request["type"] == "read" {
            json!({"type": "read_ok", "value": self.state().values.get(&key)})
        } else if self.has(Fault::StaysReadOnly) {
            json!({"type": "error", "code": 11, "text": "read-only"})
        } else if self.has(Fault::AcknowledgesEarly) {
            self.state().queued.insert(key, request["value"].clone());
            json!({"type": "write_ok"})
        } else {
            self.state().values.insert(key, request["value"].clone());
            json!({"type": "write_ok"})
        };
        if self.has(Fault::LosesReplies) {
            return pending().await;
        }
        if self.has(Fault::Resets) {
            return Err(std::io::Error::other("reset").into());
        }
        if self.has(Fault::OmitsType) {
            return Ok(json!({"value": reply["value"]}));
        }
        if self.has(Fault::RepliesWithNull) {
            return Ok(Value::Null);
        }
        Ok(reply)
    }

    fn now(&self) -> Duration {
        self.state().now
    }

    async fn sleep(&self, duration: Duration) {
        let end = self.now() + duration;
        poll_fn(|_| if self.now() >= end { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    async fn inject_faults(&self) {
        self.sleep(Duration::from_secs(1)).await;
        self.state().is_faulty = true;
        if let Fault::Wipes(node) = self.0 {
            let fault = self.2.start("wipe", &[node]);
            self.state().values.clear();
            self.sleep(Duration::from_millis(500)).await;
            fault.stop();
        }
        if self.0 == Fault::Refuses {
            self.2.start("refuse", &[]);
            pending::<()>().await;
        }
        if self.0 == Fault::TaskPanics {
            std::panic::catch_unwind(|| panic!("the log has a gap")).unwrap_err();
        }
    }

    fn fault_log(&self) -> Option<&FaultLog> {
        Some(&self.2)
    }

    async fn heal(&self) {
        self.state().is_faulty = self.0 == Fault::StaysReadOnly;
        if self.0 == Fault::LosesDataWhenHealed {
            self.state().values.clear();
        }
    }
}

fn driver() -> Driver {
    drive("read-write").nodes(2).time_limit(Duration::from_secs(3))
}

fn run(fault: Fault) -> Result<TestOutcome, TestError> {
    run_with(driver(), fault)
}

fn run_with(driver: Driver, fault: Fault) -> Result<TestOutcome, TestError> {
    let service = Registers(fault, Mutex::default(), FaultLog::default());
    let future = driver.run(&service);
    // A runtime with several threads needs `Send`.
    let mut future: std::pin::Pin<&mut (dyn Future<Output = _> + Send)> = pin!(future);
    loop {
        if let Poll::Ready(result) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return result;
        }
        let state = &mut *service.state();
        state.values.append(&mut state.queued);
        state.now += Duration::from_millis(1);
    }
}

#[test]
fn a_write_fails_only_if_it_was_not_sent() {
    for (fault, expected) in
        [(Fault::Refuses, Kind::Fail), (Fault::LosesReplies, Kind::Info), (Fault::Resets, Kind::Info)]
    {
        let history = assert_reported(&run(fault).unwrap(), Validity::Valid).history().unwrap().unwrap();
        let writes = history.ops().iter().filter(|op| op.f == "write" && op.error.is_some());
        let mut kinds: Vec<Kind> = writes.map(|op| op.kind).collect();
        kinds.dedup();
        assert_eq!(kinds, [expected]);
    }
}

#[test]
fn the_service_must_keep_its_data_and_recover() {
    for (fault, expected) in [
        (Fault::LosesDataWhenHealed, "linearizable"),
        (Fault::StaysReadOnly, "unwritable"),
        (Fault::AcknowledgesEarly, "linearizable"),
        (Fault::TaskPanics, "the log has a gap"),
    ] {
        let outcome = run(fault).unwrap();
        assert_reported(&outcome, Validity::Invalid);
        assert_contains(&outcome.failures[0].anomaly, &[expected]);
    }
}

#[test]
fn a_malformed_reply_is_no_pass() {
    for fault in [Fault::OmitsType, Fault::RepliesWithNull] {
        let outcome = run(fault).unwrap();
        assert_reported(&outcome, Validity::Invalid);
        assert_contains(&outcome.failures[0].anomaly, &["malformed-reply"]);
    }
}

#[test]
fn a_service_that_never_answers_is_an_error() {
    assert_contains(&run(Fault::NeverStarts).unwrap_err().to_string(), &["connection refused"]);
}

#[test]
fn a_deterministic_runtime_gives_the_same_history() {
    let history = || {
        let folder = assert_reported(&run(Fault::LosesReplies).unwrap(), Validity::Valid);
        std::fs::read_to_string(folder.history_file()).unwrap()
    };
    assert_eq!(history(), history());
}

#[test]
fn a_recorded_fault_is_in_the_verdict_the_history_and_the_report() {
    let outcome = run(Fault::Wipes(NodeId(2))).unwrap();
    let folder = assert_reported(&outcome, Validity::Invalid);
    assert_contains(&outcome.to_string(), &["wipe from 1.", " s: n2", "may not repeat"]);
    assert_contains(&std::fs::read_to_string(folder.report_file()).unwrap(), &["wipe n2", "not measured"]);
    let history = folder.history().unwrap().unwrap();
    let time = |f| history.ops().iter().find(|op| op.process == Process::Nemesis && op.f == f).unwrap().time;
    assert_eq!(time("stop-wipe").since(time("start-wipe")), Duration::from_millis(500));
}

#[test]
fn a_fault_after_the_time_limit_proves_nothing() {
    assert_contains(&run(Fault::Refuses).unwrap().to_string(), &["faults: refuse"]);
    let outcome = run_with(driver().time_limit(Duration::from_millis(500)), Fault::Refuses).unwrap();
    assert_reported(&outcome, Validity::Unknown);
    assert_contains(&outcome.to_string(), &["`inject_faults` neither returned"]);
}

#[test]
fn a_fault_of_an_unknown_node_is_an_error() {
    assert_contains(&run(Fault::Wipes(NodeId(3))).unwrap_err().to_string(), &["targets n3"]);
}

#[test]
fn a_sweep_ends_at_its_first_failure_and_repeats_it() {
    // The seed of the sweep must win, or the command would not repeat the failure.
    let test = |driver: Driver, seed| {
        run_with(driver.seed(77), if seed < 2 { Fault::Refuses } else { Fault::Wipes(NodeId(1)) })
    };
    assert_reported(&driver().sweep(0..2, test).unwrap(), Validity::Valid);
    let outcome = driver().sweep(0..5, test).unwrap();
    assert_reported(&outcome, Validity::Invalid);
    assert_eq!(outcome.failures[0].seeds, [2]);
    assert_eq!(outcome.nondeterminism, None);
    assert_contains(&outcome.to_string(), &["RASHOMON_SEED=2", "repeated in 3 of 3", "wipe from"]);
}

#[test]
fn a_failure_that_does_not_repeat_stays_invalid() {
    let is_first = AtomicBool::new(true);
    let test = |driver, _| {
        let fails = is_first.swap(false, Ordering::Relaxed);
        run_with(driver, if fails { Fault::LosesDataWhenHealed } else { Fault::Refuses })
    };
    let outcome = driver().sweep(0..5, test).unwrap();
    assert_reported(&outcome, Validity::Invalid);
    assert_contains(&outcome.to_string(), &["did not repeat in 3 other runs", "not deterministic"]);
}

#[test]
fn a_sweep_that_tests_nothing_is_no_pass() {
    let test = |driver, _| run_with(driver, Fault::Refuses);
    let outcome = driver().time_limit(Duration::from_millis(500)).sweep(0..2, test).unwrap();
    assert_reported(&outcome, Validity::Unknown);
    assert_contains(&driver().sweep(0..0, test).unwrap_err().to_string(), &["no seed"]);
    let error = driver().sweep(0..1, |_, _| run(Fault::Refuses)).unwrap_err();
    assert_contains(&error.to_string(), &["exactly once"]);
}

#[test]
fn the_report_of_a_sweep_has_its_verdict() {
    for (vacuous_seeds, expected) in [(0..2, Validity::Unknown), (2..3, Validity::Valid)] {
        let test = |driver: Driver, seed| {
            let millis = if vacuous_seeds.contains(&seed) { 500 } else { 1500 };
            run_with(driver.time_limit(Duration::from_millis(millis)), Fault::Refuses)
        };
        let outcome = driver().sweep(0..3, test).unwrap();
        assert_eq!(assert_reported(&outcome, expected).verdict().unwrap().unwrap().info.seed, Some(1));
    }
}

#[test]
fn a_sweep_notices_a_panic_while_the_system_starts() {
    let test = |driver, _| {
        std::panic::catch_unwind(|| panic!("the compactor did not start")).unwrap_err();
        run_with(driver, Fault::Refuses)
    };
    let outcome = driver().sweep(0..1, test).unwrap();
    assert_reported(&outcome, Validity::Invalid);
    assert_contains(&outcome.failures[0].anomaly, &["the compactor did not start"]);
}

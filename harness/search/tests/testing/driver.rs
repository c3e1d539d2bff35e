//! The async driver against registers in memory, on a virtual clock.

use std::collections::BTreeMap;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::{Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use rashomon_core::{Kind, NodeId, Validity, Value};
use rashomon_search::testing::{RequestError, Service, TestError, TestOutcome, drive};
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
}

struct Registers(Fault, Mutex<State>);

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
        if self.0 == Fault::TaskPanics {
            std::panic::catch_unwind(|| panic!("the log has a gap")).unwrap_err();
        }
    }

    async fn heal(&self) {
        self.state().is_faulty = self.0 == Fault::StaysReadOnly;
        if self.0 == Fault::LosesDataWhenHealed {
            self.state().values.clear();
        }
    }
}

fn run(fault: Fault) -> Result<TestOutcome, TestError> {
    let service = Registers(fault, Mutex::default());
    let future = drive("read-write").nodes(2).time_limit(Duration::from_secs(3)).run(&service);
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

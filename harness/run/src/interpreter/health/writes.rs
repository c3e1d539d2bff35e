//! Tracks the keys that were written, and checks that a write still succeeds at the end of a run.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_checkers::recovery::{Judgement, Limits, SampleResult, Signal, Tally, Timeline, judge};
use rashomon_core::generator::Invocation;
use rashomon_core::{Kind, Op};
use rashomon_plan::Plan;
use rashomon_verdict::Failure;

use super::{evidence, of_operation, report_rate_limit};
use crate::interpreter::record::failure::timeout_key;
use crate::interpreter::{Completed, Interpreter, Load, Step, Watcher};

/// The mean time between two operations while the final check waits for a write.
const WRITE_INTERVAL: Duration = Duration::from_millis(50);

/// The outcomes of the writes of a run.
pub(crate) struct Writes {
    is_black_box: bool,
    /// Whether any write was attempted, or is expected.
    pub(crate) is_tried: bool,
    /// The keys of successful writes. For a reference system, only the first key is kept.
    keys: BTreeSet<Option<String>>,
}

impl Writes {
    pub(super) fn new(plan: &Plan) -> Writes {
        Writes { is_black_box: plan.system.kind.is_black_box(), is_tried: false, keys: BTreeSet::new() }
    }

    /// Whether any write was acknowledged.
    pub(crate) fn has_any(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Whether a write of this key was acknowledged.
    pub(crate) fn has_key(&self, key: Option<&String>) -> bool {
        self.keys.contains(&key.cloned())
    }

    /// Whether the workload writes, but has not succeeded for this key. A read without a key covers all keys.
    pub(crate) fn is_unwritten(&self, key: Option<&String>) -> bool {
        self.is_tried && !self.has_key(key) && (key.is_some() || self.keys.is_empty())
    }

    /// Counts an operation if it is a write.
    pub(crate) fn observe(&mut self, completed: &Completed) {
        let Some(has_succeeded) = write_result(completed) else { return };
        self.is_tried = true;
        if has_succeeded && (self.is_black_box || !self.has_any()) {
            self.keys.insert(completed.op.key.clone());
        }
    }
}

/// Whether a write has succeeded. `None` for a read, and for a compare-and-set that found another value.
fn write_result(&Completed { ref op, is_write, is_success, .. }: &Completed) -> Option<bool> {
    let is_mismatch = op.kind == Kind::Ok && !is_success;
    (is_write && !is_mismatch).then_some(is_success && op.kind != Kind::Info)
}

/// Samples new writes, until one has succeeded.
struct NewWrites {
    timeline: Timeline,
    judgement: Judgement,
    last_failed: Option<(Invocation, Op)>,
}

impl Watcher for NewWrites {
    fn completed(&mut self, completed: &Completed) {
        let (Judgement::Pending(_), Some(has_succeeded)) = (&self.judgement, write_result(completed)) else {
            return;
        };
        let Completed { open, op, .. } = completed;
        let mut result = SampleResult::Ok;
        if !has_succeeded {
            result = completed.error();
            self.last_failed = Some((open.invocation.clone(), op.clone()));
        }
        self.timeline.add(&Signal::Writes, open.invoked..op.time, result);
        self.judgement = judge(&self.timeline);
    }

    fn is_done(&self, _run: &Interpreter<'_>) -> bool {
        !matches!(self.judgement, Judgement::Pending(_))
    }
}

/// Lets the clients continue until a new write succeeds. This is for runs that have no baseline: a shell, a
/// service, and a reference system under timed faults. Returns false if the workload has no write to send.
pub(crate) fn await_write(run: &mut Interpreter<'_>, load: &Load) -> Step<bool> {
    if !run.baseline().writes.has_any() {
        return Ok(false);
    }
    let timeout = run.baseline().recovery_timeout;
    let mut timeline = Timeline::new(run.now(), Limits::new(Duration::MAX));
    timeline.require(Signal::Writes, Tally::default());
    let mut new = NewWrites { timeline, judgement: Judgement::Pending(Signal::Writes), last_failed: None };
    // Try three loads in turn. The first is moderate. In the second, clients send less and wait longer, since
    // a healthy system may be too slow for the first. In the third, each client sends often, since its
    // session may expire between rare requests.
    let often = WRITE_INTERVAL / run.idle_clients().len().max(1) as u32;
    let with = |interval, factor| Load { interval: Some(interval), timeouts: Some(factor), ..load.clone() };
    let moderate = with(WRITE_INTERVAL, 1);
    let slow = with(WRITE_INTERVAL * 5, 5);
    let frequent = with(often, 1);
    for (load, duration) in [(moderate, timeout / 2), (slow, timeout / 2), (frequent, timeout / 5)] {
        run.with_load(load, |run| {
            run.run_clients(duration, &mut new)?;
            Ok(run.drain(&mut new)?)
        })?;
    }
    if matches!(new.judgement, Judgement::At(_)) {
        return Ok(true);
    }
    if run.plan().custom_workload().is_some() && new.last_failed.is_none() {
        return Ok(false);
    }
    // Apply the timeout only now, so that it cannot end the check before all three loads were tried.
    new.timeline.limits = Limits::new(timeout);
    let symptom =
        format!("no write succeeded for {timeout:?} after all faults were healed{}", timeout_key(run.plan()));
    let judgement = judge(&new.timeline);
    run.store_timeline(new.timeline, judgement.clone())?;
    report_rate_limit(run, &judgement, &symptom)?;
    let Some((write, op)) = &new.last_failed else {
        return Err(Failure::liveness("unwritable", timeout, &symptom).into());
    };
    let failure = Failure::liveness("unwritable", timeout, &(symptom + &evidence(run, write, op)));
    Err(of_operation(failure, run, write).into())
}

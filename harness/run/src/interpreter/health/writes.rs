//! Checks that a write still succeeds at the end of a run.

use std::time::Duration;

use rashomon_core::Op;
use rashomon_core::generator::Invocation;
use rashomon_verdict::Failure;
use rashomon_verdict::recovery::{Judgement, SampleResult, Signal, Tally, Timeline, judge, limits};

use super::{evidence, of_operation};
use crate::interpreter::baseline::write_result;
use crate::interpreter::{Completed, Interpreter, Load, Step, Watcher};

/// The mean time between two operations while the final check waits for a write.
const WRITE_INTERVAL: Duration = Duration::from_millis(50);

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
    let mut timeline = Timeline::new(run.now(), limits(Duration::MAX, Duration::ZERO));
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
    new.timeline.limits = limits(timeout, Duration::ZERO);
    new.timeline.set_stalls(&run.stalls());
    let symptom = format!(
        "no write succeeded for {timeout:?} after all faults were healed{}",
        run.policy().timeout_key
    );
    run.store_timeline(new.timeline.clone(), judge(&new.timeline))?;
    let failure = match &new.last_failed {
        Some((write, op)) => {
            let text = symptom + &evidence(run, write, op);
            of_operation(Failure::liveness("unwritable", timeout, &text), run, write)
        }
        None => Failure::liveness("unwritable", timeout, &symptom),
    };
    Err(failure.with_samples(new.timeline).into())
}

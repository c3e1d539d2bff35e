//! The wait for missing data.
//!
//! Where a workload allows lag, an absence is a violation only if it lasts for `settle` plus the recovery
//! timeout, while the run keeps asking. A run waits that long only once after each fault: in a recovery
//! check, in the check after a trial, or in the final reads.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Op, Time};
use rashomon_verdict::Incident;
use rashomon_verdict::recovery::limits;
use rashomon_verdict::thresholds::MIN_LAG;
use rashomon_workloads::Absence;

use crate::interpreter::{Interpreter, Report, Step, serving};

/// The bounds of the pause between two reads of missing data. It grows with the length of the wait, since
/// each read of a set adds all its elements to the history.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// For how much active time data may be missing.
fn whole_wait(run: &Interpreter<'_>) -> Duration {
    limits(run.baseline().recovery_timeout, run.plan().system.settle).catch_up_timeout()
}

/// Shows what the run waits for, and for how long at most.
pub(crate) fn announce(run: &mut Interpreter<'_>, what: &str) {
    let seconds = whole_wait(run).as_secs_f64();
    run.report(Report::Waiting(format!(
        "{what}, for at most {seconds} s (`settle` plus `recovery-timeout`)"
    )));
}

/// One wait for missing data. It begins with the first read that lacks the data.
#[derive(Default)]
pub(super) struct Wait {
    since: Option<Time>,
    is_announced: bool,
}

impl Wait {
    /// Handles a read that has just lacked the data, and returns the pause before the next.
    ///
    /// Returns `None` if the wait is over. The data then counts as lost if the run
    /// [has waited](Interpreter::has_waited_for_data). Otherwise the run is invalid anyway, and has not
    /// proved a loss.
    pub(super) fn pause(&mut self, run: &mut Interpreter<'_>) -> Option<Duration> {
        let waited = run.elapsed(*self.since.get_or_insert(run.now()));
        if waited >= whole_wait(run) {
            run.give_up_missing_data();
        }
        if run.has_waited_for_data() || run.has_violation() {
            return None;
        }
        // The reads of a reference system cost no real time.
        Some(if run.policy().warms_up { (waited / 8).clamp(MIN_PAUSE, MAX_PAUSE) } else { MIN_PAUSE })
    }

    /// Returns true once, when the wait has outlasted an ordinary lag.
    pub(super) fn is_due_for_announcement(&mut self, run: &Interpreter<'_>) -> bool {
        let is_long = self.since.is_some_and(|since| run.elapsed(since) >= MIN_LAG);
        is_long && !std::mem::replace(&mut self.is_announced, true)
    }
}

/// Reads the keys of the [provisional](rashomon_verdict::provisional) anomalies through every node, until
/// that has cleared them. Returns false if the wait ends first.
///
/// This follows each trial, so that a loss need not wait for the end of the budget.
pub(crate) fn clear_provisional_anomalies(run: &mut Interpreter<'_>) -> Step<bool> {
    let mut reads = reads_of_provisional_anomalies(run);
    if reads.is_empty() {
        return Ok(true);
    }
    let thread = run.new_client(run.nodes()[0]);
    let mut wait = Wait::default();
    while !reads.is_empty() {
        for read in &reads {
            read_through_every_node(run, thread, read)?;
        }
        let earlier = std::mem::replace(&mut reads, reads_of_provisional_anomalies(run));
        // A checker lists only its first anomalies, so others may have taken their place.
        if !reads.iter().any(|read| earlier.contains(read)) {
            wait = Wait::default();
            continue;
        }
        let Some(pause) = wait.pause(run).filter(|_| run.crashed().is_empty()) else { break };
        if wait.is_due_for_announcement(run) {
            announce(run, "acknowledged writes that are missing");
        }
        run.wait(pause)?;
    }
    run.end_client(thread);
    Ok(reads.is_empty())
}

/// Reads the keys of the final reads now. A loss that only the end of the run showed would have all later
/// faults as its suspects too. Stops at the first read that fails, and leaves the rest to the final reads.
pub(crate) fn read_every_key(run: &mut Interpreter<'_>) -> Step {
    let workload = run.workload();
    let reads: Vec<Invocation> =
        workload.final_reads().iter().filter_map(|read| workload.read_back(read)).collect();
    let thread = run.new_client(run.nodes()[0]);
    for read in &reads {
        if run.is_over_budget() || !read_through_every_node(run, thread, read)? {
            break;
        }
    }
    run.end_client(thread);
    Ok(())
}

/// The reads that could clear the provisional anomalies, each once.
fn reads_of_provisional_anomalies(run: &Interpreter<'_>) -> Vec<Invocation> {
    let mut reads = Vec::new();
    for Op { f, key, value, .. } in run.provisional_anomalies() {
        let read = run.workload().read_back(&Invocation { f: f.into(), key, value, node: None });
        reads.extend(read.filter(|read| !reads.contains(read)));
    }
    reads
}

/// Returns whether each request got an answer.
fn read_through_every_node(run: &mut Interpreter<'_>, thread: usize, read: &Invocation) -> Step<bool> {
    let mut is_answered = true;
    for node in serving(run.roles(), &run.workload().request(read).body) {
        let fallback = run.baseline().fallback(node);
        run.invoke(thread, Invocation { node: Some(node), ..read.clone() }, fallback)?;
        is_answered &= loop {
            if let Some(completed) = run.next_completion(Time::MAX)?
                && completed.open.thread == thread
            {
                break completed.answered.is_some();
            }
        };
    }
    Ok(is_answered)
}

/// The incident if the latest read has shown data again that its node had lacked for longer than `settle`.
/// Lag does not explain that, but a cache or a slow start may.
pub(crate) fn reappearance(run: &mut Interpreter<'_>) -> Option<Incident> {
    let Absence { node, span } = run.workload_mut().sightings()?.take_absence()?;
    let missing = run.stalls().active(span);
    (missing > run.plan().system.settle.max(MIN_LAG)).then_some(Incident::Reappeared { node, missing })
}

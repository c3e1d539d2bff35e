//! The wait for missing data.
//!
//! Where a workload allows lag, an absence is a violation only if it lasts for `settle` plus the recovery
//! timeout, while the run keeps asking. A run waits that long only once after each fault: in a recovery
//! check, in the check after a trial, or in the final reads.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Kind, Op, Phase, Time, Value};
use rashomon_verdict::Incident;
use rashomon_verdict::recovery::limits;
use rashomon_verdict::thresholds::MIN_LAG;
use rashomon_workloads::Absence;

use crate::interpreter::{Completed, Interpreter, Meanwhile, Report, Step, serving};

/// The bounds of the pause between two reads of missing data. It grows with the length of the wait, since
/// each read of a set adds all its elements to the history.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// After this long, a slow system gets no more reads of a sample of writes.
const MAX_SAMPLE_TIME: Duration = Duration::from_secs(1);
/// For how long Maelstrom's consumers poll a log that lacks messages at the end of a run.
const MAELSTROMS_FINAL_POLLS: Duration = Duration::from_secs(10);

/// For how much active time data may be missing.
pub(crate) fn whole_wait(run: &Interpreter<'_>) -> Duration {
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

    /// Like [`Wait::pause`], for a final read.
    pub(super) fn pause_of_final_read(&mut self, run: &mut Interpreter<'_>) -> Option<Duration> {
        let is_late = self.since.is_some_and(|since| run.elapsed(since) >= MAELSTROMS_FINAL_POLLS);
        if is_late && run.policy().has_maelstroms_times {
            run.give_up_missing_data();
        }
        self.pause(run)
    }

    /// Returns true once, when the wait has outlasted an ordinary lag.
    pub(super) fn is_due_for_announcement(&mut self, run: &Interpreter<'_>) -> bool {
        let is_long = self.since.is_some_and(|since| run.elapsed(since) >= MIN_LAG);
        is_long && !std::mem::replace(&mut self.is_announced, true)
    }
}

/// What [`read_back`] waits for.
#[derive(Clone, Copy)]
pub(crate) struct Waits {
    /// The writes of the sample that a node lacks.
    pub(crate) for_writes: bool,
    /// The data whose absence is a [provisional](rashomon_verdict::provisional) anomaly.
    pub(crate) for_anomalies: bool,
}

/// Reads a sample of `writes` through every node, and repeats the reads that lack data. Returns false if the
/// wait ends first.
///
/// This follows each trial, so that a loss is blamed on its own fault, and need not wait for the end of the
/// budget.
pub(crate) fn read_back(run: &mut Interpreter<'_>, writes: &[Invocation], waits: Waits) -> Step<bool> {
    let thread = run.new_client(run.nodes()[0]);
    let start = run.now();
    let mut lacking = Vec::new();
    for read in reads_of_writes(run, writes) {
        if run.elapsed(start) >= MAX_SAMPLE_TIME {
            break;
        }
        if read_through_every_node(run, thread, &read)?.is_behind && waits.for_writes {
            lacking.push(read);
        }
    }
    let provisional = |run: &Interpreter<'_>| {
        if waits.for_anomalies { reads_of_provisional_anomalies(run) } else { Vec::new() }
    };
    let mut anomalies = provisional(run);
    let mut wait = Wait::default();
    while !lacking.is_empty() || !anomalies.is_empty() {
        for read in std::mem::take(&mut lacking) {
            if read_through_every_node(run, thread, &read)?.is_behind {
                lacking.push(read);
            }
        }
        for read in anomalies.iter().filter(|read| !lacking.contains(read)) {
            read_through_every_node(run, thread, read)?;
        }
        let earlier = std::mem::replace(&mut anomalies, provisional(run));
        // A checker lists only its first anomalies, so others may have taken their place.
        if lacking.is_empty() && !anomalies.iter().any(|read| earlier.contains(read)) {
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
    Ok(lacking.is_empty() && anomalies.is_empty())
}

/// The reads that would show these writes, each once. A workload without a rehearsal gets none, since nothing
/// says what its reads should show.
fn reads_of_writes(run: &Interpreter<'_>, writes: &[Invocation]) -> Vec<Invocation> {
    let workload = run.workload();
    let mut final_reads =
        if run.baseline().rehearsed_steps > 0 { workload.final_reads() } else { return Vec::new() };
    // Only a plain read of a key can also be sent in the middle of a run.
    final_reads.retain(|read| {
        workload.request(read).read_only && (read.value.is_null() || Phase::of(&read.value) == Phase::Final)
    });
    let mut reads = Vec::new();
    for write in writes {
        let of_key = || final_reads.iter().find(|read| read.key == write.key);
        let read = workload
            .read_back(write)
            .or_else(|| Some(Invocation { value: Value::Null, ..of_key()?.clone() }));
        reads.extend(read.filter(|read| !reads.contains(read)));
    }
    reads
}

/// Reads the keys of the final reads now. A loss that only the end of the run showed would have all later
/// faults as its suspects too. Stops at the first read that fails, and leaves the rest to the final reads.
pub(crate) fn read_every_key(run: &mut Interpreter<'_>) -> Step {
    let workload = run.workload();
    let reads: Vec<Invocation> =
        workload.final_reads().iter().filter_map(|read| workload.read_back(read)).collect();
    let thread = run.new_client(run.nodes()[0]);
    for read in &reads {
        if run.is_over_budget() || !read_through_every_node(run, thread, read)?.is_answered {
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

/// How a read has ended at all nodes.
struct Answers {
    /// Whether each request got an answer.
    is_answered: bool,
    /// Whether any answer lacked data.
    is_behind: bool,
}

fn read_through_every_node(run: &mut Interpreter<'_>, thread: usize, read: &Invocation) -> Step<Answers> {
    let mut answers = Answers { is_answered: true, is_behind: false };
    for node in serving(run.roles(), &run.workload().request(read).body) {
        let read = Invocation { node: Some(node), ..read.clone() };
        let completed = run.ask(thread, read, run.baseline().fallback(node), Meanwhile::ClientsWait)?;
        let answered = completed.filter(|completed| completed.answered.is_some());
        answers.is_answered &= answered.is_some();
        answers.is_behind |= answered.is_some_and(|Completed { open, op, .. }| {
            op.kind == Kind::Ok && run.workload().is_behind(&open.invocation, &op)
        });
    }
    Ok(answers)
}

/// The incident if the latest read has shown data again that its node had lacked for longer than `settle`.
/// Lag does not explain that, but a cache or a slow start may.
pub(crate) fn reappearance(run: &mut Interpreter<'_>) -> Option<Incident> {
    let Absence { node, span } = run.workload_mut().sightings()?.take_absence()?;
    let missing = run.stalls().active(span);
    (missing > run.plan().system.settle.max(MIN_LAG)).then_some(Incident::Reappeared { node, missing })
}

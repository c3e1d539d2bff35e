//! The rounds of [final reads](super::final_reads): which there are, and what they prove together.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Fallback, NodeId, Value};
use rashomon_verdict::Incident;
use rashomon_verdict::thresholds::MIN_LAG;

use super::final_reads::{Round, read_all};
use super::losses::{Wait, announce};
use super::warm_up::await_open;
use crate::interpreter::{Halt, Interpreter, Report, Step};

/// The pauses between rounds double, and this many in a row last about as long as the recovery timeout. So
/// the reads go on quickly at first, but a system that only lags gets its time.
const PAUSES: u32 = 9;

/// Does the final reads at the end of a run, and the further rounds that the workload asks for. Returns how
/// many succeeded.
pub(crate) fn read_in_rounds(run: &mut Interpreter<'_>, down: &[NodeId]) -> Step<usize> {
    for (thread, invocation) in run.workload().last_operations() {
        run.invoke(thread, invocation, Fallback::Always)?;
    }
    await_open(run)?;
    let mut done = final_reads(run, down)?;
    let settle = run.plan().system.settle;
    for halvings in (1..=PAUSES).rev().cycle() {
        let reads = run.workload_mut().more_final_reads();
        if reads.is_empty() {
            break;
        }
        let pause = settle.max(run.baseline().recovery_timeout / (1 << halvings));
        done += read_more(run, reads, pause, down)?;
    }
    let reads = run.workload().indeterminate_reads();
    if reads.is_empty() {
        return Ok(done);
    }
    match read_more(run, reads, Duration::ZERO, down) {
        Err(Halt::Failed(failure)) if !run.has_given_up() => {
            run.incident(Incident::StaysTaken { symptom: failure.anomaly.because });
            Err(Halt::Reported)
        }
        more => Ok(done + more?),
    }
}

fn read_more(
    run: &mut Interpreter<'_>,
    reads: Vec<Invocation>,
    pause: Duration,
    down: &[NodeId],
) -> Step<usize> {
    // The verdict is invalid anyway, and a round may take as long as the recovery timeout.
    if run.has_violation() {
        return Err(Halt::Reported);
    }
    if pause > run.plan().system.settle.max(MIN_LAG) {
        let seconds = pause.as_secs_f64();
        run.report(Report::Waiting(format!("the next round of final reads, for {seconds:.0} s")));
    }
    run.wait(pause)?;
    let round = read_all(run, reads, 1, down)?;
    conclude(run, &round)
}

/// Reads every key through every node that serves it and was not `killed`, with new processes. Returns how
/// many reads succeeded.
pub(crate) fn final_reads(run: &mut Interpreter<'_>, killed: &[NodeId]) -> Step<usize> {
    let reads = run.workload().final_reads();
    let mut passes = run.plan().system.recovery.passes;
    if run.workload().converges() && run.policy().has_maelstroms_times {
        // The nodes have had `settle`, and each now gets a single read.
        run.give_up_missing_data();
        passes = 1;
    } else if run.workload().converges() {
        await_agreement(run, &reads, killed)?;
    }
    let round = read_all(run, reads, passes, killed)?;
    if let Some(incident) = round.errors.incident(run).filter(|_| killed.is_empty()) {
        run.incident(incident);
    }
    conclude(run, &round)
}

/// Repeats the final `reads` as ordinary ones, until none is behind and all nodes agree, or the wait is over.
fn await_agreement(run: &mut Interpreter<'_>, reads: &[Invocation], killed: &[NodeId]) -> Step {
    let ordinary = |read: &Invocation| Invocation { value: Value::Null, ..read.clone() };
    let mut reads: Vec<Invocation> = reads.iter().map(ordinary).collect();
    let mut wait = Wait::default();
    loop {
        let round = read_all(run, reads.clone(), 1, killed)?;
        reads.retain(|read| round.disputed.contains(&read.key));
        let pause = if round.is_behind || reads.is_empty() { None } else { wait.pause(run) };
        let Some(pause) = pause else { return conclude(run, &round).map(drop) };
        if wait.is_due_for_announcement(run) {
            announce(run, "the nodes to agree");
        }
        run.wait(pause)?;
    }
}

/// Returns how many reads of a round have succeeded. Fails if they lack data for which the run has not waited
/// long enough, so that the judge takes them for no proof of a loss.
fn conclude(run: &mut Interpreter<'_>, round: &Round) -> Step<usize> {
    if !round.is_behind && round.disputed.is_empty() || run.has_waited_for_data() {
        return Ok(round.done);
    }
    if !run.has_violation() {
        run.incident(Incident::UnsteadyFinalReads);
    }
    Err(Halt::Reported)
}

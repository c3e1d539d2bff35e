//! Finds the ways in which a run has tested too little to be valid. Such a run is *vacuous*, and its verdict
//! is unknown.

use rashomon_core::{Cause, FaultKind, NodeId, Problem, Time, Validity, Verdict};
use rashomon_results::services::Observed;
use rashomon_results::{Coverage, Ended, Note, NoteKind, Overlap, Totals};

use super::{InjectedFault, Rules, Work};
use crate::conclusions::Conclusions;
use crate::recovery::{Expectation, Tally, advice};
use crate::thresholds::{FEW_OPERATIONS, MIN_EXECUTED, MIN_SERVED};
use crate::{Record, starvation};

/// Marks the faults that could have no effect, and adds a problem for each way in which too little happened.
pub(super) fn report(record: &Record, rules: &Rules, found: &mut Conclusions) {
    let guarantees = rules.guarantees;
    if record.ended == Ended::Shell {
        return report_shell(record, found);
    }
    let baseline = report_baseline(record, rules, &mut found.notes);
    if record.ended.is_before_faults() {
        // That is the reason for all else that the run has left out.
        found.coverage.retain(|fault| fault.injected > 0);
        return found.problems.extend(baseline);
    }
    let stale_answers = report_stale_answers(record);
    if guarantees.is_black_box {
        mark_idle_faults(record, found);
    }
    found.notes.extend(few_races(record));
    // If the budget or `--only` has left out trials, some kinds of fault may have had no effect. That does
    // not make the run vacuous, unless the user has named one that was never injected; the verdict lists
    // those kinds as untested. But stalls must not have used up the budget, since a calm machine might have
    // found a violation in that time. The same holds for trials that did not fit into the time limit.
    let is_starved = starvation::is_starved(&record.stalls, Time::ZERO..record.totals.duration);
    let is_out_of_time = record.ended == Ended::Budget && !is_starved;
    let has_trials_left =
        record.ended == Ended::TimeLimit && !record.remaining_trials.is_empty() && !is_starved;
    for fault in found.coverage.iter_mut().filter(|fault| fault.took_effect == 0) {
        // A custom fault that was injected without effect has a failing command, which more time would not
        // fix.
        if fault.kind.is_custom() && fault.injected > 0 {
            continue;
        }
        let is_left_out =
            if guarantees.is_selection { fault.injected > 0 } else { has_trials_left && fault.injected == 0 };
        fault.idle |= is_out_of_time || is_left_out;
        fault.idle &= !record.missing_kinds.iter().any(|name| name == fault.kind.name());
    }
    let faults = || found.coverage.iter();
    let all_idle = !guarantees.may_avoid_faults
        && !guarantees.is_control_run
        && faults().any(|fault| fault.idle)
        && faults().all(|fault| fault.took_effect == 0 && fault.unfinished == 0);
    let all_idle = all_idle.then(|| "none of the requested faults had an effect".to_owned());
    let has_untested = faults().any(|fault| fault.took_effect == 0 && !fault.idle);
    let stalled = (record.ended == Ended::Budget && is_starved && has_untested)
        .then(|| "the machine was so busy that not all faults fitted into the --budget".to_owned());
    let gaps = stalled.into_iter().chain(all_idle).chain(unobserved_faults(record, rules));
    let gaps = gaps.chain(too_little_work(record, rules)).map(|gap| vacuous(&gap));
    found.problems.extend(gaps.chain(baseline).chain(stale_answers));
}

fn vacuous(reason: &str) -> Problem {
    Problem::new(Cause::Vacuous, format!("too little tested: {reason}"))
}

/// Shows the errors before the first fault. With more than expected, the run is not just vacuous: searches
/// ignore such runs, and these errors may be a bug.
fn report_baseline(record: &Record, rules: &Rules, notes: &mut Vec<Note>) -> Option<Problem> {
    let Tally { total, errors } = record.baseline;
    let last = record.baseline_error.as_ref().map(|error| format!(", the last with: {error:.200}"));
    let failed = format!("{errors} of {total} requests failed without any fault{}", last.unwrap_or_default());
    if record.has_lasting_errors
        || Expectation::of(rules.expected_errors).is_exceeded_by(record.baseline, 1.0)
    {
        let advice = if record.suggests_overload() {
            "Most timed out, so try a lower --rate".to_owned()
        } else {
            advice(record.baseline, rules.conventions())
        };
        return Some(Problem::new(Cause::Inconclusive, format!("inconclusive: {failed}. {advice}")));
    }
    notes.extend((errors > 0).then(|| Note::new(NoteKind::Scope, failed)));
    None
}

/// Reports stale answers that neither the start nor a fault explains, even if a later read has found the
/// write. Either the system is broken, or its file promises too much.
fn report_stale_answers(record: &Record) -> Option<Problem> {
    let Tally { total, errors } = record.stale_answers;
    let text = format!(
        "inconclusive: {errors} of {total} reads lacked a write that had been visible more than `settle` \
         before, with no fault since. If replicas or caches may lag for longer, raise `settle`"
    );
    (errors > 0).then(|| Problem::new(Cause::Inconclusive, text))
}

/// Says if hardly any requests had the chance to race. The run is not vacuous, since it still tests much
/// else.
fn few_races(record: &Record) -> Option<Note> {
    let text = "hardly any requests overlapped, so this run shows little about races. Raise the \
                --concurrency or the --rate, or use --set workload.arrivals=bursts";
    let is_rare = record.totals.overlap.is_some_and(Overlap::is_too_rare);
    is_rare.then(|| Note::new(NoteKind::FewRaces, text.to_owned()))
}

/// A person chooses the faults and the pace, so a shell only needs one request that succeeded. A fault
/// without effect is listed as untested.
fn report_shell(record: &Record, found: &mut Conclusions) {
    found.coverage.iter_mut().for_each(|fault| fault.idle = fault.took_effect == 0);
    found
        .problems
        .extend((record.operations.executed == 0).then(|| vacuous("no request of the shell succeeded")));
}

/// Reports a run whose faults all hit services that no request, health check or test depends on.
fn unobserved_faults(record: &Record, rules: &Rules) -> Option<String> {
    // A slow disk only prepares a power failure.
    let mut faults = record.faults.iter().filter(|fault| fault.kind != FaultKind::SlowDisk).peekable();
    let is_unobserved = |service| record.observed.get(service) == Some(&Observed::No);
    // Ctrl-C may have ended a fault before any request met it.
    (record.ended != Ended::Interrupted
        && faults.peek().is_some()
        && faults
            .all(|fault| fault.services.iter().any(is_unobserved) && should_be_noticed(fault, record, rules)))
    .then(|| "no request, health check or test noticed any of the faults".to_owned())
}

/// Whether the test would have noticed this fault if it depended on the service. A service that has
/// connections may well hide a rolling restart, a custom fault such as a compaction, or the loss of some of
/// its replicas. Any service may hide a partition between its own nodes.
fn should_be_noticed(fault: &InjectedFault, record: &Record, rules: &Rules) -> bool {
    let services = rules.program_roles();
    let replicas: &[NodeId] = match (&services, &fault.services[..]) {
        (Some(all), [service]) => all.nodes(service),
        _ => &[],
    };
    let is_maintenance = fault.kind.is_rolling() || fault.kind.is_custom();
    let mut serving = replicas.iter().filter(|node| is_maintenance || !fault.nodes.contains(node));
    // Connections between the replicas do not show that anything else uses them.
    let outside = || {
        let links = record.connections.iter().map(|(link, _)| link);
        links.filter(|link| replicas.contains(&link.from) != replicas.contains(&link.to))
    };
    let may_hide = serving.any(|node| outside().any(|link| link.to == *node || is_maintenance));
    (fault.kind.is_outage() || fault.kind.is_rolling()) && !may_hide && !fault.is_internal
}

fn too_little_work(record: &Record, rules: &Rules) -> Option<String> {
    let Work { ended, executed } = record.operations;
    let served = record.totals.served;
    let tested = record.totals.tested;
    let is_rare = |work: Work| work.executed * MIN_EXECUTED < work.ended;
    let was_down = served.0 < tested.0 / MIN_SERVED && executed < FEW_OPERATIONS && executed * 2 < ended;
    // The errors of a start are not counted, but they must not take most of a run that has no fault.
    let has_errors = Expectation::of(rules.expected_errors)
        .is_exceeded_by(Tally { total: ended, errors: ended - executed }, 1.0);
    if rules.is_program && record.faults.is_empty() && served.0 < tested.0 / 2 && has_errors {
        let (served, tested) = (served.as_secs_f64(), tested.as_secs_f64());
        return Some(format!(
            "the system served clients for only {served:.1} of {tested:.1} s, without any fault"
        ));
    }
    if is_rare(record.operations) || was_down {
        return Some(format!("only {executed} of {ended} operations succeeded before the final reads"));
    }
    let Work { ended, executed } = record.writes;
    is_rare(record.writes).then(|| format!("only {executed} of {ended} writes succeeded"))
}

/// Marks the faults that were active while a program gave them nothing to affect.
fn mark_idle_faults(record: &Record, found: &mut Conclusions) {
    let was_healed = |fault: &Coverage| fault.injected > 0 && fault.unfinished == 0;
    for fault in found.coverage.iter_mut().filter(|fault| was_healed(fault) && fault.took_effect == 0) {
        let silence = (fault.kind.is_link() && record.messages == Some(0))
            .then_some("the nodes never sent each other a message");
        let Some(reason) = silence.or(fault.kind.spec().idle_reason) else { continue };
        fault.idle = true;
        let text = format!("{} had nothing to affect: {reason}", fault.kind);
        found.notes.push(Note::new(NoteKind::IdleFault, text));
    }
}

/// The problems that follow from the statistics: no operation succeeded, a requested fault never took effect,
/// the run did not reach its end, or there is no checker.
pub(super) fn shortcomings(
    rules: &Rules,
    checkers: &[Verdict],
    coverage: &[Coverage],
    totals: &Totals,
    ended: Ended,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    if ended.is_before_faults() {
        return problems;
    }
    // The row of the invariants says itself whether they saw anything.
    let has_only_invariants = !rules.has_clients && !rules.invariants.is_empty();
    if !rules.has_clients && rules.invariants.is_empty() && !rules.skipped_invariants.is_empty() {
        problems.push(vacuous("the run has no clients, and it skipped every invariant"));
    } else if totals.ops == 0 && !has_only_invariants {
        problems.push(vacuous("the history is empty"));
    } else if totals.ops > 0 && totals.ok == 0 {
        problems.push(vacuous(&format!("none of {} ops succeeded", totals.ops)));
    }
    // Disks are slowed before a power failure. That has no effect on a system that syncs nothing.
    let power_failed =
        coverage.iter().any(|fault| fault.kind == FaultKind::PowerOff && fault.took_effect > 0);
    let is_expected = |fault: &Coverage| fault.idle || fault.kind == FaultKind::SlowDisk && power_failed;
    // A run that has ended early had no time for every fault.
    let is_early = ended == Ended::Violation || ended.is_aborted();
    let is_missing = |fault: &&Coverage| {
        fault.took_effect == 0 && !is_expected(fault) && (!is_early || fault.injected > 0)
    };
    problems.extend(coverage.iter().filter(is_missing).map(Coverage::no_effect));
    match ended {
        Ended::Interrupted => problems.push(Problem::new(Cause::Interrupted, "interrupted before its end")),
        Ended::Stalled => problems.push(Problem::new(
            Cause::Starved,
            "stalls of the machine used up the time for this run. Give the test more CPU time, or a longer \
             --budget or --time-limit",
        )),
        Ended::Failed => problems.push(Problem::new(Cause::Harness, "the harness failed before the end")),
        Ended::Violation if checkers.iter().all(|verdict| verdict.valid == Validity::Valid) => {
            problems.push(Problem::new(Cause::Harness, "a violation that ended the run was not confirmed"));
        }
        Ended::TimeLimit
        | Ended::FaultsDone
        | Ended::Budget
        | Ended::Violation
        | Ended::Complete
        | Ended::Shell
        | Ended::Crashed
        | Ended::Unrehearsed
        | Ended::TooManyErrors
        | Ended::Recorded => {}
    }
    if checkers.is_empty() {
        problems.push(vacuous("no checker ran"));
    }
    problems
}

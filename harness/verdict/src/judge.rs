//! The function that decides the verdict on a run.
//!
//! [`recovery`] first decides which recoveries were missed. Each exit of a program and each missed deadline
//! is then:
//!
//! - *allowed*, if it is a correct reaction to a fault, such as an exit when the disk is full;
//! - *inconclusive*, if a fault, the load of the test or a busy machine may explain it. A control run then
//!   repeats the test without that suspected cause;
//! - a *violation* in every other case.

use rashomon_checkers::registry::{find, noun};
use rashomon_core::{Anomaly, Cause, Problem, SmallMap, Time, ToleranceRule, Validity, Verdict};
use rashomon_results::{
    Ended, Note, NoteKind, RunInfo, RunVerdict, Status, ToleratedFailure, Totals, counted, untested,
};

use crate::conclusions::Conclusions;
use crate::control::{self, Settled};
use crate::figures::with_figures;
use crate::{
    CheckedRun, Facts, Guarantees, MAX_KEPT, MAX_MATCHED, Observation, Record, Rules, Symptom, check, gaps,
    provisional, recovery, rows, services, starvation, timing, tolerance, tolerate, trials,
};

const REMOTE_NODES: &str = "stalls were measured only for the harness, and not on the machines of the nodes";

/// The verdict on a run, with its findings and the results of its trials. `control_run` is the verdict on its
/// repetition without the suspected causes of its failures, if there was one.
///
/// The result depends only on the arguments and on the run's folder. Nothing is written. To match `[[known]]`
/// entries, checkers may run again, and so may the user's model, whose results are added to `run`.
pub fn judge(run: &CheckedRun, control_run: Option<&RunVerdict>) -> RunVerdict {
    let Facts { info, rules, record, notes, .. } = &run.facts;
    let mut verdict = decide(run.verdicts.clone(), record, rules, control_run);
    verdict.notes.extend_from_slice(notes);
    verdict.info = info.clone();
    let Some(folder) = &run.folder else { return with_figures(verdict, run) };

    if let Some(roles) = rules.program_roles() {
        verdict = crate::evidence::with_findings(verdict, run, folder, &roles, control_run);
        verdict.services = services::table(record, rules, &roles, &verdict.findings);
        verdict.trials = trials::conclude(&run.facts, &verdict.findings);
    }
    if let Some(anomaly) = verdict.checkers.iter().find_map(|row| row.anomalies.first()) {
        let losses = folder.losses(anomaly);
        verdict.notes.extend(
            losses.unwrap_or_else(|error| Some(Note::new(NoteKind::LostOperations, error.to_string()))),
        );
    }
    verdict.notes.splice(..0, info.expectation(verdict.status));
    verdict.untested_faults = untested::of_run(&verdict, &record.untested);
    let path = folder.path().display().to_string();
    verdict.info.retry = run.facts.retry_command(&path).filter(|_| verdict.status == Status::Invalid);
    verdict.info.run = Some(path);
    with_figures(verdict, run).with_names(rules.names.clone())
}

/// The verdict on a history alone, from the result of its checker.
pub fn judge_history(result: Verdict, totals: Totals) -> RunVerdict {
    let record = Record { totals, ended: Ended::Recorded, ..Record::default() };
    decide(vec![result], &record, &Rules::default(), None)
}

/// The verdict on a run that did not take place, or whose facts cannot be read: `unknown`, with the reason.
pub fn without_facts(info: RunInfo, reason: String) -> RunVerdict {
    let problems = vec![Problem::new(Cause::Harness, reason)];
    RunVerdict { info, ..RunVerdict::new(Vec::new(), Vec::new(), problems, Totals::default(), Ended::Failed) }
}

/// Decides which failures are violations, and whether the run has tested enough.
pub(crate) fn decide(
    checkers: Vec<Verdict>,
    record: &Record,
    rules: &Rules,
    control_run: Option<&RunVerdict>,
) -> RunVerdict {
    let guarantees = rules.guarantees;
    let mut checkers: Vec<Verdict> =
        checkers.into_iter().map(|row| provisional::proven_part(row, rules, record)).collect();
    // A wrong system file would make a correct program look as if it lost its writes.
    checkers.retain(|row| !record.is_file_unproven || row.valid == Validity::Valid);
    let (mut observations, incidents) = recovery::apply(record, guarantees);
    let mut found = Conclusions::of(record);
    found.problems.extend(incidents.iter().map(|(_, incident)| incident.problem(rules.conventions())));
    if let Some((between_nodes, of_services)) = record.messages.zip(record.service_messages) {
        checkers.push(rows::efficiency(between_nodes + of_services, record.totals.ops, &checkers));
    }
    if !rules.invariants.is_empty() {
        checkers.insert(0, rows::invariants(&rules.invariants, &rules.skipped_invariants, record));
    }
    // In a run that was cut off, the harness itself has left requests without an answer.
    if let Some(fraction) = guarantees.availability.filter(|_| !record.ended.is_aborted()) {
        rows::require_availability(&mut checkers, fraction);
    }
    observations.extend(take_stuck_work(&mut checkers, record, guarantees));
    let tolerated_failures: Vec<ToleratedFailure> = (observations.into_iter())
        .filter_map(|observation| weigh(observation, record, rules, control_run, &mut found))
        .collect();
    // The check at the end may fail in the same way as that of the last trial.
    found.problems.dedup();
    if let Some(control_run) = control_run {
        control::report(control_run, &mut found);
    }
    // An exit under a full disk is inconclusive if no node was seen to run out of space. It is no violation,
    // since a large allocation can be refused without filling the disk.
    let had_space = |used: &&ToleratedFailure| {
        used.tolerance == ToleranceRule::FullDisk
            && record.coverage.values().any(|fault| Some(fault.kind) == used.fault && fault.took_effect == 0)
    };
    if let Some(used) = tolerated_failures.iter().find(had_space) {
        let text = format!("inconclusive: {}, but it was not seen to run out of space", used.observed);
        found.problems.push(Problem::new(Cause::Inconclusive, text));
    }
    found.notes.extend(allowed_exits(&tolerated_failures));
    gaps::report(record, rules, &mut found);

    let Conclusions { checks, coverage, mut problems, mut notes } = found;
    notes.extend(stall_note(rules, record));
    notes.extend(timing::notes(rules, record));
    checkers.extend(rows::of_checks(checks, if rules.is_program { MAX_MATCHED } else { MAX_KEPT }));
    if checkers.iter().any(|row| row.valid == Validity::Invalid) {
        notes.retain(|note| note.kind != NoteKind::LittleTested);
    }
    problems.extend(gaps::shortcomings(rules, &checkers, &coverage, &record.totals, record.ended));
    RunVerdict {
        tolerated_failures,
        stalls: record.stalls.clone(),
        assertions: record.assertions.clone(),
        points: record.points.clone(),
        allowed_behaviours: record.allowed_behaviours.clone(),
        measurement: record.measurement.clone(),
        recoveries: record.recoveries.clone(),
        mixes: record.mixes.clone(),
        write_operations: record.write_operations.clone(),
        notes,
        errors: record.errors.clone().commonest(),
        ..RunVerdict::new(checkers, coverage, problems, record.totals, record.ended).with_noun(noun)
    }
}

/// Decides whether an exit or a missed deadline is allowed, inconclusive or a violation. Returns the rule
/// that tolerates it, unless it is a violation.
fn weigh(
    Observation { check, symptom, mut anomaly, count }: Observation,
    record: &Record,
    rules: &Rules,
    control_run: Option<&RunVerdict>,
    found: &mut Conclusions,
) -> Option<ToleratedFailure> {
    if let Some(used) = tolerate(&symptom, rules.guarantees, record) {
        let used = ToleratedFailure { observed: anomaly.because.clone(), count, ..used };
        if used.tolerance.spec().allows {
            return Some(used);
        }
        // A shell has no control run, and its user has seen which fault came before the exit.
        if used.tolerance == ToleranceRule::LateExit && record.ended == Ended::Shell {
            return Some(ToleratedFailure { tolerance: ToleranceRule::RestartPolicy, ..used });
        }
        match control_run.and_then(|control_run| control::settle(&used, &symptom, &anomaly, control_run)) {
            Some(Settled::Allowed(tolerance)) => return Some(ToleratedFailure { tolerance, ..used }),
            Some(Settled::Confirmed) => explain_violation(&symptom, &mut anomaly),
            Some(Settled::Violation { finding, needed }) => {
                anomaly.because = format!("{}. {finding}", anomaly.because);
                anomaly.details.extend(needed.map(|fault| ("needs_fault".to_owned(), fault.name().into())));
            }
            None => {
                found.problems.push(inconclusive(&used, &symptom, &anomaly, rules, record));
                note_crash_output(&symptom, &anomaly, &mut found.notes);
                found.withdraw(&check);
                return Some(used);
            }
        }
    } else {
        explain_violation(&symptom, &mut anomaly);
    }
    anomaly.evidence.extend(stall_evidence(&symptom, rules, record));
    found.withdraw(&check);
    found.add_anomaly(&check, symptom.class(), anomaly);
    None
}

/// Adds to a violation why it is not tolerated, where a reader might expect a restart policy to explain it.
fn explain_violation(symptom: &Symptom, anomaly: &mut Anomaly) {
    if let Symptom::Exit(exit) = symptom
        && exit.restarts
        && !tolerance::is_fatal(exit)
    {
        anomaly.because += " (no fault explains that, so its restart policy does not cover it)";
    }
}

/// What was measured of the machine before a failure.
fn stall_evidence(symptom: &Symptom, rules: &Rules, record: &Record) -> Vec<String> {
    let Symptom::Late(late) = symptom else { return Vec::new() };
    let remark = starvation::remark(&record.stalls, late.from..late.until);
    remark.into_iter().chain(rules.has_remote_nodes.then(|| REMOTE_NODES.to_owned())).collect()
}

/// Says how much longer the stalls have made the run.
fn stall_note(rules: &Rules, record: &Record) -> Option<Note> {
    let lost = starvation::remark(&record.stalls, Time::ZERO..record.totals.duration);
    let parts: Vec<&str> =
        lost.as_deref().into_iter().chain(rules.has_remote_nodes.then_some(REMOTE_NODES)).collect();
    (!parts.is_empty()).then(|| Note::new(NoteKind::Stalls, parts.join("; ")))
}

/// Checkers of jobs also report missed deadlines. If such a miss may be tolerated, this replaces the
/// checker's verdict with an observation, which is then treated like any other missed deadline.
fn take_stuck_work(checkers: &mut Vec<Verdict>, record: &Record, guarantees: Guarantees) -> Vec<Observation> {
    let mut observations = Vec::new();
    let Some([timeout, operation]) = &record.closing else { return observations };
    checkers.retain(|verdict| {
        let timeouts = find(&verdict.checker).map_or_default(|entry| entry.timeout_anomalies);
        let has_waited = verdict.anomalies.iter().any(|anomaly| timeouts.contains(&anomaly.name.as_str()));
        let symptom = Symptom::Late(if has_waited { timeout } else { operation }.clone());
        let is_tolerated = check::is_stuck(verdict) && tolerate(&symptom, guarantees, record).is_some();
        if is_tolerated {
            let check = verdict.checker.clone();
            let anomaly = verdict.anomalies[0].clone();
            observations.push(Observation { check, symptom, anomaly, count: 1 });
        }
        !is_tolerated
    });
    observations
}

fn inconclusive(
    used: &ToleratedFailure,
    symptom: &Symptom,
    anomaly: &Anomaly,
    rules: &Rules,
    record: &Record,
) -> Problem {
    let (cause, detail, advice) = match (used.tolerance, used.fault) {
        (_, Some(fault)) => (Cause::Inconclusive, format!("{fault} at {}", used.from), ""),
        (ToleranceRule::LateExit, _) => (Cause::Inconclusive, format!("started at {}", used.from), ""),
        (ToleranceRule::HeavyMix, _) => (
            Cause::Inconclusive,
            format!("at {}", used.from),
            if rules.conventions().lacks_system_file {
                ". To keep the load even, add --set workload.arrivals=even"
            } else {
                ". Raise `recovery-timeout`, or keep the load even with --set workload.arrivals=even"
            },
        ),
        _ => {
            let detail = starvation::explanation(symptom, rules.guarantees, record).unwrap_or_default();
            (Cause::Starved, detail, ". Give the test more CPU time, or lower the --rate")
        }
    };
    let reason = used.tolerance.spec().reason;
    let Anomaly { name, because, .. } = anomaly;
    let error = rashomon_results::cause(anomaly).map_or_default(|line| format!(": {line:.200}"));
    Problem::new(
        cause,
        format!("inconclusive: {reason} ({detail}), which may explain {name}: {because}{error}{advice}"),
    )
}

/// Keeps the output of the first crash that is inconclusive, since no anomaly shows it.
fn note_crash_output(symptom: &Symptom, anomaly: &Anomaly, notes: &mut Vec<Note>) {
    let kind = NoteKind::CrashOutput;
    let is_first = notes.iter().all(|note| note.kind != kind);
    if matches!(symptom, Symptom::Exit(_)) && is_first && !anomaly.evidence.is_empty() {
        notes.insert(0, Note { kind, text: anomaly.because.clone(), excerpt: anomaly.evidence.clone() });
    }
}

/// One note for each kind of allowed node exit, except for those that a fault has asked for.
fn allowed_exits(tolerated_failures: &[ToleratedFailure]) -> Vec<Note> {
    let mut counts = SmallMap::<_, u64>::new();
    for used in tolerated_failures
        .iter()
        .filter(|used| used.tolerance.spec().allows && used.tolerance != ToleranceRule::AskedToStop)
    {
        *counts.entry((used.tolerance, &used.observed)).or_default() += used.count;
    }
    let note = |((tolerance, observed), count): ((ToleranceRule, _), _)| {
        let times = counted(count, "time", "times");
        let reason = tolerance.spec().reason;
        Note::new(NoteKind::Exits, format!("{observed} ({times}); tolerated as `{tolerance}`: {reason}"))
    };
    counts.into_iter().map(note).collect()
}

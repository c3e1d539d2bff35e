//! The function that decides the verdict on a run.
//!
//! [`recovery`] first decides which recoveries were missed. Each exit of a program and each missed deadline
//! is then:
//!
//! - *allowed*, if it is a correct reaction to a fault, such as an exit when the disk is full;
//! - *inconclusive*, if a fault or an overloaded machine may explain it. A control run then repeats the test
//!   without that suspected cause;
//! - a *violation* in every other case.

use rashomon_checkers::registry::{find, noun};
use rashomon_core::{Anomaly, Cause, FaultKind, Problem, Time, ToleranceRule, Validity, Verdict};
use rashomon_results::{
    Ended, Note, NoteKind, RunInfo, RunVerdict, Status, ToleratedFailure, Totals, counted, untested,
};

use crate::figures::with_figures;
use crate::{
    CONTROL_RUN, CheckResult, CheckedRun, DeadlineKind, Facts, Guarantees, Late, MAX_KEPT, MAX_MATCHED,
    Observation, Record, Rules, Symptom, check, gaps, provisional, recovery, rows, services, starvation,
    timing, tolerance, tolerate, trials,
};

const REMOTE_NODES: &str = "stalls were measured only for the harness, and not on the machines of the nodes";

/// The verdict on a run, with its findings and the results of its trials. `control_run` is the verdict on its
/// repetition without the suspected causes of its failures, if there was one.
///
/// The result depends only on the arguments and on the run's folder. Nothing is written.
pub fn judge(run: &CheckedRun, control_run: Option<&RunVerdict>) -> RunVerdict {
    let Facts { info, rules, record, .. } = &run.facts;
    let mut verdict = decide(run.verdicts.clone(), record.clone(), rules, control_run);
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
    decide(vec![result], record, &Rules::default(), None)
}

/// The verdict on a run that did not take place, or whose facts cannot be read: `unknown`, with the reason.
pub fn without_facts(info: RunInfo, reason: String) -> RunVerdict {
    let problems = vec![Problem::new(Cause::Harness, reason)];
    RunVerdict { info, ..RunVerdict::new(Vec::new(), Vec::new(), problems, Totals::default(), Ended::Failed) }
}

/// Decides which failures are violations, and whether the run has tested enough.
pub(crate) fn decide(
    checkers: Vec<Verdict>,
    mut record: Record,
    rules: &Rules,
    control_run: Option<&RunVerdict>,
) -> RunVerdict {
    let guarantees = rules.guarantees;
    let mut checkers: Vec<Verdict> =
        checkers.into_iter().map(|row| provisional::proven_part(row, rules, &record)).collect();
    recovery::apply(&mut record, guarantees);
    let mut problems: Vec<Problem> =
        record.incidents.iter().map(|(_, incident)| incident.problem()).collect();
    if let Some((between_nodes, of_services)) = record.messages.zip(record.service_messages) {
        checkers.push(rows::efficiency(between_nodes + of_services, record.totals.ops, &checkers));
    }
    if !rules.invariants.is_empty() {
        checkers.insert(0, rows::invariants(&rules.invariants, &rules.skipped_invariants, &record));
    }
    if let Some(fraction) = guarantees.availability {
        rows::require_availability(&mut checkers, fraction);
    }
    observe_stuck_work(&mut checkers, &mut record, guarantees);
    let mut tolerated_failures = Vec::new();
    for Observation { check, symptom, mut anomaly, count } in std::mem::take(&mut record.observations) {
        let used = tolerate(&symptom, guarantees, &record).map(|used| ToleratedFailure {
            observed: anomaly.because.clone(),
            count,
            ..used
        });
        match used {
            Some(used) if used.tolerance.spec().allows => {
                tolerated_failures.push(used);
                continue;
            }
            Some(used) => {
                let Some((finding, needed)) =
                    control_run.and_then(|control_run| settle(&used, &symptom, &anomaly, control_run))
                else {
                    problems.push(inconclusive(&used, &symptom, &anomaly, guarantees, &record));
                    note_crash_output(&symptom, &anomaly, &mut record);
                    record
                        .checks
                        .retain(|row| row.name != check || !matches!(row.result, CheckResult::Completed(_)));
                    tolerated_failures.push(used);
                    continue;
                };
                anomaly.because.extend(finding.map(|finding| format!(". {finding}")));
                anomaly.details.extend(needed.map(|fault| ("needs_fault".to_owned(), fault.name().into())));
            }
            None => explain_violation(&symptom, &mut anomaly),
        }
        anomaly.evidence.extend(stall_evidence(&symptom, rules, &record));
        record.checks.retain(|row| row.name != check || !matches!(row.result, CheckResult::Completed(_)));
        record.add_anomaly(&check, symptom.class(), anomaly);
    }
    // The check at the end may fail in the same way as that of the last trial.
    problems.dedup();
    if let Some(control_run) = control_run {
        report_control_run(control_run, &mut record);
    }
    // An exit under a full disk is inconclusive if no node was seen to run out of space. It is no violation,
    // since a large allocation can be refused without filling the disk.
    let had_space = |used: &&ToleratedFailure| {
        used.tolerance == ToleranceRule::FullDisk
            && record.coverage.values().any(|fault| Some(fault.kind) == used.fault && fault.took_effect == 0)
    };
    if let Some(used) = tolerated_failures.iter().find(had_space) {
        let text = format!("inconclusive: {}, but it was not seen to run out of space", used.observed);
        problems.push(Problem::new(Cause::Inconclusive, text));
    }
    record.notes.extend(allowed_exits(&tolerated_failures));
    problems.extend(gaps::report(&mut record, rules));
    record.notes.extend(stall_note(rules, &record));
    record.notes.extend(timing::notes(rules, &record));
    checkers.extend(rows::of_checks(record.checks, if rules.is_program { MAX_MATCHED } else { MAX_KEPT }));
    if checkers.iter().any(|row| row.valid == Validity::Invalid) {
        record.notes.retain(|note| note.kind != NoteKind::LittleTested);
    }
    let coverage: Vec<_> = record.coverage.into_values().collect();
    problems.extend(gaps::shortcomings(rules, &checkers, &coverage, &record.totals, record.ended));
    RunVerdict {
        tolerated_failures,
        stalls: record.stalls,
        assertions: record.assertions,
        points: record.points,
        allowed_behaviours: record.allowed_behaviours,
        measurement: record.measurement,
        recoveries: record.recoveries,
        mixes: record.mixes,
        write_operations: record.write_operations,
        notes: record.notes,
        errors: record.errors.commonest(),
        ..RunVerdict::new(checkers, coverage, problems, record.totals, record.ended).with_noun(noun)
    }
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
fn observe_stuck_work(checkers: &mut Vec<Verdict>, record: &mut Record, guarantees: Guarantees) {
    let Some([timeout, operation]) = record.closing.clone() else { return };
    checkers.retain(|verdict| {
        let timeouts = find(&verdict.checker).map(|entry| entry.timeout_anomalies).unwrap_or_default();
        let has_waited = verdict.anomalies.iter().any(|anomaly| timeouts.contains(&anomaly.name.as_str()));
        let symptom = Symptom::Late(if has_waited { &timeout } else { &operation }.clone());
        let is_tolerated = check::is_stuck(verdict) && tolerate(&symptom, guarantees, &*record).is_some();
        if is_tolerated {
            let check = verdict.checker.clone();
            let anomaly = verdict.anomalies[0].clone();
            record.observations.push(Observation { check, symptom, anomaly, count: 1 });
        }
        !is_tolerated
    });
}

/// `None` unless the control run shows that an inconclusive failure is a violation. Returns a sentence about
/// the suspected fault, and that fault if the system fails only with it. Stalls get no sentence, so that a
/// violation reads the same on a busy machine.
fn settle(
    used: &ToleratedFailure,
    symptom: &Symptom,
    anomaly: &Anomaly,
    control_run: &RunVerdict,
) -> Option<(Option<String>, Option<FaultKind>)> {
    let similar = (control_run.checkers.iter())
        .filter(|row| row.valid == Validity::Invalid && row.class == symptom.class());
    // A known failure of the control run must not confirm another failure that only has the same name.
    let is_same = |other: &Anomaly| {
        other.name == anomaly.name
            && (control_run.status == Status::Invalid || other.because == anomaly.because)
    };
    let fails_again = similar.clone().flat_map(|row| &row.anomalies).any(is_same);
    let passes = control_run.status <= Status::Known && similar.count() == 0;
    let hangs =
        matches!(symptom, Symptom::Late(Late { deadline: DeadlineKind::Start(_), may_refuse: false, .. }));
    match used.fault {
        fault if fails_again => Some((fault.map(|fault| format!("It also fails without `{fault}`")), None)),
        // A system need not recover from a fault that has never ended.
        Some(_) if used.tolerance == ToleranceRule::FailedHeal => None,
        // Refusing to serve from a damaged file is correct, so that case stays unknown.
        Some(fault) if passes && (hangs || used.tolerance != ToleranceRule::DamagedFile) => Some((
            Some(format!(
                "The system does not recover from `{fault}`: a control run passes without that fault"
            )),
            Some(fault),
        )),
        Some(_) | None => None,
    }
}

fn inconclusive(
    used: &ToleratedFailure,
    symptom: &Symptom,
    anomaly: &Anomaly,
    guarantees: Guarantees,
    record: &Record,
) -> Problem {
    let (cause, detail, advice) = if let Some(fault) = used.fault {
        (Cause::Inconclusive, format!("{fault} at {}", used.from), "")
    } else {
        let detail = starvation::explanation(symptom, guarantees, record).unwrap_or_default();
        (Cause::Starved, detail, ". Give the test more CPU time, or lower the --rate")
    };
    let reason = used.tolerance.spec().reason;
    let Anomaly { name, because, .. } = anomaly;
    let error = rashomon_results::cause(anomaly).map(|line| format!(": {line:.200}")).unwrap_or_default();
    Problem::new(
        cause,
        format!("inconclusive: {reason} ({detail}), which may explain {name}: {because}{error}{advice}"),
    )
}

/// Keeps the output of the first crash that is inconclusive, since no anomaly shows it.
fn note_crash_output(symptom: &Symptom, anomaly: &Anomaly, record: &mut Record) {
    let kind = NoteKind::CrashOutput;
    let is_first = record.notes.iter().all(|note| note.kind != kind);
    if matches!(symptom, Symptom::Exit(_)) && is_first && !anomaly.evidence.is_empty() {
        record
            .notes
            .insert(0, Note { kind, text: anomaly.because.clone(), excerpt: anomaly.evidence.clone() });
    }
}

/// Notes the folder of the control run, and reports the violation classes that only the control run showed.
fn report_control_run(control_run: &RunVerdict, record: &mut Record) {
    let folder = control_run.info.run.as_ref().unwrap_or(&control_run.summary);
    let text = format!(
        "the run was repeated without the suspected cause of its failure, and was {}: {folder}",
        control_run.status
    );
    record.notes.push(Note::new(NoteKind::ControlRun, text));
    for row in control_run.checkers.iter().filter(|row| row.valid == Validity::Invalid) {
        if !record.checks.iter().any(|own| own.anomaly().is_some() && own.class == row.class) {
            // Events and details refer to the history of the other run.
            let anomaly = Anomaly {
                events: Vec::new(),
                details: rashomon_core::Map::new(),
                because: of_other_run("the control run", &row.anomalies[0].because),
                ..row.anomalies[0].clone()
            };
            record.add_anomaly(CONTROL_RUN, row.class, anomaly);
        }
    }
}

/// A sentence about the history of another `run`. It says so, and loses the numbers of its operations, since
/// a reader would look them up in the wrong history.
pub(crate) fn of_other_run(run: &str, sentence: &str) -> String {
    let mut parts = sentence.split(" (op ");
    let start = parts.next().unwrap_or_default();
    let rest: String = parts.map(|part| part.split_once(')').map_or(part, |(_, rest)| rest)).collect();
    format!("in {run}, {start}{rest}")
}

/// One note for each kind of allowed node exit, except for those that a fault has asked for.
fn allowed_exits(tolerated_failures: &[ToleratedFailure]) -> Vec<Note> {
    let mut counts = std::collections::BTreeMap::<_, u64>::new();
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

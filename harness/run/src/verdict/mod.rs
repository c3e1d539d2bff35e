//! Decides the verdict on a run.
//!
//! Worlds and the interpreter record facts and excuse nothing. `decide` is a pure function of those facts,
//! the guarantees of the system and the results of the checkers. Each exit of a program and each missed
//! deadline is:
//!
//! - *allowed*, if an excuse covers it completely;
//! - *inconclusive*, if a fault or a starved machine may explain it. A second run, the experiment, then tests
//!   that;
//! - a *violation* in every other case.

pub mod check;
mod observation;

mod excuses;
mod gaps;
#[cfg(feature = "live")]
mod known;
pub(crate) mod services;
pub(crate) mod trials;

#[cfg(test)]
mod tests;

use std::time::Duration;

use rashomon_checkers::registry::{find, noun};
use rashomon_core::{Anomaly, Cause, Excuse, FaultKind, Problem, Validity, Verdict};
use rashomon_results::{Note, NoteKind, RunVerdict, Status, UsedExcuse, counted};

use crate::interpreter::Record;
use crate::plan::Plan;
pub(crate) use excuses::excuse;
pub(crate) use gaps::untested_data;
#[cfg(feature = "live")]
pub(crate) use known::{Evidence, Triage, add_run};
pub(crate) use observation::{Deadline, InjectedFault, Late, Observation, Symptom, Work};

/// The most anomalies of one checker and name that are matched one by one.
pub(crate) const MAX_MATCHED: usize = 10_000;
/// The row for the violations that only the repetition of a run has shown.
const EXPERIMENT: &str = "experiment";

/// What a system promises, apart from its deadlines and its consistency model.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Guarantees {
    /// Whether the system is a black box. Its timers may then use the wall clock, and a fault may not affect
    /// it.
    pub(crate) is_black_box: bool,
    /// Whether a run is valid even if no fault finds anything to affect, as in some exercises of Maelstrom.
    pub(crate) may_avoid_faults: bool,
    /// Whether the run has only some trials of its test, so that a kind of fault may hit only idle services.
    pub(crate) is_selection: bool,
    /// The fraction of operations that must succeed.
    pub(crate) availability: Option<f64>,
    /// How long the system may need to recover from a fault and to settle.
    pub(crate) recovery_time: Duration,
}

impl Guarantees {
    pub(crate) fn of(plan: &Plan) -> Guarantees {
        Guarantees {
            is_black_box: plan.system.kind.is_black_box(),
            may_avoid_faults: matches!(plan.system.kind, crate::SystemKind::Maelstrom),
            is_selection: !plan.selected_trials().is_empty(),
            availability: None,
            recovery_time: plan.system.recovery.timeout + plan.system.settle,
        }
    }
}

/// The verdict on a run. `experiment` is the verdict on its repetition without the suspected causes of its
/// failures.
pub(crate) fn decide(
    mut checkers: Vec<Verdict>,
    mut record: Record,
    guarantees: Guarantees,
    experiment: Option<&RunVerdict>,
) -> RunVerdict {
    if let Some(fraction) = guarantees.availability {
        check::require_availability(&mut checkers, fraction);
    }
    observe_stuck_work(&mut checkers, &mut record, guarantees);
    let mut excuses = Vec::new();
    for Observation { check, symptom, mut anomaly, count } in std::mem::take(&mut record.observations) {
        let used = excuse(&symptom, guarantees, record.totals.start, &record.faults).map(|used| UsedExcuse {
            observed: anomaly.because.clone(),
            count,
            ..used
        });
        match used {
            Some(used) if used.excuse.spec().allows => {
                excuses.push(used);
                continue;
            }
            Some(used) => {
                let Some((finding, needed)) =
                    experiment.and_then(|experiment| settle(&used, &symptom, experiment))
                else {
                    record.problems.push(inconclusive(&used, &symptom, &anomaly));
                    record.checks.retain(|row| row.checker != check || row.valid != Validity::Valid);
                    excuses.push(used);
                    continue;
                };
                anomaly.because = format!("{}. {finding}", anomaly.because);
                anomaly.details.extend(needed.map(|fault| ("needs_fault".to_owned(), fault.name().into())));
            }
            None => explain_violation(&symptom, &mut anomaly),
        }
        record.checks.retain(|row| row.checker != check || row.valid != Validity::Valid);
        record.add_anomaly(&check, symptom.class(), anomaly);
    }
    if let Some(experiment) = experiment {
        report_experiment(experiment, &mut record);
    }
    // A program can be refused a large allocation without using up the disk, so this is not proof of a crash.
    let had_space = |used: &&UsedExcuse| {
        used.excuse == Excuse::FullDisk
            && record.coverage.values().any(|fault| Some(fault.kind) == used.fault && fault.took_effect == 0)
    };
    if let Some(used) = excuses.iter().find(had_space) {
        let text = format!("inconclusive: {}, but it was not seen to run out of space", used.observed);
        record.problems.push(Problem::new(Cause::Inconclusive, text));
    }
    record.notes.extend(allowed_exits(&excuses));
    gaps::report(&mut record, guarantees);
    checkers.extend(record.checks);
    let coverage = record.coverage.into_values().collect();
    RunVerdict {
        excuses,
        assertions: record.assertions,
        points: record.points,
        controls: record.controls,
        measurement: record.measurement,
        recoveries: record.recoveries,
        write_operations: record.write_operations,
        notes: record.notes,
        errors: record.errors.commonest(),
        ..RunVerdict::new(checkers, coverage, record.problems, record.totals, record.ended).with_noun(noun)
    }
}

/// Says why the excuse that a reader would expect does not apply.
fn explain_violation(symptom: &Symptom, anomaly: &mut Anomaly) {
    if let Symptom::Exit(exit) = symptom
        && exit.restarts
        && !excuses::is_fatal(exit)
    {
        anomaly.because += " (no fault explains that, so `restart` does not cover it)";
    }
    anomaly.evidence.extend(delay(symptom).map(|delay| format!("the machine was not starved: {delay}")));
}

/// Checkers of jobs report missed deadlines too. Turns those that have an excuse into observations.
fn observe_stuck_work(checkers: &mut Vec<Verdict>, record: &mut Record, guarantees: Guarantees) {
    let Some([timeout, operation]) = &record.closing else { return };
    checkers.retain(|verdict| {
        let timeouts = find(&verdict.checker).map(|entry| entry.timeout_anomalies).unwrap_or_default();
        let has_waited = verdict.anomalies.iter().any(|anomaly| timeouts.contains(&anomaly.name.as_str()));
        let symptom = Symptom::Late(if has_waited { timeout } else { operation }.clone());
        let is_excused = check::is_stuck(verdict)
            && excuse(&symptom, guarantees, record.totals.start, &record.faults).is_some();
        if is_excused {
            let (check, anomaly) = (verdict.checker.clone(), verdict.anomalies[0].clone());
            record.observations.push(Observation { check, symptom, anomaly, count: 1 });
        }
        !is_excused
    });
}

/// Returns a sentence for the report if the experiment shows that an inconclusive failure is a violation.
/// Also returns the fault, if the system fails only with it.
fn settle(
    used: &UsedExcuse,
    symptom: &Symptom,
    experiment: &RunVerdict,
) -> Option<(String, Option<FaultKind>)> {
    let fails_again =
        experiment.checkers.iter().any(|row| row.valid == Validity::Invalid && row.class == symptom.class());
    let passes = experiment.status <= Status::Known || crate::search::sweep::is_vacuous(experiment);
    let hangs = matches!(symptom, Symptom::Late(Late { deadline: Deadline::Start(_), .. }));
    match used.fault {
        Some(fault) if fails_again => Some((format!("It also fails without `{fault}`"), None)),
        None if fails_again => Some(("It also fails when the machine is not starved".to_owned(), None)),
        // A system need not recover from a fault that has never ended.
        Some(_) if used.excuse == Excuse::FailedHeal => None,
        // Refusing to serve from a damaged file is correct, so that case stays unknown.
        Some(fault) if passes && (hangs || used.excuse != Excuse::DamagedFile) => Some((
            format!("The system does not recover from `{fault}`: the same run passes without that fault"),
            Some(fault),
        )),
        Some(_) | None => None,
    }
}

fn inconclusive(used: &UsedExcuse, symptom: &Symptom, anomaly: &Anomaly) -> Problem {
    let (cause, detail) = match used.fault {
        Some(fault) => (Cause::Inconclusive, format!("{fault} at {}", used.from)),
        None => (Cause::Starved, delay(symptom).unwrap_or_default()),
    };
    let reason = used.excuse.spec().reason;
    Problem::new(
        cause,
        format!("inconclusive: {reason} ({detail}), which may explain {}: {}", anomaly.name, anomaly.because),
    )
}

fn delay(symptom: &Symptom) -> Option<String> {
    let Symptom::Late(late) = symptom else { return None };
    Some(format!("{} ms of delay in {} ms", late.delay?.as_millis(), late.deadline.window().as_millis()))
}

/// Notes the folder of the experiment, and reports the violation classes that only the experiment showed.
fn report_experiment(experiment: &RunVerdict, record: &mut Record) {
    let folder = experiment.info.run.as_ref().unwrap_or(&experiment.summary);
    let text = format!(
        "the run was repeated without the suspected cause of its failure, and was {}: {folder}",
        experiment.status
    );
    record.notes.push(Note::new(NoteKind::Experiment, text));
    for row in experiment.checkers.iter().filter(|row| row.valid == Validity::Invalid) {
        if !record.checks.iter().any(|own| own.valid == Validity::Invalid && own.class == row.class) {
            // Events and details refer to the history of the other run.
            let anomaly = Anomaly {
                events: Vec::new(),
                details: rashomon_core::Map::new(),
                ..row.anomalies[0].clone()
            };
            record.add_anomaly(EXPERIMENT, row.class, anomaly);
        }
    }
}

/// One note for each kind of allowed node exit, except for those that a fault has asked for.
fn allowed_exits(excuses: &[UsedExcuse]) -> Vec<Note> {
    let mut counts = std::collections::BTreeMap::<_, u64>::new();
    for used in excuses.iter().filter(|used| used.excuse.spec().allows && used.excuse != Excuse::AskedToStop)
    {
        *counts.entry((used.excuse, &used.observed)).or_default() += used.count;
    }
    let note = |((excuse, observed), count): ((Excuse, _), _)| {
        let (times, reason) = (counted(count, "time", "times"), excuse.spec().reason);
        Note::new(NoteKind::Exits, format!("{observed} ({times}); excused as `{excuse}`: {reason}"))
    };
    counts.into_iter().map(note).collect()
}

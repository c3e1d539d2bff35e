//! What a control run shows about an inconclusive failure. It has repeated the test without the suspected
//! cause.

use rashomon_core::{Anomaly, FaultKind, ToleranceRule, Validity};
use rashomon_results::{Note, NoteKind, RunVerdict, Status, ToleratedFailure};

use crate::conclusions::Conclusions;
use crate::{CONTROL_RUN, DeadlineKind, Late, Symptom};

/// What has become of an inconclusive failure.
pub(crate) enum Settled {
    /// It is correct behaviour, by this rule.
    Allowed(ToleranceRule),
    /// It also happens without the stalls or the mix. So it reads like a violation that was never in doubt.
    Confirmed,
    Violation {
        /// A sentence about the suspected fault.
        finding: String,
        /// That fault, if the system fails only with it.
        needed: Option<FaultKind>,
    },
}

/// `None` if the failure stays inconclusive.
pub(crate) fn settle(
    used: &ToleratedFailure,
    symptom: &Symptom,
    anomaly: &Anomaly,
    control_run: &RunVerdict,
) -> Option<Settled> {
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
    let had_faults = control_run.coverage.iter().any(|fault| fault.injected > 0);
    let violation = |finding, needed| Some(Settled::Violation { finding, needed });
    match (used.tolerance, used.fault) {
        (ToleranceRule::LateExit, _) if fails_again && !had_faults => {
            violation("It also exits without a fault, so its restart policy does not cover it".into(), None)
        }
        (_, Some(fault)) if fails_again => violation(format!("It also fails without `{fault}`"), None),
        (_, None) if fails_again => Some(Settled::Confirmed),
        // Only the exits matter here, so that short run need not have tested much else.
        (ToleranceRule::LateExit, _) if passes || control_run.is_vacuous() => {
            Some(Settled::Allowed(ToleranceRule::RestartPolicy))
        }
        // A system need not recover from a fault that has never ended.
        (ToleranceRule::FailedHeal, _) => None,
        // Refusing to serve from a damaged file is correct, so that case stays unknown.
        (tolerance, Some(fault)) if passes && (hangs || tolerance != ToleranceRule::DamagedFile) => {
            violation(
                format!(
                    "The system does not recover from `{fault}`: a control run passes without that fault"
                ),
                Some(fault),
            )
        }
        _ => None,
    }
}

/// Notes the folder of the control run, and reports the violation classes that only the control run showed.
pub(crate) fn report(control_run: &RunVerdict, found: &mut Conclusions) {
    let folder = control_run.info.run.as_ref().unwrap_or(&control_run.summary);
    let text = format!(
        "the run was repeated without the suspected cause of its failure, and was {}: {folder}",
        control_run.status
    );
    found.notes.push(Note::new(NoteKind::ControlRun, text));
    for row in control_run.checkers.iter().filter(|row| row.valid == Validity::Invalid) {
        if !found.checks.iter().any(|own| own.anomaly().is_some() && own.class == row.class) {
            // Events and details refer to the history of the other run.
            let anomaly = Anomaly {
                events: Vec::new(),
                details: rashomon_core::Map::new(),
                because: of_other_run("the control run", &row.anomalies[0].because),
                ..row.anomalies[0].clone()
            };
            found.add_anomaly(CONTROL_RUN, row.class, anomaly);
        }
    }
}

/// A sentence about the history of another `run`. It says so, and loses the numbers of its operations, since
/// a reader would look them up in the wrong history.
pub(crate) fn of_other_run(run: &str, sentence: &str) -> String {
    let place = format!("in {run}, ");
    // A control run may have a control run of its own.
    let mut parts = sentence.strip_prefix(&place).unwrap_or(sentence).split(" (op ");
    let start = parts.next().unwrap_or_default();
    let rest: String = parts.map(|part| part.split_once(')').map_or(part, |(_, rest)| rest)).collect();
    format!("{place}{start}{rest}")
}

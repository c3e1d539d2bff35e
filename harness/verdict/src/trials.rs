//! Gives each trial of the adaptive nemesis its result.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rashomon_core::{FaultId, FaultKind, Time};
use rashomon_results::measurement::Recovery;
use rashomon_results::services::Observed;
use rashomon_results::trials::{TrialResult, TrialStatus};
use rashomon_results::{Ended, RunFinding, Status, counted};
use serde::{Deserialize, Serialize};

use super::InjectedFault;
use super::services::longest_outage;
use crate::Facts;

/// When a trial took place.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct TrialSpan {
    /// The name, such as `kill db`.
    pub name: String,
    /// Whether the trial injects no fault on purpose.
    pub is_quiet: bool,
    /// Whether the trial is more than one ordinary outage: a long one, many, or one with other faults.
    pub is_special: bool,
    /// When the trial began.
    pub from: Time,
    /// When the trial ended. [`Time::MAX`] while it is running.
    pub until: Time,
    /// Whether its recovery check has passed.
    pub has_passed: bool,
    /// Whether the time limit came while the trial still had steps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut_short: bool,
    /// The number of the trial's faults that were skipped because of a limit such as `max-down`.
    pub refused: u64,
}

impl TrialSpan {
    /// Whether a finding fails this trial, which has these faults. It does if its headline names one of
    /// them, or if the trial has all suspects. A trial that did not pass its check needs only one suspect.
    fn is_blamed(&self, faults: &[FaultId], finding: &RunFinding) -> bool {
        let Some(blame) = &finding.blame else { return !self.has_passed };
        match faults.iter().filter(|id| blame.suspects.contains(id)).count() {
            0 => self.is_quiet && !self.has_passed && blame.suspects.is_empty() && self.from <= blame.until,
            own => !blame.named().is_empty() || own == blame.suspects.len() || !self.has_passed,
        }
    }

    /// The result of the trial, before findings are attributed to it. `outages` is `None` if the run has no
    /// clients.
    pub fn result(
        &self,
        faults: &[InjectedFault],
        outages: Option<&[Range<Time>]>,
        recoveries: &[Recovery],
        observed: &BTreeMap<String, Observed>,
    ) -> TrialResult {
        let own: Vec<&InjectedFault> =
            faults.iter().filter(|fault| (self.from..self.until).contains(&fault.from)).collect();
        let recoveries: Vec<&Recovery> =
            own.iter().filter_map(|fault| Recovery::after(fault.id, recoveries)).collect();
        let start = own.iter().find(|fault| fault.kind.is_outage()).map_or(self.from, |fault| fault.from);
        let outage = outages.map(|all| longest_outage(all, start..self.until, recoveries.last().copied()));
        let has_effect = outage > Some(Duration::ZERO)
            || own.iter().any(|fault| fault.took_effect || fault.kind.ends_process());
        // A partition between two services counts as observed only as far as both of them are.
        let observer_of = |fault: &&InjectedFault| {
            let services = fault.services.iter().filter_map(|service| observed.get(service));
            services.min().copied().unwrap_or(Observed::ByOthers)
        };
        let coverage = own.iter().filter(|fault| fault.kind.is_outage()).map(observer_of).max();
        let recovery = recoveries.into_iter().filter_map(Recovery::length).max();
        let (status, mut summary) = if !self.has_passed {
            (TrialStatus::Skipped, "its recovery check came to no result".to_owned())
        } else if self.is_cut_short
            && !self.is_quiet
            && own.iter().all(|fault| fault.kind == FaultKind::SlowDisk)
        {
            // A slow disk only prepares another fault.
            (TrialStatus::Skipped, "the time limit came first".to_owned())
        } else if own.iter().any(|fault| fault.lacked_data) {
            (TrialStatus::Skipped, "only a kill, since the writes changed no disk".to_owned())
        } else if coverage == Some(Observed::No) {
            (TrialStatus::Unobserved, "not observed: no request, health check or test noticed it".to_owned())
        } else if has_effect && coverage == Some(Observed::ByCalls) {
            (TrialStatus::Passed, describe(None, recovery) + ", and its callers hid the outage")
        } else if has_effect && coverage == Some(Observed::ByOwnHealthCheck) {
            (TrialStatus::Passed, describe(None, recovery) + ", but only its own health check depends on it")
        } else if has_effect || self.is_quiet {
            (TrialStatus::Passed, describe(outage, recovery))
        } else {
            (TrialStatus::Skipped, "no fault took effect".to_owned())
        };
        if self.refused > 0 {
            summary = format!("{summary}; {} skipped", counted(self.refused, "fault", "faults"));
        }
        TrialResult {
            faults: own.iter().map(|fault| fault.id).collect(),
            duration: self.until.since(self.from).into(),
            ..TrialResult::new(self.name.clone(), status, summary)
        }
    }
}

fn describe(outage: Option<Duration>, recovery: Option<Duration>) -> String {
    let outage = outage.map(|length| {
        if length.is_zero() {
            "no outage".to_owned()
        } else {
            format!("outage {:.1} s", length.as_secs_f64())
        }
    });
    let recovery = recovery.map(|length| format!("recovered after {:.1} s", length.as_secs_f64()));
    outage.into_iter().chain(recovery).collect::<Vec<_>>().join(", ")
}

/// The results of all planned trials.
pub(crate) fn conclude(
    Facts { record, rules, trial_commands, .. }: &Facts,
    findings: &[RunFinding],
) -> Vec<TrialResult> {
    let outages = rules.has_clients.then_some(&record.outages[..]);
    let mut results = Vec::new();
    for span in &record.trials {
        let mut result = span.result(&record.faults, outages, &record.recoveries, &record.observed);
        let is_own = |finding: &&RunFinding| span.is_blamed(&result.faults, finding);
        if let Some(finding) = findings.iter().rev().filter(is_own).max_by_key(|finding| finding.status()) {
            result.summary = rules.names.apply(&finding.effect);
            if finding.blame.as_ref().is_some_and(|blame| !result.has_all(&blame.suspects)) {
                result.summary.insert_str(0, "this or another trial: ");
            }
            result.status = match finding.status() {
                Status::Invalid => TrialStatus::Failed,
                Status::Known => TrialStatus::Known,
                Status::Valid | Status::Unknown => TrialStatus::Skipped,
            };
        } else if findings
            .iter()
            .flat_map(|finding| &finding.repeated_by)
            .any(|id| result.faults.contains(id))
        {
            result.status = TrialStatus::Skipped;
            "an earlier failure occurred again".clone_into(&mut result.summary);
        }
        if result.status == TrialStatus::Failed {
            result.command = trial_commands.get(&span.name).cloned();
        }
        results.push(result);
    }
    let advice = match record.ended {
        ended if ended.is_aborted() || ended.is_before_faults() => ended.to_string(),
        Ended::TimeLimit if findings.is_empty() => "a longer --time-limit runs them".to_owned(),
        Ended::Budget => "a longer --budget runs them".to_owned(),
        _ => "--keep-going runs them".to_owned(),
    };
    // A search lists no remaining trials, since its later runs do them.
    if rules.has_named_trials {
        for name in &record.remaining_trials {
            if results.iter().all(|result| result.name != *name) {
                results.push(TrialResult::new(name.clone(), TrialStatus::NotRun, advice.clone()));
            }
        }
    }
    results
}

#[cfg(test)]
mod tests {
    use rashomon_results::Blame;

    use super::*;

    #[test]
    fn only_a_trial_with_a_suspect_fails() {
        let fails = |has_passed, suspects: &[u32]| {
            let (from, until) = (Time(1), Time(2));
            let trial = TrialSpan {
                name: "kill".into(),
                is_quiet: false,
                is_special: false,
                from,
                until,
                has_passed,
                is_cut_short: false,
                refused: 0,
            };
            let suspects = suspects.iter().copied().map(FaultId).collect();
            let blame = Some(Blame {
                from,
                until,
                suspects,
                is_guess: false,
                held: Vec::new(),
                mix: rashomon_core::generator::Mix::default(),
            });
            trial.is_blamed(&[4, 5, 6, 7].map(FaultId), &RunFinding { blame, ..RunFinding::default() })
        };
        assert!(!fails(false, &[1, 2]), "the trial was only running when an older loss showed");
        assert!(!fails(false, &[]));
        assert!(fails(true, &[3, 4]));
        assert!(fails(true, &[4, 5, 6, 7]));
        assert!(!fails(true, &[1, 2, 3, 4]));
        assert!(fails(false, &[1, 2, 3, 4]));
    }
}

//! One verdict for a test that needed several clusters in a row.

use rashomon_core::OrderBy;
use rashomon_results::services::ServiceTable;
use rashomon_results::trials::{TrialResult, TrialStatus};
use rashomon_results::{Note, NoteKind, RunFinding, RunVerdict, Status};

use crate::control::of_other_run;
use crate::known;

/// The checker name of a finding that comes from another cluster of the same test.
const OTHER_RUN: &str = "other-run";

/// Merges the verdicts of all clusters into one: the first with a violation, or else the last of those with
/// the worst status. If all are valid, it is the first, which has had the most trials. Returns its position,
/// and the verdict with the trials and findings of all.
///
/// # Panics
///
/// If there is no verdict.
pub fn combine(mut all: Vec<RunVerdict>) -> (usize, RunVerdict) {
    let status = Status::of_runs(all.iter().map(|verdict| (verdict.status, verdict.is_vacuous())));
    let mut worst = (0..all.len()).filter(|at| all[*at].status == status);
    let position = match status {
        Status::Invalid | Status::Valid => worst.next(),
        _ => worst.max_by_key(|at| !all[*at].is_vacuous()),
    };
    let position = position.expect("a test has a cluster");
    let trials = trials(&all);
    let services = ServiceTable::merged(all.iter().map(|verdict| &verdict.services));
    let mut main = all.remove(position);
    if all.is_empty() {
        return (position, main);
    }
    for other in all {
        let text =
            format!("another cluster of this test is in {}", other.info.run.as_deref().unwrap_or_default());
        main.notes.push(Note::new(NoteKind::Continued, text));
        for finding in other.findings {
            let checkers = [OTHER_RUN.to_owned()].into();
            let run = other.info.run.clone();
            let sentence = of_other_run("another cluster", &finding.sentence);
            known::add(&mut main.findings, RunFinding { checkers, blame: None, run, sentence, ..finding });
        }
        main.unused_known.retain(|entry| other.unused_known.contains(entry));
        main.info.seconds += other.info.seconds;
    }
    main.findings.order_by_key(|finding| finding.known.is_some());
    (position, RunVerdict { services, trials, ..main }.concluded())
}

/// The trials of all clusters. A trial that one cluster did not reach is left out if a later cluster has it.
fn trials(all: &[RunVerdict]) -> Vec<TrialResult> {
    let mut trials: Vec<TrialResult> = Vec::new();
    for RunVerdict { trials: own, info, .. } in all {
        trials.retain(|old| old.status != TrialStatus::NotRun || own.iter().all(|new| new.name != old.name));
        trials.extend(own.iter().map(|trial| TrialResult { run: info.run.clone(), ..trial.clone() }));
    }
    trials
}

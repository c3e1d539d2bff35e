//! One verdict for a test with several clusters.

use rashomon_results::RunFinding;
use rashomon_results::trials::{TrialResult, TrialStatus};

use super::*;

/// Combines clusters of 3 s each, whose folders are named by their positions.
fn combine(all: &[&RunVerdict]) -> (usize, RunVerdict) {
    let mut all: Vec<RunVerdict> = all.iter().copied().cloned().collect();
    for (position, verdict) in all.iter_mut().enumerate() {
        verdict.info.run = Some(format!("runs/{position}"));
        verdict.info.seconds = 3.0;
    }
    clusters::combine(all)
}

#[test]
fn the_main_cluster_is_the_first_invalid_or_valid_one_or_else_the_last_of_the_worst() {
    let valid = &verdict(record(&[], None), None);
    let invalid = &verdict(exited(&[], EXIT), None);
    let starved = &verdict(stalled(stall(10, 15, 90), exited(&[], EXIT)), None);
    let vacuous = &verdict(Record::default(), None);
    for (all, position, status) in [
        ([starved, invalid, invalid], 1, Status::Invalid),
        ([starved, starved, valid], 1, Status::Unknown),
        ([valid, starved, vacuous], 1, Status::Unknown),
        ([vacuous, valid, valid], 1, Status::Valid),
        ([vacuous, vacuous, vacuous], 2, Status::Unknown),
    ] {
        let (main, verdict) = combine(&all);
        assert_eq!((main, verdict.status), (position, status));
        assert_eq!(Duration::from_secs_f64(verdict.info.seconds), SECOND * 9);
    }
}

#[test]
fn a_finding_of_another_cluster_names_its_folder_and_nothing_in_its_history() {
    let crashed = verdict(exited(&[], EXIT), None);
    let lost = RunFinding { sentence: "a read (op 9) lacks 7".to_owned(), ..finding(&[0]) };
    let other = RunVerdict { findings: vec![lost.clone()], ..crashed.clone() };
    let expected = RunFinding {
        sentence: "in another cluster, a read lacks 7".to_owned(),
        checkers: ["other-run".to_owned()].into(),
        run: Some("runs/1".to_owned()),
        blame: None,
        ..lost
    };
    assert_eq!(combine(&[&crashed, &other]).1.findings, [expected]);
}

#[test]
fn a_trial_that_one_cluster_did_not_reach_is_listed_unless_a_later_cluster_has_it() {
    use TrialStatus::{NotRun, Passed, Skipped};
    let cluster = |trials: &[(&str, TrialStatus)]| RunVerdict {
        trials: trials
            .iter()
            .map(|&(name, status)| TrialResult::new(name.into(), status, String::new()))
            .collect(),
        ..verdict(record(&[], None), None)
    };
    let first = cluster(&[("kill", Skipped), ("pause", NotRun), ("stop", NotRun)]);
    let second = cluster(&[("kill", Passed), ("pause", Passed)]);
    let trials = combine(&[&first, &second]).1.trials;
    assert_eq!(
        trials
            .iter()
            .map(|trial| (&*trial.name, trial.status, trial.run.as_deref().unwrap()))
            .collect::<Vec<_>>(),
        [
            ("kill", Skipped, "runs/0"),
            ("stop", NotRun, "runs/0"),
            ("kill", Passed, "runs/1"),
            ("pause", Passed, "runs/1")
        ]
    );
}

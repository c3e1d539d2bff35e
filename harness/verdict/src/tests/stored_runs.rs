//! The verdict on the folder of a run, with its control runs and other clusters.

use rashomon_results::RunFolder;

use super::*;
use crate::stored::{Options, judge_folder, main_runs};

/// The facts of a program with one node, whose history has passed the user's own check.
fn program(record: Record) -> Facts {
    let rules =
        Rules { guarantees: PROGRAM, is_program: true, roles: vec![("kv".into(), 1)], ..Rules::default() };
    Facts { rules, record, own_results: vec![Verdict::valid("mine", "")], ..Facts::default() }
}

/// The facts of a cluster that has the verdict of a test, and came after the cluster `first`.
fn second(record: Record) -> Facts {
    Facts { clusters: vec![Some("first".to_owned()), None], ..program(record) }
}

fn judged(folder: &RunFolder) -> RunVerdict {
    judge_folder(folder, Options::default()).unwrap().verdict
}

#[test]
fn a_failure_is_confirmed_by_at_most_two_control_runs() {
    for (starved_runs, status) in [(1, Status::Invalid), (2, Status::Invalid), (3, Status::Unknown)] {
        let runs = tempfile::tempdir().unwrap();
        let hang = missed(&[], timeout(20));
        let starved = stalled(stall(20, 50, 60), hang.clone());
        let starved = Facts { control_run: Some("run".to_owned()), ..program(starved) };
        let mut parent = runs.path().to_owned();
        for _ in 0..starved_runs {
            parent = store(&parent, "run", &starved, "").path().join(CONTROL_RUN);
        }
        store(&parent, "run", &program(hang), "");
        assert_eq!(
            judged(&RunFolder::open(&runs.path().join("run")).unwrap()).status,
            status,
            "{starved_runs}"
        );
    }
}

#[test]
fn a_run_that_did_not_finish_is_unknown() {
    let runs = tempfile::tempdir().unwrap();
    let folder = store(runs.path(), "run", &program(record(&[], None)), "");
    assert_eq!(judged(&folder).status, Status::Valid);
    std::fs::remove_file(folder.facts_file()).unwrap();
    let verdict = judged(&folder);
    assert_eq!((verdict.status, verdict.info.run.as_deref()), (Status::Unknown, folder.path().to_str()));
}

#[test]
fn the_verdict_on_a_test_needs_all_its_clusters() {
    let runs = tempfile::tempdir().unwrap();
    let folder = store(runs.path(), "second", &second(record(&[], None)), "");
    assert_eq!(judged(&folder).status, Status::Unknown);
    store(runs.path(), "first", &program(exited(&[], EXIT)), "");
    let run = judge_folder(&folder, Options::default()).unwrap();
    assert_eq!((run.verdict.status, &*run.folder.id()), (Status::Invalid, "first"));
    assert_eq!(notes(&run.verdict, NoteKind::Continued).len(), 1);
}

/// With the entry, the first cluster would have been followed by one that repeats its trials.
#[test]
fn a_new_known_entry_does_not_accept_trials_that_no_final_reads_have_followed() {
    let unread = "inconclusive: no final reads followed the trial `pause`; a new run repeats it";
    let entries = [known("failure")];
    for (was_known, has_other_violation, status, expected) in [
        (false, false, Status::Unknown, &[unread][..]),
        (true, false, Status::Known, &[]),
        (false, true, Status::Invalid, &[]),
    ] {
        let quiet = |name, from| trials::TrialSpan { is_quiet: true, ..trial(name, from, from + 1) };
        let mut first =
            program(Record { trials: vec![quiet("kill", 1), quiet("pause", 2)], ..exited(&[], EXIT) });
        first.rules.known.extend(was_known.then(|| known("failure")));
        let mut second =
            second(Record { trials: vec![quiet("kill", 1)], is_complete: true, ..record(&[], None) });
        second.own_results.extend(has_other_violation.then(lost_write));
        let runs = tempfile::tempdir().unwrap();
        store(runs.path(), "first", &first, "");
        let folder = store(runs.path(), "second", &second, "");
        let options = Options { known: Some(&entries), ..Options::default() };
        let verdict = judge_folder(&folder, options).unwrap().verdict;
        assert_eq!(problems(&verdict), expected);
        assert_eq!(verdict.status, status);
    }
}

#[test]
fn a_list_of_runs_leaves_out_a_cluster_whose_verdict_another_run_has() {
    let runs = tempfile::tempdir().unwrap();
    for name in ["first", "orphan"] {
        store(runs.path(), name, &program(record(&[], None)), "").mark_continued().unwrap();
    }
    store(runs.path(), "second", &second(record(&[], None)), "");
    let main = main_runs(RunFolder::all(runs.path()).unwrap());
    assert_eq!(main.iter().map(RunFolder::id).collect::<Vec<_>>(), ["orphan", "second"]);
}

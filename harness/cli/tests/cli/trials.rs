//! Trials as tests: their lines, their cases in `JUnit`, and `--only`.

use std::fs;

use crate::support::store::{self, Outcome};
use crate::support::{command, run};

const FILE: &str = "recovery-timeout = '3s'\ndefaults = { rate = 200, nemesis = 'kill,pause', seed = 1 }";

/// The name and the status of each trial.
fn results(outcome: &Outcome) -> Vec<[&str; 2]> {
    let trials = store::list(&outcome.verdicts.last().unwrap()["trials"]);
    trials.map(|trial| ["name", "status"].map(|field| trial[field].as_str().unwrap())).collect()
}

#[test]
fn only_the_selected_trials_run_and_a_stored_plan_repeats_them() {
    let folder = store::folder(FILE, "");
    let outcome = store::run(&mut command(&folder, "test store.toml --only pause --only all"));
    let expected = [["pause", "passed"], ["kill all", "passed"]];
    assert_eq!(results(&outcome), expected);
    outcome.ended.exits(0).logs("recovered after").prints("--only pause --only all");
    fs::copy(folder.path().join("runs/latest/plan.json"), folder.path().join("plan.json")).unwrap();
    assert_eq!(results(&store::run(&mut command(&folder, "test store.toml --plan plan.json"))), expected);
}

#[test]
fn a_failed_trial_is_a_failed_case() {
    let folder = store::folder(FILE, "");
    let arguments =
        "test store.toml --set behaviour=then-unavailable --only pause --only all --junit all.xml";
    let outcome = store::run(&mut command(&folder, arguments));
    assert_eq!(results(&outcome), [["pause", "passed"], ["kill all", "failed"]]);
    outcome.ended.exits(1).logs("FAIL");
    for file in ["all.xml", "runs/latest/junit.xml"] {
        let xml = fs::read_to_string(folder.path().join(file)).unwrap();
        let has_failed = |name| {
            let start = format!("<testcase name=\"{name}\"");
            xml.lines().find(|line| line.starts_with(&start)).map(|line| line.contains("<failure"))
        };
        assert_eq!(["pause", "kill all"].map(has_failed), [Some(false), Some(true)], "{xml}");
    }
}

#[test]
fn a_name_that_matches_no_trial_lists_them() {
    let folder = store::folder(FILE, "");
    run(&folder, "test store.toml --only db").exits(254).logs("kill, kill all, pause");
    run(&folder, "test store.toml --only kill --nemesis-interval 1s").exits(254).logs("has no trials");
}

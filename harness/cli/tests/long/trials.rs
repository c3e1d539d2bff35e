//! Trials as tests: their lines, their cases in `JUnit`, `--only` and `--keep-going`.

use std::collections::BTreeSet;
use std::fs;

use macro_rules_attribute::apply;
use serde_json::Value;
use tempfile::TempDir;

use crate::live_test;
use crate::support::store::{self, Outcome};
use crate::support::{command, run};

const FILE: &str = "recovery-timeout = '3s'\ndefaults = { rate = 200, nemesis = 'kill,pause', seed = 1 }";

/// The name and the status of each trial.
fn results(outcome: &Outcome) -> Vec<[&str; 2]> {
    let trials = store::list(&outcome.verdicts.last().unwrap()["trials"]);
    trials.map(|trial| ["name", "status"].map(|field| trial[field].as_str().unwrap())).collect()
}

#[apply(live_test!)]
fn only_the_selected_trials_run_and_a_stored_plan_repeats_them() {
    let folder = store::folder(FILE, "");
    let outcome = store::run(&mut command(&folder, "test store.toml --only pause --only all"));
    let expected = [["pause", "passed"], ["kill all", "passed"]];
    assert_eq!(results(&outcome), expected);
    outcome.ended.exits(0).logs("recovered after").prints("--only 'kill all' --only pause");
    fs::copy(folder.path().join("runs/latest/plan.json"), folder.path().join("plan.json")).unwrap();
    assert_eq!(results(&store::run(&mut command(&folder, "test store.toml --plan plan.json"))), expected);
}

#[apply(live_test!)]
fn a_name_that_matches_no_trial_lists_them() {
    let folder = store::folder(FILE, "");
    run(&folder, "test store.toml --only db").exits(254).logs("kill, kill all, pause");
    run(&folder, "test store.toml --only kill --nemesis-interval 1s").exits(254).logs("has no trials");
}

/// An app that needs its database, and a mail server that nothing needs.
const SERVICES: &str = r#"
name = "store"
workloads = ["read-write"]
settings.behaviour = "correct"
client.http = { base = "http://{ip}:8000", read = { get = "/{key}", value = "/value" }, write.put = "/{key}/{value}" }
recovery-timeout = "3s"
defaults = { rate = 200, nemesis = "kill,stop", seed = 1, concurrency = 2 }
roles.db = { clients = false, command = "test-store correct {node} {ip} {dir} {ip}", ready = "tcp://{ip}:8000" }
roles.mail = { clients = false, command = "test-store correct {node} {ip} {dir} {ip}", ready = "tcp://{ip}:8000" }
[roles.app]
command = "test-store {behaviour} {node} {ip} {dir} {db.ip}"
ready = "tcp://{ip}:8000"
after = ["db"]
"#;
const NO_RECONNECT: &str = "test store.toml --set behaviour=no-reconnect";

fn services() -> TempDir {
    let folder = store::folder("", "");
    fs::write(folder.path().join("correct.toml"), SERVICES).unwrap();
    folder
}

/// The trials of the run to which the link `latest` leads, as `NAME: STATUS`, sorted and each once.
fn latest_trials(folder: &TempDir) -> Vec<String> {
    let verdict: Value =
        fs::read_to_string(folder.path().join("runs/latest/verdict.json")).unwrap().parse().unwrap();
    let text = |trial: &Value| ["name", "status"].map(|field| trial[field].as_str().unwrap()).join(": ");
    let trials: BTreeSet<String> = store::list(&verdict["trials"]).map(text).collect();
    trials.into_iter().collect()
}

#[apply(live_test!)]
fn a_failure_names_its_trial_and_counts_those_that_did_not_run() {
    let folder = services();
    let ended = store::run(&mut command(&folder, &format!("{NO_RECONNECT} --only db --junit all.xml"))).ended;
    let xml = fs::read_to_string(folder.path().join("all.xml")).unwrap();
    let case = xml.split("<testcase ").find(|case| case.starts_with(r#"name="kill db""#));
    assert!(case.is_some_and(|case| case.contains("<failure")), "{xml}");
    let ended = ended.exits(1).logs("FAIL").prints("1 failed; 1 not run (--keep-going runs them)");
    let ended = ended.prints("--seed 1 --only 'kill db' --seeds 10 --until-failure\n");
    assert!(ended.stdout.lines().count() <= 35, "{}", ended.stdout);
}

#[apply(live_test!)]
fn a_trial_is_repeated_until_it_fails_and_a_pass_counts_its_tries() {
    let folder = store::folder(FILE, "");
    let test = "test store.toml --only all --seeds 2 --until-failure";
    store::run(&mut command(&folder, test)).ended.exits(0).prints("tried 2 times without a violation");
    let broken = store::run(&mut command(&folder, &format!("{test} --set behaviour=then-unavailable")));
    let ended = broken.ended.exits(1).prints("1 case: 0 valid, 1 invalid");
    assert!(!ended.stdout.contains("did not run"), "{}", ended.stdout);
}

#[apply(live_test!)]
fn keep_going_starts_a_fresh_cluster_after_a_failure() {
    let folder = services();
    store::run(&mut command(&folder, &format!("{NO_RECONNECT} --only db --keep-going"))).ended.exits(1);
    assert_eq!(latest_trials(&folder), ["kill db: failed", "stop db: failed"]);
}

#[apply(live_test!)]
fn a_green_test_counts_only_the_services_that_a_request_needs() {
    let folder = services();
    let outcome = store::run(&mut command(&folder, "test store.toml --only stop"));
    outcome.ended.exits(0).prints("2 of 3 services checked");
    assert_eq!(latest_trials(&folder), ["stop app: passed", "stop db: passed", "stop mail: unobserved"]);
}

//! The table of trials after failures.

use std::collections::BTreeSet;

use rashomon_results::Status;
use serde_json::Value;

use crate::outcome::Outcome;
use crate::program::{Flaw, Layout, Program, Workload};
use crate::scenario::Scenario;

/// The verdict to which the link `latest` leads.
fn latest(outcome: &Outcome) -> Value {
    std::fs::read_to_string(outcome.folder.path().join("latest/verdict.json")).unwrap().parse().unwrap()
}

/// The trials of a verdict as `NAME: STATUS`, sorted and each once.
fn trials(verdict: &Value) -> Vec<String> {
    let text = |trial: &Value| ["name", "status"].map(|field| trial[field].as_str().unwrap()).join(": ");
    let trials: BTreeSet<String> = verdict["trials"].as_array().unwrap().iter().map(text).collect();
    trials.into_iter().collect()
}

#[test]
fn fresh_clusters_complete_the_table_after_new_and_after_known_failures() {
    // The home page does not need the worker.
    let program = Program {
        layout: Layout::Queue,
        workload: Workload::HomePage,
        ..Program::with_flaw(Flaw::NEVER_RECONNECTS)
    };
    let plan = "[nemesis]
        kinds = ['kill', 'stop']
        adaptive = true
        only = ['kill db', 'stop db', 'stop api', 'stop worker']";
    let new = Scenario { keep_going: true, ..Scenario::new(program, plan) }
        .run()
        .has_status(Status::Invalid)
        .shows("2 of 3 services checked")
        .shows("not observed: worker");
    let verdict = latest(&new);
    assert_eq!(verdict["status"], "invalid");
    assert_eq!(
        trials(&verdict),
        ["kill db: failed", "stop api: passed", "stop db: failed", "stop worker: unobserved"]
    );

    let findings = verdict["findings"].as_array().unwrap();
    let entries: String = findings.iter().filter_map(|finding| finding["entry"].as_str()).collect();
    let known = Scenario { system_file: entries.leak(), ..Scenario::new(program, plan) }
        .run()
        .has_status(Status::Known)
        .shows("KNOWN");
    assert_eq!(
        trials(&latest(&known)),
        ["kill db: known", "stop api: passed", "stop db: known", "stop worker: unobserved"]
    );
}

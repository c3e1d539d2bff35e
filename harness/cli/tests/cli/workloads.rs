//! `test` with a system file that lists several workloads.

use std::fs;

use macro_rules_attribute::apply;
use serde_json::{Value, json};

use crate::live_test;
use crate::support::{command, run, store};

const TEST: &str = "test store.toml --nemesis none --time-limit 500ms --seed 1";
const BOTH: &str = "workloads = ['read-write', 'custom']";
/// The reads of the workload `custom` never find its writes.
const LOSES_STORES: &str = "client.http.load.get = '/9{key}'";

/// A field of each case of a suite.
fn of_cases(suite: &Value, field: &str) -> Value {
    store::list(&suite["cases"]).map(|case| case[field].clone()).collect()
}

#[apply(live_test!)]
fn a_violation_of_any_listed_workload_decides_and_is_the_latest_run() {
    for (list, verdicts) in
        [(["read-write", "custom"], ["valid", "invalid"]), (["custom", "read-write"], ["invalid", "valid"])]
    {
        let folder = store::folder(&format!("workloads = {list:?}\n{LOSES_STORES}"), "");
        let read = |file: &str| fs::read_to_string(folder.path().join(file)).unwrap();
        let mut test = command(&folder, &format!("{TEST} --json --junit junit.xml"));
        let suite: Value = store::run(&mut test).ended.exits(1).json();
        assert_eq!((of_cases(&suite, "workload"), of_cases(&suite, "valid")), (json!(list), json!(verdicts)));
        assert!(list.iter().all(|name| read("junit.xml").contains(&format!("name=\"{name} seed 1\""))));
        assert_eq!(read("runs/latest/plan.json").parse::<Value>().unwrap()["workload"], "custom");
    }
}

#[apply(live_test!)]
fn a_chosen_workload_runs_alone_and_an_inherited_list_names_what_is_left() {
    let notes = |overrides: &str, flags: &str| {
        let folder = store::folder(&format!("{overrides}\n{LOSES_STORES}"), "");
        let verdict: Value =
            store::run(&mut command(&folder, &format!("{TEST} --json {flags}"))).ended.exits(0).json();
        assert_eq!(verdict["workload"], "read-write");
        verdict["notes"].to_string()
    };
    assert!(!notes(BOTH, "--workload read-write").contains("workloads not tested"));
    assert!(notes("", "").contains("workloads not tested: custom."));
}

#[apply(live_test!)]
fn an_option_goes_to_the_workloads_that_have_it() {
    let folder = store::folder(BOTH, "");
    let mut test = command(&folder, &format!("{TEST} --json --set workload.keys=2"));
    let suite: Value = store::run(&mut test).ended.exits(0).json();
    let commands = of_cases(&suite, "command");
    let has_option = |case: usize| commands[case].as_str().unwrap().contains("workload.keys=2");
    assert_eq!([has_option(0), has_option(1)], [true, false], "{commands}");
    assert!(!suite["command"].as_str().unwrap().contains("--workload"));
    run(&folder, &format!("{TEST} --set workload.read-only=5%"))
        .exits(254)
        .logs("unknown option `read-only`");
}

#[apply(live_test!)]
fn shards_divide_the_workloads_and_are_merged() {
    let folder = store::folder(&format!("{BOTH}\n{LOSES_STORES}"), "");
    for shard in [1, 2] {
        run(&folder, &format!("{TEST} --seeds 1 --shard {shard}/2 --out shard-{shard}"));
    }
    let suite: Value = run(&folder, "merge shard-1 shard-2 --out merged --json").exits(1).json();
    assert_eq!(of_cases(&suite, "name"), json!(["custom seed 1", "read-write seed 1"]));
    assert_eq!(suite["problems"], json!([]));
}

#[apply(live_test!)]
fn the_budget_must_have_time_for_each_workload() {
    let folder = store::folder(BOTH, "");
    run(&folder, &format!("{TEST} --budget 6s")).exits(254).logs("for each of 2 workloads");
}

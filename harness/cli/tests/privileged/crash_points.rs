//! Crashes at file operations.

use std::fs::read_to_string;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::store::{self, Outcome, list};
use crate::support::{command, run};

const TEST: &str = "test store.toml --plan plan.json";

fn folder(overrides: &str, nemesis: &Value) -> TempDir {
    store::folder(
        overrides,
        &json!({"version": 1, "time-limit": "2s", "rate": 100, "nemesis": nemesis}).to_string(),
    )
}

fn test(folder: &TempDir, flags: &str) -> Outcome {
    store::run(&mut command(folder, &format!("{TEST} {flags}")))
}

fn kill_at(operation: &str, during: &str) -> Value {
    json!({"point": {"operation": operation, "during": during}, "do": {"fault": "kill"}})
}

/// The points of the crashes of the latest run.
fn points(folder: &TempDir) -> Vec<Value> {
    points_of(folder, "runs/latest")
}

fn points_of(folder: &TempDir, run: &str) -> Vec<Value> {
    let schedule = read_to_string(folder.path().join(run).join("schedule.jsonl")).unwrap();
    schedule.lines().filter_map(|line| line.parse::<Value>().unwrap().get("point").cloned()).collect()
}

pub(crate) fn a_script_crashes_in_each_phase_and_a_replay_repeats_the_points() {
    let script = json!({"script": [
        kill_at("rename new", "first-start"),
        {"name": "a", "at": "300ms", "point": {"operation": "write log", "after": ["fsync log"]},
         "do": {"fault": "power-off"}, "for": "50ms"},
        {"once-after": ["a"], "point": {"operation": "fsync log", "during": "recovery"},
         "do": {"fault": "kill"}, "for": "50ms"},
    ]});
    let folder = folder("cluster.setup = \"sh -c 'echo once >>setups'\"", &script);
    let outcome = test(&folder, "");
    outcome.ended.exits(0);
    assert_eq!(read_to_string(folder.path().join("setups")).unwrap(), "once\n");
    let original = points(&folder);
    let operations: Vec<&Value> = original.iter().map(|point| &point["operation"]).collect();
    assert_eq!(operations, ["rename new", "write log", "fsync log"]);
    run(&folder, "test --replay runs/latest").exits(0);
    assert_eq!(points(&folder), original);
}

pub(crate) fn a_search_counts_its_points_and_reports_no_correct_store() {
    let folder = folder("", &json!({"kinds": ["kill"], "adaptive": true, "crash-points": true}));
    let Outcome { ended, verdicts } = test(&folder, "--time-limit 6s -v");
    ended.exits(0).prints("crash points seen");
    for verdict in &verdicts {
        assert_eq!(verdict["points"]["faults"], points_of(&folder, verdict["run"].as_str().unwrap()).len());
    }
    assert_eq!(verdicts.iter().map(has_first_start_crash).collect::<Vec<_>>(), [false, true]);
}

fn has_first_start_crash(verdict: &Value) -> bool {
    list(&verdict["points"]["points"]).any(|row| row["point"]["during"] == "first-start" && row["kills"] != 0)
}

/// A store that never starts again after a crash between its first two file operations.
const FRAGILE_START: &str = "node.command = \"sh -c 'cd {dir}; [ -d a ] || mkdir a b; [ -d b ] || exit 1; \
    exec test-store correct {node} {ip} {dir} {first}'\"";

pub(crate) fn a_search_crashes_the_first_start_only_after_a_complete_run() {
    let nemesis = json!({"kinds": ["kill"], "adaptive": true, "crash-points": true, "at-least": "1s"});
    let folder = store::folder(FRAGILE_START, &json!({"version": 1, "nemesis": nemesis}).to_string());
    let explore = |flags: &str| {
        store::run(&mut command(&folder, &format!("explore store.toml --plan plan.json --seed 1 {flags}")))
    };
    let Outcome { ended, verdicts } = explore("--jobs 1");
    ended.exits(1).prints("during the first start");
    assert_eq!(verdicts[0]["valid"], "valid");
    assert!(!has_first_start_crash(&verdicts[0]));
    explore("--seeds 1").ended.exits(0).prints("no time for crashes in the first start");
}

pub(crate) fn a_failure_after_the_first_start_is_a_violation_only_if_the_crash_caused_it() {
    for (usual, after_crash, code, text) in [
        ("correct", "cannot-start", 1, "corrupt log"),
        ("correct", "unavailable", 1, "does not serve after a crash"),
        ("unavailable", "unavailable", 254, "no request succeeded"),
    ] {
        let overrides = format!(
            "recovery-timeout = '2s'\nnode.command = \"sh -c 'cd {{dir}}; [ -d a ] || mkdir a b; mode={usual}; \
             [ -d b ] || mode={after_crash}; exec test-store $mode {{node}} {{ip}} {{dir}} {{first}}'\""
        );
        let folder = folder(&overrides, &json!({"script": [kill_at("mkdir b", "first-start")]}));
        let outcome = test(&folder, "");
        let screen = outcome.ended.exits(code).screen();
        assert!(screen.contains(text), "{screen}");
    }
}

pub(crate) fn a_secret_in_a_file_name_is_in_no_crash_point_and_no_copy() {
    // Cargo sets this variable for tests.
    let secret = "{env.CARGO_PKG_DESCRIPTION}";
    let overrides = format!(
        "node.env.NAME = '{secret}'\nnode.command = '''sh -c 'cd {{dir}}; [ -L link ] && exit 1; mkdir \"$NAME\"; \
         ln -s \"$NAME\" link; mkdir last; exec test-store correct {{node}} {{ip}} {{dir}} {{first}}' '''"
    );
    let point = json!({"operation": "mkdir last", "after": [format!("mkdir {secret}"), "symlink link"], "during": "first-start"});
    let folder = folder(&overrides, &json!({"script": [{"point": point, "do": {"fault": "kill"}}]}));
    let outcome = test(&folder, "--nodes 1");
    outcome.ended.exits(1);
    assert_eq!(points(&folder), [point]);
    let crashes = folder.path().join("runs/latest/nodes/n1/crashes").read_dir().unwrap();
    let link = crashes.map(|crash| crash.unwrap().path().join("data/link")).find(|link| link.is_dir());
    assert_eq!(link.unwrap().read_link().unwrap().to_str(), Some(secret));
}

pub(crate) fn a_point_that_never_comes_proves_nothing() {
    let folder = folder("", &json!({"script": [kill_at("rename old", "first-start")]}));
    let Outcome { ended, verdicts } = test(&folder, "");
    ended.exits(2);
    assert!(verdicts[0]["problems"].to_string().contains("rename new"), "it lists the operations that came");
}

pub(crate) fn a_reference_system_has_no_crash_points() {
    let folder = folder("", &json!({"script": [kill_at("write log", "serving")]}));
    run(&folder, "sim raft --plan plan.json").exits(254).logs("only the disk of a program has them");
}

pub(crate) fn a_skip_crashes_between_equal_operations_and_a_replay_keeps_it() {
    let overrides = "node.command = \"sh -c 'cd {dir}; grep -qs 3 db && ! grep -q 4 db && exit 1; \
        for n in 1 2 3 4; do echo $n; done >db; exec test-store correct {node} {ip} {dir} {first}'\"";
    for (skip, code) in [(2, 0), (3, 1)] {
        let mut step = kill_at("write db", "first-start");
        step["point"]["skip"] = json!(skip);
        let folder = folder(overrides, &json!({"script": [step]}));
        let outcome = test(&folder, "");
        outcome.ended.exits(code);
        let crashes = folder.path().join("runs/latest/nodes/n1/crashes");
        assert!(code == 0 || crashes.read_dir().unwrap().count() == 1, "only the planned kill is a crash");
        run(&folder, "test --replay runs/latest").exits(code);
    }
}

pub(crate) fn the_verdict_names_data_that_no_power_failure_can_lose() {
    for (prepare, data, code) in [
        ("ln -sfn $PWD {dir}/db", "{dir}/db", 2),
        ("echo $$ >{dir}/pid", ".", 2),
        ("ln -sfn /usr/lib {dir}/lib; exec 7>>app.log", "{dir}", 0),
        ("ln -sfn {dir} {dir}/db; ln -sf /dev/null {dir}/out", "{dir}/db", 0),
    ] {
        let overrides = format!(
            "node.command = \"sh -c 'mkdir -p {{dir}}/a; {prepare}; \
             exec test-store correct {{node}} {{ip}} {data} {{first}}'\""
        );
        let step = json!({"at": "300ms", "do": {"fault": "power-off"}, "for": "50ms"});
        let nemesis = json!({"script": [kill_at("mkdir a", "first-start"), step]});
        let folder = folder(&overrides, &nemesis);
        let Outcome { ended, verdicts } = test(&folder, "");
        let screen = ended.exits(code).screen();
        assert_eq!(screen.contains("no power failure could lose data"), code == 2, "{screen}");
        assert_eq!(screen.contains("not fully tested: power-off"), code == 2, "{screen}");
        assert_eq!(verdicts[0].to_string().contains("without_data"), code == 2, "{screen}");
    }
}

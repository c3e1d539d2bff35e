//! The events that the harness observes from outside trigger faults, in both worlds.

use macro_rules_attribute::apply;
use serde_json::{Value, json};

use crate::live_test;
use crate::support::{self, Ended};

/// Runs `raft` as a black box with a script. Returns the exit code and the output.
fn run(verb: &str, script: &Value) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    let plan =
        json!({"version": 1, "nodes": 3, "rate": 50, "time-limit": "10s", "nemesis": {"script": script}});
    std::fs::write(folder.path().join("plan.json"), plan.to_string()).unwrap();
    let arguments = format!("{verb} raft --black-box --plan plan.json --seed 1 --json");
    let Ended { code, stdout, stderr } = support::run(&folder, &arguments);
    (code, if stdout.is_empty() { stderr } else { stdout })
}

fn on(event: &str, fault: &str) -> Value {
    json!({"on": {"probe": event}, "do": {"fault": fault, "target": "source"}, "for": "200ms"})
}

#[apply(live_test!)]
fn each_observed_event_triggers_its_fault() {
    let mut script =
        json!([on("leader", "isolate"), on("ack", "kill"), on("restart", "pause"), on("sync", "isolate")]);
    // The first leader is inferred only before the first fault.
    script[0]["name"] = json!("first");
    for step in &mut script.as_array_mut().unwrap()[1..] {
        step["once-after"] = json!(["first"]);
    }
    for verb in ["sim", "test"] {
        let verdict: Value = run(verb, &script).1.parse().unwrap();
        let injected =
            verdict["coverage"].as_array().unwrap().iter().filter_map(|kind| kind["injected"].as_u64());
        assert_eq!(injected.sum::<u64>(), 4, "{verdict}");
    }
}

#[apply(live_test!)]
fn a_script_must_not_wait_for_an_event_that_never_comes() {
    let (code, text) = run("sim", &json!([on("ack", "pause"), on("restart", "pause")]));
    assert!(code == Some(2) && text.contains("event `restart`, which never came"), "{text}");
    let (code, text) = run("sim", &json!([on("vote", "pause")]));
    assert!(code == Some(254) && text.contains("`vote`"), "{text}");
}

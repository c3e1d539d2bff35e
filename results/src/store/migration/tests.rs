//! The forms that the stored results in `harness/cli/tests/versions` do not have.

use super::*;
use crate::Baseline;

fn upgraded(format: &str, stored: &Value) -> Value {
    parse(Path::new("nowhere/file.json"), format, 1, stored.to_string().as_bytes()).unwrap()
}

fn script(fault: &Value) -> Value {
    json!({"nodes": 4, "nemesis": {"script": [{"at": "1s", "do": fault}]}})
}

#[test]
fn a_table_becomes_a_target_with_the_same_nodes() {
    for (field, table, text) in [
        ("target", json!({"role": "leader"}), "all of leader"),
        ("target", json!({"nodes": ["n1", "n4"]}), "n1 n4"),
        ("shape", json!({"role": "db"}), "all of db"),
        ("shape", json!({"groups": [["n1", "n2", "clients"], ["n3", "n4"]]}), "n1 n2 clients | n3 n4"),
        ("shape", json!({"groups": [["n1", "n3"], []]}), "n1 n3 | n2 | n4"),
    ] {
        assert_eq!(upgraded("plan", &script(&json!({ field: table }))), script(&json!({ field: text })));
    }
}

#[test]
fn a_current_or_malformed_document_is_left_to_its_reader() {
    let links = script(&json!({"shape": {"links": [{"from": "n1", "to": "n2"}]}}));
    let wrong = script(&json!({"target": {"role": "db", "nodes": ["n1"]}}));
    let others = [links, wrong, json!({"keys": {"size": 3}}), json!({"command": 1, "runs": [7]}), json!([1])];
    for format in ["plan", "schedule", "verdict", "suite", "comparison"] {
        for text in others.iter().map(|document| format!("{document:#}")) {
            assert_eq!(upgrade(Path::new(""), format, 1, text.as_bytes()).unwrap(), None);
        }
    }
}

#[test]
fn the_current_version_is_not_converted() {
    let json = br#"{"keys": {"ops": 5}}"#;
    assert_eq!(upgrade(Path::new(""), "plan", VERSION, json).unwrap(), None);
}

#[test]
fn the_first_form_of_a_baseline_gets_its_keys() {
    let finding =
        json!({"system": "raft", "key": "set: lost", "title": "lost", "change": "new", "cases": []});
    let suite = json!({
        "cases": [{"findings": [{"symptom": "raft fails by design", "anomaly": "set: lost"}]}],
        "baseline": {"folder": "monday", "missing": [], "findings": [finding]},
    });
    let suite = upgraded("suite", &suite);
    assert_eq!(suite["cases"][0]["findings"][0]["keys"], json!(["set: lost"]));
    let baseline: Baseline = serde_json::from_value(suite["baseline"].clone()).unwrap();
    assert_eq!(json!(baseline)["findings"][0]["keys"], json!(["set: lost"]));
}

#[test]
fn a_comparison_without_its_runs_keeps_their_failures_and_names_the_wiped_node() {
    let run = json!({
        "fault": "wipe datanode/osd", "valid": "invalid", "summary": "lost", "report": "a/report.html",
    });
    let comparison = |command: &str| upgraded("comparison", &json!({"command": command, "runs": [run]}));
    let by_default = comparison("rashomon compare hdfs ceph --nemesis wipe");
    assert_eq!(by_default["simulated"], false);
    assert_eq!(by_default["runs"][0]["findings"], json!(["lost"]));
    assert_eq!(by_default["runs"][0]["fault"], "wipe datanode-1/osd-1");
    let named = comparison("rashomon compare hdfs ceph --nemesis wipe --target=datanode,osd");
    assert_eq!(named["runs"][0]["fault"], run["fault"]);
}

#[test]
fn a_kind_of_error_that_has_failed_a_recovery_stands_for_the_requests() {
    let series = |signal: Value, count: u32| json!({"signal": signal, "samples": [[0, 0, "error", count]]});
    let line =
        |judgement: Value, series: &[Value]| json!({"judgement": judgement, "timeline": {"series": series}});
    let (refused, timed_out) = (json!({"errors": "unavailable"}), json!({"errors": "timed-out"}));
    let stored = [series(json!("requests"), 3), series(refused.clone(), 2), series(timed_out, 1)];
    for (before, after, count) in [
        (json!({"missed": {"signal": refused}}), json!({"missed": {"signal": "requests"}}), 2),
        (json!({"at": 5}), json!({"at": 5}), 3),
    ] {
        assert_eq!(
            upgraded("recovery", &line(before, &stored)),
            line(after, &[series(json!("requests"), count)])
        );
    }
}

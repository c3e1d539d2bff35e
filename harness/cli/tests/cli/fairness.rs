//! A comparison is a controlled experiment: what should not matter changes no figure.
//!
//! `cargo test` tries a few systems. `.ci/run fairness` tries all, with an optimised binary.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use crate::support::command_of;

const FEW_SYSTEMS: [&str; 2] = ["raft", "echo"];
/// A short run with one fault, which every system can get.
const FAULT: &str = "--nemesis pause --rate 30 --fault-time 1s";

fn json(folder: &Path, arguments: &str) -> Value {
    let binary =
        std::env::var("RASHOMON_FOR_ALL_SYSTEMS").unwrap_or(env!("CARGO_BIN_EXE_rashomon").to_owned());
    let output = command_of(binary.as_ref(), folder, &format!("{arguments} --json")).output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{arguments}: {output:?}"))
}

fn compare(arguments: &str) -> Value {
    json(tempfile::tempdir().unwrap().path(), &format!("compare {arguments} --sim --search 0s"))
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn systems() -> Vec<rashomon_core::SystemInfo> {
    let wants_all = std::env::var_os("RASHOMON_FOR_ALL_SYSTEMS").is_some();
    let all = rashomon_systems::systems().into_iter().map(|system| system.info);
    all.filter(|info| wants_all || FEW_SYSTEMS.contains(&info.name)).collect()
}

#[test]
fn a_system_compared_with_itself_has_no_winner() {
    for info in systems() {
        let folder = tempfile::tempdir().unwrap();
        let twice = "--steady-time 500ms --vary fault-time=1s,1000ms --seeds 5 --sim";
        json(folder.path(), &format!("compare {} {FAULT} {twice} --search 0s", info.name));
        let text = std::fs::read_to_string(folder.path().join("runs/latest/comparison.md")).unwrap();
        let table: String = text.lines().filter(|line| line.starts_with('|')).collect();
        assert!(table.contains('≈') && !table.contains(['↑', '↓']), "{text}");
    }
}

#[test]
fn the_order_of_columns_changes_nothing() {
    // Their usual sizes, and so their usual numbers of clients, differ from those of most systems.
    for (info, other) in systems().into_iter().zip(["ceph", "two_phase_commit"].into_iter().cycle()) {
        let other = if other == info.name { "raft" } else { other };
        let [one, reversed] = [[info.name, other], [other, info.name]].map(|[first, second]| {
            let comparison = compare(&format!("{first} {second} {FAULT} --steady-time 500ms"));
            let figures =
                |run: &Value| (run["system"].to_string(), (run["fault"].clone(), run["measurement"].clone()));
            list(&comparison["runs"]).iter().map(figures).collect::<BTreeMap<_, _>>()
        });
        assert_eq!(one, reversed);
    }
}

#[test]
fn a_bug_changes_nothing_but_itself() {
    for info in systems().into_iter().filter(|info| !info.bugs.is_empty()) {
        let folder = tempfile::tempdir().unwrap();
        let bugs = info.bugs.iter().map(|bug| bug.name).collect::<Vec<_>>().join(",");
        let steady = "--nemesis none --steady-time 1s --rate 20 --sim";
        let comparison = json(
            folder.path(),
            &format!("compare {} {steady} --search 0s --vary bug=none,{bugs}", info.name),
        );
        let (correct, with_bugs) = list(&comparison["runs"]).split_first().unwrap();
        let history = |run: &Value| {
            let report = folder.path().join("runs/latest").join(run["report"].as_str().unwrap());
            std::fs::read_to_string(report.with_file_name("history.jsonl")).unwrap()
        };
        // A bug that has never triggered leaves the history as it was.
        let mut dormant = 0;
        for run in with_bugs {
            assert_eq!(run["settings"], correct["settings"], "{}", run["value"]);
            dormant +=
                usize::from(history(run) == history(correct) && run["measurement"] == correct["measurement"]);
        }
        let needs_fault = info.bugs.iter().filter(|bug| bug.plan.is_some()).count();
        assert!(
            dormant > 0 || needs_fault == 0,
            "every bug of {} changes a figure without a fault",
            info.name
        );
    }
}

/// The interval of the median of each quantity of a fault.
fn intervals(comparison: &Value) -> BTreeMap<String, [f64; 2]> {
    let of_fault = list(&comparison["rows"]).iter().filter(|row| row["window"] != "steady");
    let interval = |row: &Value| ["low", "high"].map(|end| row["cells"][0][end]["value"].as_f64().unwrap());
    // An interval of fewer than five runs has no confidence.
    let confident = of_fault.filter(|row| row["cells"][0]["runs"].as_u64() >= Some(5));
    confident.map(|row| (row["key"].as_str().unwrap().to_owned(), interval(row))).collect()
}

#[test]
fn the_figures_of_a_fault_do_not_depend_on_the_steady_state() {
    let (mut compared, mut different) = (0, Vec::new());
    for info in systems() {
        let [short, long] = ["2s", "8s"].map(|steady| {
            intervals(&compare(&format!("{} {FAULT} --steady-time {steady} --seeds 5", info.name)))
        });
        for (key, [low, high]) in short {
            let Some(&[other_low, other_high]) = long.get(&key) else { continue };
            compared += 1;
            // Of hundreds of intervals, a few are apart by chance, but not by this much.
            if low > 1.5 * other_high + 1.0 || other_low > 1.5 * high + 1.0 {
                different
                    .push(format!("{} {key}: {low} to {high}, and {other_low} to {other_high}", info.name));
            }
        }
    }
    assert!(compared > 10 && different.is_empty(), "{compared} were compared: {different:#?}");
}

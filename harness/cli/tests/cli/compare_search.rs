//! A comparison also searches each column for bugs, and its figures follow from its files.

use std::collections::BTreeMap;
use std::fs::{read_to_string, write};

use serde_json::Value;

use crate::support::arguments::{Arguments, words};
use crate::support::run;

#[test]
fn a_column_with_a_bug_is_invalid_although_its_measurements_are_valid() {
    let folder = tempfile::tempdir().unwrap();
    let compare =
        "compare raft --sim --rate 50 --nemesis none --steady-time 1s --vary bug=local-read --seeds 5";
    run(&folder, &format!("{compare} --search 0s")).exits(0).prints("not searched");

    let searched = run(&folder, &format!("{compare} --junit junit.xml")).exits(1).prints("5/5 valid");
    assert!(searched.stdout.starts_with("raft, bug=local-read is INVALID"), "{}", searched.screen());
    assert!(read_to_string(folder.path().join("junit.xml")).unwrap().contains("<failure"));
    let latest = folder.path().join("runs/latest");
    let comparison: Value =
        serde_json::from_str(&read_to_string(latest.join("comparison.json")).unwrap()).unwrap();
    let search = &comparison["searches"][0];
    assert!(latest.join(search["report"].as_str().unwrap()).is_file(), "{search}");
    run(&folder, Arguments::of_stored(search["command"].as_str().unwrap()).words("--no-shrink")).exits(1);
}

#[test]
fn a_system_that_fails_by_design_is_expected_to() {
    let folder = tempfile::tempdir().unwrap();
    let plan = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/experiments/paused-holder.toml");
    let compare = words("compare redlock --sim --nodes 9 --rate 50 -t 6s --search 1s --plan").path(plan);
    run(&folder, compare).exits(0).prints("1/1 as expected");
}

#[test]
fn a_search_has_the_deletes_that_the_user_asks_for() {
    let folder = tempfile::tempdir().unwrap();
    let flags =
        "--nemesis none --steady-time 1s --bug local-read --set workload.deletes=20% --set workload.keys=3";
    run(&folder, &format!("compare raft --sim {flags}")).exits(1);
    let comparison = read_to_string(folder.path().join("runs/latest/comparison.json")).unwrap();
    let comparison: Value = serde_json::from_str(&comparison).unwrap();
    let again = comparison["searches"][0]["command"].as_str().unwrap();
    assert!(again.contains("workload.deletes=20%") && !again.contains("workload.keys"), "{again}");
}

#[test]
fn a_table_of_operations_has_no_times_if_one_is_missing() {
    let folder = tempfile::tempdir().unwrap();
    let history = "{:process 0 :type :invoke :f :write :value 1 :time 500}\n\
                   {:process 0 :type :ok :f :write :value 1}\n";
    write(folder.path().join("history.edn"), history).unwrap();
    let table = run(&folder, "convert history.edn --to csv").exits(0);
    let row = rows(&table.stdout, 0..0).remove(0);
    assert_eq!([&row["outcome"], &row["sent_ns"], &row["ended_ns"]], ["ok", "", ""]);
}

#[test]
fn a_broker_that_returns_as_a_follower_has_recovered() {
    let folder = tempfile::tempdir().unwrap();
    let flags = "--workload consumer-group --nemesis kill --rate 50 --max-recovery 5s --search 0s";
    run(&folder, &format!("compare queue --sim {flags}")).exits(0);
}

/// The rows of a CSV file. Only its `middle` columns may have commas, and are left out.
fn rows(text: &str, middle: std::ops::Range<usize>) -> Vec<BTreeMap<String, String>> {
    let mut lines = text.lines();
    let head: Vec<&str> = lines.next().unwrap().split(',').collect();
    let row = |line: &str| {
        let first = head.iter().zip(line.split(',')).take(middle.start);
        let last = head.iter().rev().zip(line.rsplit(',')).take(head.len() - middle.end);
        first
            .chain(last)
            .map(|(name, cell)| ((*name).to_owned(), cell.trim_matches('"').to_owned()))
            .collect()
    };
    lines.map(row).collect()
}

#[test]
fn the_figures_of_a_run_follow_from_its_table_of_operations() {
    let folder = tempfile::tempdir().unwrap();
    let flags = "--workload read-write --nemesis kill --rate 50 --concurrency 2 --fault-time 2s --search 0s";
    run(&folder, &format!("compare raft --sim {flags} --vary election-min=400 --vary election-max=700"))
        .exits(0);
    let latest = folder.path().join("runs/latest");
    let figures = rows(&read_to_string(latest.join("comparison.csv")).unwrap(), 0..0).remove(0);
    assert_eq!([&figures["election_min"], &figures["election_max"]], ["400", "700"]);

    let table = run(&folder, "convert runs/latest/latest --to csv").exits(0);
    let all = rows(&table.stdout, 7..8);
    let measured: Vec<_> = all.iter().filter(|row| !row["due_ns"].is_empty()).collect();
    assert!(
        all.iter().any(|row| row["final"] == "true") && measured.iter().all(|row| row["final"] == "false")
    );
    let time = |row: &BTreeMap<String, String>, name: &str| row[name].parse::<f64>().unwrap() / 1e6;
    assert!(measured.iter().any(|row| time(row, "sent_ns") > time(row, "due_ns") + 100.0));
    let agrees = |key: &str, value: f64| {
        assert!(
            (figures[key].parse::<f64>().unwrap() - value).abs() < 0.01,
            "{key} is not {value}: {figures:?}"
        );
    };

    agrees("errors", measured.iter().filter(|row| row["outcome"] != "ok").count() as f64);
    for window in ["during", "after"] {
        let own = measured.iter().filter(|row| row["window"] == window);
        let mut latencies: Vec<f64> = own.map(|row| time(row, "ended_ns") - time(row, "due_ns")).collect();
        latencies.sort_by(f64::total_cmp);
        for (name, percent) in [("median", 50), ("p99", 99)] {
            agrees(&format!("{window}_{name}_ms"), latencies[(latencies.len() * percent).div_ceil(100) - 1]);
        }
    }
    let outage = |f: &str| {
        let own = || measured.iter().filter(|row| row["f"] == f);
        let mut successes: Vec<f64> =
            own().filter(|row| row["outcome"] == "ok").map(|row| time(row, "ended_ns")).collect();
        successes.sort_by(f64::total_cmp);
        let length = |pair: &[f64]| {
            let waiting = own().filter(|row| time(row, "ended_ns") > pair[0]).map(|row| time(row, "due_ns"));
            pair[1] - waiting.fold(f64::MAX, f64::min).max(pair[0])
        };
        successes.windows(2).map(length).fold(0.0, f64::max)
    };
    agrees("write_outage_ms", outage("write"));
    agrees("outage_ms", outage("write").max(outage("read")));
}

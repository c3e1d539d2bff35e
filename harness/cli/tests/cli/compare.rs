//! Comparisons and limits in virtual time, where outages and latencies are known exactly.

use serde_json::{Value, json};

/// The exit code, the runs and the standard error of a comparison. A message of a client takes 10 ms, and a
/// boot 700 ms.
fn compare(arguments: &str) -> (i32, Vec<Value>, String) {
    let folder = tempfile::tempdir().unwrap();
    let exactly = |time| json!({ "at-least": time, "at-most": time });
    let plan = json!({ "version": 1, "rate": 100, "simulation": { "timing": { "client": exactly("10ms"), "boot": exactly("700ms") } } });
    std::fs::write(folder.path().join("plan.json"), plan.to_string()).unwrap();
    let arguments = format!("compare {arguments} --sim --search 0s --json --plan plan.json");
    let output = crate::support::command(&folder, &arguments).output().unwrap();
    let comparison: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let runs = comparison["runs"].as_array().cloned().unwrap_or_default();
    (output.status.code().unwrap(), runs, String::from_utf8(output.stderr).unwrap())
}

#[track_caller]
fn assert_within(run: &Value, metric: &str, least: f64, most: f64) {
    let reading = &run["measurement"][metric];
    assert!(
        (least..=most).contains(&reading["value"].as_f64().unwrap()) && reading["lower_bound"] == false,
        "{metric}: {run}"
    );
}

const ECHO: &str = "echo --nodes 1 --concurrency 8 --nemesis kill";

#[test]
fn a_known_outage_and_latency_are_measured() {
    let (code, runs, stderr) = compare(&format!("{ECHO} --vary fault-time=1s,3s"));
    assert_eq!((code, runs.len()), (0, 2), "{stderr}");
    for (run, outage) in runs.iter().zip([1700.0, 3700.0]) {
        assert_within(run, "steady_median_ms", 20.0, 20.0);
        assert_within(run, "outage_ms", outage, outage + 60.0);
        assert_within(run, "recovery_ms", 700.0, 750.0);
        assert_within(run, "p99_ms", outage - 150.0, outage + 60.0);
        assert_within(run, "during_ok_per_second", 0.0, 5.0);
        assert_within(run, "during_p99_ms", outage - 150.0, outage + 60.0);
    }
}

#[test]
fn a_recovery_lasts_until_the_killed_node_serves_again() {
    for system in ["echo", "raft"] {
        let (code, runs, stderr) = compare(&format!("{system} --nodes 3 --nemesis kill"));
        assert_eq!(code, 0, "{stderr}");
        assert_within(&runs[0], "recovery_ms", 700.0, 1000.0);
    }
}

#[test]
fn a_limit_is_kept_exceeded_or_undecided() {
    for (limits, code) in [
        ("--max-outage 1800ms --max-recovery 800ms --max-p99 1800ms", 0),
        ("--max-outage 1600ms", 1),
        ("--max-recovery 600ms", 1),
        ("--max-p99 1500ms", 1),
        // These end 250 ms after the fault.
        ("--time-limit 2500ms --max-recovery 800ms", 2),
        ("--time-limit 2500ms --max-outage 1800ms", 2),
        ("--time-limit 2500ms --max-recovery 200ms", 1),
    ] {
        assert_eq!(compare(&format!("{ECHO} --steady-time 1s --fault-time 1s {limits}")).0, code, "{limits}");
    }
}

#[test]
fn only_a_fault_at_the_leader_causes_an_outage() {
    let (code, runs, _) = compare(
        "raft --nodes 3 --concurrency 20 --nemesis kill,partition --target leader,follower --seeds 5 -t 4s",
    );
    assert_eq!((code, runs.len()), (0, 20));
    for pair in runs.chunks(2) {
        assert_within(&pair[0], "new_leader_ms", 250.0, 1500.0);
        assert_within(&pair[0], "outage_ms", 250.0, 1500.0);
        assert_within(&pair[1], "outage_ms", 0.0, 150.0);
    }
}

#[test]
fn systems_of_different_sizes_share_the_workload_without_compare_and_set() {
    let (code, runs, stderr) = compare("raft ceph --workload read-write --nemesis none -t 2s");
    assert_eq!((code, runs.len()), (0, 2), "{stderr}");
}

#[test]
fn the_common_workload_does_not_depend_on_the_order() {
    for systems in ["spark mapreduce", "mapreduce spark"] {
        let (_, runs, stderr) = compare(&format!("{systems} --nemesis none --steady-time 1s"));
        assert!(runs.len() == 2 && runs.iter().all(|run| run["workload"] == "batch"), "{stderr}");
    }
}

#[test]
fn an_option_can_be_for_one_system() {
    let options = "--set raft.election-min=1500 --set raft.election-max=2000 --set election-max=700";
    let (code, runs, stderr) =
        compare(&format!("raft paxos --nodes 3 --nemesis kill --fault-time 3s {options}"));
    assert_eq!(code, 0, "{stderr}");
    assert_within(&runs[0], "new_leader_ms", 1400.0, 2100.0);
    assert_within(&runs[1], "new_leader_ms", 200.0, 800.0);
}

#[test]
fn mistakes_are_refused_before_the_first_run() {
    for (arguments, reason) in [
        ("raft raft", "named twice"),
        ("raft ceph --nodes 3", "ceph: "),
        ("echo --workload read-write", "unknown workload"),
        ("raft --vary nodes=3,many", "`many` is no value of nodes"),
        ("raft --vary nodes=3,5 --vary rate=10", "the same length"),
        ("raft --vary heartbeet=10,20", "heartbeat"),
        ("raft --nemesis kill --vary fault.percent=1,2", "unknown field `percent`"),
        ("raft --nemesis loss --vary fault.percent=1,200", "--vary fault.percent: "),
        ("raft --vary nodes=3,0", "--vary nodes: "),
        ("raft --vary bug=none,local-reed", "--vary bug: "),
        ("raft --fault-time 9s --time-limit 5s", "within --time-limit"),
        ("raft --nemesis-interval 1s --target leader", "runs of one fault"),
        ("raft --nemesis none --steady-time 9s --time-limit 5s", "within --time-limit"),
        ("gfs --target chunkservr", "chunkserver"),
        ("gfs hdfs --target chunkserver", "hdfs must have exactly one"),
        ("raft paxos --set zab.heartbeat=20", "zab.heartbeat"),
        ("gfs --vary copies=3,5", "its option `copies`"),
        ("gfs --vary nodes=4,7", "its option `copies`"),
        ("ceph --set grace=310", "multiple of the tick"),
        ("raft --vary bug=none,local-reed", "`local-read`"),
        ("raft --vary rate=1,1 --vary nodes=3,3", "`1/3` is named twice"),
        ("2pc", "`two_phase_commit`"),
        ("raft --nemesis crash", "`kill`"),
        ("echo --target follower", "does not report its leader"),
    ] {
        let (code, runs, stderr) = compare(arguments);
        assert!(code == 254 && runs.is_empty() && stderr.contains(reason), "{arguments}: {stderr}");
    }
}

#[test]
fn a_budget_ends_with_a_seed_that_every_column_has_run() {
    let (code, runs, stderr) = compare("raft paxos --nemesis none -t 2s --seeds 50 --budget 1ms");
    assert_eq!((code, runs.len()), (0, 2), "{stderr}");
}

#[test]
fn a_partition_shows_the_outage_of_the_majority() {
    let folder = tempfile::tempdir().unwrap();
    let compare = "compare raft --sim --nemesis partition --rate 20 --seeds 1 --search 0s --max-outage 100ms";
    for (target, code) in [("follower", 0), ("leader", 1)] {
        crate::support::run(&folder, &format!("{compare} --target {target}")).exits(code);
    }
}

#[test]
fn a_fault_has_its_own_median_and_may_be_too_weak_to_matter() {
    let (code, runs, stderr) = compare(
        "echo --concurrency 20 --nodes 2 --nemesis delay --target clients -t 3s --vary fault.by=0ms,15ms",
    );
    assert_eq!(code, 0, "{stderr}");
    for (run, median) in runs.iter().zip([20.0, 50.0]) {
        assert_within(run, "steady_median_ms", 20.0, 20.0);
        assert_within(run, "during_median_ms", median, median);
        assert_within(run, "after_median_ms", 20.0, 20.0);
    }
}

#[test]
fn election_timeouts_are_as_narrow_as_asked() {
    let options = "--set election-min=150 --vary election-max=155,175";
    let (code, runs, stderr) = compare(&format!("raft --nodes 3 --nemesis kill -t 3s {options}"));
    assert_eq!(code, 0, "{stderr}");
    assert_ne!(runs[0]["measurement"], runs[1]["measurement"]);
}

#[test]
fn damage_beyond_the_promises_is_a_figure_and_no_bug() {
    let (code, runs, stderr) = compare("gfs --nemesis wipe --rate 20 --fault-time 1s --vary copies=1,3");
    assert_eq!(code, 0, "{stderr}");
    assert_within(&runs[0], "lost_blocks", 1.0, 100.0);
    assert_within(&runs[1], "lost_blocks", 0.0, 0.0);
    assert_eq!([&runs[0]["damaged"], &runs[1]["damaged"]], [true, false]);
    // Ceph promises to survive the wipe of one OSD, so its verdict counts.
    for (target, is_beyond) in [("osd-1", false), ("osd", true)] {
        let (_, runs, stderr) =
            compare(&format!("ceph --nemesis wipe --target {target} --rate 20 --fault-time 1s"));
        assert_eq!(runs[0]["beyond_promises"].is_string(), is_beyond, "{stderr}");
    }
}

#[test]
fn the_table_says_how_its_columns_differ() {
    let folder = tempfile::tempdir().unwrap();
    let compare = |arguments: &str| {
        let ended =
            crate::support::run(&folder, &format!("compare {arguments} --sim --search 0s --rate 20 -t 3s"));
        ended.exits(0).stdout.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    assert!(compare("raft ceph --nemesis none").contains("nodes 5 10"));
    assert!(compare("raft dynamo --nemesis kill").contains("target leader node"));
    assert!(compare("raft zab --nemesis kill --target one --seeds 5").contains("has hit different roles"));
    assert!(compare("raft --nemesis none --vary nodes=3,5").contains("10 clients"));
    assert!(compare("echo --nemesis none --vary concurrency=1,2").contains("no cost of CPU"));
    assert!(
        compare("raft --nemesis none --vary snapshot-every=1000,2000")
            .contains("the same numbers in every run")
    );
    assert!(!compare("spark --workload batch-iterative --nemesis none").contains("growing queue"));
    assert!(compare("echo --nemesis none --concurrency 1 --vary rate=100000").contains("growing queue"));
    let pages = std::fs::read_dir(folder.path().join("runs")).unwrap().map(|entry| entry.unwrap().path());
    assert_eq!(pages.filter(|path| !path.is_symlink() && path.join("comparison.html").exists()).count(), 8);
}

#[test]
fn the_answer_comes_first_and_names_a_leader_that_serves_no_client() {
    let folder = tempfile::tempdir().unwrap();
    let compare = |arguments: &str| {
        let short = "--sim --nemesis kill --rate 50 --steady-time 500ms --fault-time 2s";
        let ended = crate::support::run(&folder, &format!("compare {arguments} {short} --search 0s"));
        ended.exits(0).stdout.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let text = compare("raft zab --seeds 5");
    let first = text.split(". ").next().unwrap();
    assert!(first.contains("for zab against") && first.ends_with("more than the spread of 5 runs"), "{text}");
    let partition = "compare raft dynamo --sim --nemesis partition --rate 50 --seeds 5 --search 0s --json";
    crate::support::run(&folder, partition).prints("But share of stale reads is");
    let text = compare("raft primary_backup ceph");
    for part in [
        "The best median is that of ceph",
        "has hit different roles",
        "send no requests to its monitors",
        "4 nodes instead of the usual 5 for raft; 1 view-service + 3 servers for primary_backup; 3 monitors",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let text = compare("raft ceph --nodes 10");
    assert!(text.contains("send no requests to its monitors"), "{text}");
}

#[test]
fn a_time_in_doubt_that_has_ended_is_no_lower_bound() {
    // With the usual delays, the last reply of a run is faster than its decision.
    let arguments = "compare two_phase_commit --sim --nemesis kill --fault-time 1s --rate 100 --seeds 3 --search 0s --json";
    let comparison: Value = crate::support::run(tempfile::tempdir().unwrap(), arguments).exits(0).json();
    for seed in 0..3 {
        assert_within(&comparison["runs"][seed], "longest_time_in_doubt_ms", 0.0, 1500.0);
    }
}

#[test]
fn an_experiment_hides_no_bug_that_it_does_not_explain() {
    let short = "--nodes 5 --rate 20 --steady-time 500ms --fault-time 1s";
    for (arguments, code) in [
        ("--nemesis wipe", 0),
        ("--nemesis wipe --max-outage 10s", 0),
        ("--nemesis wipe --max-outage 1ms", 1),
        ("--nemesis wipe --vary bug=leader-counts-twice", 1),
        ("--nemesis kill --set election-max=320", 0),
        ("--nemesis kill --set election-max=320 --vary bug=leader-counts-twice", 1),
    ] {
        let (actual, runs, stderr) = compare(&format!("raft {short} {arguments}"));
        assert!(actual == code && runs[0]["beyond_promises"].is_string(), "{arguments}: {runs:?} {stderr}");
    }
    let folder = tempfile::tempdir().unwrap();
    crate::support::run(&folder, "sim raft --set election-max=320").exits(254).logs("no progress");
}

//! `compare --baseline`: what has changed since an earlier comparison, and the files for a CI system.

use std::fs::{self, read_to_string};

use crate::support::{Ended, run};

const NIGHT: &str =
    "compare raft --sim --search 0s --nemesis kill --rate 50 --steady-time 1s --fault-time 2s";
const SLOWER: &str = "--set election-min=600 --set election-max=1200";
const BUG: &str = "--bug leader-counts-twice";

/// Asserts that the first five lines of the output have each of these texts.
#[track_caller]
fn begins_with(ended: &Ended, texts: &[&str]) {
    let start = ended.stdout.lines().take(5).collect::<Vec<_>>().join(" ");
    for text in texts {
        assert!(start.contains(text), "no `{text}` in the first lines: {}", ended.screen());
    }
}

#[test]
fn the_first_lines_name_what_has_changed_and_nothing_else() {
    let folder = tempfile::tempdir().unwrap();
    let night = |flags: &str| run(&folder, &format!("{NIGHT} --seeds 5 {flags}"));
    night("--out monday").exits(0);
    for seed in [0, 50] {
        let same = night(&format!("--baseline monday --seed {seed}")).exits(0);
        begins_with(&same, &["No figure has changed", "options and versions are those of the baseline"]);
    }

    let slower =
        night(&format!("--baseline monday {SLOWER} --junit slower.xml --summary slower.md")).exits(0);
    begins_with(&slower, &["outage has grown", "election-min 300 → 600", "election-max 600 → 1200"]);
    let read = |name: &str| read_to_string(folder.path().join(name)).unwrap();
    for name in ["slower.xml", "slower.md", "runs/latest/comparison.html", "runs/latest/comparison.json"] {
        assert!(read(name).contains("outage has grown"), "{name}");
    }
    assert!(read("slower.xml").contains(r#"tests="6" skipped="0" failures="0" errors="0""#));
    let csv = read("runs/latest/comparison.csv");
    let rows: Vec<Vec<&str>> = csv.lines().map(|line| line.split(',').collect()).collect();
    let field = |name: &str| rows[1][rows[0].iter().position(|other| *other == name).unwrap()];
    assert!(rows.iter().all(|row| row.len() == rows[0].len()), "{csv}");
    assert!(field("outage_ms_change").parse::<f64>().unwrap() > 200.0, "{csv}");
    assert!(field("changed").contains("outage_ms") && !field("changed").contains("steady"), "{csv}");

    let both = night(&format!("--baseline monday {SLOWER} {BUG} --junit both.xml")).exits(1);
    begins_with(&both, &["INVALID", "New: raft, invariants", "outage has grown", "election-min 300 → 600"]);
    assert!(read("both.xml").contains(r#"failures="5""#));
}

#[test]
fn findings_are_followed_and_never_change_the_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let night = |flags: &str| run(&folder, &format!("{NIGHT} {flags}"));
    night(&format!("{BUG} --out monday")).exits(1);
    let again = night(&format!("{BUG} --baseline monday --seed 7 --max-outage 10ms")).exits(1);
    begins_with(&again, &["New: raft, max-outage", "Still there: raft, invariants: majority-decides"]);
    let gone = night("--baseline monday/latest").exits(0);
    begins_with(&gone, &["Not seen again: raft, invariants: majority-decides"]);
}

#[test]
fn an_artifact_without_links_gives_its_newest_related_comparison() {
    let folder = tempfile::tempdir().unwrap();
    for rate in [20, 30] {
        run(&folder, &format!("compare raft --sim --nemesis kill,pause --search 0s -t 3s --rate {rate}"))
            .exits(0);
    }
    run(&folder, "compare echo --sim --nemesis none --search 0s -t 1s --rate 20").exits(0);
    fs::remove_file(folder.path().join("runs/latest")).unwrap();
    run(&folder, "compare raft --sim --nemesis kill --search 0s -t 3s --rate 40 --baseline runs")
        .exits(0)
        .prints("rate 30 → 40")
        .prints("only in the baseline: raft (pause leader)");
}

#[test]
fn a_bad_baseline_is_refused_before_the_first_run() {
    let folder = tempfile::tempdir().unwrap();
    run(&folder, &format!("{NIGHT} --out good")).exits(0);
    let good = read_to_string(folder.path().join("good/latest/comparison.json")).unwrap();
    let refused = |command: &str, reason: &str| {
        run(&folder, command).exits(254).logs("--baseline").logs(reason);
        assert!(!folder.path().join("runs").exists(), "{command}");
    };
    refused(&format!("{NIGHT} --baseline nowhere"), "nowhere: reading the folder");
    fs::create_dir(folder.path().join("bad")).unwrap();
    refused(&format!("{NIGHT} --baseline bad"), "has no comparison.json");
    for (text, reason) in [
        (good[..good.find("\"runs\"").unwrap()].to_owned(), "EOF while parsing"),
        (good.replacen(r#""version": "#, r#""version": 9"#, 1), "so upgrade Rashomon"),
        (good.replace(r#""complete": true"#, r#""complete": 3"#), "expected a boolean"),
        (good.replace(r#""value": 0.0"#, r#""value": 1e300"#), "impossibly large"),
        ("[".repeat(100_000), "comparison.json:1"),
    ] {
        fs::write(folder.path().join("bad/comparison.json"), text).unwrap();
        refused(&format!("{NIGHT} --baseline bad"), reason);
    }
    refused("compare zab --sim --nemesis kill --baseline good", "it has raft (kill leader)");
    refused("compare raft --sim --nemesis pause --baseline good", "this one has raft (pause leader)");
    refused("compare raft --nemesis kill --baseline good", "only one of the two has --sim");
    refused(&format!("{NIGHT} --vary nodes=3,5 --baseline good"), "this one varies nodes");
}

#[test]
fn a_relative_limit_is_a_gate() {
    let folder = tempfile::tempdir().unwrap();
    let night = |flags: &str| run(&folder, &format!("{NIGHT} {flags}"));
    let gate = |flags: &str| night(&format!("--baseline main --max-outage +20% --junit junit.xml {flags}"));
    night("--seeds 5 --out main").exits(0);
    gate("--seeds 5").exits(0).prints("within the limit of +20%");
    begins_with(&gate(&format!("--seeds 2 {SLOWER}")).exits(2), &["UNKNOWN", "need --seeds 5"]);
    begins_with(
        &gate(&format!("--seeds 5 {SLOWER}")).exits(1),
        &["INVALID", "clearly above the limit of +20%"],
    );
    assert!(read_to_string(folder.path().join("junit.xml")).unwrap().contains("kill leader, max-outage"));
    night("--max-outage +20%").exits(254).logs("needs `compare` with a --baseline");
    run(&folder, "sim raft --max-p99 +20%").exits(254).logs("needs `compare` with a --baseline");
    night("--baseline main --max-outage 20%").exits(254).logs("such as +20%");
}

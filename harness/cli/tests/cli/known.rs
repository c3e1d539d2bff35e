//! `[[known]]` accepts a finding, and no other. The program is `programs/store`.

use std::fs;

use macro_rules_attribute::apply;
use serde_json::Value;
use tempfile::TempDir;

use crate::live_test;
use crate::stored::stored;
use crate::support::{run, store};

const KILL: &str = r#"{"version": 1, "time-limit": "3s", "rate": 100, "seed": 4,
    "nemesis": {"script": [{"at": "1500ms", "do": {"fault": "kill"}, "for": "200ms"}]}}"#;
const TEST: &str = "test store.toml --plan plan.json --json";

fn read(folder: &TempDir, file: &str) -> String {
    fs::read_to_string(folder.path().join(file)).unwrap()
}

/// Runs a command, and checks its exit code and status.
fn expect(folder: &TempDir, command: &str, code: i32, status: &str) -> Value {
    let ended = run(folder, command);
    let result: Value = ended.json();
    assert_eq!((ended.code, result["status"].as_str()), (Some(code), Some(status)), "{result:#}");
    result
}

/// A store with this flaw, whose file has the entries that its stored run prints.
fn accepted(flaw: &str) -> TempDir {
    let folder = store::folder(&format!("settings.behaviour = '{flaw}'\n"), KILL);
    let verdict = expect(&stored(flaw), "check run --json", 1, "invalid");
    let entries: String = store::list(&verdict["findings"]).filter_map(|one| one["entry"].as_str()).collect();
    fs::write(folder.path().join("store.toml"), read(&folder, "store.toml") + &entries).unwrap();
    folder
}

#[apply(live_test!)]
fn the_printed_entry_accepts_its_finding_in_every_output() {
    let folder = accepted("in-memory");
    let verdict = expect(&folder, &format!("{TEST} --out known"), 0, "known");
    assert_eq!([&verdict["valid"], &verdict["ended"]], ["invalid", "time-limit"]);
    expect(&folder, "merge known --out all --json", 0, "known");
    for (file, text) in [
        ("known/latest/report.html", "<h1>KNOWN"),
        ("known/latest/junit.xml", r#"errors="0" failures="0""#),
        ("all/junit.xml", r#"<skipped message="known: "#),
        ("all/junit.xml", r#"">known: "#),
        ("all/summary.md", "## KNOWN"),
        ("all/index.html", "known</span> stale-read, lost-write, lost-update or data-loss after kill"),
    ] {
        assert!(read(&folder, file).contains(text), "{file}");
    }
    let verdict = expect(&folder, &format!("{TEST} --no-known"), 1, "invalid");
    assert!(verdict["command"].as_str().unwrap().ends_with("--no-known"));
}

#[apply(live_test!)]
fn a_fresh_cluster_takes_over_after_a_known_crash() {
    let folder = accepted("then-cannot-start");
    let test = "test store.toml --nemesis kill,pause --nemesis-interval 500ms --time-limit 3s --rate 200 \
                --seed 1 --json";
    let verdict = expect(&folder, &format!("{test} --out test"), 0, "known");
    assert_eq!(store::list(&verdict["notes"]).filter(|note| note["kind"] == "continued").count(), 3);
    let untested = &verdict["untested_faults"][0];
    assert_eq!(
        [&untested["kind"], &untested["reason"]],
        ["kill", "left out after known failures: all faults of this kind"]
    );
    assert_eq!(store::list(&expect(&folder, "merge test --out all --json", 0, "known")["cases"]).count(), 1);
}

#[apply(live_test!)]
fn a_search_needs_a_complete_run_and_stops_at_another_crash() {
    let folder = accepted("then-cannot-start");
    let search = "explore store.toml --nemesis kill --seed 1 --seeds 1 --rate 40 --json";
    let case = &expect(&folder, search, 2, "unknown")["cases"][0];
    // The crash comes before any baseline, so on a busy machine no control run can confirm it.
    let is_starved = read(&folder, "runs/latest/verdict.json").contains(r#""starved""#);
    assert!(case["vacuous"] == true || is_starved, "{case:#}");
    // The run itself goes on after a crash, since that may turn out to be the known one.
    let other = format!("{search} --set behaviour=segfaults --time-limit 2s --out other");
    let other = expect(&folder, &other, 1, "invalid");
    assert_eq!(other["unused_known"][0]["place"], "store.toml:4");
    assert!(read(&folder, "other/index.html").contains(r#"class="gap">not tried"#));
}

#[apply(live_test!)]
fn a_known_crash_does_not_hide_the_loss_of_data() {
    let file = "node.restart-command = 'sh -c \"rm $0/log; exec test-store correct {node} {ip} $0 {first}\" {dir}'\n\
                settings.behaviour = 'aborts'\n[[known]]\nanomaly = 'crash'\nlog = 'SIGABRT'\nreason = 'reported'";
    let verdict = expect(&store::folder(file, KILL), TEST, 1, "invalid");
    assert_eq!(verdict["class"], "safety");
    assert!(store::list(&verdict["findings"]).any(|finding| finding["known"]["reason"] == "reported"));
}

#[apply(live_test!)]
fn a_malformed_or_broad_entry_is_refused_with_its_line() {
    for (entry, error) in [
        ("reason = 'r'", "6: [[known]] needs `anomaly`"),
        ("anomaly = 'crash'", "6: [[known]] needs `reason`"),
        ("anomaly = '.*'", "7: `anomaly`"),
        ("anomaly = []", "7: `anomaly`"),
        ("anomalie = 'crash'", "7: unknown field"),
        ("anomaly = 'crash'\nreason = ' '", "8: `reason`"),
        ("anomaly = 'crash'\nfault = 'kil'", "8: `fault`"),
        ("anomaly = 'crash'\ntarget = 'cache'", "8: `target`"),
        ("anomaly = 'crash'\nrole = '(all)'", "8: `role`"),
        ("anomaly = 'crash'\nduring = 'boot'", "8: `during`"),
        ("anomaly = 'crash'\nlog = '('", "8: `log`"),
        ("anomaly = 'crash'\nlog = 'torn|'", "8: `log`"),
    ] {
        let file = format!("[[known]]\nanomaly = 'a'\nreason = 'r'\n[[known]]\n{entry}");
        let ended = run(store::folder(&file, KILL), TEST);
        assert_eq!(ended.code, Some(254));
        assert!(ended.stderr.contains(&format!("store.toml:{error}")), "{}", ended.stderr);
    }
}

//! Unknown verdicts and common usage errors name the command that shows their entry in the book.

use std::fs;

use macro_rules_attribute::apply;
use rashomon_core::Cause;
use rashomon_results::troubleshooting::{ERRORS, PAGE, of_cause};

use crate::live_test;
use crate::support::run;

const CAUSES: [Cause; 7] = [
    Cause::Vacuous,
    Cause::Rejected,
    Cause::Budget,
    Cause::Inconclusive,
    Cause::Starved,
    Cause::Interrupted,
    Cause::Harness,
];

const FILE: &str = "name = 'x'\nnodes = 1\nworkloads = ['read-write']\nrecovery-timeout = '1s'
node = { command = 'sleep 60', ready.command = 'true' }
client.redis = { address = '{ip}:8000', read = 'GET {key}', write = 'SET {key} {value}' }";

/// Runs the command in the line `help` of this output, and returns the heading that it prints first.
#[track_caller]
fn follow_help(output: &str) -> String {
    let command = output.lines().find_map(|line| line.strip_prefix("  help    rashomon "));
    let entry = run(".", command.unwrap_or_else(|| panic!("no help in: {output}"))).exits(0).stdout;
    entry.lines().next().unwrap().trim_start_matches(['#', ' ']).to_owned()
}

#[test]
fn each_command_prints_one_entry_and_each_entry_has_a_command() {
    let causes =
        CAUSES.into_iter().flat_map(|cause| ["", "the rehearsal failed"].map(|text| of_cause(cause, text)));
    let mut names: Vec<&str> = causes.chain(ERRORS.map(|(_, entry)| entry)).collect();
    names.sort_unstable();
    names.dedup();
    for name in &names {
        let entry = run(".", &format!("docs {name}")).exits(0).stdout;
        assert!(entry.starts_with("### ") && !entry.contains("\n#"), "{name}: {entry}");
    }
    assert_eq!(run(".", &format!("docs {PAGE}")).stdout.matches("\n### ").count(), names.len());
}

#[test]
fn an_unknown_run_and_an_unknown_suite_name_their_entry() {
    let folder = tempfile::tempdir().unwrap();
    let plan = r#"{"version": 1, "system": "echo", "time-limit": "1s",
                   "nemesis": {"script": [{"at": "1h", "do": {"fault": "kill"}}]}}"#;
    fs::write(folder.path().join("late.json"), plan).unwrap();
    for seeds in ["--seed 1", "--seeds 2"] {
        let ended = run(&folder, &format!("sim --plan late.json {seeds}")).exits(2);
        assert_eq!(follow_help(&ended.stdout), "Too little tested");
    }
}

#[apply(live_test!)]
fn a_usage_error_names_its_entry() {
    let folder = tempfile::tempdir().unwrap();
    for (right, wrong, heading) in [
        ("sleep 60", "sleep {minute}", "Unknown placeholder"),
        ("read-write", "register", "The client does not define"),
        ("'sleep 60', ready.command = 'true'", "'false', ready.log = 'up'", "The system did not start"),
        ("", "", "No request succeeded"),
    ] {
        fs::write(folder.path().join("x.toml"), FILE.replacen(right, wrong, 1)).unwrap();
        let ended = run(&folder, "test x.toml --fabric loopback --nemesis none").exits(254);
        assert_eq!(follow_help(&ended.stderr), heading);
    }
}

//! Large values, and the settings that a search draws.

use std::collections::BTreeSet;
use std::path::Path;

use macro_rules_attribute::apply;
use serde_json::Value;

use crate::live_test;
use crate::support::store::{self, Outcome};

const PLAN: &str =
    r#"{"version": 1, "workload": "read-write", "fabric": "loopback", "time-limit": "1s", "rate": 100}"#;
const PLAIN_TEXT: &str = "settings.behaviour = 'plain-text'\nclient.http.read.value = ''\n";

fn run(folder: &Path, words: &str) -> Outcome {
    store::run(&mut crate::support::command(folder, words))
}

#[apply(live_test!)]
fn a_drawn_size_shows_damage_and_is_repeated_unless_it_is_set() {
    let file = "client.value-size = '{size}'\nsettings.size = 'none'\nexplore.settings.size = ['200..900']";
    let folder = store::folder(&format!("{PLAIN_TEXT}{file}"), PLAN);
    let search = "explore store.toml --plan plan.json --nemesis none --seed 1 --seeds 1";
    let cutting = format!("{search} --set behaviour=cuts-values");
    for (words, code) in [
        (&*cutting, 1),
        ("test --replay runs/latest", 1),
        (&format!("{cutting} --set size=50"), 0),
        (search, 0),
    ] {
        let ended = run(folder.path(), words).ended;
        assert_eq!(ended.code, Some(code), "{words}: {}{}", ended.stdout, ended.stderr);
        assert_eq!(ended.stdout.contains("damaged-value"), code == 1, "{}", ended.stdout);
    }
    let history = std::fs::read_to_string(folder.path().join("runs/latest/history.jsonl")).unwrap();
    let ops = history.lines().map(|line| line.parse::<Value>().unwrap()).filter(|op| op["f"] == "write");
    let lengths: BTreeSet<u32> = ops.map(|op| op["value"].as_u64().unwrap().ilog10()).collect();
    assert!(lengths.last() > Some(&3), "{lengths:?}");
}

#[apply(live_test!)]
fn wrong_sizes_and_lists_are_refused_with_their_line() {
    for (file, reason) in [
        ("client.value-size = '9..1'", "a range of sizes"),
        ("client.value-size = 2000000", "from 1 to 1048576"),
        ("client.value_size = 9", "value-size"),
        ("client.value-size = 9\nworkloads = ['custom']", "does not apply to custom"),
        ("explore.settings.other = [1]", "needs a value in [settings]"),
        ("explore.settings.behaviour = []", "it is empty"),
        ("explore.settings.behaviour = 'correct'", "a list is needed"),
    ] {
        let ended = run(store::folder(file, PLAN).path(), "test store.toml").ended;
        assert_eq!(ended.code, Some(254), "{file}");
        assert!(ended.stderr.contains("store.toml:3") && ended.stderr.contains(reason), "{}", ended.stderr);
    }
}

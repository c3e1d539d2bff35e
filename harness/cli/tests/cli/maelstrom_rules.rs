//! What Maelstrom accepts and what it fails, with the program `tests/programs/odd_node.rs`.

use macro_rules_attribute::apply;
use serde_json::Value;

use crate::live_test;
use crate::support::{command, example, store};

/// Runs a command on the node with this habit, which is the file `node` of the command's folder.
fn run(habit: &str, arguments: &str) -> (store::Outcome, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(example("odd-node"), folder.path().join("node")).unwrap();
    let arguments = match arguments.strip_prefix("maelstrom ") {
        Some(flags) => format!("maelstrom test --bin node --seed 1 --rate 50 {flags} -- {habit}"),
        None => format!("{arguments} --seed 1 --set arguments={habit}"),
    };
    (store::run(&mut command(&folder, &arguments)), folder)
}

const BROADCAST: &str = "maelstrom -w broadcast --node-count 1 --time-limit 1 --settle 500ms";
const LENIENT: &str = "test node -w broadcast --nodes 1 -t 1s --rate 50 --nemesis none --set settle=500ms";

#[apply(live_test!)]
fn only_maelstroms_command_has_its_schemas_and_its_single_final_read() {
    for (habit, finding) in [
        ("leftover", "Maelstrom allows no field"),
        ("other-field", "Maelstrom requires the field"),
        ("slow", "lost-element"),
    ] {
        run(habit, BROADCAST).0.ended.exits(1).prints(finding);
        run(habit, LENIENT).0.ended.exits(0);
    }
    run("none", BROADCAST).0.ended.exits(0);
}

#[apply(live_test!)]
fn every_echo_needs_its_reply() {
    let flags = "maelstrom -w echo --node-count 1 --time-limit 1";
    run("unanswered", flags).0.ended.exits(1).prints("of all operations succeeded");
}

#[apply(live_test!)]
fn a_node_may_ask_its_neighbour_before_it_answers_topology() {
    let flags = "maelstrom -w broadcast --node-count 2 --time-limit 1 --settle 100ms";
    // The nodes start and serve, but pass no message on.
    run("greeting", flags).0.ended.exits(1).prints("lost-element");
}

#[apply(live_test!)]
fn errors_are_answers_whatever_their_share() {
    let flags = "test node -t 3s --rate 200 --nemesis pause --nemesis-interval 1s";
    let screen = run("refusing", flags).0.ended.exits(0).screen();
    assert!(!screen.contains("errors of the start"), "{screen}");
}

#[apply(live_test!)]
fn the_request_to_a_service_and_its_reply_each_take_the_latency() {
    let (outcome, folder) = run("service", "maelstrom -w echo --node-count 1 --time-limit 1 --latency 50");
    outcome.ended.exits(0);
    let history = std::fs::read_to_string(folder.path().join("runs/latest/history.jsonl")).unwrap();
    let events: Vec<Value> = history.lines().skip(1).map(|line| line.parse().unwrap()).collect();
    let first_reply = events.iter().find(|event| event["type"] == "ok").unwrap();
    assert!(first_reply["time"].as_u64().unwrap() - events[0]["time"].as_u64().unwrap() >= 100_000_000);
}

#[apply(live_test!)]
fn kafka_takes_the_flags_for_keys() {
    let folder = tempfile::tempdir().unwrap();
    let flags = "maelstrom test -w kafka --time-limit 1 --rate 100 --settle 100ms --key-count 2 --max-writes-per-key 100";
    let mut command = command(&folder, flags);
    command.arg("--bin").arg(example("maelstrom")).args(["--node-count", "1", "--", "kafka"]);
    store::run(&mut command).ended.exits(0);
}

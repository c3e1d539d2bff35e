//! The workload `ack-queue` against `examples/broker.rs`, which `cargo test` builds as well. The system
//! file is the book's recipe for a queue.

use macro_rules_attribute::apply;

use crate::live_test;
use crate::support::{command, example, store};

const RECIPE: &str = include_str!("../../../../docs/recipes/message-queue.md");

const COMMAND: &str = "[client.command]\ncommand = \"'BROKER' client {ip}:8000\"";

/// The recipe's file for a broker in this mode, and the same file with a client program.
fn files(mode: &str) -> [String; 2] {
    let file = RECIPE.split("```").nth(1).unwrap().trim_start_matches("toml");
    let file = format!("expected-errors = '20%'{}", file.replace("./my-queue", &format!("'BROKER' {mode}")));
    let with_program = file.split_once("[client.http]").unwrap().0.to_owned() + COMMAND;
    [file, with_program]
}

/// The test of this system file ends with this code, and prints these words.
#[track_caller]
fn test(file: &str, code: i32, words: &str) {
    let (broker, folder) = (example("broker"), tempfile::tempdir().unwrap());
    std::fs::write(folder.path().join("broker.toml"), file.replace("BROKER", broker.to_str().unwrap()))
        .unwrap();
    let arguments = "test broker.toml --nemesis none --time-limit 3s --rate 500";
    let text = store::run(&mut command(&folder, arguments)).ended.exits(code).screen();
    assert!(text.contains(words), "{text}");
}

#[apply(live_test!)]
fn a_correct_broker_with_indeterminate_operations_is_valid() {
    for file in files("correct") {
        test(&file, 0, "valid    ack-queue");
    }
}

#[apply(live_test!)]
fn a_broker_that_drops_messages_is_invalid() {
    for file in files("lossy") {
        test(&format!("recovery-timeout = '3s'\n{file}"), 1, "lost-element");
    }
}

#[apply(live_test!)]
fn the_file_must_say_how_long_messages_are_hidden() {
    let [file, _] = files("correct");
    test(&file.replace("settle = \"1s\"", ""), 254, "needs `settle`");
}

//! The workload `ack-queue` against `examples/broker.rs`, which `cargo test` builds as well.

use macro_rules_attribute::apply;

use crate::live_test;
use crate::support::{command, example, store};

const FILE: &str = r#"
name = "broker"
nodes = 1
workloads = ["ack-queue"]
settle = "1s"
expected-errors = "20%"
[node]
command = "'BROKER' MODE {ip}:8000"
ready = "tcp://{ip}:8000"
"#;

const HTTP: &str = r#"[client.http]
base = "http://{ip}:8000"
enqueue = { post = "/enqueue/{key}/{value}" }
receive = { post = "/receive/{key}", value = "/value", receipt = "/receipt" }
ack = { post = "/ack/{key}/{receipt}" }
"#;

const COMMAND: &str = "[client.command]\ncommand = \"'BROKER' client {ip}:8000\"";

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
    for client in [HTTP, COMMAND] {
        test(&(FILE.replace("MODE", "correct") + client), 0, "valid    ack-queue");
    }
}

#[apply(live_test!)]
fn a_broker_that_drops_messages_is_invalid() {
    for client in [HTTP, COMMAND] {
        let file = format!("recovery-timeout = '3s'{}{client}", FILE.replace("MODE", "lossy"));
        test(&file, 1, "lost-element");
    }
}

#[apply(live_test!)]
fn the_file_must_say_how_long_messages_are_hidden() {
    test(&(FILE.replace("settle = \"1s\"", "") + HTTP), 254, "needs `settle`");
}

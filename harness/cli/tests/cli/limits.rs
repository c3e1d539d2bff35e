//! Input beyond a limit gets an error that names the limit, and `docs/reference/limits.md` has the same one.

use std::fs;

use macro_rules_attribute::apply;

use crate::live_test;
use crate::support::{example, run};

const PAGE: &str = include_str!("../../../../docs/reference/limits.md");
const SYSTEM: &str = r#"
name = "store"
nodes = 1
workloads = ["read-write"]
node.command = "sleep 100"
node.ready = "tcp://{ip}:8000"
client.http.base = "https://{ip}:8000"
client.http.read = { get = "/{key}", value = "/value" }
client.http.write = { put = "/{key}/{value}" }
"#;

#[apply(live_test!)]
fn flags_have_the_limits_of_the_page() {
    let folder = tempfile::tempdir().unwrap();
    for (row, arguments, error) in [
        ("Compose project | 32 |", "test raft --nodes 33", "1 to 32"),
        ("simulation | 128 |", "sim raft --nodes 129", "up to 128"),
        ("clients | 1,000 |", "sim raft --concurrency 1001", "1 to 1000"),
        ("time limit | a day |", "sim raft --time-limit 25h", "at most a day"),
    ] {
        assert!(PAGE.contains(row), "{row}");
        run(&folder, arguments).exits(254).logs(error);
    }
}

#[apply(live_test!)]
fn system_files_have_the_limits_of_the_page() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("large.pem"), " ".repeat((4 << 20) + 1)).unwrap();
    let endless = "{% for a in range(9999) %}{% for b in range(9999) %}{% endfor %}{% endfor %}";
    for (row, lines, error) in [
        ("templates | 1 MiB |", "#".repeat(1 << 20), "more than 1048576 bytes"),
        ("TOML | 80 levels |", format!("x = {}{}", "[".repeat(81), "]".repeat(81)), "80 levels"),
        ("others | 200 |", "settings.a = '{a}'\nnode.env.A = '{a}'".to_owned(), "more than 200"),
        ("template | 1,000,000 |", format!("node.files.a.text = '{endless}'"), "1000000 steps"),
        ("PEM file | 4 MiB |", "client.http.tls.ca = 'large.pem'".to_owned(), "more than 4 MiB"),
    ] {
        assert!(PAGE.contains(row), "{row}");
        fs::write(folder.path().join("store.toml"), format!("{SYSTEM}{lines}")).unwrap();
        run(&folder, "test store.toml").exits(254).logs(error);
    }
}

#[apply(live_test!)]
fn a_program_that_reaches_a_limit_of_its_messages_is_not_blamed() {
    let folder = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(example("odd-node"), folder.path().join("node")).unwrap();
    for (row, flags, error) in [
        ("for Maelstrom | 64 MiB |", "long-message", "longer than 64 MiB"),
        ("to a service | 128 levels |", "deep-request", "more than 128 levels"),
        ("has not read | 64 MiB |", "flood", "unread messages have more than 64 MiB"),
        ("are delayed | 256 MiB |", "flood --set latency=1h", "more than 256 MiB"),
    ] {
        assert!(PAGE.contains(row), "{row}");
        let arguments =
            format!("test node -w echo --nodes 2 -t 30s --rate 20 --nemesis none --set arguments={flags}");
        run(&folder, &arguments).exits(2).prints(error);
    }
}

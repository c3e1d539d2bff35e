//! Crashes as language runtimes report them.
//!
//! `programs/crashes` has real output of Go 1.26, Java 17, Rust 1.95, Python 3.11 and Node.js 20. Only the
//! folder of the programs was renamed.

use std::fs;
use std::path::Path;

use macro_rules_attribute::apply;
use serde_json::Value;

use crate::live_test;
use crate::support::{command, store};

const KILL: &str = r#"{"version": 1, "time-limit": "500ms", "rate": 300, "seed": 4,
    "nemesis": {"script": [{"at": "100ms", "do": {"fault": "kill"}, "for": "100ms"}]}}"#;

/// The verdict on a store whose first restart prints this log, and exits with this status.
fn verdict(log: &str, status: u8, policy: &str) -> Value {
    let crash = format!("mkdir {{dir}}/crashed && cat crash.log && exit {status}");
    let serve = "exec test-store correct {node} {ip} {dir} {first}";
    let file = format!("restart = '{policy}'\nnode.restart-command = 'sh -c \"{crash}; {serve}\"'");
    let folder = store::folder(&file, KILL);
    let logs = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/programs/crashes");
    fs::copy(logs.join(log).with_extension("log"), folder.path().join("crash.log")).unwrap();
    store::run(&mut command(&folder, "test store.toml --plan plan.json")).verdicts.pop().unwrap()
}

fn assert_quotes(verdict: &Value, message: &str, frame: &str) {
    let finding = &verdict["findings"][0];
    let text = |field: &str| finding[field].as_str().unwrap_or_default();
    for field in ["sentence", "signature", "entry"] {
        assert!(text(field).contains(message), "no `{message}` in {finding:#}");
    }
    assert!(text("signature").contains(frame), "no `{frame}` in {finding:#}");
}

#[apply(live_test!)]
fn no_policy_covers_a_segmentation_fault_that_a_runtime_has_caught() {
    for (log, status, message, frame) in [
        ("go-nil", 2, "nil pointer dereference", "handleError"),
        ("go-fault", 2, "fatal error: fault", "handleError"),
        ("go-signal", 2, "SIGSEGV: segmentation violation", "handleError"),
        ("java-segfault", 1, "A fatal error has been detected", "Unsafe_PutLong"),
        // This status is that of a wrapper. Python itself ends with the signal.
        ("python-segfault", 1, "Segmentation fault", ""),
    ] {
        let verdict = verdict(log, status, "always");
        assert_eq!(verdict["class"], "crash", "{log}");
        assert_quotes(&verdict, "after a SIGSEGV", "");
        assert_quotes(&verdict, message, frame);
    }
}

#[apply(live_test!)]
fn other_panics_are_no_segmentation_faults() {
    for (log, status) in [("go-panic", 2), ("go-recovered", 1)] {
        let verdict = verdict(log, status, "always");
        assert_eq!(verdict["status"], "valid", "{log}");
        assert_eq!(verdict["tolerated_failures"][0]["tolerance"], "restart-policy", "{log}");
    }
}

#[apply(live_test!)]
fn a_finding_quotes_the_message_and_then_names_the_frame() {
    for (log, status, message, frame) in [
        ("go-panic", 2, "panic: index is torn", "main.(*Store).handleError"),
        ("java-exception", 1, "IllegalStateException: index is torn", "Store.handleError"),
        ("rust-panic", 101, "index is torn", "kv.rs"),
        ("python-exception", 1, "ValueError: index is torn", "kv.py"),
        ("node-exception", 1, "Error: index is torn", "handleError"),
        ("node-top-level", 1, "Error: index is torn", ""),
        ("node-event", 1, "Error: connect ECONNREFUSED", ""),
    ] {
        assert_quotes(&verdict(log, status, "never"), message, frame);
    }
}

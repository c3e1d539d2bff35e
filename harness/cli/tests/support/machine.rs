//! Asks `rashomon doctor` which features this machine supports, so that tests can be skipped without them.

use std::io::Write;
use std::sync::LazyLock;
use std::{env, io, thread};

use serde_json::Value;

/// The name of the check for network namespaces with TUN devices.
pub(crate) const TUN: &str = "tun fabric";
/// The name of the check for disks that can lose unsynced data.
pub(crate) const DISKS: &str = "disks of programs";

/// The result of one check of `rashomon doctor`. The error is its row in the output.
pub(crate) fn check(name: &str) -> Result<(), String> {
    static ROWS: LazyLock<Vec<Value>> =
        LazyLock::new(|| super::run(tempfile::tempdir().unwrap(), "doctor --json").json());
    let row = ROWS.iter().find(|row| row["check"] == name).expect("doctor has a check with this name");
    if row["status"] == "ok" { Ok(()) } else { Err(row.to_string()) }
}

/// Whether the calling test must be skipped because this check fails. A skip is reported on standard error.
///
/// Panics instead if `RASHOMON_NO_SKIPS` is set, so that CI cannot pass without running the test.
pub(crate) fn skips_without(name: &str) -> bool {
    let Err(reason) = check(name) else { return false };
    let line = format!("SKIPPED {}: {reason}\n", thread::current().name().unwrap_or("a test"));
    assert!(env::var_os("RASHOMON_NO_SKIPS").is_none(), "{line}");
    // `cargo test` would hide the output of `eprintln!` when the test passes.
    io::stderr().write_all(line.as_bytes()).unwrap();
    true
}

//! Asks `rashomon doctor` which features this machine supports, so that tests can be skipped without them.

use std::sync::LazyLock;

use serde_json::Value;

/// The name of the check for network namespaces with TUN devices.
pub(crate) const TUN: &str = "tun network";
/// The name of the check for disks that can lose unsynced data.
pub(crate) const DISKS: &str = "disks of programs";
/// The name of the check for programs in virtual time.
pub(crate) const VIRTUAL_TIME: &str = "virtual time";

/// The result of one check of `rashomon doctor`. The error is its row in the output.
pub(crate) fn check(name: &str) -> Result<(), String> {
    static ROWS: LazyLock<Vec<Value>> =
        LazyLock::new(|| super::run(tempfile::tempdir().unwrap(), "doctor --json").json());
    let row = ROWS.iter().find(|row| row["check"] == name).expect("doctor has a check with this name");
    if row["status"] == "ok" { Ok(()) } else { Err(row.to_string()) }
}

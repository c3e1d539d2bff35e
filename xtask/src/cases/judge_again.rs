//! Checks that the folder of a run gives the verdict that the run had. The tests of the binary use this too.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// The fields of a verdict that must be equal. Most others have paths, durations or statistics of a search.
const FIELDS: [&str; 7] = ["status", "valid", "class", "summary", "problems", "unused_known", "totals"];
/// The lists of a verdict, each with the fields that must be equal in its elements.
const LISTS: [(&str, &[&str]); 3] = [
    ("checkers", &["checker", "valid"]),
    ("findings", &["signature", "sentence", "known"]),
    ("trials", &["name", "status", "command"]),
];

/// Runs `rashomon check` on a folder, and compares the result with the run's own `verdict`.
pub(super) fn judge_again(rashomon: &Path, folder: &Path, verdict: &Value) -> Result<()> {
    // A low priority keeps the checkers from starving the runs of other tests.
    let output = Command::new("nice")
        .arg(rashomon)
        .args(["check", "--json", "--budget", "10m"])
        .arg(folder)
        .output()?;
    let again: Value = serde_json::from_slice(&output.stdout)
        .with_context(|| format!("`rashomon check` failed: {}", String::from_utf8_lossy(&output.stderr)))?;
    ensure!(again["error"].is_null(), "`rashomon check` refuses a run: {}", again["error"]);
    for ((name, first), (_, second)) in parts(verdict).into_iter().zip(parts(&again)) {
        ensure!(
            first == second,
            "{} has `{name}` {first}, but {second} when it is judged again",
            folder.display()
        );
    }
    Ok(())
}

fn parts(verdict: &Value) -> Vec<(&'static str, Value)> {
    let mut parts = Vec::from(FIELDS.map(|field| (field, verdict[field].clone())));
    for (list, fields) in LISTS {
        let elements = verdict[list].as_array().into_iter().flatten();
        let select = |element: &Value| fields.iter().map(|field| element[field].clone()).collect::<Value>();
        parts.push((list, elements.map(select).collect()));
    }
    parts
}

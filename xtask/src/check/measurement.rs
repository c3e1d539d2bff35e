//! Measures `rashomon check`.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use serde_json::Value;

use crate::usage::cpu_time;

/// The time and memory for checking one file, in seconds and bytes.
pub(super) struct Measurement {
    pub(super) name: String,
    pub(super) verdict: String,
    /// The time for reading the file; 0 if it was checked while it was read.
    pub(super) reading: f64,
    pub(super) checking: f64,
    pub(super) memory: f64,
    /// The CPU time of the whole process.
    pub(super) processor: f64,
    /// The length of the file.
    pub(super) file: u64,
}

/// Checks a file, in a process of its own, so that its memory can be measured.
pub(super) fn measure(binary: &Path, file: &Path, model: &str, arguments: &[&str]) -> Result<Measurement> {
    let processor = cpu_time();
    let output = Command::new(binary)
        .args(["check", "--json", "--model", model, "--budget-memory", "16GB"])
        .args(arguments)
        .arg(file)
        .stderr(Stdio::null())
        .output()?;
    let measured = parse(&output.stdout).with_context(|| format!("the verdict on a {model}"))?;
    Ok(Measurement { processor: cpu_time() - processor, ..measured })
}

/// Parses one line of `--json`.
pub(super) fn parse(line: &[u8]) -> Result<Measurement> {
    let object: Value = serde_json::from_slice(line)?;
    let number = |value: &Value| value.as_f64().context("a measurement is missing");
    Ok(Measurement {
        name: object["file"].as_str().unwrap_or_default().to_owned(),
        verdict: object["valid"].as_str().context("there is no verdict")?.to_owned(),
        reading: number(&object["reading_seconds"])?,
        checking: number(&object["checking_seconds"])?,
        memory: number(&object["peak_memory"])?,
        processor: 0.0,
        file: 0,
    })
}

//! Checks the assertions of a step.
//!
//! An assertion fails if its file or its JSON path does not exist, even if it only says what must *not* be
//! there. Otherwise, renaming a file or a field would silently turn the assertion off.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use regex_lite::{Regex, RegexBuilder};
use serde_json::{Value, json};
use serde_json_path::JsonPath;
use walkdir::WalkDir;

use super::format::{FileAssertion, JsonAssertion, Step};
use crate::retry::Outcome;

impl Step {
    /// The exit codes with which the command of this step may end.
    pub(super) fn exit_codes(&self) -> Vec<i32> {
        match (self.verdict, self.exit.all()) {
            (Some(verdict), _) => vec![verdict as i32],
            (None, []) => vec![0],
            (None, codes) => codes.to_vec(),
        }
    }
}

/// Checks all assertions of a step. `out` is the folder of the command's runs, relative to `work`.
pub(super) fn check(step: &Step, outcome: &Outcome, work: &Path, out: &Path) -> Result<()> {
    if let Some(code) = outcome.code {
        let expected = step.exit_codes();
        ensure!(expected.contains(&code), "the exit code is {code}, expected {expected:?}");
    }

    let latest = || latest_verdict(outcome, &work.join(out));
    if let Some(expected) = step.verdict {
        let status = &latest()?["status"];
        ensure!(*status == json!(expected), "verdict.json has the status {status}, expected {expected:?}");
    }
    if let Some(name) = &step.anomaly {
        let names = select(latest()?, "$.checkers[*].anomalies[*].name")?;
        ensure!(names.contains(&&json!(name)), "no anomaly `{name}`, only {}", json!(names));
    }
    for kind in step.took_effect.all() {
        let path = format!("$.coverage[?@.kind == '{kind}' && @.took_effect > 0]");
        let took_effect = outcome.verdicts.iter().any(|(_, verdict)| select(verdict, &path).is_ok());
        ensure!(took_effect, "`{kind}` took effect in no run of this command");
    }
    for assertion in &step.json {
        match &assertion.file {
            Some(file) => check_json(assertion, &serde_json::from_str(&read_text(&work.join(file))?)?)?,
            None => check_json(assertion, latest()?)?,
        }
    }

    // Where the lines of a message break depends on the lengths of the paths and numbers in it.
    let output = outcome.output.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(!step.prints_nothing || output.is_empty(), "the output is not empty");
    check_texts(&[output], step.prints.all(), step.never_prints.all()).context("the output")?;

    for pattern in step.exists.all() {
        matching(work, pattern)?;
    }
    for name in step.absent.all() {
        let path = work.join(name);
        ensure!(path.parent().is_some_and(Path::is_dir), "the folder of `{name}` does not exist");
        ensure!(path.symlink_metadata().is_err(), "`{name}` exists");
    }
    for assertion in &step.files {
        check_files(assertion, work).with_context(|| assertion.path.clone())?;
    }
    Ok(())
}

/// Checks that no secret is in the output of a command, or in the folder of its runs.
pub(super) fn check_secrets(secrets: &[String], output: &str, runs: &Path) -> Result<()> {
    check_texts(&[output.to_owned()], &[], secrets).context("a secret has leaked into the output")?;
    // A command that rejects its arguments creates no folder.
    if !secrets.is_empty() && runs.try_exists()? {
        for file in files_below(runs)? {
            check_texts(&[read_text(&file)?], &[], secrets)
                .with_context(|| format!("a secret has leaked into {}", file.display()))?;
        }
    }
    Ok(())
}

fn latest_verdict<'a>(outcome: &'a Outcome, runs: &Path) -> Result<&'a Value> {
    let link = runs.join("latest/verdict.json");
    let path = link.canonicalize().with_context(|| format!("finding {}", link.display()))?;
    let written = outcome.verdicts.iter().find(|(written, _)| *written == path);
    let (_, verdict) = written.with_context(|| format!("this command did not write {}", link.display()))?;
    Ok(verdict)
}

/// The values at a JSON path, of which there must be at least one.
fn select<'a>(document: &'a Value, path: &str) -> Result<Vec<&'a Value>> {
    let values = JsonPath::parse(path)?.query(document).all();
    ensure!(!values.is_empty(), "`{path}` matches nothing");
    Ok(values)
}

fn check_json(assertion: &JsonAssertion, document: &Value) -> Result<()> {
    let values = select(document, &assertion.path)?;
    let found = format!("`{}` matches {}", assertion.path, json!(values));
    if let Some(count) = assertion.count {
        ensure!(values.len() == count, "{found}, expected {count} values");
    }
    if let Some(expected) = &assertion.equals {
        ensure!(values.iter().all(|value| *value == expected), "{found}, expected {expected}");
    }
    let as_text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let texts: Vec<String> = values.into_iter().map(as_text).collect();
    check_texts(&texts, assertion.contains.all(), assertion.lacks.all()).context(found)
}

fn check_files(assertion: &FileAssertion, work: &Path) -> Result<()> {
    let mut texts = Vec::new();
    for path in matching(work, &assertion.path)? {
        for file in files_below(&path)? {
            let bytes = file.metadata()?.len();
            ensure!(assertion.min_bytes.is_none_or(|min| bytes >= min), "has only {bytes} bytes");
            ensure!(assertion.max_bytes.is_none_or(|max| bytes <= max), "has too many bytes: {bytes}");
            let text = read_text(&file)?;
            if let Some(max) = assertion.max_lines {
                ensure!(text.lines().count() <= max, "has more than {max} lines");
            }
            texts.push(text);
        }
    }
    ensure!(!texts.is_empty(), "has no files");
    if let Some(pattern) = &assertion.matches {
        let regex = regex(pattern)?;
        ensure!(texts.iter().any(|text| regex.is_match(text)), "does not match `{pattern}`");
    }
    check_texts(&texts, assertion.contains.all(), assertion.lacks.all())
}

/// Checks that each required string is in one of the texts, and that each forbidden string is in none.
fn check_texts(texts: &[String], required: &[String], forbidden: &[String]) -> Result<()> {
    let occurs = |part: &String| texts.iter().any(|text| text.contains(part));
    for part in required {
        ensure!(occurs(part), "lacks `{part}`");
    }
    for part in forbidden {
        ensure!(!occurs(part), "must not contain `{part}`");
    }
    Ok(())
}

/// A regular expression in which `^` and `$` match at the ends of each line.
pub(super) fn regex(pattern: &str) -> Result<Regex> {
    RegexBuilder::new(pattern).multi_line(true).build().with_context(|| format!("the pattern `{pattern}`"))
}

/// The paths in a folder that match a glob pattern, of which there must be at least one.
pub(super) fn matching(folder: &Path, pattern: &str) -> Result<Vec<PathBuf>> {
    let folder = glob::Pattern::escape(&folder.to_string_lossy());
    let paths = glob::glob(&format!("{folder}/{pattern}"))?.collect::<Result<Vec<_>, _>>()?;
    ensure!(!paths.is_empty(), "no file matches `{pattern}`");
    Ok(paths)
}

/// The regular files at or below a path. Links below the path are not followed.
fn files_below(path: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in WalkDir::new(path.canonicalize()?) {
        let entry = entry?;
        if entry.file_type().is_file() {
            files.push(entry.into_path());
        }
    }
    Ok(files)
}

/// Reads a file that need not be valid UTF-8.
pub(super) fn read_text(path: &Path) -> Result<String> {
    let bytes = fs::read(path).with_context(|| format!("reading {}", path.display()))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

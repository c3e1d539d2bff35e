//! Runs the harness against the program in `programs/store`.

use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::{env, fs, io, thread};

use rashomon_core::Cause;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::starvation::{self, may_skip};

/// How many times a command may run. The last attempt counts, whatever its outcome.
const MAX_ATTEMPTS: u32 = 3;

/// A folder with `plan.json`, and with a `store.toml` that overrides the file of the correct store.
pub(crate) fn folder(overrides: &str, plan: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let programs = super::example("test-store").with_file_name("");
    let file = format!("base = 'correct.toml'\npath = ['{}']\n{overrides}", programs.display());
    let correct = include_str!("../programs/store/store.toml");
    for (name, text) in [("correct.toml", correct), ("store.toml", &file), ("plan.json", plan)] {
        fs::write(folder.path().join(name), text).unwrap();
    }
    folder
}

/// A command that has ended, and the verdicts of its runs, oldest first.
pub(crate) struct Outcome {
    pub(crate) ended: super::Ended,
    pub(crate) verdicts: Vec<Value>,
}

impl Outcome {
    /// Whether the verdict is unknown because the harness measured that the machine was too busy.
    fn was_starved(&self) -> bool {
        let mut reasons = self
            .verdicts
            .iter()
            .flat_map(|verdict| list(&verdict["problems"]).chain(list(&verdict["checkers"])));
        self.ended.code == Some(2) && reasons.any(|reason| reason["cause"] == json!(Cause::Starved))
    }
}

/// Runs a command in its folder. A run on a starved machine says nothing about the harness, so it is
/// repeated if its test cannot be skipped.
pub(crate) fn run(command: &mut Command) -> Outcome {
    let outcome = repeat_while(command, "", "starved", |outcome| outcome.was_starved() && !may_skip());
    if outcome.was_starved() {
        starvation::record();
    }
    outcome
}

/// Runs a command with this standard input, and repeats it if its verdict is valid or unknown. This is for a
/// seeded bug that shows only if real processes win a race.
pub(crate) fn run_until_found(command: &mut Command, input: &str) -> Outcome {
    repeat_while(command, input, "missed", |outcome| matches!(outcome.ended.code, Some(0 | 2)))
}

/// Repeats a command while `should_repeat` holds, but never after a panic. Only the runs of the last attempt
/// stay in the folder.
fn repeat_while(
    command: &mut Command,
    input: &str,
    reason: &str,
    should_repeat: fn(&Outcome) -> bool,
) -> Outcome {
    let folder = command.get_current_dir().unwrap().to_owned();
    let runs = folder.join("runs");
    let entries = || fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
    let given: Vec<_> = entries().collect();
    let mut attempt = 1;
    loop {
        let ended = super::feed_command(command, input);
        let outcome = Outcome { ended, verdicts: verdicts(&runs) };
        let has_panicked = outcome.ended.screen().contains("panicked");
        if attempt == MAX_ATTEMPTS || has_panicked || !should_repeat(&outcome) {
            return outcome;
        }
        report_retry(command, reason, attempt);
        fs::remove_dir_all(&runs).unwrap();
        // A fault that was not healed may have left a file, which would break the next attempt from its
        // start.
        for file in entries().filter(|path| path.is_file() && !given.contains(path)) {
            fs::remove_file(file).unwrap();
        }
        attempt += 1;
    }
}

/// Reports a retry on standard error, and in the file `$CI_RETRIES`, which the summary of CI shows.
fn report_retry(command: &Command, reason: &str, attempt: u32) {
    let thread = thread::current();
    let test = thread.name().unwrap_or(env!("CARGO_CRATE_NAME"));
    let arguments: Vec<_> = command.get_args().map(|argument| argument.to_string_lossy()).collect();
    let line = format!("RETRY {test}: {reason} in attempt {attempt}: rashomon {}\n", arguments.join(" "));
    // `cargo test` would hide the output of `eprintln!` when the test passes.
    io::stderr().write_all(line.as_bytes()).unwrap();
    if let Some(path) = env::var_os("CI_RETRIES") {
        let mut file = fs::File::options().append(true).create(true).open(path).unwrap();
        file.write_all(line.as_bytes()).unwrap();
    }
}

/// Reads the verdict of each run, and asserts that its folder gives the same verdict again.
fn verdicts(runs: &Path) -> Vec<Value> {
    let mut paths: Vec<_> = fs::read_dir(runs).into_iter().flatten().map(|run| run.unwrap().path()).collect();
    paths.retain(|path| !path.is_symlink());
    paths.sort();
    let mut verdicts = Vec::new();
    for path in paths {
        let Ok(text) = fs::read_to_string(path.join("verdict.json")) else { continue };
        let verdict = text.parse().unwrap();
        super::judge_again::judge_again(Path::new(super::BINARY), &path, &verdict).unwrap();
        verdicts.push(verdict);
    }
    verdicts
}

/// The elements of an array that may be missing.
pub(crate) fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

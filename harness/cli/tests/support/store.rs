//! Runs the harness against the program in `programs/store`.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

/// The maximum number of runs of a test on a starved machine.
const ATTEMPTS: usize = 3;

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

/// Runs a command in its folder. Repeats it only if the verdict is `unknown` because the machine was starved.
pub(crate) fn run(command: &mut Command) -> Outcome {
    let runs = command.get_current_dir().unwrap().join("runs");
    let mut attempt = 1;
    loop {
        let (ended, verdicts) = (super::wait(command.spawn().unwrap()), verdicts(&runs));
        let is_starved = verdicts
            .iter()
            .flat_map(|verdict| list(&verdict["problems"]))
            .any(|problem| problem["cause"] == "starved");
        if ended.code != Some(2) || !is_starved || attempt == ATTEMPTS {
            return Outcome { ended, verdicts };
        }
        fs::remove_dir_all(&runs).unwrap();
        attempt += 1;
    }
}

fn verdicts(runs: &Path) -> Vec<Value> {
    let mut paths: Vec<_> = fs::read_dir(runs).into_iter().flatten().map(|run| run.unwrap().path()).collect();
    paths.retain(|path| !path.is_symlink());
    paths.sort();
    let texts = paths.iter().filter_map(|path| fs::read_to_string(path.join("verdict.json")).ok());
    texts.map(|text| text.parse().unwrap()).collect()
}

/// The elements of an array that may be missing.
pub(crate) fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

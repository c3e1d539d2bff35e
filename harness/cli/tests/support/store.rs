//! Runs the harness against the program in `programs/store`.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

/// Its arguments are a flag for `retry`, the standard input, and the command. It keeps only the runs of the
/// last attempt.
const SCRIPT: &str = r#". "$0"; flag=$1 input=$2; shift 2
attempt() { [ "$ATTEMPT" = 1 ] || rm -rf runs; printf %s "$input" | "$@"; }
retry $flag attempt "$@""#;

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

/// Runs a command in its folder. `.ci/retry.sh` repeats it if the machine was starved.
pub(crate) fn run(command: &mut Command) -> Outcome {
    retry(command, "", "")
}

/// Like [`run`], with a flag for `.ci/retry.sh` and with standard input.
pub(crate) fn retry(command: &Command, flag: &str, input: &str) -> Outcome {
    let folder = command.get_current_dir().unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", SCRIPT, concat!(env!("CARGO_MANIFEST_DIR"), "/../../.ci/retry.sh"), flag, input]);
    shell.arg(command.get_program()).args(command.get_args()).current_dir(folder);
    shell.envs(command.get_envs().map(|(name, value)| (name, value.unwrap())));
    shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    Outcome { ended: super::wait(shell.spawn().unwrap()), verdicts: verdicts(&folder.join("runs")) }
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

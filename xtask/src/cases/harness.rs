//! Offers the cases to nextest, through the command line of a Rust test binary.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};
use libtest_mimic::{Arguments, Trial};
use serde_json::Value;

use super::execute::execute;
use super::load::{Test, read_all};
use super::sandbox::{Paths, stdout_of};
use crate::retry;

/// Lists or runs the cases that the command line selects. `xtask` is the path of this crate's binary.
pub fn main(xtask: &Path) -> Result<ExitCode> {
    let mut arguments = Arguments::from_args();
    // Only nextest knows which cases may run side by side.
    arguments.test_threads = Some(1);
    let repository = repository()?;
    let rashomon = repository.join(env::var_os("RASHOMON").unwrap_or("target/debug/rashomon".into()));
    let paths = Paths { repository, rashomon, xtask: xtask.to_owned() };

    let mut tests = read_all(&paths.repository)?;
    // nextest starts this binary once for each test, and most tests do not need the list of systems.
    if arguments.exact
        && let Some(name) = &arguments.filter
    {
        tests.retain(|test| name.starts_with(&test.name));
    }
    let mut trials = Vec::new();
    for test in tests {
        match for_each_system(&test, &paths.rashomon) {
            Ok(tests) => trials.extend(tests.into_iter().map(|test| trial(test, paths.clone()))),
            // Cases with `own-binary` can still run.
            Err(error) => trials.push(Trial::test(test.name, move || Err(format!("{error:#}").into()))),
        }
    }
    Ok(libtest_mimic::run(&arguments, trials).exit_code())
}

pub(super) fn repository() -> Result<PathBuf> {
    Ok(Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("finding the repository")?.to_owned())
}

fn trial(test: Test, paths: Paths) -> Trial {
    let mut name = vec![test.name.clone()];
    name.extend(test.tags.iter().map(|tag| format!("{tag:?}").to_lowercase()));
    Trial::test(name.join("@"), move || {
        let run_id = env::var("NEXTEST_RUN_ID").unwrap_or_default();
        let permit = paths.repository.join("target/tmp/retries").join(run_id).join(&test.name);
        retry::run_if_permitted(retry::attempt(), &permit, || execute(&test, &paths, true))
            .map_err(|error| format!("{error:#}").into())
    })
}

/// One test for each reference system if the case has the key `each-system`, and otherwise the test itself.
fn for_each_system(test: &Test, rashomon: &Path) -> Result<Vec<Test>> {
    if !test.each_system {
        return Ok(vec![test.clone()]);
    }
    let list = stdout_of(Command::new(rashomon).args(["list", "systems", "--json"]))?;
    let mut names = Vec::new();
    for system in serde_json::from_str::<Vec<Value>>(&list)? {
        let is_reference = system["file"].is_null();
        if is_reference {
            names.push(system["name"].as_str().context("a system has no name")?.to_owned());
        }
    }
    ensure!(!names.is_empty(), "no system is listed");
    Ok(test.for_each("system", &names))
}

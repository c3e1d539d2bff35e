//! Reads the environment of a test: its name, Cargo's target folder, and `RASHOMON_SEED`.

use std::env;
use std::ops::{Range, RangeInclusive};
use std::path::PathBuf;
use std::thread::{self, Thread};

use rashomon_results::CommandLine;
use rashomon_run::Settings;

use super::TestError;

const SEED: &str = "RASHOMON_SEED";

/// The seed that replaces those of the test, if `RASHOMON_SEED` is set and not empty.
pub(super) fn seed() -> Result<Option<u64>, TestError> {
    let text = env::var_os(SEED).unwrap_or_default();
    let text = text.to_string_lossy();
    if text.is_empty() {
        return Ok(None);
    }
    let wrong = |_| TestError::Usage(format!("{SEED} is `{text}`; it must be a non-negative integer"));
    text.parse().map(Some).map_err(wrong)
}

/// The seeds of a sweep: those of the test, unless `RASHOMON_SEED` replaces them. There is at least one.
pub(super) fn seeds(of_test: &Range<u64>) -> Result<RangeInclusive<u64>, TestError> {
    match seed()? {
        Some(seed) => Ok(seed..=seed),
        None if of_test.is_empty() => Err(TestError::Usage(format!("there is no seed in {of_test:?}"))),
        None => Ok(of_test.start..=of_test.end - 1),
    }
}

/// The name of a thread, if it could be the path of a test function.
pub(super) fn test_name(thread: &Thread) -> Option<&str> {
    thread.name().filter(|name| *name != "main" && !name.contains([' ', '-', '/']))
}

/// The test that is running.
#[derive(Clone, Debug)]
pub(super) struct CurrentTest {
    /// The path of the test function, which the test runner uses as the thread's name. `None` in any other
    /// thread.
    name: Option<String>,
    /// The folder in which the runs of the test are stored.
    pub(super) out: PathBuf,
}

impl CurrentTest {
    pub(super) fn find() -> CurrentTest {
        let name = test_name(&thread::current()).map(str::to_owned);
        let mut out = target_folder().unwrap_or_else(env::temp_dir).join("rashomon");
        out.extend(name.iter().map(|name| name.replace("::", "-")));
        CurrentTest { name, out }
    }

    /// The settings of a run, with the command that repeats its seed.
    pub(super) fn settings(&self, seed: u64) -> Settings {
        // Long sweeps are often marked `#[ignore]`. Without `--include-ignored`, the command would run
        // nothing and pass.
        let filter = self.name.iter().flat_map(|name| ["--", "--include-ignored", "--exact", name]);
        let cargo = CommandLine::default().with([&format!("{SEED}={seed}"), "cargo", "test"]);
        Settings {
            out: self.out.clone(),
            command: cargo.with_each("-p", env::var("CARGO_PKG_NAME")).with(filter),
            system_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..Settings::default()
        }
    }
}

/// The folder in which Cargo has built this executable. Cargo marks it with these files.
fn target_folder() -> Option<PathBuf> {
    let executable = env::current_exe().ok()?;
    let mut folders = executable.ancestors().map(PathBuf::from);
    folders.find(|folder| ["CACHEDIR.TAG", ".rustc_info.json"].iter().any(|file| folder.join(file).exists()))
}

//! Runs that once failed: each plan or schedule in a folder `regressions` of a system must be valid.
//! `.ci/run sweeps` runs those in `regressions/long`, which need an optimised build.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use rashomon_core::Validity;
use rashomon_plan::{Request, schedule};
use rashomon_results::RunVerdict;
use rashomon_run::progress::NoObserver;
use rashomon_run::{Source, simulate};
use rashomon_verdict::check::Limits;

fn stored(path: PathBuf) -> Vec<PathBuf> {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| stored(entry.unwrap().path())).collect();
    }
    if path.parent().unwrap().ends_with("regressions") { vec![path] } else { Vec::new() }
}

fn verdict(path: &Path) -> RunVerdict {
    crate::register_systems();
    let run = |source: Source<'_>| {
        simulate(source, Limits::default(), false, &mut NoObserver, &AtomicBool::new(false)).unwrap().verdict
    };
    if schedule::is_schedule(path) {
        return run(Source::Schedule(&schedule::read(path, rashomon_plan::Machine::default()).unwrap()));
    }
    let (file, _) = rashomon_plan::read(path).unwrap();
    run(Source::Plan(&Request::new(file).resolve_or(1).unwrap()))
}

#[test]
fn stored_runs_are_valid() {
    // The variable selects the files whose path contains it.
    let wanted = std::env::var("RASHOMON_REGRESSION").unwrap_or_default();
    let mut files = stored(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../systems"));
    files.retain(|path| path.to_string_lossy().contains(&wanted));
    assert!(!files.is_empty(), "no stored run was found");
    let failure = |path: &PathBuf| {
        let RunVerdict { valid, summary, .. } = verdict(path);
        (valid != Validity::Valid).then(|| format!("{}: {summary}", path.display()))
    };
    let failures: Vec<String> = files.iter().filter_map(failure).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

//! The API for `cargo test`, as a user calls it. No test here registers anything.

mod determinism;
mod driver;
mod invariants;
mod mirror;
mod model;
mod reference_systems;
mod simulation;

use rashomon_core::Validity;
use rashomon_results::RunFolder;
use rashomon_search::testing::TestOutcome;

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is missing from:\n{text}");
    }
}

/// Checks that the outcome and its report both have this verdict. Returns the folder of the report.
#[track_caller]
fn assert_reported(outcome: &TestOutcome, validity: Validity) -> RunFolder {
    assert_eq!(outcome.validity, validity, "{outcome}");
    let report = outcome.report.as_ref().unwrap();
    assert!(report.is_file());
    assert_contains(&outcome.to_string(), &[report.to_str().unwrap()]);
    let folder = RunFolder::open(report.parent().unwrap()).unwrap();
    assert_eq!(folder.verdict().unwrap().unwrap().valid, validity);
    folder
}

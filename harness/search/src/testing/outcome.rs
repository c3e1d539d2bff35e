//! The result of a test, and the text with which it fails.

use std::fmt::{self, Write as _};
use std::path::{Path, PathBuf};

use rashomon_core::{NodeId, Validity};
use rashomon_plan::PlanError;
use rashomon_results::disruption::resolved;
use rashomon_results::terminal::{Style, render, render_suite};
use rashomon_results::{Case, Finding, RunFolder, RunInfo, ScheduleEvent, Suite};
use rashomon_run::{FinishedRun, RunError};
use thiserror::Error;

use crate::sweep::{SweepOutcome, seed_name};

/// Maximum number of faults in the text of a failure.
const MAX_FAULTS: usize = 12;

/// Why a test has no verdict.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TestError {
    /// A setting of the test is wrong. The text says which.
    #[error("{0}")]
    Usage(String),
    /// The system did not start, or the results could not be written.
    #[error("{0}")]
    Run(String),
    /// Code outside the inputs of a node has panicked, such as a workload or the destructor of a node. The
    /// text is the command that repeats the seed.
    #[error("a run has panicked, with the message above. To repeat it: {0}")]
    Panic(String),
}

impl From<RunError> for TestError {
    fn from(error: RunError) -> TestError {
        TestError::Run(error.to_string())
    }
}

impl From<PlanError> for TestError {
    fn from(error: PlanError) -> TestError {
        // Without a line, the origin would be a command line, which a test does not have.
        TestError::Usage(if error.line.is_some() { error.to_string() } else { error.reason })
    }
}

/// The verdict of a test. `Display` explains it as the command line does.
#[derive(Clone, Debug)]
#[must_use = "a violation does not panic by itself: call `assert_valid`"]
pub struct TestOutcome {
    /// The worst verdict of all runs. It is unknown if the test has proved too little.
    pub validity: Validity,
    /// Each kind of failure, the worst and most frequent first.
    pub failures: Vec<Failure>,
    /// The first difference between two runs of one seed, with its usual causes.
    pub nondeterminism: Option<String>,
    /// The HTML report of the run that the text shows. A valid simulation writes no files.
    pub report: Option<PathBuf>,
    text: String,
}

/// One kind of failure, in all runs that have it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Failure {
    /// Invalid or unknown.
    pub validity: Validity,
    /// What the runs have in common, such as `linearizable-register: stale-read of 4 events`.
    pub anomaly: String,
    /// The failure of the simplest run, in one sentence.
    pub summary: String,
    /// The seeds of the runs, the simplest first.
    pub seeds: Vec<u64>,
    /// The HTML report of the simplest run. The five most frequent violations have one.
    pub report: Option<PathBuf>,
}

impl Failure {
    /// `cases` is not empty, and begins with the simplest.
    fn new(anomaly: &str, summary: &str, cases: &[&Case]) -> Failure {
        let folder = cases[0].info.run.as_ref().and_then(|run| RunFolder::open(Path::new(run)).ok());
        Failure {
            validity: cases[0].valid,
            anomaly: anomaly.to_owned(),
            summary: summary.to_owned(),
            seeds: cases.iter().filter_map(|case| case.info.seed).collect(),
            report: folder.map(|folder| folder.report_file()),
        }
    }

    fn all(suite: &Suite) -> Vec<Failure> {
        let groups = suite.findings().into_iter();
        let mut failures: Vec<Failure> =
            groups.map(|group| Failure::new(group.title, &group.finding.sentence, &group.cases)).collect();
        // If a checker ran out of time or memory, the case has no finding but still fails the test.
        for case in &suite.cases {
            if case.valid != Validity::Valid && !case.vacuous && case.findings.is_empty() {
                failures.push(Failure::new(&case.summary, &case.summary, &[case]));
            }
        }
        failures
    }
}

impl TestOutcome {
    /// Panics with the explanation unless the verdict is valid. An unknown verdict panics too.
    #[track_caller]
    pub fn assert_valid(&self) {
        assert!(self.validity == Validity::Valid, "{self}");
    }

    pub(super) fn of_run(run: &FinishedRun) -> Result<TestOutcome, RunError> {
        let case = Case::new(seed_name(run.verdict.info.seed.unwrap_or_default()), &run.verdict);
        let mut text = run.render(|shown| render(shown, Style::default()));
        if !run.facts.record.faults.is_empty() {
            text += &faults(run)?;
        }
        Ok(TestOutcome {
            validity: run.verdict.valid,
            failures: Failure::all(&Suite::new("", RunInfo::default(), 1, vec![case], Vec::new())),
            nondeterminism: None,
            report: Some(run.folder.report_file()),
            text,
        })
    }

    pub(super) fn of_sweep(sweep: &SweepOutcome) -> Result<TestOutcome, RunError> {
        let SweepOutcome { suite, kept, difference } = sweep;
        let mut text = String::new();
        if let Some((first, others)) = kept.split_first() {
            text += &first.outcome.render(|shown| render_suite(suite, Some(shown), Style::default()));
            if let Some(finding) = Finding::first(&first.outcome.verdict.checkers) {
                let _ = writeln!(text, "  anomaly {finding}");
            }
            text += &first.summary();
            text += &faults(&first.outcome)?;
            for run in others {
                let _ = writeln!(text, "  others  {}", run.outcome.folder.report_file().display());
            }
        } else {
            text += &render_suite(suite, None, Style::default());
        }
        let nondeterminism = difference.as_ref().map(ToString::to_string);
        text.extend(nondeterminism.as_deref());
        let report = kept.first().map(|run| run.outcome.folder.report_file());
        Ok(TestOutcome { validity: suite.valid, failures: Failure::all(suite), nondeterminism, report, text })
    }
}

/// A line for each fault of a run.
fn faults(run: &FinishedRun) -> Result<String, RunError> {
    let entries = run.folder.schedule()?.map_or_default(|schedule| schedule.entries);
    let mut lines = Vec::new();
    let nodes = NodeId::first(run.plan["nodes"].as_u64().unwrap_or_default() as u16).into_iter().collect();
    for entry in entries.iter().filter(|entry| entry.event == ScheduleEvent::Intent) {
        let Some(disruption) = &entry.disruption else { continue };
        let end = entries.iter().find(|end| end.id == entry.id && end.event == ScheduleEvent::Healed);
        let until = end.map_or_else(|| "the end".to_owned(), |end| end.time.to_string());
        let targets = resolved(disruption, &nodes);
        let separator = if targets.is_empty() { "" } else { ": " };
        lines.push(format!("{} from {} to {until}{separator}{targets}", disruption.kind(), entry.time));
    }
    if lines.is_empty() {
        lines.push("none".to_owned());
    } else if lines.len() > MAX_FAULTS {
        let more = lines.split_off(MAX_FAULTS).len();
        lines.push(format!("and {more} more in the report"));
    }
    Ok(format!("  faults  {}\n", lines.join("\n          ")))
}

impl fmt::Display for TestOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

//! Runs the smaller plans that shrinking proposes against real processes, shows progress, and deletes the
//! folders of these runs.

use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use indicatif::ProgressBar;
use rashomon_core::SmallMap;
use rashomon_live::logging::OrLog;
use rashomon_plan::Plan;
use rashomon_report::index;
use rashomon_results::store::document;
use rashomon_results::{RunFolder, RunVerdict};
use rashomon_run::interpreter::InterpreterError;
use rashomon_run::{FinishedRun, RunError};
use rashomon_search::shrink::live::{AttemptOutcome, Original, Runner, sentence};

use super::Size;
use crate::driver::Driver;
use crate::input::plan::command_of_file;
use crate::output::progress::Waits;

/// Number of consecutive failed starts that end the search. A single failure may be due to a busy machine.
const MAX_FAILED_STARTS: usize = 3;

/// The parts of a [`FinishedRun`] that leave the thread of its run.
struct RunSummary {
    folder: RunFolder,
    verdict: RunVerdict,
    failure: Option<InterpreterError>,
}

pub(super) struct LiveRunner<'a> {
    original: &'a Original,
    driver: &'a Driver,
    file: &'a Path,
    bar: ProgressBar,
    runs: usize,
    failed_starts: usize,
    /// The text of the best plan.
    best: String,
    /// A failed run of the best plan, which is kept as an example.
    example: Option<RunFolder>,
    error: Option<String>,
}

impl<'a> LiveRunner<'a> {
    pub(super) fn new(original: &'a Original, driver: &'a Driver, file: &'a Path) -> Self {
        let bar = crate::output::progress::spinner("{spinner} {elapsed}  {wide_msg}");
        LiveRunner {
            original,
            driver,
            file,
            bar,
            runs: 0,
            failed_starts: 0,
            best: String::new(),
            example: None,
            error: None,
        }
    }

    /// Returns a failed run of the best plan, and the error that ended the search.
    pub(super) fn finish(self) -> (Option<PathBuf>, Option<String>) {
        self.bar.finish_and_clear();
        // The `latest` link and the index refer to deleted runs. The result does not depend on them.
        match &self.example {
            Some(example) => example.make_latest().or_log("linking the latest run"),
            None => RunFolder::remove_dangling_latest(&self.driver.shared.out).or_log("removing a link"),
        }
        index::write(&self.driver.shared.out).or_log("writing the index of runs");
        (self.example.map(|run| run.path().to_owned()), self.error)
    }

    /// Decides whether a run has repeated the failure. Deletes its folder, unless it is kept as the example
    /// of the failure or is needed to explain an error.
    fn conclude(&mut self, plan: &Plan, outcome: Result<RunSummary, RunError>) -> (AttemptOutcome, String) {
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(error) => {
                self.failed_starts += 1;
                match &error {
                    RunError::Start { folder, .. } | RunError::NoService { folder, .. }
                        if self.failed_starts != MAX_FAILED_STARTS || self.driver.is_interrupted() =>
                    {
                        delete(folder);
                    }
                    _ => self.error = Some(error.to_string()),
                }
                return (AttemptOutcome::NotStarted, error.to_string().lines().take(1).collect());
            }
        };
        self.failed_starts = 0;
        let attempt = self.original.compare(&outcome.verdict);
        if let Some(failure) = outcome.failure {
            // A fault may still be active, and `rashomon heal` needs the folder.
            self.error = Some(format!("{failure}\nthe run is in {}", outcome.folder.path().display()));
        } else if attempt == AttemptOutcome::Failed && self.example.is_none() && text(plan) == self.best {
            self.example = Some(outcome.folder);
        } else {
            delete(outcome.folder.path());
        }
        let result = match attempt {
            AttemptOutcome::Failed => self.original.finding.anomaly.clone(),
            AttemptOutcome::Valid => "valid".to_owned(),
            AttemptOutcome::Other | AttemptOutcome::NotStarted => {
                format!("{} ({})", outcome.verdict.valid, outcome.verdict.summary)
            }
        };
        (attempt, result)
    }

    fn is_stopped(&self) -> bool {
        self.error.is_some() || self.driver.is_interrupted()
    }
}

impl Runner for LiveRunner<'_> {
    fn run(&mut self, phase: &str, plans: &[Plan]) -> Option<Vec<AttemptOutcome>> {
        if self.is_stopped() {
            return None;
        }
        self.bar.set_message(format!("run {}, {phase}: {}", self.runs + 1, sentence(plans.first()?)));
        let execute = |(position, plan)| {
            (
                position,
                self.driver.run(plan, &command_of_file("test", self.file), &mut Waits(&self.bar, phase)),
            )
        };
        let mut outcomes = SmallMap::new();
        self.driver.for_each(plans.iter().enumerate(), execute, |(position, outcome)| {
            let outcome = outcome.map(|FinishedRun { folder, verdict, failure, .. }| RunSummary {
                folder,
                verdict,
                failure,
            });
            outcomes.insert(position, outcome);
            ControlFlow::Continue(())
        });
        let mut attempts = Vec::new();
        for (plan, outcome) in plans.iter().zip(outcomes.into_values()) {
            let (attempt, result) = self.conclude(plan, outcome);
            attempts.push(attempt);
            self.runs += 1;
            if self.bar.is_hidden() && !self.is_stopped() {
                errln!(
                    "{:4} s  run {}, {phase}: {}: {result}",
                    self.elapsed().as_secs(),
                    self.runs,
                    Size::of(plan)
                );
            }
        }
        // Discard an interrupted batch. Failing runs end sooner, so its finished runs would overestimate the
        // failure rate.
        (!self.is_stopped()).then_some(attempts)
    }

    fn elapsed(&self) -> Duration {
        self.driver.elapsed()
    }

    fn improved(&mut self, plan: &Plan) {
        self.bar.suspend(|| errln!("best so far: {} ({})", sentence(plan), Size::of(plan)));
        self.best = text(plan);
        if let Some(outdated) = self.example.take() {
            delete(outdated.path());
        }
        if let Err(error) = document::write_whole(self.file, self.best.as_bytes()) {
            self.error = Some(error.to_string());
        }
    }
}

fn text(plan: &Plan) -> String {
    serde_json::to_string_pretty(&plan.to_file()).expect("a plan is plain data") + "\n"
}

fn delete(run: &Path) {
    fs::remove_dir_all(run).or_log("removing a run");
}

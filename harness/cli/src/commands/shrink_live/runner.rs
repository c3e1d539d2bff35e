//! Runs candidates against real processes, shows progress, and deletes their folders.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use rashomon_results::{RunFolder, RunVerdict, index};
use rashomon_run::interpreter::InterpreterError;
use rashomon_run::progress::NoObserver;
use rashomon_run::shrink::live::{Original, Runner, Trial, sentence};
use rashomon_run::{Outcome, Plan, RunError, Settings};

use super::Size;

/// So many runs in a row that do not start end the search. A single one may be due to a busy machine.
const MAX_FAILED_STARTS: usize = 3;

/// The parts of an [`Outcome`] that leave the thread of its run.
struct Finished {
    folder: RunFolder,
    verdict: RunVerdict,
    failure: Option<InterpreterError>,
}

pub(super) struct LiveRunner<'a> {
    original: &'a Original,
    settings: Settings,
    file: &'a Path,
    interrupted: &'a AtomicBool,
    begun: Instant,
    bar: ProgressBar,
    runs: usize,
    failed_starts: usize,
    /// The text of the best plan.
    best: String,
    /// A failed run of that plan.
    example: Option<RunFolder>,
    error: Option<String>,
}

impl<'a> LiveRunner<'a> {
    pub(super) fn new(
        original: &'a Original,
        settings: Settings,
        file: &'a Path,
        interrupted: &'a AtomicBool,
    ) -> Self {
        let bar = crate::progress::spinner("{spinner} {elapsed}  {wide_msg}");
        LiveRunner {
            original,
            settings,
            file,
            interrupted,
            begun: Instant::now(),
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
        // Link and index name deleted runs. The result does not depend on them.
        let latest = self.settings.out.join("latest");
        let _ = fs::remove_file(&latest);
        if let Some(example) = &self.example {
            let _ = std::os::unix::fs::symlink(example.id(), latest);
        }
        let _ = index::write(&self.settings.out);
        (self.example.map(|run| run.path().to_owned()), self.error)
    }

    /// Classifies a run, and deletes it unless it is the example or explains an error.
    fn conclude(&mut self, plan: &Plan, outcome: Result<Finished, RunError>) -> (Trial, String) {
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(error) => {
                self.failed_starts += 1;
                match &error {
                    RunError::Start { folder, .. } | RunError::NoService { folder, .. }
                        if self.failed_starts != MAX_FAILED_STARTS
                            || self.interrupted.load(Ordering::Relaxed) =>
                    {
                        delete(folder);
                    }
                    _ => self.error = Some(error.to_string()),
                }
                return (Trial::NotStarted, error.to_string().lines().take(1).collect());
            }
        };
        self.failed_starts = 0;
        let trial = self.original.compare(&outcome.verdict);
        if let Some(failure) = outcome.failure {
            // A fault may still be active, and `rashomon heal` needs the folder.
            self.error = Some(format!("{failure}\nthe run is in {}", outcome.folder.path().display()));
        } else if trial == Trial::Failed && self.example.is_none() && text(plan) == self.best {
            self.example = Some(outcome.folder);
        } else {
            delete(outcome.folder.path());
        }
        let result = match trial {
            Trial::Failed => self.original.finding.anomaly.clone(),
            Trial::Valid => "valid".to_owned(),
            Trial::Other | Trial::NotStarted => {
                format!("{} ({})", outcome.verdict.valid, outcome.verdict.summary)
            }
        };
        (trial, result)
    }

    fn is_stopped(&self) -> bool {
        self.error.is_some() || self.interrupted.load(Ordering::Relaxed)
    }
}

impl Runner for LiveRunner<'_> {
    fn run(&mut self, phase: &str, plans: &[Plan]) -> Option<Vec<Trial>> {
        if self.is_stopped() {
            return None;
        }
        self.bar.set_message(format!("run {}, {phase}: {}", self.runs + 1, sentence(plans.first()?)));
        let run = |plan| {
            rashomon_run::live(plan, &self.settings, &mut NoObserver, self.interrupted)
                .map(|Outcome { folder, verdict, failure, .. }| Finished { folder, verdict, failure })
        };
        let outcomes: Vec<_> = std::thread::scope(|scope| {
            let threads: Vec<_> = plans.iter().map(|plan| scope.spawn(move || run(plan))).collect();
            threads.into_iter().map(|thread| thread.join().expect("a run does not panic")).collect()
        });
        let mut trials = Vec::new();
        for (plan, outcome) in plans.iter().zip(outcomes) {
            let (trial, result) = self.conclude(plan, outcome);
            trials.push(trial);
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
        // Failing runs end sooner, so a part of a batch would overestimate the rate.
        (!self.is_stopped()).then_some(trials)
    }

    fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    fn improved(&mut self, plan: &Plan) {
        self.bar.suspend(|| errln!("best so far: {} ({})", sentence(plan), Size::of(plan)));
        self.best = text(plan);
        if let Some(outdated) = self.example.take() {
            delete(outdated.path());
        }
        if let Err(error) = fs::write(self.file, &self.best) {
            self.error = Some(format!("{}: {error}", self.file.display()));
        }
    }
}

fn text(plan: &Plan) -> String {
    serde_json::to_string_pretty(&plan.to_file()).expect("a plan is plain data") + "\n"
}

fn delete(run: &Path) {
    // What stays only takes space.
    let _ = fs::remove_dir_all(run);
}

//! The result of a run, and the files that show it.

use std::time::Duration;

use rashomon_core::{History, Time, Value};
use rashomon_report::index;
use rashomon_results::measurement::Recovery;
use rashomon_results::terminal::Shown;
use rashomon_results::{Note, RunFolder, RunVerdict, StoreError};
use rashomon_verdict::Facts;

use super::Settings;
use crate::budget::{LAST_REQUESTS, wrap_up};
use crate::interpreter::InterpreterError;

/// The result of a run.
#[derive(Debug)]
pub struct FinishedRun {
    /// The run's folder.
    pub folder: RunFolder,
    /// The plan as stored in the folder, with the command that repeats it.
    pub plan: Value,
    /// The verdict.
    pub verdict: RunVerdict,
    /// The history, read back from the folder. For a very long history, only the operations around its
    /// anomalies.
    pub history: History,
    /// The error that stopped the harness before the end of the run, if any.
    pub failure: Option<InterpreterError>,
    /// The facts from which the verdict follows.
    pub facts: Facts,
}

impl FinishedRun {
    /// Calls `render` with the parts of this run that the terminal shows.
    pub fn render(&self, render: impl FnOnce(&Shown<'_>) -> String) -> String {
        let shrunk = self.folder.shrunk().ok().flatten();
        render(&Shown {
            verdict: &self.verdict,
            plan: Some(&self.plan),
            history: Some(&self.history),
            shrunk: shrunk.as_ref(),
            report: Some(&self.folder.report_file()),
        })
    }

    /// Adds a note to the facts, the verdict and the report.
    pub fn add_note(&mut self, note: Note) -> Result<(), StoreError> {
        self.facts.notes.push(note.clone());
        self.verdict.notes.push(note);
        self.write_verdict()?;
        self.write_reports()
    }

    /// Writes the results of the run, and adds it to the index of runs.
    pub(super) fn publish(&self, settings: &Settings) -> Result<(), StoreError> {
        self.write_verdict()?;
        if settings.host.is_real() {
            self.write_reports()?;
            index::write(&settings.out)?;
        }
        Ok(())
    }

    /// Writes the verdict with its facts.
    fn write_verdict(&self) -> Result<(), StoreError> {
        self.folder.write_facts(&self.facts)?;
        self.folder.write_verdict(&self.verdict)
    }

    fn write_reports(&self) -> Result<(), StoreError> {
        #[cfg(feature = "live")]
        self.folder.write_junit(&self.verdict)?;
        rashomon_report::write_with(&self.folder, &self.verdict, Some(&self.history))
    }

    /// The time that the system needed to start and warm up, before the first trial.
    pub(crate) fn start_time(&self) -> Duration {
        self.verdict.totals.start.since(Time::ZERO)
    }

    /// The time that another run like this one needs apart from its faults.
    pub fn overhead(&self) -> Duration {
        let RunVerdict { totals, recoveries, .. } = &self.verdict;
        let recovery = recoveries.iter().filter_map(Recovery::length).max().unwrap_or_default();
        let length = totals.duration.since(Time::ZERO);
        self.start_time() + recovery + LAST_REQUESTS + totals.settle.since(Time::ZERO) + wrap_up(length)
    }
}

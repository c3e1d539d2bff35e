//! Adds the figures of checkers to the measurement of a run. They follow from the history, as verdicts do.

use std::panic::{AssertUnwindSafe, catch_unwind};

use rashomon_checkers::registry::{ExternalChecker, find};
use rashomon_core::figure::Figures;
use rashomon_core::{History, Verdict};
use rashomon_results::RunVerdict;

use crate::check::checker;
use crate::{CheckedRun, Facts};

/// The name of the label that says why figures are absent.
const MISSING: &str = "missing metrics";

/// Asks the checker of each verdict for its figures, if the run is measured.
pub(crate) fn of_checkers(
    facts: &Facts,
    own: &[ExternalChecker],
    history: &History,
    verdicts: &[Verdict],
) -> Vec<Figures> {
    if facts.record.measurement.is_none() {
        return Vec::new();
    }
    let sample = |verdict: &Verdict| {
        let mut figures = Figures::default();
        if let Some(data) = find(&verdict.checker).and_then(|entry| entry.data) {
            data.measure(history, &facts.record.final_reads, verdict, &mut figures);
        }
        if let Some(checker) = checker(&verdict.checker, own, facts) {
            checker.figures(history, verdict, &mut figures);
        }
        figures
    };
    let guarded = |verdict: &Verdict| {
        catch_unwind(AssertUnwindSafe(|| sample(verdict)))
            .unwrap_or_else(|_| missing(format!("{} failed", verdict.checker)))
    };
    verdicts.iter().map(guarded).collect()
}

pub(crate) fn with_figures(mut verdict: RunVerdict, run: &CheckedRun) -> RunVerdict {
    if let Some(measurement) = &mut verdict.measurement {
        run.figures.iter().for_each(|figures| measurement.add(figures));
        if run.is_excerpt {
            measurement.add(&missing("history too long".to_owned()));
        }
    }
    verdict
}

fn missing(reason: String) -> Figures {
    Figures { labels: [(MISSING.to_owned(), reason)].into(), ..Figures::default() }
}

//! Checks a measurement against the limits of the plan. Each limit is a row of the verdict.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::{Stalls, Time};
use rashomon_results::measurement::{Measurement, Metric, Observations, Reading, Recovery};
use rashomon_verdict::{CheckResult, DeadlineKind, Failure, Incident};

use crate::interpreter::Fallible;
use crate::interpreter::record::reporter::{Reporter, RunSoFar};

/// Whether stalls have taken a quarter of any second of this span.
pub(crate) fn is_starved(stalls: &Stalls, span: Range<Time>) -> bool {
    const SECOND: Duration = Duration::from_secs(1);
    stalls.worst(span, SECOND) >= SECOND / 4
}

pub(crate) fn check(
    reporter: &mut Reporter<'_>,
    run: &RunSoFar<'_>,
    seen: &Observations,
    measurement: &Measurement,
) -> Fallible {
    for (name, metric, limit) in reporter.plan.measure.unwrap_or_default().limits() {
        let Some(reading) = measurement.readings.get(&metric).copied() else {
            reporter.add_check(
                name,
                CheckResult::NoEvidence(format!("the run had no {} to measure", metric.label())),
            );
            continue;
        };
        let found = format!("{} {}", metric.label(), metric.show(reading));
        let allowed = metric.show(Reading::time(limit));
        // A recovery that the next fault cut short is in time if service returned despite that fault.
        let is_in_time = |recovery: &Recovery| {
            let mut ends = seen.recoveries.iter().filter_map(|later| later.recovered);
            ends.any(|end| (recovery.healed..=recovery.healed + limit).contains(&end))
        };
        if reading.value > Reading::time(limit).value {
            let text = format!("{found}, above the limit of {allowed}");
            let deadline =
                DeadlineKind::Limit { measured: Duration::from_secs_f64(reading.value / 1e3), limit };
            let period = reporter.clock.active(seen.start..run.world.now());
            reporter.halted(run, name, Failure::late("limit-exceeded", deadline, period, &text).into())?;
        } else if measurement.starved {
            reporter
                .incident(run.world.now(), Incident::StarvedMeasurement { limit: name.to_owned(), found });
        } else if !reading.lower_bound {
            reporter.conclude(run, name, Ok(format!("{found}, within the limit of {allowed}")))?;
        } else if metric == Metric::Recovery && seen.recoveries.iter().all(is_in_time) {
            reporter.conclude(
                run,
                name,
                Ok(format!("service returned within {allowed} of each fault, despite later ones")),
            )?;
        } else {
            reporter.add_check(name, CheckResult::NoEvidence(format!(
                "{found} may be above the limit of {allowed}: the next fault or the end of the run came first. \
                 Try a longer --nemesis-interval or --time-limit"
            )));
        }
    }
    Ok(())
}

//! Draws a recovery check that did not pass. The timeline has a row for each fault, and one for each signal
//! that was sampled to decide whether the system works.

use std::collections::BTreeMap;

use maud::{Html, html};
use rashomon_core::recovery::{Judgement, SampleResult, Series, Signal, Tally, Timeline};
use rashomon_core::{OrderBy, Time};
use rashomon_results::JudgedTimeline;
use rashomon_results::describe;
use rashomon_results::faults::FaultSpan;

use super::Parts;

/// The number of columns in which samples are counted.
const COLUMNS: u64 = 100;
/// Maximum number of rows for faults, and for signals.
const MAX_ROWS: usize = 40;

pub(super) fn section(parts: &Parts<'_>, spans: &[FaultSpan]) -> Html {
    html! {
        @if !parts.failed_recoveries.is_empty() {
            section #recovery {
                h2 { "Recovery" }
                p.lead {
                    "Each row is a signal that must work again after the fault. The red part of a bar is its share of errors, "
                    "and the blue part worked. A gap has no samples. The lines mark the start and the end of the timeout."
                }
                @for recovery in parts.failed_recoveries { (chart(parts, spans, recovery)) }
            }
        }
    }
}

fn chart(
    parts: &Parts<'_>,
    spans: &[FaultSpan],
    JudgedTimeline { judgement, timeline }: &JudgedTimeline,
) -> Html {
    let Some(outage) = judgement.outage() else { return html! {} };
    let names = parts.names();
    let label = |signal: &Signal| describe::clean(&names.apply(&signal.to_string()).replace('`', ""), 60);
    let result = if matches!(judgement, Judgement::Missed(_)) { "Not recovered" } else { "Undecided" };
    let faults = spans.iter().filter(|span| timeline.faults.contains(&span.id));
    let mut rows: Vec<&Series> = timeline.series.iter().collect();
    rows.order_by_key(|series| (series.signal != outage.signal, after_fault(timeline, series).errors == 0));
    html! {
        h3 { (result) ": " (label(&outage.signal)) }
        div.signals {
            @for fault in faults.take(MAX_ROWS) {
                @let left = position(timeline, fault.from);
                @let right = position(timeline, fault.to.unwrap_or(Time::MAX).min(timeline.healed));
                b { (fault.name()) " " (describe::clean(&fault.resolved, 60)) }
                svg aria-hidden="true" { rect.fault x=(percent(left)) width=(percent((right - left).max(0.005))) height="100%" {} }
                span { "at " (describe::instant(fault.from)) }
            }
            (stalls(timeline))
            @for series in rows.iter().take(MAX_ROWS) {
                span.missed[series.signal == outage.signal] { (label(&series.signal)) }
                (bars(timeline, series))
                span { (summary(timeline, series)) }
            }
            span {}
            svg.axis aria-hidden="true" {
                text y="14" { (describe::instant(timeline.from)) }
                text x="100%" y="14" text-anchor="end" { (describe::instant(timeline.until)) }
            }
            span { "timeout " (describe::span(timeline.limits.timeout)) }
        }
        @if rows.len() > MAX_ROWS { p.details { (rows.len() - MAX_ROWS) " more signals are in recovery.jsonl." } }
    }
}

/// A row whose bars show the share of the time that stalls have taken.
fn stalls(timeline: &Timeline) -> Html {
    let span = timeline.from..timeline.until;
    html! {
        @if !timeline.stalls.is_empty() {
            b { "stalls of the machine" }
            svg aria-hidden="true" {
                @for stall in timeline.stalls.within(span.clone()) {
                    @let left = position(timeline, stall.from);
                    rect.stall x=(percent(left)) width=(percent(position(timeline, stall.until) - left)) height=(percent(stall.share())) {}
                }
            }
            span { (describe::span(timeline.stalls.lost(span))) " lost" }
        }
    }
}

fn bars(timeline: &Timeline, series: &Series) -> Html {
    let column = |time| ((position(timeline, time) * COLUMNS as f64) as u64).min(COLUMNS - 1);
    let mut columns = BTreeMap::<u64, Tally>::new();
    for (index, sample) in series.samples.iter().enumerate() {
        let mut end = sample.end;
        if matches!(series.signal, Signal::Ready(_)) {
            // Readiness holds until its next sample.
            end = series.samples.get(index + 1).map_or(timeline.until, |next| next.start);
        }
        for number in column(sample.start)..=column(end) {
            columns
                .entry(number)
                .or_default()
                .add(SampleResult::of(sample.result == SampleResult::Ok), sample.count);
        }
    }
    let width = 1.0 / COLUMNS as f64;
    let marks = [timeline.healed, timeline.stalls.after(timeline.healed, timeline.limits.timeout)];
    html! {
        svg aria-hidden="true" {
            @for (number, results) in columns {
                @let x = percent(number as f64 * width);
                @if results.errors < results.total { rect.worked x=(x) width=(percent(width)) height="100%" {} }
                @if results.errors > 0 { rect.error x=(x) width=(percent(width)) height=(percent(results.share())) {} }
            }
            @for mark in marks.into_iter().filter(|mark| *mark <= timeline.until) {
                @let x = percent(position(timeline, mark));
                line x1=(x) x2=(x) y2="100%" {}
            }
        }
    }
}

fn summary(timeline: &Timeline, series: &Series) -> String {
    let Some(last) = series.samples.last() else { return "no samples".to_owned() };
    if series.signal.is_of_backlog() || matches!(series.signal, Signal::Ready(_)) {
        return if last.result.is_error() { "still waiting at the end" } else { "ok at the end" }.to_owned();
    }
    let after = after_fault(timeline, series);
    let text = format!("{} of {} failed", describe::count(after.errors), describe::count(after.total));
    match series.baseline {
        Tally { total: 0, .. } => text,
        Tally { total, errors } => format!("{text} (before: {errors} of {total})"),
    }
}

fn after_fault(timeline: &Timeline, series: &Series) -> Tally {
    let mut results = Tally::default();
    for sample in series.samples.iter().filter(|sample| sample.start >= timeline.healed) {
        results.add(sample.result, sample.count);
    }
    results
}

/// The place of a time on the axis, from 0 to 1.
fn position(timeline: &Timeline, time: Time) -> f64 {
    time.since(timeline.from).div_duration_f64(timeline.until.since(timeline.from)).min(1.0)
}

fn percent(fraction: f64) -> String {
    format!("{:.1}%", fraction * 100.0)
}

//! The plots of runs over time, and the colours and labels that all plots share.

use maud::{Html, html};
use rashomon_core::OrderBy;
use rashomon_core::figure::Unit;
use rashomon_results::comparison::{Comparison, MeasuredRun, grouped};
use rashomon_results::measurement::{Bucket, Metric, Quantity};

use super::chart::{Axis, Chart};

/// Maximum number of runs with the same configuration that are drawn as curves.
const MAX_CURVES: usize = 10;
/// The number of colours in the style sheet.
const COLOURS: usize = 6;

/// The CSS class for the colour of a system.
pub(super) fn colour(comparison: &Comparison, system: &str) -> String {
    let systems = grouped(&comparison.runs, |condition| &condition.system);
    format!("series-{}", systems.iter().position(|(other, _)| *other == system).unwrap_or(0) % COLOURS)
}

/// An axis for a quantity, from 0 to `highest`. All its numbers have the unit that its title names.
pub(super) fn axis_of(quantity: &Quantity, highest: f64, steps: f64) -> Axis {
    let (size, title) = match (quantity.unit, highest) {
        (Unit::Number, _) => (1.0, "number"),
        (Unit::Percent, _) => (1.0, "percent"),
        (Unit::PerSecond, _) => (1.0, "per second"),
        (Unit::Milliseconds, ..5e3) => (1.0, "time (ms)"),
        (Unit::Milliseconds, _) => (1e3, "time (s)"),
        (Unit::Bytes, ..5e3) => (1.0, "size (B)"),
        (Unit::Bytes, 5e3..5e6) => (1e3, "size (kB)"),
        (Unit::Bytes, _) => (1e6, "size (MB)"),
    };
    Axis::linear(0.0, highest, steps, |value| (value / size).to_string()).titled(title)
}

/// Throughput and latency of the runs of one fault. All rows have the same axes, and the fault begins at 0.
pub(super) fn over_time(comparison: &Comparison, runs: &[&MeasuredRun]) -> Html {
    let buckets = || runs.iter().flat_map(|run| &run.measurement.curve.buckets);
    let times = || buckets().map(|bucket| bucket.at);
    let x =
        Axis::linear(times().fold(0.0, f64::min), times().fold(0.0, f64::max), 8.0, |time| time.to_string())
            .titled("time since the fault (s)");
    let fastest = buckets().map(|bucket| bucket.rate).fold(0.0, f64::max);
    // Cap the axis, or the burst after an outage would flatten the rest of the curve.
    let cap = |run: &&MeasuredRun| {
        if run.condition.rate == 0 { fastest } else { 3.0 * f64::from(run.condition.rate) }
    };
    let fastest = runs.iter().map(cap).fold(0.0, f64::max).min(fastest);
    let slowest = buckets().filter_map(|bucket| bucket.due).map(|latency| latency.value).fold(0.0, f64::max);
    let axes = [
        axis_of(&Metric::Throughput.quantity(), fastest, 4.0),
        Axis::logarithmic(slowest, |latency| latency.to_string()).titled("latency (ms)"),
    ];
    let charts = axes.map(|y| Chart { width: 510.0, height: 112.0, x: x.clone(), y });
    html! {
        div.curves {
            span {} h4 { "successful operations per second" } h4 { "highest latency, logarithmic" }
            @for (subject, runs) in grouped(runs.iter().copied(), |condition| comparison.subject(condition)) {
                div class={ "row " (colour(comparison, &runs[0].condition.system)) } { (curves(&subject, &runs, &charts)) }
            }
        }
        ul.legend {
            li.bold { "the run with the median outage" } li.thin { "other seeds" }
            li.dotted { "latency since sent; solid: since due" } li.active { "fault, from 0 s" }
            li.plain { "Bursts are cut at three times the rate." }
        }
    }
}

fn curves(subject: &str, runs: &[&MeasuredRun], [rate, latency]: &[Chart; 2]) -> Html {
    let mut ranked = runs.to_vec();
    ranked.order_by_key(|run| run.reading(Metric::Outage).map(|outage| (outage.value * 1e3) as u64));
    let median = ranked[ranked.len() / 2];
    let curve = &median.measurement.curve;
    let half = curve.buckets.get(1).map_or(0.0, |second| (second.at - curve.buckets[0].at) / 2.0);
    let tip = |Bucket { at, rate, due, sent }: &Bucket| {
        let [due, sent] =
            [due, sent].map(|latency| latency.map_or("-".to_owned(), |latency| Metric::P99.show(latency)));
        format!("seed {}, {at:.2} s\n{rate:.0} ok/s\nsince due {due}\nsince sent {sent}", median.seed)
    };
    let line = |chart: &Chart, class: &str, run: &MeasuredRun, value: fn(&Bucket) -> Option<f64>| {
        chart.line(class, run.measurement.curve.buckets.iter().map(|bucket| (bucket.at, value(bucket))))
    };
    let plot = |chart: &Chart, name: &str, value: fn(&Bucket) -> Option<f64>, more: Html| {
        let content = html! {
            @for fault in &curve.faults { (chart.band("active", *fault, None)) }
            @for run in runs.iter().take(MAX_CURVES) { (line(chart, "other", run, value)) }
            (line(chart, "main", median, value))
            (more)
            @for bucket in &curve.buckets { (chart.band("hover", (bucket.at - half, bucket.at + half), Some(tip(bucket)))) }
        };
        html! { div.chart { (chart.draw(&format!("{name} of {subject} over time"), &content)) } }
    };
    html! {
        b { (subject) }
        (plot(rate, "throughput", |bucket| Some(bucket.rate), Html::default()))
        (plot(latency, "latency", |bucket| Some(bucket.due?.value), line(latency, "sent", median, |bucket| Some(bucket.sent?.value))))
    }
}

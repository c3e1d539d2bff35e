//! Availability during each fault, and the effects of the faults.

use std::time::Duration;

use maud::{Html, html};
use rashomon_core::rpc::ErrorCode;
use rashomon_core::{Kind, Op, Time};
use rashomon_results::describe;
use rashomon_results::faults::FaultSpan;
use rashomon_results::measurement::{Measured, Metric, Observations, Reading, Recovery, Request, Uptime};
use rashomon_results::plan::PlanView;
use rashomon_results::store::ScheduleEvent;

use super::Parts;
use super::data::{Operations, Outcome};

/// Maximum number of faults that the table lists.
const MAX: usize = 250;

/// The operations that started during a period.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Period {
    /// Number of `ok`, `fail` and `info` outcomes.
    counts: [u64; 3],
    /// The length of the period in nanoseconds.
    length: u64,
    outage: Option<Reading>,
    recovery: Option<Reading>,
}

impl Period {
    fn ops(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Adds another period to this one.
    fn add(&mut self, other: &Period) {
        self.length = self.length.saturating_add(other.length);
        self.outage = Reading::ranked(self.outage.into_iter().chain(other.outage)).pop();
        (0..3).for_each(|outcome| self.counts[outcome] += other.counts[outcome]);
    }

    /// Successful operations per second.
    fn ok_rate(&self) -> f64 {
        if self.length == 0 { 0.0 } else { self.counts[0] as f64 * 1e9 / self.length as f64 }
    }
}

/// An index of the history, for counting the outcomes of the operations that started in a given period.
#[derive(Debug)]
struct Availability {
    /// Sorted start times of operations, each with the outcome counts of all earlier operations.
    starts: Vec<(u64, [u64; 3])>,
    total: [u64; 3],
    uptime: Uptime,
    /// When each fault began, and when it was healed.
    faults: Vec<(Time, Option<Time>)>,
}

impl Availability {
    fn new(operations: &Operations, spans: &[FaultSpan], uptime: Uptime) -> Availability {
        let mut outcomes: Vec<(u64, Outcome)> =
            operations.0.iter().map(|operation| (operation.from, operation.outcome)).collect();
        outcomes.sort_unstable();
        let mut total = [0; 3];
        let mut starts = Vec::with_capacity(outcomes.len());
        for (from, outcome) in outcomes {
            starts.push((from, total));
            total[outcome as usize] += 1;
        }
        let faults =
            spans.iter().filter(|span| span.was_injected()).map(|span| (span.from, span.to)).collect();
        Availability { starts, total, uptime, faults }
    }

    /// The outcomes of the operations that started before a time.
    fn before(&self, time: u64) -> [u64; 3] {
        let next = self.starts.partition_point(|(from, _)| *from < time);
        self.starts.get(next).map_or(self.total, |(_, counts)| *counts)
    }

    /// The half-open period `from..to`.
    fn during(&self, from: Time, to: Time) -> Period {
        let (until, since) = (self.before(to.0), self.before(from.0));
        let mut counts = [0; 3];
        for (outcome, count) in counts.iter_mut().enumerate() {
            *count = until[outcome].saturating_sub(since[outcome]);
        }
        Period {
            counts,
            length: to.0.saturating_sub(from.0),
            outage: self.uptime.outage_within(from, to),
            recovery: None,
        }
    }

    /// The period of a fault, with the outages that overlap it or its recovery.
    fn of_fault(&self, from: Time, to: Time, recovery: Option<&Recovery>) -> Period {
        let recovered = recovery.map_or(to, |recovery| recovery.recovered.unwrap_or(recovery.until));
        let outage = self.uptime.outage(from, recovered.max(to));
        Period { outage, recovery: recovery.map(Recovery::reading), ..self.during(from, to) }
    }

    /// All periods without a fault, from `start` to `end`.
    fn without_fault(&self, start: Time, end: Time) -> Period {
        let faults = self.faults.iter().filter(|(from, _)| *from < end);
        let mut faults: Vec<(Time, Time)> = faults.map(|(from, to)| (*from, to.unwrap_or(end))).collect();
        faults.sort_unstable();
        let mut sum = Period::default();
        let mut healthy_from = start;
        for (from, to) in faults.into_iter().chain([(end, end)]) {
            if from > healthy_from {
                sum.add(&self.during(healthy_from, from));
            }
            healthy_from = healthy_from.max(from).max(to);
        }
        sum
    }
}

/// Converts an operation into a request for measuring outages. `writes` names the operations that can write.
fn request(invoke: &Op, completion: Option<&Op>, writes: &[String]) -> Request {
    let only_reads = invoke.value.as_array().is_some_and(|steps| steps.iter().all(|step| step[0] == "r"));
    let is_mismatch = completion.is_some_and(|op| match &op.error {
        Some(_) => op.error_code() == Some(ErrorCode::PreconditionFailed),
        None => op.f == "cas" && op.value == false,
    });
    Request {
        due: invoke.time,
        sent: invoke.time,
        ended: completion.map(|op| op.time.max(invoke.time)),
        is_ok: completion.is_some_and(|op| op.kind == Kind::Ok),
        is_mismatch,
        is_write: writes.contains(&invoke.f) && !only_reads,
    }
}

/// The outages of clients that ran from `start` to `end`.
fn uptime(parts: &Parts<'_>, start: Time, end: Time) -> Uptime {
    let rate = parts.plan.and_then(|plan| PlanView::new(plan).requests_per_second()).unwrap_or(0);
    let writes = parts.verdict.map_or_default(|verdict| &verdict.write_operations[..]);
    let pairs = parts.history.pairs().filter(|pair| (start..=end).contains(&pair.invoke.time));
    let requests = pairs.map(|pair| request(pair.invoke, pair.completion, writes)).collect();
    Observations { start, end, rate, requests, ..Observations::default() }.uptime()
}

pub(crate) fn section(parts: &Parts<'_>, spans: &[FaultSpan], operations: &Operations, end: Time) -> Html {
    // While nodes start or settle, no client runs. That is not an outage.
    let totals = parts.verdict.map(|verdict| verdict.totals).filter(|totals| totals.tested > Time::ZERO);
    let (from, to) = totals
        .map_or((Time::ZERO, end), |totals| (totals.start, totals.start + totals.tested.since(Time::ZERO)));
    let availability = Availability::new(operations, spans, uptime(parts, from, to));
    html! {
        section #availability {
            h2 { "Availability during each fault" }
            p.lead {
                "Operations count by their start. An outage is a time in which reads or writes were not served; each fault "
                "that it overlaps shows its whole length. Recovery is the time from the end of the last active fault until "
                "the system is as good as before the first fault. ≥ marks a time whose end was not observed."
            }
            @if let Some(measurement) = parts.verdict.and_then(|verdict| verdict.measurement.as_ref()) {
                dl.statistics {
                    @for Measured { quantity, reading } in measurement.all() {
                        div {
                            dt { (quantity.name) (quantity.window.suffix()) }
                            dd { (quantity.show(reading)) }
                        }
                    }
                    @for (name, text) in &measurement.labels { div { dt { (name) } dd { (text) } } }
                    @if measurement.starved { div { dt { "machine" } dd { "too busy, so times are unreliable" } } }
                }
            }
            @if spans.is_empty() { p.empty { "No fault is on record." } }
            @if end > Time::ZERO {
                div.wide {
                    table.full {
                        thead {
                            tr {
                                th { "fault" } th.number { "from" } th.number { "to" } th { "target" }
                                th { "effect" } th.number { "ok" } th.number { "fail" }
                                th.number { "info" } th { "share" } th.number { "ok/s" }
                                th.number { "outage" } th.number { "recovery" }
                            }
                        }
                        tbody {
                            @let healthy = availability.without_fault(from, to);
                            tr.healthy {
                                td { "no fault" }
                                td.number colspan="2" { (describe::span(Duration::from_nanos(healthy.length))) " in all" }
                                td {} td {} (counts(&healthy))
                            }
                            @for span in spans.iter().take(MAX) { (row(parts, span, &availability, end)) }
                        }
                    }
                }
                @if spans.len() > MAX {
                    p.details { (describe::count((spans.len() - MAX) as u64)) " more faults are in schedule.jsonl." }
                }
            }
        }
    }
}

fn row(parts: &Parts<'_>, span: &FaultSpan, availability: &Availability, end: Time) -> Html {
    let to = span.to.unwrap_or(end);
    let recovery = parts.verdict.and_then(|verdict| Recovery::after(span.id, &verdict.recoveries));
    let took_effect = span.impact.as_ref().is_none_or(|impact| impact.took_effect);
    html! {
        tr {
            td.kind { span class={ "swatch " (span.family()) } {} (span.name()) }
            td.number { (super::stepper::link(span.from, &describe::instant(span.from))) }
            @if span.was_injected() {
                td.number { @if span.to.is_some() { (describe::instant(to)) } @else { "not healed" } }
                td {
                    (describe::clean(&span.resolved, 160))
                    @if !span.planned.is_empty() && span.planned != span.name() {
                        span.planned { "planned: " (describe::clean(&span.planned, 120)) }
                    }
                }
                td {
                    @if parts.is_minimal() { b { "needed for the failure" } @if took_effect { "; " (span.effect()) } }
                    @else if took_effect { (span.effect()) }
                    @else { span.warn { "did not take effect" } }
                    (notes(span))
                }
                (counts(&availability.of_fault(span.from, to, recovery)))
            } @else {
                td colspan="10" {
                    @match span.state {
                        ScheduleEvent::Skipped => "skipped: no node to target",
                        ScheduleEvent::Failed => span.warn { "could not be injected" },
                        ScheduleEvent::Intent | ScheduleEvent::Injected | ScheduleEvent::Healed => {
                            "about to be injected; no later event is on record"
                        },
                    }
                    (notes(span))
                }
            }
        }
    }
}

fn notes(span: &FaultSpan) -> Html {
    html! { @for note in span.notes.iter().take(3) { span.planned { (describe::clean(note, 200)) } } }
}

fn counts(period: &Period) -> Html {
    let share = |count: u64| format!("flex-grow:{}", count * 1000 / period.ops().max(1));
    html! {
        @for count in period.counts { td.number { (describe::count(count)) } }
        td {
            @if period.ops() > 0 {
                span.share aria-hidden="true" {
                    @for (name, count) in ["ok", "fail", "info"].into_iter().zip(period.counts) {
                        @if count > 0 { i class=(name) style=(share(count)) {} }
                    }
                }
            }
        }
        td.number { (format!("{:.0}", period.ok_rate())) }
        @for time in [period.outage, period.recovery] {
            td.number { @if let Some(time) = time { (Metric::Outage.show(time)) } }
        }
    }
}

/// Renders the total effect of each kind of fault.
pub(crate) fn coverage(parts: &Parts<'_>) -> Html {
    let coverage = parts.verdict.map_or_default(|verdict| &verdict.coverage[..]);
    html! {
        section #faults {
            h2 { "Effects of the faults" }
            p.lead {
                @if parts.is_minimal() { "Shrinking removed every fault that the failure does not need." }
                @else { "A fault without effect proves nothing. If a requested kind of fault never took effect, the run is unknown." }
            }
            @if coverage.is_empty() { p.empty { "No fault was requested, or the run was not checked." } } @else {
                div.wide {
                    table {
                        thead {
                            tr { th { "fault" } th.number { "injected" } th.number { "took effect" } th { "effect" } }
                        }
                        tbody {
                            @for fault in coverage {
                                @let is_needed = parts.is_minimal() && fault.injected > 0;
                                tr class=[(fault.took_effect == 0 && !is_needed).then_some("warn")] {
                                    td { (fault.kind) }
                                    td.number { (describe::count(fault.injected)) }
                                    td.number { (describe::count(fault.took_effect)) }
                                    td {
                                        @if is_needed { b { "needed for the failure" } }
                                        @if is_needed && fault.took_effect > 0 { "; " }
                                        @if !is_needed || fault.took_effect > 0 { (fault.effect()) }
                                    }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::data::Operation;
    use super::*;

    const MS: u64 = 1_000_000;

    fn operation(from: u64, to: Option<u64>, outcome: Outcome) -> Operation {
        Operation { invoke: 0, completion: None, from: from * MS, to: to.map(|to| to * MS), outcome }
    }

    #[test]
    fn operations_count_by_their_start_and_outages_are_whole() {
        let operations = Operations(vec![
            operation(0, Some(10), Outcome::Ok),
            operation(20, Some(25), Outcome::Ok),
            operation(30, Some(31), Outcome::Fail),
            operation(40, None, Outcome::Info),
            operation(90, Some(95), Outcome::Ok),
        ]);
        let end = Time(100 * MS);
        let read = |operation: &Operation| Request {
            due: Time(operation.from),
            sent: Time(operation.from),
            ended: operation.to.map(Time),
            is_ok: operation.outcome == Outcome::Ok,
            is_mismatch: false,
            is_write: false,
        };
        let seen = Observations {
            end,
            requests: operations.0.iter().map(read).collect(),
            ..Observations::default()
        };
        let availability = Availability::new(&operations, &[], seen.uptime());
        let [outage, recovery] = [65.0, 45.0].map(Reading::exact).map(Some);
        let healed = Time(50 * MS);
        let judged = Recovery { faults: Vec::new(), healed, recovered: Some(Time(95 * MS)), until: end };
        let period = availability.of_fault(Time(30 * MS), healed, Some(&judged));
        assert_eq!(period, Period { counts: [0, 1, 1], length: 20 * MS, outage, recovery });
        assert_eq!(availability.during(Time::ZERO, end).counts, [3, 1, 1]);
    }
}

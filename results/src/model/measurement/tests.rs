use rashomon_core::figure::{Figure, Figures, Period, Statistic, Unit};
use rashomon_core::{Time, Usage};

use super::*;

fn ms(millis: u64) -> Time {
    Time(millis * 1_000_000)
}

/// Ten seconds with a request every 10 ms that takes 5 ms. The first request of an outage blocks the client,
/// so the others are sent at its end.
fn run(outages: &[(u64, u64)], faults: &[(u64, u64)]) -> Observations {
    let request = |due: u64| {
        let served = outages.iter().find(|(from, to)| (*from..*to).contains(&due)).map_or(due, |(_, to)| *to);
        let is_first = outages.iter().any(|(from, _)| *from == due);
        Request {
            due: ms(due),
            sent: ms(if is_first { due } else { served }),
            ended: Some(ms(served + 5)),
            is_ok: true,
            is_mismatch: false,
            is_write: due.is_multiple_of(20),
        }
    };
    let end = ms(10_000);
    let (requests, unsent): (Vec<_>, Vec<_>) =
        (0..10_000).step_by(10).map(request).partition(|request| request.sent < end);
    let faults = faults.iter().map(|(from, to)| (ms(*from), Some(ms(*to)))).collect();
    let unsent = unsent.first().map(|request| request.due);
    Observations { end, rate: 100, requests, unsent, faults, ..Observations::default() }
}

fn shown<const N: usize>(run: &Observations, metrics: [Metric; N]) -> [String; N] {
    metrics.map(|metric| metric.show(run.measure().readings[&metric]))
}

/// The outage, and the outage of writes.
fn outages(run: &Observations) -> [Reading; 2] {
    [Metric::Outage, Metric::WriteOutage].map(|metric| run.measure().readings[&metric])
}

#[test]
fn an_outage_over_several_faults_is_whole_and_the_next_fault_ends_no_recovery() {
    let mut run = run(&[(1000, 5135)], &[(1000, 2500), (2588, 4000)]);
    run.recoveries = vec![
        Recovery { faults: Vec::new(), healed: ms(2500), recovered: None, until: ms(2588) },
        Recovery { faults: Vec::new(), healed: ms(4000), recovered: Some(ms(5140)), until: run.end },
    ];
    assert_eq!(shown(&run, [Metric::Outage, Metric::Recovery]), ["4.14 s", "≥ 1.14 s"]);
}

#[test]
fn what_lasts_to_the_end_is_a_lower_bound() {
    let run = run(&[(1000, 4005), (8000, 20_000)], &[(8000, 9000)]);
    assert_eq!(shown(&run, [Metric::Outage]), ["≥ 3.01 s"]);
    assert!(run.measure().readings[&Metric::P99].lower_bound);
}

#[test]
fn neither_blocked_clients_nor_quick_failures_hide_an_outage() {
    let mut run = run(&[(1000, 2000)], &[]);
    assert_eq!(shown(&run, [Metric::P99]), ["905 ms"]);
    for request in &mut run.requests[100..200] {
        *request = Request { sent: request.due, ended: Some(request.due), is_ok: false, ..*request };
    }
    assert_eq!(shown(&run, [Metric::P99, Metric::Errors]), ["905 ms", "100"]);
}

#[test]
fn reads_do_not_hide_an_outage_of_writes_nor_the_reverse() {
    for writes_fail in [true, false] {
        let mut run = run(&[], &[(1000, 2000)]);
        run.requests[100..400].iter_mut().for_each(|request| request.is_ok = request.is_write != writes_fail);
        let readings = run.measure().readings;
        let seconds =
            [Metric::Outage, Metric::P99].map(|metric| (readings[&metric].value / 1e3).round() as u64);
        assert_eq!(seconds, [3, 3]);
    }
}

#[test]
fn mismatches_do_not_hide_an_outage_of_writes() {
    let mut run = run(&[], &[]);
    for requests in run.requests[100..200].chunks_mut(4) {
        requests[0].is_ok = false;
        requests[2].is_mismatch = true;
    }
    assert_eq!(outages(&run), [Reading::exact(1005.0); 2]);
}

#[test]
fn reads_do_not_hide_writes_that_wait_or_never_recover() {
    let mut run = run(&[], &[(1000, 2000)]);
    run.requests[100..200].iter_mut().step_by(2).for_each(|write| write.ended = Some(ms(2005)));
    assert_eq!(outages(&run), [Reading::exact(1005.0); 2]);
    run.requests[100..].iter_mut().step_by(2).for_each(|write| write.is_ok = false);
    assert_eq!(shown(&run, [Metric::Outage]), ["≥ 9.00 s"]);
}

#[test]
fn an_outage_before_the_fault_counts() {
    let steady = Some((ms(4000), Usage::default(), Usage::default()));
    let run = Observations { steady, ..run(&[(1000, 2000)], &[(5000, 6000)]) };
    assert_eq!(outages(&run), [Reading::exact(1005.0); 2]);
}

#[test]
fn rare_writes_are_no_outage_unless_they_fail() {
    let mut run = run(&[], &[]);
    run.requests[101..900].iter_mut().for_each(|request| request.is_write = false);
    assert_eq!(outages(&run), [Reading::exact(5.0); 2]);
    run.requests[100].is_ok = false;
    assert_eq!(outages(&run), [Reading::exact(8005.0); 2]);
}

#[test]
fn a_figure_has_a_value_for_each_window_in_which_it_was_observed() {
    let steady = Some((ms(2000), Usage::default(), Usage::default()));
    let mut measurement = Observations { start: ms(500), steady, ..run(&[], &[(3000, 5000)]) }.measure();
    let mut figures = Figures::default();
    for figure in [
        Figure::new("mean", Unit::Number, Statistic::Mean),
        Figure::new("sum", Unit::Number, Statistic::Sum).over(Period::WholeRun),
        Figure::new("last", Unit::Percent, Statistic::Last),
        Figure::new("max", Unit::Bytes, Statistic::Max).over(Period::SinceFault),
    ] {
        for (at, value) in [(100, 50.0), (1000, 1.0), (4000, 2.0), (3500, 4.0), (11_000, 9.0), (1, f64::NAN)]
        {
            figures.add(&figure, ms(at), value);
        }
    }
    figures
        .add_open_span(&Figure::new("Repair time", Unit::Milliseconds, Statistic::Mean), ms(4000)..ms(6000));
    measurement.add(&figures);
    let show =
        |Measured { quantity, reading }: &Measured| format!("{} {}", quantity.key, quantity.show(*reading));
    assert_eq!(
        measurement.figures.iter().map(show).collect::<Vec<_>>(),
        [
            "steady_mean 1",
            "during_mean 3",
            "after_mean 9",
            "sum 66",
            "steady_last_percent 1%",
            "during_last_percent 2%",
            "after_last_percent 9%",
            "max_bytes 9 B",
            "after_repair_time_ms ≥ 2.00 s"
        ]
    );
    let stored: Measurement = serde_json::from_str(&serde_json::to_string(&measurement).unwrap()).unwrap();
    assert_eq!(Measurement { curve: measurement.curve.clone(), ..stored }, measurement);
}

#[test]
fn only_a_span_that_was_open_when_the_clients_stopped_is_a_lower_bound() {
    let doubt = Figure::new("doubt", Unit::Milliseconds, Statistic::Max).over(Period::SinceFault);
    for (open_since, expected) in [(9001, "5.00 s"), (8999, "≥ 5.00 s")] {
        let mut measurement = Observations { end: ms(9000), ..run(&[], &[(1000, 6000)]) }.measure();
        let mut figures = Figures::default();
        figures.add_span(&doubt, ms(1000)..ms(6000));
        figures.add_open_span(&doubt, ms(open_since)..ms(9100));
        measurement.add(&figures);
        let Measured { quantity, reading } = &measurement.figures[0];
        assert_eq!(quantity.show(*reading), expected);
    }
}

#[test]
fn each_window_has_its_own_throughput_and_latency() {
    let run = run(&[(1000, 2000)], &[(1000, 2000)]);
    assert_eq!(shown(&run, [Metric::DuringThroughput, Metric::DuringMedian]), ["0", "505 ms"]);
    assert_eq!(shown(&run, [Metric::AfterThroughput, Metric::AfterMedian]), ["113/s", "5.0 ms"]);
}

use rashomon_core::Time;

use super::*;

fn ms(millis: u64) -> Time {
    Time(millis * 1_000_000)
}

/// Ten seconds with a request every 10 ms that takes 5 ms. Requests that are due during an outage are sent at
/// its end.
fn run(outages: &[(u64, u64)], faults: &[(u64, u64)]) -> Observations {
    let request = |due: u64| {
        let sent = outages.iter().find(|(from, to)| (*from..*to).contains(&due)).map_or(due, |(_, to)| *to);
        Request {
            due: ms(due),
            sent: ms(sent),
            ended: Some(ms(sent + 5)),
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

#[test]
fn an_outage_over_several_faults_is_whole_and_the_next_fault_ends_no_recovery() {
    let mut run = run(&[(1000, 5130)], &[(1000, 2500), (2588, 4000)]);
    run.recoveries = vec![
        Recovery { faults: Vec::new(), healed: ms(2500), recovered: None, until: ms(2588) },
        Recovery { faults: Vec::new(), healed: ms(4000), recovered: Some(ms(5140)), until: run.end },
    ];
    assert_eq!(shown(&run, [Metric::Outage, Metric::Recovery]), ["4.14 s", "≥ 1.14 s"]);
}

#[test]
fn what_lasts_to_the_end_is_a_lower_bound() {
    let run = run(&[(1000, 4000), (8000, 20_000)], &[(8000, 9000)]);
    assert_eq!(shown(&run, [Metric::Outage]), ["≥ 3.01 s"]);
    assert!(run.measure().readings[&Metric::P99].lower_bound);
}

#[test]
fn neither_blocked_clients_nor_quick_failures_hide_an_outage() {
    let mut run = run(&[(1000, 2000)], &[]);
    assert_eq!(shown(&run, [Metric::P99, Metric::P99Sent]), ["905 ms", "5.0 ms"]);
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
    assert_eq!(shown(&run, [Metric::Outage, Metric::WriteOutage]), ["1.01 s", "1.02 s"]);
}

#[test]
fn reads_do_not_hide_writes_that_wait_or_never_recover() {
    let mut run = run(&[], &[(1000, 2000)]);
    run.requests[100..200].iter_mut().step_by(2).for_each(|write| write.ended = Some(ms(2005)));
    assert_eq!(shown(&run, [Metric::Outage]), ["1.01 s"]);
    run.requests[100..].iter_mut().step_by(2).for_each(|write| write.is_ok = false);
    assert_eq!(shown(&run, [Metric::Outage]), ["≥ 9.01 s"]);
}

#[test]
fn rare_writes_are_no_outage() {
    let mut run = run(&[], &[]);
    run.requests[101..900].iter_mut().for_each(|request| request.is_write = false);
    run.requests[100].is_ok = false;
    assert_eq!(shown(&run, [Metric::Outage]), ["20 ms"]);
}

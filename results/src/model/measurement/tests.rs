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
    let run = run(&[(1000, 5130)], &[(1000, 2500), (2588, 4000)]);
    assert_eq!(shown(&run, [Metric::Outage, Metric::Recovery]), ["4.14 s", "≥ 1.14 s"]);
    let recoveries: Vec<_> =
        run.recoveries().iter().map(|recovery| Metric::Recovery.show(recovery.time)).collect();
    assert_eq!(recoveries, ["≥ 88 ms", "1.14 s"]);
}

#[test]
fn what_lasts_to_the_end_is_a_lower_bound() {
    let run = run(&[(1000, 4000), (8000, 20_000)], &[(8000, 9000)]);
    assert_eq!(shown(&run, [Metric::Outage, Metric::Recovery]), ["≥ 3.01 s", "≥ 1.00 s"]);
    assert!(run.measure().readings[&Metric::P99].lower_bound);
    assert_eq!(run.recoveries()[0].served_after, None);
}

#[test]
fn a_relapse_belongs_to_the_recovery_and_a_much_later_outage_does_not() {
    let run = run(&[(1000, 2100), (2200, 2900), (7000, 8000)], &[(1000, 2000)]);
    assert_eq!(shown(&run, [Metric::Recovery]), ["905 ms"]);
}

#[test]
fn other_nodes_do_not_hide_the_recovery_of_a_node() {
    for (served, recovery) in [(Some(ms(3500)), "1.50 s"), (None, "≥ 8.00 s")] {
        let returns = vec![NodeReturn { node: rashomon_core::NodeId(1), healed: ms(2000), served }];
        let run = Observations { returns, ..run(&[], &[(1000, 2000)]) };
        assert_eq!(shown(&run, [Metric::Outage, Metric::Recovery]), ["10 ms", recovery]);
    }
}

#[test]
fn recovery_begins_when_the_last_fault_ends() {
    let run = run(&[(1000, 3200)], &[(1000, 2000), (1500, 3000)]);
    assert_eq!(shown(&run, [Metric::Recovery]), ["205 ms"]);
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
        let seconds = [Metric::Outage, Metric::P99, Metric::Recovery]
            .map(|metric| (readings[&metric].value / 1e3).round() as u64);
        assert_eq!(seconds, [3, 3, 2]);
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
    assert_eq!(shown(&run, [Metric::Recovery]), ["≥ 8.00 s"]);
}

#[test]
fn rare_writes_are_no_outage() {
    let mut run = run(&[], &[]);
    run.requests[101..900].iter_mut().for_each(|request| request.is_write = false);
    run.requests[100].is_ok = false;
    assert_eq!(shown(&run, [Metric::Outage]), ["20 ms"]);
}

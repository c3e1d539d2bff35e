//! How a test of a program changes its mix, against a counter in a fake world.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use rashomon_core::generator::{Arrivals, MixOption};
use rashomon_core::{Call, Outcome, Reason, ReasonKind, Time};
use rashomon_results::{NoteKind, RunVerdict, Status};
use serde_json::json;

use super::programs::run_settling_program;

const MS: Duration = Duration::from_millis(1);
const TIMEOUT: Duration = Duration::from_secs(1);
const NO_FAULTS: &str = r#""time-limit":"12s","nemesis":{"kinds":[]}"#;

/// What a server knows when a request arrives.
struct Arrival {
    now: Time,
    faults: u32,
    /// The number of other requests that it has not answered yet.
    open: u32,
}

/// Tests a server that `serves` a request after some time, or else refuses it. Also returns the time of each
/// request.
fn run(fields: &str, serves: impl FnMut(Arrival) -> (Duration, bool) + 'static) -> (RunVerdict, Vec<Time>) {
    run_with_errors(ReasonKind::Overloaded, fields, serves)
}

/// The same with another kind of error.
fn run_with_errors(
    kind: ReasonKind,
    fields: &str,
    mut serves: impl FnMut(Arrival) -> (Duration, bool) + 'static,
) -> (RunVerdict, Vec<Time>) {
    let times = Rc::new(RefCell::new(Vec::new()));
    let sent = Rc::clone(&times);
    let mut answers: Vec<Time> = Vec::new();
    let mut counters = BTreeMap::<String, i64>::new();
    let verdict = run_settling_program("0s", "counter", fields, move |now, faults, call: &Call| {
        sent.borrow_mut().push(now);
        answers.retain(|time| *time > now);
        let (wait, is_served) = serves(Arrival { now, faults, open: answers.len() as u32 });
        answers.push(now + wait);
        if !is_served || wait >= TIMEOUT {
            return (wait.min(TIMEOUT), Outcome::Info(Reason { kind, text: "no answer".to_owned() }));
        }
        let counter = counters.entry(call.body["key"].to_string()).or_default();
        *counter += call.body.get("delta").and_then(serde_json::Value::as_i64).unwrap_or(0);
        let reply = json!({"type": format!("{}_ok", call.body["type"].as_str().unwrap()), "value": counter});
        (wait, Outcome::Ok(call.nodes[0], reply.as_object().unwrap().clone()))
    });
    (verdict, times.take())
}

fn fast(_: Arrival) -> (Duration, bool) {
    (MS / 50, true)
}

fn has(verdict: &RunVerdict, arrivals: Arrivals) -> bool {
    verdict.mixes.iter().any(|span| span.mix.arrivals() == arrivals)
}

fn warns_of_few_races(verdict: &RunVerdict) -> bool {
    verdict.notes.iter().any(|note| note.kind == NoteKind::FewRaces)
}

#[test]
fn the_requests_of_a_fast_server_race_only_with_mixes() {
    let (varied, times) = run(NO_FAULTS, fast);
    assert!(has(&varied, Arrivals::Bursts) && has(&varied, Arrivals::Unpaced), "{:?}", varied.mixes);
    assert!(varied.totals.overlap.unwrap().overlapping > 5_000 && !warns_of_few_races(&varied));
    assert!(times.len() < 4 * 8_000 + 12 * 500 + 2_000, "{} requests", times.len());

    let (even, _) = run(&format!(r#"{NO_FAULTS},"mixes":{{"recorded":[]}}"#), fast);
    assert!(even.mixes.is_empty() && even.status == Status::Valid && warns_of_few_races(&even));
}

#[test]
fn what_the_user_sets_never_varies() {
    let (verdict, times) = run(&format!(r#"{NO_FAULTS},"rate":200,"workload-options":{{"keys":2}}"#), fast);
    assert!(has(&verdict, Arrivals::Bursts) && !has(&verdict, Arrivals::Unpaced));
    assert!(verdict.mixes.iter().all(|span| span.mix.get(MixOption::Keys).is_none()));
    let in_main_phase = times.iter().filter(|time| verdict.totals.tested_span().contains(time)).count();
    assert!((2_300..2_500).contains(&in_main_phase), "{in_main_phase} requests in 12 s");
}

#[test]
fn a_slow_server_with_one_worker_never_times_out() {
    for cost in [MS * 20, MS * 150, MS * 400] {
        let plan = r#""time-limit":"90s","nemesis":{"kinds":[]}"#;
        let (verdict, _) = run(plan, move |arrival| (cost * (arrival.open + 1), true));
        assert!(!verdict.mixes.is_empty(), "{cost:?}");
        assert_eq!((verdict.status, verdict.totals.info), (Status::Valid, 0), "{cost:?}");
    }
}

#[test]
fn a_program_may_refuse_another_mix() {
    let plan = r#""time-limit":"40s","nemesis":{"script":[{"at":"3s","for":"1s","do":{"fault":"kill"}}]}"#;
    let (verdict, _) = run(plan, |arrival| (MS, arrival.open < 2));
    assert!(verdict.totals.info > 0 && verdict.recoveries[0].recovered.is_some());
    assert_eq!(verdict.status, Status::Valid, "{}", verdict.summary);
}

#[test]
fn server_errors_in_a_mix_are_inconclusive_if_they_repeat_before_the_next_fault() {
    let plan = r#""time-limit":"3s","nemesis":{"script":[{"at":"1s","for":"1s","do":{"fault":"kill"}}]}"#;
    for (mut errors_left, status) in [(u32::MAX, Status::Unknown), (12, Status::Valid)] {
        let (verdict, _) = run_with_errors(ReasonKind::Indeterminate, plan, move |arrival| {
            // The fault repairs the server.
            let fails = arrival.open >= 2 && arrival.faults == 0 && errors_left > 0;
            errors_left -= u32::from(fails);
            (MS, !fails)
        });
        assert_eq!(verdict.status, status, "{}", verdict.summary);
        assert_eq!(verdict.summary.contains("arrivals=bursts"), status == Status::Unknown);
    }
}

#[test]
fn errors_of_another_mix_do_not_raise_what_a_recovery_may_have() {
    let plan = r#""time-limit":"60s","nemesis":{"script":[{"at":"20s","for":"1s","do":{"fault":"kill"}}]}"#;
    let mut count = 0;
    let (verdict, _) = run(plan, move |arrival| {
        count += 1;
        (MS, arrival.open < 2 && (arrival.faults == 0 || count % 8 != 0))
    });
    assert_eq!(verdict.status, Status::Invalid, "{}", verdict.summary);
    assert!(verdict.notes.iter().all(|note| !note.text.contains("without any fault")), "{:?}", verdict.notes);
}

#[test]
fn a_relapse_is_seen_although_another_mix_was_in_use() {
    let plan = r#""time-limit":"60s","nemesis":{"script":[{"at":"1s","for":"1s","do":{"fault":"kill"}}]}"#;
    let (verdict, _) = run_with_errors(ReasonKind::Indeterminate, plan, |arrival| {
        (MS, arrival.now < Time::ZERO + MS * 9_000)
    });
    assert_eq!(verdict.status, Status::Invalid, "{}", verdict.summary);
}

#[test]
fn recorded_mixes_come_at_their_times() {
    let recorded = json!([{"at": "3s", "until": "4s", "mix": {"arrivals": "unpaced", "reads": "90%"}}]);
    let (verdict, _) = run(&format!(r#"{NO_FAULTS},"mixes":{{"recorded":{recorded}}}"#), |_| (MS * 5, true));
    let [span] = verdict.mixes[..] else { panic!("{:?}", verdict.mixes) };
    let seconds = [span.from, span.until].map(|time| time.since(verdict.totals.start).as_secs());
    assert_eq!((seconds, &*span.mix.to_string()), ([3, 4], "arrivals=unpaced reads=90%"));
}

#[test]
fn a_short_fault_does_not_fall_between_two_bursts() {
    let steps = (0..10).map(
        |step| json!({"at": format!("{}ms", 3_000 + step * 4_030), "for": "100ms", "do": {"fault": "pause"}}),
    );
    let script = json!(steps.collect::<Vec<_>>());
    let seen = Rc::new(RefCell::new(BTreeMap::new()));
    let firsts = Rc::clone(&seen);
    let plan = format!(r#""time-limit":"45s","rate":50,"nemesis":{{"script":{script}}}"#);
    let (verdict, _) = run(&plan, move |arrival| {
        firsts.borrow_mut().entry(arrival.faults).or_insert(arrival.now);
        fast(arrival)
    });
    assert_eq!(verdict.recoveries.len(), 10);
    for (number, recovery) in (1..).zip(&verdict.recoveries) {
        assert!(seen.borrow()[&number] < recovery.healed, "fault {number} saw no request");
    }
}

/// A server that sheds all load for 5 s when more than four requests are open. Returns whether it serves.
fn breaker() -> impl FnMut(&Arrival) -> bool {
    let mut open_until = Time::ZERO;
    move |arrival| {
        if arrival.open >= 4 && arrival.now >= open_until {
            open_until = arrival.now + MS * 5_000;
        }
        arrival.now >= open_until
    }
}

#[test]
fn errors_that_outlast_a_mix_do_not_enter_the_baseline() {
    let plan = r#""time-limit":"90s","nemesis":{"script":[{"at":"30s","for":"1s","do":{"fault":"kill"}}]}"#;
    let (mut serves, mut count) = (breaker(), 0);
    let (verdict, _) = run(plan, move |arrival| {
        count += 1;
        (MS, serves(&arrival) && (arrival.faults == 0 || count % 6 != 0))
    });
    assert_eq!(verdict.status, Status::Invalid, "{}", verdict.summary);
}

#[test]
fn arrivals_that_have_opened_a_circuit_breaker_do_not_come_again() {
    let mut serves = breaker();
    let plan = r#""time-limit":"60s","nemesis":{"kinds":[]}"#;
    let (verdict, _) = run(plan, move |arrival| (MS, serves(&arrival)));
    assert_eq!(verdict.status, Status::Valid, "{}", verdict.summary);
    assert_eq!(verdict.mixes.iter().filter(|span| span.mix.arrivals() != Arrivals::Even).count(), 1);
}

#[test]
fn a_rate_wins_over_a_recorded_mix() {
    let recorded = json!([{"at": "1s", "until": "9s", "mix": {"arrivals": "unpaced", "keys": 1}}]);
    let (verdict, times) = run(&format!(r#"{NO_FAULTS},"rate":100,"mixes":{{"recorded":{recorded}}}"#), fast);
    assert!(times.len() < 1_500 && verdict.mixes[0].mix.to_string() == "keys=1", "{}", times.len());
}

//! The stages of a recovery check.

use rashomon_core::generator::Invocation;

use super::*;
use crate::interpreter::fixtures::answered;

/// What a check has done.
#[derive(Default)]
struct Log {
    requests: Vec<(u64, Invocation)>,
    warnings: Vec<u64>,
    /// For how long the clients could send requests.
    unpaused: u64,
    passed: Option<u64>,
}

/// Runs a check for up to 20 s from this time, and answers its requests. After each wait in which the clients
/// could send requests, `clients` gets the time.
fn check(parts: &mut Parts, start: u64, pausing: Pausing, clients: impl Fn(&mut Parts, u64)) -> Log {
    let (mut log, mut now) = (Log::default(), start);
    parts.recovery.begin_check(at(now), Verify::Due, pausing);
    parts.judge(now);
    while now < start + 20_000 {
        log.warnings.extend(parts.recovery.announce_wait(at(now)).map(|_| now));
        let mut commands = match parts.recovery.advance_check(at(now), &parts.baseline, &mut parts.clients) {
            CheckStep::Next(commands) => commands,
            CheckStep::Passed => return Log { passed: Some(now), ..log },
            CheckStep::Failed => break,
        };
        while !commands.is_empty() {
            match commands.remove(0) {
                Command::Ask(Request { invocation, .. }) => {
                    log.requests.push((now, invocation.clone()));
                    commands.extend(
                        parts.recovery.observe_answer(answered(invocation).at(now), &mut parts.clients),
                    );
                }
                Command::Wait(duration) => {
                    let millis = u64::try_from(duration.as_millis()).unwrap();
                    now += millis;
                    if !parts.recovery.holds_clients() {
                        log.unpaused += millis;
                        clients(parts, now);
                    }
                }
                Command::Judge
                | Command::CheckHealth
                | Command::Send(_)
                | Command::Rehearse
                | Command::RunVerify => {}
            }
            parts.judge(now);
        }
    }
    log
}

#[test]
fn a_check_says_after_ten_seconds_what_it_waits_for() {
    let log = check(&mut Parts::new().after_fault(), 3_000, Pausing::Allowed, |_, _| {});
    assert_eq!((log.warnings, log.passed), (vec![13_000], None));
}

#[test]
fn a_check_waits_for_a_request_that_hangs_unless_the_fault_has_hit_it() {
    for (sent, passed) in [(HEALED - 1, 3_000), (HEALED, 4_000)] {
        let mut parts = Parts::new().after_fault();
        parts.clients.pool.begin(0, read(0).at(sent).open);
        parts.serve(3_000);
        let log = check(&mut parts, 3_000, Pausing::Allowed, |parts, now| {
            if now == 4_000 {
                parts.clients.pool.end(0, &rashomon_core::Outcome::Fail("timed out".into()));
            }
        });
        assert_eq!(log.passed, Some(passed));
    }
}

#[test]
fn a_measured_check_leaves_the_interrupted_keys_for_the_end() {
    for (pausing, writes) in [(Pausing::Allowed, 1), (Pausing::Never, 0)] {
        let mut parts = Parts::new();
        parts.baseline.add_request(
            &write(0),
            vec![(Signal::Operation("add".into()), SampleResult::Ok)],
            false,
        );
        let mut parts = parts.under_fault();
        parts.sample(&write(0).at(INJECTED).failing(TimedOut));
        parts.judge(HEALED);
        parts.serve(8_000);
        assert_eq!(check(&mut parts, 8_000, pausing, |_, _| {}).requests.len(), writes);
        assert_eq!(parts.recovery.has_interrupted_writes(), writes == 0);
    }
}

#[test]
fn a_check_shows_a_recovery_only_if_it_has_passed_with_requests_or_could_run_verify() {
    for (requests, verify, has_passed, status) in [
        (Requests::Window, Verify::Skip, true, Status::Recovered),
        (Requests::None, Verify::Due, true, Status::Recovered),
        (Requests::None, Verify::Skip, true, Status::Unchecked),
        (Requests::Window, Verify::Due, false, Status::Unchecked),
    ] {
        let mut parts = Parts::new();
        parts.open(requests);
        parts.recovery.observe_injection(FaultId(0));
        parts.recovery.begin_check(at(HEALED), verify, Pausing::Allowed);
        parts.recovery.end_check(has_passed);
        assert_eq!(parts.recovery.status(), status);
    }
}

/// A system that serves, and whose replica has given one stale answer and has then caught up.
fn with_late_replica() -> Parts {
    let mut parts = Parts::new().with_backlog().after_fault();
    parts.recovery.stale.observe(&read(0).at(2_500), Some(Time::ZERO), false);
    parts.recovery.stale.observe(&read(0).at(2_600), None, false);
    parts.serve(3_000);
    parts
}

#[test]
fn a_replica_that_has_caught_up_is_asked_for_a_new_write_until_five_seconds_after_settle() {
    let log = check(&mut with_late_replica(), 3_000, Pausing::Allowed, |parts, now| {
        parts.track(&write(7).at(now));
        parts.track(&read(7).at(now).with_value([1]));
    });
    let (written, first) = log.requests.iter().find(|(_, read)| read.key.as_deref() == Some("7")).unwrap();
    assert_eq!(first.node, Some(N1));
    assert_eq!(log.requests.last(), Some(&(written + 5_980, first.clone())));
    assert_eq!(log.passed, Some(written + 6_000));
}

#[test]
fn a_check_waits_five_seconds_for_that_write() {
    let log = check(&mut with_late_replica(), 3_000, Pausing::Allowed, |_, _| {});
    assert_eq!((log.unpaused, log.passed.is_some()), (5_000, true));
}

#[test]
fn a_stale_answer_during_a_check_is_followed_up() {
    let mut parts = Parts::new().with_backlog().after_fault();
    parts.recovery.begin_check(at(HEALED), Verify::Due, Pausing::Allowed);
    for request in [write(0).at(2_100), read(0).at(2_200).with_value([1]), read(0).at(4_000)] {
        assert!(parts.recovery.stale.next().is_none());
        parts.track(&request);
        parts.recovery.observe_freshness(&request, &mut parts.clients);
    }
    assert!(parts.recovery.stale.next().is_some());
}

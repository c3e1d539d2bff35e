//! Each exemption on its own.

use std::time::Duration;

use rashomon_core::Stall;

use crate::recovery::*;
use crate::{DeadlineKind, Guarantees, Incident, Late, OtherCause, Record, Symptom};

const TIMEOUT: Duration = Duration::from_secs(10);

/// A recovery in which a signal has this result for twice the timeout.
fn recovery(signal: &Signal, result: SampleResult, change: fn(&mut Circumstances)) -> RecoveryFacts {
    let mut timeline = Timeline::new(Time::ZERO, limits(TIMEOUT, Duration::ZERO));
    timeline.require(signal.clone(), Tally::default());
    for second in 0..=20 {
        let end = Time::ZERO + Duration::from_secs(second);
        let start = if signal.is_of_backlog() { Time::ZERO } else { end };
        timeline.add(signal, start..end, result);
    }
    let late = Late {
        deadline: DeadlineKind::Timeout(TIMEOUT),
        from: Time::ZERO,
        until: timeline.until,
        damaged: Vec::new(),
        may_refuse: false,
        refuses_since: None,
        is_intermittent: false,
        other_cause: None,
        samples: None,
    };
    let mut circumstances = Circumstances {
        late,
        mild_fault: None,
        backlog: BacklogFacts::default(),
        is_verify_skipped: false,
        evidence: Evidence::default(),
    };
    change(&mut circumstances);
    RecoveryFacts { judgement: judge(&timeline), timeline, circumstances: Some(circumstances) }
}

fn failing(signal: &Signal, change: fn(&mut Circumstances)) -> Outcome {
    recovery(signal, SampleResult::Error, change).outcome(false)
}

#[test]
fn a_crash_or_an_active_fault_may_explain_an_outage() {
    assert!(matches!(failing(&Signal::Requests, |_| {}), Outcome::Missed(_)));
    assert!(matches!(
        failing(&Signal::Requests, |run| run.late.other_cause = Some(OtherCause::Crash)),
        Outcome::Consequence
    ));
    let under_fault = failing(&Signal::Requests, |run| run.mild_fault = Some("clock n1".to_owned()));
    assert!(matches!(under_fault, Outcome::Inconclusive(Incident::FailedUnderFault { .. })));
}

#[test]
fn skipped_tests_explain_only_a_failed_verify() {
    let skipped = |signal| failing(signal, |run| run.is_verify_skipped = true);
    assert!(matches!(skipped(&Signal::Verify), Outcome::Inconclusive(Incident::VerifySkipped)));
    assert!(matches!(skipped(&Signal::Requests), Outcome::Missed(_)));
}

#[test]
fn a_verify_that_has_passed_must_fail_too_often_in_a_row_for_chance() {
    let is_missed = |passes: &[usize]| {
        let mut facts = recovery(&Signal::Verify, SampleResult::Error, |_| {});
        for &second in passes {
            facts.timeline.series[0].samples[second].result = SampleResult::Ok;
        }
        assert!(matches!(judge(&facts.timeline), Judgement::Missed(_)), "{passes:?}");
        match facts.outcome(false) {
            Outcome::Missed(_) => true,
            Outcome::Inconclusive(Incident::TooFewSamples { .. }) => false,
            other => panic!("{other:?}"),
        }
    };
    assert!(is_missed(&[]));
    assert!(is_missed(&[1, 3]));
    assert!(!is_missed(&[0, 3, 6, 9, 12, 15, 18]));
    assert!(!is_missed(&[15, 16]));
}

#[test]
fn missing_work_is_left_to_the_final_reads_unless_the_system_is_stuck_or_starved() {
    let backlog = |change| failing(&Signal::Backlog, change);
    assert!(matches!(backlog(|_| {}), Outcome::MissingWork(None)));
    assert!(matches!(backlog(|run| run.backlog.is_unrecorded = true), Outcome::MissingWork(Some(_))));
    assert!(matches!(backlog(|run| run.backlog.has_latest_writes = true), Outcome::Missed(_)));
    let starved = recovery(&Signal::Backlog, SampleResult::Error, |_| {}).outcome(true);
    assert!(matches!(starved, Outcome::Missed(_)));
}

#[test]
fn a_rate_limit_may_explain_a_failed_recovery_and_a_failed_final_check() {
    for (result, expected) in [(SampleResult::Error, (2, 0)), (SampleResult::Throttled, (0, 2))] {
        let facts = recovery(&Signal::Writes, result, |_| {});
        let mut circumstances = facts.circumstances.clone().unwrap();
        circumstances.late.samples = Some(Box::new(facts.timeline.clone()));
        let final_check =
            description::missed(&facts.timeline, &Signal::Writes, String::new(), &circumstances);
        let record =
            Record { observations: vec![final_check], failed_recoveries: vec![facts], ..Record::default() };
        let (observations, incidents) = apply(&record, Guarantees::default());
        assert_eq!((observations.len(), incidents.len()), expected);
    }
}

#[test]
fn a_failed_recovery_explains_failed_final_reads_but_hides_no_rate_limit() {
    let exemption = |result, cause| {
        let signal = Signal::FinalReads(rashomon_core::NodeId(1));
        let RecoveryFacts { timeline, circumstances, .. } = recovery(&signal, result, |_| {});
        let mut circumstances = circumstances.unwrap();
        circumstances.late.samples = Some(Box::new(timeline.clone()));
        circumstances.late.other_cause = Some(cause);
        description::missed(&timeline, &signal, String::new(), &circumstances).exemption().unwrap()
    };
    assert!(matches!(exemption(SampleResult::Error, OtherCause::FailedRecovery), Outcome::Consequence));
    assert!(matches!(
        exemption(SampleResult::Throttled, OtherCause::FailedRecovery),
        Outcome::Inconclusive(_)
    ));
}

#[test]
fn the_samples_count_and_not_the_stored_judgement() {
    let mut passed = recovery(&Signal::Requests, SampleResult::Ok, |_| {});
    let mut missed = recovery(&Signal::Requests, SampleResult::Error, |_| {});
    assert!(matches!(passed.outcome(false), Outcome::Passed));
    std::mem::swap(&mut passed.judgement, &mut missed.judgement);
    assert!(matches!(passed.outcome(false), Outcome::Inconclusive(Incident::UnconfirmedOutage)));
    assert!(matches!(missed.outcome(false), Outcome::Missed(_)));
}

#[test]
fn a_standstill_during_a_recovery_starves_it() {
    let facts = recovery(&Signal::Backlog, SampleResult::Error, |_| {});
    let stalls = [Stall::total(Time::ZERO..Time::ZERO + TIMEOUT)].into_iter().collect();
    assert!(facts.is_starved(Guarantees::default(), &Record { stalls, ..Record::default() }));
    assert!(!facts.is_starved(Guarantees::default(), &Record::default()));
}

#[test]
fn outcomes_are_placed_before_what_happened_at_the_same_time_or_later() {
    let missed = |signal, second| {
        let Outcome::Missed(mut observation) = failing(signal, |_| {}) else { panic!("{signal} was missed") };
        let Symptom::Late(late) = &mut observation.symptom else { panic!("a deadline was missed") };
        late.until = Duration::from_secs(second).into();
        *observation
    };
    // Both recoveries end at 20 s.
    let failed = [SampleResult::Error, SampleResult::Throttled];
    let record = Record {
        failed_recoveries: failed.map(|result| recovery(&Signal::Writes, result, |_| {})).into(),
        observations: [19, 20, 21].map(|second| missed(&Signal::Verify, second)).into(),
        incidents: [19, 20, 21]
            .map(|second| (Duration::from_secs(second).into(), Incident::LoadStopped))
            .into(),
        ..Record::default()
    };
    let (observations, incidents) = apply(&record, Guarantees::default());
    assert_eq!(observations.iter().position(|one| one.check != TESTS_CHECK), Some(1));
    assert_eq!(incidents.iter().position(|(_, incident)| *incident != Incident::LoadStopped), Some(1));
}

#[test]
fn a_missed_recovery_is_intermittent_if_the_signal_has_worked_since_the_fault() {
    let is_intermittent = |first| {
        let mut facts = recovery(&Signal::Writes, SampleResult::Error, |_| {});
        facts.timeline.series[0].samples[0].result = first;
        let Outcome::Missed(observation) = facts.outcome(false) else { panic!("the writes have failed") };
        matches!(observation.symptom, Symptom::Late(Late { is_intermittent: true, .. }))
    };
    assert_eq!([SampleResult::Error, SampleResult::Ok].map(is_intermittent), [false, true]);
}

#[test]
fn each_signal_has_its_anomaly_and_its_sentence() {
    let node = rashomon_core::NodeId(2);
    let circumstances = recovery(&Signal::Writes, SampleResult::Error, |_| {}).circumstances.unwrap();
    let backlog = BacklogFacts { waiting: 3, ..BacklogFacts::default() };
    let describe = |(signal, errors): (Signal, u64)| {
        let timeline = recovery(&signal, SampleResult::Error, |_| {}).timeline;
        let outage = Outage { signal, since: Time::ZERO, results: Tally { total: 9, errors } };
        let symptom = description::symptom(&timeline, &outage, backlog);
        let name = description::missed(&timeline, &outage.signal, String::new(), &circumstances).anomaly.name;
        format!("{name}: {symptom}")
    };
    let outages = [
        (Signal::Ready(node), 9),
        (Signal::Health(node), 9),
        (Signal::Health(node), 5),
        (Signal::Requests, 9),
        (Signal::Requests, 5),
        (Signal::Verify, 9),
        (Signal::Verify, 5),
        (Signal::Backlog, 9),
        (Signal::FreshReads, 5),
    ];
    let expected = [
        "not-ready: n2 was not ready for 20 s",
        "slow-recovery: n2 failed its own health check for 20 s",
        "slow-recovery: 5 of 9 health checks of n2 failed in 20 s, and 0 of 0 before the first fault",
        "slow-recovery: no request succeeded for 20 s",
        "slow-recovery: 5 of 9 requests failed in 20 s, and 0 of 0 before the first fault",
        "verify-failed: `verify` kept failing for 20 s (`recovery-timeout`)",
        "verify-failed: 5 of 9 runs of `verify` failed in 20 s, and 0 of 0 before the first fault",
        "no-progress: no work was done for 20 s (`settle` plus `recovery-timeout`), and 3 acknowledged writes \
         stayed invisible",
        "stale-answers: for 20 s (`settle` plus `recovery-timeout`), 5 of 9 reads lacked a write that the same \
         node had shown before",
    ];
    assert_eq!(outages.map(describe), expected);
}

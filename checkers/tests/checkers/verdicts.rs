//! Assertions about the verdicts on hand-written histories.

use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, by_name};
use rashomon_core::{Cause, Validity, Verdict};

/// The verdict of the checker with this name.
pub(crate) fn check(checker: &str, text: &str) -> Verdict {
    by_name(checker).expect("a checker").check(&history(text), &Budget::unlimited())
}

/// The verdict is invalid, with these anomalies and their events.
#[track_caller]
pub(crate) fn assert_invalid(checker: &str, text: &str, anomalies: &[(&str, &[u64])]) -> Verdict {
    let verdict = check(checker, text);
    assert_eq!(verdict.valid, Validity::Invalid, "{verdict:?}");
    let found: Vec<(&str, &[u64])> =
        verdict.anomalies.iter().map(|anomaly| (anomaly.name.as_str(), anomaly.events.as_slice())).collect();
    assert_eq!(found, anomalies, "{verdict:?}");
    verdict
}

/// The verdict is invalid, and its first anomaly has this name, these events and this reason.
#[track_caller]
pub(crate) fn assert_anomaly(verdict: &Verdict, name: &str, events: &[u64], because: &str) {
    assert_eq!(verdict.valid, Validity::Invalid, "{verdict:?}");
    let anomaly = &verdict.anomalies[0];
    assert_eq!((anomaly.name.as_str(), anomaly.because.as_str()), (name, because));
    assert_eq!(anomaly.events, events);
}

/// The verdict is valid.
#[track_caller]
pub(crate) fn assert_valid(checker: &str, text: &str) -> Verdict {
    let verdict = check(checker, text);
    assert_is_valid(&verdict);
    verdict
}

#[track_caller]
pub(crate) fn assert_is_valid(verdict: &Verdict) {
    assert_eq!(verdict.valid, Validity::Valid, "{verdict:?}");
}

/// The verdict is unknown, and its summary contains this reason.
#[track_caller]
pub(crate) fn assert_unknown(checker: &str, text: &str, reason: &str) -> Verdict {
    let verdict = check(checker, text);
    assert_eq!(verdict.valid, Validity::Unknown, "{verdict:?}");
    let is_vacuous = verdict.unknown.iter().all(|text| text.starts_with("too little tested"));
    assert_eq!(verdict.cause == Some(Cause::Vacuous), is_vacuous, "{verdict:?}");
    assert!(verdict.summary.contains(reason), "{}", verdict.summary);
    verdict
}

/// The verdict is unknown when the budget of time or memory has run out.
#[track_caller]
pub(crate) fn assert_respects_budget(checker: &str, text: &str) {
    let check = |bytes: usize, expired: bool| {
        let expired = || expired;
        by_name(checker).expect("a checker").check(&history(text), &Budget::new(bytes, &expired))
    };
    let late = check(usize::MAX, true);
    assert_eq!(
        (late.valid, late.summary.contains("time budget exhausted")),
        (Validity::Unknown, true),
        "{late:?}"
    );
    let large = check(0, false);
    assert_eq!([late.cause, large.cause], [Some(Cause::Budget); 2]);
    assert_eq!(
        (large.valid, large.summary.contains("memory budget exhausted")),
        (Validity::Unknown, true),
        "{large:?}"
    );
}

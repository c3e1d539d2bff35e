//! Recorded timelines of small programs whose flaws are known.
//!
//! `timelines/README.md` explains how to record a timeline.

use std::fs::File;
use std::path::Path;

use flate2::read::GzDecoder;
use serde_json::Value;

use crate::recovery::{Doubt, Judgement, Timeline, judge};

/// The judgement of a recorded timeline, in words.
fn judged(name: &str) -> String {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("timelines/{name}.json.gz"));
    let text = std::io::read_to_string(GzDecoder::new(File::open(file).unwrap())).unwrap();
    let mut line: Value = serde_json::from_str(&text).unwrap();
    let timeline: Timeline = serde_json::from_value(line["timeline"].take()).unwrap();
    match judge(&timeline) {
        Judgement::At(time) => format!("recovered after {} s", time.since(timeline.healed).as_secs()),
        Judgement::Pending(signal) => format!("pending: {signal}"),
        Judgement::Missed(outage) => format!("missed: {}", outage.signal),
        Judgement::NoEvidence(outage, Doubt::Undecided) => format!("undecided: {}", outage.signal),
        Judgement::NoEvidence(_, Doubt::RateLimit) => "rate limit".to_owned(),
    }
}

#[test]
fn correct_programs_recover() {
    // A circuit breaker stays open for 60 s.
    assert_eq!(judged("breaker"), "recovered after 60 s");
    // A worker backs off exponentially during a long outage.
    assert_eq!(judged("backoff"), "recovered after 32 s");
    // A page takes 0.3 s, and one connection is reset.
    assert_eq!(judged("share-valid"), "recovered after 0 s");
    // A worker with a health check reconnects after a partition.
    assert_eq!(judged("worker"), "recovered after 0 s");
}

#[test]
fn broken_programs_do_not() {
    // An API never reconnects to its database.
    assert_eq!(judged("no-reconnect"), "missed: `create`");
    // A background thread dies, and requests fail 30 s later.
    assert_eq!(judged("dead-thread-proof"), "missed: `home`");
    // One of two connections in a pool stays broken, and a page takes 0.3 s.
    assert_eq!(judged("half-fails-slow-page"), "missed: requests");
    // One of eight connections stays broken.
    assert_eq!(judged("an-eighth-fails"), "missed: requests");
    // Every second `verify` fails.
    assert_eq!(judged("verify-by-luck"), "missed: `verify`");
    // A replica stops following its primary.
    assert_eq!(judged("stale-replica"), "missed: acknowledged work at n2");
    // A worker hangs, and only its health check shows that.
    assert_eq!(judged("stuck-worker"), "missed: health check of n3");
}

#[test]
fn a_slow_recovery_is_a_violation_only_after_the_timeout() {
    // The timeout is 4 s.
    assert_eq!(judged("store-then-recovers-in-2s"), "recovered after 2 s");
    assert_eq!(judged("store-then-recovers-in-7s"), "missed: `write`");
}

#[test]
fn a_lasting_share_of_new_errors_is_a_violation() {
    // After its restart, the store answers every third request with status 500.
    assert_eq!(judged("store-then-broken-pool"), "missed: requests");
}

#[test]
fn doubtful_programs_have_no_verdict() {
    // The test has used up a quota of 100 requests.
    assert_eq!(judged("rate-limit"), "rate limit");
}

//! The trace in the page. `.ci/scripts/step-through` tests what a browser makes of it.

use std::io::{BufRead, BufReader};

use base64::prelude::{BASE64_STANDARD, Engine};
use flate2::read::GzDecoder;
use rashomon_core::{History, NodeId, Time, Trace, TraceEvent, Value, Verdict};
use rashomon_report::{Parts, render_parts};
use rashomon_results::{Ended, EntryInfo, Finding, RunVerdict, Shrunk, Size, Totals};
use serde_json::{from_value, json};

/// The page of a run whose invariant was violated at `at`.
fn page(events: &[TraceEvent], at: u64, shrunk: Option<&Shrunk>) -> String {
    let anomaly = json!({"name": "two-leaders", "because": "", "events": [], "details": {"time": at}});
    page_of(events, &History::default(), anomaly, shrunk)
}

fn page_of(events: &[TraceEvent], history: &History, anomaly: Value, shrunk: Option<&Shrunk>) -> String {
    let checkers = vec![Verdict::invalid("invariants", "", vec![from_value(anomaly).unwrap()])];
    let mut verdict = RunVerdict::new(checkers, vec![], vec![], Totals::of(history), Ended::TimeLimit);
    verdict.unused_known.push(EntryInfo {
        place: "a.toml:1".into(),
        signature: "crash".into(),
        reason: String::new(),
    });
    let trace = Trace { events: events.to_vec() };
    render_parts(&Parts {
        verdict: Some(&verdict),
        trace: Some(&trace),
        shrunk,
        ..Parts::new("a run", history)
    })
}

fn lines(page: &str) -> Vec<Value> {
    let text = page.split_once("data-gzip=\"").unwrap().1.split_once('"').unwrap().0;
    let bytes = BASE64_STANDARD.decode(text).unwrap();
    let lines = BufReader::new(GzDecoder::new(&bytes[..])).lines();
    lines.map(|line| serde_json::from_str(&line.unwrap()).unwrap()).collect()
}

fn unpack(page: &str) -> Trace {
    Trace { events: from_value(lines(page).into()).unwrap() }
}

fn state(at: u64, fields: Value, full: bool) -> TraceEvent {
    TraceEvent::State { at: Time(at), node: NodeId(1), fields: from_value(fields).unwrap(), full }
}

fn lost_message(at: u64, text: &str) -> TraceEvent {
    let message = json!({"what": "message", "at": at, "link": {"from": "n1", "to": "n2"}, "sequence": at,
        "arrivals": [], "fate": ["lost"], "kind": "vote", "text": text});
    from_value(message).unwrap()
}

#[test]
fn a_small_trace_is_in_the_page_as_a_whole() {
    let events = [state(1, json!({"term": 1}), true), lost_message(2, "</script>"), lost_message(3, "")];
    for at in 0..5 {
        let page = page(&events, at, None);
        assert_eq!(unpack(&page).events, events);
        assert!(!page.contains("This page omits"));
    }
}

/// Messages that are too large for the page, since random text cannot be compressed.
fn noise() -> Vec<TraceEvent> {
    let mut random = 1_u64;
    let mut byte = || {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        random.to_be_bytes()[0]
    };
    let mut text = || BASE64_STANDARD.encode((0..2000).map(|_| byte()).collect::<Vec<_>>());
    (3..900).map(|at| lost_message(at, &text())).collect()
}

#[test]
fn a_large_trace_keeps_the_anomaly_with_its_states_and_counts_the_rest() {
    let mut events = vec![
        TraceEvent::Boot { at: Time(0), node: NodeId(1), incarnation: 1 },
        state(1, json!({"role": "leader", "term": 1}), true),
        state(2, json!({"term": 2}), false),
    ];
    events.extend(noise());
    let page = page(&events, 600, None);
    let kept = unpack(&page);
    assert!(page.len() < 2_000_000, "{} bytes", page.len());

    let [TraceEvent::Gap { until, .. }, boot, known, messages @ .., TraceEvent::Gap { .. }] =
        &kept.events[..]
    else {
        panic!("a gap is missing");
    };
    assert_eq!(*boot, events[0]);
    assert_eq!(*known, state(until.0, json!({"role": "leader", "term": 2}), true));
    assert!(messages.contains(&events[300]) && messages.contains(&events[650]));
    assert_eq!(kept.left_out() + 1 + messages.len() as u64, 900);
    assert!(page.contains(&format!("This page omits {} events", kept.left_out())));
}

#[test]
fn the_key_of_an_anomaly_links_to_a_trail_that_remains_in_a_gap() {
    let read = json!({"index": 0, "time": 5000, "type": "invoke", "process": 0, "f": "read", "key": "cart"});
    let history = History::new(vec![from_value(read).unwrap()]).unwrap();
    let log = |text| TraceEvent::log(Time(2), NodeId(1), text);
    let events = [vec![lost_message(1, "cart"), log("drops cart"), log("other")], noise()].concat();
    let anomaly = json!({"name": "lost", "because": "", "key": "cart", "events": [0]});
    let page = page_of(&events, &history, anomaly, None);
    assert!(page.contains("href=\"#t=0.000005&amp;trail=0\""));

    let lines = lines(&page);
    assert_eq!(lines[0]["what"], "gap");
    assert_eq!([&lines[1]["text"], &lines[2]["text"]], ["cart", "drops cart"]);
    assert_eq!([&lines[1]["trails"], &lines[2]["trails"]], [&json!([0]); 2]);
    assert!(lines.iter().all(|line| line["text"] != "other"));
}

#[test]
fn what_remains_after_shrinking_links_to_its_moment() {
    let shrunk = |unfinished| Shrunk {
        finding: Finding { checker: "invariants".into(), anomaly: "two-leaders".into() },
        seed: 7,
        command: "rashomon sim raft --seed 7".into(),
        before: Size { faults: 1234, ..Size::default() },
        after: Size { faults: 2, ..Size::default() },
        attempts: 88,
        took_ms: 1500,
        unfinished,
    };
    let events = [lost_message(2000, ""), lost_message(9000, "")];
    let minimal = page(&events, 5000, Some(&shrunk(false)));
    for text in ["What the failure needs", "href=\"#t=0.000002\">message vote", "<s>1,234</s> 2"] {
        assert!(minimal.contains(text), "{text}");
    }
    assert!(!minimal.contains("#t=0.000009"), "a message after the anomaly is no cause");
    assert!(!page(&events, 5000, Some(&shrunk(true))).contains("What the failure needs"));
}

#[test]
fn evidence_comes_before_housekeeping() {
    let page = page(&[], 1, None);
    let parts = ["id=\"anomaly\"", "id=\"steps\"", "a.toml:1 matched nothing"];
    assert!(parts.map(|text| page.find(text).expect(text)).is_sorted());
}

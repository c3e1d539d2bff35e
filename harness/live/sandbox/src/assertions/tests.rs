use proptest::prelude::*;
use random_lines::lines;
use rashomon_core::AssertionStatus::{Held, NeverTrue, NotReached, Violated};
use serde_json::json;

use super::*;

fn assertion(message: &str, kind: &str, [must_hit, hit, condition]: [bool; 3]) -> Value {
    json!({"antithesis_assert": {
        "message": message, "assert_type": kind, "must_hit": must_hit, "hit": hit, "condition": condition,
        "location": {"file": "kv.py", "begin_line": 7}, "details": {"key": 3},
    }})
}

fn false_always() -> Value {
    assertion("sorted\u{1b}", "always", [true, true, false])
}

fn read(lines: impl IntoIterator<Item = impl ToString>) -> (SdkFindings, Vec<Notice>) {
    let mut findings = SdkFindings::default();
    let notices =
        lines.into_iter().flat_map(|line| findings.observe(Time(1), NodeId(1), &line.to_string())).collect();
    (findings, notices)
}

#[test]
fn each_kind_of_assertion_has_its_meaning() {
    for (kind, flags, status, never_held) in [
        ("always", [true, false, false], NotReached, true),
        ("always", [true, true, true], Held, false),
        ("always", [true, true, false], Violated, false),
        ("always", [false, false, false], NotReached, false),
        ("always", [false, true, false], Violated, false),
        ("sometimes", [true, true, false], NeverTrue, true),
        ("sometimes", [true, true, true], Held, false),
        ("reachability", [true, false, true], NotReached, true),
        ("reachability", [true, true, true], Held, false),
        ("reachability", [false, false, false], NotReached, false),
        ("reachability", [false, true, false], Violated, false),
    ] {
        // After a restart, the assertion is declared again.
        let (findings, notices) =
            read([flags, flags, [flags[0], false, false]].map(|flags| assertion("a", kind, flags)));
        let found: Vec<_> = findings.assertions.values().map(|one| (one.status, one.never_held())).collect();
        assert_eq!(found, [(status, never_held)], "{kind} {flags:?}");
        assert_eq!(notices.len(), usize::from(status == Violated));
    }
}

#[test]
fn a_line_may_have_the_messages_of_several_threads() {
    let (findings, notices) =
        read([format!(r#"{{"antithesis_sdk":{{}}}}{{"vote":{{"term":3}}}}{}"#, false_always())]);
    let [Notice::Event(_, event), Notice::Assertion(_, report)] = &notices[..] else { panic!("{notices:?}") };
    assert_eq!((event.probe.as_str(), event.number("term")), ("vote", Some(3)));
    assert_eq!(report, "always \"sorted \" at kv.py:7 was false");
    assert_eq!(findings.violations[0].details, json!({"key": 3}));
}

#[test]
fn a_flood_hides_neither_a_violation_nor_a_rare_event() {
    let assertions = (0..3000).map(|number| assertion(&number.to_string(), "always", [true; 3]));
    let events =
        (0..3000).map(|_| json!({"tick": {}})).chain((0..3000).map(|name| json!({name.to_string(): 1})));
    let (findings, notices) = read(assertions.chain(events).chain([false_always()]));
    assert_eq!((findings.assertions.len(), findings.violations.len()), (MAX_ASSERTIONS + 1, 1));
    assert_eq!(notices.len(), MAX_EVENTS as usize + MAX_NAMES);
}

#[test]
fn long_or_deep_details_become_a_short_string() {
    for details in [json!(vec!["é"; 9000]), (0..120).fold(json!(1), |inner, _| json!([inner]))] {
        let mut line = false_always();
        line[message::ASSERTION]["details"] = details;
        assert!(read([line]).0.violations[0].details.as_str().unwrap().len() <= 2000);
    }
}

#[test]
fn an_unreadable_assertion_makes_the_findings_incomplete() {
    let torn = r#"{"antithesis_assert":{"details":""#;
    let long = torn.to_owned() + &"x".repeat(MAX_LINE);
    for (line, is_incomplete) in
        [("hello", false), (torn, false), (&long, true), (r#"{"antithesis_assert":7}"#, true)]
    {
        let (findings, _) = read([line]);
        assert_eq!((findings.malformed, findings.is_incomplete), (1, is_incomplete), "{line:.50}");
    }
}

proptest! {
    #[test]
    fn no_random_line_panics_or_is_a_violation(line in lines(&["antithesis_assert", "vote", ""])) {
        prop_assert!(read([String::from_utf8_lossy(&line)]).0.violations.is_empty());
    }
}

//! Tests of the space-time diagram: its causes, drawn events and omissions.

use std::time::Duration;

use rashomon_core::{
    Anomaly, AnswerKind, EndCause, History, Kind, Link, Map, NodeId, Op, ProbeRecord, Process, Time, Trace,
    TraceEvent, Verdict,
};
use rashomon_results::report::{Parts, render_parts};
use rashomon_results::{Ended, Finding, RunVerdict, Shrunk, Size, Totals};

const LINK: Link = Link { from: NodeId(1), to: NodeId(2) };

fn at(milliseconds: u64) -> Time {
    Time(milliseconds * 1_000_000)
}

fn op(index: u64, time: u64, kind: Kind, f: &str) -> Op {
    Op {
        index,
        time: at(time),
        kind,
        process: Process::Client(index / 2),
        f: f.into(),
        value: rashomon_core::Value::Null,
        key: Some("x".into()),
        error: None,
        node: Some("n1".into()),
    }
}

fn message(time: u64, sequence: u64, arrives: Option<u64>, text: &str) -> TraceEvent {
    TraceEvent::Message {
        at: at(time),
        link: LINK,
        sequence,
        arrivals: arrives.map(at).into_iter().collect(),
        fate: if arrives.is_none() { vec!["cut".into()] } else { Vec::new() },
        text: text.into(),
    }
}

fn events() -> Vec<TraceEvent> {
    let leader = ProbeRecord::new("leader").with("term", 3);
    vec![
        TraceEvent::Boot { at: at(0), node: NodeId(1), incarnation: 1 },
        TraceEvent::Boot { at: at(0), node: NodeId(2), incarnation: 1 },
        TraceEvent::Timer { at: at(1), node: NodeId(1), timer: "Election".into() },
        message(1, 0, Some(2), "Vote { term: Term(3) }"),
        TraceEvent::Durable { at: at(3), node: NodeId(2), writes: 1 },
        TraceEvent::Probe { at: at(4), node: NodeId(1), probe: leader },
        message(5, 1, None, "Append { term: Term(3), entries: [] }"),
        TraceEvent::End { at: at(6), node: NodeId(2), cause: EndCause::PowerFailed },
        message(6, 2, Some(7), "Append { term: Term(3), entries: [1] }"),
        TraceEvent::Undelivered { at: at(7), link: LINK, sequence: 2, because: "the node was down".into() },
        TraceEvent::Boot { at: at(9), node: NodeId(2), incarnation: 2 },
        TraceEvent::Request {
            at: at(10),
            process: 0,
            node: NodeId(1),
            attempt: 1,
            arrives: Some(at(11)),
            sequence: 0,
            fate: Vec::new(),
            text: "Read".into(),
        },
        TraceEvent::Answer {
            at: at(12),
            process: 0,
            node: NodeId(1),
            attempt: 1,
            arrives: Some(at(13)),
            sequence: 0,
            fate: Vec::new(),
            kind: AnswerKind::Ok,
            text: "Reply({})".into(),
        },
        message(14, 3, Some(15), "Late { term: Term(3) }"),
    ]
}

fn page(events: Vec<TraceEvent>, left_out: u64, text: &str) -> String {
    page_of(events, left_out, text, true)
}

fn page_of(events: Vec<TraceEvent>, left_out: u64, text: &str, unfinished: bool) -> String {
    let history = History::new(vec![op(0, 10, Kind::Invoke, text), op(1, 13, Kind::Ok, text)]).unwrap();
    let anomaly = Anomaly {
        name: "stale-read".into(),
        key: Some("x".into()),
        events: vec![0, 1],
        evidence: vec![],
        because: "it is stale".into(),
        details: Map::new(),
    };
    let checkers = vec![Verdict::invalid("register", "stale-read", vec![anomaly])];
    let verdict = RunVerdict::new(checkers, vec![], vec![], Totals::of(&history), Ended::TimeLimit);
    let shrunk = Shrunk {
        finding: Finding { checker: "register".into(), anomaly: "stale-read".into() },
        seed: 7,
        command: "rashomon sim raft --seed 7".into(),
        before: Size { faults: 1234, ops: 4321, lasts: Duration::from_secs(15), ..Size::default() },
        after: Size { faults: 2, ops: 1, lasts: Duration::from_millis(16), ..Size::default() },
        attempts: 88,
        took_ms: 1500,
        unfinished,
    };
    let trace = Trace { events, left_out };
    render_parts(&Parts {
        verdict: Some(&verdict),
        trace: Some(&trace),
        shrunk: Some(&shrunk),
        ..Parts::new("a run", &history)
    })
}

fn section(page: &str) -> &str {
    let (_, rest) = page.split_once("<section id=\"story\">").expect("the page has the section");
    rest.split_once("</section>").unwrap().0
}

#[test]
fn every_client_and_node_has_a_lane_and_every_event_a_mark() {
    let page = page(events(), 5, "read");
    let section = section(&page);
    for lane in ["client 0", ">n1<", ">n2<"] {
        assert!(section.contains(lane), "{lane}");
    }
    let classes = [
        ("class=\"timer\"", 2),
        ("class=\"durable\"", 2),
        ("class=\"pill report\"", 2),
        ("class=\"pill down\"", 1),
        ("class=\"pill up\"", 3),
        ("class=\"message\"", 3),
        ("class=\"message gone\"", 1),
        ("class=\"message touched gone\"", 2),
        ("class=\"request\"", 4),
        ("class=\"op ok core impossible\"", 1),
        ("class=\"downtime dead\"", 2),
        ("class=\"fault rule anomaly\"", 1),
    ];
    // Most classes also have an example in the legend, and the heads of arrows have a class, too.
    for (class, count) in classes {
        assert_eq!(section.matches(class).count(), count, "{class}");
    }
    for words in
        ["leader term 3", "Vote term 3", "Append term 3", "power failed", "restarts", "the node was down"]
    {
        assert!(section.contains(words), "{words}");
    }
    assert!(section.contains("Not drawn: 6 later events"), "{section}");
    assert!(!section.contains("Late"), "events after the anomaly are not drawn");
    assert!(
        section.contains("<s>1,234</s> 2") && section.contains("the time was up before everything was tried")
    );
}

#[test]
fn causes_come_first_and_what_remains_after_shrinking_is_needed() {
    let unfinished = page(events(), 0, "read");
    assert!(!unfinished.contains("What the failure needs"));
    let page = page_of(events(), 0, "read", false);
    let (before, after) = section(&page).split_once("class=\"spacetime\"").unwrap();
    let (_, causes) = before.split_once("What the failure needs").unwrap();
    let read = causes.find("client 0: read on key x").expect("the operation is a cause");
    assert!(read < causes.find("stale-read is detected").unwrap());
    assert!(after.contains("n2 loses power"));
}

#[test]
fn refused_requests_are_one_mark() {
    let refused = |attempt: u64| {
        let text = "Error(RpcError { code: X, text: \"not the leader\", hint: None })".to_owned();
        let (at, node) = (Time(10_000_000 + attempt * 1000), NodeId(2));
        [
            TraceEvent::Request {
                at,
                process: 0,
                node,
                attempt,
                arrives: Some(at),
                sequence: attempt,
                fate: Vec::new(),
                text: "Read".into(),
            },
            TraceEvent::Answer {
                at,
                process: 0,
                node,
                attempt,
                arrives: Some(at),
                sequence: attempt,
                fate: Vec::new(),
                kind: AnswerKind::Error("not the leader".into()),
                text,
            },
        ]
    };
    let mut events = events();
    events.splice(11..11, (10..13).flat_map(refused));
    // The attempt that succeeds comes last.
    if let TraceEvent::Request { at, .. } = &mut events[17] {
        *at = Time(10_500_000);
    }
    let page = page(events, 0, "read");
    assert!(section(&page).contains(">3 × not the leader</text>"));
    assert_eq!(
        section(&page).matches("class=\"request\"").count(),
        4,
        "the successful attempt and the legend"
    );
}

#[test]
fn only_the_last_messages_of_a_long_trace_are_drawn() {
    let mut events = events();
    let busy = (0..5_000).map(|number| {
        let mut text = format!("Busy {{ number: {number} }}");
        text.push_str(&"x".repeat(200));
        TraceEvent::Message {
            at: Time(9_100_000 + number * 100),
            link: LINK,
            sequence: 10 + number,
            arrivals: vec![Time(9_100_500 + number * 100)],
            fate: vec!["delayed".into()],
            text,
        }
    });
    events.splice(11..11, busy);
    let page = page(events, 0, "read");
    assert!(page.len() < 1 << 20, "{} bytes", page.len());
    assert!(section(&page).contains("earlier messages, up to"), "{}", page.len());
}

#[test]
fn text_of_a_trace_is_never_markup() {
    let evil = "<img src=x onerror=alert(1)>\"'";
    let mut events = events();
    events.insert(0, message(1, 9, Some(2), evil));
    events.insert(
        0,
        TraceEvent::Probe { at: at(1), node: NodeId(1), probe: ProbeRecord::new(evil).with(evil, evil) },
    );
    events.insert(0, TraceEvent::Timer { at: at(1), node: NodeId(1), timer: evil.into() });
    events.insert(0, TraceEvent::End { at: at(1), node: NodeId(1), cause: EndCause::Crashed(evil.into()) });
    let page = page(events, 0, evil);
    assert!(section(&page).contains("onerror") && !page.contains("<img"));
}

#[test]
fn without_a_trace_the_section_is_missing() {
    let page = render_parts(&Parts::new("a run", &History::default()));
    assert!(!page.contains("id=\"story\"") && !page.contains("href=\"#story\""));
}

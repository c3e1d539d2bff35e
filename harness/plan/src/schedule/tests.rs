//! Tests of schedule files: round trips and error messages.

use std::collections::BTreeMap;

use rashomon_core::Value;
use rashomon_results::{Finding, Size};

use super::*;

const GOOD: &str = r#"{
  "version": 1,
  "plan": {"version":1,"system":"raft","nodes":3,"workload":"register","time-limit":"2s","seed":7},
  "faults": [
    {"id":4,"at":"500ms","until":"700ms","fault":{"fault":"kill"},"disruption":{"do":"kill","nodes":["n2"]}}
  ],
  "ops": [
    {"at":"400ms","process":0,"node":"n1","f":"write","key":"0","value":1},
    {"at":"450ms","process":1,"node":"n3","f":"read","key":"0"}
  ],
  "messages": [
    {"from":"n1","to":"n2","sequence":3,"fate":"drop"},
    {"from":"n1","to":"n2","sequence":4,"fate":{"deliver":"3ms"}},
    {"from":"n2","to":"n1","sequence":4,"fate":"pass"}
  ]
}
"#;

fn refused(from: &str, to: &str) -> String {
    let text = GOOD.replacen(from, to, 1);
    assert_ne!(text, GOOD, "{from} is not there");
    parse("schedule.json", &text).unwrap_err().to_string()
}

#[test]
fn a_written_schedule_can_be_read() {
    let mut schedule = parse("schedule.json", GOOD).unwrap();
    assert_eq!((schedule.faults().len(), schedule.ops.len(), schedule.messages.len()), (1, 2, 3));
    assert_eq!(schedule.ops[1].invocation, Invocation::new("read", "0", Value::Null));
    assert_eq!(schedule.clients(), [(0, NodeId(1)), (1, NodeId(3))]);
    let link = Link { from: NodeId(1), to: NodeId(2) };
    assert_eq!(schedule.messages[&(link, 4)], Override::Deliver(Duration::from_millis(3)));
    schedule.shrunk = Some(Shrunk {
        finding: Finding { checker: "set".into(), anomaly: "lost-element".into() },
        seed: 7,
        command: "rashomon sim raft --seed 7".into(),
        before: Size { faults: 9, ..Size::default() },
        after: Size { faults: 1, lasts: Duration::from_millis(12), ..Size::default() },
        attempts: 99,
        took_ms: 1234,
        unfinished: false,
    });
    let text = schedule.to_text();
    let again = parse("schedule.json", &text).unwrap();
    assert_eq!(
        (again.faults(), &again.ops, &again.messages),
        (schedule.faults(), &schedule.ops, &schedule.messages)
    );
    assert_eq!((again.shrunk.clone(), again.to_text()), (schedule.shrunk.clone(), text));
    let empty = Schedule { ops: Vec::new(), messages: BTreeMap::new(), ..schedule.with_faults(Vec::new()) };
    assert_eq!(parse("schedule.json", &empty.to_text()).unwrap().clients(), []);
}

#[test]
fn errors_name_file_line_and_reason() {
    let cases = [
        ("\"version\": 1", "\"version\": 99", "schedule.json:2: version 99 of the schedule format"),
        ("\"ops\"", "\"opps\"", "schedule.json:7: unknown field `opps`"),
        ("\"raft\"", "\"rafft\"", "schedule.json:3: unknown system `rafft`; did you mean `raft`?"),
        ("\"nodes\":3", "\"nodes\":\"x\"", "schedule.json:3: invalid type"),
        (
            "\"seed\":7",
            "\"nemesis\":{\"kinds\":[]}",
            "schedule.json:3: the faults of a schedule stand in its `faults`",
        ),
        ("[\"n2\"]", "[\"n4\"]", "schedule.json:5: there is no n4: the nodes are n1 to n3"),
        ("[\"n2\"]", "[\"x\"]", "schedule.json:5: `x` is not a node"),
        ("700ms", "300ms", "schedule.json:5: it ends before it starts"),
        ("\"at\":\"500ms\"", "\"at\":\"soon\"", "schedule.json:5: "),
        ("\"read\"", "\"raed\"", "schedule.json:9: unknown op `raed` of register; did you mean `read`?"),
        ("\"n3\"", "\"n5\"", "schedule.json:9: there is no n5"),
        ("450ms", "350ms", "schedule.json:9: operations must be in order of time"),
        (
            "\"process\":1,",
            "\"process\":18446744073709551615,",
            "schedule.json:9: process 18446744073709551615; at most",
        ),
        ("\"process\":1,", "", "schedule.json:9: missing field `process`"),
        (
            "\"sequence\":4,\"fate\":{",
            "\"sequence\":3,\"fate\":{",
            "schedule.json:13: another entry has the same message",
        ),
        ("\"pass\"", "\"vanish\"", "schedule.json:14: unknown variant `vanish`"),
        ("3ms", "3years", "schedule.json:13: it arrives more than a day later"),
        ("]\n}", "]", "schedule.json:16: EOF"),
    ];
    for (from, to, expected) in cases {
        let error = refused(from, to);
        assert!(error.starts_with(expected), "{to}: {error}");
    }
    let twice = refused(
        "\"faults\": [",
        "\"faults\": [\n{\"id\":4,\"at\":\"1ms\",\"fault\":{\"fault\":\"kill\"},\"disruption\":{\"do\":\"kill\",\"nodes\":[]}},",
    );
    assert_eq!(twice, "schedule.json:6: another fault has the id 4");
    assert!(parse("schedule.json", "").unwrap_err().to_string().starts_with("schedule.json:1: EOF"));
    let huge = refused(
        "\"do\":\"kill\",\"nodes\":[\"n2\"]",
        "\"do\":\"slow-disk\",\"nodes\":[],\"at-least\":\"1ms\",\"at-most\":\"900years\"",
    );
    assert_eq!(huge, "schedule.json:5: it takes longer than a day");
}

#[test]
fn a_schedule_takes_no_options_from_the_plan_of_its_bug() {
    let flags =
        crate::parse("plan", r#"{"version": 1, "system": "ceph", "bugs": ["divergent-entries-kept"]}"#)
            .unwrap();
    let mut plan = crate::Request::new(flags).resolve_or(1).unwrap();
    assert!(!std::mem::take(&mut plan.values.options).is_empty());
    assert!(parse("schedule", &Schedule::generated(plan).to_text()).unwrap().plan.options.is_empty());
}

#[test]
fn what_follows_a_removed_span_moves_forward() {
    let ms = Duration::from_millis;
    let schedule = parse("schedule.json", GOOD).unwrap();
    let shorter = schedule.without(ms(420)..ms(600));
    assert_eq!(Vec::from_iter(shorter.ops.iter().map(|op| op.at)), [ms(400)]);
    assert_eq!((shorter.faults()[0].at, shorter.faults()[0].until), (ms(420), Some(ms(520))));
    assert_eq!(shorter.plan.time_limit, ms(1820));
    assert_eq!(schedule.without(ms(460)..ms(800)).faults(), []);
}

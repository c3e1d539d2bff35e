//! The page.

use std::fs;
use std::time::Duration;

use rashomon_core::{
    Anomaly, Cause, FaultId, History, Kind, Map, NodeId, Op, Problem, Process, RecordedView, Time, Value,
    Verdict,
};
use rashomon_report::{Parts, render, render_parts};
use rashomon_results::logs::{LogLine, NodeLog};
use rashomon_results::{
    Blame, Ended, Network, NodeReport, RunVerdict, Schedule, ScheduleEntry, ScheduleEvent, Totals,
};
use serde_json::json;

use crate::folder::store;
use crate::sample::{Wanted, sample};

/// Maximum size of a page, in bytes.
const LARGEST: usize = 3 << 20;

const SECTIONS: [&str; 8] =
    ["verdict", "panes", "timeline", "latency", "availability", "faults", "network", "plan"];

fn bare<'a>(history: &'a History, schedule: &'a Schedule) -> Parts<'a> {
    Parts { schedule, ..Parts::new("some history", history) }
}

/// The data for the scripts of a page.
fn data(page: &str) -> Value {
    let (_, rest) = page.split_once(r#"<script id="data" type="application/json">"#).unwrap();
    serde_json::from_str(rest.split_once("</script>").unwrap().0).unwrap()
}

/// Parses views from their stored JSON form.
fn views(json: &Value) -> Vec<RecordedView> {
    serde_json::from_value(json.clone()).unwrap()
}

/// The page without style and scripts, a line per element.
fn skeleton(page: &str) -> String {
    let mut rest = page;
    let mut out = String::new();
    for (open, close) in [("<style>", "</style>"), ("<script id", "</script>"), ("<script>", "</script>")] {
        let (before, after) = rest.split_once(open).unwrap();
        out.push_str(before);
        rest = after.split_once(close).unwrap().1;
    }
    out.push_str(rest);
    out.replace("><", ">\n<")
}

fn op(index: u64, time: u64, kind: Kind, process: u64, f: &str, value: Value) -> Op {
    Op {
        index,
        time: Time(time * 1_000_000),
        kind,
        process: Process::Client(process),
        f: f.into(),
        value,
        key: Some("x".into()),
        error: None,
        node: Some(format!("n{}", process % 5 + 1)),
    }
}

fn complete(page: &str) {
    for section in SECTIONS {
        assert!(page.contains(&format!("<section id=\"{section}\"")), "no {section}");
    }
    data(page);
}

#[test]
fn a_small_anomaly_in_full() {
    let history = History::new(vec![
        op(0, 1, Kind::Invoke, 0, "write", json!(1)),
        op(1, 3, Kind::Ok, 0, "write", json!(1)),
        op(2, 4, Kind::Invoke, 1, "write", json!(2)),
        op(3, 5, Kind::Invoke, 2, "read", Value::Null),
        op(4, 9, Kind::Ok, 2, "read", Value::Null),
    ])
    .unwrap();
    let anomaly = Anomaly {
        name: "stale-read".into(),
        key: Some("x".into()),
        events: vec![0, 1, 3, 4, 2],
        evidence: vec!["n1 leads term 2".into()],
        because: "the read answered null, yet 1 had been written before it began".into(),
        details: Map::new(),
    };
    let verdict = RunVerdict::new(
        vec![Verdict::invalid("linearizable", "key x is not linearizable", vec![anomaly])],
        vec![],
        vec![],
        Totals::of(&history),
        Ended::Recorded,
    );
    let schedule = Schedule::default();
    let page = render_parts(&Parts { verdict: Some(&verdict), ..bare(&history, &schedule) });
    insta::assert_snapshot!(skeleton(&page));
}

#[test]
fn the_longest_order_is_in_the_drawing_and_in_the_list() {
    let history = History::new(vec![
        op(0, 1, Kind::Invoke, 0, "write", json!(1)),
        op(1, 3, Kind::Ok, 0, "write", json!(1)),
        op(2, 4, Kind::Invoke, 1, "read", Value::Null),
        op(3, 5, Kind::Ok, 1, "read", json!("</script><img>")),
    ])
    .unwrap();
    let page = |details: Value| {
        let Value::Object(details) = details else { panic!("details are an object") };
        let anomaly = Anomaly {
            name: "garbage-read".into(),
            key: None,
            events: vec![0, 1, 2, 3],
            evidence: vec![],
            because: "it is so".into(),
            details,
        };
        let verdict = Verdict::invalid("linearizable", "it is so", vec![anomaly]);
        let verdict = RunVerdict::new(vec![verdict], vec![], vec![], Totals::of(&history), Ended::Recorded);
        render_parts(&Parts { verdict: Some(&verdict), ..Parts::new("some history", &history) })
    };
    let order = json!({
        "initial": null, "order": [0], "states": [1], "state": 1, "stuck": 2,
        "impossible": [{"invoke": 2, "because": "it needs <b>, and the state is 1"}],
    });
    let drawn = page(order.clone());
    for text in [
        "; the state after it: 1</title>",
        "; the state before it: 1; it needs &lt;b&gt;, and the state is 1</title>",
        "op 0 on n1 · then 1",
        "the initial state is <b>null</b>",
        ": the state is then <b>1</b>",
        " cannot follow: it needs &lt;b&gt;, and the state is 1",
    ] {
        assert!(drawn.contains(text), "{text}");
    }
    assert!(!drawn.contains("<img>"));
    // Without states, or if the order stops at another operation, the page shows no states.
    let mut end_only = order.clone();
    end_only["states"] = json!([]);
    assert!(!page(end_only).contains("the state is then"));
    let mut elsewhere = order;
    elsewhere["stuck"] = json!(0);
    assert!(!page(elsewhere).contains("the state after it"));
}

#[test]
fn a_page_loads_nothing() {
    let sample = sample(Wanted::default());
    let page = render_parts(&Parts {
        plan: Some(&sample.plan),
        network: Some(&sample.network),
        trace: None,
        shrunk: None,
        verdict: Some(&sample.verdict),
        ..bare(&sample.history, &sample.schedule)
    });
    complete(&page);
    let namespaces = page.matches("http://www.w3.org/2000/svg").count();
    assert_eq!(page.matches("http").count() - page.matches("http-equiv").count(), namespaces);
    assert_eq!(page.matches("url(").count(), page.matches("url(#").count());
    for fetched in ["src=", "@import", "<link", "<iframe"] {
        assert!(!page.contains(fetched), "{fetched}");
    }
    let listed = data(&page)["detail"]["index"].as_array().unwrap().len() as u64;
    assert_eq!(listed, sample.verdict.totals.ops, "a short history is listed as a whole");
}

#[test]
fn the_page_of_a_long_run_stays_small() {
    let sample =
        sample(Wanted { clients: 30, rate: 400, length: Duration::from_secs(100), ..Wanted::default() });
    assert!(sample.verdict.totals.ops > 200_000, "{}", sample.verdict.totals.ops);
    let page = render_parts(&Parts {
        plan: Some(&sample.plan),
        network: Some(&sample.network),
        trace: None,
        shrunk: None,
        verdict: Some(&sample.verdict),
        ..bare(&sample.history, &sample.schedule)
    });
    complete(&page);
    assert!(page.len() <= LARGEST, "{} bytes", page.len());
    let data = data(&page);
    let shown = &data["shown"];
    let counted: u64 = shown["counted"].as_array().unwrap().iter().filter_map(Value::as_u64).sum();
    let all = shown["listed"].as_u64().unwrap() + counted + shown["undrawn"].as_u64().unwrap();
    assert_eq!(all, sample.verdict.totals.ops, "every operation is listed or counted");
    let listed = data["detail"]["index"].as_array().unwrap();
    for event in &sample.verdict.checkers[0].anomalies[0].events {
        let op = &sample.history.ops()[*event as usize];
        assert!(op.kind != Kind::Invoke || listed.contains(&json!(event)), "the core is listed");
    }
    let rate: u64 = data["rate"]["counts"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|list| list.as_array().unwrap())
        .filter_map(Value::as_u64)
        .sum();
    assert_eq!(rate, sample.verdict.totals.ops, "the rate includes all operations");
}

#[test]
fn long_strings_from_outside_do_not_make_the_page_grow() {
    let long = |index: u64| format!("{index}-{}", "\"\\<\u{1}\u{1F600}".repeat(400));
    let mut ops = Vec::new();
    for index in 0..100_000_u64 {
        let kind = if index.is_multiple_of(2) { Kind::Invoke } else { Kind::Info };
        ops.push(Op {
            f: if kind == Kind::Invoke { long(index) } else { long(index - 1) },
            key: Some(long(index)),
            node: Some(long(index)),
            error: Some(long(index)),
            ..op(index, index, kind, index / 2, "", json!(long(index)))
        });
    }
    let history = History::new(ops).unwrap();
    let mut schedule = Schedule::default();
    for id in 0..5_000 {
        let note = Some(long(u64::from(id)));
        let entry = ScheduleEntry::new(Time(u64::from(id) * 1_000_000), FaultId(id), ScheduleEvent::Injected);
        schedule.entries.push(ScheduleEntry { note, ..entry });
    }
    let lots: Vec<String> = (0..1_000).map(long).collect();
    let anomaly = Anomaly {
        name: long(1),
        key: Some(long(2)),
        events: (0..100_000).collect(),
        evidence: lots.clone(),
        because: long(3),
        details: Map::new(),
    };
    let mut unknown = Verdict::unknown(long(4), long(5));
    unknown.unknown = lots.clone();
    let mut checkers = vec![unknown; 50];
    checkers.push(Verdict::invalid(long(6), long(7), vec![anomaly; 100]));
    let verdict = RunVerdict::new(
        checkers,
        vec![],
        lots.iter().map(|text| Problem::new(Cause::Harness, text)).collect(),
        Totals::of(&history),
        Ended::Recorded,
    );
    let plan = json!({"version": 1, "system": long(1), "command": long(2), "bugs": lots, "options": lots});
    let some = |index| long(index).chars().take(200).collect::<String>();
    let owners: Vec<String> = (0..400).map(|index| index.to_string()).collect();
    let ring = |at| json!([at, {"text": some(at), "owners": owners.join(" ")}]);
    let changes: Vec<Value> =
        (0..125).map(|at| if at < 118 { json!([at, some(at)]) } else { ring(at) }).collect();
    let view = |changes: &[Value]| {
        let lane = json!({"subject": some(9), "changes": changes});
        json!({"name": long(8), "summary": long(7), "lanes": vec![lane; 41]})
    };
    let state = views(&json!([view(&changes), view(&changes[..118]), view(&changes[..118])]));
    let page = render_parts(&Parts {
        plan: Some(&plan),
        state: &state,
        verdict: Some(&verdict),
        missing: &lots,
        ..bare(&history, &schedule)
    });
    complete(&page);
    assert!(page.len() <= LARGEST, "{} bytes", page.len());
}

#[test]
fn text_from_outside_is_never_markup() {
    let evil = || "</script></style><img src=x onerror=alert(1)>\"'><!-- &".to_owned();
    let hostile = |index, kind| Op {
        f: evil(),
        key: Some(evil()),
        error: Some(evil()),
        node: Some(evil()),
        ..op(index, index, kind, 0, "", json!({evil(): [evil()]}))
    };
    let history = History::new(vec![
        hostile(0, Kind::Invoke),
        hostile(1, Kind::Ok),
        hostile(2, Kind::Invoke),
        hostile(3, Kind::Info),
    ])
    .unwrap();
    let schedule = Schedule {
        entries: vec![ScheduleEntry {
            note: Some(evil()),
            ..ScheduleEntry::new(Time(1), FaultId(0), ScheduleEvent::Injected)
        }],
        torn: true,
    };
    let mut details = Map::new();
    details.insert("order".into(), json!([0]));
    details.insert("state".into(), json!(evil()));
    let anomaly = Anomaly {
        name: evil(),
        key: Some(evil()),
        events: vec![0, 1, 2],
        evidence: vec![evil()],
        because: evil(),
        details,
    };
    let checkers = vec![Verdict::invalid(evil(), evil(), vec![anomaly]), Verdict::unknown(evil(), evil())];
    let verdict = RunVerdict::new(
        checkers,
        vec![],
        vec![Problem::new(Cause::Harness, evil())],
        Totals::of(&history),
        Ended::Failed,
    );
    let plan = json!({"version": 1, "system": evil(), "bugs": [evil()], "command": evil(), "options": {evil(): 1},
        "nemesis": {"kinds": [evil()], "interval": evil()}, "seed": evil(), "nodes": evil(), "rate": evil()});
    let network = Network::new([], vec![NodeReport { crash: Some(evil()), ..NodeReport::new(NodeId(1)) }]);
    let changes = json!([[1, evil()], [2, {"text": evil(), "owners": evil()}]]);
    let state = views(&json!([{"name": evil(), "summary": evil(),
        "lanes": [{"subject": evil(), "changes": changes}]}]));
    let page = render_parts(&Parts {
        title: &evil(),
        plan: Some(&plan),
        history: &history,
        left_out: 0,
        schedule: &schedule,
        network: Some(&network),
        state: &state,
        trace: None,
        crashes: &[],
        failed_recoveries: &[],
        shrunk: None,
        verdict: Some(&verdict),
        logs: &[NodeLog {
            node: evil(),
            lines: vec![LogLine { text: evil(), ..LogLine::default() }],
            files: vec![evil()],
        }],
        files: &[evil()],
        missing: &[evil()],
    });
    complete(&page);
    assert!(page.matches("onerror").count() > 30, "the text is there");
    assert!(!page.contains("<img"), "and is not markup");
    assert!(!page.contains("<!-- &"));
    assert_eq!(page.matches("</script>").count(), 2);
    assert_eq!(page.matches("</style>").count(), 1);
    // A quote in untrusted text never ends an attribute.
    assert!(!skeleton(&page).contains("\"'>"));
}

#[test]
fn a_run_that_was_killed_shows_what_there_is() {
    let out = tempfile::tempdir().unwrap();
    let sample = sample(Wanted::default());
    let run = store(out.path(), &sample);
    for file in [run.history_file(), run.schedule_file()] {
        let bytes = fs::read(&file).unwrap();
        fs::write(&file, &bytes[..bytes.len() - 7]).unwrap();
    }
    let page = render(&run).unwrap();
    complete(&page);
    for text in [
        "NOT CHECKED",
        "verdict.json is missing: the run was never checked",
        "network.json is missing: messages were not counted",
        "history.jsonl ends in the middle of a line",
        "schedule.jsonl ends in the middle of a line",
        "The run has no verdict.",
    ] {
        assert!(page.contains(text), "{text}");
    }
    let listed = data(&page)["shown"]["listed"].as_u64().unwrap();
    assert_eq!(listed, sample.verdict.totals.ops, "every recorded operation is drawn");
}

#[test]
fn files_that_cannot_be_read_are_named_with_line_and_reason() {
    let out = tempfile::tempdir().unwrap();
    let run = store(out.path(), &sample(Wanted::default()));
    fs::write(run.plan_file(), "{\"version\":1,\n").unwrap();
    fs::write(run.verdict_file(), "{\"version\":99}").unwrap();
    fs::write(run.network_file(), "[]").unwrap();
    fs::write(run.schedule_file(), "").unwrap();
    let text = fs::read_to_string(run.history_file()).unwrap();
    fs::write(run.history_file(), text.replacen("\"invoke\"", "\"invoked\"", 5)).unwrap();
    let page = render(&run).unwrap();
    complete(&page);
    for text in [
        "plan.json:2: EOF while parsing a value",
        "verdict.json:1: version 99 of the verdict format",
        "network.json:1: ",
        "schedule.jsonl:1: the file is empty",
        "history.jsonl:2: unknown variant `invoked`",
        "the history has no client operation",
    ] {
        assert!(page.contains(text), "{text}");
    }
}

#[test]
fn faults_of_a_history_without_a_schedule_are_drawn() {
    let nemesis = |index, time, f: &str, value| Op {
        process: Process::Nemesis,
        key: None,
        node: None,
        ..op(index, time, Kind::Info, 0, f, value)
    };
    let ops = vec![
        op(0, 0, Kind::Invoke, 0, "read", Value::Null),
        nemesis(1, 100, "start-partition", json!("majority")),
        nemesis(2, 110, "start-partition", json!({"n1": ["n2", "</script>"]})),
        op(3, 120, Kind::Ok, 0, "read", Value::Null),
        nemesis(4, 300, "stop-partition", Value::Null),
        nemesis(5, 320, "stop-partition", Value::Null),
        nemesis(6, 400, "kill", json!("n3")),
    ];
    let history = History::new(ops).unwrap();
    let schedule = Schedule::default();
    let page = render_parts(&bare(&history, &schedule));
    complete(&page);
    let faults = &data(&page)["faults"];
    assert_eq!(
        faults[0],
        json!({"id": 0, "kind": "partition", "family": "link", "what": "{n1 [n2 \"</script>\"]}", "from": 100_000,
        "to": 320_000, "healed": true})
    );
    assert_eq!((&faults[1]["kind"], &faults[1]["healed"]), (&json!("kill"), &json!(false)));
    assert_eq!(page.matches("</script>").count(), 2);
}

#[test]
fn the_state_of_the_system_is_beside_its_operations() {
    let history = History::new(vec![op(0, 1, Kind::Invoke, 0, "read", Value::Null)]).unwrap();
    let second = 1_000_000_000_u64;
    let ring = |text: &str, owners: &str| json!({"text": text, "owners": owners});
    let state = views(&json!([
        {"name": "Shards", "summary": "The owner of each shard.", "left_out": 5, "lanes": [
            {"subject": "shard 10", "changes": [[second, "n2 in 1"], [2 * second, null]]},
            {"subject": "shard 9", "changes": [[0, "n2 in 1"], [2 * second, "n3 in 2"]], "left_out": 4},
            {"subject": "offset", "changes": [[0, 7], [second, 1200]]},
        ]},
        {"name": "Ring", "summary": "", "lanes": [
            {"subject": "ring", "changes": [[0, ring("two", "n1 n1 n2 n2")], [second, ring("three", "n1 n3 n2 -")]]},
        ]},
    ]));
    let anomaly = Anomaly {
        name: "one-owner".into(),
        key: None,
        events: vec![],
        evidence: vec![],
        because: "n2 and n3 both own shard 9".into(),
        details: Map::from_iter([("time".to_owned(), json!(2 * second))]),
    };
    let verdict = Verdict::invalid("invariants", "it is so", vec![anomaly]);
    let verdict = RunVerdict::new(vec![verdict], vec![], vec![], Totals::of(&history), Ended::Recorded);
    let page = render_parts(&Parts {
        state: &state,
        verdict: Some(&verdict),
        ..Parts::new("some history", &history)
    });
    complete(&page);
    let data = data(&page);
    let lane = |name, named, from, state| json!({"name": name, "named": named, "from": from, "state": state});
    assert_eq!(
        data["state"],
        json!([
            {"name": "Shards", "lanes": [
                lane("offset", false, json!([0, 1_000_000]), json!([7, 1200])),
                lane("shard 9", true, json!([0, 2_000_000]), json!(["n2 in 1", "n3 in 2"])),
                lane("shard 10", false, json!([1_000_000, 2_000_000]), json!(["n2 in 1", null])),
            ]},
            {"name": "Ring", "lanes": [lane("ring", false, json!([0, 1_000_000]), json!(["two", "three"]))]},
        ])
    );
    assert_eq!(data["violations"], json!([{"at": 2_000_000, "name": "one-owner"}]));
    for text in ["5 more lanes", "the first 4 changes", "50% has another owner than before", "none 25%"] {
        assert!(page.contains(text), "{text}");
    }
    let without = render_parts(&Parts::new("some history", &history));
    assert!(
        page.contains("href=\"#steps\">Steps") && !without.contains("href=\"#steps\">Steps"),
        "a system without views"
    );
}

/// Shrinking may remove all operations.
#[test]
fn the_state_of_a_run_without_operations_is_drawn() {
    let changes = json!([[0, "n2 in 1"], [2_000_000_000_u64, "n3 in 2"]]);
    let lanes = json!([{"subject": "shard 1", "changes": changes}]);
    let state = views(&json!([{"name": "Shards", "summary": "", "lanes": lanes}]));
    let page = render_parts(&Parts { state: &state, ..Parts::new("no operations", &History::default()) });
    complete(&page);
    assert!(page.contains("<canvas class=\"main\""));
    assert_eq!(data(&page)["end"], json!(2_000_000), "until the last change");
}

#[test]
fn a_plan_of_any_shape_is_shown() {
    let history = History::default();
    let schedule = Schedule::default();
    for plan in
        [json!({}), json!([1]), json!("x"), json!({"nemesis": 3, "bugs": {}, "nodes": -1, "concurrency": 0})]
    {
        complete(&render_parts(&Parts { plan: Some(&plan), ..bare(&history, &schedule) }));
    }
}

#[test]
fn numbers_that_a_script_would_round_are_strings() {
    const LARGE: u64 = (1 << 53) + 1;
    let history = History::new(vec![op(0, 0, Kind::Invoke, LARGE, "read", Value::Null)]).unwrap();
    let lanes = json!([{"subject": "hash", "changes": [[0, 7], [1000, LARGE]]}]);
    let state = views(&json!([{"name": "Hashes", "summary": "", "lanes": lanes}]));
    let data = data(&render_parts(&Parts { state: &state, ..Parts::new("large", &history) }));
    for place in ["/detail/process/0", "/rows/0/first", "/state/0/lanes/0/state/1"] {
        assert_eq!(data.pointer(place), Some(&json!(LARGE.to_string())), "{place}");
    }
}

#[test]
fn absurd_times_are_drawn() {
    let ops = vec![
        op(0, 0, Kind::Invoke, 0, "read", Value::Null),
        Op { time: Time(u64::MAX), ..op(1, 0, Kind::Ok, 0, "read", Value::Null) },
        op(2, 0, Kind::Invoke, u64::MAX, "read", Value::Null),
        op(3, 0, Kind::Info, u64::MAX, "read", Value::Null),
    ];
    let history = History::new(ops).unwrap();
    let schedule = Schedule {
        entries: vec![
            ScheduleEntry::new(Time(u64::MAX), FaultId(0), ScheduleEvent::Injected),
            ScheduleEntry::new(Time(3), FaultId(0), ScheduleEvent::Healed),
        ],
        torn: false,
    };
    complete(&render_parts(&bare(&history, &schedule)));
}

#[test]
fn the_drawing_and_the_link_to_the_logs_follow_the_blame() {
    let second = |seconds: u32| Time::from(Duration::from_secs(seconds.into()));
    let ops =
        vec![op(0, 0, Kind::Invoke, 0, "read", json!(null)), op(1, 99_000, Kind::Ok, 0, "read", json!(1))];
    let history = History::new(ops).unwrap();
    let kill = |node: u16| ScheduleEntry {
        disruption: Some(rashomon_core::Disruption::Kill { nodes: vec![NodeId(node)] }),
        ..ScheduleEntry::new(second(node.into()), FaultId(node.into()), ScheduleEvent::Injected)
    };
    let schedule = Schedule { entries: (1..=9).map(kill).collect(), torn: false };
    let mut anomaly =
        serde_json::from_value(json!({"name": "lost", "because": "", "events": [0, 1]})).unwrap();
    Blame {
        mix: rashomon_core::generator::Mix::default(),
        from: second(7),
        until: second(8),
        suspects: vec![FaultId(7)],
        is_guess: false,
        held: Vec::new(),
    }
    .attach(&mut anomaly);
    let rows = vec![Verdict::invalid("set", "", vec![anomaly])];
    let verdict = RunVerdict::new(rows, vec![], vec![], Totals::of(&history), Ended::TimeLimit);
    let logs = &[NodeLog { node: "n1".into(), lines: vec![LogLine::default()], files: vec![] }];
    let page = render_parts(&Parts { verdict: Some(&verdict), logs, ..bare(&history, &schedule) });
    assert!(page.contains("kill n7</text>") && !page.contains("kill n1</text>"));
    assert!(page.contains("href=\"#t=8.000000\">Show the messages, states and logs at 8.000 s"));
    assert_eq!(
        data(&page)["anomalies"],
        json!([{"name": "lost", "because": "", "from": 7_000_000, "at": 8_000_000}])
    );
}

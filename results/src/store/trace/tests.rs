use rashomon_core::{EndCause, FaultId, Verdict};
use serde_json::{from_value, json};
use tempfile::TempDir;

use super::*;
use crate::{Ended, Totals};

const LIMIT: u64 = 64 << 10;
const NODE: NodeId = NodeId(1);

fn start() -> (TempDir, RunFolder, TraceWriter) {
    let out = tempfile::tempdir().unwrap();
    let run = RunFolder::create(out.path(), "run").unwrap();
    let writer = TraceWriter::create(run.trace_file(), LIMIT).unwrap();
    (out, run, writer)
}

fn state(at: u64, fields: &Value, full: bool) -> TraceEvent {
    TraceEvent::State { at: Time(at), node: NODE, fields: fields.as_object().unwrap().clone(), full }
}

#[test]
fn a_long_run_keeps_its_faults_and_anomalies_with_the_right_states() {
    const EVENTS: u64 = 40_000;
    let (_out, run, mut writer) = start();
    let truth = |at: u64| json!({"commit": at, "term": at / 700});
    for at in 0..EVENTS {
        match at {
            5_000 => writer.write(TraceEvent::Fault { at: Time(at), id: FaultId(0), text: "kill".into() }),
            12_000 => writer.keep_around(Time(at)),
            _ => {}
        }
        let changes = if at % 700 == 0 { truth(at) } else { json!({"commit": at}) };
        writer.write(state(at, &changes, at == 0));
        assert!(writer.size() <= HEADROOM * LIMIT);
    }
    writer.keep_around(Time(38_000));
    writer.finish().unwrap();
    assert!(run.trace_file().metadata().unwrap().len() <= LIMIT);

    let trace = run.trace().unwrap().unwrap();
    let mut known = Map::new();
    let mut changes = Vec::new();
    for event in trace.events.clone() {
        match event {
            TraceEvent::Gap { .. } => known.clear(),
            TraceEvent::State { at, fields, full, .. } => {
                known.extend(fields);
                assert_eq!(json!(known), truth(at.0));
                changes.extend((!full || at.0 == 0).then_some(at.0));
            }
            _ => {}
        }
    }
    assert_eq!(changes.len() as u64 + trace.left_out(), EVENTS);
    for at in (4_990..5_010).chain(11_950..12_050).chain(37_950..38_050).chain([0, EVENTS - 1]) {
        assert!(changes.contains(&at), "{at}");
    }
}

#[test]
fn a_quiet_trail_remains_in_gaps_and_a_busy_one_keeps_its_end() {
    const EVENTS: u64 = 8_000;
    let op = |index: u64, time: u64, key: &str| json!({"index": index, "time": time, "type": "invoke", "process": index, "f": "read", "key": key});
    let ops = json!([op(0, 1_000, "1"), op(1, 1_000, "2"), op(2, 7_000, "1")]);
    let history = History::new(from_value(ops).unwrap()).unwrap();
    let anomaly = |key: &str| json!({"name": key, "because": "", "key": key, "events": [2]});
    let anomalies = from_value(json!([anomaly("1"), anomaly("2")])).unwrap();
    let checkers = vec![Verdict::invalid("checker", "", anomalies)];
    let verdict = RunVerdict::new(checkers, vec![], vec![], Totals::of(&history), Ended::TimeLimit);

    let (_out, run, mut writer) = start();
    let line = |at: u64| TraceEvent::log(Time(at), NODE, if at % 500 == 250 { "key 1" } else { "key 2" });
    (0..EVENTS).for_each(|at| writer.write(line(at)));
    writer.keep_trails(&verdict, &history);
    writer.finish().unwrap();
    assert!(run.trace_file().metadata().unwrap().len() <= LIMIT);

    let trace = run.trace().unwrap().unwrap();
    for at in (1_250..7_000).step_by(500).chain(6_950..7_000) {
        assert!(trace.events.contains(&line(at)), "{at}");
    }
    assert!(!trace.events.contains(&line(4_000)));
    let kept = trace.events.iter().filter(|event| event.name() == "log").count();
    assert_eq!(kept as u64 + trace.left_out(), EVENTS);
}

#[test]
fn endless_faults_do_not_exceed_the_limit() {
    let (_out, run, mut writer) = start();
    (0..9000).for_each(|id| writer.write(TraceEvent::Healed { at: Time(id.into()), id: FaultId(id) }));
    writer.finish().unwrap();
    assert!(run.trace_file().metadata().unwrap().len() <= LIMIT);
    let trace = run.trace().unwrap().unwrap();
    let kept = trace.events.iter().filter(|event| event.is_landmark()).count();
    assert_eq!(kept as u64 + trace.left_out(), 9000);
}

#[test]
fn the_first_state_after_an_end_or_a_gap_is_full() {
    let (_out, run, mut writer) = start();
    let gap = |at| TraceEvent::Gap { at: Time(at), until: Time(at), dropped: [("log".into(), 1)].into() };
    let mut events = vec![
        state(1, &json!({"role": "leader", "term": 1}), true),
        state(2, &json!({"term": 1}), true),
        TraceEvent::End { at: Time(3), node: NODE, cause: EndCause::Killed },
        state(4, &json!({"term": 1}), true),
        gap(5),
        state(6, &json!({"term": 1}), true),
    ];
    for event in &events {
        writer.write(event.clone());
        if event.name() != "state" {
            writer.write(state(event.at().0, &json!({"term": 2}), false));
        }
    }
    writer.write(TraceEvent::Log { at: Time(8), node: NODE, text: "x".repeat(MAX_LINE) });
    writer.finish().unwrap();
    events.extend([gap(8), state(8, &json!({"term": 1}), true)]);
    assert_eq!(run.trace().unwrap().unwrap().events, events);
}

#[test]
fn a_torn_last_line_is_ignored_and_other_damage_names_its_line() {
    let (_out, run, _) = start();
    let read = |rest: &str| {
        fs::write(run.trace_file(), header() + rest).unwrap();
        run.trace().map(|trace| trace.unwrap().events.len()).map_err(|error| error.to_string())
    };
    assert_eq!(read("{\"what\":\"healed\",\"at\":1,\"id\":0}\n{\"what"), Ok(1));
    assert!(read("{}\n").unwrap_err().ends_with("trace.jsonl:2: missing field `what`"));
}

#[test]
fn a_full_disk_is_reported_at_the_end() {
    let (_out, _, mut writer) = start();
    writer.file = File::create("/dev/full");
    (0..100).for_each(|at| writer.write(state(at, &json!({"commit": at}), true)));
    assert!(writer.finish().unwrap_err().to_string().contains("No space left"));
}

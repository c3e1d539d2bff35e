//! How a run records its facts.

use rashomon_core::{Link, SilentConnection};

use super::*;

#[test]
fn a_retry_repeats_the_command_or_replays_the_folder_with_the_flags_that_judge() {
    let command = "rashomon explore kv.toml --no-known --seed 7";
    for (retry, expected) in [
        (None, None),
        (Some(Retry::SameCommand), Some(command)),
        (Some(Retry::Replay), Some("rashomon test --replay 'my runs/1' --no-known")),
    ] {
        let mut facts = Facts { retry, ..Facts::default() };
        facts.info.command = Some(command.to_owned());
        let expected = expected.map(|once| format!("{once} --times 10 --until-failure"));
        assert_eq!(facts.retry_command("my runs/1"), expected);
    }
}

#[test]
fn a_custom_fault_with_the_name_of_a_builtin_one_stays_custom_in_a_file() {
    let kinds = [custom("kill"), FaultKind::Pause, custom("kill")];
    let mut facts = Facts { record: record(&kinds, None), ..Facts::default() };
    facts.rules.add_custom_faults(&facts.record);
    assert_eq!(facts.rules.custom_faults.len(), 1);
    let read: Facts = serde_json::from_str(&serde_json::to_string(&facts).unwrap()).unwrap();
    assert_eq!(
        read.with_custom_faults().record.faults.iter().map(|fault| fault.kind).collect::<Vec<_>>(),
        kinds
    );
}

#[test]
fn a_note_counts_the_silent_connections_that_a_node_has_awaited_for_the_whole_timeout() {
    let silent = |(since, is_awaited)| SilentConnection {
        link: Link { from: NodeId(1), to: NodeId(2) },
        port: 80,
        open_at: NodeId(1),
        is_awaited,
        is_repeating: false,
        cause: FaultKind::Blackhole,
        since: time(since),
    };
    let silent = [(10, true), (20, true), (21, true), (10, false)].map(silent).into();
    let mut run = Record { silent, ..record(&[], None) };
    run.note_hung_calls(time(50), SECOND * 30);
    assert_eq!(
        notes(&verdict(run, None), NoteKind::SilentConnections),
        ["n1 kept 2 silent connections to n2:80 open for over 30s; it may lack a timeout"]
    );
}

#[test]
fn work_counts_every_operation_that_has_ended() {
    let mut work = Work::default();
    for is_executed in [true, false, true] {
        work.count(is_executed);
    }
    assert_eq!((work.executed, work.ended), (2, 3));
}

#[test]
fn only_the_first_anomaly_of_each_check_is_new() {
    let mut run = Record::default();
    run.add_check("replies", Class::Safety, CheckResult::Completed(String::new()));
    let is_first = ["nodes", "replies", "replies"]
        .map(|check| run.add_anomaly(check, Class::Safety, anomaly("wrong", "")));
    assert_eq!(is_first, [true, true, false]);
}

#[test]
fn beyond_10000_anomalies_those_of_the_same_check_and_name_are_only_counted() {
    let mut run = Record::default();
    let last = [("replies", "damaged"), ("replies", "empty"), ("nodes", "damaged"), ("replies", "damaged")];
    for (check, name) in std::iter::repeat_n(("replies", "damaged"), 10_000).chain(last) {
        run.add_anomaly(check, Class::Safety, anomaly(name, ""));
    }
    let counts = run.checks[10_000..].iter().map(|check| match &check.result {
        CheckResult::Anomaly(anomaly, count) => format!("{count} {} {}", anomaly.name, check.name),
        other => format!("{other:?}"),
    });
    assert_eq!(counts.collect::<Vec<_>>(), ["2 damaged replies", "1 empty replies", "1 damaged nodes"]);
}

#[test]
fn a_failure_keeps_its_samples() {
    let samples = recovery::Timeline::new(time(20), recovery::limits(SECOND, Duration::ZERO));
    let failure = Failure::liveness("no-reads", SECOND, "").with_samples(samples);
    assert_eq!(failure.samples.unwrap().healed, time(20));
}

//! Tests of the triggers of a script, and of what it reports about its steps.

use rashomon_core::{AnyProbe, NodeId};

use crate::tests::fixtures::{point, schedule, seen};
use crate::tests::{NODES, Report, cluster, script, secs};
use crate::*;

fn elect(scheduler: &mut FaultScheduler, at: u64, node: u16) {
    scheduler.observe(secs(at), Observation::Probe(NodeId(node), &AnyProbe::new(Report::Leader)));
}

#[test]
fn only_the_first_probe_after_the_earlier_steps_triggers_a_step() {
    let mut scheduler = script(
        r#"[{"name": "first", "at": "2s", "do": {"fault": "pause", "target": "n1"}},
            {"once-after": ["first"], "on": {"probe": "leader"}, "after": "2s",
             "do": {"fault": "kill", "target": "source"}},
            {"on": {"probe": "vote"}, "do": {"fault": "kill"}}]"#,
    );
    elect(&mut scheduler, 1, 3);
    assert_eq!(schedule(&mut scheduler, 3), ["2000 ms: pause n1"]);
    elect(&mut scheduler, 3, 4);
    elect(&mut scheduler, 4, 5);
    assert_eq!(schedule(&mut scheduler, 20), ["5000 ms: kill n4"]);
}

#[test]
fn a_late_step_does_not_make_the_steps_that_it_triggers_late() {
    let mut scheduler = script(
        r#"[{"name": "first", "at": "1s", "do": {"fault": "pause", "target": "n1"}, "for": "20s"},
            {"once-after": ["first"], "after": "1s", "do": {"fault": "kill", "target": "n3"}, "for": "30s"},
            {"on": {"probe": "leader"}, "after": "1s", "do": {"fault": "kill", "target": "n4"}},
            {"at": "7s", "heal": ["first"]}]"#,
    );
    scheduler.due(secs(3), &cluster());
    assert_eq!(schedule(&mut scheduler, 5), ["4000 ms: kill n3"]);
    elect(&mut scheduler, 5, 4);
    assert_eq!(schedule(&mut scheduler, 10), ["6000 ms: kill n4", "9000 ms: heal 0"]);
    let times = scheduler.planned_times().iter().map(|(id, time)| format!("{}: {time:?}", id.0));
    assert_eq!(
        times.collect::<Vec<_>>(),
        ["0: Start(1s)", "1: Start(4s)", "1: Length(30s)", "2: Start(6s)", "0: End(7s)"]
    );
}

#[test]
fn a_late_step_that_repeats_does_not_extend_the_run() {
    let mut scheduler = script(r#"[{"at": "1s", "do": {"fault": "kill"}, "for": "1s", "repeat": true}]"#);
    assert_eq!(scheduler.due(secs(3), &cluster()).len(), 1);
    assert_eq!(scheduler.waited(secs(3)), Duration::ZERO);
}

const CRASH: &str = r#"[{"at": "1s", "point": {"operation": "write log"}, "do": {"fault": "kill"}}]"#;

#[test]
fn a_crash_hits_the_node_that_reaches_its_point_and_its_wait_extends_the_run() {
    let mut scheduler = script(CRASH);
    let wanted = point("write log");
    assert_eq!(schedule(&mut scheduler, 2), [""; 0]);
    assert_eq!(scheduler.breakpoints(), [Breakpoint::new(NODES.to_vec(), vec![wanted.clone()])]);
    for other in [point("fsync log"), wanted.skipping(1)] {
        scheduler.observe(secs(2), Observation::Point(NodeId(3), &other));
        assert_eq!(scheduler.next_due(), None, "{other}");
    }
    scheduler.observe(secs(3), Observation::Point(NodeId(4), &wanted));
    let commands = scheduler.due(secs(3), &cluster());
    let [FaultCommand::Inject { disruption, .. }] = &commands[..] else { panic!("{commands:?}") };
    assert_eq!(disruption.to_string(), "kill n4");
    assert_eq!(scheduler.breakpoints(), []);
    assert_eq!(scheduler.waited(secs(9)), Duration::from_secs(2));
}

#[test]
fn a_point_that_no_node_reaches_extends_the_run_by_ten_seconds() {
    let mut scheduler = script(CRASH);
    schedule(&mut scheduler, 2);
    assert_eq!([5, 11, 60].map(|now| scheduler.waited(secs(now)).as_secs()), [4, 10, 10]);
}

#[test]
fn each_step_that_never_fired_is_reported_with_its_reason() {
    let mut scheduler = script(
        r#"[{"name": "fired", "at": "1s", "do": {"fault": "kill", "target": "n1"}},
            {"at": "1s", "heal": ["fired"]},
            {"at": "1s", "do": {"fault": "kill", "target": "leader"}},
            {"at": "1s", "do": {"fault": "kill", "target": "n5"}},
            {"at": "1s", "point": {"operation": "write log"}, "do": {"fault": "kill"}},
            {"name": "late", "at": "9s", "do": {"fault": "kill"}},
            {"once-after": ["fired", "late"], "do": {"fault": "kill"}},
            {"on": {"probe": "vote"}, "do": {"fault": "kill"}},
            {"on": {"probe": "leader"}, "after": "9s", "do": {"fault": "kill"}}]"#,
    );
    scheduler.due(secs(1), &Cluster { leader: None, running: &NODES[..4], ..cluster() });
    elect(&mut scheduler, 1, 2);
    assert_eq!(
        scheduler.unfired(&seen(false)),
        [
            (3, "it targets the leader, and there was none"),
            (4, "no node was left to target"),
            (5, "no node reached `write log`; other points were reached"),
            (6, "the run ended first"),
            (7, "it waits for the step `late`"),
            (8, "it waits for a matching event `vote`, which never came; other events came"),
            (9, "the run ended first"),
        ]
        .map(|(step, reason)| format!("step {step} of the script never fired: {reason}"))
    );
}

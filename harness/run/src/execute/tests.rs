//! Whole runs in virtual time: faults take effect, and only the seed decides what happens.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;

use rashomon_core::{Counter, FaultKind, Validity};
use rashomon_plan::{Plan, Request};
use rashomon_verdict::check::Limits;
use serde_json::json;

use super::{SimulatedRun, Source, simulate};
use crate::cases::cases;
use crate::progress::NoObserver;

fn plan(system: &str, seed: u64, kinds: &[FaultKind], interval: &str) -> Plan {
    crate::register_systems();
    let file = json!({
        "version": 1, "system": system, "time-limit": "20s", "rate": 50, "seed": seed,
        "nemesis": {"kinds": kinds, "interval": interval},
    });
    Request::new(rashomon_plan::parse("test", &file.to_string()).unwrap()).resolve_or(0).unwrap()
}

/// A plan with all faults that Raft can have in a simulation.
fn all_faults(seed: u64) -> Plan {
    let mut kinds: Vec<FaultKind> = FaultKind::general().collect();
    kinds.retain(|kind| !matches!(kind, FaultKind::FullDisk | FaultKind::Wipe));
    plan("raft", seed, &kinds, "300ms")
}

fn run(plan: &Plan, is_traced: bool) -> SimulatedRun {
    simulate(Source::Plan(plan), Limits::default(), is_traced, &mut NoObserver, &AtomicBool::new(false))
        .unwrap()
}

fn text(run: &SimulatedRun) -> String {
    json!([run.history.ops(), run.schedule, run.network]).to_string()
}

#[test]
fn the_correct_system_is_valid_under_faults() {
    use FaultKind::{Kill, Partition, Pause, PowerOff, SlowDisk};
    let mut lost_bytes = 0;
    for seed in 0..cases(2).into() {
        let verdict =
            run(&plan("raft", seed, &[Partition, Kill, Pause, PowerOff, SlowDisk], "700ms"), false).verdict;
        // A valid verdict implies that every kind of fault took effect.
        assert_eq!(verdict.valid, Validity::Valid, "seed {seed}: {}", verdict.summary);
        assert!(verdict.totals.ok > 100, "seed {seed}");
        lost_bytes += verdict.coverage.iter().map(|fault| fault.counts.get(Counter::LostBytes)).sum::<u64>();
    }
    assert!(lost_bytes > 0, "no power failure lost anything");
}

#[test]
fn a_wipe_hits_the_first_node_of_a_role_but_no_more_nodes_than_it_survives() {
    crate::register_systems();
    // These are the first two OSDs, and Ceph survives the loss of one.
    let wipe = |node| json!({"at": "1s", "do": {"fault": "wipe", "target": node}, "for": "100ms"});
    let file = json!({
        "version": 1, "system": "ceph", "time-limit": "2s", "rate": 50, "seed": 1,
        "nemesis": {"script": [wipe("n6"), wipe("n7")]},
    });
    let file = rashomon_plan::parse("test", &file.to_string()).unwrap();
    let history = run(&Request::new(file).resolve_or(0).unwrap(), false).history;
    let wipes = history.ops().iter().filter(|op| op.f == "start-wipe");
    assert_eq!(wipes.filter_map(|op| op.value.as_str()).collect::<BTreeSet<_>>(), ["n6"].into());
}

#[test]
fn a_seed_gives_the_same_run_every_time() {
    // Raft does not survive the loss of a disk.
    let plans: Vec<Plan> = (0..=cases(1).into())
        .map(all_faults)
        .chain([plan("mapreduce", 0, &[FaultKind::Wipe], "1s")])
        .collect();
    let texts = || plans.iter().map(|plan| text(&run(plan, false))).collect::<BTreeSet<_>>();
    let first = texts();
    assert_eq!(first, texts());
    assert_eq!(first.len(), plans.len(), "other seeds give other runs");
}

#[test]
fn encoding_messages_and_records_changes_nothing() {
    for seed in 0..cases(1).into() {
        let [plain, encoded] = [false, true].map(|through_json| {
            let plan = all_faults(seed).forged_for_test(|plan| plan.simulation.through_json = through_json);
            text(&run(&plan, false))
        });
        assert!(plain == encoded, "seed {seed}");
    }
}

#[test]
fn a_trace_changes_nothing() {
    let traced = run(&all_faults(3), true);
    assert_eq!(text(&traced), text(&run(&all_faults(3), false)));
    for kind in ["message", "request", "answer", "timer", "durable", "boot"] {
        assert!(traced.trace.events.iter().any(|event| json!(event)["what"] == kind), "{kind}");
    }
}

#[test]
fn a_kill_of_all_nodes_includes_a_paused_one() {
    crate::register_systems();
    let text = r#"{"version": 1, "system": "raft", "nodes": 3, "time-limit": "4s", "rate": 20, "nemesis": {"script": [
        {"at": "1s", "do": {"fault": "pause", "target": "one"}, "for": "2s"},
        {"at": "2s", "do": {"fault": "kill", "target": "all"}, "for": "500ms"}]}}"#;
    let plan = Request::new(rashomon_plan::parse("plan", text).unwrap()).resolve_or(1).unwrap();
    let run =
        simulate(Source::Plan(&plan), Limits::default(), false, &mut NoObserver, &AtomicBool::new(false))
            .unwrap();
    let faults = run.schedule.iter().filter_map(|entry| entry.disruption.as_ref());
    assert_eq!(faults.map(|fault| fault.nodes().len()).collect::<Vec<_>>(), [1, 3]);
    assert_eq!(run.verdict.status, rashomon_results::Status::Valid, "{}", run.verdict.summary);
}

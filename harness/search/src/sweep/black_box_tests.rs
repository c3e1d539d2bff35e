//! Simulated runs of the adaptive nemesis, against reference systems that are tested as black boxes.

use std::time::Duration;

use rashomon_core::{FaultKind, Seed, Validity};
use rashomon_plan::draw::plan_of;
use rashomon_plan::{Plan, PlanFile, Request, parse};
use rashomon_results::{Ended, NoteKind, RunVerdict};

use crate::sweep::check;

fn file(fields: &str) -> PlanFile {
    parse("plan", &format!(r#"{{"version": 1, "system": "raft", "black-box": true, "rate": 30, {fields}}}"#))
        .unwrap()
}

fn plan(fields: &str) -> Plan {
    crate::register_systems();
    Request::new(file(fields)).resolve_or(1).unwrap()
}

fn stored_run(plan: &Plan) -> (tempfile::TempDir, rashomon_run::FinishedRun) {
    let out = tempfile::tempdir().unwrap();
    let stop = std::sync::atomic::AtomicBool::new(false);
    let settings =
        rashomon_run::Settings { out: out.path().to_owned(), no_trace: true, ..Default::default() };
    let run =
        rashomon_run::simulated(plan, &settings, &mut rashomon_run::progress::NoObserver, &stop).unwrap();
    (out, run)
}

fn note(verdict: &RunVerdict, kind: NoteKind) -> &str {
    verdict.notes.iter().find(|note| note.kind == kind).map_or("", |note| &note.text)
}

#[test]
fn a_run_ends_when_each_kind_has_had_its_trial() {
    let verdict = check(&plan(r#""nodes": 3"#));
    assert_eq!((verdict.valid, verdict.ended), (Validity::Valid, Ended::FaultsDone), "{}", verdict.summary);
    assert!(verdict.totals.failovers >= Some(3) && verdict.totals.restarts >= Some(4));
    assert!(note(&verdict, NoteKind::Reached).ends_with("the node that acknowledges writes"));
    assert!(verdict.checkers.iter().all(|checker| checker.checker != "invariants"));
}

#[test]
fn each_role_is_hit_alone_and_no_failover_is_awaited_where_there_is_none() {
    crate::register_systems();
    let text = r#"{"version": 1, "system": "gfs", "black-box": true, "rate": 30,
        "nemesis": {"kinds": ["kill", "pause"]}}"#;
    let plan = Request::new(parse("plan", text).unwrap()).resolve_or(1).unwrap();
    let (_out, run) = stored_run(&plan);
    assert_eq!(run.verdict.valid, Validity::Valid, "{}", run.verdict.summary);
    let entries = run.folder.schedule().unwrap().unwrap().entries;
    let roles = plan.system.setup(plan.nodes, &plan.options).unwrap().roles;
    assert!(roles.iter().count() > 1);
    for (role, nodes) in roles.iter().filter(|(role, _)| role.faults) {
        for kind in [FaultKind::Kill, FaultKind::Pause] {
            // A mixed trial may hit the role by chance.
            assert!(run.facts.record.learned.trials.contains_key(&format!("{kind} {}", role.name)));
            let hits = |entry: &&rashomon_results::ScheduleEntry| {
                let own = entry.disruption.as_ref().filter(|fault| fault.kind() == kind);
                own.is_some_and(|fault| matches!(fault.nodes(), [node] if nodes.contains(node)))
            };
            let first = entries.iter().find(hits).unwrap_or_else(|| panic!("{kind} {}", role.name));
            let end = entries.iter().rfind(|entry| entry.id == first.id).unwrap().time;
            assert!(nodes.len() > 1 || end.since(first.time) < Duration::from_secs(5), "{}", role.name);
        }
    }
}

#[test]
fn the_wait_grows_until_a_slow_system_reacts() {
    let slow = |more: &str| {
        let options = r#""nodes": 3, "options": {"election-min": 7000, "election-max": 9000}"#;
        check(&plan(&format!(
            r#"{options}, "bugs": ["local-read"], "nemesis": {{"kinds": ["partition"]{more}}}"#
        )))
    };
    assert_eq!(slow(r#", "interval": "1500ms""#).totals.leader_changes, Some(0));
    assert!(slow("").totals.failovers >= Some(1));
}

#[test]
fn the_verdict_says_what_was_not_reached() {
    // One of two nodes is not a majority.
    let verdict = check(&plan(r#""nodes": 2, "nemesis": {"kinds": ["pause"]}"#));
    let note = note(&verdict, NoteKind::NotReached);
    assert!(note.contains("a restart from disk, a reaction to pause within 30.0 s"), "{note}");
}

#[test]
fn a_single_node_waits_for_no_failover_and_counts_each_restart() {
    let verdict =
        check(&plan(r#""nodes": 1, "time-limit": "30s", "nemesis": {"kinds": ["isolate", "kill"]}"#));
    let totals = verdict.totals;
    assert!(totals.served.0 * 10 > totals.tested.0 * 7, "{totals:?}");
    let kills = verdict.coverage.iter().find(|fault| fault.kind == FaultKind::Kill).unwrap().injected;
    assert_eq!((totals.failovers, totals.restarts), (Some(0), Some(kills)));
}

#[test]
fn faults_of_a_minority_never_take_a_quorum_away() {
    let most_down = |max_down, pacing| {
        let (_out, run) = stored_run(&plan(&format!(
            r#""nodes": 3, "time-limit": "40s", "max-down": "{max_down}",
            "nemesis": {{"kinds": ["kill", "pause", "power-off"], "no-slow-disk": true, {pacing}}}"#
        )));
        let mut down = std::collections::BTreeMap::new();
        let mut most = 0;
        for entry in run.folder.schedule().unwrap().unwrap().entries {
            if let Some(fault) = entry.disruption {
                down.insert(entry.id, fault.nodes().len());
            } else if entry.impact.is_some() {
                down.remove(&entry.id);
            }
            most = down.values().sum::<usize>().max(most);
        }
        most
    };
    for pacing in [r#""interval": "1s""#, r#""adaptive": true, "search": true"#] {
        assert_eq!(["minority", "all"].map(|max_down| most_down(max_down, pacing)), [1, 3], "{pacing}");
    }
}

#[test]
fn a_search_aims_at_the_messages_that_its_world_has_seen_and_a_replay_has_the_same_faults() {
    let nemesis = r#"{"kinds": ["partition", "kill", "reorder"], "adaptive": true, "search": true}"#;
    let plan = plan(&format!(r#""nodes": 3, "time-limit": "120s", "nemesis": {nemesis}"#));
    let (_out, run) = stored_run(&plan);
    assert_eq!(run.verdict.valid, Validity::Valid, "{}", run.verdict.summary);
    let trials = &run.facts.record.learned.trials;
    for name in ["churn", "cuts at turns", "late messages", "swarm", "kill at messages"] {
        assert!(trials.contains_key(name), "{name}: {trials:?}");
    }
    assert!(run.verdict.totals.failovers > Some(15), "{:?}", run.verdict.totals);
    let selected = |run: &rashomon_run::FinishedRun| -> Vec<_> {
        let entries = run.folder.schedule().unwrap().unwrap().entries;
        entries.into_iter().filter_map(|entry| entry.disruption?.message()).collect()
    };
    let recorded = rashomon_plan::replay::recorded(&run.folder.schedule().unwrap().unwrap().entries);
    let replay = plan.changed(|plan| plan.nemesis = rashomon_plan::Nemesis::Recorded(recorded)).unwrap();
    let replay = Request::new(replay.to_file()).resolve_or(0).unwrap();
    assert!(selected(&run).len() > 3);
    assert_eq!(selected(&stored_run(&replay).1), selected(&run));
}

#[test]
fn a_step_of_a_script_loses_only_the_messages_that_its_point_names() {
    let lost = |name: &str| {
        let step = format!(r#"{{"at": "1s", "point": {{"request": "{name}"}}, "do": {{"fault": "loss"}}}}"#);
        let verdict =
            check(&plan(&format!(r#""nodes": 3, "time-limit": "3s", "nemesis": {{"script": [{step}]}}"#)));
        verdict.coverage[0].took_effect
    };
    assert_eq!(["append", "vote"].map(lost), [1, 0]);
}

#[test]
fn each_run_of_a_search_has_the_named_faults_and_chooses_among_the_others() {
    crate::register_systems();
    let drawn = |list, seed| {
        let request =
            Request::new(file(r#""nodes": 3"#)).with_faults(rashomon_plan::parse_kinds(list, &[]).ok(), None);
        request.in_mode(rashomon_plan::Mode::Sweep).resolve(seed).unwrap()
    };
    let runs_with = |list, kind| (0..30).filter(|seed| drawn(list, *seed).kinds().contains(&kind)).count();
    let power_off = FaultKind::PowerOff;
    assert_eq!([runs_with("loss,kill", FaultKind::Loss), runs_with("all,loss", FaultKind::Loss)], [30, 30]);
    assert!((1..30).contains(&runs_with("all", FaultKind::Corrupt)));
    assert!((0..30).all(|seed| !drawn("all,-clock", seed).kinds().contains(&FaultKind::Clock)));
    assert!((0..30).all(|seed| drawn("all", seed).kinds().contains(&FaultKind::Membership)));
    let injected: Vec<_> = check(&drawn("power-off", 1)).coverage.iter().map(|fault| fault.kind).collect();
    assert_eq!(injected, [power_off]);
}

#[test]
fn every_kind_has_its_turn_before_the_time_limit() {
    let verdict = check(&plan(r#""nodes": 2, "time-limit": "12s""#));
    assert_eq!((verdict.valid, verdict.ended), (Validity::Valid, Ended::TimeLimit), "{}", verdict.summary);
}

#[test]
fn readers_reach_a_replaced_leader_while_its_writers_are_blocked() {
    let finds = |both_sides: bool| {
        let plan = plan(&format!(
            r#""bugs": ["local-read"], "both-sides": {both_sides}, "concurrency": 5, "time-limit": "4s",
            "nemesis": {{"script": [{{"at": "2s", "do": {{"fault": "partition", "shape": "leader"}}}}]}}"#
        ));
        (0..10).filter(|seed| check(&plan.with_seed(Seed(*seed))).valid == Validity::Invalid).count()
    };
    let with = finds(true);
    let without = finds(false);
    assert!(with > without, "{with} and {without} of 10");
}

#[test]
fn seeds_draw_every_supported_kind_and_nothing_from_the_plan_of_a_bug() {
    crate::register_systems();
    let flags = file(r#""bugs": ["commit-earlier-term"]"#);
    let plans: Vec<Plan> = (0..100).map(|seed| plan_of(seed, &flags).unwrap()).collect();
    for kind in FaultKind::general() {
        let is_drawn = plans.iter().any(|plan| plan.kinds().contains(&kind));
        assert_eq!(is_drawn, !matches!(kind, FaultKind::FullDisk | FaultKind::Wipe), "{kind}");
    }
    for plan in plans {
        assert!(plan.options.is_empty() && plan.nemesis.adaptive().is_some());
        let stored = Request::new(plan.to_file()).resolve_or(0).unwrap();
        assert_eq!((&stored.nemesis, stored.time_limit), (&plan.nemesis, plan.time_limit));
    }
}

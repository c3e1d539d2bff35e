//! Simulations that take minutes without optimisation. `.ci/run sweeps` runs them in a release build.

use std::collections::BTreeMap;
use std::sync::Once;
use std::sync::atomic::AtomicBool;

use rashomon_checkers::fault_span;
use rashomon_core::{Cause, History, Op, Process, Seed, Validity};
use rashomon_kit::testing::with_short_memory;
use rashomon_plan::draw::plan_of;
use rashomon_plan::registry::{self, Extensions};
use rashomon_plan::{Plan, PlanFile, Request, System, scenarios};
use rashomon_run::progress::NoObserver;
use rashomon_run::{SimulatedRun, Source, simulate};
use rashomon_search::sweep::check;
use rashomon_verdict::check::{Limits, ask, is_by_key};
use rashomon_verdict::{Facts, provisional};

fn register_systems() {
    static REGISTER: Once = Once::new();
    REGISTER
        .call_once(|| registry::extend(Extensions::default().systems(rashomon_systems::systems())).unwrap());
}

/// Parses a plan. Its default seed is 1.
fn plan(text: &str) -> Plan {
    register_systems();
    Request::new(rashomon_plan::parse("plan", text).unwrap()).resolve_or(1).unwrap()
}

fn correct_systems() -> impl Iterator<Item = System> {
    rashomon_systems::systems().into_iter().map(System::from).filter(|system| system.flaw.is_none())
}

#[test]
fn every_scenario_passes_alone_and_has_its_row() {
    for system in correct_systems() {
        let name = &system.name;
        let short = plan(&format!(r#"{{"version": 1, "system": "{name}", "time-limit": "2s", "rate": 50}}"#));
        for scenario in scenarios::supported(&system) {
            let verdict = check(&short.forged_for_test(|new| new.scenarios = vec![scenario]));
            let has_row = verdict.checkers.iter().any(|row| row.checker == scenario.name());
            assert!(has_row && verdict.class.is_none(), "{name}, {}: {}", scenario.name(), verdict.summary);
        }
    }
}

#[test]
fn short_runs_with_the_default_faults_are_valid() {
    for System { name, .. } in correct_systems() {
        for (limit, seed) in [("2s", 0), ("2s", 1), ("5s", 0), ("5s", 1)] {
            let text =
                format!(r#"{{"version": 1, "system": "{name}", "time-limit": "{limit}", "seed": {seed}}}"#);
            let verdict = check(&plan(&text));
            assert_eq!(verdict.valid, Validity::Valid, "{text}: {}", verdict.summary);
        }
    }
}

/// Four short runs of each workload of each correct system, with their names and plans.
fn runs_of_all_workloads() -> impl Iterator<Item = (String, Plan, SimulatedRun)> {
    let pairs = correct_systems().flat_map(|System { name, workloads, .. }| {
        workloads.into_iter().map(move |workload| (name.clone(), workload))
    });
    pairs.flat_map(|(name, workload)| {
        let text = format!(
            r#"{{"version": 1, "system": "{name}", "workload": "{workload}", "time-limit": "8s", "rate": 100}}"#
        );
        (0..4).map(move |seed| {
            let plan = plan(&text).with_seed(Seed(seed));
            let interrupted = AtomicBool::new(false);
            let run = simulate(Source::Plan(&plan), Limits::default(), false, &mut NoObserver, &interrupted);
            (format!("{name}, {workload}, seed {seed}"), plan, run.unwrap())
        })
    })
}

/// Ctrl-C can end a run after any event, and a live run ends at its first firm anomaly.
#[test]
fn no_prefix_of_a_correct_history_has_a_firm_anomaly() {
    const PREFIXES: usize = 40;
    for (name, plan, SimulatedRun { verdict, history, .. }) in runs_of_all_workloads() {
        let mut checkers: Vec<&str> = verdict.checkers.iter().map(|row| row.checker.as_str()).collect();
        checkers.retain(|checker| rashomon_checkers::registry::is_builtin(checker));
        let mut facts = Facts::default();
        facts.rules.isolation = plan.isolation;
        let ops = history.ops();
        // The closing phase and the final reads are short, so try more moments at the end.
        let moments = (0..ops.len())
            .step_by(ops.len() / PREFIXES + 1)
            .chain(ops.len().saturating_sub(PREFIXES)..ops.len());
        for length in moments {
            let prefix = History::new(ops[..length].to_vec()).unwrap();
            for row in ask(&checkers, &[], &facts, &prefix, Limits::default())
                .into_iter()
                .map(provisional::firm_part)
            {
                assert!(row.anomalies.is_empty(), "{name}, {length} events: {}", row.summary);
            }
        }
    }
}

#[test]
fn gfs_repairs_hundreds_of_chunks_in_time() {
    let verdict = check(&plan(
        r#"{"version": 1, "system": "gfs", "nodes": 7, "time-limit": "2s", "rate": 600,
        "options": {"chunk-size": 4}, "scenarios": ["failover-under-load"]}"#,
    ));
    assert_eq!(verdict.valid, Validity::Valid, "{}", verdict.summary);
}

#[test]
fn gfs_repairs_chunks_that_lack_many_replicas_in_time() {
    let text = r#"{"version": 1, "system": "gfs", "nodes": 14, "time-limit": "8s", "rate": 600,
        "options": {"chunk-size": 4, "copies": 11},
        "nemesis": {"script": [{"at": "0s", "do": {"fault": "kill",
            "target": "n6 n7 n8 n9 n10 n11 n12 n13 n14"}}]},
        "simulation": {"timing": {"message": {"at-least": "100us", "at-most": "500us"}}}}"#;
    let verdict = check(&plan(text));
    assert_eq!(verdict.valid, Validity::Valid, "{}", verdict.summary);
}

#[test]
fn most_vacuous_seeds_become_valid_with_backoff() {
    register_systems();
    let flags = PlanFile { system: Some("gfs".to_owned()), ..PlanFile::default() };
    let is_vacuous_without = |plan: &Plan| {
        let plan = plan.forged_for_test(|plan| plan.simulation.backoff_at = None);
        check(&plan).is_vacuous()
    };
    let plans: Vec<Plan> =
        (0..200).map(|seed| plan_of(seed, &flags).unwrap()).filter(is_vacuous_without).collect();
    let valid = plans.iter().filter(|plan| check(plan).valid == Validity::Valid).count();
    assert!(2 * valid > plans.len(), "{valid} of {}", plans.len());
}

/// A long run makes invariants forget, which must not make them report.
#[test]
fn no_invariant_reports_what_it_has_forgotten() {
    register_systems();
    let mut reports = BTreeMap::new();
    for System { name, .. } in correct_systems() {
        let flags = PlanFile { system: Some(name.clone()), ..PlanFile::default() };
        for (seed, entries) in (0..48).zip([1, 2, 3, 5, 20, 200].into_iter().cycle()) {
            let plan = plan_of(seed, &flags).unwrap();
            let verdict = with_short_memory(entries, || check(&plan));
            for anomaly in verdict.checkers.iter().flat_map(|row| &row.anomalies) {
                let report = format!("seed {seed}, {entries} entries: {}", anomaly.because);
                reports.insert(format!("{name} {}", anomaly.name), report);
            }
        }
    }
    assert!(reports.is_empty(), "{reports:#?}");
}

/// A long history is checked in parts, and a live run forgets old keys.
#[test]
fn no_checker_of_keys_needs_the_other_keys() {
    for (name, _, run) in runs_of_all_workloads() {
        let mut keys: BTreeMap<_, Vec<Op>> = BTreeMap::new();
        for op in run.history.ops().iter().filter(|op| op.process != Process::Nemesis) {
            keys.entry(&op.key).or_default().push(op.clone());
        }
        let mut checkers: Vec<&str> = run.verdict.checkers.iter().map(|row| row.checker.as_str()).collect();
        checkers.retain(|checker| is_by_key(checker));
        for (key, mut ops) in keys {
            ops.extend(fault_span(run.history.ops()).cloned());
            ops.sort_by_key(|op| op.index);
            let part = History::excerpt(ops).unwrap();
            for row in ask(&checkers, &[], &Facts::default(), &part, Limits::default()) {
                let is_vacuous = row.cause == Some(Cause::Vacuous);
                assert!(row.valid == Validity::Valid || is_vacuous, "{name}, key {key:?}: {}", row.summary);
            }
        }
    }
}

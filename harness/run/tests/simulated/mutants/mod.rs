//! Every request matters: a system that mishandles one type of request is not valid.
//!
//! Each workload runs against the mutants of a correct system, without faults. A mutant must be invalid. One
//! that refuses a request may be unknown instead, if its verdict names that request. That includes a mutant
//! which makes the system refuse requests, for example because it forgets their session. `survivors.txt`
//! lists the exceptions.
//!
//! The tests take a [sample] of the mutants, and all of them from a `RASHOMON_EFFORT` of 6.

mod mixes;
mod world;

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::generator::MixOption;
use rashomon_core::rpc::RequestExample;
use rashomon_core::{SystemInfo, Validity};
use rashomon_plan::{Plan, Request, System, parse, registry};
use rashomon_results::RunVerdict;
use rashomon_run::in_wrapped_simulation;
use rashomon_workloads::{WorkloadInfo, all, by_name};

use crate::cases::cases;
use world::{Mutant, MutantWorld, Mutation};

const SURVIVORS: &str = include_str!("survivors.txt");

/// Each line of the list has the form `WORKLOADS | MUTATIONS | REQUESTS | REASON`.
fn survivors() -> impl Iterator<Item = &'static str> {
    SURVIVORS.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn is_listed_in(line: &str, workload: &str, mutant: &Mutant) -> bool {
    let mutation = format!("{:?}", mutant.mutation).to_lowercase();
    let columns: Vec<&str> = line.split('|').collect();
    assert_eq!(columns.len(), 4, "{line}");
    let has = |(column, name): (&&str, &str)| column.split(' ').any(|word| word == name || word == "*");
    columns.iter().zip([workload, &mutation, &mutant.request]).all(has)
}

/// A plan for a correct system that serves the workload. It is the smallest reference system, if there is
/// one.
fn plan(workload: &str, faults: &str, seed: u64) -> Plan {
    crate::register_systems();
    let serves = |name: &String| name == workload || by_name(name).unwrap().implies.contains(&workload);
    let systems = registry::systems().into_iter().map(System::from);
    let serving = systems.filter(|system| system.flaw.is_none() && system.workloads.iter().any(serves));
    let System { name, .. } = serving
        .min_by_key(|system| (system.family == SystemInfo::DEFAULT.family, system.nodes))
        .unwrap_or_else(|| panic!("no system serves `{workload}`; add its requests to store.rs"));
    let text = format!(
        r#"{{"version": 1, "system": "{name}", "workload": "{workload}", "time-limit": "6s", "rate": 50,
            "concurrency": 6, "scenarios": ["none"], "nemesis": {{"kinds": {faults}, "interval": "1s"}}}}"#
    );
    Request::new(parse("test", &text).unwrap()).resolve_or(seed).unwrap()
}

/// Runs a mutant. Returns its verdict, and the types of request that it refuses.
fn run(plan: &Plan, mutant: &Mutant) -> (RunVerdict, Vec<String>) {
    let mut world = MutantWorld::start(plan, Some(mutant));
    let verdict = in_wrapped_simulation(plan, &mut world);
    let refused = match mutant.mutation {
        Mutation::Refuses => vec![mutant.request.clone()],
        _ => world.failing().cloned().collect(),
    };
    (verdict, refused)
}

/// Runs the correct system, and returns all its mutants that behave differently.
fn mutants(workload: &WorkloadInfo, plan: &Plan) -> Vec<Mutant> {
    let mut world = MutantWorld::start(plan, None);
    let verdict = in_wrapped_simulation(plan, &mut world);
    assert_eq!(verdict.valid, Validity::Valid, "{}: {}", workload.name, verdict.summary);
    let applies = |mutant: &Mutant| {
        let mut calls = world.calls().filter(|call| call.body["type"] == mutant.request).peekable();
        assert!(calls.peek().is_some(), "{} never sends `{}`", workload.name, mutant.request);
        match mutant.mutation {
            Mutation::Refuses => true,
            Mutation::Forgets => mutant.has_result(),
            Mutation::Ignores | Mutation::Repeats | Mutation::Denies | Mutation::Trusts => {
                calls.any(|call| !call.read_only)
            }
        }
    };
    let of_request = |example| Mutation::ALL.map(|mutation| Mutant::new(mutation, example));
    workload.requests.iter().flat_map(of_request).filter(applies).collect()
}

/// The sample has one of so many mutants.
fn sample_interval() -> usize {
    Mutation::ALL.len().div_ceil(cases(1) as usize)
}

/// Some mutants of a workload. Its name decides which ones, so that each kind of mutation has its turn.
fn sample(workload: &WorkloadInfo, mutants: Vec<Mutant>) -> impl Iterator<Item = Mutant> {
    let first = workload.name.len() % sample_interval().min(mutants.len());
    mutants.into_iter().skip(first).step_by(sample_interval())
}

fn is_caught(workload: &WorkloadInfo, refused: &[String], verdict: &RunVerdict) -> bool {
    // A verdict names the operation, such as `commit` for the request `commit_offsets`.
    let is_named = |op: &&str| {
        refused.iter().any(|request| request.starts_with(op)) && verdict.summary.contains(&format!("`{op}`"))
    };
    match verdict.valid {
        Validity::Invalid => true,
        // No single miss of a cache is wrong.
        Validity::Unknown if verdict.summary.contains("no read has hit") => true,
        Validity::Unknown => workload.ops.iter().any(is_named),
        Validity::Valid => false,
    }
}

#[test]
fn only_the_listed_mutants_survive() {
    let mut errors = Vec::new();
    let mut unused: BTreeSet<&str> = survivors().collect();
    for workload in all() {
        let plan = plan(workload.name, "[]", 1);
        for mutant in sample(workload, mutants(workload, &plan)) {
            let (verdict, refused) = run(&plan, &mutant);
            if is_caught(workload, &refused, &verdict) {
                continue;
            }
            if let Some(line) = survivors().find(|line| is_listed_in(line, workload.name, &mutant)) {
                unused.remove(line);
            } else {
                let Mutant { mutation, request, .. } = mutant;
                errors.push(format!(
                    "{} | {mutation:?} | {request} is {:?}: {}",
                    workload.name, verdict.valid, verdict.summary
                ));
            }
        }
    }
    if sample_interval() == 1 {
        errors.extend(unused.iter().map(|line| format!("no mutant needs this line: {line}")));
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

#[test]
fn a_short_run_sends_the_requests_that_must_be_refused_with_every_seed() {
    let mut errors = Vec::new();
    // Only a program gets a `cas` that fails on purpose. A simulated one fails when it loses a race.
    for workload in all().iter().filter(|workload| workload.name != "register") {
        let short = |seed| {
            plan(workload.name, "[]", seed).changed(|new| new.time_limit = Duration::from_secs(3)).unwrap()
        };
        let is_listed = |mutant: &Mutant| survivors().any(|line| is_listed_in(line, workload.name, mutant));
        let mut trusting = mutants(workload, &plan(workload.name, "[]", 1));
        trusting.retain(|mutant| mutant.mutation == Mutation::Trusts && !is_listed(mutant));
        for (mutant, seed) in
            trusting.iter().flat_map(|mutant| (1..=cases(1).into()).map(move |seed| (mutant, seed)))
        {
            let (verdict, refused) = run(&short(seed), mutant);
            if !is_caught(workload, &refused, &verdict) {
                errors.push(format!(
                    "{} | {}, seed {seed}: {}",
                    workload.name, mutant.request, verdict.summary
                ));
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

#[test]
fn a_system_that_mishandles_deletes_is_not_valid() {
    crate::register_systems();
    let has_deletes =
        |workload: &&WorkloadInfo| workload.options.iter().any(|one| one.option == MixOption::Deletes);
    for workload in all().iter().filter(has_deletes) {
        let system = if workload.name == "many-registers" { "consistent_hashing" } else { "raft" };
        let text = format!(
            r#"{{"version": 1, "system": "{system}", "workload": "{}", "time-limit": "6s", "rate": 200,
                "workload-options": {{"deletes": "30%"}}, "scenarios": ["none"], "nemesis": {{"kinds": []}}}}"#,
            workload.name
        );
        let plan = Request::new(parse("test", &text).unwrap()).resolve_or(1).unwrap();
        let correct = in_wrapped_simulation(&plan, &mut MutantWorld::start(&plan, None));
        assert_eq!(correct.valid, Validity::Valid, "{}: {}", workload.name, correct.summary);
        // A cache may lose an entry at any time, so a delete that is denied looks like that.
        let denies = (workload.name != "cache").then_some(Mutation::Denies);
        for mutation in [Mutation::Ignores, Mutation::Refuses].into_iter().chain(denies) {
            let (verdict, refused) = run(&plan, &Mutant::new(mutation, &RequestExample::DELETE));
            assert!(
                is_caught(workload, &refused, &verdict),
                "{}, {mutation:?}: {}",
                workload.name,
                verdict.summary
            );
        }
    }
}

/// Requires that a system stays valid if it mishandles one in five requests of a type, also under faults.
fn assert_allowed(workload: &str, mutation: Mutation, request: &str) {
    let mut mutants =
        by_name(workload).unwrap().requests.iter().map(|example| Mutant::new(mutation, example));
    let mutant = mutants.find(|mutant| mutant.request == request).unwrap().one_in(5);
    for faults in ["[]", r#"["pause"]"#, r#"["kill"]"#, r#"["power-off"]"#] {
        for seed in 0..cases(1).into() {
            let (verdict, _) = run(&plan(workload, faults, seed), &mutant);
            assert_eq!(verdict.valid, Validity::Valid, "{faults}, seed {seed}: {}", verdict.summary);
        }
    }
}

#[test]
fn a_lock_may_stay_taken_if_its_release_was_lost() {
    assert_allowed("mutex", Mutation::Refuses, "release");
}

#[test]
fn a_queue_may_sometimes_deliver_again_after_an_ack() {
    assert_allowed("ack-queue", Mutation::Ignores, "ack");
}

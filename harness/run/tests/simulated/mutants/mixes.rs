//! The checkers are sound, and able to fail, under every mix that a run may draw.
//!
//! The mixes follow from `PROPTEST_RNG_SEED`, and `RASHOMON_EFFORT` multiplies their number.

use std::time::Duration;

use rashomon_core::generator::{Arrivals, Mix, MixOption};
use rashomon_core::{Seed, Validity};
use rashomon_plan::Plan;
use rashomon_run::in_wrapped_simulation;
use rashomon_workloads::{WorkloadInfo, all};

use super::{MutantWorld, is_caught, is_listed_in, mutants, plan, run, sample, survivors};
use crate::cases::cases;

/// Plans with these faults and a random mix, for each workload that has more options than its arrivals.
fn mixed_plans(faults: &str) -> impl Iterator<Item = (&'static WorkloadInfo, Plan)> {
    let first: u64 = std::env::var("PROPTEST_RNG_SEED").map_or(1, |text| text.parse().unwrap());
    let workloads = all().iter().filter(|workload| workload.options.len() > 1);
    workloads.flat_map(move |workload| {
        (first..first + u64::from(cases(1))).map(move |seed| {
            let mix = Mix::draw(workload.options, &mut Seed(seed).split(workload.name).rng());
            // A simulated system answers so fast that it would get millions of requests. Bursts of a high
            // rate keep all clients just as busy.
            let mix = if mix.arrivals() == Arrivals::Even { mix } else { mix.with(MixOption::Arrivals, 1) };
            (
                workload,
                plan(workload.name, faults, seed).with_mix(mix).changed(|new| new.concurrency = 10).unwrap(),
            )
        })
    })
}

#[test]
fn a_correct_system_is_valid_under_every_mix() {
    for (workload, plan) in mixed_plans(r#"["kill", "pause"]"#) {
        let plan = plan.changed(|new| new.rate = 200).unwrap();
        let verdict = in_wrapped_simulation(&plan, &mut MutantWorld::start(&plan, None));
        let name = format!("{}, seed {}, {}", workload.name, plan.seed, plan.mix);
        let has_decided = verdict.checkers.iter().all(|checker| checker.valid == Validity::Valid);
        assert!(has_decided && verdict.valid != Validity::Invalid, "{name}: {}", verdict.summary);
    }
}

#[test]
fn no_mix_hides_a_mutant() {
    let mut errors = Vec::new();
    for (workload, plan) in mixed_plans("[]") {
        for mutant in sample(workload, mutants(workload, &plan)) {
            if survivors().any(|line| is_listed_in(line, workload.name, &mutant)) {
                continue;
            }
            // A mix may make the request that shows a mistake rare, so a survivor gets a run of the usual
            // size.
            let longer = plan
                .changed(|new| {
                    new.time_limit = Duration::from_secs(15);
                    new.rate = 500;
                })
                .unwrap();
            let catches = |plan| {
                let (verdict, refused) = run(plan, &mutant);
                is_caught(workload, &refused, &verdict)
            };
            if !catches(&plan) && !catches(&longer) {
                let name = format!("{} | {:?} | {}", workload.name, mutant.mutation, mutant.request);
                errors.push(format!("{name}, seed {}, {}", plan.seed, plan.mix));
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

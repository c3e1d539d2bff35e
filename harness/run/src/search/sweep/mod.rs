//! A sweep is a series of runs in which each seed chooses its own mix of faults, rates and sizes.
//!
//! One profile finds one kind of bug. A swarm of profiles, most of which leave something out, finds more
//! (Groce et al., *Swarm Testing*, 2012). For example, a bug that needs kills and no partitions stays hidden
//! as long as there are always both.

#[cfg(feature = "live")]
mod capacity;
mod determinism;
mod draw;
mod extremes;
mod observed;
mod profile;
mod search;
mod seeds;
mod workloads;
#[cfg(test)]
mod regressions;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use rashomon_core::{Cause, Problem, Validity};
use rashomon_results::{Ended, RunVerdict, Totals};

use crate::execute::{in_memory, info};
use crate::plan::{Environment, Faults, Plan, PlanError, PlanFile};
use crate::side_by_side;
use crate::verdict::check::Limits;
#[cfg(feature = "live")]
pub use capacity::{Capacity, MAX_CLUSTERS};
pub use determinism::Difference;
pub use draw::{describe, draw};
pub(crate) use extremes::with_extremes;
pub(crate) use observed::draw_kinds;
pub(crate) use profile::{Feature, Profile};
pub use search::{Experience, SearchRun};
pub use seeds::{SeedResults, SeedRun, SweepOutcome, seed_name, swept_case};
pub use workloads::workload_order;

/// A seed whose run is not valid, although its faults took effect.
#[derive(Clone, Debug)]
pub struct FailedSeed {
    /// The seed.
    pub seed: u64,
    /// The verdict on its run.
    pub verdict: RunVerdict,
}

/// The results of all seeds.
#[derive(Clone, Debug, Default)]
pub struct Sweep {
    /// How many seeds ran.
    pub ran: u64,
    /// How many runs showed each allowed behaviour that looks like a bug.
    pub controls: BTreeMap<String, u64>,
    /// The runs that are invalid or unknown, by seed.
    pub failures: Vec<FailedSeed>,
}

/// Calls `run` for each seed, `jobs` at a time, and collects the verdicts. No further seed begins after a
/// failure for which `is_last` holds.
pub fn sweep(
    seeds: impl Iterator<Item = u64> + Send,
    jobs: usize,
    is_last: impl Fn(&RunVerdict) -> bool + Sync,
    interrupted: &AtomicBool,
    run: impl Fn(u64) -> RunVerdict + Sync,
) -> Sweep {
    let sweep = Mutex::new(Sweep::default());
    side_by_side(seeds, jobs, interrupted, |seed| {
        let verdict = run(seed);
        let mut sweep = sweep.lock().expect("no thread panics while it counts");
        sweep.ran += 1;
        for seen in &verdict.controls {
            *sweep.controls.entry(seen.control.clone()).or_default() += 1;
        }
        if verdict.valid == Validity::Valid || is_vacuous(&verdict) {
            return ControlFlow::Continue(());
        }
        let is_last = is_last(&verdict);
        sweep.failures.push(FailedSeed { seed, verdict });
        if is_last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    let mut sweep = sweep.into_inner().expect("no thread panicked while it counted");
    sweep.failures.sort_by_key(|failure| failure.seed);
    sweep
}

/// Simulates a plan in memory, and returns its verdict.
pub fn check(plan: &Plan) -> RunVerdict {
    let begun = Instant::now();
    let verdict = in_memory(plan, Limits::default(), &AtomicBool::new(false))
        .unwrap_or_else(|error| not_run(plan, format!("the system did not start: {error}")));
    RunVerdict { info: info(plan).timed(begun.elapsed()), ..verdict }
}

/// The verdict on a run that could not take place: `unknown`, with the reason.
pub fn not_run(plan: &Plan, reason: String) -> RunVerdict {
    let problems = vec![Problem::new(Cause::Harness, reason)];
    RunVerdict {
        info: info(plan),
        ..RunVerdict::new(Vec::new(), Vec::new(), problems, Totals::default(), Ended::Failed)
    }
}

/// Whether a run is unknown only because it proves nothing, for example because one of its faults never took
/// effect.
pub fn is_vacuous(verdict: &RunVerdict) -> bool {
    let mut causes = verdict
        .checkers
        .iter()
        .filter(|checker| checker.valid == Validity::Unknown)
        .map(|checker| checker.cause);
    verdict.status == rashomon_results::Status::Unknown
        && verdict.problems.iter().all(|problem| problem.cause == Cause::Vacuous)
        && causes.all(|cause| cause == Some(Cause::Vacuous))
}

/// The plan of a seed. Fields that the flags leave unset are chosen randomly.
pub fn plan_of(seed: u64, flags: &PlanFile) -> Result<Plan, PlanError> {
    plan_in(Environment::Simulation, seed, flags)
}

/// Like [`plan_of`], in any environment.
pub(crate) fn plan_in(environment: Environment, seed: u64, flags: &PlanFile) -> Result<Plan, PlanError> {
    let flags = PlanFile { seed: Some(seed), ..flags.clone() };
    let plan =
        |drawn| Plan::assemble(flags.clone(), None, drawn, Faults { environment, ..Faults::default() }, seed);
    plan(Some(draw_for(&plan(None)?, environment, flags.time_limit)))
}

/// Chooses the random plan fields of a seed. `asked` is the plan without random choices, and `time_limit` is
/// the limit that the user has set.
pub fn draw_for(asked: &Plan, environment: Environment, time_limit: Option<Duration>) -> PlanFile {
    if asked.system.kind.is_reference_as_black_box() || environment == Environment::Processes {
        observed::draw_observed(asked, environment)
    } else {
        let mut drawn = draw(asked.seed.0, &asked.system, time_limit);
        let haste = asked.system.haste(&asked.options);
        if let Some(simulation) = &mut drawn.simulation {
            let timing = &mut simulation.timing;
            for range in [&mut timing.message, &mut timing.sync] {
                range.at_least /= haste;
                range.at_most /= haste;
            }
        }
        drawn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bug_keeps_the_workload_that_it_needs() {
        let system = Some("chord".to_owned());
        let flags = PlanFile { system, bugs: vec!["no-wrap-around".to_owned()], ..PlanFile::default() };
        assert_eq!(plan_of(1, &flags).unwrap().workload, "lookup");
    }

    #[test]
    fn small_clusters_get_only_faults_that_they_can_have() {
        let flags = PlanFile { system: Some("raft".to_owned()), ..PlanFile::default() };
        let sizes = |profile, flags: &PlanFile| -> Vec<u16> {
            Profile::seeds(profile).take(32).map(|seed| plan_of(seed, flags).unwrap().nodes).collect()
        };
        assert_eq!(sizes("one-node", &flags), [1; 32]);
        assert_eq!(sizes("two-nodes", &flags), [2; 32]);
        assert_eq!(sizes("swarm", &PlanFile { nodes: Some(1), ..flags.clone() }), [1; 32]);
        assert!(!sizes("one-node", &PlanFile { failover: Some(true), ..flags }).contains(&1));

        let zab = PlanFile { system: Some("zab".to_owned()), ..PlanFile::default() };
        assert_ne!(sizes("one-node", &zab), [1; 32], "some seeds draw observers");
    }

    #[test]
    fn a_profile_checks_liveness_unless_the_flags_rule_it_out() {
        let flags = PlanFile { system: Some("raft".to_owned()), ..PlanFile::default() };
        let checks = |profile, flags| {
            plan_of(Profile::seeds(profile).next().unwrap(), &flags)
                .unwrap()
                .scenario_names()
                .contains(&"liveness")
        };
        assert!(checks("liveness", flags.clone()));
        assert!(!checks("swarm", flags.clone()));
        assert!(!checks("liveness", PlanFile { liveness: Some(false), ..flags.clone() }));
        assert!(!checks("liveness", PlanFile { rate: Some(5000), ..flags }));
    }

    #[test]
    fn small_limits_reach_the_nodes() {
        let succeeded = |small_limits| {
            let flags = PlanFile {
                system: Some("raft".to_owned()),
                time_limit: Some(Duration::from_secs(2)),
                concurrency: Some(50),
                ..PlanFile::default()
            };
            let faults = Faults { kinds: Some(crate::plan::KindList::default()), ..Faults::default() };
            let mut plan = Plan::assemble(flags, None, None, faults, 1).unwrap();
            plan.simulation.timing.message = rashomon_core::DurationRange::micros(20_000, 40_000);
            plan.simulation.small_limits = small_limits;
            check(&plan).totals.ok
        };
        assert!(succeeded(true) * 2 < succeeded(false), "a leader lets only eight requests wait");
    }

    /// The verdict on seed 1 of a plan.
    fn check_text(text: &str) -> RunVerdict {
        let file = crate::plan::parse("plan", text).unwrap();
        check(&Plan::assemble(file, None, None, Faults::default(), 1).unwrap())
    }

    #[test]
    fn chord_answers_although_syncs_outlast_its_timeout() {
        let text = r#"{"version": 1, "system": "chord", "nodes": 11, "time-limit": "20s", "rate": 2, "concurrency": 11,
            "nemesis": {"kinds": []}, "simulation": {"timing": {"sync": {"at-least": "200ms", "at-most": "200ms"}}}}"#;
        // Of about 30 adds, only those that wait for two syncs time out.
        let timed_out = check_text(text).totals.info;
        assert!(timed_out < 15, "{timed_out}");
    }

    #[test]
    fn hdfs_recovers_leases_with_slow_disks() {
        let text = r#"{"version": 1, "system": "hdfs", "time-limit": "5s", "rate": 20, "concurrency": 2,
            "nemesis": {"script": [{"at": "4s", "do": {"fault": "kill", "target": {"role": "client"}}}]},
            "simulation": {"timing": {"sync": {"at-least": "150ms", "at-most": "150ms"}}}}"#;
        let verdict = check_text(text);
        assert_ne!(verdict.valid, Validity::Invalid, "{}", verdict.summary);
    }
}

//! A sweep is a series of runs in which each seed chooses its own mix of faults, rates and sizes.
//!
//! One profile finds one kind of bug. A swarm of profiles, most of which leave something out, finds more
//! (Groce et al., *Swarm Testing*, 2012). For example, a bug that needs kills and no partitions stays hidden
//! as long as there are always both.

#[cfg(feature = "live")]
mod capacity;
mod determinism;
mod seeds;
mod workloads;
#[cfg(test)]
mod black_box_tests;
#[cfg(test)]
mod regressions;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use rashomon_core::Validity;
use rashomon_plan::Plan;
use rashomon_results::RunVerdict;
use rashomon_run::{in_memory, info, not_run};
use rashomon_verdict::check::Limits;

use crate::side_by_side;
#[cfg(feature = "live")]
pub use capacity::{Capacity, MAX_CLUSTERS};
pub use determinism::Difference;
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
        if verdict.valid == Validity::Valid || verdict.is_vacuous() {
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rashomon_plan::{Faults, PlanFile};

    use super::*;

    #[test]
    fn small_limits_reach_the_nodes() {
        crate::register_systems();
        let succeeded = |small_limits| {
            let flags = PlanFile {
                system: Some("raft".to_owned()),
                time_limit: Some(Duration::from_secs(2)),
                concurrency: Some(50),
                ..PlanFile::default()
            };
            let faults = Faults { kinds: Some(rashomon_plan::KindList::default()), ..Faults::default() };
            let mut plan = Plan::assemble(flags, None, None, faults, 1).unwrap();
            plan.simulation.timing.message = rashomon_core::DurationRange::micros(20_000, 40_000);
            plan.simulation.small_limits = small_limits;
            check(&plan).totals.ok
        };
        assert!(succeeded(true) * 2 < succeeded(false), "a leader lets only eight requests wait");
    }

    /// The verdict on seed 1 of a plan.
    fn check_text(text: &str) -> RunVerdict {
        crate::register_systems();
        let file = rashomon_plan::parse("plan", text).unwrap();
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

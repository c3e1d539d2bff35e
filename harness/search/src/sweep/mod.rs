//! A sweep is a series of runs in which each seed chooses its own mix of faults, rates and sizes.
//!
//! One profile finds one kind of bug. A swarm of profiles, most of which leave something out, finds more
//! (Groce et al., *Swarm Testing*, 2012). For example, a bug that needs kills and no partitions stays hidden
//! as long as there are always both.
//!
//! A simulated seed does not learn from earlier runs, as a coverage-guided fuzzer would. Guidance has little
//! to gain while each seeded bug needs only a few dozen runs. Independent seeds also share no state: one
//! number repeats a run, and several machines can divide a sweep without communicating. Reconsider this if
//! bugs turn up that need thousands of runs.

#[cfg(feature = "live")]
mod capacity;
mod determinism;
#[cfg(feature = "live")]
mod exploration;
mod seeds;
mod campaign;
mod workloads;
#[cfg(test)]
mod black_box_tests;
#[cfg(test)]
mod regressions;

use std::sync::atomic::AtomicBool;
use std::time::Instant;

use rashomon_plan::Plan;
use rashomon_results::RunVerdict;
use rashomon_run::{in_memory, info, not_run};
use rashomon_verdict::check::Limits;

pub use campaign::{Campaign, FailedStart, Seeds, Stop, Sweep, Turn};
#[cfg(feature = "live")]
pub use capacity::{Capacity, MAX_CLUSTERS};
pub use determinism::Difference;
#[cfg(feature = "live")]
pub use exploration::{Exploration, PlanRunner, SearchError};
pub use seeds::{SeedResults, SeedRun, SweepOutcome, seed_name, swept_case};
pub use workloads::workload_order;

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

    use rashomon_core::{Cause, DurationRange, Problem, Validity};
    use rashomon_plan::{KindList, PlanFile, Request, Simulation};
    use rashomon_sim::Timing;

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
            let timing = Timing { message: DurationRange::micros(20_000, 40_000), ..Timing::default() };
            let simulation = Some(Simulation { timing, small_limits, ..Simulation::default() });
            let request =
                Request::new(PlanFile { simulation, ..flags }).with_faults(Some(KindList::default()), None);
            let plan = request.resolve(1).unwrap();
            check(&plan).totals.ok
        };
        assert!(succeeded(true) * 2 < succeeded(false), "a leader lets only eight requests wait");
    }

    #[test]
    fn only_a_fault_that_the_seed_chose_may_miss() {
        crate::register_systems();
        // The nodes of this system send each other no messages.
        let text = r#"{"version": 1, "system": "echo", "nodes": 2, "time-limit": "5s",
            "nemesis": {"kinds": ["loss"]}}"#;
        let named: PlanFile = rashomon_plan::parse("plan", text).unwrap();
        let plan = |flags| Request::new(flags).resolve(1).unwrap();
        let drawn = plan(named.clone()).forged_for_test(|plan| plan.has_drawn_faults = true);
        let mut verdict = check(&drawn);
        assert!(swept_case(&drawn, &verdict).missed_drawn_fault, "{}", verdict.summary);
        assert!(!swept_case(&plan(named.clone()), &verdict).missed_drawn_fault);
        verdict.problems.push(Problem::new(Cause::Vacuous, "too few writes succeeded"));
        assert!(!swept_case(&drawn, &verdict).missed_drawn_fault);
    }

    /// The verdict on seed 1 of a plan.
    fn check_text(text: &str) -> RunVerdict {
        crate::register_systems();
        let file = rashomon_plan::parse("plan", text).unwrap();
        check(&Request::new(file).resolve_or(1).unwrap())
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
            "nemesis": {"script": [{"at": "4s", "do": {"fault": "kill", "target": "client"}}]},
            "simulation": {"timing": {"sync": {"at-least": "150ms", "at-most": "150ms"}}}}"#;
        let verdict = check_text(text);
        assert_ne!(verdict.valid, Validity::Invalid, "{}", verdict.summary);
    }
}

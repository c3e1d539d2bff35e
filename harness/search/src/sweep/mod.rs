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
mod workloads;
#[cfg(test)]
mod black_box_tests;
#[cfg(test)]
mod regressions;

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use rashomon_plan::Plan;
use rashomon_results::{Case, RunInfo, RunVerdict, Shard, Suite};
use rashomon_run::{in_memory, info, not_run};
use rashomon_verdict::check::Limits;

use crate::{side_by_side, stop_if};
#[cfg(feature = "live")]
pub use capacity::{Capacity, MAX_CLUSTERS};
pub use determinism::Difference;
#[cfg(feature = "live")]
pub use exploration::{Exploration, PlanRunner, SearchError};
pub use seeds::{SeedResults, SeedRun, SweepOutcome, seed_name, swept_case};
pub use workloads::workload_order;

/// The loop over seeds that `test`, `explore`, `sim` and tests in Rust share, and its results so far.
#[derive(Debug, Default)]
pub struct Sweep {
    /// One case for each run that counts.
    pub cases: Vec<Case>,
    /// The reasons why the sweep cannot be valid, whatever its cases say.
    pub errors: Vec<String>,
    /// Whether the sweep has its result. No further seed begins then, and none counts as missing.
    pub is_over: bool,
}

impl Sweep {
    /// Calls `execute` for each seed, `jobs` at a time. `record` adds one result at a time to the sweep.
    pub fn run<T, R>(
        seeds: impl Iterator<Item = T> + Send,
        jobs: usize,
        interrupted: &AtomicBool,
        execute: impl Fn(T) -> R + Sync,
        mut record: impl FnMut(&mut Sweep, R) + Send,
    ) -> Sweep {
        let mut sweep = Sweep::default();
        side_by_side(seeds, jobs, interrupted, execute, |result| {
            record(&mut sweep, result);
            stop_if(sweep.is_over)
        });
        sweep
    }

    /// Like [`Sweep::run`], for the seeds of several systems, which take turns. Each system has its own
    /// sweep, and one that is over does not end the others. `execute` and `record` get its position.
    pub fn run_in_turns<T, R>(
        systems: Vec<impl Iterator<Item = T> + Send>,
        jobs: usize,
        interrupted: &AtomicBool,
        execute: impl Fn(usize, T) -> R + Sync,
        mut record: impl FnMut(usize, &mut Sweep, R) + Send,
    ) -> Vec<Sweep> {
        let mut sweeps: Vec<Sweep> = systems.iter().map(|_| Sweep::default()).collect();
        let is_over: Vec<AtomicBool> = systems.iter().map(|_| AtomicBool::new(false)).collect();
        let mut queue: VecDeque<_> = systems.into_iter().enumerate().collect();
        let turns = std::iter::from_fn(|| {
            loop {
                let (system, mut seeds) = queue.pop_front()?;
                if !is_over[system].load(Ordering::Relaxed)
                    && let Some(seed) = seeds.next()
                {
                    queue.push_back((system, seeds));
                    return Some((system, seed));
                }
            }
        });
        let execute = |(system, seed)| (system, execute(system, seed));
        side_by_side(turns, jobs, interrupted, execute, |(system, result): (usize, R)| {
            record(system, &mut sweeps[system], result);
            is_over[system].store(sweeps[system].is_over, Ordering::Relaxed);
            ControlFlow::Continue(())
        });
        sweeps
    }

    /// The verdict of `command` on all cases. Unless the sweep is over, it needs at least `planned` cases.
    pub fn into_suite(mut self, command: &str, info: RunInfo, shard: Shard, planned: u64) -> Suite {
        self.cases.sort_by_key(|case| case.info.seed);
        let ran = self.cases.len() as u64;
        let expected = if self.is_over { ran } else { planned.max(ran) };
        let name = format!("{command} {}", info.system.as_deref().unwrap_or_default());
        Suite::new(name, info, expected, self.cases, self.errors).with_shard(shard)
    }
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

    use rashomon_core::{Cause, Problem, Validity};
    use rashomon_plan::{Faults, PlanFile};

    use super::*;

    #[test]
    fn systems_take_turns_and_one_that_is_over_does_not_end_the_others() {
        let mut order = Vec::new();
        let record = |system, sweep: &mut Sweep, seed| {
            order.push((system, seed));
            sweep.is_over = system == 1;
        };
        Sweep::run_in_turns(vec![0..3, 0..3, 0..2], 1, &AtomicBool::new(false), |_, seed| seed, record);
        assert_eq!(order, [(0, 0), (1, 0), (2, 0), (0, 1), (2, 1), (0, 2)]);
    }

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

    #[test]
    fn only_a_fault_that_the_seed_chose_may_miss() {
        crate::register_systems();
        // The nodes of this system send each other no messages.
        let text = r#"{"version": 1, "system": "echo", "nodes": 2, "time-limit": "5s",
            "nemesis": {"kinds": ["loss"]}}"#;
        let named: PlanFile = rashomon_plan::parse("plan", text).unwrap();
        let unnamed = PlanFile { nemesis: None, ..named.clone() };
        let plan = |flags| Plan::assemble(flags, None, Some(named.clone()), Faults::default(), 1).unwrap();
        let drawn = plan(unnamed);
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
            "nemesis": {"script": [{"at": "4s", "do": {"fault": "kill", "target": "client"}}]},
            "simulation": {"timing": {"sync": {"at-least": "150ms", "at-most": "150ms"}}}}"#;
        let verdict = check_text(text);
        assert_ne!(verdict.valid, Validity::Invalid, "{}", verdict.summary);
    }
}

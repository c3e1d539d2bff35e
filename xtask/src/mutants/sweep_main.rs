//! `mutants SYSTEM SEEDS` runs the seeds of a sweep until clients see that something is wrong, and prints a
//! line of JSON for each. The nodes run the mutant whose number is in `RASHOMON_MUTANT`.

use std::process::ExitCode;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{Cause, Class, Validity};
use rashomon_results::{Case, RunInfo, Suite};
use rashomon_run::verdict::check::Limits;
use rashomon_run::plan::{self, PlanFile};
use rashomon_run::registry::{Extensions, extend};
use rashomon_run::search::sweep::plan_of;
use serde_json::json;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Redlock is known to fail if processes pause or crash, or messages are late. It gets only the faults that
/// it is meant for: lost messages in even seeds, and in odd seeds a network to its servers that repeats and
/// reorders them.
const REDLOCK: [&str; 2] = [
    r#"{"kinds": ["loss", "isolate"]}"#,
    r#"{"script": [
        {"at": "0s", "do": {"fault": "duplicate", "target": {"role": "server"}, "percent": 50}, "for": "14s"},
        {"at": "0s", "do": {"fault": "reorder", "target": {"role": "server"}, "percent": 30}, "for": "14s"}]}"#,
];

fn flags(system: &str, seed: u64) -> PlanFile {
    let nemesis = REDLOCK[seed as usize % 2];
    let redlock = format!(r#"{{"version": 1, "rate": 50, "options": {{"work": 10}}, "simulation": {{}}, "nemesis": {nemesis}}}"#);
    let given = if system == "redlock" { plan::parse(system, &redlock).expect("a plan") } else { PlanFile::default() };
    PlanFile { version: 1, system: Some(system.to_owned()), ..given }
}

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [system, seeds] = &words[..] else { return ExitCode::FAILURE };
    extend(Extensions::default().systems(rashomon_systems::systems())).expect("the names are unique");
    std::panic::set_hook(Box::new(|_| {}));
    // A sweep waits for other programs, and only its CPU time is limited.
    let limits = Limits { time: Duration::from_hours(1), ..Limits::default() };
    let mut cases = Vec::new();
    for seed in 0..seeds.parse().expect("a number of seeds") {
        let plan = plan_of(seed, &flags(system, seed)).expect("a system");
        let verdict = match rashomon_run::in_memory(&plan, limits, &AtomicBool::new(false)) {
            Ok(verdict) => verdict,
            Err(error) => {
                println!("{}", json!({ "seed": seed, "stopped": error.to_string() }));
                return ExitCode::SUCCESS;
            }
        };
        let invalid = verdict.checkers.iter().filter(|checker| checker.valid == Validity::Invalid);
        let (invariants, histories): (Vec<_>, Vec<_>) =
            invalid.partition(|checker| checker.checker == "invariants");
        let (histories, stops): (Vec<_>, Vec<_>) = histories.into_iter().partition(|checker| checker.class == Class::Safety);
        let anomalies = |verdicts: Vec<&rashomon_core::Verdict>| -> Vec<String> {
            verdicts.iter().flat_map(|verdict| &verdict.anomalies).map(|anomaly| anomaly.name.clone()).collect()
        };
        let histories = anomalies(histories);
        // Not by the verdict of the run: a violated invariant would hide that the system has stopped, too.
        let undecided = verdict.checkers.iter().filter(|checker| checker.valid == Validity::Unknown);
        let undecided = undecided.filter(|checker| checker.cause != Some(Cause::Vacuous));
        let problem = verdict.problems.iter().find(|problem| problem.cause != Cause::Vacuous);
        let stopped = stops.into_iter().chain(undecided).map(|check| &check.summary).next();
        let stopped = stopped.or(problem.map(|problem| &problem.text));
        let ends = stopped.is_some() || !histories.is_empty();
        println!(
            "{}",
            json!({
                "seed": seed,
                "histories": histories,
                "invariants": anomalies(invariants),
                "stopped": stopped,
                "totals": verdict.totals,
                "reached": rashomon_core::mutants::reached(),
            })
        );
        if ends {
            return ExitCode::SUCCESS;
        }
        // As it would be without invariants.
        let mut verdict = verdict;
        verdict.checkers.retain(|checker| checker.checker != "invariants");
        let is_indeterminate = verdict.checkers.iter().any(|checker| checker.valid == Validity::Unknown);
        let vacuous = is_indeterminate || !verdict.problems.is_empty();
        cases.push(Case { vacuous, info: rashomon_run::info(&plan), ..Case::new(format!("seed {seed}"), &verdict) });
    }
    // A sweep also fails if too many of its runs prove nothing.
    if let Some(problem) = Suite::new(system, RunInfo::default(), 0, cases, Vec::new()).problems.first() {
        println!("{}", json!({ "stopped": problem }));
    }
    ExitCode::SUCCESS
}

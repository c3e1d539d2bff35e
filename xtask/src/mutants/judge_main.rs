//! `mutants SYSTEM SEEDS` runs the seeds of a sweep until clients see that something is wrong, and prints a line of JSON for
//! each. The nodes make the mistake whose number is in `RASHOMON_MUTANT`.

use std::process::ExitCode;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::Validity;
use rashomon_run::judge::Limits;
use rashomon_run::plan::PlanFile;
use rashomon_run::sweep::plan_of;
use serde_json::json;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [system, seeds] = &words[..] else { return ExitCode::FAILURE };
    std::panic::set_hook(Box::new(|_| {}));
    // A sweep waits for other programs, and only its processor time is limited.
    let limits = Limits { time: Duration::from_hours(1), ..Limits::default() };
    let flags = PlanFile { version: 1, system: Some(system.clone()), ..PlanFile::default() };
    for seed in 0..seeds.parse().expect("a number of seeds") {
        let plan = plan_of(seed, &flags).expect("a system");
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
        let anomalies = |verdicts: Vec<&rashomon_core::Verdict>| -> Vec<String> {
            verdicts.iter().flat_map(|verdict| &verdict.anomalies).map(|anomaly| anomaly.name.clone()).collect()
        };
        let histories = anomalies(histories);
        // Not by the verdict of the run: a violated invariant would hide that the system has stopped, too.
        let causes = verdict.problems.iter().chain(verdict.checkers.iter().flat_map(|checker| &checker.unknown));
        let stopped = causes.clone().find(|cause| !cause.contains("vacuous"));
        let vacuous = causes.clone().find(|cause| cause.contains("vacuous"));
        let ends = stopped.is_some() || !histories.is_empty();
        println!(
            "{}",
            json!({
                "seed": seed,
                "histories": histories,
                "invariants": anomalies(invariants),
                "stopped": stopped,
                "vacuous": vacuous,
                "totals": verdict.totals,
                "reached": rashomon_systems::mutants::reached(),
            })
        );
        if ends {
            break;
        }
    }
    ExitCode::SUCCESS
}

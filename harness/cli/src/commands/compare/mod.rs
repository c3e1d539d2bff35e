//! `rashomon compare`: measures trials of several systems or configurations, one at a time.

mod design;
mod faults;
mod vary;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use rashomon_core::{Seed, Validity};
use rashomon_results::RunVerdict;
use rashomon_results::comparison::{Comparison, Trial};
use rashomon_results::measurement::Metric;
use rashomon_run::check::Limits;
use rashomon_run::progress::NoObserver;
use rashomon_run::{FabricKind, Plan, PlanError, RunError, Settings, acquire_tun};

use super::plan;
use super::results::interruption;
use crate::args::CompareArguments;
use crate::exit::{Exit, fail};
use crate::{progress, terminal};
use design::{Design, Planned};

pub(crate) fn run(arguments: &CompareArguments) -> Exit {
    let design = match Design::new(arguments) {
        Ok(design) => design,
        Err(error) => return fail(Exit::Usage, &error),
    };
    // This must come before anything that starts a thread.
    if !arguments.sim
        && design.trials[0].plan.fabric == FabricKind::Tun
        && let Err(error) = acquire_tun()
    {
        return fail(Exit::Harness, &format!("--fabric tun does not work here: {error}"));
    }
    let interrupted = match interruption() {
        Ok(interrupted) => interrupted,
        Err(error) => return fail(Exit::Harness, &error),
    };
    let words = std::env::args_os().skip(1).map(|word| plan::quoted(&word.to_string_lossy()));
    let mut comparison = Comparison {
        version: 1,
        command: [plan::program()].into_iter().chain(words).collect::<Vec<_>>().join(" "),
        setup: design.setup,
        varied: arguments.vary.first().map(|(name, _)| name.clone()),
        planned: arguments.seeds * design.trials.len() as u64,
        trials: Vec::new(),
    };
    let exit =
        run_trials(&design.trials, arguments, &mut comparison, &interrupted).max(comparison.valid().into());
    if interrupted.load(Ordering::Relaxed) {
        errln!("interrupted after {} of {} trials", comparison.trials.len(), comparison.planned);
    }
    if comparison.trials.is_empty() {
        return exit;
    }
    let page = match comparison.write(&arguments.out) {
        Ok(page) => page,
        Err(error) => return fail(Exit::Harness, &error),
    };
    if arguments.json {
        outln!("{}", serde_json::to_string_pretty(&comparison).expect("a comparison is plain data"));
    } else {
        outln!("{}\n\n  report  {}", comparison.for_terminal(terminal::width()), page.display());
    }
    exit
}

/// Runs all trials of one seed before the next, so that a change in the load of the machine affects all systems.
/// Returns the exit code of an error that has stopped them.
fn run_trials(
    trials: &[Planned],
    arguments: &CompareArguments,
    comparison: &mut Comparison,
    interrupted: &AtomicBool,
) -> Exit {
    let bar = progress::counter(comparison.planned, "{spinner} {pos}/{len} trials  {elapsed}");
    let mut exit = Exit::Valid;
    for (round, planned) in
        (0..arguments.seeds).flat_map(|round| trials.iter().map(move |trial| (round, trial)))
    {
        if interrupted.load(Ordering::Relaxed) {
            break;
        }
        let plan = Plan { seed: Seed(planned.plan.seed.0.wrapping_add(round)), ..planned.plan.clone() };
        let name = format!(
            "{}, {}, seed {}",
            comparison.subject(&planned.condition),
            planned.condition.fault,
            plan.seed
        );
        let settings = Settings {
            out: arguments.out.clone(),
            executable: PathBuf::from("/proc/self/exe"),
            command: format!("{} --seed {}", planned.command, plan.seed),
            system_version: plan.system.version().unwrap_or_else(|| env!("CARGO_PKG_VERSION").to_owned()),
            keep_packets: false,
            afterwards: rashomon_run::Afterwards::default(),
            keep_going: true,
            limits: Limits::default(),
        };
        let verdict = match run_trial(&plan, &settings, arguments.sim, round, interrupted) {
            Ok(verdict) => verdict,
            Err(_) if interrupted.load(Ordering::Relaxed) => break,
            Err(error) => {
                exit = bar.suspend(|| fail((&error).into(), &format!("{name}: {error}")));
                break;
            }
        };
        if verdict.ended == rashomon_results::Ended::Failed {
            exit = Exit::Harness;
        }
        bar.inc(1);
        if !arguments.sim {
            let outage = verdict
                .measurement
                .as_ref()
                .and_then(|measurement| measurement.readings.get(&Metric::Outage));
            let outage =
                outage.map(|outage| format!(", outage {}", Metric::Outage.show(*outage))).unwrap_or_default();
            let number = comparison.trials.len() + 1;
            bar.suspend(|| errln!("{number}/{}  {name}: {}{outage}", comparison.planned, verdict.valid));
        }
        comparison.trials.push(Trial::new(
            planned.condition.clone(),
            settings.system_version,
            plan.seed.0,
            verdict,
        ));
    }
    bar.finish_and_clear();
    exit
}

/// A simulated trial has a folder only in the first round, or if it is invalid: any other can be repeated exactly.
fn run_trial(
    plan: &Plan,
    settings: &Settings,
    is_simulated: bool,
    round: u64,
    interrupted: &AtomicBool,
) -> Result<RunVerdict, RunError> {
    if is_simulated
        && round > 0
        && let Ok(verdict) = rashomon_run::in_memory(plan, settings.limits, interrupted)
        && (verdict.valid != Validity::Invalid || interrupted.load(Ordering::Relaxed))
    {
        return Ok(verdict);
    }
    let run = if is_simulated { rashomon_run::simulated } else { rashomon_run::live };
    Ok(run(plan, settings, &mut NoObserver, interrupted)?.verdict)
}

fn wrong(flag: &str, reason: impl Into<String>) -> PlanError {
    PlanError { origin: flag.to_owned(), line: None, reason: reason.into() }
}

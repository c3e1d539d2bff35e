//! `rashomon test`: runs a plan against real processes.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use indicatif::ProgressBar;
use rashomon_core::Validity;
use rashomon_results::{Case, RunInfo, Suite};
use rashomon_run::check::Limits;
use rashomon_run::plan::{Environment, PlanError};
use rashomon_run::progress::{NoObserver, Observer};
use rashomon_run::regression::FailureRate;
use rashomon_run::{FabricKind, Plan, Settings, acquire_tun, schedule, side_by_side};

use super::plan::{self, Request};
use super::results::{conclude, conclude_suite, interruption, print, print_paragraph, seed_name};
use crate::args::TestArguments;
use crate::exit::{Exit, fail};
use crate::progress;

/// What the arguments ask for.
struct Work {
    /// The runs of this shard.
    runs: Vec<Run>,
    /// The plan of the first seed.
    plan: Plan,
    /// The command for the runs of all shards.
    command: String,
}

struct Run {
    name: String,
    plan: Plan,
    /// The command that repeats it.
    command: String,
}

pub(crate) fn run(arguments: &TestArguments) -> Exit {
    let work = match planned(arguments) {
        Ok(work) => work,
        Err(error) => return fail(Exit::Usage, &error),
    };
    if arguments.pcap && work.plan.fabric != FabricKind::Tun {
        return fail(Exit::Usage, &"--pcap needs packets, which only `--fabric tun` has");
    }
    if arguments.pcap && rashomon_live::program::secrets::exist() {
        return fail(
            Exit::Usage,
            &"--pcap would record the secrets that the system file takes from {env.NAME}",
        );
    }
    // This must come before anything that starts a thread.
    if work.plan.fabric == FabricKind::Tun
        && let Err(error) = acquire_tun()
    {
        return fail(Exit::Harness, &format!("--fabric tun does not work here: {error}"));
    }
    let interrupted = match interruption() {
        Ok(interrupted) => interrupted,
        Err(error) => return fail(Exit::Harness, &error),
    };
    let settings = |run: &Run| Settings {
        out: arguments.output.out.clone(),
        executable: PathBuf::from("/proc/self/exe"),
        command: run.command.clone(),
        system_version: arguments.output.version(run.plan.system.version()),
        keep_packets: arguments.pcap,
        afterwards: arguments.after.choice(),
        keep_going: arguments.keep_going,
        limits: Limits::default(),
    };
    if let ([run], None, None) = (&work.runs[..], arguments.seeds, arguments.until_sure) {
        return run_once(run, &settings(run), arguments, &interrupted);
    }

    let begun = Instant::now();
    // A single run at a time has a line of its own.
    let bar = match arguments.jobs {
        1 => ProgressBar::hidden(),
        _ => progress::counter(work.runs.len() as u64, "{spinner} {pos}/{len} runs  {elapsed}"),
    };
    let needed = valid_runs_needed(arguments);
    if let Some((rate, needed)) = needed {
        errln!(
            "valid runs needed: {needed}, to be {:.1}% sure that a bug in about {:.0}% of runs is gone",
            rate.sureness(needed) * 100.0,
            rate.next() * 100.0
        );
    }
    let results = Mutex::new((Vec::new(), Vec::new(), None));
    side_by_side(work.runs.iter(), arguments.jobs.into(), &interrupted, |run| {
        // The lines of runs side by side would mix.
        let mut observer: Box<dyn Observer> =
            if arguments.jobs == 1 { progress::observer(&run.plan) } else { Box::new(NoObserver) };
        let outcome = rashomon_run::live(&run.plan, &settings(run), observer.as_mut(), &interrupted);
        drop(observer);
        let mut results = results.lock().expect("no thread panics while it prints");
        let (cases, problems, usage) = &mut *results;
        match outcome {
            Ok(outcome) => {
                problems.extend(outcome.failure.as_ref().map(|error| format!("{}: {error}", run.name)));
                bar.suspend(|| match outcome.verdict.valid {
                    _ if arguments.output.json => {}
                    Validity::Valid => {
                        outln!("VALID  {}, {}", run.name, outcome.folder.path().display());
                        outcome.verdict.notes.iter().for_each(|note| print_paragraph("note: ", &note.text));
                    }
                    Validity::Unknown | Validity::Invalid => print(&outcome),
                });
                cases.push(Case::new(&run.name, &outcome.verdict));
            }
            // What is wrong with the description is wrong for every seed.
            Err(error) if error.is_usage() && cases.is_empty() => {
                *usage = Some(error);
                return ControlFlow::Break(());
            }
            Err(error) => problems.push(format!("{}: {error}", run.name)),
        }
        bar.inc(1);
        let is_valid = |case: &&Case| case.valid == Validity::Valid;
        let is_decided = needed.is_some_and(|(_, needed)| {
            cases.iter().any(|case| case.valid == Validity::Invalid)
                || cases.iter().filter(is_valid).count() as u64 >= needed
        });
        if is_decided { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    bar.finish_and_clear();
    let (mut cases, problems, usage) = results.into_inner().expect("no thread panicked while it printed");
    if let Some(error) = usage {
        return fail(Exit::Usage, &error);
    }
    cases.sort_by_key(|case: &Case| case.info.seed);
    let failed = if problems.is_empty() { Exit::Valid } else { Exit::Harness };
    let suite = suite(arguments, &work, cases, problems, begun);
    let exit = conclude_suite(&suite, &arguments.output).max(failed);
    if let (Some((rate, _)), false) = (needed, arguments.output.json) {
        let valid = suite.cases.iter().filter(|case| case.valid == Validity::Valid).count() as u64;
        match suite.valid {
            Validity::Invalid => outln!("  the bug is not fixed, or there is another"),
            _ => outln!("  {:.1}% sure that it is fixed; valid runs: {valid}", rate.sureness(valid) * 100.0),
        }
    }
    exit
}

/// A single run, whose nodes may be held.
fn run_once(run: &Run, settings: &Settings, arguments: &TestArguments, interrupted: &AtomicBool) -> Exit {
    let mut observer = progress::observer(&run.plan);
    let mut outcome = rashomon_run::live(&run.plan, settings, observer.as_mut(), interrupted);
    drop(observer);
    let held = outcome
        .as_mut()
        .ok()
        .and_then(|outcome| Some((outcome.held.take()?, outcome.folder.path().to_owned())));
    let exit = conclude(outcome, &format!("test {}", run.plan.system.name), &arguments.output);
    if let Some((world, run)) = held {
        super::cluster::hold(world, &run, interrupted);
    }
    exit
}

/// How often the bug showed before, and how many valid runs make `--until-sure` sure that it is gone.
fn valid_runs_needed(arguments: &TestArguments) -> Option<(FailureRate, u64)> {
    let (rate, sureness) = (arguments.failed?, arguments.until_sure?);
    Some((rate, rate.runs_until(sureness).unwrap_or(u64::MAX)))
}

fn suite(
    arguments: &TestArguments,
    work: &Work,
    cases: Vec<Case>,
    problems: Vec<String>,
    begun: Instant,
) -> Suite {
    let info = RunInfo {
        run: Some(arguments.output.out.display().to_string()),
        command: Some(work.command.clone()),
        system_version: Some(arguments.output.version(work.plan.system.version())),
        ..rashomon_run::info(&work.plan)
    };
    let name = format!("test {}", work.plan.system.name);
    let shard = arguments.shard.shard.part();
    // A search for a fixed bug ends early.
    let expected = match valid_runs_needed(arguments) {
        Some(_) => cases.len(),
        None => work.runs.len(),
    };
    Suite { shard, ..Suite::new(name, info.timed(begun.elapsed()), expected as u64, cases, problems) }
}

fn planned(arguments: &TestArguments) -> Result<Work, PlanError> {
    let fabric = arguments.fabric.map(|fabric| format!(" --fabric {fabric}")).unwrap_or_default();
    if let Some(file) = &arguments.schedule {
        let plan = scheduled(arguments, file)?;
        let plan = Plan { fabric: arguments.fabric.unwrap_or(plan.fabric), ..plan };
        let file = plan::quoted(&plan::resolved(file).display().to_string());
        return Ok(repeated(arguments, plan, &format!("{} test --schedule {file}{fabric}", plan::program())));
    }
    let request = Request::read(&arguments.plan, arguments.replay.as_deref(), Environment::Processes)?
        .on(arguments.fabric)
        .measuring(arguments.limits.measure());
    let command = |plan: &Plan, more: &str| {
        let replay = arguments.replay.as_deref();
        plan::command(
            "test",
            plan.system.argument(),
            &arguments.plan,
            replay,
            &format!("--seed {}{fabric}{}{more}", plan.seed, arguments.limits.flags()),
        )
    };
    // Some runs may be without a verdict.
    let until_sure = valid_runs_needed(arguments).map(|(_, needed)| needed.saturating_mul(2));
    let Some(seeds) = arguments.seeds.or(until_sure) else {
        let plan = request.plan(None, request.seed().unwrap_or_else(plan::fresh_seed))?;
        let command = command(&plan, "");
        return Ok(repeated(arguments, plan, &command));
    };
    let plan = request.plan(None, request.seed().unwrap_or(0))?;
    let run = |position| {
        let plan = request.plan(None, plan.seed.0.saturating_add(position))?;
        Ok(Run { name: seed_name(plan.seed.0), command: command(&plan, ""), plan })
    };
    let runs = arguments.shard.shard.positions(seeds).map(run).collect::<Result<_, PlanError>>()?;
    Ok(Work { runs, command: command(&plan, &format!(" --seeds {seeds}")), plan })
}

/// The same run as often as the arguments say.
fn repeated(arguments: &TestArguments, plan: Plan, command: &str) -> Work {
    let times = arguments.times;
    let run = |number| Run {
        name: format!("{}, run {number} of {times}", seed_name(plan.seed.0)),
        plan: plan.clone(),
        command: command.to_owned(),
    };
    let all = if times > 1 { format!("{command} --times {times}") } else { command.to_owned() };
    Work { runs: (1..=times).map(run).collect(), command: all, plan }
}

/// The plan that injects the faults of a schedule.
fn scheduled(arguments: &TestArguments, file: &std::path::Path) -> Result<Plan, PlanError> {
    let schedule = schedule::read(file)?;
    plan::check_schedule(&arguments.plan, file, &schedule)?;
    let count = |number: usize, noun: &str| format!("{number} {noun}{}", if number == 1 { "" } else { "s" });
    errln!("{}: {} injected at the recorded times.", file.display(), count(schedule.faults().len(), "fault"));
    errln!(
        "  Not repeated, since only virtual time can: {}, the fates of {}, and all latencies.\n  \
         Clients send {} requests a second, as in the run that was shrunk.",
        count(schedule.ops.len(), "operation"),
        count(schedule.messages.len(), "message"),
        schedule.plan.rate,
    );
    Ok(schedule.live())
}

//! `rashomon zoo`: every seeded bug must be found, and no violation reported where there is none.

mod page;
mod table;

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Instant;

use rashomon_core::Map;
use rashomon_results::{Case, RunInfo, Suite, index};
use rashomon_run::check::Limits;
use rashomon_run::zoo::{Effort, Examination, Outcome, Search, Subject, Variant};
use rashomon_run::{Settings, registry, side_by_side};

use super::plan::program;
use super::results::{interruption, print_paragraph, write_files};
use crate::args::ZooArguments;
use crate::exit::{Exit, fail};
use crate::terminal;

/// What is known of a subject so far.
struct Progress {
    subject: Subject,
    sim: Option<Search>,
    live: Option<Search>,
    info: RunInfo,
}

pub(crate) fn run(arguments: &ZooArguments) -> Exit {
    let systems = match &arguments.system {
        None => registry::systems(),
        Some(name) => match registry::system(name) {
            Ok(entry) => vec![entry],
            Err(error) => return fail(Exit::Usage, &error),
        },
    };
    // This must come before anything that starts a thread.
    if arguments.black_box
        && arguments.live > 0
        && rashomon_run::check_tun(false).is_ok()
        && let Err(error) = rashomon_run::acquire_tun()
    {
        return fail(Exit::Harness, &error);
    }
    let interrupted = match interruption() {
        Ok(interrupted) => interrupted,
        Err(error) => return fail(Exit::Harness, &error),
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let effort = Effort {
        seeds: arguments.seeds,
        correct_seeds: arguments.correct_seeds.unwrap_or(arguments.seeds),
        searches: arguments.searches,
        jobs: arguments.jobs.map_or(cores, usize::from).min(cores),
        live: arguments.live,
    };
    let settings = Settings {
        out: arguments.output.out.clone(),
        executable: PathBuf::from("/proc/self/exe"),
        command: format!("{} zoo --live {}", program(), effort.live),
        system_version: arguments.output.version(None),
        keep_packets: false,
        afterwards: rashomon_run::Afterwards::default(),
        keep_going: false,
        limits: Limits::default(),
    };
    let mut subjects = Subject::all(systems.iter().map(|entry| entry.info));
    // Only probes show allowed behaviour.
    subjects.retain(|subject| !arguments.black_box || !matches!(subject.variant, Variant::Control { .. }));
    let mut progress = Vec::new();
    for position in arguments.shard.positions(subjects.len() as u64) {
        let subject = Subject { black_box: arguments.black_box, ..subjects[position as usize] };
        let info = match subject.plan(0) {
            Ok(plan) => rashomon_run::info(&plan),
            Err(error) => return fail(Exit::Harness, &error),
        };
        progress.push(Mutex::new(Progress { subject, sim: None, live: None, info }));
    }
    let begun = Instant::now();
    // Each search in virtual time uses all jobs, while one against real processes mostly waits.
    let failure = Mutex::new(None);
    let examine = |jobs: usize, is_live: bool| {
        side_by_side(progress.iter(), jobs, &interrupted, |progress| {
            let mut progress = progress.lock().expect("no thread panics while it searches");
            let (subject, begun) = (progress.subject, Instant::now());
            let searched = if is_live {
                subject.run_live(&effort, &settings, &interrupted).map(|found| progress.live = found)
            } else {
                subject.simulate(&effort, &interrupted).map(|found| progress.sim = Some(found))
            };
            progress.info.seconds += begun.elapsed().as_millis() as f64 / 1000.0;
            if let Err(error) = searched {
                failure.lock().expect("no thread panics here").get_or_insert(error);
                return ControlFlow::Break(());
            }
            let done = Examination::new(&subject, progress.sim.clone(), progress.live.clone());
            let world = if is_live { " against real processes" } else { "" };
            errln!("{} {}{world}: {}", done.system, table::name(&done), table::state(&done));
            ControlFlow::Continue(())
        });
    };
    examine(1, false);
    if effort.live > 0 {
        examine(arguments.jobs.unwrap_or(1).into(), true);
    }
    if let Some(error) = failure.into_inner().expect("no thread panicked") {
        return fail(Exit::Harness, &error);
    }
    let progress = progress.into_iter().map(|progress| progress.into_inner().expect("no thread panicked"));
    let examined: Vec<(Examination, RunInfo)> = progress
        .map(|progress| (Examination::new(&progress.subject, progress.sim, progress.live), progress.info))
        .collect();
    let suite = suite(arguments, &effort, &examined, begun);
    let examinations: Vec<Examination> = examined.into_iter().map(|(examination, _)| examination).collect();
    conclude(arguments, &effort, &suite, &examinations)
}

/// The flags that ask for this effort.
fn flags(Effort { seeds, correct_seeds, searches, live, jobs: _ }: &Effort) -> String {
    format!("--seeds {seeds} --correct-seeds {correct_seeds} --searches {searches} --live {live}")
}

fn conclude(arguments: &ZooArguments, effort: &Effort, suite: &Suite, examinations: &[Examination]) -> Exit {
    let out = &arguments.output.out;
    let kept = suite.write_beside_runs(out).and_then(|_| index::write(out));
    let kept = kept.map_or_else(|error| fail(Exit::Harness, &error), |_| Exit::Valid);
    if arguments.output.json {
        outln!("{}", serde_json::to_string_pretty(suite).expect("a suite is plain data"));
    } else if arguments.markdown {
        outln!("{}", page::page(examinations, effort));
    } else {
        outln!("{}\n", table::for_terminal(examinations, terminal::width()));
        outln!("{}  {}", suite.valid.to_string().to_uppercase(), suite.summary);
        for case in suite.cases.iter().filter(|case| case.valid != rashomon_core::Validity::Valid) {
            print_paragraph("", &format!("{}: {}", case.name, case.summary));
        }
        for problem in &suite.problems {
            print_paragraph("", problem);
        }
    }
    Exit::from(suite.valid).max(kept).max(write_files(suite, &arguments.output.files))
}

fn suite(
    arguments: &ZooArguments,
    effort: &Effort,
    examined: &[(Examination, RunInfo)],
    begun: Instant,
) -> Suite {
    let system_version = Some(arguments.output.version(None));
    let black_box = if arguments.black_box { " --black-box" } else { "" };
    let cases = examined.iter().filter(|(examination, _)| examination.outcome != Outcome::NotRun);
    let cases = cases.map(|(examination, info)| {
        let Examination { system, variant, outcome, sim, live } = examination;
        let found = sim.seed.or(live.as_ref().and_then(|live| live.seed));
        let bug = match variant {
            Variant::Correct | Variant::Flawed => String::new(),
            Variant::Bug { bug, .. } => format!(" --bug {bug}"),
            Variant::Control { control } => format!(" --control {control}"),
        };
        let (verb, seeds) = match (sim.seed, found) {
            (Some(seed), _) => ("sim", format!("--seed {seed}")),
            (None, Some(seed)) if arguments.black_box => ("explore", format!("--seed {seed} --seeds 1")),
            (None, Some(seed)) => ("test", format!("--seed {seed}")),
            (None, None) => (
                "sim",
                format!("--seeds {}", if variant.is_faulty() { effort.seeds } else { effort.correct_seeds }),
            ),
        };
        let info = RunInfo {
            system_version: system_version.clone(),
            seed: found.or(info.seed),
            command: Some(format!("{} {verb} {system}{black_box}{bug} {seeds}", program())),
            ..info.clone()
        };
        let details = match serde_json::to_value(examination) {
            Ok(serde_json::Value::Object(details)) => details,
            Ok(_) | Err(_) => Map::new(),
        };
        let name = format!("{system}, {}", table::name(examination));
        Case {
            name,
            valid: outcome.valid(),
            summary: table::explain(examination),
            info,
            vacuous: false,
            finding: None,
            assertions: Vec::new(),
            faults: rashomon_results::CaseFaults::default(),
            details,
        }
    });
    let cases: Vec<Case> = cases.collect();
    let not_run: Vec<String> = examined
        .iter()
        .filter(|(examination, _)| examination.outcome == Outcome::NotRun)
        .map(|(examination, _)| format!("{} {}", examination.system, table::name(examination)))
        .collect();
    let mut problems = Vec::new();
    if !not_run.is_empty() {
        problems.push(format!("interrupted; not run: {}", not_run.join(", ")));
    }
    let only = arguments.system.as_ref();
    let of = only.map(|system| format!(" {system}")).unwrap_or_default();
    let info = RunInfo {
        system: only.cloned(),
        system_version: system_version.clone(),
        run: Some(arguments.output.out.display().to_string()),
        command: Some(format!("{} zoo{of}{black_box} {}", program(), flags(effort))),
        ..RunInfo::default()
    };
    let expected = examined.len() as u64;
    let suite = Suite::new(format!("zoo{of}"), info.timed(begun.elapsed()), expected, cases, problems);
    Suite { shard: arguments.shard.part(), ..suite }
}

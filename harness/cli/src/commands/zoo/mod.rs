//! `rashomon zoo`: every seeded bug must be found, and no violation reported where there is none.

mod page;
mod table;

use std::time::Instant;

use clap::Args;
use rashomon_core::Map;
use rashomon_plan::{Environment, registry};
use rashomon_report::index;
use rashomon_results::{Case, CommandLine, RunInfo, Shard, Suite};
use rashomon_search::stop_if;
use rashomon_search::zoo::{Effort, Examination, SearchResult, Subject, Variant, ZooOutcome};

use crate::driver::Driver;
use crate::exit::{CommandError, Exit, fail};
use crate::input::plan::program;
use crate::output::ending;
use crate::output::flags::OutputArguments;
use crate::output::results::print_paragraph;
use crate::output::terminal;

/// Search for every seeded bug, and for violations where none should be reported.
///
/// Exits 1 when a bug is missed, or when a violation is reported of a correct system or of allowed behaviour.
/// Exits 2 when the search was interrupted or could not be completed.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon zoo
  rashomon zoo raft --times 5 --seeds 2000
  rashomon zoo raft --live-seeds 5 --jobs 2
  rashomon zoo --shard 1/4 --junit junit.xml")]
pub(crate) struct ZooArguments {
    /// One system [default: all].
    pub(crate) system: Option<String>,
    /// The maximum number of seeds of a search in virtual time.
    #[arg(long, value_name = "N", default_value_t = 400, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: u64,
    /// The seeds of each correct system, and of allowed behaviour [default: as many as --seeds].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) correct_seeds: Option<u64>,
    /// Repeat the search for each bug this many times, each from another first seed.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) times: u64,
    /// The maximum number of seeds of a search against real processes; 0 disables these searches.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) live_seeds: u64,
    /// How many simulations, or runs of real processes, execute at once [default: one simulation per core,
    /// and one real run].
    #[arg(long, short = 'j', value_name = "J", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    /// Do one of N equal parts of the bugs, such as 2/4.
    #[arg(long, value_name = "I/N", default_value_t = Shard::WHOLE, hide_default_value = true)]
    pub(crate) shard: Shard,
    /// Search as `explore` does in an external program: without probes, invariants, or plans written for a
    /// bug.
    #[arg(long, conflicts_with = "markdown")]
    pub(crate) black_box: bool,
    /// Print a page in Markdown.
    #[arg(long, conflicts_with = "json")]
    pub(crate) markdown: bool,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
}

/// The results so far for one subject of the zoo, such as a seeded bug or a correct system.
struct Progress {
    subject: Subject,
    sim: Option<SearchResult>,
    live: Option<SearchResult>,
    info: RunInfo,
}

pub(crate) fn run(arguments: &ZooArguments) -> Result<Exit, CommandError> {
    let systems = match &arguments.system {
        None => registry::systems(),
        Some(name) => vec![registry::system(name).map_err(|error| CommandError::usage(&error))?],
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let effort = Effort {
        seeds: arguments.seeds,
        correct_seeds: arguments.correct_seeds.unwrap_or(arguments.seeds),
        searches: arguments.times,
        jobs: arguments.jobs.map_or(cores, usize::from).min(cores),
        live: arguments.live_seeds,
    };
    let mut subjects = Subject::all(systems.iter().map(|entry| entry.info));
    // Allowed behaviour is detected through the events that nodes report, which a black-box search does not
    // use.
    subjects.retain(|subject| !arguments.black_box || !matches!(subject.variant, Variant::Allowed { .. }));
    let mut progress = Vec::new();
    let mut live_plans = Vec::new();
    for position in arguments.shard.positions(subjects.len() as u64) {
        let subject = Subject { black_box: arguments.black_box, ..subjects[position as usize] };
        let plan = subject.plan(0).map_err(|error| CommandError::harness(&error))?;
        if effort.live > 0 {
            live_plans.push(subject.live_plan(0).map_err(|error| CommandError::harness(&error))?);
        }
        progress.push(Progress { subject, sim: None, live: None, info: rashomon_run::info(&plan) });
    }
    let mut driver = Driver::start(Environment::Processes, &live_plans, &arguments.output.out)?;
    driver.shared.command = CommandLine::new(&program(), "zoo").with_flag("--live-seeds", effort.live);
    if let Some(version) = &arguments.output.system_version {
        driver.shared.system_version.clone_from(version);
    }
    // A simulated search keeps all cores busy, while a search of real processes mostly waits. So they are
    // scheduled separately.
    examine(&mut progress, &effort, &driver, false)?;
    if effort.live > 0 {
        driver = driver.with_jobs(arguments.jobs.unwrap_or(1).into());
        examine(&mut progress, &effort, &driver, true)?;
    }
    let examined: Vec<(Examination, RunInfo)> = progress
        .into_iter()
        .map(|progress| (Examination::new(&progress.subject, progress.sim, progress.live), progress.info))
        .collect();
    let suite = suite(arguments, &effort, &examined, &driver);
    let examinations: Vec<Examination> = examined.into_iter().map(|(examination, _)| examination).collect();
    Ok(conclude(arguments, &effort, &suite, &examinations))
}

/// Searches in all subjects, against real processes or in virtual time.
fn examine(
    all: &mut [Progress],
    effort: &Effort,
    driver: &Driver,
    is_live: bool,
) -> Result<(), CommandError> {
    let search = |Progress { subject, sim, live, info }: &mut Progress| {
        let begun = Instant::now();
        let searched = if is_live {
            subject.run_live(effort, &driver.shared, &driver.interrupted).map(|found| *live = found)
        } else {
            subject.simulate(effort, &driver.interrupted).map(|found| *sim = Some(found))
        };
        info.seconds += begun.elapsed().as_millis() as f64 / 1000.0;
        searched.map(|()| Examination::new(subject, sim.clone(), live.clone()))
    };
    let world = if is_live { " against real processes" } else { "" };
    let mut result = Ok(());
    driver.for_each(all.iter_mut(), search, |searched| {
        match searched {
            Ok(done) => errln!("{} {}{world}: {}", done.system, table::name(&done), table::state(&done)),
            Err(error) => result = Err(CommandError::harness(&error)),
        }
        stop_if(result.is_err())
    });
    result
}

/// Formats the limits of the searches as flags of `rashomon zoo`.
fn flags(Effort { seeds, correct_seeds, searches, live, jobs: _ }: &Effort) -> String {
    format!("--seeds {seeds} --correct-seeds {correct_seeds} --times {searches} --live-seeds {live}")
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
    ending::report_suite(suite.clone());
    Exit::from(suite.status).max(kept)
}

fn suite(
    arguments: &ZooArguments,
    effort: &Effort,
    examined: &[(Examination, RunInfo)],
    driver: &Driver,
) -> Suite {
    let system_version = Some(driver.shared.system_version.clone());
    let black_box = if arguments.black_box { " --black-box" } else { "" };
    let cases = examined.iter().filter(|(examination, _)| examination.outcome != ZooOutcome::NotRun);
    let cases = cases.map(|(examination, info)| {
        let Examination { system, variant, outcome, sim, live } = examination;
        let found = sim.seed.or(live.as_ref().and_then(|live| live.seed));
        let bug = match variant {
            Variant::Correct | Variant::Flawed => String::new(),
            Variant::Bug { bug, .. } => format!(" --bug {bug}"),
            Variant::Allowed { behaviour } => format!(" --behaviour {behaviour}"),
        };
        let (verb, seeds) = match (sim.seed, found) {
            (Some(seed), _) => ("sim", format!("--seed {seed}")),
            (None, Some(seed)) if arguments.black_box => {
                // The first seed of a search draws no workload by itself.
                let entry = rashomon_plan::registry::system(system).ok();
                let workload =
                    entry.and_then(|entry| rashomon_plan::draw::draw(seed, &entry.into(), None).workload);
                ("explore", format!("--workload {} --seed {seed} --seeds 1", workload.unwrap_or_default()))
            }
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
        Case { details, ..Case::plain(name, outcome.valid(), table::explain(examination), info) }
    });
    let cases: Vec<Case> = cases.collect();
    let not_run: Vec<String> = examined
        .iter()
        .filter(|(examination, _)| examination.outcome == ZooOutcome::NotRun)
        .map(|(examination, _)| format!("{} {}", examination.system, table::name(examination)))
        .collect();
    let mut problems = Vec::new();
    if !not_run.is_empty() {
        problems.push(format!("interrupted; not run: {}", not_run.join(", ")));
    }
    let only = arguments.system.as_ref();
    let of = only.map_or_default(|system| format!(" {system}"));
    let info = RunInfo {
        system: only.cloned(),
        system_version: system_version.clone(),
        run: Some(arguments.output.out.display().to_string()),
        command: Some(format!("{} zoo{of}{black_box} {}", program(), flags(effort))),
        ..RunInfo::default()
    };
    let expected = examined.len() as u64;
    let suite = Suite::new(format!("zoo{of}"), info.timed(driver.elapsed()), expected, cases, problems);
    suite.with_shard(arguments.shard)
}

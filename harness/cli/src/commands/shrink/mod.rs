//! `rashomon shrink`: makes a small plan of a failed run of real processes.

mod bug_report;
mod runner;
mod simulated;

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rashomon_plan::{Environment, Nemesis, Plan};
use rashomon_results::counted;
use rashomon_results::store::OwnFile;
use rashomon_search::shrink::live::{Budget, Original, Reduction, Runner, sentence, shrink};
use serde_json::{Value, json};

use crate::driver::Driver;
use crate::exit::{CommandError, Exit};
use crate::input::plan::{command_of_file, resolved};
use crate::output::destination::{claim_files, claim_folder_of_runs};
use crate::output::results::print_paragraph;
use runner::LiveRunner;

/// Reduce a failed run of real processes to a small plan that still fails.
///
/// This removes faults, time and clients while the same checker still finds the same kind of anomaly. Ctrl-C
/// keeps the best plan so far. Exits 0 if the plan failed again in fresh runs, and 2 if not, or if the
/// failure did not repeat.
///
/// A failure that a program had in virtual time is shrunk there, as by `sim`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon shrink runs/latest
  rashomon shrink runs/latest --budget 30m --jobs 2 --max-misses 5")]
pub(crate) struct ShrinkArguments {
    /// The folder of an invalid run.
    #[arg(default_value = "runs/latest")]
    pub(crate) run: PathBuf,
    /// The time for shrinking, and for measuring how often the result fails. Runs in progress may end later.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = rashomon_plan::parse_time)]
    pub(crate) budget: Duration,
    /// How many runs execute at once. They compete for the cores [default: 1, or one per core in virtual
    /// time].
    #[arg(long, short = 'j', value_name = "J", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    /// Reject a set of faults after this many runs without the failure. A rare failure needs more.
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) max_misses: u16,
    /// Run the shrunk plan this many times, to measure how often it fails.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) times: u16,
    /// The folder for `shrunk-plan.json` and one failed run of it [default: RUN/shrunk].
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Print the result as JSON; see `rashomon docs formats`.
    #[arg(long)]
    pub(crate) json: bool,
}

pub(crate) fn run(arguments: &ShrinkArguments) -> Result<Exit, CommandError> {
    let run = resolved(&arguments.run);
    let out = arguments.out.clone().unwrap_or_else(|| run.join("shrunk"));
    if let Some(command) = simulated::command_of(&run) {
        claim_folder_of_runs(&out)?;
        return simulated::shrink(arguments, &run, &command, &out);
    }
    let original = Original::read(&run, |note| errln!("note: {note}"))?;
    let system = &original.plan.system;
    claim_folder_of_runs(&out)?;
    claim_files(&out, &OwnFile::OF_SHRINK)?;
    let file = out.join(OwnFile::ShrunkPlan.name());
    let mut driver = Driver::start(Environment::Processes, [&original.plan], &out)?
        .with_jobs(arguments.jobs.map_or(1, usize::from));
    driver.shared.use_known = original.use_known;
    let budget = Budget {
        time: arguments.budget,
        jobs: driver.jobs(),
        tries: arguments.max_misses.into(),
        times: arguments.times.into(),
    };
    let before =
        Size { faults: original.faults(), time: original.duration, clients: original.plan.concurrency };
    errln!(
        "shrinking {} ({before}) within {}: {}",
        system.name,
        humantime::format_duration(budget.time),
        original.finding
    );

    let mut runner = LiveRunner::new(&original, &driver, &file);
    let reduction = shrink(&original, budget, &mut runner);
    let took = runner.elapsed();
    let (example, mut error) = runner.finish();
    let mut summary = Summary { original, before, reduction, file, example, bug_report: None, took };
    if let Some(plan) = &summary.reduction.plan {
        match bug_report::write(&summary, plan, &run) {
            Ok(file) => summary.bug_report = Some(file),
            Err(cause) => error = error.or(Some(format!("{cause:#}"))),
        }
    }
    if arguments.json {
        outln!("{:#}", summary.json());
    } else if let Some(plan) = &summary.reduction.plan {
        summary.print(plan);
    } else if error.is_none() {
        summary.print_not_repeated();
    }
    match error {
        Some(error) => Err(CommandError::harness(&error)),
        None if summary.reduction.measured.failed > 0 => Ok(Exit::Valid),
        None => Ok(Exit::Unknown),
    }
}

/// The command that runs the shrunk plan in `file`. It has `--no-known` if a `[[known]]` entry could
/// otherwise accept the failure.
fn repeat_command(original: &Original, file: &Path) -> String {
    command_of_file("test", file)
        .with_flag("--times", 10)
        .with_switch("--no-known", !original.use_known)
        .to_string()
}

struct Size {
    faults: usize,
    time: Duration,
    clients: usize,
}

impl Size {
    fn of(plan: &Plan) -> Size {
        let faults = if let Nemesis::Script(script) = &plan.nemesis { script.steps.len() } else { 0 };
        Size { faults, time: plan.time_limit, clients: plan.concurrency }
    }

    fn json(&self) -> Value {
        json!({ "faults": self.faults, "time_ms": self.time.as_millis() as u64, "clients": self.clients })
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults = counted(self.faults as u64, "fault", "faults");
        write!(
            f,
            "{faults}, {:.1} s, {}",
            self.time.as_secs_f64(),
            counted(self.clients as u64, "client", "clients")
        )
    }
}

struct Summary {
    original: Original,
    before: Size,
    reduction: Reduction,
    file: PathBuf,
    example: Option<PathBuf>,
    bug_report: Option<PathBuf>,
    took: Duration,
}

impl Summary {
    fn print(&self, plan: &Plan) {
        let Reduction { searched, measured, unfinished, .. } = self.reduction;
        let rate = match measured.runs {
            0 => "not measured".to_owned(),
            runs => format!("{} of {runs}", measured.failed),
        };
        outln!("{}  {}: {rate}", if measured.failed > 0 { "SHRUNK" } else { "UNCONFIRMED" }, sentence(plan));
        outln!("  failure {}", self.original.finding);
        outln!("  from    {}", self.before);
        outln!("  to      {}", Size::of(plan));
        outln!(
            "  runs    {} to search and {} to measure, in {} s",
            searched.runs,
            measured.runs,
            self.took.as_secs()
        );
        outln!("  repeat  {}", repeat_command(&self.original, &self.file));
        if let Some(example) = &self.example {
            outln!("  report  {}", example.join("report.html").display());
        }
        if let Some(file) = &self.bug_report {
            outln!("  submit  {}", file.display());
        }
        if measured.other > 0 {
            print_paragraph(
                "note: ",
                &format!("{} of the measured runs had another anomaly or no verdict", measured.other),
            );
        }
        if unfinished {
            print_paragraph("note: ", "the search ended early, so a smaller plan may exist");
        }
    }

    fn print_not_repeated(&self) {
        let Reduction { searched, unfinished, .. } = self.reduction;
        outln!("NOT REPEATED  no plan failed twice with {}", self.original.finding);
        outln!(
            "  runs    {}: {} with that failure, {} with another or without a verdict",
            searched.runs,
            searched.failed,
            searched.other
        );
        let advice = if unfinished {
            "The search ended early; see --budget"
        } else {
            "A rare failure needs a higher --max-misses"
        };
        print_paragraph(
            "note: ",
            &format!("no plan was written, and the original run is still invalid. {advice}"),
        );
    }

    fn json(&self) -> Value {
        let plan = self.reduction.plan.as_ref();
        json!({
            "version": rashomon_core::format::VERSION,
            "finding": self.original.finding,
            "plan": plan.map(|_| self.file.display().to_string()),
            "sentence": plan.map(sentence),
            "run": self.example.as_ref().map(|run| run.display().to_string()),
            "bug_report": self.bug_report.as_ref().map(|file| file.display().to_string()),
            "before": self.before.json(),
            "after": plan.map(|plan| Size::of(plan).json()),
            "searched": self.reduction.searched,
            "measured": self.reduction.measured,
            "unfinished": self.reduction.unfinished,
            "took_ms": self.took.as_millis() as u64,
        })
    }
}

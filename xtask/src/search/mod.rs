//! Measures how many bugs the search finds and how soon, beside random faults on a timer and beside another
//! binary. Each attempt is a command of that binary, so the benchmark uses the loop that users get.

mod programs;
mod score;
mod seeded;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};

use self::score::Score;
use crate::runs;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The sets of bugs.
    #[arg(value_delimiter = ',', default_value = "seeded,mistakes,findings")]
    sets: Vec<Set>,
    /// Only these families, systems or bugs. Tune the search only on `consensus` and `raft.py`, so that the
    /// others remain an independent test.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// The intervals of the random faults that the search is compared with, or `none`.
    #[arg(long, value_delimiter = ',', default_value = "1s")]
    timers: Vec<String>,
    /// Another `rashomon` whose search is measured too, such as that of an earlier commit.
    #[arg(long, value_name = "BINARY")]
    against: Option<PathBuf>,
    /// The `rashomon` to measure [default: the one beside this program].
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Attempts for each bug, and for each correct system.
    #[arg(long, default_value_t = 1)]
    runs: u64,
    /// The time of an attempt [default: 4m, simulated, for seeded bugs, 1m for mistakes, 5m for findings].
    #[arg(long, value_parser = humantime::parse_duration)]
    time: Option<Duration>,
    /// Operations per second, for seeded bugs.
    #[arg(long, default_value_t = 50)]
    rate: u32,
    /// Give the systems with seeded bugs timeouts that are four times as long, and starts of a second or two.
    #[arg(long)]
    slow: bool,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How many attempts execute at once.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Set {
    /// The seeded bugs of the reference systems, as simulated black boxes.
    Seeded,
    /// The mistakes of the example Raft and Paxos. Their search begins in virtual time.
    Mistakes,
    /// The findings in real programs, in real time. The programs must be installed.
    Findings,
}

/// A way to look for bugs.
struct Contender<'a> {
    name: String,
    binary: &'a Path,
    /// The interval of random faults. `None` for the search.
    timer: Option<&'a str>,
}

/// Looks for the bug of a subject with one seed. Returns how soon it has found a violation, if it has.
type Attempt<'a> = Box<dyn Fn(&Contender<'_>, u64) -> Result<Option<Duration>> + Sync + 'a>;

/// A system with one bug, or without any.
struct Subject<'a> {
    /// The row of the results that it belongs to.
    group: String,
    system: String,
    bug: Option<String>,
    attempt: Attempt<'a>,
}

impl Subject<'_> {
    fn name(&self) -> String {
        format!("{} {}", self.system, self.bug.as_deref().unwrap_or("without a bug"))
    }
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let binary = &arguments.binary.clone().map_or_else(runs::binary, Ok)?;
    let mut contenders = vec![Contender { name: "search".to_owned(), binary, timer: None }];
    for timer in arguments.timers.iter().filter(|timer| *timer != "none") {
        contenders.push(Contender { name: format!("timer {timer}"), binary, timer: Some(timer) });
    }
    if let Some(binary) = &arguments.against {
        contenders.push(Contender { name: "other binary".to_owned(), binary, timer: None });
    }
    let mut subjects = Vec::new();
    for set in &arguments.sets {
        subjects.extend(match set {
            Set::Seeded => seeded::subjects(binary, arguments)?,
            Set::Mistakes => programs::mistakes(arguments)?,
            Set::Findings => programs::findings(arguments)?,
        });
    }
    let subjects = select(subjects, &arguments.only);
    ensure!(!subjects.is_empty(), "--only matches no bug");

    println!("{}\n\n{}", runs::machine(), score::HEADING);
    let mut totals: Vec<Score> = contenders.iter().map(|_| Score::default()).collect();
    for group in subjects.chunk_by(|one, other| one.group == other.group) {
        for (contender, total) in contenders.iter().zip(&mut totals) {
            let score = measure(contender, group, arguments)?;
            println!("| {} | {} | {score} |", group[0].group, contender.name);
            total.add(score);
        }
    }
    for (contender, total) in contenders.iter().zip(&totals) {
        println!("| all | {} | {total} |", contender.name);
    }
    for (contender, total) in contenders.iter().zip(&totals).skip(1) {
        let (lead, noise) = totals[0].lead_over(total);
        println!("\nThe search leads `{}` by {lead}, with a standard error of {noise:.1}.", contender.name);
    }
    totals.iter().try_for_each(|other| totals[0].judge(other))
}

/// Keeps the bugs that `only` names, and each of their systems without a bug, to count false positives.
fn select<'a>(mut subjects: Vec<Subject<'a>>, only: &[String]) -> Vec<Subject<'a>> {
    let is_named = |subject: &Subject<'_>| {
        let Some(bug) = &subject.bug else { return false };
        only.is_empty() || [&subject.group, &subject.system, bug].iter().any(|name| only.contains(name))
    };
    let systems: Vec<String> =
        subjects.iter().filter(|one| is_named(one)).map(|one| one.system.clone()).collect();
    subjects
        .retain(|subject| is_named(subject) || subject.bug.is_none() && systems.contains(&subject.system));
    subjects
}

fn measure(contender: &Contender<'_>, subjects: &[Subject<'_>], arguments: &Arguments) -> Result<Score> {
    let seeds = arguments.seed..arguments.seed + arguments.runs;
    let jobs = subjects.iter().flat_map(|subject| seeds.clone().map(move |seed| (subject, seed)));
    let attempts = runs::in_parallel(jobs.collect(), arguments.jobs, |(subject, seed)| {
        let found = (subject.attempt)(contender, seed)?;
        let result = found.map_or("no violation".to_owned(), |time| format!("after {}", runs::seconds(time)));
        eprintln!("{}, seed {seed}, {}: {result}", subject.name(), contender.name);
        Ok((subject, found))
    })?;
    let mut score = Score::default();
    for (subject, found) in attempts {
        score.count(subject.name(), subject.bug.is_some(), found);
    }
    Ok(score)
}

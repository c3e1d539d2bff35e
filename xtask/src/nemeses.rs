//! Compares the adaptive nemesis with random faults: counts the seeded bugs that each finds in the same
//! simulated time, without looking inside the nodes. Fails if the search is clearly behind.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use serde_json::{Value, json};

use crate::runs;

/// The faults that take a node away. A run also has `slow-disk`.
const OUTAGES: [&str; 4] = ["partition", "kill", "power-off", "pause"];
/// The timeouts of a slow system are this many times as long.
const SLOWDOWN: u64 = 4;
/// The name of the adaptive nemesis in `--nemeses`.
const SEARCH: &str = "search";

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Only these families, systems or bugs. Tune the search on `consensus` only, so that the other families
    /// remain an independent test.
    #[arg(long, value_delimiter = ',', default_value = "consensus,storage,compute,services")]
    only: Vec<String>,
    /// `search`, or the interval of random faults.
    #[arg(long, value_delimiter = ',', default_value = "search,1s,5s")]
    nemeses: Vec<String>,
    /// How fast the systems start and fail over.
    #[arg(long, value_delimiter = ',', default_value = "quick,slow")]
    speeds: Vec<Speed>,
    /// Runs of each bug, and of each correct system.
    #[arg(long, default_value_t = 3)]
    runs: u64,
    /// The virtual time of a run.
    #[arg(long, default_value = "4m", value_parser = humantime::parse_duration)]
    time_limit: Duration,
    /// Operations per second.
    #[arg(long, default_value_t = 50)]
    rate: u32,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How many runs execute at once.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Another `rashomon` to measure, such as that of an earlier commit.
    #[arg(long)]
    binary: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Speed {
    /// The default timeouts, and starts of a few milliseconds.
    Quick,
    /// Timeouts that are four times as long, and starts of one to two seconds.
    Slow,
}

/// A system as `list systems` describes it, with one of its bugs or with none.
#[derive(Clone, Copy)]
struct Variant<'a> {
    system: &'a Value,
    bug: Option<&'a str>,
}

struct Outcome<'a> {
    variant: Variant<'a>,
    is_invalid: bool,
    outages: u64,
    tested: Duration,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let binary = arguments.binary.clone().map_or_else(runs::binary, Ok)?;
    let systems = list(&binary, "systems")?;
    let bugs = list(&binary, "bugs")?;
    let variants = select(&systems, &bugs, &arguments.only);
    ensure!(!variants.is_empty(), "--only matches no seeded bug");
    println!(
        "| family | speed | nemesis | runs that found their bug | bugs | false positives | faults a minute |"
    );
    println!("|---|---|---|---|---|---|---|");
    let mut all = BTreeMap::<&str, Vec<Outcome<'_>>>::new();
    for family in variants.chunk_by(|one, other| one.system["family"] == other.system["family"]) {
        for speed in &arguments.speeds {
            for nemesis in &arguments.nemeses {
                let seeds = arguments.seed..arguments.seed + arguments.runs;
                let jobs = family.iter().flat_map(|variant| seeds.clone().map(|seed| (*variant, seed)));
                let outcomes = runs::in_parallel(jobs.collect(), arguments.jobs, |(variant, seed)| {
                    simulate(&binary, variant, seed, &plan(variant.system, *speed, nemesis, arguments))
                })?;
                let speed = format!("{speed:?}").to_lowercase();
                let name = text(&family[0].system["family"]);
                println!("| {name} | {speed} | {nemesis} | {} |", summary(&outcomes));
                all.entry(nemesis).or_default().extend(outcomes);
            }
        }
    }
    judge(&all)
}

/// Fails if a timer is clearly ahead of the search, or if a correct system was reported: its bugs would then
/// count as found too.
fn judge(all: &BTreeMap<&str, Vec<Outcome<'_>>>) -> Result<()> {
    for (nemesis, outcomes) in all {
        for run in outcomes.iter().filter(|run| run.variant.bug.is_none()) {
            ensure!(
                !run.is_invalid,
                "{} is invalid without a bug, under `{nemesis}`",
                run.variant.system["name"]
            );
        }
        if let Some(search) = all.get(SEARCH)
            && *nemesis != SEARCH
        {
            let (lead, noise) = lead(search, outcomes);
            println!("\nThe search leads `{nemesis}` by {lead} runs, with a standard error of {noise:.1}.");
            ensure!(lead >= -2.0 * noise, "the search is clearly behind a random fault every {nemesis}");
        }
    }
    Ok(())
}

/// How many more runs of the search found their bug, and the standard error of that number if both nemeses
/// are equally good. Each bug is one sample, since its runs are not independent.
fn lead(search: &[Outcome<'_>], timer: &[Outcome<'_>]) -> (f64, f64) {
    let mut leads = BTreeMap::<_, f64>::new();
    for (one, other) in search.iter().zip(timer) {
        let bug = (text(&one.variant.system["name"]), one.variant.bug);
        *leads.entry(bug).or_default() += f64::from(one.is_invalid) - f64::from(other.is_invalid);
    }
    (leads.values().sum(), leads.values().map(|lead| lead * lead).sum::<f64>().sqrt())
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn list(binary: &Path, what: &str) -> Result<Vec<Value>> {
    let listed = Command::new(binary).args(["list", what, "--json"]).output()?;
    serde_json::from_slice(&listed.stdout).with_context(|| format!("list {what} --json"))
}

/// The selected bugs by family, and each of their systems without a bug, to count false positives.
fn select<'a>(systems: &'a [Value], bugs: &'a [Value], only: &[String]) -> Vec<Variant<'a>> {
    let is_named = |name: &Value| only.iter().any(|only| name == only);
    let mut variants = Vec::new();
    // A flawed design fails without a bug, and a system without a disk does not promise to survive crashes.
    for system in systems.iter().filter(|system| system["flaw"].is_null() && system["durable"] == true) {
        let has_all = is_named(&system["family"]) || is_named(&system["name"]);
        let own = bugs.iter().filter(|bug| bug["system"] == system["name"]);
        let mut own = own.filter(|bug| has_all || is_named(&bug["bug"])).peekable();
        if own.peek().is_some() {
            variants.push(Variant { system, bug: None });
        }
        variants.extend(own.map(|bug| Variant { system, bug: bug["bug"].as_str() }));
    }
    variants.sort_by_key(|variant| text(&variant.system["family"]));
    variants
}

fn plan(system: &Value, speed: Speed, nemesis: &str, arguments: &Arguments) -> Value {
    let mut plan = json!({
        "version": 1,
        "black-box": true,
        "time-limit": humantime::format_duration(arguments.time_limit).to_string(),
        "rate": arguments.rate,
    });
    let kinds = [&OUTAGES[..], &["slow-disk"]].concat();
    plan["nemesis"] = match nemesis {
        SEARCH => json!({"kinds": kinds, "adaptive": true, "search": true}),
        interval => json!({"kinds": kinds, "interval": interval}),
    };
    if speed == Speed::Slow {
        plan["simulation"] = json!({"timing": {"boot": {"at-least": "1s", "at-most": "2s"}}});
        for option in system["options"].as_array().into_iter().flatten() {
            if option["unit"] == "milliseconds"
                && let Some(default) = option["default"].as_u64()
            {
                plan["options"][text(&option["name"])] = (default * SLOWDOWN).into();
            }
        }
    }
    plan
}

fn simulate<'a>(binary: &Path, variant: Variant<'a>, seed: u64, plan: &Value) -> Result<Outcome<'a>> {
    let out = tempfile::tempdir()?;
    let file = out.path().join("plan.json");
    std::fs::write(&file, plan.to_string())?;
    let mut words = vec![text(&variant.system["name"]).to_owned(), format!("--seed={seed}")];
    words.extend(variant.bug.map(|bug| format!("--bug={bug}")));
    let name = words.join(" ");
    words.extend(["--no-shrink".to_owned(), "--no-trace".to_owned(), format!("--plan={}", file.display())]);
    let run = runs::command(binary, "sim", &words, out.path())?;
    ensure!((0..=2).contains(&run.exit), "{name} has no verdict:\n{}", run.log);
    eprintln!("{name}: exit {}, {}", run.exit, runs::seconds(run.wall));
    let coverage = run.verdict["coverage"].as_array().context("a verdict without `coverage`")?;
    let outages = coverage.iter().filter(|fault| OUTAGES.contains(&text(&fault["kind"])));
    Ok(Outcome {
        variant,
        is_invalid: run.exit == 1,
        outages: outages.filter_map(|fault| fault["injected"].as_u64()).sum(),
        tested: Duration::from_nanos(run.total("tested_ns")),
    })
}

/// Formats the results as a table row. The rate of faults comes only from the runs without a bug, since a bug
/// may end its run early.
fn summary(outcomes: &[Outcome<'_>]) -> String {
    let (bugs, correct): (Vec<_>, Vec<_>) = outcomes.iter().partition(|run| run.variant.bug.is_some());
    let found: Vec<_> = bugs.iter().copied().filter(|run| run.is_invalid).collect();
    let distinct = |runs: &[&Outcome<'_>]| {
        let names = runs.iter().map(|run| (text(&run.variant.system["name"]), run.variant.bug));
        names.collect::<BTreeSet<_>>().len()
    };
    let outages: u64 = correct.iter().map(|run| run.outages).sum();
    let tested: Duration = correct.iter().map(|run| run.tested).sum();
    format!(
        "{} of {} | {} of {} | {} of {} | {}",
        found.len(),
        bugs.len(),
        distinct(&found),
        distinct(&bugs),
        correct.iter().filter(|run| run.is_invalid).count(),
        correct.len(),
        outages * 60 / tested.as_secs().max(1),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each nemesis reports the bugs whose letters it is given. `-` is the system without a bug.
    fn passes(search: &str, timer: &str) -> bool {
        let system = &json!({"name": "raft"});
        let outcomes = |found: &str| {
            Vec::from(["-", "a", "b", "c", "d", "e", "f"].map(|bug| Outcome {
                variant: Variant { system, bug: (bug != "-").then_some(bug) },
                is_invalid: found.contains(bug),
                outages: 0,
                tested: Duration::ZERO,
            }))
        };
        judge(&[(SEARCH, outcomes(search)), ("1s", outcomes(timer))].into()).is_ok()
    }

    #[test]
    fn the_search_may_be_behind_only_within_the_noise() {
        assert!(passes("abcdef", "a"));
        assert!(passes("ab", "bcde"));
        assert!(!passes("a", "abcdef"));
    }

    #[test]
    fn a_false_positive_is_no_lead() {
        assert!(!passes("-abcdef", "a"));
    }
}

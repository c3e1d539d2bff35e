//! Measures how often and how fast tests find what external programs are known to get wrong, and updates
//! `docs/systems/findings.md`.
//!
//! Each folder of `systems/programs` may have a `findings.json`. A finding has a control: another program or
//! configuration that stays valid under the same plan. A program that is not installed leaves its rows as
//! they were.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;
use serde_json::Value;

use crate::runs::{self, Run};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Only these findings, or those of these folders of `systems/programs`.
    names: Vec<String>,
    /// Runs of each finding and of each control.
    #[arg(long, default_value_t = 3)]
    runs: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Measure the column "without a plan" instead of the others, with this budget for each search, such as
    /// `5m`.
    #[arg(long, value_name = "BUDGET")]
    explore: Option<String>,
    /// Findings at a time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
}

/// The position of the column "without a plan".
const EXPLORED: usize = 6;

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let binary = runs::binary()?;
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let (mut findings, mut unknown) = (Vec::new(), arguments.names.clone());
    for folder in folders(&root.join("systems/programs"))? {
        let Ok(json) = fs::read_to_string(folder.join("findings.json")) else { continue };
        let all: Vec<Value> = serde_json::from_str(&json)
            .with_context(|| folder.join("findings.json").display().to_string())?;
        for finding in all {
            let is_named = |wanted: &String| finding["finding"] == *wanted || folder.ends_with(wanted);
            unknown.retain(|name| !is_named(name));
            if arguments.names.is_empty() || arguments.names.iter().any(is_named) {
                findings.push(finding);
            }
        }
    }
    if let Some(name) = unknown.first() {
        bail!("unknown finding `{name}`");
    }
    let page = Mutex::new(root.join("docs/systems/findings.md"));
    let measure = |finding: Value| {
        let cells = match &arguments.explore {
            Some(budget) => vec![(EXPLORED, explore(&binary, &finding, budget, arguments.seed)?)],
            None => (0..)
                .filter(|column| *column != EXPLORED)
                .zip(with_plan(&binary, &finding, arguments)?)
                .collect(),
        };
        update(&page.lock().expect("no job panics"), field(&finding, "finding")?, cells)
    };
    runs::in_parallel(findings, arguments.jobs, measure).map(drop)
}

fn field<'a>(finding: &'a Value, name: &str) -> Result<&'a str> {
    finding[name].as_str().with_context(|| format!("{finding} has no `{name}`"))
}

/// Replaces some cells in the row of a finding.
fn update(page: &Path, name: &str, cells: Vec<(usize, String)>) -> Result<()> {
    let old = fs::read_to_string(page).context("reading docs/systems/findings.md")?;
    let (head, rest) = old.split_at(old.find("\n| `").context("the page of findings has no table")? + 1);
    let (table, tail) = rest.split_at(rest.find("\n\n").unwrap_or(rest.trim_end().len()));
    let begin = format!("| `{name}`:");
    let (own, mut rows): (Vec<&str>, Vec<&str>) = table.lines().partition(|row| row.starts_with(&begin));
    let mut row: Vec<String> =
        own.first().unwrap_or(&&*begin).trim_matches(['|', ' ']).split(" | ").map(str::to_owned).collect();
    row.resize(10, "not measured".to_owned());
    for (column, cell) in cells {
        row[column] = cell;
    }
    let row = format!("| {} |", row.join(" | "));
    println!("{row}");
    rows.push(&row);
    rows.sort_unstable();
    fs::write(page, format!("{head}{}{tail}", rows.join("\n"))).context("writing docs/systems/findings.md")
}

/// Runs a finding and its control under their plan, and returns the cells about that.
fn with_plan(binary: &Path, finding: &Value, arguments: &Arguments) -> Result<[String; 9]> {
    let (test, control) = (field(finding, "test")?, field(finding, "control")?);
    let expected: Vec<&str> =
        finding["anomalies"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let tests = several(binary, test, &expected, arguments)?;
    let controls = several(binary, control, &[], arguments)?;
    let found: Vec<_> = tests.iter().filter_map(|(_, finding)| finding.as_ref()).collect();
    let names: BTreeSet<&str> = found.iter().map(|(_, anomaly, _)| anomaly.as_str()).collect();
    Ok([
        format!("`{}`: {}", field(finding, "finding")?, field(finding, "summary")?),
        format!("`{test}`"),
        tests.first().and_then(|(run, _)| run.verdict["system_version"].as_str()).unwrap_or("-").to_owned(),
        format!("{} of {}", found.len(), tests.len()),
        runs::median(found.iter().map(|(.., at)| *at).collect()).map_or("-".to_owned(), runs::seconds),
        names.into_iter().collect::<Vec<_>>().join(", "),
        format!("`{control}`"),
        format!("{} of {}", controls.iter().filter(|(run, _)| run.exit == 0).count(), controls.len()),
        field(finding, "source")?.to_owned(),
    ])
}

/// Searches the system of a finding, and returns the cell about that. `isolation` is the level that its user
/// expects.
fn explore(binary: &Path, finding: &Value, budget: &str, seed: u64) -> Result<String> {
    let system = field(finding, "test")?.split(' ').next().unwrap_or_default();
    let mut words = vec![
        system.to_owned(),
        "--no-known".to_owned(),
        format!("--budget={budget}"),
        format!("--seed={seed}"),
    ];
    words.extend(finding["isolation"].as_str().map(|level| format!("--isolation={level}")));
    let run = runs::command(binary, "explore", &words, Path::new("runs"))?;
    eprint!("{}", run.log);
    let cases =
        run.verdict["cases"].as_array().with_context(|| format!("exploring {system} gave no verdict"))?;
    let summary = cases.last().and_then(|case| case["summary"].as_str()).filter(|_| run.exit == 1);
    // The summary of a safety violation begins with the name of its anomaly. Other summaries are sentences.
    let ends: &[char] =
        if summary.is_some_and(|text| text.contains(", found by")) { &[' ', ','] } else { &[':', ';'] };
    Ok(match summary.and_then(|summary| summary.split(ends).next()) {
        Some(anomaly) => format!("{anomaly} after {} s, in run {}", run.wall.as_secs(), cases.len()),
        None => format!("**missed** in {budget}"),
    })
}

fn folders(programs: &Path) -> Result<Vec<PathBuf>> {
    let mut folders: Vec<PathBuf> =
        fs::read_dir(programs)?.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    folders.sort();
    Ok(folders)
}

/// The checker, the anomaly, and its time.
type Finding = (String, String, Duration);

/// Runs a test with one seed after the other, and looks for the expected anomalies. An error is a run without
/// a verdict.
fn several(
    binary: &Path,
    test: &str,
    expected: &[&str],
    arguments: &Arguments,
) -> Result<Vec<(Run, Option<Finding>)>> {
    let seeds = arguments.seed..arguments.seed + arguments.runs;
    let run = |seed: u64| {
        let out = tempfile::tempdir()?;
        let mut words: Vec<String> = test.split(' ').map(str::to_owned).collect();
        words.extend(["--full-length", "--no-known", "--seed", &seed.to_string()].map(str::to_owned));
        let run = runs::test(binary, &words, out.path())?;
        eprintln!(
            "{test} --seed {seed}: exit {}, {}, {}",
            run.exit,
            runs::seconds(run.wall),
            run.verdict["summary"]
        );
        if !(0..=2).contains(&run.exit) {
            bail!("`rashomon test {test}` has no verdict:\n{}", run.log);
        }
        // Its time is in the history, which is gone with the folder.
        let finding = run.finding_of(|anomaly| expected.contains(&anomaly));
        Ok((run, finding))
    };
    seeds.map(run).collect()
}

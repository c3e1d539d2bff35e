//! Measures how often and how fast tests find what external programs are known to get wrong. `--write`
//! stores the results in `docs/systems/findings.md`.
//!
//! Each folder of `systems/programs` may have a `findings.json`. A finding has a safe configuration: other
//! settings or another version that stays valid under the same plan. The command fails if a finding shows in
//! less than a third of its runs, a safe configuration is not valid, or a search is inconclusive. A test that
//! cannot start leaves its results on the page.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use serde_json::Value;

use crate::runs::{self, Run};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Only these findings, or those of these folders of `systems/programs`.
    names: Vec<String>,
    /// Runs of each finding and of each safe configuration. A finding that shows in at most half of them
    /// gets four times as many.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    runs: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Measure the column "without a plan" instead of the others, with this budget for each search, such as
    /// `5m`.
    #[arg(long, value_name = "BUDGET")]
    explore: Option<String>,
    /// Measure the column "in virtual time" instead of the others.
    #[arg(long, conflicts_with = "explore")]
    simulate: bool,
    /// How many findings are measured at once.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Replace the results in `docs/systems/findings.md`.
    #[arg(long)]
    write: bool,
}

const SUMMARY: &str = "Finding";
const FOUND: &str = "Found in";
const SIMULATED: &str = "In virtual time";
const EXPLORED: &str = "Without a plan";

/// The labels of the cells in a finding's row of the overview, in their order.
const COLUMNS: [&str; 4] = [SUMMARY, FOUND, EXPLORED, SIMULATED];

/// The labels of the lines in the section of a finding, in their order.
const LABELS: [&str; 6] = ["Source", "Version", "Test", "Anomaly", "Safe configuration", "Valid in"];

/// The results of one finding.
struct Measurement {
    /// Lines for the page, each with its label.
    lines: Vec<(&'static str, String)>,
    /// Why these results fail the command.
    problem: Option<&'static str>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let binary = runs::binary()?;
    let (mut findings, mut unknown) = (Vec::new(), arguments.names.clone());
    for (folder, finding) in all()? {
        let is_named = |wanted: &String| finding["finding"] == *wanted || folder == *wanted;
        unknown.retain(|name| !is_named(name));
        if arguments.names.is_empty() || arguments.names.iter().any(is_named) {
            findings.push(finding);
        }
    }
    if let Some(name) = unknown.first() {
        bail!("unknown finding `{name}`");
    }
    let page = Mutex::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/systems/findings.md"));
    let measure = |name: &str, finding: &Value| -> Result<()> {
        let Measurement { lines, problem } = match &arguments.explore {
            Some(budget) => explore(&binary, finding, budget, arguments.seed)?,
            None if arguments.simulate => simulate(&binary, finding, arguments)?,
            None => with_plan(&binary, finding, arguments)?,
        };
        let page = page.lock().expect("no job panics");
        println!("{name}");
        for (label, text) in &lines {
            println!("  {label}: {text}");
        }
        if arguments.write {
            let old = fs::read_to_string(&*page).context("reading docs/systems/findings.md")?;
            fs::write(&*page, update(&old, name, &lines)?).context("writing docs/systems/findings.md")?;
        }
        if let Some(problem) = problem {
            bail!("{problem}");
        }
        Ok(())
    };
    let failures = runs::in_parallel(findings, arguments.jobs, |finding: Value| {
        let name = field(&finding, "finding")?;
        Ok(measure(name, &finding).err().map(|error| format!("{name}: {error:#}")))
    })?;
    let failures: Vec<String> = failures.into_iter().flatten().collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Every finding, with the name of its folder.
pub(crate) fn all() -> Result<Vec<(String, Value)>> {
    let mut findings = Vec::new();
    for folder in folders(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../systems/programs"))? {
        let path = folder.join("findings.json");
        let Ok(json) = fs::read_to_string(&path) else { continue };
        let own: Vec<Value> = serde_json::from_str(&json).with_context(|| path.display().to_string())?;
        let name = folder.file_name().unwrap_or_default().display().to_string();
        findings.extend(own.into_iter().map(|finding| (name.clone(), finding)));
    }
    Ok(findings)
}

fn field<'a>(finding: &'a Value, name: &str) -> Result<&'a str> {
    finding[name].as_str().with_context(|| format!("{finding} has no `{name}`"))
}

/// The names under which checkers report a finding.
pub(crate) fn expected_anomalies(finding: &Value) -> Vec<&str> {
    elements(&finding["anomalies"]).filter_map(Value::as_str).collect()
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Splits the page into the text before, between and after the marks of a generated part.
fn split<'a>(page: &'a str, mark: &str) -> Result<[&'a str; 3]> {
    let (open, close) = (format!("<!-- {mark} -->\n"), format!("\n<!-- /{mark} -->"));
    let find = |text: &str| page.find(text).with_context(|| format!("the page has no `{}`", text.trim()));
    let (start, end) = (find(&open)? + open.len(), find(&close)?);
    Ok([&page[..start], &page[start..end], &page[end..]])
}

/// Replaces some results of a finding, in its row of the overview and in its section.
fn update(page: &str, name: &str, lines: &[(&str, String)]) -> Result<String> {
    let [before, old, after] = split(page, "details")?;
    let [head, table, middle] = split(before, "overview")?;
    let mut sections: BTreeMap<&str, BTreeMap<&str, &str>> = BTreeMap::new();
    for (name, body) in old.split("\n### ").filter_map(|section| section.split_once('\n')) {
        let lines = body.lines().filter_map(|line| line.strip_prefix("- ")?.split_once(": "));
        sections.insert(name, lines.collect());
    }
    for row in table.lines().filter_map(|line| line.strip_prefix("| [")?.strip_suffix(" |")) {
        let parts = row.split_once("](#").and_then(|(_, rest)| rest.split_once("): "));
        let (name, cells) = parts.with_context(|| format!("the row `{row}` names no finding"))?;
        sections.entry(name).or_default().extend(COLUMNS.into_iter().zip(cells.split(" | ")));
    }
    sections.entry(name).or_default().extend(lines.iter().map(|(label, text)| (*label, text.as_str())));

    let mut overview =
        "\n| finding | with its plan | without a plan | in virtual time |\n|---|---|---|---|\n".to_owned();
    let mut details = String::new();
    for (name, section) in sections {
        let text = |label: &'static str| section.get(label).copied().unwrap_or("not measured");
        writeln!(overview, "| [{name}](#{name}): {} |", COLUMNS.map(text).join(" | "))?;
        writeln!(details, "\n### {name}\n")?;
        for label in LABELS {
            writeln!(details, "- {label}: {}", text(label))?;
        }
    }
    Ok(format!("{head}{overview}{middle}{details}{after}"))
}

/// Shows only the host of a link such as `<https://host/path>`, since a long address does not wrap.
fn short_link(source: &str) -> Option<String> {
    let url = source.strip_prefix('<')?.strip_suffix('>')?;
    Some(format!("[{}]({url})", url.split('/').nth(2)?))
}

/// Runs a finding and its safe configuration under their plan.
fn with_plan(binary: &Path, finding: &Value, arguments: &Arguments) -> Result<Measurement> {
    let (test, safe) = (field(finding, "test")?, field(finding, "safe")?);
    let expected = expected_anomalies(finding);
    let seeds = arguments.seed..arguments.seed + arguments.runs;
    let (tests, is_frequent) =
        sample(seeds.clone(), |seeds| several(binary, test, &expected, seeds), |(_, found)| found.is_some())?;
    let safe_runs = several(binary, safe, &[], seeds)?;
    let found: Vec<_> = tests.iter().filter_map(|(_, finding)| finding.as_ref()).collect();
    let names: BTreeSet<&str> = found.iter().map(|(_, anomaly, _)| anomaly.as_str()).collect();
    let names = names.into_iter().collect::<Vec<_>>().join(", ");
    let time = rashomon_core::median(found.iter().map(|(.., at)| *at).collect()).map(runs::seconds);
    let version = tests.first().and_then(|(run, _)| run.verdict["system_version"].as_str());
    let valid = safe_runs.iter().filter(|(run, _)| run.exit == 0).count();
    let source = field(finding, "source")?;
    let lines = vec![
        (SUMMARY, field(finding, "summary")?.to_owned()),
        ("Source", short_link(source).unwrap_or_else(|| source.to_owned())),
        ("Version", version.unwrap_or("unknown").to_owned()),
        ("Test", format!("`rashomon test {test}`")),
        (FOUND, format!("{} of {}", found.len(), tests.len())),
        ("Anomaly", time.map_or("none".to_owned(), |time| format!("{names} after {time}"))),
        ("Safe configuration", format!("`rashomon test {safe}`")),
        ("Valid in", format!("{valid} of {}", safe_runs.len())),
    ];
    let problem = if valid < safe_runs.len() {
        Some("a run of the safe configuration was not valid")
    } else {
        (!is_frequent).then_some("less than a third of the runs showed the anomaly")
    };
    Ok(Measurement { lines, problem })
}

/// Simulates a finding under its plan. A miss is no problem, since some findings need real time.
fn simulate(binary: &Path, finding: &Value, arguments: &Arguments) -> Result<Measurement> {
    let expected = expected_anomalies(finding);
    let result = |text: String| Ok(Measurement { lines: vec![(SIMULATED, text)], problem: None });
    let mut found = 0;
    for seed in arguments.seed..arguments.seed + arguments.runs {
        let out = tempfile::tempdir()?;
        let mut words: Vec<String> = field(finding, "test")?.split(' ').map(str::to_owned).collect();
        words.extend(["--no-known", "--no-shrink", "--seed", &seed.to_string()].map(str::to_owned));
        let run = runs::command(binary, "sim", &words, out.path())?;
        eprintln!("{}: exit {}, {}", words.join(" "), run.exit, runs::seconds(run.wall));
        if !(0..=2).contains(&run.exit) {
            let is_refused =
                ["only real time has", "cannot be simulated"].iter().any(|text| run.log.contains(text));
            ensure!(is_refused, "`rashomon sim` has no verdict:\n{}", run.log);
            eprint!("{}", run.log);
            return result("cannot be simulated".to_owned());
        }
        found += u64::from(run.finding_of(|anomaly| expected.contains(&anomaly)).is_some());
    }
    result(format!("{found} of {}", arguments.runs))
}

/// Runs these seeds, and returns the runs and whether at least a third of them were hits.
///
/// A few runs cannot separate bad luck from a rare finding. So unless most are hits, the sample grows to four
/// times its size, and every run counts. With five seeds, a hit rate of 60% fails less than 1% of the time,
/// and a rate of 20% fails nearly 90% of the time.
fn sample<R>(
    seeds: Range<u64>,
    run: impl Fn(Range<u64>) -> Result<Vec<R>>,
    is_hit: impl Fn(&R) -> bool,
) -> Result<(Vec<R>, bool)> {
    let hits = |runs: &[R]| runs.iter().filter(|run| is_hit(run)).count();
    let more = seeds.end..seeds.end + 3 * (seeds.end - seeds.start);
    let mut runs = run(seeds)?;
    if 2 * hits(&runs) <= runs.len() {
        runs.extend(run(more)?);
    }
    let is_frequent = 3 * hits(&runs) >= runs.len();
    Ok((runs, is_frequent))
}

/// The arguments of `rashomon explore` for the system of a finding, without the plan that was written for it.
/// The finding's `isolation` is the level that users of the system expect.
pub(crate) fn words_of_search(finding: &Value) -> Result<Vec<String>> {
    let system = field(finding, "test")?.split(' ').next().unwrap_or_default();
    let mut words = vec![system.to_owned(), "--no-known".to_owned()];
    words.extend(finding["isolation"].as_str().map(|level| format!("--isolation={level}")));
    Ok(words)
}

fn explore(binary: &Path, finding: &Value, budget: &str, seed: u64) -> Result<Measurement> {
    let mut words = words_of_search(finding)?;
    words.extend([format!("--budget={budget}"), format!("--seed={seed}")]);
    let run = runs::command(binary, "explore", &words, Path::new("runs"))?;
    eprint!("{}", run.log);
    search_result(run.exit, &run.verdict, &expected_anomalies(finding), run.wall, budget)
}

/// Returns the first expected anomaly in the stored verdicts of a suite.
pub(crate) fn first_expected<'a>(suite: &Value, expected: &[&'a str]) -> Result<Option<&'a str>> {
    for case in elements(&suite["cases"]).filter(|case| case["valid"] == "invalid") {
        let path = Path::new(field(case, "run")?).join("verdict.json");
        let context = || format!("reading {}", path.display());
        let json = fs::read(&path).with_context(context)?;
        let verdict: Value = serde_json::from_slice(&json).with_context(context)?;
        for anomaly in elements(&verdict["checkers"]).flat_map(|checker| elements(&checker["anomalies"])) {
            if let Some(name) = expected.iter().copied().find(|name| anomaly["name"] == *name) {
                return Ok(Some(name));
            }
        }
    }
    Ok(None)
}

/// Describes how a search ended. It has found the bug only if it reported one of the expected anomalies.
fn search_result(
    exit: i32,
    suite: &Value,
    expected: &[&str],
    wall: Duration,
    budget: &str,
) -> Result<Measurement> {
    let cases: Vec<&Value> = elements(&suite["cases"]).collect();
    let valid = cases.iter().filter(|case| case["valid"] == "valid").count();
    let seconds = wall.as_secs();
    let (text, problem) = match (exit, first_expected(suite, expected)?) {
        (1, Some(anomaly)) => (format!("`{anomaly}` after {seconds} s"), None),
        (1, None) if cases.iter().any(|case| case["valid"] == "invalid") => {
            (format!("**missed**: another failure ended the search after {seconds} s"), None)
        }
        (0, _) if valid > 0 && valid == cases.len() => (format!("**missed** in {budget}"), None),
        (0 | 2, _) => (
            format!("**unknown**: {valid} of {} runs were valid", cases.len()),
            Some("the search was inconclusive"),
        ),
        _ => (format!("**error**: exit code {exit}"), Some("the search ended with an error")),
    };
    Ok(Measurement { lines: vec![(EXPLORED, text)], problem })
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
    seeds: Range<u64>,
) -> Result<Vec<(Run, Option<Finding>)>> {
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
        // Look up the finding now: its time is in the history, which is deleted with the folder.
        let finding = run.finding_of(|anomaly| expected.contains(&anomaly));
        if run.exit != 0 && finding.is_none() {
            eprintln!("this result was not expected, so the run stays in {}", out.keep().display());
        }
        Ok((run, finding))
    };
    seeds.map(run).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PAGE: &str = include_str!("../../docs/systems/findings.md");

    #[test]
    fn a_rare_finding_fails_and_an_unlucky_start_does_not() {
        let result = |is_hit: fn(&u64) -> bool| {
            let (runs, is_frequent) = sample(1..6, |seeds| Ok(seeds.collect()), is_hit).unwrap();
            (runs.len(), is_frequent)
        };
        assert_eq!(result(|seed| *seed > 2), (5, true));
        assert_eq!(result(|seed| *seed > 4), (20, true));
        assert_eq!(result(|seed| seed % 5 == 1), (20, false));
    }

    #[test]
    fn an_update_changes_only_its_line() {
        assert_eq!(update(PAGE, "etcd-lock", &[]).unwrap(), PAGE);
        for label in [EXPLORED, "Version"] {
            let page = update(PAGE, "etcd-lock", &[(label, "a new result".to_owned())]).unwrap();
            assert_eq!(page.lines().zip(PAGE.lines()).filter(|(new, old)| new != old).count(), 1);
        }
    }

    #[test]
    fn a_search_gets_credit_only_for_an_expected_anomaly() {
        let run = tempfile::tempdir().unwrap();
        let verdict = json!({ "checkers": [
            { "anomalies": [{ "name": "crash" }] },
            { "anomalies": [{ "name": "stale-read" }] },
        ] });
        fs::write(run.path().join("verdict.json"), verdict.to_string()).unwrap();
        for (exit, valid, anomaly, expected) in [
            (0, "valid", "stale-read", "**missed** in 5m"),
            (1, "invalid", "stale-read", "`stale-read` after 0 s"),
            (1, "invalid", "lost-write", "**missed**: another failure ended the search after 0 s"),
            (2, "unknown", "stale-read", "**unknown**: 0 of 1 runs were valid"),
            (255, "valid", "stale-read", "**error**: exit code 255"),
        ] {
            let suite = json!({ "cases": [{ "valid": valid, "run": run.path() }] });
            let result = search_result(exit, &suite, &[anomaly], Duration::ZERO, "5m").unwrap();
            assert_eq!((result.lines[0].1.as_str(), result.problem.is_some()), (expected, exit > 1));
        }
    }
}

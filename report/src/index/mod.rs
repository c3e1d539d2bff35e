//! `index.html`: the verdict, findings, tested faults and runs of a folder, on one page that works offline.
//!
//! The page is made from the files of the folder, after each run. Runs may end at the same moment, in one
//! process or in several. So a lock is held from before the files are read until the page is written, and the
//! last page has every run.

mod overview;
mod findings;
mod tested;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use maud::{DOCTYPE, Html, html};
use rashomon_core::OrderBy;
use rashomon_results::describe;
use rashomon_results::plan::PlanView;
use rashomon_results::store::{OwnFile, document};
use rashomon_results::{Case, RunFolder, RunInfo, Status, StoreError, Suite, SuiteSystem, UntestedFault};
use rashomon_results::{assertions, untested};
use serde::Deserialize;

/// The name of the page in its folder.
pub const FILE: &str = OwnFile::Index.name();

pub(crate) const STYLE: &str = include_str!("index.css");
const SCRIPT: &str = include_str!("index.js");

/// The content security policy. It blocks all fetches, even from injected markup.
pub(crate) const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'";

/// A row of the page: a run, or a suite of runs without folders.
#[derive(Debug, Deserialize)]
struct Row {
    /// `None` for a run that is in progress or was killed.
    status: Option<Status>,
    summary: String,
    #[serde(flatten)]
    info: RunInfo,
    #[serde(skip)]
    name: String,
    #[serde(skip)]
    has_report: bool,
    #[serde(skip)]
    never_held: Vec<String>,
    #[serde(default)]
    untested_faults: Vec<UntestedFault>,
}

/// Writes the page for all runs in the folder `out`.
pub fn write(out: &Path) -> Result<PathBuf, StoreError> {
    write_with(out, &[])
}

/// Like [`write()`], with the `problems` of a command that has stored no results. The next page drops them.
pub fn write_with(out: &Path, problems: &[String]) -> Result<PathBuf, StoreError> {
    OwnFile::Index.check(out)?;
    let lock = out.join(".index.lock");
    let held = File::create(&lock).map_err(StoreError::io(&lock, "making the lock of the index"))?;
    held.lock().map_err(StoreError::io(&lock, "waiting for the lock of the index"))?;
    let file = out.join(FILE);
    document::write_whole(&file, render(&read(out, problems.to_vec())?).as_bytes())?;
    Ok(file)
}

/// The results in a folder.
struct Contents {
    /// The rows, newest first.
    rows: Vec<Row>,
    /// The result of each run, without duplicates. A case has the name of the run's folder if there is a
    /// report.
    whole: Suite,
}

fn read(out: &Path, mut problems: Vec<String>) -> Result<Contents, StoreError> {
    let mut suites = Vec::new();
    for file in Suite::files(out)? {
        match Suite::read(&file) {
            Ok(suite) => suites.extend(suite),
            // A damaged file does not hide the others.
            Err(error) => problems.push(error.to_string()),
        }
    }
    let mut suites = Suite::without_repeats(suites);
    let mut rows: Vec<Row> = suites.iter().filter_map(of_suite).collect();
    let mut listed = BTreeMap::new();
    for case in suites.iter_mut().flat_map(|suite| &mut suite.cases) {
        let name = case.run_name();
        listed.extend(name.clone().map(|name| (name, case.status)));
        case.info.run = name.filter(|name| out.join(name).join("report.html").exists());
    }
    let mut single = Vec::new();
    let mut unfinished = 0;
    for run in RunFolder::all(out)? {
        let mut row = of_run(&run);
        match listed.get(&run.id()) {
            // Only the suite knows that it has expected a failure.
            Some(Status::Known) => row.status = Some(Status::Known),
            Some(_) => {}
            None if run.is_continued() => {}
            None => match run.verdict() {
                Ok(Some(mut verdict)) => {
                    verdict.info.run = run.report_file().exists().then(|| run.id());
                    let name = verdict.info.seed.map_or_else(|| run.id(), |seed| format!("seed {seed}"));
                    single.push(Case::new(name, &verdict));
                }
                Ok(None) | Err(_) => unfinished += 1,
            },
        }
        rows.push(row);
    }
    if unfinished > 0 {
        problems.push(format!("{} no verdict", describe::counted(unfinished, "run has", "runs have")));
    }
    rows.order_by(|one, other| (&other.info.started, &other.name).cmp(&(&one.info.started, &one.name)));
    Ok(Contents { rows, whole: whole(suites, single, problems) })
}

/// Combines the suites of a folder with its `single` runs. The worst result decides. Unlike in a merge, the
/// other shards are not missed, and only the latest command is compared with its baseline.
fn whole(mut suites: Vec<Suite>, single: Vec<Case>, mut problems: Vec<String>) -> Suite {
    if problems.is_empty() && single.is_empty() && suites.len() == 1 {
        return suites.remove(0);
    }
    let name = match &suites[..] {
        [suite] if single.is_empty() => suite.name.clone(),
        _ => "all results in this folder".to_owned(),
    };
    let latest = suites.iter().max_by_key(|suite| &suite.info.started);
    let baseline = latest.and_then(|suite| suite.baseline.clone());
    let worst = suites.iter().map(|suite| suite.status).chain(single.iter().map(|case| case.status)).max();
    let (mut cases, mut systems) = (single, Vec::new());
    for suite in suites {
        cases.extend(suite.cases);
        problems.extend(suite.problems);
        systems.extend(suite.systems);
    }
    let least = if problems.is_empty() { Status::Valid } else { Status::Unknown };
    let status = worst.unwrap_or(Status::Unknown).max(least);
    let suite = Suite::new(name, RunInfo::default(), 0, cases, Vec::new());
    Suite { status, problems, baseline, systems: SuiteSystem::merged(systems), ..suite }
}

fn of_run(run: &RunFolder) -> Row {
    let verdict: Result<Option<Row>, StoreError> = document::read(&run.verdict_file(), "verdict");
    let row = verdict
        .map_err(|error| error.to_string())
        .and_then(|row| row.ok_or_else(|| format!("no verdict: {}", run.why_no_verdict())));
    let mut row = row.unwrap_or_else(|summary| Row {
        status: None,
        summary,
        info: RunInfo::default(),
        name: String::new(),
        never_held: Vec::new(),
        untested_faults: Vec::new(),
        has_report: false,
    });
    if row.info.system.is_none()
        && let Ok(Some(plan)) = run.plan()
    {
        let plan = PlanView::new(&plan);
        row.info.system = plan.system();
        row.info.workload = plan.workload();
        row.info.seed = plan.seed().and_then(|seed| seed.parse().ok());
        let started = fs::metadata(run.plan_file()).and_then(|file| file.modified());
        row.info.started = started.ok().map(|time| humantime::format_rfc3339_seconds(time).to_string());
    }
    Row { name: run.id(), has_report: run.report_file().exists(), ..row }
}

/// The table row for the combined results of a command, or `None` if the rows of its runs already say
/// everything. The row is needed if an assertion never held, or if some run has no folder and thus no row of
/// its own.
fn of_suite(suite: &Suite) -> Option<Row> {
    let has_own_row = suite.cases.iter().all(|case| case.info.run.is_some());
    (!has_own_row || !suite.never_held.is_empty()).then(|| Row {
        status: Some(suite.status),
        summary: suite.summary.clone(),
        info: suite.info.clone(),
        name: suite.name.clone(),
        never_held: assertions::listed(&suite.never_held),
        untested_faults: suite.untested_faults.clone(),
        has_report: false,
    })
}

fn render(Contents { rows, whole }: &Contents) -> String {
    let options = |of: fn(&Row) -> Option<String>| rows.iter().filter_map(of).collect::<BTreeSet<_>>();
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (OwnFile::INDEX_TITLE) }
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body {
                (overview::verdict(whole))
                (findings::section(whole))
                (overview::grid(whole))
                (tested::section(whole))
                h2 { "All runs" }
                form {
                    (choice("valid", "result", &options(|row| Some(word(row)))))
                    (choice("system", "system", &options(|row| row.info.system.clone())))
                    (choice("version", "version", &options(|row| row.info.system_version.clone())))
                    label { "search " input type="search" name="text"; }
                    output {}
                }
                svg id="trend" role="img" aria-label="results and durations over time" {}
                table #runs {
                    thead { tr {
                        th { "result" } th { "system" } th { "workload" } th.number { "seed" } th { "version" }
                        th { "started" } th.number { "duration" } th { "what was found" } th { "run" }
                    } }
                    tbody { @for row in rows { (line(row)) } }
                }
                @if rows.is_empty() { p { "There is no run yet." } }
                script { (Html::from_already_escaped_const(SCRIPT)) }
            }
        }
    };
    page.into_string()
}

fn word(row: &Row) -> String {
    row.status.map_or_else(|| "no verdict".to_owned(), |status| status.to_string())
}

/// A filter that selects one of `values`.
fn choice(name: &str, title: &str, values: &BTreeSet<String>) -> Html {
    html! {
        label {
            (title) " "
            select name=(name) {
                option value="" { "all" }
                @for value in values { option { (describe::clean(value, 60)) } }
            }
        }
    }
}

fn line(row: &Row) -> Html {
    let info = &row.info;
    let text = |text: &Option<String>| describe::clean(text.as_deref().unwrap_or_default(), 60);
    let bugs = if info.bugs.is_empty() { String::new() } else { format!(" with {}", info.bugs.join(", ")) };
    html! {
        tr data-valid=(word(row)) data-system=(text(&info.system)) data-version=(text(&info.system_version))
            data-started=(text(&info.started)) data-seconds=(info.seconds)
        {
            td.(word(row)) { (word(row)) }
            td { (text(&info.system)) (describe::clean(&bugs, 100)) }
            td { (text(&info.workload)) }
            td.number { @if let Some(seed) = info.seed { (seed) } }
            td { (text(&info.system_version)) }
            td { (text(&info.started).replace('T', " ").trim_end_matches('Z')) }
            td.number { (describe::span(Duration::from_secs_f64(info.seconds))) }
            td.found {
                (describe::clean(&row.summary, 300))
                @if !row.never_held.is_empty() {
                    ". Assertions that held in no run:"
                    ul { @for line in &row.never_held { li { (line) } } }
                }
                @if !row.untested_faults.is_empty() {
                    @let kinds: Vec<&str> = row.untested_faults.iter().map(|fault| fault.kind.name()).collect();
                    details {
                        summary { "not tested: " (kinds.join(", ")) }
                        @for (label, text) in untested::listed(&row.untested_faults) { p { b { (label) } (text) } }
                    }
                }
            }
            td {
                @if row.has_report { a href=(format!("{}/report.html", row.name)) { (row.name) } } @else { (row.name) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Assertion, AssertionKind, AssertionStatus, Verdict};
    use rashomon_results::{Ended, RunVerdict, Totals};

    use super::*;

    fn finish(out: &Path, seed: u64) {
        let run = RunFolder::create_fresh(out, "raft").unwrap();
        let totals = Totals { ops: 1, ok: 1, ..Totals::default() };
        let verdict =
            RunVerdict::new(vec![Verdict::valid("set", "fine")], vec![], vec![], totals, Ended::Complete);
        let info = RunInfo { system: Some("raft".into()), seed: Some(seed), ..RunInfo::default() };
        run.write_verdict(&RunVerdict { info, ..verdict }).unwrap();
        write(out).unwrap();
    }

    #[test]
    fn runs_that_end_at_the_same_moment_are_all_on_the_page() {
        let out = tempfile::tempdir().unwrap();
        std::thread::scope(|scope| {
            for seed in 100..116 {
                let out = out.path();
                scope.spawn(move || finish(out, seed));
            }
        });
        let page = fs::read_to_string(out.path().join("index.html")).unwrap();
        for seed in 100..116 {
            assert!(page.contains(&format!("<td class=\"number\">{seed}</td>")), "{seed} is missing");
        }
    }

    #[test]
    fn a_run_without_verdict_and_a_suite_without_folders_have_rows() {
        let out = tempfile::tempdir().unwrap();
        let run = RunFolder::create(out.path(), "raft-1").unwrap();
        run.write_plan(&serde_json::json!({"version": 1, "system": "<raft>", "seed": 5})).unwrap();
        let case = |run: Option<&str>| Case {
            info: RunInfo { run: run.map(str::to_owned), ..RunInfo::default() },
            ..Case::default()
        };
        for (name, run) in [("sim lock", None), ("test lock", Some("runs/lock-1"))] {
            let suite = Suite::new(name, RunInfo::default(), 1, vec![case(run)], vec![]);
            suite.write_beside_runs(out.path()).unwrap();
        }
        let page = fs::read_to_string(write(out.path()).unwrap()).unwrap();
        assert!(
            page.contains("no verdict: the run is in progress") && page.contains("&lt;raft&gt;"),
            "{page}"
        );
        assert!(page.contains("sim lock") && !page.contains("test lock"), "{page}");
        assert!(!page.contains("http:") && !page.contains("https:"), "nothing is fetched");
    }

    #[test]
    fn an_assertion_that_never_held_is_listed() {
        let mut verdict = RunVerdict::new(vec![], vec![], vec![], Totals::default(), Ended::Complete);
        (verdict.info.system, verdict.info.run) = (Some("kv".into()), Some("run".into()));
        verdict.assertions.push(Assertion {
            kind: AssertionKind::Sometimes,
            message: "<b>".to_owned(),
            location: "kv.py:7".to_owned(),
            status: AssertionStatus::NeverTrue,
        });
        let shard = || Suite::new("test", RunInfo::default(), 1, vec![Case::new("", &verdict)], vec![]);
        let out = tempfile::tempdir().unwrap();
        Suite::merge(vec![shard(), shard()]).write_beside_runs(out.path()).unwrap();
        let page = fs::read_to_string(write(out.path()).unwrap()).unwrap();
        assert!(page.contains("&lt;b") && page.contains("kv.py:7 was never true"), "{page}");
    }
}

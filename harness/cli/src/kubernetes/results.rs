//! Merges the results of all attempts into the folder of runs, and prints one verdict.

use std::path::Path;

use anyhow::{Error, Result};
use rashomon_report::index;
use rashomon_results::terminal::{Shown, render, render_suite};
use rashomon_results::{Case, Note, NoteKind, RunFolder, Status, Suite};
use rashomon_verdict::stored::{JudgedRun, Options, judge_folder, main_runs};

use super::Task;
use super::protocol::End;
use super::watch::Shard;
use crate::commands::merge::{copy_run, stored_suites, suite_of};
use crate::exit::Exit;
use crate::output::ending;
use crate::output::terminal::style;

#[derive(Default)]
struct Results {
    /// The suites of the attempts that ran to their end.
    suites: Vec<Suite>,
    /// The other cases: a single run, and what counts of the other attempts.
    cases: Vec<Case>,
    errors: Vec<String>,
    notes: Vec<Note>,
}

pub(super) fn conclude(task: &Task<'_>, shards: &[Shard]) -> Result<Exit> {
    let out = &task.output.out;
    let mut results = Results::default();
    for shard in shards {
        results.add(shard, out)?;
    }
    let least = shards.iter().map(least_exit).max().unwrap_or(Exit::Valid);
    if results.suites.is_empty() && results.cases.is_empty() {
        if least != Exit::Usage && shards.iter().any(|shard| !shard.attempts.is_empty()) {
            errln!("no run has finished\n{}", results.errors.join("\n"));
        }
        results.errors.into_iter().for_each(ending::report_error);
        return Ok(least.max(Exit::Unknown));
    }
    let is_single = results.suites.is_empty()
        && results.cases.len() == 1
        && results.errors.is_empty()
        && task.baseline.is_none();
    let mut suite = results.merge(task);
    for info in suite.cases.iter_mut().map(|case| &mut case.info) {
        if let Some(run) = &mut info.run {
            *run = copy_run(Path::new(run), out).map_err(Error::msg)?.display().to_string();
        }
        info.command = info.command.as_deref().map(|command| task.with_local_paths(command));
        // That command names the folder in the pod.
        info.retry = None;
    }
    // The commands are compared, so they must have their local paths.
    let mut suite = suite.with_baseline(task.baseline.clone());
    // One shard may have found the seeded bug that another has missed.
    suite.notes.retain(|note| note.kind != NoteKind::Expectation);
    suite.notes.splice(..0, suite.info.expectation(suite.status));
    if !is_single {
        suite.write_beside_runs(out)?;
    }
    index::write(out)?;
    print(task, &suite, is_single)?;
    let exit = if suite.status == Status::Invalid { Exit::Invalid } else { least.max(suite.status.into()) };
    ending::report_suite(suite);
    Ok(exit)
}

/// The best exit code that the Job can have with this shard. Whether too many cases prove nothing is decided
/// over all shards, so `unknown` does not carry over.
fn least_exit(shard: &Shard) -> Exit {
    match shard.outcome {
        Some(Ok(End { code: Some(0 | 2), .. })) => Exit::Valid,
        Some(Ok(End { code: Some(1), .. })) => Exit::Invalid,
        Some(Ok(End { code: Some(254), .. })) => Exit::Usage,
        Some(Ok(End { code: Some(_), .. })) => Exit::Harness,
        Some(Ok(End { code: None, .. }) | Err(_)) | None => Exit::Unknown,
    }
}

impl Results {
    fn add(&mut self, shard: &Shard, out: &Path) -> Result<()> {
        let problem = match &shard.outcome {
            Some(Ok(End { code: Some(0..=2), .. })) => None,
            Some(Ok(End { code: Some(code), .. })) => Some(format!("its command exited with status {code}")),
            Some(Ok(End { code: None, .. })) => Some("a signal ended its command".to_owned()),
            Some(Err(reason)) => Some(reason.clone()),
            None => Some("the Job was stopped".to_owned()),
        };
        for (number, attempt) in (1..).zip(&shard.attempts) {
            let is_last = number == shard.attempts.len();
            let (finished, unfinished): (Vec<_>, Vec<_>) =
                RunFolder::all(&attempt.folder)?.into_iter().partition(|run| run.facts_file().exists());
            // An error refers to the logs of the run that did not start.
            for run in unfinished.iter().filter(|_| is_last) {
                copy_run(run.path(), out).map_err(Error::msg)?;
            }
            let mut suites = stored_suites(&attempt.folder)?;
            // The outcome of the shard says whether it has finished.
            suites.retain(|suite| !suite.unfinished);
            if suites.is_empty() {
                suites = main_runs(finished).iter().map(suite_of).collect::<Result<_, _>>()?;
            } else if is_last {
                self.suites.append(&mut suites);
            }
            let cases: Vec<Case> = suites.into_iter().flat_map(|suite| suite.cases).collect();
            let is_judged = is_last && matches!(shard.outcome, Some(Ok(_)))
                || cases.iter().any(|case| case.status == Status::Invalid);
            if let Some(violation) = attempt.violation.as_ref().filter(|_| !is_judged) {
                self.errors
                    .push(format!("{} reported a violation before it lost its pod: {violation}", shard.name));
            }
            // A complete attempt replaces the earlier ones, but it may miss their violations.
            let counts = |case: &Case| is_last || problem.is_some() || case.status == Status::Invalid;
            self.cases.extend(cases.into_iter().filter(counts));
        }
        if shard.attempts.len() > 1 {
            let text = format!("{} lost its pod and ran again; earlier violations are kept", shard.name);
            self.notes.push(Note::new(NoteKind::Scope, text));
        }
        self.errors.extend(problem.map(|problem| format!("{} did not finish: {problem}", shard.name)));
        Ok(())
    }

    fn merge(self, task: &Task<'_>) -> Suite {
        let only_info = self.cases.first().filter(|_| self.suites.is_empty()).map(|case| case.info.clone());
        let whole = Suite::merge(self.suites);
        let mut info = only_info.unwrap_or(whole.info);
        info.run = Some(task.output.out.display().to_string());
        let name = match &info.system {
            Some(system) => format!("{} {system}", task.words[0]),
            None => whole.name,
        };
        let expected = whole.expected + self.cases.len() as u64;
        let (cases, errors) = ([self.cases, whole.cases].concat(), [self.errors, whole.errors].concat());
        let suite = Suite::new(name, info, expected, cases, errors).with_spaces(whole.spaces);
        Suite {
            job: Some(task.name.clone()),
            notes: [self.notes, whole.notes].concat(),
            systems: whole.systems,
            ..suite
        }
    }
}

/// Prints the verdict with the evidence of the worst run, which becomes the `latest`.
fn print(task: &Task<'_>, suite: &Suite, is_single: bool) -> Result<()> {
    let runs = suite.cases.iter().filter_map(|case| Some((case.status, case.info.run.as_ref()?)));
    let (mut text, mut json) = (render_suite(suite, None, style()), serde_json::to_string_pretty(suite)?);
    if let Some((status, run)) = runs.rev().max_by_key(|(status, _)| *status) {
        let folder = RunFolder::open(Path::new(run))?;
        folder.make_latest()?;
        if is_single || status == Status::Invalid {
            let JudgedRun { verdict, folder, history } = judge_folder(&folder, Options::default())?;
            let (plan, shrunk, report) = (folder.plan()?, folder.shrunk()?, folder.report_file());
            let shown = Shown {
                verdict: &verdict,
                plan: plan.as_ref(),
                history: history.as_ref(),
                shrunk: shrunk.as_ref(),
                report: Some(&report),
            };
            if is_single {
                (text, json) = (render(&shown, style()), serde_json::to_string_pretty(&verdict)?);
            } else {
                text = render_suite(suite, Some(&shown), style());
            }
        }
    }
    let text = task.with_local_paths(&text);
    if task.output.json {
        outln!("{json}");
    } else if is_single {
        out!("{text}");
    } else {
        outln!("{text}  index   {}", task.output.out.join("index.html").display());
    }
    Ok(())
}

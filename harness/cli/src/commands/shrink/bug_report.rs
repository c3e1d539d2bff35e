//! Collects the facts for `bug-report.md`, and writes it beside the shrunk plan.

use std::path::{Path, PathBuf};

use anyhow::Context;
use rashomon_core::Class;
use rashomon_live::command::Recipe;
use rashomon_plan::system_files::portable::SHRUNK_PLAN;
use rashomon_plan::{Plan, registry};
use rashomon_report::BugReport;
use rashomon_results::RunFolder;
use rashomon_results::store::{OwnFile, document};
use rashomon_search::shrink::live::{history, sentence};

use super::{Summary, repeat_command};

/// Replaces the path of the run's folder in a bug report, since the real path means nothing to its readers.
const RUN: &str = "/tmp/run";

/// Describes a failed run of the shrunk plan, or the `original` run if there is none.
pub(super) fn write(summary: &Summary, plan: &Plan, original: &Path) -> anyhow::Result<PathBuf> {
    let run = RunFolder::open(summary.example.as_deref().unwrap_or(original))?;
    let verdict = run.verdict()?;
    let found = verdict.as_ref().and_then(|verdict| summary.original.finding_in(verdict));
    let finding = found.as_ref().unwrap_or(&summary.original.finding);
    let checkers = verdict.map_or_default(|verdict| verdict.checkers);
    let is_source =
        |row: &&rashomon_core::Verdict| row.checker == finding.checker && !row.anomalies.is_empty();
    let class = checkers.iter().find(is_source).map_or_default(|row| row.class);
    let program = plan.system.kind.program();
    let recipe = program.map_or_default(|program| Recipe::new(program, plan.nodes, RUN.as_ref()));
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let is_custom =
        program.is_some_and(|program| program.custom_workloads.iter().any(|own| own.name == plan.workload));
    let workload = registry::workload(&plan.workload).filter(|_| !is_custom);
    let mut stored = plan.to_file();
    let files = registry::split_files(plan.system.argument());
    let file_names: Vec<_> = files.iter().filter_map(|file| file.file_name()?.to_str()).collect();
    stored.system = Some(file_names.join(","));
    let report = BugReport {
        finding,
        expected: &expected(class, &finding.checker, plan),
        workload: &format!(
            "`{}`: {}",
            plan.workload,
            workload.map_or("see the definition of the test", |info| info.summary)
        ),
        platform: &format!("Linux {} on {}", kernel.trim(), std::env::consts::ARCH),
        commands: &recipe.commands,
        files: &recipe.files,
        rate: &rate(summary, plan),
        repeat: &repeat_command(&summary.original, SHRUNK_PLAN.as_ref()),
        plan: &serde_json::to_string_pretty(&stored)?,
    };
    let text = report.render(&run, &history(&run)?).context("the run for the bug report cannot be read")?;
    let text = text.replace(&*std::path::absolute(run.path())?.to_string_lossy(), RUN);
    let file = summary.file.with_file_name(OwnFile::BugReport.name());
    document::write_whole(&file, rashomon_user_text::secrets::redact(&text).as_bytes())?;
    Ok(file)
}

fn expected(class: Class, checker: &str, plan: &Plan) -> String {
    match class {
        Class::Crash => {
            "A node keeps running until it is stopped, and it starts again from its own data.".to_owned()
        }
        Class::Liveness => "The system serves its clients in time once the faults have ended.".to_owned(),
        Class::MalformedReply => "A reply that reports success contains a possible result.".to_owned(),
        Class::Assertion => "No assertion of the program fails, and it logs no fatal error.".to_owned(),
        _ => {
            let rule = rashomon_checkers::registry::find(checker).map(|entry| {
                format!("The test expects that {}.", entry.description().summary.trim_end_matches('.'))
            });
            let level = plan.isolation.map(|level| format!(" The expected isolation level is {level}."));
            rule.unwrap_or_else(|| format!("The results pass the test's check `{checker}`."))
                + &level.unwrap_or_default()
        }
    }
}

fn rate(summary: &Summary, plan: &Plan) -> String {
    let (measured, faults) = (summary.reduction.measured, sentence(plan));
    let source = if summary.example.is_some() {
        ""
    } else {
        " The steps and logs above are those of the original, longer run."
    };
    match measured.runs {
        0 => format!("The rate of the reduced plan ({faults}) was not measured.{source}"),
        runs => format!(
            "{} of {runs} fresh runs of the reduced plan ({faults}) failed in this way.{source}",
            measured.failed
        ),
    }
}

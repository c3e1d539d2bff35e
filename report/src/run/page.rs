//! The page as a whole.

use std::path::PathBuf;
use std::time::Duration;

use maud::{DOCTYPE, Html, html};
use rashomon_core::{History, Op, Time, Verdict};
use rashomon_results::anomalies::moment;
use rashomon_results::describe;
use rashomon_results::faults;
use rashomon_results::measurement::Metric;
use rashomon_results::plan::PlanView;
use rashomon_results::store::{RunFolder, StoreError, document};
use rashomon_results::trails::Trails;
use rashomon_results::trials::{self, TrialResult};
use rashomon_results::verdict::{checks, is_statistic};
use rashomon_results::{Note, RunInfo, RunVerdict, SeededBug, SeenBehaviour, Status, Totals};

use super::data::{self, Data, Operations};
use super::parts::Loaded;
use super::{
    Parts, anomaly, availability, charts, crashes, levels, logs, network, recovery, services, shrunk, stepper,
};

pub(crate) const STYLE: &str = include_str!("page.css");
const SCRIPTS: [&str; 8] = [
    include_str!("base.js"),
    include_str!("state.js"),
    include_str!("timeline.js"),
    include_str!("curves.js"),
    stepper::SCRIPT,
    include_str!("logs.js"),
    include_str!("start.js"),
    include_str!("search.js"),
];

/// The content security policy. The page loads nothing, even if untrusted text injects markup.
pub(crate) const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:";

/// The budget for log lines in bytes, before they are escaped.
const LOG_BUDGET: usize = 800_000;

/// Maximum number of problems and notes listed.
const LINES: usize = 30;
/// Maximum number of trials listed.
const MAX_TRIALS: usize = 1000;

/// The page of a run on disk. It lists files that are missing or cannot be read.
pub fn render(run: &RunFolder) -> Result<String, StoreError> {
    // A missing folder is an error, a missing file in it is not.
    let run = RunFolder::open(run.path())?;
    Ok(render_with_logs(&run, &Loaded::read(&run, true).parts()))
}

fn render_with_logs(run: &RunFolder, parts: &Parts<'_>) -> String {
    let focus = logs::focus(parts.history, &logs::drawn(parts), &logs::injected(parts));
    render_parts(&Parts { logs: &rashomon_results::logs::read(run.path(), &focus, LOG_BUDGET), ..*parts })
}

/// Makes the report from the files of a run, and writes it.
pub fn write(run: &RunFolder) -> Result<PathBuf, StoreError> {
    document::write_whole(&run.report_file(), render(run)?.as_bytes())?;
    Ok(run.report_file())
}

/// The page of a run with the given verdict. `history` may be an excerpt of a history that is too long
/// to draw. Without one, the page shows what can be read from the folder.
pub fn render_with(run: &RunFolder, verdict: &RunVerdict, history: Option<&History>) -> String {
    let loaded = Loaded::read(run, history.is_none());
    let mut parts = Parts { verdict: Some(verdict), ..loaded.parts() };
    if let Some(history) = history {
        parts.history = history;
        parts.left_out = verdict.totals.ops.saturating_sub(history.pairs().count() as u64);
    }
    render_with_logs(run, &parts)
}

/// Writes the page of [`render_with`] to `report.html`.
pub fn write_with(
    run: &RunFolder,
    verdict: &RunVerdict,
    history: Option<&History>,
) -> Result<(), StoreError> {
    document::write_whole(&run.report_file(), render_with(run, verdict, history).as_bytes())
}

/// The page of any history, such as one that another tool recorded.
pub fn render_parts(parts: &Parts<'_>) -> String {
    let names = parts.names();
    if names.is_empty() {
        return page(parts);
    }
    let apply = |text: &Option<String>| text.as_ref().map(|text| names.apply(text));
    let with_names = |op: &Op| Op { node: apply(&op.node), error: apply(&op.error), ..op.clone() };
    let history = History::excerpt(parts.history.ops().iter().map(with_names).collect());
    let (mut logs, mut state) = (parts.logs.to_vec(), parts.state.to_vec());
    let subjects = state.iter_mut().flat_map(|view| &mut view.lanes).map(|lane| &mut lane.subject);
    for node in logs.iter_mut().map(|log| &mut log.node).chain(subjects) {
        *node = names.apply(node);
    }
    page(&Parts { history: history.as_ref().unwrap_or(parts.history), logs: &logs, state: &state, ..*parts })
}

fn page(parts: &Parts<'_>) -> String {
    let nodes = parts.network.into_iter().flat_map(|network| network.nodes.iter().map(|report| report.node));
    let mut spans = parts.spans(nodes);
    // A history from another tool has no schedule, but its nemesis may have recorded faults.
    if spans.is_empty() {
        spans = faults::recorded(parts.history);
    }
    let operations = Operations::new(parts.history);
    let traced = parts.verdict.filter(|_| parts.trace.is_some());
    let trails = traced.map_or_default(|verdict| Trails::new(verdict, parts.history));
    let data = Data::new(parts, &spans, &operations, &trails);
    let end = data::end_of_page(parts, &spans);
    let anomaly = logs::drawn(parts).into_iter().find_map(|anomaly| moment(anomaly, parts.history));
    let focus = anomaly.or(spans.first().map(|span| span.from)).unwrap_or_default();
    let trace = parts.trace.map_or_default(|trace| stepper::pack(trace, &trails, focus));
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                meta name="generator" content="rashomon";
                title { (word(parts)) " - " (describe::clean(parts.title, 120)) }
                style { (Html::from_already_escaped_const(STYLE)) (Html::from_already_escaped_const(stepper::STYLE)) }
            }
            body {
                a.skip href="#verdict" { "To the verdict" }
                header.top {
                    div.title { span.brand { "Rashomon" } " " span.run { (describe::clean(parts.title, 120)) } }
                    (contents(parts))
                    (search(&parts.noun()))
                }
                main {
                    (verdict(parts, &operations))
                    (anomaly::section(parts, &spans, &trails))
                    (recovery::section(parts, &spans))
                    (levels::section(parts))
                    (shrunk::section(parts, &spans))
                    div #steps {
                        (stepper::controls())
                        (stepper::section(parts, &trace, &trails))
                        (charts::timeline(parts, &operations, &data.shown, end))
                        @if is_measured(parts) { (charts::curves(&operations)) }
                    }
                    (crashes::section(parts))
                    (services::section(parts))
                    @if is_measured(parts) { (availability::section(parts, &spans, &operations, end)) }
                    (availability::coverage(parts))
                    (details(parts))
                    (allowed_behaviours(parts))
                    (network::section(parts))
                    (plan(parts))
                }
                footer { "Made by Rashomon. This page works offline and without other files." }
                div #trace hidden data-gzip=(Html::from_already_escaped(trace.text.clone())) {}
                script #data type="application/json" { (Html::from_already_escaped(data.json())) }
                script { (Html::from_already_escaped(SCRIPTS.join("\n"))) }
            }
        }
    };
    page.into_string()
}

/// Whether the page shows rates and latencies. Those of an excerpt mean nothing.
fn is_measured(parts: &Parts<'_>) -> bool {
    parts.left_out == 0 && parts.has_times()
}

fn contents(parts: &Parts<'_>) -> Html {
    let sections = [
        ("verdict", "Verdict", true),
        ("anomaly", "Anomaly", !parts.groups().is_empty()),
        ("recovery", "Recovery", !parts.failed_recoveries.is_empty()),
        ("levels", "Levels", levels::is_available(parts)),
        ("steps", "Steps", stepper::is_available(parts)),
        ("timeline", "Timeline", true),
        ("latency", "Latency", is_measured(parts)),
        ("crashes", "Crashes", !parts.crashes.is_empty()),
        ("services", "Services", services::table(parts).is_some()),
        ("availability", "Availability", is_measured(parts)),
        ("faults", "Faults", true),
        ("network", "Network", true),
        ("plan", "Plan", true),
    ];
    html! {
        nav aria-label="Sections" {
            @for (id, name, exists) in sections { @if exists { a href={ "#" (id) } { (name) } } }
        }
    }
}

/// Renders the search field. It stays hidden until the page's script shows it.
fn search(noun: &str) -> Html {
    html! {
        form.search role="search" hidden {
            input type="search" placeholder="Search operations and logs" aria-label="Search operations and logs"
                title={ "Words, `" (noun) " 4`, `process 3`, `op 16`, or a value. Press / to search, Enter for the next match." };
            span.count aria-live="polite" {}
            button type="button" data-step="-1" title="Previous match (Shift and Enter)" aria-label="Previous match" disabled { "▲" }
            button type="button" data-step="1" title="Next match (Enter)" aria-label="Next match" disabled { "▼" }
        }
    }
}

fn word(parts: &Parts<'_>) -> String {
    parts
        .verdict
        .map_or_else(|| "NOT CHECKED".to_owned(), |verdict| verdict.status.to_string().to_uppercase())
}

fn verdict(parts: &Parts<'_>, operations: &Operations) -> Html {
    let class = parts.verdict.map_or("unknown".to_owned(), |verdict| verdict.status.to_string());
    html! {
        section #verdict class={ "verdict " (class) } aria-label="Verdict" {
            div.banner {
                h1 { (word(parts)) }
                div.claim {
                    @if let Some(subject) = subject(parts) { p.subject { (subject) } }
                    @match parts.verdict {
                        Some(verdict) if let Some(finding) = verdict.story() => p.summary { (with_code(&finding.sentence)) },
                        Some(verdict) => p.summary {
                            @if let Some(class) = verdict.class { (class) ": " }
                            @else if let Some(services) = verdict.services.headline() { (services) ": " }
                            (describe::clean(&verdict.summary, 600))
                        },
                        None => p.summary { "The run has no verdict. The page shows what was recorded." },
                    }
                }
            }
            @if let Some(verdict) = parts.verdict {
                @if let Some(finding) = verdict.story() && !finding.new_lines.is_empty() {
                    div.note #new-lines { h3 { "New in the logs" } (list(&finding.new_lines)) }
                }
                (seeded_bugs(&verdict.info))
                @let problems = verdict.shown_problems();
                @if !problems.is_empty() {
                    div.note {
                        h3 { "Problems of the run" }
                        (list(&problems))
                    }
                }
            }
            (missing(parts, operations))
            @if let Some(verdict) = parts.verdict {
                (services::matrix(&verdict.services))
                (trial_list(&verdict.trials))
                // What a run did not test qualifies a pass. After a violation, the evidence comes first.
                @if verdict.status != Status::Invalid { (limits(verdict)) }
                (notes(verdict.notes.iter().filter(|note| note.kind.is_in_summary(verdict.status))))
                (findings(verdict))
                // If the page begins with a finding, the table of checkers would only repeat it.
                @if verdict.story().is_none() { (checkers(verdict, checks(&verdict.checkers))) }
                @if let Some(command) = verdict.again() {
                    div.command { code { (describe::clean(command, 4096)) } button type="button" data-copy { "Copy" } }
                }
            } @else {
                (statistics(&Totals::of(parts.history), None))
            }
        }
    }
}

fn seeded_bugs(info: &RunInfo) -> Html {
    html! {
        @for SeededBug { bug, summary, anomaly } in &info.seeded {
            div.note {
                h3 { "The nodes have the seeded bug " code { (describe::clean(bug, 60)) } }
                p { b { "The mistake: " } (with_code(summary)) "." }
                p { b { "It can cause: " } (with_code(anomaly)) "." }
                @if let Some(system) = &info.system && info.page.is_some() {
                    p { code { "rashomon docs systems/" (describe::clean(system, 60)) } " explains the system and its other seeded bugs." }
                }
            }
        }
    }
}

/// Renders text as HTML, with the parts between backquotes as code.
pub(super) fn with_code(text: &str) -> Html {
    html! {
        @for (position, part) in describe::clean(text, 1000).split('`').enumerate() {
            @if position % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

/// Renders the section on allowed behaviour that looks like a bug. It is far from the verdict on the page, so
/// that readers do not mistake it for the cause of a violation.
fn allowed_behaviours(parts: &Parts<'_>) -> Html {
    html! {
        @if let Some(verdict) = parts.verdict && !verdict.allowed_behaviours.is_empty() {
            section #allowed {
                h2 { "Allowed behaviour that looks like a bug" }
                p.hint { "By itself, the design of the system allows this. It is not a reason for the verdict." }
                (list(&verdict.allowed_behaviours.iter().map(SeenBehaviour::summary).collect::<Vec<_>>()))
            }
        }
    }
}

fn findings(verdict: &RunVerdict) -> Html {
    html! {
        @for finding in &verdict.findings {
            div.note {
                h3 { (finding.label()) ": " (describe::clean(&finding.signature, 300)) }
                @if let Some(run) = &finding.run { p { (with_code(&finding.sentence)) " (" (link_to_run(run)) ")" } }
                @if let Some(entry) = &finding.known { p { (entry.reason_line()) } }
                @if let Some(entry) = &finding.entry {
                    details { summary { "To accept it, add this to the system file" } pre { (entry) } }
                }
            }
        }
    }
}

/// Renders the measured outage, recovery time and latency, and lists what the run did not test.
fn limits(verdict: &RunVerdict) -> Html {
    let show = |metric: Metric| {
        let reading = verdict.measurement.as_ref()?.readings.get(&metric)?;
        Some(format!("{} {}", metric.label(), metric.show(*reading)))
    };
    let measured: Vec<String> =
        [Metric::Outage, Metric::Recovery, Metric::P99].into_iter().filter_map(show).collect();
    html! {
        @if !measured.is_empty() {
            div.note { p { b { "Measured for reads and writes separately: " } (measured.join(", ")) } }
        }
        @for (label, text) in verdict.gaps() {
            div.note { p { b { (label[..1].to_uppercase()) (label[1..]) } (text) } }
        }
    }
}

/// Renders how many trials passed and failed, as a line that expands into a table of all trials.
fn trial_list(all: &[TrialResult]) -> Html {
    html! {
        @if let Some(tally) = trials::tally(all) {
            details #trials {
                summary { b { "Trials: " } (describe::clean(&tally, 300)) }
                div.wide { table { @for trial in all.iter().take(MAX_TRIALS) { tr {
                    td { b { (trial.status.mark()) } }
                    td { (describe::clean(&trial.name, 80)) }
                    td { (with_code(&trial.summary)) }
                    td { @if let Some(run) = &trial.run { (link_to_run(run)) } }
                } } } }
            }
        }
    }
}

/// A link to the report of another cluster of the same test, whose folder is beside this one.
fn link_to_run(folder: &str) -> Html {
    html! { a href={ "../" (folder.rsplit('/').next().unwrap_or_default()) "/report.html" } { "its report" } }
}

/// The statistics and the routine notes.
fn details(parts: &Parts<'_>) -> Html {
    html! {
        @if let Some(verdict) = parts.verdict {
            section #notes {
                h2 { "Statistics and notes" }
                (checkers(verdict, verdict.checkers.iter().filter(|row| is_statistic(row) || verdict.story().is_some())))
                @if verdict.status == Status::Invalid { (limits(verdict)) }
                (errors(verdict))
                (statistics(&verdict.totals, Some(&verdict.ended.to_string())))
                (notes(verdict.notes.iter().filter(|note| !note.kind.is_in_summary(verdict.status))))
                @for entry in &verdict.unused_known { div.note { (entry.unused_line()) } }
            }
        }
    }
}

fn notes<'a>(notes: impl Iterator<Item = &'a Note>) -> Html {
    html! {
        @for note in notes.take(LINES) {
            div.note {
                p { (with_code(&note.text)) }
                @if !note.excerpt.is_empty() { pre { (describe::lines(&note.excerpt.join("\n"), 4000)) } }
            }
        }
    }
}

fn errors(verdict: &RunVerdict) -> Html {
    html! {
        @if !verdict.errors.is_empty() {
            div.wide { table.full {
                thead { tr { th.number { "count" } th { "operations" } th { "nodes" } th { "commonest errors" } } }
                tbody {
                    @for [count, ops, nodes, error] in verdict.errors.iter().take(LINES).map(describe::error_cells) {
                        tr { td.number { (count) } td { (ops) } td { (nodes) } td { code { (error) } } }
                    }
                }
            } }
        }
    }
}

/// Describes the tested configuration in one line.
fn subject(parts: &Parts<'_>) -> Option<String> {
    let plan = PlanView::new(parts.plan?);
    let words = [
        plan.system(),
        plan.workload(),
        plan.nodes().map(|nodes| describe::counted(nodes, "node", "nodes")),
        plan.bugs().map(|bugs| format!("bug {bugs}")),
        plan.seed().map(|seed| format!("seed {seed}")),
    ];
    let words: Vec<String> = words.into_iter().flatten().collect();
    (!words.is_empty()).then(|| words.join(" · "))
}

fn missing(parts: &Parts<'_>, operations: &Operations) -> Html {
    let mut notes = parts.missing.to_vec();
    if parts.history.torn() {
        notes.push(
            "history.jsonl ends in the middle of a line: the run was killed, and its last event is lost"
                .into(),
        );
    }
    if parts.schedule.torn {
        notes.push("schedule.jsonl ends in the middle of a line: the run was killed".into());
    }
    let shown = operations.0.len() as u64;
    if parts.left_out > 0 {
        notes.push(format!(
            "the history was checked while it was read: this page has only the operations near its anomalies, {} of {}",
            describe::count(shown),
            describe::counted(shown + parts.left_out, "operation", "operations")
        ));
    } else if shown == 0 {
        notes.push("the history has no client operation".into());
    }
    html! {
        @if !notes.is_empty() {
            div.note { h3 { "Missing" } (list(&notes)) }
        }
    }
}

fn list(lines: &[String]) -> Html {
    html! {
        ul {
            @for line in lines.iter().take(LINES) { li { (describe::clean(line, 1000)) } }
            @if lines.len() > LINES { li { "and " (lines.len() - LINES) " more" } }
        }
    }
}

fn checkers<'a>(verdict: &RunVerdict, rows: impl Iterator<Item = &'a Verdict>) -> Html {
    html! {
        ul.checkers {
            @for checker in rows.take(LINES) {
                li {
                    @if is_statistic(checker) { span {} } @else { (mark(verdict.status_of(checker))) }
                    span.name { (describe::clean(&checker.checker, 60)) }
                    span.summary-line {
                        (describe::short_summary(checker, &verdict.noun()))
                        @for cause in checker.unknown.iter().filter(|cause| !checker.summary.contains(*cause)).take(4) {
                            br; (describe::clean(cause, 300))
                        }
                    }
                }
            }
        }
    }
}

/// A verdict in its colour.
fn mark(status: Status) -> Html {
    html! { span class={ "mark " (status) } { (status) } }
}

fn statistics(totals: &Totals, ended: Option<&str>) -> Html {
    let since_start = |time: Time| describe::span(time.since(Time::ZERO));
    let mut statistics = vec![
        ("operations", describe::count(totals.ops)),
        ("ok", describe::count(totals.ok)),
        ("fail", describe::count(totals.fail)),
        ("info", describe::count(totals.info)),
    ];
    if totals.has_times() {
        statistics.push(("ok per second", format!("{:.0}", totals.ok_rate())));
        statistics.push(("duration", describe::span(totals.active())));
    }
    statistics.extend(totals.overlap.map(|overlap| ("overlapping on a key", overlap.share())));
    statistics.extend(totals.first_ok.map(|time| ("first ok after", since_start(time))));
    statistics.extend(totals.leader_changes.map(|changes| ("changes of leader", describe::count(changes))));
    statistics.extend(ended.map(|ended| ("ended", ended.to_owned())));
    html! {
        dl.statistics { @for (name, value) in statistics { div { dt { (name) } dd { (value) } } } }
    }
}

fn plan(parts: &Parts<'_>) -> Html {
    html! {
        section #plan {
            h2 { "Plan" }
            @match parts.plan {
                None => p.empty { "No plan is on record: another tool recorded this history, or the plan is lost." },
                Some(plan) => {
                    @let view = PlanView::new(plan);
                    dl.plan {
                        @for (name, value) in view.rows() { dt { (name) } dd { (value) } }
                        @if let Some(version) = parts.verdict.and_then(|verdict| verdict.info.own_version()) {
                            dt { "version" } dd { (describe::clean(version, 200)) }
                        }
                        @if let Some(roles) = parts.roles() { dt { "roles" } dd { (roles) } }
                    }
                    @if let Some(command) = view.command() {
                        h3 { "Run it again" }
                        div.command {
                            code { (command) }
                            button type="button" data-copy { "Copy" }
                        }
                        p.hint {
                            "In simulation the seed repeats the run exactly. Against real processes it repeats the plan and all random "
                            "choices, but not the timing: the same failure may need several runs."
                        }
                    }
                    details {
                        summary { "The whole plan" }
                        @let text = serde_json::to_string_pretty(plan).unwrap_or_default();
                        pre { (describe::lines(&text, 20_000)) }
                    }
                },
            }
            @if !parts.files.is_empty() {
                p.files { "Files beside this page: " @for file in parts.files { a href=(file) { (file) } " " } }
            }
            @if let Some(end) = parts.history.ops().last() {
                p.hint { "The history has " (describe::count(end.index + 1)) " events over "
                    (describe::span(Duration::from_micros(data::micros(end.time)))) "." }
            }
        }
    }
}

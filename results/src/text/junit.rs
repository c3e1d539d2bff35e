//! Results as `JUnit` XML, which continuous integration shows.
//!
//! The file of a run has a test case per checker, one for fault coverage and one for the run itself. The file
//! of a [`Suite`] has a test case per case. Invalid maps to a failure, unknown to an error, and vacuous and
//! known to skipped. Every test case names the command that repeats it. Both files also have a test case per
//! trial.

use std::fmt::Write as _;
use std::time::Duration;

use quick_junit::{NonSuccessKind, Property, Report, TestCase, TestCaseStatus, TestSuite, XmlString};
use rashomon_core::{SmallMap, Validity, Verdict};

use crate::model::comparison::Comparison;
use crate::model::trials::{TrialResult, TrialStatus};
use crate::model::untested;
use crate::store::{document, redact};
use crate::text::describe;
use crate::{Case, RunFinding, RunFolder, RunInfo, RunVerdict, Status, StoreError, Suite};

impl RunFolder {
    /// Writes the verdict, for continuous integration.
    pub fn write_junit(&self, verdict: &RunVerdict) -> Result<(), StoreError> {
        document::write_whole(&self.junit_file(), render(&self.id(), verdict).as_bytes())
    }
}

/// Names and values.
type Properties = Vec<(&'static str, String)>;

enum Outcome {
    Success,
    /// Skipped, with the reason.
    Skipped(String),
    Failure(Problem),
    Error(Problem),
}

struct Problem {
    kind: String,
    message: String,
    text: String,
}

/// The XML for the run called `id`.
pub fn render(id: &str, verdict: &RunVerdict) -> String {
    let outcome = |row: &Verdict| {
        let mut own = verdict.findings.iter().filter(|finding| finding.checkers.contains(&row.checker));
        match checked(row, &verdict.noun()) {
            _ if verdict.status_of(row) == Status::Known => known(own),
            Outcome::Failure(problem) => Outcome::Failure(with_story(problem, own.next())),
            other => other,
        }
    };
    let mut cases: Vec<TestCase> =
        verdict.checkers.iter().map(|row| case(&row.checker, outcome(row))).collect();
    cases.extend(trials(&verdict.trials, "rashomon.trials"));
    cases.push(case("fault coverage", coverage(verdict)));
    cases.extend(untested_faults(&untested::listed(&verdict.untested_faults)));
    let notes = verdict.notes.iter().flat_map(|note| [&note.text].into_iter().chain(&note.excerpt)).cloned();
    let lines: Vec<String> =
        notes.chain(verdict.errors.iter().map(|error| describe::error_cells(error).join("  "))).collect();
    let mut run = case("run", problems(&verdict.shown_problems()));
    run.system_out = (!lines.is_empty()).then(|| xml(&lines.join("\n")));
    cases.push(run);
    let mut all = vec![
        ("valid", verdict.valid.to_string()),
        ("summary", verdict.summary.clone()),
        ("ended", verdict.ended.to_string()),
    ];
    all.extend(status(verdict.status, verdict.valid));
    all.extend(verdict.class.map(|class| ("class", class.to_string())));
    all.extend(properties(&verdict.info));
    let seconds = verdict.totals.duration.0 as f64 / 1e9;
    file(id, seconds, all, cases)
}

/// The XML for several cases.
pub fn render_suite(suite: &Suite) -> String {
    let mut all = vec![("valid", suite.valid.to_string()), ("summary", suite.summary.clone())];
    all.extend(status(suite.status, suite.valid));
    all.extend(suite.baseline.as_ref().map(|baseline| ("baseline", baseline.to_string())));
    all.extend(properties(&suite.info));
    let mut cases: Vec<TestCase> = suite.cases.iter().map(of_suite).collect();
    for result in &suite.cases {
        // With one run, the seed is left out, so that CI can follow a trial from build to build.
        let run = if suite.cases.len() > 1 { format!(".{}", result.name) } else { String::new() };
        cases.extend(trials(&result.trials, &format!("{}{run}.trials", class(&result.info))));
    }
    for system in &suite.systems {
        cases.extend(system.skipped.clone().map(|reason| case(&system.name, Outcome::Skipped(reason))));
    }
    cases.extend(untested_faults(&suite.untested(|_| true)));
    if !suite.problems.is_empty() {
        cases.push(case("all cases ran", problems(&suite.problems)));
    }
    file(&suite.name, suite.info.seconds, all, cases)
}

/// The property `status`, if `[[known]]` entries have changed the result.
fn status(status: Status, valid: Validity) -> Option<(&'static str, String)> {
    (status != valid.into()).then(|| ("status", status.to_string()))
}

/// For a new finding in an external program, puts its description and log lines at the start of the failure
/// text.
fn with_story(problem: Problem, finding: Option<&RunFinding>) -> Problem {
    let Some(finding) = finding.filter(|finding| finding.entry.is_some()) else { return problem };
    let story = finding.new_lines.iter().fold(finding.sentence.clone(), |text, line| text + "\n  " + line);
    let text = format!("{story}\n\n{}", problem.text);
    Problem { message: finding.sentence.clone(), text, ..problem }
}

fn known<'a>(findings: impl Iterator<Item = &'a RunFinding>) -> Outcome {
    let entries = findings.flat_map(|finding| &finding.known);
    let lines: Vec<_> =
        entries.map(|entry| format!("known: {}: {}", entry.signature, entry.reason)).collect();
    Outcome::Skipped(lines.join("; "))
}

/// A skipped case that names the faults that were not tested, if there are any.
fn untested_faults(listed: &[(&str, String)]) -> Option<TestCase> {
    let lines: Vec<_> = listed.iter().map(|(label, text)| format!("{label}{text}")).collect();
    (!lines.is_empty()).then(|| case("untested faults", Outcome::Skipped(lines.join("; "))))
}

fn file(name: &str, seconds: f64, properties: Properties, cases: Vec<TestCase>) -> String {
    let mut suite = TestSuite::new(xml(name));
    suite.time = Duration::try_from_secs_f64(seconds).ok();
    suite.properties = xml_properties(properties);
    suite.add_test_cases(cases);
    let mut report = Report::new("rashomon");
    report.add_test_suite(suite);
    report.to_string().expect("writing to a string succeeds")
}

fn xml_properties(properties: Properties) -> Vec<Property> {
    properties.into_iter().map(|(name, value)| Property::new(name, xml(&value))).collect()
}

/// The text without secrets, colours and control characters.
fn xml(text: &str) -> XmlString {
    // A secret would no longer match after escaping. `XmlString` removes tabs, which would join words, and it
    // keeps two characters that XML forbids.
    let text = redact(text).replace('\t', "    ").replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    // The characters that change the direction of text can make it read as another.
    let text = text.replace(|next: char| rashomon_core::is_control(next) && !next.is_ascii(), "\u{fffd}");
    // Escape sequences other than colours can hide all text that follows them.
    let parts: Vec<String> = text.split("\u{1b}[").map(|part| part.replace('\u{1b}', "")).collect();
    XmlString::new(parts.join("\u{1b}["))
}

/// The metadata of a run, with the field names of the JSON documents.
fn properties(info: &RunInfo) -> Properties {
    let fields = [
        ("system", info.system.clone()),
        ("system_version", info.system_version.clone()),
        ("workload", info.workload.clone()),
        ("seed", info.seed.map(|seed| seed.to_string())),
        ("bugs", Some(info.bugs.join(" ")).filter(|bugs| !bugs.is_empty())),
        ("run", info.run.clone()),
        ("command", info.command.clone()),
        ("started", info.started.clone()),
    ];
    fields.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

fn of_suite(result: &Case) -> TestCase {
    let command = result.info.again().map(|command| repeat(command) + "\n");
    let text = format!("{}\n{}", result.summary, command.as_deref().unwrap_or_default());
    let outcome = match result.status {
        Status::Valid => Outcome::Success,
        Status::Known => known(result.findings.iter()),
        Status::Unknown if result.vacuous => Outcome::Skipped(result.summary.clone()),
        Status::Unknown => Outcome::Error(problem("unknown", &result.summary, &text)),
        Status::Invalid => {
            Outcome::Failure(with_story(problem("invalid", &result.summary, &text), result.findings.first()))
        }
    };
    let mut case = case(&result.name, outcome);
    case.set_classname(xml(&class(&result.info)));
    case.time = Duration::try_from_secs_f64(result.info.seconds).ok();
    case.properties = xml_properties(properties(&result.info));
    case.system_out = command.as_deref().map(xml);
    case
}

fn repeat(command: &str) -> String {
    format!("repeat it with: {}", describe::command(command))
}

fn class(info: &RunInfo) -> String {
    let parts: Vec<&str> = [&info.system, &info.workload].into_iter().flatten().map(String::as_str).collect();
    if parts.is_empty() { "rashomon".to_owned() } else { parts.join(".") }
}

/// A case for each trial. Repeated names get a number, since many tools merge cases with one name.
fn trials(trials: &[TrialResult], class: &str) -> Vec<TestCase> {
    let mut counts = SmallMap::<&str, u32>::new();
    let mut cases = Vec::new();
    for TrialResult { name, status, summary, duration, command, .. } in trials {
        let count = counts.entry(name).or_default();
        *count += 1;
        let name = if *count > 1 { format!("{name} ({count})") } else { name.clone() };
        let outcome = match status {
            TrialStatus::Passed => Outcome::Success,
            TrialStatus::Skipped | TrialStatus::Unobserved => Outcome::Skipped(summary.clone()),
            TrialStatus::NotRun => Outcome::Skipped(format!("not run ({summary})")),
            TrialStatus::Known => Outcome::Skipped(format!("known: {summary}")),
            TrialStatus::Failed => {
                let again = command.as_ref().map(|command| format!("\n{}", repeat(command)));
                Outcome::Failure(problem("invalid", summary, &(summary.clone() + &again.unwrap_or_default())))
            }
        };
        let mut case = case(&name, outcome);
        case.set_classname(xml(class)).set_time(Duration::from_nanos(duration.0));
        case.system_out = (*status == TrialStatus::Passed).then(|| xml(summary));
        cases.push(case);
    }
    cases
}

fn case(name: &str, outcome: Outcome) -> TestCase {
    let status = match outcome {
        Outcome::Success => TestCaseStatus::success(),
        Outcome::Skipped(reason) => {
            // GitLab documents only the text of the element, and other readers show its attribute.
            TestCaseStatus::Skipped { message: Some(xml(&reason)), ty: None, description: Some(xml(&reason)) }
        }
        Outcome::Failure(problem) => non_success(NonSuccessKind::Failure, &problem),
        Outcome::Error(problem) => non_success(NonSuccessKind::Error, &problem),
    };
    let mut case = TestCase::new(xml(name), status);
    case.set_classname("rashomon");
    case
}

fn non_success(kind: NonSuccessKind, problem: &Problem) -> TestCaseStatus {
    let mut status = TestCaseStatus::non_success(kind);
    status.set_type(xml(&problem.kind));
    status.set_message(xml(&problem.message));
    status.set_description(xml(&problem.text));
    status
}

fn problem(kind: &str, message: &str, text: &str) -> Problem {
    Problem { kind: kind.to_owned(), message: message.to_owned(), text: text.to_owned() }
}

/// The XML for a comparison: a case for each search, relative limit and run, and one that only carries the
/// answer.
pub fn render_comparison(comparison: &Comparison, duration: Duration) -> String {
    let answer = comparison.answer().join("\n");
    let mut figures = case("figures", Outcome::Success);
    figures.system_out = Some(xml(&answer));
    let mut cases = vec![figures];
    let mut add = |column: &str, name: &str, valid: Validity, summary: &str, command: &str| {
        let again = repeat(command) + "\n";
        let problem = |kind| problem(kind, summary, &format!("{summary}\n{again}"));
        let outcome = match valid {
            Validity::Valid => Outcome::Success,
            Validity::Unknown => Outcome::Error(problem("unknown")),
            Validity::Invalid => Outcome::Failure(problem("invalid")),
        };
        let mut case = case(name, outcome);
        case.set_classname(xml(column)).set_system_out(xml(&again));
        cases.push(case);
    };
    for (column, search) in comparison.named_searches() {
        add(&column, "search", search.valid, &search.summary, &search.command);
    }
    for gate in comparison.gates() {
        let name = format!("{}, {}", gate.fault, gate.limit);
        add(&gate.column, &name, gate.valid, &gate.summary, &comparison.command);
    }
    for run in &comparison.runs {
        let name = format!("{}, seed {}", run.condition.fault, run.seed);
        add(&comparison.subject(&run.condition), &name, run.validity(), &run.summary, &run.command);
    }
    let missing = comparison.planned.saturating_sub(comparison.runs.len() as u64);
    if missing > 0 {
        let text = format!("{missing} of {} runs did not take place", comparison.planned);
        cases.push(case("all cases ran", problems(&[text])));
    }
    let valid = comparison.valid().to_string();
    let all = vec![("valid", valid), ("summary", answer), ("command", comparison.command.clone())];
    file(format!("compare {}", comparison.title()).trim_end(), duration.as_secs_f64(), all, cases)
}

fn checked(verdict: &Verdict, noun: &str) -> Outcome {
    match verdict.valid {
        Validity::Valid => Outcome::Success,
        Validity::Unknown => {
            Outcome::Error(problem("unknown", &verdict.summary, &verdict.unknown.join("\n")))
        }
        Validity::Invalid => {
            let mut text = String::new();
            for anomaly in &verdict.anomalies {
                let key = anomaly.key.as_ref().map_or_default(|key| format!(" on {noun} {key}"));
                let _ = writeln!(text, "{}{key}: {}", anomaly.name, anomaly.because);
                if !anomaly.events.is_empty() {
                    let events: Vec<String> = anomaly.events.iter().map(u64::to_string).collect();
                    let _ = writeln!(text, "events of the history: {}", events.join(", "));
                }
                anomaly.evidence.iter().for_each(|line| {
                    let _ = writeln!(text, "{line}");
                });
            }
            text.extend(crate::model::anomalies::rest(verdict, usize::MAX));
            let typ = verdict.anomalies.first().map_or("invalid", |anomaly| anomaly.name.as_str());
            Outcome::Failure(problem(typ, &verdict.summary, &text))
        }
    }
}

fn coverage(verdict: &RunVerdict) -> Outcome {
    if verdict.coverage.is_empty() {
        return Outcome::Skipped("no fault was requested".to_owned());
    }
    let missing: Vec<String> = verdict
        .coverage
        .iter()
        .filter(|fault| fault.took_effect == 0 && !fault.idle && verdict.valid == Validity::Unknown)
        .map(|fault| format!("{}: injected {}, took effect 0", fault.kind, fault.injected))
        .collect();
    if missing.is_empty() {
        Outcome::Success
    } else {
        Outcome::Error(problem("vacuous", "a requested fault never took effect", &missing.join("\n")))
    }
}

fn problems(problems: &[String]) -> Outcome {
    if problems.is_empty() {
        Outcome::Success
    } else {
        Outcome::Error(problem("unknown", &problems[0], &problems.join("\n")))
    }
}

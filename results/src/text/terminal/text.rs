//! The verdict of a run as text.

use std::path::Path;

use rashomon_core::{Anomaly, History, NodeNames, Validity};
use serde_json::Value;

use super::paint::Paint;
use super::table::{Align, Table, wrap};
use crate::model::services::{LEGEND, ServiceTable};
use crate::text::describe;
use crate::{Coverage, ErrorCount, RunVerdict, SeededBug, Shrunk, Totals};

/// Maximum width of the text: longer lines are hard to read.
const WIDEST: usize = 100;

/// Maximum number of anomalies per checker that are shown in full.
const ANOMALIES: usize = 3;

/// Maximum number of operations shown per anomaly. A core that is not minimal may have thousands.
const EVENTS: usize = 16;

/// Maximum number of evidence lines: enough for the logs of a node and its client.
const EVIDENCE: usize = 60;

/// Maximum number of problems or causes shown.
const LINES: usize = 8;

/// The input of the text. Only the verdict is required.
#[derive(Clone, Copy, Debug)]
pub struct Shown<'a> {
    /// The verdict.
    pub verdict: &'a RunVerdict,
    /// The plan, for the subject and the command.
    pub plan: Option<&'a Value>,
    /// The history, for the events of anomalies.
    pub history: Option<&'a History>,
    /// The result of shrinking, if the run was shrunk.
    pub shrunk: Option<&'a Shrunk>,
    /// The folder of the run.
    pub run: Option<&'a Path>,
    /// The report.
    pub report: Option<&'a Path>,
    /// Whether to use colours.
    pub colour: bool,
    /// The width of the terminal in characters.
    pub width: usize,
}

/// One anomaly as plain text.
pub(crate) fn anomaly(anomaly: &Anomaly, noun: &str, history: &History) -> String {
    let mut page = Page::plain();
    page.anomaly(anomaly, noun, Some(history));
    page.lines.join("\n")
}

/// The table of services against faults as plain lines. Empty if no fault hits a service.
pub fn services(table: &ServiceTable) -> Vec<String> {
    let mut page = Page::plain();
    page.services(table);
    page.lines
}

/// The verdict as text, with a final newline.
pub fn render(shown: &Shown<'_>) -> String {
    let mut page = Page {
        lines: Vec::new(),
        paint: Paint { on: shown.colour },
        width: shown.width.min(WIDEST),
        has_times: shown.verdict.totals.has_times(),
        names: shown.verdict.names.clone(),
    };
    let verdict = shown.verdict;
    page.headline(shown);
    page.seeded_bugs(verdict);
    page.blank();
    page.checkers(verdict);
    for checker in &verdict.checkers {
        for anomaly in checker.anomalies.iter().take(ANOMALIES) {
            page.blank();
            page.anomaly(anomaly, &verdict.noun(), shown.history);
        }
        if let Some(rest) = crate::model::anomalies::rest(checker, ANOMALIES) {
            page.bullet("", &rest);
        }
    }
    page.services(&verdict.services);
    if !verdict.notes.is_empty() {
        page.blank();
    }
    for note in &verdict.notes {
        page.bullet("note: ", &note.text);
        page.excerpt(&note.excerpt);
    }
    if !verdict.errors.is_empty() {
        page.blank();
        page.errors(&verdict.errors);
    }
    if !verdict.coverage.is_empty() {
        page.blank();
        page.coverage(&verdict.coverage, is_minimal(shown));
    }
    page.blank();
    page.totals(&verdict.totals, &verdict.ended.to_string());
    page.controls(verdict);
    page.findings(verdict);
    page.places(shown);
    page.blank();
    page.lines.join("\n")
}

/// The tested configuration: `raft, register, 5 nodes, bug stale-read, seed 7`.
fn subject(shown: &Shown<'_>) -> String {
    let mut parts = Vec::new();
    if let Some(plan) = shown.plan {
        let plan = crate::model::plan::PlanView::new(plan);
        parts.extend(plan.system());
        parts.extend(plan.workload());
        parts.extend(plan.nodes().map(|nodes| describe::counted(nodes, "node", "nodes")));
        parts.extend(plan.bugs().map(|bugs| format!("bug {bugs}")));
        parts.extend(plan.seed().map(|seed| format!("seed {seed}")));
    }
    if parts.is_empty() { "a recorded history".to_owned() } else { parts.join(", ") }
}

/// Whether the run contains only what its failure needs.
fn is_minimal(shown: &Shown<'_>) -> bool {
    shown.shrunk.is_some_and(|shrunk| shrunk.is_minimal(&shown.verdict.checkers))
}

/// The lines of the text.
struct Page {
    lines: Vec<String>,
    paint: Paint,
    has_times: bool,
    width: usize,
    names: NodeNames,
}

impl Page {
    fn plain() -> Page {
        let (lines, names) = Default::default();
        Page { lines, paint: Paint { on: false }, width: WIDEST, has_times: true, names }
    }

    fn line(&mut self, line: String) {
        self.lines.push(line);
    }

    fn blank(&mut self) {
        self.lines.push(String::new());
    }

    /// Wraps text into indented lines.
    fn wrapped(&self, text: &str, indent: usize) -> Vec<String> {
        let lines = wrap(text, self.width.saturating_sub(indent));
        lines.into_iter().map(|line| " ".repeat(indent) + &line).collect()
    }

    /// Adds a list item with a hanging indent.
    fn bullet(&mut self, mark: &str, text: &str) {
        let mut lines = self.wrapped(text, 2 + mark.len());
        if let Some(first) = lines.first_mut() {
            *first = format!("  {mark}{}", first.trim_start());
        }
        self.lines.extend(lines);
    }

    fn headline(&mut self, shown: &Shown<'_>) {
        let (verdict, paint) = (shown.verdict, self.paint);
        let word = verdict.status.to_string().to_uppercase();
        let banner = paint.banner(verdict.status, &word);
        if let Some(finding) = verdict.story() {
            let mut lines = self.wrapped(&finding.sentence, word.len() + 2).into_iter();
            self.line(format!("{banner}  {}", paint.bold(lines.next().unwrap_or_default().trim_start())));
            self.lines.extend(lines.map(|line| paint.bold(&line)));
            finding.new_lines.iter().for_each(|line| self.bullet("- ", line));
            self.blank();
            self.line(format!("  {}", subject(shown)));
        } else {
            self.line(format!("{banner}  {}", subject(shown)));
        }
        // If the verdict follows from problems, they replace the summary, which repeats them.
        let problems = verdict.shown_problems();
        let (first, others) = match (problems.split_first(), verdict.class) {
            (_, Some(class)) => (format!("{class}: {}", verdict.summary), &problems[..]),
            (Some((first, others)), None) => (first.clone(), others),
            (None, None) => (verdict.summary.clone(), &problems[..]),
        };
        let first = self.wrapped(&first, 2);
        self.lines.extend(first.into_iter().map(|line| paint.bold(&line)));
        for problem in others.iter().take(LINES) {
            self.bullet("also: ", problem);
        }
        if others.len() > LINES {
            self.line(format!("  and {} more", others.len() - LINES));
        }
        for (label, text) in crate::model::untested::listed(&verdict.untested_faults) {
            self.bullet(label, &text);
        }
    }

    fn services(&mut self, services: &ServiceTable) {
        let rows = services.rows();
        let Some((head, rows)) = rows.split_first() else { return };
        let mut table = Table::new(&head.iter().map(|name| (name.as_str(), Align::Left)).collect::<Vec<_>>());
        for row in rows {
            table.marked_row(row.clone(), row.iter().any(|cell| cell == "FINDING"));
        }
        let paint = self.paint;
        self.blank();
        // A wrapped cell would look like another row.
        self.lines.extend(table.lines(2, usize::MAX, paint, |line| paint.validity(Validity::Invalid, line)));
        self.line(paint.faint(&format!("  ({LEGEND})")));
    }

    fn seeded_bugs(&mut self, verdict: &RunVerdict) {
        for SeededBug { bug, summary, anomaly } in &verdict.info.seeded {
            self.blank();
            self.line(format!("  The nodes have the seeded bug {}.", describe::clean(bug, 60)));
            self.bullet("the mistake: ", summary);
            self.bullet("can cause:   ", anomaly);
        }
    }

    /// Allowed behaviour comes last, so that it is not taken for the reason of a violation.
    fn controls(&mut self, verdict: &RunVerdict) {
        if !verdict.controls.is_empty() {
            self.blank();
            self.line("  Also seen, and by itself allowed by the design:".to_owned());
        }
        verdict.controls.iter().for_each(|seen| self.bullet("- ", &seen.summary()));
    }

    /// Adds lines of evidence, such as those of a log, each with its indentation.
    fn excerpt(&mut self, lines: &[String]) {
        for line in lines.iter().take(EVIDENCE) {
            let indent = (line.len() - line.trim_start().len()).min(12);
            let line = self.wrapped(line, 4 + indent);
            self.lines.extend(line);
        }
        if lines.len() > EVIDENCE {
            self.line(format!("    and {} more lines of evidence", lines.len() - EVIDENCE));
        }
    }

    fn findings(&mut self, verdict: &RunVerdict) {
        for finding in &verdict.findings {
            self.blank();
            self.bullet(&format!("{}: ", finding.label()), &finding.signature);
            self.lines.extend(finding.advice());
        }
        for entry in &verdict.unused_known {
            self.bullet("unused: ", &entry.unused_line());
        }
    }

    fn errors(&mut self, errors: &[ErrorCount]) {
        let mut table = Table::new(&[
            ("count", Align::Right),
            ("ops", Align::Left),
            ("nodes", Align::Left),
            ("commonest errors", Align::Left),
        ]);
        for error in errors {
            table.marked_row(describe::error_cells(error).into(), false);
        }
        self.lines.extend(table.lines(2, self.width, self.paint, str::to_owned));
    }

    fn checkers(&mut self, verdict: &RunVerdict) {
        let widest =
            verdict.checkers.iter().map(|checker| checker.checker.chars().count()).max().unwrap_or(0);
        for checker in &verdict.checkers {
            let name = describe::clean(&checker.checker, 40);
            let indent = 2 + 9 + widest.min(40) + 2;
            let mut lines =
                self.wrapped(&describe::short_summary(checker, &verdict.noun()), indent).into_iter();
            let status = verdict.status_of(checker);
            let word = self.paint.validity(status, &format!("{status:<7}"));
            let first = lines.next().unwrap_or_default();
            self.line(format!("  {word}  {name:<widest$}  {}", first.trim_start()));
            self.lines.extend(lines);
            for cause in checker.unknown.iter().filter(|cause| !checker.summary.contains(*cause)).take(LINES)
            {
                let cause = self.wrapped(cause, indent);
                self.lines.extend(cause);
            }
        }
    }

    fn anomaly(&mut self, anomaly: &Anomaly, noun: &str, history: Option<&History>) {
        let key = describe::on_key(noun, anomaly.key.as_ref());
        let name = describe::clean(&anomaly.name, 60);
        self.line(format!("  {}", self.paint.validity(Validity::Invalid, &(name + &key))));
        if let Some(history) = history {
            self.events(anomaly, history);
        }
        if let Some(promise) = anomaly.details.get("promise").and_then(Value::as_str) {
            self.bullet("promise ", promise);
        }
        // The evidence of an invariant repeats the reason after the time. Print the reason only once.
        if let [evidence] = &anomaly.evidence[..]
            && let Some(time) = evidence.strip_suffix(&anomaly.because)
        {
            self.bullet("broken  ", &format!("at {time}{}", anomaly.because));
            return;
        }
        self.excerpt(&anomaly.evidence);
        self.bullet("because ", &anomaly.because);
    }

    fn events(&mut self, anomaly: &Anomaly, history: &History) {
        let core = describe::core(history, anomaly);
        if core.is_empty() {
            return;
        }
        let impossible = describe::impossible(anomaly, &core);
        let mut table = Table::new(&[
            ("index", Align::Right),
            ("from", Align::Right),
            ("to", Align::Right),
            ("process", Align::Right),
            ("node", Align::Left),
            ("operation", Align::Left),
        ]);
        // Impossible results are always shown.
        let kept: Vec<_> = core
            .iter()
            .enumerate()
            .filter(|(position, (invoke, _))| *position < EVENTS - 1 || impossible.contains(&invoke.index))
            .map(|(_, pair)| pair)
            .collect();
        for (invoke, completion) in &kept {
            let is_marked = impossible.contains(&invoke.index);
            let node = describe::node((invoke, *completion));
            let (action, result) = describe::in_short(invoke, *completion);
            let has_error = completion.is_some_and(|op| op.error.is_some());
            let result = if has_error { self.names.apply(&result) } else { result };
            let operation = format!(
                "{action} -> {result}{}",
                if is_marked { "\u{a0}\u{a0}\u{a0}<--\u{a0}impossible" } else { "" }
            );
            table.marked_row(
                vec![
                    invoke.index.to_string(),
                    describe::when(invoke, self.has_times),
                    completion.map_or_else(|| "...".to_owned(), |op| describe::when(op, self.has_times)),
                    invoke.process.to_string(),
                    describe::clean(&self.names.apply(node.unwrap_or("-")), 20),
                    operation,
                ],
                is_marked,
            );
        }
        let paint = self.paint;
        self.lines.extend(table.lines(4, self.width, paint, |line| paint.validity(Validity::Invalid, line)));
        if kept.len() < core.len() {
            self.line(format!("    and {} more operations", core.len() - kept.len()));
        }
    }

    fn coverage(&mut self, coverage: &[Coverage], is_minimal: bool) {
        let mut table = Table::new(&[
            ("fault", Align::Left),
            ("injected", Align::Right),
            ("took effect", Align::Right),
            ("effect", Align::Left),
        ]);
        for fault in coverage {
            let effect = match (is_minimal && fault.injected > 0, fault.took_effect > 0) {
                (true, true) => format!("needed for the failure; {}", fault.effect()),
                (true, false) => "needed for the failure".to_owned(),
                (false, _) => fault.effect(),
            };
            table.marked_row(
                vec![
                    fault.kind.to_string(),
                    fault.injected.to_string(),
                    fault.took_effect.to_string(),
                    effect,
                ],
                fault.took_effect == 0 && !is_minimal,
            );
        }
        let paint = self.paint;
        self.lines.extend(table.lines(2, self.width, paint, |line| paint.validity(Validity::Unknown, line)));
    }

    fn totals(&mut self, totals: &Totals, ended: &str) {
        let took = describe::span(totals.active());
        let rate = if totals.has_times() {
            format!(" in {took} ({:.0} ok/s)", totals.ok_rate())
        } else {
            String::new()
        };
        self.line(format!(
            "  {}{rate}: {} ok, {} fail, {} info",
            describe::counted(totals.ops, "op", "ops"),
            describe::count(totals.ok),
            describe::count(totals.fail),
            describe::count(totals.info),
        ));
        let first_ok = totals
            .first_ok
            .map(|time| format!("first ok after {}", describe::span(time.since(rashomon_core::Time::ZERO))));
        let leaders =
            totals.leader_changes.map(|n| describe::counted(n, "change of leader", "changes of leader"));
        let more: Vec<String> = first_ok.into_iter().chain(leaders).chain([ended.to_owned()]).collect();
        self.line(format!("  {}", more.join("; ")));
    }

    fn places(&mut self, shown: &Shown<'_>) {
        let command = shown.plan.and_then(|plan| crate::model::plan::PlanView::new(plan).command());
        let places = [
            ("system", shown.verdict.info.own_version().map(str::to_owned)),
            ("nodes", shown.verdict.names.legend()),
            ("run", shown.run.map(|path| path.display().to_string())),
            ("report", shown.report.map(|path| path.display().to_string())),
            ("about", shown.verdict.info.page.clone()),
            ("again", command),
        ];
        if places.iter().any(|(_, place)| place.is_some()) {
            self.blank();
        }
        for (name, place) in places {
            if let Some(place) = place {
                // Paths and commands are never wrapped, so that they can be copied.
                let name = self.paint.faint(&format!("{name:<6}"));
                self.line(format!("  {name}  {}", describe::clean(&place, 4096)));
            }
        }
    }
}

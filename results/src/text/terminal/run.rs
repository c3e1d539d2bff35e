//! The verdict of a run as text.

use std::path::Path;

use console::measure_text_width;
use rashomon_core::{Cause, History, Verdict};
use serde_json::Value;

use super::page::{Page, Style};
use super::table::Align;
use crate::Overlap;
use crate::model::plan::PlanView;
use crate::model::trials;
use crate::model::verdict::{checks, is_statistic};
use crate::text::{describe, troubleshooting};
use crate::{Ended, EntryInfo, RunVerdict, SeededBug, Shrunk, Status};

/// Maximum number of problems or causes shown.
const LINES: usize = 8;
/// Maximum number of errors and of further findings in a summary.
const MAX_LISTED: usize = 3;

/// The data from which the verdict of a run is printed. Only the verdict itself is required.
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
    /// The report.
    pub report: Option<&'a Path>,
}

impl<'a> Shown<'a> {
    /// Creates the input from a verdict, without any of the optional data.
    pub fn new(verdict: &'a RunVerdict) -> Shown<'a> {
        Shown { verdict, plan: None, history: None, shrunk: None, report: None }
    }

    /// The command that repeats the failed trial, or else the whole run.
    pub(super) fn command(&self) -> Option<String> {
        let command = self.verdict.again();
        // A recorded history has no run to repeat.
        let plan = PlanView::new(self.plan?);
        command.map(str::to_owned).or_else(|| plan.command())
    }
}

/// The verdict as text, with a final newline.
pub fn render(shown: &Shown<'_>, style: Style) -> String {
    let verdict = shown.verdict;
    let mut page = Page::new(style);
    let said = page.headline(shown);
    page.evidence(shown, &said);
    page.other_findings(verdict);
    page.seeded_bugs(verdict);
    page.blank();
    page.checkers(verdict);
    page.services(&verdict.services);
    page.blank();
    page.scope(shown);
    page.statistics(shown);
    page.allowed_behaviours(verdict);
    page.entries(verdict.findings.iter());
    if style.verbose {
        page.place("nodes", verdict.names.legend());
    }
    // A violation needs no proof that the test could have found one.
    let overlap = verdict.totals.overlap.filter(|_| style.verbose || verdict.status != Status::Invalid);
    page.place("races", overlap.map(Overlap::describe));
    page.place("system", verdict.info.own_version());
    page.place("about", verdict.info.page.as_ref());
    page.place("help", troubleshooting::of_run(verdict).map(troubleshooting::command));
    page.place("again", shown.command());
    page.place("report", shown.report.map(Path::display));
    page.finish()
}

/// The tested configuration: `raft, register, 5 nodes, bug stale-read, seed 7`.
fn subject(shown: &Shown<'_>) -> String {
    let mut parts = Vec::new();
    if let Some(plan) = shown.plan {
        let plan = PlanView::new(plan);
        parts.extend(plan.system());
        parts.extend(plan.workload());
        parts.extend(plan.nodes().map(|nodes| describe::counted(nodes, "node", "nodes")));
        parts.extend(plan.bugs().map(|bugs| format!("bug {bugs}")));
        parts.extend(plan.seed().map(|seed| format!("seed {seed}")));
    }
    match shown.verdict.services.headline() {
        Some(services) => format!("{}: {services}", parts.join(", ")),
        None if parts.is_empty() => "a recorded history".to_owned(),
        None => parts.join(", "),
    }
}

/// Whether the run contains only what its failure needs.
fn is_minimal(shown: &Shown<'_>) -> bool {
    shown.shrunk.is_some_and(|shrunk| shrunk.is_minimal(&shown.verdict.checkers))
}

impl Page {
    /// Adds the first lines of the verdict. Returns the sentence that describes the violation, if any, so
    /// that the evidence need not repeat it.
    fn headline(&mut self, shown: &Shown<'_>) -> String {
        let verdict = shown.verdict;
        let mut problems = verdict.shown_problems();
        let mut said = String::new();
        if let Some(finding) = verdict.story() {
            said.clone_from(&finding.sentence);
            self.banner(verdict.status, &said);
        } else {
            self.banner(verdict.status, &subject(shown));
            match verdict.class {
                Some(class) if verdict.status == Status::Invalid => {
                    said = format!("{class}: {}", verdict.summary);
                }
                _ if !problems.is_empty() => said = problems.remove(0),
                // The rows of the checkers say the rest.
                _ => {}
            }
            self.bullet("", &said);
        }
        for problem in problems.iter().take(LINES) {
            self.bullet("also: ", problem);
        }
        if problems.len() > LINES {
            self.line(format!("  and {} more", problems.len() - LINES));
        }
        said
    }

    /// The findings that the headline does not name.
    fn other_findings(&mut self, verdict: &RunVerdict) {
        if verdict.story().is_some() {
            self.blank();
        }
        let others = &verdict.findings[usize::from(verdict.story().is_some())..];
        for (position, finding) in others.iter().enumerate() {
            if position == MAX_LISTED && !self.is_verbose {
                self.line(format!("  and {} more in the report", others.len() - position));
                break;
            }
            match finding.known {
                Some(_) => self.bullet("known: ", &finding.signature),
                None => self.bullet("also: ", &finding.sentence),
            }
            self.place("reason", finding.known.as_ref().map(EntryInfo::reason_line));
        }
    }

    /// Adds the lines that say which trials or faults the run has tested, and which it has not.
    fn scope(&mut self, shown: &Shown<'_>) {
        let verdict = shown.verdict;
        if verdict.story().is_some() {
            self.bullet("", &subject(shown));
        }
        let faults = verdict.coverage.iter().filter(|fault| fault.took_effect > 0 || is_minimal(shown));
        let faults: Vec<&str> = faults.map(|fault| fault.kind.name()).collect();
        if let Some(tally) = trials::tally(&verdict.trials) {
            self.bullet(trials::LABEL, &tally);
        } else if !faults.is_empty() && !self.is_verbose {
            self.bullet("faults: ", &faults.join(", "));
        }
        for (label, text) in verdict.gaps() {
            self.bullet(label, &text);
        }
        if verdict.status != Status::Invalid || self.is_verbose {
            verdict.unused_known.iter().for_each(|entry| self.bullet("unused: ", &entry.unused_line()));
        }
        self.notes(&verdict.notes, verdict.status);
    }

    fn statistics(&mut self, shown: &Shown<'_>) {
        let verdict = shown.verdict;
        // The errors of operations often explain why a verdict is unknown.
        if !verdict.errors.is_empty() && (self.is_verbose || verdict.status == Status::Unknown) {
            let count = if self.is_verbose { usize::MAX } else { MAX_LISTED };
            self.blank();
            self.errors(&verdict.errors[..count.min(verdict.errors.len())]);
        }
        // The totals of a recorded history show whether its file was read as intended.
        if !self.is_verbose && verdict.ended != Ended::Recorded {
            return;
        }
        if !verdict.coverage.is_empty() {
            self.blank();
            self.coverage(&verdict.coverage, is_minimal(shown));
        }
        self.blank();
        // A history that does not fit into memory has not been counted.
        if verdict.totals.ops > 0 || verdict.ended != Ended::Recorded {
            self.totals(&verdict.totals, &verdict.ended.to_string());
        }
    }

    pub(super) fn seeded_bugs(&mut self, verdict: &RunVerdict) {
        for SeededBug { bug, summary, anomaly } in &verdict.info.seeded {
            self.blank();
            self.line(format!("  The nodes have the seeded bug {}.", describe::clean(bug, 60)));
            self.bullet("the mistake: ", summary);
            self.bullet("can cause:   ", anomaly);
        }
    }

    /// Adds the allowed behaviour that looks like a bug. It comes last, so that readers do not mistake it for
    /// the cause of a violation.
    fn allowed_behaviours(&mut self, verdict: &RunVerdict) {
        if verdict.allowed_behaviours.is_empty() || verdict.status == Status::Invalid && !self.is_verbose {
            return;
        }
        self.blank();
        self.line("  Also seen, and by itself allowed by the design:".to_owned());
        verdict.allowed_behaviours.iter().for_each(|seen| self.bullet("- ", &seen.summary()));
    }

    /// Selects the checkers to list in the table. After a violation, these are only the checkers that came to
    /// no result. `--verbose` lists all.
    fn rows<'a>(&self, verdict: &'a RunVerdict) -> Vec<&'a Verdict> {
        if self.is_verbose {
            return verdict.checkers.iter().collect();
        }
        let is_needed = |row: &&Verdict| match verdict.status_of(row) {
            Status::Invalid | Status::Known => false,
            Status::Unknown if row.cause != Some(Cause::Vacuous) => true,
            Status::Unknown | Status::Valid => verdict.status != Status::Invalid,
        };
        // The exercises of Maelstrom are graded by these numbers.
        let efficiency = verdict.checkers.iter().filter(|row| row.checker == "efficiency");
        checks(&verdict.checkers).chain(efficiency).filter(is_needed).collect()
    }

    fn checkers(&mut self, verdict: &RunVerdict) {
        let rows = self.rows(verdict);
        let widest = rows.iter().map(|checker| measure_text_width(&checker.checker)).max().unwrap_or(0);
        for checker in rows {
            let name = describe::clean(&checker.checker, 40);
            let indent = 2 + 9 + widest.min(40) + 2;
            let mut lines =
                self.wrapped(&describe::short_summary(checker, &verdict.noun()), indent).into_iter();
            let status = verdict.status_of(checker);
            let word = if is_statistic(checker) {
                " ".repeat(7)
            } else {
                self.paint.validity(status, &format!("{status:<7}"))
            };
            let first = lines.next().unwrap_or_default();
            self.line(format!("  {word}  {}  {}", Align::Left.pad(&name, widest), first.trim_start()));
            self.lines.extend(lines);
            for cause in checker.unknown.iter().filter(|cause| !checker.summary.contains(*cause)).take(LINES)
            {
                let cause = self.wrapped(cause, indent);
                self.lines.extend(cause);
            }
        }
    }
}

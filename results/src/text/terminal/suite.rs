//! The verdict on several runs as text.

use std::cmp::Reverse;
use std::path::Path;

use rashomon_core::{OrderBy, Validity};

use super::page::{Page, Style};
use super::run::Shown;
use crate::model::systems::Grid;
use crate::model::{assertions, trials};
use crate::text::{grades, troubleshooting};
use crate::{Baseline, Case, EntryInfo, FindingGroup, Status, Suite};

/// Maximum number of findings and of other failed cases: in a summary, and in a verbose verdict.
const MAX_FAILURES: usize = 4;
const MAX_VERBOSE_FAILURES: usize = 50;

/// The verdict as text, with a final newline. `example` is a run with a violation, whose evidence is shown.
pub fn render_suite(suite: &Suite, example: Option<&Shown<'_>>, style: Style) -> String {
    let mut page = Page::new(style);
    let services = suite.services();
    let checked = suite.headline().map_or_default(|text| format!(": {text}"));
    page.banner(suite.status, &format!("{}{checked}", suite.name));
    if let Some(baseline) = &suite.baseline {
        page.bullet("", &baseline.to_string());
    }
    page.bullet("", &format!("{}, in {:.1} s", suite.summary, suite.info.seconds));
    for problem in &suite.problems {
        page.bullet("also: ", problem);
    }
    let findings = suite.findings();
    page.failures(suite, &findings, example);
    if let Some(baseline) = &suite.baseline {
        page.gone(baseline);
    }
    page.services(&services);
    if suite.has_several_systems() {
        page.grid(&Grid::of(suite));
    }
    if grades::are_shown(suite) {
        page.grades(&Grid::of(suite));
    }
    page.blank();
    if let Some(tally) = trials::tally(suite.cases.iter().flat_map(|case| &case.trials)) {
        page.bullet(trials::LABEL, &tally);
    }
    // The grid shows the other faults.
    let untested = suite.untested(|fault| style.verbose || fault.partial || !fault.possible);
    for (label, text) in [suite.remarks(), services.gaps(), untested].concat() {
        page.bullet(label, &text);
    }
    page.notes(&suite.notes, suite.status);
    if suite.status != Status::Invalid || style.verbose {
        suite.unused_known.iter().for_each(|entry| page.bullet("unused: ", &entry.unused_line()));
    }
    if !suite.never_held.is_empty() {
        page.line("  assertions that held in no run:".to_owned());
        for line in assertions::listed(&suite.never_held) {
            page.bullet("- ", &line);
        }
    }
    let of_example = example.into_iter().flat_map(|shown| &shown.verdict.findings);
    page.entries(of_example.chain(findings.iter().map(|group| group.finding)));
    page.place("help", troubleshooting::of_suite(suite).map(troubleshooting::command));
    if let Some(example) = example {
        page.place("again", example.command());
        page.place("report", example.report.map(Path::display));
    }
    page.finish()
}

/// Formats the name of a case, followed by the number of runs with the same finding if there are several.
fn occurrences(suite: &Suite, case: &Case, group: &FindingGroup<'_>) -> String {
    let name = if suite.has_several_systems() { case.full_name() } else { case.name.clone() };
    if group.cases.len() == 1 { name } else { format!("{name}; in {}", group.frequency()) }
}

impl Page {
    /// Lists the findings that only the baseline has.
    fn gone(&mut self, baseline: &Baseline) {
        let limit = if self.is_verbose { MAX_VERBOSE_FAILURES } else { MAX_FAILURES };
        for (label, text, command) in baseline.gone().take(limit) {
            self.bullet(&format!("{label}: "), &text);
            self.place("check", command);
        }
        if let more @ 1.. = baseline.gone().skip(limit).count() {
            self.line(format!("  and {more} more of the baseline"));
        }
    }

    fn failures(&mut self, suite: &Suite, findings: &[FindingGroup<'_>], example: Option<&Shown<'_>>) {
        let limit = if self.is_verbose { MAX_VERBOSE_FAILURES } else { MAX_FAILURES };
        let mut groups: Vec<&FindingGroup<'_>> = findings.iter().collect();
        let is_example = |case: &Case| example.is_some_and(|shown| shown.verdict.info.run == case.info.run);
        if let Some(shown) = example
            && let Some(case) = suite.cases.iter().find(|case| is_example(case))
            && let Some(own) = case.findings.first()
            && let Some(position) = groups.iter().position(|group| {
                group.finding.symptom == own.symptom && group.cases[0].system() == case.system()
            })
        {
            let group = groups.remove(position);
            let said = shown.verdict.story().map_or(&shown.verdict.summary, |finding| &finding.sentence);
            self.blank();
            self.bullet(
                &format!("{}: ", suite.label(group)),
                &format!("{said} ({})", occurrences(suite, case, group)),
            );
            self.evidence(shown, said);
            self.seeded_bugs(shown.verdict);
        }
        self.blank();
        for group in groups.iter().take(limit) {
            let FindingGroup { finding, title, cases, .. } = group;
            let text = if finding.known.is_some() { title } else { finding.sentence.as_str() };
            let label = format!("{}: ", suite.label(group));
            self.bullet(&label, &format!("{text} ({})", occurrences(suite, cases[0], group)));
            match &finding.known {
                Some(entry) if group.is_expected() => self.bullet("reason  ", &entry.reason),
                entry => self.place("reason", entry.as_ref().map(EntryInfo::reason_line)),
            }
            if finding.known.is_none() && !is_example(cases[0]) {
                self.place("again", cases[0].info.again());
            }
        }
        // List the runs that tested too little only if they may be the reason for the unknown verdict.
        let is_listed = |case: &&Case| {
            let is_reason = suite.status == Status::Unknown && !suite.problems.is_empty();
            case.valid != Validity::Valid && case.findings.is_empty() && (!case.vacuous || is_reason)
        };
        let mut others: Vec<&Case> = suite.cases.iter().filter(is_listed).collect();
        others.order_by_key(|case| (case.vacuous, Reverse(case.valid)));
        for case in others.iter().take(limit) {
            self.bullet("", &format!("{}: {}", case.name, case.summary));
            self.place("again", case.info.again());
        }
        match groups.len().saturating_sub(limit) + others.len().saturating_sub(limit) {
            0 => {}
            more => self.line(format!("  and {more} more")),
        }
    }
}

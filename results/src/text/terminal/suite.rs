//! The verdict on several runs as text.

use std::cmp::Reverse;
use std::path::Path;

use rashomon_core::Validity;

use super::page::{Page, Style};
use super::run::Shown;
use crate::model::{assertions, trials, untested};
use crate::{Case, EntryInfo, FindingGroup, Status, Suite};

/// Maximum number of findings and of other failed cases: in a summary, and in a verbose verdict.
const MAX_FAILURES: usize = 4;
const MAX_VERBOSE_FAILURES: usize = 50;

/// The verdict as text, with a final newline. `example` is a run with a violation, whose evidence is shown.
pub fn render_suite(suite: &Suite, example: Option<&Shown<'_>>, style: Style) -> String {
    let mut page = Page::new(style);
    let services = suite.services();
    let checked = services.headline().map(|text| format!(": {text}")).unwrap_or_default();
    page.banner(suite.status, &format!("{}{checked}", suite.name));
    page.bullet("", &format!("{}, in {:.1} s", suite.summary, suite.info.seconds));
    for problem in &suite.problems {
        page.bullet("also: ", problem);
    }
    let findings = suite.findings();
    page.failures(suite, &findings, example);
    page.services(&services);
    page.blank();
    if let Some(tally) = trials::tally(suite.cases.iter().flat_map(|case| &case.trials)) {
        page.bullet("trials: ", &tally);
    }
    for (label, text) in [services.gaps(), untested::listed(&suite.untested_faults)].concat() {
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
    if let Some(example) = example {
        page.place("again", example.command());
        page.place("report", example.report.map(Path::display));
    }
    page.finish()
}

/// Formats the name of a case, followed by the number of runs with the same finding if there are several.
fn occurrences(case: &Case, group: &FindingGroup<'_>) -> String {
    if group.cases.len() == 1 {
        case.name.clone()
    } else {
        format!("{}; in {}", case.name, group.frequency())
    }
}

impl Page {
    fn failures(&mut self, suite: &Suite, findings: &[FindingGroup<'_>], example: Option<&Shown<'_>>) {
        let limit = if self.is_verbose { MAX_VERBOSE_FAILURES } else { MAX_FAILURES };
        let mut groups: Vec<&FindingGroup<'_>> = findings.iter().collect();
        let is_example = |case: &Case| example.is_some_and(|shown| shown.verdict.info.run == case.info.run);
        if let Some(shown) = example
            && let Some(case) = suite.cases.iter().find(|case| is_example(case))
            && let Some(own) = case.findings.first()
            && let Some(position) = groups.iter().position(|group| group.finding.symptom == own.symptom)
        {
            let group = groups.remove(position);
            let said = shown.verdict.story().map_or(&shown.verdict.summary, |finding| &finding.sentence);
            self.blank();
            self.bullet("new: ", &format!("{said} ({})", occurrences(case, group)));
            self.evidence(shown, said);
            self.seeded_bugs(shown.verdict);
        }
        self.blank();
        for group in groups.iter().take(limit) {
            let FindingGroup { finding, title, cases, .. } = group;
            let text = if finding.known.is_some() { title } else { finding.sentence.as_str() };
            let label = format!("{}: ", finding.label());
            self.bullet(&label, &format!("{text} ({})", occurrences(cases[0], group)));
            self.place("reason", finding.known.as_ref().map(EntryInfo::reason_line));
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
        others.sort_by_key(|case| (case.vacuous, Reverse(case.valid)));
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

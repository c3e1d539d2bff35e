//! The section of the index page that lists each distinct failure once, with links to its runs.

use maud::{Html, html};
use rashomon_results::describe::clean;
use rashomon_results::systems::by_system;
use rashomon_results::{Baseline, Case, FindingGroup, Suite};

/// Maximum number of findings, and of links to the runs of each.
const MAX_FINDINGS: usize = 100;
const MAX_LINKS: usize = 20;

pub(super) fn section(suite: &Suite) -> Html {
    let groups = suite.findings();
    let names_system = suite.has_several_systems() || by_system(&suite.cases).len() > 1;
    html! {
        section #findings {
            h2 { "Findings" }
            @if groups.is_empty() { p.soft { "No run has a finding." } }
            @for group in groups.iter().take(MAX_FINDINGS) { (card(group, suite.label(group), names_system)) }
            @if groups.len() > MAX_FINDINGS { p { "and " (groups.len() - MAX_FINDINGS) " more" } }
            @for (label, text, command) in suite.baseline.iter().flat_map(Baseline::gone).take(MAX_FINDINGS) {
                p {
                    b { (label) ": " } (clean(&text, 600))
                    @if let Some(command) = command { br; code { (clean(command, 1000)) } }
                }
            }
            @for entry in &suite.unused_known { p.soft { (entry.unused_line()) } }
        }
    }
}

fn card(group: &FindingGroup<'_>, label: &str, names_system: bool) -> Html {
    let (finding, simplest, others) = (group.finding, group.cases[0], &group.cases[1..]);
    html! {
        article data-status=(finding.status()) {
            h3 {
                span.badge.(finding.status()) { (label) } " "
                // The title of an expected failure begins with its system.
                @if names_system && !group.is_expected() { (clean(simplest.system(), 60)) ": " }
                (clean(group.title, 300))
            }
            p { (clean(&finding.sentence, 400)) }
            dl {
                dt { "how often" }
                dd {
                    (group.frequency())
                    @if let Some(system) = &simplest.info.system { " of " (clean(system, 60)) }
                }
                dt { "simplest run" }
                dd {
                    (link(simplest))
                    @if let Some(workload) = &simplest.info.workload { ", " (clean(workload, 60)) }
                    @if let Some(command) = simplest.info.again() { br; code { (clean(command, 1000)) } }
                }
                @if !others.is_empty() {
                    dt { "other runs" }
                    dd {
                        @for (position, case) in others.iter().take(MAX_LINKS).enumerate() {
                            @if position > 0 { ", " }
                            (link(case))
                        }
                        @if others.len() > MAX_LINKS { " and " (others.len() - MAX_LINKS) " more" }
                    }
                }
                @if let Some(entry) = &finding.known { dt { "reason" } dd { (entry.reason_line()) } }
            }
            @if let Some(entry) = &finding.entry {
                details { summary { "To accept it, add this to the system file" } pre { (entry) } }
            }
        }
    }
}

fn link(case: &Case) -> Html {
    let name = clean(&case.name, 80);
    html! { @if let Some(run) = &case.info.run { a href={ "./" (run) "/report.html" } { (name) } } @else { (name) } }
}

//! What was tested: for each system, a table of faults against workloads.

use std::collections::BTreeSet;

use maud::{Html, html};
use rashomon_core::{FaultKind, SmallSet};
use rashomon_results::describe::{clean, counted};
use rashomon_results::services::ServiceTable;
use rashomon_results::systems::by_system;
use rashomon_results::untested;
use rashomon_results::{Case, PointCoverage, Status, Suite, SuiteSystem};

use crate::run::service_table;

pub(super) fn section(suite: &Suite) -> Html {
    let mut systems = by_system(&suite.cases);
    for cases in systems.values_mut() {
        cases.retain(|case| case.info.workload.is_some());
    }
    let supported =
        |name| suite.systems.iter().find(|system| system.name == name && system.skipped.is_none());
    html! {
        section #tested {
            h2 { "What was tested" }
            @for (system, cases) in systems.iter().filter(|(_, cases)| !cases.is_empty()) {
                (table(system, cases, supported(*system)))
            }
        }
    }
}

/// The table of one system. Only a suite says what its system has `supported`; a single run does not.
fn table(system: &str, cases: &[&Case], supported: Option<&SuiteSystem>) -> Html {
    let untested = untested::of_cases(cases, &[]);
    let mut workloads: BTreeSet<&String> = cases.iter().flat_map(|case| &case.info.workload).collect();
    let mut faults: SmallSet<FaultKind> = untested.iter().map(|fault| fault.kind).collect();
    faults.extend(cases.iter().flat_map(|case| &case.faults.effective));
    if let Some(supported) = supported {
        workloads.extend(&supported.workloads);
        faults.extend(&supported.faults);
    }
    let column =
        |name| cases.iter().copied().filter(|case| case.info.workload.as_ref() == Some(name)).collect();
    let columns: Vec<Vec<&Case>> = workloads.iter().copied().map(column).collect();
    let row = |fault: &FaultKind| columns.iter().map(|cases| cell(*fault, cases)).collect();
    let rows: Vec<Vec<_>> = faults.iter().map(row).collect();
    let tested = rows.iter().flatten().filter(|cell| cell.is_ok()).count();
    let services = ServiceTable::merged(cases.iter().map(|case| &case.services));
    html! {
        @if let Some(headline) = services.headline() {
            h3 { (clean(system, 60)) ": " (headline) }
            (service_table(&services))
            @for (label, text) in services.gaps() { p.soft { b { (label) } (clean(&text, 1000)) } }
        }
        h3 id={ "tested-" (system) } {
            (clean(system, 60)) ": "
            @if faults.is_empty() { "no faults" }
            @else if supported.is_some() { (tested) " of " (faults.len() * workloads.len()) " combinations" }
            @else { (counted(tested as u64, "combination", "combinations")) }
        }
        div.scroll { table.matrix {
            tr { td {} @for name in &workloads { th scope="col" { (clean(name, 60)) } } }
            tr { th scope="row" { "all runs" } @for cases in &columns { td { (cases.len()) } } }
            @for (fault, cells) in faults.iter().zip(&rows) {
                tr {
                    th scope="row" { (fault) }
                    @for cell in cells {
                        @match cell {
                            Ok(runs) => td.covered { (counted(*runs, "run", "runs")) },
                            Err(reason) => td.gap { (reason) },
                        }
                    }
                }
            }
        } }
        p.soft { "Each cell counts the runs that reached a verdict, and in which the fault took effect." }
        @for (label, text) in untested::listed(&untested) { p.soft { b { (label) } (text) } }
        @let [files, messages] = cases.iter().map(|case| &case.points).collect::<PointCoverage>().split();
        (points(&files, &[FaultKind::Kill, FaultKind::PowerOff]))
        (points(&messages, &[FaultKind::Reset, FaultKind::Stall, FaultKind::Blackhole, FaultKind::Kill]))
    }
}

fn points(coverage: &PointCoverage, kinds: &[FaultKind]) -> Html {
    html! {
        @for summary in coverage.summaries() {
            details {
                summary { (summary) }
                div.scroll { table.matrix {
                    tr { td {} @for kind in kinds { th scope="col" { (kind) } } }
                    @for (point, tries) in coverage.iter() {
                        tr {
                            th scope="row" { (clean(&point.to_string().replace('`', ""), 300)) }
                            @for count in kinds.iter().map(|kind| tries.of(*kind)) {
                                @if count == 0 { td.gap { "not tried" } } @else { td.covered { (count) } }
                            }
                        }
                    }
                } }
            }
        }
    }
}

/// The number of cases that tested a fault, or the reason why none did.
fn cell(fault: FaultKind, cases: &[&Case]) -> Result<u64, &'static str> {
    let effective = || cases.iter().filter(|case| case.faults.effective.contains(&fault));
    let untested = cases.iter().flat_map(|case| &case.faults.untested).find(|other| other.kind == fault);
    match (effective().filter(|case| case.status != Status::Unknown).count(), untested) {
        (0, _) if effective().next().is_some() => Err("no verdict"),
        (0, Some(fault)) if fault.no_time => Err("not tried"),
        (0, Some(fault)) if fault.possible => Err("no effect"),
        (0, Some(_)) => Err("not possible"),
        (0, None) => Err("not tried"),
        (runs, _) => Ok(runs as u64),
    }
}

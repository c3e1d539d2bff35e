//! The table of services against faults, and a drawing of the connections between services.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use rashomon_core::{NodeId, SmallMap};
use rashomon_results::Status;
use rashomon_results::describe;
use rashomon_results::services::{ALL, LEGEND, ServiceTable};

use super::Parts;

/// The size of a service's box, and the distances between the boxes, in pixels.
const WIDTH: usize = 132;
const HEIGHT: usize = 36;
const COLUMN: usize = 226;
const ROW: usize = 72;
/// The room for the arrows that pass above the first row.
const TOP: usize = 44;
/// Maximum number of services that are drawn.
const MAX: usize = 40;

pub(super) fn table<'a>(parts: &Parts<'a>) -> Option<&'a ServiceTable> {
    let table = &parts.verdict?.services;
    (table.services.len() > 1).then_some(table)
}

pub(super) fn section(parts: &Parts<'_>) -> Html {
    let Some(table) = table(parts) else { return html! {} };
    html! {
        section #services {
            h2 { "Services" }
            @if table.connections.is_empty() {
                p.empty { "No TCP connection was observed. That needs the tun network." }
            } @else {
                p.hint { "An arrow leads from a caller to the service and port that it has connected to." }
                div.wide { (drawing(table)) }
            }
        }
    }
}

/// The table of services against faults.
pub(crate) fn matrix(table: &ServiceTable) -> Html {
    html! {
        @if !table.faults.is_empty() {
            div.wide { table.matrix {
                thead { tr { th { "service" } @for fault in &table.faults { th scope="col" { (fault) } } } }
                tbody { @for service in table.row_names().take(MAX) { (row(table, service)) } }
            } }
            p.hint { "Each cell has " (LEGEND) ", at their worst." }
        }
    }
}

fn row(table: &ServiceTable, service: &str) -> Html {
    html! {
        tr {
            th scope="row" { (describe::clean(service, 40)) }
            @for fault in &table.faults {
                @let cell = table.cell(service, *fault);
                @let class = match cell {
                    Some(cell) if !table.is_unobserved(service) => cell.status.to_string(),
                    _ => "none".to_owned(),
                };
                td class=(class) title=[cell.map(|cell| describe::counted(cell.tries, "fault", "faults"))] {
                    (table.text(service, *fault))
                }
            }
        }
    }
}

/// Computes the top left corner of each service's box. A service is one column to the right of its nearest
/// caller.
fn layout<'a>(
    services: &[&'a str],
    calls: &BTreeSet<(&'a str, &'a str)>,
) -> BTreeMap<&'a str, (usize, usize)> {
    let mut columns: BTreeMap<&str, usize> = BTreeMap::new();
    let is_called = |service: &&str| calls.iter().any(|(from, to)| to == service && from != to);
    // The clients come first. Workers without callers stand beside the entry to the system.
    for root in services.iter().copied().filter(|service| !is_called(service)).chain(services.iter().copied())
    {
        let mut next = vec![root];
        let callee = calls.iter().filter(|(from, _)| *from == root).find_map(|(_, to)| columns.get(to));
        let first = callee.map_or(usize::from(!columns.is_empty()), |column| column.saturating_sub(1));
        for column in first..first + services.len() {
            next.retain(|service| !columns.contains_key(service));
            columns.extend(next.iter().map(|service| (*service, column)));
            next = calls.iter().filter(|(from, _)| next.contains(from)).map(|(_, to)| *to).collect();
        }
    }
    let mut heights = BTreeMap::<usize, usize>::new();
    let place = |service: &&'a str| {
        let row = heights.entry(columns[service]).and_modify(|row| *row += 1).or_default();
        (*service, (2 + columns[service] * COLUMN, TOP + *row * ROW))
    };
    services.iter().map(place).collect()
}

fn drawing(table: &ServiceTable) -> Html {
    let clients = NodeId::CLIENTS.to_string();
    let own = table.services.iter().filter(|service| *service != ALL).take(MAX);
    let services: Vec<&str> = [&clients].into_iter().chain(own).map(String::as_str).collect();
    let mut ports = SmallMap::<_, Vec<String>>::new();
    for call in table
        .connections
        .iter()
        .filter(|call| [&call.from, &call.to].iter().all(|end| services.contains(&end.as_str())))
    {
        ports.entry((call.from.as_str(), call.to.as_str())).or_default().push(call.port.to_string());
    }
    let places = layout(&services, &ports.keys().copied().collect());
    let width = places.values().map(|(x, _)| x + COLUMN - 30).max().unwrap_or_default();
    let height = places.values().map(|(_, y)| y + HEIGHT + 4).max().unwrap_or_default();
    let has_finding = |service: &str| {
        table.cells.iter().any(|cell| cell.service == service && cell.status == Status::Invalid)
    };
    html! {
        svg.services width=(width) height=(height) role="img" aria-label="The connections between services" {
            defs { marker #call viewBox="0 0 8 8" refX="8" refY="4" markerWidth="7" markerHeight="7" orient="auto" {
                path d="M0 0L8 4L0 8z" {}
            } }
            @for ((from, to), ports) in &ports {
                @let (path, (x, y)) = arrow(places[from], places[to]);
                g.call data-from=(from) data-to=(to) {
                    path d=(path) marker-end="url(#call)" {}
                    text x=(x) y=(y) { (describe::clean(&ports.join(" "), 14)) }
                }
            }
            @for (service, (x, y)) in &places {
                g class={ "service" @if has_finding(service) { " invalid" } @if *service == clients { " clients" } } {
                    rect x=(x) y=(y) width=(WIDTH) height=(HEIGHT) rx="7" {}
                    text x=(x + WIDTH / 2) y=(y + HEIGHT / 2 + 5) { (describe::clean(service, 16)) }
                }
            }
        }
    }
}

/// The path between two boxes, and the place of its label.
fn arrow((x1, y1): (usize, usize), (x2, y2): (usize, usize)) -> (String, (usize, usize)) {
    let (side1, side2) = (y1 + HEIGHT / 2, y2 + HEIGHT / 2);
    if x2 == x1 + COLUMN {
        let start = x1 + WIDTH;
        return (format!("M{start} {side1}L{x2} {side2}"), (start.midpoint(x2), side1.midpoint(side2) - 6));
    }
    if x1 == x2 && y1 != y2 {
        let (edge, out) = (x1 + WIDTH, x1 + WIDTH + if y1 < y2 { 28 } else { 48 });
        let path = format!("M{edge} {}C{out} {side1} {out} {side2} {edge} {}", side1 + 8, side2 + 8);
        return (path, (out + 8, side1.midpoint(side2) + if y1 < y2 { 14 } else { 0 }));
    }
    // Other arrows pass above the boxes, as does that between the nodes of one service.
    let (start, end, top) = (x1 + WIDTH / 3, x2 + WIDTH * 2 / 3, y1.min(y2) - 30);
    (format!("M{start} {y1}C{start} {top} {end} {top} {end} {y2}"), (start.midpoint(end), top + 3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callers_stand_before_what_they_call() {
        let calls =
            [("clients", "app"), ("app", "db"), ("worker", "db"), ("db", "db"), ("a", "b"), ("b", "a")];
        let places = layout(&["clients", "db", "worker", "app", "idle", "a", "b"], &calls.into());
        let columns =
            ["clients", "app", "worker", "db", "idle", "a", "b"].map(|name| places[name].0 / COLUMN);
        assert_eq!(columns, [0, 1, 1, 2, 1, 1, 2]);
        assert_eq!(places.values().collect::<BTreeSet<_>>().len(), places.len());
    }
}

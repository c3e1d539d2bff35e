//! The messages of each link, and the state and the files of each node.

use maud::{Html, html};
use rashomon_core::switch::LinkCounts;
use rashomon_core::{Link, NodeId, NodeNames, SmallSet};
use rashomon_results::describe;
use rashomon_results::logs::NodeLog;
use rashomon_results::store::{Network, NodeReport};

use super::Parts;

/// Maximum number of nodes that the matrix shows.
const MAX: usize = 16;

pub(crate) fn section(parts: &Parts<'_>) -> Html {
    html! {
        section #network {
            h2 { "Network and nodes" }
            @match parts.network {
                Some(network) => (matrix(network, &parts.names())),
                None => p.empty { "No messages were counted." },
            }
            (nodes(parts))
        }
    }
}

/// What the network did to the messages of a link. Each entry has a count, a label, and whether such messages
/// are lost.
fn fates(counts: &LinkCounts) -> [(u64, &'static str, bool); 8] {
    [
        (counts.cut, "cut", true),
        (counts.lost, "lost", true),
        (counts.overflowed, "dropped from a full queue", true),
        (counts.kernel_dropped, "dropped by the kernel", true),
        (counts.corrupted, "corrupted", true),
        (counts.delayed, "delayed", false),
        (counts.reordered, "reordered", false),
        (counts.duplicated, "duplicated", false),
    ]
}

fn sum(network: &Network) -> LinkCounts {
    let mut total = LinkCounts::default();
    for LinkCounts {
        sent,
        delivered,
        cut,
        lost,
        overflowed,
        delayed,
        duplicated,
        reordered,
        corrupted,
        kernel_dropped,
        bytes,
    } in network.links.iter().map(|link| link.counts)
    {
        total.sent += sent;
        total.delivered += delivered;
        total.cut += cut;
        total.lost += lost;
        total.overflowed += overflowed;
        total.delayed += delayed;
        total.duplicated += duplicated;
        total.reordered += reordered;
        total.corrupted += corrupted;
        total.kernel_dropped += kernel_dropped;
        total.bytes += bytes;
    }
    total
}

fn matrix(network: &Network, names: &NodeNames) -> Html {
    let nodes: SmallSet<NodeId> =
        network.links.iter().flat_map(|report| [report.link.from, report.link.to]).collect();
    let shown: Vec<NodeId> = nodes.iter().copied().take(MAX).collect();
    let total = sum(network);
    let and_clients = if nodes.contains(&NodeId::CLIENTS) { ", and with clients" } else { "" };
    html! {
        p.lead {
            "Messages between nodes" (and_clients) ": how many were sent, and what the harness and the kernel did to them. "
            "The darker the red, the more were lost."
        }
        @if shown.is_empty() { p.empty { "No message was sent." } } @else {
            div.wide {
                table.matrix {
                    thead { tr { th { "from \\ to" } @for to in &shown { th { (names.of(*to)) } } } }
                    tbody {
                        @for from in &shown {
                            tr {
                                th scope="row" { (names.of(*from)) }
                                @for to in &shown { (cell(network, Link { from: *from, to: *to })) }
                            }
                        }
                    }
                }
            }
            @if nodes.len() > shown.len() {
                p.details { (nodes.len() - shown.len()) " more nodes are in network.json." }
            }
        }
        p.details {
            "In all " (describe::counted(total.sent, "message", "messages")) " (" (bytes(total.bytes)) "): "
            (describe::count(total.delivered)) " delivered"
            @for (count, what, _) in fates(&total) {
                @if count > 0 { ", " (describe::count(count)) " " (what) }
            }
            "."
            @for (sender, packets) in &network.unsent {
                " The kernel dropped " (describe::counted(*packets, "packet", "packets")) " of " (sender)
                " because the harness was too slow."
            }
        }
    }
}

fn cell(network: &Network, link: Link) -> Html {
    let Some(report) = network.links.iter().find(|report| report.link == link) else {
        return html! { td.none { @if link.from != link.to { "0" } } };
    };
    let counts = &report.counts;
    let harmed: u64 = fates(counts).iter().filter(|(.., harm)| *harm).map(|(count, ..)| count).sum();
    let share = harmed * 100 / counts.sent.max(1);
    html! {
        td style={ "--harm:" (share.min(100)) "%" } title={ (link) ": " (bytes(counts.bytes)) } {
            b { (describe::count(counts.sent)) }
            @for (count, what, harm) in fates(counts) {
                @if count > 0 { span class=[harm.then_some("harm")] { (describe::count(count)) " " (what) } }
            }
        }
    }
}

fn bytes(count: u64) -> String {
    match count as f64 {
        c if c < 10_000.0 => format!("{c} bytes"),
        c if c < 1_000_000.0 => format!("{:.0} kB", c / 1e3),
        c => format!("{:.1} MB", c / 1e6),
    }
}

/// The optional columns of the table of nodes. Only columns with data are shown.
#[derive(Clone, Copy, PartialEq)]
enum Column {
    Role,
    Starts,
    Crash,
    Files,
}

fn nodes(parts: &Parts<'_>) -> Html {
    let reports = parts.network.map_or_default(|network| &network.nodes[..]);
    let columns = [
        (Column::Role, reports.iter().any(|report| report.role.is_some())),
        (Column::Starts, reports.iter().any(|report| report.starts > 0)),
        (Column::Crash, reports.iter().any(|report| report.crash.is_some())),
        (Column::Files, parts.logs.iter().any(|log| !log.files.is_empty())),
    ];
    let columns: Vec<Column> =
        columns.into_iter().filter(|(_, is_known)| *is_known).map(|(column, _)| column).collect();
    html! {
        @if !reports.is_empty() {
            h3 { "Nodes" }
            div.wide {
                table {
                    thead {
                        tr {
                            th { "node" } @if columns.contains(&Column::Role) { th { "role" } } @if columns.contains(&Column::Starts) { th.number { "starts" } }
                            th.number { "corrupted frames" } th.number { "foreign frames" } th.number { "unreadable frames" }
                            @if columns.contains(&Column::Crash) { th { "crash" } } @if columns.contains(&Column::Files) { th { "files" } }
                        }
                    }
                    tbody { @for report in reports.iter().take(200) { (node(report, parts, &columns)) } }
                }
            }
        }
        @for log in parts.logs {
            @if reports.is_empty() && !log.files.is_empty() {
                p.files { "Files of " (describe::clean(&log.node, 40)) ": " (files(log)) }
            }
        }
    }
}

fn node(report: &NodeReport, parts: &Parts<'_>, columns: &[Column]) -> Html {
    let log = parts.logs.iter().find(|log| log.node == parts.names().of(report.node));
    html! {
        tr class=[report.crash.as_ref().map(|_| "warn")] {
            td { (report.node) }
            @if columns.contains(&Column::Role) { td { (parts.role(report.node).unwrap_or_default()) } }
            @if columns.contains(&Column::Starts) { td.number { (report.starts) } }
            td.number { (describe::count(report.bad_checksum)) }
            td.number { (describe::count(report.foreign)) }
            td.number { (describe::count(report.malformed)) }
            @if columns.contains(&Column::Crash) {
                td { @match &report.crash { Some(crash) => (describe::clean(crash, 400)), None => "none" } }
            }
            @if columns.contains(&Column::Files) { td.files { @if let Some(log) = log { (files(log)) } } }
        }
    }
}

/// Links to the files of a node.
fn files(log: &NodeLog) -> Html {
    html! { @for file in &log.files { a href=(file) { (file.rsplit('/').next().unwrap_or(file)) } " " } }
}

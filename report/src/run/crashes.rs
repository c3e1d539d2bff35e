//! The last file operations before each crash, and what the crash did to them.

use maud::{Html, html};
use rashomon_core::{Anomaly, Validity};
use rashomon_results::describe;
use rashomon_results::losses;
use rashomon_results::store::Crash;

use super::{Parts, logs};

/// Number of crashes shown on each side of the selected crash.
const NEIGHBOURS: usize = 6;
/// Maximum number of operations shown per crash.
const MAX_OPERATIONS: usize = 200;
/// Number of synced operations shown before the first operation that was not synced.
const CONTEXT: usize = 10;
const LEGEND: &str = "A synced operation was durable. The others were kept, torn (kept in part) or lost. \
                      An interrupted operation never took effect.";

fn suspect(parts: &Parts<'_>, anomaly: &Anomaly) -> Option<usize> {
    losses::suspect(parts.crashes, anomaly, parts.schedule)
}

fn title(crash: &Crash) -> String {
    let event = if crash.power_failed { "lost power" } else { "was killed" };
    let counts = ["lost", "torn", "kept", "interrupted"].map(|fate| {
        match crash.operations.iter().filter(|operation| operation.fate == fate).count() {
            0 => String::new(),
            count => format!(", {count} {fate}"),
        }
    });
    format!(
        "{} {event} at {}{}",
        crash.node,
        describe::instant(crash.time),
        counts.concat().replacen(',', ":", 1)
    )
}

/// The table rows for the last file operations before a crash. Each has the outcome (such as `lost`), the
/// system call, the path and the arguments.
fn rows(crash: &Crash) -> Vec<[String; 4]> {
    let synced = crash.operations.iter().take_while(|operation| operation.fate == "synced").count();
    let first = synced.saturating_sub(CONTEXT).max(crash.operations.len().saturating_sub(MAX_OPERATIONS));
    let shown = crash.operations[first..].iter();
    shown
        .map(|one| [&one.fate, &one.call, &one.path, &one.detail].map(|text| describe::clean(text, 200)))
        .collect()
}

/// The crash that most likely caused an anomaly, as text. Empty if there is none.
pub(super) fn text(parts: &Parts<'_>, anomaly: &Anomaly) -> String {
    let crash = suspect(parts, anomaly).map(|position| &parts.crashes[position]);
    let Some(crash) = crash.filter(|crash| !crash.operations.is_empty()) else { return String::new() };
    let lines: Vec<String> = rows(crash)
        .iter()
        .map(|[fate, rest @ ..]| format!("{fate:12}{}", rest.join(" ").trim_end()))
        .collect();
    format!("{}\n{LEGEND}\n\n{}", title(crash), lines.join("\n"))
}

pub(super) fn section(parts: &Parts<'_>) -> Html {
    let Some(last) = parts.crashes.len().checked_sub(1) else { return html! {} };
    let suspect = logs::drawn(parts).first().and_then(|anomaly| suspect(parts, anomaly));
    let middle = suspect.unwrap_or(last);
    let shown = middle.saturating_sub(NEIGHBOURS)..(middle + NEIGHBOURS).min(last) + 1;
    // A valid run deletes its copies after the report is written.
    let has_files = parts.verdict.is_none_or(|verdict| verdict.valid != Validity::Valid);
    html! {
        section #crashes {
            h2 { "Crashes" }
            p.hint {
                "The last file operations before each crash, oldest first. " (LEGEND)
                @if suspect.is_some() { " The crash that is suspected of the first anomaly is open." }
                @if shown.len() <= last {
                    " These are " (shown.len()) " of the " (last + 1) " crashes in " code { "nodes/*/crashes" } "."
                }
            }
            @for position in shown {
                @let crash = &parts.crashes[position];
                details open[suspect == Some(position)] {
                    summary { (parts.names().apply(&title(crash))) }
                    (table(crash))
                    @if has_files { p.hint {
                        @if let Some(files) = &crash.files {
                            "The files after this crash: " a href={ (files.display()) "/" } { (files.display()) }
                        } @else { "There is no copy of the files after this crash." }
                    } }
                }
            }
        }
    }
}

fn table(crash: &Crash) -> Html {
    let rows = rows(crash);
    let omitted = crash.omitted.saturating_add((crash.operations.len() - rows.len()) as u64);
    html! {
        @if omitted > 0 { p.hint { "Not shown: " (describe::counted(omitted, "earlier operation", "earlier operations")) "." } }
        @if rows.is_empty() { p.hint { "No file operations were recorded." } } @else {
            div.wide { table {
                thead { tr { th { "result" } th { "call" } th { "file" } th { "arguments" } } }
                tbody { @for [fate, call, path, detail] in &rows {
                    tr.warn[fate == "lost" || fate == "torn"].healthy[fate == "synced"] {
                        td { (fate) } td { (call) } td { code { (path) } } td { (detail) }
                    }
                } }
            } }
        }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{FaultId, History, Time};
    use serde_json::{from_value, json};

    use super::*;
    use rashomon_results::{Blame, Schedule, ScheduleEntry, ScheduleEvent};

    #[test]
    fn an_anomaly_selects_its_crash() {
        let crashes = [(5, 9), (25, 0), (26, 9), (27, 9), (50, 9)].map(|(time, lost)| {
            let operation = json!({"call": "write", "path": "<log>", "detail": "", "fate": "torn"});
            from_value(json!({"node": "n1", "time": time, "power_failed": true, "operations": [operation],
                "omitted": 0, "lost_bytes": lost}))
            .unwrap()
        });
        let history = History::default();
        let intent = |time: u32| ScheduleEntry::new(Time(time.into()), FaultId(time), ScheduleEvent::Intent);
        let schedule = Schedule { entries: [5, 25, 30].map(intent).into(), torn: false };
        let parts = Parts { crashes: &crashes, schedule: &schedule, ..Parts::new("", &history) };
        for (fault, node, expected) in [(25, None, Some(2)), (25, Some("n1"), Some(3)), (30, None, None)] {
            let mut anomaly =
                from_value(json!({"name": "", "because": "", "details": {"node": node}})).unwrap();
            let suspects = vec![FaultId(fault)];
            Blame {
                from: Time(20),
                until: Time(40),
                suspects,
                is_guess: false,
                held: Vec::new(),
                mix: rashomon_core::generator::Mix::default(),
            }
            .attach(&mut anomaly);
            assert_eq!(suspect(&parts, &anomaly), expected);
        }
        let page = section(&parts).into_string();
        assert!(page.contains(": 1 torn") && page.contains("&lt;log&gt;"), "{page}");
    }
}

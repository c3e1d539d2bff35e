//! The isolation levels that a history shows, as tables.

use maud::{Html, html};
use rashomon_core::{Map, Value, Verdict};
use rashomon_results::describe;

use super::Parts;

/// Isolation levels from weakest to strongest, where they are comparable.
const LEVELS: [&str; 9] = [
    "read-uncommitted",
    "read-committed",
    "read-atomic",
    "causal",
    "prefix",
    "parallel-snapshot-isolation",
    "snapshot-isolation",
    "repeatable-read",
    "serializable",
];

const COLUMNS: [(&str, &str); 3] =
    [("plain", "by itself"), ("session", "sessions"), ("realtime", "real time")];

/// Maximum number of tables. Each checker has one table.
const TABLES: usize = 30;

/// Maximum number of allowed anomalies listed by name.
const NAMES: usize = 20;

/// Whether the report has this section: some checker must have determined which isolation levels hold.
pub(crate) fn is_available(parts: &Parts<'_>) -> bool {
    tables(parts).next().is_some()
}

pub(crate) fn section(parts: &Parts<'_>) -> Html {
    html! {
        @if is_available(parts) {
            section #levels {
                h2 { "Isolation levels" }
                @for table in tables(parts).take(TABLES) { (table) }
            }
        }
    }
}

fn tables<'a>(parts: &Parts<'a>) -> impl Iterator<Item = Html> + use<'a> {
    let checkers = parts.verdict.map_or_default(|verdict| &verdict.checkers[..]);
    checkers.iter().filter_map(table)
}

fn table(verdict: &Verdict) -> Option<Html> {
    let table = verdict.stats.get("levels")?.as_object()?;
    let rows: Vec<&str> = LEVELS.into_iter().filter(|level| table.contains_key(*level)).collect();
    if rows.is_empty() {
        return None;
    }
    let promised = verdict.stats.get("promised").and_then(Value::as_str);
    Some(html! {
        div.levels {
            table {
                thead { tr { th { "level" } @for (_, title) in COLUMNS { th { (title) } } } }
                tbody {
                    @for level in rows {
                        tr {
                            th scope="row" { (level) }
                            @for (column, _) in COLUMNS { td { (cell(table, level, column)) } }
                        }
                    }
                }
            }
        }
        @if let Some(promised) = promised { p.hint { "The promised level is " b { (describe::clean(promised, 60)) } "." } }
        @if let Some(allowed) = allowed(verdict) { p.hint { "Found, and allowed at the promised level: " (allowed) "." } }
    })
}

fn cell(table: &Map<String, Value>, level: &str, column: &str) -> Html {
    let word = table.get(level).and_then(|row| row.get(column)).and_then(Value::as_str);
    match word {
        Some("holds") => html! { span.cell.valid { "holds" } },
        Some("violated") => html! { span.cell.invalid { "violated" } },
        _ => html! { span.cell.unknown { "unknown" } },
    }
}

fn allowed(verdict: &Verdict) -> Option<String> {
    let counts = verdict.stats.get("allowed_anomalies")?.as_object()?;
    let named =
        counts.iter().take(NAMES).map(|(name, count)| format!("{count} {}", describe::clean(name, 40)));
    let named: Vec<String> = named.collect();
    (!named.is_empty()).then(|| named.join(", "))
}

//! Transactions as cards: a line for each operation in them, and the relevant ones marked.
//!
//! The reads and writes inside a transaction are called micro-operations, as in Jepsen's checker Elle.

use maud::{Html, html};
use rashomon_core::{Anomaly, History, Kind, Op};
use rashomon_results::describe::{self, Pair};
use serde_json::Value;

/// Maximum number of lines of a card.
const LINES: usize = 7;

#[derive(Debug)]
pub(crate) struct Card {
    /// The event indices and the outcome: `ops 3–9 · ok`.
    pub(crate) events: String,
    pub(crate) outcome: &'static str,
    pub(crate) lines: Vec<Line>,
    /// Number of omitted lines.
    pub(crate) left_out: usize,
}

/// One micro-operation.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) text: String,
    pub(crate) marked: bool,
}

impl Card {
    /// The transaction with this invocation, if the history has it. `is_marked` gets the number and the parts
    /// of each micro-operation. Lines have at most `width` characters.
    pub(crate) fn find(
        history: &History,
        invoke: u64,
        width: usize,
        is_marked: impl Fn(usize, &[Value]) -> bool,
    ) -> Option<Card> {
        let op = history.op(invoke)?;
        Some(Card::new((op, history.partner_of(op)), history.labels(), width, is_marked))
    }

    fn new(
        pair: Pair<'_>,
        labels: &rashomon_core::Labels,
        width: usize,
        is_marked: impl Fn(usize, &[Value]) -> bool,
    ) -> Card {
        let (invoke, completion) = pair;
        let (outcome, ended) = match completion.map(|op| op.kind) {
            Some(Kind::Ok | Kind::Invoke) => ("ok", "ok"),
            Some(Kind::Fail) => ("fail", "failed"),
            Some(Kind::Info) => ("info", "outcome unknown"),
            None => ("info", "no reply"),
        };
        let events = match completion {
            Some(end) => format!("ops {}–{} · {ended}", labels.of(invoke.index), labels.of(end.index)),
            None => format!("op {} · {ended}", labels.of(invoke.index)),
        };
        let done = micro_ops(pair);
        let mut lines: Vec<Line> = match &done {
            Some(list) => list
                .iter()
                .enumerate()
                .map(|(number, parts)| Line { text: text(parts, width), marked: is_marked(number, parts) })
                .collect(),
            None => vec![
                Line { text: describe::shortened(&describe::action(invoke), width), marked: false },
                Line {
                    text: describe::shortened(&format!("→ {}", describe::result(invoke, completion)), width),
                    marked: false,
                },
            ],
        };
        let all = lines.len();
        // Marked lines are kept first.
        let mut spare = LINES.saturating_sub(lines.iter().filter(|line| line.marked).count());
        lines.retain(|line| {
            let kept = line.marked || spare > 0;
            spare = spare.saturating_sub(usize::from(!line.marked));
            kept
        });
        lines.truncate(LINES);
        Card { events, outcome, left_out: all - lines.len(), lines }
    }
}

/// The micro-operations of a transaction: with their results if it succeeded, otherwise as requested.
fn micro_ops<'a>((invoke, completion): Pair<'a>) -> Option<Vec<&'a [Value]>> {
    let ended = completion.filter(|op| op.kind == Kind::Ok && !op.value.is_null());
    let parts = |op: &'a Op| -> Option<Vec<&'a [Value]>> {
        let list = op.value.as_array().filter(|list| !list.is_empty())?;
        let parts = |one: &'a Value| {
            one.as_array().map(Vec::as_slice).filter(|parts| parts.first().is_some_and(Value::is_string))
        };
        list.iter().map(parts).collect()
    };
    parts(ended.unwrap_or(invoke))
}

/// A micro-operation in short: `append x 3`, `r x [… 4 5 6]`. A long list is cut at its start, since reads
/// differ at the end.
fn text(parts: &[Value], width: usize) -> String {
    let mut words: Vec<String> = Vec::new();
    for (number, part) in parts.iter().enumerate() {
        let used: usize = words.iter().map(|word| word.chars().count() + 1).sum();
        let room = width.saturating_sub(used).max(6);
        words.push(match part {
            Value::String(verb) if number == 0 => describe::shortened(verb, 12),
            Value::Array(items) if number > 1 => tail(items, room),
            other if number == 1 && parts.len() > 2 => {
                describe::shortened(&describe::value(other), room.min(16))
            }
            other => describe::shortened(&describe::value(other), room),
        });
    }
    words.join(" ")
}

/// Formats as many of the last items as fit in `width`.
fn tail(items: &[Value], width: usize) -> String {
    let mut shown: Vec<String> = Vec::new();
    let mut length = 2;
    for item in items.iter().rev() {
        let word = describe::value(item);
        length += word.chars().count() + 1;
        if length + 2 > width && !(shown.len() + 1 == items.len() && length <= width) {
            let last = shown.is_empty().then(|| describe::shortened(&word, width.saturating_sub(4).max(3)));
            shown.extend(last);
            break;
        }
        shown.push(word);
    }
    let cut = if shown.len() < items.len() { "… " } else { "" };
    shown.reverse();
    format!("[{cut}{}]", shown.join(" "))
}

/// Whether a micro-operation is on this key.
pub(super) fn is_on(parts: &[Value], key: &str) -> bool {
    match parts.get(1) {
        Some(Value::String(text)) => text == key,
        // A poll reads several logs at once.
        Some(Value::Object(polled)) => polled.contains_key(key),
        Some(other) => serde_json::from_str::<Value>(key).is_ok_and(|key| key == *other),
        None => false,
    }
}

/// Whether a micro-operation reads.
pub(super) fn is_read(parts: &[Value]) -> bool {
    matches!(parts.first().and_then(Value::as_str), Some("r" | "read" | "poll"))
}

/// Maximum number of transactions shown.
const TRANSACTIONS: usize = 12;

/// Maximum line length of a card, in characters.
const WIDTH: usize = 44;

/// Selects the micro-operations that show an anomaly, by transaction and verb.
struct Mark<'a> {
    /// The invocation of the transaction.
    event: u64,
    verb: &'a str,
    value: Option<&'a Value>,
    /// The number of the micro-operation in the transaction.
    number: Option<u64>,
}

impl<'a> Mark<'a> {
    fn all(anomaly: &'a Anomaly) -> Vec<Mark<'a>> {
        let marks = anomaly.details.get("marks").and_then(Value::as_array);
        let mark = |value: &'a Value| {
            Some(Mark {
                event: value.get("event")?.as_u64()?,
                verb: value.get("verb")?.as_str()?,
                value: value.get("value").filter(|value| !value.is_null()),
                number: value.get("place").and_then(Value::as_u64),
            })
        };
        marks.into_iter().flatten().filter_map(mark).collect()
    }

    fn is_for(&self, number: usize, parts: &[Value], key: Option<&str>) -> bool {
        let argument = parts.get(2);
        let shows = |value: &Value| {
            argument == Some(value)
                || argument.and_then(Value::as_array).is_some_and(|list| list.contains(value))
        };
        self.number.is_none_or(|known| known == number as u64)
            && parts.first().and_then(Value::as_str) == Some(self.verb)
            && key.is_none_or(|key| is_on(parts, key))
            && self.value.is_none_or(shows)
    }
}

/// The transactions of an anomaly with the micro-operations that show it; `None` if it names none.
pub(crate) fn marked(anomaly: &Anomaly, history: &History, impossible: &[u64]) -> Option<Html> {
    let marks = Mark::all(anomaly);
    let mut events: Vec<u64> = marks.iter().map(|mark| mark.event).collect();
    events.sort_unstable();
    events.dedup();
    let card = |event: &u64| {
        let is_here = |mark: &&Mark<'_>| mark.event == *event;
        let is_marked = |number: usize, parts: &[Value]| {
            marks.iter().filter(is_here).any(|mark| mark.is_for(number, parts, anomaly.key.as_deref()))
        };
        let op = history.op(*event)?;
        Some((op, Card::find(history, *event, WIDTH, is_marked)?))
    };
    let cards: Vec<_> = events.iter().filter_map(card).collect();
    if cards.is_empty() {
        return None;
    }
    Some(html! {
        div.cards {
            @for (op, card) in cards.iter().take(TRANSACTIONS) {
                @let is_impossible = impossible.contains(&op.index);
                div class={ "card " (card.outcome) @if is_impossible { " impossible" } } {
                    p.head { b { "process " (op.process) } span { (card.events) } }
                    @for line in &card.lines {
                        @if line.marked { p.line { mark { (line.text) } } } @else { p.line { (line.text) } }
                    }
                    @if card.left_out > 0 { p.more { "and " (card.left_out) " more" } }
                    @if is_impossible { p.verdict-word { "impossible" } }
                }
            }
        }
        @if cards.len() > TRANSACTIONS {
            p.details { (describe::count((cards.len() - TRANSACTIONS) as u64)) " more transactions belong to it." }
        }
        p.hint { "Marked: the operations that show the anomaly" @if !impossible.is_empty() { "; in red, the transaction that is impossible, given the others" } "." }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{tail, text};

    #[test]
    fn a_long_list_is_cut_at_its_start() {
        let list = |json: serde_json::Value| json.as_array().unwrap().clone();
        assert_eq!(tail(&list(json!([1, 2, 3])), 8), "[1 2 3]");
        assert_eq!(tail(&list(json!([10, 20, 30, 40])), 12), "[… 30 40]");
        assert_eq!(tail(&list(json!([])), 8), "[]");
        assert_eq!(tail(&list(json!(["a-very-long-element"])), 10), "[a-ver…]");
        let long: Vec<u64> = (0..1000).collect();
        let line = text(&[json!("r"), json!("x"), json!(long)], 26);
        assert_eq!(line, "r x [… 996 997 998 999]");
        assert!(line.chars().count() <= 26);
    }
}

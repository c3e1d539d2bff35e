//! Short labels for messages, replies and probes. Tooltips have the full text.

use rashomon_core::{AnswerKind, ProbeRecord};
use serde_json::Value;

use crate::text::describe;

/// The most informative fields of a probe, in order of preference. Other fields follow in their own order.
const PREFERRED: [&str; 12] = [
    "candidate",
    "leader",
    "index",
    "slot",
    "term",
    "ballot",
    "view",
    "epoch",
    "transaction",
    "value",
    "outcome",
    "commit",
];

/// Fields that mean nothing to a reader.
const HIDDEN: [&str; 6] = ["digest", "chain", "hash", "snapshot", "last_term", "last"];

/// Maximum length of a field value, in characters.
const LONGEST: usize = 14;

/// The name of a value in a trace, and its short fields: `Vote`, `term 3`, `granted`.
fn fields(text: &str) -> (String, Vec<String>) {
    let name: String = text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    let rest = text[name.len()..].trim();
    let inner = rest.strip_prefix(['{', '(']).map(|inner| inner.trim_end_matches(['}', ')', ' ']));
    // This may remove too many closing brackets, which `field` tolerates.
    let fields = inner.map(split).unwrap_or_default().into_iter().filter_map(field);
    (describe::clean(&name, 40), fields.collect())
}

/// Splits text at top-level commas.
fn split(text: &str) -> Vec<&str> {
    let (mut depth, mut start, mut pieces) = (0_i32, 0, Vec::new());
    for (position, c) in text.char_indices() {
        match c {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            ',' if depth == 0 => {
                pieces.push(text[start..position].trim());
                start = position + 1;
            }
            _ => {}
        }
    }
    pieces.push(text[start..].trim());
    pieces
}

/// Shortens a field such as `commit: Index (3)` to `commit 3`; `None` if it has no short form.
fn field(piece: &str) -> Option<String> {
    let (name, value) = match piece.split_once(": ") {
        Some((name, value)) if name.chars().all(|c| c.is_alphanumeric() || c == '_') => (name, value),
        _ => ("", piece),
    };
    if HIDDEN.contains(&name) {
        return None;
    }
    if let Some(list) = value.strip_prefix('[') {
        let list = list.trim_end_matches([']', ' ']);
        let count = split(list).len();
        let one = name.strip_suffix("ies").map(|stem| format!("{stem}y")).filter(|_| count == 1);
        let name = one.as_deref().unwrap_or(if count == 1 { name.trim_end_matches('s') } else { name });
        return (!list.is_empty() && !name.is_empty()).then(|| format!("{count} {name}"));
    }
    let value = bare(value);
    let plain = !value.is_empty()
        && value.chars().count() <= LONGEST
        && value.chars().all(|c| c.is_alphanumeric() || "_-.:#".contains(c));
    match (plain, name, value) {
        (false, ..) | (true, _, "none") => None,
        (true, name, "true") if !name.is_empty() => Some(name.to_owned()),
        (true, name, "false") if !name.is_empty() => Some(format!("not {name}")),
        (true, "", value) => Some(value.to_owned()),
        (true, name, value) => Some(format!("{} {value}", name.replace('_', " "))),
    }
}

/// A value without the types around it: `Index (3)` is `3`.
fn bare(mut value: &str) -> &str {
    loop {
        value = value.trim().trim_matches('"');
        let Some((wrapper, inner)) = value.split_once('(') else {
            return value.trim_end_matches([')', '}', ' ']);
        };
        if !wrapper.trim_end().chars().all(|c| c.is_alphanumeric() || c == '_') {
            return value;
        }
        value = inner.trim_end_matches(')');
    }
}

/// A message in at most `longest` characters: its name and as many fields as fit.
pub(super) fn label(text: &str, longest: usize) -> String {
    let (mut label, fields) = fields(text);
    for (number, field) in fields.iter().enumerate() {
        let gap = if number == 0 { " " } else { ", " };
        if label.chars().count() + gap.len() + field.chars().count() > longest {
            break;
        }
        label.push_str(gap);
        label.push_str(field);
    }
    label
}

/// The label for the result of an attempt: `ok`, `not the leader`, `connection reset`.
pub(super) fn reply(kind: &AnswerKind) -> String {
    let label = match kind {
        AnswerKind::Ok => "ok",
        AnswerKind::Error(reason) | AnswerKind::Indeterminate(reason) => reason,
        AnswerKind::Refused => "refused",
    };
    describe::clean(label, 24)
}

/// The label of a probe: `leader term 3`.
pub(super) fn report(probe: &ProbeRecord) -> String {
    let fields = probe.fields.iter().map(|(name, value)| (name.as_str(), value));
    let mut fields: Vec<(&str, &Value)> = fields.filter(|(name, _)| !HIDDEN.contains(name)).collect();
    fields
        .sort_by_key(|(name, _)| PREFERRED.iter().position(|known| known == name).unwrap_or(PREFERRED.len()));
    let mut label = describe::clean(probe.probe.as_str(), 24);
    for (name, value) in fields.into_iter().take(2) {
        let value = describe::value(value);
        if value.chars().count() <= LONGEST && label.chars().count() < 28 {
            label = match name {
                "index" | "slot" => format!("{label} #{value}"),
                "candidate" | "leader" | "value" => format!("{label} {value}"),
                name => format!("{label} {} {value}", describe::clean(name, 14).replace('_', " ")),
            };
        }
    }
    label
}

#[cfg(test)]
mod tests {
    use rashomon_core::client::Attempt;
    use rashomon_core::rpc::{Body, RpcError};

    use super::*;

    fn label(text: &str, longest: usize) -> String {
        super::label(&rashomon_core::plain(text), longest)
    }

    fn reply(attempt: &Attempt) -> String {
        super::reply(&attempt.into())
    }

    #[test]
    fn a_message_is_its_name_and_its_plain_fields() {
        let append = "Append { term: Term(1), prev: Position { term: Term(0), index: Index(0) }, \
                      entries: [Entry { term: Term(1), payload: Noop }], commit: Index(0), round: 1 }";
        assert_eq!(label(append, 100), "Append term 1, 1 entry, commit 0, round 1");
        assert_eq!(label(append, 14), "Append term 1");
        assert_eq!(label(append, 3), "Append");
        assert_eq!(label("Voted { term: Term(2), granted: false }", 40), "Voted term 2, not granted");
        assert_eq!(label("Heartbeat", 40), "Heartbeat");
        assert_eq!(label("Promise(Ballot(7), None)", 40), "Promise 7");
        assert_eq!(label("", 40), "");
        assert!(label("Odd { a: [}, b: ((", 40).starts_with("Odd"));
    }

    #[test]
    fn a_reply_is_its_reason_or_ok() {
        assert_eq!(reply(&Attempt::Reply(Body::new())), "ok");
        assert_eq!(reply(&Attempt::Error(RpcError::unavailable("not the leader", None))), "not the leader");
        assert_eq!(reply(&Attempt::Indeterminate("connection reset".into())), "connection reset");
        assert_eq!(reply(&Attempt::Refused), "refused");
    }

    #[test]
    fn a_report_begins_with_its_preferred_fields() {
        let leader = ProbeRecord::new("leader").with("last", 4).with("last_term", 2).with("term", 3);
        assert_eq!(report(&leader), "leader term 3");
        let vote = ProbeRecord::new("vote").with("candidate", "n2").with("term", 3);
        assert_eq!(report(&vote), "vote n2 term 3");
    }
}

//! Rewrites the indices that the texts of a verdict cite, as in `op 7`, `ops 7 and 9` or `events 7-9`.

use rashomon_core::{Anomaly, Labels, Value, Verdict};

const WORDS: [&str; 4] = ["op ", "ops ", "event ", "events "];
/// What may stand between the indices after a word in the plural.
const JOINTS: [&str; 4] = ["-", " and ", " to ", ", "];

/// Lets the texts of a verdict cite events by their indices in the user's file.
pub fn cite_labels(verdict: &mut Verdict, labels: &Labels) {
    if !labels.differ() {
        return;
    }
    let of_anomalies = verdict.anomalies.iter_mut().map(|anomaly| &mut anomaly.because);
    for text in of_anomalies.chain(&mut verdict.unknown).chain([&mut verdict.summary]) {
        *text = relabelled(text, labels);
    }
    for Anomaly { details, .. } in &mut verdict.anomalies {
        for edge in details.get_mut("edges").and_then(Value::as_array_mut).into_iter().flatten() {
            if let Some(Value::String(text)) = edge.get_mut("because") {
                *text = relabelled(text, labels);
            }
        }
        if let Some(Value::String(graph)) = details.get_mut("dot") {
            *graph = graph.split_inclusive('\n').map(|line| relabelled_vertex(line, labels)).collect();
        }
    }
}

/// The same for a line of a graph. A vertex has its events in quotes, and an edge may have a key of the
/// user's.
fn relabelled_vertex(line: &str, labels: &Labels) -> String {
    if line.contains(" -> ") {
        return line.to_owned();
    }
    line.split_inclusive('"').map(|part| relabelled(part, labels)).collect()
}

/// The text with a label for each index. Strings in quotes are values of the history, and stay as they are.
pub(super) fn relabelled(text: &str, labels: &Labels) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some(next) = rest.chars().next() {
        let is_new_word = !out.ends_with(char::is_alphanumeric);
        let word = WORDS.into_iter().find(|word| is_new_word && rest.starts_with(word));
        let length = match word {
            Some(word) => word.len(),
            None if next == '"' => quoted_length(rest),
            None => next.len_utf8(),
        };
        out += &rest[..length];
        rest = &rest[length..];
        if let Some(word) = word {
            rest = relabel_list(rest, word.ends_with("s "), labels, &mut out);
        }
    }
    out
}

/// Writes the labels of the indices at the start of `text`, and returns what follows them.
fn relabel_list<'t>(mut text: &'t str, is_plural: bool, labels: &Labels, out: &mut String) -> &'t str {
    let (mut joint, mut last) = ("", None);
    while let Some((index, rest)) = text.strip_prefix(joint).and_then(number) {
        let label = labels.of(index);
        // An invocation that the file lacks has the label of its completion.
        if last.replace(label) != Some(label) {
            out.extend([joint, &label.to_string()]);
        }
        text = rest;
        match JOINTS.into_iter().find(|joint| is_plural && text.starts_with(joint)) {
            Some(next) => joint = next,
            None => break,
        }
    }
    text
}

/// The number at the start of a text, and the rest.
fn number(text: &str) -> Option<(u64, &str)> {
    let rest = text.trim_start_matches(|next: char| next.is_ascii_digit());
    Some((text[..text.len() - rest.len()].parse().ok()?, rest))
}

/// The length of the JSON string at the start of a text. That of its quote if it was cut off.
fn quoted_length(text: &str) -> usize {
    let mut strings = serde_json::Deserializer::from_str(text).into_iter::<serde::de::IgnoredAny>();
    if matches!(strings.next(), Some(Ok(_))) { strings.byte_offset() } else { 1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_indices_change() {
        let labels = Labels::from_iter([700, 701, 730, 730, 790]);
        for (text, expected) in [
            ("read -> 1 (op 4), 2 times", "read -> 1 (op 790), 2 times"),
            ("ops 0 and 4 overlap, unlike ops 1 to 2", "ops 700 and 790 overlap, unlike ops 701 to 730"),
            ("T1 (events 0-1) and T2 (events 2-3)", "T1 (events 700-701) and T2 (events 730)"),
            (r#"pop 1 found "op 1 \" op 2" (op 1)"#, r#"pop 1 found "op 1 \" op 2" (op 701)"#),
            ("3 ops and 4 events", "3 ops and 4 events"),
        ] {
            assert_eq!(relabelled(text, &labels), expected);
        }
    }
}

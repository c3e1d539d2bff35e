//! Reads a whole history of Jepsen's.

use std::io::BufRead;

use rashomon_core::json::LongNumbers;
use rashomon_core::{History, HistoryError};

use super::{Entry, OpParser, OpReader, invocations, text, values};
use crate::formats::source::read_text;
use crate::formats::unknown_fields::doubt;
use crate::formats::{Format, Recording};
use crate::memory::Allowance;
use crate::scan::Notation;

/// Reads a history in one of the formats of Jepsen, which Porcupine's test data also has.
pub(in crate::formats) fn read(
    source: impl BufRead,
    format: Format,
    allowance: &Allowance,
) -> Result<Recording, HistoryError> {
    let notation = if format == Format::JepsenJson { Notation::Json } else { Notation::Edn };
    let (mut parser, mut notes) = (OpParser::new(notation), Vec::new());
    let (mut entries, numbers) = match format {
        Format::JepsenText | Format::JepsenLog | Format::PorcupineEtcd => {
            text::read(source, format, &mut notes, allowance)?
        }
        _ => read_maps(&read_text(allowance.charge(source, 1))?, notation, &mut parser, allowance)?,
    };
    let do_indices_grow = entries.iter().filter_map(|entry| entry.index).is_sorted_by(|one, next| one < next);
    if !do_indices_grow {
        notes.push("the indices of the ops do not grow, and were ignored".to_owned());
    }
    let mut next = 0;
    for entry in &mut entries {
        let index = entry.index.filter(|_| do_indices_grow).unwrap_or(next);
        (entry.index, next) = (Some(index), index.saturating_add(1));
    }
    let has_times = entries.iter().all(|entry| entry.has_time || !entry.is_client());
    invocations::complete(&mut entries, notation, &mut notes)?;
    values::interpret(&mut entries, format, &mut notes)?;
    let lines: Vec<usize> = entries.iter().map(|entry| entry.line).collect();
    let candidates =
        (0..).zip(&mut entries).filter_map(|(index, entry)| Some((index, entry.unknown.take()?)));
    let candidates = candidates.collect();
    // An invocation that was added has the index of its completion.
    let labels = entries.iter().filter_map(|entry| entry.index).collect();
    let ops = entries.into_iter().map(|entry| entry.op).collect();
    let history = History::with_lines(ops, &lines)?.with_labels(labels);
    let mut recording =
        Recording::new(history, format, notes, parser.unknown_fields.left_out().into_iter().collect());
    recording.has_times &= has_times;
    recording.doubt = doubt(&recording.history, &candidates, notation.prefix());
    Ok(recording.with_long_numbers(&numbers))
}

/// Reads a sequence of maps, or maps one after another.
fn read_maps(
    text: &str,
    notation: Notation,
    parser: &mut OpParser,
    allowance: &Allowance,
) -> Result<(Vec<Entry>, LongNumbers), HistoryError> {
    let mut reader = OpReader::new(text, notation);
    let mut entries = Vec::new();
    while let Some((line, fields)) = reader.next_op()? {
        entries.push(parser.entry(fields, line, entries.len())?.within(allowance)?);
    }
    Ok((entries, reader.numbers))
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;

    use crate::formats::{Format, Recording, read};

    /// Reads operations of one process. Each is an `f` and a value, and after `->` its result if that
    /// differs.
    fn recording(operations: &[&str]) -> Result<Recording, String> {
        let mut text = String::new();
        for operation in operations {
            let (f, values) = operation.split_once(' ').unwrap();
            let (argument, result) = values.split_once(" -> ").unwrap_or((values, values));
            for (kind, value) in [("invoke", argument), ("ok", result)] {
                writeln!(text, "{{:process 0 :type :{kind} :f :{f} :value {value}}}").unwrap();
            }
        }
        read(Format::JepsenEdn, &text).map_err(|error| error.to_string())
    }

    fn doubt(operations: &[&str]) -> String {
        recording(operations).unwrap().doubt.unwrap_or_default()
    }

    #[test]
    fn a_bare_dequeue_shows_that_values_are_no_pairs() {
        let has_key = |dequeue| {
            recording(&["enqueue [1 [[:put :x 2]]]", dequeue]).unwrap().history.ops()[0].key.is_some()
        };
        assert_eq!(["dequeue nil", "dequeue [1 nil]"].map(has_key), [false, true]);
    }

    #[test]
    fn a_cr_in_a_string_ends_no_line() {
        let recording = recording(&["write \"a\rb\""]).unwrap();
        assert_eq!(recording.history.ops()[0].value, "a\rb");
    }

    #[test]
    fn keys_that_would_merge_are_refused() {
        let error = recording(&["write [1 1]", "write [\"1\" 2]", "read [1 nil]"]).err().unwrap();
        assert!(error.contains("line 3") && error.contains("the keys 1 and \"1\""), "{error}");
    }

    #[test]
    fn half_a_character_is_refused_in_values_and_keys() {
        assert!(recording(&[r#"write 1 :error "bad \ud83d""#]).is_ok());
        for operation in [r#"write ["\ud83d\u0041"]"#, r#"write {"\ude01" 1}"#, r#"write 1 :key "\ud83d""#] {
            assert!(recording(&[operation]).err().unwrap().contains("is only half of a character"));
        }
    }

    #[test]
    fn results_in_an_unknown_field_raise_doubt() {
        assert!(doubt(&["txn [[:r 1 nil]] -> [[:r 1 nil]] :result [[:r 1 [1]]]"]).contains("`:result`"));
        assert_eq!(doubt(&["txn [[:r 1 nil]] -> [[:r 1 [1]]] :raw [[:r 1 [1]]]"]), "");
        let after_a_read = |read| doubt(&["write 1", "write 2", "read nil -> 2", read]);
        assert!(after_a_read("read nil -> nil :result 1").contains("`:result`"));
        assert_eq!(after_a_read("read nil -> nil :debug \"not found\""), "");
    }

    #[test]
    fn keys_in_an_unknown_field_raise_doubt() {
        for (fields, could_be_key) in [
            ([":znode 1", ":znode 2", ":znode 1", ":znode 2"], true),
            ([":reg [:t 0]", ":reg [:t 1]", ":reg [:t 0]", ":reg [:t 1]"], true),
            (["", ":reg 1", "", ":reg 1"], true),
            (["", "", ":level 1", ":level 1"], false),
            (["", "", "", ":phase :final"], false),
            (["", ":id 1", "", ":id 2"], false),
            ([":viaHostname 1", ":viaHostname 2", ":viaHostname 1", ":viaHostname 2"], false),
            ([":retry-key 1", ":retry-key 2", ":retry-key 3", ":retry-key 4"], false),
        ] {
            let [a, b, c, d] = fields;
            let reads = [c, d].map(|field| format!("read nil {field} -> 1 {field}"));
            let doubt = doubt(&[&format!("write 1 {a}"), &format!("write 2 {b}"), &reads[0], &reads[1]]);
            assert_eq!(doubt.contains("no `:key`"), could_be_key, "{fields:?}");
        }
    }
}

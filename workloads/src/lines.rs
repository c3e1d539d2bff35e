//! Supplies the lines of text that a stream job with a user's functions processes, and collects its output.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use rashomon_core::Value;
use serde_json::json;

use crate::batch::jobs::sample_text;

/// The most bytes of JSON in a line. Several records must fit into one message.
const MAX_LINE: usize = 800;

/// Returns the keys and values of a line, each as JSON text.
pub type FlatMap = fn(&str) -> Result<Vec<(String, String)>, String>;

#[derive(Debug)]
pub(crate) struct Lines {
    flat_map: FlatMap,
    text: Vec<String>,
    /// The outputs that were not read yet, each as a record id and the position of a key-value pair in that
    /// record.
    awaited: BTreeSet<(u64, u64)>,
    /// The outputs read so far, by key and by their number within that key.
    outputs: BTreeMap<(String, u64), String>,
}

/// Whether a value is `[key, n, id, position, output]`.
pub(crate) fn is_processed(row: &Value) -> bool {
    row[0].is_string()
        && (1..4).all(|field| row[field].is_u64())
        && row[4].is_string()
        && row.get(5).is_none()
}

impl Lines {
    pub(crate) fn new(flat_map: FlatMap) -> Lines {
        let text = sample_text().concat().lines().map(str::to_owned).collect();
        Lines { flat_map, text, awaited: BTreeSet::new(), outputs: BTreeMap::new() }
    }

    /// Counts the key-value pairs that the user's `flat_map` makes of a line. Fails if the line is too long
    /// for a record, or if the function fails.
    fn count_pairs(&self, line: &str) -> Result<u64, String> {
        if json!(line).to_string().len() > MAX_LINE {
            return Err(format!("a line has at most {MAX_LINE} bytes"));
        }
        Ok((self.flat_map)(line)?.len() as u64)
    }

    pub(crate) fn set_text(&mut self, text: &str) -> Result<(), String> {
        for (line, number) in text.lines().zip(1_u64..) {
            self.count_pairs(line).map_err(|reason| format!("line {number}: {reason}"))?;
        }
        self.text = text.lines().map(str::to_owned).collect();
        if self.text.is_empty() { Err("the text has no line".to_owned()) } else { Ok(()) }
    }

    /// Returns the line for the new record `id`, and starts waiting for its outputs. After the last line, the
    /// text begins again.
    pub(crate) fn take(&mut self, id: u64) -> &str {
        let line = &self.text[(id - 1) as usize % self.text.len()];
        let pairs = self.count_pairs(line).unwrap_or(0);
        self.awaited.extend((0..pairs).map(|position| (id, position)));
        line
    }

    /// Starts waiting for the outputs of a record whose line a user entered in `rashomon shell`.
    pub(crate) fn adopt(&mut self, id: u64, line: &str) -> Result<(), String> {
        self.awaited.extend((0..self.count_pairs(line)?).map(|position| (id, position)));
        Ok(())
    }

    /// Stops waiting for a record that may not be in the input.
    pub(crate) fn forget(&mut self, id: u64) {
        self.awaited.extract_if((id, 0)..=(id, u64::MAX), |_| true).for_each(drop);
    }

    pub(crate) fn is_waiting(&self) -> bool {
        !self.awaited.is_empty()
    }

    pub(crate) fn on_processed(&mut self, row: &Value) {
        let [number, id, position] = [1, 2, 3].map(|field| row[field].as_u64().unwrap_or_default());
        let [key, output] = [0, 4].map(|field| row[field].as_str().unwrap_or_default().to_owned());
        self.awaited.remove(&(id, position));
        self.outputs.insert((key, number), output);
    }

    /// One line for each output, after its key and a tab. The outputs of a key are in their order.
    pub(crate) fn format_outputs(&self) -> String {
        self.outputs.iter().fold(String::new(), |mut text, ((key, _), output)| {
            let _ = writeln!(text, "{key}\t{output}");
            text
        })
    }
}

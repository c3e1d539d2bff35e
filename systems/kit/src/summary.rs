//! Short forms of lists, maps and values, for [`describe`](rashomon_core::Node::describe) and for logs.
//!
//! Only the items that are shown are computed, so the cost does not depend on the size of a collection.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Display, Write};

use rashomon_core::Gather;
use serde_json::{Map, Value};

/// Maximum number of items that a summary shows.
const MAX_ITEMS: usize = 5;
/// Maximum length of an item in bytes.
const MAX_BYTES: usize = 80;

/// The first few items, and the number of the others: `["n1", "n2", "n3", "n4", "n5", "and 2 more"]`.
///
/// If the iterator does not know its length, as after `filter`, the list ends with `and more`.
pub fn few(items: impl IntoIterator<Item = impl Display>) -> Value {
    let mut items = items.into_iter();
    let mut shown: Vec<String> = items.by_ref().take(MAX_ITEMS).map(brief).collect();
    shown.extend(remainder(items).map(|more| format!("and {more}")));
    shown.into()
}

/// The first few entries of a map, and the number of the others: `{"n1": 7, "n2": 9, "…": "2 more"}`.
pub fn few_entries(entries: impl IntoIterator<Item = (impl Display, impl Into<Value>)>) -> Value {
    let mut entries = entries.into_iter();
    let mut shown: Map<String, Value> =
        entries.by_ref().take(MAX_ITEMS).map(|(key, value)| (brief(key), value.into())).gather();
    shown.extend(remainder(entries).map(|more| ("…".to_owned(), more.into())));
    shown.into()
}

fn remainder(mut items: impl Iterator) -> Option<String> {
    let (min, max) = items.size_hint();
    items.next().map(|_| if max == Some(min) { format!("{min} more") } else { "more".to_owned() })
}

/// A value as a string, which ends in `…` if it is too long. `leader.map(brief)` gives `"n2"` or `null`.
pub fn brief(value: impl Display) -> String {
    let mut prefix = Prefix { text: String::new(), room: MAX_BYTES };
    if write!(prefix, "{value}").is_err() {
        prefix.text.push('…');
    }
    prefix.text
}

/// A writer that fails when it is full, which stops the formatting of a long value.
struct Prefix {
    text: String,
    room: usize,
}

impl Write for Prefix {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        let fits = &part[..part.floor_char_boundary(self.room)];
        self.text.push_str(fits);
        self.room -= fits.len();
        if fits.len() == part.len() { Ok(()) } else { Err(fmt::Error) }
    }
}

/// The last few keys that came into use. A node with many keys describes only these.
#[derive(Debug, Default)]
pub struct RecentKeys(VecDeque<String>);

impl RecentKeys {
    /// Records the use of a key. A new key replaces the oldest one.
    pub fn touch(&mut self, key: &str) {
        if self.0.iter().all(|other| other != key) {
            self.0.truncate(MAX_ITEMS - 1);
            self.0.push_front(key.to_owned());
        }
    }

    /// The keys, the newest first.
    pub fn keys(&self) -> impl Iterator<Item = &String> {
        self.0.iter()
    }

    /// A map from each of these keys to one field of its entry in `table`.
    pub fn describe<T, V: Into<Value>>(&self, table: &BTreeMap<String, T>, field: impl Fn(&T) -> V) -> Value {
        few_entries(self.0.iter().filter_map(|key| Some((key, field(table.get(key)?)))))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_long_list_says_how_much_is_left_out() {
        assert_eq!(few(1..=5), json!(["1", "2", "3", "4", "5"]));
        assert_eq!(few(1..=7), json!(["1", "2", "3", "4", "5", "and 2 more"]));
        assert_eq!(few((1..u64::MAX).filter(|number| number % 2 == 0))[5], "and more");
    }

    #[test]
    fn a_large_map_says_how_much_is_left_out() {
        let squares = few_entries((1..=6).map(|number| (number, number * number)));
        assert_eq!(squares, json!({"1": 1, "2": 4, "3": 9, "4": 16, "5": 25, "…": "1 more"}));
    }

    #[test]
    fn a_long_value_is_cut_between_characters() {
        assert_eq!(brief("x".repeat(80)), "x".repeat(80));
        assert_eq!(brief(json!("é".repeat(100))), format!("\"{}…", "é".repeat(39)));
    }

    #[test]
    fn a_new_key_replaces_the_oldest() {
        let table = (1..=9).map(|number: u32| (number.to_string(), number)).collect();
        let mut recent = RecentKeys::default();
        for key in ["1", "2", "3", "3", "4", "5", "9"] {
            recent.touch(key);
        }
        assert_eq!(
            recent.describe(&table, |number| *number),
            json!({"2": 2, "3": 3, "4": 4, "5": 5, "9": 9})
        );
    }
}

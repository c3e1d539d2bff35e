//! Rows, and the functions that tasks apply to them.

use rashomon_core::Seed;
use serde::{Deserialize, Serialize};

use crate::functions::Pair;

/// A key with its values. Depending on the job, that is a number with the ids of its input rows, a word with
/// its count, or the user's key and values as JSON. In a file, a row is one line of tab-separated fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    pub(super) key: String,
    pub(super) values: Vec<String>,
}

impl From<Pair> for Row {
    fn from((key, value): Pair) -> Row {
        Row { key, values: vec![value] }
    }
}

impl Row {
    pub(super) fn write(&self, file: &mut String) {
        file.push_str(&self.key);
        for value in &self.values {
            file.extend(["\t", value]);
        }
        file.push('\n');
    }

    /// The values as numbers, or `None` if any of them is not a number.
    pub(super) fn numbers(&self) -> Option<Vec<u64>> {
        self.values.iter().map(|value| value.parse().ok()).collect()
    }

    /// The count of a word.
    pub(super) fn count(&self) -> u64 {
        self.values[0].parse().expect("only counts are added")
    }

    pub(super) fn hash(&self, partitions: usize) -> usize {
        (Seed(0).split(&self.key).0 % partitions as u64) as usize
    }
}

/// The rows of a file.
pub(super) fn parse(file: &str) -> impl Iterator<Item = Row> {
    file.lines().map(|line| {
        let mut fields = line.split('\t');
        let key = fields.next().unwrap_or_default().to_owned();
        Row { key, values: fields.map(str::to_owned).collect() }
    })
}

/// The map function of the word count. Words are separated by `[:space:]` of the C locale.
pub(super) fn words(text: &str) -> impl Iterator<Item = Row> {
    let words = text.split([' ', '\t', '\n', '\x0b', '\x0c', '\r']).filter(|word| !word.is_empty());
    words.map(|word| Row { key: word.to_owned(), values: vec!["1".to_owned()] })
}

/// A reduce function. Each is associative and commutative, so it also serves as the combiner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reduce {
    Concatenate,
    Sum,
}

impl Reduce {
    /// Sorts the rows by key, and merges the rows of each key into one.
    pub(super) fn apply(self, rows: &mut Vec<Row>) {
        rows.sort_by(|one, two| one.key.cmp(&two.key));
        rows.dedup_by(|row, first| {
            let is_same = row.key == first.key;
            match self {
                Reduce::Concatenate if is_same => first.values.append(&mut row.values),
                Reduce::Sum if is_same => first.values[0] = (first.count() + row.count()).to_string(),
                Reduce::Concatenate | Reduce::Sum => {}
            }
            is_same
        });
    }
}

/// Leaves one row for each key that both sides have, with the ids of both.
pub(super) fn join(left: &mut Vec<Row>, mut right: Vec<Row>) {
    Reduce::Concatenate.apply(left);
    Reduce::Concatenate.apply(&mut right);
    left.retain_mut(|row| {
        let found = right.binary_search_by(|other| other.key.cmp(&row.key));
        found.map(|position| row.values.append(&mut right[position].values)).is_ok()
    });
}

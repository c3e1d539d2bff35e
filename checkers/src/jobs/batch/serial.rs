//! Computes the expected output of a batch job serially, and compares the real output with it.

use std::collections::BTreeMap;

use rashomon_core::Value;
use serde::Deserialize;

use crate::jobs::Span;

/// Maximum number of ids in a job that the checker recomputes.
const MAX_IDS: u64 = 1 << 20;
/// The characters that separate words: `[:space:]` of the C locale.
const SPACES: [char; 6] = [' ', '\t', '\n', '\x0b', '\x0c', '\r'];

/// Keys with their ids.
type Rows = Vec<(u64, Vec<u64>)>;
/// The name of an anomaly, and the end of a sentence about the output.
type Difference = (&'static str, String);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Key(u64),
    Group,
    Join(u64),
}

/// What a job computes.
#[derive(PartialEq, Eq)]
pub(super) enum Program {
    Rows(u64, Vec<Step>),
    /// Counts the words in the first `parts` parts of a file.
    Words {
        file: u64,
        parts: u64,
    },
    /// Runs the user's functions on the lines in the first `parts` parts of a file.
    Lines {
        file: u64,
        parts: u64,
    },
}

/// What jobs can read.
#[derive(Default)]
pub(super) struct Inputs<'t> {
    /// The text of each file and part.
    pub(super) parts: BTreeMap<(u64, u64), &'t str>,
    /// For each file and part, the first upload that was not refused, or else a refused upload. The flag is
    /// true if it was refused.
    pub(super) uploads: BTreeMap<(u64, u64), (Span, bool)>,
    /// The result of the user's functions for a file and a number of parts.
    pub(super) pairs: BTreeMap<(u64, u64), Output>,
    /// The results of the jobs that other jobs read in a join, by job id. Their rows are grouped by key.
    results: BTreeMap<u64, Rows>,
}

impl<'t> Inputs<'t> {
    /// The first parts of a file, if all are known.
    pub(super) fn texts(&self, file: u64, parts: u64) -> Option<Vec<&'t str>> {
        (0..parts).map(|part| self.parts.get(&(file, part)).copied()).collect()
    }

    pub(super) fn add_result(&mut self, job: u64, result: Output) {
        if let Output::Rows(mut rows) = result {
            group(&mut rows);
            self.results.insert(job, rows);
        }
    }
}

impl Program {
    pub(super) fn parse(job: &Value) -> Option<Program> {
        if let Some(file) = job["file"].as_u64() {
            let (parts, has_functions) = (job["splits"].as_u64()?, job["steps"][0][0] == "functions");
            return Some(if has_functions {
                Program::Lines { file, parts }
            } else {
                Program::Words { file, parts }
            });
        }
        let mut steps = Vec::new();
        for step in job["steps"].as_array()? {
            match (step[0].as_str()?, step[1].as_u64()) {
                ("key", Some(modulus @ 1..)) => steps.push(Step::Key(modulus)),
                ("group", _) => steps.push(Step::Group),
                ("join", Some(other)) => steps.push(Step::Join(other)),
                ("repartition" | "cache", _) => {}
                _ => return None,
            }
        }
        Some(Program::Rows(job["rows"].as_u64().filter(|rows| *rows <= MAX_IDS)?, steps))
    }

    /// The jobs whose results it reads.
    pub(super) fn joined(&self) -> impl Iterator<Item = u64> {
        let steps = if let Program::Rows(_, steps) = self { &steps[..] } else { &[] };
        steps.iter().filter_map(|step| if let Step::Join(other) = step { Some(*other) } else { None })
    }

    /// Computes the expected output of the job. Returns `None` if an input is unknown, or there are too many
    /// rows.
    pub(super) fn run(&self, inputs: &Inputs<'_>) -> Option<Output> {
        match self {
            Program::Rows(count, steps) => Some(Output::Rows(run_steps(*count, steps, inputs)?).sorted()),
            Program::Lines { file, parts } => inputs.pairs.get(&(*file, *parts)).cloned(),
            Program::Words { file, parts } => {
                let texts = inputs.texts(*file, *parts);
                let words =
                    texts?.into_iter().flat_map(|text| text.split(SPACES)).filter(|word| !word.is_empty());
                let counts = tally(words.map(|word| (word, 1)));
                Some(Output::Counts(
                    counts.into_iter().map(|(word, count)| (word.to_owned(), count)).collect(),
                ))
            }
        }
    }
}

fn count_ids(rows: &Rows) -> u64 {
    rows.iter().map(|(_, ids)| ids.len() as u64).sum()
}

fn group(rows: &mut Rows) {
    rows.sort_unstable();
    rows.dedup_by(|row, first| {
        if row.0 == first.0 {
            first.1.append(&mut row.1);
        }
        row.0 == first.0
    });
}

fn run_steps(count: u64, steps: &[Step], inputs: &Inputs<'_>) -> Option<Rows> {
    let mut rows: Rows = (0..count).map(|id| (id, vec![id])).collect();
    for step in steps {
        match *step {
            Step::Key(modulus) => rows.iter_mut().for_each(|(key, _)| *key %= modulus),
            Step::Group => group(&mut rows),
            Step::Join(other) => {
                let other = inputs
                    .results
                    .get(&other)
                    .filter(|other| count_ids(other) + count_ids(&rows) <= MAX_IDS)?;
                group(&mut rows);
                rows.retain_mut(|(key, ids)| {
                    other
                        .binary_search_by_key(key, |row| row.0)
                        .map(|found| ids.extend(&other[found].1))
                        .is_ok()
                });
            }
        }
    }
    Some(rows)
}

/// The output of a job. It is sorted, since order does not matter.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Output {
    Rows(Rows),
    Counts(Vec<(String, u64)>),
    /// Keys and values as JSON text.
    Pairs(Vec<(String, String)>),
}

/// An element of an output, viewed as a multiset.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Item<'o> {
    Id { key: u64, id: u64 },
    Word(&'o str),
    Pair { key: &'o str, value: &'o str },
}

impl Item<'_> {
    fn describe(self, found: u64, expected: u64) -> String {
        match (self, found, expected) {
            (Item::Id { key, id }, 0, _) => {
                format!("lacks id {id}, which a serial run has in group {key}")
            }
            (Item::Id { key, id }, _, 0) => {
                format!("has id {id} in group {key}, which a serial run does not")
            }
            (Item::Id { key, id }, ..) => {
                format!(
                    "has id {id} (in group {key}) {}; a serial run has it {}",
                    times(found),
                    times(expected)
                )
            }
            (Item::Pair { key, value }, 0, _) => {
                format!("lacks {value:.80} for the key {key:.80}, which a serial run has")
            }
            (Item::Pair { key, value }, _, 0) => {
                format!("has {value:.80} for the key {key:.80}, which a serial run does not")
            }
            (Item::Pair { key, value }, ..) => {
                format!(
                    "has {value:.80} for the key {key:.80} {}; a serial run has it {}",
                    times(found),
                    times(expected)
                )
            }
            (Item::Word(word), 0, _) => {
                format!("lacks the word `{word}`, which the text has {}", times(expected))
            }
            (Item::Word(word), _, 0) => format!("has the word `{word}`, which is not in the text"),
            (Item::Word(word), ..) => {
                format!("counts the word `{word}` {}; the text has it {}", times(found), times(expected))
            }
        }
    }
}

fn times(count: u64) -> String {
    match count {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        _ => format!("{count} times"),
    }
}

impl Output {
    /// The result of an operation `output`, `counts` or `pairs`.
    pub(super) fn parse(f: &str, result: &Value) -> Option<Output> {
        let output = match f {
            "output" => Vec::deserialize(result).map(Output::Rows),
            "counts" => Vec::deserialize(result).map(Output::Counts),
            _ => Vec::deserialize(result).map(Output::Pairs),
        };
        output.ok().map(Output::sorted)
    }

    fn sorted(mut self) -> Output {
        match &mut self {
            Output::Rows(rows) => {
                for (_, ids) in rows.iter_mut() {
                    ids.sort_unstable();
                }
                rows.sort_unstable();
            }
            Output::Counts(counts) => counts.sort_unstable(),
            Output::Pairs(pairs) => pairs.sort_unstable(),
        }
        self
    }

    /// The number of ids in each row, the count of each word, or 1 for each pair.
    fn sizes(&self) -> Vec<u64> {
        match self {
            Output::Rows(rows) => rows.iter().map(|(_, ids)| ids.len() as u64).collect(),
            Output::Counts(counts) => counts.iter().map(|(_, count)| *count).collect(),
            Output::Pairs(pairs) => vec![1; pairs.len()],
        }
    }

    fn items(&self) -> BTreeMap<Item<'_>, u64> {
        match self {
            Output::Rows(rows) => tally(
                rows.iter().flat_map(|(key, ids)| ids.iter().map(|id| (Item::Id { key: *key, id: *id }, 1))),
            ),
            Output::Counts(counts) => tally(counts.iter().map(|(word, count)| (Item::Word(word), *count))),
            Output::Pairs(pairs) => tally(pairs.iter().map(|(key, value)| (Item::Pair { key, value }, 1))),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sizes().is_empty()
    }

    /// The value that a job's counter must have if this is its output: the total number of ids, words or
    /// pairs.
    pub(super) fn counter(&self) -> u64 {
        self.sizes().iter().sum()
    }

    pub(super) fn bytes(&self) -> usize {
        match self {
            Output::Rows(rows) => size_of_val(&rows[..]) + 16 * count_ids(rows) as usize,
            Output::Counts(counts) => counts.iter().map(|(word, _)| 48 + word.len()).sum(),
            Output::Pairs(pairs) => pairs.iter().map(|(key, value)| 64 + key.len() + value.len()).sum(),
        }
    }

    /// Compares a read with this result: the first lost item, the first duplicate, and the first unexpected
    /// item. Only a complete output can lose items. Returns `None` if the read has another kind of output.
    pub(super) fn differences(&self, read: &Output, is_complete: bool) -> Option<Vec<Difference>> {
        let mut differences: Vec<Difference> = Vec::new();
        if self == read || !is_complete && read.is_empty() {
            return Some(differences);
        } else if std::mem::discriminant(self) != std::mem::discriminant(read) {
            return None;
        }
        let (expected, found) = (self.items(), read.items());
        for item in expected.keys().chain(found.keys()) {
            let [expected, found] = [&expected, &found].map(|counts| counts.get(item).copied().unwrap_or(0));
            let name = match expected {
                0 if found > 0 => "wrong-rows",
                _ if found > expected => "duplicate",
                _ if found < expected && is_complete => "lost",
                _ => continue,
            };
            if differences.iter().all(|(other, _)| *other != name) {
                differences.push((name, item.describe(found, expected)));
            }
        }
        if differences.is_empty() && read.sizes().contains(&0) {
            differences.push(("wrong-rows", "has an empty row".to_owned()));
        } else if differences.is_empty() && is_complete {
            let what = "has the right content, divided into other rows than in a serial run";
            differences.push(("wrong-rows", what.to_owned()));
        }
        Some(differences)
    }
}

fn tally<T: Ord>(items: impl Iterator<Item = (T, u64)>) -> BTreeMap<T, u64> {
    let mut counts = BTreeMap::new();
    for (item, count) in items {
        let sum: &mut u64 = counts.entry(item).or_default();
        *sum = sum.saturating_add(count);
    }
    counts
}

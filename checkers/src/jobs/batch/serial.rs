//! The serial run of a job, and how an output differs from it.

use std::collections::BTreeMap;

use rashomon_core::Value;

/// The most ids of a job that the checker computes.
const MAX_IDS: u64 = 1 << 20;

/// Keys with their ids.
pub(super) type Rows = Vec<(u64, Vec<u64>)>;
pub(super) type Counts = BTreeMap<String, u64>;
/// The name of an anomaly, and the end of a sentence about the output.
pub(super) type Difference = (&'static str, String);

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
    /// The words in so many parts of a file.
    Words {
        file: u64,
        parts: u64,
    },
}

impl Program {
    pub(super) fn parse(job: &Value) -> Option<Program> {
        if let Some(file) = job["file"].as_u64() {
            return Some(Program::Words { file, parts: job["splits"].as_u64()? });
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
}

pub(super) fn count_ids(rows: &Rows) -> u64 {
    rows.iter().map(|(_, ids)| ids.len() as u64).sum()
}

pub(super) fn group(rows: &mut Rows) {
    rows.sort_unstable();
    rows.dedup_by(|row, first| {
        if row.0 == first.0 {
            first.1.append(&mut row.1);
        }
        row.0 == first.0
    });
}

/// Runs the steps. `joined` has the grouped results of other jobs. Returns `None` if one is unknown, or the
/// rows are too many.
pub(super) fn run<'r>(count: u64, steps: &[Step], joined: &dyn Fn(u64) -> Option<&'r Rows>) -> Option<Rows> {
    let mut rows: Rows = (0..count).map(|id| (id, vec![id])).collect();
    for step in steps {
        match *step {
            Step::Key(modulus) => rows.iter_mut().for_each(|(key, _)| *key %= modulus),
            Step::Group => group(&mut rows),
            Step::Join(other) => {
                let other = joined(other).filter(|other| count_ids(other) + count_ids(&rows) <= MAX_IDS)?;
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

/// The first id that is lost, the first duplicate, and the first that does not belong. Order does not matter.
pub(super) fn compare_rows(mut expected: Rows, mut found: Rows) -> Vec<Difference> {
    for rows in [&mut expected, &mut found] {
        for (_, ids) in rows.iter_mut() {
            ids.sort_unstable();
        }
        rows.sort_unstable();
    }
    if expected == found {
        return Vec::new();
    }
    let ids = |rows: &Rows| {
        tally(
            rows.iter()
                .flat_map(|(key, ids)| ids.iter().map(move |id| (format!("id {id} under key {key}"), 1))),
        )
    };
    differences(&ids(&expected), &ids(&found), "")
}

pub(super) fn compare_counts(expected: &Counts, found: Vec<(String, u64)>) -> Vec<Difference> {
    let (rows, found) = (found.len(), tally(found.into_iter()));
    if rows == expected.len() && found == *expected { Vec::new() } else { differences(expected, &found, "`") }
}

/// Words are separated by `[:space:]` of the C locale.
pub(super) fn count_words(parts: &[&String]) -> Counts {
    let words = parts.iter().flat_map(|part| part.split([' ', '\t', '\n', '\x0b', '\x0c', '\r']));
    tally(words.filter(|word| !word.is_empty()).map(|word| (word.to_owned(), 1)))
}

fn tally(items: impl Iterator<Item = (String, u64)>) -> Counts {
    let mut counts = Counts::new();
    for (item, count) in items {
        let sum = counts.entry(item).or_default();
        *sum = sum.saturating_add(count);
    }
    counts
}

/// Explains an output that is known to be wrong.
fn differences(expected: &Counts, found: &Counts, quote: &str) -> Vec<Difference> {
    let mut differences: Vec<Difference> = Vec::new();
    for item in expected.keys().chain(found.keys()) {
        let [expected, found] = [expected, found].map(|counts| counts.get(item).copied().unwrap_or(0));
        let name = match expected {
            0 => "wrong-rows",
            _ if found < expected => "lost",
            _ => "duplicate",
        };
        if found != expected && differences.iter().all(|(other, _)| *other != name) {
            differences.push((name, format!("has {quote}{item}{quote} {found} times instead of {expected}")));
        }
    }
    if differences.is_empty() {
        differences.push((
            "wrong-rows",
            "has the right content, divided into other rows than in a serial run".to_owned(),
        ));
    }
    differences
}

//! Anti-dependency cycles over predicates: two transactions that each missed what the other inserted.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, History, Kind, Value, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, anomaly, wrong};
use crate::cycle::{self, Edge, Node};
use crate::undecided::Undecided;

/// Finds anti-dependency cycles over predicates (G2 of Adya 1999), in the terms of Jepsen's `adya`.
///
/// Operation: `insert` on a key, with `[a, nil]` or `[nil, b]`. Its transaction first looks, by predicates,
/// for rows with that key in two tables. If there are none, it inserts a row into the first table or into the
/// second. Otherwise it fails. So under serializability, at most one insert of each key can succeed.
///
/// - *G2*: two inserts of a key succeeded, so neither saw the row of the other.
///
/// This is *invalid*. An insert that ended `info` may or may not have happened, so it is never part of an
/// anomaly. Histories without Jepsen's tuples may have the key in the value: `[key, [a, b]]`. *Unknown* if no
/// key with a successful insert was tried more than once.
#[derive(Clone, Copy, Debug, Default)]
pub struct Adya;

/// The key of an insert, as text.
fn key(pair: &Pair<'_>) -> Result<String, String> {
    let row = |value: &Value| match value.as_array().map(Vec::as_slice) {
        Some([a, b]) => a.is_null() != b.is_null(),
        _ => false,
    };
    match (&pair.invoke.key, pair.invoke.value.as_array().map(Vec::as_slice)) {
        (Some(key), Some(_)) if row(&pair.invoke.value) => Ok(key.clone()),
        (None, Some([key, value])) if row(value) => Ok(key.to_string()),
        _ => {
            let value = &pair.invoke.value;
            Err(wrong(
                pair,
                format!("an insert has a key and one of two ids, [a, null] or [null, b], not {value}"),
            ))
        }
    }
}

impl Decide for Adya {
    fn name(&self) -> &'static str {
        "adya"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        // For each key, the number of attempted inserts and the successful inserts.
        let mut keys: BTreeMap<String, (usize, Vec<Pair<'_>>)> = BTreeMap::new();
        for (pair, place) in history.pairs().zip(1_usize..) {
            if pair.invoke.f != "insert" {
                return Err(wrong(&pair, format!("unknown operation `{}`", pair.invoke.f)).into());
            }
            let (tried, succeeded) = keys.entry(key(&pair)?).or_default();
            *tried += 1;
            succeeded.extend((pair.outcome() == Kind::Ok).then_some(pair));
            budget.check(place as u64 - 1, place * size_of::<(String, usize, Vec<Pair<'_>>)>())?;
        }
        let mut anomalies = Anomalies::within(budget);
        for (key, (_, succeeded)) in &keys {
            let [first, second, ..] = succeeded[..] else { continue };
            anomalies.add("G2", || {
                let (one, two) = (first.invoke.index, second.invoke.index);
                let because = format!(
                    "two inserts of key {key} succeeded (ops {one} and {two}), although each had to fail if it saw the row \
                     of the other"
                );
                let missed = |reader: usize, writer: usize, row: &Value| {
                    let (reader, writer) = (cycle::name(reader), cycle::name(writer));
                    let because =
                        format!("{reader} found no row with key {key}, without {row}, which {writer} inserted");
                    Edge::new("rw", Some(key.clone()), because)
                };
                let edges = [missed(0, 1, &second.invoke.value), missed(1, 0, &first.invoke.value)];
                let details = cycle::details(&[&first, &second].map(Node::of), &edges);
                Anomaly { key: Some(key.clone()), ..anomaly("G2", because, vec![first, second], details) }
            });
        }
        let tested = keys.values().filter(|(tried, succeeded)| *tried > 1 && !succeeded.is_empty()).count();
        let legal = keys.values().filter(|(_, succeeded)| succeeded.len() == 1).count();
        let (keys, illegal) = (keys.len(), anomalies.count("G2"));
        let facts = format!("{keys} keys, {legal} with one successful insert, {tested} tried more than once");
        let counts = [("keys", keys), ("legal", legal), ("illegal", illegal), ("tested", tested)];
        let tested = if tested == 0 { Err("") } else { Ok(", and no key has two successful inserts") };
        Ok(anomalies.conclude(self.name(), &["G2"], &facts, tested, &counts))
    }
}

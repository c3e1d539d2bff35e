//! Code shared by the checkers that follow individual values, such as the elements of a set. It groups
//! operations by key, collects anomalies, and determines which reads show a value.

use std::collections::BTreeMap;
use std::fmt::Display;

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, History, Kind, Map, Value, Verdict};
use serde_json::json;

use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::{Budget, Checker};

/// Maximum number of anomalies per name that a verdict describes. The rest are only counted.
pub(crate) const MAX_DESCRIBED: usize = 8;

/// Checkers go key by key, and not in the order of time. So the earliest anomalies are chosen among this
/// many.
pub(crate) const MAX_CANDIDATES: usize = 1000;

/// Maximum number of operations that one anomaly cites.
const MAX_CITED: usize = 100;
/// Maximum number of characters of an explanation.
const MAX_EXPLANATION: usize = 2000;

/// A checker that reads a whole history.
pub(crate) trait Decide: Send + Sync {
    /// See [`Checker::name`].
    fn name(&self) -> &'static str;

    /// Checks a history. The error says why the verdict is unknown.
    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided>;
}

impl<D: Decide> Checker for D {
    fn name(&self) -> &'static str {
        Decide::name(self)
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        self.decide(history, budget).unwrap_or_else(|reason| reason.verdict(Decide::name(self)))
    }
}

/// Groups the operations by key. `add` stores one operation and returns its size in bytes. Fails if an
/// operation is malformed or the budget runs out.
pub(crate) fn by_key<'h, T: Default>(
    history: &'h History,
    budget: &Budget<'_>,
    mut add: impl FnMut(&mut T, Pair<'h>) -> Result<usize, String>,
) -> Result<Vec<T>, Undecided> {
    let mut keys: BTreeMap<Option<&str>, T> = BTreeMap::new();
    let mut bytes = 0_usize;
    for (pair, step) in history.pairs().zip(0..) {
        bytes += add(keys.entry(pair.invoke.key.as_deref()).or_default(), pair)?;
        budget.check(step, bytes)?;
    }
    Ok(keys.into_values().collect())
}

/// Formats the error message for an operation that a checker does not understand.
pub(crate) fn wrong(pair: &Pair<'_>, reason: impl Display) -> String {
    format!("op {}: {reason}", pair.invoke.index)
}

/// The verdict of a history with this anomaly.
pub(crate) fn invalid(checker: &str, anomaly: Anomaly) -> Verdict {
    let summary = format!("{}: {}", anomaly.name, anomaly.because);
    Verdict::invalid(checker, summary, vec![anomaly])
}

/// The anomalies of a history: a count per name, and descriptions of the earliest ones.
#[derive(Debug, Default)]
pub(crate) struct Anomalies {
    /// How many anomalies of each name are described; `None` means [`MAX_DESCRIBED`].
    limit: Option<usize>,
    by_name: BTreeMap<&'static str, (usize, Vec<Anomaly>)>,
}

impl Anomalies {
    /// Creates an empty collection that describes as many anomalies of each name as the budget asks for.
    pub(crate) fn within(budget: &Budget<'_>) -> Anomalies {
        Anomalies::describing(Some(budget.described))
    }

    pub(crate) fn describing(limit: Option<usize>) -> Anomalies {
        Anomalies { limit, ..Anomalies::default() }
    }

    /// Counts an anomaly. Calls `describe` unless there are enough descriptions for `name`.
    pub(crate) fn add(&mut self, name: &'static str, describe: impl FnOnce() -> Anomaly) {
        let (count, described) = self.by_name.entry(name).or_default();
        *count += 1;
        if described.len() < self.limit.unwrap_or(MAX_DESCRIBED).max(MAX_CANDIDATES) {
            described.push(describe());
        }
    }

    /// Records all anomalies of a name: their number, and the descriptions of some.
    pub(crate) fn set(&mut self, name: &'static str, count: usize, described: Vec<Anomaly>) {
        self.by_name.insert(name, (count, described));
    }

    /// Counts an [`anomaly`] that these operations show.
    pub(crate) fn report<'h>(
        &mut self,
        name: &'static str,
        ops: impl IntoIterator<Item = Pair<'h>>,
        because: impl FnOnce() -> String,
    ) {
        self.add(name, || anomaly(name, because(), ops.into_iter().collect(), []));
    }

    /// The number of anomalies with this name.
    pub(crate) fn count(&self, name: &str) -> usize {
        self.by_name.get(name).map_or(0, |(count, _)| *count)
    }

    /// Builds an invalid verdict, or returns `None` if there is no anomaly. `order` lists the anomaly names,
    /// worst first. `facts` is appended to the summary.
    pub(crate) fn verdict(self, checker: &str, order: &[&'static str], facts: &str) -> Option<Verdict> {
        let counts: Map<String, Value> =
            self.by_name.iter().map(|(name, (count, _))| ((*name).to_owned(), json!(count))).collect();
        let listed: Vec<String> = counts.iter().map(|(name, count)| format!("{count} {name}")).collect();
        let rank = |name: &str| order.iter().position(|other| *other == name).unwrap_or(order.len());
        let mut named: Vec<_> = self.by_name.into_iter().collect();
        named.order_by(|(name, _)| rank(name));
        let earliest = |(_, (_, mut described)): (_, (usize, Vec<Anomaly>))| {
            described.order_by(position);
            described.into_iter().take(self.limit.unwrap_or(MAX_DESCRIBED))
        };
        let anomalies: Vec<Anomaly> = named.into_iter().flat_map(earliest).collect();
        let first = anomalies.first()?;
        let summary = format!("{}: {}; {}; {facts}", first.name, first.because, listed.join(", "));
        Some(Verdict::invalid(checker, summary, anomalies).with_stat("anomalies", counts))
    }
}

impl Anomalies {
    /// Builds the verdict, with `counts` as statistics. `order` lists the anomaly names, worst first. If
    /// there is no anomaly, `tested` decides. `Ok` gives a valid verdict, and holds a suffix for its summary.
    /// `Err` gives an unknown verdict, and says why the history tested too little.
    pub(crate) fn conclude(
        self,
        checker: &str,
        order: &[&'static str],
        facts: &str,
        tested: Result<&str, &str>,
        counts: &[(&str, usize)],
    ) -> Verdict {
        let verdict = self.verdict(checker, order, facts).unwrap_or_else(|| match tested {
            Ok(more) => Verdict::valid(checker, format!("{facts}{more}")),
            Err("") => Verdict::vacuous(checker, facts),
            Err(reason) => Verdict::vacuous(checker, &format!("{reason}; {facts}")),
        });
        counts.iter().fold(verdict, |verdict, (name, count)| verdict.with_stat(name, *count))
    }
}

/// An anomaly that these operations show. The last of them is the one whose result is impossible, given the
/// others.
///
/// A verdict may describe thousands of anomalies, so each has a bounded size. Of many operations, it cites
/// only the first and the last ones.
pub(crate) fn anomaly(
    name: &str,
    mut because: String,
    mut ops: Vec<Pair<'_>>,
    details: impl IntoIterator<Item = (String, Value)>,
) -> Anomaly {
    let mut details: Map<String, Value> = details.into_iter().collect();
    if let Some(last) = ops.last().filter(|last| last.outcome() == Kind::Ok && !details.contains_key("edges"))
    {
        details.entry("illegal").or_insert(last.invoke.index.into());
    }
    if let Some((end, _)) = because.char_indices().nth(MAX_EXPLANATION) {
        because = format!("{}...", &because[..end]);
    }
    if ops.len() > MAX_CITED {
        ops.drain(MAX_CITED / 2..ops.len() - MAX_CITED / 2);
    }
    ops.order_by(|pair| pair.invoke.index);
    ops.dedup_by_key(|pair| pair.invoke.index);
    let both = |pair: &Pair<'_>| [Some(pair.invoke.index), pair.completion.map(|op| op.index)];
    let mut events: Vec<u64> = ops.iter().flat_map(both).flatten().collect();
    events.sort_unstable();
    Anomaly {
        name: name.to_owned(),
        key: ops.first().and_then(|pair| pair.invoke.key.clone()),
        events,
        evidence: Vec::new(),
        because,
        details,
    }
}

/// The invocation index of the operation whose result is impossible, if an anomaly names one.
pub(crate) fn culprit(anomaly: &Anomaly) -> Option<u64> {
    let named = anomaly.details.get("illegal")?;
    named.as_u64().or_else(|| named[0].as_u64())
}

/// Where an anomaly shows in the history: at its culprit, or else at its last event.
pub(crate) fn position(anomaly: &Anomaly) -> u64 {
    culprit(anomaly).or(anomaly.events.last().copied()).unwrap_or(u64::MAX)
}

/// The index of the operation's completion, or `u64::MAX` if it has none.
pub(crate) fn completed(pair: &Pair<'_>) -> u64 {
    pair.completion.map_or(u64::MAX, |op| op.index)
}

/// Checks a read that shows the value of `write`. If that write failed, or began only after the read had
/// ended, returns the name of the anomaly and the reason.
pub(crate) fn impossible_read(read: &Pair<'_>, write: &Pair<'_>) -> Option<(&'static str, &'static str)> {
    if write.invoke.index > completed(read) {
        return Some(("future-read", "began only later"));
    }
    (write.outcome() == Kind::Fail).then_some(("G1a", "failed"))
}

/// Which reads show a value that is written once and then stays, such as an element of a set.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Visibility<'h> {
    /// The operation whose completion first proved that the value was written: an acknowledged write, or a
    /// read.
    pub(crate) known: Option<Pair<'h>>,
    /// The last read to complete among those that show the value.
    pub(crate) last_shown: Option<Pair<'h>>,
    /// The last read that misses the value and began after `known` completed.
    pub(crate) last_missing: Option<Pair<'h>>,
    /// The first such read. If the value is lost, the first that began after `last_shown` completed.
    pub(crate) first_missing: Option<Pair<'h>>,
}

impl<'h> Visibility<'h> {
    /// `reads` is in invocation order; `shown` holds the indices of the reads that show the value.
    pub(crate) fn new(
        acknowledged: impl Iterator<Item = Pair<'h>>,
        reads: &[Pair<'h>],
        shown: &[u32],
    ) -> Visibility<'h> {
        let showing = || shown.iter().map(|place| reads[*place as usize]);
        let known = acknowledged.chain(showing()).min_by_key(completed);
        let known_at = known.as_ref().map_or(u64::MAX, completed);
        let later = reads.partition_point(|read| read.invoke.index < known_at);
        // Skip the trailing reads that show the value.
        let mut end = reads.len();
        for place in shown.iter().rev() {
            if *place as usize + 1 != end {
                break;
            }
            end -= 1;
        }
        let last_shown = showing().max_by_key(completed);
        let last_missing = (end > later).then(|| reads[end - 1]);
        let visibility = Visibility { known, last_shown, last_missing, first_missing: None };
        let first = match last_shown.filter(|_| visibility.is_lost()) {
            Some(last) => reads.partition_point(|read| read.invoke.index < completed(&last)).max(later),
            None => later,
        };
        let first_missing = (first..end).find(|place| shown.binary_search(&(*place as u32)).is_err());
        Visibility { first_missing: first_missing.map(|place| reads[place]), ..visibility }
    }

    /// Whether the value was known, then missing, and never shown again.
    pub(crate) fn is_lost(&self) -> bool {
        self.last_missing.is_some_and(|missing| {
            self.last_shown.is_none_or(|shown| completed(&shown) <= missing.invoke.index)
        })
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::Map;

    use super::{Anomalies, anomaly};
    use crate::notation::history;

    #[test]
    fn a_verdict_counts_all_anomalies_and_describes_the_first_ones_of_each_name() {
        let history = history("0 invoke read\n0 ok read 1");
        let pair = history.pairs().next().unwrap();
        let mut anomalies = Anomalies::default();
        for _ in 0..20 {
            anomalies.add("a", || anomaly("a", "it is so".to_owned(), vec![pair, pair], Map::default()));
        }
        anomalies.add("b", || anomaly("b", "it is worse".to_owned(), vec![pair], Map::default()));
        assert_eq!((anomalies.count("a"), anomalies.count("c")), (20, 0));
        let verdict = anomalies.verdict("test", &["b", "a"], "1 read").unwrap();
        assert_eq!(verdict.summary, "b: it is worse; 20 a, 1 b; 1 read");
        assert_eq!(verdict.anomalies.len(), 9);
        assert_eq!(verdict.anomalies[1].events, [0, 1]);
        assert_eq!(verdict.stats["anomalies"]["a"], 20);
        assert!(Anomalies::default().verdict("test", &[], "").is_none());
    }

    #[test]
    fn the_size_of_an_anomaly_does_not_grow_with_its_evidence() {
        let history = history(&"0 invoke read\n0 ok read 1\n".repeat(2000));
        let anomaly = anomaly("a", "é".repeat(100_000), history.pairs().collect(), []);
        assert!(serde_json::to_string(&anomaly).unwrap().len() < 6000);
        assert_eq!((anomaly.events.first(), anomaly.events.last()), (Some(&0), Some(&3999)));
        assert_eq!(anomaly.details["illegal"], 3998);
    }
}

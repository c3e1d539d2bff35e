//! Checks that the reads of a counter return possible sums of its adds.
//!
//! Adds commute, so no order needs to be found: a read returns the sum of the adds that happened. [`Counter`]
//! checks every read against the least and the greatest sum that is possible at that time.
//! [`EventualCounter`] checks final reads against all possible sums.

mod sums;

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Phase, Verdict};
use serde_json::json;

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, anomaly, by_key, completed, wrong};
use crate::describe::{node, returned};
use crate::undecided::Undecided;
use sums::Sums;

/// Maximum number of adds in the evidence for a wrong read.
const CITED_ADDS: usize = 4;

/// Checks a counter that begins at 0, as Jepsen's `counter` does.
///
/// Operations: `add` with a whole number, which may be negative (Jepsen's checker does not allow that);
/// `read`, whose `ok` value is the sum. Keys are separate counters.
///
/// A read must include the adds that ended before it began, and may include the other adds that began before
/// it ended. The lower bound is the required adds plus all optional negative adds. The upper bound is the
/// required adds plus all optional positive adds.
///
/// - *below bounds*: a read is below the lower bound, so an acknowledged add is missing;
/// - *above bounds*: a read is above the upper bound, so it counts an add twice, or counts an add that failed
///   or had not begun.
///
/// Each is *invalid*. An add that ended `info` may happen at any time after it began, or never, so it widens
/// the bounds of all later reads. One that ended `fail` does not count. A wrong result between the bounds is
/// not found. *Unknown* when no read succeeded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counter;

impl Decide for Counter {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut anomalies = Anomalies::within(budget);
        let (mut reads, mut adds) = (0, 0);
        for counter in by_key(history, budget, Operations::add)? {
            reads += counter.reads.len();
            adds += counter.adds.len();
            for ((read, value), bounds) in counter.reads.iter().zip(counter.bounds(true)) {
                bounds.check(*read, *value, &counter, &mut anomalies);
            }
        }
        let facts = format!("{reads} reads, {adds} adds that may have happened");
        let tested = match reads {
            0 => Err("no read succeeded"),
            _ => Ok(": each read lies within its bounds"),
        };
        let order = ["below-bounds", "above-bounds"];
        Ok(anomalies.conclude(self.name(), &order, &facts, tested, &[("reads", reads), ("adds", adds)]))
    }
}

/// Checks an eventually consistent counter, as Maelstrom's `g-counter` and `pn-counter` do.
///
/// Operations: `add` with a whole number, which is not negative if the counter only grows; `read`, whose `ok`
/// value is the sum. A *final* read is invoked with [`Phase::Final`], after all adds have ended and
/// messages have had time to arrive. (Maelstrom marks it with `:final? true`, which becomes that value.) Keys
/// are separate counters.
///
/// - *wrong sum*: a final read does not return the sum of all acknowledged adds and some of those that ended
///   `info`;
/// - *divergent reads*: two final reads that began after all adds had ended return different sums;
/// - *below* or *above bounds*: a non-final read is outside the range of sums of the adds that had begun.
///   Such a read may miss any add, so the lower bound of a grow-only counter is 0.
///
/// Each is *invalid*. *Unknown* when no final read succeeded, or when the adds that ended `info` make too
/// many different sums.
#[derive(Clone, Copy, Debug)]
pub struct EventualCounter {
    only_grows: bool,
}

impl EventualCounter {
    /// A counter with negative adds.
    pub fn positive_negative() -> EventualCounter {
        EventualCounter { only_grows: false }
    }

    /// A counter that only grows.
    pub fn grow_only() -> EventualCounter {
        EventualCounter { only_grows: true }
    }
}

impl Decide for EventualCounter {
    fn name(&self) -> &'static str {
        if self.only_grows { "g-counter" } else { "pn-counter" }
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut anomalies = Anomalies::within(budget);
        let (mut reads, mut final_reads, mut adds) = (0, 0, 0);
        for (counter, step) in by_key(history, budget, Operations::add)?.into_iter().zip(0..) {
            budget.check(step, 0)?;
            let is_refused = |(_, number): &&(Pair<'_>, i64)| self.only_grows && *number < 0;
            if let Some((add, number)) = counter.adds.iter().find(is_refused) {
                return Err(wrong(add, format!("{number} is added to a counter that only grows")).into());
            }
            adds += counter.adds.len();
            reads += counter.reads.len();
            let is_final = |read: &Pair<'_>| read.invoke.phase() == Phase::Final;
            let has_final = counter.reads.iter().any(|(read, _)| is_final(read));
            let sums = if has_final { Some(counter.sums(budget)?) } else { None };
            let quiet_from = counter.adds.iter().map(|(add, _)| completed(add)).max().unwrap_or(0);
            let returned = |read: &Pair<'_>, value: i64| {
                let from = node(read).unwrap_or("a read");
                format!("{from} returned {value} at the end (op {})", read.invoke.index)
            };
            let mut agreed: Option<(Pair<'_>, i64)> = None;
            for ((read, value), bounds) in counter.reads.iter().zip(counter.bounds(false)) {
                let Some(sums) = sums.as_ref().filter(|_| is_final(read)) else {
                    bounds.check(*read, *value, &counter, &mut anomalies);
                    continue;
                };
                final_reads += 1;
                if !sums.contains(*value) {
                    anomalies.add("wrong-sum", || {
                        let because = format!("{}, but the adds make {sums}", returned(read, *value));
                        let details = [("sums".to_owned(), json!(sums.to_string()))];
                        anomaly("wrong-sum", because, counter.leading_to(*read), details)
                    });
                } else if read.invoke.index >= quiet_from {
                    let (first, sum) = *agreed.get_or_insert((*read, *value));
                    if sum != *value {
                        let because = || format!("{}, but {}", returned(&first, sum), returned(read, *value));
                        anomalies.report("divergent-reads", [first, *read], because);
                    }
                }
            }
        }
        let facts = format!("{adds} adds that may have happened, {reads} reads, {final_reads} of them final");
        let order = ["wrong-sum", "divergent-reads", "below-bounds", "above-bounds"];
        let tested = match final_reads {
            0 => Err("no final read succeeded"),
            _ => Ok(": each of these returned a sum of the adds"),
        };
        let counts = [("reads", reads), ("final_reads", final_reads), ("adds", adds)];
        Ok(anomalies.conclude(self.name(), &order, &facts, tested, &counts))
    }
}

/// The least and the greatest sum that a read may return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Bounds {
    least: i128,
    greatest: i128,
}

impl Bounds {
    /// Reports a result outside of the bounds.
    fn check<'h>(self, read: Pair<'h>, value: i64, counter: &Operations<'h>, anomalies: &mut Anomalies) {
        let Bounds { least, greatest } = self;
        let name = match i128::from(value) {
            value if value < least => "below-bounds",
            value if value > greatest => "above-bounds",
            _ => return,
        };
        anomalies.add(name, || {
            let from = node(&read).unwrap_or("a read");
            let index = read.invoke.index;
            let because = format!(
                "{from} returned {value} (op {index}), but the adds make at least {least} and at most {greatest}"
            );
            // Use strings, since a sum may exceed the range of JSON numbers.
            let details = [("least", least), ("greatest", greatest)];
            let details = details.map(|(name, sum)| (name.to_owned(), json!(sum.to_string())));
            anomaly(name, because, counter.leading_to(read), details)
        });
    }
}

/// The operations on one counter.
#[derive(Debug, Default)]
struct Operations<'h> {
    /// The adds that may have happened, in the order in which they began.
    adds: Vec<(Pair<'h>, i64)>,
    /// The successful reads with their results.
    reads: Vec<(Pair<'h>, i64)>,
}

impl<'h> Operations<'h> {
    /// Adds an operation. Returns its size in bytes, or an error if it is malformed.
    fn add(&mut self, pair: Pair<'h>) -> Result<usize, String> {
        match (pair.invoke.f.as_str(), returned(&pair)) {
            ("add", _) => {
                let value = &pair.invoke.value;
                let number = value.as_i64();
                let number = number
                    .ok_or_else(|| wrong(&pair, format!("an add takes a whole number, not {value}")))?;
                if pair.outcome() != Kind::Fail {
                    self.adds.push((pair, number));
                }
            }
            ("read", None) => {}
            ("read", Some(value)) => {
                // A counter that does not exist yet counts as 0.
                let value = if value.is_null() { Some(0) } else { value.as_i64() };
                let value =
                    value.ok_or_else(|| wrong(&pair, "a read of a counter returns a whole number"))?;
                self.reads.push((pair, value));
            }
            (other, _) => return Err(wrong(&pair, format!("a counter has no operation `{other}`"))),
        }
        Ok(size_of::<(Pair<'_>, i64)>() * 2)
    }

    /// The evidence for a wrong read: the read before it, the last adds, and the read itself.
    fn leading_to(&self, read: Pair<'h>) -> Vec<Pair<'h>> {
        let begun = |list: &[(Pair<'h>, i64)], end| list.partition_point(|(pair, _)| pair.invoke.index < end);
        let earlier = self.reads[..begun(&self.reads, read.invoke.index)].iter();
        let previous = earlier.rev().find(|(other, _)| completed(other) < read.invoke.index);
        let adds = self.adds[..begun(&self.adds, completed(&read))].iter().rev().take(CITED_ADDS);
        previous.into_iter().chain(adds).map(|(pair, _)| *pair).chain([read]).collect()
    }

    /// The sums that a final read may return.
    fn sums(&self, budget: &Budget<'_>) -> Result<Sums, Undecided> {
        let acknowledged = self.adds.iter().filter(|(add, _)| add.outcome() == Kind::Ok);
        let mut sums = Sums::only(acknowledged.map(|(_, number)| i128::from(*number)).sum());
        for (add, number) in self.adds.iter().filter(|(add, _)| add.outcome() != Kind::Ok) {
            sums.add_optional(*number);
            // Each add may double the number of intervals, so check the time after every add too.
            budget.check(0, sums.bytes()).map_err(|reason| {
                let index = add.invoke.index;
                reason.map(|text| {
                    format!("{text}: the adds without a known outcome up to op {index} make too many sums")
                })
            })?;
        }
        Ok(sums)
    }

    /// Computes the least and the greatest result that each read may return. If `consistent` is set, a read
    /// must include all adds that were acknowledged before it began.
    fn bounds(&self, consistent: bool) -> Vec<Bounds> {
        // An add moves one bound when it begins, and the other bound when it is acknowledged.
        let sum_before = |mut list: Vec<(u64, i64)>| {
            list.sort_unstable();
            let mut sum = 0_i128;
            let sums: Vec<i128> = list
                .iter()
                .map(|(_, number)| {
                    sum += i128::from(*number);
                    sum
                })
                .collect();
            move |end: u64| match list.partition_point(|(index, _)| *index < end) {
                0 => 0,
                count => sums[count - 1],
            }
        };
        let begun = |sign: i64| {
            let adds = self.adds.iter().filter(move |(_, number)| number.signum() == sign);
            sum_before(adds.map(|(pair, number)| (pair.invoke.index, *number)).collect())
        };
        let ended = |sign: i64| {
            let adds = self.adds.iter().filter(move |(pair, number)| {
                consistent && number.signum() == sign && pair.outcome() == Kind::Ok
            });
            sum_before(adds.map(|(pair, number)| (completed(pair), *number)).collect())
        };
        let (positive_begun, negative_begun) = (begun(1), begun(-1));
        let (positive_ended, negative_ended) = (ended(1), ended(-1));
        let bounds = |(read, _): &(Pair<'h>, i64)| {
            let (start, end) = (read.invoke.index, completed(read));
            Bounds {
                least: positive_ended(start) + negative_begun(end),
                greatest: positive_begun(end) + negative_ended(start),
            }
        };
        self.reads.iter().map(bounds).collect()
    }
}

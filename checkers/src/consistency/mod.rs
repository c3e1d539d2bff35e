//! Measures how far a history is from that of a single copy of the data, whatever the system promises.
//!
//! - A read is *stale* if it lacks a write that was acknowledged before the read began. Its *age* is the time
//!   from the earliest such acknowledgement to the start of the read.
//! - An acknowledged write is *lost* if its checker says so, or else if all final reads of its key lack it.
//!   A later write to a register would hide that, so registers count only if each is written once.
//! - A write is *duplicated* if a read shows it twice.
//!
//! A read of a register lacks a write if it returns a value that is certainly older: the write of that value
//! was acknowledged before the other one began. So a linearizable history has none of the three.

mod accesses;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rashomon_core::figure::{Figure, Figures, Period, Statistic, Unit};
use rashomon_core::{History, Time, Value, Verdict};

use accesses::{Accesses, Read};

const STALE_SHARE: Figure = Figure::new("share of stale reads", Unit::Percent, Statistic::Mean);
const AGE: Figure = Figure::new("age of stale reads", Unit::Milliseconds, Statistic::Max);
const LOST: Figure = of_run("lost writes", Unit::Number, Statistic::Sum);
const DUPLICATED: Figure = of_run("duplicated writes", Unit::Number, Statistic::Sum);

const fn of_run(name: &'static str, unit: Unit, statistic: Statistic) -> Figure {
    Figure::new(name, unit, statistic).over(Period::WholeRun)
}

/// The kind of data in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    /// Registers that begin as `null`, also in transactions.
    Registers,
    /// Sets or lists of unique elements, which are read as a whole, also in transactions.
    Sets,
    /// Queues, whose checker has counted the lost and duplicated elements.
    Queues,
    /// Logs, whose checker has counted the lost and duplicated messages.
    Logs,
}

impl Data {
    /// Adds the figures that the history shows. `final_reads` has the indices of the events of the final
    /// reads, and `verdict` is the result of the checker for this data.
    pub fn measure(
        self,
        history: &History,
        final_reads: &Range<u64>,
        verdict: &Verdict,
        figures: &mut Figures,
    ) {
        let stat = |name: &str| verdict.stats.get(name).and_then(Value::as_u64).unwrap_or(0);
        let found =
            |name: &str| verdict.stats.get("anomalies").and_then(|all| all[name].as_u64()).unwrap_or(0);
        // Elements that never came out may be lost or not, so they rule out a count of zero.
        let lost = |lost: u64, unseen: u64| (lost > 0 || unseen == 0).then_some(lost);
        let counts = match self {
            Data::Sets if verdict.stats.contains_key("lost") => {
                let [is_read, duplicated] = self.measure_reads(history, final_reads, figures);
                [is_read.and(lost(stat("lost"), verdict.unknown.len() as u64)), duplicated]
            }
            Data::Registers | Data::Sets => self.measure_reads(history, final_reads, figures),
            Data::Queues if stat("acknowledged") > 0 => [
                lost(stat("lost"), stat("remaining") + verdict.unknown.len() as u64),
                (stat("dequeued") > 0).then(|| stat("duplicated")),
            ],
            Data::Logs if stat("polled") > 0 => {
                [lost(found("lost-write"), stat("unseen")), Some(found("duplicate"))]
            }
            Data::Queues | Data::Logs => [None, None],
        };
        let end = history.ops().last().map_or(Time::ZERO, |op| op.time);
        for (figure, count) in [LOST, DUPLICATED].iter().zip(counts) {
            if let Some(count) = count {
                figures.add(figure, end, count as f64);
            }
        }
    }

    /// Samples each read. Returns the numbers of lost and of duplicated writes, if reads could show them.
    fn measure_reads(
        self,
        history: &History,
        final_reads: &Range<u64>,
        figures: &mut Figures,
    ) -> [Option<u64>; 2] {
        let (mut lost, mut duplicated) = (None, None);
        let keys = accesses::by_key(history);
        for key in keys.values() {
            let mut never_shown: Option<BTreeMap<usize, Time>> = None;
            for read in &key.reads {
                let lacking = if self == Data::Sets { key.not_in(read) } else { key.newer_than(read) };
                let began = read.invoke.time;
                if final_reads.contains(&read.invoke.index) {
                    never_shown
                        .get_or_insert_with(|| lacking.clone())
                        .retain(|write, _| lacking.contains_key(write));
                    // Final reads come after the settle time, and would dilute the share of stale reads.
                    continue;
                }
                figures.add_share(&STALE_SHARE, began, !lacking.is_empty());
                if let Some(earliest) = lacking.values().min() {
                    figures.add_span(&AGE, *earliest..began);
                }
            }
            if let Some(writes) = never_shown {
                *lost.get_or_insert(0) += writes.len() as u64;
            }
            if self == Data::Sets && !key.reads.is_empty() {
                *duplicated.get_or_insert(0) += key.duplicated() as u64;
            }
        }
        let has_overwrites = self == Data::Registers && keys.values().any(|key| key.writes.len() > 1);
        [lost.filter(|_| !has_overwrites), duplicated]
    }
}

impl Accesses<'_> {
    /// The writes from number `first` on that were acknowledged before a read began, each with that time.
    fn known_to(&self, read: &Read<'_>, first: usize) -> impl Iterator<Item = (usize, Time)> {
        let began = read.invoke.time;
        let writes = (first..).zip(&self.writes[first..]).take_while(move |(_, write)| write.invoked < began);
        writes.filter_map(move |(number, write)| Some((number, write.acknowledged.filter(|at| *at < began)?)))
    }

    /// The writes that a read of a set lacks.
    fn not_in(&self, read: &Read<'_>) -> BTreeMap<usize, Time> {
        let shown: BTreeSet<String> = read.elements().collect();
        let is_lacking = |(number, _): &(usize, Time)| {
            let element = &self.writes[*number].value;
            !shown.contains(element) && self.removals.get(element).is_none_or(|invoked| *invoked > read.ended)
        };
        self.known_to(read, 0).filter(is_lacking).collect()
    }

    /// The writes that a read of a register lacks.
    fn newer_than(&self, read: &Read<'_>) -> BTreeMap<usize, Time> {
        let written = if read.value.is_null() {
            // Each delete writes this value again.
            let earlier = self.writes.iter().take_while(|write| write.invoked <= read.ended);
            earlier
                .filter(|write| write.value == "null")
                .map(|write| write.acknowledged.unwrap_or(Time::MAX))
                .max()
        } else {
            self.written_by.get(&read.value.to_string()).copied()
        };
        let first = match written {
            Some(latest) => self.writes.partition_point(|write| write.invoked <= latest),
            None if read.value.is_null() => 0,
            // A value that was never written is a violation, but has no age.
            None => self.writes.len(),
        };
        self.known_to(read, first).collect()
    }

    /// The number of elements that some read shows more than once.
    fn duplicated(&self) -> usize {
        let repeated = self.reads.iter().flat_map(|read| {
            let mut seen = BTreeSet::new();
            read.elements().filter(move |element| !seen.insert(element.clone()))
        });
        repeated.collect::<BTreeSet<String>>().len()
    }
}

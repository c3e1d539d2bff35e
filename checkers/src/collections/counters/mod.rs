//! Checks that the reads of a counter return possible sums of its adds.
//!
//! Adds commute, so no order needs to be found: a read returns the sum of the adds that happened. [`Counter`]
//! checks every read against the least and the greatest sum that is possible at that time.
//! [`EventualCounter`] checks final reads against all possible sums.

mod operations;
mod sums;

use std::collections::VecDeque;

use rashomon_core::history::Pair;
use rashomon_core::{History, Verdict};

use crate::archive::Archive;
use crate::findings::{Finding, Findings};
use crate::recorder::{self, Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use operations::{Bounds, Counters, Operations, Read};

/// How many reads before a wrong one are searched for one that shows that the sum was still right.
const MAX_EARLIER: usize = 256;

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

impl Checker for Counter {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::new(Recording::new(None)), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::new(Recording::new(None)))))
    }
}

/// Checks an eventually consistent counter, as Maelstrom's `g-counter` and `pn-counter` do.
///
/// Operations: `add` with a whole number, which is not negative if the counter only grows; `read`, whose `ok`
/// value is the sum. A *final* read is invoked with [`Phase::Final`](rashomon_core::Phase::Final), after
/// all adds have ended and messages have had time to arrive. (Maelstrom marks it with `:final? true`, which
/// becomes that value.) Keys are separate counters.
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

impl Checker for EventualCounter {
    fn name(&self) -> &'static str {
        if self.only_grows { "g-counter" } else { "pn-counter" }
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::new(Recording::new(Some(*self))), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::new(Recording::new(Some(*self))))))
    }
}

struct Recording {
    /// `None` for a [`Counter`].
    eventual: Option<EventualCounter>,
    counters: Counters,
}

impl Recording {
    fn new(eventual: Option<EventualCounter>) -> Recording {
        Recording { eventual, counters: Counters::default() }
    }

    fn check_consistent(&self, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut findings = Findings::within(budget);
        let (mut reads, mut adds) = (0, 0);
        for counter in self.counters.each() {
            reads += counter.reads.len();
            adds += counter.adds.len();
            let mut earlier = VecDeque::new();
            for (read, bounds) in counter.bounds(true) {
                self.check_bounds(read, bounds, counter, &earlier, &mut findings);
                earlier.truncate(MAX_EARLIER - 1);
                earlier.push_front((read, bounds));
            }
        }
        let facts = format!("{reads} reads, {adds} adds that may have happened");
        let tested = match reads {
            0 => Err("no read succeeded"),
            _ => Ok(": each read lies within its bounds"),
        };
        let (order, counts) = (["below-bounds", "above-bounds"], [("reads", reads), ("adds", adds)]);
        Ok(findings.read_operations(archive)?.conclude(self.name(), &order, &facts, tested, &counts))
    }

    fn check_eventual(&self, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut findings = Findings::within(budget);
        let (mut reads, mut final_reads, mut adds) = (0, 0, 0);
        let returned = |read: Read| {
            let (from, value, op) = (self.counters.source(read), read.value, read.op.index());
            format!("{from} returned {value} at the end (op {op})")
        };
        for (counter, step) in self.counters.each().zip(0..) {
            budget.check(step, 0)?;
            adds += counter.adds.len();
            reads += counter.reads.len();
            let has_final = counter.reads.iter().any(|read| read.is_final);
            let sums = if has_final { Some(counter.sums(budget)?) } else { None };
            let quiet_from = counter.adds.iter().map(|(add, _)| add.completed()).max().unwrap_or(0);
            let mut agreed: Option<Read> = None;
            for (read, bounds) in counter.bounds(false) {
                let Some(sums) = sums.as_ref().filter(|_| read.is_final) else {
                    self.check_bounds(read, bounds, counter, &VecDeque::new(), &mut findings);
                    continue;
                };
                final_reads += 1;
                if !sums.contains(read.value) {
                    findings.add("wrong-sum", || {
                        let because = format!("{}, but the adds make {sums}", returned(read));
                        Finding::new(counter.leading_to(read.op), because)
                            .with_detail("sums", sums.to_string())
                    });
                } else if read.op.index() >= quiet_from {
                    let first = *agreed.get_or_insert(read);
                    if first.value != read.value {
                        let because = || format!("{}, but {}", returned(first), returned(read));
                        findings.cite("divergent-reads", [first.op, read.op], because);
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
        Ok(findings.read_operations(archive)?.conclude(self.name(), &order, &facts, tested, &counts))
    }

    /// Reports a result outside of its bounds. `earlier` has the reads before it, the latest first.
    fn check_bounds(
        &self,
        read: Read,
        bounds: Bounds,
        counter: &Operations,
        earlier: &VecDeque<(Read, Bounds)>,
        findings: &mut Findings,
    ) {
        let Bounds { least, greatest } = bounds;
        let name = match i128::from(read.value) {
            value if value < least => "below-bounds",
            value if value > greatest => "above-bounds",
            _ => return,
        };
        findings.add(name, || {
            let (from, value, index) = (self.counters.source(read), read.value, read.op.index());
            let sum = if least == greatest {
                least.to_string()
            } else {
                format!("at least {least} and at most {greatest}")
            };
            let because = format!("{from} returned {value} (op {index}), but the adds make {sum}");
            let is_right = |(other, own): &&(Read, Bounds)| {
                other.op.completed() < index && !own.may_hide(other.value, bounds.excess(read.value))
            };
            let last_right = earlier.iter().find(is_right).map(|(other, _)| other.op.index());
            // Use strings, since a sum may exceed the range of JSON numbers.
            let finding = Finding::new(counter.leading_to(read.op), because)
                .with_detail("least", least.to_string())
                .with_detail("greatest", greatest.to_string());
            last_right.into_iter().fold(finding, |finding, index| finding.with_detail("last_right", index))
        });
    }
}

impl Recorder for Recording {
    fn name(&self) -> &'static str {
        self.eventual.map_or_else(|| Counter.name(), |eventual| eventual.name())
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        self.counters.add(pair, self.eventual.is_some_and(|eventual| eventual.only_grows))
    }

    fn bytes(&self) -> usize {
        self.counters.bytes()
    }

    fn check(mut self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        self.counters.sort();
        match self.eventual {
            Some(_) => self.check_eventual(archive, budget),
            None => self.check_consistent(archive, budget),
        }
    }
}

//! Whether the output of a stream processor reflects each record exactly once.
//!
//! # Specification
//!
//! The input is a log with partitions. A record *precedes* another if it was acknowledged before the other
//! was sent to the same partition, or if it was in the output before the other was sent at all. The job
//! processes the records in some order that respects this. Records of different partitions may be reordered
//! without limit, since a partition may seem idle.
//!
//! **Where a reply comes from.** Each id in the output belongs to a record with that key, which was sent
//! before the reply ended and was not refused (`phantom`). It is there at most once in the counts, and at
//! most once in a window or as late (`duplicate`). Its count is its position among the records of its key, in
//! the order of processing (`wrong-count`). Its window follows from its time (`wrong-window`).
//!
//! **Changes of state.** The output only grows (`retracted`), but not in the order of processing, since sinks
//! commit separately. The watermark is at most the highest time that was processed. A window closes only when
//! the watermark has reached its end, and a record is late only if its window had closed before the record
//! was processed (`early-window`). A window may close again for further records, as it does after a recovery.
//!
//! **At the end.** The input accepts the closing records (`stuck`). Each record that is known to exist has a
//! count, the counts of a key have no gap, and each record before the closing ones is in its window or late
//! (`lost`). The verdict is unknown unless a read of the whole output shows that.
//!
//! A record may be refused after a reply that shows it. So `reads` only compares the replies with each other,
//! and the comparison with the input waits for the end of the history.

mod reads;
mod records;

mod closing;
mod counts;
mod windows;

mod delay;

use rashomon_core::figure::Figures;
use rashomon_core::history::Pair;
use rashomon_core::{Class, History, Kind, Verdict};

use crate::anomalies::wrong;
use crate::archive::Archive;
use crate::findings::Findings;
use crate::recorder::{self, Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use reads::Reads;
use records::{Record, Records};

/// The anomalies, worst first. The last two need a deadline, because a missing record may still arrive.
const ANOMALIES: [&str; 8] =
    ["duplicate", "retracted", "early-window", "wrong-count", "wrong-window", "phantom", "lost", "stuck"];

/// Checks counts and windows of a stream, as in Flink. `docs/reference/checkers.md` has the operations and
/// anomalies.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stream;

impl Checker for Stream {
    fn name(&self) -> &'static str {
        "stream"
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::<Recorded>::default(), history, budget)
    }

    fn figures(&self, history: &History, _: &Verdict, figures: &mut Figures) {
        delay::measure(history, figures);
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<Recorded>::default())))
    }
}

#[derive(Default)]
struct Recorded {
    records: Records,
    reads: Reads,
    findings: Findings,
}

impl Recorder for Recorded {
    fn name(&self) -> &'static str {
        Stream.name()
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        match pair.invoke.f.as_str() {
            "emit" => {
                // A malformed request is acceptable if the system refused it.
                let added = self.records.add(pair).or((pair.outcome() == Kind::Fail).then_some(()));
                added.ok_or_else(|| wrong(pair, "a record needs a unique `id`, a `key` and a `time`"))
            }
            "results" => self.reads.add(pair, &mut self.findings).map_err(|error| wrong(pair, error)),
            "savepoint" | "rescale" => Ok(()),
            other => Err(wrong(pair, format!("a stream has no operation `{other}`"))),
        }
    }

    fn bytes(&self) -> usize {
        self.records.bytes() + self.reads.bytes()
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        budget.check(0, self.bytes())?;
        let Recorded { mut records, reads, mut findings } = *self;
        records.match_output(&reads.sightings, &mut findings);
        records.propagate_reads();
        let by_key = records.by_key();
        for (of_key, step) in by_key.values().zip(0..) {
            budget.check(step, 0)?;
            counts::check(of_key, &mut findings);
        }
        windows::check(&records, &by_key, &mut findings, budget)?;
        let mut is_complete = false;
        for end in &reads.closing {
            budget.check(0, 0)?;
            is_complete |= closing::check(end, &records, &by_key, &mut findings);
        }
        let count = |has: fn(&Record) -> bool| records.list.iter().filter(|record| has(record)).count();
        let (acknowledged, counted) =
            (count(|record| record.is_acknowledged), count(|record| record.count.is_some()));
        let late = count(Record::is_late);
        let facts = format!("{acknowledged} records acknowledged, {counted} counted, {late} late");
        let tested = if !is_complete || count(|record| record.is_acknowledged && record.count.is_none()) > 0 {
            Err("the output was not read to its end after the last records")
        } else if count(|record| record.place.is_some()) == late {
            Err("no window has closed")
        } else {
            Ok(", each once")
        };
        let counts = [("acknowledged", acknowledged), ("counted", counted), ("late", late)];
        let mut verdict =
            findings.read_operations(archive)?.conclude(Stream.name(), &ANOMALIES, &facts, tested, &counts);
        if verdict.anomalies.first().is_some_and(|worst| matches!(worst.name.as_str(), "lost" | "stuck")) {
            verdict.class = Class::Liveness;
        }
        Ok(verdict)
    }
}

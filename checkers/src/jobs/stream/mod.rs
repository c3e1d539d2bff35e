//! Whether the output of a stream processor reflects each record exactly once.

mod reads;

use rashomon_core::history::Pair;
use rashomon_core::{Class, History, Kind, Op, Verdict};
use rustc_hash::FxHashMap;

use crate::anomalies::{completed, wrong};
use crate::archive::Archive;
use crate::recorder::{self, Findings, Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use reads::{Pass, Sighting};

/// The length of a window in event time.
const WINDOW: u64 = 100;
/// The worst first. Only a deadline shows the last two: a record that is missing may still be on its way.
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
        recorder::check(Box::<Records>::default(), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<Records>::default())))
    }
}

struct Record {
    id: u64,
    key: u64,
    time: u64,
    emit: u64,
    outcome: Kind,
    ended_at: u64,
    /// The positions of its first sightings: in the counts, and in a window or as late.
    first: [Option<u32>; 2],
}

#[derive(Default)]
struct Records {
    sent: Vec<Record>,
    positions: FxHashMap<u64, usize>,
    /// The highest event time that was sent so far.
    highest_time: u64,
    /// In the order in which their reads completed.
    sightings: Vec<Sighting>,
    /// The first read that showed each count of each key.
    counts: FxHashMap<(u64, u64), u32>,
    passes: FxHashMap<u64, Pass>,
    pass_bytes: usize,
    has_final_read: bool,
    findings: Findings,
}

impl Recorder for Records {
    fn name(&self) -> &'static str {
        Stream.name()
    }

    fn invoke(&mut self, invoke: &Op) -> usize {
        let position = self.sent.len();
        match ["id", "key", "time"].map(|field| invoke.value[field].as_u64()) {
            [Some(id), Some(key), Some(time)] if invoke.f == "emit" && !self.positions.contains_key(&id) => {
                self.positions.insert(id, position);
                self.highest_time = self.highest_time.max(time);
                self.sent.push(Record {
                    id,
                    key,
                    time,
                    emit: invoke.index,
                    outcome: Kind::Info,
                    ended_at: u64::MAX,
                    first: [None; 2],
                });
                position
            }
            _ => usize::MAX,
        }
    }

    fn record(&mut self, number: usize, pair: &Pair<'_>) -> Result<(), String> {
        match pair.invoke.f.as_str() {
            "emit" => {
                let record = self
                    .sent
                    .get_mut(number)
                    .ok_or_else(|| wrong(pair, "a record needs a unique `id`, a `key` and a `time`"))?;
                (record.outcome, record.ended_at) = (pair.outcome(), completed(pair));
                Ok(())
            }
            "results" => self.read(pair).map_err(|error| wrong(pair, error)),
            "savepoint" | "rescale" => Ok(()),
            other => Err(wrong(pair, format!("a stream has no operation `{other}`"))),
        }
    }

    fn bytes(&self) -> usize {
        let tables = (self.positions.capacity() + self.counts.capacity()) * 24;
        size_of_val(&self.sent[..]) + size_of_val(&self.sightings[..]) + tables + self.pass_bytes
    }

    fn check(mut self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        budget.check(0, self.bytes())?;
        for record in self.sent.iter().filter(|record| record.outcome == Kind::Fail) {
            if let Some(first) = record.first[0].or(record.first[1]) {
                let calls = [record.emit, self.sightings[first as usize].read.into()];
                self.findings.report("phantom", &calls, || {
                    format!("record {} was refused, and is in the output", record.id)
                });
            }
        }
        let acknowledged = self.sent.iter().filter(|record| record.outcome == Kind::Ok).count();
        let (counted, late) =
            (self.counts.len(), self.sightings.iter().filter(|sighting| sighting.is_late()).count());
        let facts = format!("{acknowledged} records acknowledged, {counted} counted, {late} late");
        let tested = match (self.has_final_read, self.sightings.len() > counted) {
            (false, _) => Err("the output was not read to its end after the last records"),
            (true, false) => Err("no window has closed"),
            (true, true) => Ok(", each once"),
        };
        let counts = [("acknowledged", acknowledged), ("counted", counted), ("late", late)];
        let mut verdict = self.findings.read_operations(archive)?.conclude(
            Stream.name(),
            &ANOMALIES,
            &facts,
            tested,
            &counts,
        );
        if verdict.anomalies.first().is_some_and(|worst| matches!(worst.name.as_str(), "lost" | "stuck")) {
            verdict.class = Class::Liveness;
        }
        Ok(verdict)
    }
}

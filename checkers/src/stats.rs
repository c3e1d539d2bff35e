//! Statistics of a history: how often, how fast, and when operations succeeded.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::history::Pair;
use rashomon_core::{Cause, History, HistoryError, Kind, Map, Op, Process, Time, Value, Verdict, percentile};
use serde_json::json;

use crate::archive::Archive;
use crate::recorder::{Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};

const NO_OPERATION: &str = "the history has no operation";

/// Counts outcomes and measures latencies for each kind of operation (`f`), such as `read`.
///
/// The verdict is *unknown* if some kind of operation never succeeded, since the test then proves nothing
/// about it. It is never *invalid*.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stats;

impl Checker for Stats {
    fn name(&self) -> &'static str {
        "stats"
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        let mut counts = Counts::default();
        for (pair, step) in history.pairs().zip(0..) {
            if let Err(reason) = budget.check(step, 0) {
                return reason.verdict(Checker::name(self));
            }
            counts.add(&pair);
        }
        counts.verdict()
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<Counts>::default())))
    }
}

/// The outcomes and latencies of one kind of operation.
#[derive(Default)]
struct Count {
    ok: u64,
    /// Number of `ok` operations that returned `false`, such as a cas that found another value.
    refused: u64,
    fail: u64,
    info: u64,
    latencies: Latencies,
}

/// The counts for each operation name.
#[derive(Default)]
struct Counts(BTreeMap<String, Count>);

impl Recorder for Counts {
    fn name(&self) -> &'static str {
        Stats.name()
    }

    fn reads_collections(&self) -> bool {
        false
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        self.add(pair);
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.0.values().map(|count| count.latencies.kept.len() * size_of::<Duration>()).sum()
    }

    fn check(self: Box<Self>, _archive: &dyn Archive, _budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        Ok(self.verdict())
    }
}

impl Counts {
    fn add(&mut self, pair: &Pair<'_>) {
        let count = self.0.entry(pair.invoke.f.clone()).or_default();
        match pair.outcome() {
            Kind::Ok => {
                count.ok += 1;
                count.refused += u64::from(crate::describe::returned(pair) == Some(&Value::Bool(false)));
            }
            Kind::Fail => count.fail += 1,
            Kind::Info | Kind::Invoke => count.info += 1,
        }
        if let Some(completion) = pair.completion.filter(|op| op.kind == Kind::Ok) {
            count.latencies.add(completion.time.since(pair.invoke.time));
        }
    }

    fn verdict(self) -> Verdict {
        let Counts(counts) = self;
        if counts.is_empty() {
            return Verdict::vacuous(Stats.name(), NO_OPERATION);
        }
        let sum = |of: fn(&Count) -> u64| counts.values().map(of).sum::<u64>();
        let (ok, fail, info) = (sum(|count| count.ok), sum(|count| count.fail), sum(|count| count.info));
        let summary = format!("{} operations: {ok} ok, {fail} fail, {info} info", ok + fail + info);
        let never_ok: Vec<String> = counts
            .iter()
            .filter(|(_, count)| count.ok == count.refused)
            .map(|(f, Count { refused, fail, info, .. })| match refused {
                0 => format!("too little tested: `{f}` never succeeded ({fail} fail, {info} info)"),
                _ => {
                    format!("too little tested: `{f}` always answered `false` ({refused} ok, {fail} fail, {info} info)")
                }
            })
            .collect();
        let mut verdict = Verdict::valid(Stats.name(), summary);
        if !never_ok.is_empty() {
            verdict = Verdict::unknown(Stats.name(), format!("{}; {}", verdict.summary, never_ok.join("; ")));
            (verdict.unknown, verdict.cause) = (never_ok, Some(Cause::Vacuous));
        }
        let by_f: Map<String, Value> = counts
            .into_iter()
            .map(|(f, Count { ok, fail, info, latencies, .. })| {
                let row = json!({"ok": ok, "fail": fail, "info": info, "latency": latencies.quantiles()});
                (f, row)
            })
            .collect();
        verdict.with_stat("ok", ok).with_stat("fail", fail).with_stat("info", info).with_stat("by_f", by_f)
    }
}

/// Maximum number of latencies that are kept.
const MAX_LATENCIES: usize = 1 << 20;

/// All latencies, or a uniform sample if there are too many.
#[derive(Default)]
struct Latencies {
    count: u64,
    /// Sampling interval, a power of two: every `one_in`-th latency is kept.
    one_in: u64,
    kept: Vec<Duration>,
}

impl Latencies {
    fn add(&mut self, latency: Duration) {
        if self.kept.len() == MAX_LATENCIES {
            self.one_in *= 2;
            let mut places = 0..;
            self.kept.retain(|_| places.next().is_some_and(|place: u64| place.is_multiple_of(2)));
        }
        self.one_in = self.one_in.max(1);
        if self.count.is_multiple_of(self.one_in) {
            self.kept.push(latency);
        }
        self.count += 1;
    }

    fn quantiles(self) -> Value {
        let mut quantiles = quantiles(self.kept);
        if !quantiles.is_null() {
            quantiles["count"] = self.count.into();
        }
        quantiles
    }
}

/// The number of equal parts into which [`Availability`] divides the time of a history.
const BINS: usize = 50;
/// If no operation is open for this long after a failure, the clients have paused.
const PAUSE: Duration = Duration::from_secs(1);

/// Measures the fraction of operations that succeeded over time, and the longest time without any success.
///
/// Startup, which lasts until the first success, is not an outage. Neither is a pause in which no client
/// sends requests.
///
/// *Valid* whenever something was observed: the checker sets no availability target.
#[derive(Clone, Copy, Debug, Default)]
pub struct Availability;

impl Checker for Availability {
    fn name(&self) -> &'static str {
        "availability"
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        let mut events: Vec<(Time, Kind)> = history
            .ops()
            .iter()
            .filter(|op| op.process != Process::Nemesis)
            .map(|op| (op.time, op.kind))
            .collect();
        events.sort_by_key(|(time, _)| *time);
        let mut gaps = Gaps::default();
        for ((time, kind), step) in events.into_iter().zip(0..) {
            if let Err(reason) = budget.check(step, 0) {
                return reason.verdict(Checker::name(self));
            }
            gaps.add(time, kind);
        }
        gaps.verdict(history).expect("a history in memory can be read again")
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<Gaps>::default())))
    }
}

/// Tracks the gaps between successful operations. Takes events in time order.
#[derive(Default)]
struct Gaps {
    /// The time of the first event.
    start: Option<Time>,
    /// The time of the last event.
    end: Time,
    /// How many operations are open.
    open: u64,
    has_succeeded: bool,
    /// The length and start of the current gap without a success.
    gap: (Duration, Time),
    /// The length and start of the longest gap.
    longest: (Duration, Time),
}

impl Recorder for Gaps {
    fn name(&self) -> &'static str {
        Availability.name()
    }

    fn reads_collections(&self) -> bool {
        false
    }

    fn invoke(&mut self, invoke: &Op) -> usize {
        self.add(invoke.time, Kind::Invoke);
        0
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        if let Some(op) = pair.completion {
            self.add(op.time, op.kind);
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        size_of::<Gaps>()
    }

    fn check(self: Box<Self>, archive: &dyn Archive, _budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        self.verdict(archive).map_err(|error| format!("cannot read the history again: {error}").into())
    }
}

impl Gaps {
    /// Adds an event. Events must be in time order.
    fn add(&mut self, time: Time, kind: Kind) {
        if self.start.is_none() {
            (self.start, self.end, self.gap.1) = (Some(time), time, time);
        }
        let passed = time.since(self.end);
        if self.open > 0 || !self.gap.0.is_zero() && passed < PAUSE {
            self.gap.0 += passed;
        } else if self.gap.0.is_zero() {
            self.gap.1 = time;
        }
        self.end = self.end.max(time);
        self.open = if kind == Kind::Invoke { self.open + 1 } else { self.open.saturating_sub(1) };
        if self.gap.0 > self.longest.0 {
            self.longest = self.gap;
        }
        if kind == Kind::Ok {
            self.gap = (Duration::ZERO, time);
            if !std::mem::replace(&mut self.has_succeeded, true) {
                self.longest = self.gap;
            }
        }
    }

    fn verdict(&self, archive: &dyn Archive) -> Result<Verdict, HistoryError> {
        let Some(start) = self.start else { return Ok(Verdict::vacuous(Availability.name(), NO_OPERATION)) };
        let (end, (gap, from)) = (self.end, self.longest);
        let width = end.since(start).div_f64(BINS as f64).max(Duration::from_nanos(1));
        let bin = |time: Time| {
            let place = time.since(start).as_nanos() / width.as_nanos().max(1);
            usize::try_from(place).unwrap_or(usize::MAX).min(BINS - 1)
        };
        // Successes count where they ended, other operations where they began.
        let (mut ok, mut not_ok) = ([0_u64; BINS], [0_u64; BINS]);
        archive.for_each_without_collections(&mut |pair| match pair
            .completion
            .filter(|op| op.kind == Kind::Ok)
        {
            Some(op) => ok[bin(op.time)] += 1,
            None => not_ok[bin(pair.invoke.time)] += 1,
        })?;
        let succeeded: u64 = ok.iter().sum();
        let all = succeeded + not_ok.iter().sum::<u64>();
        let fraction = if all == 0 { 0.0 } else { succeeded as f64 / all as f64 };
        let summary = format!(
            "{:.1}% of {all} operations ok; longest time without any: {:.3} s, from {from}",
            100.0 * fraction,
            gap.as_secs_f64()
        );
        Ok(Verdict::valid(Availability.name(), summary)
            .with_stat("fraction", fraction)
            .with_stat("longest_gap", json!({ "from": from, "duration": gap.as_nanos() as u64 }))
            .with_stat("bin", width.as_nanos() as u64)
            .with_stat("start", json!(start))
            .with_stat("ok", ok.to_vec())
            .with_stat("not_ok", not_ok.to_vec()))
    }
}

/// The quantiles 0.5, 0.95, 0.99 and the extremes, in nanoseconds; null for an empty list.
pub(crate) fn quantiles(mut durations: Vec<Duration>) -> Value {
    durations.sort_unstable();
    if durations.is_empty() {
        return Value::Null;
    }
    let at = |percent| percentile(&durations, percent).map(|duration| duration.as_nanos() as u64);
    json!({ "count": durations.len(), "min": at(0), "p50": at(50), "p95": at(95), "p99": at(99), "max": at(100) })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rashomon_core::Validity;

    use super::{Availability, Stats, quantiles};
    use crate::check_stream;
    use crate::formats::Format;
    use crate::notation::history;
    use crate::{Budget, Checker};

    #[test]
    fn outcomes_are_counted_by_f() {
        let history =
            history("0 invoke read\n1 invoke write 1\n0 ok read\n1 ok write 1\n0 invoke read\n0 fail read");
        let verdict = Stats.check(&history, &Budget::unlimited());
        assert_eq!(verdict.valid, Validity::Valid);
        assert_eq!(verdict.stats["by_f"]["read"]["ok"], 1);
        assert_eq!(verdict.stats["by_f"]["read"]["fail"], 1);
        assert_eq!(verdict.stats["by_f"]["write"]["latency"]["max"], 2_000_000);
    }

    #[test]
    fn an_f_that_never_succeeded_is_vacuous() {
        let history = history("0 invoke read\n0 ok read\n1 invoke cas [1,2]\n1 fail cas [1,2]");
        let verdict = Stats.check(&history, &Budget::unlimited());
        assert_eq!(verdict.valid, Validity::Unknown);
        assert_eq!(verdict.unknown, ["too little tested: `cas` never succeeded (1 fail, 0 info)"]);
    }

    #[test]
    fn the_longest_gap_is_found_with_its_start() {
        let history = history(
            "0 invoke read\n0 ok read\n0 invoke read\n0 fail read\n0 invoke read\n0 fail read\n\
             0 invoke read\n0 ok read\n0 invoke read\n0 ok read",
        );
        let verdict = Availability.check(&history, &Budget::unlimited());
        assert_eq!(verdict.valid, Validity::Valid);
        assert_eq!(verdict.stats["longest_gap"]["from"], 2_000_000);
        assert_eq!(verdict.stats["longest_gap"]["duration"], 5_000_000);
        assert_eq!(verdict.stats["fraction"], 0.6);
    }

    #[test]
    fn boot_and_settle_time_are_no_outage() {
        use rashomon_core::Kind::{Fail, Invoke, Ok};
        let mut gaps = super::Gaps::default();
        // Seconds: the system starts until 60, fails from 61 to 63, and settles until 90.
        for (second, kind) in [(0, Invoke), (60, Ok), (61, Invoke), (63, Fail), (90, Invoke), (90, Ok)] {
            gaps.add(rashomon_core::Time(second * 1_000_000_000), kind);
        }
        assert_eq!(gaps.longest.0, Duration::from_secs(2));
    }

    #[test]
    fn a_history_gives_the_same_statistics_while_it_is_read() {
        let history = history(
            "0 invoke read\n1 invoke write 1\n0 ok read\n0 invoke read\n0 fail read\n1 ok write 1\n0 invoke read\n\
             1 invoke write 2\n1 ok write 2",
        );
        let lines = history.ops().iter().map(|op| serde_json::to_string(op).unwrap() + "\n");
        let text: String =
            [rashomon_core::history::HEADER.to_owned() + "\n"].into_iter().chain(lines).collect();
        for checker in [&Stats as &dyn Checker, &Availability] {
            let streamed = check_stream(&text.as_bytes(), Format::Jsonl, checker, &Budget::unlimited());
            let expected = checker.check(&history, &Budget::unlimited());
            assert_eq!(streamed.unwrap().unwrap().verdict, expected);
        }
    }

    #[test]
    fn of_very_many_latencies_a_sample_is_kept() {
        let mut latencies = super::Latencies::default();
        (0..3_000_000).for_each(|latency| latencies.add(Duration::from_nanos(latency)));
        assert!(latencies.kept.len() <= super::MAX_LATENCIES);
        let quantiles = latencies.quantiles();
        assert_eq!(quantiles["count"], 3_000_000);
        assert!(quantiles["p50"].as_u64().unwrap().abs_diff(1_500_000) < 10, "{quantiles}");
    }

    #[test]
    fn quantiles_are_values_of_the_list() {
        let list = (1..=100).rev().map(Duration::from_nanos).collect();
        let expected = serde_json::json!({"count":100,"min":1,"p50":50,"p95":95,"p99":99,"max":100});
        assert_eq!(quantiles(list), expected);
        assert!(quantiles(Vec::new()).is_null());
        assert_eq!(quantiles(vec![Duration::from_nanos(7)])["p99"], 7);
    }
}

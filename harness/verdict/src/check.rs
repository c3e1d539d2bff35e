//! Runs the checkers on a history.

use std::any::Any;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use rashomon_checkers::collections::records;
use rashomon_checkers::durability::Durability;
use rashomon_checkers::formats::{Format, HistorySource};
use rashomon_checkers::isolation::Level;
use rashomon_checkers::registry::{ExternalChecker, find};
use rashomon_checkers::{Budget, Checker, KeyByKey, check_stream};
use rashomon_core::{
    Anomaly, Cause, Class, History, HistoryError, Kind, Map, Problem, Serves, Validity, Value, Verdict,
};
use rashomon_plan::Plan;
use rashomon_results::counted;

use crate::{Record, Threads};

/// The name of the verdict on a system's invariants.
pub const INVARIANTS: &str = "invariants";

/// Limits on the checkers of one run.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Time for all checkers together.
    pub time: Duration,
    /// Memory for each checker, in bytes.
    pub bytes: usize,
    /// Maximum file size in bytes of a history that is checked in memory. Longer histories are streamed.
    pub in_memory: u64,
    /// How many anomalies of one name a checker describes, for a history in memory.
    pub described: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            time: Duration::from_mins(1),
            bytes: 2 << 30,
            in_memory: 64 << 20,
            described: Budget::unlimited().described,
        }
    }
}

/// Runs each of the named checkers. The verdict of a checker that panics is `unknown`.
///
/// `own` has the checkers that are not in the registry. Transactions are checked against the `isolation`
/// level, or else against the strongest level.
pub fn ask(
    names: &[&str],
    own: &[ExternalChecker],
    isolation: Option<Level>,
    history: &History,
    limits: Limits,
) -> Vec<Verdict> {
    let end = Instant::now() + limits.time;
    let expired = || Instant::now() >= end;
    let threads = Threads;
    let budget =
        Budget { described: limits.described, ..Budget::new(limits.bytes, &expired).with_workers(&threads) };
    names
        .iter()
        .map(|name| match rashomon_plan::registry::checker(name, own, isolation) {
            Some(checker) => ask_one(checker.as_ref(), history, &budget),
            None => Verdict::unknown(*name, format!("unknown checker `{name}`")),
        })
        .collect()
}

/// An extra checker for lost writes, if the system promises durability. It is needed when one of the named
/// checkers accepts stale final reads, and so would not notice a lost write.
pub fn durability(names: &[&str], plan: &Plan, record: &Record) -> Option<Durability> {
    let is_needed = names.iter().any(|name| find(name).is_some_and(|entry| entry.accepts_stale_reads));
    let lagging_replica = match (plan.system.kind.is_program(), plan.system.settle.is_zero()) {
        (true, false) => Validity::Invalid,
        (true, true) if plan.isolation.is_some() => Validity::Unknown,
        // Session guarantees allow any lag, and reference systems have invariants about their replicas.
        _ => Validity::Valid,
    };
    // Without a disk, a system must still keep its writes for as long as its processes run.
    let keeps_memory = plan.system.kind.is_program()
        && plan.scenarios.is_empty()
        && record.observations.is_empty()
        && !plan.kinds().iter().any(|kind| kind.ends_process() || kind.is_operational());
    (is_needed && (plan.system.durable || keeps_memory) && !record.final_reads.is_empty()).then(|| {
        Durability { final_reads: record.final_reads.clone(), isolation: plan.isolation, lagging_replica }
    })
}

/// Runs the named checkers and the check of durability on the history of a finished run.
pub fn ask_run(
    names: &[&str],
    plan: &Plan,
    record: &Record,
    history: &History,
    limits: Limits,
) -> Vec<Verdict> {
    let mut verdicts = ask(names, &plan.system.own_checkers, plan.isolation, history, limits);
    let servers = plan.system.roles.iter().filter(|role| role.serves != Serves::Nothing);
    let has_one_server = plan.nodes == 1 || servers.map(|role| role.at_most).eq([1]);
    if has_one_server && plan.system.settle.is_zero() {
        verdicts.iter_mut().for_each(doubt_vanished_records);
    }
    // The durability check takes linear time, so it runs even if the other checkers have used up the time
    // limit.
    let budget = Budget { described: limits.described, ..Budget::new(limits.bytes, &|| false) };
    verdicts.extend(durability(names, plan, record).map(|checker| ask_one(&checker, history, &budget)));
    verdicts
}

/// Makes a valid verdict unknown if a record was found, then missing, and then found again. Only a cache or a
/// lagging replica explains that. The system file suggests neither, so it is either a bug or an incomplete
/// file.
fn doubt_vanished_records(verdict: &mut Verdict) {
    let (Validity::Valid, Some(vanished)) = (verdict.valid, verdict.stats.get(records::VANISHED)) else {
        return;
    };
    let reason = format!(
        "inconclusive: record {vanished} was found, then missing while new records were accepted, and then found again. \
 If reads may be stale, as with a cache or replicas, set `settle`"
    );
    *verdict = Verdict { cause: Some(Cause::Inconclusive), ..Verdict::unknown(&verdict.checker, reason) };
}

/// For a system whose reads may lag by `settle`, replaces lost elements with an inconclusive result if all of
/// them may just be late.
///
/// The checker `set` takes the last read of a set for its final state. If a run ends before its final reads,
/// an element that this read lacks may just be on its way through a queue, or to a replica. It may also be
/// lost, so a vacuous result alone would be wrong: searches and `[[known]]` entries ignore those.
pub fn doubt_unproven_losses(
    verdicts: &mut [Verdict],
    record: &mut Record,
    history: &History,
    settle: Duration,
) {
    const LOST: &str = "lost-element";
    if !record.final_reads.is_empty() {
        return;
    }
    let Some(verdict) = verdicts.iter_mut().find(|verdict| verdict.checker == "set") else { return };
    let losses: Vec<&Anomaly> = verdict.anomalies.iter().filter(|anomaly| anomaly.name == LOST).collect();
    if losses.is_empty() || losses.iter().any(|loss| is_proven_loss(loss, record, history, settle)) {
        return;
    }
    let text = format!("inconclusive: {}. No final read shows whether it is lost or late", losses[0].because);
    record.problems.push(Problem::new(Cause::Inconclusive, text));

    verdict.anomalies.retain(|anomaly| anomaly.name != LOST);
    let Some(first) = verdict.anomalies.first() else {
        *verdict = Verdict::vacuous(&verdict.checker, "the run ended before its final reads were complete");
        return;
    };
    verdict.summary = format!("{}: {}", first.name, first.because);
    if let Some(Value::Object(counts)) = verdict.stats.get_mut("anomalies") {
        counts.remove(LOST);
    }
}

/// Whether a final read lacks the element, or the element was visible and has then been gone for more than
/// `settle` without a fault. An element that was visible is no longer waiting in a queue.
fn is_proven_loss(loss: &Anomaly, record: &Record, history: &History, settle: Duration) -> bool {
    if record.settled.is_some_and(|settled| loss.events.iter().any(|index| *index >= settled)) {
        return true;
    }
    let events = loss.events.iter().filter_map(|index| history.op(*index));
    let reads: Vec<_> = events.filter(|op| op.kind == Kind::Invoke && op.f == "read").collect();
    let [.., shown, missing] = reads[..] else { return false };
    let earlier_faults = record.faults.iter().filter(|fault| fault.from <= missing.time);
    let healed = earlier_faults.map(|fault| fault.until).max().unwrap_or_default();
    missing.time.since(shown.time.max(healed)) > settle
}

/// Whether a checker treats each key as an independent object.
pub fn is_by_key(checker: &str) -> bool {
    find(checker).is_some_and(|entry| entry.is_by_key)
}

/// The verdicts on a history that is too long for memory.
pub struct Streamed {
    /// The verdict of each checker.
    pub verdicts: Vec<Verdict>,
    /// The operations of the first anomalies, and some around them.
    pub excerpt: History,
}

/// The time limit grows by one second per this many bytes of history.
const BYTES_PER_SECOND: u64 = 10 << 20;

/// Like [`ask_run`], but streams the history from a file in several passes.
pub fn ask_file(
    names: &[&str],
    own: &[ExternalChecker],
    isolation: Option<Level>,
    durability: Option<&Durability>,
    file: &HistoryFile,
    limits: Limits,
) -> Result<Streamed, HistoryError> {
    let end = Instant::now() + limits.time + Duration::from_secs(file.size / BYTES_PER_SECOND);
    let expired = || Instant::now() >= end;
    let budget = Budget::new(limits.bytes, &expired).with_workers(&Threads);
    let mut streamed = Streamed { verdicts: Vec::new(), excerpt: History::default() };
    for name in names {
        let Some(checker) = rashomon_plan::registry::checker(name, own, isolation) else {
            streamed.verdicts.push(Verdict::unknown(*name, format!("unknown checker `{name}`")));
            continue;
        };
        let by_key = KeyByKey(checker.as_ref());
        let checker = if is_by_key(name) { &by_key as &dyn Checker } else { checker.as_ref() };
        let result = catch_unwind(AssertUnwindSafe(|| check_stream(file, Format::Jsonl, checker, &budget)));
        streamed.verdicts.push(match result {
            Ok(Ok(Some(result))) => {
                if streamed.excerpt.ops().is_empty() {
                    streamed.excerpt = result.excerpt;
                }
                result.verdict
            }
            Ok(Ok(None)) => {
                let megabytes = file.size >> 20;
                Verdict::unknown(
                    *name,
                    format!("{megabytes} MB are too long for a checker that needs all in memory"),
                )
            }
            Ok(Err(error)) => return Err(error),
            Err(panic) => failed(name, panic.as_ref()),
        });
    }
    if let Some(checker) = durability {
        let budget = Budget::new(limits.bytes, &|| false).with_workers(&Threads);
        let result = check_stream(file, Format::Jsonl, checker, &budget)?.expect("it can check a stream");
        if streamed.excerpt.ops().is_empty() {
            streamed.excerpt = result.excerpt;
        }
        streamed.verdicts.push(result.verdict);
    }
    Ok(streamed)
}

/// The history of a run on disk.
pub struct HistoryFile {
    path: PathBuf,
    size: u64,
}

impl HistoryFile {
    /// The file, if it is longer than this many bytes.
    pub fn longer_than(bytes: u64, path: PathBuf) -> Option<HistoryFile> {
        let size = std::fs::metadata(&path).ok()?.len();
        (size > bytes).then_some(HistoryFile { path, size })
    }
}

impl HistorySource for HistoryFile {
    fn open(&self) -> io::Result<Box<dyn BufRead + Send + '_>> {
        self.open_at(0)
    }

    fn open_at(&self, offset: u64) -> io::Result<Box<dyn BufRead + Send + '_>> {
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(offset))?;
        Ok(Box::new(BufReader::with_capacity(256 << 10, file)))
    }

    fn size(&self) -> Option<u64> {
        Some(self.size)
    }
}

/// Makes the verdict on availability invalid if less than this fraction of all operations succeeded.
pub fn require_availability(verdicts: &mut [Verdict], required: f64) {
    for verdict in verdicts.iter_mut().filter(|verdict| verdict.checker == "availability") {
        let Some(fraction) = verdict.stats.get("fraction").and_then(Value::as_f64) else { continue };
        if fraction < required {
            let percent = |fraction: f64| format!("{:.2}%", 100.0 * fraction);
            let because =
                format!("{} of all operations succeeded, not {}", percent(fraction), percent(required));
            let anomaly = Anomaly {
                name: "low-availability".to_owned(),
                key: None,
                events: Vec::new(),
                evidence: Vec::new(),
                because: because.clone(),
                details: Map::new(),
            };
            verdict.valid = Validity::Invalid;
            verdict.class = Class::Liveness;
            verdict.summary = because;
            verdict.anomalies.push(anomaly);
        }
    }
}

fn ask_one(checker: &dyn Checker, history: &History, budget: &Budget<'_>) -> Verdict {
    catch_unwind(AssertUnwindSafe(|| checker.check(history, budget)))
        .unwrap_or_else(|panic| failed(checker.name(), panic.as_ref()))
}

fn failed(checker: &str, panic: &(dyn Any + Send)) -> Verdict {
    let reason = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("no reason given");
    Verdict::unknown(checker, format!("the checker failed: {reason}"))
}

/// The verdict of the system's invariants on the probes that its nodes emitted. `promises` has the name
/// and the promise of each invariant that was checked.
pub fn invariants(promises: &[(&str, &str)], record: &Record) -> Verdict {
    let names: Vec<&str> = promises.iter().map(|(name, _)| *name).collect();
    let promise = |name| promises.iter().find(|(own, _)| *own == name).map(|(_, promise)| *promise);
    if record.probes == 0 {
        return Verdict::vacuous(INVARIANTS, "no node emitted a probe");
    }
    let anomalies: Vec<Anomaly> = record
        .violations
        .iter()
        .map(|(at, violation)| Anomaly {
            name: violation.invariant.to_owned(),
            key: None,
            events: Vec::new(),
            evidence: vec![format!("{at}: {}", violation.because)],
            because: violation.because.clone(),
            details: Map::from_iter([
                ("time".to_owned(), at.0.into()),
                ("promise".to_owned(), promise(violation.invariant).into()),
            ]),
        })
        .collect();
    let verdict = match anomalies.first() {
        None => Verdict::valid(
            INVARIANTS,
            format!(
                "{} held over {} probes",
                counted(names.len() as u64, "invariant", "invariants"),
                record.probes
            ),
        ),
        Some(first) => {
            let summary = format!("{} does not hold: {}", first.name, first.because);
            let class = if record.is_unsafe { Class::Safety } else { Class::Liveness };
            Verdict { class, ..Verdict::invalid(INVARIANTS, summary, anomalies) }
        }
    };
    verdict.with_stat("probes", record.probes).with_stat("invariants", names)
}

/// Whether a checker of histories reports that the system made no progress.
pub fn is_stuck(verdict: &Verdict) -> bool {
    verdict.valid == Validity::Invalid && verdict.class == Class::Liveness && find(&verdict.checker).is_some()
}

#[cfg(test)]
mod tests {
    use rashomon_core::{FaultKind, Time, Violation};

    use super::*;
    use crate::InjectedFault;

    fn record(probes: u64, violations: Vec<(Time, Violation)>) -> Record {
        Record { violations, probes, ..Record::new([].into()) }
    }

    /// Checks a set with a `settle` of 5 s. The element 1 is added at the start. Each read is a time in
    /// seconds and a result. Returns the cause of any doubt, and the anomalies.
    fn check_lagging_set(reads: &[(u64, &[u64])], mut record: Record) -> (Option<Cause>, String) {
        let reads = reads.iter().map(|(second, result)| (*second, "read", Value::from(*result)));
        let mut ops = Vec::new();
        for (second, f, value) in [(0, "add", Value::from(1))].into_iter().chain(reads) {
            for kind in ["invoke", "ok"] {
                let op = serde_json::json!({
                    "index": ops.len(), "time": second * 1_000_000_000, "type": kind, "process": 0,
                    "f": f, "key": "a", "value": value,
                });
                ops.push(serde_json::from_value(op).unwrap());
            }
        }
        let history = History::new(ops).unwrap();
        let mut verdicts = ask(&["set"], &[], None, &history, Limits::default());
        doubt_unproven_losses(&mut verdicts, &mut record, &history, Duration::from_secs(5));
        assert_eq!(verdicts[0].valid == Validity::Unknown, verdicts[0].anomalies.is_empty());
        let names: Vec<&str> = verdicts[0].anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect();
        (record.problems.first().map(|problem| problem.cause), names.join(", "))
    }

    #[test]
    fn an_element_that_may_be_late_is_not_lost() {
        let late = (Some(Cause::Inconclusive), String::new());
        let lost = (None, "lost-element".to_owned());
        let calm = || Record::new([].into());
        assert_eq!(check_lagging_set(&[(60, &[])], calm()), late);
        assert_eq!(check_lagging_set(&[(60, &[])], Record { settled: Some(4), ..calm() }), late);
        assert_eq!(check_lagging_set(&[(60, &[])], Record { settled: Some(2), ..calm() }), lost);
        assert_eq!(check_lagging_set(&[(60, &[7])], calm()).1, "phantom-element");

        assert_eq!(check_lagging_set(&[(1, &[1]), (5, &[])], calm()), late);
        assert_eq!(check_lagging_set(&[(1, &[1]), (7, &[])], calm()), lost);
        let faults = vec![InjectedFault::new(FaultKind::Partition, Time::ZERO)];
        assert_eq!(check_lagging_set(&[(1, &[1]), (7, &[])], Record { faults, ..calm() }), late);
    }

    /// Checks durability in memory and from a file. Each line is `NODE TYPE VALUE` for a transaction, or
    /// `PROCESS TYPE VALUE read|write`. An invocation is added unless one is open. Final reads follow `end`.
    fn check_durability(level: &str, text: &str, lagging_replica: Validity) -> Validity {
        let mut ops = Vec::new();
        let mut open = Vec::new();
        let mut first = 0;
        for line in text.split("; ") {
            let words: Vec<&str> = line.split(' ').collect();
            if line == "end" {
                first = ops.len() as u64;
                continue;
            }
            let kinds = if words[1] == "invoke" || open.contains(&words[0]) {
                vec![words[1]]
            } else {
                vec!["invoke", words[1]]
            };
            open.retain(|other| *other != words[0]);
            open.extend((words[1] == "invoke").then_some(words[0]));
            for kind in kinds {
                ops.push(serde_json::json!({
                    "index": ops.len(), "time": ops.len(), "type": kind, "node": words[0],
                    "process": words[0].parse::<u64>().unwrap(), "f": words.get(3).unwrap_or(&"txn"),
                    "key": words.get(3).map(|_| "0"), "value": words[2].replace('\'', "\"").parse::<Value>().unwrap(),
                }).to_string());
            }
        }
        let checker = Durability {
            final_reads: first..ops.len() as u64,
            isolation: Some(level.parse().unwrap()),
            lagging_replica,
        };
        let text = format!("{}\n{}\n", rashomon_core::history::HEADER, ops.join("\n"));
        let history = rashomon_checkers::formats::read(Format::Jsonl, &text).unwrap().history;
        let verdict = checker.check(&history, &Budget::unlimited());
        let temporary = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&temporary, text).unwrap();
        let file = HistoryFile::longer_than(0, temporary.path().to_owned()).unwrap();
        assert_eq!(
            ask_file(&[], &[], None, Some(&checker), &file, Limits::default()).unwrap().verdicts[0],
            verdict
        );
        verdict.valid
    }

    fn is_durable(level: &str, text: &str) -> bool {
        let valid = check_durability(level, text, Validity::Valid);
        assert_ne!(valid, Validity::Unknown, "{text}");
        valid == Validity::Valid
    }

    #[test]
    fn other_nodes_do_not_hide_a_replica_that_lacks_a_write() {
        let text = "1 ok [['append',0,1]]; end; 1 ok [['r',0,[1]]]; 2 ok [['r',0,null]]";
        for valid in [Validity::Unknown, Validity::Invalid] {
            assert_eq!(check_durability("serializable", text, valid), valid);
            assert_eq!(
                check_durability("serializable", &text.replace("null", "[1]"), valid),
                Validity::Valid
            );
        }
    }

    #[test]
    fn durability_requires_acknowledged_writes_at_every_level() {
        for (expected, text) in [
            (false, "1 ok [['append',0,1]]; 1 ok [['append',0,2]]; end; 1 ok [['r',0,[1]]]"),
            (false, "1 ok [['append',0,1]]; 1 ok [['append',0,2]]; end; 1 ok [['r',0,[2]]]"),
            (true, "1 ok [['append',0,1]]; 2 info [['append',0,2]]; end; 1 ok [['r',0,[1]]]"),
            // A replica is behind.
            (true, "1 ok [['append',0,1]]; end; 1 ok [['r',0,[1]]]; 2 ok [['r',0,null]]"),
            (false, "1 ok [['append',0,1]]; end; 1 ok [['r',0,[1]]]; 1 ok [['r',0,null]]"),
            (false, "1 ok [['w',0,1]]; end; 1 ok [['r',0,null]]"),
            (false, "1 ok [['w',0,1]]; 1 ok [['w',0,2]]; end; 1 ok [['r',0,1]]"),
            (true, "1 ok [['w',0,1]]; 1 ok [['w',0,2],['w',0,3]]; end; 1 ok [['r',0,3]]"),
            // Replicas may order blind writes in either way.
            (true, "1 ok [['w',0,1]]; 2 ok [['w',0,2]]; end; 1 ok [['r',0,1]]"),
            (false, "1 ok [['w',0,1]]; 2 ok [['r',0,1],['w',0,2]]; end; 1 ok [['r',0,1]]"),
            (true, "1 info 1 write; 2 ok 2 write; end; 3 ok 1 read"),
            (false, "1 info 1 write; 2 ok 1 read; 2 ok 2 write; end; 3 ok 1 read"),
        ] {
            for level in ["read-uncommitted", "snapshot-isolation", "serializable"] {
                assert_eq!(is_durable(level, text), expected, "{level}: {text}");
            }
        }
    }

    #[test]
    fn durability_allows_a_lost_update_if_the_level_does() {
        let text = "1 invoke [['append',0,1]]; 2 ok [['append',0,2]]; 1 ok [['append',0,1]]; end; 1 ok [['r',0,[1]]]";
        assert!(is_durable("read-committed", text));
        assert!(!is_durable("snapshot-isolation", text));
    }

    struct Panics;

    impl Checker for Panics {
        fn name(&self) -> &'static str {
            "panics"
        }
        fn check(&self, _history: &History, _budget: &Budget<'_>) -> Verdict {
            panic!("out of ideas")
        }
    }

    #[test]
    fn a_checker_that_fails_is_unknown() {
        let verdict = ask_one(&Panics, &History::default(), &Budget::unlimited());
        assert_eq!(verdict.valid, Validity::Unknown);
        assert_eq!(verdict.summary, "the checker failed: out of ideas");
    }

    #[test]
    fn a_required_availability_is_a_limit() {
        let verdict = || Verdict::valid("availability", "95% ok").with_stat("fraction", 0.95);
        let result = |required| {
            let mut verdicts = [Verdict::valid("set", "fine"), verdict()];
            require_availability(&mut verdicts, required);
            verdicts.map(|verdict| (verdict.valid, verdict.summary))
        };
        let fine = (Validity::Valid, "fine".to_owned());
        assert_eq!(result(0.95), [fine.clone(), (Validity::Valid, "95% ok".to_owned())]);
        let low = "95.00% of all operations succeeded, not 100.00%".to_owned();
        assert_eq!(result(1.0), [fine, (Validity::Invalid, low)]);
    }

    #[test]
    fn a_checker_that_does_not_exist_is_unknown() {
        let verdicts = ask(&["nope"], &[], None, &History::default(), Limits::default());
        assert_eq!(verdicts[0].valid, Validity::Unknown);
    }

    #[test]
    fn a_violation_is_invalid_and_silence_is_vacuous() {
        let violation =
            Violation { invariant: "election-safety", because: "n1 and n2 both lead term 3".to_owned() };
        let invalid =
            invariants(&[("election-safety", "one leader")], &record(9, vec![(Time(1), violation)]));
        assert_eq!(invalid.anomalies[0].details["promise"], "one leader");
        assert_eq!(invalid.valid, Validity::Invalid);
        assert_eq!(invalid.anomalies[0].name, "election-safety");
        assert_eq!(
            invariants(&[("election-safety", "one leader")], &record(9, vec![])).valid,
            Validity::Valid
        );
        assert_eq!(
            invariants(&[("election-safety", "one leader")], &record(0, vec![])).valid,
            Validity::Unknown
        );
    }
}

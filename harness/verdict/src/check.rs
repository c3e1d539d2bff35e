//! Runs the checkers on a history.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use rashomon_checkers::durability::Durability;
use rashomon_checkers::formats::{Format, HistorySource, Reading, read_within};
use rashomon_checkers::registry::{ExternalChecker, find, is_builtin};
use rashomon_checkers::{AllOf, Budget, Checker, KeyByKey, check_stream, excerpt, out_of_memory, proofs};
use rashomon_core::figure::Figures;
use rashomon_core::{Class, History, HistoryError, Validity, Verdict, panic_message};
use rashomon_results::{RunFolder, StoreError};

use crate::recovery::{Outcome, RecoveryFacts};
use crate::{Facts, MAX_MATCHED, Rules, Threads};

/// Limits on the checkers of one run.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Time for all checkers together.
    pub time: Duration,
    /// When checkers of a history in memory give up, even if they have time left.
    pub deadline: Option<Instant>,
    /// Memory for each checker, in bytes.
    pub bytes: usize,
    /// Maximum file size in bytes of a history that is checked in memory. Longer histories are streamed.
    pub in_memory: u64,
    /// How many anomalies of one name a checker describes, for a history in memory.
    pub described: usize,
    /// Whether checkers may use all CPUs, for a history in memory. Otherwise they use the calling thread.
    pub is_parallel: bool,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            time: Duration::from_mins(1),
            deadline: None,
            bytes: 2 << 30,
            in_memory: 64 << 20,
            described: Budget::unlimited().described,
            is_parallel: true,
        }
    }
}

/// The commands with which a system file checks a workload of its own.
pub trait Commands {
    /// Executes all commands on the history of the run.
    fn verdicts(&self, history: &History, limits: Limits) -> Vec<Verdict>;

    /// Executes only the model, if there is one, on any history.
    fn model_verdict(&self, history: &History, limits: Limits) -> Option<Verdict>;
}

/// The input of [`judge`](crate::judge()): the facts and the history of a run, and what the checkers have
/// found.
pub struct CheckedRun {
    /// The facts.
    pub facts: Facts,
    /// The history. For a very long history, only the operations around its anomalies.
    pub history: History,
    pub(crate) is_excerpt: bool,
    pub(crate) verdicts: Vec<Verdict>,
    /// The figures of each checker, if the run is measured.
    pub(crate) figures: Vec<Figures>,
    pub(crate) limits: Limits,
    /// The folder with the logs. A run of a sweep has none.
    pub(crate) folder: Option<RunFolder>,
    /// Without commands, nothing is executed, and the stored results count.
    pub(crate) commands: Option<Box<dyn Commands>>,
    /// The results that the model of `commands` has given to the judge.
    pub(crate) model_results: RefCell<BTreeMap<u32, Verdict>>,
}

impl CheckedRun {
    /// Checks a history in memory. `own` has the checkers that are not in the registry.
    pub fn in_memory(facts: Facts, history: History, own: &[ExternalChecker], limits: Limits) -> CheckedRun {
        let mut verdicts = ask(&facts.rules.checkers, own, &facts, &history, limits);
        // The durability check takes linear time, so it runs even if the other checkers have used up the time
        // limit.
        let budget = Budget { described: limits.described, ..Budget::new(limits.bytes, &|| false) };
        verdicts.extend(durability(&facts).map(|checker| ask_one(&checker, &history, &budget)));
        let figures = crate::figures::of_checkers(&facts, own, &history, &verdicts);
        CheckedRun { figures, ..CheckedRun::new(facts, history, verdicts, limits) }
    }

    /// Checks the history and the samples of recoveries in a folder. Fails if they cannot be read.
    pub fn in_folder(
        folder: &RunFolder,
        mut facts: Facts,
        own: &[ExternalChecker],
        commands: Option<Box<dyn Commands>>,
        mut limits: Limits,
    ) -> Result<CheckedRun, StoreError> {
        let has_failed = |recovery: &RecoveryFacts| !matches!(recovery.outcome(false), Outcome::Passed);
        facts.record.failed_recoveries = folder.recoveries(has_failed)?.unwrap_or_default();
        // An anomaly without a description can be neither blamed on a fault nor matched with a `[[known]]`
        // entry.
        if facts.rules.is_program {
            limits.described = MAX_MATCHED;
        }
        // The commands of a custom workload need the whole history.
        let in_memory = if facts.rules.has_custom_workload { u64::MAX } else { limits.in_memory };
        let mut run = if let Some(file) = HistoryFile::longer_than(in_memory, folder.history_file()) {
            let (verdicts, excerpt) = ask_file(own, &facts, durability(&facts).as_ref(), &file, limits)
                .map_err(|error| StoreError::history(&folder.history_file(), error))?;
            CheckedRun { is_excerpt: true, ..CheckedRun::new(facts, excerpt, verdicts, limits) }
        } else {
            CheckedRun::in_memory(facts, folder.history()?.unwrap_or_default(), own, limits)
        };
        run.complete_proofs();
        let Facts { rules, own_results, .. } = &mut run.facts;
        let of_commands = commands.iter().flat_map(|commands| commands.verdicts(&run.history, limits));
        let of_rust = run
            .verdicts
            .iter()
            .filter(|row| !is_builtin(&row.checker) && rules.checkers.contains(&row.checker));
        for new in of_commands.chain(of_rust.cloned()) {
            own_results.retain(|old| old.checker != new.checker);
            own_results.push(new);
        }
        let of_commands = own_results.iter().filter(|row| !rules.checkers.contains(&row.checker));
        run.verdicts.splice(..0, of_commands.cloned());
        Ok(CheckedRun { folder: Some(folder.clone()), commands, ..run })
    }

    /// Adds to the anomalies what a reader needs to accept them.
    fn complete_proofs(&mut self) {
        for verdict in self.verdicts.iter_mut().filter(|row| is_builtin(&row.checker)) {
            if let Some(checker) = checker(&verdict.checker, &[], &self.facts) {
                proofs::complete(verdict, &self.history, &|part, budget| {
                    ask_one(checker.as_ref(), &part, budget)
                });
            }
        }
    }

    fn new(facts: Facts, history: History, verdicts: Vec<Verdict>, limits: Limits) -> CheckedRun {
        let model_results = RefCell::default();
        CheckedRun {
            facts,
            history,
            is_excerpt: false,
            verdicts,
            figures: Vec::new(),
            limits,
            folder: None,
            commands: None,
            model_results,
        }
    }

    /// The facts to store after the run has been judged, and the history.
    pub fn into_parts(mut self) -> (Facts, History) {
        self.facts.model_results.append(self.model_results.get_mut());
        (self.facts, self.history)
    }
}

/// Runs each of the named checkers, with the promises in `facts`. The verdict of a checker that panics is
/// `unknown`.
pub fn ask(
    names: &[impl AsRef<str>],
    own: &[ExternalChecker],
    facts: &Facts,
    history: &History,
    limits: Limits,
) -> Vec<Verdict> {
    let end = Instant::now() + limits.time;
    let end = limits.deadline.map_or(end, |deadline| deadline.min(end));
    let expired = || Instant::now() >= end;
    let budget = Budget { described: limits.described, ..Budget::new(limits.bytes, &expired) };
    let budget = if limits.is_parallel { budget.with_workers(&Threads) } else { budget };
    let verdict = |name| match checker(name, own, facts) {
        // These only count, and the report needs their figures even if others have used up the time.
        Some(checker) if ["stats", "availability"].contains(&name) => {
            ask_one(checker.as_ref(), history, &Budget { expired: &|| false, ..budget })
        }
        Some(checker) => ask_one(checker.as_ref(), history, &budget),
        None => stored_result(name, facts),
    };
    names.iter().map(AsRef::as_ref).map(verdict).collect()
}

/// The checker of that name, among `own` or in the registry.
pub(crate) fn checker(
    name: &str,
    own: &[ExternalChecker],
    Facts { rules, .. }: &Facts,
) -> Option<Box<dyn Checker>> {
    if let Some(checker) = own.iter().find(|checker| checker.name == name) {
        return Some((checker.make)());
    }
    Some(find(name)?.checker_with_lease(rules.isolation, rules.lease_ms.map(Duration::from_millis)))
}

/// The result of a checker that this program does not have.
fn stored_result(name: &str, facts: &Facts) -> Verdict {
    let stored = facts.own_results.iter().find(|row| row.checker == name).cloned();
    stored.unwrap_or_else(|| Verdict::unknown(name, format!("unknown checker `{name}`")))
}

/// An extra checker for lost writes, if the system promises durability. It is needed when one of the run's
/// checkers accepts stale final reads, and so would not notice a lost write.
fn durability(Facts { rules, record, .. }: &Facts) -> Option<Durability> {
    let Rules { isolation, is_program, .. } = *rules;
    let is_needed =
        rules.checkers.iter().any(|name| find(name).is_some_and(|entry| entry.accepts_stale_reads));
    let lagging_replica = match (is_program, rules.settle.is_zero()) {
        (true, false) => Validity::Invalid,
        (true, true) if isolation.is_some() => Validity::Unknown,
        // Session guarantees allow any lag, and reference systems have invariants about their replicas.
        _ => Validity::Valid,
    };
    // Without a disk, a system must still keep its writes for as long as its processes run.
    let is_missed = |recovery: &RecoveryFacts| {
        matches!(recovery.outcome(recovery.is_starved(rules.guarantees, record)), Outcome::Missed(_))
    };
    let has_failed = record.observations.iter().any(|seen| seen.exemption().is_none())
        || record.failed_recoveries.iter().any(is_missed);
    // Maelstrom's totally available stores may never show a write at another node.
    let keeps_memory =
        is_program && !rules.conventions().is_judged_at_end && !rules.may_restart && !has_failed;
    (is_needed && (rules.is_durable || keeps_memory) && !record.final_reads.is_empty()).then(|| Durability {
        final_reads: record.final_reads.clone(),
        isolation,
        lagging_replica,
    })
}

/// Whether a checker treats each key as an independent object.
pub fn is_by_key(checker: &str) -> bool {
    find(checker).is_some_and(|entry| entry.is_by_key)
}

/// For each checker, the time limit grows by one second per this many bytes of history.
const BYTES_PER_SECOND: u64 = 10 << 20;

/// Streams a history from a file through the run's checkers, in several passes. Returns their verdicts, and
/// the operations around the first anomalies.
fn ask_file(
    own: &[ExternalChecker],
    facts: &Facts,
    durability: Option<&Durability>,
    file: &HistoryFile,
    limits: Limits,
) -> Result<(Vec<Verdict>, History), HistoryError> {
    let names = &facts.rules.checkers;
    let time = limits.time + Duration::from_secs(names.len() as u64 * file.size / BYTES_PER_SECOND);
    let all_passed = ask_together(own, facts, file, Limits { time, ..limits });
    // The checkers get their whole time again, since one of them may have used it up for the others.
    let end = Instant::now() + time;
    let expired = || Instant::now() >= end;
    let mut shown = History::default();
    let mut stream = |checker: &dyn Checker, budget: Budget<'_>| -> Result<Verdict, HistoryError> {
        let budget = budget.with_workers(&Threads);
        let (verdict, excerpt) =
            match catch_unwind(AssertUnwindSafe(|| check_stream(file, Format::Jsonl, checker, &budget))) {
                Ok(Ok(Some(result))) => (result.verdict, result.excerpt),
                Ok(Ok(None)) => ask_whole_file(checker, file, &budget)?,
                Ok(Err(error)) => return Err(error),
                Err(panic) => return Ok(failed(checker.name(), panic.as_ref())),
            };
        if shown.ops().is_empty() {
            shown = excerpt;
        }
        Ok(verdict)
    };
    let mut verdicts = Vec::new();
    for name in names {
        let budget = Budget::new(limits.bytes, &expired);
        verdicts.push(match checker(name, own, facts) {
            Some(checker) if let Some(passed) = all_passed.as_ref().filter(|_| is_by_key(name)) => {
                Verdict { checker: checker.name().to_owned(), ..passed.clone() }
            }
            Some(checker) if is_by_key(name) => stream(&KeyByKey(checker.as_ref()), budget)?,
            Some(checker) => stream(checker.as_ref(), budget)?,
            None => stored_result(name, facts),
        });
    }
    if let Some(checker) = durability {
        verdicts.push(stream(checker, Budget::new(limits.bytes, &|| false))?);
    }
    Ok((verdicts, shown))
}

/// Runs several checkers of independent keys in the same passes over a file, and returns the verdict if all
/// are valid. Otherwise each must give its own verdict, which also reports an error or a panic.
fn ask_together(
    own: &[ExternalChecker],
    facts: &Facts,
    file: &HistoryFile,
    limits: Limits,
) -> Option<Verdict> {
    let names = facts.rules.checkers.iter().filter(|name| is_by_key(name));
    let all = AllOf(names.filter_map(|name| checker(name, own, facts)).collect());
    if all.0.len() < 2 {
        return None;
    }
    let end = Instant::now() + limits.time;
    let expired = || Instant::now() >= end;
    let budget = Budget::new(limits.bytes, &expired).with_workers(&Threads);
    let result =
        catch_unwind(AssertUnwindSafe(|| check_stream(file, Format::Jsonl, &KeyByKey(&all), &budget)));
    let Ok(Ok(Some(streamed))) = result else { return None };
    (streamed.verdict.valid == Validity::Valid).then_some(streamed.verdict)
}

/// Runs a checker that needs all of a history in memory, such as one that a user has written. Returns its
/// verdict, and the operations around the first anomalies.
fn ask_whole_file(
    checker: &dyn Checker,
    file: &HistoryFile,
    budget: &Budget<'_>,
) -> Result<(Verdict, History), HistoryError> {
    let source = file.open().map_err(|source| HistoryError::Io { line: 1, source })?;
    let Reading::Whole(recording, bytes) = read_within(source, Some(Format::Jsonl), budget.bytes)? else {
        return Ok((out_of_memory(checker.name()), History::default()));
    };
    let verdict = ask_one(checker, &recording.history, &Budget { bytes, ..*budget });
    let shown = excerpt(&verdict, &recording.history)?;
    Ok((verdict, shown))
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

fn ask_one(checker: &dyn Checker, history: &History, budget: &Budget<'_>) -> Verdict {
    catch_unwind(AssertUnwindSafe(|| checker.check(history, budget)))
        .unwrap_or_else(|panic| failed(checker.name(), panic.as_ref()))
}

fn failed(checker: &str, panic: &(dyn Any + Send)) -> Verdict {
    Verdict::unknown(checker, format!("the checker failed: {}", panic_message(panic)))
}

/// Whether a checker of histories reports that the system made no progress.
pub fn is_stuck(verdict: &Verdict) -> bool {
    verdict.valid == Validity::Invalid && verdict.class == Class::Liveness && find(&verdict.checker).is_some()
}

#[cfg(test)]
mod tests {
    use rashomon_core::Value;

    use super::*;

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
                ops.push(
                    serde_json::json!({
                        "index": ops.len(), "time": ops.len(), "type": kind, "node": words[0],
                        "process": words[0].parse::<u64>().unwrap(), "f": words.get(3).unwrap_or(&"txn"),
                        "key": words.get(3).map(|_| "0"),
                        "value": words[2].replace('\'', "\"").parse::<Value>().unwrap(),
                    })
                    .to_string(),
                );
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
            ask_file(&[], &Facts::default(), Some(&checker), &file, Limits::default()).unwrap().0[0],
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
        let text = "1 invoke [['append',0,1]]; 2 ok [['append',0,2]]; 1 ok [['append',0,1]]; end; \
                    1 ok [['r',0,[1]]]";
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

    /// Cannot stream, but has the name of a checker that treats each key on its own.
    struct Accepts;

    impl Checker for Accepts {
        fn name(&self) -> &'static str {
            "bank"
        }
        fn check(&self, _history: &History, _budget: &Budget<'_>) -> Verdict {
            Verdict::valid("bank", "")
        }
    }

    #[test]
    fn a_long_history_is_checked_key_by_key_and_gets_more_time_for_its_size() {
        let temporary = tempfile::NamedTempFile::new().unwrap();
        let event = r#"{"index":0,"time":0,"type":"invoke","process":0,"f":"read","value":null}"#;
        std::fs::write(&temporary, format!("{}\n{event}\n", rashomon_core::history::HEADER)).unwrap();
        let own = [ExternalChecker { name: "bank", summary: "", make: || Box::new(Accepts) }];
        let mut facts = Facts::default();
        facts.rules.checkers.push("bank".to_owned());
        for (seconds, megabytes, valid) in
            [(0, 9, Validity::Unknown), (600, 9, Validity::Valid), (0, 6000, Validity::Valid)]
        {
            let file = HistoryFile { path: temporary.path().to_owned(), size: megabytes << 20 };
            let limits = Limits { time: Duration::from_secs(seconds), ..Limits::default() };
            assert_eq!(ask_file(&own, &facts, None, &file, limits).unwrap().0[0].valid, valid);
        }
    }

    #[test]
    fn checkers_of_keys_that_share_their_passes_keep_their_own_verdicts() {
        let mut facts = Facts::default();
        facts.rules.checkers = ["counter", "linearizable-counter"].map(str::to_owned).into();
        // Two additions are open, so each read is within its bounds. But a counter cannot fall.
        for (second_read, linearizable) in [(2, Validity::Valid), (0, Validity::Invalid)] {
            let history = rashomon_checkers::notation::history(&format!(
                "0 invoke add 1\n1 invoke add 1\n2 invoke read\n2 ok read 1\n2 invoke read\n2 ok read {second_read}\n\
                 0 ok add 1\n1 ok add 1\n2 invoke read\n2 ok read 2"
            ));
            let events = history.ops().iter().map(|op| serde_json::to_string(op).unwrap() + "\n");
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(
                &file,
                format!("{}\n{}", rashomon_core::history::HEADER, events.collect::<String>()),
            )
            .unwrap();
            let history = HistoryFile::longer_than(0, file.path().to_owned()).unwrap();
            let (verdicts, _) = ask_file(&[], &facts, None, &history, Limits::default()).unwrap();
            let rows: Vec<_> = verdicts.iter().map(|row| (row.checker.as_str(), row.valid)).collect();
            assert_eq!(rows, [("counter", Validity::Valid), ("linearizable-counter", linearizable)]);
        }
    }

    #[test]
    fn a_checker_that_does_not_exist_is_unknown() {
        let verdicts = ask(&["nope"], &[], &Facts::default(), &History::default(), Limits::default());
        assert_eq!(verdicts[0].valid, Validity::Unknown);
    }
}

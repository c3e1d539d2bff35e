//! Builders for small runs. Times are in seconds, and the id of a fault is the second at which it begins.

mod conditions;
mod hidden;
mod loss;
mod windows;
mod suspects;
mod findings;
mod suggestions;
mod stories;
mod errors;
mod replies;

use std::sync::LazyLock;

use rashomon_core::FaultKind::{self, FsyncError, Kill, Partition, Pause, PowerOff, Restart, SlowDisk, Stop};
use rashomon_core::{Anomaly, Class, FaultId, Kind, NodePhase, Op, Process, RoleInfo, Value};
use rashomon_results::{Blame, Ended, Totals, VERIFY_FAILED};
use serde_json::json;

use super::remainder::REGISTER;
use super::*;
use crate::check::{Limits, ask};
use crate::{Failure, RECOVERY_CHECK};

/// The second at which the final reads begin.
const FINAL_READS: u64 = 90;
/// A register returns an old value after the failed sync.
const STALE: &str = "1 a write 1; 13 a write 2; 13 a read 2; 16 a read 1; 17 a read 1";

const fn time(seconds: u64) -> Time {
    Time(seconds * 1_000_000_000)
}

/// The output of n1, as pairs of a time in seconds and a line. Lines with `FATAL` count as matches of the
/// pattern `fatal-log`.
struct Log<'a>(&'a [(u64, &'a str)]);

impl Evidence for Log<'_> {
    fn has_line(&self, node: NodeId, pattern: &Regex, span: RangeInclusive<Time>) -> bool {
        node == NodeId(1)
            && self.0.iter().any(|(at, line)| span.contains(&time(*at)) && pattern.is_match(line))
    }

    fn last_lines(&self, _: NodeId, span: RangeInclusive<Time>) -> Vec<String> {
        let entries = self.0.iter().filter(|(at, _)| span.contains(&time(*at)));
        entries.flat_map(|(_, text)| text.lines()).map(str::to_owned).collect()
    }

    fn for_each_line(&self, node: NodeId, visit: &mut dyn FnMut(Time, &str)) {
        if node == NodeId(1) {
            self.0.iter().for_each(|(at, line)| visit(time(*at), line));
        }
    }

    fn fatal_lines(&self) -> Option<Vec<(NodeId, Time, String)>> {
        let fatal = self.0.iter().filter(|(_, line)| line.contains("FATAL"));
        Some(fatal.map(|(at, line)| (NodeId(1), time(*at), (*line).to_owned())).collect())
    }

    fn check(&self, checker: &str, history: &History) -> Verdict {
        ask(
            &[checker],
            &[],
            &crate::Facts::default(),
            history,
            Limits { described: MAX_MATCHED, ..Limits::default() },
        )
        .remove(0)
    }
}

/// Operations, each written as `SECOND KEY F VALUE`. They succeed at once at n1, unless options follow:
///
/// - `fail` or `info` is the outcome, and `reply=TEXT` its reason.
/// - `n2` is the node, and `retried` says that the operation ended at n3.
/// - `until=SECOND` is the time of the completion.
/// - `final` marks a final read.
fn history(text: &str) -> History {
    let at = |seconds: &str| Time::from(Duration::from_secs_f64(seconds.parse().unwrap()));
    let mut events = Vec::new();
    for (line, number) in text.split_terminator("; ").zip(1..) {
        let words: Vec<&str> = line.split(' ').collect();
        let has = |option: &str| words[4..].contains(&option);
        let option = |name: &str| words[4..].iter().find_map(|word| word.strip_prefix(name));
        let value: Value = words[3].parse().unwrap();
        let call = Op {
            index: 0,
            time: at(words[0]),
            kind: Kind::Invoke,
            process: Process::Client(option("until=").map_or(0, |_| number)),
            f: words[2].to_owned(),
            value: if words[2] == "read" { json!(has("final").then_some("final")) } else { value.clone() },
            key: (words[1] != "-").then(|| words[1].to_owned()),
            error: None,
            node: Some(if has("n2") { "n2" } else { "n1" }.to_owned()),
        };
        let outcome = [("fail", Kind::Fail), ("info", Kind::Info)].into_iter().find(|(name, _)| has(name));
        let end = Op {
            time: option("until=").map_or(call.time, at),
            kind: outcome.map_or(Kind::Ok, |(_, kind)| kind),
            value,
            error: option("reply=").map(str::to_owned),
            node: if has("retried") { Some("n3".to_owned()) } else { call.node.clone() },
            ..call.clone()
        };
        events.extend([call, end]);
    }
    events.sort_by_key(|op| op.time);
    History::new(events).unwrap()
}

fn entry(anomalies: &str, fault: Option<FaultKind>, log: Option<&str>) -> KnownEntry {
    let anomalies = anomalies.split(' ').map(str::to_owned).collect();
    let log = log.map(|log| Regex::new(log).unwrap());
    KnownEntry {
        anomalies,
        fault,
        target: None,
        role: None,
        during: None,
        log,
        reason: "reported".into(),
        place: "kv.toml:9".into(),
    }
}

/// A fault at n1, which is ready a second after its end.
fn fault(kind: FaultKind, from: u64, until: u64) -> InjectedFault {
    InjectedFault {
        id: FaultId(from as u32),
        nodes: vec![NodeId(1)],
        until: time(until),
        ready: Some(time(until + 1)),
        ..InjectedFault::new(kind, time(from))
    }
}

/// A run without entries or logs. It has a failed sync at 10 s, its repair at 14 s, a kill at 20 s and a
/// pause at 30 s. All hit n1, the `db`. The `api` is n2, and is stopped at 50 s.
fn run(history: &History) -> Triage<'_> {
    static FAULTS: LazyLock<[InjectedFault; 5]> = LazyLock::new(|| {
        let stop = InjectedFault { nodes: vec![NodeId(2)], ready: None, ..fault(Stop, 50, 51) };
        [fault(FsyncError, 10, 11), fault(Restart, 14, 15), fault(Kill, 20, 21), fault(Pause, 30, 31), stop]
    });
    static RECOVERIES: LazyLock<[Recovery; 1]> = LazyLock::new(|| {
        [Recovery { faults: vec![FaultId(30)], healed: time(31), recovered: Some(time(34)), until: time(40) }]
    });
    static ROLES: LazyLock<Roles> = LazyLock::new(|| {
        let roles = ["db", "api"].map(|name| RoleInfo { at_most: 1, ..RoleInfo::new(name, "") });
        Roles::assign(&roles, &NodeId::first(2)).unwrap()
    });
    static NAMES: LazyLock<NodeNames> = LazyLock::new(NodeNames::default);
    Triage {
        silent: &[],
        mixes: &[],
        entries: &[],
        faults: &*FAULTS,
        recovery_checks: const { &[time(9), time(19), time(29), time(39)] },
        recoveries: &*RECOVERIES,
        history,
        names: &NAMES,
        roles: &ROLES,
        nodes: NodeId::first(2),
        start: Some(time(1)),
        is_complete: true,
        final_reads: history.ops().partition_point(|op| op.time < time(FINAL_READS)) as u64..u64::MAX,
        settle: Duration::ZERO,
        evidence: &Log(&[]),
    }
}

/// A verdict that has no findings yet.
fn bare(rows: Vec<Verdict>) -> RunVerdict {
    RunVerdict::new(rows, vec![], vec![], Totals::default(), Ended::TimeLimit)
}

impl Triage<'_> {
    fn verdict(&self, rows: Vec<Verdict>) -> RunVerdict {
        self.apply(bare(rows), None)
    }

    /// The only finding, if a checker reports these anomalies.
    fn finding_of(&self, checker: &str, anomalies: Vec<Anomaly>) -> RunFinding {
        let mut findings = self.verdict(vec![Verdict::invalid(checker, "", anomalies)]).findings;
        assert_eq!(findings.len(), 1, "{findings:?}");
        findings.remove(0)
    }

    /// The only finding of a real checker.
    fn checked_by(&self, checker: &str) -> RunFinding {
        self.finding_of(checker, self.evidence.check(checker, self.history).anomalies)
    }
}

fn triage(rows: Vec<Verdict>, history: &History, entry: &KnownEntry, log: &Log<'_>) -> RunVerdict {
    Triage { entries: std::slice::from_ref(entry), evidence: log, ..run(history) }.verdict(rows)
}

fn checked(checker: &str, text: &str, entry: &KnownEntry) -> RunVerdict {
    let history = history(text);
    let log = Log(&[(10, "sync failed"), (40, "shutdown")]);
    triage(vec![log.check(checker, &history)], &history, entry, &log)
}

fn failure(name: &str, text: &str, details: &Value) -> Verdict {
    let mut anomaly = Failure::new(Class::Crash, name, text).anomaly;
    anomaly.details = details.as_object().unwrap().clone();
    Verdict::invalid(if name == "fatal-log" { "logs" } else { "nodes" }, "", vec![anomaly])
}

fn anomaly(name: &str, details: &Value) -> Anomaly {
    failure(name, "it failed", details).anomalies.remove(0)
}

/// An anomaly with this window.
fn between(name: &str, from: u64, until: u64) -> Anomaly {
    anomaly(name, &json!({"interrupted": [time(from).0, time(until).0]}))
}

/// An anomaly that cites the events with these indices.
fn citing(name: &str, events: &[u64]) -> Anomaly {
    Anomaly { events: events.to_vec(), ..anomaly(name, &json!({})) }
}

/// Log lines that differ in more than their digits.
fn different_lines(start: &str, count: usize) -> Vec<String> {
    let letter = |digit: u8| char::from(digit - b'0' + b'g');
    (0..count).map(|number| start.chars().chain(number.to_string().bytes().map(letter)).collect()).collect()
}

/// The window in seconds, and the suspects.
fn blame(blame: Option<Blame>) -> ([u64; 2], Vec<u32>) {
    let Blame { from, until, suspects, .. } = blame.unwrap();
    ([from, until].map(|time| time.since(Time::ZERO).as_secs()), suspects.iter().map(|id| id.0).collect())
}

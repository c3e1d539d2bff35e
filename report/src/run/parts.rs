//! The input of a page.

use std::fs;
use std::path::Path;

use rashomon_core::{History, NodeId, NodeNames, RecordedView, Trace};
use rashomon_results::RunVerdict;
use rashomon_results::anomalies::{Group, groups};
use rashomon_results::describe;
use rashomon_results::faults::{self, FaultSpan};
use rashomon_results::logs::NodeLog;
use rashomon_results::store::{Crash, JudgedTimeline, Network, RunFolder, Schedule, Shrunk, StoreError};
use serde_json::Value;

/// The input of a page. Only the history is required, and it may be empty.
#[derive(Clone, Copy, Debug)]
pub struct Parts<'a> {
    /// The title: the name of the run, or of the file.
    pub title: &'a str,
    /// The plan.
    pub plan: Option<&'a Value>,
    /// The history.
    pub history: &'a History,
    /// How many client operations are missing from the history, if it is an excerpt.
    pub left_out: u64,
    /// The faults.
    pub schedule: &'a Schedule,
    /// The counters of links and nodes.
    pub network: Option<&'a Network>,
    /// The recorded views of the system's state.
    pub state: &'a [RecordedView],
    /// The events inside a simulated run.
    pub trace: Option<&'a Trace>,
    /// The result of shrinking.
    pub shrunk: Option<&'a Shrunk>,
    /// The verdict.
    pub verdict: Option<&'a RunVerdict>,
    /// The log of each node.
    pub logs: &'a [NodeLog],
    /// What kills and power failures did to the disks of programs, in order of time.
    pub crashes: &'a [Crash],
    /// The recovery checks in which the system did not recover in time, or that came to no result.
    pub failed_recoveries: &'a [JudgedTimeline],
    /// The names of files beside the page, for links.
    pub files: &'a [String],
    /// Messages about missing or unreadable files.
    pub missing: &'a [String],
}

/// The schedule of a run without faults.
static NO_FAULTS: Schedule = Schedule { entries: Vec::new(), torn: false };

impl<'a> Parts<'a> {
    /// The anomalies of all checkers. The page draws the first of each group.
    pub(crate) fn groups(&self) -> Vec<Group<'a>> {
        self.verdict.iter().flat_map(|verdict| &verdict.checkers).flat_map(groups).collect()
    }

    /// The word by which the report calls the key of an operation: `key`, or the workload's own word, such as
    /// `job`.
    pub(crate) fn noun(&self) -> String {
        self.verdict.map_or(describe::KEY.to_owned(), RunVerdict::noun)
    }

    pub(crate) fn names(&self) -> NodeNames {
        self.verdict.map_or_default(|verdict| verdict.names.clone())
    }

    /// The faults of the run, each with its start and end. `known` adds nodes of the cluster that no fault
    /// mentions.
    pub(crate) fn spans(&self, known: impl IntoIterator<Item = NodeId>) -> Vec<FaultSpan> {
        let (spans, names) = (faults::spans(&self.schedule.entries, known), self.names());
        spans.into_iter().map(|span| FaultSpan { resolved: names.apply(&span.resolved), ..span }).collect()
    }

    pub(crate) fn has_times(&self) -> bool {
        self.verdict.is_none_or(|verdict| verdict.totals.has_times())
    }

    /// Whether shrinking removed everything that the failure does not need.
    pub(crate) fn is_minimal(&self) -> bool {
        let checkers = self.verdict.map_or_default(|verdict| &verdict.checkers[..]);
        self.shrunk.is_some_and(|shrunk| shrunk.is_minimal(checkers))
    }

    /// The role of a node, if the system's nodes have different roles.
    pub(crate) fn role(&self, node: NodeId) -> Option<String> {
        let report = self.network?.nodes.iter().find(|report| report.node == node)?;
        report.role.as_ref().map(|role| describe::clean(role, 40))
    }

    /// The nodes of each role: `n1 server, n2 resource, n3-n5 holder`. `None` if all nodes are alike.
    pub(crate) fn roles(&self) -> Option<String> {
        let mut groups: Vec<(String, Vec<NodeId>)> = Vec::new();
        for report in &self.network?.nodes {
            let role = self.role(report.node)?;
            match groups.last_mut() {
                Some((last, nodes)) if *last == role => nodes.push(report.node),
                _ => groups.push((role, vec![report.node])),
            }
        }
        let group = |(role, nodes): &(String, Vec<NodeId>)| match &nodes[..] {
            [first, .., last] => format!("{first}-{last} {role}"),
            _ => format!("{} {role}", nodes[0]),
        };
        (!groups.is_empty()).then(|| groups.iter().map(group).collect::<Vec<_>>().join(", "))
    }

    /// Creates the input from a history alone. The caller sets any other known fields.
    pub fn new(title: &'a str, history: &'a History) -> Parts<'a> {
        Parts {
            title,
            plan: None,
            history,
            left_out: 0,
            schedule: &NO_FAULTS,
            network: None,
            state: &[],
            trace: None,
            shrunk: None,
            verdict: None,
            logs: &[],
            crashes: &[],
            failed_recoveries: &[],
            files: &[],
            missing: &[],
        }
    }
}

/// The input for a run on disk, except for its logs.
#[derive(Debug, Default)]
pub(crate) struct Loaded {
    pub(crate) title: String,
    pub(crate) plan: Option<Value>,
    pub(crate) history: History,
    pub(crate) schedule: Schedule,
    pub(crate) network: Option<Network>,
    pub(crate) state: Vec<RecordedView>,
    pub(crate) trace: Option<Trace>,
    pub(crate) shrunk: Option<Shrunk>,
    pub(crate) verdict: Option<RunVerdict>,
    pub(crate) crashes: Vec<Crash>,
    pub(crate) failed_recoveries: Vec<JudgedTimeline>,
    pub(crate) files: Vec<String>,
    pub(crate) missing: Vec<String>,
}

impl Loaded {
    /// Reads every file that can be read, and notes the others in `missing`. Reads the history only if
    /// `with_history` is set.
    pub(crate) fn read(run: &RunFolder, with_history: bool) -> Loaded {
        let mut missing = Vec::new();
        let plan = noted(&mut missing, run.plan(), "plan.json", "the plan is unknown");
        let history = if with_history { run.history() } else { Ok(Some(History::default())) };
        let history = noted(&mut missing, history, "history.jsonl", "there is nothing to draw");
        let schedule = noted(&mut missing, run.schedule(), "schedule.jsonl", "no fault is on record");
        let network = noted(&mut missing, run.network(), "network.json", "messages were not counted");
        let verdict = noted(&mut missing, run.verdict(), "verdict.json", "the run was never checked");
        let state = optional(&mut missing, run.state(), "state.json", "the state of the system is unknown");
        let trace = optional(&mut missing, run.trace(), "trace.jsonl", "messages and states are not shown");
        let shrunk =
            optional(&mut missing, run.shrunk(), "shrunk.json", "the result of shrinking is unknown");
        let crashes =
            optional(&mut missing, run.crashes().map(Some), "crash.json", "no file operations are shown");
        let failed_recoveries =
            optional(&mut missing, run.failed_recoveries(), "recovery.jsonl", "no recovery is drawn");
        let files = [
            "history.jsonl",
            "schedule.jsonl",
            "recovery.jsonl",
            "network.json",
            "plan.json",
            "verdict.json",
            "junit.xml",
            "state.json",
            "trace.jsonl",
            "shrunk.json",
            "original",
            "system",
            "nodes",
        ];
        let files = files.into_iter().filter(|name| has_content(&run.path().join(name)));
        let files = files.map(str::to_owned).collect();
        Loaded {
            title: run.id(),
            plan,
            history: history.unwrap_or_default(),
            schedule: schedule.unwrap_or_default(),
            network,
            state: state.unwrap_or_default(),
            trace,
            shrunk,
            verdict,
            crashes: crashes.unwrap_or_default(),
            failed_recoveries: failed_recoveries.unwrap_or_default(),
            files,
            missing,
        }
    }

    pub(crate) fn parts(&self) -> Parts<'_> {
        Parts {
            title: &self.title,
            plan: self.plan.as_ref(),
            history: &self.history,
            left_out: 0,
            schedule: &self.schedule,
            network: self.network.as_ref(),
            state: &self.state,
            trace: self.trace.as_ref(),
            shrunk: self.shrunk.as_ref(),
            verdict: self.verdict.as_ref(),
            logs: &[],
            crashes: &self.crashes,
            failed_recoveries: &self.failed_recoveries,
            files: &self.files,
            missing: &self.missing,
        }
    }
}

/// Handles the result of reading an optional file, whose absence is not reported.
fn optional<T>(
    missing: &mut Vec<String>,
    read: Result<Option<T>, StoreError>,
    file: &str,
    so: &str,
) -> Option<T> {
    match read {
        Ok(None) => None,
        read => noted(missing, read, file, so),
    }
}

fn noted<T>(
    missing: &mut Vec<String>,
    read: Result<Option<T>, StoreError>,
    file: &str,
    so: &str,
) -> Option<T> {
    match read {
        Ok(Some(part)) => Some(part),
        Ok(None) => {
            missing.push(format!("{file} is missing: {so}"));
            None
        }
        Err(StoreError::Malformed { line, reason, .. }) => {
            missing.push(format!("{file}:{line}: {reason}: {so}"));
            None
        }
        // The path on this machine means nothing to the reader of the page.
        Err(StoreError::Io { doing, source, .. }) => {
            missing.push(format!("{file}: {doing}: {source}: {so}"));
            None
        }
        Err(StoreError::NotARun { reason, .. }) => {
            missing.push(format!("{file}: {reason}: {so}"));
            None
        }
    }
}

/// Whether a path is a file or a folder that is not empty.
fn has_content(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.next().is_some(),
        Err(_) => fs::metadata(path).is_ok_and(|metadata| metadata.len() > 0),
    }
}

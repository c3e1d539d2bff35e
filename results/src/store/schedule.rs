//! `schedule.jsonl`: the faults of a run.

use std::fs::File;
use std::io::BufRead;
use std::path::Path;

use rashomon_core::format::header;
use rashomon_core::{Disruption, Fault, FaultId, Impact, NodeId, Point, Time};
use serde::{Deserialize, Serialize};

use super::StoreError;
use super::journal::{self, Journal};

/// Maximum line length in bytes.
const LONGEST_LINE: u64 = 1 << 20;

/// A stage in the life cycle of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScheduleEvent {
    /// The fault is about to be injected. This is written first, so that every injection is recorded.
    Intent,
    /// The fault is active.
    Injected,
    /// The fault is healed, and the entry has its impact.
    Healed,
    /// No node or link matched the target.
    Skipped,
    /// The fault could not be injected or healed; the note says why.
    Failed,
}

/// One line of a schedule.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduleEntry {
    /// The time in the run.
    pub time: Time,
    /// The number of the injection, which all its entries share.
    pub id: FaultId,
    /// The stage that the fault reached.
    pub event: ScheduleEvent,
    /// The fault as the plan describes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<Fault>,
    /// The nodes and links that the fault resolved to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disruption: Option<Disruption>,
    /// In an `Intent` entry: the current leader, if it is known and running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<NodeId>,
    /// In an `Intent` entry: the file operation or message at which the fault begins, if it waited for one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<Point>,
    /// How long the fault waited for that point after the previous entry, in nanoseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waited: Option<Time>,
    /// The impact of the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub impact: Option<Impact>,
    /// A human-readable note.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

impl ScheduleEntry {
    /// An entry without its optional fields.
    pub fn new(time: Time, id: FaultId, event: ScheduleEvent) -> ScheduleEntry {
        ScheduleEntry {
            time,
            id,
            event,
            fault: None,
            disruption: None,
            leader: None,
            point: None,
            waited: None,
            impact: None,
            note: None,
        }
    }
}

/// Writes a schedule. Each entry is in the file when the call returns.
#[derive(Debug)]
pub struct ScheduleWriter {
    journal: Journal<File>,
}

impl ScheduleWriter {
    /// Creates `file` and writes the header.
    pub fn create(file: &Path) -> Result<ScheduleWriter, StoreError> {
        Journal::create(file, &header("schedule")).map(|journal| ScheduleWriter { journal })
    }

    /// Adds an entry.
    pub fn write(&mut self, entry: &ScheduleEntry) -> Result<(), StoreError> {
        self.journal.push(entry)?;
        self.journal.flush()
    }
}

/// The entries of a schedule.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Schedule {
    /// The entries, in order.
    pub entries: Vec<ScheduleEntry>,
    /// Whether the last line is incomplete, as a killed run may leave it.
    pub torn: bool,
}

impl Schedule {
    /// Reads a schedule. Errors name `file`.
    pub fn read(file: &Path, source: impl BufRead) -> Result<Schedule, StoreError> {
        let mut entries = Vec::new();
        let torn = journal::read(file, source, "schedule", LONGEST_LINE, |entry| entries.push(entry))?;
        Ok(Schedule { entries, torn })
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{NodeId, Target};

    use super::*;

    const HEADER: &str = r#"{"rashomon":"schedule","version":1}"#;

    fn entry() -> ScheduleEntry {
        ScheduleEntry {
            fault: Some(Fault::Kill { target: Target::Leader }),
            disruption: Some(Disruption::Kill { nodes: vec![NodeId(3)] }),
            impact: Some(Impact::new(
                rashomon_core::FaultKind::Kill,
                [(rashomon_core::Counter::Processes, 1)],
            )),
            note: Some("two\nlines".into()),
            ..ScheduleEntry::new(Time(5), FaultId(1), ScheduleEvent::Healed)
        }
    }

    fn read(text: &str) -> Result<Schedule, String> {
        Schedule::read(Path::new("schedule.jsonl"), text.as_bytes()).map_err(|error| error.to_string())
    }

    #[test]
    fn each_entry_is_on_disk_when_the_call_returns() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("schedule.jsonl");
        let mut writer = ScheduleWriter::create(&file).unwrap();
        writer.write(&entry()).unwrap();
        std::mem::forget(writer);
        let text = std::fs::read_to_string(&file).unwrap();
        assert_eq!(read(&text).unwrap(), Schedule { entries: vec![entry()], torn: false });
    }

    #[test]
    fn a_torn_last_line_is_dropped_and_said() {
        let line = serde_json::to_string(&entry()).unwrap();
        let schedule = read(&format!("{HEADER}\n{line}\n{}", &line[..30])).unwrap();
        assert_eq!(schedule, Schedule { entries: vec![entry()], torn: true });
    }

    #[test]
    fn every_error_names_file_line_and_reason() {
        assert_eq!(
            read("").unwrap_err(),
            "schedule.jsonl:1: the file is empty; a schedule begins with its header"
        );
        let error = read(&format!("{}\n", HEADER.replace('1', "99"))).unwrap_err();
        assert!(error.starts_with("schedule.jsonl:1: version 99 of the schedule format"), "{error}");
        assert_eq!(
            read(&format!("{}\n", HEADER.replace("schedule", "history"))).unwrap_err(),
            "schedule.jsonl:1: this is a `history` file, not a schedule"
        );
        assert!(read("nonsense\n").unwrap_err().starts_with("schedule.jsonl:1: not the header"));
        assert_eq!(
            read(&format!("{HEADER}\n{{\"time\":1,\"id\":0,\"event\":\"bitten\"}}\n")).unwrap_err(),
            "schedule.jsonl:2: unknown variant `bitten`, expected one of `intent`, `injected`, `healed`, \
             `skipped`, `failed`"
        );
    }
}

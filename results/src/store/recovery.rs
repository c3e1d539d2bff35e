//! `recovery.jsonl`: the observations of each recovery check, and whether they show that the system
//! recovered.

use std::fs::File;

use rashomon_core::recovery::{Judgement, Timeline};
use serde::{Deserialize, Serialize};

use super::journal::{self, Journal};
use super::{RunFolder, StoreError, folder};

const FILE: &str = "recovery.jsonl";
const HEADER: &str = r#"{"rashomon":"recovery","version":1}"#;
/// Maximum line length in bytes. A line has all samples from one fault to the next.
const LONGEST_LINE: u64 = 256 << 20;
/// Maximum number of failed recoveries that are read for a report.
const MAX_FAILED: usize = 3;

/// The observations and the result of one recovery check: one line of `recovery.jsonl`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JudgedTimeline {
    /// Whether the system recovered, as decided during the run.
    pub judgement: Judgement,
    /// The observations on which the judgement is based.
    pub timeline: Timeline,
}

/// Writes each timeline when it has ended.
#[derive(Debug)]
pub struct RecoveryWriter {
    journal: Journal<File>,
}

impl RecoveryWriter {
    /// Adds a timeline.
    pub fn write(&mut self, timeline: &JudgedTimeline) -> Result<(), StoreError> {
        self.journal.push(timeline)?;
        self.journal.flush()
    }
}

impl RunFolder {
    /// Creates `recovery.jsonl`.
    pub fn recovery_writer(&self) -> Result<RecoveryWriter, StoreError> {
        Journal::create(&self.path().join(FILE), HEADER).map(|journal| RecoveryWriter { journal })
    }

    /// Reads the first few recovery checks that failed or came to no result; `None` if the file does not
    /// exist.
    pub fn failed_recoveries(&self) -> Result<Option<Vec<JudgedTimeline>>, StoreError> {
        let file = self.path().join(FILE);
        let Some(source) = folder::open(&file)? else { return Ok(None) };
        let mut failed = Vec::new();
        journal::read(&file, source, "recovery", LONGEST_LINE, |entry: JudgedTimeline| {
            if entry.judgement.outage().is_some() && failed.len() < MAX_FAILED {
                failed.push(entry);
            }
        })?;
        Ok(Some(failed))
    }
}

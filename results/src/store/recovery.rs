//! `recovery.jsonl`: the observations of each recovery check, and whether they show that the system
//! recovered.

use std::fs::File;

use rashomon_core::format::header;
use rashomon_core::recovery::{Judgement, Timeline};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::journal::{self, Journal};
use super::{RunFolder, StoreError, folder};

const FILE: &str = "recovery.jsonl";
/// Maximum line length in bytes. A line has all samples from one fault to the next.
const LONGEST_LINE: u64 = 256 << 20;
/// Maximum number of failed recoveries that are read for a report.
const MAX_FAILED: usize = 3;

/// The observations and the result of one recovery check: the part of a line of `recovery.jsonl` that a
/// report draws.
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
    /// Adds a line, which must have the fields of a [`JudgedTimeline`].
    pub fn write(&mut self, line: &impl Serialize) -> Result<(), StoreError> {
        self.journal.push(line)?;
        self.journal.flush()
    }
}

impl RunFolder {
    /// Creates `recovery.jsonl`.
    pub fn recovery_writer(&self) -> Result<RecoveryWriter, StoreError> {
        Journal::create(&self.path().join(FILE), &header("recovery"))
            .map(|journal| RecoveryWriter { journal })
    }

    /// Reads the first few recovery checks that failed or came to no result; `None` if the file does not
    /// exist.
    pub fn failed_recoveries(&self) -> Result<Option<Vec<JudgedTimeline>>, StoreError> {
        let mut count = 0;
        self.recoveries(|entry: &JudgedTimeline| {
            let has_failed = entry.judgement.outage().is_some();
            count += usize::from(has_failed);
            has_failed && count <= MAX_FAILED
        })
    }

    /// Reads the lines of `recovery.jsonl` that `keep` selects; `None` if the file does not exist.
    pub fn recoveries<T: DeserializeOwned>(
        &self,
        mut keep: impl FnMut(&T) -> bool,
    ) -> Result<Option<Vec<T>>, StoreError> {
        let file = self.path().join(FILE);
        let Some(source) = folder::open(&file)? else { return Ok(None) };
        let mut kept = Vec::new();
        journal::read(&file, source, "recovery", LONGEST_LINE, |entry: T| {
            if keep(&entry) {
                kept.push(entry);
            }
        })?;
        Ok(Some(kept))
    }
}

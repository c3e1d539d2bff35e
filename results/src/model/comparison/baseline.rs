//! Reads an earlier comparison, for `--baseline`. Its files are input from outside.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use rashomon_core::Validity;
use serde::Deserialize;

use super::{Condition, DOCUMENT, FOLDER};
use crate::StoreError;
use crate::model::measurement::Reading;
use crate::store::document;
use crate::text::describe;

/// Maximum length of a text from a baseline, in characters.
pub(super) const MAX_TEXT: usize = 200;
/// No run measures a larger value.
const MAX_VALUE: f64 = 1e18;

/// An earlier comparison that has some runs in common with a new one.
#[derive(Debug, Deserialize)]
pub struct Baseline {
    #[serde(skip)]
    pub(super) file: PathBuf,
    simulated: bool,
    varied: Option<String>,
    pub(super) runs: Vec<EarlierRun>,
    /// The verdicts on its own relative limits.
    #[serde(default)]
    pub(super) limits: Vec<EarlierGate>,
}

/// The fields of a [`Gate`](super::Gate) that a later comparison needs.
#[derive(Debug, Deserialize)]
pub(super) struct EarlierGate {
    pub(super) limit: String,
    pub(super) valid: Validity,
}

/// The fields of a [`MeasuredRun`](super::MeasuredRun) that a later comparison needs.
#[derive(Debug, Deserialize)]
pub(super) struct EarlierRun {
    pub(super) system: String,
    pub(super) value: Option<String>,
    pub(super) fault: String,
    pub(super) system_version: String,
    pub(super) rate: u32,
    pub(super) seed: u64,
    /// `None` if the comparison has not recorded them.
    pub(super) options: Option<BTreeMap<String, String>>,
    pub(super) findings: BTreeSet<String>,
    pub(super) targets: Vec<String>,
    pub(super) complete: bool,
    pub(super) starved: bool,
    #[serde(rename = "measurement")]
    pub(super) readings: BTreeMap<String, Reading>,
}

impl EarlierRun {
    pub(super) fn is_in_column(&self, condition: &Condition) -> bool {
        self.system == condition.system && self.value == condition.value
    }

    /// Whether this run has the same system, varied value and fault.
    pub(super) fn matches(&self, condition: &Condition) -> bool {
        self.is_in_column(condition) && self.fault == condition.fault
    }
}

impl Baseline {
    /// Reads the comparison in `folder`. If that is the `--out` of several, it reads the newest one that has
    /// one of the `planned` conditions.
    ///
    /// # Errors
    ///
    /// Fails if the folder has no such comparison, or if a file is damaged.
    pub fn read(
        folder: &Path,
        planned: &[&Condition],
        varied: Option<&str>,
        is_simulated: bool,
    ) -> Result<Baseline, StoreError> {
        let mut newest_mismatch = None;
        for file in documents(folder)? {
            let Some(baseline) = document::read::<Baseline>(&file, "comparison")? else { continue };
            let mut readings = baseline.runs.iter().flat_map(|run| run.readings.values());
            if readings.any(|reading| reading.value.abs() > MAX_VALUE) {
                return Err(StoreError::malformed(&file, 1, "a measurement is impossibly large"));
            }
            match baseline.mismatch(planned, varied, is_simulated) {
                None => return Ok(Baseline { file, ..baseline }),
                Some(reason) => newest_mismatch.get_or_insert(StoreError::NotARun { path: file, reason }),
            };
        }
        Err(newest_mismatch.unwrap_or_else(|| StoreError::NotARun {
            path: folder.to_owned(),
            reason: format!("the folder has no {DOCUMENT}; name the --out of an earlier `rashomon compare`"),
        }))
    }

    /// Says why this comparison is unrelated to the planned one, if it is.
    fn mismatch(&self, planned: &[&Condition], varied: Option<&str>, is_simulated: bool) -> Option<String> {
        let clean = |text: &str| describe::clean(text, MAX_TEXT);
        let reason = if self.simulated != is_simulated {
            "only one of the two has --sim, and simulated times say nothing about real ones".to_owned()
        } else if self.varied.as_deref() != varied {
            let [earlier, now] = [self.varied.as_deref(), varied].map(|names| names.unwrap_or("nothing"));
            format!("it varies {}, and this one varies {now}", clean(earlier))
        } else if self.runs.iter().any(|run| planned.iter().any(|condition| run.matches(condition))) {
            return None;
        } else {
            let earlier = self.runs.iter().map(|run| name(&run.system, run.value.as_deref(), &run.fault));
            let now = planned.iter().map(|run| name(&run.system, run.value.as_deref(), &run.fault));
            let [earlier, now] = [earlier.collect(), now.collect()]
                .map(|names: BTreeSet<String>| clean(&Vec::from_iter(names).join(", ")));
            let earlier = if earlier.is_empty() { "no runs" } else { &earlier };
            format!("it has {earlier}, and this one has {now}")
        };
        Some(format!("an unrelated comparison: {reason}"))
    }
}

/// A system, a varied value and a fault in words: `raft 3 (kill leader)`.
pub(super) fn name(system: &str, value: Option<&str>, fault: &str) -> String {
    format!("{system}{} ({fault})", value.map_or_default(|value| format!(" {value}")))
}

/// The document in `folder`, or else those of its comparisons, the newest first. The link `latest` is of no
/// use here, since the artifacts of CI jobs lose their links.
fn documents(folder: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let entries = std::fs::read_dir(folder).map_err(StoreError::io(folder, "reading the folder"))?;
    let mut folders = vec![folder.to_owned()];
    if !folder.join(DOCUMENT).exists() {
        let prefix = format!("{FOLDER}-");
        let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
        let mut names: Vec<String> = names.filter(|name| name.starts_with(&prefix)).collect();
        // The folders of one second have a number after their time.
        names
            .sort_by_cached_key(|name| (name.split('Z').next().map(str::to_owned), name.len(), name.clone()));
        folders = names.iter().rev().map(|name| folder.join(name)).collect();
    }
    // Opening a named pipe would block.
    Ok(folders.iter().map(|folder| folder.join(DOCUMENT)).filter(|file| file.is_file()).collect())
}

//! Runs of several systems or configurations under the same load and faults, side by side.

mod answer;
mod baseline;
mod changes;
pub(crate) mod contrast;
mod damage;
mod gate;
mod remarks;
pub mod rows;
mod search;
pub(crate) mod statistics;
pub mod summary;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use rashomon_core::Validity;
use serde::Serialize;

use crate::model::measurement::{LIMITS, Measurement, Reading};
use crate::store::document;
pub use crate::text::comparison::{CHANGE_COLUMNS, change_cells};
use crate::text::describe;
use crate::{RunFolder, RunVerdict, Status, StoreError};
pub use baseline::Baseline;
use changes::{Change, StoredChange};
pub use gate::{Gate, RelativeLimit};
use rows::Row;
pub use search::Search;

/// How the name of a comparison's folder begins, and the file in it that has all results.
const FOLDER: &str = "comparison";
const DOCUMENT: &str = "comparison.json";
/// Maximum length of the value of an option, in characters.
const MAX_OPTION: usize = 60;

/// The runs that are compared. Stored as `comparison.json`.
#[derive(Debug, Serialize)]
pub struct Comparison {
    /// The version of the format.
    pub version: u64,
    /// The command that repeats the comparison.
    pub command: String,
    /// One sentence that describes the setup of all runs.
    pub setup: String,
    /// Whether the runs were simulations.
    pub simulated: bool,
    /// The names of the settings that `--vary` changes between runs, if any.
    pub varied: Option<String>,
    /// How many runs were planned.
    pub planned: u64,
    /// The finished runs, in order of execution.
    pub runs: Vec<MeasuredRun>,
    /// What the search for bugs has found in each column. Empty if there was no search.
    pub searches: Vec<Search>,
    /// The limits that are relative to the baseline.
    #[serde(skip)]
    pub limits: Vec<RelativeLimit>,
    /// The earlier comparison against which changes are reported.
    #[serde(skip)]
    pub baseline: Option<Baseline>,
}

/// The configuration that a run tests. Runs with the same condition differ only in their seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Condition {
    /// The name of the system.
    pub system: String,
    /// The workload.
    pub workload: String,
    /// The values of the varied settings.
    pub value: Option<String>,
    /// Each varied setting with its value.
    #[serde(skip)]
    pub varied: Vec<(String, String)>,
    /// The fault and its target.
    pub fault: String,
    /// Target rate in requests per second.
    pub rate: u32,
    /// The settings that the user has not varied, by name.
    pub settings: BTreeMap<String, String>,
    /// Everything but the seed that may explain a change since a baseline, by name. See [`option_text`].
    pub options: BTreeMap<String, String>,
    /// The nodes of the system.
    #[serde(skip)]
    pub size: Size,
    /// Whether the user has said which nodes the fault targets. Otherwise a note says if it hit different
    /// roles.
    #[serde(skip)]
    pub has_fixed_target: bool,
}

/// How many nodes a system has, and in which roles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The number of nodes.
    pub nodes: u16,
    /// The system's own number of nodes, if it got another one to match the other columns.
    pub usual: Option<u16>,
    /// Each role with its number of nodes.
    pub roles: Vec<(String, usize)>,
    /// The roles to which clients send no requests.
    pub internal_roles: Vec<String>,
}

/// The value of an option as [`Condition::options`] has it. A checksum stands for a long text.
pub fn option_text(value: &str) -> String {
    let value = crate::store::redact(value);
    if value.chars().count() > MAX_OPTION {
        format!("checksum {:08x}", crc32c::crc32c(value.as_bytes()))
    } else {
        value.into_owned()
    }
}

/// The verdict and the measurements of one run in a comparison.
#[derive(Debug, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct MeasuredRun {
    /// The system, load and fault of the run.
    #[serde(flatten)]
    pub condition: Condition,
    /// The version of the system under test.
    pub system_version: String,
    /// The seed of the run.
    pub seed: u64,
    /// The validity of its verdict.
    pub valid: Validity,
    pub(crate) summary: String,
    /// The titles of its violations. They do not depend on the seed.
    pub findings: BTreeSet<String>,
    /// The command that repeats this run alone.
    #[serde(skip)]
    pub command: String,
    /// What the checkers have verified, each as a sentence.
    pub promises: Vec<String>,
    /// Whether all that went wrong is damage beyond the promises of the system.
    #[serde(skip)]
    is_tolerated: bool,
    /// Whether a check other than a limit has failed.
    #[serde(skip)]
    is_incorrect: bool,
    /// How this run goes beyond the promises of the system, if it does.
    pub(crate) beyond_promises: Option<String>,
    /// Whether clients have seen a violation. That leaves out invariants, which may assume an intact disk.
    #[serde(rename = "damaged")]
    pub(crate) is_damaged: bool,
    /// The role of each node that the first fault has targeted.
    pub(crate) targets: Vec<String>,
    /// Whether the run finished and its fault was injected. Only such runs count for medians.
    pub complete: bool,
    /// Path of the report, relative to the folder of the comparison.
    pub report: Option<String>,
    /// Whether the machine was too busy for a reliable measurement.
    pub starved: bool,
    /// The times of the plan that the run has not kept, each as a sentence.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) deviations: Vec<String>,
    /// The metrics and the figures, by their keys.
    #[serde(rename = "measurement")]
    pub readings: BTreeMap<String, Reading>,
    pub(crate) labels: BTreeMap<String, String>,
    /// All that the run has measured.
    #[serde(skip)]
    pub measurement: Measurement,
}

impl MeasuredRun {
    /// Takes the validity and the measurements from the verdict of a run.
    pub fn new(condition: Condition, system_version: String, seed: u64, verdict: RunVerdict) -> MeasuredRun {
        let folder = verdict.info.run.as_ref().and_then(|run| Path::new(run).file_name());
        let measurement = *verdict.measurement.clone().unwrap_or_default();
        let beyond_promises = damage::note(&verdict);
        let deviations = verdict.notes.iter().filter(|note| note.kind == crate::NoteKind::Deviation);
        MeasuredRun {
            findings: violations(&verdict),
            command: String::new(),
            promises: Vec::new(),
            is_tolerated: is_tolerated(&verdict),
            is_incorrect: verdict.checkers.iter().any(|row| {
                row.valid == Validity::Invalid && LIMITS.iter().all(|(name, _)| *name != row.checker)
            }),
            complete: is_complete(&verdict),
            beyond_promises: beyond_promises.map(|note| note.text.clone()),
            is_damaged: verdict
                .checkers
                .iter()
                .any(|row| row.valid == Validity::Invalid && row.checker != "invariants"),
            targets: measurement.targets.clone(),
            condition,
            system_version,
            seed,
            valid: verdict.valid,
            summary: verdict.summary,
            report: folder.map(|folder| format!("{}/report.html", folder.display())),
            starved: measurement.starved,
            deviations: deviations.map(|note| note.text.clone()).collect(),
            readings: measurement.all().map(|measured| (measured.quantity.key, measured.reading)).collect(),
            labels: measurement.labels.clone(),
            measurement,
        }
    }

    /// The verdict that counts for the comparison. Damage beyond the promises of a system is a result of the
    /// experiment, and no failure.
    pub(crate) fn validity(&self) -> Validity {
        if self.is_tolerated { Validity::Valid } else { self.valid }
    }

    /// Whether the system has broken a promise in this run.
    fn has_bug(&self) -> bool {
        self.is_incorrect && !self.is_tolerated
    }
}

/// See [`MeasuredRun::complete`].
fn is_complete(verdict: &RunVerdict) -> bool {
    let had_fault = verdict.coverage.is_empty() || verdict.coverage.iter().any(|fault| fault.injected > 0);
    had_fault && !verdict.ended.is_aborted()
}

/// Whether all that went wrong in a run is damage beyond the promises of its system, or is part of its
/// design.
fn is_tolerated(verdict: &RunVerdict) -> bool {
    if verdict.info.flaw.is_some() && verdict.status == Status::Known {
        return true;
    }
    let unmeasured = Measurement::default();
    (is_complete(verdict) || verdict.valid == Validity::Invalid)
        && damage::is_tolerated(verdict, verdict.measurement.as_deref().unwrap_or(&unmeasured))
}

/// The violations of a run. Each checker counts, so that an exceeded limit does not hide a lost write.
pub(crate) fn violations(verdict: &RunVerdict) -> BTreeSet<String> {
    if is_tolerated(verdict) {
        return BTreeSet::new();
    }
    let found = || verdict.findings.iter().filter(|finding| !finding.checkers.is_empty());
    let mut titles: BTreeSet<String> = found().map(|finding| finding.symptom.clone()).collect();
    for row in verdict.checkers.iter().filter(|row| row.valid == Validity::Invalid) {
        if !found().any(|finding| finding.checkers.contains(&row.checker)) {
            let anomaly = row.anomalies.first().map_or("invalid", |anomaly| &anomaly.name);
            titles.insert(format!("{}: {anomaly}", row.checker));
        }
    }
    titles.iter().map(|title| describe::shortened(title, 120)).collect()
}

impl Comparison {
    /// Creates a new folder in `out` for a comparison and its runs, and points `latest` to it.
    pub fn create_folder(out: &Path) -> Result<PathBuf, StoreError> {
        let folder = RunFolder::create_fresh(out, FOLDER)?.path().to_owned();
        let nodes = folder.join("nodes");
        std::fs::remove_dir(&nodes).map_err(StoreError::io(&nodes, "removing"))?;
        Ok(folder)
    }

    /// Whether a folder has a finished comparison.
    pub(crate) fn is_in(folder: &Path) -> bool {
        folder.join(DOCUMENT).is_file()
    }

    /// The worst verdict of the measured runs; unknown at best if some are missing.
    fn validity_of_runs(&self) -> Validity {
        let missing = (self.planned > self.runs.len() as u64).then_some(Validity::Unknown);
        self.runs.iter().map(MeasuredRun::validity).chain(missing).max().unwrap_or(Validity::Unknown)
    }

    /// The worst verdict of the measured runs, the searches and the relative limits.
    pub fn valid(&self) -> Validity {
        let searches = self.searches.iter().map(|search| search.valid);
        let gates = self.gates().into_iter().map(|gate| gate.valid);
        searches.chain(gates).fold(self.validity_of_runs(), Validity::max)
    }

    /// The content of `comparison.json`: the runs, and their medians.
    pub fn document(&self) -> impl Serialize {
        #[derive(Serialize)]
        struct Document<'a> {
            #[serde(flatten)]
            comparison: &'a Comparison,
            answer: Vec<String>,
            #[serde(skip_serializing_if = "Option::is_none")]
            changes: Option<Vec<StoredChange<'a>>>,
            #[serde(skip_serializing_if = "Vec::is_empty")]
            limits: Vec<Gate>,
            differences: Vec<String>,
            rows: Vec<Row<'a>>,
        }
        let changes = self.baseline.as_ref().map(|_| self.changes().iter().map(Change::stored).collect());
        Document {
            comparison: self,
            answer: self.answer(),
            changes,
            limits: self.gates(),
            differences: self.differences(),
            rows: self.rows(),
        }
    }

    /// Writes `comparison.json`, `.csv` and `.md` into this folder.
    pub fn write(&self, out: &Path) -> Result<(), StoreError> {
        document::write(&out.join(DOCUMENT), &self.document())?;
        document::write_whole(&out.join("comparison.csv"), self.csv().as_bytes())?;
        document::write_whole(&out.join("comparison.md"), self.markdown().as_bytes())
    }
}

/// Groups runs by a key, in the order in which the keys first occur.
pub fn grouped<'a, K: PartialEq>(
    runs: impl IntoIterator<Item = &'a MeasuredRun>,
    key: impl Fn(&'a Condition) -> K,
) -> Vec<(K, Vec<&'a MeasuredRun>)> {
    let mut groups: Vec<(K, Vec<&MeasuredRun>)> = Vec::new();
    for run in runs {
        let key = key(&run.condition);
        match groups.iter_mut().find(|(other, _)| *other == key) {
            Some((_, group)) => group.push(run),
            None => groups.push((key, vec![run])),
        }
    }
    groups
}

//! The folder of one run.

use std::fs::{self, File};
use std::io::{BufReader, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rashomon_core::{History, NodeId, NodeNames, OrderBy, RecordedView, Time};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::latest::LATEST;
use super::{
    HistoryWriter, Network, Schedule, ScheduleWriter, Shrunk, ShrunkFile, StateFile, StoreError, document,
};
use crate::RunVerdict;

/// The folder of one run, and the paths in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunFolder {
    path: PathBuf,
}

/// The content of `error.json`.
#[derive(Serialize, Deserialize)]
struct ErrorFile {
    version: u64,
    error: String,
}

impl RunFolder {
    /// The environment variable with an ending for the names of new runs. Runs refer to each other by name,
    /// so those of shards that start in the same second must differ.
    pub const SUFFIX_VARIABLE: &str = "RASHOMON_RUN_SUFFIX";

    /// The name of a run that begins now, such as `raft-20261120T153324Z`. Names sort by time and need no
    /// quoting.
    ///
    /// Two runs of one second get the same name, and [`RunFolder::create`] refuses the second; see
    /// [`RunFolder::create_fresh`].
    pub fn name(system: &str, now: SystemTime) -> String {
        /// Maximum length of the part before the time. A suite is named after all its files.
        const MAX_SYSTEM: usize = 80;
        let plain = |c: char| if c.is_ascii_alphanumeric() || "_.".contains(c) { c } else { '-' };
        let system: String = system.trim_start_matches('.').chars().take(MAX_SYSTEM).map(plain).collect();
        let stamp = humantime::format_rfc3339_seconds(now).to_string();
        format!("{system}-{}", stamp.replace(['-', ':'], ""))
    }

    /// Makes the folder `<out>/<id>` and points `<out>/latest` to it.
    pub fn create(out: &Path, id: &str) -> Result<RunFolder, StoreError> {
        let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if id.is_empty() || id.starts_with('.') || id == LATEST || !id.chars().all(plain) {
            let reason = format!("`{id}` cannot name a run: use letters, digits, `-`, `_` and `.`");
            return Err(StoreError::NotARun { path: out.to_owned(), reason });
        }
        fs::create_dir_all(out).map_err(StoreError::io(out, "making the folder of runs"))?;
        RunFolder::check_latest(out)?;
        let path = out.join(id);
        fs::create_dir(&path).map_err(StoreError::io(&path, "making the folder of the run"))?;
        fs::create_dir(path.join("nodes")).map_err(StoreError::io(&path, "making a folder in it"))?;
        let run = RunFolder { path };
        run.make_latest()?;
        Ok(run)
    }

    /// Makes a folder for a run of `system` that begins now. Other runs of the same second get a number at
    /// the end.
    pub fn create_fresh(out: &Path, system: &str) -> Result<RunFolder, StoreError> {
        let suffix = std::env::var(RunFolder::SUFFIX_VARIABLE).unwrap_or_default();
        let name = RunFolder::name(system, SystemTime::now()) + &suffix;
        let mut id = name.clone();
        for number in 2.. {
            match RunFolder::create(out, &id) {
                Err(StoreError::Io { source, .. })
                    if source.kind() == ErrorKind::AlreadyExists && number < 1000 =>
                {
                    id = format!("{name}-{number}");
                }
                outcome => return outcome,
            }
        }
        unreachable!("the loop ends by returning")
    }

    /// Moves the folder of the unshrunk run into this folder, as `original`.
    pub fn adopt(&self, original: &RunFolder) -> Result<RunFolder, StoreError> {
        let path = self.original();
        fs::rename(&original.path, &path).map_err(StoreError::io(&path, "moving the original run"))?;
        Ok(RunFolder { path })
    }

    /// The folder of the unshrunk run, if this run was shrunk.
    pub fn original(&self) -> PathBuf {
        self.path.join("original")
    }

    /// Deletes the folder with all its files.
    pub fn remove(self) -> Result<(), StoreError> {
        fs::remove_dir_all(&self.path).map_err(StoreError::io(&self.path, "deleting the run"))
    }

    /// Opens the folder of a run. A link such as `latest` is followed.
    pub fn open(path: &Path) -> Result<RunFolder, StoreError> {
        let path = match fs::read_link(path) {
            Ok(target) => path.parent().unwrap_or(Path::new("")).join(target),
            Err(_) => path.to_owned(),
        };
        let not = |reason: &str| StoreError::NotARun { path: path.clone(), reason: reason.to_owned() };
        if !path.exists() {
            return Err(not("no such folder"));
        }
        if !path.is_dir() {
            return Err(not("a file, not the folder of a run"));
        }
        let run = RunFolder { path: path.clone() };
        let any = [run.plan_file(), run.history_file(), run.verdict_file()].iter().any(|file| file.exists());
        if any { Ok(run) } else { Err(not("not the folder of a run: it has no plan, history or verdict")) }
    }

    /// Every run in a folder of runs, sorted by name.
    pub fn all(out: &Path) -> Result<Vec<RunFolder>, StoreError> {
        let mut runs = Vec::new();
        for entry in fs::read_dir(out).map_err(StoreError::io(out, "reading"))? {
            let path = entry.map_err(StoreError::io(out, "reading"))?.path();
            // A copy of the folder may have a folder in place of the link. The next run hides it.
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if path.is_dir() && !path.is_symlink() && name != LATEST && !name.starts_with('.') {
                runs.extend(RunFolder::open(&path));
            }
        }
        runs.order_by(|one: &RunFolder, other| one.path.cmp(&other.path));
        Ok(runs)
    }

    /// The folder itself.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The name of the run.
    pub fn id(&self) -> String {
        self.path.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned())
    }

    /// `plan.json`
    pub fn plan_file(&self) -> PathBuf {
        self.path.join("plan.json")
    }

    /// `history.jsonl`
    pub fn history_file(&self) -> PathBuf {
        self.path.join("history.jsonl")
    }

    /// `schedule.jsonl`
    pub fn schedule_file(&self) -> PathBuf {
        self.path.join("schedule.jsonl")
    }

    /// `network.json`
    pub fn network_file(&self) -> PathBuf {
        self.path.join("network.json")
    }

    /// `verdict.json`
    pub fn verdict_file(&self) -> PathBuf {
        self.path.join("verdict.json")
    }

    /// `junit.xml`
    pub fn junit_file(&self) -> PathBuf {
        self.path.join("junit.xml")
    }

    /// `state.json`
    pub fn state_file(&self) -> PathBuf {
        self.path.join("state.json")
    }

    /// `trace.jsonl`
    pub fn trace_file(&self) -> PathBuf {
        self.path.join("trace.jsonl")
    }

    /// `shrunk.json`
    pub fn shrunk_file(&self) -> PathBuf {
        self.path.join("shrunk.json")
    }

    /// `report.html`
    pub fn report_file(&self) -> PathBuf {
        self.path.join("report.html")
    }

    /// `nodes/<id>`: the output of a node, and its log. [`RunFolder::create_node`] makes it.
    pub fn node(&self, node: NodeId) -> PathBuf {
        self.path.join("nodes").join(node.to_string())
    }

    /// Makes the folder of a node unless it exists.
    pub fn create_node(&self, node: NodeId) -> Result<PathBuf, StoreError> {
        let path = self.node(node);
        fs::create_dir_all(&path).map_err(StoreError::io(&path, "making the folder of a node"))?;
        Ok(path)
    }

    /// `nodes/<id>/stderr.log`
    pub fn stderr_file(&self, node: NodeId) -> PathBuf {
        self.node(node).join("stderr.log")
    }

    /// Writes the [log](RunFolder::stderr_file) of a simulated node. An entry may have several lines.
    pub fn write_node_log(&self, node: NodeId, entries: &[(Time, String)]) -> Result<(), StoreError> {
        self.create_node(node)?;
        let mut log = String::new();
        for (time, entry) in entries {
            log.extend(entry.lines().map(|line| crate::logs::stamped(*time, line)));
        }
        document::write_whole(&self.stderr_file(node), log.as_bytes())
    }

    /// Starts `history.jsonl`.
    pub fn history_writer(&self, origin: &rashomon_core::Origin) -> Result<HistoryWriter, StoreError> {
        HistoryWriter::create(&self.history_file(), origin)
    }

    /// Starts `schedule.jsonl`.
    pub fn schedule_writer(&self) -> Result<ScheduleWriter, StoreError> {
        ScheduleWriter::create(&self.schedule_file())
    }

    /// Records that this run is one of several clusters of a test, and that the verdict of another run
    /// includes its findings. They then count only there, and not twice.
    pub fn mark_continued(&self) -> Result<(), StoreError> {
        document::write_whole(&self.path().join("continued"), b"")
    }

    /// Whether the verdict of another run of the same test includes the findings of this run.
    pub fn is_continued(&self) -> bool {
        self.path().join("continued").exists()
    }

    /// Stores the names of the nodes, if they have any.
    pub fn write_names(&self, names: &NodeNames) -> Result<(), StoreError> {
        if names.is_empty() {
            return Ok(());
        }
        let text = serde_json::to_string(names).expect("names are plain data") + "\n";
        document::write_whole(&self.path().join("nodes/names.json"), text.as_bytes())
    }

    /// The names of the nodes. There are none if the file is missing or cannot be read.
    pub fn names(&self) -> NodeNames {
        let text = fs::read(self.path().join("nodes/names.json")).unwrap_or_default();
        serde_json::from_slice(&text).unwrap_or_default()
    }

    /// Writes the plan: an object with a `version`.
    pub fn write_plan(&self, plan: &Value) -> Result<(), StoreError> {
        document::write(&self.plan_file(), plan)
    }

    /// Writes the counters of the network.
    pub fn write_network(&self, network: &Network) -> Result<(), StoreError> {
        document::write(&self.network_file(), network)
    }

    /// Writes the verdict as JSON.
    pub fn write_verdict(&self, verdict: &RunVerdict) -> Result<(), StoreError> {
        document::write(&self.verdict_file(), verdict)
    }

    /// Records the error that has ended the run before its verdict.
    pub fn write_error(&self, error: String) -> Result<(), StoreError> {
        document::write(
            &self.path.join("error.json"),
            &ErrorFile { version: rashomon_core::format::VERSION, error },
        )
    }

    /// Why a run has no verdict.
    pub fn why_no_verdict(&self) -> String {
        match document::read::<ErrorFile>(&self.path.join("error.json"), "error") {
            Ok(Some(file)) => file.error,
            Ok(None) => "the run is in progress, or was killed".to_owned(),
            Err(error) => error.to_string(),
        }
    }

    /// Writes the recorded views of the system's state.
    pub fn write_state(&self, views: Vec<RecordedView>) -> Result<(), StoreError> {
        document::write_compact(&self.state_file(), &StateFile::new(views))
    }

    /// Writes the text of the schedule that is left after shrinking.
    pub fn write_shrunk(&self, text: &str) -> Result<(), StoreError> {
        document::write_whole(&self.shrunk_file(), text.as_bytes())
    }

    /// Writes an output file of the system, such as `counts.txt`.
    pub fn write_result(&self, name: &str, text: &str) -> Result<(), StoreError> {
        document::write_whole(&self.path().join(name), text.as_bytes())
    }

    /// The plan; `None` if the run has none.
    pub fn plan(&self) -> Result<Option<Value>, StoreError> {
        document::read(&self.plan_file(), "plan")
    }

    /// The recorded views of the system's state; `None` if the run has none.
    pub fn state(&self) -> Result<Option<Vec<RecordedView>>, StoreError> {
        let file: Option<StateFile> = document::read(&self.state_file(), "state")?;
        Ok(file.map(|file| file.views))
    }

    /// How the run was shrunk; `None` if it was not.
    pub fn shrunk(&self) -> Result<Option<Shrunk>, StoreError> {
        let file: Option<ShrunkFile> = document::read(&self.shrunk_file(), "schedule")?;
        Ok(file.and_then(|file| file.shrunk))
    }

    /// The counters of the network; `None` if the run has none.
    pub fn network(&self) -> Result<Option<Network>, StoreError> {
        document::read(&self.network_file(), "network")
    }

    /// The verdict; `None` if the run has none, since it was killed.
    pub fn verdict(&self) -> Result<Option<RunVerdict>, StoreError> {
        document::read(&self.verdict_file(), "verdict")
    }

    /// The history; `None` if the run has none.
    pub fn history(&self) -> Result<Option<History>, StoreError> {
        let file = self.history_file();
        let Some(source) = open(&file)? else { return Ok(None) };
        History::read(source).map(Some).map_err(|error| StoreError::history(&file, error))
    }

    /// The schedule; `None` if the run has none.
    pub fn schedule(&self) -> Result<Option<Schedule>, StoreError> {
        let file = self.schedule_file();
        let Some(source) = open(&file)? else { return Ok(None) };
        Schedule::read(&file, source).map(Some)
    }
}

pub(super) fn open(file: &Path) -> Result<Option<BufReader<File>>, StoreError> {
    match File::open(file) {
        Ok(source) => Ok(Some(BufReader::with_capacity(256 << 10, source))),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StoreError::io(file, "opening")(error)),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_name_is_used_once_and_stays_inside() {
        let out = tempfile::tempdir().unwrap();
        RunFolder::create(out.path(), "a").unwrap();
        assert!(RunFolder::create(out.path(), "a").is_err());
        for id in ["", "..", "../x", "a/b", "latest", ".hidden", "a b"] {
            let error = RunFolder::create(out.path(), id).unwrap_err().to_string();
            assert!(error.contains("cannot name a run"), "{id}: {error}");
        }
    }

    #[test]
    fn runs_of_the_same_second_have_folders_of_their_own() {
        let out = tempfile::tempdir().unwrap();
        let runs: Vec<String> =
            (0..5).map(|_| RunFolder::create_fresh(out.path(), "raft").unwrap().id()).collect();
        let distinct: std::collections::BTreeSet<_> = runs.iter().collect();
        assert_eq!(distinct.len(), 5);
        let moment = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000);
        assert_eq!(RunFolder::name("raft", moment), "raft-20010909T014640Z");
    }

    #[test]
    fn what_is_no_run_is_refused() {
        let out = tempfile::tempdir().unwrap();
        let file = out.path().join("file");
        fs::write(&file, "").unwrap();
        let error = |path: &Path| RunFolder::open(path).unwrap_err().to_string();
        assert!(error(&out.path().join("none")).ends_with("none: no such folder"));
        assert!(error(&file).ends_with("file: a file, not the folder of a run"));
        assert!(error(out.path()).ends_with("it has no plan, history or verdict"));
    }

    #[test]
    fn what_is_missing_is_none_and_what_is_wrong_names_its_line() {
        let out = tempfile::tempdir().unwrap();
        let run = RunFolder::create(out.path(), "a").unwrap();
        assert!(run.plan().unwrap().is_none());
        assert!(run.history().unwrap().is_none());
        assert!(run.schedule().unwrap().is_none());
        assert!(run.network().unwrap().is_none());
        assert!(run.verdict().unwrap().is_none());
        fs::write(run.history_file(), "{\"rashomon\":\"history\",\"version\":1}\n{}\n").unwrap();
        let error = run.history().unwrap_err().to_string();
        assert!(error.contains("history.jsonl:2: missing field"), "{error}");
        fs::write(run.plan_file(), "{\"version\":99}").unwrap();
        let error = run.plan().unwrap_err().to_string();
        assert!(error.contains("plan.json:1: version 99 of the plan format"), "{error}");
    }
}

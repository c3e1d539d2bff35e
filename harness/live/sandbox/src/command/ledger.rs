//! A durable record of the faults that are active on external hosts, where they would outlast the harness.
//!
//! Before such a fault starts, the command that heals it is written to the run's folder. That file is removed
//! when the command has succeeded. So `rashomon heal` can heal the faults that a killed harness left active.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::OrderBy;
use rashomon_core::format::{VERSION, check_version};
use rashomon_system_file::PlainPaths;
use rashomon_user_text::secrets;
use serde::{Deserialize, Serialize};

use super::task::{Processes, Task, TaskError};
use crate::line::CommandLine;
use crate::links::Links;

const FOLDER: &str = "active-faults";

#[derive(Serialize, Deserialize)]
struct Entry {
    version: u64,
    place: String,
    /// The heal command, with placeholders instead of secrets.
    heal: CommandLine,
    timeout: Duration,
    /// The folders to which the command may have plain paths. Those paths end with the harness.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    plain_paths: Vec<(PathBuf, PathBuf)>,
}

impl Entry {
    /// Gives the command new plain paths, which are valid as long as the result.
    fn renew_paths(&mut self, executable: &Path) -> io::Result<Links> {
        let links = Links::create(self.plain_paths.iter().map(|(folder, _)| folder.clone()), executable)?;
        // One path may be the beginning of another.
        self.plain_paths.order_by_key(|(_, old)| Reverse(old.as_os_str().len()));
        let mut command = serde_json::to_string(&self.heal)?;
        for (folder, old) in &self.plain_paths {
            command = command.replace(&*old.to_string_lossy(), &links.paths.of(folder).to_string_lossy());
        }
        self.heal = serde_json::from_str(&command)?;
        Ok(links)
    }
}

fn strings(line: &mut CommandLine) -> impl Iterator<Item = &mut String> {
    line.words.iter_mut().chain(line.env.iter_mut().map(|(_, value)| value))
}

/// Records a fault durably, and returns its file.
pub fn record(
    run: &Path,
    plain: &PlainPaths,
    name: &str,
    heal: &Task,
    timeout: Duration,
) -> io::Result<PathBuf> {
    let mut entry = Entry {
        version: VERSION,
        place: heal.place.clone(),
        heal: heal.line.clone(),
        timeout,
        plain_paths: plain.0.clone(),
    };
    strings(&mut entry.heal).for_each(|text| *text = secrets::redact_known(text));
    let folder = run.join(FOLDER);
    let draft = run.join(".active-fault");
    let path = folder.join(format!("{name}.json"));
    fs::create_dir_all(&folder)?;
    let mut file = File::create(&draft)?;
    file.write_all(&serde_json::to_vec_pretty(&entry)?)?;
    file.sync_all()?;
    fs::rename(draft, &path)?;
    File::open(folder)?.sync_all().map(|()| path)
}

/// The files of the active faults of a run, the latest first.
pub fn active(run: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths: Vec<PathBuf> = match fs::read_dir(run.join(FOLDER)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        entries => entries?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?,
    };
    paths.sort_unstable();
    paths.reverse();
    Ok(paths)
}

/// Heals the fault recorded in this file. Returns the heal command.
pub fn heal(path: &Path, executable: &Path) -> Result<String, TaskError> {
    let wrong = |reason: &dyn std::fmt::Display| TaskError::Input(format!("{}: {reason}", path.display()));
    let text = fs::read(path).map_err(|error| wrong(&error))?;
    let mut entry: Entry = serde_json::from_slice(&text).map_err(|error| wrong(&error))?;
    check_version("active fault", entry.version).map_err(|reason| wrong(&reason))?;
    let _links = entry.renew_paths(executable).map_err(|error| wrong(&error))?;
    let shown = rashomon_core::shell::join_command(&entry.heal.words);
    for text in strings(&mut entry.heal) {
        *text = secrets::reveal(text).map_err(|reason| wrong(&reason))?;
    }
    let mut task = Task::new(entry.heal, &entry.place, executable);
    task.processes = Processes::External;
    task.repeat(entry.timeout, &AtomicBool::new(false))?;
    fs::remove_file(path).map(|()| shown).map_err(|error| wrong(&error))
}

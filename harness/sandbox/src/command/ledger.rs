//! A durable record of the faults that are active on external hosts, where they would outlast the harness.
//!
//! Before such a fault starts, the command that heals it is written to the run's folder. That file is removed
//! when the command has succeeded. So `rashomon heal` can heal the faults that a killed harness left active.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_adapters::secrets;
use serde::{Deserialize, Serialize};

use super::task::{Processes, Task, TaskError};
use crate::line::CommandLine;

const FOLDER: &str = "active-faults";
const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Entry {
    version: u32,
    place: String,
    /// The heal command, with placeholders instead of secrets.
    heal: CommandLine,
    timeout: Duration,
}

fn strings(line: &mut CommandLine) -> impl Iterator<Item = &mut String> {
    line.words.iter_mut().chain(line.env.iter_mut().map(|(_, value)| value))
}

/// Records a fault durably, and returns its file.
pub fn record(run: &Path, name: &str, heal: &Task, timeout: Duration) -> io::Result<PathBuf> {
    let mut entry = Entry { version: VERSION, place: heal.place.clone(), heal: heal.line.clone(), timeout };
    strings(&mut entry.heal).for_each(|text| *text = secrets::redact(text));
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
    if entry.version != VERSION {
        return Err(wrong(&format!("version {} is unknown; this is {VERSION}", entry.version)));
    }
    let shown = rashomon_adapters::join_command(&entry.heal.words);
    for text in strings(&mut entry.heal) {
        *text = secrets::reveal(text).map_err(|reason| wrong(&reason))?;
    }
    let mut task = Task::new(entry.heal, &entry.place, executable);
    task.processes = Processes::External;
    task.repeat(entry.timeout, &AtomicBool::new(false))?;
    fs::remove_file(path).map(|()| shown).map_err(|error| wrong(&error))
}

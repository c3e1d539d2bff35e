//! `nodes/<id>/crashes/<number>/crash.json`: what a crash did to the disk of a program.

use std::fs;
use std::path::{Path, PathBuf};

use rashomon_core::{NodeId, OrderBy, Time};
use serde::Deserialize;

use super::{RunFolder, StoreError, document};

/// A kill or a power failure of one node.
#[derive(Clone, Debug, Deserialize)]
pub struct Crash {
    /// The node that has crashed.
    pub node: NodeId,
    /// When it crashed.
    pub time: Time,
    /// Whether the crash was a power failure.
    pub power_failed: bool,
    /// The last operations, oldest first.
    pub operations: Vec<FileOperation>,
    /// The number of operations since the previous crash that are not listed.
    pub omitted: u64,
    pub(crate) lost_bytes: u64,
    /// The copy of the node's files after the crash, relative to the run's folder.
    #[serde(skip)]
    pub files: Option<PathBuf>,
}

/// A system call that changes or syncs files.
#[derive(Clone, Debug, Deserialize)]
pub struct FileOperation {
    pub call: String,
    pub path: String,
    pub detail: String,
    /// `synced`, `kept`, `torn`, `lost` or `interrupted`.
    pub fate: String,
}

impl RunFolder {
    /// The folders of all recorded crashes.
    pub fn crash_folders(&self) -> Vec<PathBuf> {
        let entries =
            |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
        entries(self.path().join("nodes")).flat_map(|node| entries(node.join("crashes"))).collect()
    }

    /// The recorded crashes, in order of time.
    pub fn crashes(&self) -> Result<Vec<Crash>, StoreError> {
        let mut crashes = Vec::new();
        for folder in self.crash_folders() {
            let data = folder.join("data");
            let files = data.strip_prefix(self.path()).ok().filter(|_| data.is_dir()).map(Path::to_owned);
            crashes.extend(
                document::read(&folder.join("crash.json"), "crash")?.map(|crash| Crash { files, ..crash }),
            );
        }
        crashes.order_by_key(|crash| crash.time);
        Ok(crashes)
    }
}

//! The files that a Job takes along. A pod has them below one folder, by their absolute paths here.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rashomon_core::OrderBy;
use rashomon_system_file::{Sources, relative};

use crate::exit::CommandError;

/// Maximum size of all files in bytes. An object of Kubernetes holds 1 MiB.
const MAX_TOTAL: usize = 1_000_000;
/// Maximum number of files in a note.
const MAX_NAMED: usize = 8;

pub(super) struct File {
    pub(super) text: String,
    pub(super) is_executable: bool,
    pub(super) is_secret: bool,
}

pub(super) struct Files {
    pub(super) current_folder: PathBuf,
    pub(super) system_folder: PathBuf,
    /// The files by their paths from the root, without the leading slash.
    pub(super) all: BTreeMap<PathBuf, File>,
}

impl Files {
    pub(super) fn new() -> Result<Files, CommandError> {
        let current_folder = std::env::current_dir().map_err(|error| CommandError::usage(&error))?;
        Ok(Files { system_folder: current_folder.clone(), current_folder, all: BTreeMap::new() })
    }

    /// The name by which the command in a pod finds this file or folder.
    pub(super) fn argument(&self, path: &Path) -> Result<String, CommandError> {
        let path = absolute(path).map_err(|error| unreadable(path, &error))?;
        Ok(relative(&path, &self.current_folder).display().to_string())
    }

    /// Adds a file that a flag names.
    pub(super) fn add(&mut self, path: &Path) -> Result<(), CommandError> {
        let added = absolute(path).and_then(|path| self.insert(&path, read(&path, false)?));
        added.map_err(|error| unreadable(path, &error))
    }

    /// Adds the files that a run would copy. Other files that the system file names, such as private keys, go
    /// into the Secret. Only a program that `starts_nodes` is likely to miss a file that it does not name.
    pub(super) fn add_sources(&mut self, sources: &Sources, starts_nodes: bool) {
        self.system_folder.clone_from(&sources.folder);
        let mut names: Vec<&PathBuf> = sources.files.keys().chain(sources.omitted.keys()).collect();
        names.order_by_key(|name| !sources.named.contains(*name));
        let mut missing = Vec::new();
        for name in names {
            let (path, is_named) = (sources.folder.join(name), sources.named.contains(name));
            let file = match sources.files.get(name).cloned() {
                Some((text, is_executable)) => Some(File { text, is_executable, is_secret: false }),
                None if is_named => read(&path, true).ok(),
                None => None,
            };
            if file.is_none_or(|file| self.insert(&path, file).is_err()) && (is_named || starts_nodes) {
                missing.push((name, relative(&path, Path::new("/"))));
            }
        }
        missing.retain(|(_, path)| !self.all.contains_key(path));
        if !missing.is_empty() {
            let more = if missing.len() > MAX_NAMED { " and more" } else { "" };
            let names: Vec<_> =
                missing.iter().take(MAX_NAMED).map(|(name, _)| name.to_string_lossy()).collect();
            errln!(
                "note: not sent, so the image must have them if they are needed: {}{more}",
                names.join(", ")
            );
        }
    }

    fn insert(&mut self, path: &Path, file: File) -> io::Result<()> {
        if self.all.values().chain([&file]).map(|file| file.text.len()).sum::<usize>() > MAX_TOTAL {
            return Err(too_large());
        }
        self.all.insert(relative(path, Path::new("/")), file);
        Ok(())
    }
}

/// Resolves the links in the folders of a path. The file keeps its name.
fn absolute(path: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    Ok(path.with_file_name("").canonicalize()?.join(path.file_name().unwrap_or_default()))
}

fn read(path: &Path, is_secret: bool) -> io::Result<File> {
    let metadata = path.metadata()?;
    if metadata.len() > MAX_TOTAL as u64 {
        return Err(too_large());
    }
    Ok(File { text: fs::read_to_string(path)?, is_executable: metadata.mode() & 0o100 != 0, is_secret })
}

fn too_large() -> io::Error {
    io::Error::other("a Job can take at most 1 MB of files along")
}

fn unreadable(path: &Path, error: &io::Error) -> CommandError {
    CommandError::usage(&format!("{}: {error}", path.display()))
}

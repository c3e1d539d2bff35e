//! Finds the files that git ignores. Local settings with passwords are often among them, so results never
//! contain a copy of such a file.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rashomon_core::SmallMap;

use crate::tool::{Background, supervised};

/// Decides which files of a project may be published. It calls git once for each repository.
#[derive(Debug)]
pub struct IgnoredFiles {
    folder: PathBuf,
    /// If the project is the copy in a run's folder, the files that the run has copied. Git usually ignores
    /// that whole folder, but did not ignore their originals.
    copied: BTreeSet<PathBuf>,
    /// The ignored paths of each repository; `None` if git has failed there.
    repositories: SmallMap<PathBuf, Option<BTreeSet<PathBuf>>>,
}

impl IgnoredFiles {
    /// For the project whose system file is in this folder.
    pub fn new(folder: &Path) -> IgnoredFiles {
        let folder = canonical(folder);
        let copied = copied_by_run(&folder).unwrap_or_default();
        IgnoredFiles { folder, copied, repositories: SmallMap::new() }
    }

    /// Returns the reason if a file must not be published. `name` is relative to the project's folder.
    pub fn check(&mut self, name: &Path) -> Result<(), &'static str> {
        let path = self.folder.join(name);
        if !path.exists() || self.copied.contains(&canonical(&path)) {
            return Ok(());
        }
        // Git may ignore a link on the way to the file, or the file itself.
        for link in path.ancestors().filter(|path| path.is_symlink()) {
            let parent = canonical(&link.with_file_name(""));
            self.check_path(&parent.join(link.file_name().unwrap_or_default()))?;
        }
        self.check_path(&canonical(&path))
    }

    /// Checks the repositories around a path, from the innermost up to the project's own.
    fn check_path(&mut self, path: &Path) -> Result<(), &'static str> {
        for root in path.ancestors().skip(1).filter(|folder| is_repository(folder)) {
            let ignored = self.repositories.entry(root.to_owned()).or_insert_with(|| ignored_by_git(root));
            let ignored = ignored.as_ref().ok_or("git is missing or cannot read the repository")?;
            if path.ancestors().any(|part| ignored.contains(part)) {
                return Err("ignored by git");
            }
            if self.folder.starts_with(root) {
                break;
            }
        }
        Ok(())
    }
}

/// The files that `system.json` lists, if `folder` is in the `system/` of a run.
fn copied_by_run(folder: &Path) -> Option<BTreeSet<PathBuf>> {
    let mut copies = folder.ancestors().filter(|folder| folder.ends_with("system"));
    let listing = copies.find_map(|copy| std::fs::read(copy.with_extension("json")).ok())?;
    let listing: serde_json::Value = serde_json::from_slice(&listing).ok()?;
    Some(listing["files"].as_object()?.keys().map(|name| canonical(&folder.join(name))).collect())
}

fn is_repository(folder: &Path) -> bool {
    folder.join(".git").exists()
}

/// A path without links, or else the path itself if it does not exist.
pub(crate) fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// The ignored files and folders of the repository around `folder`. `None` if there is a repository and git
/// fails.
pub(crate) fn ignored_by_git(folder: &Path) -> Option<BTreeSet<PathBuf>> {
    let Some(root) = folder.ancestors().find(|path| is_repository(path)) else {
        return Some(BTreeSet::new());
    };
    let mut git = Command::new("git");
    git
        // Under `sudo`, the repository belongs to another user, so git needs a flag to trust it. `fsmonitor`
        // is turned off so that the repository's configuration cannot start a program.
        .args(["-c", "safe.directory=*", "-c", "core.fsmonitor=false"])
        .args(["ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"])
        // Inside a git hook, these variables may already point to another repository.
        .env("GIT_DIR", root.join(".git"))
        .env("GIT_WORK_TREE", root)
        .env_remove("GIT_COMMON_DIR")
        .env_remove("GIT_INDEX_FILE")
        .env("LC_ALL", "C")
        .current_dir(root);
    let output = supervised(&git, Background::Ends).output().ok()?;
    // If git cannot read an ignore file, it only prints a warning, and its list is incomplete.
    if !output.status.success() || String::from_utf8_lossy(&output.stderr).contains("unable to access") {
        return None;
    }
    let names = output.stdout.split(|byte| *byte == 0).filter(|name| !name.is_empty());
    Some(names.map(|name| root.join(OsStr::from_bytes(name))).collect())
}

//! `system.json`: the list of the files in `system/`, the copy of a program's definition.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use crc32c::Crc32cWriter;
use serde::{Deserialize, Serialize};

use super::{RunFolder, StoreError, document};

/// Describes the copy of a system file and of the files that it names.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SystemCopy {
    /// The version of the format.
    pub version: u64,
    /// The name of the system.
    pub name: String,
    /// The system as the plan names it.
    pub argument: String,
    /// The absolute path of the original system file.
    pub original: PathBuf,
    /// The copied files, relative to the system file's folder, and whether each is executable.
    pub files: BTreeMap<PathBuf, bool>,
    /// The files that were not copied, each with the reason.
    pub omitted: BTreeMap<PathBuf, String>,
    /// The [checksum](SystemCopy::checksum) of each original. An upload has these instead of the copies.
    #[serde(default)]
    pub checksums: BTreeMap<PathBuf, u32>,
}

impl SystemCopy {
    /// Whether this folder belongs to the copy of a system in the folder of a run.
    pub fn contains(folder: &Path) -> bool {
        folder.ancestors().any(|one| one.ends_with("system") && one.with_file_name("system.json").is_file())
    }

    /// The path of the copied system file. It is nested deeply enough that the files which it names with `..`
    /// also stay inside `system/`.
    pub fn file(&self, run: &RunFolder) -> PathBuf {
        let ups = |path: &PathBuf| path.components().filter(|part| *part == Component::ParentDir).count();
        let depth = self.files.keys().chain(self.omitted.keys()).map(ups).max().unwrap_or(0);
        let names: Vec<_> =
            self.original.components().filter(|part| matches!(part, Component::Normal(_))).collect();
        run.path().join("system").join(PathBuf::from_iter(&names[names.len().saturating_sub(depth + 1)..]))
    }

    /// The CRC-32C of a file; `None` if it is no regular file or cannot be read.
    pub fn checksum(file: &Path) -> Option<u32> {
        let mut writer = Crc32cWriter::new(io::sink());
        let mut file = file.is_file().then(|| File::open(file))?.ok()?;
        io::copy(&mut file, &mut writer).ok()?;
        Some(writer.crc32c())
    }

    /// The files that are missing or different beside this system file, which may have another name now.
    pub fn changed(&self, system_file: &Path) -> Vec<&Path> {
        let current = |name: &Path| {
            let is_system_file = self.original.file_name() == Some(name.as_os_str());
            if is_system_file { system_file.to_owned() } else { system_file.with_file_name(name) }
        };
        let has_changed =
            |(name, checksum): &(&PathBuf, &u32)| SystemCopy::checksum(&current(name)) != Some(**checksum);
        self.checksums.iter().filter(has_changed).map(|(name, _)| name.as_path()).collect()
    }

    /// Marks the scripts as executable. Zip files and the artifacts of CI systems lose that permission.
    pub fn restore_permissions(&self, run: &RunFolder) -> Result<(), StoreError> {
        let root = run.path().canonicalize().map_err(StoreError::io(run.path(), "opening"))?;
        for (name, _) in self.files.iter().filter(|(_, is_executable)| **is_executable) {
            if let Ok(path) = self.file(run).with_file_name(name).canonicalize()
                && path.starts_with(&root)
                && path.metadata().is_ok_and(|file| file.permissions().mode() & 0o100 == 0)
            {
                fs::set_permissions(&path, Permissions::from_mode(0o755))
                    .map_err(StoreError::io(&path, "making it executable"))?;
            }
        }
        Ok(())
    }
}

impl RunFolder {
    /// Writes `system.json`, and into `system/` the `text` of each file that it lists.
    pub fn write_system<'a>(
        &self,
        copy: &SystemCopy,
        text: impl Fn(&Path) -> &'a str,
    ) -> Result<(), StoreError> {
        for name in copy.files.keys() {
            let path = copy.file(self).with_file_name(name);
            fs::create_dir_all(path.with_file_name("")).map_err(StoreError::io(&path, "writing"))?;
            document::write_whole(&path, text(name).as_bytes())?;
        }
        copy.restore_permissions(self)?;
        document::write(&self.path().join("system.json"), copy)
    }

    /// The copy of the system file; `None` if the system is built in.
    pub fn system(&self) -> Result<Option<SystemCopy>, StoreError> {
        document::read(&self.path().join("system.json"), "system")
    }
}

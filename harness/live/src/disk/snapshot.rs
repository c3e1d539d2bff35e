//! Copies the files of a disk, without following links.

use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use rashomon_system_file::secrets;
use rustix::fs::OFlags;

use super::damage::{open_below, open_folder};

const CHUNK: usize = 128 * 1024;

/// Copies `from` to the new folder `to`. Returns false, and copies nothing, if the files are too large.
pub(super) fn copy(from: &Path, to: &Path, max_bytes: u64) -> io::Result<bool> {
    let (root, entries) = (open_folder(from)?, list(from)?);
    if entries.iter().map(|(_, file)| file.len()).fold(0, u64::saturating_add) > max_bytes {
        return Ok(false);
    }
    for (path, file) in entries {
        let target = to.join(redacted(&path));
        // The owner of the run must be able to read and delete the copy, which must not be setuid.
        let permissions = |owner: u32| Permissions::from_mode(file.mode() & 0o777 | owner);
        if file.is_dir() {
            fs::create_dir_all(&target)?;
            fs::set_permissions(target, permissions(0o700))?;
        } else if file.is_symlink() {
            symlink(redacted(&fs::read_link(from.join(path))?), target)?;
        } else if file.is_file() {
            let target = File::create_new(target)?;
            target.set_permissions(permissions(0o600))?;
            copy_sparse(&open_below(&root, &path, OFlags::RDONLY)?, &target, file.len())?;
        }
    }
    Ok(true)
}

fn redacted(path: &Path) -> PathBuf {
    path.to_str().map_or_else(|| path.to_owned(), |text| secrets::redact(text).into())
}

/// A folder and everything below it, parents first.
fn list(root: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let (mut entries, mut open) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(path) = open.pop() {
        let file = root.join(&path).symlink_metadata()?;
        if file.is_dir() {
            for entry in fs::read_dir(root.join(&path))? {
                open.push(path.join(entry?.file_name()));
            }
        }
        entries.push((path, file));
    }
    Ok(entries)
}

fn copy_sparse(from: &File, to: &File, length: u64) -> io::Result<()> {
    let zeros = vec![0; CHUNK.min(length as usize)];
    let mut buffer = zeros.clone();
    for offset in (0..length).step_by(CHUNK) {
        let chunk = &mut buffer[..CHUNK.min((length - offset) as usize)];
        from.read_exact_at(chunk, offset)?;
        if !zeros.starts_with(chunk) {
            to.write_all_at(chunk, offset)?;
        }
    }
    to.set_len(length)
}

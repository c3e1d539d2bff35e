//! Copies the files of a disk, without following links or reading holes.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use rashomon_disk::{Entry, Snapshot};
use rashomon_system_file::secrets;
use rustix::fs::{FileType, OFlags, SeekFrom, seek};
use rustix::io::Errno;

use super::damage::{open_below, open_folder};

const CHUNK: usize = 128 * 1024;

/// Writes the snapshot of a FUSE disk to the new folder `to`.
pub(crate) fn save(snapshot: Snapshot, to: &Path) -> io::Result<()> {
    let (entries, mut data) = snapshot.open()?;
    entries.iter().try_for_each(|entry| write(entry, to, |chunk, _| data.read_exact(chunk)))
}

/// Copies `from` to the new folder `to`. An error if the sizes of its files exceed `max_bytes`.
pub(crate) fn copy(from: &Path, to: &Path, max_bytes: u64) -> io::Result<()> {
    let root = open_folder(from)?;
    let entries = list(from)?;
    if entries.iter().map(|entry| entry.size).fold(0, u64::saturating_add) > max_bytes {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    for mut entry in entries {
        if FileType::from_raw_mode(entry.mode) == FileType::RegularFile {
            let file = open_below(&root, entry.path.as_ref(), OFlags::RDONLY)?;
            entry.extents = extents(&file)?;
            write(&entry, to, |chunk, offset| file.read_exact_at(chunk, offset))?;
        } else {
            write(&entry, to, |_, _| Ok(()))?;
        }
    }
    Ok(())
}

/// The parts of a file that are not holes.
pub(crate) fn extents(file: &File) -> io::Result<Vec<Range<u64>>> {
    let mut extents = Vec::new();
    let mut end = 0;
    loop {
        let start = match seek(file, SeekFrom::Data(end)) {
            Err(Errno::NXIO) => return Ok(extents),
            other => other?,
        };
        end = seek(file, SeekFrom::Hole(start))?;
        extents.push(start..end);
    }
}

/// Lists a folder and everything below it, parents first. The `extents` of the entries are left empty.
fn list(root: &Path) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    let mut open = vec![PathBuf::new()];
    while let Some(path) = open.pop() {
        let source = root.join(&path);
        let file = source.symlink_metadata()?;
        if file.is_dir() {
            for entry in fs::read_dir(&source)? {
                open.push(path.join(entry?.file_name()));
            }
        }
        let target = if file.is_symlink() { fs::read_link(source)?.into() } else { OsString::new() };
        entries.push(Entry {
            path: path.into(),
            mode: file.mode(),
            size: file.len(),
            extents: Vec::new(),
            target,
        });
    }
    Ok(entries)
}

/// Creates an entry below `root`. `read` fills a buffer with the bytes at an offset, and is called in order.
fn write(
    entry: &Entry,
    root: &Path,
    mut read: impl FnMut(&mut [u8], u64) -> io::Result<()>,
) -> io::Result<()> {
    let path = root.join(redacted(entry.path.as_ref()));
    // The owner of the run must be able to read and delete the copy, which must not be setuid.
    let permissions = |owner: u32| Permissions::from_mode(entry.mode & 0o777 | owner);
    match FileType::from_raw_mode(entry.mode) {
        FileType::Directory => {
            fs::create_dir_all(&path)?;
            fs::set_permissions(path, permissions(0o700))
        }
        FileType::Symlink => symlink(redacted(entry.target.as_ref()), path),
        FileType::RegularFile => {
            let file = File::create_new(path)?;
            file.set_permissions(permissions(0o600))?;
            let zeros = vec![0; CHUNK.min(entry.size as usize)];
            let mut buffer = zeros.clone();
            for extent in &entry.extents {
                for offset in extent.clone().step_by(CHUNK) {
                    let chunk = &mut buffer[..zeros.len().min((extent.end - offset) as usize)];
                    read(chunk, offset)?;
                    if !zeros.starts_with(chunk) {
                        file.write_all_at(chunk, offset)?;
                    }
                }
            }
            file.set_len(entry.size)
        }
        _ => Ok(()),
    }
}

fn redacted(path: &Path) -> PathBuf {
    path.to_str().map_or_else(|| path.to_owned(), |text| secrets::redact(text).into())
}

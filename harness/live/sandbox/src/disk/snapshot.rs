//! Copies the files of a disk, without following links or reading holes.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rashomon_disk::{Entry, Snapshot};
use rashomon_linux::below::{open_below, open_folder, walk};
use rashomon_user_text::secrets;
use rustix::fs::{FileType, Mode, OFlags, SeekFrom, mkdirat, readlinkat, seek, symlinkat};
use rustix::io::Errno;

const CHUNK: usize = 128 * 1024;

/// Writes the snapshot of a FUSE disk to the new folder `to`.
pub fn save(snapshot: Snapshot, to: &Path) -> io::Result<()> {
    let (entries, mut data) = snapshot.open()?;
    let to = create_root(to)?;
    entries.iter().try_for_each(|entry| write(entry, &to, |chunk, _| data.read_exact(chunk)))
}

/// Copies `from` to the new folder `to`. An error if the sizes of its files exceed `max_bytes`.
pub fn copy(from: &Path, to: &Path, max_bytes: u64) -> io::Result<()> {
    let root = open_folder(from)?;
    let entries = list(&root)?;
    if entries.iter().map(|entry| entry.size).fold(0, u64::saturating_add) > max_bytes {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let to = create_root(to)?;
    for mut entry in entries {
        if FileType::from_raw_mode(entry.mode) == FileType::RegularFile {
            let file = open_below(&root, entry.path.as_ref(), OFlags::RDONLY)?;
            entry.extents = extents(&file)?;
            write(&entry, &to, |chunk, offset| file.read_exact_at(chunk, offset))?;
        } else {
            write(&entry, &to, |_, _| Ok(()))?;
        }
    }
    Ok(())
}

/// The parts of a file that are not holes.
pub fn extents(file: &File) -> io::Result<Vec<Range<u64>>> {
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
fn list(root: &File) -> io::Result<Vec<Entry>> {
    let mut files = vec![(PathBuf::new(), root.metadata()?)];
    for found in walk(root) {
        let found = found?;
        files.push((found.path.clone(), found.metadata()?));
    }
    let mut entries = Vec::new();
    for (path, file) in files {
        let mut target = OsString::new();
        if file.is_symlink() {
            let link = open_below(root, &path, OFlags::PATH | OFlags::NOFOLLOW)?;
            target = OsString::from_vec(readlinkat(link, "", Vec::new())?.into_bytes());
        }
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

fn create_root(folder: &Path) -> io::Result<File> {
    fs::create_dir_all(folder)?;
    open_folder(folder)
}

/// Creates an entry below `root`. `read` fills a buffer with the bytes at an offset, and is called in order.
fn write(
    entry: &Entry,
    root: &File,
    mut read: impl FnMut(&mut [u8], u64) -> io::Result<()>,
) -> io::Result<()> {
    // Two names can become equal when their secrets are replaced. So an earlier entry may have put a link
    // where this one expects a folder.
    let path = redacted(entry.path.as_ref());
    let parent = open_below(root, path.parent().unwrap_or(&path), OFlags::PATH)?;
    let name = path.file_name().map_or(Path::new("."), Path::new);
    // The owner of the run must be able to read and delete the copy, which must not be setuid.
    let permissions = |owner: u32| Permissions::from_mode(entry.mode & 0o777 | owner);
    match FileType::from_raw_mode(entry.mode) {
        FileType::Directory => {
            match mkdirat(&parent, name, Mode::RWXU) {
                Ok(()) | Err(Errno::EXIST) => {}
                Err(error) => return Err(error.into()),
            }
            open_below(&parent, name, OFlags::DIRECTORY)?.set_permissions(permissions(0o700))
        }
        FileType::Symlink => Ok(symlinkat(redacted(entry.target.as_ref()), &parent, name)?),
        FileType::RegularFile => {
            let file = open_below(&parent, name, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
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

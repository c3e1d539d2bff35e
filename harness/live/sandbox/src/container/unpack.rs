//! Exports an image into the cache. This is a process of its own, since it may need a user namespace.
//!
//! The archive is hostile input. Every file is created relative to a folder that was opened without
//! following links. Devices, setuid and setgid bits of files, and extended attributes are left out.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Component, Path, PathBuf};

use indicatif::{ProgressBar, ProgressStyle};
use rashomon_linux::below::{open_below, open_folder};
use rashomon_linux::{Ids, doing, namespace, privileges};
use rashomon_system_file::progress;
use rustix::fs::{AtFlags, FileType, Gid, Mode, OFlags, Timespec, Timestamps, Uid};
use rustix::io::Errno;
use tar::{Archive, Entry, EntryType};

use super::cache::{self, CachedImage, Export};
use crate::line::PROGRAM_VARIABLE;

/// The entry point of the exporter. It prints the reason for a failure on standard output.
pub fn export() {
    let export = serde_json::from_str::<Export>(&std::env::var(PROGRAM_VARIABLE).unwrap_or_default());
    if let Err(error) = export.map_err(io::Error::from).and_then(Export::run) {
        // The harness may have ended.
        let _ = io::Write::write_all(&mut io::stdout(), error.to_string().as_bytes());
    }
}

impl Export {
    fn run(self) -> io::Result<()> {
        // Docker or Podman must be started before this process enters a user namespace.
        let mut engine = self.engine.export(&self.image.id)?;
        let archive =
            WhileParentLives { reader: engine.stdout.take().expect("it has a pipe"), parent: self.parent };
        if matches!(self.ids, Ids::Subordinate { .. }) && !privileges::is_privileged() {
            namespace::enter_user_namespace(self.ids)?;
        }
        let cache = self.entry.parent().unwrap_or(&self.entry);
        let partial = self.entry.with_file_name(cache::PARTIAL);
        let _lock = cache::lock(cache)?;
        if self.entry.exists() {
            return Ok(());
        }
        // Remove older images of the same name. Otherwise the cache would grow with each build of a project.
        let older = cache::entries(cache).into_iter().filter(|(_, other)| other.name == self.image.name);
        older.into_iter().try_for_each(|(entry, _)| cache::remove_unless_used(&entry))?;

        let style = ProgressStyle::with_template("{msg} {wide_bar} {bytes} of {total_bytes}")
            .expect("the template is valid");
        let bar = progress(
            ProgressBar::new(self.image.bytes).with_style(style),
            &format!("exporting {}", self.image.name),
        );
        fs::create_dir_all(partial.join("root"))?;
        let unpacked = unpack(
            BufReader::with_capacity(1 << 20, bar.wrap_read(archive)),
            &partial.join("root"),
            self.ids,
        );
        let is_complete = engine.wait()?.success();
        let stored = unpacked.and_then(|bytes| {
            if !is_complete {
                return Err(io::Error::other(format!("`{} export` failed", self.engine.0.display())));
            }
            fs::write(
                partial.join(cache::LABEL),
                serde_json::to_string(&CachedImage { bytes, ..self.image })?,
            )?;
            rustix::fs::syncfs(File::open(&partial)?)?;
            fs::rename(&partial, &self.entry)
        });
        bar.finish_and_clear();
        stored.and(cache::remove(&partial))
    }
}

/// A reader that returns an error once the harness has ended, so that the export stops.
struct WhileParentLives<R> {
    reader: R,
    parent: u32,
}

impl<R: Read> Read for WhileParentLives<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if std::os::unix::process::parent_id() != self.parent {
            return Err(io::Error::other("the harness has ended"));
        }
        self.reader.read(buffer)
    }
}

/// The owner, permissions and time of a file.
struct Attributes {
    owner: (u32, u32),
    mode: u32,
    modified: i64,
}

/// Unpacks a tar archive into an empty folder, and returns the size of its files in bytes.
fn unpack(archive: impl Read, folder: &Path, ids: Ids) -> io::Result<u64> {
    let root = open_folder(folder)?;
    let mut archive = Archive::new(archive);
    let mut bytes = 0_u64;
    let mut folders = Vec::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        let name = entry.path()?.into_owned();
        let header = entry.header();
        let in_entry = || doing(format!("`{}`", name.display()));
        let id = |id: io::Result<u64>| id.map(|id| u32::try_from(id).unwrap_or(0));
        let attributes = Attributes {
            owner: ids.outside(id(header.uid())?, id(header.gid())?),
            mode: header.mode()? & if header.entry_type().is_dir() { 0o3777 } else { 0o777 },
            modified: header.mtime().unwrap_or(0).try_into().unwrap_or(0),
        };
        let path = relative(&name).map_err(in_entry())?;
        bytes = bytes.saturating_add(entry.size());
        if entry.header().entry_type().is_dir() {
            create_folder(&root, &path).map_err(in_entry())?;
            folders.push((path, attributes));
        } else {
            create_file(&root, &path, &mut entry, &attributes).map_err(in_entry())?;
        }
    }
    // Docker or Podman fails unless the padding at the end of its archive is read too.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    // A folder may not be writable, so folders get their permissions last.
    for (path, attributes) in folders.iter().rev() {
        attributes
            .apply(&create_folder(&root, path)?, Path::new("."), true)
            .map_err(doing(path.display()))?;
    }
    rustix::fs::fchmod(&root, Mode::from_raw_mode(0o755))?;
    Ok(bytes)
}

fn relative(path: &Path) -> io::Result<PathBuf> {
    if path.components().any(|part| part == Component::ParentDir) {
        return Err(io::Error::other("a path in an image must not contain `..`"));
    }
    Ok(path.components().filter(|part| matches!(part, Component::Normal(_))).collect())
}

/// Opens a folder, and creates it and its parents if necessary.
fn create_folder(root: &File, path: &Path) -> io::Result<File> {
    let open = || open_below(root, path, OFlags::DIRECTORY);
    match (open(), path.parent().zip(path.file_name())) {
        (Err(error), Some((parent, name))) if error.kind() == io::ErrorKind::NotFound => {
            rustix::fs::mkdirat(create_folder(root, parent)?, name, Mode::from_raw_mode(0o755))?;
            open()
        }
        (Err(error), _) if error.raw_os_error() == Some(libc::ELOOP) => {
            Err(io::Error::other("a path in an image must not lead through a link"))
        }
        (result, _) => result,
    }
}

fn create_file(
    root: &File,
    path: &Path,
    entry: &mut Entry<'_, impl Read>,
    attributes: &Attributes,
) -> io::Result<()> {
    let split = |path: &Path| {
        let (parent, name) = path.parent().zip(path.file_name()).ok_or(Errno::ISDIR)?;
        io::Result::Ok((create_folder(root, parent)?, PathBuf::from(name)))
    };
    let (folder, name) = split(path)?;
    let kind = entry.header().entry_type();
    let target = entry.link_name()?.unwrap_or_default().into_owned();
    match rustix::fs::unlinkat(&folder, &name, AtFlags::empty()) {
        Ok(()) | Err(Errno::NOENT) => {}
        Err(error) => return Err(error.into()),
    }
    match kind {
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
            io::copy(
                entry,
                &mut open_below(&folder, &name, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?,
            )?;
        }
        EntryType::Symlink => rustix::fs::symlinkat(target, &folder, &name)?,
        EntryType::Fifo => rustix::fs::mknodat(&folder, &name, FileType::Fifo, Mode::empty(), 0)?,
        EntryType::Link => {
            let (from, original) = split(&relative(&target)?)?;
            return Ok(rustix::fs::linkat(from, original, &folder, &name, AtFlags::empty())?);
        }
        _ => return Ok(()),
    }
    attributes.apply(&folder, &name, kind != EntryType::Symlink)
}

impl Attributes {
    /// Sets the owner and time of a file, and with `has_mode` also its permissions. `has_mode` must be false
    /// for a symbolic link, because `chmod` would follow the link.
    fn apply(&self, folder: &File, name: &Path, has_mode: bool) -> io::Result<()> {
        let uid = Uid::from_raw_unchecked(self.owner.0);
        let gid = Gid::from_raw_unchecked(self.owner.1);
        let time = Timespec { tv_sec: self.modified, tv_nsec: 0 };
        let times = Timestamps { last_access: time, last_modification: time };
        rustix::fs::chownat(folder, name, Some(uid), Some(gid), AtFlags::SYMLINK_NOFOLLOW)?;
        rustix::fs::utimensat(folder, name, &times, AtFlags::SYMLINK_NOFOLLOW)?;
        if has_mode {
            rustix::fs::chmodat(folder, name, Mode::from_raw_mode(self.mode), AtFlags::empty())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use tar::{Builder, Header};

    use super::*;

    /// Unpacks entries of a kind, a path and a link target. `OUT` in these is a folder outside.
    fn unpack_entries(entries: &[(EntryType, &str, &str)]) -> (tempfile::TempDir, io::Result<u64>) {
        let top = tempfile::tempdir().unwrap();
        let root = top.path().join("root");
        let outside = top.path().join("out");
        for folder in [&root, &outside] {
            fs::create_dir(folder).unwrap();
        }
        fs::write(outside.join("file"), "precious").unwrap();
        let state = || {
            [&outside, &outside.join("file")]
                .map(|path| path.metadata().map(|file| (file.mode(), file.nlink(), file.mtime())).unwrap())
        };
        let before = state();
        let mut archive = Builder::new(Vec::new());
        for (kind, path, target) in entries {
            let mut header = Header::new_gnu();
            let [path, target] = [path, target].map(|text| text.replace("OUT", outside.to_str().unwrap()));
            // The setters refuse such paths.
            header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
            header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
            let text = if kind.is_file() { "new" } else { "" };
            header.set_entry_type(*kind);
            header.set_size(text.len() as u64);
            header.set_mode(0o6555);
            header.set_uid(0);
            header.set_gid(0);
            header.set_cksum();
            archive.append(&header, text.as_bytes()).unwrap();
        }
        let result = unpack(&archive.into_inner().unwrap()[..], &root, Ids::One);
        assert_eq!((state(), fs::read_dir(&outside).unwrap().count()), (before, 1), "{entries:?}");
        assert_eq!(fs::read_to_string(outside.join("file")).unwrap(), "precious", "{entries:?}");
        (top, result)
    }

    #[test]
    fn a_hostile_archive_changes_nothing_outside() {
        use EntryType::{Directory, Link, Regular, Symlink};
        for entries in [
            &[(Regular, "../out/file", "")][..],
            &[(Symlink, "link", "OUT"), (Regular, "link/new", "")],
            &[(Symlink, "link", "../out"), (Directory, "link", "")],
            &[(Symlink, "link", "OUT"), (Link, "hard", "link/file")],
            &[(Link, "hard", "../out/file")],
            &[(Link, "hard", "OUT/file")],
            &[(Directory, "folder", ""), (Symlink, "folder", "OUT")],
        ] {
            assert!(unpack_entries(entries).1.is_err(), "{entries:?}");
        }
        for entries in [
            &[(Regular, "OUT/file", "")][..],
            &[(Symlink, "link", "OUT/file"), (Regular, "link", "")],
            &[(Symlink, "link", "OUT/file"), (Link, "hard", "link")],
        ] {
            assert!(unpack_entries(entries).1.is_ok(), "{entries:?}");
        }
    }

    #[test]
    fn devices_and_setuid_bits_are_left_out() {
        use EntryType::{Block, Char, Directory, Regular};
        let entries =
            [(Directory, "bin/", ""), (Regular, "bin/su", ""), (Block, "sda", ""), (Char, "mem", "")];
        let (top, bytes) = unpack_entries(&entries);
        let root = top.path().join("root");
        assert_eq!((bytes.unwrap(), fs::read_dir(&root).unwrap().count()), (3, 1));
        assert_eq!(root.join("bin/su").metadata().unwrap().mode() & 0o7777, 0o555);
        cache::remove(&root).unwrap();
    }
}

//! Records what each crash did to a node's disk, in `nodes/<id>/crashes/<number>`.
//!
//! A copy of the node's files is taken before the program starts again, because its recovery changes them.
//! The copy is written in the background from a snapshot. An ext4 disk has no snapshots, so there the restart
//! waits for the copy. The files at the end of the run are copied in the same way.

use std::collections::VecDeque;
use std::fs;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::thread::{Builder, JoinHandle};

use rashomon_core::{NodeId, Time};
use rashomon_disk::{Control, Crash};
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Machine;
use rashomon_sandbox::disk::snapshot;
use rashomon_sandbox::redactor::UNMASKED_COPY;
use rashomon_user_text::secrets;
use serde_json::json;

use super::mounted::MountedDisk;

/// Maximum size of all copies of a node's files, in bytes.
const MAX_BYTES: u64 = 256 << 20;
/// Maximum number of copies per node.
const MAX_COPIES: usize = 32;
/// Maximum number of recorded crashes per node.
const MAX_CRASHES: u64 = 1000;

/// The recorded crashes of a node.
#[derive(Debug)]
pub(super) struct Evidence {
    /// The node's folder.
    dir: PathBuf,
    crashes: u64,
    /// The folder of the last crash, until the node starts again.
    pending: Option<PathBuf>,
    /// Writes the latest copy, and returns its folder and size.
    writer: Option<JoinHandle<io::Result<(PathBuf, u64)>>>,
    /// The folder and size of each copy, oldest first.
    copies: VecDeque<(PathBuf, u64)>,
}

/// Where the files of a node are.
pub(super) enum Files<'a> {
    /// On FUSE disks, which can take snapshots.
    Fuse(Vec<Control>),
    /// In these folders of a machine.
    Mounted(&'a Machine, Vec<PathBuf>),
}

impl Evidence {
    pub(super) fn new(dir: &Path) -> Evidence {
        Evidence { dir: dir.to_owned(), crashes: 0, pending: None, writer: None, copies: VecDeque::new() }
    }

    /// Waits until the latest copy is written.
    pub(super) fn await_copy(&mut self) {
        let Some(writer) = self.writer.take() else { return };
        let written = writer.join().unwrap_or_else(|_| Err(io::Error::other("a thread has panicked")));
        written.map(|(folder, bytes)| self.add_copy(folder, bytes)).or_log("copying the files of a node");
    }

    /// Adds a copy, and deletes the oldest copies beyond the limits.
    fn add_copy(&mut self, folder: PathBuf, bytes: u64) {
        self.copies.push_back((folder, bytes));
        while (self.copies.len() > MAX_COPIES
            || self.copies.iter().map(|(_, bytes)| bytes).sum::<u64>() > MAX_BYTES)
            && let Some((oldest, _)) = self.copies.pop_front()
        {
            fs::remove_dir_all(&oldest).or_log(oldest.display());
        }
    }

    /// Records a crash of a node that is still down.
    pub(super) fn record_crash(
        &mut self,
        node: NodeId,
        at: Time,
        power_failed: bool,
        crash: &Crash,
    ) -> io::Result<()> {
        let mut record = json!({
            "version": rashomon_core::format::VERSION,
            "node": node, "time": at, "power_failed": power_failed,
            "operations": crash.operations, "omitted": crash.omitted, "lost_bytes": crash.lost_bytes,
        });
        for operation in record["operations"].as_array_mut().into_iter().flatten() {
            secrets::redact_json(operation);
        }
        self.crashes += 1;
        let all = self.dir.join("crashes");
        if self.crashes > MAX_CRASHES {
            let oldest = all.join((self.crashes - MAX_CRASHES).to_string());
            fs::remove_dir_all(oldest).or_log("deleting an old crash");
        }
        let folder = all.join(self.crashes.to_string());
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("crash.json"), format!("{record}\n"))?;
        self.pending = Some(folder);
        Ok(())
    }

    /// Deletes the record of the last crash, if the node is still down.
    pub(super) fn forget_crash(&mut self) {
        if let Some(folder) = self.pending.take() {
            self.crashes -= 1;
            fs::remove_dir_all(folder).or_log("deleting the record of a kill");
        }
    }

    /// Closes the record of the last crash, before the node starts again. Begins to copy `files` into it.
    pub(super) fn copy_after_crash(&mut self, files: Option<Files<'_>>) -> io::Result<()> {
        let Some((folder, files)) = self.pending.take().zip(files) else { return Ok(()) };
        // Wait for the previous copy, so that only one snapshot at a time takes up space.
        self.await_copy();
        let unmasked = self.dir.join(UNMASKED_COPY);
        let to = unmasked.clone();
        let write: Box<dyn FnOnce() -> io::Result<()> + Send> = match files {
            Files::Fuse(controls) => {
                let disks = controls.iter().map(|control| control.snapshot(MAX_BYTES));
                let disks = disks.collect::<io::Result<Vec<_>>>()?;
                Box::new(move || disks.into_iter().try_for_each(|files| snapshot::save(files, &to)))
            }
            Files::Mounted(machine, folders) => {
                let copied = machine
                    .run(move || folders.iter().try_for_each(|from| snapshot::copy(from, &to, MAX_BYTES)));
                Box::new(move || copied)
            }
        };
        let finish = move || {
            let published = write().and_then(|()| publish(&unmasked, folder.join("data")));
            // A failed copy may not have created its folder.
            published.inspect_err(|_| drop(fs::remove_dir_all(&unmasked)))
        };
        self.writer = Some(Builder::new().name("copy".to_owned()).spawn(finish)?);
        Ok(())
    }
}

/// Copies the files of a disk into the folder on which `machine` has mounted it. Until their secrets are
/// masked, they stay in `dir`, the folder of a node.
pub(super) fn keep(disk: &MountedDisk, machine: &Machine, dir: &Path) -> io::Result<()> {
    let (folder, unmasked) = (&disk.root, &dir.join(UNMASKED_COPY));
    let copy = || {
        if let Some(control) = &disk.control {
            snapshot::save(control.snapshot(MAX_BYTES)?, unmasked)?;
        } else {
            let (from, to) = (folder.to_owned(), unmasked.to_owned());
            machine.run(move || snapshot::copy(&from, &to, MAX_BYTES))?;
        }
        mask(unmasked)?;
        // Replacing the whole folder would unmount the disk.
        for entry in fs::read_dir(unmasked)? {
            let entry = entry?;
            fs::rename(entry.path(), folder.join(entry.file_name()))?;
        }
        Ok(())
    };
    let result = copy();
    // A failed copy may not have created its folder.
    drop(fs::remove_dir_all(unmasked));
    result
}

/// Overwrites the secrets in a copy, and moves the copy to the folder `place`. Returns that folder and the
/// bytes that the copy uses.
fn publish(unmasked: &Path, place: PathBuf) -> io::Result<(PathBuf, u64)> {
    let bytes = mask(unmasked)?;
    fs::rename(unmasked, &place)?;
    Ok((place, bytes))
}

/// Overwrites the secrets in all files below a folder, and returns the space that the files use.
fn mask(folder: &Path) -> io::Result<u64> {
    let mut paths = vec![folder.to_owned()];
    let mut used = 0;
    while let Some(path) = paths.pop() {
        let metadata = path.symlink_metadata()?;
        used += metadata.blocks() * 512;
        if metadata.is_dir() {
            for entry in fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        } else if metadata.is_file() && secrets::exist() {
            let file = fs::File::options().read(true).write(true).open(&path)?;
            for extent in snapshot::extents(&file)? {
                let mut bytes = vec![0; (extent.end - extent.start) as usize];
                file.read_exact_at(&mut bytes, extent.start)?;
                if secrets::mask(&mut bytes) {
                    file.write_all_at(&bytes, extent.start)?;
                }
            }
        }
    }
    Ok(used)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_copies_stay() {
        for (bytes, kept) in [(1, MAX_COPIES), (MAX_BYTES / 3, 3)] {
            let root = tempfile::tempdir().unwrap();
            let mut evidence = Evidence::new(root.path());
            for folder in (0..50).map(|number| root.path().join(number.to_string())) {
                fs::create_dir(&folder).unwrap();
                evidence.add_copy(folder, bytes);
            }
            assert_eq!(fs::read_dir(&root).unwrap().count(), kept);
            assert!(root.path().join("49").exists());
        }
    }

    #[test]
    fn secrets_are_masked_in_place_and_not_through_links() {
        let root = tempfile::tempdir().unwrap();
        let secret = secrets::read("CARGO_PKG_DESCRIPTION").unwrap();
        let content = |text: &str| [b"\xff\0", text.as_bytes(), b"\xfe", text.as_bytes()].concat();
        let [inside, outside] = ["copy/sub/file", "outside"].map(|name| root.path().join(name));
        fs::create_dir_all(inside.parent().unwrap()).unwrap();
        fs::write(&inside, content(&secret)).unwrap();
        fs::write(&outside, &secret).unwrap();
        std::os::unix::fs::symlink(&outside, inside.with_file_name("link")).unwrap();
        mask(&root.path().join("copy")).unwrap();
        assert_eq!(fs::read(inside).unwrap(), content(&"*".repeat(secret.len())));
        assert_eq!(fs::read_to_string(outside).unwrap(), secret);
    }
}

//! Records what each crash did to a node's disk, in `nodes/<id>/crashes/<number>`.
//!
//! A copy of the node's files is taken before the program starts again, because its recovery changes them.
//! The copy is written in the background from a snapshot. An ext4 disk has no snapshots, so there the restart
//! waits for the copy. The files at the end of the run are copied in the same way.

use std::collections::VecDeque;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::thread::{Builder, JoinHandle};
use std::{fs, io};

use rashomon_core::{NodeId, Time};
use rashomon_disk::{Control, Crash};
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Machine;
use rashomon_sandbox::disk::snapshot;
use rashomon_sandbox::redactor::UNMASKED_COPY;
use rashomon_system_file::secrets;
use serde_json::json;

use super::LiveWorld;

/// Maximum size of all copies of a node's files, in bytes.
const MAX_BYTES: u64 = 256 << 20;
/// Maximum number of copies per node.
const MAX_COPIES: usize = 32;
/// Maximum number of recorded crashes per node.
const MAX_CRASHES: u64 = 1000;

/// The recorded crashes of a node.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    crashes: u64,
    /// The folder of the last crash, until the node starts again.
    pending: Option<PathBuf>,
    /// Writes the latest copy, and returns its folder and size.
    writer: Option<JoinHandle<io::Result<(PathBuf, u64)>>>,
    /// The folder and size of each copy, oldest first.
    copies: VecDeque<(PathBuf, u64)>,
}

impl Evidence {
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
}

impl LiveWorld {
    /// Records a crash of a node that is still down.
    pub(super) fn record_crash(
        &mut self,
        node: NodeId,
        at: Time,
        power_failed: bool,
        crash: &Crash,
    ) -> io::Result<()> {
        let mut record = json!({
            "version": 1, "node": node, "time": at, "power_failed": power_failed,
            "operations": crash.operations, "omitted": crash.omitted, "lost_bytes": crash.lost_bytes,
        });
        for operation in record["operations"].as_array_mut().into_iter().flatten() {
            secrets::redact_json(operation);
        }
        let state = self.state_mut(node);
        state.evidence.crashes += 1;
        let number = state.evidence.crashes;
        let all = state.dir.join("crashes");
        if number > MAX_CRASHES {
            fs::remove_dir_all(all.join((number - MAX_CRASHES).to_string())).or_log("deleting an old crash");
        }
        let folder = all.join(number.to_string());
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("crash.json"), format!("{record}\n"))?;
        state.evidence.pending = Some(folder);
        Ok(())
    }

    /// Deletes the record of the last kill of a node that is still down. This is for kills that reset the
    /// cluster, which are not faults.
    pub(super) fn forget_crash(&mut self, node: NodeId) {
        let evidence = &mut self.state_mut(node).evidence;
        if let Some(folder) = evidence.pending.take() {
            evidence.crashes -= 1;
            fs::remove_dir_all(folder).or_log("deleting the record of a kill");
        }
    }

    /// Begins to copy the files of a node that is about to start after a crash.
    pub(super) fn copy_after_crash(&mut self, node: NodeId) -> io::Result<()> {
        let Some(folder) = self.state_mut(node).evidence.pending.take() else { return Ok(()) };
        if !self.config.copies_data {
            return Ok(());
        }
        let shared = self.shared_disk_of(node).map(|_| self.shared_root());
        let state = self.state_mut(node);
        // Wait for the previous copy, so that only one snapshot at a time takes up space.
        state.evidence.await_copy();
        let unmasked = state.dir.join(UNMASKED_COPY);
        let to = unmasked.clone();
        let write: Box<dyn FnOnce() -> io::Result<()> + Send> = if state.storage.control().is_some() {
            let disks = state.storage.controls().map(|control| control.snapshot(MAX_BYTES));
            let disks = disks.collect::<io::Result<Vec<_>>>()?;
            Box::new(move || disks.into_iter().try_for_each(|files| snapshot::save(files, &to)))
        } else {
            let mut disks = [state.dir.join("data")].into_iter().chain(shared);
            let copied =
                state.machine.run(move || disks.try_for_each(|from| snapshot::copy(&from, &to, MAX_BYTES)));
            Box::new(move || copied)
        };
        let finish = move || {
            let published = write().and_then(|()| publish(&unmasked, folder.join("data")));
            // A failed copy may not have created its folder.
            published.inspect_err(|_| drop(fs::remove_dir_all(&unmasked)))
        };
        state.evidence.writer = Some(Builder::new().name("copy".to_owned()).spawn(finish)?);
        Ok(())
    }

    /// Copies the files of all disks, which end with the run, to the folders on which they are mounted. The
    /// nodes must have ended.
    pub(super) fn keep_data(&self) {
        for state in self.states.values().filter(|state| state.storage.has_disk()) {
            let unmasked = state.dir.join(UNMASKED_COPY);
            keep(state.storage.control(), &state.machine, &state.dir.join("data"), &unmasked)
                .or_log(format_args!("keeping the data of {}", state.node));
        }
        if let Some(shared) = &self.shared_disk {
            let unmasked = self.states[&self.nodes[0]].dir.join(UNMASKED_COPY);
            keep(shared.control.as_ref(), &shared.machine, &self.shared_root(), &unmasked)
                .or_log("keeping the shared folder");
        }
    }
}

/// Copies the disk that `machine` has mounted on `folder` into that folder, by way of the folder `unmasked`.
fn keep(fuse: Option<&Control>, machine: &Machine, folder: &Path, unmasked: &Path) -> io::Result<()> {
    let copy = || {
        if let Some(control) = fuse {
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
            let mut evidence = Evidence::default();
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

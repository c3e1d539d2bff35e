//! A real ext4 file system. Its image is behind a loop device that the kernel detaches after the last use.
//!
//! When the power fails, the file system stops without writing data back, with or without committing its
//! journal. It keeps what the program had synced, by the rules of ext4, or what the kernel had already
//! written back.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use rand::RngExt;
use rashomon_core::Seed;
use rashomon_linux::below::{open_below, open_folder, walk};
use rashomon_linux::block::{self, LOOP_CONTROL};
use rashomon_linux::namespace::own_mounts;
use rashomon_process::logging::OrLog;
use rashomon_system_file::tool::{Background, supervised};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;
use rustix::mount::{MountFlags, mount};

use super::TIMEOUT;

/// Disk size in bytes. The image is sparse.
const SIZE: u64 = 4 << 30;
/// Block size in bytes. A full disk keeps one block free; using that block shows that the program ran out of
/// space.
const BLOCK: u64 = 4096;
/// Maximum number of files that the harness keeps open during a shutdown.
const MAX_OPEN: usize = 128;

/// An ext4 file system in an unnamed file.
#[derive(Debug)]
pub struct Ext4 {
    folder: PathBuf,
    /// An open descriptor, so that the kernel does not detach the loop device while the disk is unmounted.
    _device: File,
    /// The path of the device.
    path: PathBuf,
    /// The file that fills the disk while it is full.
    filler: Option<File>,
    /// The bytes that the filler leaves free, besides the last block.
    spare: u64,
    /// The value of [`Ext4::refusals`] when the disk was filled.
    earlier_refusals: u64,
    /// Whether the program ran out of space before the last power failure.
    lacked_space: bool,
    /// During a power failure: the checksums of the files before the failure, and whether the disk was full.
    before: Option<(Contents, bool)>,
}

impl Ext4 {
    /// Checks that this machine can have such disks. The error says why not.
    pub(super) fn check() -> Result<(), String> {
        if !rustix::process::geteuid().is_root() {
            return Err(
                "each node needs an ext4 disk for it, which only root can mount; use `sudo`".to_owned()
            );
        }
        // Only the initial user namespace has all user ids.
        if fs::read_to_string("/proc/self/uid_map").is_ok_and(|map| !map.contains(&u32::MAX.to_string())) {
            let reason = "each node needs an ext4 disk for it, which cannot be mounted in a user namespace; \
                          run as root on the host, or in a privileged container";
            return Err(reason.to_owned());
        }
        let control = OpenOptions::new().write(true).open(LOOP_CONTROL);
        control.map_err(|error| format!("each node needs a loop device for it: {LOOP_CONTROL}: {error}"))?;
        // In a container, root may not be allowed to mount.
        let unshare = std::thread::spawn(own_mounts).join();
        unshare
            .unwrap_or_else(|_| Err(io::Error::other("a thread has panicked")))
            .map_err(|error| format!("each node needs mounts of its own for it: {error}"))?;
        let mkfs = mkfs().arg("-V").output();
        mkfs.map_err(|error| format!("it needs mkfs.ext4 of the package e2fsprogs: {error}"))?;
        Ok(())
    }

    /// Creates an empty file system for this folder.
    pub(super) fn create(folder: &Path) -> io::Result<Ext4> {
        let image = unnamed_file(folder)?;
        image.set_len(SIZE)?;
        let (device, path) = block::attach(&image)?;
        // `mount` disables the lazy initialisation of the rest of the file system, which would only keep the
        // host's disk busy.
        let mut mkfs = mkfs();
        mkfs.args(["-q", "-F", "-m", "0", "-E", "nodiscard"]).arg(&path);
        let output = supervised(&mkfs, Background::Ends).output()?;
        if !output.status.success() {
            let reason = String::from_utf8_lossy(&output.stderr);
            return Err(io::Error::other(format!("mkfs.ext4: {}", reason.trim_end())));
        }
        Ok(Ext4 {
            folder: folder.to_owned(),
            _device: device,
            path,
            filler: None,
            spare: 0,
            earlier_refusals: 0,
            lacked_space: false,
            before: None,
        })
    }

    /// Stops all writes to the image, unless they are stopped already.
    pub(super) fn shut_down(&mut self, seed: Seed) -> io::Result<()> {
        if self.before.is_some() {
            return Ok(());
        }
        let root = File::open(&self.folder)?;
        let commits_journal = seed.rng().random();
        self.lacked_space = self.has_lacked_space()?;
        let mut open = Vec::new();
        self.before = Some((contents(&self.folder, &mut open)?, self.filler.take().is_some()));
        block::shut_down(&root, commits_journal)
    }

    pub(super) fn mount(&self) -> io::Result<()> {
        let until = Instant::now() + TIMEOUT;
        // The processes may have had their own mounts. Until the kernel removes those mounts, mounting again
        // would reuse the old file system.
        while self.statistics().exists() {
            if Instant::now() > until {
                return Err(io::Error::new(io::ErrorKind::ResourceBusy, "the disk is still in use"));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        // The kernel writes metadata back every five seconds by default, which would preserve unsynced
        // changes.
        Ok(mount(&self.path, &self.folder, "ext4", MountFlags::NOATIME, Some(c"commit=600,noinit_itable"))?)
    }

    /// Completes a power failure, once the disk is mounted again. Returns how many bytes of files were lost.
    pub(super) fn recover(&mut self) -> io::Result<u64> {
        let (before, was_full) = self.before.take().unwrap_or_default();
        if was_full {
            self.fill()?;
        }
        Ok(lost(&before, &contents(&self.folder, &mut Vec::new())?))
    }

    /// Fills the disk except for this many blocks; `None` frees the space again. Returns whether the program
    /// has run out of space since the last call.
    pub(super) fn limit_space(&mut self, blocks: Option<u64>) -> io::Result<bool> {
        let has_lacked_space = self.has_lacked_space()?;
        self.lacked_space = false;
        if let Some(blocks) = blocks {
            self.spare = blocks * BLOCK;
            self.fill()?;
        } else {
            self.empty();
        }
        Ok(has_lacked_space)
    }

    /// Whether the program has run out of space: it has used the last free block, or a larger allocation has
    /// failed.
    fn has_lacked_space(&self) -> io::Result<bool> {
        Ok(self.lacked_space
            || self.filler.is_some() && (self.free()? < BLOCK || self.refusals() > self.earlier_refusals))
    }

    /// The number of allocations on this mount that failed although a block was free. Always 0 before Linux
    /// 5.12.
    fn refusals(&self) -> u64 {
        let text = fs::read_to_string(self.statistics().join("sra_exceeded_retry_limit"));
        text.ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0)
    }

    /// The kernel's folder for this file system, which exists while it is mounted.
    fn statistics(&self) -> PathBuf {
        Path::new("/sys/fs/ext4").join(self.path.file_name().expect("the path of a device has a name"))
    }

    /// Grows the filler file until only the spare bytes and one more block are free.
    fn fill(&mut self) -> io::Result<()> {
        let filler = self.filler.take().map_or_else(|| unnamed_file(&self.folder), Ok)?;
        let mut length = filler.metadata()?.len();
        // Approach the limit in steps, because the filler's metadata needs space too. An allocation that is
        // too large would take seconds to fail.
        for left in [64 * BLOCK, 8 * BLOCK, BLOCK] {
            let step = self.free()?.saturating_sub(self.spare + left);
            if step > 0 {
                match fallocate(&filler, FallocateFlags::empty(), length, step) {
                    Ok(()) => length += step,
                    // The program has just used the space.
                    Err(Errno::NOSPC) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        while self.free()? < BLOCK && length > 0 {
            length -= BLOCK;
            filler.set_len(length)?;
        }
        self.filler = Some(filler);
        self.earlier_refusals = self.refusals();
        Ok(())
    }

    /// Frees the filler's space, which is reusable once the change is on disk. On failure, closing the file
    /// frees the space later.
    fn empty(&mut self) {
        if let Some(filler) = self.filler.take() {
            filler.set_len(0).and_then(|()| filler.sync_all()).or_log("freeing a full disk");
        }
    }

    fn free(&self) -> io::Result<u64> {
        let state = rustix::fs::statvfs(&self.folder)?;
        Ok(state.f_bavail * state.f_frsize)
    }
}

fn mkfs() -> Command {
    let mut command = Command::new("mkfs.ext4");
    command.env("PATH", "/usr/sbin:/sbin:/usr/bin:/bin");
    command
}

/// Creates an unnamed file in this folder. Closing the file deletes it.
fn unnamed_file(folder: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).custom_flags(libc::O_TMPFILE).open(folder)
}

/// The checksum of each block of each file below a folder.
type Contents = BTreeMap<PathBuf, Vec<u32>>;

/// Computes the checksums of all files below a folder. Up to [`MAX_OPEN`] files stay open in `open`, because
/// closing a file that was truncated and rewritten makes ext4 write its unsynced data back.
fn contents(folder: &Path, open: &mut Vec<File>) -> io::Result<Contents> {
    let mut contents = Contents::new();
    let root = open_folder(folder)?;
    for found in walk(&root) {
        let found = found?;
        if !found.kind.is_file() {
            continue;
        }
        let mut file = open_below(&root, &found.path, rustix::fs::OFlags::RDONLY)?;
        let blocks = contents.entry(folder.join(found.path)).or_default();
        let mut block = Vec::new();
        while file.by_ref().take(BLOCK).read_to_end(&mut block)? > 0 {
            blocks.push(crc32c::crc32c(&block));
            block.clear();
        }
        if open.len() < MAX_OPEN {
            open.push(file);
        }
    }
    Ok(contents)
}

/// How many bytes are in blocks that have changed or are gone.
fn lost(before: &Contents, after: &Contents) -> u64 {
    let changed = |(path, blocks): (&PathBuf, &Vec<u32>)| {
        let left = after.get(path).map_or(&[][..], Vec::as_slice);
        blocks.iter().enumerate().filter(|(index, block)| left.get(*index) != Some(block)).count() as u64
    };
    before.iter().map(changed).sum::<u64>() * BLOCK
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::super::{Disk, FileSystem};
    use super::*;
    use rashomon_process::machine::{Isolation, Machine};

    /// Runs a test in a thread, since the thread gets its own mount namespace.
    fn with_disk(test: impl FnOnce(Disk, &Path) + Send) {
        if let Err(reason) = Ext4::check() {
            assert!(std::env::var_os("RASHOMON_NO_SKIPS").is_none(), "SKIPPED disks of nodes: {reason}");
            // `cargo test` would hide the output of `eprintln!`.
            std::io::stderr().write_all(format!("SKIPPED disks of nodes: {reason}\n").as_bytes()).unwrap();
            return;
        }
        let folder = tempfile::tempdir().unwrap();
        let clients = Machine::start("clients".to_owned(), Isolation::None).unwrap();
        clients.run(own_mounts).unwrap();
        let ext4 = FileSystem::Ext4(Ext4::create(folder.path()).unwrap());
        let run =
            || test(Disk::attach(ext4, folder.path().to_owned(), clients.into()).unwrap(), folder.path());
        std::thread::scope(|scope| scope.spawn(run).join().unwrap());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0, "nothing is left outside of the disk");
    }

    #[test]
    fn a_power_failure_loses_what_was_not_synced() {
        with_disk(|mut disk, folder| {
            let write = |name: &str, sync: bool| {
                let mut file = File::create(folder.join(name)).unwrap();
                file.write_all(name.as_bytes()).unwrap();
                if sync {
                    file.sync_all().unwrap();
                }
            };
            let keeps_name = |seed: &u64| {
                let name = format!("unsynced-{seed}");
                write("synced", true);
                write(&name, false);
                assert_eq!(disk.power_off(Seed(*seed)).unwrap().lost_bytes, BLOCK);
                assert_eq!(fs::read(folder.join("synced")).unwrap(), b"synced");
                folder.join(name).exists()
            };
            assert!(
                (1..6).contains(&(0..6).filter(keeps_name).count()),
                "the journal is sometimes committed"
            );
            assert_eq!(disk.power_off(Seed(0)).unwrap().lost_bytes, 0);
        });
    }

    #[test]
    fn a_full_disk_refuses_writes_until_it_is_healed() {
        with_disk(|mut disk, folder| {
            // A full disk may have no room for the name of a new file.
            File::create(folder.join("log")).unwrap().sync_all().unwrap();
            File::open(folder).unwrap().sync_all().unwrap();
            disk.limit_space(Some(0)).unwrap();
            assert!(!disk.limit_space(Some(0)).unwrap());
            let append = || {
                let mut file = File::options().append(true).open(folder.join("log")).unwrap();
                file.write_all(&[1; BLOCK as usize])
            };
            append().unwrap();
            assert_eq!(append().unwrap_err().kind(), io::ErrorKind::StorageFull);
            disk.power_off(Seed(0)).unwrap();
            assert!((0..3).any(|_| append().is_err()), "it is still full after a power failure");
            disk.power_off(Seed(0)).unwrap();
            assert!(disk.limit_space(None).unwrap(), "a power failure does not undo the effect");
            append().unwrap();
        });
    }

    #[test]
    fn a_refused_write_of_several_blocks_is_an_effect() {
        with_disk(|mut disk, folder| {
            let mut file = File::create(folder.join("table")).unwrap();
            disk.limit_space(Some(0)).unwrap();
            let error = file.write_all(&[1; 2 * BLOCK as usize]).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::StorageFull);
            assert!(disk.limit_space(None).unwrap());
            disk.limit_space(Some(0)).unwrap();
            assert!(!disk.limit_space(None).unwrap(), "it counts only once");
        });
    }
}

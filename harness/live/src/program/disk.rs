//! The disk of a node's machine: an ext4 file system of its own, whose power can fail and which can be full.
//!
//! The disk image is an unnamed file, behind a loop device that the kernel detaches after the last use. It is
//! mounted in the namespaces of the node's machine and of the clients' machine. So nothing of it is left when
//! the harness ends, however that happens.
//!
//! When the power fails, the file system stops without writing anything back, and is mounted again. It keeps
//! the data that the program had synced, by the rules of ext4, or that the kernel had already written back.

#![expect(
    unsafe_code,
    reason = "no safe wrapper of the requests to loop devices exists among the dependencies"
)]

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_bind, mount_change, unmount,
};

use crate::logging::OrLog;
use crate::machine::Machine;

/// Disk size in bytes. The image is sparse.
const SIZE: u64 = 4 << 30;
/// Block size in bytes. A full disk keeps one block free; using that block shows that the program ran out of
/// space.
const BLOCK: u64 = 4096;

const LOOP_CONTROL: &str = "/dev/loop-control";
// Requests of `linux/loop.h` and `linux/fs.h`.
const LOOP_CTL_GET_FREE: libc::Ioctl = 0x4c82;
const LOOP_CONFIGURE: libc::Ioctl = 0x4c0a;
const LO_FLAGS_AUTOCLEAR: u32 = 4;
const SHUTDOWN: libc::Ioctl = 0x8004_587d_u32 as libc::Ioctl;
static WITHOUT_FLUSH: u32 = 2;

/// How long the last descriptor of an ended process may keep the disk busy.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A mounted disk.
#[derive(Debug)]
pub(crate) struct Disk {
    folder: PathBuf,
    /// Keeps the loop device while nothing is mounted.
    _device: File,
    /// The path of the device.
    path: PathBuf,
    /// The file that fills the disk while it is full.
    filler: Option<File>,
    /// The machine of the clients, if the disk is also mounted there.
    clients: Option<Arc<Machine>>,
}

impl Disk {
    /// Checks that this machine can have such disks. The error says why not.
    pub(crate) fn check() -> Result<(), String> {
        if !rustix::process::geteuid().is_root() {
            return Err(
                "each node needs a disk of its own for it, which only root can mount; use `sudo`".to_owned()
            );
        }
        // Only the initial user namespace has all user ids.
        if fs::read_to_string("/proc/self/uid_map").is_ok_and(|map| !map.contains(&u32::MAX.to_string())) {
            let reason = "each node needs a disk of its own for it, which cannot be mounted in a user namespace; \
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

    /// Gives the calling thread its own mount namespace, and mounts a new disk at this empty folder.
    pub(crate) fn create(folder: &Path) -> io::Result<Disk> {
        own_mounts()?;
        let image = unnamed_file(folder)?;
        image.set_len(SIZE)?;
        let (device, path) = attach(&image)?;
        // Preparing the rest of the file system later would only keep the host's disk busy.
        let output = mkfs().args(["-q", "-F", "-m", "0", "-E", "nodiscard"]).arg(&path).output()?;
        if !output.status.success() {
            let reason = String::from_utf8_lossy(&output.stderr);
            return Err(io::Error::other(format!("mkfs.ext4: {}", reason.trim_end())));
        }
        let disk = Disk { folder: folder.to_owned(), _device: device, path, filler: None, clients: None };
        disk.mount()?;
        // Some programs insist on an empty folder.
        fs::remove_dir(folder.join("lost+found"))?;
        Ok(disk)
    }

    /// Also mounts the disk on the machine of the clients, where `setup` and client programs may use `{dir}`.
    /// That machine must have called [`own_mounts`].
    pub(crate) fn share_with(&mut self, clients: Arc<Machine>) -> io::Result<()> {
        let (device, folder) = (self.path.clone(), self.folder.clone());
        clients.run(move || {
            // A client program may have a copy of the namespace. A shared mount propagates changes to it.
            mount_bind(&folder, &folder)?;
            mount_change(&folder, MountPropagationFlags::SHARED)?;
            mount_device(&device, &folder)
        })?;
        self.clients = Some(clients);
        Ok(())
    }

    fn mount(&self) -> io::Result<()> {
        let (device, folder) = (self.path.clone(), self.folder.clone());
        self.on_each_machine(move || mount_device(&device, &folder))
    }

    fn on_each_machine(&self, act: impl Fn() -> io::Result<()> + Send + 'static) -> io::Result<()> {
        act()?;
        self.clients.as_ref().map_or(Ok(()), |clients| clients.run(act))
    }

    /// Cuts the power and turns it on again. No process may use the disk any more. Returns how many bytes of
    /// files were lost.
    pub(crate) fn lose_unsynced(&mut self) -> io::Result<u64> {
        let was_full = self.filler.take().is_some();
        let before = contents(&self.folder)?;
        let root = File::open(&self.folder)?;
        // SAFETY: the kernel reads a number from the given address during the call.
        succeeded(unsafe { libc::ioctl(root.as_raw_fd(), SHUTDOWN, &raw const WITHOUT_FLUSH) })?;
        drop(root);
        let until = Instant::now() + TIMEOUT;
        let folder = self.folder.clone();
        self.on_each_machine(move || unmount_when_unused(&folder, until))?;
        // The processes may have had their own mounts. Until the kernel removes those mounts, mounting again
        // would reuse the old file system.
        let name = self.path.file_name().expect("the path of a device has a name");
        while Path::new("/sys/fs/ext4").join(name).exists() {
            if Instant::now() > until {
                return Err(io::Error::new(io::ErrorKind::ResourceBusy, "the disk is still in use"));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        self.mount()?;
        let after = contents(&self.folder)?;
        if was_full {
            self.fill()?;
        }
        Ok(lost(&before, &after))
    }

    /// Fills the disk up to the last block.
    pub(crate) fn fill(&mut self) -> io::Result<()> {
        let filler = self.filler.take().map_or_else(|| unnamed_file(&self.folder), Ok)?;
        let mut length = filler.metadata()?.len();
        // The file system needs some of the space to describe the file. A request for too much would take
        // seconds to fail.
        for left in [64 * BLOCK, 8 * BLOCK, BLOCK] {
            let step = self.free()?.saturating_sub(left);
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
        Ok(())
    }

    /// Whether the program has used up the block that [`fill`](Self::fill) left.
    pub(crate) fn is_used_up(&self) -> io::Result<bool> {
        Ok(self.filler.is_some() && self.free()? < BLOCK)
    }

    /// Frees the filler's space, which is reusable once the change is on disk. On failure, closing the file
    /// frees the space later.
    pub(crate) fn empty(&mut self) {
        if let Some(filler) = self.filler.take() {
            filler.set_len(0).and_then(|()| filler.sync_all()).or_log("freeing a full disk");
        }
    }

    fn free(&self) -> io::Result<u64> {
        let state = rustix::fs::statvfs(&self.folder)?;
        Ok(state.f_bavail * state.f_frsize)
    }
}

fn mount_device(device: &Path, folder: &Path) -> io::Result<()> {
    // The kernel writes metadata back every five seconds by default, which would preserve unsynced changes.
    Ok(mount(device, folder, "ext4", MountFlags::NOATIME, Some(c"commit=600,noinit_itable"))?)
}

fn unmount_when_unused(folder: &Path, until: Instant) -> io::Result<()> {
    loop {
        match unmount(folder, UnmountFlags::empty()) {
            Err(Errno::BUSY) if Instant::now() > until => {
                let reason = format!("a client or a command keeps a file open in {}", folder.display());
                return Err(io::Error::new(io::ErrorKind::ResourceBusy, reason));
            }
            Err(Errno::BUSY) => std::thread::sleep(Duration::from_millis(1)),
            result => return Ok(result?),
        }
    }
}

/// Gives the calling thread a private mount namespace.
pub(crate) fn own_mounts() -> io::Result<()> {
    // SAFETY: the call changes which mounts the thread sees, and nothing in memory.
    succeeded(unsafe { libc::unshare(libc::CLONE_NEWNS) })?;
    Ok(mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?)
}

fn mkfs() -> Command {
    let mut command = Command::new("mkfs.ext4");
    command.env("PATH", "/usr/sbin:/sbin:/usr/bin:/bin");
    command
}

fn succeeded(result: libc::c_int) -> io::Result<libc::c_int> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// Creates an unnamed file in this folder. Closing the file deletes it.
fn unnamed_file(folder: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).custom_flags(libc::O_TMPFILE).open(folder)
}

/// `struct loop_config` of `linux/loop.h`.
#[derive(Default)]
#[repr(C)]
struct LoopConfig {
    fd: u32,
    block_size: u32,
    info: LoopInfo,
    reserved: [u64; 8],
}

/// `struct loop_info64`. The 64-byte names are split in two, since only arrays of up to 32 elements implement
/// `Default`.
#[derive(Default)]
#[repr(C)]
struct LoopInfo {
    device: u64,
    inode: u64,
    real_device: u64,
    offset: u64,
    size_limit: u64,
    number: u32,
    encrypt_type: u32,
    encrypt_key_size: u32,
    flags: u32,
    file_name: [[u8; 32]; 2],
    crypt_name: [[u8; 32]; 2],
    encrypt_key: [u8; 32],
    init: [u64; 2],
}

const _: () = assert!(size_of::<LoopConfig>() == 304 && std::mem::offset_of!(LoopConfig, info.flags) == 60);

/// Attaches a loop device to a file. The kernel detaches it after its last use.
fn attach(image: &File) -> io::Result<(File, PathBuf)> {
    let control = OpenOptions::new().read(true).write(true).open(LOOP_CONTROL)?;
    let info = LoopInfo { flags: LO_FLAGS_AUTOCLEAR, ..LoopInfo::default() };
    let config = LoopConfig { fd: image.as_raw_fd().cast_unsigned(), info, ..LoopConfig::default() };
    loop {
        // SAFETY: this request has no argument.
        let number = succeeded(unsafe { libc::ioctl(control.as_raw_fd(), LOOP_CTL_GET_FREE) })?;
        let path = PathBuf::from(format!("/dev/loop{number}"));
        let device = OpenOptions::new().read(true).write(true).open(&path)?;
        // SAFETY: the kernel reads a `struct loop_config` from the given address during the call.
        match succeeded(unsafe { libc::ioctl(device.as_raw_fd(), LOOP_CONFIGURE, &raw const config) }) {
            Ok(_) => return Ok((device, path)),
            // Another process has taken the device in the meantime.
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {}
            Err(error) => return Err(error),
        }
    }
}

/// The checksum of each block of each file below a folder.
type Contents = BTreeMap<PathBuf, Vec<u32>>;

fn contents(folder: &Path) -> io::Result<Contents> {
    let (mut contents, mut folders) = (Contents::new(), vec![folder.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let (entry, mut block) = (entry?, Vec::new());
            let kind = entry.file_type()?;
            if kind.is_dir() {
                folders.push(entry.path());
            } else if kind.is_file() {
                let mut file = File::open(entry.path())?;
                let blocks = contents.entry(entry.path()).or_default();
                while file.by_ref().take(BLOCK).read_to_end(&mut block)? > 0 {
                    blocks.push(crc32c::crc32c(&block));
                    block.clear();
                }
            }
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

    use super::*;

    /// Runs a test in a thread, since the thread gets its own mount namespace.
    fn with_disk(test: impl FnOnce(Disk, &Path) + Send) {
        if let Err(reason) = Disk::check() {
            assert!(std::env::var_os("RASHOMON_NO_SKIPS").is_none(), "SKIPPED disks of nodes: {reason}");
            return eprintln!("SKIPPED disks of nodes: {reason}");
        }
        let folder = tempfile::tempdir().unwrap();
        let run = || test(Disk::create(folder.path()).unwrap(), folder.path());
        std::thread::scope(|scope| scope.spawn(run).join().unwrap());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0, "nothing is left outside of the disk");
    }

    #[test]
    fn a_power_failure_loses_what_was_not_synced() {
        with_disk(|mut disk, folder| {
            let mut log = File::create(folder.join("log")).unwrap();
            log.write_all(b"synced").unwrap();
            log.sync_all().unwrap();
            File::open(folder).unwrap().sync_all().unwrap();
            assert_eq!(
                disk.lose_unsynced().unwrap_err().kind(),
                io::ErrorKind::ResourceBusy,
                "the log is open"
            );
        });
        with_disk(|mut disk, folder| {
            let write = |name: &str, sync: bool| {
                let mut file = File::create(folder.join(name)).unwrap();
                file.write_all(name.as_bytes()).unwrap();
                if sync {
                    file.sync_all().unwrap();
                }
            };
            write("synced", true);
            write("unsynced", false);
            assert_eq!(disk.lose_unsynced().unwrap(), BLOCK);
            assert_eq!(fs::read(folder.join("synced")).unwrap(), b"synced");
            assert!(fs::read(folder.join("unsynced")).is_err());
            assert_eq!(disk.lose_unsynced().unwrap(), 0);
        });
    }

    #[test]
    fn a_full_disk_refuses_writes_until_it_is_healed() {
        with_disk(|mut disk, folder| {
            // A full disk may have no room for the name of a new file.
            File::create(folder.join("log")).unwrap().sync_all().unwrap();
            File::open(folder).unwrap().sync_all().unwrap();
            disk.fill().unwrap();
            assert!(!disk.is_used_up().unwrap());
            let append = || {
                let mut file = File::options().append(true).open(folder.join("log")).unwrap();
                file.write_all(&[1; BLOCK as usize])
            };
            append().unwrap();
            assert!(disk.is_used_up().unwrap());
            assert_eq!(append().unwrap_err().kind(), io::ErrorKind::StorageFull);
            disk.lose_unsynced().unwrap();
            while append().is_ok() {}
            assert!(disk.is_used_up().unwrap(), "it is still full after a power failure");
            disk.empty();
            append().unwrap();
        });
    }
}

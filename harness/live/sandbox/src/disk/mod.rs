//! The disk of a node's machine: a file system of its own, whose power can fail and which can be full.
//!
//! It is the FUSE file system of `rashomon-disk`, or a real ext4. Both keep their data in an unnamed file,
//! and are mounted only in the namespaces of the node's machine and of the clients' machine. So nothing is
//! left when the harness ends, however that happens.

pub mod damage;
mod ext4;
mod kind;
mod server;
pub mod snapshot;
mod changes;

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rashomon_core::{DiskKind, Seed};
use rashomon_disk::{Control, Crash, Event, Server, UserId};
use rashomon_linux::namespace::own_mounts;
use rashomon_process::machine::Machine;
use rashomon_process::subprocess::Subprocess;
use rashomon_user_text::secrets;
use rustix::fs::CWD;
use rustix::io::Errno;
use rustix::mount::{
    MountPropagationFlags, MoveMountFlags, OpenTreeFlags, UnmountFlags, mount_bind, mount_change, move_mount,
    open_tree, unmount,
};

use crate::sync::sync;
use ext4::Ext4;

pub use changes::FileTime;
pub use kind::{acquire_disk, best_disk, check_disk, check_fuse};
pub use server::serve;

/// The environment variable that passes the run's secrets to the FUSE server, so that the server can redact
/// them.
const SECRETS: &str = "RASHOMON_SECRETS";

/// How long the last descriptor of an ended process may keep the disk busy.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A disk. Its methods must run in the thread of the node's machine.
#[derive(Debug)]
pub struct Disk {
    folder: PathBuf,
    file_system: FileSystem,
    /// The machine of the clients. The disk is mounted there too, because `setup` and client programs may use
    /// `{dir}`.
    clients: Arc<Machine>,
    /// The number of blocks that a full-disk fault has left free; `None` if no such fault is active.
    space: Option<u64>,
    /// Whether the program had run out of space before [`Disk::with_space`] briefly lifted the limit.
    has_lacked_space: bool,
    /// Whether this is the disk of `{shared}`.
    pub is_shared: bool,
}

/// The file system of a disk.
#[derive(Debug)]
pub enum FileSystem {
    /// The FUSE file system of `rashomon-disk`.
    Fuse(Server),
    /// A real ext4.
    Ext4(Ext4),
}

impl FileSystem {
    /// Creates an empty file system for this folder. Must not be called in the thread of a [`Machine`].
    pub fn create(
        kind: DiskKind,
        folder: &Path,
        executable: &Path,
        on_event: impl Fn(UserId, Event) + Send + 'static,
    ) -> io::Result<FileSystem> {
        let Some(rules) = kind::rules(kind) else { return Ext4::create(folder).map(FileSystem::Ext4) };
        let mut command = Command::new(executable);
        command.args(Subprocess::Disk(folder.to_owned()).arguments()).env(SECRETS, secrets::export());
        Server::start(command, rules, on_event).map(FileSystem::Fuse)
    }
}

impl Disk {
    /// Gives the calling thread its own mount namespace, and mounts a new file system at this empty folder.
    /// The machine of the clients must have called [`own_mounts`].
    pub fn attach(file_system: FileSystem, folder: PathBuf, clients: Arc<Machine>) -> io::Result<Disk> {
        own_mounts()?;
        let disk = Disk {
            folder: folder.clone(),
            file_system,
            clients,
            space: None,
            has_lacked_space: false,
            is_shared: false,
        };
        disk.clients.run(move || {
            // A client program may have a copy of the namespace. A shared mount propagates changes to it.
            mount_bind(&folder, &folder)?;
            Ok(mount_change(&folder, MountPropagationFlags::SHARED)?)
        })?;
        disk.mount()?;
        // Some programs insist on an empty folder, but ext4 starts with `lost+found`.
        damage::wipe(&disk.folder)?;
        Ok(disk)
    }

    /// The control of a FUSE disk; `None` for ext4.
    pub fn control(&self) -> Option<&Control> {
        match &self.file_system {
            FileSystem::Fuse(server) => Some(server.control()),
            FileSystem::Ext4(_) => None,
        }
    }

    fn mount(&self) -> io::Result<()> {
        match &self.file_system {
            FileSystem::Fuse(server) => server.control().mount(&self.folder)?,
            FileSystem::Ext4(ext4) => ext4.mount()?,
        }
        let folder = self.folder.clone();
        let copy =
            open_tree(CWD, &folder, OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC)?;
        self.clients
            .run(move || Ok(move_mount(copy, "", CWD, folder, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?))
    }

    /// Shuts ext4 down while the node's processes are stopped. Killing them first would close their files,
    /// which writes some of them back.
    pub fn shut_down(&mut self, seed: Seed) -> io::Result<()> {
        match &mut self.file_system {
            FileSystem::Fuse(_) => Ok(()),
            FileSystem::Ext4(ext4) => ext4.shut_down(seed),
        }
    }

    /// Cuts the power and turns it on again. No process may use the disk any more.
    pub fn power_off(&mut self, seed: Seed) -> io::Result<Crash> {
        self.shut_down(seed)?;
        let folder = self.folder.clone();
        self.clients.run(move || unmount_when_unused(&folder))?;
        if self.is_shared && self.control().is_some() {
            let folder = self.folder.clone();
            self.with_space(|| rashomon_disk::keep_withdrawn_writes(&folder))?;
        }
        unmount_when_unused(&self.folder)?;
        let mut crash =
            self.control().map_or_else(|| Ok(Crash::default()), |control| control.power_off(seed.0))?;
        self.mount()?;
        if let FileSystem::Ext4(ext4) = &mut self.file_system {
            crash.lost_bytes = ext4.recover()?;
        }
        Ok(crash)
    }

    /// Fills the disk except for this many blocks; `None` frees the space again. Returns whether the program
    /// has run out of space since the disk was filled.
    pub fn limit_space(&mut self, blocks: Option<u64>) -> io::Result<bool> {
        let has_lacked_space = match &mut self.file_system {
            FileSystem::Fuse(server) => server.control().limit_space(blocks),
            FileSystem::Ext4(ext4) => ext4.limit_space(blocks),
        }?;
        self.space = blocks;
        Ok(std::mem::take(&mut self.has_lacked_space) || has_lacked_space)
    }

    /// Runs an action of the harness that needs space, even while the disk is full.
    pub fn with_space<T>(&mut self, act: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let Some(blocks) = self.space else { return act() };
        let has_lacked_space = self.limit_space(None)?;
        let result = act();
        self.has_lacked_space = self.limit_space(Some(blocks))? || has_lacked_space;
        result
    }

    /// Makes everything durable.
    pub fn sync(&self) -> io::Result<()> {
        sync(&self.folder, self.control().is_some())
    }

    /// Whether a file or a folder on the disk has changed at this time or later.
    pub fn has_changed(&self, since: FileTime) -> bool {
        changes::any_since(&self.folder, since)
    }
}

/// Unmounts a folder, and waits a while if it is still busy.
pub fn unmount_when_unused(folder: &Path) -> io::Result<()> {
    let until = Instant::now() + TIMEOUT;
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

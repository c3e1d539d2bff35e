//! One disk, which a machine has mounted.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use rashomon_core::{DiskKind, NodeId};
use rashomon_disk::{Control, Event, UserId};
use rashomon_process::machine::{Machine, Pending};
use rashomon_process::notice::{Notice, Notices};
use rashomon_sandbox::disk::{Disk, FileSystem};
use tokio::sync::mpsc::error::TrySendError;

use super::points;
use crate::config::Config;

/// The disk of a node, or that of `{shared}`.
#[derive(Debug)]
pub(super) struct MountedDisk {
    /// The mount point.
    pub(super) root: PathBuf,
    /// Only the thread of the machine locks the mutex.
    disk: Arc<Mutex<Disk>>,
    /// `None` unless it is a FUSE disk.
    pub(super) control: Option<Control>,
}

impl MountedDisk {
    /// Creates a disk, and mounts it at `root` for `machine` and for the clients.
    pub(super) fn create(
        kind: DiskKind,
        root: PathBuf,
        machine: &Machine,
        clients: &Arc<Machine>,
        config: &Config,
        on_event: impl Fn(UserId, Event) + Send + 'static,
    ) -> io::Result<MountedDisk> {
        let files = FileSystem::create(kind, &root, &config.executable, on_event)?;
        let (folder, clients) = (root.clone(), Arc::clone(clients));
        let disk = machine.run(move || Disk::attach(files, folder, clients))?;
        Ok(MountedDisk { root, control: disk.control().cloned(), disk: Arc::new(Mutex::new(disk)) })
    }

    /// Begins an action on the disk, in the thread of the machine that has mounted it.
    pub(super) fn submit<T: Send + 'static>(
        &self,
        machine: &Machine,
        act: impl FnOnce(&mut Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<Pending<T>> {
        let disk = Arc::clone(&self.disk);
        machine.submit(move || act(&mut disk.lock().expect("a panic ends the machine's thread")))
    }
}

/// Passes the events of a disk to the world. `node` names the node of each user of the disk.
pub(super) fn send_events<N: Fn(UserId) -> NodeId>(
    notices: &Notices,
    node: N,
) -> impl Fn(UserId, Event) + use<N> {
    let notices = notices.clone();
    move |user, event| {
        let notice = match event {
            Event::Held(class) => Notice::Held(node(user), Box::new(points::crash_point(class))),
            Event::Sync { is_slow, fails } => Notice::Sync { node: node(user), is_slow, fails },
        };
        // This thread must not block on a full channel, because the world may be waiting for a reply of the
        // disk that this thread delivers.
        if let Err(TrySendError::Full(notice)) = notices.try_send(notice) {
            let notices = notices.clone();
            std::thread::spawn(move || drop(notices.blocking_send(notice)));
        }
    }
}

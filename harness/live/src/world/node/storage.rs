//! The data folder of a program: its disk, and the damage that faults have done.

use std::io;
use std::sync::{Arc, Mutex};

use rashomon_disk::Control;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Pending;
use rashomon_sandbox::container::root::Place;
use rashomon_sandbox::disk::Disk;
use rashomon_sandbox::disk::damage::Damage;

use super::NodeState;

#[derive(Debug, Default)]
pub(crate) struct Storage {
    /// The node's own disk, if it has one. Only the thread of the node's machine locks the mutex.
    disk: Option<Arc<Mutex<Disk>>>,
    control: Option<Control>,
    /// The control of `{shared}` for this node, if the node uses that folder and it is a FUSE disk.
    pub(crate) shared: Option<Control>,
    is_prepared: bool,
    damage: Vec<Damage>,
    is_beyond_repair: bool,
    /// The id of the image that the container's writable layer belongs to. A new image needs a new layer.
    pub(crate) image: Option<String>,
    /// Where the node's container is mounted now.
    pub(crate) stage: Option<Place>,
}

impl Storage {
    pub(crate) fn attach(&mut self, disk: Disk) {
        assert!(self.disk.is_none(), "a node gets only one disk");
        self.control = disk.control().cloned();
        self.disk = Some(Arc::new(Mutex::new(disk)));
    }

    /// The control of a FUSE disk.
    pub(crate) fn control(&self) -> Option<&Control> {
        self.control.as_ref()
    }

    /// The controls of all FUSE disks that the node uses.
    pub(crate) fn controls(&self) -> impl Iterator<Item = &Control> {
        self.control.iter().chain(&self.shared)
    }

    /// Sends a control request to each FUSE disk that the node uses. An error is only logged here, because
    /// a failed disk is reported at the end of the run.
    pub(crate) fn notify<T>(&self, send: impl Fn(&Control) -> io::Result<T>) {
        for control in self.controls() {
            send(control).or_log("sending a request to a disk");
        }
    }

    pub(crate) fn has_disk(&self) -> bool {
        self.disk.is_some()
    }

    pub(crate) fn mark_prepared(&mut self) {
        self.is_prepared = true;
    }

    pub(crate) fn mark_wiped(&mut self) {
        self.is_prepared = false;
        self.damage.clear();
    }

    /// Whether the `init` commands and the configuration files have prepared the data folder.
    pub(crate) fn is_prepared(&self) -> bool {
        self.is_prepared
    }

    pub(crate) fn add_damage(&mut self, damage: Option<Damage>) {
        self.damage.extend(damage);
    }

    pub(crate) fn has_damage(&self) -> bool {
        !self.damage.is_empty()
    }

    pub(crate) fn set_beyond_repair(&mut self, is_beyond_repair: bool) {
        self.is_beyond_repair = is_beyond_repair;
    }

    /// Whether the program has refused to start from a damaged file that cannot be restored.
    pub(crate) fn is_beyond_repair(&self) -> bool {
        self.is_beyond_repair
    }
}

impl NodeState {
    /// Runs an action on the node's disk, in the thread of the node's machine.
    pub(crate) fn with_disk<T: Send + 'static>(
        &self,
        act: impl FnOnce(&mut Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.submit_to_disk(act)?.wait()
    }

    /// Like [`NodeState::with_disk`], but does not wait for the action.
    pub(crate) fn submit_to_disk<T: Send + 'static>(
        &self,
        act: impl FnOnce(&mut Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<Pending<T>> {
        let disk = self.storage.disk.clone().ok_or_else(|| io::Error::other("it has no disk of its own"))?;
        self.machine.submit(move || act(&mut disk.lock().expect("a panic ends the machine's thread")))
    }

    /// Unmounts the container of a node that is down, if there is one.
    pub(crate) fn unmount_container(&mut self) -> io::Result<()> {
        self.storage.stage.take().map_or(Ok(()), |place| self.machine.run(move || place.unmount()))
    }

    /// Restores the damaged files. Returns whether any was restored.
    pub(crate) fn repair_files(&mut self) -> bool {
        let mut damage = std::mem::take(&mut self.storage.damage);
        let dir = self.dir.join("data");
        let before = damage.len();
        let log = |error: &io::Error| tracing::warn!("restoring a damaged file: {error}");
        let left = self.machine.run(move || {
            damage.reverse();
            damage.retain(|damage| !damage.repair(&dir).inspect_err(log).unwrap_or(false));
            damage.reverse();
            Ok(damage)
        });
        self.storage.damage = left.inspect_err(log).unwrap_or_default();
        self.storage.damage.len() < before
    }
}

//! The folder `{shared}`, which several nodes use like the processes of one machine.
//!
//! It is a single file system that is mounted for each of these nodes. So the kernel has one page cache and
//! one table of locks for all of them. The interpreter extends each power failure to all its users.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use rashomon_core::{FaultActions, NodeId, WorldError};
use rashomon_disk::Control;
use rashomon_linux::mount::{HARMLESS, attach, bind, clone_tree, mount_private};
use rashomon_process::doing;
use rashomon_process::machine::{Isolation, Machine};
use rashomon_sandbox::context::NodeCommands;
use rashomon_sandbox::disk::{Disk, FileSystem, damage, unmount_when_unused};
use rashomon_system_file::{NodeContext, Program, SHARED};

use super::LiveWorld;

/// The disk of `{shared}`, in a run whose nodes have disks.
#[derive(Debug)]
pub(super) struct SharedDisk {
    pub(super) machine: Machine,
    /// Only the thread of `machine` locks the mutex.
    disk: Arc<Mutex<Disk>>,
    pub(super) control: Option<Control>,
    /// The users that have the fault `full-disk`.
    full: BTreeSet<NodeId>,
}

impl SharedDisk {
    pub(super) fn run<T: Send + 'static>(
        &self,
        act: impl FnOnce(&mut Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let disk = Arc::clone(&self.disk);
        self.machine.run(move || act(&mut disk.lock().expect("a panic ends the machine's thread")))
    }
}

impl LiveWorld {
    /// The mount point of the disk that has `{shared}`.
    pub(super) fn shared_root(&self) -> PathBuf {
        let mut folder = Program::shared_folder(&self.config.dir);
        folder.pop();
        folder
    }

    /// The nodes that use `{shared}`, before or after an upgrade.
    fn sharing_nodes(&self) -> impl Iterator<Item = NodeContext<'_>> {
        self.contexts()
            .filter_map(|context| Some(NodeContext { program: self.config.program.as_deref()?, ..context }))
            .filter(|context| context.role().uses_shared)
    }

    fn uses_shared(&self, node: NodeId) -> bool {
        self.sharing_nodes().any(|context| context.node == node)
    }

    /// The disk of `{shared}`, if there is one and this node uses it.
    pub(super) fn shared_disk_of(&self, node: NodeId) -> Option<&SharedDisk> {
        self.shared_disk.as_ref().filter(|_| self.uses_shared(node))
    }

    /// Creates `{shared}`, after the disks of the nodes.
    pub(super) fn create_shared(&mut self) -> io::Result<()> {
        if !self.config.program.as_deref().is_some_and(Program::has_shared_folder) {
            return Ok(());
        }
        let root = self.shared_root();
        fs::create_dir_all(&root)?;
        let users: Vec<_> =
            self.sharing_nodes().map(|user| (user.node, user.container().is_some())).collect();
        if let Some(kind) = self.config.disk.filter(|_| !users.is_empty()) {
            let files = FileSystem::create(kind, &root, &self.config.executable, self.disk_events(NodeId))?;
            let machine = Machine::start("shared".to_owned(), Isolation::None)?;
            let clients = Arc::clone(&self.clients_machine);
            let mut disk = machine.run(move || Disk::attach(files, root, clients))?;
            disk.is_shared = true;
            let control = disk.control().cloned();
            let disk = Arc::new(Mutex::new(disk));
            self.shared_disk = Some(SharedDisk { machine, disk, control, full: BTreeSet::new() });
            self.mount_shared()?;
        } else if users.iter().any(|(_, is_container)| *is_container) {
            // The files of a container must not outlive the run.
            self.clients_machine.run(move || {
                mount_private(&root).and_then(|()| fs::set_permissions(root, Permissions::from_mode(0o755)))
            })?;
            self.mount_shared()?;
        }
        let control = self.shared_disk.as_ref().and_then(|disk| disk.control.clone());
        for (node, is_container) in users {
            let state = self.state_mut(node);
            state.storage.shared = control.as_ref().map(|control| control.for_user(node.0));
            if !is_container {
                // Lock files and temporary names rely on process ids, which must be the same for all users.
                state.machine.isolation = Isolation::None;
            }
        }
        self.empty_shared()
    }

    /// Gives each user a copy of the mount.
    fn mount_shared(&self) -> io::Result<()> {
        self.sharing_nodes().try_for_each(|user| {
            let (from, to) = (self.shared_root(), self.shared_root());
            let source = self.shared_disk.as_ref().map_or(&*self.clients_machine, |disk| &disk.machine);
            let copy = source.run(move || clone_tree(&from, HARMLESS))?;
            self.states[&user.node].machine.run(move || attach(copy, &File::open(to)?))
        })
    }

    /// Makes `{shared}` an empty folder. No node may be running.
    pub(super) fn empty_shared(&self) -> io::Result<()> {
        let Some(program) = self.config.program.as_deref().filter(|program| program.has_shared_folder())
        else {
            return Ok(());
        };
        let (root, folder) = (self.shared_root(), Program::shared_folder(&self.config.dir));
        // Each role may run under another account.
        let mode = if program.has_user() || !program.images().is_empty() { 0o777 } else { 0o755 };
        self.clients_machine.run(move || {
            damage::wipe(&root)?;
            fs::create_dir(&folder)?;
            fs::set_permissions(folder, Permissions::from_mode(mode))
        })?;
        self.shared_disk.iter().try_for_each(|shared| shared.run(|disk| disk.sync()))
    }

    /// Adds `{shared}` to the mounted container of a node.
    pub(super) fn mount_shared_in_container(&self, node: NodeId) -> io::Result<()> {
        let Some(user) = self.sharing_nodes().find(|user| user.node == node) else { return Ok(()) };
        let (root, folder) = (user.place().root(), Program::shared_folder(&self.config.dir));
        let state = &self.states[&node];
        let mount = move || bind(&File::open(root)?, Path::new(SHARED), clone_tree(&folder, HARMLESS)?);
        match &state.storage.shared {
            // Another user may be waiting at a crash point, which blocks the whole disk.
            Some(control) => control.without_points(|| state.machine.run(mount)),
            None => state.machine.run(mount),
        }
    }

    /// Makes `{shared}` lose power, while `kill` does the same to `nodes`. They must include all its users
    /// that run, or none.
    pub(super) fn power_off_shared(
        &mut self,
        nodes: &[NodeId],
        kill: impl FnOnce(&mut LiveWorld) -> Result<(), WorldError>,
    ) -> Result<(), WorldError> {
        let Some(shared) = nodes.iter().find_map(|node| self.shared_disk_of(*node)) else {
            return kill(self);
        };
        let seed = self.loss_seed(NodeId::CLIENTS);
        let failed = || doing("crashing the shared disk");
        if shared.control.is_none() {
            self.freeze_processes(nodes)?;
            let shared = self.shared_disk.as_ref().expect("it was found above");
            shared.run(move |disk| disk.shut_down(seed)).map_err(failed())?;
        }
        kill(self)?;
        let users: Vec<NodeId> = self.sharing_nodes().map(|user| user.node).collect();
        for node in &users {
            let root = self.shared_root();
            self.states[node].machine.run(move || unmount_when_unused(&root)).map_err(failed())?;
        }
        let shared = self.shared_disk.as_ref().expect("it was found above");
        let crash = shared.run(move |disk| disk.power_off(seed)).map_err(failed())?;
        self.faults.add_lost_bytes(self.latest_fault, crash.lost_bytes);
        for loss in self.losses.iter_mut().filter(|loss| users.contains(&loss.node)) {
            loss.shared = crash.clone();
        }
        self.mount_shared().map_err(failed())
    }

    /// Keeps `{shared}` full as long as one of its users has a full disk. See [`Disk::limit_space`].
    pub(super) fn limit_shared_space(&mut self, node: NodeId, blocks: Option<u64>) -> io::Result<bool> {
        let is_user = self.uses_shared(node);
        let Some(shared) = self.shared_disk.as_mut().filter(|_| is_user) else { return Ok(false) };
        shared.full.remove(&node);
        let is_only = shared.full.is_empty();
        shared.full.extend(blocks.map(|_| node));
        if is_only { shared.run(move |disk| disk.limit_space(blocks)) } else { Ok(false) }
    }
}

//! The folder `{shared}`, which several nodes use like the processes of one machine.
//!
//! It is a single file system that is mounted for each of these nodes. So the kernel has one page cache and
//! one table of locks for all of them. The interpreter extends each power failure to all its users.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rashomon_core::{NodeId, Seed, SmallMap, SmallSet};
use rashomon_disk::{Control, Crash};
use rashomon_linux::mount::{HARMLESS, attach, bind, clone_tree, mount_private};
use rashomon_process::machine::{Isolation, Machine};
use rashomon_process::notice::Notices;
use rashomon_sandbox::context::NodeCommands;
use rashomon_sandbox::disk::{Disk, damage, unmount_when_unused};
use rashomon_system_file::{Program, SHARED};

use super::mounted::{MountedDisk, send_events};
use crate::config::Config;
use crate::node::{Node, Nodes};

#[derive(Debug)]
pub(super) struct SharedFolder {
    config: Arc<Config>,
    clients: Arc<Machine>,
    /// The nodes that use the folder, before or after an upgrade. Each has a control if the disk is on FUSE.
    users: SmallMap<NodeId, Option<Control>>,
    /// The folder's disk with the machine that has mounted it, in a run whose nodes have disks.
    disk: Option<(Machine, MountedDisk)>,
    /// The users that have the fault `full-disk`.
    full: SmallSet<NodeId>,
}

impl SharedFolder {
    pub(super) fn new(config: &Arc<Config>, clients: &Arc<Machine>) -> SharedFolder {
        SharedFolder {
            config: Arc::clone(config),
            clients: Arc::clone(clients),
            users: SmallMap::new(),
            disk: None,
            full: SmallSet::new(),
        }
    }

    /// The program, if its system file names the folder.
    fn program(&self) -> Option<&Program> {
        self.config.program.as_deref().filter(|program| program.has_shared_folder())
    }

    /// The mount point of the disk that has the folder.
    fn root(&self) -> PathBuf {
        let mut folder = Program::shared_folder(&self.config.dir);
        folder.pop();
        folder
    }

    pub(super) fn disk(&self) -> Option<(&MountedDisk, &Machine)> {
        self.disk.as_ref().map(|(machine, disk)| (disk, machine))
    }

    /// The disk, if there is one and this node uses it.
    pub(super) fn disk_of(&self, node: NodeId) -> Option<&MountedDisk> {
        self.disk().filter(|_| self.users.contains_key(&node)).map(|(disk, _)| disk)
    }

    /// The control with which this node uses the disk, if that is a FUSE disk.
    pub(super) fn control_of(&self, node: NodeId) -> Option<&Control> {
        self.users.get(&node)?.as_ref()
    }

    /// Runs an action on the disk, which must exist.
    pub(super) fn run<T: Send + 'static>(
        &self,
        act: impl FnOnce(&mut Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (disk, machine) = self.disk().expect("the caller has found the disk");
        disk.submit(machine, act)?.wait()
    }

    pub(super) fn create(&mut self, nodes: &mut Nodes, notices: &Notices) -> io::Result<()> {
        if self.program().is_none() {
            return Ok(());
        }
        let root = self.root();
        fs::create_dir_all(&root)?;
        let users = nodes.contexts().filter(|context| context.role().uses_shared);
        let users: Vec<_> = users.map(|user| (user.node, user.container().is_some())).collect();
        self.users = users.iter().map(|(node, _)| (*node, None)).collect();
        if let Some(kind) = self.config.disk.filter(|_| !users.is_empty()) {
            let machine = Machine::start("shared".to_owned(), Isolation::None)?;
            let on_event = send_events(notices, NodeId);
            let disk = MountedDisk::create(kind, root, &machine, &self.clients, &self.config, on_event)?;
            for (node, control) in &mut self.users {
                *control = disk.control.as_ref().map(|control| control.for_user(node.0));
            }
            self.disk = Some((machine, disk));
            self.run(|disk| {
                disk.is_shared = true;
                Ok(())
            })?;
            self.mount(nodes)?;
        } else if users.iter().any(|(_, is_container)| *is_container) {
            // The files of a container must not outlive the run.
            self.clients.run(move || {
                mount_private(&root).and_then(|()| fs::set_permissions(root, Permissions::from_mode(0o755)))
            })?;
            self.mount(nodes)?;
        }
        for (node, _) in users.into_iter().filter(|(_, is_container)| !is_container) {
            // Lock files and temporary names rely on process ids, which must be the same for all users.
            nodes[node].machine.isolation = Isolation::None;
        }
        self.empty()
    }

    /// Gives each user a copy of the mount.
    fn mount(&self, nodes: &Nodes) -> io::Result<()> {
        self.users.keys().try_for_each(|user| {
            let (from, to) = (self.root(), self.root());
            let source = self.disk().map_or(&*self.clients, |(_, machine)| machine);
            let copy = source.run(move || clone_tree(&from, HARMLESS))?;
            nodes[*user].machine.run(move || attach(copy, &File::open(to)?))
        })
    }

    /// Makes the folder empty. No node may be running.
    pub(super) fn empty(&self) -> io::Result<()> {
        let Some(program) = self.program() else { return Ok(()) };
        let (root, folder) = (self.root(), Program::shared_folder(&self.config.dir));
        // Each role may run under another account.
        let mode = if program.has_user() || !program.images().is_empty() { 0o777 } else { 0o755 };
        self.clients.run(move || {
            damage::wipe(&root)?;
            fs::create_dir(&folder)?;
            fs::set_permissions(folder, Permissions::from_mode(mode))
        })?;
        self.disk.iter().try_for_each(|_| self.run(|disk| disk.sync()))
    }

    /// Adds the folder to the mounted container of a node, if the node uses it.
    pub(super) fn mount_in_container(&self, node: &Node) -> io::Result<()> {
        let Some(user) = node.context().filter(|_| self.users.contains_key(&node.id)) else { return Ok(()) };
        let (root, folder) = (user.place().root(), Program::shared_folder(&self.config.dir));
        let mount = move || bind(&File::open(root)?, Path::new(SHARED), clone_tree(&folder, HARMLESS)?);
        match self.control_of(node.id) {
            // Another user may be waiting at a crash point, which blocks the whole disk.
            Some(control) => control.without_points(|| node.machine.run(mount)),
            None => node.machine.run(mount),
        }
    }

    /// Makes the disk lose power, and mounts it again. Its users must have ended.
    pub(super) fn power_off(&self, nodes: &Nodes, seed: Seed) -> io::Result<Crash> {
        for user in self.users.keys() {
            let root = self.root();
            nodes[*user].machine.run(move || unmount_when_unused(&root))?;
        }
        let crash = self.run(move |disk| disk.power_off(seed))?;
        self.mount(nodes)?;
        Ok(crash)
    }

    /// Keeps the disk full as long as one of its users has a full disk. See [`Disk::limit_space`].
    pub(super) fn limit_space(&mut self, node: NodeId, blocks: Option<u64>) -> io::Result<bool> {
        if self.disk_of(node).is_none() {
            return Ok(false);
        }
        self.full.remove(&node);
        let is_only = self.full.is_empty();
        self.full.extend(blocks.map(|_| node));
        if is_only { self.run(move |disk| disk.limit_space(blocks)) } else { Ok(false) }
    }
}

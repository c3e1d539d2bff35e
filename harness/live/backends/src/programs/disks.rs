//! The disks of programs: their creation, crashes and failures.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use rand::RngExt;
use rashomon_core::{
    Breakpoint, DiskKind, Disruption, DurationRange, FaultId, NodeId, Point, Seed, SmallMap, Time, WorldError,
};
use rashomon_disk::{Control, Crash};
use rashomon_linux::namespace::own_mounts;
use rashomon_linux::tree;
use rashomon_process::doing;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::{Machine, Pending};
use rashomon_process::notice::Notices;
use rashomon_sandbox::container::root::Place;
use rashomon_sandbox::disk::{Disk, FileTime, damage};

use super::evidence::{self, Evidence, Files};
use super::mounted::MountedDisk;
use super::points;
use super::shared::SharedFolder;
use crate::config::Config;
use crate::local;
use crate::node::{Node, Nodes};

/// The disks of the nodes, and `{shared}`. In a run without disks, the nodes have plain folders, and most
/// methods do nothing.
#[derive(Debug)]
pub struct Disks {
    config: Arc<Config>,
    notices: Notices,
    clients: Arc<Machine>,
    losses: Vec<PendingLoss>,
    /// What `{shared}` has lost, until [`Disks::await_power_failures`] reports it.
    lost_shared_bytes: u64,
    pub(super) shared: SharedFolder,
    own: SmallMap<NodeId, MountedDisk>,
    evidence: SmallMap<NodeId, Evidence>,
    /// The fault that was injected last.
    latest_fault: FaultId,
    /// Whether a full disk has taken effect in this run.
    has_lacked_space: bool,
    /// Whether the files on the disks have yet to be copied at the end of the run.
    keeps_data: bool,
}

/// A disk that is losing its unsynced data, and is then mounted again.
#[derive(Debug)]
struct PendingLoss {
    node: NodeId,
    at: Time,
    crash: Pending<Crash>,
    /// What `{shared}` has lost, if the node uses it.
    shared: Crash,
}

impl Disks {
    pub(super) fn new(config: &Arc<Config>, clients: &Arc<Machine>, notices: &Notices) -> Disks {
        Disks {
            config: Arc::clone(config),
            notices: notices.clone(),
            clients: Arc::clone(clients),
            losses: Vec::new(),
            lost_shared_bytes: 0,
            shared: SharedFolder::new(config, clients),
            own: SmallMap::new(),
            evidence: SmallMap::new(),
            latest_fault: FaultId(0),
            has_lacked_space: false,
            keeps_data: config.copies_data,
        }
    }

    /// Gives each node a disk of its own, which the clients see as well.
    pub(super) fn create(&mut self, nodes: &Nodes, kind: DiskKind) -> Result<(), WorldError> {
        self.clients.run(own_mounts).map_err(doing("preparing the mounts of the clients"))?;
        for &Node { id, ref dir, ref machine, .. } in nodes.iter() {
            let on_event = super::mounted::send_events(&self.notices, move |_| id);
            let disk =
                MountedDisk::create(kind, dir.join("data"), machine, &self.clients, &self.config, on_event);
            self.own.insert(id, disk.map_err(doing(format!("preparing the disk of {id}")))?);
            self.evidence.insert(id, Evidence::new(dir));
        }
        Ok(())
    }

    /// Creates `{shared}`, after the disks of the nodes.
    pub(super) fn create_shared(&mut self, nodes: &mut Nodes) -> io::Result<()> {
        self.shared.create(nodes, &self.notices)
    }

    /// Whether the node has a disk of its own.
    pub fn has_disk(&self, node: NodeId) -> bool {
        self.own.contains_key(&node)
    }

    /// The control of the node's own disk, if that is a FUSE disk.
    pub(super) fn control(&self, node: NodeId) -> Option<&Control> {
        self.own.get(&node)?.control.as_ref()
    }

    /// The controls of all FUSE disks that the node uses.
    fn controls(&self, node: NodeId) -> impl Iterator<Item = &Control> {
        self.control(node).into_iter().chain(self.shared.control_of(node))
    }

    /// Sends a control request to each FUSE disk that the node uses. An error is only logged here, because
    /// a failed disk is reported at the end of the run.
    pub(super) fn notify<T>(&self, node: NodeId, send: impl Fn(&Control) -> io::Result<T>) {
        for control in self.controls(node) {
            send(control).or_log("sending a request to a disk");
        }
    }

    /// Begins an action on the node's own disk, in the thread of the node's machine.
    fn submit<T: Send + 'static>(
        &self,
        node: &Node,
        act: impl FnOnce(&mut Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<Pending<T>> {
        let disk = self.own.get(&node.id).ok_or_else(|| io::Error::other("it has no disk of its own"))?;
        disk.submit(&node.machine, act)
    }

    /// Like [`Disks::submit`], and waits for the action.
    pub(super) fn run<T: Send + 'static>(
        &self,
        node: &Node,
        act: impl FnOnce(&mut Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.submit(node, act)?.wait()
    }

    /// The FUSE disks, each once.
    fn on_fuse(&self) -> impl Iterator<Item = (&PathBuf, &Control)> {
        let all = self.own.values().chain(self.shared.disk().map(|(disk, _)| disk));
        all.filter_map(|disk| Some((&disk.root, disk.control.as_ref()?)))
    }

    /// The mount points of the FUSE disks.
    pub fn fuse_folders(&self) -> Vec<PathBuf> {
        self.on_fuse().map(|(root, _)| root.clone()).collect()
    }

    /// The ids of the processes that serve the disks.
    pub fn servers(&self) -> impl Iterator<Item = i32> {
        // A server that has ended is reported at the end of the run.
        self.on_fuse().flat_map(|(_, control)| control.process_id())
    }

    /// Returns an error if a disk has failed a request that a real disk would have served. Then the run says
    /// nothing about the program.
    pub fn check(&self) -> Result<(), WorldError> {
        self.own.keys().try_for_each(|node| {
            let result = self.controls(*node).try_for_each(Control::check);
            result.map_err(doing(format!(
                "Rashomon's file system failed on {node} (`--disk ext4` uses a real one)"
            )))
        })
    }

    /// Deletes the files of a node that is down.
    pub(super) fn wipe(&self, node: &Node) -> io::Result<()> {
        let data = node.dir.join("data");
        if self.has_disk(node.id) {
            self.run(node, move |disk| damage::wipe(&data).and_then(|()| disk.sync()))
        } else {
            node.machine.run(move || damage::wipe(&data))
        }
    }

    /// Makes `{shared}` an empty folder. No node may be running.
    pub fn empty_shared(&self) -> io::Result<()> {
        self.shared.empty()
    }

    /// Sets the delay of each sync on the node's FUSE disks; `None` removes the delay.
    pub fn delay_syncs(&self, node: &Node, delay: Option<DurationRange>) {
        let seed = self.config.seed.split("disk").split_number(node.id.0.into());
        let seed = seed.split_number(node.orders.next_number());
        let limits = delay.map(|delay| (delay.at_least, delay.at_most));
        self.notify(node.id, |disk| disk.delay_syncs(limits, seed.0));
    }

    /// Sets whether the syncs on the node's FUSE disks fail. The disks reply only after they have reported
    /// all earlier syncs.
    pub fn fail_syncs(&self, node: NodeId, fail: bool) {
        self.notify(node, |disk| disk.fail_syncs(fail));
    }

    /// See [`Control::mark_failed_sync`].
    pub fn mark_failed_sync(&self, node: NodeId) {
        self.notify(node, Control::mark_failed_sync);
    }

    /// Leaves little or no space on a node's disks, or frees it again. Returns whether the node has run out
    /// of space in the meantime.
    pub fn fill(&mut self, node: &Node, full: bool) -> Result<bool, WorldError> {
        let blocks = full.then(|| self.spare_blocks());
        let used_up = self.run(node, move |disk| disk.limit_space(blocks));
        let used_up = used_up.and_then(|own| Ok(self.shared.limit_space(node.id, blocks)? || own));
        let used_up = used_up.map_err(doing(format!("filling the disk of {}", node.id)))?;
        self.has_lacked_space |= used_up;
        Ok(used_up)
    }

    /// Chooses how many blocks a full-disk fault leaves free. A few free blocks make a program fail in the
    /// middle of a larger change.
    ///
    /// But the program may never use them up, and the verdict needs a fault that took effect. So no block is
    /// left free until a program has run out of space once in this run.
    fn spare_blocks(&self) -> u64 {
        let mut rng = self.config.seed.split("full-disk").split_number(self.latest_fault.0.into()).rng();
        if self.has_lacked_space && rng.random() { 1 << rng.random_range(0..=6) } else { 0 }
    }

    /// The seed that chooses which unsynced data a node loses in a power failure. It depends on the id of the
    /// fault, so it stays the same when shrinking removes earlier faults.
    fn loss_seed(&self, node: NodeId) -> Seed {
        self.config
            .seed
            .split("power-off")
            .split_number(node.0.into())
            .split_number(self.latest_fault.0.into())
    }

    /// Begins a power failure on ext4, before the node is killed. The program is stopped first, so that it
    /// cannot react to the errors of its disk.
    pub(super) fn shut_down_ext4(&self, node: &Node) -> Result<(), WorldError> {
        let Some(pid) = node.pid().filter(|_| self.control(node.id).is_none()) else { return Ok(()) };
        let seed = self.loss_seed(node.id);
        let result = tree::freeze(&[pid]).and_then(|()| self.run(node, move |disk| disk.shut_down(seed)));
        result.map_err(doing(format!("shutting down the disk of {}", node.id)))
    }

    /// Records what the disk of a killed node has kept.
    pub(super) fn record_kill(&mut self, node: &Node) -> Result<(), WorldError> {
        let mut crash = Crash::default();
        for control in self.controls(node.id) {
            crash.add(control.killed().map_err(doing(format!("crashing the disk of {}", node.id)))?);
        }
        self.record_crash(node.id, self.config.now(), false, &crash);
        Ok(())
    }

    fn record_crash(&mut self, node: NodeId, at: Time, power_failed: bool, crash: &Crash) {
        if let Some(evidence) = self.evidence.get_mut(&node) {
            evidence.record_crash(node, at, power_failed, crash).or_log("recording a crash");
        }
    }

    /// Deletes the record of the last kill of a node that is still down. This is for kills that reset the
    /// cluster, which are not faults.
    pub fn forget_crash(&mut self, node: NodeId) {
        self.evidence.entry(node).and_modify(Evidence::forget_crash);
    }

    /// Begins the power failure of a disk whose node has ended. Mounting is slow, so the run goes on until
    /// the next start of a node or change of a fault, which [waits](Self::await_power_failures) for the disk.
    pub(super) fn begin_power_failure(
        &mut self,
        node: &Node,
        container: Option<Place>,
    ) -> Result<(), WorldError> {
        let seed = self.loss_seed(node.id);
        let crash = self.submit(node, move |disk| {
            // Shut the disk down first. Otherwise unmounting the container would sync the data that should be
            // lost.
            disk.shut_down(seed)?;
            if let Some(container) = container {
                container.unmount()?;
            }
            disk.power_off(seed)
        });
        let crash = crash.map_err(doing(format!("crashing the disk of {}", node.id)))?;
        self.losses.push(PendingLoss {
            node: node.id,
            at: self.config.now(),
            crash,
            shared: Crash::default(),
        });
        Ok(())
    }

    /// Waits until all disks are mounted again. Returns the latest fault, and how many bytes the disks have
    /// lost since the last call.
    pub fn await_power_failures(&mut self) -> Result<(FaultId, u64), WorldError> {
        let mut lost_bytes = std::mem::take(&mut self.lost_shared_bytes);
        while let Some(PendingLoss { node, at, crash, shared }) = self.losses.pop() {
            let mut crash = crash.wait().map_err(doing(format!("crashing the disk of {node}")))?;
            lost_bytes += crash.lost_bytes;
            crash.add(shared);
            self.record_crash(node, at, true, &crash);
        }
        Ok((self.latest_fault, lost_bytes))
    }

    /// Must come right before the injection of any fault. If that is a power failure of `{shared}` on ext4,
    /// it begins here, before the targets are killed. They must include all its users that run, or none.
    pub fn before_fault(
        &mut self,
        nodes: &mut Nodes,
        fault: FaultId,
        disruption: &Disruption,
    ) -> Result<(), WorldError> {
        self.latest_fault = fault;
        let Disruption::PowerOff { nodes: targets } = disruption else { return Ok(()) };
        let shared = targets.iter().find_map(|node| self.shared.disk_of(*node));
        if shared.is_none_or(|disk| disk.control.is_some()) {
            return Ok(());
        }
        local::freeze(nodes, targets)?;
        let seed = self.loss_seed(NodeId::CLIENTS);
        self.shared.run(move |disk| disk.shut_down(seed)).map_err(doing("crashing the shared disk"))
    }

    /// Makes `{shared}` lose power, if a fault has just cut the power of one of its users.
    pub fn after_fault(&mut self, nodes: &Nodes, disruption: &Disruption) -> Result<(), WorldError> {
        let Disruption::PowerOff { nodes: targets } = disruption else { return Ok(()) };
        if targets.iter().all(|node| self.shared.disk_of(*node).is_none()) {
            return Ok(());
        }
        let crash = self.shared.power_off(nodes, self.loss_seed(NodeId::CLIENTS));
        let crash = crash.map_err(doing("crashing the shared disk"))?;
        self.lost_shared_bytes += crash.lost_bytes;
        for loss in self.losses.iter_mut().filter(|loss| self.shared.disk_of(loss.node).is_some()) {
            loss.shared = crash.clone();
        }
        Ok(())
    }

    /// Syncs the disks of the nodes whose role allows no faults in its first start, so that a later power
    /// failure cannot undo that start.
    pub(super) fn sync_first_starts(&self, nodes: &Nodes) -> Result<(), WorldError> {
        for node in
            nodes.iter().filter(|node| self.has_disk(node.id) && !points::has_first_start_faults(node))
        {
            let shared = self.shared.disk_of(node.id).map_or(Ok(()), |_| self.shared.run(|disk| disk.sync()));
            let result = self.run(node, |disk| disk.sync()).and(shared);
            result.map_err(doing(format!("syncing the disk of {}", node.id)))?;
        }
        Ok(())
    }

    /// Removes all crash points, and releases the file operations that they hold. Tries every disk, even if
    /// one fails.
    pub fn disarm(&self) -> Result<(), WorldError> {
        let results: Vec<_> =
            self.own.keys().flat_map(|node| self.controls(*node)).map(Control::disarm).collect();
        results.into_iter().collect::<io::Result<()>>().map_err(doing("removing crash points"))
    }

    /// Makes the disks hold the file operations that these breakpoints name.
    pub fn arm(&self, nodes: &Nodes, breakpoints: &[Breakpoint]) -> Result<(), WorldError> {
        for node in nodes.iter() {
            let patterns = points::patterns(node, breakpoints);
            for control in self.controls(node.id).filter(|_| !patterns.is_empty()) {
                let armed = control.arm(patterns.clone());
                armed.map_err(doing(format!("setting the crash points of {}", node.id)))?;
            }
        }
        Ok(())
    }

    /// The crash points that the nodes have passed, each with a count.
    pub fn points(&self, nodes: &Nodes) -> Result<Vec<(Point, u64)>, WorldError> {
        let mut all = Vec::new();
        for node in nodes.iter() {
            for control in self.controls(node.id) {
                let classes = control.classes().map_err(doing("reading the crash points"))?;
                let own = classes.into_iter().map(|(class, count)| (points::crash_point(class), count));
                all.extend(own.filter(|(point, _)| points::may_crash_at(node, point)));
            }
        }
        Ok(all)
    }

    /// Whether any disk, or `{shared}`, has changed at this time or later. No operation may be held.
    pub fn have_changed(&self, nodes: &Nodes, since: FileTime) -> io::Result<bool> {
        let has_changed = move |disk: &mut Disk| Ok(disk.has_changed(since));
        for node in nodes.iter().filter(|node| self.has_disk(node.id)) {
            if self.run(node, has_changed)? {
                return Ok(true);
            }
        }
        self.shared.disk().map_or(Ok(false), |_| self.shared.run(has_changed))
    }

    /// Begins to copy the files of a node that is about to start after a crash.
    pub(super) fn copy_after_crash(&mut self, node: &Node) -> io::Result<()> {
        let files = if self.control(node.id).is_some() {
            Files::Fuse(self.controls(node.id).cloned().collect())
        } else {
            let disks = self.own.get(&node.id).into_iter().chain(self.shared.disk_of(node.id));
            Files::Mounted(&node.machine, disks.map(|disk| disk.root.clone()).collect())
        };
        let Some(evidence) = self.evidence.get_mut(&node.id) else { return Ok(()) };
        evidence.copy_after_crash(self.config.copies_data.then_some(files))
    }

    /// Completes the pending work, and copies the files of all disks, which end with the run, to the folders
    /// on which they are mounted. The nodes must have ended. A second call copies nothing.
    pub fn finish(&mut self, nodes: &Nodes) {
        self.await_power_failures().or_log("completing a power failure");
        self.evidence.values_mut().for_each(Evidence::await_copy);
        if !std::mem::take(&mut self.keeps_data) {
            return;
        }
        for (node, disk) in &self.own {
            let Node { machine, dir, .. } = &nodes[*node];
            evidence::keep(disk, machine, dir).or_log(format_args!("keeping the data of {node}"));
        }
        if let Some((disk, machine)) = self.shared.disk() {
            evidence::keep(disk, machine, &nodes[nodes.ids()[0]].dir).or_log("keeping the shared folder");
        }
    }
}

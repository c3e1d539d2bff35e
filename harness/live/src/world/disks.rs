//! The disks of programs: their creation, crashes and failures.

use std::sync::Arc;

use rand::RngExt;
use rashomon_adapters::ClientProtocol;
use rashomon_core::{DataOutside, DiskKind, NodeId, Seed, Time, WorldError};
use rashomon_disk::{Control, Crash, Event, UserId};
use rashomon_linux::namespace::own_mounts;
use rashomon_linux::tree;
use rashomon_process::doing;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Pending;
use rashomon_process::notice::Notice;
use rashomon_sandbox::disk::{Disk, FileSystem};
use rashomon_system_file::secrets;
use tokio::sync::mpsc::error::TrySendError;

use super::LiveWorld;

/// A disk that is losing its unsynced data, and is then mounted again.
#[derive(Debug)]
pub(super) struct PendingLoss {
    pub(super) node: NodeId,
    at: Time,
    crash: Pending<Crash>,
    /// What `{shared}` has lost, if the node uses it.
    pub(super) shared: Crash,
}

impl LiveWorld {
    /// Gives each node a disk of its own, which the clients see as well.
    pub(super) fn create_disks(&mut self, kind: DiskKind) -> Result<(), WorldError> {
        self.clients_machine.run(own_mounts).map_err(doing("preparing the mounts of the clients"))?;
        for node in self.nodes.clone() {
            let on_event = self.disk_events(move |_| node);
            let state = &self.states[&node];
            let data = state.dir.join("data");
            let clients = Arc::clone(&self.clients_machine);
            let disk = FileSystem::create(kind, &data, &self.config.executable, on_event)
                .and_then(|file_system| state.machine.run(move || Disk::attach(file_system, data, clients)));
            self.state_mut(node)
                .storage
                .attach(disk.map_err(doing(format!("preparing the disk of {node}")))?);
        }
        Ok(())
    }

    /// Passes the events of a disk to the world.
    pub(super) fn disk_events<N: Fn(UserId) -> NodeId>(&self, node: N) -> impl Fn(UserId, Event) + use<N> {
        let notices = self.notices_sender.clone();
        move |user, event| {
            // This thread must not block on a full channel, because the world may be waiting for a reply of
            // the disk that this thread delivers.
            if let Err(TrySendError::Full(notice)) = notices.try_send(Notice::Disk(node(user), event)) {
                let notices = notices.clone();
                std::thread::spawn(move || drop(notices.blocking_send(notice)));
            }
        }
    }

    /// The ids of the processes that serve the disks.
    pub(super) fn disk_servers(&self) -> Vec<i32> {
        // A server that has ended is reported at the end of the run.
        let own = self.states.values().filter_map(|state| state.storage.control());
        let shared = self.shared_disk.iter().flat_map(|disk| &disk.control);
        own.chain(shared).flat_map(Control::process_id).collect()
    }

    /// The seed that chooses which unsynced data a node loses in a power failure. It depends on the id of the
    /// fault, so it stays the same when shrinking removes earlier faults.
    pub(super) fn loss_seed(&self, node: NodeId) -> Seed {
        self.config
            .seed
            .split("power-off")
            .split_number(node.0.into())
            .split_number(self.latest_fault.0.into())
    }

    /// Chooses how many blocks a full-disk fault leaves free. A few free blocks make a program fail in the
    /// middle of a larger change.
    ///
    /// But the program may never use them up, and the verdict needs a fault that took effect. So no block is
    /// left free until a program has run out of space once in this run.
    pub(super) fn spare_blocks(&self) -> u64 {
        let mut rng = self.config.seed.split("full-disk").split_number(self.latest_fault.0.into()).rng();
        if self.has_lacked_space && rng.random() { 1 << rng.random_range(0..=6) } else { 0 }
    }

    /// Begins a power failure on ext4, before the node is killed. The program is stopped first, so that it
    /// cannot react to the errors of its disk.
    pub(super) fn shut_down_ext4(&mut self, node: NodeId) -> Result<(), WorldError> {
        let seed = self.loss_seed(node);
        let state = self.state_mut(node);
        // Skip a FUSE disk. Also skip a node whose supervisor is still preparing the data folder, because the
        // supervisor would see the errors.
        if state.storage.control().is_some() || state.checks.is_none() {
            return Ok(());
        }
        let Some(process) = state.process() else { return Ok(()) };
        let result =
            tree::freeze(&[process.pid()]).and_then(|()| state.with_disk(move |disk| disk.shut_down(seed)));
        result.map_err(doing(format!("shutting down the disk of {node}")))
    }

    /// Records what the disk of a killed node has kept.
    pub(super) fn record_kill(&mut self, node: NodeId) -> Result<(), WorldError> {
        let storage = &self.states[&node].storage;
        if !storage.has_disk() {
            return Ok(());
        }
        let mut crash = Crash::default();
        for control in storage.controls() {
            crash.add(control.killed().map_err(doing(format!("crashing the disk of {node}")))?);
        }
        self.record_crash(node, self.clock.now(), false, &crash).or_log("recording a crash");
        Ok(())
    }

    /// Begins the power failure of a disk whose node has ended. Mounting is slow, so the run goes on until
    /// the next start of a node or change of a fault, which [waits](Self::await_power_failures) for the disk.
    pub(super) fn power_off_disk(&mut self, node: NodeId) -> Result<(), WorldError> {
        let seed = self.loss_seed(node);
        let state = self.state_mut(node);
        let container = state.storage.stage.take();
        let crash = state.submit_to_disk(move |disk| {
            // Shut the disk down first. Otherwise unmounting the container would sync the data that should be
            // lost.
            disk.shut_down(seed)?;
            if let Some(container) = container {
                container.unmount()?;
            }
            disk.power_off(seed)
        });
        let crash = crash.map_err(doing(format!("crashing the disk of {node}")))?;
        self.losses.push(PendingLoss { node, at: self.clock.now(), crash, shared: Crash::default() });
        Ok(())
    }

    /// Waits until all disks are mounted again, and returns how many bytes they have lost.
    pub(super) fn await_disks(&mut self) -> Result<u64, WorldError> {
        let mut lost_bytes = 0;
        while let Some(PendingLoss { node, at, crash, shared }) = self.losses.pop() {
            let mut crash = crash.wait().map_err(doing(format!("crashing the disk of {node}")))?;
            lost_bytes += crash.lost_bytes;
            crash.add(shared);
            self.record_crash(node, at, true, &crash).or_log("recording a crash");
        }
        Ok(lost_bytes)
    }

    /// Completes the power failures of the latest fault.
    pub(super) fn await_power_failures(&mut self) -> Result<(), WorldError> {
        let lost_bytes = self.await_disks()?;
        self.faults.add_lost_bytes(self.latest_fault, lost_bytes);
        Ok(())
    }

    /// Whether the clients are programs, which may read a node's data folder. They would mistake an unmounted
    /// disk for an empty disk.
    pub(super) fn clients_see_disks(&self) -> bool {
        self.config
            .program
            .as_ref()
            .is_some_and(|program| matches!(program.client, ClientProtocol::Command(_)))
    }

    /// Looks for a sign that a node keeps data outside its disk, where no power failure can lose it. As a
    /// side effect, removes the breakpoints of the node's disk.
    pub fn data_outside_disk(&mut self, node: NodeId) -> std::io::Result<Option<DataOutside>> {
        if let Some(context) = self.context(node).filter(|context| context.container().is_some()) {
            // All other files of a container are on its disk, or in memory that a restart loses.
            let shared = context
                .role()
                .mounts()
                .iter()
                .find(|mount| !mount.is_read_only && self.home(node, mount).is_none());
            return Ok(shared.map(|mount| {
                let sign = format!("{node} shares {} with other nodes", mount.target.display());
                DataOutside::Elsewhere(secrets::redact(&sign))
            }));
        }
        let Some(state) = self.states.get(&node).filter(|state| state.storage.has_disk()) else {
            return Ok(None);
        };
        state.storage.controls().try_for_each(Control::disarm)?;
        let classes = state.storage.control().map(Control::classes).transpose()?;
        let survey = state.with_disk(|disk| disk.survey())?;
        let shared = self.shared_disk_of(node).map(|shared| shared.run(|disk| disk.survey()));
        let shared = shared.transpose()?.unwrap_or_default();
        if let Some(link) = survey.outward_link.or(shared.outward_link) {
            let link = secrets::redact(&link.to_string_lossy());
            return Ok(Some(DataOutside::Elsewhere(format!("the link `{link}` of {node} leads outside"))));
        }
        let has_written = classes.map_or(survey.has_data, |classes| {
            classes.iter().any(|(class, _)| class.operation.starts_with("write "))
        });
        Ok((!has_written && !shared.has_data).then_some(DataOutside::NoFiles))
    }

    /// Returns an error if a disk has failed a request that a real disk would have served. Then the run says
    /// nothing about the program.
    pub fn check_disks(&self) -> Result<(), WorldError> {
        self.states.values().try_for_each(|state| {
            let result = state.storage.controls().try_for_each(Control::check);
            result.map_err(doing(format!(
                "Rashomon's file system failed on {} (`--disk ext4` uses a real one)",
                state.node
            )))
        })
    }
}

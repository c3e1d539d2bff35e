//! A node as the harness sees it, across restarts: its process and its machine.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use rashomon_core::{DurationRange, NodeId, Time, WallClock};

use super::job::Job;
use super::operational::Stopping;
use crate::control::{ClockState, NodeCounters};
use crate::log_watch::LogWatch;
use crate::machine::Machine;
use crate::process::NodeProcess;
use crate::program::Program;
use crate::program::damage::Damage;
use crate::program::disk::Disk;

/// The process of a node.
#[derive(Debug)]
pub(super) enum ProcessState {
    /// It runs, unless it is paused.
    Running(NodeProcess),
    /// A fault killed it, or it was never started.
    Killed,
    /// It ended by itself for this reason, and stays down.
    Crashed(String),
    /// It ended by itself as it is allowed to, and is started again at this time.
    Exited(Time),
    /// It runs on a host of the system file, where the harness does not see it.
    External,
}

/// A node, its process and its machine.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "different faults set them")]
pub(super) struct NodeState {
    /// The node.
    pub(super) node: NodeId,
    /// Its folder.
    pub(super) dir: PathBuf,
    /// Spawns its processes.
    pub(super) machine: Machine,
    /// The disk of its machine, if a program has one of its own.
    pub(super) disk: Option<Disk>,
    /// How often its process was started.
    pub(super) incarnation: u32,
    /// Its process.
    pub(super) process: ProcessState,
    /// Whether the process has reported that it is ready.
    pub(super) ready: bool,
    /// When it must have reported that.
    pub(super) ready_by: Time,
    /// When the process started, and when it got ready.
    pub(super) started_at: Time,
    pub(super) ready_at: Time,
    /// Whether the process has served a request.
    pub(super) has_served: bool,
    /// When it last joined the cluster after a `leave`.
    pub(super) joined_at: Option<Time>,
    /// Whether it has refused to start from a damaged file that cannot be restored.
    pub(super) is_beyond_repair: bool,
    /// Watches what its processes print.
    pub(super) watch: LogWatch,
    /// Whether a fault pauses the process.
    pub(super) paused: bool,
    /// How much longer each sync takes.
    pub(super) disk_delay: Option<DurationRange>,
    /// How many times as long its work takes.
    pub(super) slowdown: u8,
    /// How many syncs a slow disk had delayed when `disk_delay` was last set.
    pub(super) slow_syncs_before: u64,
    /// The wall clock of its machine.
    pub(super) wall: WallClock,
    /// The last order that set its clock.
    pub(super) clock_order: u64,
    /// How many settings of the clock its processes have acknowledged.
    pub(super) clock_uses: u64,
    /// What the process last reported about its clocks.
    pub(super) clock: ClockState,
    /// The last order that the configuration of the process includes.
    pub(super) configured: u64,
    /// The last order that was sent to the process.
    pub(super) ordered: u64,
    /// The last order that a process has acknowledged.
    pub(super) acknowledged: u64,
    /// The counters of earlier incarnations.
    pub(super) past: NodeCounters,
    /// The counters that the current incarnation reported last.
    pub(super) latest: NodeCounters,
    /// The variant of the program that it runs.
    pub(super) program: Option<Arc<Program>>,
    /// Whether its data folder is initialised.
    pub(super) is_prepared: bool,
    /// Checks whether it is ready, and whether it leads.
    pub(super) checks: Option<Job>,
    pub(super) stopping: Option<Stopping>,
    /// Whether it was asked to leave the cluster, and has not joined since.
    pub(super) has_left: bool,
    /// Whether its supervisor has ended the program for a reason of its own.
    pub(super) has_lost_control: bool,
    /// What faults have done to its files.
    pub(super) damage: Vec<Damage>,
    /// While its syncs fail: how many had failed before.
    pub(super) failing_syncs: Option<u64>,
    /// While it is slow: whether its processes are stopped, and until when.
    pub(super) throttle: Option<(bool, Time)>,
    pub(super) was_throttled: bool,
}

impl NodeState {
    /// A machine on which no process was ever started.
    pub(super) fn new(
        node: NodeId,
        dir: PathBuf,
        machine: Machine,
        program: Option<Arc<Program>>,
    ) -> NodeState {
        NodeState {
            node,
            dir,
            machine,
            disk: None,
            incarnation: 0,
            process: ProcessState::Killed,
            ready: false,
            ready_by: Time::MAX,
            started_at: Time::ZERO,
            ready_at: Time::MAX,
            has_served: false,
            joined_at: None,
            is_beyond_repair: false,
            watch: LogWatch::default(),
            paused: false,
            disk_delay: None,
            slowdown: 1,
            slow_syncs_before: 0,
            wall: WallClock::default(),
            clock_order: 0,
            clock_uses: 0,
            clock: ClockState::CORRECT,
            configured: 0,
            ordered: 0,
            acknowledged: 0,
            past: NodeCounters::default(),
            latest: NodeCounters::default(),
            program,
            is_prepared: false,
            checks: None,
            stopping: None,
            has_left: false,
            has_lost_control: false,
            damage: Vec::new(),
            failing_syncs: None,
            throttle: None,
            was_throttled: false,
        }
    }

    /// Does something with the disk of its machine, on the machine.
    pub(super) fn with_disk<T: Send + 'static>(
        &mut self,
        act: impl FnOnce(&mut Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let mut disk = self.disk.take().ok_or_else(|| io::Error::other("it has no disk of its own"))?;
        let (disk, result) = self.machine.run(move || {
            let result = act(&mut disk);
            Ok((disk, result))
        })?;
        self.disk = Some(disk);
        result
    }

    /// Whether this incarnation still runs. The output of a process may arrive after its end.
    pub(super) fn is_current(&self, incarnation: u32) -> bool {
        self.incarnation == incarnation && (self.is_alive() || self.is_external())
    }

    /// Its process, if there is one.
    pub(super) fn process(&mut self) -> Option<&mut NodeProcess> {
        match &mut self.process {
            ProcessState::Running(process) => Some(process),
            ProcessState::Killed
            | ProcessState::Crashed(_)
            | ProcessState::Exited(_)
            | ProcessState::External => None,
        }
    }

    /// Whether there is a process.
    pub(super) fn is_alive(&self) -> bool {
        match self.process {
            ProcessState::Running(_) => true,
            ProcessState::Killed
            | ProcessState::Crashed(_)
            | ProcessState::Exited(_)
            | ProcessState::External => false,
        }
    }

    /// Whether there is a process that is not paused.
    pub(super) fn is_running(&self) -> bool {
        self.is_alive() && !self.paused
    }

    /// Whether there is a process that is neither paused nor ready.
    pub(super) fn is_starting(&self) -> bool {
        (self.is_running() || self.is_external()) && !self.ready && !self.has_left && self.stopping.is_none()
    }

    /// Whether there is a process that is ready, and neither paused nor about to stop.
    pub(super) fn is_serving(&self) -> bool {
        self.is_running() && self.ready && self.stopping.is_none()
    }

    pub(super) fn is_external(&self) -> bool {
        matches!(self.process, ProcessState::External)
    }

    /// When its process is started again, if it has exited.
    pub(super) fn restart_at(&self) -> Option<Time> {
        if let ProcessState::Exited(at) = self.process { Some(at) } else { None }
    }

    /// Records that the process has carried out all orders up to this one.
    pub(super) fn acknowledge(&mut self, order: u64) {
        if self.acknowledged < self.clock_order && order >= self.clock_order {
            self.clock_uses += 1;
        }
        self.acknowledged = self.acknowledged.max(order);
    }

    /// Counts a slow sync that a power failure interrupted before the process could report it.
    pub(super) fn count_interrupted_sync(&mut self) {
        if self.disk_delay.is_some() && self.counters().slow_syncs == self.slow_syncs_before {
            self.past.slow_syncs += 1;
        }
    }

    /// The counters of all incarnations.
    pub(super) fn counters(&self) -> NodeCounters {
        let mut all = self.past;
        all += self.latest;
        all
    }
}

//! What a plan checks on its machine. The results decide its fabric, its disk, and the faults that it omits.

use std::collections::BTreeMap;

use rashomon_core::{DiskKind, FabricKind, FaultKind};
use rashomon_results::UntestedFault;

use super::{
    Capabilities, DEFAULT_KINDS, Environment, ExternalProgram, Faults, Nemesis, Plan, PlanError, PlanFile,
    is_applicable, programs,
};
use crate::System;

/// The machine that runs the processes of a plan, as the caller knows it.
///
/// A check can be slow or have side effects, so a plan calls each function only when it needs the answer. An
/// error says why the machine lacks something. The default machine cannot start processes.
#[derive(Clone, Copy, Debug)]
pub struct Machine {
    /// Reads the system file of a program with these settings. That may need a container engine or a cluster.
    pub read_program: fn(&str, &Settings) -> Result<System, PlanError>,
    /// Checks the `tun` network. The argument says whether a role runs as another user.
    pub check_tun: fn(bool) -> Result<(), String>,
    /// The kind of disk that a program gets by default.
    pub best_disk: fn() -> DiskKind,
    /// Checks that a program can have this kind of disk.
    pub check_disk: fn(DiskKind) -> Result<(), String>,
    /// Checks that the syncs of a program can be delayed.
    pub check_slow_disks: fn() -> Result<(), String>,
    /// Checks that the threads of a program can be held.
    pub check_threads: fn() -> Result<(), String>,
    /// Checks that the clocks of a program can be changed.
    pub check_clocks: fn() -> Result<(), String>,
    /// The system calls before which a thread can be held.
    pub holdable_calls: fn() -> Vec<&'static str>,
}

/// Values that override the `[settings]` of a system file.
type Settings = BTreeMap<String, String>;

impl Default for Machine {
    fn default() -> Machine {
        const REASON: &str = "this machine cannot start processes";
        let refuse = || Err(REASON.to_owned());
        Machine {
            read_program: |name, _| Err(PlanError::of_flags(format!("{name} is a program, and {REASON}"))),
            check_tun: |_| Err(REASON.to_owned()),
            best_disk: DiskKind::default,
            check_disk: |_| Err(REASON.to_owned()),
            check_slow_disks: refuse,
            check_threads: refuse,
            check_clocks: refuse,
            holdable_calls: Vec::new,
        }
    }
}

/// The network backend and disk chosen for a plan, and the faults that it would have on a machine without
/// limits.
pub(super) struct Choice {
    pub(super) machine: Machine,
    pub(super) fabric: FabricKind,
    /// The kind of disk, if the system is a program.
    pub(super) disk: Option<DiskKind>,
    /// Why the `tun` network does not work, if it was the first choice.
    tun_error: Option<String>,
    wanted: Vec<FaultKind>,
}

impl Choice {
    /// `asked` holds only what the user has set. `is_drawn` says whether a seed then fills in the other
    /// fields randomly.
    pub(super) fn new(asked: &PlanFile, system: &System, faults: &Faults, is_drawn: bool) -> Choice {
        let is_real = faults.environment == Environment::Processes;
        let prefers_tun = system.kind.is_black_box() && is_real || system.kind.is_program();
        let has_user = system.kind.external().is_some_and(ExternalProgram::has_user);
        let (fabric, tun_error) = match asked.fabric {
            None if prefers_tun => match (faults.machine.check_tun)(has_user) {
                Ok(()) => (FabricKind::Tun, None),
                Err(error) => (FabricKind::Loopback, Some(error)),
            },
            fabric => (fabric.unwrap_or_default(), None),
        };
        let wanted = match (&faults.kinds, &asked.nemesis) {
            (Some(list), _) => list.implied.clone(),
            // A plan that names an impossible fault is refused.
            (None, Some(_)) => Vec::new(),
            (None, None) if is_drawn => {
                FaultKind::builtin().filter(|kind| kind.spec().group.is_some()).collect()
            }
            (None, None) => [&DEFAULT_KINDS[..], &system.extra_faults].concat(),
        };
        let disk = system.kind.is_program().then(|| asked.disk.unwrap_or_else(faults.machine.best_disk));
        Choice { machine: faults.machine, fabric, disk, tun_error, wanted }
    }

    /// The faults that a world with this fabric and this disk supports.
    pub(super) fn capabilities(&self, system: &System, environment: Environment) -> Capabilities {
        Capabilities::of(system, environment, self.machine, self.fabric, self.disk)
    }

    /// On ext4, leaves out the slow disk that usually precedes a power failure. Real syncs already take time,
    /// and delaying them would require intercepting the program's system calls.
    pub(super) fn adapt(&self, mut nemesis: Nemesis) -> Nemesis {
        if let Nemesis::Random(random) = &mut nemesis {
            random.no_slow_disk |= self.disk == Some(DiskKind::Ext4);
        }
        nemesis
    }

    /// The wanted faults that fit the system, but need another machine, user or fabric.
    pub(super) fn impossible(&self, system: &System, nodes: u16, world: &Capabilities) -> Vec<UntestedFault> {
        let impossible = |&kind: &FaultKind| {
            if kind.is_connection() && system.kind.external().is_some_and(|program| !program.supports_tun()) {
                let reason = "the connections of hosts and pods do not pass the harness".to_owned();
                return (nodes >= system.min_nodes(kind)).then_some(UntestedFault {
                    no_time: false,
                    kind,
                    possible: false,
                    partial: false,
                    reason,
                });
            }
            let reason = match (world.supports(kind, false).err()?, &self.tun_error) {
                (_, Some(error)) if kind.is_link() => format!("the tun network does not work here: {error}"),
                (reason, _) => reason,
            };
            let fits = is_applicable(kind, system, nodes)
                && programs::supports(kind, system).is_ok()
                && (system.kind.is_program() || Capabilities::SIMULATION.supports(kind, false).is_ok());
            fits.then_some(UntestedFault { possible: false, ..UntestedFault::new(kind, reason) })
        };
        self.wanted.iter().filter_map(impossible).collect()
    }
}

impl Plan {
    /// Whether all runs of the plan use the same cluster, so that only one can run at a time.
    pub fn is_exclusive(&self) -> bool {
        self.system.kind.external().is_some_and(ExternalProgram::is_exclusive)
    }
}

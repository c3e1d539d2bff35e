//! Chooses the best fabric for this machine and user, and finds the faults that a plan must leave out.

use rashomon_core::{DiskKind, FabricKind, FaultKind};
#[cfg(feature = "live")]
use rashomon_live::{best_disk, check_tun};
use rashomon_results::UntestedFault;

use super::{
    Capabilities, DEFAULT_KINDS, Environment, ExternalProgram, Faults, Nemesis, Plan, PlanFile,
    is_applicable, programs,
};
use crate::System;

/// The network backend and disk chosen for a plan, and the faults that it would have on a machine without
/// limits.
pub(super) struct Choice {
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
            None if prefers_tun => match check_tun(has_user) {
                Ok(()) => (FabricKind::Tun, None),
                Err(error) => (FabricKind::Loopback, Some(error.to_string())),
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
        let disk = system.kind.is_program().then(|| asked.disk.unwrap_or_else(best_disk));
        Choice { fabric, disk, tun_error, wanted }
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

#[cfg(not(feature = "live"))]
fn check_tun(_has_user: bool) -> Result<(), &'static str> {
    Err("this build cannot start processes")
}

#[cfg(not(feature = "live"))]
fn best_disk() -> DiskKind {
    DiskKind::default()
}

impl Plan {
    /// Whether all runs of the plan use the same cluster, so that only one can run at a time.
    pub fn is_exclusive(&self) -> bool {
        self.system.kind.external().is_some_and(ExternalProgram::is_exclusive)
    }
}

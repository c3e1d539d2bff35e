//! Chooses the network and the disk of a plan, and lists the faults that they lack.

use std::sync::Arc;

use rashomon_core::{DiskKind, FabricKind, FaultKind};
use rashomon_results::UntestedFault;

use super::Request;
use crate::capabilities::Capabilities;
use crate::layers::{Layers, Sourced};
use crate::support::{Cause, Cluster, Reach};
use crate::{Environment, Nemesis, Plan, PlanError, System};

/// The network and the disk of a plan.
pub(super) struct World {
    pub(super) fabric: FabricKind,
    /// The kind of disk, if the system is a program.
    pub(super) disk: Option<DiskKind>,
    pub(super) capabilities: Arc<Capabilities>,
    /// Why the `tun` network does not work, if it was the first choice.
    tun_error: Option<String>,
}

impl World {
    /// Makes a plan on the network that the user names, or else on the one that the plan needs. A black box
    /// prefers `tun`. A reference system gets it only for faults that the loopback network lacks.
    pub(super) fn choose(
        request: &Request,
        layers: &Layers,
        system: &System,
        plan: impl Fn(&World) -> Result<Plan, PlanError>,
    ) -> Result<Plan, PlanError> {
        let Request { environment, machine, .. } = *request;
        let asked_disk = layers.get(|fields| fields.disk).value;
        // A simulation has no disk of its own, so its plan need not depend on the machine.
        let best_disk =
            if environment == Environment::Simulation { DiskKind::default } else { machine.best_disk };
        let disk = system.kind.is_program().then(|| asked_disk.unwrap_or_else(best_disk));
        let is_experiment =
            layers.iter().any(|layer| layer.fields.measure.is_some_and(|measure| measure.experiment));
        let on = |fabric, tun_error| {
            let mut capabilities = Capabilities::of(system, environment, machine, fabric, disk);
            capabilities.is_experiment = is_experiment;
            plan(&World { fabric, disk, capabilities: Arc::new(capabilities), tun_error })
        };
        let check_tun = || (machine.check_tun)(system.declared.has_user);
        if let Some(fabric) = fixed_fabric(layers, system, environment, check_tun)? {
            return on(fabric, None);
        }
        let is_real = environment == Environment::Processes;
        if system.kind.is_black_box() && is_real || system.kind.is_program() {
            return match check_tun() {
                Ok(()) => on(FabricKind::Tun, None),
                Err(error) => on(FabricKind::Loopback, Some(error)),
            };
        }
        on(FabricKind::Loopback, None).or_else(|error| {
            let on_tun = on(FabricKind::Tun, None);
            if on_tun.as_ref().err() == Some(&error) {
                return on_tun;
            }
            let explain = |cause| format!("{}. The tun network does not work here: {cause}", error.reason);
            check_tun().map_err(|cause| PlanError { reason: explain(cause), ..error.clone() })?;
            on_tun
        })
    }

    /// On ext4, leaves out the slow disk that usually precedes a power failure. Real syncs already take time,
    /// and delaying them would require intercepting the program's system calls.
    pub(super) fn adapt(&self, mut nemesis: Nemesis) -> Nemesis {
        if let Nemesis::Random(random) = &mut nemesis {
            random.no_slow_disk |= self.disk == Some(DiskKind::Ext4);
        }
        nemesis
    }

    /// The `wanted` faults that fit the system, but need another machine, user or fabric.
    pub(super) fn impossible(&self, wanted: Vec<FaultKind>, cluster: Cluster<'_>) -> Vec<UntestedFault> {
        let system = cluster.system;
        let reason = |kind: FaultKind| {
            if kind.is_connection() && system.declared.needs_loopback {
                let reason = "the connections of hosts and pods do not pass the harness".to_owned();
                return (cluster.nodes >= system.min_nodes(kind)).then_some(reason);
            }
            let [only] = &cluster.obstacles(kind, Reach::Nodes)[..] else { return None };
            let exists = system.kind.is_program() || Capabilities::simulation().supports(kind, false).is_ok();
            (only.cause == Cause::World && exists).then(|| match &self.tun_error {
                Some(error) if kind.is_link() => format!("the tun network does not work here: {error}"),
                _ => only.reason.clone(),
            })
        };
        let untested =
            |kind| Some(UntestedFault { possible: false, ..UntestedFault::new(kind, reason(kind)?) });
        wanted.into_iter().filter_map(untested).collect()
    }
}

/// The network that the user names, or the only one on which the program can run.
fn fixed_fabric(
    layers: &Layers,
    system: &System,
    environment: Environment,
    check_tun: impl Fn() -> Result<(), String>,
) -> Result<Option<FabricKind>, PlanError> {
    let Sourced { value: asked, origin } = layers.get(|fields| fields.fabric);
    let refuse = |reason: &str| Err(origin.error("fabric", format!("{} {reason}", system.name)));
    let needs_tun = system.declared.needs_tun && environment == Environment::Processes;
    let needs_loopback = system.declared.needs_loopback || system.conventions().uses_pipes;
    if environment == Environment::Simulation && system.kind.is_program() && !needs_loopback {
        return match asked {
            Some(FabricKind::Loopback) => refuse("can be simulated only on the tun network"),
            Some(FabricKind::Tun) | None => Ok(Some(FabricKind::Tun)),
        };
    }
    let fabric = asked.or(needs_loopback.then_some(FabricKind::Loopback));
    match fabric.or(needs_tun.then_some(FabricKind::Tun)) {
        Some(FabricKind::Tun) if system.declared.needs_loopback => {
            refuse("has `hosts` or `pods`, which cannot be reached from the tun network")
        }
        Some(FabricKind::Tun) if system.conventions().uses_pipes => {
            refuse("speaks Maelstrom's protocol, and gets all faults of links without the tun network")
        }
        Some(FabricKind::Loopback) if needs_tun => refuse("has images, which run only on the tun network"),
        _ if needs_tun && let Err(error) = check_tun() => {
            refuse(&format!("has images, which need the tun network: {error}; see `rashomon doctor`"))
        }
        fabric => Ok(fabric),
    }
}

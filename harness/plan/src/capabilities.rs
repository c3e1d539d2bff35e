//! Which kinds of fault a world can inject.

use std::borrow::Cow;

use rashomon_core::{
    DiskKind, Disruption, FabricKind, Fault, FaultKind, Link, Need, NodeId, SmallMap, Target,
};

use crate::{Machine, System};

/// A message that explains why a world cannot inject some faults, and what the user can change to get them.
type Unsupported = Cow<'static, str>;

/// Why a program lacks a fault in virtual time.
const REAL_TIME: &str = "only real time has it, with `test` or `explore`";

/// Where a run happens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Environment {
    /// In virtual time.
    #[default]
    Simulation,
    /// As real processes, connected by the network backend (`fabric`) that the plan names.
    Processes,
    /// As model programs in virtual time, with which the harness tests itself.
    VirtualHost,
}

/// The faults that a world supports. An `Err` explains why a capability is missing.
#[derive(Clone, Debug)]
pub(crate) struct Capabilities {
    /// Messages between nodes pass the harness, which can drop and change them.
    node_links: Result<(), Unsupported>,
    /// Client requests and replies pass through the harness.
    client_links: Result<(), Unsupported>,
    /// Nodes can lose unsynced data.
    power: Result<(), Unsupported>,
    /// Disks can be full.
    space: Result<(), Unsupported>,
    /// Disks can be slow.
    disks: Result<(), Unsupported>,
    /// Clocks can be wrong.
    clocks: Result<(), Unsupported>,
    /// Single threads can be held.
    threads: Result<(), Unsupported>,
    /// Disks can stop a node at a file operation.
    pub crash_points: Result<(), Unsupported>,
    /// The built-in faults that nodes cannot get, if the harness does not supervise their processes.
    pub refusals: Option<SmallMap<FaultKind, String>>,
    /// Whether the nodes are processes in virtual time.
    pub simulates_program: bool,
    /// Whether these have no supervisors, and so only the faults of links, clocks and whole processes.
    lacks_supervisors: bool,
    pub environment: Environment,
    pub machine: Machine,
    /// See [`Measure::experiment`](crate::Measure::experiment).
    pub is_experiment: bool,
}

impl Capabilities {
    /// The simulated world, which supports every fault of reference systems.
    pub(crate) fn simulation() -> Capabilities {
        Capabilities {
            node_links: Ok(()),
            client_links: Ok(()),
            power: Ok(()),
            space: Err(Cow::Borrowed(
                "only the disk of a program can be full; a reference system has none of limited size",
            )),
            disks: Ok(()),
            clocks: Ok(()),
            threads: Err(Cow::Borrowed(
                "only the threads of a program can be held; a reference system has none",
            )),
            crash_points: Err(Cow::Borrowed("only the disk of a program has them")),
            refusals: None,
            simulates_program: false,
            lacks_supervisors: false,
            environment: Environment::Simulation,
            machine: Machine::default(),
            is_experiment: false,
        }
    }

    /// The capabilities of this environment and fabric. `disk` is set if the nodes run a program that a
    /// system file describes.
    pub(crate) fn of(
        system: &System,
        environment: Environment,
        machine: Machine,
        fabric: FabricKind,
        disk: Option<DiskKind>,
    ) -> Capabilities {
        let mut world = Capabilities { environment, machine, ..Capabilities::simulation() };
        if environment == Environment::Simulation && system.kind.is_program() {
            let missing = || Err(REAL_TIME.into());
            return Capabilities {
                power: missing(),
                space: missing(),
                disks: missing(),
                threads: missing(),
                crash_points: missing(),
                simulates_program: true,
                lacks_supervisors: system.conventions().uses_pipes,
                ..world
            };
        }
        if environment != Environment::Processes {
            return world;
        }
        if let refusals @ Some(_) = system.declared.refusals.clone() {
            let client_links = Err("the links of clients to pods and hosts cannot be cut".into());
            let crash_points = Err("pods and hosts have none".into());
            return Capabilities { client_links, crash_points, refusals, ..world };
        }
        if let Some(disk) = disk {
            // Programs have real disks and clocks, so their faults depend on the machine.
            world.power = (machine.check_disk)(disk).map_err(Cow::Owned);
            world.space.clone_from(&world.power);
            world.crash_points = if disk == DiskKind::Ext4 {
                Err("the disk `ext4` has none; the default disk needs FUSE, see `rashomon doctor`".into())
            } else {
                world.power.clone()
            };
            world.disks = (machine.check_slow_disks)().map_err(Cow::Owned);
            world.threads = (machine.check_threads)().map_err(Cow::Owned);
            world.clocks = (machine.check_clocks)().map_err(Cow::Owned);
        }
        if fabric == FabricKind::Loopback && !system.conventions().uses_pipes {
            world.client_links = Err(Cow::Borrowed(
                "on the loopback network, requests of clients do not pass the harness; they do with `--fabric tun`, and in a simulation",
            ));
            if disk.is_some() {
                world.node_links = Err(Cow::Borrowed(
                    "on the loopback network, messages between programs do not pass the harness; they do with `--fabric tun`",
                ));
            }
        }
        world
    }

    /// Whether the world can inject faults of this kind. `of_clients` says whether they affect the links of
    /// clients.
    pub(crate) fn supports(&self, kind: FaultKind, of_clients: bool) -> Result<(), String> {
        if let Some(reason) = self.refusals.as_ref().and_then(|refusals| refusals.get(&kind)) {
            return Err(reason.clone());
        }
        let is_of_process =
            matches!(kind, FaultKind::Kill | FaultKind::Restart | FaultKind::Pause | FaultKind::Clock);
        if self.lacks_supervisors && !is_of_process && !kind.is_link() {
            return Err(REAL_TIME.to_owned());
        }
        let support = match kind.spec().needs {
            Need::Processes => &Ok(()),
            Need::Links if !of_clients => &self.node_links,
            Need::AllLinks if self.node_links.is_err() => &self.node_links,
            Need::Links | Need::AllLinks => &self.client_links,
            Need::Power => &self.power,
            Need::Space => &self.space,
            Need::Syncs => &self.disks,
            Need::Clocks => &self.clocks,
            Need::Threads => &self.threads,
        };
        support.clone().map_err(Cow::into_owned)
    }
}

/// Whether a fault of a plan names the clients.
pub(super) fn names_clients(fault: &Fault) -> bool {
    fault.targets().iter().any(|target| match target {
        Target::Nodes(nodes) => nodes.contains(&NodeId::CLIENTS),
        other => *other == Target::Clients,
    })
}

/// Whether a disruption affects links of clients.
pub(super) fn affects_clients(disruption: &Disruption) -> bool {
    matches!(disruption, Disruption::Links { links, .. } if links.iter().any(|link| Link::is_of_clients(*link)))
}

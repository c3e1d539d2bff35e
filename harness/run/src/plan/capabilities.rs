//! Which kinds of fault a world can inject.

use rashomon_core::{Disruption, Fault, FaultKind, Link, Need, NodeId, Shape, Target};
use rashomon_live::{FabricKind, program};

/// Why a world cannot inject some faults, and what can.
type Unsupported = &'static str;

/// Where a run happens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Environment {
    /// In virtual time.
    #[default]
    Simulation,
    /// As processes, connected by the fabric that the plan names.
    Processes,
}

/// What a world can break. Each field has the reason if it cannot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Capabilities {
    /// Messages between nodes pass the harness, which can drop and change them.
    node_links: Result<(), Unsupported>,
    /// So do the requests of clients and the replies.
    client_links: Result<(), Unsupported>,
    /// Nodes can lose what they have not synced.
    power: Result<(), Unsupported>,
    /// Disks can be full.
    space: Result<(), Unsupported>,
    /// Disks can be slow.
    disks: Result<(), Unsupported>,
    /// Clocks can be wrong.
    clocks: Result<(), Unsupported>,
}

impl Capabilities {
    /// The simulated world, which supports every fault of reference systems.
    pub(crate) const SIMULATION: Capabilities = Capabilities {
        node_links: Ok(()),
        client_links: Ok(()),
        power: Ok(()),
        space: Err("only the disk of a program can be full; a reference system has none of limited size"),
        disks: Ok(()),
        clocks: Ok(()),
    };

    /// Reference nodes as processes, whose messages to each other pass the relay.
    const LOOPBACK: Capabilities = Capabilities {
        client_links: Err(
            "on the loopback network, requests of clients do not pass the harness; they do with `--fabric tun`, and in a simulation",
        ),
        ..Capabilities::SIMULATION
    };

    /// Programs on the loopback network, which talk to each other directly.
    const PROGRAMS: Capabilities = Capabilities {
        node_links: Err(
            "on the loopback network, messages between programs do not pass the harness; they do with `--fabric tun`",
        ),
        ..Capabilities::LOOPBACK
    };

    /// What can be broken there. `program` says whether the nodes run a program that a system file describes.
    pub(crate) fn of(environment: Environment, fabric: FabricKind, program: bool) -> Capabilities {
        let on_loopback =
            if program { Capabilities::PROGRAMS.on_this_machine() } else { Capabilities::LOOPBACK };
        match (environment, fabric) {
            (Environment::Simulation, _) => Capabilities::SIMULATION,
            (Environment::Processes, FabricKind::Loopback) => on_loopback,
            (Environment::Processes, FabricKind::Tun) => {
                Capabilities { node_links: Ok(()), client_links: Ok(()), ..on_loopback }
            }
        }
    }

    /// Programs have real disks and clocks. What can be done to those depends on the machine.
    fn on_this_machine(self) -> Capabilities {
        // A plan is checked once or twice in a process.
        let checked = |result: Result<(), String>| result.map_err(|reason| &*reason.leak());
        let own_disks = checked(program::check_own_disks());
        Capabilities {
            power: own_disks,
            space: own_disks,
            disks: checked(program::check_slow_disks()),
            clocks: checked(program::check_clocks()),
            ..self
        }
    }

    /// Whether the world can inject faults of this kind. `of_clients` says whether they affect the links of clients.
    pub(crate) fn supports(&self, kind: FaultKind, of_clients: bool) -> Result<(), Unsupported> {
        match kind.spec().needs {
            Need::Processes => Ok(()),
            Need::Links if of_clients => self.client_links,
            Need::Links => self.node_links,
            Need::AllLinks => self.node_links.and(self.client_links),
            Need::Power => self.power,
            Need::Space => self.space,
            Need::Syncs => self.disks,
            Need::Clocks => self.clocks,
        }
    }
}

/// Whether a fault of a plan names the clients.
pub(super) fn names_clients(fault: &Fault) -> bool {
    match (fault, fault.target()) {
        (Fault::Partition { shape: Shape::Groups(groups) }, _) => groups.concat().contains(&NodeId::CLIENTS),
        (_, Some(Target::Nodes(nodes))) => nodes.contains(&NodeId::CLIENTS),
        (_, target) => target == Some(Target::Clients),
    }
}

/// Whether a disruption affects links of clients.
pub(super) fn affects_clients(disruption: &Disruption) -> bool {
    matches!(disruption, Disruption::Links { links, .. } if links.iter().any(|link| Link::is_of_clients(*link)))
}

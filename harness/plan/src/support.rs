//! Whether a kind of fault is possible, and why not.
//!
//! [`Cluster::obstacles`] has all the rules. Defaults leave out a fault with any obstacle, and a user may
//! name one whose obstacles are mild.

use rashomon_core::{DataLoss, Family, FaultKind, NodeId, Roles, RuledOut};

use crate::capabilities::Capabilities;
use crate::{System, registry};

/// A system of some size in a world.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cluster<'a> {
    pub(crate) system: &'a System,
    pub(crate) nodes: u16,
    pub(crate) world: &'a Capabilities,
}

/// What a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Some nodes, or the links between them.
    Nodes,
    /// Any nodes, perhaps all at once.
    AnyNodes,
    /// The links of clients.
    Clients,
}

/// What stands against a fault, from the hardest to the mildest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// No role has such a fault.
    System,
    /// The machine, the user or the network cannot inject it.
    World,
    /// It has nothing to act on, such as a second node or a disk.
    Cluster,
    /// The system does not promise to survive it. An experiment may still have it.
    Unpromised,
    /// It could reveal no bug. The user may still name it.
    Pointless,
}

#[derive(Clone, Debug)]
pub(crate) struct Obstacle {
    pub(crate) cause: Cause,
    pub(crate) reason: String,
}

impl Cluster<'_> {
    /// The nodes, in order.
    pub(crate) fn ids(self) -> Vec<NodeId> {
        self.system.node_ids(self.nodes)
    }

    /// All reasons against a fault, the hardest first.
    pub(crate) fn obstacles(self, kind: FaultKind, reach: Reach) -> Vec<Obstacle> {
        let Cluster { system, nodes, world } = self;
        let (name, spec) = (&system.name, kind.spec());
        let is_small = nodes < system.min_nodes(kind);
        // A program for Maelstrom need not say that it stores its state. A user who names a fault says so.
        let may_be_durable = system.conventions().has_gentle_defaults;
        let mut all = Vec::new();
        let mut add = |cause, reason: String| all.push(Obstacle { cause, reason });
        if let Some(reason) = lacking_role(kind, system, world) {
            add(Cause::System, reason);
        }
        if let Err(reason) = world.supports(kind, reach == Reach::Clients) {
            add(Cause::World, reason);
        }
        if kind.is_link() && reach != Reach::Clients && is_small {
            add(Cause::Cluster, format!("{kind} needs at least two nodes"));
        }
        if kind == FaultKind::Membership && !system.membership {
            let need = "a system that can change its members while it runs";
            add(Cause::Cluster, format!("membership needs {need}; those of {name} are fixed"));
        }
        if kind == FaultKind::Membership && is_small {
            add(
                Cause::Cluster,
                "membership needs at least three nodes: one leaves, and a majority stays".into(),
            );
        }
        if (spec.family == Family::Disk || spec.destroys != DataLoss::None) && !system.durable {
            add(
                if may_be_durable { Cause::Pointless } else { Cause::Cluster },
                format!("{kind} needs a system that stores its state on disk; {name} does not"),
            );
        }
        if let Some((_, reason)) = system.ruled_out.iter().find(|(other, _)| *other == RuledOut::Fault(kind))
        {
            add(Cause::Unpromised, format!("{name} does not promise to survive `{kind}`: {reason}"));
        }
        let roles = || Roles::assign(&system.roles, &self.ids());
        if kind.wipes_disk() && (is_small || !roles().is_ok_and(|roles| !roles.wipeable().is_empty())) {
            let hint = if system.kind.is_program() {
                " with this number of nodes; see `survives-wipes`"
            } else {
                ""
            };
            add(Cause::Unpromised, format!("no role of {name} promises to survive a wipe{hint}"));
        }
        // Without a disk, a kill loses what clients have written, and that is no bug.
        if kind.ends_process() && !system.durable && system.has_workload() {
            let loses_all =
                system.kind.is_program() && !may_be_durable && (nodes == 1 || reach == Reach::AnyNodes);
            let advice = "a script can target a part of a cluster";
            let reason =
                format!("{kind} would lose the data of {name}, which has `durable = false`; {advice}");
            add(if loses_all { Cause::Unpromised } else { Cause::Pointless }, reason);
        }
        if kind == FaultKind::Duplicate && system.conventions().has_gentle_defaults {
            add(Cause::Pointless, "Maelstrom's network delivers no message twice".into());
        }
        if is_small {
            add(Cause::Pointless, format!("{kind} needs more nodes to reveal a bug"));
        }
        all
    }

    /// Whether a default, or a word such as `all`, includes this fault.
    pub(crate) fn is_possible(self, kind: FaultKind) -> bool {
        self.obstacles(kind, Reach::Nodes).is_empty()
    }

    /// Checks a fault that is named.
    pub(crate) fn allows(self, kind: FaultKind, reach: Reach) -> Result<(), String> {
        let mild = if self.world.is_experiment { Cause::Unpromised } else { Cause::Pointless };
        match self.obstacles(kind, reach).into_iter().find(|obstacle| obstacle.cause < mild) {
            Some(Obstacle { cause: Cause::World, reason }) => {
                let links = if reach == Reach::Clients { " on links of clients" } else { "" };
                Err(format!("{kind}{links} cannot be injected: {reason}"))
            }
            Some(Obstacle { reason, .. }) => Err(reason),
            None => Ok(()),
        }
    }
}

/// Whether a fault could reveal a bug in a system of this size, if it could be injected.
pub(crate) fn suits(kind: FaultKind, system: &System, nodes: u16) -> bool {
    let cluster = Cluster { system, nodes, world: &Capabilities::simulation() };
    cluster.obstacles(kind, Reach::Nodes).iter().all(|obstacle| obstacle.cause <= Cause::World)
}

/// Why no role of the system has this kind of fault, if none has.
fn lacking_role(kind: FaultKind, system: &System, world: &Capabilities) -> Option<String> {
    let (program, custom) = (system.kind.external(), &system.declared.custom_faults);
    if (world.refusals.is_some() || system.declared.refusals.is_some()) && !kind.is_custom() {
        // The world decides about all other built-in faults.
        let is_replaced = custom.iter().any(|own| own.name() == kind.name());
        return is_replaced.then(|| format!("[faults.{kind}] replaces the built-in fault"));
    }
    if system.roles.iter().any(|role| role.operational_faults.contains(&kind)) {
        let upgraded = program.filter(|_| kind == FaultKind::RollingUpgrade)?;
        return upgraded.check_upgrade().err().map(|error| error.to_string());
    }
    Some(match kind {
        FaultKind::Custom(name) => {
            let known = FaultKind::builtin_names().chain(custom.iter().map(FaultKind::name));
            registry::unknown("fault", name.as_str(), known)
        }
        _ if program.is_some() && system.roles.iter().all(|role| !role.faults) => only_custom(kind),
        FaultKind::RollingUpgrade if program.is_some() => {
            format!("{kind} needs `upgrade-to` in the system file, with the name of a variant")
        }
        FaultKind::Membership if program.is_some() => format!("{kind} needs a role with `join` and `leave`"),
        _ if kind.is_connection() && system.conventions().uses_pipes => {
            format!("{kind} needs TCP, and the nodes of {} use pipes", system.name)
        }
        _ if kind.is_connection() => format!("{kind} needs TCP, and the nodes of {} use UDP", system.name),
        _ if kind.is_operational() => {
            format!("{kind} is a fault of programs, and {} is a reference system", system.name)
        }
        _ => return None,
    })
}

pub(crate) fn only_custom(kind: FaultKind) -> String {
    format!("{kind} cannot be injected: without `find` and `start`, `hosts` have only the faults in [faults]")
}

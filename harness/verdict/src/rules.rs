//! The part of a plan that a verdict depends on.
//!
//! It is stored with the facts of a run. Building the plan again would need the system file, its environment
//! and its images, and could execute commands.

use std::time::Duration;

use rashomon_checkers::isolation::Level;
use rashomon_core::{
    AnyProbe, FaultKind, FaultName, Invariant, NodeId, NodeNames, Origin, Role, RoleInfo, Roles,
};
use rashomon_plan::{Availability, Conventions, KnownEntry, Plan};
use serde::{Deserialize, Serialize};

use crate::Record;
use crate::recovery::Share;

/// What a run is checked against.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property of the plan")]
pub struct Rules {
    /// What decides whether a failure is tolerated.
    pub guarantees: Guarantees,
    /// The names of the checkers of the history.
    pub checkers: Vec<String>,
    /// The isolation level to check. `None` means the strongest.
    pub isolation: Option<Level>,
    /// The lease of locks, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
    /// The findings that the user has accepted.
    pub known: Vec<KnownEntry>,
    /// The invariants that were checked.
    pub(crate) invariants: Vec<InvariantInfo>,
    /// The names of the system's other invariants. They need a simulation, or timely nodes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) skipped_invariants: Vec<String>,
    pub(crate) settle: Duration,
    /// The share of errors that the system file declares.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) expected_errors: Option<Share>,
    /// The time limit, if the user has set it and the clients should stop there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) time_limit: Option<Duration>,
    /// Whether the times that the user has set count active time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) stretch: bool,
    pub(crate) is_program: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) speaks_maelstrom: bool,
    pub(crate) is_durable: bool,
    /// Whether a fault or a scenario may end a process.
    pub(crate) may_restart: bool,
    /// Whether the nodes are pods, or run on other hosts.
    pub(crate) has_remote_nodes: bool,
    pub(crate) has_clients: bool,
    pub(crate) has_custom_workload: bool,
    pub(crate) has_named_trials: bool,
    /// The kinds of fault in the plan.
    pub kinds: Vec<FaultKind>,
    /// The names of the custom kinds among them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) custom_faults: Vec<FaultName>,
    /// The name of each role, and the number of its nodes.
    pub(crate) roles: Vec<(String, u16)>,
    pub(crate) names: NodeNames,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct InvariantInfo {
    pub(crate) name: String,
    pub(crate) promise: String,
    /// Whether the invariant looks at the states of the nodes after a recovery, and not at probes.
    pub(crate) needs_recovery: bool,
}

impl Rules {
    /// The rules of a plan, without `[[known]]` entries.
    pub fn of(plan: &Plan, checkers: &[&str], invariants: &[Invariant<AnyProbe>]) -> Rules {
        let system = &plan.system;
        let kinds = Vec::from_iter(plan.kinds());
        let roles = plan.roles();
        Rules {
            guarantees: Guarantees::of(plan),
            checkers: checkers.iter().copied().map(str::to_owned).collect(),
            isolation: plan.isolation,
            lease_ms: plan.mix.lease_ms(),
            known: Vec::new(),
            invariants: invariants
                .iter()
                .map(|one| InvariantInfo {
                    name: one.name.to_owned(),
                    promise: one.promise.to_owned(),
                    needs_recovery: one.needs_recovery(),
                })
                .collect(),
            skipped_invariants: system
                .invariants()
                .iter()
                .filter(|one| invariants.iter().all(|checked| checked.name != one.name))
                .map(|one| one.name.to_owned())
                .collect(),
            settle: system.settle,
            expected_errors: system.declared.expected_errors,
            // The clients of a measured run go on until the system has recovered.
            time_limit: (plan.clocks.is_time_limit_set && plan.measure.is_none()).then_some(plan.time_limit),
            stretch: plan.clocks.stretch,
            is_program: system.kind.is_program(),
            speaks_maelstrom: system.declared.speaks_maelstrom,
            is_durable: system.durable,
            may_restart: !plan.scenarios.is_empty()
                || kinds.iter().any(|kind| kind.ends_process() || kind.is_custom() || kind.is_connection()),
            has_remote_nodes: plan.is_exclusive(),
            has_clients: plan.has_clients(),
            has_custom_workload: plan.custom_workload().is_some(),
            has_named_trials: plan.has_named_trials(),
            custom_faults: kinds
                .iter()
                .filter_map(|kind| if let FaultKind::Custom(name) = kind { Some(*name) } else { None })
                .collect(),
            kinds,
            roles: roles.iter().map(|(role, nodes)| (role.name.clone(), nodes.len() as u16)).collect(),
            names: system.names(),
        }
    }

    /// The rules for the history alone, for its header. `plan` is the one that these rules come from.
    pub fn origin(&self, plan: &Plan) -> Origin {
        Origin {
            workload: Some(plan.workload.clone()),
            checkers: Some(self.checkers.clone()),
            isolation: self.isolation.map(|level| level.to_string()),
            lease_ms: self.lease_ms,
        }
    }

    /// Adds the custom faults that were injected although the plan does not list them.
    pub fn add_custom_faults(&mut self, record: &Record) {
        for fault in &record.faults {
            if let FaultKind::Custom(name) = fault.kind
                && !self.custom_faults.contains(&name)
            {
                self.custom_faults.push(name);
            }
        }
    }

    /// Whether a `[[known]]` entry may accept an anomaly of this name, or of any name for `None`. `has_fault`
    /// says which kinds of fault can have preceded the anomaly.
    ///
    /// A run goes on after such an anomaly. Only the finished run shows whether the entry's other conditions
    /// hold.
    pub fn may_be_known(&self, anomaly: Option<&str>, has_fault: impl Fn(FaultKind) -> bool) -> bool {
        self.known
            .iter()
            .any(|entry| anomaly.is_none_or(|name| entry.names(name)) && entry.fault.is_none_or(&has_fault))
    }

    pub(crate) fn conventions(&self) -> Conventions {
        Conventions::of(self.speaks_maelstrom)
    }

    /// The nodes, in order.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        let count = self.roles.iter().map(|(_, count)| *count).fold(0, u16::saturating_add);
        self.conventions().first_node.and_following(count)
    }

    /// The roles of the nodes, if the system is an external program.
    pub(crate) fn program_roles(&self) -> Option<Roles> {
        if !self.is_program {
            return None;
        }
        let role = |(name, count): &(String, u16)| Role {
            name: name.clone(),
            at_least: *count,
            at_most: *count,
            ..RoleInfo::new("", "").into()
        };
        let roles: Vec<Role> = self.roles.iter().map(role).collect();
        Roles::assign(&roles, &self.nodes()).ok()
    }
}

/// What a system promises, apart from its deadlines and its consistency model.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property of the plan")]
pub struct Guarantees {
    /// Whether the system is a black box. Its timers may then use the wall clock, and a fault may not affect
    /// it.
    pub is_black_box: bool,
    /// Whether a run is valid even if no fault finds anything to affect, as in some exercises of Maelstrom.
    pub may_avoid_faults: bool,
    /// Whether the run repeats an inconclusive one. It only has to show whether the failure comes again, so
    /// its faults need no effect either.
    pub is_control_run: bool,
    /// Whether `--only` has selected some trials. A kind of fault may then have no effect, because it hits
    /// only idle services.
    pub is_selection: bool,
    /// The fraction of operations that must succeed.
    pub availability: Option<f64>,
    /// How long the system may need to recover from a fault and to settle.
    pub recovery_time: Duration,
}

impl Guarantees {
    /// The guarantees of the plan's system.
    pub fn of(plan: &Plan) -> Guarantees {
        Guarantees {
            is_black_box: plan.system.kind.is_black_box(),
            may_avoid_faults: plan.system.conventions().may_avoid_faults,
            is_control_run: false,
            is_selection: !plan.selected_trials().is_empty(),
            availability: plan.availability.map(Availability::fraction),
            recovery_time: plan.system.recovery.timeout.saturating_add(plan.system.settle),
        }
    }
}

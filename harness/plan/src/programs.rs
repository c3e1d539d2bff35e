//! What an external program adds to a plan: its tests, its workloads, its faults and the limits of its roles.

use rashomon_core::{DataLoss, FabricKind, FaultKind, Roles, Target, TestCommand};

use crate::capabilities::Capabilities;
use crate::support::only_custom;
use crate::{CustomWorkloadInfo, Plan, PlanError, System, ValueCodec, registry};

impl Plan {
    /// The file, line and key of a command of `[tests]`, if the system file has that command.
    pub fn test_command(&self, command: TestCommand) -> Option<&str> {
        let mut commands = self.system.declared.test_commands.iter();
        commands.find(|(own, _)| *own == command).map(|(_, place)| place.as_str())
    }

    /// The workload, if a system file defines it.
    pub fn custom_workload(&self) -> Option<&CustomWorkloadInfo> {
        self.system.declared.custom_workloads.iter().find(|workload| workload.name == self.workload)
    }

    /// Whether the workload has rules of its own, which may let a healthy system refuse any request.
    pub fn has_custom_rules(&self) -> bool {
        self.custom_workload().is_some_and(|workload| workload.has_rules)
    }

    /// Whether no checker examines the data in replies. That is true of the workload `recovery`, and of the
    /// empty workload of a system file that has only `[tests]`.
    pub fn is_unchecked(&self) -> bool {
        self.custom_workload().is_some_and(|workload| !workload.has_rules)
    }

    /// Whether the harness sends requests itself. Otherwise only `[tests]` does, or there are none.
    pub fn has_clients(&self) -> bool {
        self.system.has_workload() && self.custom_workload().is_none_or(|workload| workload.has_operations)
    }

    /// The encoding of values, if the program has a `value-size` that applies to the workload.
    pub fn value_size(&self) -> Option<&dyn ValueCodec> {
        self.system.kind.external()?.value_codec(&self.workload)
    }

    /// Whether the system file allows some faults to lose acknowledged writes.
    pub fn allows_lost_writes(&self) -> bool {
        self.system.declared.allows_lost_writes
    }

    /// The checkers that replace `names` if the system file says that locks end with their node.
    pub fn lock_checkers(&self, names: &[&str]) -> Option<&'static [&'static str]> {
        match names {
            _ if !self.system.declared.locks_end_with_node => None,
            ["linearizable-mutex", "free-locks", "stats", "availability"] => {
                Some(&["ephemeral-mutex", "free-locks", "stats", "availability"])
            }
            ["linearizable-fenced-mutex", "free-locks", "stats", "availability"] => {
                Some(&["ephemeral-fenced-mutex", "free-locks", "stats", "availability"])
            }
            _ => None,
        }
    }

    /// Whether this plan has a fault that the system file allows to lose acknowledged writes.
    pub fn may_lose_writes(&self) -> bool {
        self.allows_lost_writes()
            && (!self.scenarios.is_empty()
                || self.kinds().iter().any(|kind| kind.spec().destroys == DataLoss::Unsynced))
    }

    /// Whether the nodes are programs on this machine that talk to each other directly. They get no network
    /// faults, and may have the same ports as those of another run.
    pub fn bypasses_harness(&self) -> bool {
        self.fabric == FabricKind::Loopback && !self.system.has_whole_messages()
    }

    /// Whether all runs of the plan use the same cluster, so that only one can run at a time.
    pub fn is_exclusive(&self) -> bool {
        self.system.declared.is_exclusive
    }

    /// Refuses a test of pods whose cluster allows none of the wanted faults.
    pub(crate) fn check_any_fault(&self) -> Result<(), PlanError> {
        match self.impossible_faults.first() {
            Some(fault) if self.system.declared.has_pods && self.kinds().is_empty() => Err(
                PlanError::of_flags(format!("no fault can be injected. {}: {}", fault.kind, fault.reason)),
            ),
            _ => Ok(()),
        }
    }
}

/// Checks that `preempt` can hold a thread before each of these system calls.
pub(super) fn can_hold(calls: &[String], world: &Capabilities) -> Result<(), String> {
    let known = (world.machine.holdable_calls)();
    match calls.iter().find(|call| !known.contains(&call.as_str())) {
        Some(call) => Err(registry::unknown("call", call, known)),
        None => Ok(()),
    }
}

/// Checks that each node that a fault names supports this kind of fault. Only the roles of programs differ in
/// that.
pub(super) fn supports_at(
    kind: FaultKind,
    targets: &[Target],
    system: &System,
    nodes: u16,
) -> Result<(), String> {
    let roles = Roles::assign(&system.roles, &system.node_ids(nodes)).map_err(|error| error.0)?;
    if !system.kind.is_program() {
        return Ok(());
    }
    let named = targets.iter().flat_map(|target| match target {
        Target::Nodes(nodes) => nodes,
        other => other.role().map_or_default(|role| roles.nodes(role)),
    });
    named.filter_map(|node| roles.of(*node)).try_for_each(|role| match kind {
        _ if role.operational_faults.contains(&kind) => Ok(()),
        FaultKind::Custom(_) => Err(format!("{kind} is no fault of the role {}", role.name)),
        // A role whose processes the harness starts supports `stop`, and all other built-in faults.
        _ if role.operational_faults.contains(&FaultKind::Stop) => Ok(()),
        _ => Err(only_custom(kind)),
    })
}

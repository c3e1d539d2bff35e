//! What an external program adds to a plan: its tests, its workloads, its faults and the limits of its roles.

use std::sync::Arc;

use rashomon_core::{DataLoss, FaultKind, NodeId, Roles, Target, TestCommand};

use super::external::{CustomWorkloadInfo, ValueCodec};
use super::{Capabilities, ExternalProgram, Machine, Plan, PlanError, PlanFile};
use crate::{System, registry};

impl Plan {
    /// The file, line and key of a command of `[tests]`, if the system file has that command.
    pub fn test_command(&self, command: TestCommand) -> Option<&str> {
        self.system.kind.external()?.test_command(command)
    }

    /// The workload, if a system file defines it.
    pub fn custom_workload(&self) -> Option<&dyn CustomWorkloadInfo> {
        self.system.kind.external()?.custom_workload(&self.workload)
    }

    /// Whether the workload has rules of its own, which may let a healthy system refuse any request.
    pub fn has_custom_rules(&self) -> bool {
        self.custom_workload().is_some_and(CustomWorkloadInfo::has_rules)
    }

    /// Whether no checker examines the data in replies. That is true of the workload `recovery`, and of the
    /// empty workload of a system file that has only `[tests]`.
    pub fn is_unchecked(&self) -> bool {
        self.custom_workload().is_some_and(|workload| !workload.has_rules())
    }

    /// Whether the harness sends requests itself. Otherwise only `[tests]` does, or there are none.
    pub fn has_clients(&self) -> bool {
        self.system.has_workload() && self.custom_workload().is_none_or(CustomWorkloadInfo::has_operations)
    }

    /// The encoding of values, if the program has a `value-size` that applies to the workload.
    pub fn value_size(&self) -> Option<&dyn ValueCodec> {
        self.system.kind.external()?.value_codec(&self.workload)
    }

    /// Whether the system file allows some faults to lose acknowledged writes.
    pub fn allows_lost_writes(&self) -> bool {
        self.system.kind.external().is_some_and(ExternalProgram::allows_lost_writes)
    }

    /// The checkers that replace `names` if the system file says that locks end with their node.
    pub fn lock_checkers(&self, names: &[&str]) -> Option<&'static [&'static str]> {
        match names {
            _ if !self.system.kind.external()?.locks_end_with_node() => None,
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
}

/// Returns the `given` system if there is one. Otherwise `name` is the path of a system file, or the name of
/// a registered system.
pub(super) fn find_system(
    name: &str,
    given: Option<Arc<System>>,
    asked: &PlanFile,
    machine: Machine,
    wrong: impl Fn(&str, String) -> PlanError,
) -> Result<Arc<System>, PlanError> {
    let system = match given {
        Some(system) => system,
        None if registry::is_program(name) => Arc::new((machine.read_program)(name, &asked.settings)?),
        None => {
            let unknown = || {
                if std::path::Path::new(name).is_file() {
                    format!("`{name}` is no system file, since its name does not end in .toml, .yaml or .yml")
                } else {
                    registry::unknown("system", name, registry::names())
                }
            };
            let system = registry::system(name).map_err(|_| wrong(name, unknown()))?;
            Arc::new(if asked.black_box { System::black_box(&system) } else { system.into() })
        }
    };
    if let Some(program) = system.kind.external() {
        program.installed()?;
    } else if !asked.settings.is_empty() {
        let reason = format!("{name} has no system file with `settings`; its plan takes `options`");
        return Err(PlanError::of_flags(reason));
    }
    Ok(system)
}

/// Checks that at least one role of the system supports this kind of fault.
pub(super) fn supports(kind: FaultKind, system: &System) -> Result<(), String> {
    let program = system.kind.external();
    if let Some(program) = program.filter(|program| program.refusals().is_some())
        && !kind.is_custom()
    {
        // The capabilities of the world decide about all other built-in faults.
        let is_replaced = program.custom_faults().iter().any(|own| own.name() == kind.name());
        return if is_replaced {
            Err(format!("[faults.{kind}] replaces the built-in fault"))
        } else {
            Ok(())
        };
    }
    if system.roles.iter().any(|role| role.operational_faults.contains(&kind)) {
        if kind == FaultKind::RollingUpgrade
            && let Some(upgrade) = program.and_then(ExternalProgram::upgrade)
        {
            upgrade.installed().map_err(|error| error.to_string())?;
        }
        return Ok(());
    }
    match kind {
        FaultKind::Custom(name) => {
            let custom = program.map_or_default(ExternalProgram::custom_faults);
            let known = FaultKind::builtin_names().chain(custom.iter().map(FaultKind::name));
            Err(registry::unknown("fault", name.as_str(), known))
        }
        _ if program.is_some() && system.roles.iter().all(|role| !role.faults) => Err(only_custom(kind)),
        FaultKind::RollingUpgrade if program.is_some() => {
            Err(format!("{kind} needs `upgrade-to` in the system file, with the name of a variant"))
        }
        FaultKind::Membership if program.is_some() => {
            Err(format!("{kind} needs a role with `join` and `leave`"))
        }
        _ if kind.is_connection() => {
            Err(format!("{kind} needs TCP, and the nodes of {} use UDP", system.name))
        }
        _ if kind.is_operational() => {
            Err(format!("{kind} is a fault of programs, and {} is a reference system", system.name))
        }
        _ => Ok(()),
    }
}

/// Checks that `preempt` can hold a thread before each of these system calls.
pub(super) fn can_hold(calls: &[String], world: &Capabilities) -> Result<(), String> {
    let known = (world.holdable_calls)();
    match calls.iter().find(|call| !known.contains(&call.as_str())) {
        Some(call) => Err(registry::unknown("call", call, known)),
        None => Ok(()),
    }
}

/// Refuses a test of pods whose cluster allows none of the wanted faults.
pub(super) fn check_any_fault(plan: &Plan) -> Result<(), PlanError> {
    let has_pods = plan.system.kind.external().is_some_and(ExternalProgram::has_pods);
    match plan.impossible_faults.first() {
        Some(fault) if has_pods && plan.kinds().is_empty() => {
            Err(PlanError::of_flags(format!("no fault can be injected. {}: {}", fault.kind, fault.reason)))
        }
        _ => Ok(()),
    }
}

fn only_custom(kind: FaultKind) -> String {
    format!("{kind} cannot be injected: without `find` and `start`, `hosts` have only the faults in [faults]")
}

/// Checks that each node that a fault names supports this kind of fault. Only the roles of programs differ in
/// that.
pub(super) fn supports_at(
    kind: FaultKind,
    targets: &[Target],
    system: &System,
    nodes: u16,
) -> Result<(), String> {
    let roles = Roles::assign(&system.roles, &NodeId::first(nodes)).map_err(|error| error.0)?;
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

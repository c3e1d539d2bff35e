//! What a system file adds to a plan: its `[defaults]`, its faults, and the limits of its roles.

use std::sync::Arc;

use rashomon_core::{DataLoss, Disruption, FaultKind, NodeId, Roles, Target, TestCommand, Value};
use rashomon_live::FabricKind;
use rashomon_system_file::{CommandTemplate, Durable, PlanDefault, Program};
use serde_json::json;

use super::schema::WITHOUT_DEFAULT;
use super::{Environment, Faults, Nemesis, Plan, PlanError, PlanFile, overlay, parse_kinds, plain};
use crate::{System, registry};

impl Plan {
    /// A command of the system file's `[tests]`.
    pub(crate) fn test_command(&self, command: TestCommand) -> Option<&CommandTemplate> {
        self.system.kind.program()?.tests.as_ref()?.command(command)
    }

    /// Whether the harness sends requests itself. Otherwise only `[tests]` does.
    pub fn has_clients(&self) -> bool {
        crate::custom::of(self).is_none_or(|(_, workload)| !workload.operations.is_empty())
    }

    /// Whether the system file allows some faults to lose acknowledged writes.
    pub(crate) fn allows_lost_writes(&self) -> bool {
        self.system.kind.program().is_some_and(|program| matches!(program.durable, Durable::ProcessCrash(_)))
    }

    /// Whether this plan has such a fault.
    pub(crate) fn may_lose_writes(&self) -> bool {
        self.allows_lost_writes()
            && (!self.scenarios.is_empty()
                || self.kinds().iter().any(|kind| kind.spec().destroys == DataLoss::Unsynced))
    }
}

/// The system of that name, or the program that this file describes.
pub(super) fn find_system(
    name: &str,
    program: Option<Arc<System>>,
    asked: &PlanFile,
    wrong: impl Fn(&str, String) -> PlanError,
) -> Result<Arc<System>, PlanError> {
    if registry::is_program(name) {
        let system =
            program.map_or_else(|| registry::read_program(name, &asked.settings).map(Arc::new), Ok)?;
        system.kind.program().map(Program::installed).transpose()?;
        return Ok(system);
    }
    let system = registry::system(name)
        .map_err(|_| wrong(name, registry::unknown("system", name, registry::names())))?;
    Ok(Arc::new(if asked.black_box { System::black_box(&system) } else { system.into() }))
}

/// Fills in the unset fields of a plan from the system file, if there is one.
pub(super) fn complete(
    mut asked: PlanFile,
    system: &System,
    faults: &mut Faults,
) -> Result<PlanFile, PlanError> {
    let refuse = |reason: &str| Err(PlanError::of_flags(format!("{} {reason}", system.name)));
    let Some(program) = system.kind.program() else {
        return if asked.settings.is_empty() {
            Ok(asked)
        } else {
            refuse("has no system file with `settings`; its plan takes `options`")
        };
    };
    let (custom, mut interval) = (program.custom_faults(), None);
    for default in &program.defaults {
        let wrong = |reason: String| error(default, &reason);
        let value = match (default.name.as_str(), &default.value) {
            (name, _) if WITHOUT_DEFAULT.contains(&name) => {
                return Err(wrong("it cannot have a default".to_owned()));
            }
            ("nemesis-interval", time) => {
                interval = humantime_serde::deserialize(time).map_err(|error| wrong(error.to_string()))?;
                continue;
            }
            ("nemesis", kinds @ (Value::String(_) | Value::Array(_))) => {
                let list =
                    parse_kinds(&list_text(kinds), &custom).map_err(|error| wrong(error.to_string()))?;
                if asked.nemesis.is_none() {
                    faults.kinds.get_or_insert(list);
                }
                continue;
            }
            (_, value) => value.clone(),
        };
        let field = serde_json::from_str(&json!({ "version": 1, &default.name: value }).to_string());
        asked = overlay(field.map_err(|error| wrong(plain(&error.to_string())))?, asked);
    }
    if faults.kinds.is_some()
        || asked
            .nemesis
            .as_ref()
            .is_none_or(|nemesis| matches!(nemesis, Nemesis::Random(random) if random.interval().is_none()))
    {
        faults.interval = faults.interval.or(interval);
    }
    let has_clients = program.custom_workloads.iter().all(|workload| !workload.operations.is_empty());
    let has_scenarios = !asked.scenarios.is_empty() || [asked.liveness, asked.failover].contains(&Some(true));
    if !has_clients && (has_scenarios || asked.measure.is_some()) {
        return refuse("has only [tests]; scenarios and measurements need the requests of a [client]");
    }
    if let Some(nemesis) = &mut asked.nemesis {
        prefer_custom(nemesis, &custom);
    }
    if !program.capabilities().tun && *asked.fabric.get_or_insert(FabricKind::Loopback) == FabricKind::Tun {
        return refuse("has `hosts`, which cannot be reached from the tun fabric");
    }
    if !program.capabilities().loopback && faults.environment == Environment::Processes {
        if *asked.fabric.get_or_insert(FabricKind::Tun) != FabricKind::Tun {
            return refuse("has images, which run only on the tun fabric");
        }
        if let Err(error) = rashomon_live::check_tun(program.has_user()) {
            return refuse(&format!("has images, which need the tun fabric: {error}; see `rashomon doctor`"));
        }
    }
    if faults.environment == Environment::Simulation && !program.custom_workloads.is_empty() {
        return refuse("is a program; only reference systems can be simulated");
    }
    Ok(asked)
}

/// A string or an array of faults, in the form that `--nemesis` takes.
fn list_text(kinds: &Value) -> String {
    match kinds {
        Value::String(text) => text.clone(),
        Value::Array(names) if names.is_empty() => "none".to_owned(),
        Value::Array(names) => names.iter().map(list_text).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

/// A fault of `hosts` may have the name of a built-in one.
fn prefer_custom(nemesis: &mut Nemesis, custom: &[FaultKind]) {
    let own = |kind: FaultKind| custom.iter().copied().find(|own| own.name() == kind.name()).unwrap_or(kind);
    match nemesis {
        Nemesis::Random(random) => random.kinds.iter_mut().for_each(|kind| *kind = own(*kind)),
        Nemesis::Recorded(faults) => {
            for fault in faults {
                if let Disruption::Operational { kind, .. } = &mut fault.disruption {
                    *kind = own(*kind);
                }
            }
        }
        Nemesis::Script(_) => {}
    }
}

fn error(default: &PlanDefault, reason: &str) -> PlanError {
    PlanError { reason: format!("`{}`: {reason}", default.name), ..default.place.clone().into() }
}

/// Attributes an error without a line number to the default that contains `token`, unless `asked` sets that
/// field.
pub(super) fn locate(cause: PlanError, token: &str, system: &System, asked: &PlanFile) -> PlanError {
    let (token, asked) = (token.split('#').next().unwrap_or_default().trim_matches('"'), json!(asked));
    let has_token = |default: &&PlanDefault| {
        cause.line.is_none()
            && asked[&default.name].is_null()
            && (default.name == token || default.value.to_string().contains(token))
    };
    let default = system.kind.program().and_then(|program| program.defaults.iter().find(has_token));
    default.map(|default| error(default, &cause.reason)).unwrap_or(cause)
}

/// Checks that some role of a system can have a kind of fault.
pub(super) fn supports(kind: FaultKind, system: &System) -> Result<(), String> {
    let program = system.kind.program();
    if system.roles.iter().any(|role| role.operational_faults.contains(&kind)) {
        let upgrade = program
            .and_then(|program| program.upgrade.as_ref())
            .filter(|_| kind == FaultKind::RollingUpgrade);
        return upgrade
            .map_or(Ok(()), |upgrade| upgrade.installed().map(drop).map_err(|error| error.to_string()));
    }
    match kind {
        FaultKind::Custom(name) => {
            let custom = program.map(Program::custom_faults).unwrap_or_default();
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

fn only_custom(kind: FaultKind) -> String {
    format!("{kind} cannot be injected: the only faults of `hosts` are those in [faults]")
}

/// Checks that the program nodes that a fault targets support the fault.
pub(super) fn supports_at(
    kind: FaultKind,
    target: Option<Target>,
    system: &System,
    nodes: u16,
) -> Result<(), String> {
    let roles = Roles::assign(&system.roles, &NodeId::first(nodes)).map_err(|error| error.0)?;
    let named = match target.filter(|_| system.kind.is_program()) {
        Some(Target::Nodes(nodes)) => nodes,
        Some(Target::Role(role)) => roles.nodes(&role).to_vec(),
        _ => Vec::new(),
    };
    named.into_iter().filter_map(|node| roles.of(node)).try_for_each(|role| match kind {
        FaultKind::Custom(_) if role.operational_faults.contains(&kind) => Ok(()),
        FaultKind::Custom(_) => Err(format!("{kind} is no fault of the role {}", role.name)),
        // The harness can stop exactly the roles that it starts.
        _ if role.operational_faults.contains(&FaultKind::Stop) => Ok(()),
        _ => Err(only_custom(kind)),
    })
}

//! Applies the `[defaults]` of a system file to a plan, and refuses plans that the described program cannot
//! run.

use rashomon_core::{Disruption, FabricKind, FaultKind, Map, Value};
use rashomon_results::store::SystemCopy;
use rashomon_results::store::migration::{REPLACED_KEYS, upgrade_default};
use rashomon_system_file::{PlanDefault, Program, ProgramError};
use serde_json::json;

use super::schema::WITHOUT_DEFAULT;
use crate::{Environment, Faults, Nemesis, PlanError, PlanFile, System, mixes, overlay, parse_kinds, plain};

impl From<ProgramError> for PlanError {
    fn from(error: ProgramError) -> PlanError {
        PlanError { origin: error.origin, line: error.line, reason: error.reason }
    }
}

/// Fills in the unset fields of a plan from the system file.
pub(super) fn complete(
    program: &Program,
    mut asked: PlanFile,
    system: &System,
    faults: &mut Faults,
) -> Result<PlanFile, PlanError> {
    let refuse = |reason: &str| Err(PlanError::of_flags(format!("{} {reason}", system.name)));
    let custom = program.custom_faults();
    let mut interval = None;
    for default in &defaults(program) {
        let wrong = |reason: String| error(default, &reason);
        if let Some((_, advice)) = REPLACED_KEYS.into_iter().find(|(key, _)| *key == default.name) {
            return Err(wrong(advice.to_owned()));
        }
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
            ("workload-options", Value::Object(options)) => {
                check_workload_options(options, system).map_err(wrong)?;
                default.value.clone()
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
        return refuse("has `hosts` or `pods`, which cannot be reached from the tun network");
    }
    if !program.capabilities().loopback && faults.environment == Environment::Processes {
        if *asked.fabric.get_or_insert(FabricKind::Tun) != FabricKind::Tun {
            return refuse("has images, which run only on the tun network");
        }
        if let Err(error) = (faults.machine.check_tun)(program.has_user()) {
            return refuse(&format!(
                "has images, which need the tun network: {error}; see `rashomon doctor`"
            ));
        }
    }
    Ok(asked)
}

/// The `[defaults]` of a program. Those in the copy of a run are converted, like all that a run has stored.
fn defaults(program: &Program) -> Vec<PlanDefault> {
    let folder = program.folder.path();
    let mut defaults = program.defaults.clone();
    if SystemCopy::contains(&folder) {
        for default in &mut defaults {
            (default.name, default.value) = upgrade_default(&folder, &default.name, &default.value);
        }
    }
    defaults
}

/// Refuses the default of an option that none of the program's workloads has, or that is out of range.
fn check_workload_options(options: &Map<String, Value>, system: &System) -> Result<(), String> {
    for (name, value) in options {
        let workload = system.workloads.iter().find(|workload| mixes::has_option(system, workload, name));
        let only = Map::from_iter([(name.clone(), value.clone())]);
        mixes::parse(&only, system, workload.unwrap_or(&system.workloads[0]))
            .map_err(|(_, reason)| reason)?;
    }
    Ok(())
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

/// Replaces built-in kinds of fault with the `custom` faults of the same name. A system file with `hosts` may
/// define its own `kill`, for example.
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

/// See [`ExternalProgram::locate_error`](crate::ExternalProgram::locate_error).
pub(super) fn locate(program: &Program, cause: PlanError, token: &str, asked: &PlanFile) -> PlanError {
    let token = token.split('#').next().unwrap_or_default().trim_matches('"');
    let asked = json!(asked);
    let has_token = |default: &&PlanDefault| {
        cause.line.is_none()
            && asked[&default.name].is_null()
            && (default.name == token || default.value.to_string().contains(token))
    };
    let default = program.defaults.iter().find(has_token);
    default.map(|default| error(default, &cause.reason)).unwrap_or(cause)
}

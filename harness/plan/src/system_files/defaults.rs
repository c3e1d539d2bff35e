//! Reads the `[defaults]` of a system file as layers of a request.

use std::sync::Arc;

use rashomon_core::generator::MixOption;
use rashomon_core::{FaultKind, Value};
use rashomon_results::store::SystemCopy;
use rashomon_results::store::migration::{REPLACED_KEYS, upgrade_default};
use rashomon_system_file::{PlanDefault, Program, ProgramError};
use serde_json::json;

use super::schema::WITHOUT_DEFAULT;
use crate::external::Defaults;
use crate::layers::{Layer, Place};
use crate::{LayerKind, PlanError, PlanFile, parse_kinds, plain, registry};

impl From<ProgramError> for PlanError {
    fn from(error: ProgramError) -> PlanError {
        PlanError { origin: error.origin, line: error.line, reason: error.reason }
    }
}

pub(super) fn of(program: &Program) -> Defaults {
    let custom = program.custom_faults();
    let layers = current(program).into_iter().map(|default| {
        check_fit(&default, program)?;
        layer(default, &custom).map(Arc::new)
    });
    match layers.collect() {
        Ok(layers) => Defaults { layers, error: None },
        Err(error) => Defaults { layers: Vec::new(), error: Some(error) },
    }
}

/// Refuses an option that none of the file's workloads has. A file may inherit such an option from a built-in
/// program, and the copy in a stored run may have one too.
fn check_fit(default: &PlanDefault, program: &Program) -> Result<(), PlanError> {
    if default.name != "workload-options"
        || !default.is_from_user
        || SystemCopy::contains(&program.folder.path())
    {
        return Ok(());
    }
    let workloads = || program.workloads.iter().filter_map(|name| registry::workload(name));
    let fits =
        |option: &MixOption| workloads().flat_map(|info| info.options).any(|one| one.option == *option);
    let mut options = MixOption::ALL.into_iter().filter(|option| default.value.get(option.name()).is_some());
    let Some(option) = options.find(|option| !fits(option)) else { return Ok(()) };
    let reason = format!(
        "`{}`: no workload of this file has that option; its workloads are {}",
        option.name(),
        program.workloads.join(", ")
    );
    Err(PlanError { reason, ..default.place.clone().into() })
}

fn layer(default: PlanDefault, custom: &[FaultKind]) -> Result<Layer, PlanError> {
    let PlanDefault { name, value, place, .. } = default;
    let place = Place::Key(PlanError { reason: name.clone(), ..place.into() });
    let Layer { origin, mut fields, mut kinds, mut interval } =
        Layer::new(LayerKind::Defaults, place, PlanFile::default());
    let wrong = |reason: String| origin.error(&name, reason);
    if let Some((_, advice)) = REPLACED_KEYS.into_iter().find(|(key, _)| *key == name) {
        return Err(wrong(advice.to_owned()));
    }
    match (name.as_str(), &value) {
        (name, _) if WITHOUT_DEFAULT.contains(&name) => {
            return Err(wrong("it cannot have a default".to_owned()));
        }
        ("nemesis-interval", time) => {
            interval = humantime_serde::deserialize(time).map_err(|error| wrong(error.to_string()))?;
        }
        ("nemesis", list @ (Value::String(_) | Value::Array(_))) => {
            kinds = Some(parse_kinds(&list_text(list), custom).map_err(|error| wrong(error.to_string()))?);
        }
        _ => {
            let plan = json!({ "version": 1, &name: value }).to_string();
            fields = serde_json::from_str(&plan).map_err(|error| wrong(plain(&error.to_string())))?;
        }
    }
    Ok(Layer { origin, fields, kinds, interval })
}

/// The `[defaults]` of a program. Those in the copy of a run are converted, like all that a run has stored.
fn current(program: &Program) -> Vec<PlanDefault> {
    let folder = program.folder.path();
    let mut defaults = program.defaults.clone();
    if SystemCopy::contains(&folder) {
        for default in &mut defaults {
            (default.name, default.value) = upgrade_default(&folder, &default.name, &default.value);
        }
    }
    defaults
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

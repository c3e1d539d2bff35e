//! Lists everything about a run that may explain why its figures differ from those of a baseline.

use std::collections::BTreeMap;

use rashomon_core::Value;
use rashomon_plan::{Plan, SystemKind};
use rashomon_results::comparison::option_text;
use serde_json::json;

use super::columns::Column;
use super::faults::{Treatment, time};
use super::flags::CompareArguments;

/// The fields of a plan whose entries are known by their own names, as in `--set` and `--max-outage`.
const GROUPS: [&str; 3] = ["options", "settings", "measure"];

/// The options of a run by name. They include defaults, which a new version may have changed.
pub(super) fn options(
    arguments: &CompareArguments,
    column: &Column,
    treatment: &Treatment,
    plan: &Plan,
) -> BTreeMap<String, String> {
    let Value::Object(mut fields) = json!(plan.to_file()) else { unreachable!("a plan is a JSON object") };
    for name in ["version", "system", "seed", "command", "bugs", "simulation"] {
        fields.remove(name);
    }
    if treatment.steady.is_some() {
        // These follow from the name of the fault and from its times, unless the user has set a limit.
        fields.remove("nemesis");
        fields.retain(|name, _| name != "time-limit" || column.flags.fields.time_limit.is_some());
    }
    let defaults =
        plan.system.options.iter().map(|option| (option.name.to_owned(), option.value(option.default)));
    let mut all: BTreeMap<String, Value> = defaults.collect();
    for (name, value) in fields {
        let prefix = match name.as_str() {
            "workload-options" => "workload",
            group if GROUPS.contains(&group) => "",
            other => other,
        };
        flatten(prefix, value, &mut all);
    }
    let mut add = |name: &str, text: String| all.insert(name.to_owned(), text.into());
    add("bug", if plan.bugs.is_empty() { "none".to_owned() } else { plan.bugs.join(",") });
    if let Some(lasts) = treatment.fault_time {
        add("fault-time", time(lasts));
    }
    if let Some(program) = plan.system.kind.program() {
        let files = program.system_files.iter().flat_map(|name| program.folder.read(name));
        add("system file", files.map(|(_, text)| text).collect());
    }
    // The version of a reference system is already that of Rashomon.
    if !matches!(plan.system.kind, SystemKind::Reference(_)) {
        add("version of Rashomon", env!("CARGO_PKG_VERSION").to_owned());
    }
    if arguments.sim {
        flatten("simulation", json!(plan.simulation), &mut all);
    } else {
        add("fabric", plan.fabric.to_string());
        add("build", if cfg!(debug_assertions) { "debug" } else { "release" }.to_owned());
    }
    let text = |value: Value| option_text(&value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    all.into_iter().map(|(name, value)| (name, text(value))).collect()
}

/// Adds a value. Each entry of an object gets a name of its own, such as `workload.reads`.
fn flatten(name: &str, value: Value, all: &mut BTreeMap<String, Value>) {
    match value {
        Value::Object(entries) => {
            for (key, value) in entries {
                flatten(format!("{name}.{key}").trim_start_matches('.'), value, all);
            }
        }
        value => drop(all.insert(name.to_owned(), value)),
    }
}

//! From version 1 to version 2.
//!
//! Files changed several times while their version was 1. So each function looks at what a file has, and
//! leaves the current form as it is. It also leaves what it cannot understand, for the reader to refuse.

use std::collections::BTreeSet;
use std::path::Path;

use rashomon_core::NodeId;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::Migration;
use crate::RunFolder;
use crate::model::comparison::violations;

pub(super) fn migration(format: &str) -> Option<Migration> {
    Some(match format {
        "plan" => |document, _| plan(document),
        "schedule" => |document, _| schedule(document),
        "verdict" => |document, _| findings(document),
        "suite" => |document, _| suite(document),
        "comparison" => comparison,
        "recovery" => |document, _| recovery(document),
        _ => return None,
    })
}

/// The items of the list at a JSON pointer, if there is one.
fn items<'a>(value: &'a mut Value, pointer: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    value.pointer_mut(pointer).and_then(Value::as_array_mut).into_iter().flatten()
}

fn plan(plan: &mut Value) {
    let nodes = plan["nodes"].as_u64().and_then(|nodes| u16::try_from(nodes).ok());
    items(plan, "/nemesis/script").for_each(|step| targets(step, "do", nodes));
    items(plan, "/nemesis/recorded").for_each(|entry| targets(entry, "fault", None));
    if let Some(plan) = plan.as_object_mut()
        && !plan.contains_key("workload-options")
        && let Some(options) = plan.get("keys").and_then(key_options)
    {
        plan.remove("keys");
        plan.insert("workload-options".to_owned(), options.into());
    }
}

/// The options of the workload that have replaced the table `keys`.
fn key_options(keys: &Value) -> Option<Map<String, Value>> {
    let option = |(name, value): (&String, &Value)| match name.as_str() {
        "ops" => Some(("key-lifetime".to_owned(), value.clone())),
        "length" => Some(("key-length".to_owned(), value.clone())),
        _ => None,
    };
    keys.as_object()?.iter().map(option).collect()
}

/// Converts a line of `schedule.jsonl`, or a whole `shrunk.json`.
fn schedule(schedule: &mut Value) {
    targets(schedule, "fault", None);
    items(schedule, "/faults").for_each(|entry| targets(entry, "fault", None));
    schedule.get_mut("plan").into_iter().for_each(plan);
}

/// Replaces a table by text in the target or the shape of the fault in `entry[field]`.
///
/// A script needs the number of `nodes`. A recorded fault does not, since it lists the links that it has cut.
fn targets(entry: &mut Value, field: &str, nodes: Option<u16>) {
    for name in ["target", "shape"] {
        if let Some(target) = entry.get_mut(field).and_then(|fault| fault.get_mut(name))
            && let Ok(table) = TargetTable::deserialize(&*target)
        {
            *target = table.text(nodes).into();
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum TargetTable {
    Role(String),
    Nodes(Vec<String>),
    Groups(Vec<Vec<String>>),
}

impl TargetTable {
    fn text(self, nodes: Option<u16>) -> String {
        match self {
            TargetTable::Role(role) => format!("all of {role}"),
            TargetTable::Nodes(names) => names.join(" "),
            TargetTable::Groups(mut groups) => {
                // A node in no group was cut off from all others, but a node on no side reaches all.
                let named: Result<Vec<NodeId>, _> =
                    groups.iter().flatten().map(|name| name.parse()).collect();
                if let (Ok(named), Some(nodes)) = (named, nodes) {
                    let others = NodeId::first(nodes).into_iter().filter(|node| !named.contains(node));
                    groups.extend(others.map(|node| vec![node.to_string()]));
                }
                let sides = groups.iter().filter(|group| !group.is_empty()).map(|group| group.join(" "));
                sides.collect::<Vec<_>>().join(" | ")
            }
        }
    }
}

/// Removes the series that count the requests once more for each kind of error. If the recovery has failed by
/// one of them, that one becomes the series of the requests.
fn recovery(recovery: &mut Value) {
    let places = ["/judgement/missed/signal", "/judgement/no-evidence/0/signal", "/judgement/pending"];
    let is_of_errors = |signal: &Value| signal.get("errors").is_some();
    let place = places.into_iter().find(|place| recovery.pointer(place).is_some_and(is_of_errors));
    let failed =
        place.and_then(|place| Some(std::mem::replace(recovery.pointer_mut(place)?, json!("requests"))));
    let Some(series) = recovery.pointer_mut("/timeline/series").and_then(Value::as_array_mut) else { return };
    if let Some(failed) = failed {
        series.retain(|series| series["signal"] != "requests");
        for series in series.iter_mut().filter(|series| series["signal"] == failed) {
            series["signal"] = "requests".into();
        }
    }
    series.retain(|series| !is_of_errors(&series["signal"]));
}

/// Gives the findings of a verdict or a case the `keys` by which a later suite recognizes them.
fn findings(outcome: &mut Value) {
    for finding in items(outcome, "/findings").filter_map(Value::as_object_mut) {
        let symptom = finding.get("symptom").and_then(Value::as_str);
        let anomaly = symptom.and_then(without_events).map(Value::from);
        if let Some(key) = finding.remove("anomaly").or(anomaly) {
            finding.entry("keys").or_insert(json!([key]));
        }
    }
}

/// The checker and the anomaly in a symptom such as `linearizable-register: stale-read of 4 events`.
fn without_events(symptom: &str) -> Option<&str> {
    let (anomaly, count) = symptom.strip_suffix(" events")?.rsplit_once(" of ")?;
    count.parse::<u64>().is_ok().then_some(anomaly)
}

fn suite(suite: &mut Value) {
    items(suite, "/cases").for_each(findings);
    for finding in items(suite, "/baseline/findings").filter_map(Value::as_object_mut) {
        if let Some(key) = finding.remove("key") {
            finding.insert("keys".to_owned(), json!([key]));
        }
        finding.entry("known").or_insert(false.into());
    }
    if let Some(baseline) = suite.get_mut("baseline").and_then(Value::as_object_mut) {
        for list in ["incomplete", "expected"] {
            baseline.entry(list).or_insert(json!([]));
        }
    }
}

/// Adds what `--baseline` needs to a comparison that is older than that flag. Its options stay unknown.
fn comparison(comparison: &mut Value, file: &Path) {
    let Some(command) = comparison["command"].as_str().filter(|_| comparison.get("simulated").is_none())
    else {
        return;
    };
    let has_flag = |flag: &str| command.split([' ', '=', '\'']).any(|word| word == flag);
    let (is_simulated, has_target) = (has_flag("--sim"), has_flag("--target"));
    comparison["simulated"] = is_simulated.into();
    for run in items(comparison, "/runs").filter(|run| run.is_object()) {
        run["findings"] = json!(run_findings(run, file));
        if let Some(roles) = run["fault"].as_str().and_then(|fault| fault.strip_prefix("wipe "))
            && !has_target
        {
            // By default, a wipe hits the first node of a role. That node was named by its role alone.
            let nodes = roles.split('/').map(|role| format!("{}-1", role.trim_end_matches("-1")));
            run["fault"] = format!("wipe {}", nodes.collect::<Vec<_>>().join("/")).into();
        }
    }
}

/// The violations of a run in the comparison `file`. Its summary stands for them if its folder is gone.
fn run_findings(run: &Value, file: &Path) -> BTreeSet<String> {
    if run["valid"] != "invalid" {
        return BTreeSet::new();
    }
    let name = run["report"].as_str().and_then(|report| Path::new(report).parent()?.file_name());
    let folder = name.and_then(|name| RunFolder::open(&file.with_file_name(name)).ok());
    let verdict = folder.filter(|run| run.verdict_file().is_file()).and_then(|run| run.verdict().ok()?);
    match verdict {
        Some(verdict) => violations(&verdict),
        None => run["summary"].as_str().map(str::to_owned).into_iter().collect(),
    }
}

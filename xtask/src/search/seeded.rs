//! The seeded bugs of the reference systems. An attempt is one simulated run of a black box.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{Arguments, Contender, Subject};
use crate::runs;

const FAULTS: [&str; 5] = ["partition", "kill", "power-off", "pause", "slow-disk"];
const TIME_LIMIT: Duration = Duration::from_mins(4);
/// The timeouts of a slow system are this many times as long.
const SLOWDOWN: u64 = 4;

/// Each system with each of its bugs and with none, by family.
pub(super) fn subjects<'a>(binary: &Path, arguments: &'a Arguments) -> Result<Vec<Subject<'a>>> {
    let bugs = list(binary, "bugs")?;
    let mut subjects = Vec::new();
    for system in list(binary, "systems")? {
        // A flawed design fails without a bug, and a system without a disk does not promise to survive
        // crashes.
        if !system["flaw"].is_null() || system["durable"] != true {
            continue;
        }
        let own = bugs.iter().filter(|bug| bug["system"] == system["name"]).map(|bug| text(&bug["bug"]));
        for bug in [None].into_iter().chain(own.map(Some)) {
            let mut plan = plan(&system, arguments);
            plan["bugs"] = json!(Vec::from_iter(&bug));
            subjects.push(Subject {
                group: text(&system["family"]),
                system: text(&system["name"]),
                bug,
                attempt: Box::new(move |contender, seed| simulate(plan.clone(), contender, seed)),
            });
        }
    }
    subjects.sort_by(|one, other| one.group.cmp(&other.group));
    Ok(subjects)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn list(binary: &Path, what: &str) -> Result<Vec<Value>> {
    let listed = Command::new(binary).args(["list", what, "--json"]).output()?;
    serde_json::from_slice(&listed.stdout).with_context(|| format!("list {what} --json"))
}

fn plan(system: &Value, arguments: &Arguments) -> Value {
    let mut plan = json!({
        "version": 1,
        "system": system["name"],
        "black-box": true,
        "time-limit": humantime::format_duration(arguments.time.unwrap_or(TIME_LIMIT)).to_string(),
        "rate": arguments.rate,
    });
    if arguments.slow {
        plan["simulation"] = json!({"timing": {"boot": {"at-least": "1s", "at-most": "2s"}}});
        for option in system["options"].as_array().into_iter().flatten() {
            if option["unit"] == "milliseconds"
                && let Some(default) = option["default"].as_u64()
            {
                plan["options"][text(&option["name"])] = (default * SLOWDOWN).into();
            }
        }
    }
    plan
}

/// Returns the virtual time of the first anomaly, if the run is invalid.
fn simulate(mut plan: Value, contender: &Contender<'_>, seed: u64) -> Result<Option<Duration>> {
    plan["nemesis"] = match contender.timer {
        None => json!({"kinds": FAULTS, "adaptive": true, "search": true}),
        Some(interval) => json!({"kinds": FAULTS, "interval": interval}),
    };
    let out = tempfile::tempdir()?;
    let file = out.path().join("plan.json");
    std::fs::write(&file, plan.to_string())?;
    let mut words = vec![format!("--plan={}", file.display()), format!("--seed={seed}")];
    words.extend(["--no-shrink", "--no-trace"].map(str::to_owned));
    let run = runs::command(contender.binary, "sim", &words, out.path())?;
    ensure!((0..=2).contains(&run.exit), "seed {seed} of {plan} has no verdict:\n{}", run.log);
    // An anomaly without a time was seen only at the end.
    let time = run.finding_of(|_| true).map(|(.., time)| time).filter(|time| !time.is_zero());
    Ok((run.exit == 1).then(|| time.unwrap_or(Duration::from_nanos(run.total("tested_ns")))))
}

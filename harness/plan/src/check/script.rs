//! Validation of the steps of a script.

use std::collections::BTreeSet;

use rashomon_core::{ProbeKind, Target, unknown_of};

use super::{exists, fault_fits};
use crate::file::Mistake;
use crate::support::Cluster;
use crate::{ProbeMatch, Script, ScriptStep, System, SystemKind, points, registry};

/// Validates the steps of a script.
pub(super) fn steps(script: &Script, cluster: Cluster<'_>) -> Result<(), Mistake> {
    let Cluster { system, .. } = cluster;
    let mut names = BTreeSet::new();
    for (number, step) in script.steps.iter().enumerate() {
        let index = number.to_string();
        let wrong_at = |keys: &[&str], reason: String| {
            let path = [&["script", index.as_str()], keys].concat();
            Mistake::at(&path, format!("step {} of the script: {reason}", number + 1))
        };
        let wrong = |reason: String| wrong_at(&[], reason);
        match (&step.fault, step.heal.is_empty()) {
            (None, true) => return Err(wrong("it needs a fault (`do`) or steps to `heal`".into())),
            (Some(_), false) => {
                return Err(wrong("it takes a fault (`do`) or steps to `heal`, not both".into()));
            }
            (Some(fault), true) => {
                fault_fits(fault, cluster).map_err(wrong)?;
                for target in fault.targets() {
                    if let Some(reason) = unresolvable(&target, system, script, number) {
                        let reason = format!("the target `{target}` cannot be resolved: {reason}");
                        return Err(wrong_at(&["do", "target"], reason));
                    }
                }
            }
            (None, false) => {}
        }
        points::check_step(step, &script.steps[..number]).map_err(|reason| wrong(reason.into()))?;
        let has_event = step.on.is_some() || step.point.is_some();
        if step.at.is_some() && step.on.is_some()
            || step.at.is_none() && !has_event && step.once_after.is_empty()
        {
            return Err(wrong("it takes one trigger: `at`, `on` or `once-after`".into()));
        }
        if let Some(on) = &step.on {
            probe_exists(on, system).map_err(wrong)?;
            on.node.iter().try_for_each(|node| exists(*node, &cluster.ids())).map_err(wrong)?;
        }
        if let Some(name) = step.leader_as {
            exists(name, &cluster.ids()).map_err(wrong)?;
            if system.leads.is_none() && !system.kind.is_black_box() {
                return Err(wrong(format!("`leader-as` needs a leader, and {} reports none", system.name)));
            }
        }
        if step.repeat && (!has_event || step.lasts.is_none()) {
            return Err(wrong("`repeat` needs a probe to wait for (`on`) and an end (`for`)".into()));
        }
        for name in step.heal.iter().chain(&step.once_after) {
            if !names.contains(name) {
                return Err(wrong(registry::unknown(
                    "earlier step",
                    name,
                    names.iter().map(|name: &String| name.as_str()),
                )));
            }
        }
        if step.name.clone().is_some_and(|name| !names.insert(name)) {
            return Err(wrong("another step has the same name".into()));
        }
    }
    Ok(())
}

/// Why a target of the step at this position can never resolve to a node.
fn unresolvable(target: &Target, system: &System, script: &Script, position: usize) -> Option<String> {
    let cuts = |(other, step): (usize, &ScriptStep)| {
        other != position && step.fault.as_ref().is_some_and(|fault| fault.kind().cuts_links())
    };
    match target {
        Target::Leader | Target::Follower if system.leads.is_none() && !system.kind.is_black_box() => {
            Some(format!("{} does not report its leader. Use `one`, or name each node in turn", system.name))
        }
        Target::Source if script.steps[position].on.is_none() => {
            Some("the step waits for no probe (`on`)".to_owned())
        }
        Target::SmallerSide | Target::LargerSide if !script.steps.iter().enumerate().any(cuts) => {
            Some("no other step is a partition".to_owned())
        }
        _ => None,
    }
}

/// Checks that a step waits for a probe that the system's nodes emit, with fields that it has.
fn probe_exists(on: &ProbeMatch, system: &System) -> Result<(), String> {
    let fields_among = |probes: &[ProbeKind]| {
        let probe = probes.iter().find(|probe| probe.name == on.probe);
        probe.map(|probe| probe.fields.to_vec()).ok_or_else(|| {
            let names = probes.iter().map(|probe| probe.name);
            unknown_of("probe", &on.probe, &system.name, names)
        })
    };
    let fields = match &system.kind {
        SystemKind::Reference(system) => fields_among(&(system.probes)())?,
        SystemKind::ReferenceAsBlackBox(_) | SystemKind::Service => fields_among(&ProbeKind::OBSERVED)?,
        SystemKind::Program { .. } => match system.declared.events.get(&on.probe) {
            Some(fields) => fields.iter().map(String::as_str).collect(),
            // The events that a program sends through an SDK are not known before the run, so the interpreter
            // checks those names.
            None => return Ok(()),
        },
    };
    match on.fields.keys().find(|field| !fields.contains(&field.as_str())) {
        Some(field) => Err(unknown_of("field", field, &format!("the probe `{}`", on.probe), fields)),
        None => Ok(()),
    }
}

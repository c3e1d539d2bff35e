//! The layers that come with a reference system: the plans of its bugs, its behaviours and its flaw.

use rashomon_core::{FoundIn, unknown_of};

use super::Mode;
use crate::layers::{Layer, Layers, Place, Sourced};
use crate::{LayerKind, PlanError, PlanFile, System, parse};

pub(super) fn add(layers: &mut Layers, system: &System, mode: Mode) -> Result<(), PlanError> {
    for layer in of_bugs(layers, system, mode)? {
        layers.add(layer);
    }
    if let Sourced { value: Some(name), origin } = layers.get(|fields| fields.behaviour.as_deref()) {
        let behaviours = system.allowed_behaviours.iter();
        let Some(behaviour) = behaviours.clone().find(|behaviour| behaviour.name == name) else {
            let reason = unknown_of("behaviour", name, &system.name, behaviours.map(|known| known.name));
            return Err(origin.error("behaviour", reason));
        };
        if let Some(text) = behaviour.plan {
            layers.add(layer(LayerKind::Behaviour, &format!("behaviour {name}"), text)?);
        }
    }
    if let Some(text) = system.flaw.and_then(|flaw| flaw.plan) {
        layers.add(layer(LayerKind::Flaw, &system.name, text)?);
    }
    Ok(())
}

fn of_bugs(layers: &Layers, system: &System, mode: Mode) -> Result<Vec<Layer>, PlanError> {
    let Sourced { value: names, origin } = layers.list(|fields| &fields.bugs);
    let mut plans = Vec::new();
    for (position, name) in names.iter().enumerate() {
        let wrong = |reason| Err(origin.error_at("--bug", &["bugs", name], reason));
        let Some(bug) = system.bugs.iter().find(|bug| bug.name == name) else {
            return wrong(unknown_of("bug", name, &system.name, system.bugs.iter().map(|bug| bug.name)));
        };
        if names[..position].contains(name) {
            return wrong("a bug is named twice".to_owned());
        }
        let Some(text) = bug.plan.filter(|_| !system.kind.is_black_box()) else { continue };
        let mut plan = layer(LayerKind::Bug, &format!("bug {name}"), text)?;
        // A seed replaces the plan of a bug, unless the bug needs exact timing that only a simulation
        // provides. The bug's workload stays, since other workloads may not reach the bug.
        if mode != Mode::Test && bug.found_in != FoundIn::Sim {
            plan.fields = PlanFile { workload: plan.fields.workload, ..PlanFile::default() };
        }
        plans.push(plan);
    }
    Ok(plans)
}

fn layer(kind: LayerKind, owner: &str, text: &str) -> Result<Layer, PlanError> {
    let name = format!("the plan of {owner}");
    let fields = parse(&name, text)?;
    Ok(Layer::new(kind, Place::Text { name, text: text.to_owned() }, fields))
}

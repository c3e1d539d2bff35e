//! What a request asks for, as far as that does not depend on the seed or on the machine.

use rashomon_core::{FaultKind, SmallSet};

use super::Request;
use super::subject::add_defaults;
use crate::{Nemesis, PlanError, PlanFile};

/// The basis for choosing the machine of a command. Unlike a plan, it needs no installed program.
#[derive(Debug)]
pub struct Demands {
    /// The user's values for the keys that need a file or a privilege.
    pub fields: PlanFile,
    /// The kinds of fault that a run may inject.
    pub kinds: SmallSet<FaultKind>,
}

impl Request {
    /// What the runs need from another machine. Only that machine can check the plan of a program.
    pub fn demands(&self) -> Result<Demands, PlanError> {
        let mut layers = self.layers.clone();
        match &self.system {
            Some(program) => add_defaults(&mut layers, program)?,
            None => drop(self.resolve(0)?),
        }
        let mut nemesis = layers.nemesis().value.cloned();
        if let Some((nemesis, program)) = nemesis.as_mut().zip(self.system()) {
            nemesis.prefer_custom(&program.declared.custom_faults);
        }
        // Scenarios choose their own faults, and a point needs the disk or the network.
        let is_open = !layers.list(|fields| &fields.scenarios).value.is_empty()
            || nemesis.as_ref().is_some_and(waits_for_points);
        let kinds = match (layers.kinds().value, nemesis) {
            (Some(list), _) if !is_open => {
                let all = FaultKind::builtin().filter(|kind| list.has_all && !list.excluded.contains(kind));
                all.chain(list.kinds.iter().copied()).collect()
            }
            (None, Some(nemesis)) if !is_open => nemesis.kinds(),
            _ => FaultKind::builtin().collect(),
        };
        let fields = PlanFile {
            system: layers.get(|fields| fields.system.clone()).value,
            nodes: layers.get(|fields| fields.nodes).value,
            input: layers.get(|fields| fields.input.clone()).value,
            black_box: layers.iter().any(|layer| layer.fields.black_box),
            fabric: layers.get(|fields| fields.fabric).value,
            disk: layers.get(|fields| fields.disk).value,
            ..PlanFile::default()
        };
        Ok(Demands { fields, kinds })
    }
}

fn waits_for_points(nemesis: &Nemesis) -> bool {
    match nemesis {
        Nemesis::Random(_) => false,
        Nemesis::Script(script) => script.steps.iter().any(|step| step.point.is_some()),
        Nemesis::Recorded(faults) => faults.iter().any(|fault| fault.point.is_some()),
    }
}

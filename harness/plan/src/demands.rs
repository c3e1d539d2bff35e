//! What a command asks for, as far as that does not depend on the seed or on the machine.

use std::collections::BTreeSet;

use rashomon_core::FaultKind;

use crate::{Faults, Nemesis, PlanError, PlanFile, System, overlay};

/// The basis for choosing the machine of a command. Unlike a plan, it needs no installed program.
#[derive(Debug)]
pub struct Demands {
    /// The fields that flags, plan file and system file set.
    pub fields: PlanFile,
    /// The kinds of fault that a run may inject.
    pub kinds: BTreeSet<FaultKind>,
}

impl Demands {
    /// Combines the flags, the plan file, and the `[defaults]` of the program, if the system is one.
    pub fn new(
        flags: PlanFile,
        file: PlanFile,
        program: Option<&System>,
        mut faults: Faults,
    ) -> Result<Demands, PlanError> {
        let mut fields = overlay(file, flags);
        if let Some(system) = program
            && let Some(program) = system.kind.external()
        {
            fields = program.complete_plan(fields, system, &mut faults)?;
        }
        // Scenarios choose their own faults, and a point needs the disk or the network.
        let is_open = !fields.scenarios.is_empty()
            || [fields.liveness, fields.failover].contains(&Some(true))
            || fields.nemesis.as_ref().is_some_and(waits_for_points);
        let kinds = match (faults.kinds, &fields.nemesis) {
            (Some(list), _) if !is_open => {
                let all = FaultKind::builtin().filter(|kind| list.has_all && !list.excluded.contains(kind));
                all.chain(list.kinds.iter().copied()).collect()
            }
            (None, Some(nemesis)) if !is_open => nemesis.kinds(),
            _ => FaultKind::builtin().collect(),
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

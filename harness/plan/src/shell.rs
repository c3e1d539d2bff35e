//! The plan of a shell, whose faults are known only when they are typed.

use rashomon_core::generator::Mix;
use rashomon_core::{Fault, FaultKind, Point};

use super::{Capabilities, Environment, ExternalProgram, Mixes, Plan, check};

impl Plan {
    /// Adapts the plan to operations that a user types: removes scenarios, measurements, mixes and extra
    /// clients.
    pub fn by_hand(self) -> Plan {
        Plan {
            scenarios: Vec::new(),
            measure: None,
            mix: Mix::default(),
            mixes: Mixes::NONE,
            both_sides: false,
            ..self
        }
    }

    fn capabilities(&self, environment: Environment) -> Capabilities {
        Capabilities::of(
            &self.system,
            environment,
            self.machine,
            self.fabric,
            self.system.kind.is_program().then_some(self.disk),
        )
    }

    /// The kinds of fault that the plan could have against real processes.
    pub fn possible_kinds(&self) -> Vec<FaultKind> {
        self.possible_kinds_in(Environment::Processes)
    }

    /// The kinds of fault that the plan could have in this environment.
    pub fn possible_kinds_in(&self, environment: Environment) -> Vec<FaultKind> {
        let custom = self.system.kind.external().map_or_default(ExternalProgram::custom_faults);
        let world = self.capabilities(environment);
        let kinds = custom.into_iter().chain(FaultKind::builtin());
        kinds
            .filter(|kind| check::kind_fits(*kind, false, &self.system, self.nodes, &world).is_ok())
            .collect()
    }

    /// Validates a typed fault by the same rules as a step of a script.
    pub fn check_fault(&self, fault: &Fault, point: Option<&Point>) -> Result<(), String> {
        let world = &self.capabilities(Environment::Processes);
        check::fault_fits(fault, &self.system, self.nodes, world)?;
        point
            .map_or(Ok(()), |point| super::points::fits(point, fault.kind(), &self.system, self.nodes, world))
    }
}

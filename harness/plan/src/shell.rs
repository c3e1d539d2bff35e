//! The plan of a shell, whose faults are known only when they are typed.

use std::time::Duration;

use rashomon_core::generator::Mix;
use rashomon_core::{Fault, FaultKind, Point};

use crate::capabilities::Capabilities;
use crate::support::{Cluster, Reach};
use crate::{Environment, Mixes, Nemesis, Plan, RecordedFault, check, points};

impl Plan {
    /// Adapts the plan to operations that a user types: removes scenarios, measurements, mixes and extra
    /// clients.
    pub(crate) fn by_hand(mut self) -> Plan {
        let plan = &mut self.values;
        plan.scenarios.clear();
        plan.measure = None;
        (plan.mix, plan.mixes) = (Mix::default(), Mixes::NONE);
        plan.both_sides = false;
        self
    }

    /// The plan that repeats a shell session. Each of its `faults` has passed [`Plan::check_fault`].
    pub fn after_shell(&self, faults: Vec<RecordedFault>, length: Duration) -> Plan {
        self.with(|plan| (plan.nemesis, plan.time_limit) = (Nemesis::Recorded(faults), length))
    }

    fn capabilities(&self, environment: Environment) -> Capabilities {
        let disk = self.system.kind.is_program().then_some(self.disk);
        Capabilities::of(&self.system, environment, self.world.machine, self.fabric, disk)
    }

    /// The kinds of fault that the plan could have against real processes.
    pub fn possible_kinds(&self) -> Vec<FaultKind> {
        self.possible_kinds_in(Environment::Processes)
    }

    /// The kinds of fault that the plan could have in this environment.
    pub fn possible_kinds_in(&self, environment: Environment) -> Vec<FaultKind> {
        let cluster = Cluster { world: &self.capabilities(environment), ..self.cluster() };
        let kinds = self.system.declared.custom_faults.iter().copied().chain(FaultKind::builtin());
        kinds.filter(|kind| cluster.allows(*kind, Reach::Nodes).is_ok()).collect()
    }

    /// Validates a typed fault by the same rules as a step of a script.
    pub fn check_fault(&self, fault: &Fault, point: Option<&Point>) -> Result<(), String> {
        let cluster = Cluster { world: &self.capabilities(Environment::Processes), ..self.cluster() };
        check::fault_fits(fault, cluster)?;
        point.map_or(Ok(()), |point| points::fits(point, fault.kind(), cluster))
    }
}

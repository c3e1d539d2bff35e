//! What a plan asks of a system beyond its promises, which only an experiment may do.

use rashomon_core::{FaultKind, RuledOut, Setup, Value};

use crate::layers::{Place, Table};
use crate::support::{Cause, Reach};
use crate::{Nemesis, Plan, PlanError, Script, ScriptStep, SystemKind};

impl Plan {
    /// Whether the faults may be more than the system promises to survive. See
    /// [`Measure::experiment`](crate::Measure::experiment).
    pub fn is_experiment(&self) -> bool {
        self.measure.is_some_and(|measure| measure.experiment)
    }

    /// Whether this is a measurement of a kill after which the nodes are not started again.
    pub fn leaves_nodes_down(&self) -> bool {
        let Nemesis::Script(Script { steps }) = &self.nemesis else { return false };
        let is_lasting_kill = |step: &ScriptStep| {
            step.lasts.is_none() && step.fault.as_ref().is_some_and(|fault| fault.kind() == FaultKind::Kill)
        };
        !self.system.durable
            && self.measure.is_some_and(|measure| measure.experiment && measure.steady.is_some())
            && matches!(&steps[..], [step] if is_lasting_kill(step))
    }

    /// Why the system need not survive some kind of fault in this experiment, if it need not.
    pub fn unpromised_fault(&self) -> Option<String> {
        let kinds = self.kinds().into_iter().filter(|_| self.is_experiment());
        let mut obstacles = kinds.flat_map(|kind| self.cluster().obstacles(kind, Reach::Nodes));
        obstacles.find(|obstacle| obstacle.cause == Cause::Unpromised).map(|obstacle| obstacle.reason)
    }

    /// Why the system need not make progress with this plan, if it need not.
    pub fn unpromised_progress(&self) -> Option<String> {
        let name = &self.system.name;
        if self.leaves_nodes_down() {
            return Some(format!("{name} keeps nothing on disk, so a killed node stays down"));
        }
        let (_, reason) = self.system.ruled_out.iter().find(|(what, _)| *what == RuledOut::Progress)?;
        Some(format!("{name} promises no progress {reason}"))
    }

    /// Refuses options that cannot take effect as they are, such as more replicas than nodes. An experiment
    /// checks all options, since its columns would differ unnoticed. Other plans check only those of
    /// flags, and must then also allow progress.
    pub(crate) fn check_options(&self, options: &Table<'_, Value>) -> Result<(), PlanError> {
        let has_flag =
            |name: &str| options.get(name).is_some_and(|entry| matches!(entry.origin.place, Place::Flags));
        let has_flags = options.keys().any(|name| has_flag(name));
        if !has_flags && !self.is_experiment() {
            return Ok(());
        }
        let Some(setup) = self.system.setup(self.nodes, &self.options) else { return Ok(()) };
        for (what, reason) in (self.system.rules_out)(&setup).unwrap_or_default() {
            match what {
                RuledOut::Option(name) if self.is_experiment() || has_flag(name) => {
                    let reason = format!("{} cannot apply its option `{name}`: {reason}", self.system.name);
                    return Err(match options.get(name) {
                        Some(entry) => entry.origin.error_in_option(name, reason),
                        None => PlanError::of_flags(reason),
                    });
                }
                RuledOut::Progress if !self.is_experiment() => {
                    let reason = format!(
                        "{} promises no progress {reason}; `compare` can measure that",
                        self.system.name
                    );
                    return Err(PlanError { origin: "--set".to_owned(), line: None, reason });
                }
                _ => {}
            }
        }
        if self.is_experiment() { self.try_to_boot(&setup) } else { Ok(()) }
    }

    /// Creates one node of each role in memory, since nodes check their options only then. Otherwise a bad
    /// column would end a comparison after the runs of the earlier columns.
    fn try_to_boot(&self, setup: &Setup) -> Result<(), PlanError> {
        let SystemKind::Reference(system) = &self.system.kind else { return Ok(()) };
        for node in setup.roles.iter().filter_map(|(_, nodes)| nodes.first()) {
            let booted = (system.boot)(&setup.of(*node), 1, Vec::new());
            booted.map_err(|error| PlanError::of_flags(format!("{}: {error}", self.system.name)))?;
        }
        Ok(())
    }
}

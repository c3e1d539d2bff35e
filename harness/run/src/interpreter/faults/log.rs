//! Keeps the faults of a run, and what they did.

use rashomon_core::{Disruption, FaultId, FaultKind, Skew, SmallMap, Time, World};
use rashomon_plan::{Plan, PlannedTime};
use rashomon_results::{Coverage, Note, NoteKind, PointCoverage, ScheduleEntry, UntestedFault};
use rashomon_verdict::{InjectedFault, MAX_KEPT, Record};

use super::Faults;
use super::effect::has_met_restart;
use crate::interpreter::Completed;

#[derive(Default)]
pub(super) struct FaultLog {
    pub(super) injected: Vec<InjectedFault>,
    pub(super) coverage: SmallMap<FaultKind, Coverage>,
    pub(super) points: PointCoverage,
    /// The faults that could not affect all of a node's data.
    untested: Vec<UntestedFault>,
    planned_times: Vec<(FaultId, PlannedTime)>,
    is_of_program: bool,
}

impl FaultLog {
    pub(super) fn new(plan: &Plan) -> FaultLog {
        let coverage = plan.kinds().into_iter().map(|kind| (kind, Coverage::new(kind))).collect();
        FaultLog { coverage, is_of_program: plan.system.kind.is_program(), ..FaultLog::default() }
    }
}

impl Faults {
    /// The faults so far, in the order of their injection.
    pub(crate) fn injected(&self) -> &[InjectedFault] {
        &self.log.injected
    }

    /// The points that the run has seen and tried.
    pub(crate) fn points(&self) -> &PointCoverage {
        &self.log.points
    }

    /// What each kind of fault has done.
    pub(crate) fn coverage(&self) -> &SmallMap<FaultKind, Coverage> {
        &self.log.coverage
    }

    /// Goes back to an earlier [coverage](Self::coverage), so that the faults since then do not count.
    pub(crate) fn restore_coverage(&mut self, coverage: SmallMap<FaultKind, Coverage>) {
        self.log.coverage = coverage;
    }

    /// Handles the end of a request, which may show the effect of a fault.
    pub(crate) fn observe_completion(&mut self, completed: &Completed) {
        self.failed_requests.observe(completed, &self.log.injected);
        // A program is healed when its process starts, which may be long before it accepts requests.
        if let Some(fault) = self.log.injected.last_mut().filter(|fault| !fault.took_effect)
            && self.log.is_of_program
            && has_met_restart(completed, fault)
            && let Some(coverage) = self.log.coverage.get_mut(&fault.kind)
            && coverage.took_effect < coverage.injected
        {
            fault.took_effect = true;
            coverage.took_effect += 1;
        }
    }

    /// Records when the nodes are ready again after the last fault.
    pub(crate) fn observe_return(&mut self, now: Time, world: &dyn World) {
        let Some(fault) = self.log.injected.last_mut() else { return };
        if fault.ready.is_none() && self.active.is_empty() && world.ready().len() == self.nodes.len() {
            fault.ready = Some(now);
        }
    }

    /// Keeps a fault for the verdict, and counts the nodes whose data it destroys.
    pub(super) fn record_injection(
        &mut self,
        entry: &ScheduleEntry,
        disruption: &Disruption,
        description: &str,
        from: Time,
    ) {
        let kind = disruption.kind();
        if kind.destroys_synced_data() {
            for node in disruption.nodes() {
                self.roles.record_loss(*node);
            }
            if disruption.nodes().iter().any(|node| self.sharing.contains(node)) {
                let reason = "the files in {shared} were left intact".to_owned();
                self.log.untested.push(UntestedFault { partial: true, ..UntestedFault::new(kind, reason) });
            }
        }
        let mut fault = InjectedFault {
            id: entry.id,
            point: entry.point.clone(),
            nodes: disruption.nodes().to_vec(),
            text: format!("{kind} {description}"),
            services: self.services(disruption),
            ..InjectedFault::new(kind, from)
        };
        match disruption {
            Disruption::Clock { skew: Skew::Ahead(by) | Skew::Strobe { by, .. }, .. } => {
                fault.sets_back = *by;
            }
            Disruption::Links { links, .. } => {
                fault.is_internal =
                    fault.services.iter().any(|role| !self.isolates_one(self.roles.nodes(role), links));
            }
            Disruption::Membership { steps } => {
                fault.nodes.extend(
                    self.nodes.iter().filter(|node| steps.iter().any(|members| !members.contains(node))),
                );
            }
            _ => {}
        }
        self.log.injected.push(fault);
    }

    /// Counts the faults that are still active because an error has ended the run. Only a healing shows
    /// whether a fault took effect.
    pub(crate) fn count_unhealed(&mut self) {
        for kind in self.active.values().map(Disruption::kind) {
            let coverage = self.log.coverage.entry(kind).or_insert_with(|| Coverage::new(kind));
            coverage.injected += 1;
            coverage.unfinished += 1;
        }
    }

    /// Keeps the times that a script or a recording has planned. Returns a note for each fault that had to
    /// hit other nodes.
    pub(crate) fn end_plan(&mut self) -> Vec<Note> {
        self.log.planned_times = self.scheduler.planned_times().to_vec();
        let deviations = self.scheduler.deviations().iter().take(MAX_KEPT);
        deviations.map(|text| Note::new(NoteKind::Deviation, text.clone())).collect()
    }

    /// Adds the faults to the record of a run that has ended.
    pub(crate) fn store(&self, record: &mut Record) {
        record.totals.leader_changes = self.leader_changes();
        record.faults.clone_from(&self.log.injected);
        record.coverage.clone_from(&self.log.coverage);
        record.points.clone_from(&self.log.points);
        record.untested.clone_from(&self.log.untested);
        record.planned_times.clone_from(&self.log.planned_times);
    }
}

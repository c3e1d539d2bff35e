//! Crashes during the first start of a program.
//!
//! The cluster has started once without a fault. That shows its crash points, and that its system file works.
//! Each crash then begins with empty folders, and all nodes must get ready after it. `setup` runs after the
//! last crash, so it is never interrupted.

use std::time::Duration;

use rashomon_core::{Cluster, Disruption, FaultId, NodeId, Point, Rng, Roles, Target, Time};
use rashomon_nemesis::{Attempt, FaultScheduler, Moment, planned};
use rashomon_plan::Plan;
use rashomon_verdict::Incident;

use super::Faults;
use super::breakpoints::seen_instead_of;
use crate::interpreter::record::reporter::Reporter;

/// For how long a search repeats the first start, but at most a quarter of the time limit. The time is
/// doubled while most points of the first start have had no crash.
const SEARCH_TIME: Duration = Duration::from_secs(4);

/// A crash during the first start. The cluster starts from empty folders again for each such crash.
pub(crate) struct Crash {
    pub(crate) id: Option<FaultId>,
    pub(crate) attempt: Attempt,
    /// The point, if the plan names it.
    named: Option<Point>,
}

/// Chooses the crashes: first those of the plan, and then those of the search.
pub(crate) struct FirstStarts<'a> {
    plan: &'a Plan,
    cluster: Cluster<'a>,
    /// Whether one crash of the search may hit all nodes.
    may_crash_all: bool,
    rng: Rng,
    /// The number of the plan's crashes so far.
    planned: usize,
    /// When the search ends, once it has begun.
    end: Option<Time>,
}

impl<'a> FirstStarts<'a> {
    pub(crate) fn new(
        plan: &'a Plan,
        nodes: &'a [NodeId],
        roles: &'a Roles,
        may_crash_all: bool,
    ) -> FirstStarts<'a> {
        let cluster =
            Cluster { nodes, roles, running: nodes, leader: None, group_leaders: &[], source: None };
        FirstStarts {
            plan,
            cluster,
            may_crash_all,
            rng: plan.seed.split("first-start").rng(),
            planned: 0,
            end: None,
        }
    }

    /// The next crash, if any. A search begins no crash later than `at_most` after its first.
    pub(crate) fn next(
        &mut self,
        now: Time,
        at_most: Duration,
        scheduler: &mut FaultScheduler,
    ) -> Option<Crash> {
        if let Some((id, fault, point)) =
            self.plan.nemesis.first_start_crashes().into_iter().nth(self.planned)
        {
            self.planned += 1;
            let attempt = planned(fault, &point, &self.cluster, &mut self.rng);
            return Some(Crash { id, attempt, named: Some(point) });
        }
        let search = scheduler.crash_search()?;
        let time = SEARCH_TIME * if search.is_new_to_first_start() { 2 } else { 1 };
        if now >= *self.end.get_or_insert(now + time.min(self.plan.time_limit / 4).min(at_most)) {
            return None;
        }
        let mut attempt = search.choose(Moment::FirstStart, &self.cluster, &mut self.rng)?;
        if !self.may_crash_all {
            // Crash only the node at the point. Other roles may need it to be up for their first start, or
            // may not allow crashes in theirs.
            attempt.fault = attempt.fault.at(Target::Source);
        }
        Some(Crash { id: None, attempt, named: None })
    }

    /// Chooses the nodes to crash, now that the node `source` has reached the point.
    pub(crate) fn resolve(
        &mut self,
        crash: &Crash,
        source: NodeId,
        running: &[NodeId],
    ) -> Option<Disruption> {
        let cluster = Cluster { running, source: Some(source), ..self.cluster.clone() };
        crash.attempt.fault.resolve(&cluster, &mut self.rng)
    }
}

impl Crash {
    /// Records that the nodes got ready without reaching the point.
    pub(crate) fn miss(&self, now: Time, faults: &mut Faults, reporter: &mut Reporter<'_>) {
        if let Some(point) = &self.named {
            let step = format!("no node reached {point}{}", seen_instead_of(faults.points(), point));
            reporter.incident(now, Incident::NeverFired { step });
        } else if let Some(search) = faults.scheduler.crash_search() {
            search.miss(&self.attempt, Duration::ZERO);
        }
    }
}

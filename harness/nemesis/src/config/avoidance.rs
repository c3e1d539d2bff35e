//! Leaves out the faults that led to known failures in earlier runs, so that a search can find other bugs.
//!
//! At first, only the crash point of the failure is left out. If known failures keep ending runs, all crashes
//! during the first start of the nodes are left out, or the whole kind of fault. These wider exclusions are
//! lifted as soon as a run reaches its end.

use rashomon_core::{FaultKind, Point};
use rashomon_results::{UntestedFault, counted};
use serde::{Deserialize, Serialize};

use super::{JsonSchema, is_first_start};

/// The number of consecutive known failures after which crashes during the first start are left out.
const FIRST_STARTS: usize = 2;
/// The number of consecutive known failures after which a whole kind of fault is left out.
const FAULTS: usize = 3;
/// Maximum number of avoided points that a verdict lists. Above that, it gives only their number.
const NAMED: usize = 3;

/// The faults after which known failures have ended runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Avoidance(Vec<Failure>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Failure {
    fault: FaultKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    point: Option<Point>,
    /// True until a later run reaches its end without a known failure.
    is_recent: bool,
}

impl Avoidance {
    /// Avoids one fault, after which a known failure has just ended a run.
    pub fn of(fault: FaultKind, point: Option<&Point>) -> Avoidance {
        Avoidance(vec![Failure { fault, point: point.map(|point| point.skipping(0)), is_recent: true }])
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, other: &Avoidance) {
        self.0.extend_from_slice(&other.0);
    }

    /// Lifts the exclusion of whole kinds of fault and of the first start. Single points stay excluded.
    pub fn relax(&mut self) {
        self.0.retain(|failure| failure.point.is_some());
        self.0.iter_mut().for_each(|failure| failure.is_recent = false);
    }

    /// Whether this kind of fault is left out at this point.
    pub fn has_point(&self, kind: FaultKind, point: &Point) -> bool {
        self.0.iter().any(|failure| failure.fault == kind && failure.point.as_ref() == Some(point))
    }

    fn recent(&self, in_first_start: bool) -> impl Iterator<Item = &Failure> {
        let all = self.0.iter().filter(|failure| failure.is_recent);
        all.filter(move |failure| is_first_start(failure.point.as_ref()) == in_first_start)
    }

    /// Whether crashes during the first start are left out.
    pub fn has_first_start(&self) -> bool {
        self.recent(true).count() >= FIRST_STARTS
    }

    /// Whether this kind of fault is left out everywhere.
    pub fn has_kind(&self, kind: FaultKind) -> bool {
        self.recent(false).filter(|failure| failure.fault == kind).count() >= FAULTS
    }

    /// Describes the avoided faults, for the verdict's list of what was not tested.
    pub fn untested(&self) -> impl Iterator<Item = UntestedFault> {
        self.0.iter().filter_map(|failure| {
            let kind = failure.fault;
            let own = self.0.iter().filter(|other| other.fault == kind);
            let points: Vec<String> = own.flat_map(|other| &other.point).map(ToString::to_string).collect();
            let what = match points.len() {
                _ if self.has_kind(kind) => "all faults of this kind".to_owned(),
                _ if self.has_first_start() => "crashes in the first start".to_owned(),
                0 => return None,
                1..=NAMED => format!("faults at {}", points.join("; ")),
                count => counted(count as u64, "point", "points"),
            };
            let reason = format!("left out after known failures: {what}");
            Some(UntestedFault { partial: true, ..UntestedFault::new(kind, reason) })
        })
    }
}

//! The crash points and message points at which the faults of a plan begin.

use std::time::Duration;

use rashomon_core::{Fault, FaultId, FaultKind, NodePhase, Point, Target};

use super::{Nemesis, Random, RecordedFault, ScriptStep};

/// The usual length of a round in a search of a system with several roles.
pub const LONG_ROUND: Duration = Duration::from_secs(15);

/// The name of the trial with a round of this kind.
pub fn round_name(kind: FaultKind) -> String {
    format!("{kind} at messages")
}

/// Whether an operation may destroy a copy of some data.
pub fn is_removal(operation: &str) -> bool {
    matches!(operation.split(' ').next(), Some("truncate" | "rename" | "unlink"))
}

/// Whether this point lies in the first start of a node, so that its fault is injected before the clients
/// begin.
pub fn is_first_start(point: Option<&Point>) -> bool {
    point.and_then(Point::file).is_some_and(|point| point.during == NodePhase::FirstStart)
}

/// A fault of a script or a recording that waits for a point.
#[derive(Debug)]
pub struct NamedPoint {
    /// The position of the fault in its list.
    pub index: usize,
    /// Its id, if the plan gives it one.
    pub id: Option<FaultId>,
    /// The fault.
    pub fault: Fault,
    /// The point.
    pub point: Point,
}

impl Nemesis {
    /// Whether any crash may wait for a file operation.
    pub fn has_crash_points(&self) -> bool {
        match self {
            Nemesis::Random(random) => {
                random.adaptive().is_some_and(|options| options.crash_points)
                    && random.kinds.iter().copied().any(FaultKind::takes_crash_point)
            }
            _ => self.named_points().iter().any(|named| named.point.file().is_some()),
        }
    }

    /// Whether any fault may wait for a message, or affect only one kind of message.
    pub fn has_message_points(&self) -> bool {
        match self {
            Nemesis::Random(random) => {
                !random.round_kinds().is_empty() || random.adaptive().is_some_and(|options| options.search)
            }
            Nemesis::Recorded(faults) if faults.iter().any(|fault| fault.disruption.message().is_some()) => {
                true
            }
            _ => self.named_points().iter().any(|named| named.point.message().is_some()),
        }
    }

    /// The faults that name a point, each with its id if it has one.
    pub fn named_points(&self) -> Vec<NamedPoint> {
        let of_step = |(index, step): (usize, ScriptStep)| {
            Some(NamedPoint { index, id: step.id.map(FaultId), fault: step.fault?, point: step.point? })
        };
        let of_recorded = |(index, recorded): (usize, RecordedFault)| {
            let id = Some(recorded.id_at(index));
            let fault = recorded.fault.at(Target::Nodes(recorded.disruption.nodes().to_vec()));
            Some(NamedPoint { index, id, fault, point: recorded.point? })
        };
        match self {
            Nemesis::Random(_) => Vec::new(),
            Nemesis::Script(script) => script.steps.iter().cloned().enumerate().filter_map(of_step).collect(),
            Nemesis::Recorded(faults) => faults.iter().cloned().enumerate().filter_map(of_recorded).collect(),
        }
    }

    /// The faults that wait for a point in the first start of a node.
    pub fn first_start_crashes(&self) -> Vec<(Option<FaultId>, Fault, Point)> {
        let points = self.named_points().into_iter().filter(|named| is_first_start(Some(&named.point)));
        points.map(|NamedPoint { id, fault, point, .. }| (id, fault, point)).collect()
    }
}

impl Random {
    /// The kinds that the adaptive nemesis tries at message points, the cheapest first.
    pub fn round_kinds(&self) -> Vec<FaultKind> {
        let Some(options) = self.adaptive() else { return Vec::new() };
        let is_selected =
            [FaultKind::Kill, FaultKind::Pause].iter().any(|kind| options.only.contains(&round_name(*kind)));
        let has_rounds = options.search || is_selected || self.kinds.iter().any(|kind| kind.is_connection());
        let all = [FaultKind::Reset, FaultKind::Stall, FaultKind::Kill, FaultKind::Blackhole];
        let pause = self.pauses_at_messages.then_some(FaultKind::Pause);
        all.into_iter().chain(pause).filter(|kind| has_rounds && self.kinds.contains(kind)).collect()
    }
}

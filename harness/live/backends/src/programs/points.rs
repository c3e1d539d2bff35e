//! Translates between the crash points of plans and the patterns and classes of a FUSE disk.

use rashomon_core::{Breakpoint, CrashPoint, NodePhase, Point};
use rashomon_disk::{Class, Pattern, Phase};

use crate::node::Node;

/// Whether the node's role allows faults during its first start.
pub(super) fn has_first_start_faults(node: &Node) -> bool {
    node.context().is_none_or(|context| context.role().first_start_faults)
}

pub(super) fn may_crash_at(node: &Node, point: &Point) -> bool {
    point.file().is_none_or(|point| point.during != NodePhase::FirstStart) || has_first_start_faults(node)
}

/// The file operations at which the disks of this node must hold its program.
pub(super) fn patterns(node: &Node, breakpoints: &[Breakpoint]) -> Vec<Pattern> {
    let own = breakpoints.iter().filter(|breakpoint| breakpoint.nodes.contains(&node.id));
    let points = own.flat_map(|breakpoint| &breakpoint.points);
    points.filter(|point| may_crash_at(node, point)).filter_map(Point::file).map(pattern).collect()
}

fn pattern(point: &CrashPoint) -> Pattern {
    let phase = match point.during {
        NodePhase::FirstStart => Phase::FirstStart,
        NodePhase::Recovery => Phase::Recovery,
        NodePhase::Serving => Phase::Serving,
    };
    Pattern {
        phase: Some(phase),
        operation: point.operation.clone(),
        after: point.after.clone(),
        skip: point.skip,
    }
}

pub(super) fn crash_point(Class { phase, operation, after }: Class) -> Point {
    let during = match phase {
        Phase::FirstStart => NodePhase::FirstStart,
        Phase::Recovery => NodePhase::Recovery,
        Phase::Serving => NodePhase::Serving,
    };
    Point::File(CrashPoint { operation, after, during, skip: 0 })
}

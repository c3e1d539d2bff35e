//! Adds crash points to the script of a candidate.
//!
//! The wait for a point has no fixed length. So later steps are timed relative to the crash at that point,
//! and not to the start of the run.

use std::time::Duration;

use rashomon_core::{Fault, FaultKind, NodePhase, OrderBy, Point, Target};
use rashomon_plan::{ScriptStep, is_first_start, is_removal};
use rashomon_results::PointCoverage;

use super::candidate::TimedFault;

/// If the wait for a point began within this time after the previous crash was healed, the script begins it
/// while the nodes are still down, so that it covers their whole restart.
const WITH_RESTART: Duration = Duration::from_millis(20);
/// The length of the kill that is inserted before a point in recovery, which only a restarting node reaches.
const SHORT_KILL: Duration = Duration::from_millis(50);
/// Maximum number of crash points that are tried in place of a crash at a fixed time.
const GUESSES: usize = 6;

/// The points to try in place of a crash at a fixed time. Points after a removal come first, since data is
/// most at risk after an older copy was destroyed.
pub(super) fn guesses(seen: &PointCoverage) -> Vec<Point> {
    let mut points: Vec<_> = seen
        .iter()
        .filter_map(|(point, _)| point.file())
        .filter(|point| point.during == NodePhase::Serving)
        .collect();
    points.order_by_key(|point| {
        let mut operations = point.after.iter().chain([&point.operation]);
        operations.position(|operation| is_removal(operation)).unwrap_or(usize::MAX)
    });
    points.into_iter().take(GUESSES).cloned().map(Point::File).collect()
}

/// Adds the points of `faults` to the script `timed`, which has one step for each fault.
pub(super) fn add(timed: Vec<ScriptStep>, faults: &[TimedFault]) -> Vec<ScriptStep> {
    let mut steps: Vec<ScriptStep> = Vec::new();
    // The position and time of the last step with a point, and the position and end of the last crash.
    let mut anchor: Option<(usize, Duration)> = None;
    let mut crash: Option<(usize, Duration)> = None;
    for (mut step, TimedFault { at, until, fault, point, id, .. }) in timed.into_iter().zip(faults) {
        let id = if fault.kind() == FaultKind::PowerOff { *id } else { None };
        if is_first_start(point.as_ref()) {
            steps.push(ScriptStep {
                id,
                point: point.clone(),
                fault: Some(fault.clone()),
                ..ScriptStep::default()
            });
            continue;
        }
        if let Some((position, time)) = anchor {
            follow(&mut step, &mut steps, position, at.saturating_sub(time));
        }
        if let Some(point) = point {
            // The nodes that must restart, so that the point is reached.
            let recovering = match point {
                Point::File(point) => {
                    (point.during == NodePhase::Recovery).then(|| fault.target().unwrap_or_default())
                }
                Point::Message(point) => {
                    point.is_of_recovery().then(|| point.from.clone().map_or(Target::All, Target::Role))
                }
            };
            let restart = crash.filter(|(_, end)| *at <= *end + WITH_RESTART).map(|(position, _)| position);
            if restart.is_none()
                && let Some(target) = recovering.clone()
            {
                let kill = Fault::Kill { target };
                crash = Some((steps.len(), *at));
                steps.push(ScriptStep { fault: Some(kill), lasts: Some(SHORT_KILL), ..step.clone() });
            }
            if restart.is_some() && point.file().is_some() || recovering.is_some() {
                let position = restart.unwrap_or(steps.len() - 1);
                follow(&mut step, &mut steps, position, Duration::ZERO);
                // Do not wait for a leader: there may be none while the crashed nodes are down.
                step.leader_as = None;
                step.fault = Some(fault.clone());
            }
            // Later steps wait only for crashes at file operations. A message may never be sent once another
            // fault was removed.
            if point.file().is_some() {
                anchor = Some((steps.len(), *at));
            }
        }
        if fault.kind().takes_crash_point() {
            crash = Some((steps.len(), *until));
        }
        steps.push(ScriptStep { id, point: point.clone().or(step.point), ..step });
    }
    steps
}

/// Makes the step at `position` the trigger of `step`.
fn follow(step: &mut ScriptStep, steps: &mut [ScriptStep], position: usize, after: Duration) {
    let name = format!("crash-{}", position + 1);
    steps[position].name = Some(name.clone());
    step.at = None;
    step.once_after = vec![name];
    step.after = after;
}

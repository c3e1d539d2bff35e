//! Keeps the breakpoints of the world equal to those that the nemesis waits for, and counts points.

use rashomon_core::{Breakpoint, Disruption, MessagePoint, NodeId, Point, Time, World};
use rashomon_nemesis::{FaultCommand, Observation};
use rashomon_plan::Plan;
use rashomon_results::{Note, NoteKind, PointCoverage, Tries};
use rashomon_verdict::Record;

use super::Faults;
use crate::interpreter::Fallible;

#[derive(Default)]
pub(crate) struct Breakpoints {
    /// The breakpoints that are currently set in the world.
    set: Vec<Breakpoint>,
    /// Whether the world may be blocking a file operation or a message at a breakpoint.
    is_holding: bool,
    /// Since when the breakpoints and the active faults are unchanged.
    pub(crate) since: Time,
    /// The node that is blocked at a breakpoint until its fault is injected, and the point that it has
    /// reached.
    pub(crate) reached: Option<(NodeId, Point)>,
}

impl Breakpoints {
    /// Replaces the breakpoints. A node that has reached one, and was not killed, continues.
    pub(crate) fn replace(&mut self, set: Vec<Breakpoint>, world: &mut dyn World) -> Fallible {
        if self.set != set || self.is_holding {
            world.breakpoints()?.set_breakpoints(&set)?;
            *self = Breakpoints { set, since: world.now(), ..Breakpoints::default() };
        }
        Ok(())
    }
}

impl Faults {
    pub(crate) fn observe_point(&mut self, node: NodeId, point: Point, world: &mut dyn World) -> Fallible {
        let state = &mut self.breakpoints;
        state.is_holding = true;
        if state.reached.is_some() {
            return Ok(());
        }
        let awaited = state.set.iter().filter_map(|breakpoint| breakpoint.matching(node, &point));
        let Some(awaited) = awaited.min_by_key(|awaited| awaited.skip()) else {
            return state.replace(state.set.clone(), world);
        };
        // With a skip, record the breakpoint's pattern instead of the exact point. The pattern may match
        // several points, and a replay must count the same operations.
        let point = if awaited.skip() > 0 { awaited.clone() } else { point };
        self.scheduler.observe(world.now(), Observation::Point(node, &point));
        state.reached = Some((node, point));
        Ok(())
    }

    /// Removes all breakpoints before a command that could block on them. While a breakpoint holds a file
    /// operation, only crashes and faults of connections can proceed; other faults would wait for that disk.
    pub(crate) fn release_disks_for(&mut self, command: &FaultCommand, world: &mut dyn World) -> Fallible {
        let kind = match command {
            FaultCommand::Inject { fault, .. } => Some(fault.kind()),
            FaultCommand::Heal { id } | FaultCommand::Skip { id, .. } => {
                self.active.get(id).map(Disruption::kind)
            }
        };
        let is_awaited = |kind| self.breakpoints.reached.as_ref().is_some_and(|(_, point)| point.takes(kind));
        if kind.is_none_or(|kind| kind.takes_crash_point() || kind.is_connection() || is_awaited(kind)) {
            Ok(())
        } else {
            self.breakpoints.replace(Vec::new(), world)
        }
    }

    /// Passes the points that the world has seen to the coverage and to the search.
    pub(crate) fn collect_points(&mut self, plan: &Plan, world: &mut dyn World) -> Fallible {
        let has_files = plan.nemesis.has_crash_points();
        let has_messages = plan.nemesis.has_message_points();
        if !has_files && !has_messages {
            return Ok(());
        }
        let mut counts = match world.breakpoints() {
            Ok(breakpoints) => breakpoints.points()?,
            Err(error) if has_files => return Err(error.into()),
            // A search with kills asks for message points in every world, and uses those that it finds.
            Err(_) => Vec::new(),
        };
        counts.retain(|(point, _)| if point.file().is_some() { has_files } else { has_messages });
        for (point, _) in &counts {
            self.log.points.record(point, Tries::default());
        }
        if let Some(search) = self.scheduler.crash_search() {
            search.observe(counts, world.now().since(Time::ZERO), self.log.injected.len());
        }
        Ok(())
    }

    pub(crate) fn report_points(&mut self, record: &mut Record) {
        if let Some(search) = self.scheduler.crash_search() {
            record.points.add(&search.misses);
            record.learned.points.clone_from(&record.points);
            record.learned.rare_points.clone_from(&search.rare.by_state);
            let summary = record.points.summaries();
            record.notes.extend(summary.map(|text| Note::new(NoteKind::Reached, text)));
        }
    }
}

/// Explains why `point` was never reached, by listing the similar points that did occur. The result is the
/// end of a sentence.
pub(crate) fn seen_instead_of(points: &PointCoverage, point: &Point) -> String {
    let point = match point {
        Point::File(point) => point,
        Point::Message(point) => {
            if points.iter().filter_map(|(seen, _)| seen.message()).any(|seen| point.matches(seen)) {
                return " (that message was seen, but not often enough while the step waited)".to_owned();
            }
            let any = MessagePoint { name: "*".to_owned(), ..point.clone() };
            let seen = points.iter().filter_map(|(seen, _)| seen.message());
            let mut names: Vec<&str> =
                seen.filter(|seen| any.matches(seen)).map(|seen| seen.name.as_str()).collect();
            names.sort_unstable();
            names.dedup();
            let names = if names.is_empty() { "no such message".to_owned() } else { names.join(", ") };
            return format!(" (seen: {names:.500})");
        }
    };
    let seen = points.iter().filter_map(|(seen, _)| seen.file()).filter(|seen| seen.during == point.during);
    let mut names: Vec<&str> = seen.map(|seen| seen.operation.as_str()).collect();
    names.dedup();
    if names.contains(&point.operation.as_str()) {
        return " (that operation was seen, but not after these others, or not while the step waited)"
            .to_owned();
    }
    if names.is_empty() { String::new() } else { format!(" (seen: {:.500})", names.join(", ")) }
}

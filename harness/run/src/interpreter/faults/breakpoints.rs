//! Keeps the breakpoints of the world equal to those that the nemesis waits for, and counts crash points.

use rashomon_core::{Breakpoint, CrashPoint, Disruption, NodeId, Time, World};
use rashomon_results::{Note, NoteKind, Tries};

use super::Faults;
use crate::interpreter::{Fallible, Record};
use crate::nemesis::FaultCommand;
use crate::plan::{Plan, takes_point};

#[derive(Default)]
pub(crate) struct Breakpoints {
    /// The breakpoints that the world has.
    set: Vec<Breakpoint>,
    /// Whether a disk may hold an operation.
    is_holding: bool,
    /// Since when the breakpoints and the active faults are unchanged.
    pub(crate) since: Time,
    /// The node that waits for its crash.
    pub(crate) reached: Option<(NodeId, CrashPoint)>,
}

impl Breakpoints {
    /// Replaces the breakpoints. A node that has reached one, and was not killed, continues.
    pub(crate) fn replace(&mut self, set: Vec<Breakpoint>, world: &mut dyn World) -> Fallible {
        if self.set != set || self.is_holding {
            world.set_breakpoints(&set)?;
            *self = Breakpoints { set, since: world.now(), ..Breakpoints::default() };
        }
        Ok(())
    }
}

impl Faults {
    pub(crate) fn observe_crash_point(
        &mut self,
        node: NodeId,
        point: CrashPoint,
        world: &mut dyn World,
    ) -> Fallible {
        let state = &mut self.breakpoints;
        state.is_holding = true;
        if state.reached.is_some() {
            return Ok(());
        }
        let awaited = state.set.iter().filter_map(|breakpoint| breakpoint.matching(node, &point));
        let Some(awaited) = awaited.min_by_key(|awaited| awaited.skip) else {
            return state.replace(state.set.clone(), world);
        };
        // A replay must count the same operations, which may be more than one class.
        let point = if awaited.skip > 0 { awaited.clone() } else { point };
        self.scheduler.observe_crash_point(world.now(), node, &point);
        state.reached = Some((node, point));
        Ok(())
    }

    /// Only a crash can act on a node whose disk holds an operation. Other faults would wait for that disk.
    pub(crate) fn release_disks_for(&mut self, command: &FaultCommand, world: &mut dyn World) -> Fallible {
        let kind = match command {
            FaultCommand::Inject { fault, .. } => Some(fault.kind()),
            FaultCommand::Heal { id } | FaultCommand::Skip { id, .. } => {
                self.active.get(id).map(Disruption::kind)
            }
        };
        if kind.is_none_or(takes_point) { Ok(()) } else { self.breakpoints.replace(Vec::new(), world) }
    }

    /// Passes the points that the disks have seen to the record and to the search.
    pub(crate) fn collect_crash_points(
        &mut self,
        plan: &Plan,
        world: &mut dyn World,
        record: &mut Record,
    ) -> Fallible {
        if !plan.nemesis.has_crash_points() {
            return Ok(());
        }
        let counts = world.crash_points()?;
        for (point, _) in &counts {
            record.crash_points.record(point, Tries::default());
        }
        if let Some(search) = self.scheduler.crash_search() {
            search.observe(counts, world.now().since(Time::ZERO), record.faults.len());
        }
        Ok(())
    }

    pub(crate) fn report_crash_points(&mut self, record: &mut Record) {
        if let Some(search) = self.scheduler.crash_search() {
            record.crash_points.add(&search.misses);
            record.learned.crash_points.clone_from(&record.crash_points);
            let summary = record.crash_points.summary();
            record.notes.extend(summary.map(|text| Note::new(NoteKind::Reached, text)));
        }
    }
}

/// Lists the operations that occurred in the phase of a point, for the end of a message.
pub(crate) fn seen_instead_of(record: &Record, point: &CrashPoint) -> String {
    let seen = record.crash_points.iter().filter(|(seen, _)| seen.during == point.during);
    let mut names: Vec<&str> = seen.map(|(seen, _)| seen.operation.as_str()).collect();
    names.dedup();
    if names.contains(&point.operation.as_str()) {
        return " (that operation was seen, but not after these others, or not while the step waited)"
            .to_owned();
    }
    if names.is_empty() { String::new() } else { format!(" (seen: {:.500})", names.join(", ")) }
}

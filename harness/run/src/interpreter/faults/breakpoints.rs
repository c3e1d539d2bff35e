//! Keeps the breakpoints of the world equal to those that the nemesis waits for, and counts crash points.

use std::time::Duration;

use rashomon_core::{Breakpoint, CrashPoint, NodeId, Time};
use rashomon_results::{Note, NoteKind, Tries};

use crate::interpreter::{Interpreter, InterpreterError, Step};
use crate::nemesis::FaultCommand;
use crate::plan::takes_point;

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

impl Interpreter<'_> {
    /// Replaces the breakpoints. A node that has reached one, and was not killed, continues.
    pub(crate) fn set_breakpoints(&mut self, set: Vec<Breakpoint>) -> Result<(), InterpreterError> {
        if self.faults.breakpoints.set != set || self.faults.breakpoints.is_holding {
            self.world.set_breakpoints(&set)?;
            self.faults.breakpoints = Breakpoints { set, since: self.world.now(), ..Breakpoints::default() };
        }
        Ok(())
    }

    pub(crate) fn observe_crash_point(
        &mut self,
        node: NodeId,
        point: CrashPoint,
    ) -> Result<(), InterpreterError> {
        let state = &mut self.faults.breakpoints;
        state.is_holding = true;
        if state.reached.is_some() {
            return Ok(());
        }
        let awaited = state.set.iter().filter_map(|breakpoint| breakpoint.matching(node, &point));
        let Some(awaited) = awaited.min_by_key(|awaited| awaited.skip) else {
            let set = state.set.clone();
            return self.set_breakpoints(set);
        };
        // A replay must count the same operations, which may be more than one class.
        let point = if awaited.skip > 0 { awaited.clone() } else { point };
        self.faults.scheduler.observe_crash_point(self.world.now(), node, &point);
        state.reached = Some((node, point));
        Ok(())
    }

    /// Only a crash can act on a node whose disk holds an operation. Other faults would wait for that disk.
    pub(crate) fn release_disks_for(&mut self, command: &FaultCommand) -> Result<(), InterpreterError> {
        let kind = match command {
            FaultCommand::Inject { fault, .. } => Some(fault.kind()),
            FaultCommand::Heal { id } | FaultCommand::Skip { id, .. } => self.faults.kind(*id),
        };
        if kind.is_none_or(takes_point) { Ok(()) } else { self.set_breakpoints(Vec::new()) }
    }

    /// Passes the points that the disks have seen to the record and to the search.
    pub(crate) fn collect_crash_points(&mut self) -> Result<(), InterpreterError> {
        if !self.plan.nemesis.has_crash_points() {
            return Ok(());
        }
        let counts = self.world.crash_points()?;
        for (point, _) in &counts {
            self.record.crash_points.record(point, Tries::default());
        }
        if let Some(search) = self.faults.scheduler.crash_search() {
            search.observe(counts, self.world.now().since(Time::ZERO), self.record.faults.len());
        }
        Ok(())
    }

    /// Runs the workload until the time limit. The waits for the crash points that a plan names do not count.
    pub(crate) fn run_to_time_limit(&mut self) -> Step {
        let mut added = Duration::ZERO;
        self.run_clients_until(self.plan.time_limit, &Self::has_no_faults_left)?;
        loop {
            let more = self.faults.scheduler.waited(self.world.now()).saturating_sub(added);
            if more.is_zero() {
                return Ok(());
            }
            added += more;
            self.run_clients(more)?;
        }
    }

    pub(crate) fn report_crash_points(&mut self) {
        if let Some(search) = self.faults.scheduler.crash_search() {
            self.record.crash_points.add(&search.misses);
            self.record.learned.crash_points.clone_from(&self.record.crash_points);
            let summary = self.record.crash_points.summary();
            self.record.notes.extend(summary.map(|text| Note::new(NoteKind::Reached, text)));
        }
    }

    /// Lists the operations that occurred in the phase of a point, for the end of a message.
    pub(crate) fn seen_instead_of(&self, point: &CrashPoint) -> String {
        let seen = self.record.crash_points.iter().filter(|(seen, _)| seen.during == point.during);
        let mut names: Vec<&str> = seen.map(|(seen, _)| seen.operation.as_str()).collect();
        names.dedup();
        if names.is_empty() { String::new() } else { format!(" (seen: {:.500})", names.join(", ")) }
    }
}

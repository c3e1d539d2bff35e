//! Holds programs at chosen file operations and messages, so that a fault can hit exactly there. Also repeats
//! the first start of a cluster.

use std::sync::atomic::AtomicBool;

use rashomon_core::{Breakpoint, CrashPoint, Event, FaultActions, NodeId, NodePhase, Point, WorldError};
use rashomon_disk::{Class, Pattern, Phase};
use rashomon_process::doing;

use super::LiveWorld;
use super::processes::RESTART_DELAY;

impl LiveWorld {
    pub(super) fn arm(&mut self, breakpoints: &[Breakpoint]) -> Result<(), WorldError> {
        for control in self.states.values().flat_map(|state| state.storage.controls()) {
            control.disarm().map_err(doing("removing crash points"))?;
        }
        self.fabric.track(|tracker| tracker.set_breakpoints(self.clock.now(), &[]));
        self.fabric.trap(|trap| trap.set_breakpoints(&[]));
        self.handle_notices();
        self.events.retain(|event| !matches!(event, Event::Point { .. }));
        self.fabric.track(|tracker| tracker.set_breakpoints(self.clock.now(), breakpoints));
        self.fabric.trap(|trap| trap.set_breakpoints(breakpoints));
        for (node, state) in &self.states {
            let own = breakpoints.iter().filter(|breakpoint| breakpoint.nodes.contains(node));
            let points = own.flat_map(|breakpoint| &breakpoint.points);
            let patterns: Vec<Pattern> = points
                .filter(|point| self.may_crash_at(*node, point))
                .filter_map(Point::file)
                .map(pattern)
                .collect();
            for control in state.storage.controls().filter(|_| !patterns.is_empty()) {
                control
                    .arm(patterns.clone())
                    .map_err(doing(format!("setting the crash points of {node}")))?;
            }
        }
        Ok(())
    }

    pub(super) fn seen_points(&self) -> Result<Vec<(Point, u64)>, WorldError> {
        let messages = self.fabric.track(|tracker| tracker.points()).into_iter();
        let mut points: Vec<_> = messages.map(|(point, count)| (Point::Message(point), count)).collect();
        points.extend(self.fabric.trap(|trap| trap.points()));
        for (node, state) in &self.states {
            for control in state.storage.controls() {
                let classes = control.classes().map_err(doing("reading the crash points"))?;
                let own = classes.into_iter().map(|(class, count)| (point(class), count));
                points.extend(own.filter(|(point, _)| self.may_crash_at(*node, point)));
            }
        }
        Ok(points)
    }

    fn has_first_start_faults(&self, node: NodeId) -> bool {
        self.context(node).is_none_or(|context| context.role().first_start_faults)
    }

    fn may_crash_at(&self, node: NodeId, point: &Point) -> bool {
        point.file().is_none_or(|point| point.during != NodePhase::FirstStart)
            || self.has_first_start_faults(node)
    }

    /// Syncs the disks of the nodes whose role allows no faults in its first start, so that a later power
    /// failure cannot undo that start.
    pub(super) fn sync_first_starts(&mut self) -> Result<(), WorldError> {
        for node in self.nodes.clone() {
            if self.states[&node].storage.has_disk() && !self.has_first_start_faults(node) {
                let shared =
                    self.shared_disk_of(node).map_or(Ok(()), |shared| shared.run(|disk| disk.sync()));
                let result = self.states[&node].with_disk(|disk| disk.sync()).and(shared);
                result.map_err(doing(format!("syncing the disk of {node}")))?;
            }
        }
        Ok(())
    }

    pub(super) fn held(&mut self, node: NodeId, point: Point) {
        tracing::info!("{node} is held at {point}");
        self.events.push_back(Event::Point { node, point: Box::new(point) });
    }

    /// Kills all nodes, deletes their data, and starts them again. Returns when all nodes are ready, or when
    /// a node has reached a breakpoint.
    pub(super) fn start_from_empty_folders(&mut self) -> Result<(), WorldError> {
        for node in self.nodes.clone().into_iter().rev() {
            self.kill_process(node, false)?;
            self.forget_crash(node);
        }
        // Each leader of the new cluster is reported, even if it has led the old one.
        self.leader = None;
        // Discard the exits that these kills have caused: a program may exit when it loses its peers.
        self.events.retain(|event| !matches!(event, Event::Exit { .. }));
        for node in self.nodes.clone() {
            self.wipe_disk(node)?;
            self.state_mut(node).lifecycle.keep_down();
        }
        self.empty_shared().map_err(doing("emptying the shared folder"))?;
        self.unstarted = self.nodes.clone();
        while !self.states.values().all(|state| state.lifecycle.is_ready())
            && !self.events.iter().any(|event| matches!(event, Event::Point { .. }))
        {
            self.launch_unblocked()?;
            self.pump(self.clock.now() + RESTART_DELAY);
            self.check_start(&AtomicBool::new(false))?;
        }
        Ok(())
    }

    /// Starts the nodes whose first start was delayed because a dependency was crashed during its own first
    /// start.
    pub(super) fn continue_first_start(&mut self) {
        if let Some(&node) = self.unstarted.first()
            && let Err(error) = self.launch_unblocked()
        {
            tracing::error!("{error}");
            self.events.push_back(Event::LostControl { node });
        }
    }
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

pub(super) fn point(Class { phase, operation, after }: Class) -> Point {
    let during = match phase {
        Phase::FirstStart => NodePhase::FirstStart,
        Phase::Recovery => NodePhase::Recovery,
        Phase::Serving => NodePhase::Serving,
    };
    Point::File(CrashPoint { operation, after, during, skip: 0 })
}

//! Recorded faults: the same nodes and links at the same times as in another run.
//!
//! While a crash waits for its point, all later commands are postponed. If no node reaches the point in time,
//! the crash is injected anyway.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rashomon_core::{Breakpoint, Cluster, FaultId, Rng, Time};
use rashomon_plan::{RecordedFault, is_first_start};

use super::{FaultCommand, Observation, POINT_WAIT, Seen, Strategy};

#[derive(Debug)]
pub(super) struct RecordedFaults {
    /// The commands, in order of time.
    commands: VecDeque<(Time, FaultCommand)>,
    /// The breakpoints of the crashes that have not begun to wait.
    points: BTreeMap<FaultId, Breakpoint>,
    /// If the next command waits for a breakpoint: when the wait began, and that breakpoint.
    wait: Option<(Time, Breakpoint)>,
    /// The length of all earlier waits.
    delay: Duration,
}

impl RecordedFaults {
    pub(super) fn new(faults: &[RecordedFault]) -> RecordedFaults {
        let mut commands = Vec::new();
        let mut points = BTreeMap::new();
        for (number, recorded) in faults.iter().enumerate() {
            let id = recorded.id_at(number);
            if is_first_start(recorded.point.as_ref()) {
                continue;
            }
            if let Some(point) = recorded.point.clone() {
                points.insert(
                    id,
                    Breakpoint { nodes: recorded.disruption.nodes().to_vec(), points: vec![point] },
                );
            }
            let fault = recorded.fault.clone();
            let disruption = recorded.disruption.clone();
            commands.push((Time::ZERO + recorded.at, FaultCommand::Inject { id, fault, disruption }));
            if let Some(until) = recorded.until {
                commands.push((Time::ZERO + until.max(recorded.at), FaultCommand::Heal { id }));
            }
        }
        // The sort is stable, so a fault that starts and ends at one instant starts first.
        commands.sort_by_key(|(at, _)| *at);
        RecordedFaults { commands: commands.into(), points, wait: None, delay: Duration::ZERO }
    }

    fn end_wait(&mut self, now: Time) {
        self.delay = self.waited(now);
        self.wait = None;
    }
}

impl Strategy for RecordedFaults {
    fn observe(&mut self, now: Time, observation: Observation<'_>, _: &mut Rng) {
        if let Observation::Point(..) = observation {
            self.end_wait(now);
        }
    }

    fn next_due(&self) -> Option<Time> {
        let timeout = self.wait.as_ref().map(|(since, _)| *since + POINT_WAIT);
        timeout.or(self.commands.front().map(|(at, _)| *at + self.delay))
    }

    fn due(&mut self, now: Time, _: &Cluster<'_>, _: &mut Rng) -> Vec<FaultCommand> {
        let mut commands = Vec::new();
        while let Some(due) = self.next_due().filter(|due| *due <= now) {
            self.end_wait(now);
            if let Some((_, FaultCommand::Inject { id, .. })) = self.commands.front()
                && let Some(breakpoint) = self.points.remove(id)
            {
                self.wait = Some((due, breakpoint));
                break;
            }
            commands.extend(self.commands.pop_front().map(|(_, command)| command));
        }
        commands
    }

    fn take_id(&mut self) -> Option<FaultId> {
        None
    }

    fn breakpoints(&self) -> Vec<Breakpoint> {
        self.wait.iter().map(|(_, breakpoint)| breakpoint.clone()).collect()
    }

    fn waited(&self, now: Time) -> Duration {
        self.delay + self.wait.as_ref().map_or(Duration::ZERO, |(since, _)| now.since(*since))
    }

    fn unfired(&self, seen: &Seen<'_>) -> Vec<String> {
        let is_late = |(at, command): &&(Time, _)| {
            *at > seen.time_limit.into() && matches!(command, FaultCommand::Inject { .. })
        };
        self.commands
            .iter()
            .filter(is_late)
            .map(|(at, _)| format!("the fault at {at} never fired: the run ended first"))
            .collect()
    }
}

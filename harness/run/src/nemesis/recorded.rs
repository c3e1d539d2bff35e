//! Recorded faults: the same nodes and links at the same times as in another run.

use std::collections::VecDeque;
use std::time::Duration;

use rashomon_core::{FaultId, Time};

use super::FaultCommand;
use crate::plan::RecordedFault;

#[derive(Debug)]
pub(super) struct RecordedFaults {
    /// The commands, in order of time.
    commands: VecDeque<(Time, FaultCommand)>,
}

impl RecordedFaults {
    pub(super) fn new(faults: &[RecordedFault]) -> RecordedFaults {
        let mut commands = Vec::new();
        for (number, recorded) in faults.iter().enumerate() {
            let id = FaultId(recorded.id.unwrap_or(number as u32));
            let (fault, disruption) = (recorded.fault.clone(), recorded.disruption.clone());
            commands.push((Time::ZERO + recorded.at, FaultCommand::Inject { id, fault, disruption }));
            if let Some(until) = recorded.until {
                commands.push((Time::ZERO + until.max(recorded.at), FaultCommand::Heal { id }));
            }
        }
        // The sort is stable, so a fault that starts and ends at one instant starts first.
        commands.sort_by_key(|(at, _)| *at);
        RecordedFaults { commands: commands.into() }
    }

    /// Describes each fault that is planned for after the time limit.
    pub(super) fn unfired(&self, time_limit: Duration) -> Vec<String> {
        let is_late = |(at, command): &&(Time, _)| {
            *at > time_limit.into() && matches!(command, FaultCommand::Inject { .. })
        };
        self.commands
            .iter()
            .filter(is_late)
            .map(|(at, _)| format!("the fault at {at} never fired: the run ended first"))
            .collect()
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        self.commands.front().map(|(at, _)| *at)
    }

    pub(super) fn due(&mut self, now: Time) -> Vec<FaultCommand> {
        let count = self.commands.partition_point(|(at, _)| *at <= now);
        self.commands.drain(..count).map(|(_, order)| order).collect()
    }
}

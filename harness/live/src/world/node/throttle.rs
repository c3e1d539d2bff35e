//! Slows a program down by stopping and continuing its processes.

use std::time::Duration;

use rashomon_core::Time;

/// How long a slow node runs before it is stopped again.
const SLICE: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(crate) struct Throttle {
    factor: u8,
    /// While active: whether the processes are stopped, and until when.
    phase: Option<(bool, Time)>,
    took_effect: bool,
}

impl Default for Throttle {
    fn default() -> Self {
        Self { factor: 1, phase: None, took_effect: false }
    }
}

impl Throttle {
    /// The slowdown factor; 1 is normal speed.
    pub(crate) fn factor(&self) -> u8 {
        self.factor
    }

    pub(crate) fn set_factor(&mut self, factor: u8) {
        self.factor = factor;
    }

    /// Starts to enforce the factor. Nodes of reference systems slow themselves down instead.
    pub(crate) fn activate(&mut self) {
        self.took_effect &= self.factor > 1;
        self.phase.get_or_insert((false, Time::ZERO));
    }

    pub(crate) fn is_active(&self) -> bool {
        self.phase.is_some()
    }

    /// Switches between running and stopped when that is due. Returns `Some(true)` if the processes must stop
    /// now, `Some(false)` if they must continue, and `None` if nothing changes.
    pub(crate) fn advance(&mut self, now: Time) -> Option<bool> {
        let (was_stopped, _) = self.phase.filter(|(_, until)| *until <= now || self.factor == 1)?;
        let stops = !was_stopped && self.factor > 1;
        let until = now + if stops { SLICE * u32::from(self.factor - 1) } else { SLICE };
        self.phase = (self.factor > 1).then_some((stops, until));
        Some(stops)
    }

    pub(crate) fn record_stop(&mut self) {
        self.took_effect = true;
    }

    pub(crate) fn took_effect(&self) -> bool {
        self.took_effect
    }
}

//! Slows a program down by stopping and continuing its processes.

use std::time::Duration;

use rashomon_core::Time;
use rashomon_linux::tree;
use rashomon_process::logging::OrLog;
use rustix::process::Signal;

use crate::node::Node;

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
    /// Starts to enforce a slowdown factor; 1 is normal speed.
    pub(crate) fn set_factor(&mut self, factor: u8) {
        self.factor = factor;
        self.took_effect &= factor > 1;
        self.phase.get_or_insert((false, Time::ZERO));
    }

    pub(crate) fn is_active(&self) -> bool {
        self.phase.is_some()
    }

    /// Switches between running and stopped when that is due. Returns `Some(true)` if the processes must stop
    /// now, `Some(false)` if they must continue, and `None` if nothing changes.
    fn switch(&mut self, now: Time) -> Option<bool> {
        let (was_stopped, _) = self.phase.filter(|(_, until)| *until <= now || self.factor == 1)?;
        let stops = !was_stopped && self.factor > 1;
        let until = now + if stops { SLICE * u32::from(self.factor - 1) } else { SLICE };
        self.phase = (self.factor > 1).then_some((stops, until));
        Some(stops)
    }

    /// Stops or continues the processes of the node, if that is due.
    pub(crate) fn advance(&mut self, node: &Node, now: Time) {
        let Some(stops) = self.switch(now) else { return };
        if let Some(process) = node.lifecycle.process()
            && !node.lifecycle.is_paused()
        {
            let sent = if stops { tree::signal(process.pid(), Signal::STOP) } else { process.resume() };
            self.took_effect |= stops && sent.is_ok();
            sent.or_log(format_args!("throttling {}", node.id));
        }
    }

    pub(crate) fn took_effect(&self) -> bool {
        self.took_effect
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_node_runs_for_its_share_of_the_time_and_continues_when_healed() {
        let mut throttle = Throttle::default();
        throttle.set_factor(4);
        let at = |milliseconds| Time::ZERO + Duration::from_millis(milliseconds);
        let switches = [0, 29, 30, 39, 40].map(|time| throttle.switch(at(time)));
        assert_eq!(switches, [Some(true), None, Some(false), None, Some(true)]);
        throttle.set_factor(1);
        assert_eq!(throttle.switch(at(41)), Some(false));
        assert!(!throttle.is_active());
    }
}

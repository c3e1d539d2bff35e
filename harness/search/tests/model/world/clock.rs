//! The wall clock of one cluster. The cluster itself runs in active time.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use rashomon_core::{ActiveClock, Event, Stall, StallSource, Stalls, Time};

use crate::program::{millis, seconds};

/// The harness learns of lost time only after this interval, as on a real machine.
const SAMPLE: Duration = millis(100);

pub(super) struct ClusterClock {
    pub(super) now: Time,
    /// The stalls that have happened and will happen.
    stalls: Stalls,
    measured: Arc<Measured>,
    last_sample: Time,
}

#[derive(Debug, Default)]
struct Measured(Mutex<Stalls>);

impl StallSource for Measured {
    fn stalls(&self) -> Stalls {
        self.0.lock().unwrap().clone()
    }
}

impl ClusterClock {
    pub(super) fn new(stall: Option<Stall>) -> ClusterClock {
        let stalls = stall.into_iter().collect();
        ClusterClock { now: Time::ZERO, stalls, measured: Arc::default(), last_sample: Time::ZERO }
    }

    pub(super) fn active_clock(&self) -> ActiveClock {
        ActiveClock::new(self.measured.clone())
    }

    pub(super) fn active_now(&self) -> Time {
        self.stalls.to_active(self.now)
    }

    pub(super) fn to_wall(&self, active: Time) -> Time {
        self.stalls.to_wall(active)
    }

    /// Whether the machine has been busy for a second. A correct program tolerates less.
    pub(super) fn is_busy(&self) -> bool {
        self.stalls.iter().any(|stall| (stall.from + seconds(1)..stall.until).contains(&self.now))
    }

    /// Moves to this time, or to the end of a freeze around it. Returns the length of a freeze on the way.
    pub(super) fn advance(&mut self, to: Time) -> Duration {
        let to = to.max(self.now);
        let freeze = self.stalls.within(self.now..to).find(|stall| stall.is_long());
        self.now = freeze.map_or(to, |freeze| to.max(freeze.until));
        let mut measured = self.measured.0.lock().unwrap();
        if let Some(freeze) = freeze {
            measured.add(freeze);
            self.last_sample = self.now;
        }
        while self.last_sample + SAMPLE <= self.now {
            let span = self.last_sample..self.last_sample + SAMPLE;
            self.last_sample = span.end;
            measured.add(Stall::new(span.clone(), self.stalls.lost(span)));
        }
        freeze.map_or(Duration::ZERO, |freeze| freeze.until.since(freeze.from))
    }

    /// Converts the times of an event of the cluster.
    pub(super) fn convert(&self, mut event: Event) -> Event {
        // Nothing happens during a freeze, so an event at its active time belongs to its end.
        let convert = |time: &mut Time| {
            let wall = if *time == self.active_now() { self.now } else { self.to_wall(*time) };
            let freeze = self.stalls.iter().find(|stall| stall.is_long() && stall.from == wall);
            *time = freeze.map_or(wall, |freeze| freeze.until.min(self.now));
        };
        match &mut event {
            Event::Probe { at: time, .. } | Event::Health { started: time, .. } => convert(time),
            Event::Exit { exit, .. } => {
                let mut ready = exit.at - exit.ready_for;
                [&mut exit.started, &mut ready, &mut exit.at].into_iter().for_each(convert);
                exit.ready_for = exit.at.since(ready);
            }
            _ => {}
        }
        event
    }
}

//! Rate limiting for generators.

use std::marker::PhantomData;
use std::time::Duration;

use rand::RngExt;

use super::{Arrivals, Generator, GeneratorContext, Next};
use crate::{Op, Time};

/// A burst has the actions of at most this much time. So a system that carries the rate needs no longer for
/// it, and the pause after it does not look like an outage.
const BURST_TIME: Duration = Duration::from_millis(250);
/// A burst has at most this many actions for each thread.
const BURST_ROUNDS: usize = 2;

/// See [`Generator::stagger`].
pub struct Stagger<G, A> {
    inner: G,
    mean: Duration,
    arrivals: Arrivals,
    /// The number of actions of the current burst so far.
    in_burst: u32,
    /// In active time, so that a system gets fewer requests while it gets less of the machine.
    due: Option<Time>,
    catches_up: bool,
    is_hurried: bool,
    _action: PhantomData<fn() -> A>,
}

impl<G, A> Stagger<G, A> {
    pub(super) fn new(inner: G, mean: Duration) -> Self {
        Stagger {
            inner,
            mean,
            arrivals: Arrivals::Even,
            in_burst: 0,
            due: None,
            catches_up: false,
            is_hurried: false,
            _action: PhantomData,
        }
    }

    /// Changes the mean interval, from now on.
    pub fn set_mean(&mut self, mean: Duration) {
        (self.mean, self.due, self.catches_up) = (mean, None, false);
    }

    /// Changes how actions are spread over time, from now on.
    pub fn set_arrivals(&mut self, arrivals: Arrivals) {
        if std::mem::replace(&mut self.arrivals, arrivals) != arrivals {
            (self.due, self.in_burst) = (None, 0);
        }
    }

    /// The time from an action to the next.
    fn draw_interval(&mut self, context: &mut GeneratorContext<'_>) -> Duration {
        match self.arrivals {
            Arrivals::Even => {
                Duration::from_nanos(context.rng.random_range(0..=2 * self.mean.as_nanos() as u64))
            }
            Arrivals::Bursts => {
                self.in_burst += 1;
                let is_full = self.in_burst as usize >= context.threads * BURST_ROUNDS
                    || self.in_burst >= 2 && self.mean * (self.in_burst + 1) > BURST_TIME;
                if is_full { self.mean * std::mem::take(&mut self.in_burst) } else { Duration::ZERO }
            }
            Arrivals::Unpaced => Duration::ZERO,
        }
    }

    /// From now on, actions that became due while all threads were busy are performed late instead of
    /// dropped. Changing the mean interval switches this off again.
    pub fn catch_up(&mut self) {
        self.catches_up = !self.mean.is_zero();
    }

    /// Lets the next action happen at once. Later actions keep their times, so the rate stays the same.
    pub fn hurry(&mut self) {
        self.is_hurried = true;
    }

    /// When the next action is or was due; `None` if it is due as soon as it is possible.
    pub fn due(&self) -> Option<Time> {
        self.due.filter(|_| self.catches_up)
    }

    /// The wrapped generator.
    pub fn inner(&self) -> &G {
        &self.inner
    }

    /// Mutable access to the wrapped generator.
    pub fn inner_mut(&mut self) -> &mut G {
        &mut self.inner
    }
}

impl<A, G: Generator<A>> Generator<A> for Stagger<G, A> {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<A> {
        let now = context.active_now();
        let due = *self.due.get_or_insert(now);
        let is_hurried = std::mem::take(&mut self.is_hurried) && due <= now + 2 * self.mean;
        if now < due && !is_hurried && !self.mean.is_zero() {
            return Next::Wait(Some(context.stalls.to_wall(due)));
        }
        let next = self.inner.next(context);
        if matches!(next, Next::Do(..)) {
            // The interval begins when this action was due, so that a late poll does not lower the rate. By
            // default, a long delay is not followed by a burst.
            let interval = self.draw_interval(context);
            let earliest = if self.catches_up { due } else { now - 10 * self.mean };
            self.due = Some((due + interval).max(earliest));
        } else if self.catches_up
            && (matches!(next, Next::Wait(Some(_))) || context.free.len() == context.threads)
        {
            // The generator pauses by itself, so nothing is late.
            self.due = None;
        }
        next
    }

    fn update(&mut self, thread: usize, op: &Op) {
        self.inner.update(thread, op);
    }
}

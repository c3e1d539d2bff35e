//! Generators decide what happens next: which client ops to invoke, and which faults to inject.
//!
//! A generator is polled like a future. It returns the next action, a time to wait for, or that it is done.
//! It also sees every op that is invoked or completed, so it can react. [`Generator::stagger`] sets its pace.

mod combinators;
mod keys;
mod mix;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::time::Duration;

use serde_json::Value;

use crate::{NodeId, Op, Rng, Stalls, Time};

pub use combinators::Stagger;
pub use keys::Keys;
#[doc(hidden)]
pub use mix::{Arrivals, Choice, Mix, MixOption, WorkloadOption};

/// The result of polling a generator.
#[derive(Clone, Debug, PartialEq)]
pub enum Next<A> {
    /// This thread performs this action now.
    Do(usize, A),
    /// No action is due before this time. With `None`, the generator waits until an op is invoked or
    /// completed.
    Wait(Option<Time>),
    /// There will be no more actions.
    Done,
}

/// The inputs from which a generator chooses the next action.
pub struct GeneratorContext<'a> {
    /// The current wall time.
    pub now: Time,
    /// The stalls of the machine so far.
    pub stalls: &'a Stalls,
    /// The free threads in ascending order; never empty.
    pub free: &'a [usize],
    /// The number of threads that belong to the generator.
    pub threads: usize,
    /// The generator's random numbers.
    pub rng: &'a mut Rng,
}

impl GeneratorContext<'_> {
    /// The current time without stalls, for deadlines.
    pub fn active_now(&self) -> Time {
        self.stalls.to_active(self.now)
    }

    /// One of the free threads, at random.
    pub fn thread(&mut self) -> usize {
        use rand::seq::IndexedRandom;
        *self.free.choose(self.rng).expect("a generator is only polled if a thread is free")
    }
}

/// An operation to be invoked.
#[derive(Clone, Debug, PartialEq)]
pub struct Invocation {
    /// The name.
    pub f: Cow<'static, str>,
    /// The key that the operation accesses.
    pub key: Option<String>,
    /// The argument.
    pub value: Value,
    /// The node to try first; `None` leaves the choice to the client.
    pub node: Option<NodeId>,
}

impl Invocation {
    /// An op on a key.
    pub fn new(f: &'static str, key: impl Into<String>, value: impl Into<Value>) -> Invocation {
        Invocation { f: f.into(), key: Some(key.into()), value: value.into(), node: None }
    }
}

/// Decides what happens next.
pub trait Generator<A>: Send {
    /// The next action. The caller performs every action that it gets.
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<A>;

    /// An op was invoked or completed by `thread`.
    fn update(&mut self, thread: usize, op: &Op) {
        let _ = (thread, op);
    }

    /// Spaces actions at random intervals with this mean, across all threads.
    #[doc(hidden)]
    fn stagger(self, mean: Duration) -> Stagger<Self, A>
    where
        Self: Sized,
    {
        Stagger::new(self, mean)
    }
}

impl<A, G: Generator<A> + ?Sized> Generator<A> for &mut G {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<A> {
        (**self).next(context)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        (**self).update(thread, op);
    }
}

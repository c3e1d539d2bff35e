//! Interfaces for a history that is read event by event.
//!
//! A checker starts no threads, since it also runs in simulations and in other programs. Its caller lends it
//! [`Workers`], which run independent jobs with fixed limits. Neither the jobs nor their results depend on
//! the number of workers, so a verdict is the same on one core and on many.

use rashomon_core::{HistoryError, Kind, Op};

use crate::scan::{KeyTypes, Notation};

/// Receives the events of a history in their order.
pub trait EventSink {
    /// Receives the next event and the line of its file. May swap `op` for another value, to keep it without
    /// a copy. Indices are dense from 0.
    fn push(&mut self, line: usize, op: &mut Op);

    /// Whether it reads values that are lists or objects. If not, it may get `null` in their place, which
    /// saves most of the time of parsing.
    fn reads_collections(&self) -> bool {
        true
    }

    /// Offers the next event as text, for a sink that can parse it faster itself. Returns `None` if the
    /// caller must use [`push`](EventSink::push) instead. If `index` is `None`, the text must contain the
    /// event's index.
    fn push_text(
        &mut self,
        _line: usize,
        _text: &[u8],
        _index: Option<u64>,
        _notation: Notation,
    ) -> Option<ParsedEvent> {
        None
    }
}

/// What a sink found in the text of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParsedEvent {
    /// The index of the event, if the text has one.
    pub index: Option<u64>,
    /// The time of the event in nanoseconds, if the text has one.
    pub time: Option<u64>,
    /// Its type.
    pub kind: Kind,
    /// The types of the keys in its value.
    pub keys: KeyTypes,
}

/// A sink for some of the events, which is cleared before it is filled again.
pub trait EventBatch: EventSink + Send {
    /// Removes all events.
    fn clear(&mut self);
}

/// How much was read into batches.
#[derive(Debug)]
pub struct BatchesRead {
    /// How many batches, counted from the first, were filled with consecutive events.
    pub count: usize,
    /// Whether more events follow, or the error that follows these batches.
    pub more: Result<bool, HistoryError>,
}

/// A piece of work, which is done when it returns.
pub type Job<'a> = Box<dyn FnOnce() + Send + 'a>;

/// Runs jobs, perhaps in parallel.
///
/// Neither readers nor checkers start threads, since they also run in simulations and in other people's
/// programs. They hand independent jobs to the workers that their caller lends them, and wait for all of
/// them. The jobs, and what is made of their results, do not depend on the number of workers; so a verdict
/// does not either.
pub trait Workers: Sync {
    /// Runs all jobs, in any order or at the same time, and returns when they are done. A job may itself call
    /// `run`.
    fn run(&self, jobs: Vec<Job<'_>>);
}

/// Runs one job after the other on the caller's thread.
#[derive(Clone, Copy, Debug, Default)]
pub struct SingleThread;

impl Workers for SingleThread {
    fn run(&self, jobs: Vec<Job<'_>>) {
        for job in jobs {
            job();
        }
    }
}

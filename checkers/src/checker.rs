//! The checker traits: [`Checker`] takes a whole history, [`StreamingChecker`] reads it event by event.
//!
//! A streaming checker never holds a large history in memory. At the end, it reads the few operations that
//! its verdict describes a second time, from an *archive* such as the history file. A history in memory is
//! checked by the same code, and gets the same verdict.

use rashomon_core::figure::Figures;
use rashomon_core::{History, HistoryError, Verdict};
use rashomon_histories::archive::Archive;
use rashomon_histories::stream::{BatchesRead, EventBatch, Job};

use crate::Budget;

/// Checks histories.
pub trait Checker: Send + Sync {
    /// The checker's name in verdicts. Built-in checkers use their name in the [`registry`](crate::registry).
    fn name(&self) -> &'static str;

    /// Checks a history.
    ///
    /// Never `valid` when nothing was observed, and `unknown` when the budget ran out first.
    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict;

    /// Adds samples of the [figures](rashomon_core::figure) that the history shows. `verdict` is this
    /// checker's verdict on it, which may be invalid. Only measured runs ask for figures.
    #[doc(hidden)]
    fn figures(&self, _history: &History, _verdict: &Verdict, _figures: &mut Figures) {}

    /// Returns a streaming version of this checker, if it has one.
    #[doc(hidden)]
    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        None
    }
}

/// A checker that reads a history event by event and keeps only what it needs.
///
/// It gives the same verdict as its [`Checker`], but the history need not fit into memory.
pub trait StreamingChecker {
    /// Reserves memory for an estimated maximum of `events` events.
    fn reserve(&mut self, _events: u64, _budget: &Budget<'_>) {}

    /// Reads all events: calls `read_batches` until there are no more. It may process one group of batches on
    /// one worker while others fill the next group.
    ///
    /// Returns the first error: `read_batches` failed, or an event is inconsistent with earlier events.
    fn read(&mut self, read_batches: &mut ReadBatches<'_>, budget: &Budget<'_>) -> Result<(), HistoryError>;

    /// The indices of the invocations without a completion, in order, if known. This saves the reader a
    /// search for their completions.
    fn pending(&self) -> Vec<u64> {
        Vec::new()
    }

    /// Returns the verdict on the events read. `archive` supplies the operations that the verdict describes.
    fn verdict(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Verdict;
}

/// Reads the next events into batches: a part of the history into the first, the following part into the
/// second, and so on. Several workers may fill batches at the same time.
pub type ReadBatches<'f> = dyn FnMut(&mut [&mut dyn EventBatch]) -> BatchesRead + Send + 'f;

/// Two groups of batches: one is filled while the other is processed.
#[derive(Debug)]
pub(crate) struct DoubleBuffer<B> {
    /// The group to process next, and how many of its batches are full.
    ready: (Vec<B>, usize),
    /// The group to fill next.
    next: Vec<B>,
    /// Whether more events follow, according to the last read.
    more: Result<bool, HistoryError>,
}

/// Number of batches per group, and so of workers that can fill it in parallel. A larger group would only use
/// more memory, because a single worker processes the batches.
const GROUP: usize = 8;

impl<B: EventBatch> DoubleBuffer<B> {
    /// A buffer of empty batches.
    pub(crate) fn new(empty: impl Fn() -> B) -> DoubleBuffer<B> {
        let group = || (0..GROUP).map(|_| empty()).collect();
        DoubleBuffer { ready: (group(), 0), next: group(), more: Ok(true) }
    }

    /// All batches.
    pub(crate) fn batches(&self) -> impl Iterator<Item = &B> {
        self.ready.0.iter().chain(&self.next)
    }

    /// Reads the next group, if more events follow, while another worker may process the group before.
    /// Returns whether there is more to read or to process.
    ///
    /// An error from `read` is returned one step later, after the preceding events are processed. So the
    /// earliest error in the history is reported.
    pub(crate) fn advance(
        &mut self,
        read: impl FnOnce(&mut [B]) -> BatchesRead + Send,
        process: impl FnOnce(&mut [B]) -> Result<(), HistoryError> + Send,
        budget: &Budget<'_>,
    ) -> Result<bool, HistoryError> {
        let (mut filled, mut processed) = (BatchesRead { count: 0, more: Ok(false) }, Ok(()));
        let DoubleBuffer { ready: (ready, count), next, more } = self;
        let mut jobs: Vec<Job<'_>> = Vec::new();
        if let Ok(true) = more {
            jobs.push(Box::new(|| filled = read(next)));
        }
        jobs.push(Box::new(|| {
            processed = process(&mut ready[..*count]);
            ready.iter_mut().for_each(B::clear);
        }));
        budget.workers.run(jobs);
        processed?;
        let goes_on = std::mem::replace(more, filled.more)?;
        std::mem::swap(ready, next);
        *count = filled.count;
        Ok(goes_on)
    }
}

/// Converts batches to the trait objects that [`ReadBatches`] takes.
pub(crate) fn as_dyn<B: EventBatch>(batches: &mut [B]) -> Vec<&mut dyn EventBatch> {
    batches.iter_mut().map(|batch| batch as &mut dyn EventBatch).collect()
}

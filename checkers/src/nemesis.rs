//! When the actions of the nemesis took place.

use rashomon_core::{History, Op, Process};

/// The first event of each action of the nemesis, with the index of its last one.
///
/// An action has one event before it, and an equal one after it. It takes effect at some moment in between.
/// In a measured run, clients go on during that time.
pub(crate) fn actions(history: &History) -> impl Iterator<Item = (&Op, u64)> {
    let mut events = history.ops().iter().filter(|op| op.process == Process::Nemesis).peekable();
    std::iter::from_fn(move || {
        let first = events.next()?;
        let last = events.next_if(|next| next.f == first.f && next.value == first.value);
        Some((first, last.unwrap_or(first).index))
    })
}

/// The index of the first event of the nemesis, or `u64::MAX` in a history without faults.
pub(crate) fn first_fault(history: &History) -> u64 {
    actions(history).next().map_or(u64::MAX, |(op, _)| op.index)
}

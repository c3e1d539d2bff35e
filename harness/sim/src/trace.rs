//! Records the events of the world, for diagrams.

use std::fmt::Debug;

use rashomon_core::{Time, Trace, TraceEvent, plain};

/// Maximum text length of a message, request or timer, in bytes.
const MAX_TEXT: usize = 400;

/// Records a trace, if the configuration asks for one.
#[derive(Debug, Default)]
pub(crate) struct Tracer {
    max_events: usize,
    from: Time,
    trace: Trace,
}

impl Tracer {
    /// Keeps the first `max_events` events since `from`.
    pub(crate) fn new(max_events: usize, from: Time) -> Tracer {
        Tracer { max_events, from, trace: Trace::default() }
    }

    /// Records an event that happens `now`. The event is built only if it is kept.
    pub(crate) fn record(&mut self, now: Time, event: impl FnOnce() -> TraceEvent) {
        if self.max_events == 0 || now < self.from {
            return;
        }
        if self.trace.events.len() < self.max_events {
            self.trace.events.push(event());
        } else {
            self.trace.left_out += 1;
        }
    }

    /// Removes and returns the events so far.
    pub(crate) fn take(&mut self) -> Trace {
        std::mem::take(&mut self.trace)
    }
}

/// Formats a value, truncated if it is too long.
pub(crate) fn text(value: &impl Debug) -> String {
    let mut text = plain(&format!("{value:?}"));
    if text.len() > MAX_TEXT {
        text.truncate(text.floor_char_boundary(MAX_TEXT));
        text.push_str("...");
    }
    text
}

//! Connects the tracer of a live world with the trace of its run.

use std::path::Path;

use rashomon_core::{AnySystem, TraceEvent};
use rashomon_live::Tracer;
use rashomon_live::logging::OrLog;

use crate::trace::{EventQueue, RunTrace};

/// The tracer for the live world of a run, which starts now. `system` is `None` for an external program.
pub(super) fn start(trace: &RunTrace, system: Option<&AnySystem>) -> Tracer {
    if !trace.is_open() {
        return Tracer::off();
    }
    let tracer = Tracer::new(system.copied());
    trace.follow(Box::new(tracer.clone())).or_log("starting the trace");
    tracer
}

impl EventQueue for Tracer {
    fn record(&self, event: TraceEvent) {
        Tracer::record(self, event);
    }

    fn take(&self, all: bool) -> Vec<TraceEvent> {
        Tracer::take(self, all)
    }

    fn redact(&self, file: &Path) {
        Tracer::redact_file(file).or_log("removing tokens from the trace");
    }
}

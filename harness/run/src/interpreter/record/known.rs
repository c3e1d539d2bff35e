//! Lets a run go on after a failure that may be known, so that the failure hides no later one.
//!
//! The name of the anomaly is enough for that. The verdict checks the other conditions of an entry.

use rashomon_core::ProcessExit;
use rashomon_system_file::KnownEntry;

use crate::interpreter::Interpreter;
use crate::verdict::{MAX_MATCHED, Symptom};

/// After this many exits in a row without serving a request, a node stays down.
const MAX_FAILED_STARTS: usize = 3;

impl<'a> Interpreter<'a> {
    pub(crate) fn with_known(mut self, known: &'a [KnownEntry]) -> Interpreter<'a> {
        if !known.is_empty() {
            self.record.max_anomalies = MAX_MATCHED;
        }
        Interpreter { known, ..self }
    }

    pub(crate) fn may_be_known(&self, anomaly: &str) -> bool {
        self.known.iter().any(|entry| entry.names(anomaly))
    }

    /// Whether the run goes on after a failure that has no excuse.
    pub(crate) fn goes_on_after(&self, anomaly: &str, symptom: &Symptom) -> bool {
        self.may_be_known(anomaly)
            && match symptom {
                Symptom::Exit(exit) => self.plan.system.durable && !self.cannot_start(exit),
                Symptom::Late(_) => anomaly != "not-ready",
            }
    }

    fn cannot_start(&self, last: &ProcessExit) -> bool {
        let earlier = self.record.observations.iter().rev().filter_map(|seen| match &seen.symptom {
            Symptom::Exit(exit) if exit.node == last.node => Some(exit),
            Symptom::Exit(_) | Symptom::Late(_) => None,
        });
        [last].into_iter().chain(earlier).take_while(|exit| !exit.has_served).count() >= MAX_FAILED_STARTS
    }
}

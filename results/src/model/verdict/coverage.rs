//! The effects of the faults of a run.

use rashomon_core::{Cause, Counts, FaultKind, Impact, Problem};
use serde::{Deserialize, Serialize};

use crate::text::describe;

/// The total effect of one kind of fault during a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// The kind.
    pub kind: FaultKind,
    /// Number of injections.
    pub injected: u64,
    /// Number of injections that took effect.
    pub took_effect: u64,
    /// Number of injections that had begun, and were not healed, when an error ended the run.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unfinished: u64,
    /// Whether the fault was active, but the program did nothing that it could affect. Unless this is the
    /// reason, a fault without effect means that the run tested too little to be valid.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub idle: bool,
    /// The counters of all injections together.
    #[serde(flatten)]
    pub counts: Counts,
}

impl Coverage {
    /// Why the effect of an unfinished fault is not known.
    pub(crate) const UNFINISHED: &str = "an error ended the run before it was healed";

    /// A kind that was requested and not injected yet.
    pub fn new(kind: FaultKind) -> Coverage {
        Coverage { kind, injected: 0, took_effect: 0, unfinished: 0, idle: false, counts: Counts::default() }
    }

    /// Adds the impact of one injection.
    pub fn add(&mut self, impact: &Impact) {
        self.injected += 1;
        self.took_effect += u64::from(impact.took_effect);
        impact.counts.iter().for_each(|(counter, count)| self.counts.add(counter, count));
    }

    /// The problem of a run in which this kind never took effect.
    pub fn no_effect(&self) -> Problem {
        let text = match self.injected {
            _ if self.unfinished > 0 => format!("had begun, but {}", Coverage::UNFINISHED),
            0 => "was planned and never injected".to_owned(),
            1 => "was injected once and never took effect".to_owned(),
            count => format!("was injected {count} times and never took effect"),
        };
        Problem::new(Cause::Vacuous, format!("too little tested: {} {text}", self.kind))
    }

    /// Describes the total effect of all injections.
    pub fn effect(&self) -> String {
        if self.injected == 0 {
            "not injected".to_owned()
        } else if self.unfinished > 0 && self.took_effect == 0 {
            Coverage::UNFINISHED.to_owned()
        } else {
            describe::effect(&self.counts, self.took_effect > 0)
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &u64) -> bool {
    *count == 0
}

//! When an anomaly arose, and which faults may have caused it. The verdict on a program stores this, so that
//! all output names the same faults and times.

use rashomon_core::generator::Mix;
use rashomon_core::{Anomaly, FaultId, HeldCall, Time};
use serde::{Deserialize, Serialize};

use crate::text::describe::{clean, instant, span};

/// The key of the blame in the details of an anomaly.
const DETAIL: &str = "blame";
/// Maximum number of suspects that are named one by one.
const MAX_NAMED: usize = 3;

/// The window and the suspects of one anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blame {
    /// The start of the window: the last evidence that all was well.
    #[serde(rename = "from_ns")]
    pub from: Time,
    /// The end of the window: the first evidence of the anomaly.
    #[serde(rename = "until_ns")]
    pub until: Time,
    /// The faults that were active in the window, or not yet recovered from, oldest first. Empty if the
    /// anomaly needs no fault.
    pub suspects: Vec<FaultId>,
    /// Whether the window had no fault, so that the suspects are only the last faults before it.
    pub is_guess: bool,
    /// The calls that `preempt` held in the window or just before it, nearest to its end first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<HeldCall>,
    /// The mix that the run had drawn when the window began, or else when it ended. Empty for the plan's own.
    #[serde(default, skip_serializing_if = "Mix::is_empty")]
    pub mix: Mix,
}

impl Blame {
    /// The stored blame of an anomaly. Only the anomalies of programs have one.
    pub fn of(anomaly: &Anomaly) -> Option<Blame> {
        Blame::deserialize(anomaly.details.get(DETAIL)?).ok()
    }

    /// Stores this blame in the details of an anomaly.
    pub fn attach(&self, anomaly: &mut Anomaly) {
        anomaly.details.insert(DETAIL.to_owned(), serde_json::json!(self));
    }

    /// The window in words: `between 4.012 s and 4.310 s`.
    pub fn window(&self) -> String {
        let [from, until] = [self.from, self.until].map(instant);
        if from == until { format!("at {until}") } else { format!("between {from} and {until}") }
    }

    /// The held calls in words: ``thread 7 of n1 before `openat db`, for 140 ms from 4.012 s``.
    pub fn held_calls(&self) -> impl Iterator<Item = String> {
        self.held.iter().map(|HeldCall { node, thread, call, file, from, until }| {
            let call = clean(format!("{call} {}", file.as_deref().unwrap_or_default()).trim_end(), 100);
            let length = span(until.since(*from));
            format!("thread {thread} of {node} before `{call}`, for {length} from {}", instant(*from))
        })
    }

    /// The suspects that a headline names one by one. Empty if there are too many to point at any.
    pub fn named(&self) -> &[FaultId] {
        if self.suspects.len() <= MAX_NAMED { &self.suspects } else { &[] }
    }
}

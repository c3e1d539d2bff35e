//! When an anomaly arose, and which faults may have caused it. The verdict on a program stores this, so that
//! all output names the same faults and times.

use rashomon_core::{Anomaly, FaultId, Time};
use serde::{Deserialize, Serialize};

use crate::text::describe::instant;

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
    pub(crate) fn window(&self) -> String {
        let [from, until] = [self.from, self.until].map(instant);
        if from == until { format!("at {until}") } else { format!("between {from} and {until}") }
    }

    /// The suspects that a headline names one by one. Empty if there are too many to point at any.
    pub fn named(&self) -> &[FaultId] {
        if self.suspects.len() <= MAX_NAMED { &self.suspects } else { &[] }
    }
}

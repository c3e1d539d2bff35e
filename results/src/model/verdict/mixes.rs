//! Which requests the clients of a run have sent, and how much they have raced.

use rashomon_core::Time;
use rashomon_core::generator::Mix;
use serde::{Deserialize, Serialize};

use crate::text::describe;

/// A time in which the clients used another mix than that of the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MixSpan {
    /// When the mix began.
    #[serde(rename = "from_ns")]
    pub from: Time,
    /// When it ended.
    #[serde(rename = "until_ns")]
    pub until: Time,
    /// The options of the workload that differ from the plan's.
    pub mix: Mix,
}

/// How many requests could have raced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overlap {
    /// The requests of the workload that the system has answered.
    pub answered: u64,
    /// Those that were open when it answered another request on the same key, and one of the two wrote.
    pub overlapping: u64,
}

impl Overlap {
    /// The share in words: `12% of the requests overlapped another on the same key`.
    pub fn describe(self) -> String {
        format!("{} of the requests overlapped another on the same key", self.share())
    }

    /// The share as a percentage. Below 1%, it is a count, so that a few are not rounded to none.
    pub(crate) fn share(self) -> String {
        match self.overlapping * 100 / self.answered.max(1) {
            0 if self.overlapping == 0 => "none".to_owned(),
            0 => describe::count(self.overlapping),
            percent => format!("{percent}%"),
        }
    }
}

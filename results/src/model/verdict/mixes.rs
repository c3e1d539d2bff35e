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

    /// Whether the run shows little about races. With fewer than 20 overlaps, it would miss a race that one
    /// overlap in ten exposes more than a tenth of the time.
    pub fn is_too_rare(self) -> bool {
        self.overlapping < 20
    }

    /// The share as a percentage, or the count if that says more.
    pub fn share(self) -> String {
        let percent = self.overlapping * 100 / self.answered.max(1);
        match self.overlapping {
            0 => "none".to_owned(),
            count if percent == 0 || self.is_too_rare() => describe::count(count),
            _ => format!("{percent}%"),
        }
    }
}

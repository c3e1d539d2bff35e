//! The checkers in the section "Statistics" of the reference.

use super::Description;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description {
        checker: "stats",
        summary: "how often and how fast each kind of operation succeeded",
        notes: "The verdict is unknown if some kind of operation never succeeded, since that operation was \
            then not tested.",
        operations: "any.",
        indeterminate: "the operation is counted separately from successes and failures.",
        anomalies: "none.",
        source: "Jepsen's `stats`.",
    },
    Description {
        checker: "availability",
        summary: "the fraction of operations that succeeded over time, and the longest time without any \
            success",
        notes: "",
        operations: "any.",
        indeterminate: "the operation does not count as a success.",
        anomalies: "none.",
        source: "Maelstrom's `availability`.",
    },
];

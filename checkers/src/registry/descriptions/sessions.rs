//! The checkers in the section "Sessions" of the reference.

use super::Description;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description {
        checker: "sequential",
        summary: "all operations on registers fit into one order that keeps the order of each process and \
            explains every result",
        notes: "Unlike linearizability, this order need not agree with real time. The checker treats each \
            operation as a transaction, and works like `rw-register`.",
        operations: "`read` -> value; `write` value; `cas` [from, to]. The verdict is unknown if a value is \
            written twice: a read then does not identify its write, which makes the check NP-hard.",
        indeterminate: "a `write` or `cas` has taken effect if its value was read. It may have done so at \
            any time after the earlier operations of its process.",
        anomalies: "not-sequential, lost-update, garbage-read, dirty-read.",
        source: "Lamport 1979; Gibbons and Korach 1997.",
    },
    Description {
        checker: "session-guarantees",
        summary: "the versions of each register have one order that satisfies all four session guarantees",
        notes: "The next four checkers describe these guarantees. The statistic `guarantees` says for each \
            guarantee whether it holds by itself.",
        operations: "as for `sequential`.",
        indeterminate: "as for `sequential`.",
        anomalies: "named for the guarantees that contradict each other, such as \
            monotonic-reads+writes-follow-reads; garbage-read, dirty-read.",
        source: "Terry et al. 1994.",
    },
    Description {
        checker: "read-your-writes",
        summary: "no read of a process returns an older version than the process wrote before",
        notes: "",
        operations: "as for `sequential`.",
        indeterminate: "as for `sequential`.",
        anomalies: "read-your-writes, garbage-read, dirty-read.",
        source: "Terry et al. 1994.",
    },
    Description {
        checker: "monotonic-reads",
        summary: "no read of a process returns an older version than the process read before",
        notes: "",
        operations: "as for `sequential`.",
        indeterminate: "as for `sequential`.",
        anomalies: "monotonic-reads, garbage-read, dirty-read.",
        source: "Terry et al. 1994.",
    },
    Description {
        checker: "monotonic-writes",
        summary: "the writes of each process take effect in the order in which the process made them",
        notes: "Suppose that one process writes 1 and then 2, and another reads 2 and then 1. Either the \
            writes were reordered, or the second read was stale. So the checker assumes monotonic reads, and \
            the verdict is unknown if the history violates those.",
        operations: "as for `sequential`.",
        indeterminate: "as for `sequential`.",
        anomalies: "monotonic-writes, alone or with monotonic-reads; garbage-read, dirty-read.",
        source: "Terry et al. 1994.",
    },
    Description {
        checker: "writes-follow-reads",
        summary: "every write of a process comes after all versions that the process read before",
        notes: "",
        operations: "as for `sequential`.",
        indeterminate: "as for `sequential`.",
        anomalies: "writes-follow-reads, garbage-read, dirty-read.",
        source: "Terry et al. 1994.",
    },
    Description {
        checker: "causal",
        summary: "every process sees its own operations on a register in the order in which it performed \
            them",
        notes: "",
        operations: "`read-init` -> value, which is 0 at first; `write` value; `read` -> value. The \
            operations on a key run one after another. Jepsen's `:position` and `:link` become part of the \
            value: {value, position, link}.",
        indeterminate: "a write may take effect at any later time, and may be read from then on.",
        anomalies: "read-your-writes, monotonic-reads, dirty-read, future-read, garbage-read, broken-link.",
        source: "Jepsen's `causal`; Terry et al. 1994.",
    },
];

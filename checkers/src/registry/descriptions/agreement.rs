//! The checkers in the section "Agreement" of the reference.

use super::Description;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description {
        checker: "consensus",
        summary: "at most one value is decided for a key, and that value was proposed",
        notes: "",
        operations: "`propose` value -> the value decided; `learn` -> the value decided, or null.",
        indeterminate: "the value of a `propose` may be decided.",
        anomalies: "agreement, integrity, validity; never-learned, if every `learn` returns null.",
        source: "the properties of single-decree consensus (Lamport, *Paxos Made Simple*).",
    },
    Description {
        checker: "lookup-agreement",
        summary: "all nodes of a hash ring eventually agree on the owner of a key: the first node at or \
            after the key's position",
        notes: "",
        operations: "`lookup` -> {position, owner, asked, hops}, where `owner` and `asked` are a node with \
            its position. A final lookup is invoked with `\"final\"`.",
        indeterminate: "the operation has no result to check.",
        anomalies: "wrong-owner, divergent-lookups and unknown-owner in final lookups; moved-position in \
            any lookup.",
        source: "Stoica et al., *Chord*, 2003: every key belongs to its successor.",
    },
    Description {
        checker: "critical-sections",
        summary: "critical sections do not overlap at the resource that a lock protects, and fencing tokens \
            increase",
        notes: "",
        operations: "`work` name -> {work, token, read, wrote}; `read` -> the journal of the resource.",
        indeterminate: "a `work` may have had all of its effects, the first few, or none.",
        anomalies: "overlapping-sections, stale-token, token-reuse, token-went-back, token-changed, \
            lost-update, lost-effect, rewritten-journal, phantom-effect, repeated-effect, wrong-read, \
            wrong-answer, out-of-order.",
        source: "Kleppmann, *How to do distributed locking*.",
    },
    Description {
        checker: "free-locks",
        summary: "until the first fault, a free lock can be acquired",
        notes: "",
        operations: "as for `linearizable-mutex`.",
        indeterminate: "the lock may stay taken.",
        anomalies: "refused-free-lock, after error 22 three times in a row; stuck-lock, if six released \
            locks were not granted, and none ever was.",
        source: "deadlock freedom.",
    },
];

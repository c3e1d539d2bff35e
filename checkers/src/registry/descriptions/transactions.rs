//! The checkers in the section "Transactions" of the reference.

use super::Description;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description {
        checker: "list-append",
        summary: "transactions that append to lists and read them have the promised isolation level",
        notes: "The level is strict serializability, unless `--isolation` names [another \
            level](isolation.md).",
        operations: "any `f` with a list of `[\"append\", k, v]` and `[\"r\", k, list]`.",
        indeterminate: "a transaction counts as committed if a read shows one of its appends. The results \
            of its own reads are not known.",
        anomalies: "G0, G1a, G1b, G1c, G-single, G-nonadjacent, G2-item and their -process and -realtime \
            variants, lost-update and others. [The page on isolation](isolation.md) explains them.",
        source: "Kingsbury and Alvaro 2020 (Elle); Adya 1999.",
    },
    Description {
        checker: "rw-register",
        summary: "transactions that write and read registers have the promised isolation level",
        notes: "A register shows only its latest value, so reads reveal only part of the order of writes. \
            The checker may therefore be unable to decide some levels, and reports them as unknown.",
        operations: "any `f` with a list of `[\"w\", k, v]` and `[\"r\", k, v]`.",
        indeterminate: "a transaction counts as committed if a read shows one of its writes. The results of \
            its own reads are not known.",
        anomalies: "as for `list-append`; cyclic-versions, cyclic-commit-order, unserializable, \
            no-snapshot-order.",
        source: "as for `list-append`; Biswas and Enea 2019.",
    },
    Description {
        checker: "bank",
        summary: "every read of a bank shows the same total, no negative balance, and balances that match \
            the transfers",
        notes: "`--initial` gives the initial balances, written like the result of a read. Without that \
            flag, they come from the first successful read.",
        operations: "`transfer` {from, to, amount}; `read` -> balance of each account.",
        indeterminate: "a transfer never changes the total, whether it happened or not.",
        anomalies: "wrong-accounts, wrong-total, negative-balance, wrong-balance.",
        source: "Jepsen's `bank`.",
    },
    Description {
        checker: "atomic-commitment",
        summary: "every transfer happens on both accounts or on neither, matches the reply to its client, \
            and is never undone",
        notes: "AC1 to AC5 are the numbers of the conditions for atomic commitment in the source.",
        operations: "those of the workload `bank`, whose reads return the transfers of each account.",
        indeterminate: "a transfer is committed if any read shows it.",
        anomalies: "partial-visibility (AC1), aborted-read (G1a), lost-commit and reversed-decision (AC2), \
            phantom-transfer, duplicate-effect, misplaced-effect. If transfers are still blocked after all \
            faults were healed (AC5), the verdict is unknown.",
        source: "Bernstein, Hadzilacos and Goodman 1987, section 7.3.",
    },
    Description {
        checker: "long-fork",
        summary: "all reads of several keys see the writes in one order",
        notes: "In a long fork, one read sees write A without write B, and another read sees B without A.",
        operations: "any `f` with `[[\"w\", k, v]]`, each key written once, or `[[\"r\", k, v], ...]`.",
        indeterminate: "a write may be visible or not; a read has no result to check.",
        anomalies: "long-fork, which may involve more than two reads; G1a, future-read, garbage-read.",
        source: "Jepsen's `long-fork`; Sovran and others 2011 (parallel snapshot isolation).",
    },
    Description {
        checker: "causal-reverse",
        summary: "a read that shows a write W also shows every write that was acknowledged before W began",
        notes: "",
        operations: "`write` value, where each value is written once; `read` -> list of all values.",
        indeterminate: "a write need not be visible. If it is, the writes that were acknowledged before it \
            began must be visible too.",
        anomalies: "causal-reverse; G1a, future-read.",
        source: "Jepsen's `causal-reverse`, formerly CockroachDB's `comments`.",
    },
    Description {
        checker: "adya",
        summary: "at most one of two inserts succeeds, where each insert must fail if it sees the other",
        notes: "",
        operations: "`insert` [a, null] or [null, b] on a key.",
        indeterminate: "an `insert` does not count as a success.",
        anomalies: "G2, an anti-dependency cycle over predicates.",
        source: "Jepsen's `adya`; Adya 1999.",
    },
];

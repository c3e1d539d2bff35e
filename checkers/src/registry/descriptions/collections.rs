//! The checkers in the section "Sets, queues and counters" of the reference.

use super::Description;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description {
        checker: "set",
        summary: "a grow-only set keeps every acknowledged element, and has no invented or duplicate \
            elements",
        notes: "The statistics say how long it took until an element appeared in all later reads \
            (*stable*), or disappeared for good (*lost*).",
        operations: "`add` element; `read` -> list of all elements.",
        indeterminate: "an `add` counts as done from the first read that shows its element.",
        anomalies: "lost-element, phantom-element, duplicate-element. Stale reads are counted, but are no \
            violation.",
        source: "Jepsen's `set-full`, whose own check for duplicates never reports any.",
    },
    Description {
        checker: "g-set",
        summary: "the final reads of a grow-only set agree, and show every acknowledged element",
        notes: "The statistic `stable_latency` is the time from the acknowledgement of an element until \
            every later read shows it.",
        operations: "`add` element; `read` -> list of all elements. A final read is invoked with \
            `\"final\"` (`:final? true` in Jepsen's EDN).",
        indeterminate: "the element of an `add` may be in the set or not.",
        anomalies: "lost-element and divergent-reads in final reads; phantom-element and duplicate-element \
            in any read. A read that is not final may miss any element.",
        source: "Maelstrom's `g-set`.",
    },
    Description {
        checker: "broadcast",
        summary: "every acknowledged message eventually reaches every node, and no node invents a message",
        notes: "",
        operations: "`broadcast` message; `read` -> list of all messages of the node; final reads as for \
            `g-set`.",
        indeterminate: "as for `g-set`.",
        anomalies: "as for `g-set`.",
        source: "Maelstrom's `broadcast`.",
    },
    Description {
        checker: "or-set",
        summary: "the final reads of a set agree, show every acknowledged element that was not removed, and \
            show no removed element",
        notes: "",
        operations: "`add` element; `remove` element; `read` -> list of all elements; final reads as for \
            `g-set`.",
        indeterminate: "an `add` or `remove` may have happened or not.",
        anomalies: "resurrected-element in final reads, and those of `g-set`. A successful `remove` \
            without an `add` is a phantom-element. A removed element may stay if its `add` had not ended \
            when the `remove` began.",
        source: "Shapiro et al., *Conflict-free Replicated Data Types*, 2011: the observed-remove set.",
    },
    Description {
        checker: "unordered-queue",
        summary: "every dequeued element was enqueued before, at least as often as it was dequeued",
        notes: "",
        operations: "`enqueue` element; `dequeue` -> element, or null if there was none; `drain` -> list of \
            elements.",
        indeterminate: "the element of an `enqueue` may be dequeued. A `dequeue` or `drain` has no result \
            to check.",
        anomalies: "phantom-dequeue, aborted-dequeue, future-dequeue, duplicate-dequeue.",
        source: "Jepsen's `queue` with an unordered model. Jepsen even allows the element of a failed \
            `enqueue` to be dequeued.",
    },
    Description {
        checker: "total-queue",
        summary: "every acknowledged element has been dequeued once the queue is empty, and no element is \
            invented",
        notes: "A loss is certain only after the queue was seen empty. That is the case when a `drain` \
            succeeds, when a `dequeue` returns null, or when a `dequeue` fails with the error `empty` or \
            `exhausted`. The error `queue is empty` counts too, but `connection pool exhausted` does not.",
        operations: "as for `unordered-queue`.",
        indeterminate: "the element of an `enqueue` may be missing. Each `dequeue` may have taken one \
            element, so that many elements may be missing; the verdict counts them as unaccounted for. A \
            `drain` may have taken any number of elements, so a loss is unknown.",
        anomalies: "lost-element, phantom-dequeue, aborted-dequeue, future-dequeue; stuck-element, after \
            100 removals without a fault. Other duplicates are only counted.",
        source: "Jepsen's `total-queue`.",
    },
    Description {
        checker: "ack-queue",
        summary: "every enqueued element stays in its queue until a consumer acknowledges it",
        notes: "A `receive` only hides an element. The final receives begin when all are visible again.",
        operations: "`enqueue` element; `receive` null or `\"final\"` -> delivery, or null if there is \
            none; `ack` delivery. A delivery is the element, or an object that has it as `value`.",
        indeterminate: "the element of an `enqueue` or `ack` may be missing. A final `receive` may have \
            hidden one element, which the verdict counts as unaccounted for. An earlier `receive` explains \
            no loss.",
        anomalies: "as for `total-queue`. Elements are also stuck if no `ack` removes any, or ten final ones fail to.",
        source: "at-least-once delivery, as with the visibility timeout of Amazon SQS.",
    },
    Description {
        checker: "counter",
        summary: "every read of a counter is within the bounds that the earlier and concurrent adds allow",
        notes: "A read must include the adds that were acknowledged before it began. It may or may not \
            include each add that overlaps it.",
        operations: "`add` integer, which may be negative; `read` -> sum, or null for 0.",
        indeterminate: "an `add` widens the bounds of all later reads.",
        anomalies: "below-bounds, above-bounds.",
        source: "Jepsen's `counter`, which takes no negative adds.",
    },
    Description {
        checker: "g-counter",
        summary: "the final reads of a grow-only counter show the sum of all acknowledged adds",
        notes: "",
        operations: "`add` integer, not negative; `read` -> sum. A final read is invoked with `\"final\"` \
            (`:final? true` in Jepsen's EDN).",
        indeterminate: "an `add` may be in the sum or not.",
        anomalies: "wrong-sum and divergent-reads in final reads; below-bounds and above-bounds in other \
            reads. A read that is not final may miss any add.",
        source: "Maelstrom's `g-counter`.",
    },
    Description {
        checker: "pn-counter",
        summary: "the final reads of a counter that goes up and down show the sum of all acknowledged adds",
        notes: "",
        operations: "as for `g-counter`; adds may be negative.",
        indeterminate: "as for `g-counter`.",
        anomalies: "as for `g-counter`.",
        source: "Maelstrom's `pn-counter`.",
    },
    Description {
        checker: "unique-ids",
        summary: "no id is generated twice",
        notes: "",
        operations: "`generate` -> id, of any type.",
        indeterminate: "the operation is ignored, since its id is not known.",
        anomalies: "duplicate-id.",
        source: "Jepsen's and Maelstrom's `unique-ids`.",
    },
    Description {
        checker: "records",
        summary: "every acknowledged record keeps its value, no id is given out twice, and every job \
            finishes",
        notes: "Each key of the history is one record, such as an order that a REST API has created. The \
            system may need time to catch up, so only a fetch that is invoked with `\"final\"` must find \
            the record complete. The summary counts the records that were missing for a while. A wrong \
            value is an anomaly in any fetch.",
        operations: "`create` value -> id; `fetch` -> the value, `\"done\"`, `{\"pending\": text}` or \
            `{\"missing\": text}`.",
        indeterminate: "a `create` is ignored, since its id is not known.",
        anomalies: "lost-record, duplicate-id, wrong-value, unfinished-job.",
        source: "this project.",
    },
    Description {
        checker: "write-once",
        summary: "no acknowledged write is lost, and no read has a wrong value",
        notes: "Each key is written once. A read may lag, so only a read that is invoked with `\"final\"` must \
            find the write.",
        operations: "`write` value; `read` -> the value, or `null`.",
        indeterminate: "a `write` is ignored.",
        anomalies: "lost-write, wrong-value, G1a.",
        source: "this project.",
    },
    Description {
        checker: "cache",
        summary: "a read of a cache may miss, but never returns a value that had been replaced",
        notes: "A value is replaced by a successful write or delete that began after its own write had succeeded, \
            or after a read had returned it. \
            Two concurrent writes may therefore both be read until a later one has ended. The verdict is \
            unknown if no read hits.",
        operations: "`read` -> value, or null for a miss; `write` value; `delete`.",
        indeterminate: "the value of a `write` may appear at any later time. It replaces nothing, and nor does a \
            `delete`.",
        anomalies: "stale-read, resurrected-value, dirty-read, future-read, garbage-read.",
        source: "the regular registers of Lamport 1986, with misses.",
    },
    Description {
        checker: "echo",
        summary: "every reply repeats its request",
        notes: "",
        operations: "`echo` value -> the same value.",
        indeterminate: "the operation has no result to check.",
        anomalies: "wrong-echo.",
        source: "Maelstrom's `echo`.",
    },
];

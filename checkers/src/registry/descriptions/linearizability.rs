//! The checkers in the section "Linearizability" of the reference.

use super::Description;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description {
        checker: "linearizable-register",
        summary: "the reads, writes and compare-and-sets of a register are linearizable",
        notes: "Each operation must appear to take effect at one instant between its call and its return, \
            and the order of these instants must explain all results.",
        operations: "`read` -> value; `write` value; `cas` [from, to], which may return `false` if the \
            value was not `from`; `delete`, which stores null.",
        indeterminate: "a `write`, `cas` or `delete` takes effect at one instant after its call, or never. A `read` \
            has no result to check.",
        anomalies: "stale-read, lost-write, lost-update, dirty-read, garbage-read, future-read; \
            resurrected-value if a value is back after its delete; nonlinearizable if none of these patterns fits.",
        source: "Herlihy and Wing 1990; Gibbons and Korach 1997.",
    },
    Description {
        checker: "linearizable-multi-register",
        summary: "transactions over several registers are linearizable",
        notes: "",
        operations: "`txn` with a list of `[\"r\", k, v]` and `[\"w\", k, v]`.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "nonlinearizable.",
        source: "Herlihy and Wing 1990.",
    },
    Description {
        checker: "linearizable-kv",
        summary: "the gets, puts and appends of the string under each key are linearizable",
        notes: "",
        operations: "`get` -> string; `put` string; `append` string.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "as for `linearizable-register`.",
        source: "Herlihy and Wing 1990.",
    },
    Description {
        checker: "linearizable-counter",
        summary: "the adds and reads of a counter are linearizable",
        notes: "",
        operations: "`add` integer; `read` -> sum, or null for 0.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "nonlinearizable.",
        source: "Herlihy and Wing 1990.",
    },
    Description {
        checker: "linearizable-queue",
        summary: "the enqueues and dequeues of a first-in, first-out queue are linearizable",
        notes: "",
        operations: "`enqueue` value; `dequeue` -> value, or null if the queue was empty.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "phantom-dequeue, duplicate-dequeue, future-dequeue, out-of-order, nonlinearizable.",
        source: "Herlihy and Wing 1990.",
    },
    Description {
        checker: "linearizable-stack",
        summary: "the pushes and pops of a stack are linearizable",
        notes: "",
        operations: "`push` value; `pop` -> value, or null if the stack was empty.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "phantom-pop, duplicate-pop, future-pop, out-of-order, nonlinearizable.",
        source: "Herlihy and Wing 1990.",
    },
    Description {
        checker: "linearizable-priority-queue",
        summary: "the inserts and polls of a priority queue are linearizable",
        notes: "",
        operations: "`insert` integer; `poll` -> the greatest element, or null if the queue was empty.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "phantom-poll, duplicate-poll, future-poll, out-of-order, nonlinearizable.",
        source: "Herlihy and Wing 1990.",
    },
    Description {
        checker: "linearizable-set",
        summary: "the adds to a set and the reads of the whole set are linearizable",
        notes: "",
        operations: "`add` element; `read` -> list of all elements.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "lost-element, duplicate-element, incompatible-reads, stale-read, dirty-read, \
            garbage-read, future-read, nonlinearizable.",
        source: "Herlihy and Wing 1990.",
    },
    Description {
        checker: "linearizable-element-set",
        summary: "the adds, removes and lookups of single elements of a set are linearizable",
        notes: "",
        operations: "`add` element and `remove` element -> whether the set has changed; `contains` element \
            -> whether the element was in the set.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "phantom-element, lost-element, duplicate-add, duplicate-remove, stale-read, \
            future-read, nonlinearizable.",
        source: "Herlihy and Wing 1990.",
    },
    Description {
        checker: "linearizable-list",
        summary: "the appends to a list and the reads of the whole list are linearizable",
        notes: "",
        operations: "`append` value; `read` -> the whole list.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "as for `linearizable-set`, and out-of-order.",
        source: "Herlihy and Wing 1990.",
    },
    Description {
        checker: "linearizable-mutex",
        summary: "the acquires and releases of a mutex are linearizable",
        notes: "Only the process that acquired a mutex may release it. In a history from Jepsen, any \
            process may release it, as in Knossos.\n\n\
            With the workload's option `lease`, another client may get a lock once that time has passed since \
            the invocation of its `acquire`. The `release` of the old holder may then fail or succeed, but must \
            not free the lock of the new holder. The other checkers of mutexes allow the same.",
        operations: "`acquire`; `release`, which must have no effect if its value has `\"holds\":false`. \
            An `acquire` with such a value is ignored.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "two-holders, shown as the two acquires; nonlinearizable.",
        source: "Herlihy and Wing 1990.",
    },
    Description {
        checker: "linearizable-fenced-mutex",
        summary: "the acquires and releases of a mutex are linearizable, and its fencing tokens increase",
        notes: "A resource uses the token to reject an earlier holder.",
        operations: "`acquire` -> token; `release`.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "two-holders, nonlinearizable.",
        source: "Herlihy and Wing 1990.",
    },
    Description {
        checker: "linearizable-bank",
        summary: "the transfers and reads of a bank are linearizable",
        notes: "The checker treats the whole bank as one object, so this is the same as strict \
            serializability of its transactions.",
        operations: "those of the workload `bank`: `transfer` {id, from, to, amount}; `read` -> balance and \
            transfers of each account, in any order.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "nonlinearizable.",
        source: "Herlihy and Wing 1990; Papadimitriou 1979.",
    },
    Description {
        checker: "process-crash-register",
        summary: "a register is linearizable, except that a power failure may roll it back to any earlier \
            value",
        notes: "This checker is for a single node with `durable = \"process-crash\"`: a store that keeps \
            its writes when it is killed, but not when the power fails. After a power failure, operations \
            may see any earlier value of a key. The usual rules apply again once a read or write that began \
            after the failure has succeeded.\n\n\
            Each key is checked separately, so the store may keep a late write to one key and lose an \
            earlier write to another. The history must fit into memory.",
        operations: "as for `linearizable-register`. The nemesis events `start-power-off` and \
            `stop-fsync-error` are power failures.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "as for `linearizable-register`.",
        source: "a weaker form of buffered durable linearizability; Izraelevitz, Mendes and Scott 2016.",
    },
    Description {
        checker: "process-crash-replicas",
        summary: "a replicated register is linearizable, except that a power failure may roll it back to \
            any earlier value",
        notes: "This is `process-crash-register` for several nodes. The loss of data on one node may become \
            visible only after a failover. So operations may see any earlier value of a key until a new \
            write to that key has succeeded.",
        operations: "as for `process-crash-register`.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "as for `linearizable-register`.",
        source: "as for `process-crash-register`.",
    },
    Description {
        checker: "ephemeral-mutex",
        summary: "a mutex is linearizable, except that a lock may end with the node that granted it",
        notes: "This checker is for a system with `locks-end-with-node = true`. Once a fault may have ended \
            the node that replied to an `acquire`, another client may get that lock. The `release` of the \
            old holder may then fail or succeed, but must not free the lock of the new holder.\n\n\
            `kill`, `power-off`, `restart`, `wipe`, `bit-flip` and `truncate` end the locks that were \
            requested before the fault. `stop`, `kill-child`, rolling restarts and upgrades, disk errors \
            and custom faults may end the locks of their targets until they are healed. So may `membership`, \
            for every node. Other faults, such as a pause or a partition, end no lock.\n\n\
            The history does not show that a program has exited by itself. After an exit under a restart \
            policy, a run with an anomaly is therefore unknown. The history must fit into memory.",
        operations: "`acquire`, with the `node` that replied; `release`; the events of the nemesis.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "two-holders, nonlinearizable.",
        source: "Herlihy and Wing 1990; the manual page of `flock`.",
    },
    Description {
        checker: "ephemeral-fenced-mutex",
        summary: "a mutex is linearizable and its fencing tokens increase, but a lock may end with its node",
        notes: "This is `ephemeral-mutex` with fencing tokens. They must also increase after a crash.",
        operations: "as for `ephemeral-mutex`, but `acquire` -> token.",
        indeterminate: "as for `linearizable-register`.",
        anomalies: "two-holders, nonlinearizable.",
        source: "as for `ephemeral-mutex`.",
    },
];

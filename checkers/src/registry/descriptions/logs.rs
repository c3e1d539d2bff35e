//! The checkers in the section "Logs" of the reference.

use super::Description;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description {
        checker: "kafka",
        summary: "logs keep every message at one offset, and consumers see the messages in order and \
            without gaps",
        notes: "Sends of concurrent transactions may interleave. So the checker reports \
            neither write cycles (G0) nor gaps between the sends of one transaction. As in Jepsen, \
            `nonmonotonic-send` compares only the sends of one process, and a poll may return logs that it \
            did not ask for.",
        operations: "`send`, `poll` and `txn` with a list of `[\"send\", k, message]` -> `[\"send\", k, \
            [offset, message]]` and `[\"poll\"]` -> `[\"poll\", {k: [[offset, message], ...]}]`; `assign` \
            and `subscribe` with a list of keys; `commit`; `crash`. Jepsen's `:seek-to-beginning?` and \
            `:rebalance-log` become part of the value. A poll may be invoked with the offsets that it asks \
            for, `[\"poll\", null, {k: offset}]`, and an `assign` may return committed ones, {offsets: {k: \
            offset}}.",
        indeterminate: "a `send` counts as done once a message of its transaction was polled. A `poll` may \
            have taken any message, so a loss is certain only where a consumer skipped the message.",
        anomalies: "inconsistent-offsets, duplicate, lost-write, garbage-read, G1a, precommitted-read, \
            poll-skip, nonmonotonic-poll, nonmonotonic-send, G1c, G1c-process, G1c-realtime, \
            invented-offset, stuck-replica, lost-commit, unseen. The prefix `int-` marks a skip or a wrong \
            order within one operation. Without our final polls, an unseen message makes the verdict \
            unknown.",
        source: "Jepsen's and Maelstrom's `kafka`.",
    },
    Description {
        checker: "consumer-group",
        summary: "the members of a consumer group process every message once, and a new producer fences the \
            previous producer of the same name",
        notes: "A fenced producer can no longer append messages. Messages count as processed only when \
            their member commits their offsets.",
        operations: "`init` name -> [name, epoch]; `send` and `poll` as for `kafka`, with one micro-op; \
            `commit` {generation, offsets: {k: [first, last]}} with the messages that were processed since \
            the last commit; `subscribe` -> {generation, offsets: {k: next}}.",
        indeterminate: "a `commit` may have succeeded or not; a `send` counts from the first poll that \
            shows its message.",
        anomalies: "lost-write, never-processed, processed-twice, fenced-message, garbage-read, \
            inconsistent-offsets, poll-skip, nonmonotonic-poll, nonmonotonic-send, stale-generation, \
            shared-log, wrong-offset, wrong-epoch. A message may have two offsets. If the final polls miss \
            only some messages, the verdict is unknown.",
        source: "KIP-98 and KIP-447, the exactly-once semantics of Kafka.",
    },
    Description {
        checker: "watch",
        summary: "the watches of a store like etcd deliver every change once, in the order of revisions, \
            and range reads show the same changes",
        notes: "One `watch` operation is one stream of events, which lasts until it is cut off. A later \
            `watch` resumes from the next revision.",
        operations: "`put` [k, v] -> revision, where each v is written once; `delete` k -> revision, or \
            null if there was no k; `range` -> {revision, kvs: {k: [v, revision of its put]}}; `watch` \
            first revision -> list of [revision, `put`, k, v], [revision, `delete`, k] and [revision, \
            `progress`]. A final `watch` {from, final: true} must deliver every change that was \
            acknowledged before it.",
        indeterminate: "a `put` or `delete` happened if another result shows it; a `watch` or `range` has \
            no result to check.",
        anomalies: "lost-event, invented-event, duplicate-event, out-of-order, early-event, false-progress, \
            wrong-revision, wrong-range, stale-range, wrong-delete.",
        source: "the guarantees of etcd's watch API.",
    },
    Description {
        checker: "files",
        summary: "a distributed file system keeps what it has acknowledged, and the replicas of a file \
            agree",
        notes: "Each block of a file contains the number of the operation that wrote it. A *final* read \
            goes to one named replica, after all faults are healed. A *fresh* read bypasses caches, so it \
            must show all writes that were acknowledged before it began.",
        operations: "`write` [offset, length, n]; `append` [length, n] -> [offset, length, n]; `read` -> \
            list of numbers, with null for a block that was never written. A final read is invoked with \
            {\"replica\": r}, and a fresh read with {\"fresh\": true}.",
        indeterminate: "a `write` or `append` may be in some replicas only; a `read` has no result to \
            check.",
        anomalies: "lost-write, lost-record, inconsistent-region, garbage-block. As in GFS, concurrent \
            writes may leave a mix of their blocks, and appended records may appear twice or in any order. \
            A read that is neither final nor fresh may be stale.",
        source: "Ghemawat et al. 2003, The Google File System, table 1.",
    },
    Description {
        checker: "append-only",
        summary: "every read shows the data that the single writer of a file has flushed before, at the \
            right offset",
        notes: "A *final* read goes to one named replica, after all faults are healed.",
        operations: "`append` v or {value: v, open} -> [offset, v], with a unique v; `read` -> list of \
            values; `close`. A final read is invoked with {\"replica\": r}.",
        indeterminate: "an `append` may be seen by some reads and be missing in later ones; a `read` has no \
            result to check.",
        anomalies: "lost-append, stale-read, two-writers, append-after-close, different-replicas, \
            wrong-order, duplicate-append, garbage-value.",
        source: "Shvachko et al. 2010, The Hadoop Distributed File System, and the design of append and \
            `hflush` in HDFS-265.",
    },
    Description {
        checker: "znodes",
        summary: "a tree of nodes like ZooKeeper's orders all writes, never shows a client an older state, \
            and has correct watches, ephemeral nodes and sequential nodes",
        notes: "Every result has a `zxid`, which is the number of the state that the result shows.",
        operations: "`connect` {former} -> {id}; `create` {path, value, mode} -> {path}; `set` {path, \
            value, version} -> {version}; `delete` {path, version}; `get` {path, watch} -> {node: {value, \
            version, created, modified, owner} or null}; `sync`. All but `connect` have `client: {id}`, the \
            session, and all results have `zxid` and `events`, the watched paths that have changed. Each \
            value is written once.",
        indeterminate: "a write has happened if a `get` shows its value. Otherwise it may take effect until \
            its session ends, and can so explain a missing node, a version or an event of its path. A \
            session may have ended at any time after its last reply.",
        anomalies: "lost-write, invented-node, wrong-order, impossible-write, view-goes-back, \
            outlived-session, lost-event, invented-event, repeated-name.",
        source: "the guarantees of ZooKeeper's programmer's guide, and of its paper.",
    },
    Description {
        checker: "election",
        summary: "an election on a tree like ZooKeeper's has at most one primary in each state, and \
            notifies the candidates that wait",
        notes: "Each candidate is a sequential child of one path. It exists from its creation until it is \
            deleted or its session ends. The candidate with the lowest number is the primary.\n\n\
            A client may still believe that it is the primary after its session has expired. That is \
            allowed, but its writes must fail. The checker does not check the values of nodes, unnecessary \
            events, or how soon a silent session expires.",
        operations: "those of `znodes`, and `children` {path, watch} -> {children}. The event of such a \
            watch is the path with a final `/`.",
        indeterminate: "a `create` may have added one candidate, and a `delete` may have removed one. A \
            session may have ended at any time after its last write. It has certainly ended when a \
            `connect` names it as `former`, unless the result has `\"closed\": false`.",
        anomalies: "two-primaries (a client sees itself as the lowest candidate, although a lower candidate \
            exists), lost-candidate (any other read that misses a candidate), stale-candidate (a candidate \
            appears after its removal), invented-candidate, invented-version, repeated-name, wrong-order, \
            view-goes-back, lost-event.",
        source: "the leader election of ZooKeeper's recipes.",
    },
];

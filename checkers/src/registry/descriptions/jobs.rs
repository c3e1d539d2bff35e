//! The checkers in the section "Jobs" of the reference.

use super::Description;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description {
        checker: "effects",
        summary: "calls through a load balancer or a mesh, and sagas, have exactly the side effects that \
            their replies promise",
        notes: "Each backend records its side effects in a *ledger*: an append-only list in the order of \
            time. A *saga* is a call with several steps, which are undone (*compensated*) if the saga \
            cannot finish. The rules are:\n\n\
            - Each ledger entry and each state of a saga comes from a call that was sent earlier and was \
            not refused.\n\
            - A call that reuses the id of a saga for different steps must be refused.\n\
            - A saga is first `unknown`, then `running`, and finally either `committed` or `compensated`. \
            Every saga must eventually end.\n\
            - The ledgers have all steps of a committed saga, in order. For a compensated saga, they have \
            its first few steps, followed by their compensations in reverse order.\n\
            - A backend with weight 0 gets no new call, even under faults.\n\
            - In a mesh, a call follows the last revision that was reported as applied before it began, or \
            a later one. Without faults, each revision gets applied, and each of its instances gets calls.\n\
            - Calls with `\"closing\": true` are sent after all faults. They must succeed, and be spread \
            over the backends by weight. With the sharing `rotation`, a backend's number of calls may be \
            off by its own weight. With `random`, the tolerance is chosen so that a correct balancer fails \
            in one of 10^9 histories.\n\n\
            Ledgers are read in pages of 500 entries. Only a shorter page has reached the end of its \
            ledger, and so can prove that an entry is missing. The verdict is unknown unless the history \
            shows the outcome of each call that is known to have begun.",
        operations: "`call` {id, idempotent, steps: [[service, amount]]} -> {id, backend}. The service is \
            `any`, or in a saga a node. Only the id of a saga may be sent again. `ledger` {from} -> \
            {entries: [[id, step, \"do\" or \"undo\", amount]]} and `configure` {backend, weight} -> \
            {sharing} concern the node of the operation. `outcome` {id} -> {state}; with `\"overdue\": \
            true`, the saga must have ended. A mesh has [`apply` and `rollout`](workloads.md#mesh-effects).",
        indeterminate: "a `call` may be applied at any later time. A `configure` may change the weight at \
            any time until the closing calls.",
        anomalies: "crossed (a client got the reply to another call), reused (an id was accepted for two \
            sagas), duplicate (allowed only for an idempotent call that is not a saga), phantom (an entry \
            or state of a call that was refused or never sent), lost, partial (the entries of a saga \
            contradict its outcome), changed (a saga leaves its final state, or a balancer changes its \
            `sharing`), misordered (no order in time explains the entries), drained (a call reached a \
            backend with weight 0). In a mesh: unauthorized (a denied caller got through), blocked (an \
            allowed one did not), misrouted, unrouted (the reply `no-route`). Liveness anomalies: stuck, dropped, skew.",
        source: "Garcia-Molina and Salem 1987, Sagas, section 1; RFC 9110, section 9.2.2, on idempotent \
            methods.",
    },
    Description {
        checker: "cluster",
        summary: "a cluster scheduler runs the requested replicas on workers that have room, and reports \
            their states correctly",
        notes: "Clients apply *apps*, each with a number of replicas. The control plane creates an \
            *instance* for each replica. It lists its view of the instances, which may lag behind the \
            workers. Each start of an instance on a worker is a *run*.\n\n\
            The states `pending`, `running`, `terminating` and `unreachable` can change. The states \
            `finished`, `killed`, `failed`, `lost`, `rejected` and `conflict` are final. A worker refuses a \
            run for which it has no room. The state is then `conflict` if the run would fit without the \
            placements of other schedulers, and otherwise `rejected`.\n\n\
            Progress is checked after all faults are healed, in five closing steps:\n\n\
            1. `settle`: the cluster must reach the state that clients have asked for.\n\
            2. `roll`: the apps get new versions.\n\
            3. `fill`: one app of small replicas replaces all other apps.\n\
            4. `claim`: the other tenant asks for a large replica.\n\
            5. `share`: all tenants run short tasks.\n\n\
            Each step reads the whole cluster repeatedly, in *rounds*. The step passes as soon as a round \
            shows its goal. It fails only if a round after its deadline, which is marked `overdue`, still \
            does not show the goal.\n\n\
            | anomaly | the rule that it breaks |\n\
            |---|---|\n\
            | | **Where a reply comes from** |\n\
            | `phantom` | The app, tenant, kind, size, version and stateful ordinal of an instance come \
            from an `apply` that had begun and may take effect. |\n\
            | `reused` | An id names one instance, on one worker. A run number names one run. A task has \
            only one run, and any other instance has one run at a time. |\n\
            | `missing` | The result of `inspect` has every run, starting at the number `from`. |\n\
            | `misreported` | An instance that is listed as running has started. A listed final state is \
            the state of the last run, except that `failed` may stand for any end but `finished`, and \
            `lost` for any end. A `conflict` needs earlier runs that may have filled the worker. |\n\
            | | **Which changes are legal** |\n\
            | `changed` | A run ends once. An instance has ended when a list shows a final state or leaves \
            it out; after that, it neither runs nor changes. The capacities of workers and the promises of \
            the scheduler are constant. |\n\
            | `overlap` | Two runs of the same replica (ordinal) of a stateful app are never alive at once, \
            and are never listed as running together. |\n\
            | `overcommit` | The active runs of a worker fit into its capacity. No run is `rejected`, or \
            larger than its worker. The shares of the tenants add up to at most 100. |\n\
            | | **What must hold at the end** |\n\
            | `stuck`, or `leak` in the step `fill` | Requests succeed, lists agree with the workers, and \
            tasks finish. There is no surplus replica, whether running or pending, except that new replicas \
            may wait during the rollout of a service. No replica that would fit is missing. An app has at \
            most one master. |\n\
            | `outdated` | Replicas have the latest version, kind and size, unless the rollout needs room \
            that no worker has. |\n\
            | `starved` | A replica within its tenant's share does not wait for room that another tenant \
            could give up without falling below its own share. |\n\
            | `inverted` | In a system without shares, no replica waits for room that lower priorities \
            occupy. Of two apps of one tenant that differ only in priority, the lower gets at most a \
            quarter of their combined room while tasks of the higher wait. |\n\
            | `unfair` | Over at least ten rounds, a tenant gets three quarters of its share of the \
            dominant resource, or that share rounded down to whole tasks. A tenant that asks for less need \
            not get more. |\n\n\
            A system whose lists have `preempts: false` may let a replica wait for occupied room, and the \
            verdict says so. The checker does not check how many replicas stay available during a rollout, \
            nor whether an instance is listed before the closing steps.",
        operations: "`apply` {app, generation, tenant, kind, replicas, cpu, mem, priority, version}; `list` \
            {tenant} -> {share, preempts, instances: [{id, app, ordinal, node, state}]}; `inspect` {from} \
            at a node -> {capacity: {cpu, mem}, runs: [{run, id, app, kind, ordinal, cpu, mem, version, \
            state}]}. The kind is `service`, `stateful`, `task`, or `master` for a run that manages its app \
            and is not listed. Closing operations also have `closing: {step, number, ends_round, overdue}`.",
        indeterminate: "an `apply` may take effect at any later time, unless a higher generation has. The \
            closing steps repeat it until it succeeds.",
        anomalies: "phantom, reused, missing, misreported, changed, overlap, overcommit. Anomalies of \
            progress: stuck, leak, outdated, starved, inverted, unfair.",
        source: "the guarantees of Kubernetes for stateful sets and priorities, and those of Mesos and YARN \
            for task states and shares.",
    },
    Description {
        checker: "batch",
        summary: "a batch job that succeeds has the same output and counter as a serial run, and these \
            never change",
        notes: "The checker computes each job itself, from the steps that the \
            [workloads](workloads.md#batch) define. The rules are:\n\n\
            - A job exists only if its `submit` was sent and not refused.\n\
            - A `submit` or `upload` that reuses an id for different content must be refused.\n\
            - A job is first `running`, and finally either `succeeded` or `failed`.\n\
            - Unless a job has succeeded, its output may be any part of the serial result, and its counter \
            is not checked.\n\
            - The order of the output does not matter.\n\n\
            The verdict is unknown unless the history shows that every job has ended, and has a read of the \
            output of every successful job.\n\n\
            With [your own functions](../guide/functions.md), the operation `pairs` -> list of [key, value] \
            reads the output. Two more anomalies are then possible: nondeterministic (serial runs differ) \
            and bad-record (a function panics).",
        operations: "with the number of the job as the key: `submit` {rows or file, splits, steps}; \
            `status` -> {state, counter}; `output` -> list of [key, ids]; `counts` -> list of [word, \
            count]. Also `upload` {file, part, text}. A `submit` after all faults has `\"closing\": true`. \
            The `status` with which a client gives up has the value \"overdue\".",
        indeterminate: "a `submit` may start its job at any later time; a read has no result to check.",
        anomalies: "reused (an id was accepted with two contents), lost, duplicate, wrong-rows, \
            wrong-counter, changed (a final state or an output has changed), phantom (a state or output of \
            a job that was not submitted). Liveness anomalies: failed (a job that was submitted after all \
            faults), stuck.",
        source: "Dean and Ghemawat 2004, MapReduce, section 3.3.",
    },
    Description {
        checker: "stream",
        summary: "a stream processor counts each record exactly once, and outputs it exactly once in its \
            window or as a late record",
        notes: "The processor keeps a running count for each key, and groups records into windows of length \
            100 by their field `time`. The rules for its committed output are:\n\n\
            - The counts of a key number its records in a possible order. Record A must come before record \
            B if B was sent to the same partition after A was acknowledged, or if B was sent after A \
            appeared in the output.\n\
            - A window closes only after a record was sent whose time reaches the end of the window. A \
            window may be output in several parts.\n\
            - A record is late only if a record that closes its window can have overtaken it, given the \
            order of the counts.\n\
            - The output only grows. It is read from a cursor, which starts at 0 and always has the same \
            entries before it. An empty reply marks the end.\n\
            - Eventually, each record that is known to exist has its count. It also has its window, if it \
            came before the records that the workload sends at the end to close all windows.\n\n\
            The verdict is unknown if no read shows that the last rule holds, or if the output has no \
            window.",
        operations: "`emit` {partition, id, key, time}; an id is sent again only in a request that is \
            refused. `results` {cursor} -> {cursor, counts, windows, late}; `savepoint`; `rescale`. When \
            the client has waited for all output, its reads have `closing`: the ids of the records that \
            close the windows.",
        indeterminate: "an `emit` may arrive at any later time, and exists once a read shows it; a read has \
            no result to check.",
        anomalies: "duplicate, retracted (the output differs when it is read again), early-window (a window \
            closed, or a record is late, before the watermark can have reached the end of the window), \
            wrong-count, wrong-window, phantom (a record that was refused or never sent). Liveness \
            anomalies, which only a deadline can show: lost, stuck (no record is accepted).",
        source: "Carbone et al. 2017, State Management in Apache Flink.",
    },
];

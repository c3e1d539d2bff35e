//! A cluster manager in which independent controllers move the cluster towards a desired state, through one
//! shared store.
//!
//! # The problem
//!
//! Users say what should run: three replicas of this, ten of that in a new version. Machines fail, messages
//! get lost, and the manager itself restarts. A sequence of commands would break at any of these points. Borg
//! (Verma et al., 2015, sections 3.3 and 4) therefore stores the desired state, and compares it with the
//! actual one again and again. Omega (Schwarzkopf et al., 2013, section 3.4) lets several components do so at
//! once, each with its own copy of the state. Kubernetes combines both. Its difficulty is that every decision
//! is based on a cache, which may be old.
//!
//! # The protocol
//!
//! **The store** is replicated by [`raft`](rashomon_consensus::raft). Each change has a *revision*. A write
//! names the revision that its author has seen, and has no effect if the object has changed since. A name can
//! be used again, so each object also has a *UID*. `etcd.rs`, `objects.rs`
//!
//! **List and watch.** A client lists the objects once, and then receives their changes. Servers keep only
//! recent changes, so a client that falls behind gets a new list. Two *API servers* watch the store, and all
//! other nodes watch their caches. A consistent read asks the store for its revision, and waits until the
//! cache has reached it. `watch.rs`, `api_server.rs`, `informer.rs`
//!
//! **Managers** compete for a lease in the store. Its holder runs the scheduler and the controllers. The
//! lease only saves work: it does not fence the writes of a former holder. `manager.rs`
//!
//! **Controllers** each compare one kind of object with the pods. `controllers.rs`
//!
//! | controller  | does                                                                                       |
//! |-------------|--------------------------------------------------------------------------------------------|
//! | deployment  | scales a replica set for each version of a service, with a surge of 25% and 25% unavailable |
//! | replica set | creates and deletes pods until their number is right; so does a job for tasks               |
//! | stateful set | creates pods with fixed names, in order, and replaces them one at a time                   |
//! | endpoints   | lists the ready pods of each service                                                       |
//! | node        | evicts the pods of a node that no longer renews its lease                                  |
//!
//! **The scheduler** takes pending pods by priority. It filters the nodes with room, scores them, and *binds*
//! the pod to the best. If none has room, it preempts pods of lower priority (Borg, 3.2). It *assumes* that a
//! binding succeeds, and counts it until its cache shows the result. `scheduler.rs`
//!
//! **A kubelet** runs the pods that are bound to its node, and reports their state. Deletion is *graceful*: a
//! controller only marks the pod, and the kubelet removes it once it has stopped. Until then its name is
//! taken, so a stateful set cannot create its successor. `kubelet.rs`
//!
//! # What must hold
//!
//! | invariant         | says                                                           |
//! |-------------------|----------------------------------------------------------------|
//! | `placements-fit`  | what one scheduler places on a node fits there                 |
//! | `placed-once`     | a pod has one node, and a task has one run                     |
//! | `one-per-ordinal` | a stateful pod starts only after its predecessor has ended     |
//! | `endpoints-ready` | once the faults are over, the endpoints are the ready pods     |
//!
//! A service may have extra replicas. A stateful pod waits as long as its node is unreachable. The late
//! binding of a former scheduler may overcommit a node, whose kubelet then rejects a pod.
//!
//! # What is left out
//!
//! Volumes, networking, affinities, quotas and disruption budgets. A pod is ready as soon as it runs.
//!
//! # Departures
//!
//! - The scheduler and the controllers share a process, a cache and a lease.
//! - Borg may preempt on the node with the best score. Like Kubernetes, this scheduler preempts only if no
//!   node has room.
//! - A write has no reply. Its author repeats it until the cache shows a change.
//! - A server answers a compacted watch with a list, and not with an error that makes the client ask for one.
//! - Pods die with their kubelet. It starts them again, except for tasks.
//! - A pod that is larger than a node is refused, and does not stay pending.
//!
//! # Try it
//!
//! You declare how many replicas an app has, and controllers make it so. They replace the pod of a dead
//! node, and roll out a new version.
//!
//! ```sh
//! rashomon shell kubernetes <<'END'
//! # The kubelets register.
//! sleep 2s
//! apply 0 3 until ok
//! inspect @n8 until state=running
//! kill n8
//! list 0 until instances=4
//! heal
//! apply 0 3 version=2 until ok
//! inspect until version=2
//! END
//! ```

mod objects;
mod protocol;

mod api_server;
mod etcd;
mod informer;
mod watch;

mod controllers;
mod kubelet;
mod manager;
mod scheduler;

mod bugs;
mod system;

#[cfg(test)]
mod tests;

pub(crate) use system::Kubernetes;

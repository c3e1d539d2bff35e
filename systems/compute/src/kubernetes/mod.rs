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
//! is based on a cache, which may be out of date.
//!
//! Here a user declares *apps*. Each replica of an app runs as a *pod* on a worker node. A *service* has
//! interchangeable replicas. A *stateful* app has numbered replicas, and each number (its *ordinal*) must
//! never run twice at the same time. A *task* runs once and ends.
//!
//! # The protocol
//!
//! **The store** is replicated by [`raft`](rashomon_consensus::raft). Each change gets the next number, its
//! *revision*. A write names the revision that its author has seen, and has no effect if the object has
//! changed since. A name can be used again, so each object also has a unique id, its *UID*. `etcd.rs`,
//! `objects.rs`
//!
//! **List and watch.** A client lists the objects once, and then receives their changes. Servers keep only
//! recent changes, so a client that falls behind gets a new list. Two *API servers* keep a cache of the store
//! for all other nodes. A consistent read asks the store for its revision, and waits until the cache has
//! reached it. `watch.rs`, `api_server.rs`, `informer.rs`
//!
//! **Managers** compete for a *lease*, an object in the store that its holder must keep renewing. The holder
//! runs the scheduler and the controllers. The lease only avoids duplicate work. The store still accepts late
//! writes of a former holder, so safety must come from the revisions. `manager.rs`
//!
//! **Controllers** each compare one kind of desired state with the existing pods. `controllers.rs`
//!
//! | controller  | does                                                                                       |
//! |-------------|--------------------------------------------------------------------------------------------|
//! | deployment  | scales a replica set for each version of a service, with up to 25% extra and 25% unavailable pods |
//! | replica set | creates and deletes pods until their number is right; so does a job for tasks               |
//! | stateful set | creates pods with fixed names, in order, and replaces them one at a time                   |
//! | endpoints   | lists the ready pods of each service                                                       |
//! | node        | evicts the pods of a node that no longer renews its lease                                  |
//!
//! **The scheduler** handles the pods that have no node yet, highest priority first. It filters the nodes
//! with room, scores them, and *binds* (assigns) the pod to the best. If none has room, it preempts (deletes)
//! pods of lower priority (Borg, 3.2). It *assumes* that a binding succeeds, and counts the pod's resources
//! as used until its cache shows the result. Otherwise it could give the same room to two pods.
//! `scheduler.rs`
//!
//! **A kubelet** is the agent on a worker node. Deletion is *graceful*: a controller only marks the pod, and
//! the kubelet removes it once it has stopped. Until then its name is taken, so a stateful set cannot create
//! its successor. `kubelet.rs`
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
//! The following is allowed. A service may temporarily have extra replicas. A stateful pod is not replaced
//! while its node is unreachable, because it may still be running. And a late binding from a former scheduler
//! may assign more to a node than fits, in which case the kubelet rejects a pod.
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
//! - If a watch asks for changes that the server has discarded, the server sends a full list. Kubernetes
//!   returns an error, and the client then asks for the list.
//! - Pods die with their kubelet. After its restart, the kubelet starts them again, except for tasks.
//! - A pod that is larger than a node is refused, and does not stay pending.
//!
//! # Try it
//!
//! Controllers replace the pod of a dead node, and roll out a new version.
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

//! A resource manager that leases containers, and leaves everything else to a master for each application.
//!
//! # The problem
//!
//! In the first Hadoop, one process both divided the cluster and supervised every task. It limited the size
//! of the cluster, and could run only one kind of job. YARN (Vavilapalli et al., 2013) separates the two
//! duties. The *resource manager* (RM) only hands out *containers*: amounts of CPU and memory on a node. Each
//! application brings an *application master* (AM), which supervises its tasks and itself runs in a
//! container. So the process that starts a container is not the one that has allocated it, and either can
//! fail in between.
//!
//! The *tenants* and their apps are those of [Mesos](crate::mesos). Each AM keeps the replicas of one app
//! running.
//!
//! # The protocol
//!
//! **Requests** (3.2). A request for a container names the node that the AM prefers. Each tenant has a
//! *queue* with a guaranteed capacity, and the queue that uses the smallest fraction of its capacity is
//! served first. A queue may borrow idle capacity. To get that back, the RM *preempts* a container: it asks
//! the AM to give the container up, and kills it if the AM does not. `scheduler.rs`
//!
//! **Reservations.** As in [Mesos](crate::mesos), preemption alone does not help a large request. So the RM
//! first *reserves* the node on which the fewest containers must stop. It preempts them one at a time, and
//! allocates nothing there until the request fits. `../cluster/reservations.rs`
//!
//! **Late binding** (3.3). The AM decides what to run in a container only when it has one. It first stores
//! this decision in a durable *registry*, so that its successor can find the container. A *token* proves to
//! the node that the RM has allocated the container. `application_master.rs`
//!
//! **A node manager** (3.4) runs on each worker node. It starts a container once for each valid token. Its
//! heartbeats report each container until the RM confirms that the AM knows how it ended. `node_manager.rs`
//!
//! **AM restart** (3.6). If an AM dies or its node is unreachable, the RM starts a new AM, the next
//! *attempt*, and ignores the earlier one. The new attempt reads the registry, and takes over the containers.
//! `applications.rs`
//!
//! **RM restart.** Three RMs replicate apps, attempts and the registry by [`raft`](rashomon_consensus::raft).
//! Allocations are kept only in memory. A new leader learns them from the node managers, so containers keep
//! running. It cannot learn of a token that was not used yet, so a node that registers again refuses all
//! earlier tokens. Otherwise an old token could claim resources that the new leader has allocated again.
//! `resource_manager.rs`, `active.rs`
//!
//! # What must hold
//!
//! | invariant         | says                                                              |
//! |-------------------|-------------------------------------------------------------------|
//! | `placements-fit`  | a node has room for every container with a valid token            |
//! | `placed-once`     | a container has one node, and a task has one run                  |
//! | `one-per-ordinal` | a stateful container starts only after its predecessor has ended  |
//! | `ids-unique`      | no two allocations have the same container id                     |
//!
//! The following is allowed. A queue may use more than its capacity by borrowing. The end of a container may
//! be reported twice. And two attempts of an AM may run at the same time.
//!
//! # What is left out
//!
//! Racks, nested queues, limits on AMs, and the download of a container's files. Priorities order the
//! requests of a queue, but preempt nothing. Tokens are not signed, since no node lies.
//!
//! # Departures
//!
//! - The paper's RM kills all containers when it restarts. This one preserves them, as Hadoop does since
//!   version 2.6.
//! - In the paper, YARN does not help a new AM to find its containers, and those of a silent node count as
//!   killed (3.6). Here the registry lists the containers, and those of a silent node count as unreachable
//!   and may return.
//! - An AM shares the process and the connection of its node manager, and containers die with that process.
//! - The registry is in the RM's store, and `list` reads it. A real AM keeps such state in HDFS or ZooKeeper.
//! - Hadoop reserves a node for any request that does not fit. This RM does so only for a request within its
//!   queue's guaranteed capacity.
//! - The RM allocates on a timer, and not on each heartbeat. A request does not wait for its preferred node.
//!
//! # Try it
//!
//! Tenant 0 fills all 16 CPUs with small replicas and their application master. The scheduler preempts some
//! of them when tenant 1 wants one replica with 2 CPUs.
//!
//! ```sh
//! rashomon shell yarn <<'END'
//! apply 0 15 tenant=0 cpu=1 until ok
//! list 0 until instances=15
//! apply 1 1 tenant=1 cpu=2 until ok
//! list 1 until state=running
//! END
//! ```

mod protocol;

mod active;
mod applications;
mod resource_manager;
mod scheduler;

mod application_master;
mod node_manager;

mod bugs;
mod system;

#[cfg(test)]
mod tests;

pub(crate) use system::Yarn;

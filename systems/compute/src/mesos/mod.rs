//! Two-level scheduling: a master offers resources to frameworks, which decide what to run on them.
//!
//! # The problem
//!
//! Several *frameworks*, such as Hadoop and Spark, share a cluster, and each knows best where its tasks
//! should run. One scheduler for all would have to understand every one of them. Mesos (Hindman et al., 2011)
//! divides the decision: the master decides *how much* each framework gets, and the framework decides *which*
//! resources it takes. An *agent* on each machine runs the tasks. So master, framework and agent each have a
//! view of every task, and these views must agree again after any of them has failed.
//!
//! Here two users, the *tenants*, each have a framework that keeps the replicas of their apps running. The
//! replicas of a *stateful* app are numbered, and each number (its *ordinal*) must never run twice at the
//! same time.
//!
//! # The protocol
//!
//! **Offers** (3.2). Offered resources count as allocated, so an offer is *rescinded* (withdrawn) if the
//! answer takes too long. With a *filter*, a framework declares in advance which offers it can use (3.5).
//! `master.rs`, `framework.rs`
//!
//! **Dominant resource fairness** (Ghodsi et al., 2011). The *dominant share* of a framework is the largest
//! fraction that it has of any resource. With 50% of the CPUs and 20% of the memory, it is 50%. The next
//! offer goes to the framework whose dominant share, divided by its configured weight, is lowest.
//! `allocator.rs`
//!
//! **Revocation** (3.3). If a framework waits too long for its guaranteed share, the master *revokes* (kills)
//! tasks of a framework that has more than its share. That alone does not help a large task. Each revoked
//! small task frees too little for it, so the room would be offered to the same framework again, forever.
//! Therefore the master first *reserves* the agent on which the fewest tasks must stop. It revokes them one
//! at a time, and offers nothing of that agent until the large task fits. `../cluster/reservations.rs`
//!
//! **Failover** (3.6). The masters elect a leader by [`raft`](rashomon_consensus::raft), which also
//! replicates the *registry* of agent ids. Everything else is only in memory, and is rebuilt after a
//! failover: agents register with a new leader, and report their tasks. `registrar.rs`, `agent.rs`
//!
//! **Status updates.** An agent repeats the final state of a task until the framework has stored and
//! acknowledged it. A launch is not repeated, and can be lost. So a framework *reconciles*: it asks the
//! master about each task that it believes to be alive.
//!
//! # What must hold
//!
//! | invariant         | says                                                         |
//! |-------------------|--------------------------------------------------------------|
//! | `placements-fit`  | an agent has room for every task that it gets                |
//! | `placed-once`     | a task has one agent and one run                             |
//! | `one-per-ordinal` | a stateful task starts only after its predecessor has ended  |
//! | `ledger-balances` | what the allocator counts is in an offer or in a live task   |
//!
//! The following is allowed. A framework may get the same status update twice. A task that was reported as
//! unreachable may come back. And a launch fails if its offer was rescinded.
//!
//! # Why a lost task never runs
//!
//! A framework replaces a task that is reported as *lost*, so such a task must never start. Apart from
//! passing on an agent's own answer, the master reports a task as lost in only two cases. Either it has
//! refused the launch itself, or the task is still unknown after its agent has registered on its current
//! connection.
//!
//! In the second case, the registration listed every task that reached the agent on earlier connections. No
//! more can arrive on those, because a node that has accepted a connection ignores all earlier ones. Messages
//! on a connection also stay in order. So a framework's question about a task arrives after the launch, and
//! before the acknowledgement that lets the master forget the task.
//!
//! # What is left out
//!
//! Executors, isolation, reservations by operators, and filters that name agents. There are two frameworks,
//! one for each tenant. A framework gives offers to its apps in the order of their priority, but never stops
//! a task to make room for a higher priority.
//!
//! # Departures
//!
//! - Raft replaces ZooKeeper, and the leader opens the connections.
//! - *Lost* is final. Mesos may also use that state for a task whose agent is unreachable.
//! - If both frameworks want an agent's free resources, a framework that would exceed its guaranteed share is
//!   usually offered room for only one task. Whole agents are too coarse to match the weights in a small
//!   cluster.
//! - The paper helps large tasks with a minimum size of offers on each agent. Here a reservation sets that
//!   size, and only while a framework waits.
//! - Tasks die with their agent.
//!
//! # Try it
//!
//! Tenant 0 fills all 12 CPUs with small replicas. The master revokes some of them when tenant 1 wants one
//! replica with 2 CPUs.
//!
//! ```sh
//! rashomon shell mesos <<'END'
//! apply 0 12 tenant=0 cpu=1 until ok
//! list 0 until instances=12
//! apply 1 1 tenant=1 cpu=2 until ok
//! list 1 until state=running
//! END
//! ```

mod protocol;

mod allocator;
mod master;
mod registrar;

mod agent;
mod framework;

mod bugs;
mod system;

#[cfg(test)]
mod tests;

pub(crate) use system::Mesos;

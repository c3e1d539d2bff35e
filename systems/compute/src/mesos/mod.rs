//! Two-level scheduling: a master offers resources to frameworks, which decide what to run on them.
//!
//! # The problem
//!
//! Several frameworks share a cluster, and each knows best where its tasks should run. One scheduler for all
//! would have to understand every one of them. Mesos (Hindman et al., 2011) divides the decision: the master
//! decides *how much* each framework gets, and the framework decides *which* resources it takes. Now three
//! parties have a view of each task, and these views must agree again after any of them has failed.
//!
//! # The protocol
//!
//! **Offers** (3.2). The master offers what is free on an agent to one framework, which answers with tasks.
//! An offer counts as allocated, and is *rescinded* if the answer takes too long. A *filter* says which
//! offers a framework can use (3.5). `master.rs`, `framework.rs`
//!
//! **Dominant resource fairness** (Ghodsi et al., 2011). The *dominant share* of a framework is the largest
//! fraction that it has of any resource. The next offer goes to the framework with the lowest, divided by its
//! weight. `allocator.rs`
//!
//! **Revocation** (3.3). If a framework waits too long for its guaranteed share, the master *revokes* tasks
//! of one that is above its own. That alone does not help a large task. Each revoked small task frees too
//! little for it, so the room would be offered to the same framework again, forever. Therefore the master
//! first *reserves* the agent on which the fewest tasks must stop. It revokes them one at a time, and offers
//! nothing of that agent until the large task fits. `../cluster/reservations.rs`
//!
//! **Failover** (3.6). The masters elect a leader by [`raft`](rashomon_consensus::raft), which also
//! replicates the *registry* of agent ids. Everything else is soft state: agents register with a new leader,
//! and report their tasks. `registrar.rs`, `agent.rs`
//!
//! **Status updates.** An agent repeats the final state of a task until the framework has stored and
//! acknowledged it. A launch is not repeated. So a framework *reconciles*: it asks the master about each task
//! that it believes to be alive.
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
//! Updates may be repeated, unreachable tasks may return, and a launch on a rescinded offer fails.
//!
//! # Why a lost task never runs
//!
//! Messages travel in order on connections, and a node that has accepted a connection ignores all earlier
//! ones. The master reports a task as lost only if it has refused the launch, or if the agent has registered
//! on its current connection. Then the master knows every task that arrived on an earlier one, and no other
//! can still arrive. A framework's question follows its launch, and precedes its acknowledgement. So the
//! master has neither missed nor forgotten the task.
//!
//! # What is left out
//!
//! Executors, isolation, reservations by operators, and filters that name agents. There are two frameworks,
//! one for each tenant. A framework uses its offers by priority, but stops no task for a higher one.
//!
//! # Departures
//!
//! - Raft replaces ZooKeeper, and the leader opens the connections.
//! - *Lost* is final. Mesos may also use that state for a task whose agent is unreachable.
//! - Near its guaranteed share, a framework is offered only a part of an agent that the other wants too.
//! - The paper helps large tasks with a minimum size of offers on each agent. Here a reservation sets that
//!   size, and only while a framework waits.
//! - Tasks die with their agent.
//!
//! # Try it
//!
//! Tenant 0 fills all 12 CPUs with small replicas. Tenant 1 then wants one replica with 2 CPUs, which is
//! within its share. The master revokes tasks, and reserves their CPUs until the large replica fits.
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

//! Spark: datasets stay in memory, and a lost partition is computed again from its lineage.
//!
//! # The problem
//!
//! [MapReduce](crate::mapreduce) passes data from one job to the next through a replicated file system. An
//! iterative algorithm spends most of its time there. Memory is fast, but it is lost with its machine, and
//! replicating it is slow again. A *resilient distributed dataset* (RDD) therefore remembers how it was
//! computed: its *lineage*. That is enough only if a partition comes out the same the second time.
//!
//! This chapter follows Matei Zaharia et al., *Resilient Distributed Datasets* (2012). Stage attempts,
//! executor epochs, the commit coordinator and the rollback are from Apache Spark. The folder `batch` has the
//! code that MapReduce uses too.
//!
//! # The protocol
//!
//! There are a driver, a store, and executors.
//!
//! Each step of a job makes an RDD. With a *narrow* dependency, each partition of the parent is used by at
//! most one of the child; with a *wide* one, by several (4). The driver cuts the lineage into *stages* at the
//! wide dependencies (5.1). A `join` continues the lineage of an earlier job, with its shuffle files and
//! cached partitions. If that lineage is long, old or indeterminate, the rows in the store replace it as a
//! *checkpoint* (5.4). `lineage.rs`
//!
//! A task runs the narrow steps of a stage for one partition. It reads shuffle blocks in the order of their
//! arrival, and writes its own to the local disk. `batch/worker.rs`, `batch/task.rs`
//!
//! An executor keeps cached partitions in memory, and evicts from the RDD that was used least recently (5.3).
//! `cache.rs`
//!
//! The driver works backwards from the result, and starts only the tasks whose output is missing. A task with
//! a cached input goes to its executor. A slow task gets a speculative copy. After a *fetch failure*, the
//! driver forgets all output of that executor and begins a new *stage attempt*. Tasks of the old one continue
//! as *zombies*. The executor's *epoch* identifies reports from before its failure. `driver.rs`
//!
//! A round-robin `repartition` of shuffled rows is *indeterminate*: a second run deals the rows differently.
//! If such a stage must run again after it was complete, the driver *rolls back* all of it, and all stages
//! after it. If the result stage has begun to commit, that is impossible, and the job fails.
//!
//! The commit coordinator lets one attempt of each result task commit, and adds only its accumulator.
//! `batch/commit.rs`
//!
//! # What must hold
//!
//! | invariant    | says                                                              |
//! |--------------|-------------------------------------------------------------------|
//! | `one-commit` | each partition of the output comes from one execution of its task |
//! | `jobs-end`   | after the faults, the driver is active, and every job ends        |
//!
//! The checker `batch` verifies that a job that succeeds has the output and the counter of a sequential run.
//! A job may fail if its driver dies, or if it cannot roll back. An accumulator in a transformation counts
//! again when its task runs again.
//!
//! A test reproduces section 6.3: after an executor is killed, only its partitions are computed again, and
//! one iteration is slower.
//!
//! # What is left out
//!
//! - A job chooses among built-in functions, or runs [your own](crate::functions), which cannot join. A timer
//!   stands for their running time.
//! - A join always shuffles, even if its parents are partitioned alike.
//! - A task waits for the executor with its cached input without a time limit. Executors do not read each
//!   other's caches.
//! - There is no limit on stage attempts, and no cluster manager.
//!
//! # Departures
//!
//! - In the paper, the user asks for a checkpoint. Here every job saves its result, and the driver decides
//!   when to cut the lineage.
//! - Shuffle files outlive a restart of their executor, as with Spark's external shuffle service.
//! - The epoch is the id of the next attempt, and not a counter of its own.
//!
//! # Try it
//!
//! The first job groups 12 rows by their number modulo 3, and caches the result. An executor dies with its
//! part of the cache. The second job joins that result, so the driver computes the lost part again from its
//! lineage.
//!
//! ```sh
//! rashomon shell spark <<'END'
//! submit 1 key 3, group 2, cache rows=12 until ok
//! status 1 until succeeded
//! output 1 until ok
//! kill n3
//! submit 2 key 2, join 1 rows=4 until ok
//! status 2 until succeeded
//! output 2 until ok
//! heal
//! END
//! ```

mod lineage;

pub(crate) mod cache;
mod driver;

pub(crate) mod bugs;
mod system;

pub use system::{Spark, SparkWith};

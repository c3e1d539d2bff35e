//! Spark: datasets stay in memory, and a lost partition is computed again from its lineage.
//!
//! # The problem
//!
//! [MapReduce](crate::mapreduce) passes data from one job to the next through a replicated file system. An
//! iterative algorithm spends most of its time there. Memory is fast, but it is lost with its machine, and
//! replicating it is slow again. A *resilient distributed dataset* (RDD) therefore remembers how it was
//! computed: its *lineage*. That is enough only if a partition comes out the same the second time.
//!
//! This implementation follows Matei Zaharia et al., *Resilient Distributed Datasets* (2012). Stage attempts,
//! executor epochs, the commit coordinator and the rollback are from Apache Spark.
//!
//! # The protocol
//!
//! Each step of a job makes a new RDD, which is divided into partitions. A step has a *narrow* dependency if
//! each input partition feeds at most one output partition, as in a filter. It has a *wide* dependency if an
//! input partition feeds several, as in grouping by key (4). A wide dependency needs a *shuffle*, in which
//! *executors* exchange rows through files. The *driver* cuts the lineage into *stages* at the shuffles
//! (5.1).
//!
//! A `join` with an earlier job continues that job's lineage, and reuses its shuffle files and cached
//! partitions. If that lineage is long, old or not repeatable, the join reads the earlier job's output from
//! the store instead, as a *checkpoint* (5.4). `lineage.rs`
//!
//! A task runs the narrow steps of a stage for one partition. It reads the blocks of the previous stage in
//! the order in which they arrive. It writes the blocks for the next stage to the local disk.
//! `batch/worker.rs`, `batch/task.rs`
//!
//! An executor keeps cached partitions in memory, and evicts from the RDD that was used least recently (5.3).
//! `cache.rs`
//!
//! The driver works backwards from the result, and starts only the tasks whose output is missing. A task
//! whose input is cached runs on the executor that has the cache. A slow task gets a second, speculative
//! attempt on another executor.
//!
//! When a task cannot fetch a block, the driver assumes that all output of that block's executor is lost, and
//! starts the stage again as a new *stage attempt*. Tasks of the old stage attempt keep running, and are
//! called *zombies*. The driver also notes when the executor failed, as its *epoch*, so that it can ignore
//! late reports from before the failure. `driver.rs`
//!
//! A round-robin `repartition` of shuffled rows is *indeterminate*: the rows may arrive in another order in a
//! second run, and then go to other partitions. Mixing the output of two runs would lose some rows and
//! duplicate others. If such a stage must run again after it was complete, the driver therefore *rolls back*:
//! it discards the output of that stage and of all later stages. If the result stage has begun to commit,
//! that is impossible, and the job fails.
//!
//! As in MapReduce, only one attempt of a task may commit its output, and add to the job's counter. Spark
//! calls these parts the *commit coordinator* and an *accumulator*. `batch/commit.rs`
//!
//! # What must hold
//!
//! | invariant    | says                                                              |
//! |--------------|-------------------------------------------------------------------|
//! | `one-commit` | each partition of the output comes from one execution of its task |
//! | `jobs-end`   | after the faults, the driver is active, and every job ends        |
//!
//! The checker `batch` verifies that a job that succeeds has the output and the counter of a sequential run.
//! A job may fail if its driver dies, or if it cannot roll back. It is also allowed that an accumulator in an
//! earlier stage counts rows twice when a task runs again.
//!
//! A test reproduces section 6.3: after an executor is killed, only its partitions are computed again, and
//! one iteration is slower.
//!
//! # What is left out
//!
//! - A job chooses among built-in functions, or runs [your own](crate::functions), which cannot join. A timer
//!   simulates their running time.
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
//! - An executor's epoch is the id of the first task attempt after its failure. Spark uses a separate
//!   counter.
//!
//! # Try it
//!
//! As in the second picture, an executor dies with a part of the cached result of job 1, which job 2 needs.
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

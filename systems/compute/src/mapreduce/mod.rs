//! MapReduce: a computation over many machines that survives their failures by running tasks again.
//!
//! # The problem
//!
//! Among the thousand machines of a large job, some are always broken or slow. The job's author wants to
//! write two functions, map and reduce, and get the result that one reliable machine would give. If the
//! functions are deterministic, any part of the work can simply be repeated. The hard part is that repeated
//! work must count once: a worker that seems dead may still be writing.
//!
//! This implementation follows Jeffrey Dean and Sanjay Ghemawat, *MapReduce: Simplified Data Processing on
//! Large Clusters* (2004). Some details below are from Hadoop: slots, the early start of reducers, the
//! permission to commit, and the recovery of the master. The folder `batch` has the code that
//! [Spark](crate::spark) uses too.
//!
//! # The protocol
//!
//! One *master* schedules the tasks, and another stands by. *Workers* run one task in each of their few
//! *slots*. The *store* can rename files atomically. A client may safely submit the same job twice, but a
//! different job with the same id is refused.
//!
//! A *map task* turns one part of the input, a *split*, into rows with keys. It merges rows with equal keys
//! to save traffic (the *combiner*, 4.3), and writes one block for each reducer to its local disk. A *reduce
//! task*, or reducer, sorts the rows of its blocks, and reduces each key (3.1). `batch/worker.rs`,
//! `batch/task.rs`
//!
//! Each execution of a task is an *attempt*. The master prefers a worker that has the task's input (3.4).
//! Half of the reducers start as soon as the first map task has completed, so that they can fetch early. They
//! learn later where the other map outputs are.
//!
//! A slow task gets a *backup* attempt if slots are left (3.6). The master pings the workers. When one is
//! silent, or a reducer cannot fetch from it, its completed map tasks run again, because their output was on
//! its disk (3.3). If waiting reducers occupy all slots, these map tasks could never run, so the master stops
//! one reducer. `master.rs`
//!
//! One attempt of each reduce task gets *permission to commit*, and renames its two temporary files into the
//! output in one step. Each attempt also keeps a *counter* of what it has processed. Only the counter of the
//! committed attempt is added to the job's, so repeated work counts once (4.9). `batch/commit.rs`
//!
//! The master regularly writes to the store to show that it is alive. When these writes stop, the standby
//! takes over with a higher *epoch* number. The store refuses writes of earlier epochs, so the old master can
//! do no harm. The new master revokes all permissions, and reads the jobs and their commits. It keeps
//! committed reduce tasks, and runs all others again. `batch/master.rs`
//!
//! # What must hold
//!
//! | invariant    | says                                                                    |
//! |--------------|-------------------------------------------------------------------------|
//! | `one-commit` | each partition of the output comes from one execution of its task (3.3) |
//! | `jobs-end`   | after the faults, one master is active, and every job ends              |
//!
//! The checker `batch` verifies that the output and the counter equal those of a sequential run (3.3). It is
//! allowed that tasks run twice, and that a part of the output is visible before the job succeeds. No
//! guarantee depends on a clock.
//!
//! A test reproduces section 5.4: with one slow worker, a job takes longer without backup tasks.
//!
//! # What is left out
//!
//! - A job chooses among built-in functions, or runs [your own](crate::functions), which have no combiner. A
//!   timer simulates their running time. A bad record fails its job, and is not skipped (4.6).
//! - The store is one node, and not a replicated file system such as `gfs`. While the store is down, no job
//!   ends.
//! - Output is never deleted, nor are the temporary files of an attempt that outlives its job.
//!
//! # Departures
//!
//! - In the paper, all attempts rename one file to the same name, which needs no permission. Here each
//!   attempt's files have their own names, as with many of Hadoop's committers. Without a permission, two
//!   attempts could both add their output.
//! - The paper aborts a job when its master fails. Here the standby continues it.
//! - Input is not spread over the workers in advance. A worker counts as having a split of an uploaded text
//!   once it has read that split. Jobs over numbered rows read no file: their map tasks generate the rows.
//!
//! # Try it
//!
//! A job counts words correctly, although a worker and the master die.
//!
//! ```sh
//! rashomon shell mapreduce --workload word-count <<'END'
//! upload "to be or not to be" until ok
//! upload "that is the question" until ok
//! submit 1 until ok
//! kill n4
//! kill leader
//! status 1 until succeeded
//! counts 1 until be 2
//! heal
//! END
//! ```

mod master;

pub(crate) mod bugs;
mod system;

pub use system::{MapReduce, MapReduceWith};

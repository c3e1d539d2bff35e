//! `--kubernetes`: runs `test`, `explore` or `sim` as a Job, and fetches its results.
//!
//! ```text
//! this machine                             the pod of each shard
//!   task, files -> manifests -> cluster      shard run: starts the command, and outlives it
//!   watch -> connection <- kubectl exec ->   shard send: the progress, and each run when it has ended
//!   results
//! ```
//!
//! An *attempt* is one pod of a shard. Kubernetes replaces an evicted pod, and the new attempt starts the
//! shard from its beginning. A pod keeps its results until this machine has confirmed them, so no volume is
//! shared. If this process is killed, the pods' lease expires, and Kubernetes removes the finished Job with
//! the objects that it owns.

mod task;
mod files;
mod privileges;
mod manifests;
mod cluster;
mod watch;
mod status;
mod connection;
mod protocol;
pub(crate) mod shard;
mod results;

use std::sync::atomic::{AtomicUsize, Ordering};

pub(crate) use task::{KubernetesArguments, REPEAT_WITH, Task};

use crate::exit::{CommandError, Exit, fail};

/// How often the user has pressed Ctrl-C.
static INTERRUPTS: AtomicUsize = AtomicUsize::new(0);

pub(crate) fn run(task: &Task<'_>) -> Result<Exit, CommandError> {
    if task.flags.print_manifests {
        manifests::print(task);
        return Ok(Exit::Valid);
    }
    let cluster = cluster::Cluster::current()?;
    ctrlc::set_handler(|| {
        INTERRUPTS.fetch_add(1, Ordering::Relaxed);
    })
    .map_err(|error| CommandError::harness(&error))?;
    let out = &task.output.out;
    std::fs::create_dir_all(out)
        .map_err(|error| CommandError::harness(&format!("{}: {error}", out.display())))?;
    let job = cluster.start(task)?;
    let downloads = out.join(format!(".{}", task.name));
    let (shards, error) = watch::until_end(task, &job, &downloads);
    drop(job);
    let failed = error.map_or(Exit::Valid, |error| error.report());
    let exit = match results::conclude(task, &shards) {
        Ok(exit) => exit,
        Err(error) => {
            return Ok(fail(Exit::Harness, &format!("{error}; the results are in {}", downloads.display())));
        }
    };
    let _ = std::fs::remove_dir_all(downloads);
    Ok(if exit == Exit::Invalid { exit } else { exit.max(failed) })
}

//! Flink: a stream processor whose state and output reflect each record exactly once, without stopping for
//! snapshots.
//!
//! # The problem
//!
//! A stream never ends, so a job cannot start over after a failure. It needs a snapshot in which the
//! positions of all sources and the state of all operators fit together. Stopping the job for that is slow.
//! And going back to a snapshot repeats work, whose output the world must not see twice.
//!
//! This implementation follows Paris Carbone et al., *Lightweight Asynchronous Snapshots for Distributed
//! Dataflows* (2015) and *State Management in Apache Flink* (2017).
//!
//! # The protocol
//!
//! A *job manager* coordinates the *task managers*, and a second one stands by.
//!
//! One job runs. It counts the records of each key, and groups them into windows by *event time*, the
//! timestamp in each record. The job runs as several parallel *subtasks*. Each has a *source* that reads
//! input, an *operator* that keeps the state of some keys, and a *sink* that writes output.
//! `task_manager.rs`, `subtask.rs`, `storage.rs`
//!
//! The job manager assigns each partition of the log, called a *split*, to a source. Keys are divided into
//! *key groups*, and a source sends each record to the operator that owns its group (2017, 3.1). A source
//! also sends *watermarks*: a watermark t means that it expects no more records before time t. A source
//! without input declares itself *idle*, so that operators do not wait for its watermarks. `source.rs`
//!
//! [Your own functions](crate::functions) are a second branch of that job. The source turns the line of a
//! record into keys and values, and the owner of each key processes them with the key's state.
//!
//! A *channel* connects each source to each operator, and delivers in order even if the network does not. The
//! receiver grants a *credit* for each free buffer, and the sender may send only as much as it has credits
//! for. So a slow operator slows the sources down. `channel.rs`
//!
//! A *checkpoint* is a snapshot of the whole job. Each source notes its offsets in the log when it sends a
//! *barrier*. When an operator reads a barrier, it stops reading that channel until the barrier has arrived
//! on all its other channels. This is called *alignment* (2015, 4.2). The operator's state then reflects
//! exactly the records before the noted offsets. It writes that state in the background, and continues.
//! `gate.rs`
//!
//! An operator's watermark is the lowest watermark of its inputs that are not idle. When it reaches the end
//! of a window, the operator emits that window. A record that arrives for the window afterwards is *late*,
//! and is reported separately. `operator.rs`
//!
//! The sink commits in two phases, so that readers never see output that a recovery would produce again. It
//! moves its pending files to the output only when the job manager has recorded the checkpoint in the store,
//! and has notified it. A notification can be lost, so each one also commits the files of earlier
//! checkpoints, and recovery repeats the commit. `subtask.rs`
//!
//! After any failure, the job manager starts a new *execution* of all subtasks from the latest checkpoint. It
//! changes the number of subtasks in the same way: key groups and splits go to their new owners. A
//! *savepoint* is a checkpoint that a client asks for, and that is never deleted. Once the standby has taken
//! over, the store refuses the writes of the former job manager. `job_manager.rs`, `execution.rs`
//!
//! # What must hold
//!
//! | invariant           | says                                                                                      |
//! |---------------------|-------------------------------------------------------------------------------------------|
//! | `feasible-snapshot` | a checkpoint has every split, and its state reflects as many records as its sources have read (2015, 4.1) |
//! | `no-task-failure`   | no order of messages makes a task fail                                                    |
//! | `checkpoints-resume`| after the faults, one job manager is active, and its checkpoints complete (termination)   |
//!
//! The checker `stream` verifies that the output reflects each record exactly once. Aborted checkpoints and
//! late records are not violations. Sinks commit separately, so a reader may see a record before an earlier
//! one. No guarantee depends on a clock.
//!
//! A test reproduces section 7 of the first paper: frequent snapshots delay a job far less with barriers than
//! when the whole job stops for each snapshot.
//!
//! # What is left out
//!
//! - User-defined windows, cycles in the dataflow (2015, 4.3), incremental and unaligned checkpoints, and the
//!   restart of only a part of the job.
//! - The log and the store are one node each, and keep input and output forever.
//! - A task manager runs any number of subtasks.
//!
//! # Departures
//!
//! - The requests `savepoint` and `rescale` are answered when they are accepted, not when they are complete.
//!   A failure may abort the savepoint.
//! - A savepoint commits output and is used for recovery. Since version 1.15, Flink does neither while a job
//!   continues.
//!
//! # Try it
//!
//! A record has a key and a time. Each counts once, although a task manager dies. The last record moves the
//! watermark, which closes the window of the others.
//!
//! ```sh
//! rashomon shell flink <<'END'
//! emit 1 10 until ok
//! emit 1 20 until ok
//! results until counts=1
//! kill n5
//! emit 1 30 until ok
//! emit 1 250 until ok
//! results until windows=1
//! heal
//! END
//! ```

mod config;
mod protocol;
mod storage;

mod channel;
mod gate;
mod operator;
mod source;
mod subtask;
mod task_manager;

mod execution;
mod job_manager;

mod bugs;
mod invariants;
mod system;
mod views;
mod figures;

#[cfg(test)]
mod tests;

pub use system::{Flink, FlinkWith};

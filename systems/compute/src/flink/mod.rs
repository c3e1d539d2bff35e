//! Flink: a stream processor whose state and output reflect each record exactly once, without stopping for
//! snapshots.
//!
//! # The problem
//!
//! A stream never ends, so a job cannot start over after a failure. It needs a snapshot in which the
//! positions of all sources and the state of all operators fit together. Stopping the job for that is slow.
//! And going back to a snapshot repeats work, whose output the world must not see twice.
//!
//! This chapter follows Paris Carbone et al., *Lightweight Asynchronous Snapshots for Distributed Dataflows*
//! (2015) and *State Management in Apache Flink* (2017).
//!
//! # The protocol
//!
//! There are two job managers, an input log, a store for checkpoints and output, and task managers. One job
//! runs: it counts the records of each key, and collects them in windows of event time. Each *subtask* has a
//! source, a keyed operator and a sink. `task_manager.rs`, `subtask.rs`, `storage.rs`
//!
//! The job manager assigns the partitions of the log to the sources as *splits*. A source sends each record
//! to the owner of its *key group* (2017, 3.1). It also sends *watermarks*, which say how far event time has
//! come, or that it is *idle*. `source.rs`
//!
//! [Your own functions](crate::functions) are a second branch of that job. The source turns the line of a
//! record into keys and values, and the owner of each key processes them with the key's state.
//!
//! A channel keeps its elements in order over a network that does not. The receiver gives *credits* for its
//! free buffers, so a slow operator slows the sources down. `channel.rs`
//!
//! For a *checkpoint*, each source notes its offsets and puts a *barrier* into all its channels. An operator
//! blocks a channel at its barrier until the barriers of all others have arrived: the *alignment* (2015,
//! 4.2). Its state then reflects exactly the records before the offsets. It writes that state in the
//! background, and continues. `gate.rs`
//!
//! The operator's watermark is the lowest of its active inputs. A window fires when the watermark reaches its
//! end. A record for such a window is *late*, and has an output of its own. `operator.rs`
//!
//! The sink commits in two phases. At a barrier, it writes its output to a pending file. When all subtasks
//! have acknowledged, the job manager records the checkpoint in the store and notifies them. Only then does a
//! sink move its pending files to the output. A notice can be lost, so the next one covers it, and recovery
//! repeats the commit. `subtask.rs`
//!
//! After any failure, the job manager starts a new *execution* of all subtasks from the latest checkpoint. It
//! rescales the job in the same way: key groups and splits go to their new owners. A *savepoint* is a
//! checkpoint that a client asks for, and that is never deleted. The store fences a job manager that the
//! standby has replaced. `job_manager.rs`, `execution.rs`
//!
//! # What must hold
//!
//! | invariant           | says                                                                                      |
//! |---------------------|-------------------------------------------------------------------------------------------|
//! | `feasible-snapshot` | a checkpoint has every split, and its state reflects as many records as its sources have read (2015, 4.1) |
//! | `no-task-failure`   | no order of messages makes a task fail                                                    |
//! | `checkpoints-resume`| after the faults, one job manager is active, and its checkpoints complete (termination)   |
//!
//! The checker `stream` verifies the output. Checkpoints may be aborted, and records may be late. Sinks
//! commit separately, so a reader may see a record before an earlier one. No promise depends on a clock.
//!
//! A test reproduces section 7 of the first paper: frequent snapshots delay a job far less with barriers than
//! with a global stop.
//!
//! # What is left out
//!
//! - Your own windows, cycles (2015, 4.3), incremental and unaligned checkpoints, and the restart of only a
//!   part of the job.
//! - The log and the store are one node each, and keep input and output forever.
//! - A task manager runs any number of subtasks.
//!
//! # Departures
//!
//! - `savepoint` and `rescale` are answered when they are accepted. A failure may abort the savepoint.
//! - A savepoint commits output and is used for recovery. Since version 1.15, Flink does neither while a job
//!   continues.
//!
//! # Try it
//!
//! A record has a key and a time. The job counts each exactly once, also across the death of a task manager.
//! The last record moves the watermark, which closes the window of the others.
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

#[cfg(test)]
mod tests;

pub use system::{Flink, FlinkWith};

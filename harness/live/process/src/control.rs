//! The control protocol between the harness and a node: orders on standard input, reports on standard output.
//!
//! It has one JSON object per line. On standard output, a line with `record` comes from the state machine and
//! a line with `report` from the driver. A line that begins with `what` is an event for the trace.

use std::io::{self, Write};
use std::ops::AddAssign;

use rashomon_core::{DurationRange, FaultId, FaultKind, HeldCall, NodeId, Seed, TRUE_RATE, WallClock};
use serde::{Deserialize, Serialize};

/// The longest line in either direction.
pub const MAX_LINE: usize = 256 * 1024;

/// An order of the harness to a node. The node acknowledges each with [`Report::Done`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "order", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Order {
    /// Do nothing except acknowledge.
    Ping {
        /// The number for the acknowledgement.
        id: u64,
    },
    /// Delay each sync from now on.
    SlowDisk {
        /// The number for the acknowledgement.
        id: u64,
        /// The delay per sync; `None` for no delay.
        delay: Option<DurationRange>,
    },
    /// Slow the node down from now on.
    SlowNode {
        /// The number for the acknowledgement.
        id: u64,
        /// The slowdown factor; 1 is normal speed.
        factor: u8,
    },
    /// Send a signal to the program.
    Signal {
        /// The number for the acknowledgement.
        id: u64,
        /// The number of the signal.
        signal: i32,
    },
    /// Set whether the program's syncs fail from now on.
    FailSyncs {
        /// The number for the acknowledgement.
        id: u64,
        /// Whether syncs fail.
        fail: bool,
    },
    /// Hold threads of the program from now on, or stop doing so.
    Preempt {
        /// The number for the acknowledgement.
        id: u64,
        /// The fault; `None` ends it.
        preemption: Option<Preemption>,
    },
    /// Send [`Report::Sync`] from now on. The supervisor of a program needs no such order.
    ReportSyncs {
        /// The number for the acknowledgement.
        id: u64,
    },
    /// Stop sending events for the trace, or begin again with the full state.
    Trace {
        /// The number for the acknowledgement.
        id: u64,
        /// Whether events are sent.
        on: bool,
    },
    /// Use this wall clock, and its rate for timers, from now on.
    Clock {
        /// The number for the acknowledgement.
        id: u64,
        /// The new clock. It is a function of the run's time, so it does not matter when the order arrives.
        wall: WallClock,
    },
}

/// An active `preempt` fault, as the harness sends it to a supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preemption {
    /// The fault that holds the threads.
    pub fault: FaultId,
    /// The node whose threads are held.
    pub node: NodeId,
    /// The seed for the choice of calls.
    pub seed: Seed,
    /// The names of the calls that may be held. Empty for all.
    pub calls: Vec<String>,
}

/// The line with which a node reports a probe, a trace event of its state machine.
#[derive(Debug, Serialize, Deserialize)]
pub struct ProbeLine<R> {
    /// The reading of `CLOCK_MONOTONIC`.
    pub at: u64,
    /// The probe. It is nested, because it may have a field `at` of its own.
    pub record: R,
}

/// A report of a node's driver to the harness.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "report", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Report {
    /// The data folder of a program is initialised, and the program is about to start.
    Prepared,
    /// The log is restored and every socket is open.
    Ready,
    /// A sync begins.
    Sync,
    /// A thread of the program is being held.
    Held {
        /// The id of the fault.
        fault: FaultId,
        /// The call before which the thread is held.
        held: HeldCall,
    },
    /// The supervisor cannot control the program's clock, syncs or clients any more, and is about to end the
    /// program.
    LostControl,
    /// The node has dropped a message because of a limit of the harness.
    BeyondLimit {
        /// The message, and the limit.
        reason: String,
    },
    /// The supervisor could not inject a fault. The program keeps running.
    NotInjected {
        /// The kind of the fault.
        kind: FaultKind,
        /// The cause.
        reason: String,
    },
    /// An order was carried out.
    Done {
        /// The order's number.
        id: u64,
        /// The current counters.
        counters: NodeCounters,
        /// The current state of the clocks.
        clock: ClockState,
    },
    /// The counters have changed.
    Counters {
        /// The current counters.
        counters: NodeCounters,
    },
}

/// Sends a report at once, from any thread of a node.
pub fn report(report: &Report) {
    // A write error means that the harness is gone, so the report is not needed.
    let line = serde_json::to_string(report).expect("a report is plain data");
    let _ = writeln!(io::stdout(), "{line}");
}

/// The offset and rate of a node's clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClockState {
    /// Nanoseconds that the wall clock is ahead.
    pub ahead: i64,
    /// The rate of the timer clock, in parts per million of real time.
    pub rate: u32,
}

impl ClockState {
    /// Correct clocks.
    pub const CORRECT: ClockState = ClockState { ahead: 0, rate: TRUE_RATE };
}

/// The counters of a node's driver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeCounters {
    /// Messages given to the kernel.
    pub sent: u64,
    /// Messages that the kernel refused.
    pub unsent: u64,
    /// Messages that reached the state machine.
    pub received: u64,
    /// Datagrams dropped because they were damaged or not a frame.
    pub damaged: u64,
    /// Frames dropped because they belong to another run.
    pub foreign: u64,
    /// Frames dropped because they were from or for another node.
    pub misaddressed: u64,
    /// Frames that arrived after a frame from a later incarnation of their sender.
    pub stale: u64,
    /// Records written to the log.
    pub records: u64,
    /// Syncs.
    pub syncs: u64,
    /// Syncs that a slow disk delayed.
    pub slow_syncs: u64,
    /// Syncs of a program that a fault made fail.
    pub failed_syncs: u64,
    /// How often an external program was seen to read a wrong clock. At least the first read after each
    /// change of the clock is counted.
    pub clock_reads: u64,
}

impl AddAssign for NodeCounters {
    fn add_assign(&mut self, other: NodeCounters) {
        let NodeCounters {
            sent,
            unsent,
            received,
            damaged,
            foreign,
            misaddressed,
            stale,
            records,
            syncs,
            slow_syncs,
            failed_syncs,
            clock_reads,
        } = other;
        self.sent += sent;
        self.unsent += unsent;
        self.received += received;
        self.damaged += damaged;
        self.foreign += foreign;
        self.misaddressed += misaddressed;
        self.stale += stale;
        self.records += records;
        self.syncs += syncs;
        self.slow_syncs += slow_syncs;
        self.failed_syncs += failed_syncs;
        self.clock_reads += clock_reads;
    }
}

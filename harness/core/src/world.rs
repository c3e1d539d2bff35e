//! Where a run happens: real processes, or virtual time.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use thiserror::Error;

use crate::client::{Fallback, Outcome, Policy};
use crate::rpc::Body;
use crate::{
    AnyProbe, Breakpoint, Disruption, FaultId, Impact, Link, NodeId, Point, ProcessExit, Reason,
    SilentConnection, Time,
};

/// A request that a client process makes.
#[derive(Clone, Debug)]
pub struct Call {
    /// The process, which is also its session.
    pub process: u64,
    /// The number of the operation among those of its process, from 1.
    pub sequence: u64,
    /// The nodes that serve the request, in the order in which the client tries them.
    pub nodes: Vec<NodeId>,
    /// Whether the request only reads. A read of unknown outcome has no effect, so it counts as `fail`.
    pub read_only: bool,
    /// The request, without `msg_id`, `session` and `sequence`.
    pub body: Body,
    /// When the client may fall back from the first node to other nodes.
    pub fallback: Fallback,
    /// Whether the call uses reserved connections, which stay available while all others are blocked.
    pub reserved: bool,
}

impl Call {
    /// The first request of a process. It may have an effect, and any of the nodes may serve it.
    pub fn new(process: u64, nodes: Vec<NodeId>, body: Body) -> Call {
        Call {
            process,
            sequence: 1,
            nodes,
            read_only: false,
            body,
            fallback: Fallback::Always,
            reserved: false,
        }
    }
}

/// A command of the test suite that a program already has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestCommand {
    /// Sends requests during faults.
    Load,
    /// Must pass while no fault is active.
    Verify,
}

impl std::fmt::Display for TestCommand {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            TestCommand::Load => "load",
            TestCommand::Verify => "verify",
        })
    }
}

/// How a [`TestCommand`] has failed.
#[derive(Clone, Debug)]
pub struct TestFailure {
    /// The exit status, if the command has exited by itself.
    pub status: Option<i32>,
    /// The end of a sentence about the command, such as `exited with status 1`.
    pub ending: String,
    /// The last part of its output.
    pub output: String,
}

/// The start of a sync.
#[derive(Clone, Copy, Debug)]
pub struct SyncBegins {
    /// The kinds of record that are being synced, as a set with one bit per kind.
    pub records: u64,
    /// Whether the step sent a message or reply before it wrote these records, and so did not wait for the
    /// sync.
    pub has_sent: bool,
    /// How long the sync takes.
    pub takes: Duration,
}

/// The resource usage of the nodes so far. A field is `None` if the world cannot know it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// Messages or packets between nodes.
    pub messages: Option<u64>,
    /// Bytes sent between nodes.
    pub bytes: Option<u64>,
    /// Syncs of all nodes.
    pub syncs: Option<u64>,
    /// The CPU time of the nodes that run, in nanoseconds.
    pub cpu: Option<u64>,
    /// The highest peak of resident memory of a running node, in bytes.
    pub memory: Option<u64>,
}

/// Something that happened in the world.
#[derive(Clone, Debug)]
pub enum Event {
    /// A call ended.
    Completion {
        /// The process that made the call.
        process: u64,
        /// The outcome of the call.
        outcome: Outcome,
    },
    /// A node emitted a probe.
    Probe {
        /// The time of the probe.
        at: Time,
        /// The node.
        node: NodeId,
        /// The probe.
        probe: AnyProbe,
    },
    /// A node begins to sync records. Emitted only after [`World::report_syncs`].
    Sync {
        /// The node.
        node: NodeId,
        /// The details of the sync.
        sync: SyncBegins,
    },
    /// A node has reached a [`Breakpoint`]. The world holds the file operation or message until a fault hits
    /// it, or the breakpoints are replaced.
    Point {
        /// The node.
        node: NodeId,
        /// The class of the operation or message.
        point: Box<Point>,
    },
    /// A program has violated one of its assertions. The world has the evidence when its nodes have ended.
    Assertion {
        /// The node.
        node: NodeId,
        /// The assertion, with its location.
        report: String,
    },
    /// A reference node or a Maelstrom program ended although no fault killed it. It stays down.
    Crash {
        /// The node.
        node: NodeId,
        /// How the process ended, and the last lines of its log.
        report: String,
    },
    /// A program ended although no fault killed it. It stays down until [`World::revive`], unless it was
    /// asked to end or its system file restarts it.
    Exit {
        /// The details of the exit.
        exit: Box<ProcessExit>,
        /// How the process ended, without the circumstances: `exited with status 1`.
        ending: String,
        /// How the process ended, and the last lines of its log.
        report: String,
    },
    /// A program did not stop when it was asked to, and was killed.
    NotStopped {
        /// The timeout that expired.
        timeout: Duration,
        /// The node, and the last lines of its log.
        report: String,
    },
    /// A node did not get ready in time after a restart. It was ended, and stays down.
    NotReady {
        /// The node.
        node: NodeId,
        /// The timeout that expired, and the last lines of the node's log.
        report: String,
    },
    /// The retries of a call have [hidden an error](crate::client::Attempts::hidden_error). Its completion
    /// follows.
    Retried {
        /// The process that made the call.
        process: u64,
        /// The error.
        reason: Reason,
    },
    /// A health check that [`World::check_health`] began has ended.
    Health {
        /// The node.
        node: NodeId,
        /// When the check began.
        started: Time,
        /// The error says why the check failed.
        result: Result<(), Reason>,
    },
    /// The harness cannot control the clock or disk of a program any more, and ends it. This is not a failure
    /// of the program.
    LostControl {
        /// The node.
        node: NodeId,
    },
    /// A node does not read its input fast enough, so the harness drops messages that no fault affects.
    Overload {
        /// The node.
        node: NodeId,
    },
    /// A node wrote a line to its standard output that is not a probe.
    InvalidOutput {
        /// The node.
        node: NodeId,
        /// The line, or its beginning.
        line: String,
    },
}

/// An error of a [`World`] operation.
#[derive(Debug, Error)]
pub enum WorldError {
    /// An operating system error.
    #[error("{context}: {source}")]
    Io {
        /// The operation that failed.
        context: String,
        /// The underlying error.
        source: std::io::Error,
    },
    /// A node failed.
    #[error("{node}: {reason}")]
    Node {
        /// The node.
        node: NodeId,
        /// The reason, with the last lines of the node's log.
        reason: String,
    },
    /// A fault is still active after it was healed.
    #[error("not healed: {0}")]
    NotHealed(String),
}

/// A cluster that accepts requests and faults, and reports events. One interpreter drives every
/// implementation.
pub trait World {
    /// The nodes, in order.
    fn nodes(&self) -> &[NodeId];

    /// The time since the start of the run.
    fn now(&self) -> Time;

    /// Starts a call, which ends with an [`Event::Completion`]. A process has at most one open call.
    fn call(&mut self, call: Call);

    /// Maximum duration of a call.
    fn call_limit(&self) -> Duration {
        Policy::default().deadline
    }

    /// Multiplies the timeouts of later calls. Used only for systems written in Rust.
    fn scale_timeouts(&mut self, _times: u32) {}

    /// Activates a disruption until it is healed.
    fn inject(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError>;

    /// Begins to wind down a gradual disruption, such as a rolling restart. Returns whether it can be healed
    /// now without being cut short.
    fn prepare_heal(&mut self, _id: FaultId) -> bool {
        true
    }

    /// Ends a disruption and returns its impact. Healing twice is harmless.
    fn heal(&mut self, id: FaultId) -> Result<Impact, WorldError>;

    /// Checks that no fault is active any more: every node runs, every link is clear, every clock is right.
    fn verify_healed(&mut self) -> Result<(), WorldError>;

    /// Starts a program again after an [`Event::Exit`], as an operator would. Returns false if it has refused
    /// to start from a damaged file that cannot be restored.
    fn revive(&mut self, _node: NodeId) -> bool {
        true
    }

    /// Replaces the breakpoints, and lets held operations continue. They also apply to later processes.
    fn set_breakpoints(&mut self, _breakpoints: &[Breakpoint]) -> Result<(), WorldError> {
        Ok(())
    }

    /// Makes the held message the target of a fault that is injected next.
    fn claim_message(&mut self, _id: FaultId) {}

    /// The connections that faults have broken without notice, and that are still open at one end.
    fn silent_connections(&self) -> Vec<SilentConnection> {
        Vec::new()
    }

    /// The points that nodes have passed so far, and how often. A crash point is listed once per node.
    fn points(&mut self) -> Result<Vec<(Point, u64)>, WorldError> {
        Ok(Vec::new())
    }

    /// Ends all programs, deletes their data, and repeats their first start until all are ready or one
    /// reaches a breakpoint.
    fn repeat_first_start(&mut self) -> Result<(), WorldError> {
        Ok(())
    }

    /// Runs the `setup` commands of a program, in a world that was started without them.
    fn set_up(&mut self, _interrupted: &AtomicBool) -> Result<(), WorldError> {
        Ok(())
    }

    /// Describes a type of request that has never succeeded, and that the program keeps rejecting as wrong.
    fn constant_rejection(&self) -> Option<String> {
        None
    }

    /// Ends the warm-up. What containers have installed so far becomes durable.
    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        Ok(())
    }

    /// Sets how long a program may take to get ready after a restart.
    fn set_recovery_timeout(&mut self, _timeout: Duration) {}

    /// Starts a command of a program's tests. The previous one must have ended.
    fn start_test(&mut self, _command: TestCommand) -> Result<(), WorldError> {
        Ok(())
    }

    /// Asks that command to end, and kills it if it does not.
    fn interrupt_test(&mut self) {}

    /// Takes its result once it has ended.
    fn test_result(&mut self) -> Option<Result<(), TestFailure>> {
        None
    }

    /// How many packets with data the nodes have sent to clients and tests. `None` if packets bypass the
    /// harness.
    fn replies_to_clients(&self) -> Option<u64> {
        None
    }

    /// The nodes with a file that a fault has damaged, and that was not restored.
    fn damaged(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// The ids of the processes of the nodes on this machine.
    fn process_ids(&self) -> Vec<i32> {
        Vec::new()
    }

    /// Makes every sync an [`Event::Sync`] from now on, if the world knows when a sync begins.
    fn report_syncs(&mut self) {}

    /// Reports the syncs and restarts of a reference system from now on, as [events](AnyProbe::event) or as
    /// [`Event::Sync`]. For a program, they are always reported.
    fn report_events(&mut self) {}

    /// The nodes that run now, neither dead nor paused.
    fn running(&self) -> Vec<NodeId>;

    /// The running nodes that have finished starting.
    fn ready(&self) -> Vec<NodeId> {
        self.running()
    }

    /// Begins the health checks that are due, and returns the ready nodes that have such a check.
    fn check_health(&mut self) -> Vec<NodeId> {
        Vec::new()
    }

    /// How many messages each link has delivered so far. Empty if messages bypass the harness.
    fn delivered(&mut self) -> Vec<(Link, u64)> {
        Vec::new()
    }

    /// The links on which TCP connections were opened so far, each with a port of its receiver. Empty if
    /// packets bypass the harness.
    fn connections(&self) -> Vec<(Link, u16)> {
        Vec::new()
    }

    /// The [status](crate::Node::status) of every node that runs and reports one. Empty if the world cannot
    /// ask.
    fn status(&self) -> BTreeMap<NodeId, AnyProbe> {
        BTreeMap::new()
    }

    /// The oldest request that a running node has not answered: when and where it arrived, and its text.
    /// `None` also if the world cannot know.
    fn oldest_unanswered(&self) -> Option<(Time, NodeId, String)> {
        None
    }

    /// How many records the nodes have written to their disks. 0 if the world cannot know.
    fn records_written(&self) -> u64 {
        0
    }

    /// The resource usage of the nodes so far. In real time, sampling it briefly delays the clients.
    fn usage(&mut self) -> Usage {
        Usage::default()
    }

    /// The last lines that a node and its client programs have printed, under headings. Empty if there are
    /// none.
    fn last_output(&self, _node: NodeId) -> String {
        String::new()
    }

    /// Waits for the next event, at most until `until`.
    fn poll(&mut self, until: Time) -> Option<Event>;
}

//! Where a run happens: real processes, or virtual time.

mod capabilities;

use std::time::Duration;

use thiserror::Error;

use crate::client::{Fallback, Outcome, Policy};
use crate::rpc::Body;
use crate::{ActiveClock, AnyProbe, Disruption, FaultId, Impact, NodeId, Point, ProcessExit, Reason, Time};
pub use capabilities::{
    Background, Breakpoints, Connections, Diagnostics, Exchange, Inspection, Instrumentation, Supervision,
    UserTests,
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
    /// Which connection carries the request, in a world that keeps connections open.
    pub connection: ClientConnection,
}

/// Which connection to a node a client uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientConnection {
    /// One of the connections of the workload.
    #[default]
    Pooled,
    /// One of the reserved connections, which stay available while all others are blocked.
    Reserved,
    /// A new connection. A balancer or a server with several workers may route it elsewhere.
    New,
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
            connection: ClientConnection::Pooled,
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
    /// A node begins to sync records. Emitted only after [`Inspection::report_syncs`].
    Sync {
        /// The node.
        node: NodeId,
        /// The details of the sync.
        sync: SyncBegins,
    },
    /// A node has reached a [`Breakpoint`](crate::Breakpoint). The world holds the file operation or message
    /// until a fault hits it, or the breakpoints are replaced.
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
    /// A reference node ended although no fault killed it. It stays down.
    Crash {
        /// The node.
        node: NodeId,
        /// How the process ended, and the last lines of its log.
        report: String,
    },
    /// A program ended although no fault killed it. It stays down until [`Supervision::revive`], unless it
    /// was asked to end or its system file restarts it.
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
    /// A health check that [`Supervision::check_health`] began has ended.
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
    /// A node has reached a limit of the harness, which therefore loses a message that no fault affects. What
    /// follows says nothing about the system.
    BeyondLimit {
        /// The node.
        node: NodeId,
        /// What it has done, and the limit.
        reason: String,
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
    /// A program does something that virtual time cannot follow. That says nothing about its correctness.
    #[error("it cannot be simulated: {0}")]
    NotSimulated(String),
    /// The world lacks a capability. The text names the action that the capability allows.
    #[error("this kind of run cannot {0}")]
    Unsupported(&'static str),
}

/// A cluster that accepts requests and faults, and reports events. One interpreter drives every
/// implementation.
///
/// Operations that only some worlds support are in separate traits, such as [`Breakpoints`]. The accessor of
/// such a capability returns [`WorldError::Unsupported`] unless the world overrides it. A caller that needs
/// the capability passes that error on, so a run cannot skip a step without notice.
pub trait World {
    /// The nodes, in order.
    fn nodes(&self) -> &[NodeId];

    /// The wall time since the start of the run.
    fn now(&self) -> Time;

    /// The clock for deadlines, which stops while the machine stalls. The default never does.
    fn active_clock(&self) -> ActiveClock {
        ActiveClock::default()
    }

    /// Starts a call, which ends with an [`Event::Completion`]. A process has at most one open call.
    fn call(&mut self, call: Call);

    /// Frees the connections and client programs of a process that makes no further call.
    fn end_process(&mut self, _process: u64) {}

    /// When a call last waited for a client program to start. [`Self::call_limit`] leaves out that wait.
    fn last_client_start(&self) -> Time {
        Time::ZERO
    }

    /// Maximum active time of a call.
    fn call_limit(&self) -> Duration {
        Policy::default().deadline
    }

    /// Activates a disruption until it is healed.
    fn inject(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError>;

    /// Begins to wind down a gradual disruption, such as a rolling restart. Returns whether it can be healed
    /// now without being cut short, which is always so in a world that has no gradual disruptions.
    fn prepare_heal(&mut self, _id: FaultId) -> bool {
        true
    }

    /// Ends a disruption and returns its impact. Healing twice is harmless.
    fn heal(&mut self, id: FaultId) -> Result<Impact, WorldError>;

    /// Checks that no fault is active any more: every node runs, every link is clear, every clock is right.
    fn verify_healed(&mut self) -> Result<(), WorldError>;

    /// Prepares for the main phase of the run. For example, the live world syncs the files that containers
    /// have installed so far, so that a power failure cannot lose them.
    fn end_warm_up(&mut self) -> Result<(), WorldError>;

    /// The nodes that run now, neither dead nor paused.
    fn running(&self) -> Vec<NodeId>;

    /// The running nodes that have finished starting.
    fn ready(&self) -> Vec<NodeId> {
        self.running()
    }

    /// Waits for the next event, at most until `until`.
    fn poll(&mut self, until: Time) -> Option<Event>;

    /// Keeps the clients going during slow actions, such as the injection of a fault.
    fn background(&mut self) -> Result<&mut dyn Background, WorldError> {
        Err(WorldError::Unsupported("act in the background"))
    }

    /// Holds nodes at file operations and messages.
    fn breakpoints(&mut self) -> Result<&mut dyn Breakpoints, WorldError> {
        Err(WorldError::Unsupported("hold nodes at breakpoints"))
    }

    /// Runs the user's own tests.
    fn user_tests(&mut self) -> Result<&mut dyn UserTests, WorldError> {
        Err(WorldError::Unsupported("run the commands of [tests]"))
    }

    /// Sets up, monitors and restarts processes.
    fn supervision(&mut self) -> Result<&mut dyn Supervision, WorldError> {
        Err(WorldError::Unsupported("supervise programs"))
    }

    /// Provides evidence about failed nodes.
    fn diagnostics(&self) -> Result<&dyn Diagnostics, WorldError> {
        Err(WorldError::Unsupported("read the output and files of nodes"))
    }

    /// Observes TCP connections.
    fn connections(&self) -> Result<&dyn Connections, WorldError> {
        Err(WorldError::Unsupported("observe TCP connections"))
    }

    /// Reads counters, and changes the settings of nodes and clients.
    fn instrumentation(&mut self) -> Result<&mut dyn Instrumentation, WorldError> {
        Err(WorldError::Unsupported("instrument its nodes and clients"))
    }

    /// Looks inside simulated nodes.
    fn inspection(&mut self) -> Result<&mut dyn Inspection, WorldError> {
        Err(WorldError::Unsupported("inspect the state of nodes"))
    }
}

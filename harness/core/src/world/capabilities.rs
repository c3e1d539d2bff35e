//! The operations that only some worlds support. [`World`] has an accessor for each trait.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use super::{TestCommand, TestFailure, Usage, World, WorldError};
use crate::{
    AnyProbe, Breakpoint, FaultId, FaultKind, Link, NodeId, Point, SilentConnection, SmallMap, Time,
};

/// Keeps the clients going while the world does something that takes real time, such as killing a process.
pub trait Background {
    /// A stand-in for this world during [`Background::run`]. It only makes calls and reports their ends. This
    /// world reports all other events afterwards, and the calls that end later.
    fn stand_in(&self) -> Box<dyn World>;

    /// Runs `action` on this world in another thread, and calls `meanwhile` repeatedly until it has ended.
    fn run(
        &mut self,
        action: &mut (dyn FnMut(&mut dyn World) + Send),
        meanwhile: &mut dyn FnMut(),
    ) -> Result<(), WorldError>;
}

/// Holds a node at a file operation or a message, so that a fault can hit exactly that moment.
pub trait Breakpoints {
    /// Replaces the breakpoints, and lets held operations continue. The new breakpoints also apply to
    /// processes that start later.
    fn set_breakpoints(&mut self, breakpoints: &[Breakpoint]) -> Result<(), WorldError>;

    /// Makes the held message the target of the fault `id`, which must be injected next.
    fn claim_message(&mut self, id: FaultId, kind: FaultKind);

    /// Counts the messages of all points from now on. Otherwise a world may count only while a breakpoint is
    /// set.
    fn count_messages(&mut self);

    /// The points that nodes have passed so far, and how often. A crash point is listed once per node.
    fn points(&mut self) -> Result<Vec<(Point, u64)>, WorldError>;
}

/// Runs the commands in the `[tests]` table of a system file, one at a time.
pub trait UserTests {
    /// Starts a command. The previous command must have ended.
    fn start_test(&mut self, command: TestCommand) -> Result<(), WorldError>;

    /// Asks the running command to end, and kills it if it does not.
    fn interrupt_test(&mut self);

    /// Takes the result of the command. Returns `None` while the command is still running.
    fn test_result(&mut self) -> Option<Result<(), TestFailure>>;
}

/// Sets up, monitors and restarts the processes of the nodes, as an operator would.
pub trait Supervision {
    /// Runs the `setup` commands of a program, in a world that was started without them.
    fn set_up(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError>;

    /// Ends all programs, deletes their data, and starts them again. Returns when all nodes are ready, or
    /// when a node reaches a breakpoint.
    fn repeat_first_start(&mut self) -> Result<(), WorldError>;

    /// Starts a program again after an [`Event::Exit`](super::Event::Exit). Returns false if the program has
    /// refused to start from a damaged file that cannot be restored.
    fn revive(&mut self, node: NodeId) -> bool;

    /// Sets how long a program may take to get ready after a restart.
    fn set_recovery_timeout(&mut self, timeout: Duration);

    /// Begins the health checks that are due, and returns the ready nodes that have a health check.
    fn check_health(&mut self) -> Vec<NodeId>;

    /// Describes a type of request that has never succeeded, and that the program keeps rejecting as wrong.
    /// Such a request points to a mistake in the system file.
    fn constant_rejection(&self) -> Option<String>;
}

/// A request and its reply, in the program's own protocol. Secrets are hidden, and long texts are cut.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// The request as it was sent, such as `SET 3 7`.
    pub request: String,
    /// The reply as it was received, such as `+OK`. `None` if none came.
    pub reply: Option<String>,
    /// The file and line that define the request, or else those of the `[client]` table.
    pub place: Option<String>,
    /// Whether the reply says that the request itself is wrong, as status 401 does.
    pub is_rejection: bool,
}

/// Provides the evidence that explains why a node has failed.
pub trait Diagnostics {
    /// The last lines that a node and its client programs have printed, under headings. Empty if they have
    /// printed nothing.
    fn last_output(&self, node: NodeId) -> String;

    /// Describes a node that is still starting, or that something other than the harness must bring back.
    fn awaited(&self) -> Option<String> {
        None
    }

    /// The nodes with a file that a fault has damaged, and that was not restored.
    fn damaged(&self) -> Vec<NodeId>;

    /// Whether a node is still starting and has no open TCP port, or was ended in that state for being late.
    fn is_stuck_in_start(&self, _node: NodeId) -> bool {
        false
    }

    /// The last attempt of the last call of a process, even if the process has ended. Exchanges are kept only
    /// until [`World::end_warm_up`].
    fn last_exchange(&self, _process: u64) -> Option<Exchange> {
        None
    }
}

/// Observes the TCP connections whose packets pass the harness.
pub trait Connections {
    /// The links on which connections were opened so far, each with a port of its receiver.
    fn opened(&self) -> Vec<(Link, u16)>;

    /// How often the sender of each link has tried to open a connection so far.
    fn attempts(&self) -> Vec<(Link, u64)>;

    /// The connections that faults have broken without notice, and that are still open at one end.
    fn silent(&self) -> Vec<SilentConnection>;

    /// How many packets with data the nodes have sent to clients and tests. `None` if those packets bypass
    /// the harness.
    fn replies_to_clients(&self) -> Option<u64>;
}

/// Reads the counters and changes the settings of the harness's own network, clients and node runtime.
pub trait Instrumentation {
    /// How many messages each link has delivered so far. Empty if messages bypass the harness.
    fn delivered(&mut self) -> Vec<(Link, u64)>;

    /// How many messages were sent on each link so far, including those that were dropped.
    fn sent(&mut self) -> Vec<(Link, u64)>;

    /// The resource usage of the nodes so far. In real time, sampling it takes a moment.
    fn usage(&mut self) -> Usage;

    /// Reports the syncs and restarts of a reference system from now on, as [events](AnyProbe::event) or as
    /// [`Event::Sync`](super::Event::Sync). The syncs and restarts of a program are always reported.
    fn report_events(&mut self);

    /// Sets the timeouts of later calls to this multiple of the configured timeouts.
    fn scale_timeouts(&mut self, times: u32);
}

/// Looks inside the nodes, which is possible when they are simulated.
pub trait Inspection {
    /// The [status](crate::Node::status) of every running node that reports a status.
    fn status(&self) -> SmallMap<NodeId, AnyProbe>;

    /// The oldest request that a running node has not answered: when and where it arrived, and its text.
    fn oldest_unanswered(&self) -> Option<(Time, NodeId, String)>;

    /// How many records the nodes have written to their disks.
    fn records_written(&self) -> u64;

    /// Reports the start of every later sync as an [`Event::Sync`](super::Event::Sync).
    fn report_syncs(&mut self);
}

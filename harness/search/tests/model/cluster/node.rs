//! The state of one machine and of its process.

use rashomon_core::{FaultId, Time, WallClock};

/// What outlasts a process.
#[derive(Default)]
pub(crate) struct Node {
    pub(crate) state: State,
    pub(crate) process: Process,
    /// The number of processes that have ended. A connection ends with either of its processes.
    pub(crate) incarnation: u32,
    /// When the process must be ready.
    pub(crate) deadline: Time,
    /// Whether a fault has made the node unavailable, and it has not served since.
    pub(crate) is_absent: bool,
    /// A machine without power does not even refuse connections.
    pub(crate) is_off: bool,
    /// Whether a fault has ever killed a process.
    pub(crate) was_killed: bool,
    /// The requests and messages that have arrived while the node was absent.
    pub(crate) missed: u64,
    pub(crate) clock: WallClock,
    pub(crate) clock_reads: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum State {
    /// The process starts as soon as the database is not starting any more.
    #[default]
    Waiting,
    Starting {
        until: Time,
    },
    Ready,
    /// A fault keeps the node down.
    Killed,
    Exited {
        restart_at: Time,
    },
    /// The process has ended by itself, and nothing restarts it.
    Crashed,
}

/// What a restart resets.
#[derive(Default)]
pub(crate) struct Process {
    pub(crate) started: Time,
    pub(crate) ready_since: Option<Time>,
    pub(crate) is_paused: bool,
    pub(crate) has_served: bool,
    pub(crate) stop_request: Option<FaultId>,
    /// Whether the flaw of the program has hit this process.
    pub(crate) is_broken: bool,
    /// The number of requests or health checks that the flaw could have hit.
    pub(crate) chances: u32,
    /// Which request of the current group the flaw hits.
    pub(crate) unlucky_request: u32,
    /// The incarnation of the database to which the process has a connection.
    pub(crate) connection: Option<u32>,
    /// Since when the database has not answered.
    pub(crate) blocked_since: Option<Time>,
    pub(crate) breaker_closes: Time,
    /// When a request last arrived, and how many did at that moment.
    pub(crate) arrivals: (Time, u32),
    /// Until when the process refuses all requests because of a burst.
    pub(crate) sheds_until: Time,
    /// When the requests or jobs that have begun will be done.
    pub(crate) busy_until: Time,
    /// For a replica, the number of writes in its copy.
    pub(crate) copied: usize,
    pub(crate) outdated_answers: u32,
    /// For a worker, the number of jobs that it has done.
    pub(crate) jobs: u64,
    pub(crate) last_clock_reading: Time,
    pub(crate) next_health_check: Time,
}

impl Node {
    pub(crate) fn has_process(&self) -> bool {
        matches!(self.state, State::Starting { .. } | State::Ready)
    }

    pub(crate) fn is_running(&self) -> bool {
        self.has_process() && !self.process.is_paused
    }

    pub(crate) fn is_serving(&self) -> bool {
        self.state == State::Ready && !self.process.is_paused
    }

    /// Whether the node will get ready without any further healing.
    pub(crate) fn is_coming_back(&self) -> bool {
        matches!(self.state, State::Waiting | State::Starting { .. } | State::Exited { .. })
            && !self.process.is_paused
    }
}

//! The description of a model program: its services, its traits and its flaw.

use std::time::Duration;

pub(crate) const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

pub(crate) const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// A model program. The default is a correct API with a database.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Program {
    pub(crate) layout: Layout,
    pub(crate) workload: Workload,
    pub(crate) traits: Traits,
    pub(crate) flaw: Option<Flaw>,
}

/// The services of a program. Clients send their requests to the role `api`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Layout {
    /// One `api`, which stores the data itself.
    Single,
    /// A `db` and an `api`.
    #[default]
    Tiers,
    /// A `db` and two `api` nodes without state.
    Balanced,
    /// A `db` and two `api` nodes, each of which serves reads from its own copy.
    Replicas,
    /// A `db`, an `api` and a `worker`. Each write is a job, and becomes visible when the worker has done it.
    Queue,
}

impl Layout {
    /// Whether an acknowledged write becomes visible only later.
    pub(crate) fn is_asynchronous(self) -> bool {
        matches!(self, Layout::Replicas | Layout::Queue)
    }
}

/// What the clients of the harness request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Workload {
    #[default]
    Set,
    Records,
    Register,
    /// Only an interceptor can serve the requests of this workload, and of the next two.
    Queue,
    Bank,
    Mutex,
    /// `GET /`, which needs the database. This is the test that a Compose file alone gets.
    HomePage,
    /// Nothing: only the commands of `[tests]` run.
    TestsOnly,
}

impl Workload {
    /// Whether the final reads should find every acknowledged write.
    pub(crate) fn keeps_writes(self) -> bool {
        matches!(self, Workload::Set | Workload::Records)
    }
}

/// Behaviour that is correct, but may look like a failure. Zero and `false` turn a trait off.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "traits are independent of each other")]
pub(crate) struct Traits {
    /// Each start of a process takes this much longer.
    pub(crate) slow_start: Duration,
    /// Half of the requests fail for this long after the first start.
    pub(crate) cold_start: Duration,
    /// Each request takes this much longer.
    pub(crate) latency: Duration,
    /// A node serves one request at a time, for this long, even if the client no longer waits.
    pub(crate) service_time: Duration,
    /// This percentage of all requests fails.
    pub(crate) error_percent: u32,
    /// The request with this 1-based number is never answered.
    pub(crate) unanswered_request: u64,
    /// Errors promise that the request was not started, as status 503 may. So clients repeat writes too.
    pub(crate) refuses_cleanly: bool,
    /// A write reaches a replica or the worker only after this time.
    pub(crate) lag: Duration,
    /// The worker needs this long for each job.
    pub(crate) job_time: Duration,
    /// The worker exits with status 0 after this many jobs, and is restarted.
    pub(crate) jobs_per_worker: u64,
    /// A circuit breaker stays open for this long after a call to the database has failed.
    pub(crate) breaker: Duration,
    /// An `api` refuses all requests for this long once it has got a burst of them.
    pub(crate) sheds_load: Duration,
    /// A process exits when a call to the database fails, and is restarted.
    pub(crate) exits_without_database: bool,
    /// An `api` exits if the machine has stood still for longer than its lease.
    pub(crate) lease: Duration,
    /// Calls to the database time out after a freeze, and some of them while the machine is busy.
    pub(crate) has_short_timeouts: bool,
    /// The system file has a restart policy, even if no other trait needs one.
    pub(crate) restart_policy: bool,
    /// Each node has a health check, which includes its connection to the database.
    pub(crate) health_checks: bool,
    /// The system file has `load` and `verify`, in addition to the workload.
    pub(crate) own_tests: bool,
}

/// A bug. A restart of the affected process repairs it, unless it has damaged the data.
///
/// [`promises`](crate::promises) says which sizes are harmless.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Flaw {
    /// A crash of the store loses the writes of its last second.
    LosesWrites,
    /// A crash of an `api` during a write leaves the key locked for good.
    LockedKey,
    /// After a failed call to the database, all requests to the last `api` node fail, until this long after
    /// the end of the latest fault.
    ReconnectsLate(Duration),
    /// After a failed call to the database, one in so many requests to an `api` fails.
    BrokenPool { one_in: u32 },
    /// After a failed call to the database, half of the requests of clients to an `api` hang for this long.
    HangingRequests(Duration),
    /// After a failed call to the database, this percentage of a node's health checks fails.
    FlappingHealth { percent: u32 },
    /// After a failed call to the database, the worker takes no more jobs.
    StuckWorker,
    /// After a failed call to the database, the last replica stops following.
    StuckReplica,
    /// Like [`Flaw::StuckReplica`], but only half of that node's reads use the old copy.
    StaleReads,
    /// After a crash, the store exits during each start.
    CrashesAtRestart,
    /// After a crash, the store never gets ready.
    HangsAtRestart,
    /// The last node exits this long after the end of the latest fault. Its next process exits too, during
    /// its start.
    LateExit(Duration),
    /// The same, but also this long after the start of the workload.
    IdleExit(Duration),
    /// Each process of the last `api` node exits at its request with this number.
    CrashesAtRequest(u32),
    /// One in so many requests fails, from the start.
    AlwaysFailing { one_in: u32 },
    /// Every second health check of an `api` fails, from the start.
    AlwaysFlapping,
    /// An `api` answers with an error of its own when it gets a burst of requests.
    FailsInBursts,
    /// After its clock was set back, all requests to an `api` fail.
    NeedsMonotonicClock,
    /// The worker drops one early job, without any fault.
    DropsJob,
}

impl Flaw {
    pub(crate) const NEVER_RECONNECTS: Flaw = Flaw::ReconnectsLate(Duration::MAX);
}

impl Program {
    /// The default program with this flaw.
    pub(crate) fn with_flaw(flaw: Flaw) -> Program {
        Program { flaw: Some(flaw), ..Program::default() }
    }

    pub(crate) fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    pub(crate) fn has_restart_policy(&self) -> bool {
        self.traits.restart_policy || self.traits.exits_without_database || self.traits.jobs_per_worker > 0
    }

    /// The percentage of errors that the system file allows. A user leaves some room above the usual share.
    pub(crate) fn expected_errors(&self) -> u32 {
        self.traits.error_percent + 2
    }

    pub(crate) fn has_errors_without_fault(&self) -> bool {
        self.traits.error_percent > 0 || !self.traits.cold_start.is_zero()
    }

    pub(crate) fn has_tests(&self) -> bool {
        self.traits.own_tests || self.workload == Workload::TestsOnly
    }
}

//! Runs a workload through the async client of a test, on the runtime of that test.
//!
//! The interpreter is synchronous, so it has a thread of its own (`world`). It takes turns with the test's
//! task (`task`), and never runs at the same time. So a deterministic runtime stays deterministic, and the
//! run has the same warm-up, final reads, verdict and report as any other.

mod faults;
mod panics;
mod sweep;
mod task;
mod world;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use rashomon_core::client::Policy;
use rashomon_core::{NodeId, Recovery, SystemInfo, Validity, Value};
use rashomon_plan::registry::ExternalChecker;
use rashomon_plan::{KindList, PlanFile, Request, System, SystemKind};
use rashomon_results::{Note, NoteKind};
use rashomon_run::{FinishedRun, RunError};
use rashomon_workloads::WorkloadInfo;

use super::environment::{self, CurrentTest};
use super::model::{ModelChecker, ModelClients, ModelWorkload};
use super::validation::check_names;
use super::{TestError, TestOutcome};
pub use faults::{ActiveFault, FaultLog};
use panics::PanicWatch;

/// A running system, with its client and the clock of its runtime. Implement the methods with `async fn`.
pub trait Service {
    /// Sends one request to a node, and returns its reply. Nodes are numbered from 1.
    ///
    /// Both are JSON objects, as in `docs/reference/workloads.md`. The field `session` identifies the client.
    /// Several requests are open at once, and the future is dropped after the timeout. Do not send a write
    /// twice, unless the system recognises duplicates.
    fn request(&self, node: NodeId, request: Value) -> impl Future<Output = Result<Value, RequestError>>;

    /// The time since any fixed moment, on the clock of [`sleep`](Service::sleep).
    fn now(&self) -> Duration;

    /// Waits for this long.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()>;

    /// Injects faults beside the workload. It starts after the warm-up, and is dropped before `heal`.
    ///
    /// If it has neither returned nor [recorded](Service::fault_log) a fault by then, the run is unknown.
    fn inject_faults(&self) -> impl Future<Output = ()> {
        async {}
    }

    /// The log in which the test records its faults. Without one, verdict and report show none.
    fn fault_log(&self) -> Option<&FaultLog> {
        None
    }

    /// Ends all faults. The system must then recover, and serve the final reads.
    fn heal(&self) -> impl Future<Output = ()> {
        async {}
    }
}

/// Why a request has no reply. The operator `?` turns any error into an indeterminate one.
///
/// Rust forbids that conversion for a type that implements `Error` itself. So, like `anyhow::Error`, this
/// type implements `Display`, and `?` turns it into a `Box<dyn Error>`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestError {
    /// The request certainly did not reach the node, as when a connection is refused.
    NotSent,
    /// The request may take effect, now or later. The text says what happened.
    Indeterminate(String),
}

impl std::fmt::Display for RequestError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            RequestError::NotSent => f.write_str("the request was not sent"),
            RequestError::Indeterminate(reason) => write!(f, "the request may take effect: {reason}"),
        }
    }
}

impl From<RequestError> for Box<dyn std::error::Error> {
    fn from(error: RequestError) -> Self {
        error.to_string().into()
    }
}

impl From<RequestError> for Box<dyn std::error::Error + Send + Sync> {
    fn from(error: RequestError) -> Self {
        error.to_string().into()
    }
}

impl<E: std::error::Error> From<E> for RequestError {
    fn from(error: E) -> RequestError {
        RequestError::Indeterminate(error.to_string())
    }
}

/// Begins a test that runs the workload of this name against a [`Service`].
///
/// ```
/// # use rashomon_search::testing::{self as rashomon, Service, TestError};
/// async fn is_linearizable(cluster: &impl Service) -> Result<(), TestError> {
///     rashomon::drive("register").nodes(3).run(cluster).await?.assert_valid();
///     Ok(())
/// }
/// ```
pub fn drive(workload: &str) -> Driver {
    let info = SystemInfo { name: "service", nodes: 1, recovery: Recovery::PROGRAM, ..SystemInfo::DEFAULT };
    Driver {
        system: System { workloads: vec![workload.to_owned()], ..System::new(SystemKind::Service, &info) },
        fields: PlanFile {
            system: Some(info.name.to_owned()),
            time_limit: Some(Duration::from_secs(5)),
            rate: Some(100),
            concurrency: Some(5),
            ..PlanFile::default()
        },
        seed: 0,
        timeout: Duration::from_secs(1),
        test: CurrentTest::find(),
        sweep: None,
        panics: None,
    }
}

/// The settings of a test of async code. Wrong ones are reported when it runs.
#[derive(Clone, Debug)]
#[must_use = "nothing is tested before `run`"]
pub struct Driver {
    system: System,
    fields: PlanFile,
    seed: u64,
    timeout: Duration,
    test: CurrentTest,
    /// Receives the run, if it belongs to a sweep.
    sweep: Option<Sender<FinishedRun>>,
    /// The watch of a sweep, which also covers the start of the system.
    panics: Option<Arc<PanicWatch>>,
}

impl Driver {
    /// Sets the seed of the workload. Default: 0. The variable `RASHOMON_SEED` replaces it.
    ///
    /// A driver that a [sweep](Driver::sweep) hands out keeps the seed of the sweep.
    pub fn seed(mut self, seed: u64) -> Driver {
        if self.sweep.is_none() {
            self.seed = seed;
        }
        self
    }

    /// Sets the number of nodes that clients can ask, from 1 to 32. Default: 1.
    pub fn nodes(mut self, nodes: u16) -> Driver {
        self.fields.nodes = Some(nodes);
        self
    }

    /// Sets the operations per second over all clients; 0 is unlimited. Default: 100.
    pub fn rate(mut self, rate: u32) -> Driver {
        self.fields.rate = Some(rate);
        self
    }

    /// Sets the number of concurrent clients. Default: 5.
    pub fn concurrency(mut self, clients: usize) -> Driver {
        self.fields.concurrency = Some(clients);
        self
    }

    /// Sets how long clients send requests, on the service's clock. Default: 5 s.
    pub fn time_limit(mut self, limit: Duration) -> Driver {
        self.fields.time_limit = Some(limit);
        self
    }

    /// Sets how long an operation may take. Default: 1 s.
    pub fn timeout(mut self, timeout: Duration) -> Driver {
        self.timeout = timeout;
        self
    }

    /// Sets how long an eventually consistent system gets before the final reads. Default: no time.
    pub fn settle(mut self, time: Duration) -> Driver {
        self.system.settle = time;
        self
    }

    /// Sets the isolation level that transactions must have. Default: `strict-serializable`.
    pub fn isolation(mut self, level: &str) -> Driver {
        self.fields.isolation = Some(level.to_owned());
        self
    }

    /// Adds the workload that [`drive`] has named, if it is not built in.
    pub fn with_workload(mut self, workload: WorkloadInfo) -> Driver {
        self.system.own_workloads.push(workload);
        self
    }

    /// Adds a checker, which an added workload must list in its `checkers`.
    pub fn with_checker(mut self, checker: ExternalChecker) -> Driver {
        self.system.own_checkers.push(checker);
        self
    }

    /// Adds the workload for `drive("model")`, which runs the operations of a model and checks them.
    pub fn with_model<M: ModelWorkload>(self) -> Driver {
        self.with_workload(ModelClients::<M>::INFO).with_checker(ModelChecker::<M>::INFO)
    }

    /// Sets the folder for reports. Default: `target/rashomon/NAME`, with the name of the test.
    pub fn out(mut self, folder: impl Into<PathBuf>) -> Driver {
        self.test.out = folder.into();
        self
    }

    /// Runs the workload, checks its history, and writes the report. Checking blocks the calling thread.
    ///
    /// An error is a wrong setting, a service that answers no request of the warm-up, or a folder that cannot
    /// be written.
    pub async fn run(self, service: &impl Service) -> Result<TestOutcome, TestError> {
        check_names(&self.system)?;
        if self.timeout.is_zero() || self.timeout.max(self.system.settle) > Duration::from_hours(1) {
            let reason = "`timeout` must be positive, and neither it nor `settle` may exceed an hour";
            return Err(TestError::Usage(reason.to_owned()));
        }
        let seed = environment::seed()?.unwrap_or(self.seed);
        let request = Request::new(self.fields).with_faults(Some(KindList::default()), None);
        let plan = request.with_system(Some(Arc::new(self.system))).resolve_or(seed)?;
        let policy =
            Policy { deadline: self.timeout, attempt: self.timeout, sessions: false, ..Policy::default() };
        let nodes = NodeId::first(plan.nodes);
        let panics = self.panics.filter(|watch| watch.is_of_this_thread()).unwrap_or_else(PanicWatch::start);
        let (thread, turns) = world::start(plan, self.test.settings(seed), self.timeout, panics);
        let served = task::serve(service, &nodes, policy, turns).await;
        let run = thread.join().unwrap_or_else(|cause| std::panic::resume_unwind(cause));
        served?;
        let mut run = run?;
        if self.sweep.is_none() && run.verdict.valid == Validity::Invalid {
            let text = "the failure may not repeat, since the seed decides only the requests; \
                        `Driver::sweep` checks whether it does";
            run.add_note(Note::new(NoteKind::Reproduction, text.to_owned())).map_err(RunError::from)?;
        }
        let outcome = TestOutcome::of_run(&run)?;
        if self.sweep.is_some_and(|sweep| sweep.send(run).is_err()) {
            return Err(TestError::Usage("the driver ran after its sweep had ended".to_owned()));
        }
        Ok(outcome)
    }
}

//! The clients of a run: their workload and its rate, their threads, and the nodes that they ask. They
//! prepare calls and interpret outcomes; the interpreter sends and records them.

pub(super) mod pool;
pub(super) mod router;
mod requests;
mod completion;
mod mixer;
mod mix_errors;
mod overload;
pub(super) mod backoff;
pub(super) mod throttle;

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next, Stagger};
use rashomon_core::rpc::Body;
use rashomon_core::{ActiveClock, NodeId, Rng, Roles, Stalls, Time};
use rashomon_plan::{Plan, SystemKind};
use rashomon_workloads::{Backlog, Rehearsal, Step, Workload};

use super::TICK;
use backoff::Backoff;
pub(crate) use completion::{Completed, decode_values, op};
use mixer::Mixer;
pub(crate) use mixer::Situation;
use pool::ClientPool;
pub(crate) use requests::Request;

/// The longest mean time between two requests while a follower must miss many writes.
const HURRIED: Duration = Duration::from_micros(500);

/// Temporary changes to how clients send requests, for a scenario or a check. The default changes nothing.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Load {
    /// The mean time between two operations.
    pub(crate) interval: Option<Duration>,
    /// The multiplier of the clients' timeouts.
    pub(crate) timeouts: Option<u32>,
    /// The only threads that the workload uses.
    pub(crate) threads: Option<Vec<usize>>,
    /// The nodes that clients do not ask, because requests would only time out there.
    pub(crate) avoided: Vec<NodeId>,
    /// Whether new operations are left out of the history.
    pub(crate) is_unrecorded: bool,
}

pub(crate) struct Clients<'a> {
    plan: &'a Plan,
    clock: ActiveClock,
    roles: Roles,
    expected: Expectations,
    /// The workload, limited to the plan's rate.
    generator: Stagger<&'a mut dyn Workload, Invocation>,
    /// The mean time between two operations.
    mean: Duration,
    /// When a free client last asked for an operation.
    last_asked: Time,
    pub(crate) rng: Rng,
    pub(crate) pool: ClientPool,
    pub(crate) backoff: Backoff,
    pub(crate) mixer: Mixer<'a>,
    load: Load,
    /// The threads that `load` keeps from the workload.
    paused: Vec<usize>,
    /// The last request of each operation, if the run has scenarios.
    last_requests: BTreeMap<String, Body>,
    is_exhausted: bool,
}

/// What clients must expect of a healthy system.
struct Expectations {
    /// It may abort a request. Without transactions or rules, a program has no good reason for that.
    may_abort: bool,
    /// A burst of requests may make it time out for long, although it carries the rate.
    may_collapse: bool,
    /// It runs tasks in virtual time, which may apply an acknowledged write later within the same instant.
    has_instant_tasks: bool,
}

impl<'a> Clients<'a> {
    /// The plan's clients, or else the processes that replay a list of operations, each with its preferred
    /// node.
    pub(crate) fn new(
        plan: &'a Plan,
        workload: &'a mut dyn Workload,
        nodes: &[NodeId],
        roles: Roles,
        replaying: Option<Vec<(u64, NodeId)>>,
        clock: ActiveClock,
    ) -> Clients<'a> {
        workload.set_nodes(&|request| roles.serving(request));
        let kind = &plan.system.kind;
        let expected = Expectations {
            may_abort: !kind.is_program()
                || plan.has_custom_rules()
                || plan.system.has_transactions(&plan.workload),
            may_collapse: kind.is_program(),
            has_instant_tasks: matches!(kind, SystemKind::Service),
        };
        let mix = plan.usual_mix();
        workload.set_mix(mix);
        let mut generator = workload.stagger(Duration::ZERO);
        generator.set_arrivals(mix.arrivals());
        Clients {
            plan,
            clock,
            roles,
            expected,
            generator,
            mixer: Mixer::new(plan),
            mean: Duration::ZERO,
            last_asked: Time::ZERO,
            rng: plan.seed.split("clients").rng(),
            is_exhausted: replaying.is_some(),
            pool: match replaying {
                Some(processes) => ClientPool::new(processes.into_iter()),
                None => ClientPool::new((0..plan.concurrency as u64).zip(nodes.iter().copied().cycle())),
            },
            backoff: plan.simulation.backoff_at.map_or(Backoff::Unneeded, Backoff::DueAfter),
            load: Load::default(),
            paused: Vec::new(),
            last_requests: BTreeMap::new(),
        }
    }

    pub(crate) fn workload(&self) -> &dyn Workload {
        &**self.generator.inner()
    }

    pub(crate) fn workload_mut(&mut self) -> &mut dyn Workload {
        &mut **self.generator.inner_mut()
    }

    /// Informs the workload that these nodes may just have crashed or restarted.
    pub(crate) fn observe_crash(&mut self, nodes: &[NodeId]) {
        self.workload_mut().observe_crash();
        if let Some(sightings) = self.workload_mut().sightings() {
            sightings.observe_crash(nodes);
        }
    }

    /// The acknowledged writes that no read has shown yet, if the workload tracks them.
    pub(crate) fn backlog(&mut self) -> Option<&mut Backlog> {
        self.workload_mut().backlog()
    }

    /// Asks the workload what a free client does next.
    pub(crate) fn next(&mut self, now: Time) -> Next<Invocation> {
        let threads = self.pool.concurrency();
        // A closing phase may wait for any of its clients, and a load names its own.
        let is_limited = self.mixer.clients() < threads && !self.is_exhausted && self.load.threads.is_none();
        let is_allowed = |thread: &usize| *thread < self.mixer.clients() || self.has_state(*thread);
        let allowed: Option<Vec<usize>> =
            is_limited.then(|| self.pool.free().iter().copied().filter(is_allowed).collect());
        if allowed.as_ref().is_some_and(Vec::is_empty) {
            return Next::Wait(None);
        }
        // The rate is in active time, so that a busy machine does not overload the system. A measurement must
        // keep its rate in wall time, until the closing phase.
        let is_measured = self.plan.measure.is_some() && !self.is_exhausted;
        let stalls = if is_measured { Stalls::NONE } else { self.clock.stalls() };
        let blocked = stalls.active(std::mem::replace(&mut self.last_asked, now)..now);
        if self.expected.may_collapse && !is_measured && blocked > self.mean.max(TICK * 2) {
            // Drop the requests that became due while no client could send one.
            self.set_mean(self.mean);
        }
        self.generator.next(&mut GeneratorContext {
            now,
            stalls: &stalls,
            free: allowed.as_deref().unwrap_or(self.pool.free()),
            threads,
            rng: &mut self.rng,
        })
    }

    fn has_state(&self, thread: usize) -> bool {
        self.pool.is_used(thread) && self.workload().has_state(thread)
    }

    /// Ends the processes of the idle clients from number `first` on, and returns them. Their connections and
    /// client programs can then serve others, which matters if a server allows only a few.
    pub(crate) fn release_from(&mut self, first: usize) -> Vec<u64> {
        let is_spare =
            |thread: &usize| *thread >= first && self.pool.is_used(*thread) && !self.has_state(*thread);
        let spare: Vec<usize> = self.pool.free().iter().copied().filter(is_spare).collect();
        spare.into_iter().map(|thread| self.pool.release(thread)).collect()
    }

    /// Changes to the mix that is due.
    pub(crate) fn update_mix(&mut self, now: Time, situation: Situation) {
        if let Some(mix) = self.mixer.update(now, situation) {
            self.workload_mut().set_mix(mix);
            self.generator.set_arrivals(mix.arrivals());
        }
    }

    fn set_mean(&mut self, mean: Duration) {
        self.mean = mean;
        self.generator.set_mean(mean);
    }

    /// A new write to the data of an earlier one, if the workload has one.
    pub(crate) fn write_again(&mut self, earlier: &Invocation) -> Option<Invocation> {
        self.generator.inner_mut().write_again(earlier, &mut self.rng)
    }

    /// The next step of a rehearsal, if the workload has one.
    pub(crate) fn next_rehearsed(&mut self, rehearsal: &Rehearsal) -> Option<Step> {
        self.generator.inner_mut().rehearse(rehearsal, &mut self.rng)
    }

    /// When the next request is due.
    pub(crate) fn due(&self) -> Option<Time> {
        self.generator.due()
    }

    /// Sends requests at the plan's rate from now on.
    pub(crate) fn use_planned_rate(&mut self) {
        self.set_mean(mean_interval(self.plan));
    }

    /// Sends overdue requests later instead of skipping them, until the rate is set again.
    pub(crate) fn catch_up(&mut self) {
        self.generator.catch_up();
    }

    /// Raises the rate while a trial needs many writes, and restores it afterwards.
    pub(crate) fn adapt_rate(&mut self, needs_many_writes: bool) {
        if !self.plan.has_queue() {
            let longest = if needs_many_writes { HURRIED } else { Duration::MAX };
            self.set_mean(mean_interval(self.plan).min(longest));
        }
    }

    /// Applies a load, except for its timeouts, which are a setting of the world.
    pub(crate) fn begin_load(&mut self, load: Load) {
        assert!(self.load == Load::default(), "another load is active");
        if let Some(interval) = load.interval {
            self.set_mean(interval);
        }
        if let Some(threads) = &load.threads {
            self.paused = self.pool.pause_except(threads);
        }
        self.load = load;
    }

    pub(crate) fn end_load(&mut self) {
        if std::mem::take(&mut self.load).interval.is_some() {
            self.use_planned_rate();
        }
        self.pool.resume(std::mem::take(&mut self.paused));
    }

    /// Whether new operations are left out of the history.
    pub(crate) fn is_unrecorded(&self) -> bool {
        self.load.is_unrecorded
    }

    /// Begins the [closing phase](Workload::close) of the workload, without a limit on the rate. Returns
    /// false if it has none.
    pub(crate) fn close(&mut self, timeout: Duration) -> bool {
        let has_phase = self.workload_mut().close(timeout);
        if has_phase {
            self.is_exhausted = true;
            self.set_mean(Duration::ZERO);
        }
        has_phase
    }

    /// Whether the workload cannot supply a new write for the final check, because it only replays a list of
    /// operations or has run its closing phase.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }

    pub(crate) fn last_requests(&self) -> &BTreeMap<String, Body> {
        &self.last_requests
    }
}

/// The mean time between two operations of the plan.
pub(super) fn mean_interval(plan: &Plan) -> Duration {
    Duration::from_secs(1).checked_div(plan.rate).unwrap_or_default()
}

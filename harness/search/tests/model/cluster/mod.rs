//! The nodes of a model program, and the network between them.
//!
//! A call between nodes takes no time: it succeeds, is refused, or gets no answer. That is enough, because
//! the harness sees only requests, exits and health checks.

mod node;
mod store;
mod supervisor;
mod service;
mod flaws;
pub(crate) mod interceptor;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rashomon_core::switch::Switch;
use rashomon_core::{Event, FaultKind, FaultRecord, Link, NodeId, Rng, Roles, SmallMap, Time};
use rashomon_plan::Plan;

use crate::oracle::Oracle;
use crate::program::{Program, millis, seconds};
use crate::system_file::RECOVERY_TIMEOUT;
use interceptor::Interceptor;
pub(crate) use node::{Node, State};
use store::Store;

/// The period of all background work.
pub(crate) const TICK: Duration = millis(100);

#[expect(clippy::struct_excessive_bools, reason = "these facts are independent of each other")]
pub(crate) struct Cluster {
    pub(crate) program: Program,
    pub(crate) interceptor: Option<Interceptor>,
    /// The active time. Only some traits notice the stalls.
    pub(crate) now: Time,
    pub(crate) is_busy: bool,
    pub(crate) ids: Vec<NodeId>,
    pub(crate) apis: Vec<NodeId>,
    /// The node that has the store. Without a role `db`, it is the `api`.
    pub(crate) database: NodeId,
    pub(crate) nodes: SmallMap<NodeId, Node>,
    pub(crate) store: Store,
    pub(crate) switch: Switch,
    pub(crate) faults: FaultRecord,
    /// The events that the interpreter has not seen yet.
    pub(crate) events: VecDeque<Event>,
    pub(crate) restart_timeout: Duration,
    /// Whether a fault has ever been injected.
    pub(crate) had_fault: bool,
    /// Whether an operation of a client has failed before the first fault.
    pub(crate) has_failed_before_faults: bool,
    /// The number of requests and health checks that a flaw has made fail before the first fault.
    errors_before_faults: Vec<u64>,
    /// When the baseline ended.
    pub(crate) workload_start: Option<Time>,
    /// Whether a fault has ever changed a clock.
    pub(crate) had_wrong_clock: bool,
    /// The mean time between two requests of clients to the same node.
    request_interval: Duration,
    /// The number of exits that [`Flaw::LateExit`](crate::program::Flaw::LateExit) has caused.
    late_exits: u32,
    /// The number of replies to clients and tests.
    pub(crate) replies: u64,
    /// The number of jobs that all workers have done.
    jobs_done: usize,
    /// For each read of a replica: when it was answered, and how many writes that answer had.
    answers: BTreeMap<String, Vec<(Time, usize)>>,
    /// When the latest fault ended. A restart ends as soon as it is injected.
    pub(crate) calm_since: Time,
    /// When a fault other than a wrong clock was last active.
    disconnected: Time,
    /// When a fault was last active.
    healed: Time,
    rng: Rng,
    oracle: Arc<Mutex<Oracle>>,
}

/// What the sender of a message sees.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Contact {
    Answered,
    Refused,
    Silent,
}

/// Why a process has lost its connection to the database.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Loss {
    ByFault,
    ByStall,
}

impl Cluster {
    pub(crate) fn new(program: &Program, plan: &Plan, oracle: Arc<Mutex<Oracle>>) -> Cluster {
        let ids = NodeId::first(plan.nodes);
        let roles = Roles::assign(&plan.system.roles, &ids).unwrap();
        let apis = roles.nodes("api").to_vec();
        Cluster {
            program: *program,
            interceptor: None,
            now: Time::ZERO,
            is_busy: false,
            database: if ids.len() == 1 { ids[0] } else { roles.nodes("db")[0] },
            nodes: ids.iter().map(|id| (*id, Node::default())).collect(),
            request_interval: seconds(apis.len() as u64) / plan.rate,
            ids,
            apis,
            store: Store::default(),
            switch: Switch::new(plan.seed.split("switch")),
            faults: FaultRecord::default(),
            events: VecDeque::new(),
            restart_timeout: RECOVERY_TIMEOUT,
            had_fault: false,
            has_failed_before_faults: false,
            errors_before_faults: Vec::new(),
            workload_start: None,
            had_wrong_clock: false,
            late_exits: 0,
            replies: 0,
            jobs_done: 0,
            answers: BTreeMap::new(),
            calm_since: Time::ZERO,
            disconnected: Time::ZERO,
            healed: Time::ZERO,
            rng: plan.seed.split("program").rng(),
            oracle,
        }
    }

    pub(crate) fn node(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).unwrap()
    }

    pub(crate) fn oracle(&self) -> MutexGuard<'_, Oracle> {
        self.oracle.lock().unwrap()
    }

    pub(crate) fn tick(&mut self) {
        if self.faults.is_disruptive() {
            self.calm_since = self.now;
        }
        if self.faults.active().any(|(_, kind)| kind != FaultKind::Clock) {
            self.disconnected = self.now;
        }
        self.healed = if self.faults.is_active() { self.now } else { self.healed.max(self.calm_since) };
        // No recovery check comes between the baseline and a first timed fault, which may repair a process.
        let tested = if self.workload_start.is_some() { TICK } else { Duration::ZERO };
        self.oracle().pass_time(tested, self.faults.is_active());
        for id in self.ids.clone() {
            self.supervise(id);
            self.end_outage(id);
            if self.node(id).is_serving() && !self.exits_late(id) {
                self.read_clock(id);
                self.work_in_background(id);
            }
        }
    }

    /// Fires the timers that have expired while the machine stood still.
    pub(crate) fn after_freeze(&mut self, length: Duration) {
        let traits = self.program.traits;
        for id in self.ids.clone() {
            if !self.node(id).is_serving() {
                continue;
            }
            if self.apis.contains(&id) && !traits.lease.is_zero() && length > traits.lease {
                self.exit(id, 1);
            } else if traits.has_short_timeouts && id != self.database {
                self.lose_connection(id, Loss::ByStall);
            }
        }
    }

    /// Sends a message and its reply.
    pub(crate) fn contact(&mut self, from: NodeId, to: NodeId) -> Contact {
        if !self.delivers(from, to) {
            return Contact::Silent;
        }
        let node = self.node(to);
        node.missed += u64::from(node.is_absent);
        let is_ready = node.state == State::Ready;
        if node.is_off || is_ready && node.process.is_paused || !self.delivers(to, from) {
            Contact::Silent
        } else if is_ready {
            Contact::Answered
        } else {
            Contact::Refused
        }
    }

    fn delivers(&mut self, from: NodeId, to: NodeId) -> bool {
        !self.switch.route(self.now, Link { from, to }, 1).deliveries.is_empty()
    }
}

//! Drives a world: invokes the workload's operations, injects the nemesis's faults, and records everything.
//!
//! Only the interpreter assigns an index and a time. It records an invocation before it sends the request, and a
//! completion after it has parsed the reply. It keeps open operations only, so its memory does not grow with the
//! length of a run.
//!
//! At the time limit, clients stop. `interpreter/ending.rs` describes what follows.

mod bad_requests;
mod ending;
mod failover;
mod faults;
mod liveness;
mod membership;
mod record;
mod state;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next, Stagger};
use rashomon_core::rpc::Body;
use rashomon_core::{
    AnyProbe, Call, Event as WorldEvent, Invariant, Kind, NodeId, Op, Outcome, Process, Rng, Roles, Time,
    Value, Violation, World, WorldError,
};
use rashomon_results::{Ended, StoreError};
use rashomon_workloads::Workload;
use thiserror::Error;

use crate::nemesis::{FaultCommand, FaultScheduler};
use crate::plan::Plan;
use crate::progress::{Event, Observer, Phase};
use failover::Trigger;
pub use faults::Faults;
use liveness::Liveness;
pub use record::{Files, Record, Sink};
pub use state::StateRecorder;

/// The interval at which the interpreter flushes the history and checks for an interruption.
const TICK: Duration = Duration::from_millis(100);
/// The most violations and problems that are kept.
const MOST_KEPT: usize = 20;
/// The field of a reply that a process sends back with its next request for the same key.
const CONTEXT: &str = "context";
/// For how many keys a process keeps it. Workloads use far fewer at a time.
const MOST_CONTEXTS: usize = 1_000;

/// Why a run could not go on.
#[derive(Debug, Error)]
pub enum InterpreterError {
    /// The world returned an error.
    #[error(transparent)]
    World(#[from] WorldError),
    /// The record could not be written.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Runs one plan.
pub struct Interpreter<'a> {
    world: &'a mut dyn World,
    /// The workload at the plan's rate.
    clients: Stagger<&'a mut dyn Workload, Invocation>,
    plan: &'a Plan,
    sink: &'a mut dyn Sink,
    observer: &'a mut dyn Observer,
    interrupted: &'a AtomicBool,
    rng: Rng,
    nodes: Vec<NodeId>,
    roles: Roles,
    open: BTreeMap<u64, Open>,
    threads: Vec<Thread>,
    /// The number of client threads. Threads after them make the final reads.
    clients_at_a_time: usize,
    /// The threads without an open operation, in ascending order.
    free: Vec<usize>,
    next_process: u64,
    faults: Faults,
    invariants: Vec<Invariant<AnyProbe>>,
    /// Allowed behaviour that looks like a bug, each with the invariant that it violates.
    controls: Vec<(&'static str, Invariant<AnyProbe>)>,
    /// The nodes that have crashed. They stay down.
    crashed: BTreeSet<NodeId>,
    /// The nodes that clients do not ask, because they would only wait there.
    avoided: Vec<NodeId>,
    /// The liveness check, while it runs.
    liveness: Option<Liveness>,
    /// What the next kill of a failover waits for.
    trigger: Option<Trigger>,
    /// The last request of each operation, if the run ends with bad requests.
    last_requests: BTreeMap<&'static str, Body>,
    index: u64,
    last_flush: Time,
    record: Record,
}

/// An operation that has not ended.
struct Open {
    thread: usize,
    invocation: Invocation,
    /// The node that was asked first.
    first: NodeId,
    invoked: Time,
}

/// A client thread: one process after the other.
struct Thread {
    process: u64,
    sequence: u64,
    /// The node that it prefers.
    home: NodeId,
    /// The last context that the process got for each key, the latest first.
    contexts: VecDeque<(Option<String>, Value)>,
}

impl Thread {
    fn new(process: u64, home: NodeId) -> Thread {
        Thread { process, sequence: 0, home, contexts: VecDeque::new() }
    }
}

/// An operation that has ended.
struct Completed {
    thread: usize,
    invocation: Invocation,
    op: Op,
}

impl<'a> Interpreter<'a> {
    /// An interpreter for one run of `plan` in `world`.
    pub fn new(
        world: &'a mut dyn World,
        workload: &'a mut dyn Workload,
        plan: &'a Plan,
        invariants: Vec<Invariant<AnyProbe>>,
        sink: &'a mut dyn Sink,
        observer: &'a mut dyn Observer,
        interrupted: &'a AtomicBool,
    ) -> Interpreter<'a> {
        let nodes = world.nodes().to_vec();
        let roles = Roles::assign(plan.system.roles, &nodes).expect("a plan has enough nodes for every role");
        let mean = match plan.rate {
            0 => Duration::ZERO,
            rate => Duration::from_secs(1) / rate,
        };
        let scheduler = FaultScheduler::new(&plan.nemesis, plan.time_limit, plan.seed.split("nemesis").rng())
            .starting_at(world.now());
        Interpreter {
            faults: Faults::new(scheduler, nodes.clone(), &plan.system, roles.clone()),
            rng: plan.seed.split("clients").rng(),
            open: BTreeMap::new(),
            threads: (0..plan.concurrency)
                .map(|thread| Thread::new(thread as u64, nodes[thread % nodes.len()]))
                .collect(),
            clients_at_a_time: plan.concurrency,
            free: (0..plan.concurrency).collect(),
            next_process: plan.concurrency as u64,
            crashed: BTreeSet::new(),
            avoided: Vec::new(),
            liveness: None,
            trigger: None,
            last_requests: BTreeMap::new(),
            index: 0,
            last_flush: Time::ZERO,
            record: Record::new(plan.kinds()),
            world,
            clients: workload.stagger(mean),
            plan,
            sink,
            observer,
            interrupted,
            nodes,
            roles,
            invariants,
            controls: plan
                .system
                .controls
                .iter()
                .map(|control| (control.name, (control.violates)()))
                .collect(),
        }
    }

    /// Replaces the plan's clients by these processes, each with the node that it prefers.
    pub fn with_clients(mut self, clients: &[(u64, NodeId)]) -> Interpreter<'a> {
        let thread = |(process, home): &(u64, NodeId)| Thread::new(*process, *home);
        self.threads = clients.iter().map(thread).collect();
        self.free = (0..clients.len()).collect();
        self.clients_at_a_time = clients.len();
        self.next_process = clients.iter().map(|(process, _)| process + 1).max().unwrap_or(0);
        self
    }

    /// Runs the plan to its end. The record is complete up to a failure of the harness.
    pub fn run(mut self) -> (Record, Option<InterpreterError>) {
        let failure = match self.phases() {
            Ok(ended) => {
                self.record.ended = ended;
                None
            }
            Err(error) => Some(error),
        };
        self.record.totals.leader_changes = self.faults.leader_changes();
        (self.record, failure)
    }

    fn phases(&mut self) -> Result<Ended, InterpreterError> {
        self.observer.event(&Event::Phase(Phase::Main));
        if self.faults.aims_at_syncs() {
            self.world.report_syncs();
        }
        let mut ended = self.run_clients(self.plan.time_limit)?;
        self.observer.event(&Event::Phase(Phase::Draining));
        self.drain()?;
        self.observer.event(&Event::Phase(Phase::Healing));
        let healed = self.heal()?;
        if self.plan.liveness
            && self.can_go_on(ended)
            && self.invariants.iter().any(Invariant::needs_recovery)
        {
            ended = self.repeat_recovery()?;
        }
        let under_load = self.plan.liveness && self.plan.failover;
        if under_load && self.can_go_on(ended) {
            ended = self.uncounted(Self::failovers_under_load)?;
        }
        if under_load && self.plan.system.tolerates_deaf_nodes && self.can_go_on(ended) {
            ended = self.uncounted(Self::deafen)?;
        }
        if under_load && self.plan.system.removes_dead_nodes && self.can_go_on(ended) {
            ended = self.uncounted(Self::remove_dead_node)?;
        }
        if self.plan.liveness && self.plan.system.answers_in_outages && self.can_go_on(ended) {
            ended = self.uncounted(Self::check_outage)?;
        }
        if self.plan.liveness && self.can_go_on(ended) {
            ended = self.check_liveness()?;
        }
        if self.plan.liveness && !self.plan.system.tolerated_delay.is_zero() && self.can_go_on(ended) {
            ended = self.uncounted(Self::check_slow_network)?;
        }
        if self.plan.liveness && !self.plan.system.tolerated_sync.is_zero() && self.can_go_on(ended) {
            ended = self.uncounted(Self::check_slow_disks)?;
        }
        let can_shrink = self.plan.liveness && self.plan.system.membership;
        if can_shrink && self.plan.failover && self.can_go_on(ended) {
            ended = self.uncounted(Self::decommission)?;
        }
        if healed && ended != Ended::Interrupted {
            self.idle(self.plan.system.settle)?;
            self.observer.event(&Event::Phase(Phase::FinalReads));
            self.record.final_reads = self.final_reads(&[])?;
            self.judge_recovery(&[])?;
            if self.plan.failover && ended != Ended::Violation && self.record.problems.is_empty() {
                self.uncounted(Self::failover)?;
            }
            if can_shrink && self.can_go_on(ended) {
                self.uncounted(Self::shrink_and_grow)?;
            }
            if self.plan.liveness && self.plan.system.comes_to_rest && self.can_go_on(ended) {
                self.await_rest(&[])?;
            }
            if self.plan.liveness && self.plan.system.always_answers && self.can_go_on(ended) {
                self.send_bad_requests()?;
            }
            self.await_answers()?;
        }
        self.sink.flush()?;
        Ok(ended)
    }

    /// Runs a step with faults of its own. Whether the faults of the plan took effect does not depend on them.
    fn uncounted<T>(&mut self, step: fn(&mut Self) -> T) -> T {
        let coverage = self.record.coverage.clone();
        let result = step(self);
        self.record.coverage = coverage;
        result
    }

    /// Whether the run has gone as planned so far.
    fn can_go_on(&self, ended: Ended) -> bool {
        ended == Ended::TimeLimit && self.record.problems.is_empty()
    }

    /// Runs the workload and the nemesis for this long.
    fn run_clients(&mut self, duration: Duration) -> Result<Ended, InterpreterError> {
        let end = self.world.now() + duration;
        loop {
            if self.interrupted.load(Ordering::Relaxed) {
                return Ok(Ended::Interrupted);
            }
            if self.observer.has_violation() {
                return Ok(Ended::Violation);
            }
            let now = self.world.now();
            if now >= end || self.trigger.as_ref().is_some_and(Trigger::has_fired) {
                return Ok(Ended::TimeLimit);
            }
            if self.crashed.len() == self.nodes.len() {
                return Ok(Ended::Crashed);
            }
            self.nemesis(now)?;
            let mut wake = end.min(now + TICK);
            while !self.free.is_empty() {
                let now = self.world.now();
                let threads = self.clients_at_a_time;
                let mut context = GeneratorContext { now, free: &self.free, threads, rng: &mut self.rng };
                match self.clients.next(&mut context) {
                    Next::Do(thread, invocation) => self.invoke(thread, invocation)?,
                    Next::Wait(until) => {
                        wake = wake.min(until.unwrap_or(Time::MAX));
                        break;
                    }
                    Next::Done if self.open.is_empty() => return Ok(Ended::Complete),
                    Next::Done => break,
                }
            }
            let wake = self.faults.next_due().map_or(wake, |due| wake.min(due));
            self.wait(wake)?;
        }
    }

    /// Waits for an event, and handles it and all others that are available.
    fn wait(&mut self, until: Time) -> Result<(), InterpreterError> {
        let mut next = self.world.poll(until);
        while let Some(event) = next {
            self.handle_event(event)?;
            // Available events are handled at once, unless a fault is due.
            let now = self.world.now();
            if self.faults.next_due().is_some_and(|due| due <= now) {
                break;
            }
            next = self.world.poll(Time::ZERO);
        }
        self.tick()
    }

    fn tick(&mut self) -> Result<(), InterpreterError> {
        let now = self.world.now();
        if now.since(self.last_flush) >= TICK {
            self.last_flush = now;
            self.sink.flush()?;
            self.observer.event(&Event::Tick(now));
        }
        Ok(())
    }

    /// Carries out the nemesis's commands.
    fn nemesis(&mut self, now: Time) -> Result<(), InterpreterError> {
        if self.faults.next_due().is_none_or(|due| due > now) {
            return Ok(());
        }
        for command in self.faults.due(now, self.world) {
            self.carry_out(command)?;
        }
        self.faults.administer(self.world);
        Ok(())
    }

    fn carry_out(&mut self, command: FaultCommand) -> Result<(), InterpreterError> {
        for op in self.faults.carry_out(command, self.world, self.sink, self.observer, &mut self.record)? {
            self.write(op)?;
        }
        Ok(())
    }

    fn invoke(&mut self, thread: usize, invocation: Invocation) -> Result<(), InterpreterError> {
        self.free.retain(|free| *free != thread);
        self.call(thread, invocation)
    }

    fn call(&mut self, thread: usize, invocation: Invocation) -> Result<(), InterpreterError> {
        let client = &mut self.threads[thread];
        client.sequence += 1;
        let Thread { process, sequence, home, .. } = *client;
        let mut request = self.clients.inner().request(&invocation);
        if let Some((_, context)) = client.contexts.iter().find(|(key, _)| *key == invocation.key) {
            request.body.insert(CONTEXT.to_owned(), context.clone());
        }
        if self.plan.liveness {
            self.last_requests.insert(invocation.f, request.body.clone());
        }
        let nodes = self.route(home, &invocation, &request.body);
        let first = nodes[0];
        let op = self.op(Kind::Invoke, process, &invocation, invocation.value.clone(), None, first);
        self.record.totals.ops += 1;
        let op = self.write(op)?;
        self.clients.update(thread, &op);
        let call = Call { process, sequence, nodes, read_only: request.read_only, body: request.body };
        self.open.insert(process, Open { thread, invocation, first, invoked: op.time });
        self.world.call(call);
        Ok(())
    }

    /// The nodes that serve a request, in the order in which the client tries them.
    ///
    /// The order starts at the node that the invocation names, or else at the client's own node if that serves the
    /// request.
    fn route(&self, home: NodeId, invocation: &Invocation, body: &Body) -> Vec<NodeId> {
        let nodes = &self.serving(body);
        let wanted = invocation.node.unwrap_or(home);
        let first = if nodes.contains(&wanted) { wanted } else { nodes[usize::from(home.0) % nodes.len()] };
        NodeId::starting_at(first, nodes)
    }

    /// The nodes that serve a request, or else all. Avoided nodes are left out, unless there are no others.
    fn serving(&self, body: &Body) -> Vec<NodeId> {
        let serving = self.roles.serving(body.get("type").and_then(Value::as_str).unwrap_or_default());
        let mut nodes = if serving.is_empty() { self.nodes.clone() } else { serving };
        if !nodes.iter().all(|node| self.avoided.contains(node)) {
            nodes.retain(|node| !self.avoided.contains(node));
        }
        nodes
    }

    fn op(
        &self,
        kind: Kind,
        process: u64,
        invocation: &Invocation,
        value: Value,
        error: Option<String>,
        node: NodeId,
    ) -> Op {
        Op {
            index: 0,
            time: self.world.now(),
            kind,
            process: Process::Client(process),
            f: invocation.f.to_owned(),
            value,
            key: invocation.key.clone(),
            error,
            node: Some(node.to_string()),
        }
    }

    /// Records an event and assigns its index.
    fn write(&mut self, mut op: Op) -> Result<Op, InterpreterError> {
        op.index = self.index;
        self.index += 1;
        self.sink.op(&op)?;
        self.observer.event(&Event::Op(&op));
        Ok(op)
    }

    fn handle_event(&mut self, event: WorldEvent) -> Result<Option<Completed>, InterpreterError> {
        match event {
            WorldEvent::Completion { process, outcome } => {
                let now = self.world.now();
                if !self.faults.completed(now, process, &outcome) {
                    return self.complete(process, outcome).map(Some);
                }
            }
            WorldEvent::Probe { at, node, probe } => {
                let now = self.world.now();
                self.faults.observe(now, node, &probe);
                if let Some(trigger) = &mut self.trigger {
                    trigger.observe(node, &probe);
                }
                self.sink.probe(at, node, &probe);
                self.record.probes += 1;
                let observed =
                    self.invariants.iter_mut().map(|invariant| invariant.observe(at, node, &probe));
                for violation in observed.filter_map(Result::err).collect::<Vec<_>>() {
                    self.violation(at, violation);
                }
                for (control, invariant) in &mut self.controls {
                    if let Err(broken) = invariant.observe(at, node, &probe) {
                        self.record.add_control(control, broken.because);
                    }
                }
            }
            WorldEvent::Sync { node, sync } => self.faults.observe_sync(self.world.now(), node, sync),
            WorldEvent::Crash { node, report } => {
                self.crashed.insert(node);
                self.problem(format!("{node} crashed: {report}"));
            }
            WorldEvent::InvalidOutput { node, line } => {
                self.problem(format!("{node} wrote invalid output: {line}"));
            }
        }
        Ok(None)
    }

    fn violation(&mut self, at: Time, violation: Violation) {
        if self.record.violations.len() < MOST_KEPT {
            let Violation { invariant, because } = &violation;
            self.observer.event(&Event::Violation(&format!("{invariant}: {because}")));
            self.record.violations.push((at, violation));
        }
    }

    fn problem(&mut self, problem: String) {
        if self.record.problems.len() < MOST_KEPT {
            self.observer.event(&Event::Problem(&problem));
            self.record.problems.push(problem);
        }
    }

    fn complete(&mut self, process: u64, outcome: Outcome) -> Result<Completed, InterpreterError> {
        let open = self.open.remove(&process).expect("a completion of an open op");
        if let Outcome::Ok(_, reply) = &outcome
            && let Some(context) = reply.get(CONTEXT)
        {
            let contexts = &mut self.threads[open.thread].contexts;
            contexts.retain(|(key, _)| *key != open.invocation.key);
            contexts.push_front((open.invocation.key.clone(), context.clone()));
            contexts.truncate(MOST_CONTEXTS);
        }
        let (kind, value, error, node) = self.completion_of(&open, outcome);
        let op = self.op(kind, process, &open.invocation, value, error, node);
        let op = self.write(op)?;
        self.clients.update(open.thread, &op);
        if let Some(liveness) = &mut self.liveness {
            let is_read = self.clients.inner().request(&open.invocation).read_only;
            liveness.observe(open.invoked, open.first, is_read, &op);
        }
        let totals = &mut self.record.totals;
        totals.duration = op.time;
        match kind {
            Kind::Ok => {
                totals.ok += 1;
                totals.first_ok.get_or_insert(op.time);
            }
            Kind::Fail => totals.fail += 1,
            Kind::Info | Kind::Invoke => {
                totals.info += 1;
                // The operation may still take effect, so this process must not do anything else.
                self.retire(open.thread);
            }
        }
        if open.thread < self.clients_at_a_time {
            let position = self.free.partition_point(|free| *free < open.thread);
            self.free.insert(position, open.thread);
        }
        Ok(Completed { thread: open.thread, invocation: open.invocation, op })
    }

    fn retire(&mut self, thread: usize) {
        let home = self.threads[thread].home;
        self.threads[thread] = Thread::new(self.next_process, home);
        self.next_process += 1;
    }

    /// Turns the outcome of a call into a completion.
    fn completion_of(&self, open: &Open, outcome: Outcome) -> (Kind, Value, Option<String>, NodeId) {
        let asked = open.invocation.value.clone();
        match outcome {
            Outcome::Ok(node, reply) => match self.response(open, &reply) {
                Ok(value) => (Kind::Ok, value, None, node),
                // The reply is invalid, so the operation may have taken effect, unless it only reads.
                Err(reason) => (self.doubtful(open), asked, Some(reason), node),
            },
            Outcome::Mismatch(node, reason) => match self.clients.inner().mismatch(&open.invocation) {
                Some(value) => (Kind::Ok, value, None, node),
                None => (Kind::Fail, asked, Some(reason), node),
            },
            Outcome::Fail(reason) => (Kind::Fail, asked, Some(reason), open.first),
            Outcome::Info(reason) => (Kind::Info, asked, Some(reason), open.first),
        }
    }

    fn response(&self, open: &Open, reply: &Body) -> Result<Value, String> {
        self.clients.inner().response(&open.invocation, reply)
    }

    fn doubtful(&self, open: &Open) -> Kind {
        if self.clients.inner().request(&open.invocation).read_only { Kind::Fail } else { Kind::Info }
    }
}

#[cfg(test)]
mod tests;

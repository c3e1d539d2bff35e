//! Black-box observation of a system, and the clients that support it.
//!
//! Clients that follow a leader all end up on one side of a partition, or blocked at a paused node. So with
//! [`both_sides`](crate::Plan::both_sides), half of them stay on the side of their own node. And each node
//! has a *reader*, which reads back from that node the writes that another node has just acknowledged.

pub(super) mod events;
pub(super) mod invariants;
mod leader;
pub(super) mod recovery;

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{AnyProbe, Fallback, Kind, NodeId, Op, Time};
use rashomon_results::{Note, NoteKind, counted};

use super::{Interpreter, InterpreterError, Open};
use crate::nemesis::{Reached, Write};
use crate::plan::Plan;
use leader::{Evidence, Inference};

/// Minimum interval between a reader's reads: around a fault, and at other times.
const BUSY: Duration = Duration::from_millis(40);
const QUIET: Duration = Duration::from_millis(400);
/// After this long without a write, the workload may be out of writes, or its keys may be full or locked.
const STALL: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct ExternalView {
    /// `None` if the system reports its leader, or is known to have none.
    inference: Option<Inference>,
    /// The thread of each node's reader, and when it last read.
    readers: BTreeMap<NodeId, (usize, Time)>,
    /// When a write last ended, and when one was last acknowledged.
    last_write: Time,
    last_ack: Time,
}

impl ExternalView {
    pub(super) fn new(plan: &Plan) -> ExternalView {
        let infers = plan.system.kind.is_black_box() && plan.system.leads.is_none() && plan.nodes > 1;
        ExternalView { inference: infers.then(Inference::default), ..ExternalView::default() }
    }

    /// Lets a single redirected write show the leader, since a person sends few.
    pub(super) fn trust_one_write(&mut self) {
        self.inference.iter_mut().for_each(|inference| inference.trusts_one_write = true);
    }

    pub(super) fn is_reader(&self, thread: usize) -> bool {
        self.readers.values().any(|(reader, _)| *reader == thread)
    }
}

impl Open {
    fn as_write(&self) -> Write<'_> {
        Write {
            key: self.invocation.key.as_deref().unwrap_or_default(),
            invoked: self.invoked,
            first: self.first,
        }
    }
}

impl Interpreter<'_> {
    /// Passes a write that is about to be sent to a closed loop.
    pub(super) fn observe_call(&mut self, open: &Open) {
        if self.last_ok.is_some()
            && self.plan.nemesis.closed_loop().is_some()
            && self.clients.inner().is_write(&open.invocation)
        {
            self.faults.scheduler.observe_write(open.as_write());
        }
    }

    /// If the client stays on its side of a partition, removes the nodes on other sides from `nodes`.
    pub(super) fn keep_side(&self, thread: usize, nodes: &mut Vec<NodeId>) {
        if self.is_by_hand
            || self.plan.both_sides
                && ((thread / self.nodes.len()).is_multiple_of(2) || self.observation.is_reader(thread))
        {
            let first = nodes[0];
            nodes.retain(|node| *node == first || !self.faults.separate(first, *node));
        }
    }

    /// Learns from an operation of the workload. `answered` is the node that executed it.
    pub(super) fn observe_op(
        &mut self,
        open: &Open,
        op: &Op,
        answered: Option<NodeId>,
    ) -> Result<(), InterpreterError> {
        let is_closed_loop = self.plan.nemesis.closed_loop().is_some();
        if self.last_ok.is_none()
            || !(is_closed_loop || self.plan.both_sides || self.plan.system.kind.is_black_box())
        {
            return Ok(());
        }
        let is_write = self.clients.inner().is_write(&open.invocation);
        let state = &mut self.observation;
        if is_write {
            state.last_write = op.time;
        }
        let Some(node) = answered else {
            if (is_closed_loop || self.plan.system.kind.is_black_box())
                && is_write
                && op.kind == Kind::Fail
                && op.time.since(state.last_ack.max(self.faults.changed)) > STALL
                && self.faults.active().is_empty()
                && let (Some(keys), Some(key)) = (self.clients.inner_mut().keys(), &op.key)
            {
                keys.info(key);
            }
            return Ok(());
        };
        if is_write || op.time.since(state.last_write) > STALL.max(self.world.call_limit() * 2) {
            self.faults.scheduler.observe_progress(open.invoked);
            self.faults.scheduler.observe_ack(op.time, open.as_write(), node);
        }
        if !is_write || op.kind != Kind::Ok {
            return Ok(());
        }
        state.last_ack = op.time;
        // An older write says nothing about the present, and would block a reader at a node that was paused
        // meanwhile.
        if open.invoked <= self.faults.changed {
            return Ok(());
        }
        let is_undisturbed = self.faults.changed == Time::ZERO;
        let leader = state
            .inference
            .as_mut()
            .and_then(|inference| inference.observe_write(open.first, node, is_undisturbed));
        self.set_leader(leader);
        if self.plan.both_sides { self.read_back(&open.invocation, node) } else { Ok(()) }
    }

    /// Lets the free readers of other nodes read what `writer` has acknowledged.
    fn read_back(&mut self, write: &Invocation, writer: NodeId) -> Result<(), InterpreterError> {
        let Some(read) = self.clients.inner().read_back(write) else { return Ok(()) };
        let now = self.world.now();
        let is_quiet = self.faults.active().is_empty() && now.since(self.faults.changed) > QUIET;
        for node in self.router.serving(&self.clients.inner().request(&read).body) {
            let (thread, last) = match self.observation.readers.get(&node) {
                Some(reader) => *reader,
                None => (self.pool.add_thread(node), Time::ZERO),
            };
            // The writer's own reader only keeps its connection open.
            let pause = if is_quiet || node == writer { QUIET } else { BUSY };
            let is_due = now.since(last) >= pause.max(self.mean_interval() * 4) && !self.pool.is_busy(thread);
            self.observation.readers.insert(node, (thread, if is_due { now } else { last }));
            if is_due {
                self.call(thread, read.clone(), Fallback::Always)?;
            }
        }
        Ok(())
    }

    /// Looks for the centre of the traffic. A fault can create a centre even in a leaderless system.
    pub(super) fn observe_traffic(&mut self, now: Time) {
        let Some(inference) = &mut self.observation.inference else { return };
        if inference.evidence.is_some() || self.faults.changed == Time::ZERO {
            let leader = inference.observe_traffic(now, || self.world.delivered());
            self.set_leader(leader);
        }
    }

    fn set_leader(&mut self, leader: Option<NodeId>) {
        if let Some(node) = leader {
            let term = self.faults.set_leader(node);
            self.observe_event(self.world.now(), node, &AnyProbe::leader(term));
        }
    }

    /// Records how the leader was found, and what the faults have reached, once they are all healed.
    pub(super) fn report_observations(&mut self) {
        let restarts = self.faults.restarts;
        self.record.totals.restarts = self.plan.system.kind.is_black_box().then_some(restarts);
        let evidence = self.observation.inference.as_ref().and_then(|inference| inference.evidence);
        let leader = evidence.map(|evidence| match evidence {
            Evidence::Writes => "the leader was inferred: the node that acknowledges writes",
            Evidence::Traffic => "the leader was inferred: the centre of the traffic between nodes",
        });
        let Some(closed) = self.faults.scheduler.closed_loop() else {
            self.record.notes.extend(leader.map(|text| Note::new(NoteKind::Reached, text.to_owned())));
            return;
        };
        let Reached { failovers, triggered, learned, .. } = &closed.reached;
        self.record.learned.clone_from(learned);
        (self.record.totals.failovers, self.record.totals.restarts) = (Some(*failovers), Some(restarts));
        let leader = leader.or(self.faults.leader(&self.nodes).map(|_| "the system reported its leader"));
        let disk = if self.plan.system.durable { " from disk" } else { "" };
        let mut reached = format!(
            "reached: {}, {}{disk}, {} right after an event",
            counted(*failovers, "failover", "failovers"),
            counted(restarts, "restart", "restarts"),
            counted(*triggered, "fault", "faults"),
        );
        reached.extend(leader.map(|leader| format!("; {leader}")));
        self.record.notes.push(Note::new(NoteKind::Reached, reached));

        let mut missed = Vec::new();
        if *failovers == 0 && self.nodes.len() > 1 {
            missed
                .push(format!("a failover{}", if leader.is_none() { " (no leader was found)" } else { "" }));
        }
        missed.extend((restarts == 0).then(|| format!("a restart{disk}")));
        let seconds = |time: Duration| format!("{:.1} s", time.as_secs_f64());
        missed.extend(
            learned.missed().map(|(kind, time)| format!("a reaction to {kind} within {}", seconds(time))),
        );
        if !missed.is_empty() && !self.observer.has_violation() {
            self.record
                .notes
                .push(Note::new(NoteKind::NotReached, format!("not reached: {}", missed.join(", "))));
        }
    }
}

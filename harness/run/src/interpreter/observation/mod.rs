//! What a run learns about the inside of a system: from its probes and events, and from its replies.
//!
//! Clients that follow a leader all end up on one side of a partition, or blocked at a paused node. So with
//! [`both_sides`](rashomon_plan::Plan::both_sides), half of them stay on the side of their own node. And each
//! node has a *reader*, which reads back from that node the writes that another node has just acknowledged.

pub(super) mod events;
pub(super) mod invariants;
mod leader;
mod groups;

use std::time::Duration;

use rashomon_core::{AnyProbe, Invariant, Kind, Link, NodeId, Serves, SmallMap, Time, World};
use rashomon_nemesis::{Observation, Reached};
use rashomon_plan::Plan;
use rashomon_results::{Note, NoteKind, counted};
use rashomon_verdict::Record;
use rashomon_workloads::Workload;

use super::capabilities::{delivered, sent};
use super::clients::pool::ClientPool;
use super::clients::{Completed, mean_interval};
use super::faults::Faults;
use events::SeenEvents;
use groups::Inferences;
use invariants::Invariants;
use leader::Evidence;

/// Minimum interval between a reader's reads during a fault and shortly after it.
const BUSY: Duration = Duration::from_millis(40);
/// Minimum interval between a reader's reads at other times.
const QUIET: Duration = Duration::from_millis(400);
/// After this long without a write, reads count as progress, since the workload may have no writes left. If
/// writes are refused for this long, their keys may be full or locked, so the workload moves on to new keys.
const MAX_WRITE_GAP: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct SystemView {
    pub(super) invariants: Invariants,
    pub(super) events: SeenEvents,
    /// Whether replies are what shows that the system makes progress.
    follows_progress: bool,
    /// Whether the totals have the number of restarts even without trials.
    counts_restarts: bool,
    /// `None` if the system reports its leader, or is known to have none.
    inference: Option<Inferences>,
    /// The thread of each node's reader, and when it last read.
    readers: SmallMap<NodeId, (usize, Time)>,
    /// When a write last ended, and when one was last acknowledged.
    last_write: Time,
    last_ack: Time,
}

impl SystemView {
    pub(super) fn new(plan: &Plan, invariants: Vec<Invariant<AnyProbe>>) -> SystemView {
        let is_black_box = plan.system.kind.is_black_box();
        let infers = is_black_box && plan.system.leads.is_none() && plan.nodes > 1;
        SystemView {
            invariants: Invariants::new(invariants, plan.system.allowed_behaviours),
            inference: infers.then(|| Inferences::new(&plan.roles())),
            follows_progress: is_black_box || plan.nemesis.adaptive().is_some(),
            counts_restarts: is_black_box,
            ..SystemView::default()
        }
    }

    /// Lets a single redirected write identify the leader. This is for a shell, where a person sends few
    /// writes.
    pub(super) fn trust_one_write(&mut self) {
        if let Some(inference) = &mut self.inference {
            inference.whole.trusts_one_write = true;
        }
    }

    /// Learns from an operation of the workload. Returns the node that has acknowledged it, if it is a write
    /// that began after the last change of faults.
    pub(super) fn observe_op(
        &mut self,
        completed: &Completed,
        plan: &Plan,
        faults: &mut Faults,
        workload: &mut dyn Workload,
    ) -> Option<NodeId> {
        let &Completed { ref open, ref op, answered, timeout, .. } = completed;
        let is_write = open.is_write;
        if !(self.follows_progress || plan.both_sides) {
            return None;
        }
        if is_write {
            self.last_write = op.time;
        }
        let Some(node) = answered else {
            if self.follows_progress
                && is_write
                && op.kind == Kind::Fail
                && op.time.since(self.last_ack.max(faults.changed)) > MAX_WRITE_GAP
                && faults.active().is_empty()
                && let (Some(keys), Some(key)) = (workload.keys(), &op.key)
            {
                keys.info(key);
            }
            return None;
        };
        let only_reads = plan.is_unchecked();
        if is_write || only_reads || op.time.since(self.last_write) > MAX_WRITE_GAP.max(timeout * 2) {
            faults.scheduler.observe(op.time, Observation::Progress(open.invoked));
            faults.scheduler.observe(op.time, Observation::Acknowledged(node, open.as_write()));
        }
        if !is_write || op.kind != Kind::Ok {
            return None;
        }
        self.last_ack = op.time;
        // A write from before the last fault says nothing about the current leader. Reading it back could
        // also block a reader at a node that was paused meanwhile.
        (open.invoked > faults.changed).then_some(node)
    }

    /// Handles a write that `node` has acknowledged. Returns the new leaders.
    pub(super) fn observe_write(&mut self, first: NodeId, node: NodeId, faults: &Faults) -> Vec<NodeId> {
        let Some(inference) = &mut self.inference else { return Vec::new() };
        inference.observe_write(first, node, faults.unused_id(), faults.changed == Time::ZERO)
    }

    /// Infers leaders from the traffic between nodes, and returns the new ones.
    pub(super) fn observe_traffic(
        &mut self,
        now: Time,
        faults: &Faults,
        world: &mut dyn World,
    ) -> Vec<NodeId> {
        let Some(inference) = &mut self.inference else { return Vec::new() };
        // Count only traffic within a role. A proxy or a database is the centre of its callers, but not their
        // leader.
        let role = |node| faults.roles.of(node).map(|role| &role.name);
        let within_roles = |counts: Vec<(Link, u64)>| {
            counts.into_iter().filter(|(link, _)| role(link.from) == role(link.to)).collect()
        };
        let mut leaders =
            inference.observe_traffic(now, faults.changed == Time::ZERO, || within_roles(delivered(world)));
        leaders.extend(inference.observe_attempts(&faults.unavailable(), || within_roles(sent(world))));
        leaders
    }

    /// Returns the reader threads of `nodes` that are idle and due to read back a write that `writer` has
    /// acknowledged.
    pub(super) fn due_readers(
        &mut self,
        now: Time,
        nodes: &[NodeId],
        writer: NodeId,
        plan: &Plan,
        faults: &Faults,
        pool: &mut ClientPool,
    ) -> Vec<usize> {
        let is_quiet = faults.active.is_empty() && now.since(faults.changed) > QUIET;
        let mut due = Vec::new();
        for &node in nodes {
            let (thread, last) =
                self.readers.entry(node).or_insert_with(|| (pool.add_thread(node), Time::ZERO));
            // The reader of the writing node reads rarely, only to keep its connection open.
            let pause = if is_quiet || node == writer { QUIET } else { BUSY };
            if now.since(*last) >= pause.max(mean_interval(plan) * 4) && !pool.is_busy(*thread) {
                *last = now;
                due.push(*thread);
            }
        }
        due
    }

    /// Adds notes that say how the leader was identified, and how many failovers and restarts the faults have
    /// caused.
    pub(super) fn report(&self, plan: &Plan, faults: &Faults, has_violation: bool, record: &mut Record) {
        let restarts = faults.restarts;
        record.totals.restarts = self.counts_restarts.then_some(restarts);
        let evidence = self.inference.as_ref().and_then(Inferences::evidence);
        let leader = evidence.map(|evidence| match evidence {
            Evidence::Writes => "the leader was inferred: the node that acknowledges writes",
            Evidence::Traffic => "the leader was inferred: the centre of the traffic between nodes",
        });
        if !faults.scheduler.has_trials() {
            record.notes.extend(leader.map(|text| Note::new(NoteKind::Reached, text.to_owned())));
            return;
        }
        let Reached { failovers, learned } = faults.scheduler.trial_report().reached;
        record.learned.clone_from(&learned);
        record.totals.failovers = Some(failovers);
        record.totals.restarts = Some(restarts);
        let leader = leader.or(faults.leader(&faults.nodes).map(|_| "the system reported its leader"));
        let disk = if plan.system.durable { " from disk" } else { "" };
        let mut reached = format!(
            "reached: {}, {}{disk}",
            counted(failovers, "failover", "failovers"),
            counted(restarts, "restart", "restarts"),
        );
        reached.extend(leader.map(|leader| format!("; {leader}")));
        record.notes.push(Note::new(NoteKind::Reached, reached));

        let mut missed = Vec::new();
        let servers: usize = faults
            .roles
            .iter()
            .filter(|(role, _)| role.serves != Serves::Nothing)
            .map(|(_, own)| own.len())
            .sum();
        if failovers == 0 && plan.has_clients() && (servers > 1 || leader.is_some()) {
            missed
                .push(format!("a failover{}", if leader.is_none() { " (no leader was found)" } else { "" }));
        }
        if restarts == 0 {
            missed.push(format!("a restart{disk}"));
        }
        let seconds = |time: Duration| format!("{:.1} s", time.as_secs_f64());
        missed.extend(
            learned.missed().map(|(kind, time)| format!("a reaction to {kind} within {}", seconds(time))),
        );
        if !missed.is_empty() && !has_violation {
            record.notes.push(Note::new(NoteKind::NotReached, format!("not reached: {}", missed.join(", "))));
        }
    }
}

//! Tracks which nodes accept writes, and checks that they still do at the end of a run.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Kind, NodeId, Op, Serves};
use rashomon_results::Ended;

use crate::interpreter::record::failure::node_of;
use crate::interpreter::{Failure, Interpreter, Open, Step, names};

/// Number of consecutive writes that must succeed at the first node asked, to show that every node accepts
/// writes.
const STREAK: u32 = 30;
/// A shorter streak is enough if it begins with the first acknowledged write.
const FIRST_STREAK: u32 = 10;
/// The mean time between two operations for each node that must accept a write at the end.
const WRITE_INTERVAL: Duration = Duration::from_millis(50);

/// The outcomes of the writes of a run.
#[derive(Default)]
pub(crate) struct Writes {
    /// Whether any write was attempted.
    is_tried: bool,
    /// The keys of successful writes.
    keys: BTreeSet<Option<String>>,
    /// The nodes that have acknowledged a write.
    nodes: BTreeSet<NodeId>,
    /// The number of consecutive writes that succeeded at the first node asked, and those nodes.
    streak: (u32, BTreeSet<NodeId>),
    /// Whether a streak has shown that every node accepts writes.
    is_symmetric: bool,
    /// Whether a streak has ended since the first acknowledged write.
    has_gap: bool,
    /// The last write that did not succeed.
    last_failed: Option<(Invocation, Op)>,
}

impl Writes {
    pub(crate) fn is_tried(&self) -> bool {
        self.is_tried
    }

    /// Treats the workload as one that writes, even if it has not yet.
    pub(crate) fn expect_writes(&mut self) {
        self.is_tried = true;
    }

    /// The nodes that have acknowledged a write.
    pub(crate) fn nodes(&self) -> &BTreeSet<NodeId> {
        &self.nodes
    }

    /// Whether a write of this key was acknowledged.
    pub(crate) fn has_key(&self, key: Option<&String>) -> bool {
        self.keys.contains(&key.cloned())
    }

    /// Whether the workload writes, but has not succeeded for this key. A read without a key covers all keys.
    pub(crate) fn is_unwritten(&self, key: Option<&String>) -> bool {
        self.is_tried && !self.has_key(key) && (key.is_some() || self.keys.is_empty())
    }
}

impl Interpreter<'_> {
    /// The nodes that may serve clients.
    pub(crate) fn servers(&self) -> Vec<NodeId> {
        let serving = self
            .router
            .roles()
            .iter()
            .filter(|(role, _)| !self.plan.system.kind.is_program() || role.serves != Serves::Nothing);
        serving.flat_map(|(_, nodes)| nodes).copied().collect()
    }

    /// Counts an operation if it is a write. A compare-and-set mismatch is `ok`, but not a success.
    pub(crate) fn observe_write(&mut self, open: &Open, op: &Op, is_success: bool) {
        // Reference systems need only one successful write. For black boxes, also track which nodes accept
        // writes.
        let is_known = !self.plan.system.kind.is_black_box() && !self.writes.nodes.is_empty();
        if is_known || op.kind == Kind::Ok && !is_success || !self.clients.inner().is_write(&open.invocation)
        {
            return;
        }
        let servers = self.servers().len();
        let writes = &mut self.writes;
        writes.is_tried = true;
        let node = node_of(op).filter(|_| op.kind == Kind::Ok || is_success && op.kind == Kind::Fail);
        if let Some(node) = node {
            writes.nodes.insert(node);
            writes.keys.insert(op.key.clone());
        } else {
            writes.last_failed = Some((open.invocation.clone(), op.clone()));
        }
        if node == Some(open.first) {
            writes.streak.0 += 1;
            writes.streak.1.insert(open.first);
            let needed = if writes.has_gap { STREAK } else { FIRST_STREAK };
            writes.is_symmetric |= writes.streak.0 >= needed && writes.streak.1.len() == servers;
        } else {
            writes.streak = Default::default();
            writes.has_gap = !writes.nodes.is_empty();
        }
    }

    /// Lets the clients continue until a new write succeeds: at every node, if every node accepted writes
    /// before. Returns the end of a sentence that says so.
    ///
    /// Checkers expect that nothing changes after the final reads, so these operations are not in the
    /// history.
    pub(crate) fn await_write(&mut self) -> Step<&'static str> {
        if self.is_exhausted || self.writes.nodes.is_empty() || self.record.ended == Ended::Complete {
            return Ok("");
        }
        let needed = if self.writes.is_symmetric { self.servers().len() } else { 1 };
        (self.writes, self.is_recording) = (Writes::default(), false);
        let timeout = self.recovery.timeout();
        // A healthy system may be too slow for its clients, so in the second half they send less and wait
        // longer. Finally each client sends often, since its session may expire between requests.
        let (usual, often) =
            (WRITE_INTERVAL / needed as u32, WRITE_INTERVAL / self.pool.concurrency() as u32);
        for (interval, factor, duration) in
            [(usual, 1, timeout / 2), (usual * 5, 5, timeout / 2), (often, 1, timeout / 5)]
        {
            self.clients.set_mean(interval);
            self.world.scale_timeouts(factor);
            self.run_clients_until(duration, &|run| run.writes.nodes.len() >= needed)?;
            self.drain()?;
        }
        if crate::custom::of(self.plan).is_some() && !self.writes.is_tried {
            return Ok("; the generator sent no new write");
        }
        let served = &self.writes.nodes;
        if served.len() >= needed && crate::custom::of(self.plan).is_some() {
            return Ok(", and a new write was answered");
        }
        if served.len() >= needed {
            return Ok(if needed > 1 { ", and a new write at every node" } else { ", and a new write" });
        }
        let others: Vec<NodeId> = self.servers().into_iter().filter(|node| !served.contains(node)).collect();
        let evidence =
            self.writes.last_failed.as_ref().map(|(write, op)| self.evidence(write, op)).unwrap_or_default();
        let text = format!(
            "{} accepted no write for {timeout:?} after all faults were healed{}{evidence}",
            names(&others),
            self.timeout_key()
        );
        Err(Failure::liveness("unwritable", timeout, &text).into())
    }
}

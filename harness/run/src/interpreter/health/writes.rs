//! Tracks which nodes accept writes, and checks that they still do at the end of a run.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Kind, NodeId, Op, Roles, Serves};

use super::{evidence, of_operation};
use crate::interpreter::record::failure::{node_of, timeout_key};
use crate::interpreter::{Completed, Failure, Interpreter, Load, Step, Watcher, names};
use crate::plan::Plan;

/// Number of consecutive writes that must succeed at the first node asked, to show that every node accepts
/// writes.
const STREAK: u32 = 30;
/// A shorter streak is enough if it begins with the first acknowledged write.
const FIRST_STREAK: u32 = 10;
/// The mean time between two operations for each node that must accept a write at the end.
const WRITE_INTERVAL: Duration = Duration::from_millis(50);

/// The outcomes of the writes of a run.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Writes {
    is_black_box: bool,
    /// The nodes that may serve clients.
    servers: Vec<NodeId>,
    /// Whether any write was attempted, or is expected.
    pub(crate) is_tried: bool,
    /// The keys of successful writes.
    keys: BTreeSet<Option<String>>,
    /// The nodes that have acknowledged a write.
    pub(super) nodes: BTreeSet<NodeId>,
    /// The number of consecutive writes that succeeded at the first node asked, and those nodes.
    streak: (u32, BTreeSet<NodeId>),
    /// Whether a streak has shown that every node accepts writes.
    pub(crate) is_symmetric: bool,
    /// Whether a streak has ended since the first acknowledged write.
    has_gap: bool,
    /// The last write that did not succeed.
    last_failed: Option<(Invocation, Op)>,
}

impl Writes {
    pub(super) fn new(plan: &Plan, roles: &Roles) -> Writes {
        let kind = &plan.system.kind;
        let serving = roles.iter().filter(|(role, _)| !kind.is_program() || role.serves != Serves::Nothing);
        let servers = serving.flat_map(|(_, nodes)| nodes).copied().collect();
        Writes { is_black_box: kind.is_black_box(), servers, ..Writes::default() }
    }

    /// Whether a write of this key was acknowledged.
    pub(crate) fn has_key(&self, key: Option<&String>) -> bool {
        self.keys.contains(&key.cloned())
    }

    /// Whether the workload writes, but has not succeeded for this key. A read without a key covers all keys.
    pub(crate) fn is_unwritten(&self, key: Option<&String>) -> bool {
        self.is_tried && !self.has_key(key) && (key.is_some() || self.keys.is_empty())
    }

    /// Counts an operation if it is a write.
    pub(crate) fn observe(&mut self, &Completed { ref open, ref op, is_write, is_success, .. }: &Completed) {
        // Reference systems need only one successful write. For black boxes, also track which nodes accept
        // writes.
        let is_known = !self.is_black_box && !self.nodes.is_empty();
        if is_known || op.kind == Kind::Ok && !is_success || !is_write {
            return;
        }
        self.is_tried = true;
        let node = node_of(op).filter(|_| op.kind == Kind::Ok || is_success && op.kind == Kind::Fail);
        if let Some(node) = node {
            self.nodes.insert(node);
            self.keys.insert(op.key.clone());
        } else {
            self.last_failed = Some((open.invocation.clone(), op.clone()));
        }
        if node == Some(open.first) {
            self.streak.0 += 1;
            self.streak.1.insert(open.first);
            let needed = if self.has_gap { STREAK } else { FIRST_STREAK };
            self.is_symmetric |= self.streak.0 >= needed && self.streak.1.len() == self.servers.len();
        } else {
            self.streak = Default::default();
            self.has_gap = !self.nodes.is_empty();
        }
    }
}

/// Watches new writes, until enough nodes have acknowledged one.
struct NewWrites {
    writes: Writes,
    needed: usize,
}

impl Watcher for NewWrites {
    fn completed(&mut self, completed: &Completed) {
        self.writes.observe(completed);
    }

    fn is_done(&self, _run: &Interpreter<'_>) -> bool {
        self.writes.nodes.len() >= self.needed
    }
}

/// Lets the clients continue until a new write succeeds: at every node, if every node accepted writes before.
/// Returns the end of a sentence that says so.
pub(super) fn await_write(run: &mut Interpreter<'_>, load: &Load) -> Step<&'static str> {
    let (before, timeout) = (&run.baseline().writes, run.baseline().recovery_timeout);
    if before.nodes.is_empty() {
        return Ok("");
    }
    let needed = if before.is_symmetric { before.servers.len() } else { 1 };
    let mut new = NewWrites { writes: Writes::new(run.plan(), run.roles()), needed };
    // A healthy system may be too slow for its clients, so in the second half they send less and wait longer.
    // Finally each client sends often, since its session may expire between requests.
    let (usual, often) =
        (WRITE_INTERVAL / needed as u32, WRITE_INTERVAL / run.idle_clients().len().max(1) as u32);
    for (interval, factor, duration) in
        [(usual, 1, timeout / 2), (usual * 5, 5, timeout / 2), (often, 1, timeout / 5)]
    {
        run.with_load(Load { interval: Some(interval), timeouts: Some(factor), ..load.clone() }, |run| {
            run.run_clients(duration, &mut new)?;
            Ok(run.drain(&mut new)?)
        })?;
    }
    if crate::custom::of(run.plan()).is_some() && !new.writes.is_tried {
        return Ok("; the generator sent no new write");
    }
    let served = &new.writes.nodes;
    if served.len() >= needed && crate::custom::of(run.plan()).is_some() {
        return Ok(", and a new write was answered");
    }
    if served.len() >= needed {
        return Ok(if needed > 1 { ", and a new write at every node" } else { ", and a new write" });
    }
    let others: Vec<NodeId> =
        new.writes.servers.iter().copied().filter(|node| !served.contains(node)).collect();
    let evidence =
        new.writes.last_failed.as_ref().map(|(write, op)| evidence(run, write, op)).unwrap_or_default();
    let text = format!(
        "{} accepted no write for {timeout:?} after all faults were healed{}{evidence}",
        names(&others),
        timeout_key(run.plan())
    );
    let failure = Failure::liveness("unwritable", timeout, &text);
    let last = new.writes.last_failed.iter();
    Err(last.fold(failure, |failure, (write, _)| of_operation(failure, run, write)).into())
}

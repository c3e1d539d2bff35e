//! The checker of the four session guarantees.

use std::collections::BTreeMap;

use rashomon_core::{History, Verdict};
use serde_json::json;

use super::constraints::{Constraints, NO_OP, cycle_anomaly};
use super::history::{Access, SessionHistory, Version};
use crate::Budget;
use crate::anomalies::{Decide, invalid};
use crate::linearizable::models::Register;
use crate::undecided::Undecided;

/// A promise about what one session sees (Terry, Demers, Petersen, Spreitzer, Theimer and Welch 1994).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guarantee {
    /// A read returns no version that is older than an earlier write of the same session.
    ReadYourWrites,
    /// A read returns no version that is older than an earlier read of the same session.
    MonotonicReads,
    /// A write is ordered after the earlier writes of the same session.
    MonotonicWrites,
    /// A write is ordered after the versions that the same session has read before.
    WritesFollowReads,
}

impl Guarantee {
    /// All four session guarantees.
    pub const ALL: [Guarantee; 4] = [
        Guarantee::ReadYourWrites,
        Guarantee::MonotonicReads,
        Guarantee::MonotonicWrites,
        Guarantee::WritesFollowReads,
    ];

    /// The name of the guarantee in verdicts.
    pub fn name(self) -> &'static str {
        match self {
            Guarantee::ReadYourWrites => "read-your-writes",
            Guarantee::MonotonicReads => "monotonic-reads",
            Guarantee::MonotonicWrites => "monotonic-writes",
            Guarantee::WritesFollowReads => "writes-follow-reads",
        }
    }

    /// The bit set of guarantees that are checked together with this one. Reads show the order of writes only
    /// if they are monotonic.
    fn checked_with(self) -> u8 {
        match self {
            Guarantee::MonotonicWrites => self.bit() | Guarantee::MonotonicReads.bit(),
            Guarantee::ReadYourWrites | Guarantee::MonotonicReads | Guarantee::WritesFollowReads => {
                self.bit()
            }
        }
    }

    fn bit(self) -> u8 {
        match self {
            Guarantee::ReadYourWrites => 1,
            Guarantee::MonotonicReads => 2,
            Guarantee::MonotonicWrites => 4,
            Guarantee::WritesFollowReads => 8,
        }
    }
}

/// The kind of the constraints from an initial version to all others. Every check includes them.
const INITIAL: u8 = 16;

/// Decides which session guarantees a history of registers satisfies, where written values are unique.
///
/// - *Valid*: the versions of every key have one order that satisfies all guarantees in question.
/// - *Invalid*: their constraints have a cycle. The anomaly is named for the guarantees of these constraints.
/// - *Unknown*: nothing succeeded, a value was written twice, or the budget ran out.
///
/// Monotonic writes are always checked together with monotonic reads, because only monotonic reads show the
/// order of writes. The stat `guarantees` has a separate result for each of the four.
#[derive(Clone, Debug)]
pub struct SessionGuarantees {
    guarantees: Vec<Guarantee>,
    register: Register,
}

impl Default for SessionGuarantees {
    fn default() -> SessionGuarantees {
        SessionGuarantees { guarantees: Guarantee::ALL.to_vec(), register: Register::cas() }
    }
}

impl SessionGuarantees {
    /// A checker of one guarantee.
    pub fn only(guarantee: Guarantee) -> SessionGuarantees {
        SessionGuarantees { guarantees: vec![guarantee], ..SessionGuarantees::default() }
    }

    /// Returns this checker with the settings of `register`, such as its initial value.
    pub fn of(self, register: Register) -> SessionGuarantees {
        SessionGuarantees { register, ..self }
    }
}

impl Decide for SessionGuarantees {
    fn name(&self) -> &'static str {
        match self.guarantees.as_slice() {
            [only] => only.name(),
            _ => "session-guarantees",
        }
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let sessions = SessionHistory::new(history, &self.register, budget)?;
        if let Some(anomaly) = sessions.unwritten_read() {
            return Ok(invalid(self.name(), anomaly));
        }
        let constraints = constraints(&sessions, budget)?;
        let mut violated = 0;
        for guarantee in Guarantee::ALL {
            budget.check(0, 0)?;
            if constraints.has_cycle(guarantee.checked_with() | INITIAL) {
                violated |= guarantee.bit();
            }
        }
        let is_violated = |guarantee: Guarantee| violated & guarantee.bit() != 0;
        let do_reads_go_back = is_violated(Guarantee::MonotonicReads);
        let state = |guarantee: Guarantee| {
            if !is_violated(guarantee) {
                "holds"
            } else if guarantee == Guarantee::MonotonicWrites && do_reads_go_back {
                "unknown"
            } else {
                "violated"
            }
        };
        let states: BTreeMap<&str, &str> =
            Guarantee::ALL.into_iter().map(|guarantee| (guarantee.name(), state(guarantee))).collect();
        budget.check(0, 0)?;
        let kinds = self.guarantees.iter().fold(INITIAL, |bits, guarantee| bits | guarantee.checked_with());
        let verdict = match constraints.cycle(kinds, budget) {
            None => {
                let (versions, keys) = (sessions.versions.len(), sessions.keys);
                let summary =
                    format!("the {versions} versions of {keys} keys have an order that satisfies it");
                Verdict::valid(self.name(), summary)
            }
            Some(_) if self.guarantees == [Guarantee::MonotonicWrites] && do_reads_go_back => {
                let reason = "reads go back, so they do not show whether writes are in order";
                Verdict::unknown(self.name(), reason)
            }
            Some(cycle) => {
                let kinds = cycle.iter().fold(0, |kinds, constraint| kinds | constraint.kinds);
                let violated = Guarantee::ALL.into_iter().filter(|guarantee| kinds & guarantee.bit() != 0);
                let name = violated.map(Guarantee::name).collect::<Vec<_>>().join("+");
                invalid(self.name(), cycle_anomaly(&name, &sessions, &cycle))
            }
        };
        Ok(verdict.with_stat("guarantees", json!(states)).with_stat("keys", sessions.keys))
    }
}

/// The constraints of all guarantees. If a version must come after many others, a chain of auxiliary nodes
/// collects these.
fn constraints(sessions: &SessionHistory<'_>, budget: &Budget<'_>) -> Result<Constraints, Undecided> {
    let mut constraints = Constraints::new(sessions);
    for (version, (key, _, writer)) in sessions.versions.iter().enumerate() {
        if let Some(writer) = writer {
            constraints.add(*key, version as u32, INITIAL, (NO_OP, *writer));
        }
    }
    for accesses in sessions.sessions.values() {
        let mut session = Session::default();
        for access in accesses {
            session.add(&mut constraints, access);
            // One read of an old version may add a constraint for each write of its session.
            budget.check(0, constraints.bytes())?;
        }
    }
    Ok(constraints)
}

/// The operations of one session on one key so far.
#[derive(Debug, Default)]
struct Session {
    last_read: Option<(Version, u32)>,
    /// The session's writes: version, operation, and an auxiliary node that follows all writes so far.
    writes: Vec<(Version, u32, u32)>,
    /// For each version that the session wrote: its index in `writes`, and how many writes already have
    /// read-your-writes constraints for it.
    written: BTreeMap<Version, (usize, usize)>,
    /// An auxiliary node that follows all versions that the session read.
    reads: Option<u32>,
}

impl Session {
    fn add(&mut self, constraints: &mut Constraints, access: &Access) {
        // If a cas ended `info` and took effect, the version that it read is known, but its session did not
        // see it.
        if let Some(version) = access.reads.filter(|_| access.is_ok) {
            self.add_read(constraints, version, access.op);
        }
        if let Some(version) = access.writes {
            if let Some(from) = access.reads.filter(|_| !access.is_ok) {
                let kind = Guarantee::WritesFollowReads.bit();
                constraints.add(from, version, kind, (access.op, access.op));
            }
            self.add_write(constraints, version, access);
        }
    }

    fn add_read(&mut self, constraints: &mut Constraints, version: Version, op: u32) {
        let monotonic_reads = Guarantee::MonotonicReads.bit();
        if let Some((before, earlier)) = self.last_read.filter(|(before, _)| *before != version) {
            constraints.add(before, version, monotonic_reads, (earlier, op));
        }
        // All writes up to some index precede the version by way of a chain, and the later ones directly.
        let read_your_writes = Guarantee::ReadYourWrites.bit();
        let mut chained = self.writes.len();
        if let Some((index, constrained)) = self.written.get_mut(&version) {
            chained = *index;
            for (other, earlier, _) in &self.writes[*constrained..] {
                constraints.add(*other, version, read_your_writes, (*earlier, op));
            }
            *constrained = self.writes.len();
        }
        if let Some((_, _, chain)) = chained.checked_sub(1).map(|last| self.writes[last]) {
            constraints.add(chain, version, read_your_writes, (NO_OP, op));
        }
        if self.last_read.is_none_or(|(before, _)| before != version) {
            let writes_follow_reads = Guarantee::WritesFollowReads.bit();
            let node = constraints.add_node();
            constraints.add(version, node, writes_follow_reads, (op, NO_OP));
            if let Some(before) = self.reads.replace(node) {
                constraints.add(before, node, writes_follow_reads, (NO_OP, NO_OP));
            }
        }
        self.last_read = Some((version, op));
    }

    fn add_write(&mut self, constraints: &mut Constraints, version: Version, access: &Access) {
        if let Some((before, earlier, _)) = self.writes.last() {
            constraints.add(*before, version, Guarantee::MonotonicWrites.bit(), (*earlier, access.op));
        }
        if let Some(reads) = self.reads {
            let ops = (NO_OP, access.op);
            constraints.add(reads, version, Guarantee::WritesFollowReads.bit(), ops);
        }
        if access.is_ok {
            let read_your_writes = Guarantee::ReadYourWrites.bit();
            let node = constraints.add_node();
            constraints.add(version, node, read_your_writes, (access.op, NO_OP));
            if let Some((_, _, before)) = self.writes.last() {
                constraints.add(*before, node, read_your_writes, (NO_OP, NO_OP));
            }
            self.written.insert(version, (self.writes.len(), self.writes.len() + 1));
            self.writes.push((version, access.op, node));
        }
    }
}

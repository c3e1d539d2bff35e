//! The effects of operational faults, which are counted while the faults last.

use rashomon_core::{Counter, FaultId, FaultKind, HeldCall, Impact, NodeId, SmallMap, WorldError};

/// Maximum number of held calls that are kept for one fault. The oldest are dropped first.
const MAX_HELD: usize = 10_000;

/// The impact so far of each active operational fault. Effects of any other fault are ignored.
#[derive(Debug, Default)]
pub struct Impacts {
    active: SmallMap<FaultId, Impact>,
    /// For each kind of fault that could not be injected, the first such node and the cause.
    failures: SmallMap<FaultKind, (NodeId, String)>,
}

impl Impacts {
    /// Begins to count for a fault, unless that has begun already.
    pub fn begin(&mut self, fault: FaultId) {
        self.active.entry(fault).or_default();
    }

    /// Ends the counting for a fault, and returns its impact.
    pub fn end(&mut self, fault: FaultId) -> Impact {
        self.active.remove(&fault).unwrap_or_default()
    }

    /// Whether no operational fault is active.
    pub fn is_empty(&self) -> bool {
        self.active.is_empty()
    }

    /// Counts one effect of a fault.
    pub fn count(&mut self, fault: FaultId, counter: Counter) {
        self.active.entry(fault).and_modify(|impact| impact.counts.add(counter, 1));
    }

    /// Adds a sentence about what a fault has done.
    pub fn describe(&mut self, fault: FaultId, detail: String) {
        self.active.entry(fault).and_modify(|impact| impact.details.push(detail));
    }

    /// Records that a fault could not be injected at a node.
    pub fn add_failure(&mut self, kind: FaultKind, node: NodeId, reason: String) {
        self.failures.entry(kind).or_insert((node, reason));
    }

    /// Fails if a fault of this kind could not be injected. Its impact would look like that of a fault that
    /// had nothing to affect.
    pub fn check_injected(&self, kind: FaultKind) -> Result<(), WorldError> {
        let Some((node, reason)) = self.failures.get(&kind) else { return Ok(()) };
        let context = format!("`{kind}` could not be injected at {node}");
        Err(WorldError::Io { context, source: std::io::Error::other(reason.clone()) })
    }

    /// Records a system call before which a fault has held a thread.
    pub fn add_held_call(&mut self, fault: FaultId, call: HeldCall) {
        let Some(impact) = self.active.get_mut(&fault) else { return };
        impact.counts.add(Counter::HeldCalls, 1);
        if impact.held.len() == MAX_HELD {
            impact.held.drain(..MAX_HELD / 10);
        }
        impact.held.push(call);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn effects_count_only_between_the_first_begin_and_the_end() {
        let (mut impacts, fault) = (Impacts::default(), FaultId(1));
        for _ in 0..3 {
            impacts.count(fault, Counter::Stops);
            impacts.begin(fault);
        }
        assert_eq!(impacts.end(fault).counts.get(Counter::Stops), 2);
        impacts.describe(fault, "late".to_owned());
        assert!(impacts.is_empty());
    }
}

//! The effects of operational faults, which are counted while the faults last.

use std::collections::BTreeMap;

use rashomon_core::{Counter, FaultId, HeldCall, Impact};

/// Maximum number of held calls that are kept for one fault. The oldest are dropped first.
const MAX_HELD: usize = 10_000;

/// The impact so far of each active operational fault. Effects of any other fault are ignored.
#[derive(Debug, Default)]
pub struct Impacts(BTreeMap<FaultId, Impact>);

impl Impacts {
    /// Begins to count for a fault, unless that has begun already.
    pub fn begin(&mut self, fault: FaultId) {
        self.0.entry(fault).or_default();
    }

    /// Ends the counting for a fault, and returns its impact.
    pub fn end(&mut self, fault: FaultId) -> Impact {
        self.0.remove(&fault).unwrap_or_default()
    }

    /// Whether no operational fault is active.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Counts one effect of a fault.
    pub fn count(&mut self, fault: FaultId, counter: Counter) {
        self.0.entry(fault).and_modify(|impact| impact.counts.add(counter, 1));
    }

    /// Adds a sentence about what a fault has done.
    pub fn describe(&mut self, fault: FaultId, detail: String) {
        self.0.entry(fault).and_modify(|impact| impact.details.push(detail));
    }

    /// Records a system call before which a fault has held a thread.
    pub fn add_held_call(&mut self, fault: FaultId, call: HeldCall) {
        let Some(impact) = self.0.get_mut(&fault) else { return };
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

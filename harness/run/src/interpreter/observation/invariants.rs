//! The invariants of a reference system. Each allowed behaviour that looks like a bug is recognised by a
//! stricter invariant that it violates.

use rashomon_core::{AllowedBehaviour, AnyProbe, Invariant, NodeId, SmallMap, Time, Violation};
use rashomon_results::SeenBehaviour;
use rashomon_sim::panics;
use rashomon_verdict::Record;

#[derive(Default)]
pub(crate) struct Invariants {
    required: Vec<Invariant<AnyProbe>>,
    /// Allowed behaviour that looks like a bug, each with the invariant that it violates.
    allowed_behaviours: Vec<(&'static str, Invariant<AnyProbe>)>,
    /// The allowed behaviours that probes have shown, each with its first reason.
    seen: Vec<SeenBehaviour>,
    /// The number of probes so far.
    probes: u64,
    /// The number of node states that were checked for a recovery.
    states: u64,
}

impl Invariants {
    pub(crate) fn new(
        required: Vec<Invariant<AnyProbe>>,
        allowed_behaviours: &[AllowedBehaviour],
    ) -> Invariants {
        let allowed_behaviours =
            allowed_behaviours.iter().map(|behaviour| (behaviour.name, (behaviour.violates)())).collect();
        Invariants { required, allowed_behaviours, ..Invariants::default() }
    }

    /// Checks nothing from now on.
    pub(crate) fn stop(&mut self) {
        self.required.clear();
        self.allowed_behaviours.clear();
    }

    pub(crate) fn finish(self, record: &mut Record) {
        record.allowed_behaviours = self.seen;
        record.probes = self.probes;
        record.states = self.states;
    }

    /// Checks a probe against all invariants. Records the allowed behaviours that it shows, and returns the
    /// real violations.
    pub(crate) fn observe(&mut self, at: Time, node: NodeId, probe: &AnyProbe) -> Vec<Violation> {
        self.probes += 1;
        for (behaviour, invariant) in &mut self.allowed_behaviours {
            let Err(broken) = invariant.observe(at, node, probe) else { continue };
            match self.seen.iter_mut().find(|seen| seen.behaviour == *behaviour) {
                Some(seen) => seen.times += 1,
                None => self.seen.push(SeenBehaviour {
                    behaviour: (*behaviour).to_owned(),
                    because: broken.because,
                    times: 1,
                }),
            }
        }
        self.required
            .iter_mut()
            .filter_map(|invariant| violation_of(invariant.name, || invariant.observe(at, node, probe)))
            .collect()
    }

    /// The positions of the invariants that must hold again after a recovery.
    pub(crate) fn about_recovery(&self) -> Vec<usize> {
        (0..self.required.len()).filter(|position| self.required[*position].needs_recovery()).collect()
    }

    /// Removes the invariants that hold now from `pending`, and returns the violations of the others.
    pub(crate) fn check_recovery(
        &mut self,
        pending: &mut Vec<usize>,
        status: &SmallMap<NodeId, AnyProbe>,
    ) -> Vec<Violation> {
        self.states += status.len() as u64;
        let status = status.iter().map(|(node, probe)| (*node, probe)).collect();
        let mut violations = Vec::new();
        pending.retain(|position| {
            let invariant = &self.required[*position];
            let Some(violation) = violation_of(invariant.name, || invariant.check_recovery(&status)) else {
                return false;
            };
            violations.push(violation);
            true
        });
        violations
    }
}

/// Runs the check of an invariant. A panic is a violation too, since checks may use `assert!`.
fn violation_of(invariant: &'static str, check: impl FnOnce() -> Result<(), Violation>) -> Option<Violation> {
    match panics::catch(check) {
        Ok(result) => result.err(),
        Err(panic) => {
            // The message of `assert_eq!` has several lines, but a summary has one.
            let lines: Vec<&str> = panic.lines().map(str::trim).collect();
            let because = format!("the invariant `{invariant}` failed: {}", lines.join("; "));
            Some(Violation { invariant, because })
        }
    }
}

//! When an operation ran, and how anomalies refer to it.

use rashomon_core::Op;
use rashomon_core::history::Pair;

use crate::anomalies::completed;
use crate::findings::Findings;

/// The indices of the two events of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) invoked: u32,
    /// `u32::MAX` if the operation never ended.
    pub(super) ended: u32,
}

impl Span {
    pub(super) fn of(pair: &Pair<'_>) -> Span {
        Span { invoked: pair.invoke.index as u32, ended: completed(pair) as u32 }
    }

    /// Whether it ended before the other began.
    pub(super) fn precedes(self, other: Span) -> bool {
        self.ended < other.invoked
    }
}

/// Counts an anomaly that these operations show. The last of them has the impossible result.
pub(super) fn report(
    findings: &mut Findings,
    name: &'static str,
    ops: &[Span],
    because: impl FnOnce() -> String,
) {
    findings.report(name, &ops.iter().map(|op| op.invoked.into()).collect::<Vec<u64>>(), because);
}

/// Whether the workload marked an operation as `closing`, which means that all faults are healed.
pub(super) fn is_closing(invoke: &Op) -> bool {
    invoke.value["closing"] == true
}

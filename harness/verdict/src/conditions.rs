//! The facts that decide whether a failure is tolerated.

use rashomon_core::{Stalls, Time};

use crate::{Incident, InjectedFault, Record};

/// The conditions under which a system has run. The judge takes them from the [`Record`]. A run that is under
/// way has no record yet, and borrows them from its parts.
#[derive(Clone, Copy, Debug)]
pub struct Conditions<'a> {
    /// The faults, in the order of their injection.
    pub faults: &'a [InjectedFault],
    /// The time that the machine or the harness has taken from the system.
    pub stalls: &'a Stalls,
    /// Whether the run measures stalls. A simulation has none.
    pub is_in_real_time: bool,
    /// The events that kept the test from checking something.
    pub incidents: &'a [(Time, Incident)],
    /// When the main phase began. It is zero until then.
    pub start: Time,
    /// Whether clients have invoked any operation.
    pub has_operations: bool,
    /// When the first operation succeeded.
    pub first_ok: Option<Time>,
    /// Whether the baseline of a program has ended, and has any request.
    pub has_baseline: bool,
}

impl<'a> From<&'a Record> for Conditions<'a> {
    fn from(record: &'a Record) -> Conditions<'a> {
        Conditions {
            faults: &record.faults,
            stalls: &record.stalls,
            is_in_real_time: record.is_in_real_time,
            incidents: &record.incidents,
            start: record.totals.start,
            has_operations: record.totals.ops > 0,
            first_ok: record.totals.first_ok,
            has_baseline: record.baseline.total > 0,
        }
    }
}

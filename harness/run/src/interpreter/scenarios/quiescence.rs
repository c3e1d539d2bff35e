//! `quiescence`: without clients, elections and disk writes must stop for a while.
//!
//! Client requests would hide a bug in which a leader keeps its role only as long as it has requests to
//! replicate.

use std::time::Duration;

use rashomon_core::NodeId;
use rashomon_verdict::Failure;

use crate::interpreter::health::{RECOVERY, after};
use crate::interpreter::{Interpreter, Step, TICK};

/// For how long there must be no election and no disk write. This is longer than the timeouts of a reference
/// system.
const QUIET: Duration = Duration::from_secs(3);

pub(super) fn run(run: &mut Interpreter<'_>, killed: &[NodeId]) -> Step {
    let activity = |run: &mut Interpreter<'_>| {
        // Only a simulation counts the writes to disks. A live run checks the elections alone.
        let records = run.inspection().map(|inspection| inspection.records_written());
        (run.leader_changes(), records)
    };
    let end = run.deadline(run.calm_from(), RECOVERY);
    let mut last = activity(run);
    let mut since = run.now();
    while run.elapsed(since) < QUIET {
        run.wait(TICK)?;
        let before = std::mem::replace(&mut last, activity(run));
        if last != before {
            since = run.now();
        }
        if end.has_passed(since) {
            let what = if last.0 == before.0 { "a node wrote to its disk" } else { "the leader changed" };
            let text = format!("{what} after {RECOVERY:?} without a request, after {}", after(killed));
            return Err(Failure::liveness("not-quiescent", RECOVERY, &text).into());
        }
    }
    Ok(())
}

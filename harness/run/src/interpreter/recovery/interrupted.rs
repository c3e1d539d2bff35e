//! Writes again to the keys on which a fault has interrupted a write.
//!
//! Damage, such as a lock that is never released, is likeliest there. But a workload retires a key after a
//! few unknown outcomes, so its own requests soon succeed again. The final reads cover these keys like all
//! others.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Kind, ReasonKind, Time};
use rashomon_verdict::recovery::{SampleResult, Timeline};
use rashomon_workloads::Workload;

use super::POLL;
use crate::interpreter::Completed;
use crate::interpreter::baseline::Baseline;
use crate::interpreter::clients::Clients;

/// Maximum number of writes that wait for a check. The oldest are dropped.
const MAX_WRITES: usize = 128;
/// The longest pause after an error is the recovery timeout divided by this number. Pauses grow, because each
/// unknown outcome on a key adds to the work of checkers.
const PAUSES_PER_TIMEOUT: u32 = 8;

#[derive(Debug)]
struct Write {
    invocation: Invocation,
    /// The time for which it was open.
    span: Range<Time>,
    /// Whether it began after the fault, and failed while other writes succeeded.
    is_suspect: bool,
}

#[derive(Debug, Default)]
pub(super) struct InterruptedWrites {
    /// The writes whose keys have not been written since the fault, the oldest first.
    writes: VecDeque<Write>,
    /// The writes that the current check still has to repeat.
    due: VecDeque<Write>,
    /// How often the first of those has failed.
    failures: u32,
    /// When the write was open whose key a check has tried last.
    pub(super) last_checked: Range<Time>,
    /// How many writes the latest fault has added.
    of_latest_fault: usize,
    max_per_fault: usize,
    /// Whether a write has succeeded since the latest fault. A key that still fails may then be broken.
    is_serving: bool,
    /// When the latest timeline with a fault ended. Writes that were open then may end without a timeline.
    timeline_end: Option<Time>,
}

impl InterruptedWrites {
    /// Each client has at most one write in progress, so `max_per_fault` need not exceed their number. Later
    /// writes have only met the outage, until others succeed again.
    pub(super) fn new(max_per_fault: usize) -> InterruptedWrites {
        InterruptedWrites { max_per_fault, ..InterruptedWrites::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    pub(super) fn observe_injection(&mut self) {
        self.of_latest_fault = 0;
        self.is_serving = false;
    }

    pub(super) fn observe_end(&mut self, timeline: &Timeline) {
        if !timeline.faults.is_empty() {
            self.timeline_end = Some(timeline.until);
        }
    }

    /// Remembers a write of the workload if its outcome is unknown, and forgets it when its key works again.
    pub(super) fn observe(
        &mut self,
        completed: &Completed,
        timeline: Option<&Timeline>,
        workload: &dyn Workload,
    ) {
        let Completed { open, op, is_success, .. } = completed;
        let may_have_met_fault = match timeline {
            Some(timeline) => !timeline.faults.is_empty(),
            None => self.timeline_end.is_some_and(|end| open.invoked <= end),
        };
        if !may_have_met_fault {
            return;
        }
        let is_covered = |other: &Write| workload.covers(&open.invocation, &other.invocation);
        let is_after_fault = timeline.is_some_and(|timeline| open.invoked >= timeline.healed);
        if open.is_write && *is_success && is_after_fault {
            self.writes.retain(|other| !is_covered(other));
            self.is_serving = true;
        }
        if op.kind != Kind::Info {
            return;
        }
        let is_unexplained = self.is_serving && self.max_per_fault > 0 && !open.is_varied;
        let is_suspect = is_unexplained && is_after_fault;
        if let Some(earlier) = self.writes.iter_mut().find(|other| is_covered(other)) {
            earlier.is_suspect |= is_suspect;
        } else if self.of_latest_fault < self.max_per_fault || is_unexplained {
            self.of_latest_fault += 1;
            if self.writes.len() == MAX_WRITES {
                self.writes.pop_front();
            }
            let (invocation, span) = (open.invocation.clone(), open.invoked..op.time);
            self.writes.push_back(Write { invocation, span, is_suspect });
        }
    }

    /// Makes the waiting writes due. Overwrites wait until after the final reads, since they could hide a
    /// lost value. A suspect cannot wait, since the next fault may repair its key.
    pub(super) fn begin_check(&mut self, clients: &Clients<'_>) {
        let are_all_due = clients.is_unrecorded() || !clients.workload().overwrites();
        let (due, waiting): (VecDeque<Write>, VecDeque<Write>) =
            self.writes.drain(..).partition(|write| are_all_due || write.is_suspect);
        self.due.extend(due);
        self.writes = waiting;
    }

    pub(super) fn end_check(&mut self) {
        self.due.clear();
        self.failures = 0;
    }

    /// The next write to an interrupted key. Each attempt goes to another node.
    pub(super) fn next_write(
        &mut self,
        baseline: &Baseline,
        clients: &mut Clients<'_>,
    ) -> Option<Invocation> {
        loop {
            let Write { invocation: interrupted, span, .. } = self.due.front()?;
            // If this operation often fails without a fault, the key may never have accepted it.
            let write =
                clients.write_again(interrupted).filter(|write| baseline.signals().is_reliable(&write.f));
            if let Some(write) = write {
                self.last_checked = span.clone();
                let servers = clients.servers(interrupted);
                return Some(Invocation {
                    node: Some(servers[self.failures as usize % servers.len()]),
                    ..write
                });
            }
            self.next_key();
        }
    }

    /// Returns the sample for that write, and the pause before it is repeated.
    pub(super) fn observe_answer(
        &mut self,
        completed: &Completed,
        workload: &dyn Workload,
        timeout: Duration,
    ) -> (SampleResult, Option<Duration>) {
        // No other client is running, so the write has nothing to conflict with, except for a lease.
        let may_decline = workload.may_block(&completed.open.invocation);
        if completed.answered.is_some() || may_decline && completed.failure == Some(ReasonKind::Declined) {
            self.next_key();
            return (SampleResult::Ok, None);
        }
        self.failures += 1;
        let pause = POLL * 2_u32.saturating_pow(self.failures);
        (completed.error(), Some(pause.min(timeout / PAUSES_PER_TIMEOUT)))
    }

    fn next_key(&mut self) {
        self.due.pop_front();
        self.failures = 0;
    }
}

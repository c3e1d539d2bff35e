//! The baseline: how well each signal, such as requests or a health check, worked before the first fault. A
//! recovery is measured against it.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_checkers::recovery::{SampleResult, Signal, Tally};
use rashomon_core::generator::Invocation;
use rashomon_results::{Note, NoteKind};

use super::{Interpreter, POLL, Stage};
use crate::interpreter::clients::mean_interval;
use crate::interpreter::{Report, Step, until};

/// The number of requests that the baseline should have before the first fault.
const REQUESTS: u64 = 100;
/// The bounds of the time spent on the baseline. Within them, it gets as long as the run's time limit. A slow
/// system may therefore have fewer than [`REQUESTS`] samples.
pub(super) const MIN_TIME: Duration = Duration::from_secs(5);
const MAX_TIME: Duration = Duration::from_secs(15);
/// If at most one in this many requests of an operation failed or was redirected in the baseline, every node
/// must execute that operation itself after a fault.
const MAX_PASSED_ON: u64 = 10;
/// The largest share of errors in the baseline with which an operation counts as reliable.
const RELIABLE_SHARE: f64 = 0.1;

#[derive(Debug, Default)]
pub(super) struct SignalBaseline(BTreeMap<Signal, Tally>);

impl SignalBaseline {
    pub(super) fn add(&mut self, signal: Signal, result: SampleResult) {
        // Leave throttled requests out. If the test has exhausted a rate limit, the baseline would otherwise
        // allow just as many real errors later.
        if signal == Signal::Requests && result == SampleResult::Throttled {
            return;
        }
        self.0.entry(signal).or_default().add(SampleResult::of(result == SampleResult::Ok), 1);
    }

    fn requests(&self) -> u64 {
        self.of(&Signal::Requests).total
    }

    /// Whether the baseline has just got another [`REQUESTS`] requests.
    pub(super) fn is_due_for_review(&self) -> bool {
        self.requests() > 0 && self.requests().is_multiple_of(REQUESTS)
    }

    pub(super) fn forget_requests(&mut self) {
        self.0.retain(|signal, _| !signal.is_of_requests());
    }

    /// Whether operations with the name of this one have nearly always been answered.
    pub(super) fn is_reliable(&self, operation: &Invocation) -> bool {
        let results = self.of(&Signal::Operation(operation.f.clone()));
        has_worked(results) && results.share() <= RELIABLE_SHARE
    }

    fn of(&self, signal: &Signal) -> Tally {
        self.0.get(signal).copied().unwrap_or_default()
    }

    /// The signals that have worked, and so must work after a fault.
    pub(super) fn required(&self) -> impl Iterator<Item = (&Signal, Tally)> {
        self.0.iter().map(|(signal, results)| (signal, *results)).filter(|(signal, results)| match signal {
            Signal::OperationAt(name, _) => self.is_executed_everywhere(name),
            _ => has_worked(*results),
        })
    }

    /// Whether the nodes execute an operation themselves. If only a leader or the owner of a key does, any
    /// node may pass it on after a fault.
    fn is_executed_everywhere(&self, operation: &str) -> bool {
        let by_node: Vec<Tally> = (self.0.iter())
            .filter(|(signal, _)| matches!(signal, Signal::OperationAt(name, _) if name == operation))
            .map(|(_, results)| *results)
            .collect();
        let total: u64 = by_node.iter().map(|results| results.total).sum();
        let errors: u64 = by_node.iter().map(|results| results.errors).sum();
        by_node.len() > 1 && by_node.into_iter().all(has_worked) && errors.max(1) * MAX_PASSED_ON <= total
    }
}

pub(super) fn has_worked(results: Tally) -> bool {
    results.errors < results.total
}

impl Interpreter<'_> {
    /// Begins the baseline, and delays the first fault until it has enough samples.
    pub(crate) fn gather_baseline(&mut self) -> Step {
        assert!(self.recovery.stage == Stage::Off, "the baseline begins only once, before the first fault");
        let is_reported = self.plan.measure.is_some() || self.history.sink().stores_recoveries();
        if self.enforces_recovery() || is_reported && !self.is_by_hand {
            self.recovery.stage = Stage::Baseline;
        }
        if !self.enforces_recovery() {
            return Ok(());
        }
        self.recovery.attempts.began = self.now();
        self.recovery.attempts.is_provisional = self.plan.system.kind.is_program();
        // A workload with a user's `input` has a fixed amount of work, which the baseline must not use up
        // before the first fault.
        if self.plan.has_clients() && !self.plan.kinds().is_empty() && self.plan.input.is_none() {
            self.workload.set_mean(mean_interval(self.plan));
            let time = self.plan.time_limit.min(self.pacing.time_to_prepare());
            self.gather_requests(time.clamp(MIN_TIME, MAX_TIME))?;
            self.drain(&mut ())?;
        }
        self.gather_health_checks()
    }

    /// Runs the clients until the baseline is complete, or for `time` since it last began.
    fn gather_requests(&mut self, time: Duration) -> Step {
        loop {
            let restarts = self.recovery.attempts.restarts;
            let has_restarted = |run: &Interpreter<'_>| run.recovery.attempts.restarts != restarts;
            self.run_clients(time, &mut until(|run| run.has_complete_baseline() || has_restarted(run)))?;
            if !has_restarted(self) {
                self.review_baseline();
            }
            if !has_restarted(self) && !self.recovery.attempts.is_provisional {
                return Ok(());
            }
        }
    }

    fn has_complete_baseline(&self) -> bool {
        self.recovery.baseline.requests() >= REQUESTS && !self.recovery.attempts.is_provisional
    }

    /// Whether samples go into the baseline. In a run without faults, that ends once it has enough requests.
    /// Otherwise it would include later errors, and a system that degrades would pass.
    pub(super) fn is_in_baseline(&self) -> bool {
        self.recovery.stage == Stage::Baseline
            && !(self.has_complete_baseline() && self.plan.kinds().is_empty())
    }

    /// Waits until each health check has passed once more since its node got ready.
    fn gather_health_checks(&mut self) -> Step {
        let end = self.now() + MIN_TIME;
        for node in self.start_health_checks() {
            let signal = Signal::Health(node);
            while !has_worked(self.recovery.baseline.of(&signal))
                && self.start_health_checks().contains(&node)
            {
                if self.recovery.baseline.of(&signal).errors > 0 && self.now() >= end {
                    let text =
                        format!("the {signal} fails before any fault, so a recovery does not require it");
                    self.report(Report::Note(Note::new(NoteKind::Scope, text)));
                    break;
                }
                self.wait(POLL)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::NodeId;

    use super::*;

    #[test]
    fn a_node_must_execute_an_operation_only_if_all_nodes_did() {
        // For each node: the requests that it was sent, and those that it passed on.
        let required = |nodes: &[(u64, u64)]| {
            let signals = (1..).zip(nodes).map(|(node, &(total, errors))| {
                (Signal::OperationAt("write".into(), NodeId(node)), Tally { total, errors })
            });
            SignalBaseline(signals.collect()).required().count()
        };
        assert_eq!(required(&[(10, 0), (10, 1), (10, 0)]), 3);
        assert_eq!(required(&[(30, 0), (1, 1)]), 0, "a leader");
        assert_eq!(required(&[(30, 0)]), 0, "only the leader was asked");
        assert_eq!(required(&[(10, 5), (10, 4)]), 0, "shards");
        assert_eq!(required(&[(1, 0), (1, 0)]), 0, "too few requests");
    }
}

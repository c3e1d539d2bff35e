//! Checks that a system serves its clients.

use std::time::Duration;

use rashomon_core::{Kind, NodeId, Op, SmallMap, SmallSet, Time};
use rashomon_verdict::recovery::{Judgement, Limits, SampleResult, Signal, Tally, Timeline, judge, limits};
use rashomon_verdict::{DeadlineKind, Failure, Incident};

use crate::interpreter::{Completed, Halt, Interpreter, Step, Watcher};

/// The time that a system gets to recover while clients continue, in addition to its settle time.
const GRACE: Duration = Duration::from_secs(6);
/// How long the system must serve the clients after recovering.
pub(super) const SERVED: Duration = Duration::from_secs(2);
/// Maximum number of refusals of one kind of operation without any success. Occasional refusals are
/// legitimate.
const MAX_REFUSED: u32 = 30;
/// Maximum number of requests that a node which must serve may redirect without serving any itself.
const MAX_BYPASSED: u32 = 15;

/// The outcomes of the operations that began during the check.
struct Service {
    since: Time,
    /// An operation that fails after this long has timed out.
    timeout: Duration,
    /// The operations that begin at these nodes do not count.
    ignored: Vec<NodeId>,
    unanswered: Option<String>,
    /// For each kind of operation: how many were refused, or `None` after a success.
    refused: SmallMap<String, Option<u32>>,
    /// For each node that must serve: how often it was asked first and another node served, or `None` once it
    /// has served a request.
    bypassed: SmallMap<NodeId, Option<u32>>,
    /// The nodes that were asked first for a read that succeeded.
    asked_to_read: SmallSet<NodeId>,
}

impl Service {
    fn new(since: Time, timeout: Duration, must_serve: &[NodeId]) -> Service {
        let bypassed = must_serve.iter().map(|node| (*node, Some(0))).collect();
        Service {
            since,
            timeout,
            ignored: Vec::new(),
            unanswered: None,
            refused: SmallMap::new(),
            bypassed,
            asked_to_read: SmallSet::new(),
        }
    }

    /// Counts the completion of an operation, for which the node `first` was asked first.
    fn observe(&mut self, invoked: Time, first: NodeId, is_read: bool, op: &Op) {
        if invoked < self.since || self.ignored.contains(&first) {
            return;
        }
        if op.kind == Kind::Ok {
            if let Some(count) = self.bypassed.get_mut(&first) {
                let has_served = op.node == Some(first.to_string());
                *count = if has_served { None } else { count.map(|count| count + 1) };
            }
            if is_read {
                self.asked_to_read.insert(first);
            }
        }
        let refused = self.refused.entry(op.f.clone()).or_insert(Some(0));
        match op.kind {
            Kind::Ok => *refused = None,
            Kind::Fail if op.time.since(invoked) < self.timeout => *refused = refused.map(|count| count + 1),
            _ => {
                let f = &op.f;
                let index = op.index;
                let error = op.error.as_deref().unwrap_or_default();
                self.unanswered.get_or_insert_with(|| format!("`{f}` got no result in op {index} ({error})"));
            }
        }
    }

    /// Why the system did not serve its clients.
    fn problem(self) -> Option<String> {
        let always_refused = self.refused.iter().find(|(_, count)| **count > Some(MAX_REFUSED));
        let no_success = !self.refused.is_empty() && self.refused.values().all(Option::is_some);
        // Blame a node only if it was asked for a read. It may rightly pass all writes to the replicas of
        // their keys.
        let had_chance = |node| self.asked_to_read.is_empty() || self.asked_to_read.contains(node);
        let bypassed =
            self.bypassed.iter().find(|(node, count)| **count > Some(MAX_BYPASSED) && had_chance(*node));
        self.unanswered
            .or_else(|| always_refused.map(|(f, _)| format!("every `{f}` was refused")))
            .or_else(|| bypassed.map(|(node, _)| format!("{node} served no request")))
            .or_else(|| no_success.then(|| "no operation succeeded".to_owned()))
    }
}

impl Watcher for Service {
    fn completed(&mut self, Completed { open, op, .. }: &Completed) {
        self.observe(open.invoked, open.first, open.is_read, op);
    }
}

pub(super) fn grace(run: &Interpreter<'_>) -> Duration {
    GRACE + run.plan().system.settle
}

/// Runs the clients until they have been served for [`SERVED`]. `after` describes the preceding faults, for
/// the error message.
pub(super) fn await_service(run: &mut Interpreter<'_>, after: &str) -> Step {
    await_service_for(run, SERVED, grace(run), after)
}

/// Runs the clients until they have been served for `duration`. Service must begin within `grace`.
///
/// A scenario allows no error at all, so each period of `duration` is one sample, which fails if the period
/// had any error.
pub(super) fn await_service_for(
    run: &mut Interpreter<'_>,
    duration: Duration,
    grace: Duration,
    after: &str,
) -> Step {
    let timeout = run.calm_from().since(run.now()) + grace;
    let mut timeline =
        Timeline::new(run.now(), Limits { min_failure: Duration::ZERO, ..limits(timeout, Duration::ZERO) });
    timeline.require(Signal::Scenario, Tally::default());
    loop {
        let start = run.now();
        let result = expect_service(run, duration, &[], &format!("more than {grace:?} after {after}"));
        if !matches!(result, Ok(()) | Err(Halt::Failed(_))) {
            return result;
        }
        timeline.add(&Signal::Scenario, start..run.now(), SampleResult::of(result.is_ok()));
        timeline.set_stalls(&run.stalls());
        let judgement = judge(&timeline);
        if !matches!(judgement, Judgement::Pending(_)) {
            run.store_timeline(timeline, judgement)?;
            return result;
        }
    }
}

/// Runs the clients for this long. The system must serve them, and so must each node of `must_serve`.
pub(super) fn expect_service(
    run: &mut Interpreter<'_>,
    duration: Duration,
    must_serve: &[NodeId],
    when: &str,
) -> Step {
    let service = Service::new(run.now(), run.world().call_limit() / 2, must_serve);
    check(run, service, duration, when)
}

/// Runs the clients for this long. Every operation must succeed, except for those at the `ignored` nodes.
pub(super) fn expect_success(
    run: &mut Interpreter<'_>,
    duration: Duration,
    ignored: &[NodeId],
    when: &str,
) -> Step {
    // With this timeout, no refusal counts as an answer.
    let service = Service { ignored: ignored.to_vec(), ..Service::new(run.now(), Duration::ZERO, &[]) };
    check(run, service, duration, when)
}

fn check(run: &mut Interpreter<'_>, mut service: Service, duration: Duration, when: &str) -> Step {
    let (since, leader_changes) = (service.since, run.leader_changes());
    run.run_clients(duration, &mut service)?;
    run.drain(&mut service)?;
    if service.refused.is_empty() {
        run.incident(Incident::ScenarioWithoutOperations);
        return Err(Halt::Reported);
    }
    let (name, problem) = match service.problem() {
        Some(problem) => ("not-served", problem),
        None if run.leader_changes() != leader_changes => {
            ("unstable-leader", "the leader changed".to_owned())
        }
        None => return Ok(()),
    };
    Err(Failure::late(name, DeadlineKind::Operation, run.elapsed(since), &format!("{problem}, {when}"))
        .into())
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Process, Value};

    use super::*;

    /// Checks writes, each with the milliseconds at which it began and ended. The check begins at 1000. Node
    /// 1 answers.
    fn problem(writes: impl IntoIterator<Item = (u64, u64, Kind)>) -> Option<String> {
        observed(NodeId(1), writes).problem()
    }

    fn observed(first: NodeId, writes: impl IntoIterator<Item = (u64, u64, Kind)>) -> Service {
        let at = |millis| Time::ZERO + Duration::from_millis(millis);
        let mut service = Service::new(at(1000), Duration::from_millis(500), &[first]);
        for (began, ended, kind) in writes {
            let process = Process::Client(0);
            let f = "write".to_owned();
            let error = Some("no".to_owned());
            let op = Op {
                index: 7,
                time: at(ended),
                kind,
                process,
                f,
                value: Value::Null,
                key: None,
                error,
                node: Some("n1".to_owned()),
            };
            service.observe(at(began), first, false, &op);
        }
        service
    }

    #[test]
    fn every_operation_needs_a_result() {
        assert_eq!(
            problem([(999, 2000, Kind::Info), (1000, 1900, Kind::Ok), (1000, 1010, Kind::Fail)]),
            None
        );
        for write in [(1000, 1010, Kind::Info), (1000, 2000, Kind::Fail)] {
            assert_eq!(problem([write]).unwrap(), "`write` got no result in op 7 (no)");
        }
    }

    #[test]
    fn a_node_that_must_serve_cannot_leave_all_requests_to_others() {
        let writes = [(1000, 1010, Kind::Ok); 16];
        assert_eq!(problem(writes), None);
        let with_reads = |at: &[NodeId]| {
            Service { asked_to_read: at.iter().copied().collect(), ..observed(NodeId(2), writes) }.problem()
        };
        assert_eq!(with_reads(&[]).unwrap(), "n2 served no request");
        assert_eq!(with_reads(&[NodeId(1), NodeId(2)]).unwrap(), "n2 served no request");
        assert_eq!(with_reads(&[NodeId(1)]), None);
    }

    #[test]
    fn every_kind_of_operation_needs_a_success() {
        let refused = [(1000, 1010, Kind::Fail); 31];
        assert_eq!(problem(refused).unwrap(), "every `write` was refused");
        assert_eq!(problem([refused[0]]).unwrap(), "no operation succeeded");
        assert_eq!(problem([(1000, 1005, Kind::Ok)].into_iter().chain(refused)), None);
    }
}

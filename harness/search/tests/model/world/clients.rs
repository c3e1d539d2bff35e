//! The clients of the harness. They follow the same outcome rules as those of a live run.

use std::collections::BTreeMap;

use rashomon_core::client::{Attempt, Attempts, Policy, Step};
use rashomon_core::rpc::Body;
use rashomon_core::{Call, Event, NodeId, Outcome, Time};

use crate::cluster::{Cluster, Contact, TICK};
use crate::program::millis;

#[derive(Default)]
pub(super) struct Clients {
    /// The open calls, by the time of their next step and their process.
    calls: BTreeMap<(Time, u64), OpenCall>,
    /// The number of requests that nodes have accepted.
    accepted: u64,
}

struct OpenCall {
    call: Call,
    attempts: Attempts,
    request: Option<Request>,
}

/// One attempt of a call.
struct Request {
    node: NodeId,
    timeout: Time,
    /// The incarnation of the node that has accepted the request.
    accepted_by: Option<u32>,
}

enum Progress {
    WaitsUntil(Time),
    Ended(Attempt),
}

impl Clients {
    pub(super) fn call(&mut self, call: Call, policy: Policy, now: Time) {
        let attempts =
            Attempts::new(policy, call.nodes.clone(), call.read_only, now).with_fallback(call.fallback);
        self.calls.insert((now + millis(1), call.process), OpenCall { call, attempts, request: None });
    }

    pub(super) fn next_due(&self) -> Time {
        self.calls.first_key_value().map_or(Time::MAX, |((due, _), _)| *due)
    }

    /// The writes that this incarnation of a node is working on.
    pub(super) fn open_writes(&self, node: NodeId, incarnation: u32) -> Vec<&Body> {
        let is_there = |request: &Request| request.node == node && request.accepted_by == Some(incarnation);
        let open = self.calls.values().filter(|open| open.request.as_ref().is_some_and(is_there));
        open.filter(|open| !open.call.read_only).map(|open| &open.call.body).collect()
    }

    /// Continues the call that is due first, until it waits or ends.
    pub(super) fn step(&mut self, cluster: &mut Cluster) {
        let ((_, process), mut open) = self.calls.pop_first().unwrap();
        let due = loop {
            if let Some(request) = &mut open.request {
                match self.advance(request, &open.call.body, cluster) {
                    Progress::WaitsUntil(time) => break time.min(request.timeout),
                    Progress::Ended(attempt) => open.attempts.ended(attempt),
                }
                open.request = None;
            }
            match open.attempts.step(cluster.now) {
                Step::Try(node, timeout) => open.request = Some(Request { node, timeout, accepted_by: None }),
                Step::Pause(until) => break until,
                Step::Finish(outcome) => {
                    if let Outcome::Ok(node, _) = outcome {
                        cluster.node(node).process.has_served = true;
                    }
                    let has_failed = matches!(outcome, Outcome::Fail(_) | Outcome::Info(_));
                    cluster.has_failed_before_faults |= has_failed && !cluster.had_fault;
                    let hidden_error = open.attempts.hidden_error();
                    cluster.events.extend(hidden_error.map(|reason| Event::Retried { process, reason }));
                    cluster.events.push_back(Event::Completion { process, outcome });
                    return;
                }
            }
        };
        self.calls.insert((due, process), open);
    }

    fn advance(&mut self, request: &mut Request, body: &Body, cluster: &mut Cluster) -> Progress {
        if cluster.now >= request.timeout {
            return Progress::Ended(Attempt::Indeterminate("timed out".to_owned()).timed_out());
        }
        let blocked = Progress::WaitsUntil(cluster.now + TICK);
        let incarnation = cluster.node(request.node).incarnation;
        match (cluster.contact(NodeId::CLIENTS, request.node), request.accepted_by) {
            (Contact::Silent, _) => blocked,
            (Contact::Refused, None) => Progress::Ended(Attempt::Refused),
            (Contact::Answered, None) => {
                request.accepted_by = Some(incarnation);
                self.accepted += 1;
                let is_dropped = self.accepted == cluster.program.traits.unanswered_request;
                Progress::WaitsUntil(if is_dropped { Time::MAX } else { cluster.enqueue(request.node) })
            }
            (_, Some(accepted_by)) if accepted_by == incarnation => {
                cluster.serve(request.node, body, true).map_or(blocked, Progress::Ended)
            }
            (_, Some(_)) => Progress::Ended(Attempt::Indeterminate("connection reset".to_owned())),
        }
    }
}

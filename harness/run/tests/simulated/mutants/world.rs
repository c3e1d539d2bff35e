//! A world that turns any simulated system into a mutant. It stands between the clients and the cluster, and
//! mishandles one type of request.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rashomon_core::rpc::{Body, ErrorCode, RequestExample, RpcError};
use rashomon_core::{
    Breakpoints, Call, Disruption, Event, FaultId, Impact, Inspection, Instrumentation, NodeId, Outcome,
    Reason, ReasonKind, Time, World, WorldError,
};
use rashomon_plan::Plan;
use rashomon_run::start_simulation;
use rashomon_sim::SimWorld;

/// How long a reply takes that does not come from the cluster.
const LATENCY: Duration = Duration::from_millis(2);

/// What a mutant does with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mutation {
    /// Answers as usual, but changes nothing.
    Ignores,
    /// Runs the request twice.
    Repeats,
    /// Answers that the request was aborted, and does not run it.
    Refuses,
    /// Runs the request, but answers that it was aborted.
    Denies,
    /// Answers as if no request had come before.
    Forgets,
    /// Succeeds although the condition of the request does not hold. To get the effect too, the request runs
    /// again with the fields of the last successful write to its key, such as the owner of a lock.
    Trusts,
}

/// A mutation of one type of request.
#[derive(Clone, Debug)]
pub(super) struct Mutant {
    pub(super) mutation: Mutation,
    /// The `type` of the request.
    pub(super) request: String,
    /// Only one in this many requests is mishandled.
    one_in: u64,
    /// The workload's example of a successful reply.
    success: Body,
}

impl Mutation {
    pub(super) const ALL: [Mutation; 6] = [
        Mutation::Ignores,
        Mutation::Repeats,
        Mutation::Refuses,
        Mutation::Denies,
        Mutation::Forgets,
        Mutation::Trusts,
    ];
}

impl Mutant {
    pub(super) fn new(mutation: Mutation, example: &RequestExample<'_>) -> Mutant {
        let request: Body = serde_json::from_str(example.request).unwrap();
        Mutant {
            mutation,
            request: request["type"].as_str().unwrap().to_owned(),
            // A request that is always denied looks like one that is refused.
            one_in: if mutation == Mutation::Denies { 3 } else { 1 },
            success: serde_json::from_str(example.reply).unwrap(),
        }
    }

    pub(super) fn one_in(self, one_in: u64) -> Mutant {
        Mutant { one_in, ..self }
    }

    /// Whether a reply has more than its type, and so depends on the state of the system.
    pub(super) fn has_result(&self) -> bool {
        self.success.len() > 1
    }
}

/// A call that waits for the cluster.
enum Open<'a> {
    /// The first run of a request, and the mutant that mishandles its outcome.
    First(Call, Option<&'a Mutant>),
    /// The second run of a request, after which the client gets this outcome.
    Again(Outcome),
}

pub(super) struct MutantWorld<'a> {
    plan: &'a Plan,
    mutant: Option<&'a Mutant>,
    cluster: SimWorld,
    /// The calls that the cluster has got, with their times. A replay of them makes a copy of the cluster.
    calls: Vec<(Time, Call)>,
    /// The outcomes from copies, by the number of replayed calls and the request.
    copied: BTreeMap<(usize, String), Outcome>,
    open: BTreeMap<u64, Open<'a>>,
    /// The last sequence number of each process, which also counts second runs.
    sequences: BTreeMap<u64, u64>,
    /// The last successful write to each key.
    last_writes: BTreeMap<String, Body>,
    /// The completions that do not come from the cluster, with their times.
    replies: VecDeque<(Time, Event)>,
    /// The number of requests of the mutant's type.
    requests: u64,
    /// The type of the open request of each process.
    asked: BTreeMap<u64, String>,
    /// For each type of request, how many more have got an error than a result.
    failures: BTreeMap<String, i64>,
}

impl<'a> MutantWorld<'a> {
    /// Starts the system of a plan. Without a mutant, it stays correct.
    pub(super) fn start(plan: &'a Plan, mutant: Option<&'a Mutant>) -> MutantWorld<'a> {
        MutantWorld {
            plan,
            mutant,
            cluster: start_simulation(plan).unwrap(),
            calls: Vec::new(),
            copied: BTreeMap::new(),
            open: BTreeMap::new(),
            sequences: BTreeMap::new(),
            last_writes: BTreeMap::new(),
            replies: VecDeque::new(),
            requests: 0,
            asked: BTreeMap::new(),
            failures: BTreeMap::new(),
        }
    }

    /// The calls that the cluster has got.
    pub(super) fn calls(&self) -> impl Iterator<Item = &Call> {
        self.calls.iter().map(|(_, call)| call)
    }

    /// The types of request of which clients have seen more errors than results.
    pub(super) fn failing(&self) -> impl Iterator<Item = &String> {
        self.failures.iter().filter(|(_, surplus)| **surplus > 0).map(|(request, _)| request)
    }

    fn next_event(&mut self, until: Time) -> Option<Event> {
        loop {
            let due = self.replies.front().map(|(time, _)| *time).filter(|time| *time <= until);
            match self.cluster.poll(due.unwrap_or(until)) {
                Some(Event::Completion { process, outcome }) => {
                    if let Some(outcome) = self.complete(process, outcome) {
                        return Some(Event::Completion { process, outcome });
                    }
                }
                Some(event) => return Some(event),
                None => return due.and_then(|_| self.replies.pop_front()).map(|(_, reply)| reply),
            }
        }
    }

    /// Gives a call the next sequence number, so that the cluster does not take it for a retry.
    fn numbered(&self, call: &Call) -> Call {
        Call { sequence: self.sequences.get(&call.process).map_or(1, |last| last + 1), ..call.clone() }
    }

    fn forward(&mut self, call: &Call, mutant: Option<&'a Mutant>) {
        self.send(call, Open::First(call.clone(), mutant));
    }

    fn send(&mut self, call: &Call, open: Open<'a>) {
        let call = self.numbered(call);
        self.sequences.insert(call.process, call.sequence);
        self.open.insert(call.process, open);
        self.calls.push((self.now(), call.clone()));
        self.cluster.call(call);
    }

    /// The outcome of a call in a new cluster that has got only the first `count` calls.
    fn ask_copy(&mut self, count: usize, call: &Call) -> Outcome {
        let question = (count, format!("{:?} {:?}", call.nodes, call.body));
        if let Some(outcome) = self.copied.get(&question) {
            return outcome.clone();
        }
        let mut copy = start_simulation(self.plan).unwrap();
        for (time, earlier) in &self.calls[..count] {
            while copy.poll(*time).is_some() {}
            copy.call(earlier.clone());
        }
        // An empty cluster needs some time to start.
        let start = if count == 0 { Time::ZERO + Duration::from_secs(1) } else { self.now() };
        while copy.poll(start).is_some() {}
        copy.call(self.numbered(call));
        loop {
            if let Some(Event::Completion { process, outcome }) = copy.poll(Time::MAX)
                && process == call.process
            {
                self.copied.insert(question, outcome.clone());
                return outcome;
            }
        }
    }

    /// Handles an outcome from the cluster. Returns the outcome for the client, unless the call runs again.
    fn complete(&mut self, process: u64, outcome: Outcome) -> Option<Outcome> {
        let (mut call, mutant) = match self.open.remove(&process).expect("the call is open") {
            Open::Again(first) => return Some(first),
            Open::First(call, mutant) => (call, mutant),
        };
        let key = format!("{:?}", call.body.get("key"));
        if matches!(outcome, Outcome::Ok(..)) && !call.read_only {
            self.last_writes.insert(key.clone(), call.body.clone());
        }
        let Some(mutant) = mutant else { return Some(outcome) };
        match (mutant.mutation, &outcome) {
            (Mutation::Denies, Outcome::Ok(..)) => return Some(aborted()),
            (Mutation::Repeats, Outcome::Ok(..)) => self.send(&call, Open::Again(outcome)),
            (
                Mutation::Trusts,
                Outcome::Mismatch(..) | Outcome::Fail(Reason { kind: ReasonKind::Declined, .. }),
            ) => {
                for (name, value) in self.last_writes.get(&key).into_iter().flatten() {
                    if let Some(field) = call.body.get_mut(name).filter(|_| name != "type") {
                        field.clone_from(value);
                    }
                }
                self.send(&call, Open::Again(Outcome::Ok(call.nodes[0], mutant.success.clone())));
            }
            _ => return Some(outcome),
        }
        None
    }
}

fn aborted() -> Outcome {
    Outcome::Fail(Reason {
        kind: ReasonKind::Aborted,
        text: RpcError::new(ErrorCode::Abort, "aborted").to_string(),
    })
}

impl World for MutantWorld<'_> {
    fn call(&mut self, call: Call) {
        self.asked.insert(call.process, call.body["type"].as_str().unwrap_or_default().to_owned());
        let Some(mutant) = self.mutant.filter(|mutant| call.body["type"] == mutant.request) else {
            return self.forward(&call, None);
        };
        self.requests += 1;
        if !(self.requests - 1).is_multiple_of(mutant.one_in) {
            return self.forward(&call, None);
        }
        let outcome = match mutant.mutation {
            Mutation::Ignores if !mutant.has_result() => Outcome::Ok(call.nodes[0], mutant.success.clone()),
            Mutation::Ignores => self.ask_copy(self.calls.len(), &call),
            Mutation::Forgets => self.ask_copy(0, &call),
            Mutation::Refuses => aborted(),
            Mutation::Repeats | Mutation::Denies | Mutation::Trusts => {
                return self.forward(&call, Some(mutant));
            }
        };
        self.replies.push_back((self.now() + LATENCY, Event::Completion { process: call.process, outcome }));
    }

    fn poll(&mut self, until: Time) -> Option<Event> {
        let event = self.next_event(until)?;
        if let Event::Completion { process, outcome } = &event {
            let request = self.asked.remove(process).expect("the call is open");
            *self.failures.entry(request).or_default() +=
                if matches!(outcome, Outcome::Fail(_) | Outcome::Info(_)) { 1 } else { -1 };
        }
        Some(event)
    }

    fn nodes(&self) -> &[NodeId] {
        self.cluster.nodes()
    }

    fn now(&self) -> Time {
        self.cluster.now()
    }

    fn call_limit(&self) -> Duration {
        self.cluster.call_limit()
    }

    fn inject(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError> {
        self.cluster.inject(id, disruption)
    }

    fn heal(&mut self, id: FaultId) -> Result<Impact, WorldError> {
        self.cluster.heal(id)
    }

    fn verify_healed(&mut self) -> Result<(), WorldError> {
        self.cluster.verify_healed()
    }

    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        self.cluster.end_warm_up()
    }

    fn running(&self) -> Vec<NodeId> {
        self.cluster.running()
    }

    fn breakpoints(&mut self) -> Result<&mut dyn Breakpoints, WorldError> {
        self.cluster.breakpoints()
    }

    fn instrumentation(&mut self) -> Result<&mut dyn Instrumentation, WorldError> {
        self.cluster.instrumentation()
    }

    fn inspection(&mut self) -> Result<&mut dyn Inspection, WorldError> {
        self.cluster.inspection()
    }
}

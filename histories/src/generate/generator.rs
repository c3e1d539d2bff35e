//! Simulates the clients of an object, and produces their history.

use std::time::Duration;

use rashomon_core::{History, Kind, Op, Process, Time, Value};

use super::config::{HistoryConfig, RandomNumbers, Violation};

/// The operation that a client invokes.
pub(super) struct Invocation {
    pub(super) f: &'static str,
    pub(super) value: Value,
    pub(super) key: Option<String>,
}

impl Invocation {
    /// Creates an invocation without a key.
    pub(super) fn new(f: &'static str, value: impl Into<Value>) -> Invocation {
        Invocation { f, value: value.into(), key: None }
    }
}

/// How an operation ends.
#[derive(Clone, Debug)]
pub(super) struct Outcome {
    kind: Kind,
    value: Value,
}

impl Outcome {
    pub(super) fn ok(value: impl Into<Value>) -> Outcome {
        Outcome { kind: Kind::Ok, value: value.into() }
    }

    /// The operation was refused and changed nothing.
    pub(super) fn fail(value: impl Into<Value>) -> Outcome {
        Outcome { kind: Kind::Fail, value: value.into() }
    }
}

/// An object to which operations are applied one at a time.
pub(super) trait Object {
    /// The next invocation of a client.
    fn next(&mut self, random: &mut RandomNumbers) -> Invocation;

    /// Whether this operation may never return.
    fn may_stay_open(&self, _op: &Op) -> bool {
        true
    }

    /// Applies an operation and returns its correct outcome.
    fn apply(&mut self, op: &Op) -> Outcome;

    /// Applies an operation that never returns.
    fn apply_without_answer(&mut self, op: &Op) {
        self.apply(op);
    }

    /// Tries to use this operation for the violation: gives it a wrong result, or lets it fail so that a
    /// later operation can show the violation. Returns `None`, without applying the operation, if it is
    /// unsuitable.
    fn violate(&mut self, _violation: Violation, _op: &Op) -> Option<Outcome> {
        None
    }
}

/// The state of a client.
enum Client {
    Idle,
    Invoked { invoke: Op, stays_open: bool },
    Applied { invoke: Op, outcome: Outcome },
}

/// Generates a history op by op. It keeps only the state of the object and the clients.
pub struct HistoryGenerator {
    config: HistoryConfig,
    object: Box<dyn Object>,
    violation: Option<Violation>,
    /// How many operations have shown the violation so far.
    shown: u64,
    /// How many operations should show the violation.
    times: u64,
    random: RandomNumbers,
    clients: Vec<Client>,
    busy: u64,
    processes: Vec<u64>,
    next_process: u64,
    invoked: u64,
    next_index: u64,
}

impl HistoryGenerator {
    pub(super) fn new(
        config: HistoryConfig,
        violation: Option<Violation>,
        object: Box<dyn Object>,
    ) -> HistoryGenerator {
        HistoryGenerator {
            config,
            object,
            violation,
            shown: 0,
            times: 1,
            random: RandomNumbers::new(config.seed),
            clients: (0..config.clients).map(|_| Client::Idle).collect(),
            busy: 0,
            processes: (0..config.clients).collect(),
            next_process: config.clients,
            invoked: 0,
            next_index: 0,
        }
    }

    /// The same history with `times` operations that show the violation, spread over its length.
    pub fn with_violations(mut self, times: u64) -> HistoryGenerator {
        self.times = times;
        self
    }

    /// The whole history.
    pub fn history(self) -> History {
        History::new(self.collect()).expect("each client has one operation at a time")
    }

    /// Whether the ops so far contain the violation, as often as requested. A history may be too short for
    /// it.
    pub fn has_violation(&self) -> bool {
        self.shown >= self.times
    }

    /// Whether the next violation is due: a single one at 95% of the length, several at equal distances.
    fn is_due(&self) -> bool {
        let (invoked, operations) = (u128::from(self.invoked), u128::from(self.config.operations));
        let (shown, times) = (u128::from(self.shown), u128::from(self.times));
        shown < times
            && match times {
                1 => invoked * 20 >= operations * 19,
                many => invoked * (many + 1) >= operations * (shown + 1),
            }
    }

    fn event(&mut self, op: Op, kind: Kind, value: Value) -> Op {
        let index = self.next_index;
        self.next_index += 1;
        Op { index, time: Time::ZERO + Duration::from_micros(index * 10), kind, value, ..op }
    }

    fn outcome(&mut self, invoke: &Op) -> Outcome {
        let due = self.violation.filter(|_| self.is_due());
        let Some(outcome) = due.and_then(|violation| self.object.violate(violation, invoke)) else {
            return self.object.apply(invoke);
        };
        self.shown += u64::from(outcome.kind == Kind::Ok);
        outcome
    }

    /// Advances a random client by one step. Returns the event, if the step has one.
    fn step(&mut self) -> Option<Op> {
        let client = self.random.below(self.config.clients) as usize;
        match std::mem::replace(&mut self.clients[client], Client::Idle) {
            Client::Idle if self.invoked < self.config.operations => {
                self.invoked += 1;
                self.busy += 1;
                let Invocation { f, value, key } = self.object.next(&mut self.random);
                let process = Process::Client(self.processes[client]);
                let invoke = Op { key, ..Op::new(process, Kind::Invoke, f, value.clone()) };
                let stays_open = self.random.below(1000) < self.config.open_per_mille
                    && self.object.may_stay_open(&invoke);
                self.clients[client] = Client::Invoked { invoke: invoke.clone(), stays_open };
                Some(self.event(invoke, Kind::Invoke, value))
            }
            Client::Idle => None,
            Client::Invoked { invoke, stays_open: true } => {
                if self.random.below(2) == 0 {
                    self.object.apply_without_answer(&invoke);
                }
                self.busy -= 1;
                self.processes[client] = self.next_process;
                self.next_process += 1;
                None
            }
            Client::Invoked { invoke, stays_open: false } => {
                let outcome = self.outcome(&invoke);
                self.clients[client] = Client::Applied { invoke, outcome };
                None
            }
            Client::Applied { invoke, outcome } => {
                self.busy -= 1;
                Some(self.event(invoke, outcome.kind, outcome.value))
            }
        }
    }
}

impl Iterator for HistoryGenerator {
    type Item = Op;

    fn next(&mut self) -> Option<Op> {
        while self.invoked < self.config.operations || self.busy > 0 {
            if let Some(op) = self.step() {
                return Some(op);
            }
        }
        None
    }
}

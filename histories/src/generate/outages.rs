//! Histories as a test with faults records them: at regular intervals, all open operations time out.

use std::time::Duration;

use rashomon_core::{History, Kind, Op, Process, Seed, Time};

use super::config::RandomNumbers;
use super::sequential::{Model, State};

const CLIENTS: u64 = 10;

/// The number of operations between two outages.
const INTERVAL: u64 = 200;

/// A rollback happens when this many operations are left, and undoes the `UNDONE` operations before it.
const AFTER_ROLLBACK: u64 = 50;
const UNDONE: u64 = 100;

/// A history of ten clients that use one object, with an outage after every 200 operations.
#[derive(Clone, Copy, Debug)]
pub struct Outages {
    /// The object that the clients use.
    pub model: Model,
    /// The number of operations.
    pub operations: u64,
    /// Whether the object returns to an older state near the end. Without that, the history is linearizable.
    /// With it, the history is not, unless operations that timed out can explain the older state.
    pub has_rollback: bool,
    /// The seed of all random choices.
    pub seed: Seed,
}

/// An operation that is open.
struct Call {
    invoke: Op,
    /// `None` until the operation takes effect.
    completion: Option<Op>,
}

impl Outages {
    /// Generates the history.
    pub fn history(self) -> History {
        let mut random = RandomNumbers::new(self.seed);
        let (mut state, mut saved) = (State::default(), State::default());
        let mut clients: Vec<(u64, Option<Call>)> = (0..CLIENTS).map(|process| (process, None)).collect();
        let mut next_process = CLIENTS;
        let mut events = Vec::new();
        let mut invoked = 0;
        while invoked < self.operations || clients.iter().any(|(_, call)| call.is_some()) {
            let (process, call) = &mut clients[random.below(CLIENTS) as usize];
            match call.take() {
                Some(Call { completion: Some(completion), .. }) => events.push(completion),
                Some(Call { invoke, completion: None }) => {
                    let completion = match state.apply(self.model, *process, &invoke.f, &invoke.value) {
                        Some(value) => Op { kind: Kind::Ok, value, ..invoke.clone() },
                        None => Op { kind: Kind::Fail, ..invoke.clone() },
                    };
                    *call = Some(Call { invoke, completion: Some(completion) });
                }
                None if invoked < self.operations => {
                    invoked += 1;
                    let (f, value) = state.choose(self.model, *process, invoked, &mut random);
                    let invoke = Op::new(Process::Client(*process), Kind::Invoke, f, value);
                    events.push(invoke.clone());
                    *call = Some(Call { invoke, completion: None });

                    let left = self.operations - invoked;
                    if left == AFTER_ROLLBACK + UNDONE {
                        saved.clone_from(&state);
                    } else if left == AFTER_ROLLBACK && self.has_rollback {
                        state.clone_from(&saved);
                    }
                    if invoked.is_multiple_of(INTERVAL) {
                        // A client continues as a new process, which could never release the lock. So the
                        // outage spares the holder.
                        for (process, call) in clients.iter_mut().filter(|(id, _)| !state.is_held_by(*id)) {
                            let Some(Call { invoke, .. }) = call.take() else { continue };
                            events.push(Op { kind: Kind::Info, ..invoke });
                            *process = next_process;
                            next_process += 1;
                        }
                    }
                }
                None => {}
            }
        }
        let numbered = |(op, index)| Op { index, time: Time::ZERO + Duration::from_micros(index), ..op };
        History::new(events.into_iter().zip(0..).map(numbered).collect())
            .expect("each client has one operation at a time")
    }
}

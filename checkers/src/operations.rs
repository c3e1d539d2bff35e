//! Records the operations on a concurrent object, and checks them against a [`Model`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rashomon_core::{History, Kind, Op, Process, Time, Value, Verdict};

use crate::model::{check_model, shown};
use crate::{Budget, Model, Report};

/// The memory that [`Operations::check`] may use.
const MAX_BYTES: usize = 2 << 30;

/// An operation whose times you measured yourself, in any unit. If one operation ends at the time when
/// another begins, they are concurrent.
#[derive(Clone, Debug)]
pub struct Operation<M: Model> {
    /// The thread or client. It only chooses the row in a drawing.
    pub process: usize,
    /// The operation with its arguments.
    pub input: M::Input,
    /// When it was called.
    pub invoked: u64,
    /// The return time and the output. If `None`, the operation may take effect at any later time, or never.
    pub returned: Option<(u64, M::Output)>,
}

/// The history of one concurrent object. Threads share it by reference, or it is collected from [`Operation`]
/// values.
///
/// Recording takes a lock before and after each operation. That synchronizes the threads, and so can hide
/// bugs that come from too weak a memory ordering.
#[derive(Debug)]
pub struct Operations<M: Model>(Mutex<Recorded<M>>);

#[derive(Debug)]
struct Recorded<M: Model> {
    /// The recorded operations. A failed operation is replaced by `None`, since it had no effect.
    list: Vec<Option<Operation<M>>>,
    /// The logical time of the last event.
    now: u64,
}

/// An operation that was invoked. If it is dropped, as after a timeout, it may take effect at any later time,
/// or never.
#[derive(Debug)]
#[must_use = "an operation without `ok` or `fail` is indeterminate"]
pub struct Call<'a, M: Model> {
    operations: &'a Operations<M>,
    position: usize,
}

impl<M: Model> Operations<M> {
    /// An empty history.
    pub fn new() -> Operations<M> {
        Operations::from_iter([])
    }

    /// Runs an operation, and records it.
    pub fn record(&self, process: usize, input: M::Input, run: impl FnOnce() -> M::Output) -> M::Output {
        let call = self.invoke(process, input);
        let output = run();
        call.ok(output.clone());
        output
    }

    /// Records that an operation begins now. This is for operations that are asynchronous, or may fail.
    pub fn invoke(&self, process: usize, input: M::Input) -> Call<'_, M> {
        let Recorded { list, now } = &mut *self.next_event();
        list.push(Some(Operation { process, input, invoked: *now, returned: None }));
        Call { operations: self, position: list.len() - 1 }
    }

    /// Checks whether the history is linearizable from `initial`, with 2 GB of memory and no time limit.
    pub fn check(&self, initial: M) -> Report {
        self.check_within(initial, &Budget::new(MAX_BYTES, &|| false))
    }

    /// Like [`check`](Self::check), with the given budget.
    pub fn check_within(&self, initial: M, budget: &Budget<'_>) -> Report {
        let list: Vec<Operation<M>> = self.next_event().list.iter().flatten().cloned().collect();
        let mut events = Vec::new();
        for (position, Operation { invoked, returned, .. }) in list.iter().enumerate() {
            let end = returned.as_ref().map(|(time, _)| *time);
            if end.is_some_and(|end| end < *invoked) {
                let reason = format!("operation {position} returns before it is invoked");
                return Report::new(History::default(), Verdict::unknown("linearizable", reason));
            }
            events.push((*invoked, Kind::Invoke, position));
            events.extend(end.map(|end| (end, Kind::Ok, position)));
        }
        events.sort_unstable();
        let mut processes: Vec<u64> = list.iter().map(|operation| operation.process as u64).collect();
        let stride = processes.iter().max().map_or(1, |last| last.saturating_add(1));
        let (mut ops, mut actions, mut open) = (Vec::new(), BTreeMap::new(), BTreeSet::new());
        for ((_, kind, position), index) in events.into_iter().zip(0..) {
            let (Operation { input, returned, .. }, process) = (&list[position], &mut processes[position]);
            let output = returned.as_ref().map(|(_, output)| output);
            if kind == Kind::Invoke {
                // As in Jepsen, a process with an open operation continues under a new number.
                while !open.insert(*process) {
                    *process = process.wrapping_add(stride);
                }
                actions.insert(index, (input.clone(), output.cloned()));
            } else {
                open.remove(process);
            }
            let value = output.filter(|_| kind == Kind::Ok).map_or(Value::Null, |output| shown(output));
            let op = Op::new(Process::Client(*process), kind, format!("{input:?}"), value);
            ops.push(Op { key: M::key(input), time: Time(index), ..op });
        }
        let history = History::new(ops).expect("each process has at most one open operation");
        let verdict = check_model("linearizable", initial, &history, actions, budget);
        Report::new(history, verdict)
    }

    fn next_event(&self) -> MutexGuard<'_, Recorded<M>> {
        let mut recorded = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recorded.now = recorded.now.saturating_add(1);
        recorded
    }
}

impl<M: Model> Default for Operations<M> {
    fn default() -> Operations<M> {
        Operations::new()
    }
}

impl<M: Model> FromIterator<Operation<M>> for Operations<M> {
    fn from_iter<I: IntoIterator<Item = Operation<M>>>(operations: I) -> Operations<M> {
        let list: Vec<_> = operations.into_iter().map(Some).collect();
        let end = |one: &Operation<M>| one.returned.as_ref().map_or(one.invoked, |(time, _)| *time);
        Operations(Mutex::new(Recorded { now: list.iter().flatten().map(end).max().unwrap_or(0), list }))
    }
}

impl<M: Model> Call<'_, M> {
    /// Records that the operation has returned.
    pub fn ok(self, output: M::Output) {
        let Recorded { list, now } = &mut *self.operations.next_event();
        if let Some(operation) = &mut list[self.position] {
            operation.returned = Some((*now, output));
        }
    }

    /// Records that the operation certainly had no effect.
    pub fn fail(self) {
        self.operations.next_event().list[self.position] = None;
    }
}

//! The transactions of a history: their processes, events and outcomes.

use std::fmt;

use rashomon_core::Kind;
use rustc_hash::FxHashMap;

use super::graph::{EdgeKinds, GraphBuilder};
use super::micro_ops::{MicroOp, MicroOps, Verb};

/// The process and the events of one transaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transaction {
    pub(crate) process: u64,
    pub(crate) invoke: u64,
    pub(crate) completion: Option<u64>,
}

impl fmt::Display for Transaction {
    /// Describes the transaction so that it can begin a sentence: `process 3's transaction (events 4-9)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {}'s transaction ({})", self.process, self.events())
    }
}

impl Transaction {
    /// The indices of its events, as text.
    pub(crate) fn events(&self) -> String {
        match self.completion {
            Some(completion) => format!("events {}-{completion}", self.invoke),
            None => format!("event {}", self.invoke),
        }
    }
}

/// A transaction as it is stored. There may be many millions, so it is small.
#[derive(Clone, Copy, Debug)]
struct Record {
    /// The process index in the low bits, and the outcome in the two highest bits.
    process: u32,
    invoke: u32,
    /// The index of the completion event, or `NO_EVENT` until the transaction completes.
    completion: u32,
}

const NO_EVENT: u32 = u32::MAX;
const OUTCOME_SHIFT: u32 = 30;
const PROCESS_MASK: u32 = (1 << OUTCOME_SHIFT) - 1;
const INFO: u32 = 0;
const OK: u32 = 1;
const FAIL: u32 = 2;

/// A process, and what it invoked last.
#[derive(Debug)]
struct ProcessState {
    id: u64,
    /// The transaction that the process has invoked and not yet completed.
    open: Option<u32>,
    f: String,
    micro_ops: Vec<MicroOp>,
}

/// All transactions of a history, numbered in the order of their invocations.
#[derive(Debug)]
pub(crate) struct Transactions {
    /// Whether the order of events is that of real time.
    has_real_time: bool,
    list: Vec<Record>,
    /// The index of each process in `processes`.
    indices: FxHashMap<u64, u32>,
    processes: Vec<ProcessState>,
}

impl Transactions {
    pub(crate) fn new(has_real_time: bool) -> Transactions {
        Transactions { has_real_time, list: Vec::new(), indices: FxHashMap::default(), processes: Vec::new() }
    }

    /// Reserves room for this many transactions. The operating system provides the memory only when it is
    /// first written to, so an estimate that is too high costs nothing. If there is no such room, the list
    /// grows as usual.
    pub(crate) fn reserve(&mut self, transactions: usize) {
        let _ = self.list.try_reserve_exact(transactions);
    }

    /// Whether the order of events is that of real time.
    pub(crate) fn has_real_time(&self) -> bool {
        self.has_real_time
    }

    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    pub(crate) fn numbers(&self) -> std::ops::Range<u32> {
        0..self.list.len() as u32
    }

    pub(crate) fn outcome(&self, transaction: u32) -> Kind {
        match self.list[transaction as usize].process >> OUTCOME_SHIFT {
            INFO => Kind::Info,
            OK => Kind::Ok,
            _ => Kind::Fail,
        }
    }

    /// The event that invoked a transaction.
    pub(crate) fn invocation(&self, transaction: u32) -> u32 {
        self.list[transaction as usize].invoke
    }

    /// The event with which a transaction completed, if it was ok.
    pub(crate) fn ok_completion(&self, transaction: u32) -> Option<u32> {
        let record = self.list[transaction as usize];
        (record.process >> OUTCOME_SHIFT == OK).then_some(record.completion)
    }

    pub(crate) fn get(&self, transaction: u32) -> Transaction {
        let record = self.list[transaction as usize];
        Transaction {
            process: self.processes[(record.process & PROCESS_MASK) as usize].id,
            invoke: record.invoke.into(),
            completion: (record.completion != NO_EVENT).then(|| record.completion.into()),
        }
    }

    /// The number of transactions with this outcome.
    pub(crate) fn count(&self, outcome: Kind) -> usize {
        self.numbers().filter(|transaction| self.outcome(*transaction) == outcome).count()
    }

    /// Adds an event. Returns the number of its transaction, and whether an ok completion has the micro-ops
    /// of the invocation. The error says why the event cannot follow those before it.
    pub(crate) fn add(
        &mut self,
        process: u64,
        f: &str,
        kind: Kind,
        event: u64,
        micro_ops: MicroOps<'_>,
    ) -> Result<(u32, bool), String> {
        let next = self.processes.len() as u32;
        let event = u32::try_from(event).ok().filter(|event| *event != NO_EVENT && next <= PROCESS_MASK);
        let event = event.ok_or("the history has too many events")?;
        let index = *self.indices.entry(process).or_insert_with(|| {
            let (f, micro_ops) = (String::new(), Vec::new());
            self.processes.push(ProcessState { id: process, open: None, f, micro_ops });
            next
        });
        let state = &mut self.processes[index as usize];
        if kind == Kind::Invoke {
            let transaction = self.list.len() as u32;
            if state.open.replace(transaction).is_some() {
                return Err(format!("process {process} invokes `{f}` while its last op is open"));
            }
            state.micro_ops.clear();
            state.micro_ops.extend_from_slice(micro_ops.list);
            f.clone_into(&mut state.f);
            self.list.push(Record { process: index, invoke: event, completion: NO_EVENT });
            return Ok((transaction, true));
        }
        let Some(transaction) = state.open.take() else {
            return Err(format!("process {process} completes `{f}` ({kind}) without invoking it"));
        };
        if state.f != f {
            return Err(format!("process {process} invoked `{}` and completes `{f}`", state.f));
        }
        let record = &mut self.list[transaction as usize];
        record.completion = event;
        record.process |= match kind {
            Kind::Ok => OK,
            Kind::Fail => FAIL,
            Kind::Invoke | Kind::Info => INFO,
        } << OUTCOME_SHIFT;
        let has_same = kind != Kind::Ok || matches(&state.micro_ops, micro_ops.list);
        if kind == Kind::Info {
            // A process is not reused after `info`, so free its buffers.
            (state.micro_ops, state.f) = (Vec::new(), String::new());
        }
        Ok((transaction, has_same))
    }

    /// For each transaction, the last earlier transaction of its process that ended ok.
    pub(crate) fn process_predecessors(&self) -> Vec<Option<u32>> {
        let mut last = vec![None; self.processes.len()];
        let mut predecessors = Vec::with_capacity(self.list.len());
        for (transaction, record) in (0..).zip(&self.list) {
            let last = &mut last[(record.process & PROCESS_MASK) as usize];
            predecessors.push(*last);
            if self.ok_completion(transaction).is_some() {
                *last = Some(transaction);
            }
        }
        predecessors
    }

    /// Adds the edges of process order and of real time between some of the transactions. A vertex is an
    /// index into `selected`, which is sorted.
    ///
    /// A transaction that ended precedes all transactions invoked later, which form a suffix of `selected`. A
    /// chain of auxiliary vertices, one per suffix, replaces these edges. So the number of edges is linear
    /// for any number of clients.
    pub(crate) fn add_order_edges(&self, selected: &[u32], graph: &mut GraphBuilder) {
        let record = |transaction: &u32| self.list[*transaction as usize];
        let mut last: FxHashMap<u32, u32> = FxHashMap::default();
        for (vertex, transaction) in (0..).zip(selected) {
            let process = record(transaction).process & PROCESS_MASK;
            if let Some(last) = last.get(&process) {
                graph.edge(*last, vertex, EdgeKinds::PROCESS);
            }
            if self.ok_completion(*transaction).is_some() {
                last.insert(process, vertex);
            }
        }
        if !self.has_real_time {
            return;
        }
        // For each transaction the first vertex that was invoked after it ended.
        let successors: Vec<Option<usize>> = (1..)
            .zip(selected)
            .map(|(next, transaction)| {
                let end = self.ok_completion(*transaction)?;
                let overlapping = selected[next..].partition_point(|other| record(other).invoke < end);
                (next + overlapping < selected.len()).then_some(next + overlapping)
            })
            .collect();
        let mut chain = vec![None; selected.len()];
        for successor in successors.iter().flatten() {
            chain[*successor] = Some(0);
        }
        let mut current = None;
        for (vertex, link) in (0..).zip(&mut chain) {
            if let Some(link) = link {
                *link = graph.auxiliary_vertex();
                if let Some(before) = current {
                    graph.edge(before, *link, EdgeKinds::AUXILIARY);
                }
                current = Some(*link);
            }
            if let Some(current) = current {
                graph.edge(current, vertex, EdgeKinds::AUXILIARY);
            }
        }
        for (vertex, successor) in (0..).zip(successors) {
            if let Some(link) = successor.and_then(|successor| chain[successor]) {
                graph.edge(vertex, link, EdgeKinds::REALTIME);
            }
        }
    }

    /// Approximate memory use.
    pub(crate) fn bytes(&self) -> usize {
        let process = size_of::<ProcessState>() + size_of::<(u64, u32)>();
        self.list.len() * size_of::<Record>() + self.processes.capacity() * process
    }
}

/// Whether a transaction completed with the micro-ops that it was invoked with, apart from what its reads
/// returned.
fn matches(invoked: &[MicroOp], completed: &[MicroOp]) -> bool {
    let same = |(invoked, completed): (&MicroOp, &MicroOp)| {
        (invoked.verb, invoked.key) == (completed.verb, completed.key)
            && (invoked.verb == Verb::Read || invoked.argument == completed.argument)
    };
    invoked.len() == completed.len() && invoked.iter().zip(completed).all(same)
}

//! The client threads of a run, their processes and their open operations.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use rashomon_core::generator::Invocation;
use rashomon_core::rpc::Body;
use rashomon_core::{NodeId, Outcome, Reason, Time, Value};
use rashomon_nemesis::Write;

/// The field of a reply that a process sends back with its next request for the same key.
const CONTEXT: &str = "context";
/// Maximum number of keys for which a process keeps a context. Workloads use far fewer at a time.
const MAX_CONTEXTS: usize = 1_000;

/// The client threads. The workload uses the first `concurrency` threads. The harness adds further threads
/// for its own reads.
pub(crate) struct ClientPool {
    threads: Vec<Thread>,
    /// Number of threads that the workload uses.
    concurrency: usize,
    /// The threads of the workload that have no open operation, in ascending order.
    free: Vec<usize>,
    /// The threads that have sent a request since they were last released.
    used: BTreeSet<usize>,
    /// The open operation of each process.
    open: BTreeMap<u64, Open>,
    next_process: u64,
}

/// An operation that has not ended.
#[derive(Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property of its own")]
pub(crate) struct Open {
    pub(crate) thread: usize,
    pub(crate) invocation: Invocation,
    /// The node that was asked first.
    pub(crate) first: NodeId,
    pub(crate) invoked: Time,
    pub(crate) is_read: bool,
    pub(crate) is_write: bool,
    pub(crate) is_recorded: bool,
    /// Whether it comes from another mix than the usual one.
    pub(crate) is_varied: bool,
    /// Whether a request that it could race with was answered while it was open.
    pub(crate) has_overlapped: bool,
    /// The error of an earlier attempt, if the client has retried the request.
    pub(crate) hidden_error: Option<Reason>,
}

impl Open {
    pub(crate) fn as_write(&self) -> Write<'_> {
        let key = self.invocation.key.as_deref().unwrap_or_default();
        Write { key, invoked: self.invoked, first: self.first }
    }
}

/// A client thread. As in Jepsen, it runs one logical *process* at a time, and gets a new process after an
/// operation with an unknown outcome, or after the loss of its client program.
struct Thread {
    process: u64,
    sequence: u64,
    home: NodeId,
    /// The last context that the process got for each key, the latest first.
    contexts: VecDeque<(Option<String>, Value)>,
}

impl Thread {
    fn new(process: u64, home: NodeId) -> Thread {
        Thread { process, sequence: 0, home, contexts: VecDeque::new() }
    }
}

impl ClientPool {
    /// One thread for each of these processes, with its preferred node.
    pub(crate) fn new(clients: impl Iterator<Item = (u64, NodeId)>) -> ClientPool {
        let threads: Vec<Thread> = clients.map(|(process, home)| Thread::new(process, home)).collect();
        ClientPool {
            concurrency: threads.len(),
            free: (0..threads.len()).collect(),
            used: BTreeSet::new(),
            open: BTreeMap::new(),
            next_process: threads.iter().map(|thread| thread.process + 1).max().unwrap_or(0),
            threads,
        }
    }

    pub(crate) fn concurrency(&self) -> usize {
        self.concurrency
    }

    pub(crate) fn free(&self) -> &[usize] {
        &self.free
    }

    /// Whether the workload has used this thread since it was last [released](Self::release).
    pub(crate) fn is_used(&self, thread: usize) -> bool {
        self.used.contains(&thread)
    }

    /// Ends the process of a free thread that will pause, and returns it.
    pub(crate) fn release(&mut self, thread: usize) -> u64 {
        let process = self.process(thread);
        self.used.remove(&thread);
        self.retire(thread);
        process
    }

    pub(crate) fn open_mut(&mut self) -> impl Iterator<Item = &mut Open> {
        self.open.values_mut()
    }

    /// Lets the workload use only these threads, and returns the others that were free.
    pub(crate) fn pause_except(&mut self, threads: &[usize]) -> Vec<usize> {
        self.free.extract_if(.., |free| !threads.contains(free)).collect()
    }

    pub(crate) fn resume(&mut self, paused: Vec<usize>) {
        self.free.extend(paused);
        self.free.sort_unstable();
    }

    pub(crate) fn process(&self, thread: usize) -> u64 {
        self.threads[thread].process
    }

    /// The node that a thread prefers.
    pub(crate) fn home(&self, thread: usize) -> NodeId {
        self.threads[thread].home
    }

    /// Whether no operation is open.
    pub(crate) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    pub(crate) fn record_hidden_error(&mut self, process: u64, reason: Reason) {
        if let Some(open) = self.open.get_mut(&process) {
            open.hidden_error = Some(reason);
        }
    }

    pub(crate) fn is_open(&self, process: u64) -> bool {
        self.open.contains_key(&process)
    }

    /// Whether a request of the workload that was sent in this span of time is still open.
    pub(crate) fn has_open_request(&self, sent: Range<Time>) -> bool {
        self.open.values().any(|open| open.thread < self.concurrency && sent.contains(&open.invoked))
    }

    pub(crate) fn is_busy(&self, thread: usize) -> bool {
        self.is_open(self.threads[thread].process)
    }

    pub(crate) fn open_processes(&self) -> Vec<u64> {
        self.open.keys().copied().collect()
    }

    pub(crate) fn new_process(&mut self) -> u64 {
        self.next_process += 1;
        self.next_process - 1
    }

    /// Adds a thread that the workload does not use.
    pub(crate) fn add_thread(&mut self, home: NodeId) -> usize {
        let process = self.new_process();
        self.threads.push(Thread::new(process, home));
        self.threads.len() - 1
    }

    /// Replaces the process of a thread by a new one.
    pub(crate) fn retire(&mut self, thread: usize) {
        assert!(!self.is_busy(thread), "thread {thread} gets a new process while its operation is open");
        self.threads[thread] = Thread::new(self.new_process(), self.home(thread));
    }

    /// Adds the thread's context to its next request. Returns its process and the sequence number.
    pub(crate) fn prepare(&mut self, thread: usize, invocation: &Invocation, body: &mut Body) -> (u64, u64) {
        let client = &mut self.threads[thread];
        client.sequence += 1;
        if let Some((_, context)) = client.contexts.iter().find(|(key, _)| *key == invocation.key) {
            body.insert(CONTEXT.to_owned(), context.clone());
        }
        (client.process, client.sequence)
    }

    pub(crate) fn begin(&mut self, process: u64, open: Open) {
        assert!(!self.is_open(process), "process {process} begins an operation while another is open");
        self.free.retain(|free| *free != open.thread);
        self.used.insert(open.thread);
        self.open.insert(process, open);
    }

    /// Ends the open operation of a process, and frees its thread.
    pub(crate) fn end(&mut self, process: u64, outcome: &Outcome) -> Open {
        let open = self.open.remove(&process).expect("a completion of an open op");
        if let Outcome::Ok(_, reply) = outcome
            && let Some(context) = reply.get(CONTEXT)
        {
            let contexts = &mut self.threads[open.thread].contexts;
            contexts.retain(|(key, _)| *key != open.invocation.key);
            contexts.push_front((open.invocation.key.clone(), context.clone()));
            contexts.truncate(MAX_CONTEXTS);
        }
        if open.thread < self.concurrency {
            let position = self.free.partition_point(|free| *free < open.thread);
            self.free.insert(position, open.thread);
        }
        open
    }
}

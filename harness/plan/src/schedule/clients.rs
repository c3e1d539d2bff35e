//! Clients that repeat the operations of a schedule.

use std::collections::{BTreeMap, VecDeque};

use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{NodeId, Op, Time, Value};
use rashomon_workloads::{Request, Workload};

use super::ScheduledOp;

/// A workload that repeats listed operations. The original workload turns them into requests.
pub(crate) struct ScheduledClients {
    inner: Box<dyn Workload>,
    /// The remaining operations of each thread, each with its time and its position in the list. The
    /// position orders the operations of a burst, which have the same time.
    threads: Vec<VecDeque<((Time, usize), Invocation)>>,
}

impl ScheduledClients {
    /// One thread for each client, in this order.
    pub(super) fn new(
        inner: Box<dyn Workload>,
        clients: &[(u64, NodeId)],
        ops: &[ScheduledOp],
    ) -> ScheduledClients {
        let places: BTreeMap<u64, usize> =
            clients.iter().enumerate().map(|(place, (process, _))| (*process, place)).collect();
        let mut threads = vec![VecDeque::new(); clients.len()];
        for (position, op) in ops.iter().enumerate() {
            let invocation = Invocation { node: Some(op.node), ..op.invocation.clone() };
            threads[places[&op.process]].push_back(((Time::ZERO + op.at, position), invocation));
        }
        ScheduledClients { inner, threads }
    }
}

impl Generator<Invocation> for ScheduledClients {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let next = |thread: &usize| self.threads[*thread].front().map(|(at, _)| (*at, *thread));
        match context.free.iter().filter_map(next).min() {
            Some(((at, _), thread)) if at <= context.now => {
                let (_, invocation) = self.threads[thread].pop_front().expect("it was there a moment ago");
                Next::Do(thread, self.inner.repeat(thread, invocation))
            }
            Some(((at, _), _)) => Next::Wait(Some(at)),
            // More faults may follow, so the run continues to its time limit.
            None => Next::Wait(None),
        }
    }

    fn update(&mut self, thread: usize, op: &Op) {
        self.inner.update(thread, op);
    }
}

impl Workload for ScheduledClients {
    fn request(&self, invocation: &Invocation) -> Request {
        self.inner.request(invocation)
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        self.inner.response(invocation, reply)
    }

    fn mismatch(&self, invocation: &Invocation) -> Option<Value> {
        self.inner.mismatch(invocation)
    }

    fn set_nodes(&mut self, serving: &dyn Fn(&str) -> Vec<NodeId>) {
        self.inner.set_nodes(serving);
    }

    fn shares_key(&self, one: &Invocation, other: &Invocation) -> bool {
        self.inner.shares_key(one, other)
    }

    fn is_pinned(&self, invocation: &Invocation) -> bool {
        self.inner.is_pinned(invocation)
    }

    fn may_retry(&self, invocation: &Invocation) -> bool {
        self.inner.may_retry(invocation)
    }

    /// None: the schedule contains the final reads of the original run.
    fn final_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }
}

//! The final reads: a healthy system returns every key through every node that should serve it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Cause, Fallback, Kind, NodeId, Op, Time};

use crate::interpreter::{Completed, Failure, Halt, Interpreter, Step, after};

/// The pause before a read that failed is repeated.
const RETRY: Duration = Duration::from_millis(100);
/// Time limit for successful reads, in recovery timeouts per key. A queue may never become empty.
const MAX_TIMEOUTS: u32 = 10;

/// The final reads through one node.
struct Reader {
    left: VecDeque<Invocation>,
    /// The node to ask first.
    node: NodeId,
    fallback: Fallback,
    /// When its next request is due; `None` while one is open, and at the end.
    due: Option<Time>,
    /// When a read last succeeded, or when the first began.
    last_ok: Time,
    /// The last completion, if it was not `ok`.
    failed: Option<Op>,
}

impl Interpreter<'_> {
    /// Reads every key through every node that serves it and was not `killed`, with one new process for each
    /// node. Returns how many reads succeeded.
    pub(crate) fn final_reads(&mut self, killed: &[NodeId]) -> Step<usize> {
        let mut readers = self.readers(killed);
        let (start, timeout) = (self.calm_from(), self.recovery.timeout());
        let (mut done, mut last_done) = (0, start);
        loop {
            let now = self.world.now();
            // With very many keys, reads that make progress go on after the timeout.
            let is_stuck = |reader: &Reader| {
                reader.failed.is_some() && now >= (start + timeout).max(reader.last_ok + timeout / 2)
            };
            for (thread, reader) in &mut readers {
                if reader.due.take_if(|due| *due <= now).is_some()
                    && !is_stuck(reader)
                    && now < last_done + timeout * MAX_TIMEOUTS
                {
                    let read = Invocation { node: Some(reader.node), ..reader.left[0].clone() };
                    self.call(*thread, read, reader.fallback)?;
                }
            }
            let due = readers.values().filter_map(|reader| reader.due).min();
            let is_over =
                due.is_none() && self.pool.is_idle() || now >= last_done + timeout * (MAX_TIMEOUTS + 1);
            if is_over || !self.crashed.is_empty() {
                break;
            }
            let Some(completed) = self.next_completion(due.unwrap_or(Time::MAX))? else { continue };
            let reader = readers.get_mut(&completed.thread).expect("only final reads are open now");
            if self.advance(reader, completed) {
                (done, last_done) = (done + 1, last_done.max(self.world.now()));
            }
        }
        self.drain()?;
        let missing: usize = readers.values().map(|reader| reader.left.len()).sum();
        let missing_text = format!("{missing} of {} final reads are missing", done + missing);
        for (thread, reader) in &readers {
            let Some(op) = &reader.failed else { continue };
            let (waited, home) = (op.time.since(reader.last_ok), self.pool.home(*thread));
            let text = format!(
                "`{}` through {home} kept failing for {:.0} s after {}{}; {missing_text}{}",
                op.f,
                waited.as_secs_f64(),
                after(killed),
                self.timeout_key(),
                self.evidence(&reader.left[0], op)
            );
            return Err(Failure::liveness("unreadable", waited, &text).shown_by(op).into());
        }
        if missing > 0 && self.crashed.is_empty() {
            self.problem(Cause::Budget, &format!("the time for final reads is over; {missing_text}"));
        }
        if missing > 0 { Err(Halt::Reported) } else { Ok(done) }
    }

    /// A reader for each node that serves final reads, by its thread.
    fn readers(&mut self, killed: &[NodeId]) -> BTreeMap<usize, Reader> {
        let reads = vec![self.clients.inner().final_reads(); self.plan.system.recovery.passes].concat();
        let (now, mut readers) = (self.world.now(), BTreeMap::new());
        for node in self.nodes.clone().into_iter().filter(|node| !killed.contains(node)) {
            let is_served = |read: &&Invocation| {
                self.router.serving(&self.clients.inner().request(read).body).contains(&node)
            };
            let left: VecDeque<Invocation> = reads.iter().filter(is_served).cloned().collect();
            if !left.is_empty() {
                let fallback = self.router.fallback(node);
                readers.insert(
                    self.pool.add_thread(node),
                    Reader { left, node, fallback, due: Some(now), last_ok: now, failed: None },
                );
            }
        }
        readers
    }

    /// Decides what a reader does after this completion. Returns whether it has finished a key with a
    /// success.
    fn advance(
        &self,
        reader: &mut Reader,
        Completed { invocation, op, is_malformed, .. }: Completed,
    ) -> bool {
        let (now, is_ok) = (self.world.now(), op.kind == Kind::Ok);
        // A program may answer with an error for a key that it has never stored.
        let is_unwritten = self.plan.system.kind.is_black_box() && self.writes.is_unwritten(op.key.as_ref());
        let next = self
            .clients
            .inner()
            .after_final(&invocation, &op)
            .filter(|_| is_ok || !(is_malformed || is_unwritten));
        let is_done = next.is_none();
        match next {
            Some(next) => reader.left[0] = next,
            None => drop(reader.left.pop_front()),
        }
        if is_ok || is_done {
            (reader.last_ok, reader.failed) = (now, None);
            reader.due = (!reader.left.is_empty()).then_some(now);
        } else {
            (reader.due, reader.failed) = (Some(now + RETRY), Some(op));
            if reader.fallback == Fallback::Always {
                // Not every failure makes a client go on to the next node.
                let servers = self.router.serving(&self.clients.inner().request(&invocation).body);
                reader.node = NodeId::starting_at(reader.node, &servers)[1 % servers.len()];
            }
        }
        is_ok && is_done
    }
}

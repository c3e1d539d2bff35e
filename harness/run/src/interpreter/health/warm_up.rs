//! The warm-up of a black-box system, before the first fault.
//!
//! A node that accepts connections may still be electing a leader, and a wrong system file makes every
//! request fail. So the run waits until requests succeed. Then it learns which nodes serve clients: a node
//! that does so now must do so at the end.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Fallback, Kind, NodeId, Time, Value};
use rashomon_results::{Note, NoteKind};

use crate::interpreter::{Completed, Interpreter, InterpreterError, Step, names};
use crate::progress::{Event, Phase};

/// The longest pause after a request that failed.
const MAX_PAUSE: Duration = Duration::from_millis(640);
/// Number of successes without a write attempt after which a workload is considered read-only.
const READS: u64 = 30;
/// Number of attempts before concluding that a node does not serve reads itself, and the pause between
/// attempts.
const TRIES: usize = 3;
const PAUSE: Duration = Duration::from_millis(250);

impl Interpreter<'_> {
    pub(crate) fn warm_up(&mut self) -> Step {
        if self.plan.system.kind.is_black_box() {
            self.observer.event(&Event::Phase(Phase::WarmingUp));
            if self.is_by_hand {
                self.observation.trust_one_write();
                self.await_first_read()?;
            } else {
                self.start_service()?;
            }
            self.adapt_recovery_timeout();
            self.learn_fallbacks()?;
        } else if self.is_by_hand {
            self.await_first_read()?;
        }
        Ok(())
    }

    /// Runs one operation at a time until a write succeeds. If only reads do, the verdict will say that.
    pub(crate) fn await_first_write(&mut self) -> Step {
        let timeout = self.recovery.timeout();
        let (end, mut pause, mut evidence) = (self.world.now() + timeout, MAX_PAUSE / 64, String::new());
        while self.writes.nodes().is_empty()
            && (self.writes.is_tried() || self.record.totals.ok < READS)
            && self.record.checks.is_empty()
            && !self.record.has_failed
            && self.world.now() < end
        {
            self.run_clients_until(timeout, &|run| !run.pool.is_idle())?;
            for Completed { invocation, op, .. } in self.await_open()? {
                let Some(error) = &op.error else { continue };
                if pause == MAX_PAUSE / 2 {
                    self.observer
                        .event(&Event::Problem(&format!("`{}` does not succeed yet: {error}", op.f)));
                }
                self.idle(pause)?;
                (pause, evidence) = (MAX_PAUSE.min(pause * 2), self.evidence(&invocation, &op));
            }
        }
        if self.record.totals.ok > 0 || !self.record.checks.is_empty() || self.record.has_failed {
            return Ok(());
        }
        let (tries, evidence) = (self.record.totals.ops, evidence.replace('\n', "\n  "));
        let text = format!(
            "no request succeeded before the first fault, in {tries} tries over {timeout:?}{}. The last one:{evidence}",
            self.timeout_key()
        );
        Err(InterpreterError::NoService(text).into())
    }

    /// Sends a read to each node alone, to see whether it serves the read itself, refers to another node, or
    /// does neither.
    fn learn_fallbacks(&mut self) -> Step {
        let reads = self.clients.inner().final_reads();
        let read = reads.iter().find(|read| self.writes.has_key(read.key.as_ref())).or(reads.first());
        let servers = read
            .map(|read| self.router.serving(&self.clients.inner().request(read).body))
            .unwrap_or_default();
        let Some(read) = read.filter(|_| servers.len() > 1) else { return Ok(()) };
        let mut others = self.unserved(read, &servers, Fallback::Never)?;
        for _ in 1..TRIES {
            self.idle(if others.is_empty() { Duration::ZERO } else { PAUSE })?;
            others = self.unserved(read, &others, Fallback::Never)?;
        }
        let mut exempt = self.unserved(read, &others, Fallback::Redirect)?;
        // Leaders change, so any node may later behave as the current followers do.
        let usual = if others.len() > exempt.len() { Fallback::Redirect } else { Fallback::Never };
        if !exempt.is_empty() {
            let text = format!(
                "before any fault, {} neither served a `{}` nor referred it to another node, so the final reads do not require that",
                names(&exempt),
                read.f
            );
            self.record.notes.push(Note::new(NoteKind::NodesDoNotServe, text));
            // Only a node that fails for every key has another role. Otherwise these are followers, or have
            // other shards.
            let mut has_own_role = others.len() + 1 < servers.len();
            for read in reads.iter().take(TRIES * 2) {
                has_own_role = has_own_role && self.unserved(read, &servers, usual)? == exempt;
            }
            if !has_own_role {
                exempt.clone_from(&servers);
            }
        }
        let fallback = |node: &NodeId| (*node, if exempt.contains(node) { Fallback::Always } else { usual });
        self.router.set_fallbacks(servers.iter().map(fallback).collect());
        Ok(())
    }

    /// Sends a read to each of these nodes, and returns those for which it fails.
    fn unserved(&mut self, read: &Invocation, nodes: &[NodeId], fallback: Fallback) -> Step<Vec<NodeId>> {
        // A checker would mistake this read for a final read. But a read with an effect, such as a dequeue,
        // must be recorded, as an ordinary operation.
        self.is_recording = !self.clients.inner().request(read).read_only;
        let value = if self.is_recording && read.value == "final" { Value::Null } else { read.value.clone() };
        for node in nodes {
            let thread = self.pool.add_thread(*node);
            self.call(
                thread,
                Invocation { node: Some(*node), value: value.clone(), ..read.clone() },
                fallback,
            )?;
        }
        self.is_recording = true;
        let failed = self.await_open()?.into_iter().filter(|completed| completed.op.kind != Kind::Ok);
        let mut nodes: Vec<NodeId> = failed.map(|completed| self.pool.home(completed.thread)).collect();
        nodes.sort_unstable();
        Ok(nodes)
    }

    /// Waits for the end of all open operations. A client program that starts can take longer than their
    /// deadline.
    fn await_open(&mut self) -> Step<Vec<Completed>> {
        let mut completed = Vec::new();
        while !self.pool.is_idle() {
            completed.extend(self.next_completion(Time::MAX)?);
        }
        Ok(completed)
    }
}

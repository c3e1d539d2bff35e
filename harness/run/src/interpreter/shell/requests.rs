//! Sends the requests of a shell, and chooses their nodes.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Fallback, NodeId};

use super::{Shell, Stop};
use crate::interpreter::shell::language::{Destination, Request, shows};
use crate::interpreter::{Halt, Interpreter, TICK, names};

/// How long `until` repeats a request.
const UNTIL: Duration = Duration::from_secs(30);

impl Interpreter<'_> {
    pub(super) fn send(&mut self, request: &Request, shell: &mut Shell) -> Result<(), Stop> {
        let Some(text) = &request.until else {
            for _ in 0..request.times {
                self.send_once(request, shell)?.iter().for_each(|(_, shown)| shell.console.print(shown));
            }
            return Ok(());
        };
        let (end, mut previous) = (self.world.now() + UNTIL, String::new());
        loop {
            let results = self.send_once(request, shell)?;
            let is_shown = results.iter().any(|(result, _)| shows(result, text));
            if is_shown || self.world.now() >= end {
                for (_, shown) in &results {
                    shell.console.print(shown);
                }
                let timed_out = || Stop::TimedOut(format!("no result showed `{text}` within {UNTIL:?}"));
                return if is_shown { Ok(()) } else { Err(timed_out()) };
            }
            // Short results show the progress.
            if let [(result, shown)] = &results[..]
                && std::mem::replace(&mut previous, result.clone()) != *result
                && !result.contains('\n')
            {
                shell.console.print(shown);
            }
            self.await_shell(shell, TICK, |_| false)?;
        }
    }

    /// Sends a request to each of its destinations. Returns the results, unless it runs in the background.
    fn send_once(&mut self, request: &Request, shell: &mut Shell) -> Result<Vec<(String, String)>, Stop> {
        let (mut results, unsent) = (Vec::new(), shell.language.invocation(request, false)?);
        for node in self.destinations(request.destination, &unsent, shell)? {
            self.await_shell(shell, Duration::MAX, |run| !run.pool.free().is_empty())?;
            // A client has one request at a time, so another one steps in.
            let thread = if self.pool.is_busy(shell.client) { self.pool.free()[0] } else { shell.client };
            let mut invocation =
                Invocation { node: Some(node), ..shell.language.invocation(request, false)? };
            self.clients.inner_mut().adopt(thread, &mut invocation)?;
            shell.language.invocation(request, true)?;
            let fallback = if request.destination.is_some() { Fallback::Redirect } else { Fallback::Always };
            shell.open.insert(thread, (self.world.now(), shell.line.clone()));
            self.call(thread, invocation, fallback).map_err(Halt::from)?;
            while !request.is_background && self.pool.is_busy(thread) {
                results.extend(self.poll_shell(shell, Some(thread))?);
            }
        }
        Ok(results)
    }

    /// The node to ask first. A request about a node itself goes to every such node, unless it names one.
    fn destinations(
        &mut self,
        named: Option<Destination>,
        invocation: &Invocation,
        shell: &mut Shell,
    ) -> Result<Vec<NodeId>, Stop> {
        let serving = self.router.serving(&self.clients.inner().request(invocation).body);
        let node = match named {
            None if self.clients.inner().is_pinned(invocation) => return Ok(serving),
            None => self.best_of(&serving, shell.client),
            Some(Destination::Node(node)) => node,
            Some(Destination::Target) => {
                shell.target.ok_or_else(|| "no fault has hit a node yet".to_owned())?
            }
            Some(Destination::Leader) => self.await_leader(shell)?,
            Some(Destination::Follower) => {
                let leader = self.await_leader(shell)?;
                let others: Vec<NodeId> = serving.iter().copied().filter(|node| *node != leader).collect();
                if others.is_empty() {
                    return Err(format!("only the leader serves `{}`", invocation.f).into());
                }
                self.best_of(&others, shell.client)
            }
        };
        if !serving.contains(&node) {
            return Err(
                format!("{node} does not serve `{}`; ask one of {}", invocation.f, names(&serving)).into()
            );
        }
        Ok(vec![node])
    }

    /// One of the nodes that reach most others. Each client keeps its own. The first client starts at the
    /// last node, which is rarely the first leader, so that a redirect can show the leader of a program.
    fn best_of(&self, nodes: &[NodeId], thread: usize) -> NodeId {
        let running = self.world.running();
        let reach = |node: &NodeId| running.contains(node).then(|| self.faults.reach(*node));
        let most = nodes.iter().map(reach).max().flatten();
        let best: Vec<NodeId> = nodes.iter().rev().copied().filter(|node| reach(node) == most).collect();
        best[thread % best.len()]
    }
}

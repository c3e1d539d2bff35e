//! Sends the requests of a shell, and chooses their nodes.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Fallback, NodeId};

use super::{Shell, Stop};
use crate::interpreter::faults::separate;
use crate::interpreter::shell::language::{Destination, Request, RequestResult};
use crate::interpreter::{Interpreter, TICK, names, serving};

/// How long `until` repeats a request.
const UNTIL: Duration = Duration::from_secs(30);

impl Shell {
    pub(super) fn send(&mut self, run: &mut Interpreter<'_>, request: &Request) -> Result<(), Stop> {
        let Some(text) = &request.until else {
            for _ in 0..request.times {
                self.send_once(run, request)?.iter().for_each(|result| self.print(&result.shown));
            }
            return Ok(());
        };
        let end = run.deadline(run.now(), UNTIL);
        let mut previous = String::new();
        loop {
            let results = self.send_once(run, request)?;
            let is_shown = results.iter().any(|result| result.shows(text));
            if is_shown || end.has_passed(run.now()) {
                for result in &results {
                    self.print(&result.shown);
                }
                let timed_out = || Stop::TimedOut(format!("no result showed `{text}` within {UNTIL:?}"));
                return if is_shown { Ok(()) } else { Err(timed_out()) };
            }
            // Short results show the progress.
            if let [result] = &results[..]
                && std::mem::replace(&mut previous, result.text.clone()) != result.text
                && !result.text.contains('\n')
            {
                self.print(&result.shown);
            }
            self.wait(run, TICK, |_| false)?;
        }
    }

    /// Sends a request to each of its destinations. Returns the results, unless it runs in the background.
    fn send_once(
        &mut self,
        run: &mut Interpreter<'_>,
        request: &Request,
    ) -> Result<Vec<RequestResult>, Stop> {
        let mut results = Vec::new();
        let unsent = self.language.invocation(request, false)?;
        for node in self.destinations(run, request.destination, &unsent)? {
            self.wait(run, Duration::MAX, |run| !run.idle_clients().is_empty())?;
            // A client has only one request open at a time. If the current client is busy, use an idle one.
            let thread =
                if run.idle_clients().contains(&self.client) { self.client } else { run.idle_clients()[0] };
            let mut invocation = Invocation { node: Some(node), ..self.language.invocation(request, false)? };
            run.adopt(thread, &mut invocation)?;
            self.language.invocation(request, true)?;
            let fallback = if request.destination.is_some() { Fallback::Redirect } else { Fallback::Always };
            self.open.insert(thread, (run.now(), self.line.clone()));
            run.invoke(thread, invocation, fallback)?;
            while !request.is_background && !run.idle_clients().contains(&thread) {
                results.extend(self.poll(run, Some(thread))?);
            }
        }
        Ok(results)
    }

    /// The nodes to send a request to. That is usually one node. A request about a node's own state goes to
    /// every node that serves it, unless the user has `named` one.
    fn destinations(
        &mut self,
        run: &mut Interpreter<'_>,
        named: Option<Destination>,
        invocation: &Invocation,
    ) -> Result<Vec<NodeId>, Stop> {
        let serving = serving(run.roles(), &run.workload().request(invocation).body);
        let node = match named {
            None if run.workload().is_pinned(invocation) => return Ok(serving),
            None => best_of(run, &serving, self.client),
            Some(Destination::Node(node)) => node,
            Some(Destination::Target) => {
                self.target.ok_or_else(|| "no fault has hit a node yet".to_owned())?
            }
            Some(Destination::Leader) => self.await_leader(run)?,
            Some(Destination::Follower) => {
                let leader = self.await_leader(run)?;
                let others: Vec<NodeId> = serving.iter().copied().filter(|node| *node != leader).collect();
                if others.is_empty() {
                    return Err(format!("only the leader serves `{}`", invocation.f).into());
                }
                best_of(run, &others, self.client)
            }
        };
        if !serving.contains(&node) {
            return Err(
                format!("{node} does not serve `{}`; ask one of {}", invocation.f, names(&serving)).into()
            );
        }
        Ok(vec![node])
    }
}

/// Chooses one of the best connected `nodes`, and the same one each time for a given client.
///
/// The first client gets the last node, which is rarely the first leader. Its redirect then reveals the
/// leader of a program.
fn best_of(run: &Interpreter<'_>, nodes: &[NodeId], thread: usize) -> NodeId {
    let running = run.world().running();
    let reach = |node: &NodeId| running.contains(node).then(|| reach(run, *node));
    let most = nodes.iter().map(reach).max().flatten();
    let best: Vec<NodeId> = nodes.iter().rev().copied().filter(|node| reach(node) == most).collect();
    best[thread % best.len()]
}

/// How well connected a node is: whether clients reach it, and how many nodes it reaches. Pairs are compared
/// in that order.
fn reach(run: &Interpreter<'_>, node: NodeId) -> (bool, usize) {
    let faults = run.active_faults();
    let reaches = |other: &&NodeId| !separate(faults, node, **other) && !separate(faults, **other, node);
    (reaches(&&NodeId::CLIENTS), run.nodes().iter().filter(reaches).count())
}

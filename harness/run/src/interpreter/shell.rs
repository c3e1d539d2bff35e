//! Carries out the commands of a [shell](crate::shell), in place of the workload's generator and the nemesis.
//!
//! The interpreter goes on handling events while it waits for a line, so invariants and crashes are seen at once.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{
    Cause, Cluster, Disruption, Downtime, Event, Fallback, Fault, FaultId, Kind, NodeId, Outcome, Target,
    Time, Value,
};
use rashomon_results::terminal::{Align, Table};
use rashomon_results::{Ended, Note, NoteKind, counted, disruption};

use super::{Completed, Faults, Halt, Interpreter, Step, TICK, names};
use crate::nemesis::FaultCommand;
use crate::shell::{Command, Console, Destination, Input, Language, Request, describe, shows};

/// The interval at which the shell looks for a line, or for the end of what it waits for.
const POLL: Duration = Duration::from_millis(10);
/// How long `until` repeats a request.
const UNTIL: Duration = Duration::from_secs(30);
/// How long a command waits for a leader.
const ELECTION: Duration = Duration::from_secs(10);
/// Requests to a reference system get this multiple of the usual timeouts, and so outlast an election.
const TIMEOUTS: u32 = 3;
/// A longer pause of a person becomes a `sleep` in the script.
const PAUSE: Duration = Duration::from_millis(100);

/// The state of a shell.
pub(crate) struct Shell {
    console: Box<dyn Console>,
    language: Language,
    /// The thread of the current client.
    client: usize,
    /// When the open request of each thread began, and its line.
    open: BTreeMap<usize, (Time, String)>,
    /// A node that the last fault hit.
    target: Option<NodeId>,
    line: String,
    /// The lines so far, as a script.
    pub(crate) script: String,
}

impl Shell {
    pub(crate) fn new(console: Box<dyn Console>, language: Language) -> Shell {
        let (open, line, script) = Default::default();
        Shell { console, language, client: 0, open, target: None, line, script }
    }
}

/// Why a command did not do what it says.
enum Stop {
    /// The command is wrong, or not possible now.
    Refused(String),
    /// What it waited for did not happen.
    TimedOut(String),
    Halt(Halt),
}

impl From<String> for Stop {
    fn from(reason: String) -> Stop {
        Stop::Refused(reason)
    }
}

impl From<Halt> for Stop {
    fn from(halt: Halt) -> Stop {
        Stop::Halt(halt)
    }
}

impl Interpreter<'_> {
    /// Waits until the empty cluster serves. Unlike the usual warm-up, this stores nothing.
    pub(super) fn await_first_read(&mut self) -> Step {
        let end = self.world.now() + self.recovery.timeout();
        let workload = self.clients.inner();
        let read = workload.final_reads().first().map(|read| workload.request(read).body);
        while let Some(body) = read.clone().filter(|_| self.world.now() < end && self.crashed.is_empty()) {
            // A program may answer with an error for a key that it has never stored, so the run goes on anyway.
            if matches!(
                self.request(self.router.serving(&body), body)?,
                Outcome::Ok(..) | Outcome::Mismatch(..)
            ) {
                break;
            }
            self.idle(TICK)?;
        }
        self.writes.expect_writes();
        Ok(())
    }

    /// Runs commands until there are no more.
    pub(super) fn run_shell(&mut self, shell: &mut Shell) -> Step {
        let is_program = self.plan.system.kind.is_program();
        self.world.scale_timeouts(if is_program { 1 } else { TIMEOUTS });
        shell.console.open(shell.language.commands(), shell.language.arguments(self.plan));
        let (is_interactive, mut number, mut refused) = (shell.console.is_interactive(), 0, Vec::new());
        while let Some(line) = self.read_line(shell)? {
            number += 1;
            let place = if is_interactive { String::new() } else { format!("line {number}: ") };
            let result = match shell.language.parse(&line, self.plan) {
                Ok(Command::Quit) => break,
                Ok(command) => {
                    shell.line = line;
                    self.execute(command, shell)
                }
                Err(reason) => Err(Stop::Refused(reason)),
            };
            match result {
                Ok(()) => {}
                Err(Stop::Refused(reason)) => {
                    refused.push(number.to_string());
                    shell.console.print(&format!("error: {place}{reason}"));
                    continue;
                }
                Err(Stop::TimedOut(reason)) if is_interactive => {
                    shell.console.print(&format!("error: {reason}"))
                }
                Err(Stop::TimedOut(reason)) => self.problem(Cause::Vacuous, &format!("{place}{reason}")),
                Err(Stop::Halt(Halt::Ended(Ended::Interrupted))) if is_interactive => {
                    self.interrupted.store(false, Ordering::Relaxed);
                    shell.console.print("cancelled");
                }
                Err(Stop::Halt(halt)) => return Err(halt),
            }
            let _ = writeln!(shell.script, "{}", shell.line);
        }
        self.await_shell(shell, Duration::MAX, |run| run.pool.is_idle())?;
        if !is_interactive && !refused.is_empty() {
            let lines = counted(refused.len() as u64, "line", "lines");
            let text =
                format!("errors made the shell skip {lines} of the script: {:.200}", refused.join(", "));
            self.record.notes.push(Note::new(NoteKind::SkippedLines, text));
        }
        Err(Halt::Ended(Ended::Shell))
    }

    fn read_line(&mut self, shell: &mut Shell) -> Step<Option<String>> {
        let start = self.world.now();
        loop {
            match shell.console.read() {
                Input::Pending => drop(self.poll_shell(shell, None)?),
                Input::End => return Ok(None),
                Input::Line(line) => {
                    let pause = self.world.now().since(start);
                    if pause > PAUSE && !shell.script.is_empty() {
                        let _ = writeln!(shell.script, "sleep {}ms", pause.as_millis());
                    }
                    return Ok(Some(line));
                }
            }
        }
    }

    /// Handles the next event. Returns the result of the `awaited` thread, and prints that of any other.
    fn poll_shell(&mut self, shell: &mut Shell, awaited: Option<usize>) -> Step<Option<(String, String)>> {
        if self.crashed.len() == self.nodes.len() {
            return Err(Halt::Ended(Ended::Crashed));
        }
        self.nemesis(self.world.now())?;
        self.check_interruption()?;
        self.tick()?;
        let Some(event) = self.world.poll(self.world.now() + POLL) else { return Ok(None) };
        let reply = match &event {
            Event::Completion { outcome: Outcome::Ok(_, reply), .. } => Some(reply.clone()),
            _ => None,
        };
        let Some(Completed { thread, invocation, op, .. }) = self.handle_event(event)? else {
            return Ok(None);
        };
        let Some((invoked, line)) = shell.open.remove(&thread) else { return Ok(None) };
        let request = self.clients.inner().request(&invocation);
        // The final reads must not ask for a key that the system refuses.
        if let (Some(keys), Some(Value::String(key))) =
            (self.clients.inner_mut().keys(), request.body.get("key"))
            && op.kind != Kind::Fail
        {
            keys.adopt(key);
        }
        let result = describe(&op, reply, op.time.since(invoked));
        if awaited == Some(thread) {
            return Ok(Some(result));
        }
        shell.console.print(&format!("[{}] {}", line.trim_end_matches([' ', '&']), result.1));
        Ok(None)
    }

    /// Handles events until `is_done`, or returns false after `timeout`.
    fn await_shell(
        &mut self,
        shell: &mut Shell,
        timeout: Duration,
        is_done: impl Fn(&Self) -> bool,
    ) -> Step<bool> {
        let start = self.world.now();
        while !is_done(self) {
            if self.world.now().since(start) >= timeout {
                return Ok(false);
            }
            self.poll_shell(shell, None)?;
        }
        Ok(true)
    }

    fn execute(&mut self, command: Command, shell: &mut Shell) -> Result<(), Stop> {
        match command {
            Command::Nothing | Command::Quit => {}
            Command::Request(request) => self.send(&request, shell)?,
            Command::Fault(fault) => self.inject_typed(fault, shell)?,
            Command::Heal(number) => self.heal_typed(number.map(FaultId), shell)?,
            Command::Status => shell.console.print(&self.status(shell.console.width())),
            Command::Sleep(time) => drop(self.await_shell(shell, time, |_| false)?),
            Command::Client(thread) => shell.client = thread,
            Command::Wait => drop(self.await_shell(shell, Duration::MAX, |run| run.pool.is_idle())?),
            Command::Help(name) => {
                let text = shell.language.help(name.as_deref(), self.plan, shell.console.width())?;
                shell.console.print(&text);
            }
        }
        Ok(())
    }

    fn send(&mut self, request: &Request, shell: &mut Shell) -> Result<(), Stop> {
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
                results.iter().for_each(|(_, shown)| shell.console.print(shown));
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

    /// One of the nodes that reach most others. Each client keeps its own. The first client starts at the last
    /// node, which is rarely the first leader, so that a redirect can show the leader of a program.
    fn best_of(&self, nodes: &[NodeId], thread: usize) -> NodeId {
        let running = self.world.running();
        let reach = |node: &NodeId| running.contains(node).then(|| self.faults.reach(*node));
        let most = nodes.iter().map(reach).max().flatten();
        let best: Vec<NodeId> = nodes.iter().rev().copied().filter(|node| reach(node) == most).collect();
        best[thread % best.len()]
    }

    /// The leader of the latest term, if it runs.
    fn running_leader(&self) -> Option<NodeId> {
        self.faults.leader(&self.nodes).filter(|leader| self.world.running().contains(leader))
    }

    fn await_leader(&mut self, shell: &mut Shell) -> Result<NodeId, Stop> {
        let is_black_box = self.plan.system.kind.is_black_box();
        if self.plan.system.leads.is_none() && !is_black_box {
            return Err(format!("{} does not report a leader; name a node", self.plan.system.name).into());
        }
        self.await_shell(shell, ELECTION, |run| run.running_leader().is_some())?;
        let hint = if is_black_box { "; a write may show it" } else { "" };
        self.running_leader()
            .ok_or_else(|| Stop::TimedOut(format!("no leader was seen within {ELECTION:?}{hint}")))
    }

    fn inject_typed(&mut self, fault: Fault, shell: &mut Shell) -> Result<(), Stop> {
        if matches!(fault.target(), Some(Target::Leader | Target::Follower)) {
            self.await_leader(shell)?;
        }
        let (running, leader, id) =
            (&self.world.running(), self.running_leader(), self.faults.unused_id().max(FaultId(1)));
        let cluster =
            Cluster { nodes: &self.nodes, roles: self.router.roles(), running, leader, source: None };
        let disruption = fault.resolve(&cluster, &mut self.rng);
        let command = disruption.and_then(|disruption| {
            self.faults.admit(FaultCommand::Inject { id, fault: fault.clone(), disruption }, self.world)
        });
        let Some(command @ FaultCommand::Inject { .. }) = command else {
            return Err("the fault finds nothing to hit: its nodes are down, paused or spared"
                .to_owned()
                .into());
        };
        self.carry_out(command).map_err(Halt::from)?;
        shell.target = self.faults.target(id).or(shell.target);
        if fault.kind().spec().downtime == Downtime::Restart {
            shell.console.print(&self.faults.describe(id));
            return self.end_faults(&[id], shell);
        }
        shell.console.print(&format!("fault {}: {}", id.0, self.faults.describe(id)));
        Ok(())
    }

    fn heal_typed(&mut self, id: Option<FaultId>, shell: &mut Shell) -> Result<(), Stop> {
        let mut ids = self.faults.active();
        if let Some(id) = id.filter(|id| !ids.contains(id)) {
            return Err(format!("fault {} is not active; see `status`", id.0).into());
        }
        ids.retain(|active| id.is_none_or(|id| id == *active));
        let healed: Vec<String> =
            ids.iter().map(|id| format!("healed: {}", self.faults.describe(*id))).collect();
        self.end_faults(&ids, shell)?;
        shell.console.print(&if ids.is_empty() {
            "no fault is active".to_owned()
        } else {
            healed.join("\n")
        });
        Ok(())
    }

    /// Heals faults, and waits until their nodes have started again.
    fn end_faults(&mut self, ids: &[FaultId], shell: &mut Shell) -> Result<(), Stop> {
        for &id in ids {
            if let Some(command) = self.faults.admit(FaultCommand::Heal { id }, self.world) {
                self.carry_out(command).map_err(Halt::from)?;
            }
        }
        let timeout = self.recovery.timeout();
        let is_over = |run: &Self| {
            let (active, ready) = (run.faults.active(), run.world.ready().len());
            let expected = if active.is_empty() {
                run.nodes.len() - run.crashed.len()
            } else {
                run.world.running().len()
            };
            !ids.iter().any(|id| active.contains(id)) && ready >= expected
        };
        if self.await_shell(shell, timeout, is_over)? {
            return Ok(());
        }
        Err(Stop::TimedOut(format!("the nodes were not back within {timeout:?}")))
    }

    fn status(&self, width: usize) -> String {
        let (running, ready, leader) = (self.world.running(), self.world.ready(), self.running_leader());
        let mut table = Table::new(&["node", "role", "state"].map(|name| (name, Align::Left)));
        for (role, nodes) in self.router.roles().iter() {
            for node in nodes {
                let state = match node {
                    _ if self.crashed.contains(node) => "crashed",
                    _ if leader == Some(*node) => "running, leader",
                    _ if ready.contains(node) => "running",
                    _ if running.contains(node) => "starting",
                    _ if self.faults.is_paused(*node) => "paused",
                    _ => "down",
                };
                table.row(vec![node.to_string(), role.name.clone(), state.to_owned()]);
            }
        }
        let faults = self
            .faults
            .active()
            .into_iter()
            .map(|id| format!("fault {}: {}", id.0, self.faults.describe(id)));
        let none = self.faults.active().is_empty().then(|| "no fault is active".to_owned());
        [table.render(width)].into_iter().chain(faults).chain(none).collect::<Vec<_>>().join("\n")
    }
}

impl Faults {
    /// An active fault with its nodes or links: `kill n2`.
    fn describe(&self, id: FaultId) -> String {
        let fault = &self.active[&id];
        format!("{} {}", fault.kind(), disruption::resolved(fault, &self.all))
    }

    /// The first node of an active fault, or the node with most of its links.
    fn target(&self, id: FaultId) -> Option<NodeId> {
        let Disruption::Links { links, .. } = &self.active[&id] else {
            return self.active[&id].nodes().first().copied();
        };
        let count = |node: &NodeId| links.iter().filter(|link| [link.from, link.to].contains(node)).count();
        self.all.iter().rev().copied().max_by_key(count)
    }

    /// How many nodes are on the same side as this one. Clients count as more than all of them.
    fn reach(&self, node: NodeId) -> (bool, usize) {
        let reaches = |other: &&NodeId| !self.separate(node, **other) && !self.separate(**other, node);
        (reaches(&&NodeId::CLIENTS), self.all.iter().filter(reaches).count())
    }

    fn is_paused(&self, node: NodeId) -> bool {
        self.active
            .values()
            .any(|fault| matches!(fault, Disruption::Pause { nodes } if nodes.contains(&node)))
    }
}

//! Carries out the commands of a shell, in place of the workload's generator and the nemesis.
//!
//! The interpreter goes on handling events while it waits for a line, so invariants and crashes are seen at
//! once.

pub(crate) mod language;
mod faults;
mod requests;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rashomon_core::{Cause, Event, FaultId, Kind, NodeId, Outcome, Time, Value};
use rashomon_results::{Ended, Note, NoteKind, counted};

use super::{Completed, Halt, Interpreter, Step, TICK};
use language::{Command, Language, describe};
pub use language::{Console, Input, no_faults};

/// The interval at which the shell looks for a line, or for the end of what it waits for.
const POLL: Duration = Duration::from_millis(10);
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
            // A program may answer with an error for a key that it has never stored, so the run goes on
            // anyway.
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
            let start = self.world.now();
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
                    shell.console.print(&format!("error: {reason}"));
                }
                Err(Stop::TimedOut(reason)) => self.problem(Cause::Vacuous, &format!("{place}{reason}")),
                Err(Stop::Halt(Halt::Ended(Ended::Interrupted))) if is_interactive => {
                    self.interrupted.store(false, Ordering::Relaxed);
                    shell.console.print(" cancelled");
                    shell.line = format!("sleep {}ms", self.world.now().since(start).as_millis());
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
            Command::Fault(fault) => self.inject_typed(&fault, shell)?,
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
}

//! Carries out the commands of a shell, in place of the workload's generator and the nemesis.
//!
//! The interpreter goes on handling events while it waits for a line, so invariants and crashes are seen at
//! once.

pub(crate) mod language;
mod faults;
mod messages;
mod requests;

use std::fmt::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rashomon_core::{FaultId, NodeId, SmallMap, Time};
use rashomon_results::{Ended, Note, NoteKind, counted};
use rashomon_verdict::Incident;

use super::policy::Insight;
use super::{Completed, Halt, Interpreter, Report, Step};
use crate::trace::RunTrace;
use language::{Command, Language, RequestResult, describe};
pub use language::{Console, Input};

/// The polling interval while the shell waits for input or for a condition.
const POLL: Duration = Duration::from_millis(10);
/// How long a command waits for a leader.
const ELECTION: Duration = Duration::from_secs(10);
/// If the user pauses for longer than this between commands, the recorded script gets a `sleep`.
const PAUSE: Duration = Duration::from_millis(100);

/// The state of a shell.
pub(crate) struct Shell {
    console: Box<dyn Console>,
    language: Language,
    /// The thread of the current client.
    client: usize,
    /// When the open request of each thread began, and its line.
    open: SmallMap<usize, (Time, String)>,
    /// A node that the last fault hit.
    target: Option<NodeId>,
    /// The fault that waits for a message.
    attempt: Option<rashomon_nemesis::Attempt>,
    line: String,
    /// The lines so far, as a script.
    pub(crate) script: String,
    /// The source of states and messages, once the run has begun.
    pub(crate) trace: Option<RunTrace>,
}

/// Why a command was not completed.
enum Stop {
    /// The command is wrong, or not possible now.
    Refused(String),
    /// The condition that the command waited for did not occur in time.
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

impl Shell {
    pub(crate) fn new(console: Box<dyn Console>, language: Language) -> Shell {
        Shell {
            console,
            language,
            client: 0,
            open: SmallMap::new(),
            target: None,
            attempt: None,
            line: String::new(),
            script: String::new(),
            trace: None,
        }
    }

    fn print(&mut self, text: &str) {
        self.console.print(&self.language.names.apply(text));
    }

    /// Runs commands until there are no more.
    pub(super) fn run(&mut self, run: &mut Interpreter<'_>, interrupted: &AtomicBool) -> Step {
        self.console.open(self.language.commands(), self.language.arguments(run.plan()));
        let is_interactive = self.console.is_interactive();
        let mut number = 0;
        let mut refused = Vec::new();
        while let Some(line) = self.read_line(run)? {
            number += 1;
            let start = run.now();
            let place = if is_interactive { String::new() } else { format!("line {number}: ") };
            let result = match line.and_then(|line| Ok((self.language.parse(&line, run.plan())?, line))) {
                Ok((Command::Quit, _)) => break,
                Ok((command, line)) => {
                    self.line = line;
                    self.execute(run, command)
                }
                Err(reason) => Err(Stop::Refused(reason)),
            };
            match result {
                Ok(()) => {}
                Err(Stop::Refused(reason)) => {
                    refused.push(number.to_string());
                    self.print(&format!("error: {place}{reason}"));
                    continue;
                }
                Err(Stop::TimedOut(reason)) if is_interactive => {
                    self.print(&format!("error: {reason}"));
                }
                Err(Stop::TimedOut(reason)) => {
                    run.incident(Incident::ScriptFailed { error: format!("{place}{reason}") });
                }
                Err(Stop::Halt(Halt::Ended(Ended::Interrupted))) if is_interactive => {
                    interrupted.store(false, Ordering::Relaxed);
                    self.print(" cancelled");
                    self.line = format!("sleep {}ms", run.now().since(start).as_millis());
                }
                Err(Stop::Halt(halt)) => return Err(halt),
            }
            let _ = writeln!(self.script, "{}", self.line);
        }
        self.wait(run, Duration::MAX, Interpreter::is_idle)?;
        self.cancel_attempt(run)?;
        if !is_interactive && !refused.is_empty() {
            let lines = counted(refused.len() as u64, "line", "lines");
            let text =
                format!("errors made the shell skip {lines} of the script: {:.200}", refused.join(", "));
            run.report(Report::Note(Note::new(NoteKind::SkippedLines, text)));
            run.incident(Incident::ScriptFailed { error: "the script has errors".to_owned() });
        }
        Err(Halt::Ended(Ended::Shell))
    }

    fn read_line(&mut self, run: &mut Interpreter<'_>) -> Step<Option<Result<String, String>>> {
        let start = run.now();
        loop {
            match self.console.read() {
                Input::Pending => {
                    self.poll(run, None)?;
                }
                Input::End => return Ok(None),
                Input::Unreadable(reason) => return Ok(Some(Err(reason))),
                Input::Line(line) => {
                    let pause = run.now().since(start);
                    if pause > PAUSE && !self.script.is_empty() {
                        let _ = writeln!(self.script, "sleep {}ms", pause.as_millis());
                    }
                    return Ok(Some(Ok(line)));
                }
            }
        }
    }

    /// Handles the next event. Returns the result of the `awaited` thread, and prints that of any other.
    fn poll(&mut self, run: &mut Interpreter<'_>, awaited: Option<usize>) -> Step<Option<RequestResult>> {
        if run.crashed().len() == run.nodes().len() {
            return Err(Halt::Ended(Ended::Crashed));
        }
        let completed = run.next_completion(run.now() + POLL)?;
        self.follow_attempt(run)?;
        let Some(Completed { open, op, reply, .. }) = completed else {
            return Ok(None);
        };
        let Some((invoked, line)) = self.open.remove(&open.thread) else { return Ok(None) };
        let result = describe(&op, reply, op.time.since(invoked));
        if awaited == Some(open.thread) {
            return Ok(Some(result));
        }
        self.print(&format!("[{}] {}", line.trim_end_matches([' ', '&']), result.shown));
        Ok(None)
    }

    /// Handles events until `is_done`, or returns false after `timeout`.
    fn wait<'a>(
        &mut self,
        run: &mut Interpreter<'a>,
        timeout: Duration,
        is_done: impl Fn(&Interpreter<'a>) -> bool,
    ) -> Step<bool> {
        let start = run.now();
        while !is_done(run) {
            if run.elapsed(start) >= timeout {
                return Ok(false);
            }
            self.poll(run, None)?;
        }
        Ok(true)
    }

    fn execute(&mut self, run: &mut Interpreter<'_>, command: Command) -> Result<(), Stop> {
        match command {
            Command::Nothing | Command::Quit => {}
            Command::Request(request) => self.send(run, &request)?,
            Command::Fault(fault, point) => self.inject(run, &fault, point.as_ref())?,
            Command::Heal(number) => self.heal(run, number.map(FaultId))?,
            Command::Status => {
                let states = self.trace.as_ref().map_or_default(RunTrace::states);
                self.print(&faults::status(run, &states, self.console.width()));
            }
            Command::Messages(filter) => {
                let list = |unseen: &mut _| {
                    messages::list(unseen, &filter, &self.language.names, self.console.width())
                };
                let text = self.trace.as_ref().and_then(|trace| trace.show_unseen(list));
                self.print(&text.unwrap_or_default());
            }
            Command::Sleep(time) => {
                let end = run.scheduled(run.now(), time, run.plan().clocks.stretch);
                self.wait(run, Duration::MAX, |run| end.has_passed(run.now()))?;
            }
            Command::Client(thread) => self.client = thread,
            Command::Wait => {
                self.wait(run, Duration::MAX, Interpreter::is_idle)?;
            }
            Command::Help(name) => {
                let text = self.language.help(name.as_deref(), run.plan(), self.console.width())?;
                self.print(&text);
            }
        }
        Ok(())
    }

    fn await_leader(&mut self, run: &mut Interpreter<'_>) -> Result<NodeId, Stop> {
        let is_inferred = run.policy().insight != Insight::Probes;
        if run.plan().system.leads.is_none() && !is_inferred {
            return Err(format!("{} does not report a leader; name a node", run.plan().system.name).into());
        }
        self.wait(run, ELECTION, |run| running_leader(run).is_some())?;
        let hint = if is_inferred { "; a write may show it" } else { "" };
        running_leader(run)
            .ok_or_else(|| Stop::TimedOut(format!("no leader was seen within {ELECTION:?}{hint}")))
    }
}

/// The leader of the latest term, if it runs.
fn running_leader(run: &Interpreter<'_>) -> Option<NodeId> {
    run.leader(run.nodes()).filter(|leader| run.world().running().contains(leader))
}

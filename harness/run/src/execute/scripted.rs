//! A script of the shell in virtual time, from which the pictures of the book are drawn.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{Receiver, Sender, channel};

use rashomon_core::{History, Op, TraceEvent, WorldError};
use rashomon_plan::Plan;
use rashomon_results::{RunVerdict, ScheduleEntry, StoreError};
use rashomon_sim::Config;
use rashomon_verdict::check::Limits;
use rashomon_verdict::{CheckedRun, Facts, Incident, Rules, judge};

use super::simulated::config;
use super::{Source, Subject};
use crate::interpreter::shell::language::Language;
use crate::interpreter::shell::{Console, Input};
use crate::interpreter::{Interpreter, Options, Shell, Sink};
use crate::progress::NoObserver;

/// The result of [`simulate_script`].
#[derive(Debug)]
pub struct ScriptedRun {
    /// The verdict of the whole run.
    pub verdict: RunVerdict,
    /// Whether every line was understood, and every `until` and message point was reached.
    pub is_complete: bool,
    /// What happened during the lines.
    pub transcript: Transcript,
}

/// The output and the trace of a script.
#[derive(Debug, Default)]
pub struct Transcript {
    /// The lines and their results, as the shell prints them.
    pub output: Vec<String>,
    /// The trace, from the start of the run to the end of the last line.
    pub events: Vec<TraceEvent>,
    /// For each line, the number of events before it.
    pub line_starts: Vec<usize>,
}

/// Carries out the lines of a shell in a simulation, and checks the run.
pub fn simulate_script(plan: &Plan, lines: Vec<String>) -> Result<ScriptedRun, WorldError> {
    let (sender, events) = channel();
    let mut world =
        plan.system.simulate(Config { trace: usize::MAX, logs: true, ..config(Source::Plan(plan)) })?;
    let mut recorder = Recorder { ops: Vec::new(), events: sender.clone() };
    world.trace_into(move |event| drop(sender.send(event)));
    let transcript = Rc::default();
    let script = Script { lines: lines.into_iter(), events, transcript: Rc::clone(&transcript) };
    let mut shell = Shell::new(Box::new(script), Language::of(plan));

    // Timing invariants are left out, since the plan does not know which faults the script injects.
    let Subject { invariants, mut clients, checkers, .. } = Subject::of(plan, false);
    let rules = Rules::of(plan, checkers, &invariants);
    let options = Options { invariants, is_by_hand: true, ..Options::default() };
    let never = AtomicBool::new(false);
    let (record, _) =
        Interpreter::new(&mut world, clients.as_mut(), plan, &mut recorder, &mut NoObserver, &never, options)
            .run(Some(&mut shell));

    let is_complete =
        !record.incidents.iter().any(|(_, incident)| matches!(incident, Incident::ScriptFailed { .. }));
    let history = History::new(recorder.ops).expect("the interpreter pairs its ops");
    let facts = Facts { rules, record, ..Facts::default() };
    let run = CheckedRun::in_memory(facts, history, &plan.system.own_checkers, Limits::default());
    Ok(ScriptedRun { verdict: judge(&run, None), is_complete, transcript: transcript.take() })
}

/// A console that has its next line at once, so that no virtual time passes between two lines.
struct Script {
    lines: std::vec::IntoIter<String>,
    events: Receiver<TraceEvent>,
    transcript: Rc<RefCell<Transcript>>,
}

impl Console for Script {
    fn open(&mut self, _commands: Vec<String>, _arguments: Vec<String>) {}

    fn read(&mut self) -> Input {
        let transcript = &mut *self.transcript.borrow_mut();
        transcript.events.extend(self.events.try_iter());
        let Some(line) = self.lines.next() else { return Input::End };
        transcript.line_starts.push(transcript.events.len());
        transcript.output.push(format!("> {line}"));
        Input::Line(line)
    }

    fn print(&mut self, text: &str) {
        self.transcript.borrow_mut().output.push(text.to_owned());
    }

    fn is_interactive(&self) -> bool {
        false
    }

    fn width(&self) -> usize {
        120
    }
}

/// Keeps the history, and adds the faults to the trace.
struct Recorder {
    ops: Vec<Op>,
    events: Sender<TraceEvent>,
}

impl Sink for Recorder {
    fn op(&mut self, op: &Op) -> Result<(), StoreError> {
        self.ops.push(op.clone());
        Ok(())
    }

    fn schedule(&mut self, _entry: &ScheduleEntry) -> Result<(), StoreError> {
        Ok(())
    }

    fn trace(&mut self, event: &dyn Fn() -> TraceEvent) {
        self.events.send(event()).expect("the console lives as long as the run");
    }

    fn flush(&mut self) -> Result<(), StoreError> {
        Ok(())
    }
}

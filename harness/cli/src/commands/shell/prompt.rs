//! Commands from a terminal, with history and completion. A thread reads them, since reading blocks.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};

use rashomon_core::inert;
use rashomon_run::interpreter::shell::{Console, Input};
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcsetattr};
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::history::MemHistory;
use rustyline::{CompletionType, Config, Context, Editor, ExternalPrinter};

use crate::output::terminal;

pub(super) struct Prompt {
    /// Asks the thread for a line, with these completions.
    requests: Sender<Words>,
    lines: Receiver<String>,
    words: Words,
    printer: Printer,
    /// The saved terminal settings. They must be restored if the run ends while the thread is reading a line.
    mode: Termios,
}

/// Prints above the line that is being typed.
#[derive(Clone)]
pub(super) struct Printer(Rc<RefCell<PrinterState>>);

struct PrinterState {
    /// `None` for a terminal that cannot move its cursor.
    external: Option<Box<dyn ExternalPrinter>>,
    is_reading: bool,
}

impl Printer {
    pub(super) fn print(&self, text: &str) {
        let PrinterState { external, is_reading } = &mut *self.0.borrow_mut();
        let external = external.as_mut().filter(|_| *is_reading);
        if external.is_none_or(|external| external.print(inert(text, false) + "\n").is_err()) {
            outln!("{text}");
        }
    }

    /// Records whether the prompt is waiting for a line, and returns the previous state.
    fn set_reading(&self, is_reading: bool) -> bool {
        std::mem::replace(&mut self.0.borrow_mut().is_reading, is_reading)
    }
}

impl Prompt {
    pub(super) fn new() -> Result<Prompt, ReadlineError> {
        let mode = tcgetattr(io::stdin()).map_err(io::Error::from)?;
        let config = Config::builder().auto_add_history(true).completion_type(CompletionType::List).build();
        let mut editor = Editor::with_history(config, MemHistory::new())?;
        let external = editor.create_external_printer().ok().map(|printer| Box::new(printer) as _);
        let ((requests, requested), (sender, lines)) = (channel::<Words>(), channel());
        std::thread::spawn(move || {
            for words in requested {
                editor.set_helper(Some(words));
                let line = match editor.readline("> ") {
                    Ok(line) => line,
                    Err(ReadlineError::Interrupted) => String::new(),
                    Err(ReadlineError::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {
                        String::new()
                    }
                    Err(_) => return,
                };
                let _ = sender.send(line);
            }
        });
        let printer = Printer(Rc::new(RefCell::new(PrinterState { external, is_reading: false })));
        Ok(Prompt { requests, lines, words: Words::default(), printer, mode })
    }

    pub(super) fn printer(&self) -> Printer {
        self.printer.clone()
    }
}

impl Console for Prompt {
    fn open(&mut self, commands: Vec<String>, arguments: Vec<String>) {
        self.words = Words { commands, arguments };
        self.print("The cluster is empty. `help` lists requests and faults, and Ctrl-D ends with a verdict.");
    }

    fn read(&mut self) -> Input {
        if !self.printer.set_reading(true) {
            let _ = self.requests.send(self.words.clone());
        }
        let input = match self.lines.try_recv() {
            Ok(line) => Input::Line(line),
            Err(TryRecvError::Empty) => return Input::Pending,
            Err(TryRecvError::Disconnected) => Input::End,
        };
        self.printer.set_reading(false);
        input
    }

    fn print(&mut self, text: &str) {
        self.printer.print(text);
    }

    fn is_interactive(&self) -> bool {
        true
    }

    fn width(&self) -> usize {
        terminal::width().min(110)
    }
}

impl Drop for Prompt {
    fn drop(&mut self) {
        if self.printer.set_reading(false) {
            // The terminal may be gone.
            let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.mode);
            outln!();
        }
    }
}

/// The words that the Tab key can complete.
#[derive(Clone, Default)]
struct Words {
    commands: Vec<String>,
    arguments: Vec<String>,
}

impl Completer for Words {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        position: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let start = line[..position].rfind(' ').map_or(0, |space| space + 1);
        let words =
            if matches!(line[..start].trim(), "" | "help") { &self.commands } else { &self.arguments };
        let matching = words.iter().filter(|word| word.starts_with(&line[start..position]));
        let mut matching: Vec<String> = matching.map(|word| format!("{word} ")).collect();
        matching.sort_unstable();
        matching.dedup();
        Ok((start, matching))
    }
}

impl rustyline::hint::Hinter for Words {
    type Hint = String;
}
impl rustyline::highlight::Highlighter for Words {}
impl rustyline::validate::Validator for Words {}
impl rustyline::Helper for Words {}

//! Commands from a file or a pipe. Each is printed before its result.

use std::io::{self, BufRead, Read};
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};

use rashomon_core::text;
use rashomon_run::interpreter::shell::{Console, Input};

use crate::output::terminal;

/// Maximum line length in bytes. A longer line ends the script.
const MAX_LINE: u64 = 1 << 20;

pub(super) struct Script {
    lines: Receiver<Input>,
    /// Whether standard output is reserved for the verdict.
    is_json: bool,
}

impl Script {
    pub(super) fn new(is_json: bool) -> Script {
        let (sender, lines) = sync_channel(16);
        std::thread::spawn(move || {
            let mut script = text::Reader::new(io::stdin().lock());
            let reason = loop {
                let mut line = String::new();
                match script.by_ref().take(MAX_LINE).read_line(&mut line) {
                    Ok(0) => return,
                    Ok(length) if length as u64 == MAX_LINE => {
                        break format!("the line has more than {MAX_LINE} bytes, which is the limit");
                    }
                    Ok(_) => {}
                    Err(error) => break error.to_string(),
                }
                // A line may also end with CR alone.
                let mut lines = line.trim_end_matches(['\r', '\n']).split('\r');
                if !lines.all(|line| sender.send(Input::Line(line.trim().to_owned())).is_ok()) {
                    return;
                }
            };
            let _ = sender.send(Input::Unreadable(reason));
        });
        Script { lines, is_json }
    }
}

impl Console for Script {
    fn open(&mut self, _commands: Vec<String>, _arguments: Vec<String>) {}

    fn read(&mut self) -> Input {
        match self.lines.try_recv() {
            Ok(Input::Line(line)) => {
                self.print(&if line.is_empty() || line.starts_with('#') {
                    line.clone()
                } else {
                    format!("> {line}")
                });
                Input::Line(line)
            }
            Ok(other) => other,
            Err(TryRecvError::Empty) => Input::Pending,
            Err(TryRecvError::Disconnected) => Input::End,
        }
    }

    fn print(&mut self, text: &str) {
        if self.is_json {
            errln!("{text}");
        } else {
            outln!("{text}");
        }
    }

    fn is_interactive(&self) -> bool {
        false
    }

    fn width(&self) -> usize {
        terminal::width()
    }
}

//! Commands from a file or a pipe. Each is printed before its result.

use std::io::{self, BufRead, Read};
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};

use rashomon_run::interpreter::shell::{Console, Input};

use crate::output::terminal;

/// Maximum line length in bytes. A longer line ends the script.
const MAX_LINE: u64 = 1 << 20;

pub(super) struct Script {
    lines: Receiver<String>,
    /// Whether standard output is reserved for the verdict.
    is_json: bool,
}

impl Script {
    pub(super) fn new(is_json: bool) -> Script {
        let (sender, lines) = sync_channel(16);
        std::thread::spawn(move || {
            loop {
                let mut line = Vec::new();
                match io::stdin().lock().take(MAX_LINE).read_until(b'\n', &mut line) {
                    Ok(0) => return,
                    Ok(length) if length as u64 == MAX_LINE => {
                        return errln!("error: standard input: a line has more than {MAX_LINE} bytes");
                    }
                    Ok(_) if sender.send(String::from_utf8_lossy(&line).trim().to_owned()).is_ok() => {}
                    Ok(_) => return,
                    Err(error) => return errln!("error: standard input: {error}"),
                }
            }
        });
        Script { lines, is_json }
    }
}

impl Console for Script {
    fn open(&mut self, _commands: Vec<String>, _arguments: Vec<String>) {}

    fn read(&mut self) -> Input {
        match self.lines.try_recv() {
            Ok(line) => {
                self.print(&if line.is_empty() || line.starts_with('#') {
                    line.clone()
                } else {
                    format!("> {line}")
                });
                Input::Line(line)
            }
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

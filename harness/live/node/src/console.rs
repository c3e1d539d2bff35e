//! Standard input and output of a node: orders arrive, probes and reports leave.

use std::io::{self, Write};

use rashomon_core::{ProbeRecord, TraceEvent};
use rashomon_process::clock;
use rashomon_process::control::{MAX_LINE, Order, ProbeLine, Report};
use rustix::io::Errno;
use serde::Serialize;

use crate::error::{NodeError, doing};

/// The pipes to the harness. Lines are sent in order, at the latest when the driver waits for input.
#[derive(Debug)]
pub(super) struct Console {
    stdout: io::Stdout,
    pending: Vec<u8>,
    input: Vec<u8>,
}

impl Console {
    /// Opens the pipes. Reading never blocks.
    pub(super) fn open() -> Result<Console, NodeError> {
        rustix::io::ioctl_fionbio(io::stdin(), true)
            .map_err(|error| doing("preparing standard input")(error.into()))?;
        Ok(Console { stdout: io::stdout(), pending: Vec::new(), input: Vec::new() })
    }

    /// Sends a probe of the state machine with the current time.
    pub(super) fn probe(&mut self, probe: &ProbeRecord) -> Result<(), NodeError> {
        self.line(&ProbeLine { at: clock::monotonic(), record: probe })
    }

    /// Sends an event for the trace.
    pub(super) fn trace(&mut self, event: &TraceEvent) {
        event.write_line(&mut self.pending);
    }

    /// Sends a report of the driver.
    pub(super) fn report(&mut self, report: &Report) -> Result<(), NodeError> {
        self.line(report)
    }

    fn line(&mut self, line: &impl Serialize) -> Result<(), NodeError> {
        serde_json::to_writer(&mut self.pending, line)
            .map_err(|error| NodeError::Encode { what: "a probe", reason: error.to_string() })?;
        self.pending.push(b'\n');
        Ok(())
    }

    /// Sends the buffered lines.
    pub(super) fn flush(&mut self) -> Result<(), NodeError> {
        if !self.pending.is_empty() {
            let mut stdout = self.stdout.lock();
            stdout
                .write_all(&self.pending)
                .and_then(|()| stdout.flush())
                .map_err(doing("writing to standard output"))?;
            self.pending.clear();
        }
        Ok(())
    }

    /// The orders that have arrived; `None` if the harness has closed the pipe.
    pub(super) fn orders(&mut self) -> Result<Option<Vec<Order>>, NodeError> {
        let mut chunk = [0; 4096];
        let mut orders = Vec::new();
        loop {
            match rustix::io::read(io::stdin(), &mut chunk) {
                Ok(0) => return Ok(None),
                Ok(count) => self.input.extend_from_slice(&chunk[..count]),
                Err(Errno::AGAIN) => break,
                Err(Errno::INTR) => continue,
                Err(error) => return Err(doing("reading standard input")(error.into())),
            }
            while let Some(end) = self.input.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.input.drain(..=end).collect();
                match serde_json::from_slice(&line) {
                    Ok(order) => orders.push(order),
                    Err(error) => eprintln!("an invalid order is ignored: {error}"),
                }
            }
            if self.input.len() > MAX_LINE {
                eprintln!("an order that is too long is ignored");
                self.input.clear();
            }
        }
        Ok(Some(orders))
    }
}

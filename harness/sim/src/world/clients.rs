//! The clients. Each open call is an [`Attempts`] with at most one request in progress.
//!
//! [`Attempts`] decides the outcome of a call, by the same rules as in the live world. A dead process refuses
//! a request at once. A request has an unknown outcome if its process dies or does not answer in time. A late
//! answer is ignored.
//!
//! The switch can deliver a request twice, as if a proxy had repeated it. Such a proxy forwards the first
//! success, or an indeterminate error. It forwards a refusal only if every copy was refused. Otherwise the
//! client would record a definite failure while the other copy could still be executed.

use std::collections::BTreeMap;

use rashomon_core::client::{Attempt, Attempts, Fallback, Policy, Step};
use rashomon_core::erased::{AnyValue, NodeInput};
use rashomon_core::rpc::{Body, Meaning, RpcError, parse_reply};
use rashomon_core::{Call, Event, Link, NodeId, Seed, Ticket, Time, TraceEvent, Value, plain_debug};

use super::network::fate_names;
use super::{Code, Scheduled, SimWorld};
use crate::machine::{ClientRequest, Input};

/// The bit that marks the second copy of a duplicated request in its ticket, the id by which the node
/// replies. The other bits are the number of the attempt.
const SECOND_COPY: u64 = 1 << 63;

/// A call that has not ended.
struct OpenCall {
    attempts: Attempts,
    /// The request, parsed once for all attempts. For a program it is the body.
    request: Result<AnyValue, RpcError>,
    current: Option<CurrentAttempt>,
    /// Identifies the latest pause between two attempts, so that the timeouts of earlier attempts and pauses
    /// are ignored.
    pause: u64,
}

/// The attempt that a call waits for.
struct CurrentAttempt {
    number: u64,
    node: NodeId,
    /// Number of copies of the request that reach the node and have not been refused.
    open_copies: usize,
    /// Whether the answer, or the reset of the connection, is on its way to the client.
    ended: bool,
}

/// All open calls, by client process.
pub(super) struct Clients {
    pub(super) policy: Policy,
    open: BTreeMap<u64, OpenCall>,
    /// The client process of each attempt that was neither answered nor abandoned.
    tickets: BTreeMap<u64, u64>,
    /// The number of attempts and pauses so far.
    counter: u64,
}

impl Clients {
    pub(super) fn new(policy: Policy) -> Clients {
        Clients { policy, open: BTreeMap::new(), tickets: BTreeMap::new(), counter: 0 }
    }

    /// The number of attempts and pauses so far.
    pub(super) fn attempts(&self) -> u64 {
        self.counter
    }

    /// Number of pending attempts at a node.
    pub(super) fn pending(&self, node: NodeId) -> usize {
        let waits = |open: &&OpenCall| open.current.as_ref().is_some_and(|attempt| attempt.node == node);
        self.open.values().filter(waits).count()
    }
}

impl SimWorld {
    pub(super) fn begin_call(&mut self, call: Call) {
        let Call { process, sequence, nodes, read_only, mut body, fallback, .. } = call;
        let request = if self.code.is_program() {
            Ok(AnyValue::new(body))
        } else {
            body.insert("session".to_owned(), process.into());
            body.insert("sequence".to_owned(), sequence.into());
            (self.code.system().parse_request)(body)
        };
        let fallback = if self.config.retries { fallback } else { Fallback::Never };
        let attempts = Attempts::new(self.clients.policy, nodes, read_only, self.now).with_fallback(fallback);
        let open = OpenCall { attempts, request, current: None, pause: 0 };
        let before = self.clients.open.insert(process, open);
        assert!(before.is_none(), "process {process} has a call open already");
        self.continue_call(process);
    }

    /// Takes the next steps of a call, until it has to wait or ends.
    fn continue_call(&mut self, process: u64) {
        while let Some(open) = self.clients.open.get_mut(&process) {
            match open.attempts.step(self.now) {
                Step::Try(node, until) => {
                    if self.send_request(process, node, until) {
                        return;
                    }
                }
                Step::Pause(until) => {
                    self.clients.counter += 1;
                    open.pause = self.clients.counter;
                    self.queue.push(until, Scheduled::ClientTimeout(process, open.pause));
                    return;
                }
                Step::Finish(outcome) => {
                    let hidden = open.attempts.hidden_error().filter(|_| self.code.is_program());
                    self.events.extend(hidden.map(|reason| Event::Retried { process, reason }));
                    self.clients.open.remove(&process);
                    self.events.push_back(Event::Completion { process, outcome });
                }
            }
        }
    }

    /// Sends or resends the request of a client's unfinished operation to `node`. Returns false if the node
    /// refused the connection because it is not running.
    fn send_request(&mut self, process: u64, node: NodeId, until: Time) -> bool {
        let attempt = self.clients.counter + 1;
        let link = Link { from: NodeId::CLIENTS, to: node };
        let mut arrivals = std::mem::take(&mut self.arrivals);
        let latency = self.config.timing.client;
        let seed = self.seeds.client.split_number(2 * attempt);
        let fate = self.route(link, None, &mut arrivals, |_, _, copy| latency.draw(seed_of_copy(seed, copy)));
        if !self.clients.policy.sessions {
            // The connection removes duplicates, as TCP does. Only a client that retries sends a request
            // twice.
            arrivals.truncate(1);
        }
        let position = self.position(node);
        let machine = &mut self.machines[position];
        let reached = !arrivals.is_empty();
        machine.counters.missed += u64::from(machine.absent && reached);
        let refused = reached && !machine.has_started();
        let open = self.clients.open.get_mut(&process).expect("only an open call makes attempts");
        let body = open.request.as_ref().ok().filter(|_| self.code.is_program()).map(AnyValue::get::<Body>);
        let at = self.now;
        let mut trace = |arrives| {
            self.tracer.record(|| TraceEvent::Request {
                at,
                process,
                node,
                attempt: if refused { 0 } else { attempt },
                arrives,
                sequence: fate.sequence,
                fate: fate_names(&self.config, link, &fate),
                text: body.map_or_else(
                    || plain_debug(&open.request),
                    |body| Value::Object(body.clone()).to_string(),
                ),
            });
        };
        if refused || !reached {
            trace(None);
        } else {
            for arrives in &arrivals {
                trace(Some(*arrives));
            }
        }
        if refused {
            open.attempts.ended(Attempt::Refused);
        } else {
            self.clients.counter = attempt;
            open.current =
                Some(CurrentAttempt { number: attempt, node, open_copies: arrivals.len(), ended: false });
            self.clients.tickets.insert(attempt, process);
            for (arrives, ticket) in arrivals.iter().zip([attempt, attempt | SECOND_COPY]) {
                let request = match body {
                    Some(body) => Ok(self.code.program().request(process, attempt, node, body)),
                    None => open.request.clone(),
                };
                let request = ClientRequest { ticket, request };
                self.queue.push(*arrives, Scheduled::Request(node, machine.incarnation, request));
            }
            self.queue.push(until, Scheduled::ClientTimeout(process, attempt));
        }
        self.arrivals = arrivals;
        !refused
    }

    pub(super) fn request_arrives(&mut self, node: NodeId, incarnation: u32, request: ClientRequest) {
        let machine = self.machine_mut(node);
        // If the process has died, its connections were reset.
        if machine.incarnation != incarnation || !machine.has_started() {
            return;
        }
        if machine.runs_program()
            && let Ok(message) = &request.request
        {
            return self.deliver_to_program(Link { from: NodeId::CLIENTS, to: node }, message);
        }
        if machine.paused {
            // If the buffer is full, the request is dropped and its client times out.
            machine.keep(Input::Request(request));
            return;
        }
        self.handle_request(node, request);
    }

    /// Gives a request to the state machine, whether or not its client still waits.
    pub(super) fn handle_request(&mut self, node: NodeId, request: ClientRequest) {
        let ticket = Ticket(request.ticket);
        match request.request {
            Ok(request) => {
                let arrival = (self.now, request.clone());
                self.machine_mut(node).unanswered.insert(ticket.0, arrival);
                self.step(node, NodeInput::Request(ticket, request));
            }
            Err(error) => self.answer(node, ticket, &Attempt::Error(error)),
        }
    }

    /// Handles a node's reply to the request with this ticket. The reply is ignored if the client has given
    /// up, or already has the reply to another copy of the request.
    pub(super) fn reply(
        &mut self,
        node: NodeId,
        ticket: Ticket,
        reply: Result<Body, RpcError>,
    ) -> Result<(), String> {
        if self.machine_mut(node).unanswered.remove(&ticket.0).is_none() {
            return Err("it answered a request twice".to_owned());
        }
        if !self.clients.tickets.contains_key(&attempt_of(ticket)) {
            return Ok(());
        }
        let attempt = match reply.map(parse_reply) {
            Ok(Ok(Ok(body))) => Attempt::Reply(body),
            Err(error) | Ok(Ok(Err(error))) => Attempt::Error(error),
            Ok(Err(reason)) => Attempt::Indeterminate(format!("unparsable reply: {reason}")),
        };
        self.answer(node, ticket, &attempt);
        Ok(())
    }

    /// Sends the answer of a node to its client. A program may answer a request that another node has got.
    pub(super) fn answer(&mut self, node: NodeId, ticket: Ticket, end: &Attempt) {
        let attempt = attempt_of(ticket);
        let Some(process) = self.clients.tickets.get(&attempt).copied() else { return };
        let Some(current) = self.clients.open.get_mut(&process).and_then(|open| open.current.as_mut()) else {
            return;
        };
        if current.number != attempt {
            return;
        }
        if matches!(end, Attempt::Error(error) if error.code.meaning() != Meaning::Indeterminate) {
            current.open_copies = current.open_copies.saturating_sub(1);
            if current.open_copies > 0 {
                return;
            }
        }
        // After a lost answer the client keeps waiting. The answer to a second copy of the request may still
        // reach it.
        if self.send_end(process, node, attempt, end) {
            self.clients.tickets.remove(&attempt);
            if let Some(current) = self.clients.open.get_mut(&process).and_then(|open| open.current.as_mut())
            {
                current.ended = true;
            }
        }
    }

    /// Sends the result of an attempt to its client. Returns false if the network drops it.
    fn send_end(&mut self, process: u64, node: NodeId, attempt: u64, end: &Attempt) -> bool {
        let link = Link { from: node, to: NodeId::CLIENTS };
        let mut arrivals = std::mem::take(&mut self.arrivals);
        let latency = self.config.timing.client;
        let seed = self.seeds.client.split_number(2 * attempt + 1);
        let fate = self.route(link, None, &mut arrivals, |_, _, copy| latency.draw(seed_of_copy(seed, copy)));
        let at = self.now;
        let mut trace = |arrives| {
            self.tracer.record(|| TraceEvent::Answer {
                at,
                process,
                node,
                attempt,
                arrives,
                sequence: fate.sequence,
                fate: fate_names(&self.config, link, &fate),
                kind: end.into(),
                text: plain_debug(end),
            });
        };
        if arrivals.is_empty() {
            trace(None);
        }
        for arrives in &arrivals {
            trace(Some(*arrives));
            self.queue.push(*arrives, Scheduled::AttemptEnded(process, attempt, end.clone()));
        }
        let arrives = !arrivals.is_empty();
        self.arrivals = arrivals;
        arrives
    }

    /// Resets the connections of a process that died. An answer that is on its way still arrives.
    pub(super) fn reset_connections(&mut self, node: NodeId) {
        let mut reset = Vec::new();
        for (process, open) in &mut self.clients.open {
            if let Some(current) =
                open.current.as_mut().filter(|current| current.node == node && !current.ended)
            {
                current.ended = true;
                reset.push((*process, current.number));
            }
        }
        let end = Attempt::Indeterminate("connection reset".to_owned());
        for (process, attempt) in reset {
            self.clients.tickets.remove(&attempt);
            self.send_end(process, node, attempt, &end);
        }
    }

    /// Delivers the result of an attempt to its client.
    pub(super) fn attempt_ended(&mut self, process: u64, attempt: u64, end: Attempt) {
        let Some(open) = self.clients.open.get_mut(&process) else { return };
        if open.current.as_ref().is_some_and(|current| current.number == attempt) {
            open.current = None;
            open.attempts.ended(end);
            self.continue_call(process);
        }
    }

    /// Handles the timeout of an attempt or the end of a pause.
    pub(super) fn client_timeout(&mut self, process: u64, number: u64) {
        let Some(open) = self.clients.open.get_mut(&process) else { return };
        match &open.current {
            Some(current) if current.number == number => {
                open.current = None;
                self.clients.tickets.remove(&number);
                open.attempts.ended(match &mut self.code {
                    Code::Rust(_) => Attempt::Indeterminate("timed out".to_owned()),
                    Code::Program(program) => program.give_up(process),
                });
            }
            None if open.pause == number => {}
            Some(_) | None => return,
        }
        self.continue_call(process);
    }
}

/// The number of the attempt that made a request.
fn attempt_of(ticket: Ticket) -> u64 {
    ticket.0 & !SECOND_COPY
}

/// The seed for the latency of a copy. The first copy uses the seed of the message.
fn seed_of_copy(seed: Seed, copy: u64) -> Seed {
    if copy == 0 { seed } else { seed.split_number(copy) }
}

//! Serves clients: TCP, with one JSON object per line.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read, Write};
use std::net::{SocketAddrV4, TcpListener, TcpStream};

use mio::Interest;
use rashomon_core::erased::{AnyValue, RequestParser};
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_core::{SmallMap, Ticket};
use rashomon_process::poller::Poller;
use serde::Serialize;

use crate::error::{NodeError, doing};

/// Maximum request length in bytes.
const MAX_LINE: usize = 64 * 1024;
/// Maximum size in bytes of the unsent replies to one client.
const MAX_BACKLOG: usize = 1024 * 1024;
/// Maximum number of open connections.
const MAX_CONNECTIONS: usize = 768;
/// Maximum number of clients that have closed their side and still wait for replies, as `echo ... | nc` does.
const MAX_HALF_CLOSED: usize = 64;

/// A client's connection.
#[derive(Debug)]
struct Connection {
    stream: TcpStream,
    input: Vec<u8>,
    output: Vec<u8>,
    /// Whether further input is ignored, because a line was too long.
    ignoring: bool,
    /// Whether the client has closed its side. The connection is closed after the last reply.
    half_closed: bool,
    /// How many requests are not answered yet.
    open: u64,
}

/// A line that a client sent.
#[derive(Debug)]
pub(super) struct RequestLine {
    /// The connection's token.
    pub(super) from: u64,
    /// The line.
    pub(super) line: Vec<u8>,
}

/// The listener and its connections.
#[derive(Debug)]
pub(super) struct Server {
    listener: TcpListener,
    connections: SmallMap<u64, Connection>,
    next_token: u64,
    /// The connection and the `msg_id` of each request that is not answered yet.
    tickets: BTreeMap<Ticket, (u64, Option<u64>)>,
    next_ticket: u64,
    half_closed: VecDeque<u64>,
    /// Connections that may have sent their last reply.
    changed: Vec<u64>,
    chunk: Vec<u8>,
}

#[derive(Serialize)]
struct Reply<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    in_reply_to: Option<u64>,
    #[serde(flatten)]
    body: &'a Body,
}

impl Server {
    /// Opens the listener and registers it under `token`. Connections get the tokens after it.
    pub(super) fn open(address: SocketAddrV4, poller: &Poller, token: u64) -> Result<Server, NodeError> {
        let listener = TcpListener::bind(address).map_err(doing("listening for clients"))?;
        listener.set_nonblocking(true).map_err(doing("listening for clients"))?;
        poller.add(&listener, token, Interest::READABLE).map_err(doing("waiting for clients"))?;
        Ok(Server {
            listener,
            connections: SmallMap::new(),
            next_token: token + 1,
            tickets: BTreeMap::new(),
            next_ticket: 1,
            half_closed: VecDeque::new(),
            changed: Vec::new(),
            chunk: vec![0; 64 * 1024],
        })
    }

    /// Accepts pending connections.
    pub(super) fn accept(&mut self, poller: &Poller) -> Result<(), NodeError> {
        loop {
            let stream = match self.listener.accept() {
                Ok((stream, _)) => stream,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                // The client has already closed the connection.
                Err(error)
                    if matches!(
                        error.kind(),
                        io::ErrorKind::ConnectionAborted | io::ErrorKind::Interrupted
                    ) =>
                {
                    continue;
                }
                Err(error) => return Err(doing("accepting a client")(error)),
            };
            if self.connections.len() >= MAX_CONNECTIONS {
                eprintln!("a client was refused: there are {MAX_CONNECTIONS} already");
                continue;
            }
            stream.set_nonblocking(true).map_err(doing("preparing a client's connection"))?;
            stream.set_nodelay(true).map_err(doing("preparing a client's connection"))?;
            let token = self.next_token;
            self.next_token += 1;
            poller
                .add(&stream, token, Interest::READABLE | Interest::WRITABLE)
                .map_err(doing("waiting for a client"))?;
            let connection = Connection {
                stream,
                input: Vec::new(),
                output: Vec::new(),
                ignoring: false,
                half_closed: false,
                open: 0,
            };
            self.connections.insert(token, connection);
        }
    }

    /// Reads a part of what a client has sent, and adds complete lines to `requests`. Returns whether there
    /// may be more.
    pub(super) fn read(&mut self, token: u64, requests: &mut Vec<RequestLine>) -> bool {
        let Some(connection) = self.connections.get_mut(&token) else { return false };
        match connection.stream.read(&mut self.chunk) {
            Ok(0) if connection.half_closed => {}
            Ok(0) => self.client_closed(token),
            Ok(count) => {
                self.split_lines(token, count, requests);
                return true;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return true,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(_) => self.close(token),
        }
        false
    }

    /// Adds the lines that end in the first `count` bytes of the chunk to `requests`.
    fn split_lines(&mut self, token: u64, count: usize, requests: &mut Vec<RequestLine>) {
        let Some(connection) = self.connections.get_mut(&token) else { return };
        if connection.ignoring {
            return;
        }
        let mut rest = &self.chunk[..count];
        while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
            let mut line = std::mem::take(&mut connection.input);
            line.extend_from_slice(&rest[..end]);
            rest = &rest[end + 1..];
            if !line.trim_ascii().is_empty() {
                requests.push(RequestLine { from: token, line });
            }
        }
        connection.input.extend_from_slice(rest);
        if connection.input.len() > MAX_LINE {
            connection.ignoring = true;
            connection.input = Vec::new();
            let error = RpcError::new(
                ErrorCode::MalformedRequest,
                format!(
                    "a line is longer than {MAX_LINE} bytes; further lines on this connection are ignored"
                ),
            );
            self.answer(token, None, &error.to_body());
        }
    }

    /// Parses a request and gives it a ticket, the id by which the state machine answers it. An invalid
    /// request is answered with an error at once.
    pub(super) fn parse_request(
        &mut self,
        line: RequestLine,
        parser: RequestParser,
    ) -> Option<(Ticket, AnyValue)> {
        let RequestLine { from, line } = line;
        match parse(&line, parser) {
            Ok((msg_id, request)) => {
                let connection = self.connections.get_mut(&from)?;
                connection.open += 1;
                let ticket = Ticket(self.next_ticket);
                self.next_ticket += 1;
                self.tickets.insert(ticket, (from, msg_id));
                Some((ticket, request))
            }
            Err((msg_id, error)) => {
                self.answer(from, msg_id, &error.to_body());
                None
            }
        }
    }

    /// Sends the reply to the request with this ticket. Does nothing if the client has closed the connection,
    /// or if the request was answered before.
    pub(super) fn reply(&mut self, ticket: Ticket, reply: &Body) {
        let Some((token, msg_id)) = self.tickets.remove(&ticket) else { return };
        if let Some(connection) = self.connections.get_mut(&token) {
            connection.open -= 1;
        }
        self.answer(token, msg_id, reply);
    }

    fn answer(&mut self, token: u64, in_reply_to: Option<u64>, body: &Body) {
        let Some(connection) = self.connections.get_mut(&token) else { return };
        if serde_json::to_writer(&mut connection.output, &Reply { in_reply_to, body }).is_err() {
            // This cannot happen, because the body is a JSON value.
            return self.close(token);
        }
        connection.output.push(b'\n');
        if connection.output.len() > MAX_BACKLOG {
            eprintln!("a connection is closed because the client does not read its replies");
            return self.close(token);
        }
        self.write(token);
    }

    /// Sends the replies that wait for a client.
    pub(super) fn write(&mut self, token: u64) {
        let Some(connection) = self.connections.get_mut(&token) else { return };
        self.changed.push(token);
        while !connection.output.is_empty() {
            match connection.stream.write(&connection.output) {
                Ok(count) => {
                    connection.output.drain(..count);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => return self.close(token),
            }
        }
    }

    /// The client has closed its side, but may still wait for replies.
    fn client_closed(&mut self, token: u64) {
        let Some(connection) = self.connections.get_mut(&token) else { return };
        connection.half_closed = true;
        self.changed.push(token);
        self.half_closed.push_back(token);
        if self.half_closed.len() > MAX_HALF_CLOSED
            && let Some(oldest) = self.half_closed.pop_front()
        {
            self.close(oldest);
        }
    }

    /// Closes the connections that their clients have closed, and that have sent all their replies.
    pub(super) fn close_finished(&mut self) {
        while let Some(token) = self.changed.pop() {
            let Some(connection) = self.connections.get(&token) else { continue };
            if connection.half_closed && connection.open == 0 && connection.output.is_empty() {
                self.close(token);
            }
        }
    }

    fn close(&mut self, token: u64) {
        if let Some(connection) = self.connections.remove(&token)
            && connection.open > 0
        {
            self.tickets.retain(|_, (owner, _)| *owner != token);
        }
        self.half_closed.retain(|other| *other != token);
    }
}

/// Parses a line: its `msg_id`, and the request or an error for the client.
fn parse<R>(
    line: &[u8],
    parser: fn(Body) -> Result<R, RpcError>,
) -> Result<(Option<u64>, R), (Option<u64>, RpcError)> {
    let malformed = |text: String| RpcError::new(ErrorCode::MalformedRequest, text);
    let mut body: Body = serde_json::from_slice(line)
        .map_err(|error| (None, malformed(format!("not a JSON object: {error}"))))?;
    let msg_id = match body.remove("msg_id") {
        None => None,
        Some(id) => Some(id.as_u64().ok_or_else(|| {
            (None, malformed(format!("`msg_id` is {id}; it must be a non-negative integer")))
        })?),
    };
    match parser(body) {
        Ok(request) => Ok((msg_id, request)),
        Err(error) => Err((msg_id, error)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rashomon_core::rpc::{Meaning, parse_request};
    use serde::Deserialize;

    use super::*;
    use random_lines::lines;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(tag = "type", rename_all = "lowercase")]
    enum Request {
        Read { key: String, session: Option<u64> },
    }

    fn error(line: &str) -> (Option<u64>, u32) {
        let (msg_id, error) = parse::<Request>(line.as_bytes(), parse_request).unwrap_err();
        assert_eq!(error.code.meaning(), Meaning::Rejected);
        (msg_id, error.code.code())
    }

    #[test]
    fn requests_may_have_no_msg_id() {
        let read = |session| Request::Read { key: "k".to_owned(), session };
        let line = br#"{"type":"read","key":"k","msg_id":7,"session":3}"#;
        assert_eq!(parse(line, parse_request).unwrap(), (Some(7), read(Some(3))));
        assert_eq!(parse(br#"{"type":"read","key":"k"}"#, parse_request).unwrap(), (None, read(None)));
    }

    #[test]
    fn invalid_requests_have_different_error_codes() {
        assert_eq!(error("hello"), (None, 12));
        assert_eq!(error("[1]"), (None, 12));
        assert_eq!(error(r#"{"msg_id":"one","type":"read","key":"k"}"#), (None, 12));
        assert_eq!(error(r#"{"msg_id":1}"#), (Some(1), 12));
        assert_eq!(error(r#"{"msg_id":2,"type":"read"}"#), (Some(2), 12));
        assert_eq!(error(r#"{"msg_id":3,"type":"read","key":5}"#), (Some(3), 12));
        assert_eq!(error(r#"{"msg_id":4,"type":"grow"}"#), (Some(4), 10));
    }

    proptest! {
        #[test]
        fn no_line_panics_and_errors_are_definite(line in lines(&["type", "msg_id", "key", "session"])) {
            if let Err((_, error)) = parse::<Request>(&line, parse_request) {
                prop_assert_eq!(error.code.meaning(), Meaning::Rejected);
            }
        }
    }
}

//! Programs that speak the protocol of PostgreSQL (version 3.0).

mod config;
mod login;
mod wire;

use std::io;
use std::sync::Arc;

use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::message::backend::{ErrorResponseBody, Header, Message};
use postgres_protocol::message::frontend;
use rashomon_core::Value;
use rashomon_core::client::{Attempt, ReasonKind};
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use tokio::net::TcpStream;

use crate::reply::success;
use crate::server::{Connection, MAX_REPLY, Protocol};
use crate::stream::{self, CHUNK};
use crate::template::Template;
pub(crate) use config::PostgresClient;
use config::PostgresRequest;

/// The server is ready and not in a transaction.
const IDLE: u8 = b'I';
/// Classes of errors that reject a statement or roll its transaction back. A pooler or a distributed server
/// may report others after a commit, such as 08 (connection), 57 (cancelled), 58 (system) and XX (internal).
const ROLLED_BACK: [&str; 19] = [
    "0A", "20", "21", "22", "23", "24", "25", "26", "27", "28", "3D", "3F", "40", "42", "44", "53", "54",
    "55", "P0",
];
/// `statement_completion_unknown`: the only error in those classes after which the outcome is unknown.
const COMPLETION_UNKNOWN: &str = "40003";
/// A standby refuses to write: `read_only_sql_transaction`.
const READ_ONLY: &str = "25006";

/// One node of a program, over the protocol of PostgreSQL.
#[derive(Debug)]
pub(crate) struct Postgres(pub(super) Arc<PostgresClient>);

/// A connection, which is a session of the server.
#[derive(Debug)]
pub(crate) struct PostgresConnection {
    stream: TcpStream,
    /// The receive buffer.
    input: BytesMut,
    /// The last transaction status from the server, such as [`IDLE`]. `None` before the first status and
    /// during a query.
    state: Option<u8>,
    /// Whether the current request may take effect without another message to the server.
    may_have_effect: bool,
}

impl Connection for PostgresConnection {
    fn stream(&self) -> &TcpStream {
        &self.stream
    }

    fn is_reusable(&self) -> bool {
        self.state == Some(IDLE) && self.input.is_empty()
    }

    fn may_have_effect(&self) -> bool {
        self.may_have_effect
    }
}

impl Protocol for Postgres {
    type Connection = PostgresConnection;

    const HAS_LOCKS: bool = true;

    fn connection(&self, stream: TcpStream) -> PostgresConnection {
        PostgresConnection { stream, input: BytesMut::new(), state: None, may_have_effect: false }
    }

    async fn exchange(
        &self,
        connection: &mut PostgresConnection,
        request: &Body,
    ) -> Result<Attempt, Attempt> {
        let kind = request.get("type").and_then(Value::as_str).unwrap_or_default();
        let Some(expressed) = self.0.requests.get(kind) else {
            let text = format!("the system file has no request `{kind}`");
            return Ok(Attempt::Error(RpcError::new(ErrorCode::NotSupported, text)));
        };
        connection.may_have_effect = false;
        if connection.state.is_none()
            && let Err(error) = connection.start(&self.0).await?
        {
            return Ok(Attempt::Error(RpcError::unavailable(error.text, None)));
        }
        match expressed {
            PostgresRequest::Transaction(micro_ops) => connection.transaction(micro_ops, request).await,
            PostgresRequest::Statement(statement) => {
                connection.may_have_effect = true;
                let value = |name: &str| request.get(name).cloned().unwrap_or_default();
                let result =
                    match connection.execute(|out| wire::statement(&statement.sql, value, out)).await? {
                        Ok(result) => result,
                        Err(error) => return Ok(error.attempt()?),
                    };
                match &statement.expect {
                    Some(tag) if *tag != result.tag => {
                        let text = format!("the result is `{}`, not `{tag}`", result.tag);
                        // An unexpected tag such as `UPDATE 2` has changed rows, so it is not a definite
                        // failure.
                        if !result.tag.ends_with(" 0") && result.tag != "ROLLBACK" {
                            return Err(text.into());
                        }
                        Ok(Attempt::Error(RpcError::new(ErrorCode::PreconditionFailed, text)))
                    }
                    _ => {
                        let field = statement.field.clone().map(|name| (name, result.value(0)));
                        let columns = if statement.has_columns { result.fields() } else { Vec::new() };
                        Ok(success(&statement.reply, columns.into_iter().chain(field)))
                    }
                }
            }
        }
    }
}

/// The result of a query.
#[derive(Debug, Default)]
struct QueryResult {
    /// The names of the columns.
    columns: Vec<String>,
    /// The first row; empty without rows.
    row: Vec<Value>,
    /// The command tag, such as `UPDATE 1`.
    tag: String,
}

impl QueryResult {
    fn value(&self, column: usize) -> Value {
        self.row.get(column).cloned().unwrap_or_default()
    }

    /// The first row by the names of its columns, or else the number of rows that were changed.
    fn fields(&self) -> Vec<(String, Value)> {
        if self.columns.is_empty() {
            let rows = self.tag.rsplit(' ').next().and_then(|count| count.parse::<u64>().ok());
            return vec![("rows".to_owned(), rows.into())];
        }
        self.columns.iter().enumerate().map(|(column, name)| (name.clone(), self.value(column))).collect()
    }
}

/// An error that the server reported.
#[derive(Debug, PartialEq)]
struct ServerError {
    /// `ERROR` if the session continues. Any other severity ends the session.
    severity: String,
    /// The `SQLSTATE`.
    code: String,
    text: String,
}

impl ServerError {
    fn parse(body: &ErrorResponseBody) -> ServerError {
        let field = |letter: u8| match body.fields().find(|field| Ok(field.type_() == letter)) {
            Ok(Some(field)) => String::from_utf8_lossy(field.value_bytes()).into_owned(),
            Ok(None) | Err(_) => String::new(),
        };
        // Field `V` is the severity, which is never localized.
        ServerError {
            severity: field(b'V'),
            code: field(b'C'),
            text: format!("{} ({})", field(b'M'), field(b'C')),
        }
    }

    /// Classifies the error for a request that might have taken effect. Returns `Err` if the outcome is
    /// unknown.
    ///
    /// Only an error in one of the classes of [`ROLLED_BACK`] is a definite failure. An error that ends the
    /// session says nothing about the outcome.
    fn attempt(self) -> Result<Attempt, String> {
        let is_rolled_back = ROLLED_BACK.iter().any(|class| self.code.starts_with(class));
        if self.severity != "ERROR" || !is_rolled_back || self.code == COMPLETION_UNKNOWN {
            return Err(self.text);
        }
        Ok(self.without_effect())
    }

    /// Classifies the error for a request that has had no effect.
    fn without_effect(self) -> Attempt {
        let code = match self.code.as_str() {
            READ_ONLY => ErrorCode::TemporarilyUnavailable,
            // The class of serialization failures and deadlocks.
            code if code.starts_with("40") => ErrorCode::TxnConflict,
            _ => ErrorCode::Abort,
        };
        let error = Attempt::Error(RpcError::new(code, self.text));
        // The class of insufficient resources, such as a full disk.
        if self.code.starts_with("53") { error.classified(ReasonKind::Unavailable) } else { error }
    }
}

impl PostgresConnection {
    /// Executes all micro-ops of a transaction and commits it. Before the commit, the transaction definitely
    /// has no effect.
    async fn transaction(
        &mut self,
        statements: &std::collections::BTreeMap<String, Template>,
        request: &Body,
    ) -> Result<Attempt, Attempt> {
        let mut micro_ops = request.get("txn").and_then(Value::as_array).cloned().unwrap_or_default();
        if let Err(error) = self.query("begin").await? {
            return Ok(error.without_effect());
        }
        for micro_op in &mut micro_ops {
            let statement = micro_op[0].as_str().and_then(|name| statements.get(name));
            let result = match statement {
                Some(sql) => {
                    let value = |name: &str| match name {
                        "key" => micro_op[1].clone(),
                        "value" => micro_op[2].clone(),
                        _ => request.get(name).cloned().unwrap_or_default(),
                    };
                    self.execute(|out| wire::statement(sql, value, out)).await?
                }
                None => return Err(format!("the system file has no micro-op {}", micro_op[0]).into()),
            };
            match result {
                Ok(result) if micro_op[2].is_null() => micro_op[2] = result.value(0),
                Ok(_) => {}
                Err(error) => {
                    if error.severity == "ERROR" {
                        // Roll back so that the session can be reused. The result does not matter.
                        let _ = self.query("rollback").await;
                    }
                    return Ok(error.without_effect());
                }
            }
        }
        self.may_have_effect = true;
        match self.query("commit").await? {
            Ok(result) if result.tag == "COMMIT" => {
                Ok(success("txn_ok", [("txn".to_owned(), micro_ops.into())]))
            }
            // The server answers `ROLLBACK` if the transaction has already failed.
            Ok(result) => {
                let text = format!("commit was answered by {}", result.tag);
                if result.tag != "ROLLBACK" {
                    return Err(text.into());
                }
                Ok(Attempt::Error(RpcError::new(ErrorCode::Abort, text)))
            }
            Err(error) => Ok(error.attempt()?),
        }
    }

    /// Executes a statement.
    async fn query(&mut self, sql: &str) -> Result<Result<QueryResult, ServerError>, Attempt> {
        self.execute(|out| frontend::query(sql, out)).await
    }

    /// Sends the messages of a statement, and reads its result.
    async fn execute(
        &mut self,
        encode: impl FnOnce(&mut BytesMut) -> io::Result<()>,
    ) -> Result<Result<QueryResult, ServerError>, Attempt> {
        self.state = None;
        self.send(encode).await?;
        self.result().await
    }

    async fn send(&mut self, encode: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<(), String> {
        let mut out = BytesMut::new();
        encode(&mut out).map_err(|error| format!("the request cannot be encoded: {error}"))?;
        stream::send(&mut self.stream, &out).await
    }

    /// Reads messages until the server is ready for the next query, or ends the session with an error.
    async fn result(&mut self) -> Result<Result<QueryResult, ServerError>, Attempt> {
        let (mut result, mut error, mut types) = (QueryResult::default(), None, Vec::new());
        let mut has_committed = false;
        loop {
            let (kind, message) = self.message().await?;
            match message {
                Message::ErrorResponse(body) => {
                    let reported = ServerError::parse(&body);
                    if has_committed {
                        return Err(format!("an error after a commit: {}", reported.text).into());
                    }
                    if reported.severity != "ERROR" {
                        return Ok(Err(reported));
                    }
                    error = Some(reported);
                }
                Message::RowDescription(body) if result.value(0).is_null() => {
                    (result.columns, types) = wire::columns(&body).map_err(unparsable)?;
                }
                Message::DataRow(body) if result.value(0).is_null() => {
                    result.row = wire::row(&body, &types).map_err(|_| invalid_row())?;
                }
                Message::CommandComplete(body) => {
                    result.tag = body.tag().map_err(unparsable)?.into();
                    // A string of several statements may contain its own commit.
                    has_committed |= result.tag == "COMMIT";
                    self.may_have_effect |= has_committed;
                }
                Message::ReadyForQuery(body) => {
                    self.state = Some(body.status());
                    return Ok(error.map_or(Ok(result), Err));
                }
                // Skips further rows, parameter reports, notices and acknowledgements.
                _ if "DTSKNI12n".contains(kind) => {}
                _ => return Err(unparsable(format!("an unexpected message `{kind}`")).into()),
            }
        }
    }

    /// Reads a message and its type byte.
    async fn message(&mut self) -> Result<(char, Message), Attempt> {
        loop {
            if let Some(header) = Header::parse(&self.input).map_err(unparsable)? {
                let (kind, length) = (header.tag(), header.len() as usize);
                if length > MAX_REPLY {
                    return Err(
                        unparsable(format!("a message `{}` of {length} bytes", kind.escape_ascii())).into()
                    );
                }
                match Message::parse(&mut self.input) {
                    Ok(Some(message)) => return Ok((kind.into(), message)),
                    Ok(None) => {}
                    Err(_) if kind == b'D' => return Err(invalid_row()),
                    Err(error) => return Err(unparsable(error).into()),
                }
            }
            self.input.reserve(CHUNK);
            stream::read_more(&mut self.stream, &mut self.input).await?;
        }
    }
}

fn unparsable(reason: impl std::fmt::Display) -> String {
    format!("unparsable reply: {reason}")
}

fn invalid_row() -> Attempt {
    Attempt::Malformed(unparsable("an invalid row"))
}

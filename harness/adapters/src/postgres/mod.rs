//! Programs that speak the protocol of PostgreSQL (version 3.0).

mod config;
mod error;
mod login;
mod result;
mod wire;

use std::io;
use std::sync::Arc;

use bytes::BytesMut;
use postgres_protocol::message::backend::{Header, Message};
use postgres_protocol::message::frontend;
use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_user_text::plain;
use tokio::net::TcpStream;

use crate::limits::{MAX_REPLY, ReplyLimit};
use crate::reply::{success, wrong_file};
use crate::server::{Connection, Protocol};
use crate::shared_state::{Seen, SharedState};
use crate::stream::{self, CHUNK};
use crate::transcript;
pub(crate) use config::PostgresClient;
use config::{PostgresRequest, Statement, Transaction};
use error::{ServerError, unreplicated_commit};
use result::{QueryResult, Shape};

/// The server is ready and not in a transaction.
const IDLE: u8 = b'I';
const INSERT_ADVICE: &str =
    "A write must create the row of a new key, as with `insert ... on conflict ... do update`";
const EXPECT_ADVICE: &str = "Write the request as { sql = \"...\", expect = \"UPDATE 1\" }";

/// One node of a program, over the protocol of PostgreSQL.
#[derive(Debug)]
pub(crate) struct Postgres {
    client: Arc<PostgresClient>,
    shared: SharedState,
}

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
        let Some(expressed) = self.client.requests.get(kind) else {
            let text = format!("the system file has no request `{kind}`");
            return Ok(Attempt::Error(RpcError::new(ErrorCode::NotSupported, text)));
        };
        connection.may_have_effect = false;
        if connection.state.is_none()
            && let Err(error) = connection.start(&self.client).await?
        {
            return Ok(Attempt::Error(RpcError::unavailable(error.text, None)));
        }
        match expressed {
            PostgresRequest::Transaction(transaction) => {
                self.transaction(connection, transaction, request).await
            }
            PostgresRequest::Statement(statement) => self.statement(connection, statement, request).await,
        }
    }
}

impl Postgres {
    /// Executes a request that is one statement, or one string of statements.
    async fn statement(
        &self,
        connection: &mut PostgresConnection,
        statement: &Statement,
        request: &Body,
    ) -> Result<Attempt, Attempt> {
        let Statement { sql, expect, known, field, shape, place } = statement;
        transcript::defined_at(place);
        connection.may_have_effect = true;
        let value = |name: &str| request.get(name).cloned().unwrap_or_default();
        let result = match connection.execute(*shape, |out| wire::statement(sql, value, out)).await? {
            Ok(result) => result,
            Err(error) => return Ok(error.attempt()?),
        };
        if connection.state != Some(IDLE) {
            return Err(wrong_file(place, "the statement leaves its transaction open. End it with `commit`"));
        }
        if let Some(tag) = expect {
            let difference = (*tag != result.tag)
                .then(|| format!("the result is `{}`, not `{tag}`; see {place}", result.tag));
            // An unexpected tag such as `UPDATE 2` has changed rows, so it is not a definite failure.
            if !result.tag.ends_with(" 0")
                && result.tag != "ROLLBACK"
                && let Some(text) = difference
            {
                return Err(text.into());
            }
            if let Some(attempt) = self.shared.mismatch(known, difference) {
                return Ok(attempt);
            }
        } else if known.is_unconditional_write() {
            self.check_update(&result, &known.reply, &value("key"), place, INSERT_ADVICE)?;
        } else if known.reply == "cas_ok" && !known.is_open {
            self.check_update(&result, &known.reply, &value("key"), place, EXPECT_ADVICE)?;
        }
        let columns = if *shape == Shape::Columns { result.fields() } else { Vec::new() };
        let field = field.clone().map(|name| (name, result.into_value()));
        Ok(success(&known.reply, columns.into_iter().chain(field)))
    }

    /// Executes all micro-ops of a transaction and commits it. Before the commit, the transaction definitely
    /// has no effect.
    async fn transaction(
        &self,
        connection: &mut PostgresConnection,
        Transaction { steps, shape }: &Transaction,
        request: &Body,
    ) -> Result<Attempt, Attempt> {
        let mut micro_ops = request.get("txn").and_then(Value::as_array).cloned().unwrap_or_default();
        if let Err(error) = connection.query("begin").await? {
            return Ok(error.without_effect());
        }
        for micro_op in &mut micro_ops {
            let Some((name, (sql, place))) =
                micro_op[0].as_str().and_then(|name| Some((name, steps.get(name)?)))
            else {
                return Err(format!("the system file has no micro-op {}", micro_op[0]).into());
            };
            transcript::defined_at(place);
            let value = |name: &str| match name {
                "key" => micro_op[1].clone(),
                "value" => micro_op[2].clone(),
                _ => request.get(name).cloned().unwrap_or_default(),
            };
            match connection.execute(*shape, |out| wire::statement(sql, value, out)).await? {
                Ok(result) if micro_op[2].is_null() => micro_op[2] = result.into_value(),
                Ok(result) => self.check_update(&result, name, &micro_op[1], place, INSERT_ADVICE)?,
                Err(error) => {
                    if error.severity == "ERROR" {
                        // Roll back so that the session can be reused. The result does not matter.
                        let _ = connection.query("rollback").await;
                    }
                    return Ok(error.without_effect());
                }
            }
        }
        connection.may_have_effect = true;
        match connection.query("commit").await? {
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

    /// Fails if the write `name` is an `UPDATE` that has never found a row for this key. The server reports
    /// no error for that. If it has found the row before, the server has lost it, which the checkers report.
    fn check_update(
        &self,
        result: &QueryResult,
        name: &str,
        key: &Value,
        place: &str,
        advice: &str,
    ) -> Result<(), Attempt> {
        if !result.has_update
            || self.shared.has_seen(Seen::Row(name.to_owned(), plain(key)), result.has_changed_rows)
        {
            return Ok(());
        }
        Err(wrong_file(
            place,
            &format!("the result for the key {key} is `UPDATE 0`, so nothing was written. {advice}"),
        ))
    }
}

impl PostgresConnection {
    /// Executes a statement.
    async fn query(&mut self, sql: &str) -> Result<Result<QueryResult, ServerError>, Attempt> {
        transcript::sent(|| sql.to_owned());
        self.execute(Shape::Value, |out| frontend::query(sql, out)).await
    }

    /// Sends the messages of a statement, and reads its result.
    async fn execute(
        &mut self,
        shape: Shape,
        encode: impl FnOnce(&mut BytesMut) -> io::Result<()>,
    ) -> Result<Result<QueryResult, ServerError>, Attempt> {
        self.state = None;
        self.send(encode).await?;
        let result = self.result(shape).await?;
        transcript::received(|| match &result {
            Ok(result) => result.summary(),
            Err(error) => format!("{}: {}", error.severity, error.text),
        });
        Ok(result)
    }

    async fn send(&mut self, encode: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<(), String> {
        let mut out = BytesMut::new();
        encode(&mut out).map_err(|error| format!("the request cannot be encoded: {error}"))?;
        stream::send(&mut self.stream, &out).await
    }

    /// Reads messages until the server is ready for the next query, or ends the session with an error.
    async fn result(&mut self, shape: Shape) -> Result<Result<QueryResult, ServerError>, Attempt> {
        let (mut result, mut error) = (QueryResult::new(shape), None);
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
                Message::NoticeResponse(body) if let Some(text) = unreplicated_commit(&body) => {
                    self.may_have_effect = true;
                    return Err(text.into());
                }
                Message::RowDescription(body) => result.describe(&body)?,
                Message::DataRow(body) => result.add_row(&body)?,
                Message::CommandComplete(body) => {
                    result.end_statement(body.tag().map_err(unparsable)?);
                    // A string of several statements may contain its own commit.
                    has_committed |= result.tag == "COMMIT";
                    self.may_have_effect |= has_committed;
                }
                Message::ReadyForQuery(body) => {
                    self.state = Some(body.status());
                    return Ok(error.map_or(Ok(result), Err));
                }
                // Skips parameter reports, other notices and acknowledgements.
                _ if "SKNI12n".contains(kind) => {}
                _ => return Err(unparsable(format!("an unexpected message `{kind}`")).into()),
            }
        }
    }

    /// Reads a message and its type byte.
    async fn message(&mut self) -> Result<(char, Message), Attempt> {
        loop {
            if let Some(header) = Header::parse(&self.input).map_err(unparsable)? {
                let (kind, length) = (header.tag(), header.len() as usize);
                if length > MAX_REPLY && kind == b'D' {
                    return Err(ReplyLimit::Size.into());
                }
                // Any other message of this length is the text of another protocol.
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

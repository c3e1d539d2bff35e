//! NATS JetStream: persistent streams of messages, over the text protocol of NATS.
//!
//! One stream holds all data. The data is in the subjects of messages, which a single request can list. With
//! `value-size`, the subject has the header of a value, and the payload has the whole value.
//!
//! | subject | meaning |
//! |---|---|
//! | `sets.KEY.ELEMENT` | an element of a set |
//! | `logs.KEY.MESSAGE` | a message in a log. Its offset is its number in the stream |
//! | `offsets.KEY.OFFSET` | the last message that a consumer of the log has processed. The latest such message counts |

mod config;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::prelude::{BASE64_STANDARD, Engine};
use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_user_text::beginning;
use serde::Deserialize;
use serde_json::{Map, json};
use tokio::net::TcpStream;

use crate::adapter::Login;
use crate::limits::{MAX_REPLY, ReplyLimit};
use crate::reply::success;
use crate::server::{Connection, Protocol};
use crate::stream::{self, Unparsed};
use crate::value_size::{header, padded, parse_header};
use crate::{json_lines, transcript};
pub(crate) use config::NatsClient;

/// The error code of a stream that does not exist.
const NO_STREAM: u64 = 10059;
/// The error code of a message that does not exist.
const NO_MESSAGE: u64 = 10037;
/// Maximum number of messages of one log that a poll returns. Each needs a request of its own.
const MAX_POLLED: usize = 8;

/// A request of a workload.
#[derive(Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum NatsRequest {
    Add { key: Word, element: Word },
    ReadSet { key: Word },
    Send { key: Word, msg: Word },
    Poll { offsets: BTreeMap<Word, u64> },
    CommitOffsets { offsets: BTreeMap<Word, u64> },
    ListCommittedOffsets { keys: Vec<Word> },
}

/// A subject token, without characters that have a special meaning in subjects.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "Value")]
struct Word(String);

impl TryFrom<Value> for Word {
    type Error = String;

    fn try_from(value: Value) -> Result<Word, String> {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let is_plain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric());
        if is_plain { Ok(Word(text)) } else { Err(format!("{value} has more than letters and digits")) }
    }
}

/// One node of a program, over the protocol of NATS.
#[derive(Debug)]
pub(crate) struct Nats {
    client: Arc<NatsClient>,
    /// Whether the first request to this node has created or found the stream. A stream that is lost later is
    /// not recreated.
    has_created: AtomicBool,
}

impl Nats {
    pub(super) fn new(client: Arc<NatsClient>) -> Nats {
        Nats { client, has_created: AtomicBool::new(false) }
    }
}

/// A connection with its receive buffer.
#[derive(Debug)]
pub(crate) struct NatsConnection {
    stream: TcpStream,
    input: Vec<u8>,
    /// The prefix of reply subjects. `None` before the first request.
    inbox: Option<String>,
    /// Number of requests so far. It gives each request its own reply subject.
    requests: u64,
    /// Whether a message was sent that may be stored.
    may_have_effect: bool,
}

impl Connection for NatsConnection {
    fn stream(&self) -> &TcpStream {
        &self.stream
    }

    fn is_reusable(&self) -> bool {
        self.input.is_empty() && self.inbox.is_some()
    }

    fn may_have_effect(&self) -> bool {
        self.may_have_effect
    }
}

impl Protocol for Nats {
    type Connection = NatsConnection;

    fn connection(&self, stream: TcpStream) -> NatsConnection {
        NatsConnection { stream, input: Vec::new(), inbox: None, requests: 0, may_have_effect: false }
    }

    async fn exchange(&self, connection: &mut NatsConnection, request: &Body) -> Result<Attempt, Attempt> {
        connection.may_have_effect = false;
        let body = NatsRequest::deserialize(Value::Object(request.clone()));
        let asked = match body {
            Ok(asked) => asked,
            Err(error) => {
                let error = RpcError::new(ErrorCode::MalformedRequest, error.to_string());
                return Ok(Attempt::Error(error));
            }
        };
        if connection.inbox.is_none() {
            // The `msg_id` is unique among all clients, so it can name the inbox of this connection.
            let login = self.client.login.as_ref();
            let started = connection.start(json_lines::number(request), login).await;
            started.map_err(|reason| login.map(|login| login.failure(&reason).into()).unwrap_or(reason))?;
        }
        if !self.has_created.load(Ordering::Relaxed) {
            let stream = json!({
                "name": "rashomon", "subjects": ["sets.>", "logs.>", "offsets.>"], "storage": "file",
                "num_replicas": self.client.replicas,
            });
            match connection.request("$JS.API.STREAM.CREATE.rashomon", &stream.to_string()).await? {
                Message::Json(reply) if reply["error"].is_null() => {
                    self.has_created.store(true, Ordering::Relaxed);
                }
                other => return Ok(Attempt::Error(RpcError::unavailable(other.to_string(), None))),
            }
        }
        match asked {
            NatsRequest::Add { key: Word(key), element: Word(element) } => {
                Ok(match connection.store(&format!("sets.{key}"), &element).await? {
                    Ok(_) => success("add_ok", []),
                    Err(refused) => refused,
                })
            }
            NatsRequest::ReadSet { key: Word(key) } => {
                let filter = json!({ "subjects_filter": format!("sets.{key}.>") });
                elements(connection.request("$JS.API.STREAM.INFO.rashomon", &filter.to_string()).await?)
            }
            NatsRequest::Send { key: Word(key), msg: Word(msg) } => {
                Ok(match connection.store(&format!("logs.{key}"), &msg).await? {
                    Ok(offset) => success("send_ok", [("offset".to_owned(), offset.into())]),
                    Err(refused) => refused,
                })
            }
            NatsRequest::Poll { offsets } => {
                let mut logs = Map::new();
                for (Word(key), mut next) in offsets {
                    let mut log = Vec::new();
                    while let Some((offset, message)) = connection
                        .find(&json!({ "seq": next.max(1), "next_by_subj": format!("logs.{key}.>") }))
                        .await?
                    {
                        log.push(json!([offset, message]));
                        next = offset + 1;
                        if log.len() == MAX_POLLED {
                            break;
                        }
                    }
                    logs.insert(key, log.into());
                }
                Ok(success("poll_ok", [("msgs".to_owned(), logs.into())]))
            }
            NatsRequest::CommitOffsets { offsets } => {
                for (Word(key), offset) in offsets {
                    if let Err(refused) =
                        connection.store(&format!("offsets.{key}"), &offset.to_string()).await?
                    {
                        return Ok(refused);
                    }
                }
                Ok(success("commit_offsets_ok", []))
            }
            NatsRequest::ListCommittedOffsets { keys } => {
                let mut offsets = Map::new();
                for Word(key) in keys {
                    let latest = json!({ "last_by_subj": format!("offsets.{key}.>") });
                    if let Some((_, offset)) = connection.find(&latest).await? {
                        offsets.insert(key, offset);
                    }
                }
                Ok(success("list_committed_offsets_ok", [("offsets".to_owned(), offsets.into())]))
            }
        }
    }
}

/// Returns the sequence number of a published message, or why it was not stored. Only the first message of a
/// request (`is_first`) can cause a definite failure.
fn stored(reply: Message, is_first: bool) -> Result<Result<u64, Attempt>, Attempt> {
    match reply {
        Message::Json(reply) if reply["error"].is_null() && reply["seq"].is_u64() => {
            Ok(Ok(reply["seq"].as_u64().unwrap_or_default()))
        }
        // No stream received the message.
        Message::NoResponders if is_first => {
            Ok(Err(Attempt::Error(RpcError::unavailable(reply.to_string(), None))))
        }
        Message::NoResponders | Message::Json(_) => Err(reply.unexpected()),
    }
}

/// The number of a message and its value. `None` if there is no such message.
fn found(reply: Message) -> Result<Option<(u64, Value)>, Attempt> {
    let Message::Json(reply) = reply else { return Err(reply.unexpected()) };
    if reply["error"]["err_code"] == NO_MESSAGE || reply["error"]["err_code"] == NO_STREAM {
        return Ok(None);
    }
    match (reply["message"]["seq"].as_u64(), reply["message"]["subject"].as_str()) {
        (Some(number), Some(subject)) if subject.rsplit('.').next().and_then(parse_header).is_some() => {
            let payload = BASE64_STANDARD.decode(reply["message"]["data"].as_str().unwrap_or_default());
            Ok(Some((number, String::from_utf8_lossy(&payload.unwrap_or_default()).into())))
        }
        (Some(number), Some(subject)) => Ok(Some((number, last_word(subject)))),
        _ => Err(Message::Json(reply).unexpected()),
    }
}

/// The last word of a subject, as a number if it is one.
fn last_word(subject: &str) -> Value {
    let word = subject.rsplit('.').next().unwrap_or_default();
    // A list of subjects has no payloads, so the full value is rebuilt from its header. This shows that the
    // value exists, but not that its bytes are intact.
    if let Some((number, size)) = parse_header(word) {
        return padded(number, size).into();
    }
    rashomon_core::json::parse(word).unwrap_or_else(|_| Value::from(word))
}

/// The elements of a set, from the subjects of the stream. A stream that does not exist has none.
fn elements(reply: Message) -> Result<Attempt, Attempt> {
    let Message::Json(reply) = reply else { return Err(reply.unexpected()) };
    if reply["error"]["err_code"] == NO_STREAM {
        return Ok(success("read_set_ok", [("value".to_owned(), json!([]))]));
    }
    // A member that knows no leader answers from its own copy, which may lack any message.
    if reply["cluster"].is_object() && reply["cluster"]["leader"].is_null() {
        return Ok(Attempt::Error(RpcError::unavailable("the stream has no leader", None)));
    }
    let subjects = reply["state"]["subjects"].as_object().cloned().unwrap_or_default();
    // The reply has no total if the filter matches nothing.
    if !reply["error"].is_null() || reply["total"].as_u64().unwrap_or(0) != subjects.len() as u64 {
        return Err(Message::Json(reply).to_string().into());
    }
    let elements: Vec<Value> = subjects.keys().map(|subject| last_word(subject)).collect();
    Ok(success("read_set_ok", [("value".to_owned(), elements.into())]))
}

/// A reply.
#[derive(Debug, PartialEq)]
enum Message {
    Json(Value),
    /// The server knows of no stream or service that gets messages of this subject.
    NoResponders,
}

impl Message {
    /// The result of an attempt whose reply lacks the expected data. A reply without an error is malformed.
    fn unexpected(&self) -> Attempt {
        match self {
            Message::Json(reply) if reply["error"].is_null() => {
                Attempt::Malformed(format!("the reply has no result: {self}"))
            }
            Message::Json(_) | Message::NoResponders => self.to_string().into(),
        }
    }
}

impl std::fmt::Display for Message {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Message::Json(reply) if reply["error"].is_null() => {
                f.write_str(&beginning(reply.to_string().as_bytes()))
            }
            Message::Json(reply) => reply["error"].fmt(f),
            Message::NoResponders => f.write_str("no responders (503)"),
        }
    }
}

/// A protocol message from the server.
#[derive(Debug, PartialEq)]
enum Received {
    /// A message to this subject.
    Message(String, Message),
    Ping,
    Pong,
    /// Information about the server, or a confirmation.
    Other,
}

/// Parses and consumes the first protocol message in `input`.
fn parse(input: &mut &[u8]) -> Result<Received, Unparsed> {
    let end = input.windows(2).position(|pair| pair == b"\r\n").ok_or(Unparsed::Incomplete)?;
    let line = &input[..end];
    let invalid = || Unparsed::Invalid(format!("unparsable reply: {}", beginning(line)));
    let text = str::from_utf8(line).map_err(|_| invalid())?;
    let words: Vec<&str> = text.split_ascii_whitespace().collect();
    let mut after = &input[end + 2..];
    let received = match words.as_slice() {
        ["PING"] => Received::Ping,
        ["PONG"] => Received::Pong,
        ["INFO", ..] | ["+OK"] => Received::Other,
        // `MSG SUBJECT SUBSCRIPTION SIZE`. `HMSG` also has the header size before the total size.
        [kind @ ("MSG" | "HMSG"), subject, .., size] => {
            let size: usize = size.parse().map_err(|_| invalid())?;
            if size > MAX_REPLY {
                return Err(Unparsed::BeyondLimit(ReplyLimit::Size));
            }
            let (content, rest) = after.split_at_checked(size + 2).ok_or(Unparsed::Incomplete)?;
            after = rest;
            let content = &content[..size];
            let message = if *kind == "MSG" {
                Message::Json(rashomon_core::json::parse(content).map_err(|_| invalid())?)
            } else if content.starts_with(b"NATS/1.0 503") {
                Message::NoResponders
            } else {
                return Err(Unparsed::Invalid(beginning(content)));
            };
            Received::Message((*subject).to_owned(), message)
        }
        ["-ERR", ..] => return Err(Unparsed::Invalid(text.to_owned())),
        _ => return Err(invalid()),
    };
    *input = after;
    Ok(received)
}

impl NatsConnection {
    /// Performs the handshake and subscribes to replies. `number` must be unique in the cluster, since
    /// servers route replies by subject.
    async fn start(&mut self, number: u64, login: Option<&Login>) -> Result<(), Attempt> {
        let inbox = format!("_INBOX.{number}");
        let mut hello = json!({"verbose": false, "pedantic": false, "headers": true, "no_responders": true});
        match login {
            Some(Login { user: Some(user), password, .. }) => {
                (hello["user"], hello["pass"]) = (json!(user), json!(password));
            }
            Some(Login { password, .. }) => hello["auth_token"] = json!(password),
            None => {}
        }
        self.send(&format!("CONNECT {hello}\r\nSUB {inbox}.* 1\r\nPING\r\n")).await?;
        while self.receive().await? != Received::Pong {}
        self.inbox = Some(inbox);
        Ok(())
    }

    /// Sends a message to a subject and waits for the reply.
    async fn request(&mut self, subject: &str, content: &str) -> Result<Message, Attempt> {
        self.requests += 1;
        let inbox = format!("{}.{}", self.inbox.as_deref().unwrap_or_default(), self.requests);
        transcript::sent(|| format!("PUB {subject} {content}"));
        self.send(&format!("PUB {subject} {inbox} {}\r\n{content}\r\n", content.len())).await?;
        loop {
            match self.receive().await? {
                Received::Message(to, message) if to == inbox => return Ok(message),
                Received::Ping => self.send("PONG\r\n").await?,
                _ => {}
            }
        }
    }

    /// Stores a value in the stream, as a message whose subject begins with `prefix`.
    async fn store(&mut self, prefix: &str, value: &str) -> Result<Result<u64, Attempt>, Attempt> {
        let is_first = !std::mem::replace(&mut self.may_have_effect, true);
        let (word, payload) =
            if parse_header(value).is_some() { (header(value), value) } else { (value, "") };
        stored(self.request(&format!("{prefix}.{word}"), payload).await?, is_first)
    }

    /// Reads a message of the stream.
    async fn find(&mut self, which: &Value) -> Result<Option<(u64, Value)>, Attempt> {
        found(self.request("$JS.API.STREAM.MSG.GET.rashomon", &which.to_string()).await?)
    }

    async fn send(&mut self, text: &str) -> Result<(), String> {
        stream::send(&mut self.stream, text.as_bytes()).await
    }

    async fn receive(&mut self) -> Result<Received, Attempt> {
        stream::receive(&mut self.stream, &mut self.input, 2 * MAX_REPLY, parse).await
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parsed(text: &str) -> Result<Received, Unparsed> {
        parse(&mut text.as_bytes())
    }

    /// The reply with this content.
    fn reply(content: &str) -> Message {
        match parsed(&format!("MSG a.1 1 {}\r\n{content}\r\n", content.len())) {
            Ok(Received::Message(subject, message)) if subject == "a.1" => message,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_message_is_stored_once_it_has_a_number() {
        assert_eq!(stored(reply(r#"{"stream":"rashomon","seq":7}"#), true), Ok(Ok(7)));
        let Ok(Received::Message(_, none)) = parsed("HMSG a.1 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n") else {
            panic!("no message")
        };
        let Ok(Err(Attempt::Error(error))) = stored(none, true) else { panic!("it may have an effect") };
        assert_eq!(error.code, ErrorCode::TemporarilyUnavailable);
        assert!(matches!(stored(Message::NoResponders, false), Err(Attempt::Indeterminate(_))));
        // An error may occur after the request partly took effect.
        for content in
            [r#"{"error":{"code":503,"err_code":10077},"seq":0}"#, r#"{"stream":"rashomon"}"#, "[]", "{}"]
        {
            assert!(stored(reply(content), true).is_err(), "{content}");
        }
    }

    #[test]
    fn a_log_ends_where_no_message_is_found() {
        let find = |content| found(reply(content));
        assert_eq!(find(r#"{"message":{"subject":"logs.0.17","seq":4}}"#), Ok(Some((4, json!(17)))));
        assert_eq!(find(r#"{"error":{"code":404,"err_code":10037}}"#), Ok(None));
        assert!(find(r#"{"error":{"code":503,"err_code":10008}}"#).is_err(), "the stream has no leader");
    }

    #[test]
    fn the_subjects_of_the_stream_are_the_elements() {
        let read = |content: &str| match elements(reply(content)) {
            Ok(Attempt::Reply(body)) => Some(body["value"].clone()),
            _ => None,
        };
        let two = r#"{"total":2,"state":{"subjects":{"sets.0.5":1,"sets.0.17":1}}}"#;
        assert_eq!(read(two), Some(json!([17, 5])));
        assert_eq!(read(r#"{"total":0,"state":{"messages":9}}"#), Some(json!([])));
        // A power failure may have destroyed the whole stream.
        assert_eq!(read(r#"{"error":{"code":404,"err_code":10059}}"#), Some(json!([])));
        assert_eq!(read(r#"{"error":{"code":503,"err_code":10008}}"#), None);
        assert_eq!(read(&two.replace("2,", "200000,")), None, "it has only a part of them");
        assert_eq!(read(r#"{"cluster":{"name":"c"},"state":{}}"#), None, "the member knows no leader");
        assert_eq!(read(r#"{"cluster":{"name":"c","leader":"n1"},"state":{}}"#), Some(json!([])));
    }

    #[test]
    fn a_part_of_a_message_is_incomplete() {
        let whole = "MSG a.1 1 _INBOX.3 2\r\n{}\r\n";
        assert!(parsed(whole).is_ok());
        for end in 0..whole.len() {
            assert_eq!(parsed(&whole[..end]), Err(Unparsed::Incomplete), "{end}");
        }
        for text in ["-ERR 'no'\r\n", "HTTP/1.1 400\r\n", "MSG a 1 -1\r\n", "MSG a 1 1\r\n{\r\n", "\r\n"] {
            assert!(matches!(parsed(text), Err(Unparsed::Invalid(_))), "{text:?}");
        }
        assert_eq!(parsed("MSG a 1 5000000\r\n"), Err(Unparsed::BeyondLimit(ReplyLimit::Size)));
    }

    proptest! {
        #[test]
        fn no_bytes_panic(text in "(H?MSG )?[a-c .]{0,4}[0-9]{0,3}(\r\n)?.{0,4}(\r\n)?") {
            let _ = parsed(&text);
        }
    }
}

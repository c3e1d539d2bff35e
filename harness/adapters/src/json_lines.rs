//! The protocol of the reference systems: one JSON object per line.

use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{self, Body};
use rashomon_user_text::beginning;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::error::StreamError;
use crate::limits::{MAX_REPLY, ReplyLimit};
use crate::server::{Connection, Endpoint, Protocol, Server};
use crate::stream::{self, CHUNK};
use crate::transcript;

/// The endpoint of a node that listens at this address.
pub fn endpoint(address: std::net::SocketAddrV4) -> Box<dyn Endpoint> {
    Box::new(Server::new(address, JsonLines))
}

/// The JSON lines protocol. Replies are matched to requests by `msg_id`.
#[derive(Debug)]
pub(crate) struct JsonLines;

/// A connection with its receive buffer.
#[derive(Debug)]
pub(crate) struct LineConnection {
    stream: TcpStream,
    input: Input,
}

impl Connection for LineConnection {
    fn stream(&self) -> &TcpStream {
        &self.stream
    }

    fn is_reusable(&self) -> bool {
        true
    }
}

impl Protocol for JsonLines {
    type Connection = LineConnection;

    fn connection(&self, stream: TcpStream) -> LineConnection {
        LineConnection { stream, input: Input::default() }
    }

    async fn exchange(&self, connection: &mut LineConnection, request: &Body) -> Result<Attempt, Attempt> {
        let (reader, writer) = connection.stream.split();
        send(writer, request).await?;
        Ok(receive(reader, &mut connection.input, number(request)).await?)
    }
}

/// The `msg_id` of a request.
pub fn number(request: &Body) -> u64 {
    request.get("msg_id").and_then(Value::as_u64).expect("every request has a number")
}

/// Sends a request. An error says why the outcome is unknown.
pub async fn send(mut writer: impl AsyncWrite + Unpin, request: &Body) -> Result<(), StreamError> {
    let mut line = serde_json::to_vec(request).expect("a JSON object can be written as JSON");
    transcript::sent(|| String::from_utf8_lossy(&line).into_owned());
    line.push(b'\n');
    stream::send(&mut writer, &line).await.map_err(StreamError::Broken)
}

/// Reads until the reply to a request has arrived. An error says why the outcome is unknown.
pub async fn receive(
    mut reader: impl AsyncRead + Unpin,
    input: &mut Input,
    msg_id: u64,
) -> Result<Attempt, StreamError> {
    loop {
        input.0.reserve(CHUNK);
        stream::read_more(&mut reader, &mut input.0).await.map_err(StreamError::Broken)?;
        if let Some(attempt) = input.reply(msg_id)? {
            return Ok(attempt);
        }
    }
}

/// A buffer of received bytes that are not yet parsed.
#[derive(Debug, Default)]
pub struct Input(pub Vec<u8>);

impl Input {
    /// Parses the complete lines up to the reply to this request, if it is among them.
    pub fn reply(&mut self, msg_id: u64) -> Result<Option<Attempt>, StreamError> {
        while let Some(end) = self.0.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = self.0.drain(..=end).collect();
            let reply = parse(&line[..end], msg_id);
            if reply != Reply::Late {
                transcript::received(|| String::from_utf8_lossy(&line).into_owned());
            }
            match reply {
                Reply::Expected(attempt) => return Ok(Some(attempt)),
                Reply::Late => {}
                Reply::Invalid(reason) => {
                    let broken = || {
                        StreamError::Broken(format!(
                            "unparsable reply: {reason}: {}",
                            beginning(&line[..end])
                        ))
                    };
                    return Err(ReplyLimit::of_json(&line).map_or_else(broken, StreamError::BeyondLimit));
                }
            }
        }
        if self.0.len() > MAX_REPLY {
            return Err(ReplyLimit::Size.into());
        }
        Ok(None)
    }
}

/// How a received line relates to the pending request.
#[derive(Debug, PartialEq)]
enum Reply {
    /// The reply to the pending request.
    Expected(Attempt),
    /// The reply to an earlier request.
    Late,
    /// Not a reply; the text says why.
    Invalid(String),
}

fn parse(line: &[u8], msg_id: u64) -> Reply {
    let mut body: Body = match rashomon_core::json::parse_object(line) {
        Ok(body) => body,
        Err(error) => return Reply::Invalid(error.to_string()),
    };
    match body.remove("in_reply_to") {
        Some(id) if id.as_u64() == Some(msg_id) => {}
        Some(id) if id.as_u64().is_some_and(|id| id < msg_id) => return Reply::Late,
        Some(id) => return Reply::Invalid(format!("it replies to request {id}, which does not exist")),
        None => return Reply::Invalid("it has no `in_reply_to`".to_owned()),
    }
    match rpc::parse_reply(body) {
        Ok(Ok(body)) => Reply::Expected(Attempt::Reply(body)),
        Ok(Err(error)) => Reply::Expected(Attempt::Error(error)),
        Err(error) => Reply::Invalid(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::rpc::{ErrorCode, RpcError};

    use super::*;

    #[test]
    fn a_reply_must_name_the_request() {
        let reply = parse(br#"{"type":"read_ok","value":3,"in_reply_to":7}"#, 7);
        let Reply::Expected(Attempt::Reply(body)) = reply else { panic!("{reply:?}") };
        assert_eq!(serde_json::to_string(&body).unwrap(), r#"{"type":"read_ok","value":3}"#);
        assert_eq!(parse(br#"{"type":"read_ok","in_reply_to":6}"#, 7), Reply::Late);
        let error = parse(br#"{"type":"error","code":11,"text":"no","in_reply_to":7}"#, 7);
        let expected = RpcError::new(ErrorCode::TemporarilyUnavailable, "no");
        assert_eq!(error, Reply::Expected(Attempt::Error(expected)));
        for line in [
            &b"hello"[..],
            b"[]",
            br#"{"type":"read_ok"}"#,
            br#"{"type":"read_ok","in_reply_to":8}"#,
            br#"{"type":"read_ok","in_reply_to":"7"}"#,
            br#"{"value":3,"in_reply_to":7}"#,
        ] {
            assert!(matches!(parse(line, 7), Reply::Invalid(_)));
        }
    }
}

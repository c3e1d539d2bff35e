//! Programs that speak the protocol of Redis (RESP 2).

mod config;

use std::fmt::Write as _;
use std::sync::Arc;

use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use tokio::net::TcpStream;

use crate::limits::{MAX_REDIS_DEPTH, MAX_REPLY, ReplyLimit};
use crate::reply::{success, with_numbers, without_text};
use crate::server::{Connection, Protocol};
use crate::stream::{self, Unparsed};
use crate::{SharedState, transcript};
pub(crate) use config::RedisClient;

/// Prefixes of errors that a node sends before it executes anything. Another node may accept the request.
const NOT_STARTED: [&str; 10] = [
    "READONLY",
    "MOVED",
    "ASK ",
    "LOADING",
    "CLUSTERDOWN",
    "MASTERDOWN",
    "TRYAGAIN",
    "BUSY ",
    "NOREPLICAS",
    "MISCONF",
];
/// Prefixes of errors with which every node would reject the request.
const REJECTED: [&str; 3] = ["NOAUTH", "NOSCRIPT", "ERR unknown command"];

/// One node of a program, over the protocol of Redis.
#[derive(Debug)]
pub(crate) struct Redis {
    client: Arc<RedisClient>,
    shared: SharedState,
}

/// A connection with its receive buffer.
#[derive(Debug)]
pub(crate) struct RedisConnection {
    stream: TcpStream,
    input: Vec<u8>,
    needs_login: bool,
}

impl Connection for RedisConnection {
    fn stream(&self) -> &TcpStream {
        &self.stream
    }

    fn is_reusable(&self) -> bool {
        // Leftover input would be mistaken for the reply to the next request.
        self.input.is_empty()
    }

    fn may_have_effect(&self) -> bool {
        !self.needs_login
    }
}

impl Protocol for Redis {
    type Connection = RedisConnection;

    fn connection(&self, stream: TcpStream) -> RedisConnection {
        RedisConnection { stream, input: Vec::new(), needs_login: self.client.login.is_some() }
    }

    async fn exchange(&self, connection: &mut RedisConnection, request: &Body) -> Result<Attempt, Attempt> {
        let kind = request.get("type").and_then(Value::as_str).unwrap_or_default();
        let Some(expressed) = self.client.requests.get(kind) else {
            let text = format!("the system file has no request `{kind}`");
            return Ok(Attempt::Error(RpcError::new(ErrorCode::NotSupported, text)));
        };
        if let Some(login) = self.client.login.as_ref().filter(|_| connection.needs_login) {
            let words: Vec<String> = ["AUTH".to_owned()]
                .into_iter()
                .chain(login.user.clone())
                .chain([login.password.clone()])
                .collect();
            if let Resp::Error(text) = connection.execute(&words).await? {
                return Err(login.failure(text).into());
            }
            connection.needs_login = false;
        }
        let words: Vec<String> = expressed.command.iter().map(|word| word.of_request(request)).collect();
        transcript::defined_at(&expressed.place);
        transcript::sent(|| words.join(" "));
        let value = match connection.execute(&words).await? {
            Resp::Value(value) => value,
            Resp::Error(text) => return Ok(classify(text, &self.client.fail)?),
        };
        if let Some(expected) = &expressed.expect {
            // A script may return 1 or "1", and the file may name either.
            let is_expected = without_text(value.clone()) == without_text(expected.clone());
            let difference = (!is_expected)
                .then(|| format!("the reply is {value}, not {expected}; see {}", expressed.place));
            if let Some(attempt) = self.shared.mismatch(&expressed.known, difference) {
                return Ok(attempt);
            }
        }
        let value = if expressed.known.is_open { with_numbers(value) } else { without_text(value) };
        Ok(success(&expressed.known.reply, expressed.field.clone().map(|name| (name, value))))
    }
}

/// Classifies an error. Most errors can occur in the middle of a script, so their outcome is unknown. `fail`
/// lists additional prefixes of definite failures.
fn classify(text: String, fail: &[String]) -> Result<Attempt, String> {
    let begins = |with: &str| text.starts_with(with);
    let code = if NOT_STARTED.into_iter().any(begins) {
        ErrorCode::TemporarilyUnavailable
    } else if REJECTED.into_iter().chain(fail.iter().map(String::as_str)).any(begins) {
        ErrorCode::Abort
    } else {
        return Err(text);
    };
    Ok(Attempt::Error(RpcError::new(code, text)))
}

impl RedisConnection {
    /// Sends a command and reads its reply.
    async fn execute(&mut self, words: &[String]) -> Result<Resp, Attempt> {
        let mut message = format!("*{}\r\n", words.len());
        for word in words {
            write!(message, "${}\r\n{word}\r\n", word.len()).expect("writing to a string succeeds");
        }
        stream::send(&mut self.stream, message.as_bytes()).await?;
        stream::receive(&mut self.stream, &mut self.input, MAX_REPLY, |input| parse(input, 0)).await
    }
}

/// A reply.
#[derive(Debug, PartialEq)]
enum Resp {
    Value(Value),
    Error(String),
}

/// Parses the reply at the beginning of `input` and removes it.
fn parse(input: &mut &[u8], depth: usize) -> Result<Resp, Unparsed> {
    let invalid =
        |line: &[u8]| Unparsed::Invalid(format!("unparsable reply: {}", rashomon_user_text::beginning(line)));
    let end = input.windows(2).position(|pair| pair == b"\r\n").ok_or(Unparsed::Incomplete)?;
    let line = &input[..end];
    *input = &input[end + 2..];
    let (kind, text) = line.split_first().ok_or_else(|| invalid(line))?;
    let text = str::from_utf8(text).map_err(|_| invalid(line))?;
    let number = || text.parse::<i64>().map_err(|_| invalid(line));
    let value = match kind {
        b'+' => text.into(),
        b'-' => return Ok(Resp::Error(text.to_owned())),
        b':' => number()?.into(),
        b'$' | b'*' if number()? == -1 => Value::Null,
        b'$' | b'*' if number()? < 0 => return Err(invalid(line)),
        b'$' => {
            let length = usize::try_from(number()?).ok().filter(|length| *length <= MAX_REPLY);
            let length = length.ok_or(Unparsed::BeyondLimit(ReplyLimit::Size))?;
            let (bytes, rest) = input.split_at_checked(length + 2).ok_or(Unparsed::Incomplete)?;
            *input = rest;
            String::from_utf8_lossy(&bytes[..length]).into_owned().into()
        }
        b'*' if depth == MAX_REDIS_DEPTH => return Err(Unparsed::BeyondLimit(ReplyLimit::RedisDepth)),
        b'*' => {
            let elements = (0..number()?).map(|_| match parse(input, depth + 1)? {
                Resp::Value(value) => Ok(value),
                Resp::Error(error) => {
                    Err(Unparsed::Invalid(format!("unparsable reply: an error in a list: {error}")))
                }
            });
            Value::Array(elements.collect::<Result<_, _>>()?)
        }
        _ => return Err(invalid(line)),
    };
    Ok(Resp::Value(value))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn parsed(text: &str) -> Result<Resp, Unparsed> {
        parse(&mut text.as_bytes(), 0)
    }

    #[test]
    fn every_kind_of_reply_is_parsed() {
        let value = |text| match parsed(text) {
            Ok(Resp::Value(value)) => value,
            other => panic!("{text:?}: {other:?}"),
        };
        assert_eq!(value("+OK\r\n"), json!("OK"));
        assert_eq!(value(":-3\r\n"), json!(-3));
        assert_eq!(value("$4\r\na\r\nb\r\n"), json!("a\r\nb"));
        assert_eq!(value("$-1\r\n"), json!(null));
        assert_eq!(value("*3\r\n:1\r\n*-1\r\n*1\r\n$0\r\n\r\n"), json!([1, null, [""]]));
        assert_eq!(parsed("-ERR no\r\n"), Ok(Resp::Error("ERR no".to_owned())));
    }

    #[test]
    fn a_replica_sends_clients_to_another_node() {
        let code = |text: &str| match classify(text.to_owned(), &[]) {
            Ok(Attempt::Error(error)) => Some(error.code),
            _ => None,
        };
        assert_eq!(code("READONLY You can't write"), Some(ErrorCode::TemporarilyUnavailable));
        assert_eq!(code("NOAUTH Authentication required."), Some(ErrorCode::Abort));
        assert_eq!(code("WRONGTYPE"), None);
    }

    #[test]
    fn a_part_of_a_reply_is_incomplete() {
        let whole = "*2\r\n$3\r\nabc\r\n:7\r\n";
        for end in 0..whole.len() {
            assert_eq!(parsed(&whole[..end]), Err(Unparsed::Incomplete), "{end}");
        }
    }

    #[test]
    fn nonsense_is_invalid() {
        for text in ["HTTP/1.1 400\r\n", "\r\n", ":x\r\n", "$-7\r\n", "*-2\r\n", "*1\r\n-ERR\r\n"] {
            assert!(matches!(parsed(text), Err(Unparsed::Invalid(_))), "{text:?}");
        }
    }

    #[test]
    fn a_reply_may_exceed_the_limits() {
        assert_eq!(parsed("$5000000\r\n"), Err(Unparsed::BeyondLimit(ReplyLimit::Size)));
        assert_eq!(parsed(&"*1\r\n".repeat(1000)), Err(Unparsed::BeyondLimit(ReplyLimit::RedisDepth)));
    }

    proptest! {
        #[test]
        fn no_bytes_panic(text in "[*$:+-]?[0-9]{0,3}(\r\n)?[*$:+-]?[0-9a]{0,2}(\r\n)?.{0,4}") {
            let _ = parsed(&text);
        }
    }
}

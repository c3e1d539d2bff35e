//! Sends and receives bytes. An error says why the outcome of a request is unknown.

use bytes::BufMut;
use rashomon_core::client::Attempt;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::{ReplyLimit, transcript};

/// Buffer size of each read, in bytes.
pub(crate) const CHUNK: usize = 4 * 1024;

pub(crate) async fn send(mut writer: impl AsyncWrite + Unpin, bytes: &[u8]) -> Result<(), String> {
    writer.write_all(bytes).await.map_err(|error| format!("sending failed: {error}"))
}

/// Appends at least one byte to `input`.
pub(crate) async fn read_more(
    mut reader: impl AsyncRead + Unpin,
    input: &mut impl BufMut,
) -> Result<(), String> {
    match reader.read_buf(input).await {
        Ok(0) => Err("end of stream".to_owned()),
        Ok(_) => Ok(()),
        Err(error) => Err(format!("connection lost: {error}")),
    }
}

/// Why a message could not be parsed.
#[derive(Debug, PartialEq)]
pub(crate) enum Unparsed {
    Incomplete,
    Invalid(String),
    BeyondLimit(ReplyLimit),
}

/// Reads until `input` begins with a message of at most `limit` bytes, and consumes the message.
pub(crate) async fn receive<T>(
    mut reader: impl AsyncRead + Unpin,
    input: &mut Vec<u8>,
    limit: usize,
    parse: impl Fn(&mut &[u8]) -> Result<T, Unparsed>,
) -> Result<T, Attempt> {
    loop {
        let mut rest = input.as_slice();
        match parse(&mut rest) {
            Ok(message) => {
                let length = input.len() - rest.len();
                transcript::received(|| String::from_utf8_lossy(&input[..length]).into_owned());
                input.drain(..length);
                return Ok(message);
            }
            Err(Unparsed::Incomplete) if input.len() <= limit => {}
            Err(Unparsed::Incomplete) => return Err(ReplyLimit::Size.into()),
            Err(Unparsed::BeyondLimit(limit)) => return Err(limit.into()),
            Err(Unparsed::Invalid(reason)) => {
                transcript::received(|| String::from_utf8_lossy(input).into_owned());
                return Err(reason.into());
            }
        }
        input.reserve(CHUNK);
        read_more(&mut reader, input).await?;
    }
}

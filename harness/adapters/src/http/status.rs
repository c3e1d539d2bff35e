//! A single GET request of which only the status matters, as in a readiness check.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;

use hyper::Request;
use hyper::client::conn::http1;
use hyper::header::{CONNECTION, HOST};
use tokio::net::TcpStream;

use super::ExchangeError;
use super::stream::Stream;
use crate::{TimeLeft, Tls, within};

/// Sends `GET path` on a new connection, and returns the status of the reply without waiting for its body.
///
/// Fails if `time_left` runs out first.
pub async fn http_status(
    socket: TcpStream,
    tls: Option<&Tls>,
    host: &str,
    path: &str,
    time_left: TimeLeft<'_>,
) -> io::Result<u16> {
    let timed_out = || io::Error::new(io::ErrorKind::TimedOut, "no reply in time");
    let request = Request::get(path).header(HOST, host).header(CONNECTION, "close");
    let request = request.body(String::new()).map_err(io::Error::other)?;
    let mut stream = within(time_left, Stream::open(Arc::new(socket), tls)).await.ok_or_else(timed_out)??;
    let (mut sender, connection) = http1::Builder::new()
        .title_case_headers(true)
        .ignore_invalid_headers_in_responses(true)
        .handshake(&mut stream)
        .await
        .map_err(io::Error::other)?;

    let mut connection = Some(connection);
    let mut reply = pin!(sender.send_request(request));
    let exchange = poll_fn(|cx| {
        // If the connection fails, the reply has the error.
        if let Some(open) = &mut connection
            && Pin::new(open).poll(cx).is_ready()
        {
            connection = None;
        }
        reply.as_mut().poll(cx)
    });
    let error = match within(time_left, exchange).await {
        Some(Ok(reply)) => return Ok(reply.status().as_u16()),
        Some(Err(error)) => io::Error::other(ExchangeError::Protocol(error).to_string()),
        None => timed_out(),
    };
    drop(connection);
    let text = String::from_utf8_lossy(&stream.first_bytes);
    let Some(line) = text.lines().next() else { return Err(error) };
    if !line.starts_with("HTTP/") {
        return Err(io::Error::other(format!("`{}` is not an HTTP reply", line.trim_end())));
    }
    // hyper needs complete headers, but a health endpoint made of `echo` and `nc` may send only its status.
    line.split(' ').nth(1).and_then(|status| status.parse().ok()).ok_or(error)
}

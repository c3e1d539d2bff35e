//! Checks whether a program answers at an address. Both supervisors and the harness make these checks.

use std::io;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use rashomon_adapters::{Tls, http_status};
use rashomon_core::{Reason, ReasonKind};
use rashomon_process::stalls::Stopwatch;
use url::{Position, Url};

/// How long one attempt to reach the program may take.
const ATTEMPT: Duration = Duration::from_secs(1);

/// Checks that a `tcp://` address accepts connections, or that another URL has a status below 400.
pub fn check_url(url: &str, tls: Option<&Tls>) -> Result<(), Reason> {
    if let Some(address) = url.strip_prefix("tcp://") {
        return connect(address).map(drop).map_err(|error| format!("{address}: {error}").into());
    }
    match get(url, tls) {
        Ok(status) if status < 400 => Ok(()),
        Ok(status) => Err(Reason {
            kind: if status == 429 { ReasonKind::Throttled } else { ReasonKind::Unavailable },
            text: format!("{url} answers with status {status}"),
        }),
        Err(error) => {
            Err(format!("{url}: {error}{}", tls.map_or_default(|tls| format!(" (see {})", tls.place))).into())
        }
    }
}

/// Whether an address accepts connections.
pub fn is_open(address: SocketAddr) -> bool {
    connect(address).is_ok()
}

/// All addresses of a URL, or of a host with a port. Empty if it is invalid, which its first use reports.
pub fn resolve(address: &str) -> Vec<SocketAddr> {
    let url =
        if address.contains("://") { Url::parse(address) } else { Url::parse(&format!("tcp://{address}")) };
    url.ok().and_then(|url| url.socket_addrs(|| None).ok()).unwrap_or_default()
}

fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let resolved: Vec<SocketAddr> = address.to_socket_addrs()?.collect();
    let address = resolved
        .iter()
        .find(|address| address.is_ipv4())
        .or(resolved.first())
        .ok_or_else(|| io::Error::other("it has no address"))?;
    TcpStream::connect_timeout(address, ATTEMPT)
}

/// Sends a GET request and returns the status of the reply.
fn get(url: &str, tls: Option<&Tls>) -> io::Result<u16> {
    let url = Url::parse(url).map_err(io::Error::other)?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err(io::Error::other("a user or password in this URL is not supported"));
    }
    let stream = connect(url.socket_addrs(|| None)?.as_slice())?;
    let host = &url[Position::BeforeHost..Position::AfterPort];
    let path = &url[Position::BeforePath..Position::AfterQuery];
    status(stream, tls, host, path, ATTEMPT)
}

/// The host of a URL, without the port. Empty if the URL is invalid, which [`check_url`] reports.
pub fn host_of(url: &str) -> String {
    Url::parse(url).ok().and_then(|url| url.host_str().map(str::to_owned)).unwrap_or_default()
}

/// Sends `GET /` to an address, and returns the status of the reply.
pub fn probe(address: &str, host: &str, timeout: Duration) -> io::Result<u16> {
    status(connect(address)?, None, host, "/", timeout)
}

/// Runs [`http_status`] to completion. A TLS handshake gets its own share of active time. Checks run in plain
/// threads, so each request gets its own runtime.
fn status(
    stream: TcpStream,
    tls: Option<&Tls>,
    host: &str,
    path: &str,
    timeout: Duration,
) -> io::Result<u16> {
    stream.set_nonblocking(true)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let stream = tokio::net::TcpStream::from_std(stream)?;
        let start = Stopwatch::start();
        let limit = if tls.is_some() { timeout * 2 } else { timeout };
        let result = http_status(stream, tls, host, path, &|| limit.saturating_sub(start.elapsed())).await;
        result.map_err(|error| match error.kind() {
            io::ErrorKind::TimedOut => io::Error::new(error.kind(), format!("no reply within {limit:?}")),
            _ => error,
        })
    })
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_status_counts_even_if_the_reply_is_early_sloppy_and_unfinished() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = connect(listener.local_addr().unwrap()).unwrap();
        let (mut server, _) = listener.accept().unwrap();
        server.write_all(b"HTTP/1.1 200 OK\nnot a header\nContent-Length: 100\n\n").unwrap();
        assert_eq!(status(client, None, "app", "/", Duration::from_mins(1)).unwrap(), 200);
    }

    #[test]
    fn credentials_in_a_url_are_refused_instead_of_dropped() {
        let error = get("http://user:secret@127.0.0.1:1/", None).unwrap_err();
        assert_eq!(error.to_string(), "a user or password in this URL is not supported");
    }

    #[test]
    fn a_silent_port_times_out() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let error = probe(&address, "app", Duration::from_millis(1)).unwrap_err();
        assert_eq!(error.to_string(), "no reply within 1ms");
    }
}

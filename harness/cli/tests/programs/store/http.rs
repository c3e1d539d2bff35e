//! The part of HTTP that the store needs: requests without a body, and replies with a body of one line.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

pub(crate) const PORT: u16 = 8000;
/// How long a node waits for the primary. Clients wait longer.
const TIMEOUT: Duration = Duration::from_millis(400);

/// A status and a body.
pub(crate) type Reply = (u16, String);

/// Reads the head of a message, and returns its second word: the path or the status.
pub(crate) fn read_head(stream: &mut impl BufRead) -> io::Result<String> {
    let first = read_line(stream)?;
    while !read_line(stream)?.is_empty() {}
    Ok(first.split(' ').nth(1).ok_or(io::ErrorKind::InvalidData)?.to_owned())
}

fn read_line(stream: &mut impl BufRead) -> io::Result<String> {
    let mut line = String::new();
    stream.read_line(&mut line)?;
    Ok(line.strip_suffix("\r\n").ok_or(io::ErrorKind::UnexpectedEof)?.to_owned())
}

pub(crate) fn write_reply(stream: &mut impl Write, (status, body): &Reply) -> io::Result<()> {
    // A clock fault takes effect only if the program reads the time of day.
    let (time, length) = (UNIX_EPOCH.elapsed().unwrap().as_secs(), body.len() + 2);
    let reply = format!("HTTP/1.1 {status} X\r\nTime: {time}\r\nContent-Length: {length}\r\n\r\n{body}\r\n");
    stream.write_all(reply.as_bytes())
}

/// Accepts TLS with a self-signed certificate for the name `store.test`.
pub(crate) fn accept_tls(stream: TcpStream) -> impl Read + Write {
    let pem = include_bytes!("store.test.pem");
    let (certificate, key) = (CertificateDer::from_pem_slice(pem), PrivateKeyDer::from_pem_slice(pem));
    #[expect(deprecated, reason = "tests need no post-quantum keys")]
    let provider = tokio_rustls::rustls::crypto::ring::default_provider();
    let config = ServerConfig::builder_with_provider(Arc::new(provider));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = config.with_single_cert(vec![certificate.unwrap()], key.unwrap()).unwrap();
    StreamOwned::new(ServerConnection::new(Arc::new(config)).unwrap(), stream)
}

pub(crate) fn get(address: &str, path: &str) -> io::Result<()> {
    let (status, body) = Upstream::default().exchange(TcpStream::connect(address)?, path)?;
    println!("{body}");
    if status == 200 { Ok(()) } else { Err(io::Error::other(format!("status {status}"))) }
}

/// A connection to the primary, which is opened on demand and closed after any error.
#[derive(Default)]
pub(crate) struct Upstream {
    stream: Option<TcpStream>,
    waits_forever: bool,
    has_given_up: bool,
}

impl Upstream {
    /// Sends a request at most once. After status 503 it had no effect; after 504 its outcome is unknown.
    pub(crate) fn forward(&mut self, primary: SocketAddr, path: &str) -> Reply {
        match self.stream.take().map_or_else(|| TcpStream::connect_timeout(&primary, TIMEOUT), Ok) {
            Ok(stream) => self.exchange(stream, path).unwrap_or_else(|error| (504, error.to_string())),
            Err(error) => (503, error.to_string()),
        }
    }

    /// Like `forward`, but either has no timeout, or never connects again after an error.
    pub(crate) fn forward_carelessly(
        &mut self,
        primary: SocketAddr,
        path: &str,
        waits_forever: bool,
    ) -> Reply {
        self.waits_forever = waits_forever;
        let reply = if self.has_given_up { (504, "broken".to_owned()) } else { self.forward(primary, path) };
        self.has_given_up = !waits_forever && reply.0 == 504;
        reply
    }

    fn exchange(&mut self, mut stream: TcpStream, path: &str) -> io::Result<Reply> {
        stream.set_read_timeout((!self.waits_forever).then_some(TIMEOUT))?;
        stream.write_all(format!("POST {path} HTTP/1.1\r\n\r\n").as_bytes())?;
        let mut reader = BufReader::new(&stream);
        let reply = (read_head(&mut reader)?.parse().map_err(io::Error::other)?, read_line(&mut reader)?);
        self.stream = Some(stream);
        Ok(reply)
    }
}

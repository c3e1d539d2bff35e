//! When a program is ready to serve clients.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;

use procfs_core::net::{TcpNetEntries, TcpState};
use procfs_core::{ExplicitSystemInfo, FromReadSI};
use rashomon_adapters::Tls;
use rashomon_core::{Reason, ReasonKind};
use regex_lite::Regex;
use serde::{Deserialize, Serialize};

/// How long one attempt to reach the program may take.
const ATTEMPT: Duration = Duration::from_secs(1);
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(10);
/// The prefix of log lines that say why the program is not ready.
const WAITING: &str = "not ready yet: ";
/// Maximum number of bytes kept from a reply or from new output.
const MAX_KEPT: usize = 1024 * 1024;

/// A program's readiness condition, with placeholders expanded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Ready {
    /// A GET request to this URL is answered with a status below 400.
    Http(String),
    /// This address accepts connections.
    Tcp(String),
    /// A line of the program's output matches this regular expression. The list has the secrets that the
    /// expression contains, each with the placeholder that the log has instead.
    Log(String, Vec<(String, String)>),
}

impl Ready {
    pub(super) fn log(pattern: String) -> Ready {
        let secrets = rashomon_adapters::secrets::found_in(&pattern.replace('\\', ""));
        Ready::Log(pattern, secrets)
    }

    /// Waits until the program is ready, without a limit. `output` is the file to which the harness writes
    /// what the program prints; the part before the last line that equals `start` belongs to earlier
    /// processes.
    ///
    /// Writes the reason for waiting to standard error whenever the reason changes, so the log shows why a
    /// program never became ready.
    pub(super) fn wait(&self, output: &Path, start: &str) {
        let mut reported = String::new();
        loop {
            match self.check(output, start) {
                Ok(()) => return,
                Err(missing) if missing != reported => {
                    log!("{WAITING}{missing}");
                    reported = missing;
                }
                Err(_) => {}
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Checks readiness once. The error says why the program is not ready.
    fn check(&self, output: &Path, start: &str) -> Result<(), String> {
        match self {
            Ready::Http(url) | Ready::Tcp(url) => check_url(url, None).map_err(|reason| reason.text),
            Ready::Log(pattern, secrets) => {
                let regex = Regex::new(pattern).map_err(|error| error.to_string())?;
                let text = end_of(output).map_err(|error| format!("{}: {error}", output.display()))?;
                // A missing `start` line has not arrived yet, unless later output has pushed it out of the
                // kept text.
                let (_, new) =
                    text.rsplit_once(start).unwrap_or(("", if text.len() < MAX_KEPT { "" } else { &text }));
                // Lines of the supervisor itself do not count.
                let mut lines = new
                    .lines()
                    .map(crate::process::output::without_time)
                    .filter(|line| !line.starts_with(super::SUPERVISOR_PREFIX));
                let reveal = |line: &str| {
                    secrets.iter().fold(line.to_owned(), |line, (secret, placeholder)| {
                        line.replace(placeholder, secret)
                    })
                };
                if lines.any(|line| regex.is_match(&reveal(line))) {
                    return Ok(());
                }
                Err(format!("no line of its output matches `{pattern}`"))
            }
        }
    }
}

/// Checks that a `tcp://` address accepts connections, or that another URL has a status below 400.
pub(crate) fn check_url(url: &str, tls: Option<&Tls>) -> Result<(), Reason> {
    if let Some(address) = url.strip_prefix("tcp://") {
        return connect(address).map(drop).map_err(|error| format!("{address}: {error}").into());
    }
    match get(url, tls) {
        Ok(status) if status < 400 => Ok(()),
        Ok(status) => Err(Reason {
            kind: if status == 429 { ReasonKind::Throttled } else { ReasonKind::Unavailable },
            text: format!("{url} answers with status {status}"),
        }),
        Err(error) => Err(format!(
            "{url}: {error}{}",
            tls.map(|tls| format!(" (see {})", tls.place)).unwrap_or_default()
        )
        .into()),
    }
}

/// The TCP ports in the network of this thread that accept connections from other machines.
pub(crate) fn open_ports() -> BTreeSet<u16> {
    // The parser uses only the byte order.
    let is_little_endian = cfg!(target_endian = "little");
    let system =
        ExplicitSystemInfo { boot_time_secs: 0, ticks_per_second: 0, page_size: 0, is_little_endian };
    let table = |name| TcpNetEntries::from_file(format!("/proc/thread-self/net/{name}"), &system).ok();
    let sockets = ["tcp", "tcp6"].into_iter().filter_map(table).flat_map(|table| table.0);
    let open = sockets.filter(|socket| {
        socket.state == TcpState::Listen && !socket.local_address.ip().to_canonical().is_loopback()
    });
    open.map(|socket| socket.local_address.port()).collect()
}

/// The last bytes of a file.
fn end_of(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(MAX_KEPT as u64)))?;
    let mut text = Vec::new();
    file.take(MAX_KEPT as u64).read_to_end(&mut text)?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}

fn connect(address: &str) -> io::Result<TcpStream> {
    let resolved: Vec<SocketAddr> = address.to_socket_addrs()?.collect();
    let address = resolved
        .iter()
        .find(|address| address.is_ipv4())
        .or(resolved.first())
        .ok_or_else(|| io::Error::other("it has no address"))?;
    let stream = TcpStream::connect_timeout(address, ATTEMPT)?;
    stream.set_read_timeout(Some(ATTEMPT))?;
    stream.set_write_timeout(Some(ATTEMPT))?;
    Ok(stream)
}

/// Sends a GET request and returns the status of the reply.
fn get(url: &str, tls: Option<&Tls>) -> io::Result<u16> {
    let (_, rest) = url.split_once("://").unwrap_or_default();
    let port = if tls.is_some() { 443 } else { 80 };
    let (host, path) = rest.find('/').map_or((rest, "/"), |slash| rest.split_at(slash));
    let address = if host.contains(':') { host.to_owned() } else { format!("{host}:{port}") };
    let stream = connect(&address)?;
    match tls {
        Some(tls) => status(tls.wrap(stream)?, host, path),
        None => status(stream, host, path),
    }
}

/// Sends `GET /` to an address, and returns the status of the reply.
pub(crate) fn probe(address: &str, host: &str, timeout: Duration) -> io::Result<u16> {
    let stream = connect(address)?;
    stream.set_read_timeout(Some(timeout))?;
    status(stream, host, "/")
}

fn status(mut stream: impl Read + Write, host: &str, path: &str) -> io::Result<u16> {
    // Send the request in one write: a program may answer the first part that it reads, and close the
    // connection.
    let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut line = Vec::new();
    BufReader::new(stream.take(256)).read_until(b'\n', &mut line)?;
    let line = String::from_utf8_lossy(&line);
    let status = line.strip_prefix("HTTP/").and_then(|rest| rest.split(' ').nth(1)?.parse().ok());
    status.ok_or_else(|| io::Error::other(format!("`{}` is not an HTTP reply", line.trim_end())))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    /// Answers the next connection with this text, and returns the address.
    fn answer(text: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = [0; 512];
            assert!(stream.read(&mut request).unwrap() > 0);
            stream.write_all(text.as_bytes()).unwrap();
        });
        address
    }

    #[test]
    fn an_http_status_decides() {
        let check = |text| Ready::Http(format!("http://{}/health", answer(text))).check(Path::new("/"), "");
        assert_eq!(check("HTTP/1.1 204 No Content\r\n\r\n"), Ok(()));
        assert!(check("HTTP/1.0 503 Service Unavailable\r\n\r\n").unwrap_err().contains("status 503"));
        assert!(check("+PONG\r\n").unwrap_err().contains("`+PONG` is not an HTTP reply"));
    }

    #[test]
    fn only_output_of_the_current_process_counts() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let ready = Ready::log("^listening on .*:80".to_owned());
        let check = |text: &str| {
            std::fs::write(file.path(), text).unwrap();
            ready.check(file.path(), "n1 starts, incarnation 2\n")
        };
        assert_eq!(check("n1 starts, incarnation 2\n[   0.100000] listening on :80\n"), Ok(()));
        let old =
            "listening on :80\nn1 starts, incarnation 2\n[rashomon] not ready yet: no listening on x:80\n";
        assert!(check(old).unwrap_err().contains("no line"));
    }
}

//! When a program is ready to serve clients.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use procfs_core::FromReadSI;
use procfs_core::net::{TcpNetEntries, TcpNetEntry, TcpState};
use rashomon_adapters::{Tls, http_status};
use rashomon_core::{Reason, ReasonKind};
use rashomon_linux::tree;
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use url::{Position, Url};

use crate::clock::Clock;
use crate::net::tun::SYSTEM;
use crate::stalls::{StallMonitor, Stopwatch};

/// How long one attempt to reach the program may take.
const ATTEMPT: Duration = Duration::from_secs(1);
/// The pause between two attempts is this share of the time so far, within the bounds below. So a start is
/// timed to a few percent, and the checks are no load for a program that takes long.
const PAUSE_SHARE: f64 = 0.05;
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(200);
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
        // The supervisor is a process of its own. If it cannot measure stalls, attempts count wall time.
        let _stalls = matches!(self, Ready::Http(_)).then(|| StallMonitor::start(Clock::starting_now()));
        let begun = Instant::now();
        loop {
            match self.check(output, start) {
                Ok(()) => return,
                Err(missing) if missing != reported => {
                    log!("{WAITING}{missing}");
                    reported = missing;
                }
                Err(_) => {}
            }
            std::thread::sleep(begun.elapsed().mul_f64(PAUSE_SHARE).clamp(MIN_PAUSE, MAX_PAUSE));
        }
    }

    /// Checks readiness once. The error says why the program is not ready.
    fn check(&self, output: &Path, start: &str) -> Result<(), String> {
        match self {
            Ready::Http(url) | Ready::Tcp(url) => check_url(url, None).map_err(|reason| reason.text),
            Ready::Log(pattern, secrets) => {
                let regex = Regex::new(pattern).map_err(|error| error.to_string())?;
                let text = end_of(output).map_err(|error| format!("{}: {error}", output.display()))?;
                // If the `start` line is missing, it has not been written yet, and all text is from earlier
                // processes. The exception is a log so long that the line is before the part that was read.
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
    let addresses = listeners("/proc/thread-self").into_iter().map(|socket| socket.local_address);
    let open = addresses.filter(|address| !address.ip().to_canonical().is_loopback());
    open.map(|address| address.port()).collect()
}

/// Whether a process below this supervisor listens on a TCP port, or cannot be inspected. Unlike
/// [`open_ports`], this also works for nodes that share a network.
pub(crate) fn may_listen(supervisor: i32) -> bool {
    let Ok(processes) = tree::descendants(supervisor) else { return true };
    processes.into_iter().any(|pid| listens(pid).unwrap_or(true))
}

fn listens(pid: i32) -> io::Result<bool> {
    let files = fs::read_dir(format!("/proc/{pid}/fd"))?.map(|entry| fs::read_link(entry?.path()));
    let files: BTreeSet<PathBuf> = files.collect::<io::Result<_>>()?;
    let is_own = |socket: &TcpNetEntry| files.contains(Path::new(&format!("socket:[{}]", socket.inode)));
    Ok(listeners(&format!("/proc/{pid}")).iter().any(is_own))
}

/// The listening TCP sockets in the network of the process or thread that has this folder in `/proc`.
fn listeners(folder: &str) -> Vec<TcpNetEntry> {
    let table = |name| TcpNetEntries::from_file(format!("{folder}/net/{name}"), &SYSTEM).ok();
    let sockets = ["tcp", "tcp6"].into_iter().filter_map(table).flat_map(|table| table.0);
    sockets.filter(|socket| socket.state == TcpState::Listen).collect()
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
pub(crate) fn host_of(url: &str) -> String {
    Url::parse(url).ok().and_then(|url| url.host_str().map(str::to_owned)).unwrap_or_default()
}

/// Sends `GET /` to an address, and returns the status of the reply.
pub(crate) fn probe(address: &str, host: &str, timeout: Duration) -> io::Result<u16> {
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
        assert_eq!(check("HTTP/1.1 200 OK\n"), Ok(()));
        assert!(check("HTTP/1.1 503 Starting\n").unwrap_err().contains("status 503"));
        assert!(check("+PONG\r\n").unwrap_err().contains("`+PONG` is not an HTTP reply"));
    }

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

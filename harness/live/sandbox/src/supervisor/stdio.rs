//! `[client.stdio]`: a node that reads requests on standard input and writes replies on standard output.
//!
//! Its supervisor accepts the connections of clients and forwards their lines. So clients and faults work as
//! they do for a server. Output that is not a reply goes to the node's log.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddrV4, TcpListener, TcpStream};
use std::process::{ChildStdin, ChildStdout};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use rashomon_adapters::ReplyLimit;
use rashomon_core::Value;
use rashomon_process::control::{Report, report};

/// Maximum line length in bytes. A longer line is split.
const MAX_LINE: u64 = 16 << 20;
/// Maximum number of connections. They accumulate while the program reads nothing.
const MAX_CONNECTIONS: usize = 512;

/// Connects clients to the pipes of a program.
pub(super) struct Bridge {
    address: SocketAddrV4,
    stdin: Mutex<ChildStdin>,
    /// The connection of each request without a reply, by `msg_id`.
    pending: Mutex<BTreeMap<u64, Arc<TcpStream>>>,
}

impl Bridge {
    /// Begins to read the program's output.
    pub(super) fn start(
        address: SocketAddrV4,
        stdin: ChildStdin,
        stdout: ChildStdout,
    ) -> io::Result<Arc<Bridge>> {
        let bridge = Arc::new(Bridge { address, stdin: Mutex::new(stdin), pending: Mutex::default() });
        let shared = Arc::clone(&bridge);
        thread::Builder::new().spawn(move || shared.forward_replies(stdout))?;
        Ok(bridge)
    }

    /// Begins to accept connections.
    pub(super) fn listen(self: Arc<Self>) -> io::Result<()> {
        let listener = TcpListener::bind(self.address)?;
        let accept = move || {
            for stream in listener.incoming().flatten() {
                // The thread of each connection holds one reference to the bridge.
                if Arc::strong_count(&self) >= MAX_CONNECTIONS {
                    continue;
                }
                let bridge = Arc::clone(&self);
                // If no thread can be started, the connection closes, and the client records an unknown
                // outcome.
                let _ = thread::Builder::new().spawn(move || bridge.forward_requests(&Arc::new(stream)));
            }
        };
        thread::Builder::new().spawn(accept).map(drop)
    }

    fn forward_requests(&self, stream: &Arc<TcpStream>) {
        let _ = stream.set_nodelay(true);
        for line in lines(&**stream) {
            let Some(id) = number(&line, "msg_id") else { break };
            lock(&self.pending).insert(id, Arc::clone(stream));
            if lock(&self.stdin).write_all(&line).is_err() {
                break;
            }
        }
        lock(&self.pending).retain(|_, other| !Arc::ptr_eq(other, stream));
    }

    fn forward_replies(&self, stdout: ChildStdout) {
        for line in lines(stdout) {
            // Nothing says which client waits for a reply that was split.
            if line.len() as u64 == MAX_LINE && line.starts_with(b"{") && !line.ends_with(b"\n") {
                report(&Report::BeyondLimit { reason: ReplyLimit::Size.to_string() });
            }
            let client = number(&line, "in_reply_to").map(|id| lock(&self.pending).remove(&id));
            // The client may have given up.
            let _ = match client {
                Some(stream) => stream.map_or(Ok(()), |stream| (&*stream).write_all(&line)),
                None => io::stderr().write_all(&line),
            };
        }
    }
}

fn lines(source: impl Read) -> impl Iterator<Item = Vec<u8>> {
    let mut source = BufReader::new(source);
    std::iter::from_fn(move || {
        let mut line = Vec::new();
        (source.by_ref().take(MAX_LINE).read_until(b'\n', &mut line).ok()? > 0).then_some(line)
    })
}

/// A field of the JSON object in a complete line.
fn number(line: &[u8], field: &str) -> Option<u64> {
    serde_json::from_slice::<Value>(line.strip_suffix(b"\n")?).ok()?[field].as_u64()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

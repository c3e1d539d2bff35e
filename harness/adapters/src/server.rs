//! Shared code of TCP protocols: connection pooling, timeouts and classification of failures.

use std::fmt::Debug;
use std::io;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rustix::net::{RecvFlags, recv};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, timeout_at};

use crate::address::Address;
use crate::timeout::{TimeLeft, within};
use crate::transcript;

/// Maximum number of idle connections per node that belong to no client.
const MAX_IDLE: usize = 64;
/// How long to wait after a reply to see whether the server closes the connection.
const CLOSE_DELAY: Duration = Duration::from_millis(100);

/// Creates a socket in the network of the clients.
pub type NewSocket<'a> = &'a (dyn Fn() -> io::Result<TcpSocket> + Sync);

/// An attempt that has not ended yet.
pub type PendingAttempt<'a> = Pin<Box<dyn Future<Output = Attempt> + Send + 'a>>;

/// The clients' way to send requests to one node.
pub trait Endpoint: Debug + Send + Sync {
    /// Sends a request and waits for its reply.
    fn request<'a>(
        &'a self,
        socket: NewSocket<'a>,
        request: &'a Body,
        time_left: TimeLeft<'a>,
    ) -> PendingAttempt<'a>;

    /// Closes idle connections now, and the others after their current request.
    fn close_connections(&self);

    /// Closes the connection of a client that sends no further request, if it has one of its own.
    fn end_session(&self, _session: u64) {}
}

/// How requests are sent over a connection.
pub(crate) trait Protocol: Debug + Send + Sync {
    /// A connection with at most one request in progress.
    type Connection: Connection;

    /// Whether servers of this protocol are assumed to keep connections open.
    const KEEP_ALIVE: KeepAlive = KeepAlive::Supported;

    /// Whether a lock can belong to a connection, as an advisory lock of PostgreSQL does.
    const HAS_LOCKS: bool = false;

    /// Prepares a new connection.
    fn connection(&self, stream: TcpStream) -> Self::Connection;

    /// Sends a request and reads until its reply has arrived. After an error, the connection is closed.
    fn exchange(
        &self,
        connection: &mut Self::Connection,
        request: &Body,
    ) -> impl Future<Output = Result<Attempt, Attempt>> + Send;
}

/// Whether a server accepts several requests on one connection.
///
/// Some servers close each connection after the reply, without announcing it. A request that is sent just
/// before the close is lost. The client cannot simply repeat it, because it sees the same if the server
/// crashes after executing the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeepAlive {
    /// A connection is used again only if it stays open for [`CLOSE_DELAY`].
    Unknown,
    /// The server has answered a second request on a connection.
    Supported,
    /// The server closes connections after one reply, so each request gets a new connection.
    Unsupported,
}

/// A connection that may serve several requests, one after the other.
pub(crate) trait Connection: Debug + Send {
    /// The socket.
    fn stream(&self) -> &TcpStream;

    /// Whether another request may follow, after a reply.
    fn is_reusable(&self) -> bool;

    /// Whether the current request may take effect, now or later, although no reply has arrived.
    fn may_have_effect(&self) -> bool {
        true
    }
}

/// The endpoint of a node that speaks the protocol `P`.
///
/// All clients share a pool of connections, since a server may allow only a few. A client that takes locks
/// has its own connection, if those [may belong to it](Protocol::HAS_LOCKS).
#[derive(Debug)]
pub(crate) struct Server<P: Protocol> {
    address: Address,
    protocol: P,
    idle: Mutex<Idle<P::Connection>>,
}

/// The idle connections to a node.
#[derive(Debug)]
struct Idle<C> {
    /// The connections, each with the session that owns it, and the time of its last reply.
    connections: Vec<(C, Option<u64>, Instant)>,
    keep_alive: KeepAlive,
    /// How often all connections were closed. Those of earlier generations are discarded.
    generation: u64,
}

impl<P: Protocol> Endpoint for Server<P> {
    fn request<'a>(
        &'a self,
        socket: NewSocket<'a>,
        request: &'a Body,
        time_left: TimeLeft<'a>,
    ) -> PendingAttempt<'a> {
        Box::pin(self.attempt(socket, request, time_left))
    }

    fn close_connections(&self) {
        let mut idle = self.idle();
        idle.generation += 1;
        idle.connections.clear();
    }

    fn end_session(&self, session: u64) {
        self.idle().connections.retain(|(_, owner, _)| *owner != Some(session));
    }
}

impl<P: Protocol> Server<P> {
    /// A node that listens at this address.
    pub(crate) fn new(address: impl Into<Address>, protocol: P) -> Server<P> {
        let idle = Mutex::new(Idle { connections: Vec::new(), keep_alive: P::KEEP_ALIVE, generation: 0 });
        Server { address: address.into(), protocol, idle }
    }

    async fn attempt(&self, socket: NewSocket<'_>, request: &Body, time_left: TimeLeft<'_>) -> Attempt {
        let generation = self.idle().generation;
        let is_about_lock =
            matches!(request.get("type").and_then(Value::as_str), Some("acquire" | "release"));
        let owner = request.get("session").and_then(Value::as_u64).filter(|_| P::HAS_LOCKS && is_about_lock);
        let idle = self.take_idle(owner, time_left).await;
        let is_reused = idle.is_some();
        let connection = match idle {
            Some(connection) => Some(Ok(connection)),
            None => within(time_left, self.connect(socket)).await,
        };
        // Without a connection nothing was sent, whatever the reason.
        let Some(Ok(mut connection)) = connection else {
            transcript::sent(|| format!("(no connection to {})", self.address.initial));
            return Attempt::Refused;
        };
        let result = within(time_left, self.protocol.exchange(&mut connection, request)).await;
        match result {
            Some(Ok(_)) if is_reused => self.learn(KeepAlive::Supported, generation),
            Some(Err(_)) if is_reused && !connection.is_reusable() => {
                self.learn(KeepAlive::Unsupported, generation);
            }
            _ => {}
        }
        let reason = match result {
            Some(Ok(attempt)) => {
                self.keep(connection, owner, generation);
                return attempt;
            }
            Some(Err(Attempt::Indeterminate(reason))) => reason,
            Some(Err(attempt)) => return attempt,
            // The connection is closed, so a late reply is never mistaken for the next reply.
            None => "timed out".to_owned(),
        };
        if connection.may_have_effect() {
            Attempt::Indeterminate(reason)
        } else {
            // The request had no effect. This code lets the client try another node, without counting as a
            // redirect.
            Attempt::Error(RpcError::new(ErrorCode::NodeNotFound, reason))
        }
    }

    fn idle(&self) -> MutexGuard<'_, Idle<P::Connection>> {
        // A poisoned lock is safe to use, since a panic cannot leave the list half-changed.
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records whether the server keeps connections open, unless that is known already. If the node's process
    /// has ended meanwhile, a closed connection proves nothing, and is ignored.
    fn learn(&self, keep_alive: KeepAlive, generation: u64) {
        let mut idle = self.idle();
        if idle.keep_alive == KeepAlive::Unknown && idle.generation == generation {
            idle.keep_alive = keep_alive;
        }
    }

    async fn take_idle(&self, owner: Option<u64>, time_left: TimeLeft<'_>) -> Option<P::Connection> {
        loop {
            let (connection, _, replied) = {
                let connections = &mut self.idle().connections;
                let position = connections.iter().rposition(|(_, other, _)| *other == owner)?;
                connections.remove(position)
            };
            let keep_alive = self.idle().keep_alive;
            match keep_alive {
                KeepAlive::Supported => {}
                KeepAlive::Unsupported => continue,
                // Wait to see whether the server closes this connection. Opening another connection instead
                // could hang, since a single-threaded server may still be reading from this one.
                KeepAlive::Unknown => {
                    let delay = CLOSE_DELAY.min(time_left() / 4);
                    let stream = connection.stream();
                    let _ = timeout_at(replied + delay, stream.peek(&mut [0])).await;
                }
            }
            if has_nothing_to_read(connection.stream()) {
                return Some(connection);
            }
        }
    }

    fn keep(&self, connection: P::Connection, owner: Option<u64>, generation: u64) {
        let mut idle = self.idle();
        let is_current = generation == idle.generation;
        let is_reusable = connection.is_reusable() && idle.keep_alive != KeepAlive::Unsupported;
        // Closing the connection of a client would release its locks.
        let shared = idle.connections.iter().filter(|(_, owner, _)| owner.is_none());
        if is_current && is_reusable && (owner.is_some() || shared.count() < MAX_IDLE) {
            idle.connections.push((connection, owner, Instant::now()));
        }
    }

    pub(crate) async fn connect(&self, socket: NewSocket<'_>) -> io::Result<P::Connection> {
        let address = self.address.resolve().await?;
        let stream = socket()?.connect(address.into()).await?;
        stream.set_nodelay(true)?;
        Ok(self.protocol.connection(stream))
    }
}

/// Whether the node has neither closed an idle connection nor sent anything more on it.
///
/// Queries the kernel directly, because tokio sees an event only when it polls.
pub(crate) fn has_nothing_to_read(stream: &TcpStream) -> bool {
    let peeked = recv(stream, &mut [0_u8], RecvFlags::PEEK | RecvFlags::DONTWAIT);
    peeked.is_err_and(|error| error == rustix::io::Errno::AGAIN)
}

//! Shared code of TCP protocols: connection pooling, timeouts and classification of failures.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddrV4;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rustix::net::{RecvFlags, recv};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, timeout_at};

/// Maximum number of idle connections per node.
const MAX_IDLE: usize = 64;
/// Maximum reply size in bytes.
pub(crate) const MAX_REPLY: usize = 4 * 1024 * 1024;

/// Creates a socket in the network of the clients.
pub type NewSocket<'a> = &'a (dyn Fn() -> io::Result<TcpSocket> + Sync);

pub(crate) type PendingAttempt<'a> = Pin<Box<dyn Future<Output = Attempt> + Send + 'a>>;

/// A node, as its clients see it.
pub trait Endpoint: Debug + Send + Sync {
    /// Sends a request and waits for its reply.
    fn request<'a>(&'a self, socket: NewSocket<'a>, request: &'a Body, until: Instant) -> PendingAttempt<'a>;

    /// Closes the idle connections. Connections in use are closed after their request.
    fn process_ended(&self);
}

/// How requests are sent over a connection.
pub(crate) trait Protocol: Debug + Send + Sync {
    /// A connection with at most one request in progress.
    type Connection: Connection;

    /// Prepares a new connection.
    fn connection(&self, stream: TcpStream) -> Self::Connection;

    /// Sends a request and reads until its reply has arrived. After an error, the connection is closed.
    fn exchange(
        &self,
        connection: &mut Self::Connection,
        request: &Body,
    ) -> impl Future<Output = Result<Attempt, Attempt>> + Send;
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
/// A connection is kept for the next request to the node, from any client: the session is in the request.
#[derive(Debug)]
pub(crate) struct Server<P: Protocol> {
    address: SocketAddrV4,
    protocol: P,
    idle: Mutex<Idle<P::Connection>>,
}

/// The idle connections to a node.
#[derive(Debug)]
struct Idle<C> {
    connections: Vec<C>,
    /// Number of the node's processes that have ended. Connections to these processes are discarded.
    ended_processes: u64,
}

impl<P: Protocol> Endpoint for Server<P> {
    fn request<'a>(&'a self, socket: NewSocket<'a>, request: &'a Body, until: Instant) -> PendingAttempt<'a> {
        Box::pin(self.attempt(socket, request, until))
    }

    fn process_ended(&self) {
        let mut idle = self.idle();
        idle.ended_processes += 1;
        idle.connections.clear();
    }
}

impl<P: Protocol> Server<P> {
    /// A node that listens at this address.
    pub(crate) fn new(address: SocketAddrV4, protocol: P) -> Server<P> {
        let idle = Mutex::new(Idle { connections: Vec::new(), ended_processes: 0 });
        Server { address, protocol, idle }
    }

    async fn attempt(&self, socket: NewSocket<'_>, request: &Body, until: Instant) -> Attempt {
        let ended_processes = self.idle().ended_processes;
        let connection = match self.take_idle() {
            Some(connection) => Ok(Ok(connection)),
            None => timeout_at(until, self.connect(socket)).await,
        };
        // Without a connection nothing was sent, whatever the reason.
        let Ok(Ok(mut connection)) = connection else { return Attempt::Refused };
        let reason = match timeout_at(until, self.protocol.exchange(&mut connection, request)).await {
            Ok(Ok(attempt)) => {
                self.keep(connection, ended_processes);
                return attempt;
            }
            Ok(Err(Attempt::Indeterminate(reason))) => reason,
            Ok(Err(attempt)) => return attempt,
            // The connection is closed, so a late reply is never mistaken for the next reply.
            Err(_) => "timed out".to_owned(),
        };
        if connection.may_have_effect() {
            Attempt::Indeterminate(reason)
        } else {
            // Another node may serve the request, but this node has not redirected the client.
            Attempt::Error(RpcError::new(ErrorCode::NodeNotFound, reason))
        }
    }

    fn idle(&self) -> MutexGuard<'_, Idle<P::Connection>> {
        // A panic cannot leave a list of connections half-changed.
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_idle(&self) -> Option<P::Connection> {
        let mut idle = self.idle();
        loop {
            let connection = idle.connections.pop()?;
            if has_nothing_to_read(connection.stream()) {
                return Some(connection);
            }
        }
    }

    fn keep(&self, connection: P::Connection, ended_processes: u64) {
        let mut idle = self.idle();
        let is_current = ended_processes == idle.ended_processes;
        if is_current && connection.is_reusable() && idle.connections.len() < MAX_IDLE {
            idle.connections.push(connection);
        }
    }

    async fn connect(&self, socket: NewSocket<'_>) -> io::Result<P::Connection> {
        let stream = socket()?.connect(self.address.into()).await?;
        stream.set_nodelay(true)?;
        Ok(self.protocol.connection(stream))
    }
}

/// Whether the node has neither closed an idle connection nor sent anything more on it.
///
/// Queries the kernel directly, because tokio sees an event only when it polls.
fn has_nothing_to_read(stream: &TcpStream) -> bool {
    let peeked = recv(stream, &mut [0_u8], RecvFlags::PEEK | RecvFlags::DONTWAIT);
    peeked.is_err_and(|error| error == rustix::io::Errno::AGAIN)
}

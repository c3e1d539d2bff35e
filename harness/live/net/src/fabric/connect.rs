//! The connections of clients.

use std::io;
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, PoisonError};

use rashomon_process::machine::Machine;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};
use tokio::net::TcpSocket;

/// How many sockets the machine of the clients creates at a time.
const BATCH: usize = 16;

/// Opens connections from the clients to the nodes.
///
/// A socket belongs to the network namespace in which it was created, but any thread can use it. So if the
/// clients have their own namespace, the thread in that namespace creates their sockets.
#[derive(Clone, Debug)]
pub struct Connector(Option<Arc<Sockets>>);

#[derive(Debug)]
struct Sockets {
    clients: Arc<Machine>,
    unused: Mutex<Vec<OwnedFd>>,
}

impl Connector {
    /// Connects through the network of this process.
    pub fn direct() -> Connector {
        Connector(None)
    }

    /// A socket for a new connection.
    pub fn socket(&self) -> io::Result<TcpSocket> {
        match &self.0 {
            Some(sockets) => Ok(TcpSocket::from_std_stream(TcpStream::from(sockets.take()?))),
            None => TcpSocket::new_v4(),
        }
    }
}

impl From<Arc<Machine>> for Connector {
    /// Connects through the network of this machine.
    fn from(clients: Arc<Machine>) -> Connector {
        Connector(Some(Arc::new(Sockets { clients, unused: Mutex::default() })))
    }
}

impl Sockets {
    fn take(&self) -> io::Result<OwnedFd> {
        // A panic cannot leave a list of sockets half-changed.
        let mut unused = self.unused.lock().unwrap_or_else(PoisonError::into_inner);
        if unused.is_empty() {
            *unused = self.clients.run(|| (0..BATCH).map(|_| create()).collect())?;
        }
        unused.pop().ok_or_else(|| io::Error::other("no socket was created"))
    }
}

fn create() -> io::Result<OwnedFd> {
    let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
    Ok(socket_with(AddressFamily::INET, SocketType::STREAM, flags, None)?)
}

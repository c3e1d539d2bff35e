//! The loopback network: a relay for every link, without privileges.
//!
//! For each ordered pair of nodes i and j there is a UDP socket R(i,j). Node i sends to it as if it were node
//! j. A message that the switch lets through goes on to node j from R(j,i), as if it came from node i. The
//! nodes do not notice. Clients connect to the nodes directly.

use std::io;
use std::net::{SocketAddr, SocketAddrV4, UdpSocket};

use mio::Interest;
use rashomon_core::{Link, NodeId, SmallMap};
use rashomon_process::frame::RECEIVE_BUFFER;
use rashomon_process::logging::OrLog;
use rashomon_process::poller::Poller;
use rustix::net::sockopt;

use crate::address::Addresses;
use crate::ports::{Ports, Received};

/// The socket of one link.
#[derive(Debug)]
struct Port {
    link: Link,
    socket: UdpSocket,
    /// The only address from which it accepts messages.
    sender: SocketAddrV4,
    /// The address at which the receiver expects messages of the sender.
    receiver: SocketAddrV4,
}

/// The sockets of all links.
#[derive(Debug)]
pub(crate) struct Relay {
    ports: Vec<Port>,
    index: SmallMap<Link, usize>,
}

impl Relay {
    /// Binds every socket.
    pub(crate) fn bind(addresses: &Addresses, nodes: &[NodeId]) -> io::Result<Relay> {
        let mut ports = Vec::new();
        for link in Link::all(nodes) {
            let socket = UdpSocket::bind(addresses.relay_address(link))?;
            socket.set_nonblocking(true)?;
            // The kernel may give a smaller buffer. It counts the messages that do not fit.
            sockopt::set_socket_recv_buffer_size(&socket, RECEIVE_BUFFER)
                .or_log("enlarging a receive buffer");
            ports.push(Port {
                link,
                socket,
                // A node uses one socket per peer, for both sending and receiving.
                sender: addresses.receive_address(opposite(link)),
                receiver: addresses.receive_address(link),
            });
        }
        let index = ports.iter().enumerate().map(|(index, port)| (port.link, index)).collect();
        Ok(Relay { ports, index })
    }
}

fn opposite(link: Link) -> Link {
    Link { from: link.to, to: link.from }
}

impl Ports for Relay {
    fn register(&self, poller: &Poller) -> io::Result<()> {
        (0..)
            .zip(&self.ports)
            .try_for_each(|(token, port)| poller.add(&port.socket, token, Interest::READABLE))
    }

    fn receive(&mut self, port: usize, buffer: &mut Vec<u8>, _: &Poller) -> io::Result<Received> {
        let Port { link, socket, sender, .. } = &self.ports[port];
        loop {
            return match socket.recv_from(buffer) {
                Ok((count, SocketAddr::V4(from))) if from == *sender => Ok(Received::Message(*link, count)),
                Ok(_) => Ok(Received::Stray),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(Received::Nothing),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => Err(error),
            };
        }
    }

    fn send(&mut self, link: Link, message: &[u8]) -> io::Result<()> {
        let receiver = self.ports[self.index[&link]].receiver;
        self.ports[self.index[&opposite(link)]].socket.send_to(message, receiver).map(|_| ())
    }

    fn datagram(message: &[u8]) -> Option<&[u8]> {
        Some(message)
    }

    fn needs_process(_message: &[u8]) -> bool {
        true
    }
}

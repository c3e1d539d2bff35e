//! The sockets of programs, and what their calls do to them.
//!
//! A program has one end of a pair of Unix sockets, so the kernel does its reads, writes and polls. A
//! listener has one unread byte while connections wait, which makes it readable.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::fs::fstat;
use rustix::io::{Errno, Result};
use rustix::net::sockopt::set_socket_send_buffer_size;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, recv, send, socketpair};

use super::connection::{BALLAST, Connection};
use super::machine::IPV6_LOCALHOST;
use super::options::Options;
use super::stack::Ends;
use super::{MachineId, Network, SocketId};

/// The default of Linux, which doubles this number. Machines with another default must not differ.
const SEND_BUFFER: usize = 106_496;
/// The default of `somaxconn`.
const MAX_BACKLOG: u32 = 4096;
/// The events of our end that always matter.
pub(super) const EVENTS: EventFlags = EventFlags::IN.union(EventFlags::RDHUP).union(EventFlags::ET);

#[derive(Debug)]
pub(crate) struct Socket {
    pub(super) machine: MachineId,
    /// That of the program's end.
    pub(super) inode: u64,
    pub(crate) is_ipv6: bool,
    /// The address that the program sees. Its port is 0 until the socket is bound.
    pub(crate) local: SocketAddrV4,
    pub(crate) peer: Option<SocketAddrV4>,
    pub(crate) options: Options,
    /// The error that the next call reports.
    pub(crate) error: Option<Errno>,
    pub(super) role: Role,
    /// The listener that gets the connection when it is open, and the end that the program will then accept.
    pub(super) offer: Option<(SocketId, OwnedFd)>,
    /// When its connection must advance.
    pub(super) deadline: Option<Duration>,
    /// Whether an event says when the program has read something.
    pub(super) awaits_room: bool,
    pub(crate) writes: u64,
}

#[derive(Debug)]
pub(super) enum Role {
    /// None yet. It has only our end.
    Unused(OwnedFd),
    Listener(Listener),
    Connection(Box<Connection>),
    /// None any more. The program may still ask for its addresses and its error.
    Ended,
}

#[derive(Debug)]
pub(super) struct Listener {
    pub(super) end: OwnedFd,
    pub(super) backlog: usize,
    /// The connections that the program has yet to accept, with its ends.
    pub(super) queue: VecDeque<(SocketId, OwnedFd)>,
}

/// The state of a socket, as calls see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Unused,
    Listening,
    Connecting,
    Connected,
    Ended,
}

impl Socket {
    pub(crate) fn phase(&self) -> Phase {
        match &self.role {
            Role::Unused(_) => Phase::Unused,
            Role::Listener(_) => Phase::Listening,
            Role::Connection(connection) if connection.is_opening => Phase::Connecting,
            Role::Connection(_) => Phase::Connected,
            Role::Ended => Phase::Ended,
        }
    }

    /// Whether its address includes this one.
    pub(super) fn covers(&self, address: Ipv4Addr) -> bool {
        match *self.local.ip() {
            Ipv4Addr::UNSPECIFIED if address == IPV6_LOCALHOST => self.is_ipv6,
            Ipv4Addr::UNSPECIFIED => !self.options.is_ipv6_only(),
            own => own == address,
        }
    }

    /// Whether both cannot have the same port.
    fn conflicts_with(&self, other: &Socket) -> bool {
        let addresses = [*self.local.ip(), *other.local.ip(), Ipv4Addr::LOCALHOST, IPV6_LOCALHOST];
        let overlaps = addresses.into_iter().any(|address| self.covers(address) && other.covers(address));
        let both = |has: fn(&Options) -> bool| has(&self.options) && has(&other.options);
        let may_share =
            both(Options::reuses_port) || both(Options::reuses_address) && other.phase() != Phase::Listening;
        overlaps && !may_share
    }
}

impl Network {
    /// Creates a socket, and returns it with the program's end.
    pub(crate) fn open(&mut self, machine: MachineId, is_ipv6: bool) -> Result<(SocketId, OwnedFd)> {
        let (end, other) = socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        set_socket_send_buffer_size(&end, SEND_BUFFER)?;
        set_socket_send_buffer_size(&other, SEND_BUFFER)?;
        self.last_id.0 += 1;
        let (id, inode) = (self.last_id, fstat(&other)?.st_ino);
        epoll::add(&self.poller, &end, EventData::new_u64(id.0), EVENTS)?;
        let socket = Socket {
            machine,
            inode,
            is_ipv6,
            local: SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0),
            peer: None,
            options: Options::default(),
            error: None,
            role: Role::Unused(end),
            offer: None,
            deadline: None,
            awaits_room: false,
            writes: 0,
        };
        self.sockets.insert(id, socket);
        self.by_inode.insert(inode, id);
        Ok((id, other))
    }

    /// Creates a socket with the machine, the family and the options of another.
    pub(crate) fn open_like(&mut self, model: SocketId) -> Result<(SocketId, OwnedFd)> {
        let Socket { machine, is_ipv6, ref options, .. } = self.sockets[&model];
        let options = options.clone();
        let (id, other) = self.open(machine, is_ipv6)?;
        self.socket(id).options = options;
        Ok((id, other))
    }

    /// Binds a socket. Unless it reuses addresses, those of open and of recently closed connections are
    /// taken.
    pub(crate) fn bind_unless_recently_used(
        &mut self,
        id: SocketId,
        address: SocketAddrV4,
        now: Duration,
    ) -> Result<()> {
        let socket = &self.sockets[&id];
        let machine = &self.machines[socket.machine.0];
        let open = machine.connections.values().map(|other| self.sockets[other].local);
        let closed = machine.time_waits.iter().filter(|(_, until)| **until > now).map(|(used, _)| *used);
        let overlaps = |used: SocketAddrV4| {
            used.port() == address.port() && (address.ip().is_unspecified() || used.ip() == address.ip())
        };
        let reuses = socket.options.reuses_address() || socket.options.reuses_port();
        if !reuses && open.chain(closed).any(overlaps) {
            Err(Errno::ADDRINUSE)
        } else {
            self.bind(id, address)
        }
    }

    fn bind(&mut self, id: SocketId, mut address: SocketAddrV4) -> Result<()> {
        let socket = self.sockets.get_mut(&id).expect("the socket exists");
        let machine = &mut self.machines[socket.machine.0];
        if socket.local.port() != 0 || socket.phase() != Phase::Unused {
            return Err(Errno::INVAL);
        }
        if !machine.has(*address.ip()) {
            return Err(Errno::ADDRNOTAVAIL);
        }
        if address.port() == 0 {
            address.set_port(machine.free_port()?);
        }
        let unbound = std::mem::replace(&mut socket.local, address);
        if self.has_conflict(id) {
            self.socket(id).local = unbound;
            return Err(Errno::ADDRINUSE);
        }
        self.machines[self.sockets[&id].machine.0].ports.entry(address.port()).or_default().push(id);
        Ok(())
    }

    fn has_conflict(&self, id: SocketId) -> bool {
        let socket = &self.sockets[&id];
        let others = self.machines[socket.machine.0].ports.get(&socket.local.port()).into_iter().flatten();
        others.filter(|other| **other != id).any(|other| socket.conflicts_with(&self.sockets[other]))
    }

    /// Gives a socket without an address a free port at this one, and takes our end for a new role.
    fn take_end(&mut self, id: SocketId, address: Ipv4Addr) -> Result<OwnedFd> {
        if self.sockets[&id].local.port() == 0 {
            self.bind(id, SocketAddrV4::new(address, 0))?;
        }
        match std::mem::replace(&mut self.socket(id).role, Role::Ended) {
            Role::Unused(end) => Ok(end),
            _ => unreachable!("only an unused socket gets a role"),
        }
    }

    pub(crate) fn listen(&mut self, id: SocketId, backlog: u32) -> Result<()> {
        let backlog = backlog.min(MAX_BACKLOG) as usize;
        let has_conflict = self.has_conflict(id);
        match &mut self.socket(id).role {
            Role::Unused(_) if has_conflict => return Err(Errno::ADDRINUSE),
            Role::Unused(_) => {
                let end = self.take_end(id, Ipv4Addr::UNSPECIFIED)?;
                self.socket(id).role = Role::Listener(Listener { end, backlog, queue: VecDeque::new() });
            }
            Role::Listener(listener) => listener.backlog = backlog,
            Role::Connection(_) | Role::Ended => return Err(Errno::INVAL),
        }
        Ok(())
    }

    /// Takes the first connection of a listener, whose program has the end `file`.
    pub(crate) fn accept(&mut self, id: SocketId, file: &OwnedFd) -> Result<Option<(SocketId, OwnedFd)>> {
        let Role::Listener(Listener { queue, .. }) = &mut self.socket(id).role else {
            return Err(Errno::INVAL);
        };
        if queue.len() == 1 {
            recv(file, &mut [0], RecvFlags::DONTWAIT)?;
        }
        Ok(queue.pop_front())
    }

    /// Begins to connect an unused socket, whose program has the end `file`.
    pub(crate) fn connect(
        &mut self,
        id: SocketId,
        file: &OwnedFd,
        mut peer: SocketAddrV4,
        now: Duration,
    ) -> Result<()> {
        if peer.port() == 0 {
            return Err(Errno::CONNREFUSED);
        }
        if peer.ip().is_unspecified() {
            peer.set_ip(Ipv4Addr::LOCALHOST);
        }
        let machine_id = self.sockets[&id].machine;
        let machine = &self.machines[machine_id.0];
        let remote = machine.route(peer);
        let (shown, source) = (machine.source_for(*peer.ip())?, machine.source_for(*remote.ip())?);
        let ends_with = |port| Ends { local: SocketAddrV4::new(source, port), remote };
        if machine.connections.contains_key(&ends_with(self.sockets[&id].local.port())) {
            return Err(Errno::ADDRNOTAVAIL);
        }
        let end = self.take_end(id, shown)?;
        let ends = ends_with(self.sockets[&id].local.port());
        let protocol = self.stack.connect(ends).expect("both ends have an address and a port");
        send(file, &vec![0; BALLAST], SendFlags::DONTWAIT | SendFlags::NOSIGNAL)?;
        self.machines[machine_id.0].connections.insert(ends, id);
        let socket = self.socket(id);
        socket.local.set_ip(shown);
        socket.peer = Some(peer);
        socket.role = Role::Connection(Box::new(Connection::new(ends, end, protocol, now)));
        self.advance(id, None, now)
    }
}

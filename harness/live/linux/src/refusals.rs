//! Observes which ports of localhost the programs of a network namespace try, although nothing listens there.
//!
//! The kernel answers such an attempt with a TCP reset or an ICMP error. A raw socket gets a copy of it.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};

use libc::{sock_filter, sock_fprog};
use rustix::net::{
    AddressFamily, Protocol, RecvFlags, SocketFlags, SocketType, bind, ipproto, recv, socket_with,
};

/// The length of an IPv4 header without options. A raw socket of IPv6 gets no IP header.
const IP_HEADER: usize = 20;
const ICMP_HEADER: usize = 8;

/// The raw sockets of one network namespace.
#[derive(Debug)]
pub struct Refusals(Vec<Observer>);

#[derive(Debug)]
struct Observer {
    socket: OwnedFd,
    address: IpAddr,
    /// The offset of the refused port in the packets of this socket.
    port_at: usize,
}

impl Refusals {
    /// Begins to observe the namespace of this thread. It needs `CAP_NET_RAW`.
    pub fn observe() -> io::Result<Refusals> {
        const PORT_UNREACHABLE: u32 = 0x0303;
        // A reset that refuses a connection has the sequence number 0.
        let tcp = |address: IpAddr, header: usize| {
            Observer::new(address, ipproto::TCP, (libc::BPF_W, header + 4, 0), header)
        };
        // An ICMP error repeats the headers of the datagram.
        let udp = Observer::new(
            Ipv4Addr::LOCALHOST.into(),
            ipproto::ICMP,
            (libc::BPF_H, IP_HEADER, PORT_UNREACHABLE),
            IP_HEADER + ICMP_HEADER + IP_HEADER + 2,
        );
        let mut observers = vec![tcp(Ipv4Addr::LOCALHOST.into(), IP_HEADER)?, udp?];
        // The kernel may lack IPv6.
        observers.extend(tcp(Ipv6Addr::LOCALHOST.into(), 0));
        Ok(Refusals(observers))
    }

    /// The addresses that were refused since the last call. The kernel keeps only a few hundred.
    pub fn take(&self) -> Vec<SocketAddr> {
        let mut refused = Vec::new();
        let mut packet = [0; 64];
        for Observer { socket, address, port_at } in &self.0 {
            while let Ok((length, _)) = recv(socket, &mut packet[..], RecvFlags::DONTWAIT) {
                let port = packet[..length].get(*port_at..).and_then(<[u8]>::first_chunk);
                refused.extend(port.map(|port| SocketAddr::new(*address, u16::from_be_bytes(*port))));
            }
        }
        refused
    }
}

impl Observer {
    /// Receives only the packets to `address` whose field of this `size` at this `offset` has this `value`.
    #[expect(unsafe_code, reason = "rustix cannot attach a filter to a socket")]
    fn new(
        address: IpAddr,
        protocol: Protocol,
        (size, offset, value): (u32, usize, u32),
        port_at: usize,
    ) -> io::Result<Observer> {
        let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
        let socket = socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC, Some(protocol))?;
        bind(&socket, &SocketAddr::new(address, 0))?;
        let instruction = |code: u32, k, jf| sock_filter { code: code as u16, jt: 0, jf, k };
        let mut filter = [
            instruction(libc::BPF_LD | libc::BPF_ABS | size, offset as u32, 0),
            instruction(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, value, 1),
            instruction(libc::BPF_RET | libc::BPF_K, u32::MAX, 0),
            instruction(libc::BPF_RET | libc::BPF_K, 0, 0),
        ];
        let program = sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
        let length = size_of::<sock_fprog>() as libc::socklen_t;
        let program = (&raw const program).cast();
        // SAFETY: The kernel reads the program and its instructions, which outlive the call.
        let result = unsafe {
            libc::setsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, program, length)
        };
        if result < 0 { Err(io::Error::last_os_error()) } else { Ok(Observer { socket, address, port_at }) }
    }
}

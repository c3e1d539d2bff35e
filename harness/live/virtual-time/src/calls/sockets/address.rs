//! The addresses of sockets in the memory of a program.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4};

use rustix::io::{Errno, Result};

use crate::calls::Call;
use crate::network::IPV6_LOCALHOST;

#[derive(Debug)]
pub(super) enum Address {
    /// An address of IPv4, or one of IPv6 that stands for one.
    Internet(SocketAddrV4),
    /// Another address of IPv6. No machine has one.
    Foreign,
    /// The path of a Unix socket. It is empty if the name is abstract.
    Path(Vec<u8>),
    Other,
}

impl Address {
    pub(super) fn read(call: Call, address: u64, length: u32) -> Result<Address> {
        let bytes = call.read(address, (length as usize).min(size_of::<libc::sockaddr_storage>()))?;
        let (family, rest) = bytes.split_first_chunk().ok_or(Errno::INVAL)?;
        let with_port = |ip| Address::Internet(SocketAddrV4::new(ip, u16::from_be_bytes([rest[0], rest[1]])));
        Ok(match i32::from(u16::from_ne_bytes(*family)) {
            libc::AF_INET => with_port(Ipv4Addr::from(field::<4>(rest, 2)?)),
            libc::AF_INET6 => match Ipv6Addr::from(field::<16>(rest, 6)?) {
                Ipv6Addr::UNSPECIFIED => with_port(Ipv4Addr::UNSPECIFIED),
                Ipv6Addr::LOCALHOST => with_port(IPV6_LOCALHOST),
                other => other.to_ipv4_mapped().map_or(Address::Foreign, with_port),
            },
            libc::AF_UNIX => Address::Path(rest.iter().copied().take_while(|byte| *byte != 0).collect()),
            _ => Address::Other,
        })
    }
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> Result<[u8; N]> {
    bytes.get(offset..).and_then(<[u8]>::first_chunk).copied().ok_or(Errno::INVAL)
}

/// An address as a socket of this family shows it.
pub(super) fn encode(address: SocketAddrV4, is_ipv6: bool) -> Vec<u8> {
    let begin = |family: i32| [(family as u16).to_ne_bytes(), address.port().to_be_bytes()].concat();
    if !is_ipv6 {
        return [&begin(libc::AF_INET)[..], &address.ip().octets(), &[0; 8]].concat();
    }
    let ip = match *address.ip() {
        Ipv4Addr::UNSPECIFIED => Ipv6Addr::UNSPECIFIED,
        IPV6_LOCALHOST => Ipv6Addr::LOCALHOST,
        other => other.to_ipv6_mapped(),
    };
    [&begin(libc::AF_INET6)[..], &[0; 4], &ip.octets(), &[0; 4]].concat()
}

/// Writes as much of a value as fits into the buffer in the argument at this position. The next argument
/// points to the size of that buffer, which becomes the size of the value. Returns how many bytes have
/// fitted.
pub(super) fn report(call: Call, position: usize, value: &[u8]) -> Result<usize> {
    let room = usize::try_from(call.read_int(call.argument(position + 1))?).map_err(|_| Errno::INVAL)?;
    let count = value.len().min(room);
    call.write(call.argument(position), &value[..count])?;
    call.write(call.argument(position + 1), &(value.len() as u32).to_ne_bytes()).map(|()| count)
}

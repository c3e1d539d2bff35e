//! Drops incoming packets by their source address, for as long as this process lives.
//!
//! The rules are in an nftables table with the flag `owner` (Linux 5.12), which the kernel deletes when the
//! socket that created it closes. The program `nft` could not keep that socket open for us.

use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;

use rustix::net::{RecvFlags, SendFlags, recv, send};

use super::{
    HEADERS, Hook, NESTED, REQUEST, Table, equals, error_in, expression, load_from_ip, load_meta, message,
    nested, number,
};

const ERROR: u16 = 2;
const DONE: u16 = 3;
const GET_RULE: u16 = 0xa07;
const DUMP: u16 = REQUEST | 0x300;

/// A table that drops packets in the network namespace of the thread that has created it.
#[derive(Debug)]
pub struct Firewall {
    socket: OwnedFd,
    table: Vec<u8>,
}

impl Firewall {
    /// Drops all packets from these addresses until the value is dropped. It needs `CAP_NET_ADMIN`.
    pub fn block(table: &str, sources: &[IpAddr]) -> io::Result<Firewall> {
        const OWNER: u32 = 2;
        let mut table = Table::new(libc::NFPROTO_INET, table, OWNER);
        table.add_chain("filter", Hook::Input, sources.iter().copied().map(rule));
        Ok(Firewall { table: table.name.clone(), socket: table.create()? })
    }

    /// The number of packets that were dropped so far.
    pub fn dropped(&self) -> io::Result<u64> {
        let request = message(libc::NFPROTO_INET as u8, GET_RULE, DUMP, std::slice::from_ref(&self.table));
        send(&self.socket, &request, SendFlags::empty())?;
        let mut buffer = vec![0; 1 << 16];
        let mut packets = 0;
        loop {
            let (length, _) = recv(&self.socket, &mut buffer[..], RecvFlags::empty())?;
            let mut rest = &buffer[..length];
            while let Some(head) = rest.first_chunk::<HEADERS>() {
                let length = u32::from_ne_bytes([head[0], head[1], head[2], head[3]]);
                let length = (length as usize).clamp(HEADERS, rest.len());
                match u16::from_ne_bytes([head[4], head[5]]) {
                    ERROR => return Err(error_in(head)),
                    DONE => return Ok(packets),
                    _ => packets += counted(&rest[HEADERS..length]).unwrap_or(0),
                }
                rest = &rest[length..];
            }
        }
    }
}

/// The expressions of the rule `ip saddr SOURCE counter drop`.
fn rule(source: IpAddr) -> Vec<Vec<u8>> {
    const FAMILY: u32 = 15;
    const DROP: u32 = 0;
    let (family, offset, address) = match source {
        IpAddr::V4(address) => (libc::NFPROTO_IPV4, 12, address.octets().to_vec()),
        IpAddr::V6(address) => (libc::NFPROTO_IPV6, 8, address.octets().to_vec()),
    };
    vec![
        load_meta(FAMILY),
        equals(&[family as u8]),
        load_from_ip(offset, address.len()),
        equals(&address),
        expression("counter", &[]),
        expression("immediate", &[number(1, 0), nested(2, &[nested(2, &[number(1, DROP)])])]),
    ]
}

/// The packets that the counter of a rule has seen.
fn counted(rule: &[u8]) -> Option<u64> {
    let mut expressions = values(values(rule, 4).next()?, 1);
    let counter = expressions.find(|expression| values(expression, 1).any(|name| name == b"counter\0"))?;
    let packets = values(values(counter, 2).next()?, 2).next()?;
    Some(u64::from_be_bytes(packets.try_into().ok()?))
}

/// The values of the attributes of one kind.
fn values(mut attributes: &[u8], wanted: u16) -> impl Iterator<Item = &[u8]> {
    let all = std::iter::from_fn(move || {
        let head = attributes.first_chunk::<4>()?;
        let length = usize::from(u16::from_ne_bytes([head[0], head[1]]));
        let value = attributes.get(4..length)?;
        attributes = attributes.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((u16::from_ne_bytes([head[2], head[3]]) & !NESTED, value))
    });
    all.filter(move |(kind, _)| *kind == wanted).map(|(_, value)| value)
}

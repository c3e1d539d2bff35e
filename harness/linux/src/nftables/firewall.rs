//! Drops incoming packets by their source address, for as long as this process lives.
//!
//! The rules are in an nftables table with the flag `owner` (Linux 5.12), which the kernel deletes when the
//! socket that created it closes. The program `nft` could not keep that socket open for us. All numbers are
//! from `linux/netfilter/nf_tables.h`.

use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;

use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with,
};

const ERROR: u16 = 2;
const DONE: u16 = 3;
const BATCH_BEGIN: u16 = 16;
const BATCH_END: u16 = 17;
const NEW_TABLE: u16 = 0xa00;
const NEW_CHAIN: u16 = 0xa03;
const NEW_RULE: u16 = 0xa06;
const GET_RULE: u16 = 0xa07;

const REQUEST: u16 = 1;
const DUMP: u16 = REQUEST | 0x300;
const CREATE: u16 = REQUEST | 0x400;
const NESTED: u16 = 0x8000;

/// The length of the netlink header, and of both headers of a message.
const HEADER: usize = 16;
const HEADERS: usize = 20;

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
        const INPUT_HOOK: u32 = 1;
        let protocol = Some(netlink::NETFILTER);
        let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, protocol)?;
        let table = text(1, table);
        let hook = nested(4, &[number(1, INPUT_HOOK), number(2, 0)]);
        let mut batch = vec![
            message(BATCH_BEGIN, REQUEST, &[]),
            message(NEW_TABLE, CREATE, &[table.clone(), number(2, OWNER)]),
            message(NEW_CHAIN, CREATE, &[table.clone(), text(3, "input"), hook, text(7, "filter")]),
        ];
        for source in sources {
            batch.push(message(NEW_RULE, CREATE, &[table.clone(), text(2, "input"), rule(*source)]));
        }
        batch.push(message(BATCH_END, REQUEST, &[]));
        send(&socket, &batch.concat(), SendFlags::empty())?;
        let firewall = Firewall { socket, table };
        // The kernel answers a batch only if it fails. That answer precedes the next one.
        firewall.dropped().map(|_| firewall)
    }

    /// The number of packets that were dropped so far.
    pub fn dropped(&self) -> io::Result<u64> {
        send(&self.socket, &message(GET_RULE, DUMP, std::slice::from_ref(&self.table)), SendFlags::empty())?;
        let mut buffer = vec![0; 1 << 16];
        let mut packets = 0;
        loop {
            let (length, _) = recv(&self.socket, &mut buffer[..], RecvFlags::empty())?;
            let mut rest = &buffer[..length];
            while let Some(head) = rest.first_chunk::<HEADERS>() {
                let word =
                    |at: usize| i32::from_ne_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
                let length = (word(0) as usize).clamp(HEADERS, rest.len());
                match u16::from_ne_bytes([head[4], head[5]]) {
                    ERROR => return Err(io::Error::from_raw_os_error(-word(HEADER))),
                    DONE => return Ok(packets),
                    _ => packets += counted(&rest[HEADERS..length]).unwrap_or(0),
                }
                rest = &rest[length..];
            }
        }
    }
}

/// The expressions of the rule `ip saddr SOURCE counter drop`.
fn rule(source: IpAddr) -> Vec<u8> {
    const REGISTER: u32 = 1;
    const FAMILY: u32 = 15;
    const NETWORK_HEADER: u32 = 1;
    const DROP: u32 = 0;
    let (family, offset, address) = match source {
        IpAddr::V4(address) => (libc::NFPROTO_IPV4, 12, address.octets().to_vec()),
        IpAddr::V6(address) => (libc::NFPROTO_IPV6, 8, address.octets().to_vec()),
    };
    let expression = |name: &str, fields: &[Vec<u8>]| nested(1, &[text(1, name), nested(2, fields)]);
    let equals = |value: &[u8]| {
        expression("cmp", &[number(1, REGISTER), number(2, 0), nested(3, &[attribute(1, value)])])
    };
    let length = number(4, address.len() as u32);
    let expressions = [
        expression("meta", &[number(1, REGISTER), number(2, FAMILY)]),
        equals(&[family as u8]),
        expression("payload", &[number(1, REGISTER), number(2, NETWORK_HEADER), number(3, offset), length]),
        equals(&address),
        expression("counter", &[]),
        expression("immediate", &[number(1, 0), nested(2, &[nested(2, &[number(1, DROP)])])]),
    ];
    nested(4, &expressions)
}

/// The packets that the counter of a rule has seen.
fn counted(rule: &[u8]) -> Option<u64> {
    let mut expressions = values(values(rule, 4).next()?, 1);
    let counter = expressions.find(|expression| values(expression, 1).any(|name| name == b"counter\0"))?;
    let packets = values(values(counter, 2).next()?, 2).next()?;
    Some(u64::from_be_bytes(packets.try_into().ok()?))
}

fn message(kind: u16, flags: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    let body = attributes.concat();
    let length = ((HEADERS + body.len()) as u32).to_ne_bytes();
    let netfilter = [libc::NFPROTO_INET as u8, 0, 0, libc::NFNL_SUBSYS_NFTABLES as u8];
    [&length[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &[0; 8], &netfilter, &body].concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&(value.len() as u16 + 4).to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn nested(kind: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    attribute(kind | NESTED, &attributes.concat())
}

fn number(kind: u16, value: u32) -> Vec<u8> {
    attribute(kind, &value.to_be_bytes())
}

fn text(kind: u16, value: &str) -> Vec<u8> {
    attribute(kind, format!("{value}\0").as_bytes())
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

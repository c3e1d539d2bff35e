//! Rules for the packets of a network namespace, which are sent to the kernel over netlink.
//!
//! The program `nft` need not be installed. All numbers are from `linux/netfilter/nf_tables.h`.

mod firewall;
mod localhost;

use std::io;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with,
};

pub use firewall::Firewall;
pub use localhost::share_localhost;

const BATCH_BEGIN: u16 = 16;
const BATCH_END: u16 = 17;
const NEW_TABLE: u16 = 0xa00;
const NEW_CHAIN: u16 = 0xa03;
const NEW_RULE: u16 = 0xa06;

const REQUEST: u16 = 1;
const CREATE: u16 = REQUEST | 0x400;
const APPEND: u16 = CREATE | 0x800;
const NESTED: u16 = 0x8000;

/// The length of the two headers of a message, that of netlink and that of netfilter.
const HEADERS: usize = 20;

/// The register through which the expressions of a rule pass a value.
const REGISTER: u32 = 1;

/// Where on the way of a packet the rules of a chain apply.
#[derive(Clone, Copy)]
enum Hook {
    Prerouting = 0,
    Input = 1,
    Output = 3,
    Postrouting = 4,
}

/// The messages that create one table.
struct Table {
    family: u8,
    name: Vec<u8>,
    batch: Vec<Vec<u8>>,
}

impl Table {
    fn new(family: libc::c_int, name: &str, flags: u32) -> Table {
        let family = family as u8;
        let name = text(1, name);
        let batch = vec![
            message(family, BATCH_BEGIN, REQUEST, &[]),
            message(family, NEW_TABLE, CREATE, &[name.clone(), number(2, flags)]),
        ];
        Table { family, name, batch }
    }

    /// Adds a chain of the type `filter` or `nat`. Each rule is a list of expressions.
    fn add_chain(&mut self, kind: &str, hook: Hook, rules: impl IntoIterator<Item = Vec<Vec<u8>>>) {
        let name = format!("{kind}-{}", hook as u32);
        let hook = nested(4, &[number(1, hook as u32), number(2, 0)]);
        let chain = [self.name.clone(), text(3, &name), hook, text(7, kind)];
        self.batch.push(message(self.family, NEW_CHAIN, CREATE, &chain));
        for expressions in rules {
            let rule = [self.name.clone(), text(2, &name), nested(4, &expressions)];
            self.batch.push(message(self.family, NEW_RULE, APPEND, &rule));
        }
    }

    /// Creates the table in the network namespace of this thread. Returns the socket that has done so.
    fn create(mut self) -> io::Result<OwnedFd> {
        let protocol = Some(netlink::NETFILTER);
        let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, protocol)?;
        self.batch.push(message(self.family, BATCH_END, REQUEST, &[]));
        send(&socket, &self.batch.concat(), SendFlags::empty())?;
        // The kernel has handled the batch by now. It answers only if that has failed.
        let mut answer = [0; HEADERS];
        match recv(&socket, &mut answer[..], RecvFlags::DONTWAIT) {
            Err(Errno::AGAIN) => Ok(socket),
            Err(error) => Err(error.into()),
            Ok(_) => Err(error_in(&answer)),
        }
    }
}

/// The error number in the headers of an error message.
fn error_in(&[.., a, b, c, d]: &[u8; HEADERS]) -> io::Error {
    io::Error::from_raw_os_error(-i32::from_ne_bytes([a, b, c, d]))
}

fn expression(name: &str, fields: &[Vec<u8>]) -> Vec<u8> {
    nested(1, &[text(1, name), nested(2, fields)])
}

/// Loads a property of the packet, such as its protocol.
fn load_meta(key: u32) -> Vec<u8> {
    expression("meta", &[number(1, REGISTER), number(2, key)])
}

/// Loads bytes of the packet's IP header.
fn load_from_ip(offset: u32, length: usize) -> Vec<u8> {
    load(1, offset, length)
}

/// Loads bytes of the packet's TCP or UDP header.
fn load_from_transport(offset: u32, length: usize) -> Vec<u8> {
    load(2, offset, length)
}

fn load(header: u32, offset: u32, length: usize) -> Vec<u8> {
    expression(
        "payload",
        &[number(1, REGISTER), number(2, header), number(3, offset), number(4, length as u32)],
    )
}

fn equals(value: &[u8]) -> Vec<u8> {
    compare(0, value)
}

fn differs_from(value: &[u8]) -> Vec<u8> {
    compare(1, value)
}

fn compare(operator: u32, value: &[u8]) -> Vec<u8> {
    expression("cmp", &[number(1, REGISTER), number(2, operator), nested(3, &[attribute(1, value)])])
}

fn message(family: u8, kind: u16, flags: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    let body = attributes.concat();
    let length = ((HEADERS + body.len()) as u32).to_ne_bytes();
    let netfilter = [family, 0, 0, libc::NFNL_SUBSYS_NFTABLES as u8];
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

//! Lets some ports of 127.0.0.1 lead to other network namespaces, by translating addresses (NAT).

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};

use super::{
    Hook, REGISTER, Table, attribute, differs_from, equals, expression, load_from_ip, load_from_transport,
    load_meta, nested, number,
};

/// The offsets of the addresses in an IPv4 header.
const SOURCE: u32 = 12;
const DESTINATION: u32 = 16;
/// The first byte of every loopback address.
const LOOPBACK: [u8; 1] = [127];

type Rule = Vec<Vec<u8>>;

/// Translates addresses in the network namespace of this thread, whose own address is `address`.
///
/// - TCP and UDP to localhost go to the address in `remote` that has the same port, if there is one.
/// - What arrives for a port in `own` goes to 127.0.0.1, and seems to come from there.
///
/// The rules last as long as the namespace. The interface also needs the sysctl `route_localnet`.
pub fn share_localhost(address: Ipv4Addr, own: &[u16], remote: &[SocketAddrV4]) -> io::Result<()> {
    let leaving = remote.iter().map(|remote| {
        [is_loopback(DESTINATION), has_port(remote.port()), translate(DESTINATION, *remote.ip())].concat()
    });
    let arriving = own.iter().map(|port| {
        let is_for_address = vec![load_from_ip(DESTINATION, 4), equals(&address.octets())];
        [is_for_address, has_port(*port), translate(DESTINATION, Ipv4Addr::LOCALHOST)].concat()
    });
    let sender_leaves = [is_loopback(SOURCE), is_not_loopback(DESTINATION), translate(SOURCE, address)];
    let sender_arrives =
        [is_not_loopback(SOURCE), is_loopback(DESTINATION), translate(SOURCE, Ipv4Addr::LOCALHOST)];

    let mut table = Table::new(libc::NFPROTO_IPV4, "localhost", 0);
    table.add_chain("nat", Hook::Output, leaving.chain(arriving.clone()));
    table.add_chain("nat", Hook::Postrouting, [sender_leaves.concat()]);
    table.add_chain("nat", Hook::Prerouting, arriving);
    table.add_chain("nat", Hook::Input, [sender_arrives.concat()]);
    table.create().map(drop)
}

fn is_loopback(field: u32) -> Rule {
    vec![load_from_ip(field, 1), equals(&LOOPBACK)]
}

fn is_not_loopback(field: u32) -> Rule {
    vec![load_from_ip(field, 1), differs_from(&LOOPBACK)]
}

/// Matches the destination port of TCP and UDP. ICMP has its checksum in that place.
fn has_port(port: u16) -> Rule {
    const PROTOCOL: u32 = 16;
    vec![
        load_meta(PROTOCOL),
        differs_from(&[libc::IPPROTO_ICMP as u8]),
        load_from_transport(2, 2),
        equals(&port.to_be_bytes()),
    ]
}

/// Replaces the source or the destination address of a connection. Its replies get the old address back.
fn translate(field: u32, address: Ipv4Addr) -> Rule {
    let kind = number(1, u32::from(field == DESTINATION));
    vec![
        expression("immediate", &[number(1, REGISTER), nested(2, &[attribute(1, &address.octets())])]),
        expression("nat", &[kind, number(2, libc::NFPROTO_IPV4 as u32), number(3, REGISTER)]),
    ]
}

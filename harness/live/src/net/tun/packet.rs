//! Parses the IP packet fields that the harness needs.

use std::net::Ipv4Addr;

use crate::net::frame;

const TCP: u8 = 6;
const UDP: u8 = 17;
const FIN: u8 = 1;
const SYN: u8 = 2;
const RST: u8 = 4;
const ACK: u8 = 16;

/// The parts of an IPv4 packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Packet<'a> {
    /// The sender.
    pub(super) source: Ipv4Addr,
    /// The receiver.
    pub(super) destination: Ipv4Addr,
    content: Content<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Content<'a> {
    Tcp {
        from: u16,
        to: u16,
        flags: u8,
        data: &'a [u8],
    },
    Udp {
        from: u16,
        to: u16,
        data: &'a [u8],
    },
    /// Another protocol, or an IP fragment other than the first.
    Other(u8),
}

impl<'a> Packet<'a> {
    /// Parses a packet. `None` if it is not IPv4.
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Packet<'a>> {
        let header = bytes.first_chunk::<20>()?;
        let length = usize::from(header[0] & 15) * 4;
        if header[0] >> 4 != 4 || length < 20 {
            return None;
        }
        let body = bytes.get(length..)?;
        let address = |at: usize| Ipv4Addr::new(header[at], header[at + 1], header[at + 2], header[at + 3]);
        let is_first_part = u16::from_be_bytes([header[6], header[7]]).trailing_zeros() >= 13;
        let content = match header[9] {
            TCP if is_first_part => Content::tcp(body),
            UDP if is_first_part => Content::udp(body),
            _ => None,
        };
        let content = content.unwrap_or(Content::Other(header[9]));
        Some(Packet { source: address(12), destination: address(16), content })
    }

    /// The packet's name in the journal. For a message of a reference system, the name is the message's kind.
    pub(super) fn kind(&self) -> String {
        match self.content {
            Content::Udp { from, to, data } => match frame::kind(data) {
                kind if frame::decode(data).is_ok() && !kind.is_empty() => kind,
                _ => format!("udp {from}>{to}"),
            },
            Content::Tcp { from, to, flags, data } => {
                let kind = match flags {
                    flags if flags & RST != 0 => "reset",
                    flags if flags & SYN != 0 => "connect",
                    flags if flags & FIN != 0 => "close",
                    _ if data.is_empty() => "acknowledge",
                    _ => "data",
                };
                format!("tcp {from}>{to} {kind}")
            }
            Content::Other(protocol) => format!("ip {protocol}"),
        }
    }

    /// The port of the sender, if the packet accepts a connection.
    pub(super) fn accepting_port(&self) -> Option<u16> {
        match self.content {
            Content::Tcp { from, flags, .. } if flags & (SYN | ACK) == SYN | ACK => Some(from),
            Content::Tcp { .. } | Content::Udp { .. } | Content::Other(_) => None,
        }
    }

    /// Whether the packet contains data or opens a connection. The kernel answers other packets even if no
    /// process runs.
    pub(super) fn needs_process(&self) -> bool {
        match self.content {
            Content::Udp { .. } => true,
            Content::Tcp { flags, data, .. } => flags & RST == 0 && (flags & SYN != 0 || !data.is_empty()),
            Content::Other(_) => false,
        }
    }
}

impl<'a> Content<'a> {
    fn tcp(body: &'a [u8]) -> Option<Content<'a>> {
        let header = body.first_chunk::<20>()?;
        let data = body.get(usize::from(header[12] >> 4) * 4..)?;
        Some(Content::Tcp { from: port(body, 0), to: port(body, 2), flags: header[13], data })
    }

    fn udp(body: &'a [u8]) -> Option<Content<'a>> {
        Some(Content::Udp { from: port(body.get(..8)?, 0), to: port(body, 2), data: &body[8..] })
    }
}

fn port(body: &[u8], at: usize) -> u16 {
    u16::from_be_bytes([body[at], body[at + 1]])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rashomon_core::{NodeId, RunId};

    use super::*;

    const HEADER: [u8; 20] = [0x45, 0, 0, 0, 0, 0, 0x40, 0, 64, 0, 0, 0, 10, 77, 0, 1, 10, 77, 0, 2];

    fn packet(protocol: u8, body: &[u8]) -> Vec<u8> {
        let mut packet = HEADER.to_vec();
        packet[9] = protocol;
        packet.extend_from_slice(body);
        packet
    }

    fn tcp(flags: u8, data: &[u8]) -> Vec<u8> {
        let mut body = vec![0x9c, 0x40, 0x09, 0x4b, 0, 0, 0, 0, 0, 0, 0, 0, 0x50, flags, 0, 0, 0, 0, 0, 0];
        body.extend_from_slice(data);
        packet(TCP, &body)
    }

    #[test]
    fn addresses_and_kinds_are_parsed() {
        let bytes = tcp(SYN, b"");
        let parsed = Packet::parse(&bytes).unwrap();
        let address = |last| Ipv4Addr::new(10, 77, 0, last);
        assert_eq!((parsed.source, parsed.destination), (address(1), address(2)));
        let kind = |bytes: &[u8]| Packet::parse(bytes).unwrap().kind();
        assert_eq!(kind(&bytes), "tcp 40000>2379 connect");
        assert_eq!(kind(&tcp(16, b"x")), "tcp 40000>2379 data");
        assert_eq!(kind(&tcp(16, b"")), "tcp 40000>2379 acknowledge");
        assert_eq!(kind(&tcp(FIN | 16, b"")), "tcp 40000>2379 close");
        assert_eq!(kind(&packet(1, &[8, 0])), "ip 1");
        let frame = frame::Header { run: RunId(1), from: NodeId(1), to: NodeId(2), incarnation: 1 };
        let frame = frame::encode(frame, br#"{"vote":{}}"#).unwrap();
        let ports = [0, 5, 0, 6, 0, 0, 0, 0];
        assert_eq!(kind(&packet(UDP, &[&ports[..], &frame].concat())), "vote");
        assert_eq!(kind(&packet(UDP, &[&ports[..], b"hello"].concat())), "udp 5>6");
    }

    #[test]
    fn only_data_and_new_connections_need_a_process() {
        let needs = |bytes: &[u8]| Packet::parse(bytes).unwrap().needs_process();
        assert!(needs(&tcp(SYN, b"")) && needs(&tcp(16, b"x")) && needs(&packet(UDP, &[0; 8])));
        assert!(!needs(&tcp(16, b"")) && !needs(&tcp(FIN | 16, b"")) && !needs(&tcp(RST, b"")));
    }

    #[test]
    fn later_parts_of_a_packet_have_no_ports() {
        let mut bytes = packet(UDP, &[0; 30]);
        (bytes[6], bytes[7]) = (0x20, 0);
        assert_eq!(Packet::parse(&bytes).unwrap().kind(), "udp 0>0");
        (bytes[6], bytes[7]) = (0, 185);
        assert_eq!(Packet::parse(&bytes).unwrap().kind(), "ip 17");
    }

    #[test]
    fn other_packets_are_refused() {
        assert_eq!(Packet::parse(&[0x60; 40]), None, "IPv6");
        assert_eq!(Packet::parse(&HEADER[..19]), None);
        assert_eq!(Packet::parse(&[0x41; 40]), None, "a header of four bytes");
    }

    proptest! {
        #[test]
        fn no_packet_panics(mut bytes in proptest::collection::vec(any::<u8>(), 0..80), protocol in 0..20_u8) {
            if let Some(packet) = Packet::parse(&bytes) {
                packet.kind();
            }
            if bytes.len() > 20 {
                (bytes[0], bytes[6], bytes[7], bytes[9]) = (0x45, 0, 0, protocol);
                let packet = Packet::parse(&bytes).unwrap();
                let _ = (packet.kind(), packet.needs_process());
            }
        }
    }
}

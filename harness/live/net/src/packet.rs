//! The fields of IP packets that the harness needs.

use std::net::{Ipv4Addr, SocketAddrV4};

use etherparse::{IpNumber, Ipv4HeaderSlice, PacketBuilder, TcpHeader, TcpSlice, UdpHeader, UdpHeaderSlice};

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
    Tcp(Segment<'a>),
    Udp {
        from: u16,
        to: u16,
        data: &'a [u8],
    },
    /// Another protocol, or an IP fragment other than the first.
    Other(u8),
}

/// A TCP segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Segment<'a> {
    pub(super) from: SocketAddrV4,
    pub(super) to: SocketAddrV4,
    pub(super) control: Control,
    pub(super) sequence: u32,
    pub(super) ack: Option<u32>,
    pub(super) window: u16,
    pub(super) data: &'a [u8],
}

/// The most important flag of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Control {
    Reset,
    Syn,
    Fin,
    /// The segment ends a write.
    Push,
    None,
}

impl<'a> Packet<'a> {
    /// Parses a packet. `None` if it is not IPv4.
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Packet<'a>> {
        let header = Ipv4HeaderSlice::from_slice(bytes).ok()?;
        let source = header.source_addr();
        let destination = header.destination_addr();
        let body = &bytes[header.slice().len()..];
        let content = match header.protocol() {
            _ if header.fragments_offset().value() > 0 => None,
            IpNumber::TCP => Segment::parse(source, destination, body).map(Content::Tcp),
            IpNumber::UDP => UdpHeaderSlice::from_slice(body).ok().map(|udp| Content::Udp {
                from: udp.source_port(),
                to: udp.destination_port(),
                data: &body[UdpHeader::LEN..],
            }),
            _ => None,
        };
        Some(Packet { source, destination, content: content.unwrap_or(Content::Other(header.protocol().0)) })
    }

    /// The data of a UDP packet.
    pub(super) fn datagram(&self) -> Option<&'a [u8]> {
        if let Content::Udp { data, .. } = self.content { Some(data) } else { None }
    }

    /// Whether the packet has data for a process.
    pub(super) fn has_data(&self) -> bool {
        matches!(self.content, Content::Udp { .. } | Content::Tcp(Segment { data: [_, ..], .. }))
    }

    /// Whether the packet does nothing but acknowledge data.
    pub(super) fn is_acknowledgement(&self) -> bool {
        matches!(self.content, Content::Tcp(Segment { control: Control::None | Control::Push, data: [], .. }))
    }

    /// The packet's name in the trace.
    pub(super) fn kind(&self) -> String {
        match self.content {
            Content::Udp { from, to, .. } => format!("udp {from}>{to}"),
            Content::Tcp(Segment { from, to, control, data, .. }) => {
                let kind = match control {
                    Control::Reset => "reset",
                    Control::Syn => "connect",
                    Control::Fin => "close",
                    _ if data.is_empty() => "acknowledge",
                    Control::Push | Control::None => "data",
                };
                format!("tcp {}>{} {kind}", from.port(), to.port())
            }
            Content::Other(protocol) => format!("ip {protocol}"),
        }
    }

    /// If the packet accepts a TCP connection, returns the port on which its sender listens.
    pub(super) fn accepting_port(&self) -> Option<u16> {
        match self.content {
            Content::Tcp(Segment { from, control: Control::Syn, ack: Some(_), .. }) => Some(from.port()),
            Content::Tcp(_) | Content::Udp { .. } | Content::Other(_) => None,
        }
    }

    /// Whether the packet contains data or opens a connection. The kernel answers other packets even if no
    /// process runs.
    pub(super) fn needs_process(&self) -> bool {
        match self.content {
            Content::Udp { .. } => true,
            Content::Tcp(Segment { control, data, .. }) => {
                control == Control::Syn || control != Control::Reset && !data.is_empty()
            }
            Content::Other(_) => false,
        }
    }
}

impl<'a> Segment<'a> {
    /// The segment in an IP packet, if it has one.
    pub(super) fn of(packet: &'a [u8]) -> Option<Segment<'a>> {
        if let Content::Tcp(segment) = Packet::parse(packet)?.content { Some(segment) } else { None }
    }

    fn parse(source: Ipv4Addr, destination: Ipv4Addr, body: &'a [u8]) -> Option<Segment<'a>> {
        let tcp = TcpSlice::from_slice(body).ok()?;
        Some(Segment {
            from: SocketAddrV4::new(source, tcp.source_port()),
            to: SocketAddrV4::new(destination, tcp.destination_port()),
            control: match (tcp.rst(), tcp.syn(), tcp.fin(), tcp.psh()) {
                (true, ..) => Control::Reset,
                (_, true, ..) => Control::Syn,
                (_, _, true, _) => Control::Fin,
                (.., true) => Control::Push,
                _ => Control::None,
            },
            sequence: tcp.sequence_number(),
            ack: tcp.ack().then(|| tcp.acknowledgment_number()),
            window: tcp.window_size(),
            data: tcp.payload(),
        })
    }

    /// The sequence number that follows the segment.
    pub(super) fn end(&self) -> u32 {
        let flag = u32::from(matches!(self.control, Control::Syn | Control::Fin));
        self.sequence.wrapping_add(self.data.len() as u32 + flag)
    }

    /// Two segments with the data before and from this position. `None` if the segment opens or resets its
    /// connection.
    pub(super) fn split(self, position: usize) -> Option<[Segment<'a>; 2]> {
        if matches!(self.control, Control::Syn | Control::Reset) {
            return None;
        }
        let (first, rest) = self.data.split_at_checked(position)?;
        let head = Segment { control: Control::Push, data: first, ..self };
        Some([head, Segment { sequence: head.end(), data: rest, ..self }])
    }

    /// The IP packet, with its checksums.
    pub(super) fn to_packet(self) -> Vec<u8> {
        let header = TcpHeader {
            rst: self.control == Control::Reset,
            syn: self.control == Control::Syn,
            fin: self.control == Control::Fin,
            psh: self.control == Control::Push,
            ack: self.ack.is_some(),
            acknowledgment_number: self.ack.unwrap_or(0),
            ..TcpHeader::new(self.from.port(), self.to.port(), self.sequence, self.window)
        };
        let mut packet = Vec::new();
        PacketBuilder::ipv4(self.from.ip().octets(), self.to.ip().octets(), 64)
            .tcp_header(header)
            .write(&mut packet, self.data)
            .expect("a segment fits into a packet");
        packet
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TCP: u8 = 6;
    const UDP: u8 = 17;
    const FIN: u8 = 1;
    const SYN: u8 = 2;
    const RST: u8 = 4;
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
        let ports = [0, 5, 0, 6, 0, 0, 0, 0];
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
        bytes[6] = 0x20;
        bytes[7] = 0;
        assert_eq!(Packet::parse(&bytes).unwrap().kind(), "udp 0>0");
        bytes[6] = 0;
        bytes[7] = 185;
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
                bytes[0] = 0x45;
            bytes[6] = 0;
            bytes[7] = 0;
            bytes[9] = protocol;
                let packet = Packet::parse(&bytes).unwrap();
                let _ = (packet.kind(), packet.needs_process());
            }
        }
    }
}

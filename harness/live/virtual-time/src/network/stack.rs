//! The protocol TCP, from the crate smoltcp.
//!
//! Each connection has a set of sockets of its own, so a packet costs the same however many there are.

use std::fmt;
use std::net::SocketAddrV4;
use std::time::Duration;

use rashomon_linux::tun::MTU;
use smoltcp::iface::{Config, Interface, SocketHandle, SocketSet};
use smoltcp::phy::{Device, DeviceCapabilities, Medium, RxToken, TxToken};
use smoltcp::socket::tcp;
use smoltcp::time::Instant;
use smoltcp::wire::{HardwareAddress, IpProtocol, Ipv4Packet, TcpPacket};

/// smoltcp retransmits after a second at the earliest, and Linux after 200 ms. So its clock runs faster.
const HASTE: u32 = 5;
/// How long an acknowledgement may wait for data that can carry it, as in Linux.
pub(super) const ACK_DELAY: Duration = Duration::from_millis(40);
/// The size of the buffer for each direction.
const BUFFER: usize = 64 << 10;

/// The two ends of a connection, as they stand in its packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ends {
    pub(super) local: SocketAddrV4,
    pub(super) remote: SocketAddrV4,
}

impl Ends {
    /// The ends as the receiver of a packet sees them, and whether the packet opens a connection. `None`
    /// unless it is TCP.
    pub(super) fn of_packet(packet: &[u8]) -> Option<(Ends, bool)> {
        let ip = Ipv4Packet::new_checked(packet).ok().filter(|ip| ip.next_header() == IpProtocol::Tcp)?;
        let segment = TcpPacket::new_checked(ip.payload()).ok()?;
        let local = SocketAddrV4::new(ip.dst_addr(), segment.dst_port());
        let remote = SocketAddrV4::new(ip.src_addr(), segment.src_port());
        Some((Ends { local, remote }, segment.syn() && !segment.ack()))
    }
}

/// The state of the protocol at one end of a connection.
#[derive(Debug)]
pub(super) struct Protocol {
    sockets: SocketSet<'static>,
    handle: SocketHandle,
}

impl Protocol {
    fn new() -> Protocol {
        let buffer = || tcp::SocketBuffer::new(vec![0; BUFFER]);
        let mut socket = tcp::Socket::new(buffer(), buffer());
        socket.set_nagle_enabled(false);
        socket.set_ack_delay(Some((ACK_DELAY * HASTE).into()));
        let mut sockets = SocketSet::new(Vec::new());
        Protocol { handle: sockets.add(socket), sockets }
    }

    /// An end that waits for the first packet of a connection to this address.
    pub(super) fn listening(address: SocketAddrV4) -> Protocol {
        let mut protocol = Protocol::new();
        protocol.socket_mut().listen(address).expect("a listener has a port");
        protocol
    }

    pub(super) fn socket(&self) -> &tcp::Socket<'static> {
        self.sockets.get(self.handle)
    }

    pub(super) fn socket_mut(&mut self) -> &mut tcp::Socket<'static> {
        self.sockets.get_mut(self.handle)
    }

    /// Sends a probe at once and then at this interval, or no more.
    pub(super) fn set_probes(&mut self, interval: Option<Duration>) {
        if self.socket().keep_alive().is_some() != interval.is_some() {
            self.socket_mut().set_keep_alive(interval.map(|interval| (interval * HASTE).into()));
        }
    }
}

/// Turns packets into changes of connections, and back. It serves all machines.
pub(super) struct Stack {
    interface: Interface,
    /// The packets that the caller has yet to send.
    pub(super) output: Vec<Vec<u8>>,
}

impl Stack {
    pub(super) fn new(random_seed: u64) -> Stack {
        let mut config = Config::new(HardwareAddress::Ip);
        config.random_seed = random_seed;
        let mut output = Vec::new();
        let mut interface =
            Interface::new(config, &mut Wire { input: None, output: &mut output }, Instant::ZERO);
        interface.set_any_ip(true);
        Stack { interface, output }
    }

    /// An end that opens a connection. `None` if an address or a port is zero.
    pub(super) fn connect(&mut self, Ends { local, remote }: Ends) -> Option<Protocol> {
        let mut protocol = Protocol::new();
        protocol.socket_mut().connect(self.interface.context(), remote, local).ok().map(|()| protocol)
    }

    /// Lets a packet take effect. If it belongs to no connection, the answer is a reset.
    pub(super) fn receive(&mut self, now: Duration, packet: &[u8], protocol: Option<&mut Protocol>) {
        let mut none = SocketSet::new(Vec::new());
        let sockets = protocol.map_or(&mut none, |protocol| &mut protocol.sockets);
        let mut wire = Wire { input: Some(packet), output: &mut self.output };
        self.interface.poll_ingress_single(instant(now), &mut wire, sockets);
    }

    /// Produces the packets that are due.
    pub(super) fn send(&mut self, now: Duration, protocol: &mut Protocol) {
        let mut wire = Wire { input: None, output: &mut self.output };
        self.interface.poll(instant(now), &mut wire, &mut protocol.sockets);
    }

    /// When the next packet is due.
    pub(super) fn deadline(&mut self, now: Duration, protocol: &Protocol) -> Option<Duration> {
        let delay = self.interface.poll_delay(instant(now), &protocol.sockets)?;
        Some(now + Duration::from_micros(delay.total_micros() / u64::from(HASTE) + 1))
    }
}

impl fmt::Debug for Stack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stack").finish_non_exhaustive()
    }
}

fn instant(time: Duration) -> Instant {
    Instant::from_micros((time * HASTE).as_micros() as i64)
}

/// A device with at most one packet to receive.
struct Wire<'a> {
    input: Option<&'a [u8]>,
    output: &'a mut Vec<Vec<u8>>,
}

struct Input<'a>(&'a [u8]);
struct Output<'a>(&'a mut Vec<Vec<u8>>);

impl Device for Wire<'_> {
    type RxToken<'a>
        = Input<'a>
    where
        Self: 'a;
    type TxToken<'a>
        = Output<'a>
    where
        Self: 'a;

    fn receive(&mut self, _: Instant) -> Option<(Input<'_>, Output<'_>)> {
        Some((Input(self.input.take()?), Output(self.output)))
    }

    fn transmit(&mut self, _: Instant) -> Option<Output<'_>> {
        Some(Output(self.output))
    }

    fn capabilities(&self) -> DeviceCapabilities {
        let mut capabilities = DeviceCapabilities::default();
        (capabilities.medium, capabilities.max_transmission_unit) = (Medium::Ip, MTU as usize);
        capabilities
    }
}

impl RxToken for Input<'_> {
    fn consume<R, F: FnOnce(&[u8]) -> R>(self, read: F) -> R {
        read(self.0)
    }
}

impl TxToken for Output<'_> {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, length: usize, fill: F) -> R {
        fill(self.0.push_mut(vec![0; length]))
    }
}

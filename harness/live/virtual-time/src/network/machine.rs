//! The network of one machine: its address, its ports, and the device through which its packets pass.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::{Errno, Result};

use super::SocketId;
use super::stack::Ends;

/// The address that stands for `::1`. Programs see IPv6, but all packets are IPv4.
pub(crate) const IPV6_LOCALHOST: Ipv4Addr = Ipv4Addr::new(127, 255, 255, 254);
const EPHEMERAL_PORTS: RangeInclusive<u16> = 32_768..=60_999;
/// The default of `tcp_retries2` in Linux.
const RETRIES: u16 = 15;

#[derive(Debug)]
pub(crate) struct Machine {
    /// Its address, and our end of its device. Without them it has only localhost.
    pub(super) uplink: Option<(Ipv4Addr, OwnedFd)>,
    /// The ports of its localhost that other machines reach.
    pub(crate) own_ports: Vec<u16>,
    /// The ports of its localhost that lead to other machines.
    pub(crate) remote_ports: Vec<SocketAddrV4>,
    pub(crate) retries: u16,
    /// The sockets that are bound to each port, without those that a listener has accepted.
    pub(super) ports: BTreeMap<u16, Vec<SocketId>>,
    pub(super) connections: BTreeMap<Ends, SocketId>,
    /// Until when the address of a connection stays in use, if this side has closed it first.
    pub(super) time_waits: BTreeMap<SocketAddrV4, Duration>,
    last_port: u16,
}

impl Machine {
    pub(super) fn new(uplink: Option<(Ipv4Addr, OwnedFd)>) -> Machine {
        Machine {
            uplink,
            own_ports: Vec::new(),
            remote_ports: Vec::new(),
            retries: RETRIES,
            ports: BTreeMap::new(),
            connections: BTreeMap::new(),
            time_waits: BTreeMap::new(),
            last_port: 0,
        }
    }

    fn address(&self) -> Option<Ipv4Addr> {
        self.uplink.as_ref().map(|(address, _)| *address)
    }

    /// Whether this is one of its own addresses.
    pub(super) fn has(&self, address: Ipv4Addr) -> bool {
        address.is_loopback() || address.is_unspecified() || Some(address) == self.address()
    }

    /// Whether what is sent to this address stays on the machine.
    pub(crate) fn keeps(&self, destination: SocketAddrV4) -> bool {
        self.has(*self.route(destination).ip())
    }

    /// Where a connection to this address leads.
    pub(super) fn route(&self, destination: SocketAddrV4) -> SocketAddrV4 {
        let is_localhost = destination.ip().is_loopback() && *destination.ip() != IPV6_LOCALHOST;
        let shared =
            self.remote_ports.iter().find(|remote| is_localhost && remote.port() == destination.port());
        shared.copied().unwrap_or(destination)
    }

    /// Its own address in a connection to this one.
    pub(super) fn source_for(&self, destination: Ipv4Addr) -> Result<Ipv4Addr> {
        if destination.is_loopback() {
            return Ok(if destination == IPV6_LOCALHOST { destination } else { Ipv4Addr::LOCALHOST });
        }
        self.address().filter(|own| own.octets()[..3] == destination.octets()[..3]).ok_or(Errno::NETUNREACH)
    }

    /// The ends of an arriving connection, as the program that accepts it sees them.
    pub(super) fn shown(&self, ends: Ends) -> Ends {
        if Some(*ends.local.ip()) != self.address() || !self.own_ports.contains(&ends.local.port()) {
            return ends;
        }
        let at_localhost = |address: SocketAddrV4| SocketAddrV4::new(Ipv4Addr::LOCALHOST, address.port());
        Ends { local: at_localhost(ends.local), remote: at_localhost(ends.remote) }
    }

    /// The next port that no socket has.
    pub(super) fn free_port(&mut self) -> Result<u16> {
        let later = (self.last_port + 1).max(*EPHEMERAL_PORTS.start())..=*EPHEMERAL_PORTS.end();
        let free = later.chain(EPHEMERAL_PORTS).find(|port| !self.ports.contains_key(port));
        self.last_port = free.ok_or(Errno::ADDRNOTAVAIL)?;
        Ok(self.last_port)
    }

    /// How long Linux retransmits a packet. The pause doubles from 200 ms, up to two minutes.
    pub(super) fn retry_limit(&self) -> Duration {
        let pause =
            |retry: u16| (Duration::from_millis(200) * (1 << retry.min(10))).min(Duration::from_mins(2));
        (0..=self.retries).map(pause).sum()
    }
}

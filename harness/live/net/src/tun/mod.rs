//! The `tun` network: a network of its own for every node, and the harness as the switch.
//!
//! The machine of each node has a network namespace with one interface, a TUN device that the harness holds.
//! So programs run on it unchanged, and all of their packets pass the switch. The clients have a machine as
//! well. No external command, bridge or traffic control is involved. When the harness ends, however it does,
//! the kernel removes devices and namespaces.
//!
//! This needs root, or a user namespace and access to `/dev/net/tun`.

mod access;
mod counters;

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::net::Ipv4Addr;

use mio::Interest;
use rashomon_core::{Link, NodeId, SmallMap};
use rashomon_linux::{doing, namespace};
use rashomon_process::guest::{self, Request};
use rashomon_process::logging::OrLog;
use rashomon_process::machine::{Machine, Pending};
use rashomon_process::poller::Poller;
use rustix::io::{ReadWriteFlags, preadv2, pwritev2};

use crate::packet::Packet;
use crate::ports::{Ports, Received};

pub use access::{check, try_out};

pub(crate) use counters::KernelCounters;
pub use counters::MachineCounters;

/// The harness's end of one network namespace: its TUN device, address and counters.
#[derive(Debug)]
pub(crate) struct Uplink {
    address: Ipv4Addr,
    device: File,
    counters: KernelCounters,
    /// In virtual time, the `device` belongs to the scheduler's TCP. This real one only shows programs their
    /// address.
    interface: Option<File>,
}

/// Gives a machine a network of its own, in which it has this address.
pub(crate) fn connect(machine: &Machine, address: Ipv4Addr) -> io::Result<Pending<Uplink>> {
    machine.submit(move || {
        namespace::enter_machine().map_err(doing("creating a network namespace"))?;
        // If the harness runs in a container, a read-only mount covers `/proc/sys`. Elsewhere there is no
        // such mount, so the error is ignored.
        let _ = rustix::mount::unmount("/proc/sys", rustix::mount::UnmountFlags::DETACH);
        // Disable IPv6, or the kernel would send IPv6 packets as soon as the device is up. The file is
        // missing if the kernel has no IPv6.
        std::fs::write("/proc/sys/net/ipv6/conf/all/disable_ipv6", "1").or_log("disabling IPv6");
        // As in Docker, a program can still bind `::1`.
        std::fs::write("/proc/sys/net/ipv6/conf/lo/disable_ipv6", "0").or_log("enabling the address ::1");
        // Programs may use every port without root.
        std::fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0").or_log("allowing low ports");
        let (device, counters) = (rashomon_linux::tun::create(address)?, KernelCounters::open()?);
        if !guest::is_active() {
            return Ok(Uplink { address, device, counters, interface: None });
        }
        Ok(Uplink { address, device: Request::Connect(address).open()?, counters, interface: Some(device) })
    })
}

/// Sets how often TCP retransmits a packet before it gives up. The machine must be [connected](connect), so
/// that the setting applies only to its own namespace.
pub(crate) fn set_retries(machine: &Machine, retries: u16) -> io::Result<()> {
    machine.run(move || {
        if guest::is_active() {
            return Request::SetRetries(retries).send().map(drop);
        }
        std::fs::write("/proc/sys/net/ipv4/tcp_retries2", retries.to_string())
    })
}

impl Uplink {
    /// Returns an error unless the machine has sent a packet for this address.
    fn expect_packet_for(&mut self, address: Ipv4Addr) -> io::Result<()> {
        let mut buffer = [0; 2048];
        loop {
            let count = self.device.read(&mut buffer)?;
            if Packet::parse(&buffer[..count]).is_some_and(|packet| packet.destination == address) {
                return Ok(());
            }
        }
    }
}

/// The devices of all endpoints.
#[derive(Debug, Default)]
pub(crate) struct Tun {
    devices: Vec<(NodeId, Ipv4Addr, File)>,
    /// The position of the device with this address.
    by_address: SmallMap<Ipv4Addr, usize>,
    by_node: SmallMap<NodeId, usize>,
    /// The kernel removes an interface when its file is closed.
    interfaces: Vec<File>,
}

impl Tun {
    /// Connects the networks of these endpoints. Also returns each network's kernel counters.
    pub(crate) fn new(uplinks: Vec<(NodeId, Uplink)>) -> (Tun, SmallMap<NodeId, KernelCounters>) {
        let mut tun = Tun::default();
        let mut counters = SmallMap::new();
        for (node, uplink) in uplinks {
            tun.by_address.insert(uplink.address, tun.devices.len());
            tun.by_node.insert(node, tun.devices.len());
            tun.devices.push((node, uplink.address, uplink.device));
            tun.interfaces.extend(uplink.interface);
            counters.insert(node, uplink.counters);
        }
        (tun, counters)
    }

    /// The link of a packet that came from this device. `None` if it is not for another endpoint.
    fn link(&self, device: usize, packet: &[u8]) -> Option<Link> {
        let packet = Packet::parse(packet)?;
        let (from, address, _) = &self.devices[device];
        let to = *self.by_address.get(&packet.destination)?;
        (packet.source == *address && to != device).then(|| Link { from: *from, to: self.devices[to].0 })
    }
}

impl Ports for Tun {
    fn register(&self, poller: &Poller) -> io::Result<()> {
        (0..)
            .zip(&self.devices)
            .try_for_each(|(token, (.., device))| poller.add(device, token, Interest::READABLE))
    }

    fn receive(&mut self, port: usize, buffer: &mut Vec<u8>, _: &Poller) -> io::Result<Received> {
        loop {
            return match read_packet(&self.devices[port].2, buffer) {
                Ok(count) => Ok(match self.link(port, &buffer[..count]) {
                    Some(link) => Received::Message(link, count),
                    None => Received::Stray,
                }),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(Received::Nothing),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => Err(error),
            };
        }
    }

    fn send(&mut self, link: Link, message: &[u8]) -> io::Result<()> {
        write_packet(&self.devices[self.by_node[&link.to]].2, message).map(drop)
    }

    fn datagram(message: &[u8]) -> Option<&[u8]> {
        Packet::parse(message)?.datagram()
    }

    fn accepts(message: &[u8]) -> Option<u16> {
        Packet::parse(message)?.accepting_port()
    }

    fn needs_process(message: &[u8]) -> bool {
        // A damaged packet may no longer parse.
        Packet::parse(message).is_some_and(|packet| packet.needs_process())
    }
}

/// The offset that stands for the current position of a file.
const HERE: u64 = u64::MAX;

/// In virtual time, this call and that of [`write_packet`] need no turn, unlike `read` and `write`.
fn read_packet(mut device: &File, buffer: &mut [u8]) -> io::Result<usize> {
    if guest::is_active() {
        return Ok(preadv2(device, &mut [IoSliceMut::new(buffer)], HERE, ReadWriteFlags::empty())?);
    }
    device.read(buffer)
}

/// If the device is full in virtual time, the scheduler empties it before a `write`.
fn write_packet(mut device: &File, packet: &[u8]) -> io::Result<usize> {
    let at_once =
        guest::is_active().then(|| pwritev2(device, &[IoSlice::new(packet)], HERE, ReadWriteFlags::empty()));
    if let Some(Ok(count)) = at_once { Ok(count) } else { device.write(packet) }
}

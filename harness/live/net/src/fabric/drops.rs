//! Counts the messages that the kernel dropped because a socket's buffer was full.

use std::net::{Ipv4Addr, SocketAddrV4};

use rashomon_core::{Link, SmallMap};

use crate::address::Addresses;

/// Dropped messages of each link, over all processes of its receiver.
///
/// The kernel counts them per socket, and a socket is gone with its process. So the counts are read before
/// each kill. Drops just before a process ends by itself may be missing.
#[derive(Debug, Default)]
pub(super) struct KernelDrops {
    /// Drops at the sockets of receiving processes that have ended.
    past: SmallMap<Link, u64>,
    /// Drops at the sockets of the current receiving processes, when the counts were last read.
    receivers: SmallMap<Link, u64>,
    /// Drops at the sockets of the relay.
    relays: SmallMap<Link, u64>,
}

impl KernelDrops {
    /// Reads the counters in `sockets`, the text of a `/proc/net/udp`.
    pub(super) fn sample(&mut self, sockets: &str, addresses: &Addresses, links: &[Link]) {
        let drops = parse(sockets);
        for link in links {
            if let Some(count) = drops.get(&addresses.receive_address(*link)) {
                self.receivers.insert(*link, *count);
            }
            if let Some(count) = drops.get(&addresses.relay_address(*link)) {
                self.relays.insert(*link, *count);
            }
        }
    }

    /// Keeps the count of a receiver whose process has ended, because its next socket counts from zero.
    pub(super) fn receiver_ended(&mut self, link: Link) {
        *self.past.entry(link).or_default() += self.receivers.remove(&link).unwrap_or(0);
    }

    /// Messages that the relay forwarded and the kernel dropped at the receiver.
    pub(super) fn at_receiver(&self, link: Link) -> u64 {
        let count = |drops: &SmallMap<Link, u64>| drops.get(&link).copied().unwrap_or(0);
        count(&self.past) + count(&self.receivers)
    }

    /// Messages that the kernel dropped before they reached the switch.
    pub(super) fn at_relay(&self, link: Link) -> u64 {
        self.relays.get(&link).copied().unwrap_or(0)
    }
}

/// Parses `/proc/net/udp`, and returns the number of drops (the last column) for each local address.
fn parse(text: &str) -> SmallMap<SocketAddrV4, u64> {
    text.lines()
        .skip(1)
        .filter_map(|line| {
            let mut words = line.split_whitespace();
            let (host, port) = words.nth(1)?.split_once(':')?;
            let host = Ipv4Addr::from(u32::from_str_radix(host, 16).ok()?.to_ne_bytes());
            let address = SocketAddrV4::new(host, u16::from_str_radix(port, 16).ok()?);
            Some((address, words.next_back()?.parse().ok()?))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use rashomon_core::{NodeId, Seed};

    use super::*;

    #[test]
    fn drops_are_counted_for_their_link_and_kept_after_the_process() {
        let addresses = Addresses::claim(&mut Seed(11).rng()).unwrap();
        let link = Link { from: NodeId(1), to: NodeId(2) };
        let other = Link { from: NodeId(3), to: NodeId(2) };
        let receiver = UdpSocket::bind(addresses.receive_address(link)).unwrap();
        let _other_receiver = UdpSocket::bind(addresses.receive_address(other)).unwrap();
        rustix::net::sockopt::set_socket_recv_buffer_size(&receiver, 4096).unwrap();
        let relay = UdpSocket::bind(addresses.relay_address(link)).unwrap();
        for _ in 0..200 {
            relay.send_to(&[0; 1000], addresses.receive_address(link)).unwrap();
        }
        let mut drops = KernelDrops::default();
        drops.sample(&std::fs::read_to_string("/proc/net/udp").unwrap(), &addresses, &[link, other]);
        let seen = drops.at_receiver(link);
        assert!(seen > 100, "{seen}");
        assert_eq!((drops.at_receiver(other), drops.at_relay(link)), (0, 0));
        drop(receiver);
        drops.receiver_ended(link);
        let _again = UdpSocket::bind(addresses.receive_address(link)).unwrap();
        drops.sample(&std::fs::read_to_string("/proc/net/udp").unwrap(), &addresses, &[link, other]);
        assert_eq!(drops.at_receiver(link), seen);
    }
}

//! The IP addresses and ports of a run. They are in a /24 subnet of the loopback network, or in a private
//! subnet that exists only in the run's network namespaces.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::ops::RangeInclusive;

use rand::RngExt;
use rashomon_core::{Link, NodeId, Rng};
use rashomon_system_file::{MAX_NODES, NodeAddresses};

/// The first port of a run, unless the run's ports would overlap the ephemeral range.
const PREFERRED_PORT: u16 = 20_000;

/// Maximum number of attempts to find an unused network.
const TRIES: usize = 32;

/// The addresses of one run.
///
/// The ports are outside the ephemeral range. So no other socket has them by accident, a connection to a dead
/// node is refused, and no client can connect to itself.
#[derive(Debug)]
pub struct Addresses {
    prefix: [u8; 3],
    first_port: u16,
    /// A socket that reserves the subnet for as long as the run lasts. Another run that chooses the same
    /// subnet cannot bind this address, and chooses again. `None` if the nodes have their own network
    /// namespaces.
    claim: Option<UdpSocket>,
}

impl Addresses {
    /// Finds a network that no other run uses.
    pub(crate) fn claim(rng: &mut Rng) -> io::Result<Addresses> {
        let first_port = first_port(&ephemeral_ports()?)?;
        let mut last = io::Error::other("no network was tried");
        for _ in 0..TRIES {
            // Other programs use 127.0.0.x.
            let prefix = [127, rng.random_range(1..=254), rng.random_range(0..=255)];
            let address = Ipv4Addr::new(prefix[0], prefix[1], prefix[2], 254);
            match UdpSocket::bind((address, first_port)) {
                Ok(claim) => return Ok(Addresses { prefix, first_port, claim: Some(claim) }),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// The addresses for nodes that have their own network namespaces. They are the same in every run.
    pub(crate) fn of_machines() -> Addresses {
        Addresses { prefix: [10, 77, 0], first_port: PREFERRED_PORT, claim: None }
    }

    /// The address of a node, or of the clients.
    pub fn ip(&self, endpoint: NodeId) -> Ipv4Addr {
        self.host(if endpoint == NodeId::CLIENTS { MAX_NODES * 2 + 1 } else { endpoint.0 })
    }

    /// The address of each node.
    pub fn ips(&self, nodes: &[NodeId]) -> NodeAddresses {
        nodes.iter().map(|node| (*node, self.ip(*node))).collect()
    }

    /// The address of a node for its clients.
    pub fn client_address(&self, node: NodeId) -> SocketAddrV4 {
        SocketAddrV4::new(self.host(node.0), self.first_port)
    }

    /// The address at which the receiver of a link receives from its sender. Each link has its own, because
    /// the kernel counts dropped messages per socket.
    pub fn receive_address(&self, link: Link) -> SocketAddrV4 {
        SocketAddrV4::new(self.host(link.to.0), self.first_port + link.from.0)
    }

    /// The address to which the sender of a link sends.
    pub fn send_address(&self, link: Link) -> SocketAddrV4 {
        match self.claim {
            Some(_) => self.relay_address(link),
            None => self.receive_address(link),
        }
    }

    /// The relay's address for a link.
    pub(crate) fn relay_address(&self, link: Link) -> SocketAddrV4 {
        SocketAddrV4::new(self.host(MAX_NODES + link.from.0), self.first_port + link.to.0)
    }

    fn host(&self, number: u16) -> Ipv4Addr {
        let number = u8::try_from(number).expect("a /24 has room for the nodes and their relays");
        Ipv4Addr::new(self.prefix[0], self.prefix[1], self.prefix[2], number)
    }
}

/// The kernel's ephemeral port range.
fn ephemeral_ports() -> io::Result<RangeInclusive<u16>> {
    let text = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range")?;
    let mut numbers = text.split_whitespace().map(str::parse);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(low)), Some(Ok(high))) => Ok(low..=high),
        _ => Err(io::Error::other(format!("ip_local_port_range is `{}`", text.trim()))),
    }
}

/// The first of enough consecutive ports that are neither privileged nor ephemeral.
fn first_port(ephemeral: &RangeInclusive<u16>) -> io::Result<u16> {
    const UNPRIVILEGED: u16 = 1024;
    let count = MAX_NODES + 1;
    [PREFERRED_PORT, ephemeral.start().saturating_sub(count), ephemeral.end().saturating_add(1)]
        .into_iter()
        .find(|first| {
            let Some(last) = first.checked_add(count - 1) else { return false };
            *first >= UNPRIVILEGED && (last < *ephemeral.start() || first > ephemeral.end())
        })
        .ok_or_else(|| {
            io::Error::other(format!("no {count} ports are left outside the ephemeral range {ephemeral:?}"))
        })
}

#[cfg(test)]
mod tests {
    use rashomon_core::Seed;

    use super::*;

    #[test]
    fn ports_are_never_ephemeral_nor_privileged() {
        assert_eq!(first_port(&(32_768..=60_999)).unwrap(), 20_000);
        assert_eq!(first_port(&(15_000..=61_000)).unwrap(), 15_000 - 101);
        assert_eq!(first_port(&(1024..=60_000)).unwrap(), 60_001);
        assert!(first_port(&(1024..=65_535)).is_err());
    }

    #[test]
    fn two_runs_with_the_same_seed_get_different_networks() {
        let one = Addresses::claim(&mut Seed(3).rng()).unwrap();
        let two = Addresses::claim(&mut Seed(3).rng()).unwrap();
        assert_ne!(one.prefix, two.prefix);
    }

    #[test]
    fn no_two_sockets_share_an_address() {
        let network = Addresses::claim(&mut Seed(5).rng()).unwrap();
        let nodes = NodeId::first(MAX_NODES);
        let mut all: Vec<SocketAddrV4> = nodes.iter().map(|node| network.client_address(*node)).collect();
        all.extend(
            Link::all(&nodes).flat_map(|link| [network.receive_address(link), network.relay_address(link)]),
        );
        let count = all.len();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), count);
    }
}

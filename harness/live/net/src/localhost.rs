//! Gives the machines their [shared ports](rashomon_system_file::shared_ports) of localhost, and explains a
//! start that fails because a port is not shared.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};
use std::{fs, io};

use rashomon_core::{Link, NodeId, SmallMap, SmallSet};
use rashomon_linux::refusals::Refusals;
use rashomon_linux::{nftables, tun};
use rashomon_process::guest::{self, Request};
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Machine;
use rashomon_system_file::{NodeContext, SharedPorts, shared_ports};

use crate::fabric::Fabric;

/// The shortest time between two looks at the ports.
const INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of refused ports that are remembered for a machine.
const MAX_TRIED: usize = 256;
const MAX_HINTS: usize = 3;

/// What the machines do with their localhost, until the warm-up ends.
#[derive(Debug, Default)]
pub(crate) struct Localhosts {
    machines: SmallMap<NodeId, Localhost>,
    next_look: Option<Instant>,
    /// Why the kernel shares no ports, if it has refused to.
    error: Option<String>,
}

#[derive(Debug, Default)]
struct Localhost {
    shared: SharedPorts,
    /// `None` after the warm-up, and without the privilege.
    refusals: Option<Refusals>,
    /// The addresses of localhost at which a program of this machine has found no listener.
    tried: SmallSet<SocketAddr>,
    /// The addresses at which its programs have listened.
    bound: SmallSet<SocketAddr>,
}

impl Localhost {
    fn has_port(&self, port: u16) -> bool {
        self.bound.iter().any(|address| address.port() == port)
    }

    /// Whether it listens on this port only at an address that no other machine can reach.
    fn hides(&self, port: u16) -> bool {
        let is_hidden = |address: &SocketAddr| {
            let ip = address.ip().to_canonical();
            ip.is_loopback() && !(ip == Ipv4Addr::LOCALHOST && self.shared.own.contains(&port))
        };
        self.has_port(port) && self.bound.iter().filter(|address| address.port() == port).all(is_hidden)
    }
}

impl Localhosts {
    /// Shares the ports, and begins to observe the others.
    pub(crate) fn start(
        nodes: &[(NodeContext<'_>, &Machine)],
        clients: &Machine,
        fabric: &Fabric,
    ) -> Localhosts {
        let mut localhosts = Localhosts { next_look: Some(Instant::now()), ..Localhosts::default() };
        let mut all = shared_ports(&nodes.iter().map(|(context, _)| *context).collect::<Vec<_>>());
        let machines = nodes.iter().map(|(context, machine)| (context.node, *machine));
        for (node, machine) in machines.chain([(NodeId::CLIENTS, clients)]) {
            let mut localhost = Localhost::default();
            if let Some(ports) = all.remove(&node) {
                // A program that uses no localhost after all should still run, so this is no error yet.
                match share(machine, fabric.addresses().ip(node), ports.clone()) {
                    Ok(()) => localhost.shared = ports,
                    Err(error) => localhosts.error = Some(error.to_string()),
                }
            }
            // In virtual time, the kernel sees no connection.
            if !guest::is_active() {
                let refusals = machine.run(Refusals::observe);
                refusals.map(|refusals| localhost.refusals = Some(refusals)).or_log("observing localhost");
            }
            localhosts.machines.insert(node, localhost);
        }
        localhosts
    }

    pub(crate) fn has_shared_ports(&self) -> bool {
        self.machines.values().any(|machine| machine.shared != SharedPorts::default())
    }

    /// Looks at the ports, if that is due.
    pub(crate) fn observe(&mut self, fabric: &Fabric) {
        if self.next_look.is_some_and(|time| Instant::now() >= time) {
            self.look(fabric);
        }
    }

    pub(crate) fn look(&mut self, fabric: &Fabric) {
        let start = Instant::now();
        for (node, localhost) in &mut self.machines {
            let Some(refusals) = &localhost.refusals else { continue };
            let room = MAX_TRIED.saturating_sub(localhost.tried.len());
            localhost.tried.extend(BTreeSet::from_iter(refusals.take()).into_iter().take(room));
            fabric.listeners(*node).map(|bound| localhost.bound.extend(bound)).or_log("listing ports");
        }
        // The tables of many nodes take long to read.
        self.next_look = Some(Instant::now() + INTERVAL.max(start.elapsed() * 20));
    }

    pub(crate) fn stop_observing(&mut self, fabric: &Fabric) {
        self.look(fabric);
        self.next_look = None;
        self.machines.values_mut().for_each(|localhost| localhost.refusals = None);
    }

    /// Sentences about ports that were tried on the wrong machine, and that none of these `connections` has
    /// reached.
    pub(crate) fn hints(&self, connections: &[(Link, u16)]) -> Vec<String> {
        let machines = &self.machines;
        let mut hints = SmallMap::new();
        for (&from, localhost) in machines {
            for address in localhost.tried.iter().filter(|address| !localhost.has_port(address.port())) {
                let port = address.port();
                let owners = machines.iter().filter(|(_, other)| other.has_port(port));
                let owners: Vec<NodeId> = owners.map(|(node, _)| *node).collect();
                let is_shared = localhost.shared.remote.iter().any(|remote| remote.port() == port);
                let has_arrived = owners.iter().any(|&to| connections.contains(&(Link { from, to }, port)));
                if owners.is_empty() || has_arrived || is_shared && address.is_ipv4() {
                    continue;
                }
                let advice = match &self.error {
                    _ if address.is_ipv6() => "Ports are shared only at 127.0.0.1".to_owned(),
                    Some(error) => format!("Sharing a port needs the NAT of nftables, which failed: {error}"),
                    None => format!(
                        "Give the program {{ip}} instead, or give the port to one node as `localhost:{port}` in \
                         `peer` or `ready`, and no {{ip}} to the others"
                    ),
                };
                let owners = owners.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
                hints.entry(port).or_insert(format!(
                    "{from} tried {address}, but that port is open only on {owners}, and each node has a \
                     localhost of its own. {advice}"
                ));
            }
        }
        hints.into_values().take(MAX_HINTS).collect()
    }

    /// A sentence about a node that listens on one of its ports only at localhost.
    pub(crate) fn hidden_port<'a>(&self, mut nodes: impl Iterator<Item = NodeContext<'a>>) -> Option<String> {
        nodes.find_map(|context| {
            let localhost = self.machines.get(&context.node)?;
            let port = context.ports().into_iter().find(|port| localhost.hides(*port))?;
            Some(format!(
                "{} listens on port {port} only at localhost, where no other node or client reaches it. Let it \
                 listen on {{ip}}, or on 127.0.0.1 with another port for each node",
                context.node
            ))
        })
    }
}

fn share(machine: &Machine, address: Ipv4Addr, ports: SharedPorts) -> io::Result<()> {
    machine.run(move || {
        if guest::is_active() {
            return Request::SharePorts { own: ports.own, remote: ports.remote }.send().map(drop);
        }
        nftables::share_localhost(address, &ports.own, &ports.remote)?;
        tun::limit_loopback()?;
        let set = |name: &str, value: &str| fs::write(format!("/proc/sys/net/{name}"), value);
        // Otherwise a segment that a fault has delayed for long keeps its address, and causes a reset.
        set("netfilter/nf_conntrack_tcp_be_liberal", "1")?;
        // Many programs open a connection for each message, which would soon fill the kernel's table.
        set("netfilter/nf_conntrack_tcp_timeout_time_wait", "10")?;
        set("ipv4/conf/eth0/route_localnet", "1")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_port_gets_a_hint_only_if_another_node_has_it_and_was_never_reached() {
        let at = |ports: &[u16]| ports.iter().map(|port| (Ipv4Addr::LOCALHOST, *port).into()).collect();
        let (from, to) = (NodeId(1), NodeId(2));
        // The node has opened port 1 itself later, has reached port 2 by its address, and nothing has port 4.
        let caller = Localhost { tried: at(&[1, 2, 3, 4]), bound: at(&[1]), ..Localhost::default() };
        let server = Localhost { bound: at(&[1, 2, 3]), ..Localhost::default() };
        let machines = SmallMap::from([(from, caller), (to, server)]);
        let hints = Localhosts { machines, ..Localhosts::default() }.hints(&[(Link { from, to }, 2)]);
        let [hint] = &hints[..] else { panic!("{hints:?}") };
        assert!(hint.starts_with("n1 tried 127.0.0.1:3, but that port is open only on n2,"), "{hint}");
    }
}

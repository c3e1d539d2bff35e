//! Gives the machines their [shared ports](rashomon_system_file::shared_ports) of localhost, and explains a
//! start that fails because a port is not shared.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use std::{fs, io};

use rashomon_core::{FabricKind, Link, NodeId, Time};
use rashomon_linux::refusals::Refusals;
use rashomon_linux::{nftables, tun};
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Machine;
use rashomon_system_file::{SharedPorts, shared_ports};

use super::LiveWorld;

/// The shortest time between two looks at the ports.
const INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of refused ports that are remembered for a machine.
const MAX_TRIED: usize = 256;
const MAX_HINTS: usize = 3;

/// What the machines do with their localhost, until the warm-up ends.
#[derive(Debug, Default)]
pub(super) struct Localhosts {
    machines: BTreeMap<NodeId, Localhost>,
    next_look: Time,
    /// Why the kernel shares no ports, if it has refused to.
    error: Option<String>,
}

#[derive(Debug, Default)]
struct Localhost {
    shared: SharedPorts,
    /// `None` after the warm-up, and without the privilege.
    refusals: Option<Refusals>,
    /// The addresses of localhost at which a program of this machine has found no listener.
    tried: BTreeSet<SocketAddr>,
    /// The addresses at which its programs have listened.
    bound: BTreeSet<SocketAddr>,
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
    pub(super) fn has_shared_ports(&self) -> bool {
        self.machines.values().any(|machine| machine.shared != SharedPorts::default())
    }
}

impl LiveWorld {
    /// Shares the ports, and begins to observe the others.
    pub(super) fn prepare_localhosts(&mut self) {
        if self.config.program.is_none() || self.config.fabric != FabricKind::Tun {
            return;
        }
        let mut all = shared_ports(&self.contexts().collect::<Vec<_>>());
        let nodes = self.states.values().map(|state| (state.node, &state.machine));
        for (node, machine) in nodes.chain([(NodeId::CLIENTS, &*self.clients_machine)]) {
            let mut localhost = Localhost::default();
            if let Some(ports) = all.remove(&node) {
                // A program that uses no localhost after all should still run, so this is no error yet.
                match share(machine, self.fabric.addresses().ip(node), ports.clone()) {
                    Ok(()) => localhost.shared = ports,
                    Err(error) => self.localhosts.error = Some(error.to_string()),
                }
            }
            let refusals = machine.run(Refusals::observe);
            refusals.map(|refusals| localhost.refusals = Some(refusals)).or_log("observing localhost");
            self.localhosts.machines.insert(node, localhost);
        }
    }

    /// Looks at the ports, if that is due.
    pub(super) fn observe_localhosts(&mut self) {
        if self.clock.now() >= self.localhosts.next_look {
            self.look_at_localhosts();
        }
    }

    fn look_at_localhosts(&mut self) {
        let start = self.clock.now();
        for (node, localhost) in &mut self.localhosts.machines {
            let Some(refusals) = &localhost.refusals else { continue };
            let room = MAX_TRIED.saturating_sub(localhost.tried.len());
            localhost.tried.extend(BTreeSet::from_iter(refusals.take()).into_iter().take(room));
            self.fabric.listeners(*node).map(|bound| localhost.bound.extend(bound)).or_log("listing ports");
        }
        // The tables of many nodes take long to read.
        let now = self.clock.now();
        self.localhosts.next_look = now + INTERVAL.max(now.since(start) * 20);
    }

    pub(super) fn stop_observing_localhosts(&mut self) {
        self.look_at_localhosts();
        self.localhosts.machines.values_mut().for_each(|localhost| localhost.refusals = None);
    }

    /// Sentences about ports of localhost that were tried on the wrong machine. They may explain a failure.
    pub fn localhost_hints(&self) -> Vec<String> {
        let machines = &self.localhosts.machines;
        let connections = self.fabric.connections();
        let mut hints = BTreeMap::new();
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
                let advice = match &self.localhosts.error {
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

    /// Adds to the `reason` why the system does not start or serve what localhost may have to do with it.
    pub fn explain_localhost(&mut self, reason: String) -> String {
        self.look_at_localhosts();
        let hidden = self.contexts().find_map(|context| {
            let localhost = self.localhosts.machines.get(&context.node)?;
            let port = context.ports().into_iter().find(|port| localhost.hides(*port))?;
            Some(format!(
                "{} listens on port {port} only at localhost, where no other node or client reaches it. Let it \
                 listen on {{ip}}, or on 127.0.0.1 with another port for each node",
                context.node
            ))
        });
        self.localhost_hints().into_iter().chain(hidden).fold(reason, |text, hint| text + "\n" + &hint)
    }
}

fn share(machine: &Machine, address: Ipv4Addr, ports: SharedPorts) -> io::Result<()> {
    machine.run(move || {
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

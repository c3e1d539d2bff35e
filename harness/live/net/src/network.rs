//! The network of a live run: its fabric, and what the programs on it need besides packets.

use std::io;
use std::path::Path;
use std::sync::Arc;

use rashomon_core::switch::LinkRule;
use rashomon_core::{Breakpoint, FabricKind, FaultId, Link, NodeId, Point, SmallMap, Time, WorldError};
use rashomon_process::doing;
use rashomon_process::job::Job;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Machine;
use rashomon_system_file::NodeContext;

use crate::fabric::{self, Fabric, Settings};
use crate::localhost::Localhosts;
use crate::names::{self, Names};
use crate::presence::Presence;
use crate::published;

/// The network between the nodes and the clients.
#[derive(Debug)]
pub struct Network {
    kind: FabricKind,
    /// Carries the messages.
    pub fabric: Fabric,
    presence: Arc<SmallMap<NodeId, Presence>>,
    /// Whether programs talk to each other directly, so that their packets do not pass the fabric.
    is_bypassed: bool,
    localhosts: Localhosts,
    port_forwarder: Option<Job>,
    name_server: Option<names::Server>,
}

/// The machines that a network connects.
#[derive(Debug)]
pub struct Machines {
    /// One for each node.
    pub nodes: SmallMap<NodeId, Machine>,
    /// The machine of all clients.
    pub clients: Arc<Machine>,
}

impl Network {
    /// Starts a machine for each node and one for the clients, and connects them.
    pub fn start(
        kind: FabricKind,
        nodes: &[NodeId],
        settings: Settings,
    ) -> Result<(Network, Machines), WorldError> {
        let machine = |endpoint: NodeId| {
            let machine = fabric::machine(kind, endpoint.to_string());
            machine.map_err(doing(format!("starting the machine of {endpoint}")))
        };
        let machines = nodes.iter().map(|node| Ok((*node, machine(*node)?)));
        let machines = machines.collect::<Result<_, WorldError>>()?;
        let machines = Machines { nodes: machines, clients: Arc::new(machine(NodeId::CLIENTS)?) };
        let presence = Arc::new(nodes.iter().map(|node| (*node, Presence::default())).collect());
        let fabric =
            fabric::connect(kind, &machines.nodes, &machines.clients, Arc::clone(&presence), settings);
        let network = Network {
            kind,
            fabric: fabric.map_err(doing(format!("starting the {kind} network")))?,
            presence,
            is_bypassed: false,
            localhosts: Localhosts::default(),
            port_forwarder: None,
            name_server: None,
        };
        Ok((network, machines))
    }

    /// Gives the nodes of a program their shared ports of localhost, their host names and their published
    /// ports. `scratch` is a folder for temporary files.
    pub fn host_program(
        &mut self,
        nodes: &[(NodeContext<'_>, &Machine)],
        clients: &Machine,
        scratch: &Path,
    ) -> Result<(), WorldError> {
        if self.kind != FabricKind::Tun {
            self.is_bypassed = !nodes.is_empty() && self.fabric.pipes().is_none();
        } else if !nodes.is_empty() {
            self.localhosts = Localhosts::start(nodes, clients, &self.fabric);
            self.install_names(nodes, clients, scratch).map_err(doing("giving the nodes their names"))?;
            let contexts = nodes.iter().map(|(context, _)| *context);
            self.port_forwarder =
                published::forward_ports(contexts, clients).map_err(doing("publishing ports"))?;
        }
        Ok(())
    }

    /// Lets all machines resolve the names of all nodes.
    fn install_names(
        &mut self,
        nodes: &[(NodeContext<'_>, &Machine)],
        clients: &Machine,
        scratch: &Path,
    ) -> io::Result<()> {
        let names = Names::of(nodes.iter().map(|(context, _)| *context));
        let has_ipv6 = !self.localhosts.has_shared_ports();
        let machines = nodes.iter().map(|(context, machine)| (*machine, Some(context.host_name())));
        let mut sockets = Vec::new();
        for (machine, host_name) in machines.chain([(clients, None)]) {
            let (names, scratch) = (names.clone(), scratch.to_owned());
            sockets.push(machine.run(move || names.install(host_name.as_deref(), has_ipv6, &scratch))?);
        }
        self.name_server = Some(names::Server::start(names, sockets)?);
        Ok(())
    }

    /// Whether a fault makes this node unavailable, and what it has missed.
    pub fn presence(&self, node: NodeId) -> &Presence {
        &self.presence[&node]
    }

    /// The [presence](Self::presence) of all nodes, which the clients update too.
    pub fn presences(&self) -> &Arc<SmallMap<NodeId, Presence>> {
        &self.presence
    }

    /// Whether the fabric sees all messages between nodes.
    pub fn carries_all_messages(&self) -> bool {
        !self.is_bypassed
    }

    /// How many packets with data the clients have got, if the fabric sees those.
    pub fn replies_to_clients(&self) -> Option<u64> {
        (self.kind == FabricKind::Tun).then(|| self.fabric.replies())
    }

    /// Returns an error if the fabric cannot apply a rule to one of these links.
    pub fn check_links(&self, links: &[Link]) -> Result<(), WorldError> {
        let is_relay = self.kind == FabricKind::Loopback && self.fabric.pipes().is_none();
        match links.iter().find(|link| is_relay && link.is_of_clients()) {
            Some(link) => {
                let reason = format!("messages on {link} do not pass the relay");
                Err(WorldError::Node { node: link.from.max(link.to), reason })
            }
            None => Ok(()),
        }
    }

    /// Cuts the links of a node to all other nodes, and perhaps to the clients, as a loss of power does.
    pub fn unplug(&self, node: NodeId, from_clients: bool) {
        let others = self.presence.keys().copied().chain(from_clients.then_some(NodeId::CLIENTS));
        let others = others.filter(|other| *other != node);
        let outgoing = others.clone().map(|to| Link { from: node, to });
        let links: Vec<Link> = outgoing.chain(others.map(|from| Link { from, to: node })).collect();
        self.fabric.install(unplugged(node), &links, LinkRule { cut: true, ..LinkRule::default() });
    }

    /// Undoes [`Network::unplug`].
    pub fn plug_in(&self, node: NodeId) {
        self.fabric.remove(unplugged(node));
    }

    /// Replaces the breakpoints at which messages are held.
    pub fn set_breakpoints(&self, now: Time, breakpoints: &[Breakpoint]) {
        self.fabric.track(|tracker| tracker.set_breakpoints(now, breakpoints));
        self.fabric.trap(|trap| trap.set_breakpoints(breakpoints));
    }

    /// The kinds of message that were seen, each with a count.
    pub fn points(&self) -> Vec<(Point, u64)> {
        let of_programs = self.fabric.track(|tracker| tracker.points()).into_iter();
        let of_programs = of_programs.map(|(point, count)| (Point::Message(point), count));
        of_programs.chain(self.fabric.trap(|trap| trap.points())).collect()
    }

    /// Returns an error if a rule is active, or messages are not forwarded any more.
    pub fn verify_healed(&self) -> Result<(), WorldError> {
        let problem = if !self.fabric.is_clear() {
            "a rule is still active on some links"
        } else if !self.fabric.is_running() {
            "the network has stopped forwarding messages"
        } else {
            return Ok(());
        };
        Err(WorldError::NotHealed(problem.to_owned()))
    }

    /// Looks at what the programs do with their localhost, if that is due.
    pub fn observe_localhosts(&mut self) {
        self.localhosts.observe(&self.fabric);
    }

    /// Looks at localhost for the last time.
    pub fn end_warm_up(&mut self) {
        self.localhosts.stop_observing(&self.fabric);
    }

    /// Sentences about ports of localhost that were tried on the wrong machine. They may explain a failure.
    pub fn localhost_hints(&self) -> Vec<String> {
        self.localhosts.hints(&self.fabric.connections())
    }

    /// Adds to the `reason` why the system does not start or serve what localhost may have to do with it.
    pub fn explain_localhost<'a>(
        &mut self,
        reason: String,
        nodes: impl Iterator<Item = NodeContext<'a>>,
    ) -> String {
        self.localhosts.look(&self.fabric);
        let hints = self.localhost_hints().into_iter().chain(self.localhosts.hidden_port(nodes));
        hints.fold(reason, |text, hint| text + "\n" + &hint)
    }

    /// Stops forwarding the published ports.
    pub fn close_ports(&mut self) {
        self.port_forwarder = None;
    }
}

impl Drop for Network {
    /// Closes the sockets of the fabric, before another run can claim their addresses.
    fn drop(&mut self) {
        if self.fabric.is_running() {
            self.fabric.stop().or_log("stopping the network");
        }
    }
}

/// The id of the rule that cuts all links of a node without power. No fault of a plan uses this id.
fn unplugged(node: NodeId) -> FaultId {
    FaultId(u32::MAX - u32::from(node.0))
}

#[cfg(test)]
mod tests {
    use rashomon_core::Seed;
    use rashomon_process::trace::Tracer;

    use super::*;

    const NODES: [NodeId; 2] = [NodeId(1), NodeId(2)];

    fn loopback() -> Network {
        let settings = Settings {
            addresses: Seed(std::process::id().into()),
            decisions: Seed(1),
            clock: Tracer::off().clock(),
            tracer: Tracer::off(),
            pipes: None,
            trap: None,
            packets: None,
            tracker: None,
            notices: tokio::sync::mpsc::channel(1).0,
            tcp_retries: None,
        };
        Network::start(FabricKind::Loopback, &NODES, settings).unwrap().0
    }

    #[test]
    fn the_network_is_healed_only_when_every_node_is_plugged_in_again() {
        let network = loopback();
        for node in NODES {
            network.unplug(node, false);
        }
        for node in NODES {
            assert!(matches!(network.verify_healed(), Err(WorldError::NotHealed(_))));
            network.plug_in(node);
        }
        network.verify_healed().unwrap();
    }

    #[test]
    fn loopback_refuses_rules_for_the_links_of_clients() {
        let (network, [from, to]) = (loopback(), NODES);
        network.check_links(&[Link { from, to }]).unwrap();
        assert!(network.check_links(&[Link { from, to }, Link { from, to: NodeId::CLIENTS }]).is_err());
    }
}

//! The network backend of a run, called its fabric. It carries every message, and one [`Switch`] decides
//! whether and when each message is delivered.
//!
//! There are two fabrics. The loopback `Relay` needs no privileges, and carries the messages between nodes
//! of reference systems. With `Tun`, every node has a network of its own, so it carries everything that any
//! program sends. Programs for Maelstrom open no socket: their [`Pipes`] take the place of the relay.
//!
//! One thread forwards all messages.

mod connect;
pub(crate) mod delays;
mod drops;
mod forward;
mod pieces;
mod trap;

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use mio::Waker;
use rashomon_core::switch::{LinkCounts, LinkRule, Switch};
use rashomon_core::{FabricKind, FaultId, Link, NodeId, Seed, SilentConnection, SmallMap};
use rashomon_process::clock::Clock;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::{Isolation, Machine};
use rashomon_process::notice::Notices;
use rashomon_process::poller::Poller;
use rashomon_process::trace::Tracer;

use crate::address::Addresses;
use crate::connections::Tracker;
use crate::pcap::PacketLog;
use crate::pipes::{self, Pipes};
use crate::ports::Ports;
use crate::presence::Presence;
use crate::relay::Relay;
use crate::tun::{self, KernelCounters, MachineCounters, Tun};
use drops::KernelDrops;

pub use connect::Connector;
pub use trap::FrameTrap;

/// Maximum size of the packet capture in bytes.
const MAX_PACKETS: u64 = 1 << 30;

/// Maximum number of ports that are recorded for one link.
const MAX_PORTS: usize = 8;

/// State shared by the forwarding thread and the harness.
#[derive(Debug)]
struct Shared {
    switch: Mutex<Switch>,
    tracker: Option<Mutex<Tracker>>,
    trap: Option<Mutex<FrameTrap>>,
    tracer: Tracer,
    notices: Notices,
    presence: Arc<SmallMap<NodeId, Presence>>,
    /// Messages whose sender or receiver is not an endpoint of the run.
    strays: AtomicU64,
    /// The ports to which the sender of each link has opened connections.
    connections: Mutex<SmallMap<Link, BTreeSet<u16>>>,
    /// How many packets with data the nodes have sent to the machine of the clients.
    replies: AtomicU64,
    /// How many requests the services of Maelstrom have answered.
    replies_of_services: AtomicU64,
    stop: AtomicBool,
}

impl Shared {
    fn add_connection(&self, link: Link, port: u16) {
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        let ports = connections.entry(link).or_default();
        if ports.len() < MAX_PORTS {
            ports.insert(port);
        }
    }

    fn tracker(&self) -> Option<MutexGuard<'_, Tracker>> {
        Some(self.tracker.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn trap(&self) -> Option<MutexGuard<'_, FrameTrap>> {
        Some(self.trap.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn switch(&self) -> MutexGuard<'_, Switch> {
        // A panic cannot leave the switch in an invalid state.
        self.switch.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The running network.
#[derive(Debug)]
pub struct Fabric {
    addresses: Addresses,
    links: Vec<Link>,
    connector: Connector,
    pipes: Option<Pipes>,
    shared: Arc<Shared>,
    waker: Arc<Waker>,
    thread: Option<JoinHandle<io::Result<()>>>,
    /// The counters of each machine that has a network of its own.
    counters: SmallMap<NodeId, KernelCounters>,
    drops: KernelDrops,
}

/// The settings of a fabric.
#[derive(Debug)]
pub struct Settings {
    /// The seed for the addresses, if they must differ from those of other runs.
    pub addresses: Seed,
    /// The seed for the random decisions of the switch, such as which messages are lost.
    pub decisions: Seed,
    /// The run's clock.
    pub clock: Clock,
    /// Collects the trace.
    pub tracer: Tracer,
    /// Set if the nodes are programs for Maelstrom.
    pub pipes: Option<pipes::Settings>,
    /// Holds whole messages at breakpoints.
    pub trap: Option<FrameTrap>,
    /// The packet capture file, if enabled. Only the `tun` network has packets.
    pub packets: Option<PathBuf>,
    /// Tracks TCP connections, if a fault may need that.
    pub tracker: Option<Tracker>,
    /// The channel on which the world is notified when a message reaches a breakpoint.
    pub notices: Notices,
    /// How often the nodes' TCP retransmits a packet before it gives up; `None` for the kernel's default.
    /// Only the `tun` network can set this.
    pub tcp_retries: Option<u16>,
}

/// Traffic statistics of the network.
#[derive(Clone, Debug, Default)]
pub struct Traffic {
    /// For each link, how many messages were sent, delivered, dropped and so on.
    pub links: SmallMap<Link, LinkCounts>,
    /// The kernel's counters for each machine that has a network of its own.
    pub machines: SmallMap<NodeId, MachineCounters>,
    /// Messages whose sender or receiver is not an endpoint of the run.
    pub strays: u64,
}

/// Starts the thread that owns the namespaces of a node or of the clients.
pub(crate) fn machine(kind: FabricKind, name: String) -> io::Result<Machine> {
    let isolation = match kind {
        FabricKind::Loopback => Isolation::None,
        FabricKind::Tun => Isolation::PidNamespace,
    };
    Machine::start(name, isolation)
}

/// Connects the machines of nodes and clients, and starts to forward messages.
pub(crate) fn connect(
    kind: FabricKind,
    machines: &SmallMap<NodeId, Machine>,
    clients: &Arc<Machine>,
    presence: Arc<SmallMap<NodeId, Presence>>,
    settings: Settings,
) -> io::Result<Fabric> {
    let Settings { addresses, decisions, clock, tracer, pipes, trap, packets, tracker, notices, tcp_retries } =
        settings;
    let nodes: Vec<NodeId> = machines.keys().copied().collect();
    let pipes = pipes.map(|pipes| Pipes::new(pipes, &nodes, decisions.split("pipes"), notices.clone()));
    let (pipes, exchange) = pipes.transpose()?.unzip();
    let shared = Arc::new(Shared {
        switch: Mutex::new(Switch::new(decisions)),
        presence,
        tracker: if kind == FabricKind::Tun { tracker.map(Mutex::new) } else { None },
        trap: trap.map(Mutex::new),
        tracer,
        notices,
        strays: AtomicU64::new(0),
        connections: Mutex::default(),
        replies: AtomicU64::new(0),
        replies_of_services: AtomicU64::new(0),
        stop: AtomicBool::new(false),
    });
    let poller = Poller::new()?;
    let waker = poller.waker(forward::WAKER)?;
    let addresses = match kind {
        FabricKind::Loopback => Addresses::claim(&mut addresses.rng())?,
        FabricKind::Tun => Addresses::of_machines(),
    };
    let packets =
        packets.map(|path| PacketLog::create(&path, nodes.len() as u16, MAX_PACKETS)).transpose()?;
    let shared_too = Arc::clone(&shared);
    let start = Start { clock, shared: shared_too, poller, packets };
    let (thread, counters, connector) = match kind {
        FabricKind::Loopback => {
            let thread = match exchange {
                Some(exchange) => start.forward(exchange)?,
                None => start.forward(Relay::bind(&addresses, &nodes)?)?,
            };
            (thread, SmallMap::new(), Connector::direct())
        }
        FabricKind::Tun => {
            let endpoints = machines.iter().map(|(node, machine)| (*node, machine));
            // Submit all jobs before waiting for any, so that the network namespaces are set up in parallel.
            let uplinks = endpoints
                .chain([(NodeId::CLIENTS, &**clients)])
                .map(|(node, machine)| Ok((node, tun::connect(machine, addresses.ip(node))?)))
                .collect::<io::Result<Vec<_>>>()?;
            let uplinks = uplinks.into_iter().map(|(node, uplink)| Ok((node, uplink.wait()?)));
            let (tun, counters) = Tun::new(uplinks.collect::<io::Result<_>>()?);
            if let Some(retries) = tcp_retries {
                machines.values().try_for_each(|machine| tun::set_retries(machine, retries))?;
            }
            (start.forward(tun)?, counters, Connector::from(Arc::clone(clients)))
        }
    };
    Ok(Fabric {
        addresses,
        links: Link::all(&nodes).collect(),
        connector,
        pipes,
        shared,
        waker,
        thread: Some(thread),
        counters,
        drops: KernelDrops::default(),
    })
}

/// What the forwarding thread needs besides the ports.
struct Start {
    clock: Clock,
    shared: Arc<Shared>,
    poller: Poller,
    packets: Option<PacketLog>,
}

impl Start {
    fn forward(self, ports: impl Ports) -> io::Result<JoinHandle<io::Result<()>>> {
        let Start { clock, shared, poller, packets } = self;
        let forwarder = forward::Forwarder::new(ports, clock, shared, poller, packets)?;
        std::thread::Builder::new().name("switch".to_owned()).spawn(move || forwarder.run())
    }
}

impl Fabric {
    /// The addresses of the run.
    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// How many packets with data the nodes have sent to the machine of the clients.
    pub fn replies(&self) -> u64 {
        self.shared.replies.load(Ordering::Relaxed)
    }

    /// The way to the nodes, if they are programs for Maelstrom.
    pub fn pipes(&self) -> Option<&Pipes> {
        self.pipes.as_ref()
    }

    /// How many messages went to the services of Maelstrom and back, if the nodes can use those.
    pub fn service_messages(&self) -> Option<u64> {
        self.pipes.as_ref().map(|_| 2 * self.shared.replies_of_services.load(Ordering::Relaxed))
    }

    /// Opens the connections of clients.
    pub fn connector(&self) -> &Connector {
        &self.connector
    }

    /// Makes the switch apply a fault's rule, such as a cut or a delay, to these links.
    pub fn install(&self, id: FaultId, links: &[Link], rule: LinkRule) {
        self.shared.switch().install(id, links, rule);
    }

    /// Removes a rule and returns how many messages it changed.
    pub fn remove(&self, id: FaultId) -> u64 {
        self.shared.switch().remove(id)
    }

    /// Runs `action` on the connection tracker, and has the resulting packets sent. Returns `T::default()` if
    /// this run does not track connections.
    pub fn track<T: Default>(&self, action: impl FnOnce(&mut Tracker) -> T) -> T {
        let Some(mut tracker) = self.shared.tracker() else { return T::default() };
        let result = action(&mut tracker);
        tracker.events.drain(..).for_each(|event| self.shared.tracer.record(event));
        if !tracker.outbox.is_empty() {
            self.waker.wake().or_log("waking the switch");
        }
        result
    }

    /// Like [`Fabric::track`], for the trap of whole messages.
    pub fn trap<T: Default>(&self, action: impl FnOnce(&mut FrameTrap) -> T) -> T {
        let Some(mut trap) = self.shared.trap() else { return T::default() };
        let result = action(&mut trap);
        if !trap.outbox.is_empty() {
            self.waker.wake().or_log("waking the switch");
        }
        result
    }

    /// The connections that faults have broken without notice, and that a process still keeps open.
    pub fn silent_connections(&self) -> Vec<SilentConnection> {
        let mut tables = SmallMap::new();
        let is_open = |node, ports| {
            let table = tables.entry(node).or_insert_with(|| self.counters[&node].open_connections());
            table.as_ref().is_ok_and(|open| open.contains(&ports))
        };
        self.track(|tracker| tracker.silent(is_open))
    }

    /// The links on which connections were opened, each with a port of its receiver.
    pub fn connections(&self) -> Vec<(Link, u16)> {
        let connections = self.shared.connections.lock().unwrap_or_else(PoisonError::into_inner);
        connections.iter().flat_map(|(link, ports)| ports.iter().map(|port| (*link, *port))).collect()
    }

    /// How often the sender of each link has tried to open a connection.
    pub fn connection_attempts(&self) -> Vec<(Link, u64)> {
        self.shared.tracker().map_or_default(|tracker| tracker.attempts.clone().into_iter().collect())
    }

    /// The addresses at which the programs of a machine listen. Empty unless it has a network of its own.
    pub fn listeners(&self, machine: NodeId) -> io::Result<Vec<SocketAddr>> {
        self.counters.get(&machine).map_or(Ok(Vec::new()), KernelCounters::listeners)
    }

    /// How many messages were sent on each link so far.
    pub fn sent(&self) -> Vec<(Link, u64)> {
        self.shared.switch().counts().into_iter().map(|(link, counts)| (link, counts.sent)).collect()
    }

    /// Whether no fault affects any link.
    pub fn is_clear(&self) -> bool {
        self.shared.switch().is_clear()
    }

    /// Whether messages are still forwarded.
    pub fn is_running(&self) -> bool {
        self.thread.as_ref().is_some_and(|thread| !thread.is_finished())
    }

    /// Reads the kernel's drop counters. Some counters disappear when a process ends.
    pub fn read_drops(&mut self) -> io::Result<()> {
        if self.counters.is_empty() && self.pipes.is_none() {
            let sockets = std::fs::read_to_string("/proc/net/udp")?;
            self.drops.sample(&sockets, &self.addresses, &self.links);
        }
        for counters in self.counters.values_mut() {
            self.drops.sample(&counters.udp_sockets()?, &self.addresses, &self.links);
        }
        Ok(())
    }

    /// Keeps the kernel's drop counts for the sockets of a node whose process has ended.
    pub fn process_ended(&mut self, node: NodeId) {
        for link in self.links.iter().filter(|link| link.to == node) {
            self.drops.receiver_ended(*link);
        }
    }

    /// The traffic statistics so far.
    pub fn traffic(&mut self) -> io::Result<Traffic> {
        self.read_drops()?;
        let mut links = self.shared.switch().counts();
        for link in &self.links {
            let counts = links.entry(*link).or_default();
            let mut at_receiver = self.drops.at_receiver(*link);
            if !self.counters.is_empty() {
                // The kernel of the receiver drops damaged packets, and counts them at the socket as well.
                at_receiver = at_receiver.saturating_sub(counts.corrupted);
                counts.delivered = counts.delivered.saturating_sub(counts.corrupted);
            }
            counts.kernel_dropped += at_receiver + self.drops.at_relay(*link);
            counts.delivered = counts.delivered.saturating_sub(at_receiver);
        }
        let machines = self.counters.iter_mut().map(|(node, counters)| Ok((*node, counters.read()?)));
        Ok(Traffic {
            links,
            machines: machines.collect::<io::Result<_>>()?,
            strays: self.shared.strays.load(Ordering::Relaxed),
        })
    }

    /// Stops forwarding.
    pub fn stop(&mut self) -> io::Result<()> {
        self.shared.stop.store(true, Ordering::SeqCst);
        self.waker.wake()?;
        if let Some(thread) = self.thread.take() {
            thread.join().map_err(|_| io::Error::other("the thread of the switch panicked"))??;
        }
        Ok(())
    }
}

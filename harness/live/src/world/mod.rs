//! The cluster of real processes, on the side of the harness.

mod backend;
mod background;
mod capabilities;
mod containers;
mod disks;
mod evidence;
mod faults;
mod first_start;
mod http_port;
mod localhost;
mod node;
mod points;
mod processes;
mod progress;
mod shared;
mod usage;

mod commands;
mod deployment;
mod operational;
mod preempt;
mod published;
mod remote;
mod suite;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddrV4;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread::JoinHandle;
use std::time::Duration;

use rashomon_adapters::SharedState;
use rashomon_clients::{AnyServer, ClientEnvironment, ClientPool};
use rashomon_core::{
    ActiveClock, Breakpoints, Call, Connections, Deadline, Diagnostics, Disruption, Event, FabricKind,
    FaultId, FaultKind, FaultRecord, Impact, Instrumentation, MembershipChange, NodeId, Rng, Seed,
    Supervision, Time, UserTests, World, WorldError,
};
use rashomon_net::connections::Tracker;
use rashomon_net::fabric::{self, Fabric, FrameTrap, Traffic};
use rashomon_net::presence::Presence;
use rashomon_process::clock::Clock;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Machine;
use rashomon_process::notice::{Notice, Notices};
use rashomon_process::stalls::StallMonitor;
use rashomon_process::{doing, job};
use rashomon_sandbox::log_watch::LogFindings;
use rashomon_sandbox::redactor::Redactor;
use rashomon_system_file::{MAX_NODES, NodeAddresses, NodeContext};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::{Receiver, channel};
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::config::Config;
use crate::statistics::Statistics;
use node::NodeState;

/// Capacity of the notice channel.
const MAX_NOTICES: usize = 64 * 1024;

/// Waits up to this long spin instead of sleeping. Timers count in milliseconds, which is too coarse for tens
/// of thousands of operations per second.
const BUSY_WAIT: Duration = Duration::from_micros(100);

/// The polling interval for background work that does not notify the world when it ends, such as a command.
const POLL: Duration = Duration::from_millis(5);
/// How long the nodes may take to report their last counters.
const LAST_COUNTERS: Duration = Duration::from_millis(300);

/// Real processes on this machine, and the network between them.
///
/// [`poll`](World::poll) runs the clients in the caller's thread, and waits on one channel for their results
/// and for the reports of other threads. Those threads forward messages and read the
/// output of the nodes.
#[derive(Debug)]
pub struct LiveWorld {
    config: Config,
    nodes: Vec<NodeId>,
    clock: Clock,
    stalls: StallMonitor,
    /// Chooses the data that power failures destroy.
    power_failures: Rng,
    losses: Vec<disks::PendingLoss>,
    shared_disk: Option<shared::SharedDisk>,
    /// Whether a full disk has taken effect in this run.
    has_lacked_space: bool,
    events: VecDeque<Event>,
    notices: Receiver<Notice>,
    /// The sending end of `notices`, which is cloned for each new background thread.
    notices_sender: Notices,
    /// Nodes with a process that has exited.
    exited: Vec<NodeId>,
    /// Whether the first start of the cluster is complete.
    has_started: bool,
    unconfirmed_starts: Vec<NodeId>,
    /// The nodes whose first start has not begun.
    unstarted: Vec<NodeId>,
    /// The nodes whose fault was healed, but whose restart waits until their dependencies are ready.
    returning: Vec<NodeId>,
    /// Runs the clients.
    runtime: Arc<Runtime>,
    clients: ClientPool,
    client_state: SharedState,
    presence: Arc<BTreeMap<NodeId, Presence>>,
    fabric: Fabric,
    /// The threads that read the output of processes that have ended.
    threads: Vec<JoinHandle<()>>,
    states: BTreeMap<NodeId, NodeState>,
    faults: FaultRecord,
    /// The fault that was injected last.
    latest_fault: FaultId,
    /// The number of the next order to a node.
    next_order: u64,
    ips: NodeAddresses,
    clients_machine: Arc<Machine>,
    localhosts: localhost::Localhosts,
    port_forwarder: Option<job::Job>,
    suite: suite::Suite,
    name_server: Option<rashomon_net::names::Server>,
    /// A container that exited with status 0, and its role, for which `once` is not set. `check_jobs` then
    /// returns an error that asks whether it is a one-off job.
    possible_job: Option<(NodeId, String)>,
    redactor: Option<Redactor>,
    operational: operational::OperationalFaults,
    commands: commands::Commands,
    pods: remote::WatchedPods,
    /// The partitions that agents carry out.
    partitions: BTreeMap<FaultId, remote::Partition>,
    witnesses: remote::Witnesses,
    /// The nodes of a program that claim to lead, the latest last.
    claims: Vec<NodeId>,
    /// The latest leader of a program. `term` counts the leaders so far.
    leader: Option<NodeId>,
    term: u64,
    /// Whether syncs and restarts are reported as events.
    reports_events: bool,
    /// How long a node may take to get ready again, once all faults are healed.
    restart_timeout: Duration,
}

impl LiveWorld {
    /// Starts every node and waits until all are ready.
    ///
    /// Returns an error with the last lines of its log if a node ends, writes invalid output or is not ready
    /// in time. Then the other nodes are ended.
    pub fn start(config: Config) -> Result<LiveWorld, WorldError> {
        LiveWorld::start_unless(config, &AtomicBool::new(false))
    }

    /// Like [`LiveWorld::start`], but gives up when `interrupted` is set.
    pub fn start_unless(config: Config, interrupted: &AtomicBool) -> Result<LiveWorld, WorldError> {
        if config.nodes == 0 || config.nodes > MAX_NODES {
            let limit = format!("{} nodes; a run of real processes has 1 to {MAX_NODES}", config.nodes);
            return Err(doing("starting the cluster")(io::Error::other(limit)));
        }
        let mut world = LiveWorld::prepare(config)?;
        world.prepare_localhosts();
        world.install_names().map_err(doing("giving the nodes their names"))?;
        world.publish_ports().map_err(doing("publishing ports"))?;
        if let Some(kind) = world.config.disk {
            world.create_disks(kind)?;
        } else {
            world.mount_memory().map_err(doing("preparing the folders of containers"))?;
        }
        world.create_shared().map_err(doing("preparing the shared folder"))?;
        if let Some(program) = &world.config.program {
            program.unpack(&world.config.dir).map_err(doing("writing the files of the program"))?;
        } else {
            // A program's disk is not measured, since the program could block it and so stop its deadlines.
            world.stalls.watch_reference_nodes(&world.config.dir).map_err(doing("measuring the disk"))?;
        }
        world.start_redactor().map_err(doing("starting the process that removes secrets"))?;
        world.watch_pods()?;
        let mut started = world
            .await_ready(interrupted)
            .and_then(|()| world.await_ports(interrupted))
            .and_then(|()| world.find_http_ports(interrupted));
        if !world.config.defers_setup {
            started = started.and_then(|()| world.run_setup(interrupted));
        }
        world.check_disks()?;
        if let Err(WorldError::Node { node, reason }) = started {
            return Err(WorldError::Node { node, reason: world.explain_localhost(reason) });
        }
        started?;
        if world.config.program.as_ref().is_some_and(|program| program.has_agents()) {
            // The setup may have replaced pods.
            world.await_ready(interrupted)?;
            world.await_agents(interrupted)?;
        }
        world.has_started = true;
        Ok(world)
    }

    fn prepare(mut config: Config) -> Result<LiveWorld, WorldError> {
        let clock = config.tracer.clock();
        config.dir = std::path::absolute(&config.dir).map_err(doing("finding the run's folder"))?;
        let stalls = StallMonitor::start(clock).map_err(doing("measuring stalls"))?;
        let nodes = NodeId::first(config.nodes);
        let machine = |endpoint: NodeId| {
            let machine = fabric::machine(config.fabric, endpoint.to_string());
            machine.map_err(doing(format!("starting the machine of {endpoint}")))
        };
        let machines = nodes.iter().map(|node| Ok((*node, machine(*node)?)));
        let machines: BTreeMap<_, _> = machines.collect::<Result<_, WorldError>>()?;
        let clients_machine = Arc::new(machine(NodeId::CLIENTS)?);
        let presence = Arc::new(nodes.iter().map(|node| (*node, Presence::default())).collect());
        let (notices_sender, notices) = channel(MAX_NOTICES);
        let settings = fabric::Settings {
            tracker: config.tracked_roles.clone().map(Tracker::new),
            notices: notices_sender.clone(),
            tcp_retries: config.program.as_ref().and_then(|program| program.tcp_retries),
            presence: Arc::clone(&presence),
            // The addresses do not depend on the run's seed, because two runs with the same seed may overlap.
            addresses: Seed(config.run.0).split("network").split_number(std::process::id().into()),
            decisions: config.seed.split("switch"),
            clock,
            tracer: config.tracer.clone(),
            trap: config.reference.as_ref().map(|(system, roles)| FrameTrap::new(system, roles.clone())),
            packets: config.keep_packets.then(|| config.dir.join("packets.pcapng")),
        };
        let fabric = fabric::connect(config.fabric, &machines, &clients_machine, settings);
        let fabric = fabric.map_err(doing(format!("starting the {} network", config.fabric)))?;
        let ips = fabric.addresses().ips(&nodes);
        let mut states = BTreeMap::new();
        let mut servers = BTreeMap::new();
        let shared = &SharedState::default();
        for (node, machine) in machines {
            let dir = config.dir.join("nodes").join(node.to_string());
            let data = dir.join("data");
            std::fs::create_dir_all(&data).map_err(doing(format!("creating {}", data.display())))?;
            let context = config.program.as_deref().map(|program| NodeContext {
                program,
                addresses: &ips,
                run: &config.dir,
                node,
            });
            let server = match context.filter(|context| context.role().clients) {
                None => Ok(AnyServer::reference(fabric.addresses().client_address(node))),
                Some(context) => {
                    let (machine, executable) = (&clients_machine, &config.executable);
                    let environment = ClientEnvironment { machine, executable, dir: &dir, shared, clock };
                    AnyServer::of_program(context, environment)
                }
            };
            servers.insert(node, server.map_err(|reason| WorldError::Node { node, reason })?);
            states.insert(node, NodeState::new(node, dir, machine, config.program.clone()));
        }
        let runtime = Builder::new_current_thread().enable_io().enable_time().build();
        let runtime = runtime.map_err(doing("preparing the clients"))?;
        let clients = ClientPool::new(
            runtime.handle(),
            config.policy,
            clock,
            servers,
            fabric.connector().clone(),
            Arc::clone(&presence),
            notices_sender.clone(),
        )
        .with_tracer(config.tracer.clone())
        .with_clock(stalls.clock());
        Ok(LiveWorld {
            power_failures: config.seed.split("power-off").rng(),
            losses: Vec::new(),
            shared_disk: None,
            has_lacked_space: false,
            events: VecDeque::new(),
            exited: Vec::new(),
            has_started: false,
            unconfirmed_starts: Vec::new(),
            unstarted: nodes.clone(),
            returning: Vec::new(),
            threads: Vec::new(),
            faults: FaultRecord::default(),
            latest_fault: FaultId(0),
            next_order: 1,
            operational: operational::OperationalFaults::default(),
            commands: commands::Commands::default(),
            pods: remote::WatchedPods::default(),
            partitions: BTreeMap::new(),
            witnesses: remote::Witnesses::default(),
            claims: Vec::new(),
            leader: None,
            term: 0,
            restart_timeout: config.ready_timeout,
            reports_events: config.program.is_some(),
            ips,
            clients_machine,
            localhosts: localhost::Localhosts::default(),
            port_forwarder: None,
            suite: suite::Suite::default(),
            name_server: None,
            possible_job: None,
            redactor: None,
            client_state: shared.clone(),
            config,
            nodes,
            clock,
            stalls,
            notices,
            notices_sender,
            runtime: Arc::new(runtime),
            clients,
            presence,
            fabric,
            states,
        })
    }

    /// A deadline after this much active time from now.
    fn deadline(&self, length: Duration) -> Deadline {
        self.active_clock().deadline(self.clock.now(), length)
    }

    /// The active time since `start`.
    fn active_since(&self, start: Time) -> Duration {
        self.active_clock().active(start..self.clock.now())
    }

    /// The process id of each node that has a process.
    pub fn pids(&self) -> BTreeMap<NodeId, i32> {
        let pid = |state: &NodeState| Some((state.node, state.lifecycle.process()?.pid()));
        self.states.values().filter_map(pid).collect()
    }

    /// The address of each node for its clients.
    pub fn addresses(&self) -> BTreeMap<NodeId, SocketAddrV4> {
        self.nodes.iter().map(|node| (*node, self.fabric.addresses().client_address(*node))).collect()
    }

    /// The statistics of the network and the nodes so far.
    pub fn network(&mut self) -> Result<Statistics, WorldError> {
        let traffic = self.fabric.traffic().map_err(doing("reading the counters of the network"))?;
        let Traffic { links, machines, strays } = traffic;
        Ok(Statistics {
            links,
            machines,
            nodes: self.states.values().map(|state| (state.node, state.syncs.counters())).collect(),
            starts: self
                .states
                .values()
                .map(|state| (state.node, state.startup.incarnation().into()))
                .collect(),
            strays,
            ..Statistics::default()
        })
    }

    /// Ends every process, and returns the statistics of the whole run.
    pub fn shutdown(&mut self) -> Result<Statistics, WorldError> {
        // A node that does not answer keeps the counters that it reported before.
        self.ping(LAST_COUNTERS);
        self.heal_external();
        let network = self.network();
        self.end_processes();
        self.fabric.stop().map_err(doing("stopping the network"))?;
        network
    }

    /// The findings in the output of each node. They are complete after [`shutdown`](Self::shutdown), even if
    /// that fails.
    pub fn logs(&self) -> BTreeMap<NodeId, LogFindings> {
        let tests = (self.suite.starts > 0).then(|| (NodeId::CLIENTS, self.suite.watch.findings()));
        self.states.values().map(|state| (state.node, state.watch.findings())).chain(tests).collect()
    }

    /// Runs `change`, which injects or heals a fault. That blocks this thread, so a temporary thread runs the
    /// open calls of the clients in the meantime.
    ///
    /// The completions of those calls wait in the channel, in order, and get their timestamps when the
    /// interpreter takes them. So the recorded interval of an operation always contains its real interval.
    fn change_faults<T>(
        &mut self,
        change: impl FnOnce(&mut LiveWorld) -> Result<T, WorldError>,
    ) -> Result<T, WorldError> {
        let runtime = Arc::clone(&self.runtime);
        std::thread::scope(|scope| {
            // The thread ends when the sender is dropped.
            let (_sender, ended) = oneshot::channel::<()>();
            let run = rashomon_process::logging::inherit(move || drop(runtime.block_on(ended)));
            let thread = std::thread::Builder::new().name("clients".to_owned());
            thread.spawn_scoped(scope, run).map_err(doing("starting the thread of the clients"))?;
            self.await_power_failures()?;
            let result = change(self)?;
            if self.clients_see_disks() {
                self.await_power_failures()?;
            }
            Ok(result)
        })
    }

    /// One round of the event loop. Waits for a notice at most until `until`, handles all pending notices,
    /// and then carries out the restarts, timeouts and fault steps that are due.
    fn pump(&mut self, until: Time) {
        self.launch_returning();
        self.update_tracing();
        self.observe_localhosts();
        let until = self
            .states
            .values()
            .filter_map(|state| state.lifecycle.restart_at())
            .chain(self.next_ready_by())
            .chain(self.needs_polling().then(|| self.clock.now() + POLL))
            .chain((!self.pods.watches.is_empty()).then(|| self.clock.now() + POLL * 10))
            .fold(until, Time::min);
        let next = next_notice(&mut self.notices, self.clock, until);
        if let Some(notice) = self.runtime.block_on(next) {
            self.handle_notice(notice);
            self.handle_notices();
        }
        for node in std::mem::take(&mut self.exited) {
            self.process_exited(node);
        }
        self.follow_pods();
        self.update_partitions();
        self.end_late_starters();
        self.restart_exited();
        if self.needs_polling() {
            self.advance_faults();
        }
    }
}

/// Waits for the next notice, at most until `until`. The clients run in the meantime.
async fn next_notice(notices: &mut Receiver<Notice>, clock: Clock, until: Time) -> Option<Notice> {
    loop {
        if let Ok(notice) = notices.try_recv() {
            // Yield, so that the clients make progress even if the channel is never empty.
            yield_now().await;
            return Some(notice);
        }
        let remaining = until.since(clock.now());
        if remaining > BUSY_WAIT {
            return timeout(remaining, notices.recv()).await.ok().flatten();
        }
        yield_now().await;
        if remaining.is_zero() {
            return notices.try_recv().ok();
        }
    }
}

impl World for LiveWorld {
    fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    fn active_clock(&self) -> ActiveClock {
        self.stalls.clock()
    }

    fn call(&mut self, call: Call) {
        // A program changes its members through commands of the system file, and not through a request.
        if self.config.program.is_some()
            && let Some(Ok(change)) = MembershipChange::parse(&call.body)
            && self.nodes.contains(&change.node())
        {
            self.commands.changes.push_back((call.process, change));
        } else {
            self.clients.call(call);
        }
    }

    fn end_process(&mut self, process: u64) {
        self.clients.end_session(process);
    }

    fn last_client_start(&self) -> Time {
        self.clients.last_start()
    }

    fn call_limit(&self) -> Duration {
        self.clients.policy.deadline
    }

    fn inject(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError> {
        if self.config.fabric == FabricKind::Loopback
            && let Disruption::Links { links, .. } = disruption
            && let Some(link) = links.iter().find(|link| link.is_of_clients())
        {
            let reason = format!("messages on {link} do not pass the relay");
            return Err(WorldError::Node { node: link.from.max(link.to), reason });
        }
        // Cancel the running health checks. A check that hangs during the fault would delay the first check
        // after the fault.
        self.states.values_mut().for_each(|state| state.health_check = None);
        self.change_faults(|world| {
            world.prepare_remote_fault(disruption)?;
            world.begin_witness(id, disruption);
            world.latest_fault = id;
            world.interrupt_commands(disruption.kind());
            let inject = |world: &mut LiveWorld| FaultRecord::inject(world, id, disruption);
            match disruption {
                Disruption::PowerOff { nodes } => world.power_off_shared(nodes, inject)?,
                _ => inject(world)?,
            }
            world.begin_partition(id, disruption)
        })?;
        self.fabric
            .track(|tracker| tracker.inject(self.clock.now(), id, disruption.kind(), disruption.nodes()));
        Ok(())
    }

    fn prepare_heal(&mut self, id: FaultId) -> bool {
        let is_changing = self.faults.kind(id) == Some(FaultKind::Membership) && self.is_changing_members();
        self.commands.end(id) && !self.is_in_progress(id) && !is_changing
    }

    fn heal(&mut self, id: FaultId) -> Result<Impact, WorldError> {
        let impact =
            self.change_faults(|world| world.end_partition(id).and_then(|()| FaultRecord::heal(world, id)));
        let ready_by = self.deadline(self.restart_timeout);
        self.states.values_mut().for_each(|state| state.lifecycle.set_deadline(ready_by.clone()));
        impact
    }

    fn verify_healed(&mut self) -> Result<(), WorldError> {
        self.verify_recovered()
    }

    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        self.client_state.end_warm_up();
        self.pods.warmed_up = Some(self.clock.now());
        self.stop_observing_localhosts();
        self.sync_first_starts()
    }

    fn running(&self) -> Vec<NodeId> {
        self.states.values().filter(|state| state.is_up()).map(|state| state.node).collect()
    }

    fn ready(&self) -> Vec<NodeId> {
        self.running().into_iter().filter(|node| self.states[node].lifecycle.is_ready()).collect()
    }

    fn poll(&mut self, until: Time) -> Option<Event> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            self.continue_first_start();
            self.pump(until);
            if self.events.is_empty() && self.clock.now() >= until {
                return None;
            }
        }
    }

    fn background(&mut self) -> Result<&mut dyn rashomon_core::Background, WorldError> {
        Ok(self)
    }

    fn breakpoints(&mut self) -> Result<&mut dyn Breakpoints, WorldError> {
        Ok(self)
    }

    fn user_tests(&mut self) -> Result<&mut dyn UserTests, WorldError> {
        Ok(self)
    }

    fn supervision(&mut self) -> Result<&mut dyn Supervision, WorldError> {
        Ok(self)
    }

    fn diagnostics(&self) -> Result<&dyn Diagnostics, WorldError> {
        Ok(self)
    }

    fn connections(&self) -> Result<&dyn Connections, WorldError> {
        Ok(self)
    }

    fn instrumentation(&mut self) -> Result<&mut dyn Instrumentation, WorldError> {
        Ok(self)
    }
}

impl Drop for LiveWorld {
    fn drop(&mut self) {
        self.heal_external();
        self.end_processes();
        drop(self.redactor.take());
        self.remove_stages();
        if self.fabric.is_running() {
            self.fabric.stop().or_log("stopping the network");
        }
    }
}

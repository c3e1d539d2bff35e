//! Creates the parts, and waits for the first start of the cluster.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rashomon_backends::{Backends, Config, Node, Nodes, POLL, RESTART_DELAY};
use rashomon_clients::Clients;
use rashomon_core::{Diagnostics, Event, FaultActions, FaultRecord, NodeId, Seed, World, WorldError};
use rashomon_net::Network;
use rashomon_net::connections::Tracker;
use rashomon_net::fabric::{self, FrameTrap};
use rashomon_process::activity::Activity;
use rashomon_process::doing;
use rashomon_process::lifecycle::ProcessState;
use rashomon_process::notice::Notices;
use rashomon_process::sockets::may_have_socket;
use rashomon_process::stalls::StallMonitor;
use rashomon_system_file::{CommandTemplate, MAX_NODES, NodeContext};
use tokio::sync::mpsc::channel;

use super::LiveWorld;
use crate::checks::Checks;
use crate::disk_use::DiskUse;
use crate::leaders::Leaders;
use crate::operations::Operations;
use crate::start::{
    EarlyReply, HttpPortSearch, PortClaims, PortWait, Progress, Starts, check_addresses, given_http_port,
    needs_http_port,
};
use crate::suite::Suite;

/// Capacity of the notice channel.
const MAX_NOTICES: usize = 64 * 1024;
/// How often the starting nodes are observed.
const START_POLL: Duration = Duration::from_millis(100);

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
        let mut world = LiveWorld::assemble(config)?;
        world.claims = check_addresses(&world.nodes, world.config.fabric)?;
        let hosted = world.nodes.iter().filter_map(|node| Some((node.context()?, &node.machine)));
        let scratch = world.config.dir.join("nodes");
        world.network.host_program(&hosted.collect::<Vec<_>>(), world.clients.machine(), &scratch)?;
        world.backends.iter_mut().try_for_each(|backend| backend.prepare(&mut world.nodes, &world.stalls))?;
        let early_reply = EarlyReply::find(&world.config, &world.nodes, &world.clients);
        world.starts.begin(&world.nodes, &world.backends);
        let mut started = world
            .await_ready(interrupted)
            .and_then(|()| world.await_ports(interrupted))
            .and_then(|()| world.find_http_ports(interrupted));
        if let Some(reply) = early_reply {
            match started.and_then(|()| world.has_only_placeholders(interrupted)) {
                Ok(true) => started = Ok(()),
                Ok(false) => return Err(reply.into_error(None)),
                Err(failure @ WorldError::Node { .. }) => return Err(reply.into_error(Some(failure))),
                Err(other) => return Err(other),
            }
        }
        if !world.config.defers_setup {
            started = started.and_then(|()| world.run_setup(interrupted));
        }
        world.backends.programs.disks.check()?;
        if let Err(WorldError::Node { node, reason }) = started {
            return Err(WorldError::Node { node, reason: world.explain_localhost(reason) });
        }
        started?;
        if world.config.program.as_ref().is_some_and(|program| program.has_agents()) {
            // The setup may have replaced pods.
            world.await_ready(interrupted)?;
            world.await_agents(interrupted)?;
        }
        world.starts.is_complete = true;
        Ok(world)
    }

    /// Creates the parts. No process runs yet.
    pub(super) fn assemble(mut config: Config) -> Result<LiveWorld, WorldError> {
        config.dir = std::path::absolute(&config.dir).map_err(doing("finding the run's folder"))?;
        let config = Arc::new(config);
        let clock = config.tracer.clock();
        let stalls = StallMonitor::start(clock).map_err(doing("measuring stalls"))?;
        let (sender, notices) = channel(MAX_NOTICES);
        let ids = config.node_ids();
        let (network, machines) = Network::start(config.fabric, &ids, network_settings(&config, &sender))?;
        let nodes =
            Nodes::create(&config, machines.nodes, network.fabric.addresses().ips(&ids), &stalls.clock())?;
        let settings = rashomon_clients::Settings {
            policy: config.policy,
            retries: config.retries,
            pipes: network.fabric.pipes().cloned(),
            machine: Arc::clone(&machines.clients),
            executable: config.executable.clone(),
            tracer: config.tracer.clone(),
            active_clock: stalls.clock(),
            notices: sender.clone(),
        };
        Ok(LiveWorld {
            clients: Clients::new(settings, &network, nodes.iter().map(|node| (node.id, node.context())))?,
            backends: Backends::choose(&config, &nodes, &machines.clients, &sender),
            starts: Starts::new(config.ready_timeout),
            checks: Checks::new(clock, &sender),
            disk_use: DiskUse::new(config.disk.is_some()),
            leaders: Leaders::default(),
            operations: Operations::new(&config),
            suite: Suite::new(&config, &machines.clients, &sender),
            claims: PortClaims::default(),
            exited: Vec::new(),
            events: VecDeque::new(),
            faults: FaultRecord::default(),
            config,
            stalls,
            notices,
            network,
            nodes,
        })
    }

    fn new_progress(&self) -> Progress {
        Progress::new(self.config.tracer.clock(), self.active_clock())
    }

    /// Starts the nodes, and waits until all are ready.
    fn await_ready(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        let mut progress = self.new_progress();
        loop {
            self.launch_unblocked()?;
            self.check_start(interrupted)?;
            if self.nodes.iter().all(Node::is_serving) {
                return Ok(());
            }
            progress.observe(&mut self.nodes, &[]);
            self.pump(self.now() + START_POLL);
        }
    }

    /// Waits until each container listens, or is no longer expected to.
    fn await_ports(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        let mut progress = self.new_progress();
        let mut wait = PortWait::new(&self.nodes, &progress);
        while !wait.is_over(&self.nodes, &progress)? {
            self.continue_start(&mut progress, &wait.awaited, interrupted)?;
        }
        self.starts.unconfirmed = wait.unconfirmed;
        Ok(())
    }

    /// Finds the HTTP port of each node and directs its clients there, if the system file does not name the
    /// port.
    fn find_http_ports(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        for node in self.nodes.ids_where(needs_http_port) {
            let port = match given_http_port(&self.nodes[node]) {
                Some(port) => port,
                None => self.find_http_port(node, interrupted)?,
            };
            tracing::info!("{node} gets requests on port {port}");
            self.clients.set_http_port(self.nodes[node].context().expect("it runs a program"), port)?;
        }
        Ok(())
    }

    fn find_http_port(&mut self, node: NodeId, interrupted: &AtomicBool) -> Result<u16, WorldError> {
        let mut progress = self.new_progress();
        let mut search = HttpPortSearch::default();
        loop {
            for port in search.begin_round(&self.nodes[node])? {
                let mut probe = search.probe(&self.nodes[node], port);
                while let Some(job) = &mut probe {
                    self.continue_start(&mut progress, &[node], interrupted)?;
                    if let Some(reply) = job.result() {
                        search.add_reply(port, reply);
                        probe = None;
                    }
                }
                if search.is_served(port) {
                    break;
                }
            }
            match search.end_round(&self.nodes[node], &progress) {
                Some(Ok(port)) => return Ok(port),
                Some(Err(reason)) => {
                    return Err(self.config.error_with_advice(node, reason + &self.last_output(node)));
                }
                None => self.continue_start(&mut progress, &[node], interrupted)?,
            }
        }
    }

    /// Whether the nodes become idle without opening a socket. That they are ready proves nothing, since
    /// another server may have answered their `ready`.
    fn has_only_placeholders(&mut self, interrupted: &AtomicBool) -> Result<bool, WorldError> {
        let mut activity = Activity::below(self.pids().into_values().collect());
        let mut is_starting = true;
        while !self.pids().into_values().any(may_have_socket) {
            if !is_starting {
                return Ok(true);
            }
            let until = self.now() + Activity::INTERVAL;
            while self.now() < until {
                self.pump(until);
            }
            self.check_start(interrupted)?;
            is_starting = activity.is_starting();
        }
        Ok(false)
    }

    /// Runs the `setup` commands, if there are any.
    pub(super) fn run_setup(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        let disks = self.backends.programs.disks.fuse_folders();
        let Some(mut setup) = self.suite.start_setup(&self.nodes, &disks) else { return Ok(()) };
        loop {
            self.pump(self.now() + POLL);
            self.check_start(interrupted)?;
            if let Some(result) = self.suite.setup_result(&mut setup) {
                return result;
            }
        }
    }

    /// Starts the agents of all nodes, and returns an error if one cannot inject its faults.
    fn await_agents(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        self.backends.iter_mut().for_each(|backend| backend.start_agents(&self.nodes));
        loop {
            let mut have_started = true;
            for backend in self.backends.iter_mut() {
                have_started &= backend.has_started_agents()?;
            }
            if have_started {
                return Ok(());
            }
            self.pump(self.now() + POLL);
            self.check_start(interrupted)?;
        }
    }

    /// Lets the nodes run for a moment, and observes them.
    fn continue_start(
        &mut self,
        progress: &mut Progress,
        awaited: &[NodeId],
        interrupted: &AtomicBool,
    ) -> Result<(), WorldError> {
        let until = self.now() + START_POLL;
        while self.now() < until {
            self.pump(until);
        }
        progress.observe(&mut self.nodes, awaited);
        self.check_start(interrupted)
    }

    /// Returns an error if the start of the run cannot go on.
    fn check_start(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        // A reference system starts at once, so only the start of a program is cut short.
        if self.config.program.is_some() {
            if interrupted.load(Ordering::Relaxed) {
                return Err(doing("starting the nodes")(io::ErrorKind::Interrupted.into()));
            }
            if !self.starts.is_complete && self.config.start_by.is_some_and(|end| Instant::now() >= end) {
                let node =
                    self.nodes.iter().find(|node| node.is_starting()).map_or(NodeId::CLIENTS, |node| node.id);
                let reason = "the start has used up the --budget; raise it".to_owned();
                return Err(WorldError::Node { node, reason });
            }
        }
        self.backends.programs.check_jobs()?;
        if let Some((node, reason)) = self.nodes.iter().find_map(|node| Some((node.id, failed_start(node)?)))
        {
            let reason =
                self.config.program.as_ref().map(|program| program.with_cause(&reason)).unwrap_or(reason);
            return Err(self.config.error_with_advice(node, reason));
        }
        for event in &self.events {
            if let Event::BeyondLimit { node, reason } = event {
                return Err(WorldError::Node { node: *node, reason: reason.clone() });
            }
            if let Event::InvalidOutput { node, line } = event {
                let end = match self.config.pipes {
                    Some(_) => format!("wrote an invalid line to its standard output: {line}"),
                    None => format!("wrote a line to its standard output that is not a probe: `{line}`"),
                };
                return Err(WorldError::Node {
                    node: *node,
                    reason: self.nodes[*node].abort(&end).unwrap_or(end),
                });
            }
        }
        Ok(())
    }

    /// Starts the nodes that have not run yet, and whose roles wait for no other role.
    fn launch_unblocked(&mut self) -> Result<(), WorldError> {
        while let Some(node) = self.starts.take_unblocked(&self.nodes) {
            // If a crash in the first start has targeted this node, healing it may have started the node.
            if self.nodes[node].lifecycle.is_killed() {
                self.launch(node)?;
            }
        }
        Ok(())
    }

    /// Kills all nodes, deletes their data, and starts them again. Returns when all nodes are ready, or when
    /// a node has reached a breakpoint.
    pub(super) fn start_from_empty_folders(&mut self) -> Result<(), WorldError> {
        let nodes = self.nodes.ids().to_vec();
        for &node in nodes.iter().rev() {
            self.kill_process(node, false)?;
            self.backends.programs.disks.forget_crash(node);
        }
        self.leaders.forget_leader();
        // Discard the exits that these kills have caused: a program may exit when it loses its peers.
        self.events.retain(|event| !matches!(event, Event::Exit { .. }));
        for node in nodes {
            self.wipe_disk(node)?;
            self.nodes[node].lifecycle.keep_down();
        }
        self.backends.programs.disks.empty_shared().map_err(doing("emptying the shared folder"))?;
        self.starts.begin(&self.nodes, &self.backends);
        while !self.nodes.iter().all(|node| node.lifecycle.is_ready())
            && !self.events.iter().any(|event| matches!(event, Event::Point { .. }))
        {
            self.launch_unblocked()?;
            self.pump(self.now() + RESTART_DELAY);
            self.check_start(&AtomicBool::new(false))?;
        }
        Ok(())
    }

    /// Starts the nodes whose first start was delayed because a dependency was crashed during its own first
    /// start.
    pub(super) fn continue_first_start(&mut self) {
        if let Some(node) = self.starts.first_unstarted()
            && let Err(error) = self.launch_unblocked()
        {
            tracing::error!("{error}");
            self.events.push_back(Event::LostControl { node });
        }
    }
}

fn network_settings(config: &Config, notices: &Notices) -> fabric::Settings {
    fabric::Settings {
        tracker: config.tracked_roles.clone().map(Tracker::new),
        notices: notices.clone(),
        tcp_retries: config.program.as_ref().and_then(|program| program.tcp_retries),
        // The addresses do not depend on the run's seed, because two runs with the same seed may overlap.
        addresses: Seed(config.run.0).split("network").split_number(std::process::id().into()),
        decisions: config.seed.split("switch"),
        clock: config.tracer.clock(),
        tracer: config.tracer.clone(),
        pipes: config.pipes,
        trap: config.roles.clone().map(|roles| FrameTrap::new(config.reference, roles)),
        packets: config.keep_packets.then(|| config.dir.join("packets.pcapng")),
    }
}

/// Why a node has crashed in its start, with advice on the quoting of its commands.
fn failed_start(node: &Node) -> Option<String> {
    let ProcessState::Crashed(reason) = node.lifecycle.state() else { return None };
    let process = node.context().and_then(NodeContext::process);
    let commands = process
        .into_iter()
        .flat_map(|process| process.init.iter().chain(&process.first_command).chain([&process.command]));
    let advice = commands.filter_map(CommandTemplate::quoting_advice);
    Some([reason.clone()].into_iter().chain(advice).collect::<Vec<_>>().join("\n"))
}

//! The world of real processes. It puts the parts together, and passes events between them.
//!
//! | file | what the world does there |
//! |---|---|
//! | this one | implements [`World`], and ends the run |
//! | `startup` | creates the parts, and waits for the first start of the cluster |
//! | `events` | the event loop: passes on notices, and the changes that backends report |
//! | `processes` | starts nodes, and passes the end of a process to all parts |
//! | `faults` | carries out each fault, with the parts that it needs |
//! | `operational` | the same for the faults of operating a program |
//! | `capabilities` | the optional traits of a world |

mod startup;
mod events;
mod processes;
mod faults;
mod operational;
mod capabilities;

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddrV4;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rashomon_backends::{Backends, Config, Node, NodeBackend, Nodes};
use rashomon_clients::Clients;
use rashomon_core::{
    ActiveClock, Background, Breakpoints, Call, Connections, Counter, Diagnostics, Disruption, Event,
    FaultId, FaultKind, FaultRecord, Impact, Instrumentation, NodeId, SmallMap, Supervision, Time, UserTests,
    World, WorldError,
};
use rashomon_net::Network;
use rashomon_net::fabric::Traffic;
use rashomon_process::logging::OrLog;
use rashomon_process::notice::Notice;
use rashomon_process::stalls::StallMonitor;
use rashomon_process::{doing, open_files};
use rashomon_sandbox::log_watch::LogFindings;
use tokio::sync::mpsc::Receiver;

use crate::checks::Checks;
use crate::disk_use::DiskUse;
use crate::leaders::Leaders;
use crate::operations::Operations;
use crate::start::{PortClaims, Starts};
use crate::statistics::Statistics;
use crate::suite::Suite;

/// How long the nodes may take to report their last counters.
const LAST_COUNTERS: Duration = Duration::from_millis(300);

/// Real processes, and the network between them.
///
/// [`poll`](World::poll) runs the clients in the caller's thread, and waits on one channel for their results
/// and for the reports of other threads. Those threads forward messages and read the output of the nodes.
#[derive(Debug)]
pub struct LiveWorld {
    config: Arc<Config>,
    stalls: StallMonitor,
    notices: Receiver<Notice>,
    /// The nodes with a process that has exited, until the event loop handles that.
    exited: Vec<NodeId>,
    /// What the interpreter has yet to take.
    events: VecDeque<Event>,
    faults: FaultRecord,

    clients: Clients,
    network: Network,
    backends: Backends,
    nodes: Nodes,

    starts: Starts,
    checks: Checks,
    disk_use: DiskUse,
    leaders: Leaders,
    operations: Operations,
    suite: Suite,
    claims: PortClaims,
}

impl LiveWorld {
    /// The process id of each node that has a process.
    pub fn pids(&self) -> SmallMap<NodeId, i32> {
        self.nodes.iter().filter_map(|node| Some((node.id, node.pid()?))).collect()
    }

    /// The address of each node for its clients.
    pub fn addresses(&self) -> SmallMap<NodeId, SocketAddrV4> {
        let addresses = self.network.fabric.addresses();
        self.nodes.iter().map(|node| (node.id, addresses.client_address(node.id))).collect()
    }

    /// The statistics of the network and the nodes so far.
    pub fn network(&mut self) -> Result<Statistics, WorldError> {
        let traffic = self.network.fabric.traffic().map_err(doing("reading the counters of the network"))?;
        let Traffic { links, machines, strays } = traffic;
        Ok(Statistics {
            links,
            machines,
            nodes: self.nodes.iter().map(|node| (node.id, node.syncs.counters())).collect(),
            starts: self.nodes.iter().map(|node| (node.id, node.startup.incarnation().into())).collect(),
            strays,
            service_messages: self.network.fabric.service_messages(),
        })
    }

    /// The nodes that may not have completed their first start when the run began.
    pub fn unconfirmed_starts(&self) -> &[NodeId] {
        &self.starts.unconfirmed
    }

    /// Returns an error if the run says nothing about the program: a disk has failed a request that a real
    /// disk would have served, or the system file must say whether a service is a job.
    pub fn check(&self) -> Result<(), WorldError> {
        self.backends.programs.disks.check().and_then(|()| self.backends.programs.check_jobs())
    }

    /// The path of a volume that a container shares with other nodes. No power failure affects it.
    pub fn shared_volume(&self, node: NodeId) -> Option<String> {
        self.backends.programs.shared_volume(self.nodes.get(node)?)
    }

    /// The files that a program has open for writing, and the paths of its sockets. A container has a file
    /// system of its own, and so none.
    pub fn written_paths(&self, node: NodeId) -> BTreeSet<PathBuf> {
        let node = &self.nodes[node];
        let is_command = node.context().is_some_and(|context| context.container().is_none());
        node.pid().filter(|_| is_command).map_or_default(open_files::written_paths)
    }

    /// Sentences about ports of localhost that were tried on the wrong machine. They may explain a failure.
    pub fn localhost_hints(&self) -> Vec<String> {
        self.network.localhost_hints()
    }

    /// Adds to the `reason` why the system does not start or serve what localhost may have to do with it.
    pub fn explain_localhost(&mut self, reason: String) -> String {
        self.network.explain_localhost(reason, self.nodes.contexts())
    }

    /// Notes about what has happened to pods, apart from faults and crashes.
    pub fn pod_notes(&self) -> Vec<String> {
        self.backends.iter().flat_map(NodeBackend::notes).collect()
    }

    /// The findings in the output of each node. They are complete after [`shutdown`](Self::shutdown), even if
    /// that fails.
    pub fn logs(&self) -> SmallMap<NodeId, LogFindings> {
        let tests = self.suite.findings().map(|findings| (NodeId::CLIENTS, findings));
        self.nodes.iter().map(|node| (node.id, node.watch.findings())).chain(tests).collect()
    }

    /// Ends every process, and returns the statistics of the whole run.
    pub fn shutdown(&mut self) -> Result<Statistics, WorldError> {
        // A node that does not answer keeps the counters that it reported before.
        self.ping(LAST_COUNTERS);
        self.operations.custom.heal_external(&self.nodes, &self.backends);
        let statistics = self.network();
        self.end_processes();
        self.network.fabric.stop().map_err(doing("stopping the network"))?;
        statistics
    }

    /// Ends every process and the threads that read their output. A second call does no harm.
    fn end_processes(&mut self) {
        // From now on, no thread waits for room in the channel.
        self.notices.close();
        // Release the file operations that disks hold, because a client or a check may be waiting for them.
        self.backends.programs.disks.disarm().or_log("sending a request to a disk");
        self.clients.pool.end_processes();
        self.suite.stop();
        self.network.close_ports();
        self.backends.iter_mut().for_each(|backend| backend.disconnect(&mut self.nodes));
        self.checks.finish();
        self.nodes.kill_all();
        self.backends.programs.disks.finish(&self.nodes);
        self.nodes.stop_machines(self.config.ready_timeout);
    }
}

impl World for LiveWorld {
    fn nodes(&self) -> &[NodeId] {
        self.nodes.ids()
    }

    fn now(&self) -> Time {
        self.config.now()
    }

    fn active_clock(&self) -> ActiveClock {
        self.stalls.clock()
    }

    fn call(&mut self, call: Call) {
        if !self.operations.membership.accept(&call, &self.nodes) {
            self.disk_use.observe_call(&call);
            self.clients.pool.call(call);
        }
    }

    fn end_process(&mut self, process: u64) {
        self.clients.pool.end_session(process);
    }

    fn last_client_start(&self) -> Time {
        self.clients.pool.last_start()
    }

    fn call_limit(&self) -> Duration {
        self.clients.pool.policy.deadline
    }

    fn inject(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError> {
        if let Disruption::Links { links, .. } = disruption {
            self.network.check_links(links)?;
        }
        self.checks.cancel_health_checks();
        self.change_faults(|world| world.begin_fault(id, disruption))?;
        self.network
            .fabric
            .track(|tracker| tracker.inject(self.now(), id, disruption.kind(), disruption.nodes()));
        Ok(())
    }

    fn prepare_heal(&mut self, id: FaultId) -> bool {
        let is_changing = self.faults.kind(id) == Some(FaultKind::Membership)
            && self.operations.membership.is_pending(&self.events);
        self.operations.custom.end(id)
            && !self.operations.is_in_progress(id, &self.nodes, &self.backends)
            && !is_changing
    }

    fn heal(&mut self, id: FaultId) -> Result<Impact, WorldError> {
        let lacks_data =
            self.faults.kind(id) == Some(FaultKind::PowerOff) && matches!(self.disk_use, DiskUse::Unused);
        let mut impact = self.change_faults(|world| {
            world.backends.iter_mut().try_for_each(|backend| backend.before_heal(&world.nodes, id))?;
            let kind = world.faults.kind(id);
            let impact = FaultRecord::heal(world, id)?;
            // A node may have reported its failure only after the injection, as after a restart.
            kind.map_or(Ok(()), |kind| world.operations.impacts.check_injected(kind)).map(|()| impact)
        });
        if let Ok(impact) = &mut impact {
            impact.counts.add(Counter::WithoutData, lacks_data.into());
        }
        let ready_by = self.active_clock().deadline(self.now(), self.starts.restart_timeout);
        self.nodes.iter_mut().for_each(|node| node.lifecycle.set_deadline(ready_by.clone()));
        impact
    }

    fn verify_healed(&mut self) -> Result<(), WorldError> {
        self.verify_recovered()
    }

    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        self.clients.shared.end_warm_up();
        self.clients.pool.end_warm_up();
        self.network.end_warm_up();
        self.disk_use.end_warm_up(&self.nodes, &self.backends)?;
        self.backends.iter_mut().try_for_each(|backend| backend.end_warm_up(&self.nodes))
    }

    fn running(&self) -> Vec<NodeId> {
        self.nodes.ids_where(Node::is_up)
    }

    fn ready(&self) -> Vec<NodeId> {
        self.nodes.ids_where(Node::is_serving)
    }

    fn poll(&mut self, until: Time) -> Option<Event> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            self.continue_first_start();
            self.pump(until);
            if self.events.is_empty() && self.now() >= until {
                return None;
            }
        }
    }

    fn background(&mut self) -> Result<&mut dyn Background, WorldError> {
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
        self.operations.custom.heal_external(&self.nodes, &self.backends);
        self.end_processes();
        self.backends.programs.clean_up(&self.nodes);
    }
}

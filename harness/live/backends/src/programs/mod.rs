//! The backend of programs on this machine: the sandbox in which a supervisor runs each command or container.
//!
//! A program is never modified, so its disk, its clock and its threads are broken from outside.

mod mounted;
mod disks;
mod shared;
mod evidence;
mod points;
mod containers;

mod state;
mod throttle;
mod exits;
mod faults;

#[cfg(test)]
mod tests;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{Counter, Event, FaultId, NodeId, SmallMap, Time, TraceEvent, WorldError};
use rashomon_disk::{Control, Phase};
use rashomon_linux::tree;
use rashomon_net::Network;
use rashomon_process::control::Report;
use rashomon_process::doing;
use rashomon_process::lifecycle::ProcessState;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Machine;
use rashomon_process::notice::Notices;
use rashomon_process::stalls::StallMonitor;
use rashomon_sandbox::command::Task;
use rashomon_sandbox::line::CommandLine;
use rashomon_sandbox::messages::SupervisedProgram;
use rashomon_sandbox::node_process::NodeProcess;
use rashomon_sandbox::redactor::Redactor;
use rashomon_system_file::{BackendCapabilities, CommandTemplate, NodeContext};
use rashomon_user_text::secrets;

use crate::backend::{Change, Exit, Kill, NodeBackend, POLL, Situation};
use crate::config::Config;
use crate::impacts::Impacts;
use crate::local::{self, Supervised};
use crate::node::{Node, Nodes};
use containers::Containers;
pub use disks::Disks;
use state::ProgramState;

/// The programs that run on this machine, with their disks and containers.
#[derive(Debug)]
pub struct Programs {
    config: Arc<Config>,
    notices: Notices,
    states: SmallMap<NodeId, ProgramState>,
    /// The disks of the nodes, and `{shared}`.
    pub disks: Disks,
    containers: Containers,
    /// A container that exited with status 0, and its role, for which `once` is not set.
    possible_job: Option<(NodeId, String)>,
    redactor: Option<Redactor>,
}

impl Programs {
    pub(crate) fn new(config: &Arc<Config>, clients: &Arc<Machine>, notices: &Notices) -> Programs {
        Programs {
            config: Arc::clone(config),
            notices: notices.clone(),
            states: config.node_ids().into_iter().map(|node| (node, ProgramState::default())).collect(),
            disks: Disks::new(config, clients, notices),
            containers: Containers::new(config, clients),
            possible_job: None,
            redactor: None,
        }
    }

    fn state(&mut self, node: NodeId) -> &mut ProgramState {
        self.states.get_mut(&node).expect("every node has a state")
    }

    /// Makes sure that no secret stays in the configuration files and logs after the run.
    fn start_redactor(&mut self, nodes: &Nodes) -> io::Result<()> {
        let Some(program) = self.config.program.as_deref().filter(|_| secrets::exist()) else {
            return Ok(());
        };
        let variants = [Some(program), program.upgrade.as_deref()].into_iter().flatten();
        let contexts = nodes
            .contexts()
            .flat_map(|context| variants.clone().map(move |program| NodeContext { program, ..context }));
        self.redactor = Some(Redactor::start(&self.config.executable, contexts)?);
        Ok(())
    }

    /// Prepares the disk and the connections of a node for its next start, and returns the configuration of
    /// its supervisor.
    fn supervised(&mut self, node: &mut Node, network: &Network) -> Result<SupervisedProgram, WorldError> {
        let context = node.context().expect("the node runs a program");
        let is_first = node.startup.incarnation() == 0;
        let is_prepared = self.states[&node.id].is_prepared;
        if !is_first && !is_prepared && context.process().is_some_and(|process| !process.init.is_empty()) {
            // A fault may have interrupted `init`, so `init` starts again from an empty folder.
            self.empty_folder(node)?;
        }
        let mut supervised = SupervisedProgram::new(context, is_first, !is_prepared)
            .map_err(|error| WorldError::Node { node: node.id, reason: error.to_string() })?;
        supervised.disks.extend(self.disks.shared.disk_of(node.id).map(|disk| disk.root.clone()));
        supervised.syncs = self.disks.has_disk(node.id) && !is_prepared;
        supervised.is_fuse = self.disks.control(node.id).is_some();
        supervised.traps = self.config.traps;
        let phase = if is_prepared { Phase::Recovery } else { Phase::FirstStart };
        self.disks.notify(node.id, |disk| disk.expect_start(phase));
        network.fabric.track(|tracker| tracker.set_recovering(node.id, is_prepared));
        node.follow_log();
        Ok(supervised)
    }

    /// Deletes the data of a node that is down.
    fn empty_folder(&mut self, node: &Node) -> Result<(), WorldError> {
        let emptied = self.containers.unmount(node).and_then(|()| self.disks.wipe(node));
        emptied.map_err(doing(format!("emptying the folder of {}", node.id)))
    }

    /// The command line of one of the user's tests, in a container with the image of this node. The first
    /// call mounts that container on the machine of the clients.
    pub fn test_command(
        &mut self,
        nodes: &Nodes,
        node: NodeId,
        command: &CommandTemplate,
    ) -> io::Result<CommandLine> {
        self.containers.test_command(nodes, node, &self.disks, command)
    }

    /// Returns an error if the system file must say whether a service is a job.
    pub fn check_jobs(&self) -> Result<(), WorldError> {
        let Some((node, role)) = &self.possible_job else { return Ok(()) };
        let reason = format!(
            "the service {role} exited with status 0. If it is a job, set `roles.{role}.once = true`. If it must keep \
             running, set `once = false`, and the exit counts as a crash"
        );
        Err(self.config.error_with_advice(*node, reason))
    }

    /// The nodes with damaged files that have not been restored.
    pub fn damaged(&self) -> Vec<NodeId> {
        self.states.iter().filter(|(_, state)| state.has_damage()).map(|(node, _)| *node).collect()
    }

    /// The path of a volume that a container shares with other nodes. No power failure affects it.
    pub fn shared_volume(&self, node: &Node) -> Option<String> {
        self.containers.shared_volume(node.context().filter(|context| context.container().is_some())?)
    }

    /// Removes the secrets from the files of the nodes, and the empty mount points of containers. The
    /// machines must have stopped.
    pub fn clean_up(&mut self, nodes: &Nodes) {
        self.redactor = None;
        self.containers.remove_stages(nodes);
    }
}

impl NodeBackend for Programs {
    fn capabilities(&self) -> BackendCapabilities {
        BackendCapabilities::LOCAL
    }

    fn prepare(&mut self, nodes: &mut Nodes, _: &StallMonitor) -> Result<(), WorldError> {
        match self.config.disk {
            Some(kind) => self.disks.create(nodes, kind)?,
            None => containers::mount_memory(nodes).map_err(doing("preparing the folders of containers"))?,
        }
        self.disks.create_shared(nodes).map_err(doing("preparing the shared folder"))?;
        let program = self.config.program.as_ref().expect("the run has a program");
        program.unpack(&self.config.dir).map_err(doing("writing the files of the program"))?;
        self.start_redactor(nodes).map_err(doing("starting the process that removes secrets"))
    }

    fn start(
        &mut self,
        nodes: &mut Nodes,
        node: NodeId,
        network: &Network,
        timeout: Duration,
    ) -> Result<(), WorldError> {
        self.disks.copy_after_crash(&nodes[node]).or_log(format_args!("copying the files of {node}"));
        let program = self.supervised(&mut nodes[node], network)?;
        let mounted = self.containers.mount(nodes, node, &self.disks, self.states[&node].is_prepared);
        mounted.map_err(doing(format!("preparing the container of {node}")))?;
        self.state(node).has_begun = false;
        let incarnation = nodes[node].startup.incarnation() + 1;
        self.config.tracer.record(TraceEvent::Boot { at: self.config.now(), node, incarnation });
        let supervised = Supervised {
            program,
            disk: self.disks.control(node),
            shared: self.disks.shared.control_of(node),
        };
        local::spawn(&self.config, &self.notices, &mut nodes[node], network, Some(supervised), timeout)
    }

    fn handle_report(&mut self, node: &mut Node, report: &Report) {
        if *report == Report::Prepared {
            self.state(node.id).begin(node);
        } else if *report == Report::Ready {
            if node.context().and_then(NodeContext::process).is_some_and(|process| process.runs_once) {
                self.containers.unmount(node).or_log("unmounting the container of a job");
            }
            self.disks.notify(node.id, Control::mark_ready);
        }
    }

    /// Afterwards the harness hits no breakpoint when it restores a damaged file. The disk replies only after
    /// it has reported all earlier events.
    fn mark_down(&mut self, node: NodeId) {
        self.disks.notify(node, Control::mark_down);
    }

    fn exited(&mut self, node: &mut Node, exit: Exit) -> (ProcessState<NodeProcess>, Event) {
        if exit.status.success()
            && let Some(role) = exits::possible_job(node)
        {
            self.possible_job = Some((node.id, role));
        }
        exits::judge(node, self.state(node.id), exit)
    }

    fn revive(&mut self, node: &mut Node, at: Time) -> bool {
        let has_crashed = matches!(node.lifecycle.state(), ProcessState::Crashed(_));
        if has_crashed && self.states[&node.id].is_beyond_repair {
            return false;
        }
        node.lifecycle.revive(at);
        true
    }

    fn execute_at(&self, node: &Node, task: &mut Task) {
        local::execute_at(node, task);
    }

    /// Leaves out the supervisor, which belongs to the harness.
    fn processes(&self, node: &Node) -> Option<Vec<i32>> {
        Some(node.pid().and_then(|pid| tree::descendants(pid).ok()).unwrap_or_default())
    }

    fn end_warm_up(&mut self, nodes: &Nodes) -> Result<(), WorldError> {
        self.disks.sync_first_starts(nodes)
    }

    fn advance(&mut self, nodes: &mut Nodes, _: &mut Impacts, _: Situation) -> Vec<Change> {
        for (node, state) in self.states.iter_mut().filter(|(_, state)| state.throttle.is_active()) {
            state.throttle.advance(&nodes[*node], self.config.now());
        }
        Vec::new()
    }

    fn poll_interval(&self) -> Option<Duration> {
        self.states.values().any(|state| state.throttle.is_active()).then_some(POLL)
    }

    fn freeze(&mut self, nodes: &mut Nodes, targets: &[NodeId]) -> Result<(), WorldError> {
        local::freeze(nodes, targets)
    }

    fn kill(
        &mut self,
        node: &mut Node,
        network: &mut Network,
        power_fails: bool,
    ) -> Result<Kill, WorldError> {
        if power_fails {
            // A machine without power does not close its connections. Killing a process would close them, so
            // cut the node's links first. In a search for crash points, the links of clients stay up, because
            // waiting for their timeouts would slow the search.
            network.unplug(node.id, !self.config.crash_points);
            // A supervisor that is still preparing the data folder would see the errors of the disk.
            if self.states[&node.id].has_begun {
                self.disks.shut_down_ext4(node)?;
            }
            network.fabric.track(|tracker| tracker.power_off(self.config.now(), node.id));
        }
        local::kill(node, network)
    }

    fn crash_disk(&mut self, node: &mut Node, power_fails: bool) -> Result<u64, WorldError> {
        if power_fails {
            self.disks.begin_power_failure(node, self.containers.take_place(node.id))?;
        } else {
            self.disks.record_kill(node)?;
        }
        Ok(0)
    }

    fn wipe(&mut self, node: &Node) -> Result<(), WorldError> {
        self.state(node.id).forget_files();
        self.empty_folder(node)
    }

    fn pause(&mut self, node: &Node, _: &Network) -> Result<bool, WorldError> {
        local::pause(node)
    }

    fn resume(&mut self, node: &Node) -> Result<(), WorldError> {
        local::resume(node)
    }

    fn ask_to_stop(&mut self, node: &mut Node, fault: FaultId, impacts: &mut Impacts) {
        if node.begin_stop(fault, self.config.now()) {
            impacts.count(fault, Counter::Stops);
        }
    }

    fn slow_down(&mut self, node: &mut Node) {
        let now = self.config.now();
        let throttle = &mut self.state(node.id).throttle;
        throttle.set_factor(node.slowdown);
        throttle.advance(node, now);
    }

    fn was_throttled(&self, node: NodeId) -> bool {
        self.states[&node].throttle.took_effect()
    }
}

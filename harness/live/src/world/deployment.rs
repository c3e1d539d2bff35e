//! Deploys a program: starts its roles in dependency order, checks the readiness and leadership of its nodes,
//! and runs the `setup` commands.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rashomon_core::{AnyProbe, Event, NodeId, Reason, World, WorldError};
use rashomon_disk::Phase;
use rashomon_process::control::Report;
use rashomon_process::job::{Job, log_result};
use rashomon_process::notice::{Notice, OutputLine};
use rashomon_process::sockets::open_ports;
use rashomon_process::stalls::Stopwatch;
use rashomon_sandbox::command::Task;
use rashomon_sandbox::context::NodeCommands;
use rashomon_sandbox::messages::{Ready, SupervisedProgram};
use rashomon_sandbox::probe::{check_url, host_of};
use rashomon_sandbox::redactor::Redactor;
use rashomon_system_file::{CommandTemplate, NodeCondition, NodeContext, secrets};

use super::node::NodeState;
use super::{LiveWorld, POLL};

/// The interval between checks of a node, and the timeout of each check.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a healthy container to open a port. Some containers never open a port.
const PORT_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay before the first health check of a container that has no open port yet. An earlier check could
/// get the process id that is in the program's old lock file, so that the lock would seem to be held.
const FIRST_HEALTH_CHECK: Duration = Duration::from_secs(1);

/// A client may notice a broken connection this long after its server is back.
const JUST_RETURNED: Duration = Duration::from_secs(5);

type Check = Box<dyn Fn(&AtomicBool) -> Result<(), Reason> + Send>;

impl LiveWorld {
    /// The context of a program's node, for the variant that the node runs.
    pub(super) fn context(&self, node: NodeId) -> Option<NodeContext<'_>> {
        Some(NodeContext {
            program: self.states[&node].program.as_deref()?,
            addresses: &self.ips,
            run: &self.config.dir,
            node,
        })
    }

    /// Prepares a command of the system file to run in the environment of a node.
    pub(super) fn task(&self, context: NodeContext<'_>, command: &CommandTemplate) -> Task {
        let mut task = Task::new(context.command(command), &command.place, &self.config.executable);
        self.backend(context.node).execute_at(&self.states[&context.node], &mut task);
        task
    }

    /// Starts the nodes that have not run yet, and whose roles wait for no other role.
    pub(super) fn launch_unblocked(&mut self) -> Result<(), WorldError> {
        for node in self.unstarted.clone() {
            let blocks = |state: &NodeState| {
                let (Some(own), Some(other)) = (self.context(node), self.context(state.node)) else {
                    return false;
                };
                let own = own.role();
                let position = other.position().0;
                let follows_start = own.after_start.contains(&position);
                // For a dependency that is ready as soon as it listens, wait for its readiness and not only
                // for its start. That takes little time, and the dependency cannot be waiting for this node.
                let awaits_ready =
                    own.after.contains(&position) || follows_start && other.is_ready_when_listening();
                awaits_ready && !state.lifecycle.is_ready()
                    || follows_start && self.unstarted.contains(&state.node)
            };
            if self.states.values().any(blocks) {
                continue;
            }
            self.unstarted.retain(|other| *other != node);
            // If a crash in the first start has targeted this node, healing it may have started the node.
            if self.states[&node].lifecycle.is_killed() {
                self.launch(node)?;
            }
            // Check all nodes again, because a node earlier in the list may have been waiting for this node
            // to start.
            return self.launch_unblocked();
        }
        Ok(())
    }

    /// The nodes that must start before this node: those of the roles that it depends on, directly or
    /// indirectly.
    pub(super) fn starts_after(&self, node: NodeId) -> Vec<NodeId> {
        let Some(own) = self.context(node) else { return Vec::new() };
        let mut earlier = BTreeSet::new();
        let mut next = vec![own.position().0];
        while let Some(role) = next.pop().map(|position| &own.program.roles[position]) {
            next.extend(
                role.after.iter().chain(&role.after_start).filter(|position| earlier.insert(**position)),
            );
        }
        self.contexts()
            .filter(|other| earlier.contains(&other.position().0))
            .map(|other| other.node)
            .collect()
    }

    /// Whether a node is starting or about to start, so that it will get ready without any further healing.
    pub(super) fn is_coming_back(&self, node: NodeId) -> bool {
        let state = &self.states[&node];
        state.is_starting()
            || state.lifecycle.restart_at().is_some()
            || self.returning.contains(&node)
            || self.awaits_kubernetes(node)
    }

    /// Restarts the nodes whose fault was healed, once none of their dependencies is still starting. A
    /// dependency that a fault keeps down is not waited for.
    pub(super) fn launch_returning(&mut self) {
        for node in self.returning.clone() {
            if self.starts_after(node).into_iter().any(|other| self.is_coming_back(other)) {
                continue;
            }
            self.returning.retain(|other| *other != node);
            if self.states[&node].lifecycle.is_killed()
                && !self.faults.keeps_dead(node)
                && let Err(error) = self.launch(node)
            {
                tracing::error!("{error}");
                self.events.push_back(Event::LostControl { node });
            }
        }
    }

    /// The role of a dependency of this node that is unavailable or has only just restarted. A report names
    /// this role as a possible reason for the node's exit.
    pub(super) fn absent_dependency(&self, node: NodeId) -> Option<&str> {
        let called = self.fabric.connections().into_iter().filter(|(link, _)| link.from == node);
        let role = |node| self.context(node).map(|context| context.role().name.as_str());
        let is_cut = self.faults.active().any(|(_, kind)| kind.is_link() && kind.is_outage());
        let is_away = |other: &NodeId| {
            let state = &self.states[other];
            let has_returned =
                state.startup.incarnation() > 1 && state.startup.ready_for(self.clock.now()) < JUST_RETURNED;
            role(*other) != role(node)
                && (is_cut || !state.is_up() || !state.lifecycle.is_ready() || has_returned)
        };
        let needed = self.starts_after(node).into_iter().chain(called.map(|(link, _)| link.to));
        needed.filter(|other| self.states.contains_key(other)).find(is_away).and_then(role)
    }

    /// The configuration for the node's next supervisor. `None` for a node of a reference system or on an
    /// external host, which has no supervisor.
    pub(super) fn supervised(&mut self, node: NodeId) -> Result<Option<SupervisedProgram>, WorldError> {
        let Some(context) = self.context(node) else { return Ok(None) };
        let state = &self.states[&node];
        let Some(process) = context.process() else { return Ok(None) };
        if state.startup.incarnation() > 0 && !state.storage.is_prepared() && !process.init.is_empty() {
            // A fault may have interrupted `init`, so `init` starts again from an empty folder.
            self.empty_folder(node)?;
        }
        let Some(context) = self.context(node) else { return Ok(None) };
        let state = &self.states[&node];
        let supervised =
            SupervisedProgram::new(context, state.startup.incarnation() == 0, !state.storage.is_prepared());
        let mut supervised =
            supervised.map_err(|error| WorldError::Node { node, reason: error.to_string() })?;
        supervised.disks.extend(self.shared_disk_of(node).map(|_| self.shared_root()));
        let syncs = state.storage.has_disk() && !state.storage.is_prepared();
        let mut watch = state.watch.clone();
        let phase = if state.storage.is_prepared() { Phase::Recovery } else { Phase::FirstStart };
        state.storage.notify(|disk| disk.expect_start(phase));
        self.fabric.track(|tracker| tracker.set_recovering(node, phase == Phase::Recovery));
        let is_fuse = state.storage.control().is_some();
        watch.follow(context);
        self.state_mut(node).watch = watch;
        Ok(Some(SupervisedProgram { syncs, is_fuse, traps: self.config.traps, ..supervised }))
    }

    pub(super) fn check(&self, context: NodeContext<'_>, condition: &NodeCondition) -> Option<Check> {
        let (url, tls) = match condition {
            NodeCondition::Log(_) => return None,
            NodeCondition::Command(command) => {
                let task = self.task(context, command);
                return Some(Box::new(move |cancelled| {
                    task.run(CHECK_TIMEOUT, cancelled).map(drop).map_err(|error| error.to_string().into())
                }));
            }
            NodeCondition::Tcp(url) => (context.expand(url), None),
            NodeCondition::Http(url, tls) => (context.expand(url), tls.as_ref()),
        };
        let tls = tls.map(|tls| tls.of_node(&host_of(&url), &|text| context.expand(text)));
        Some(Box::new(move |_| {
            check_url(&url, tls.as_ref())
                .map_err(|reason| Reason { text: secrets::redact(&reason.text), ..reason })
        }))
    }

    /// The readiness check of a container whose role has no `ready` key.
    ///
    /// The container must pass its health check and also listen on a port. Entrypoints often start a
    /// temporary, private server to initialise their data. That server passes many health checks, which
    /// Docker runs too rarely to notice.
    fn container_check(&self, context: NodeContext<'_>) -> Option<Check> {
        if context.container().is_none() || context.process()?.runs_once {
            return None;
        }
        let health = health_condition(context).and_then(|condition| self.check(context, &condition));
        let needs_port = context.is_awaited();
        let start = Stopwatch::start();
        let healthy_since = OnceCell::new();
        Some(Box::new(move |cancelled| {
            // Check the port before the health. In the other order, the temporary server could pass the
            // health check, and the port could belong to the real server that replaced it.
            let has_port = !open_ports().is_empty();
            match &health {
                Some(_) if !has_port && start.elapsed() < FIRST_HEALTH_CHECK => Err("it has just started")?,
                Some(health) => health(cancelled)?,
                None => {}
            }
            let listens = has_port || !needs_port;
            let is_ready = listens || healthy_since.get_or_init(Stopwatch::start).elapsed() > PORT_TIMEOUT;
            if is_ready { Ok(()) } else { Err("it listens on no TCP port".into()) }
        }))
    }

    /// Polls a node for readiness, unless its supervisor does so. Then keeps polling whether the node leads.
    pub(super) fn start_checks(&mut self, node: NodeId) {
        let Some(context) = self.context(node) else { return };
        let state = &self.states[&node];
        let ready = match &context.role().ready {
            None => self.container_check(context),
            Some(_) if self.backend(node).capabilities().supervised && Ready::of(context).is_some() => None,
            Some(condition) => self.check(context, condition),
        };
        let leader = context.role().leader.as_ref().and_then(|condition| self.check(context, condition));
        let notices = self.notices_sender.clone();
        let incarnation = state.startup.incarnation();
        let job = Job::start(&state.machine, move |cancelled| {
            let is_cancelled = || cancelled.load(Ordering::Relaxed);
            if let Some(ready) = ready {
                let mut earlier = None;
                let start = Instant::now();
                while let Err(Reason { text: missing, .. }) = ready(cancelled) {
                    if is_cancelled() {
                        return Err(earlier.unwrap_or(missing));
                    }
                    earlier = Some(missing);
                    // A program that starts quickly is checked more often.
                    std::thread::park_timeout(
                        (start.elapsed() / 4).clamp(CHECK_INTERVAL / 10, CHECK_INTERVAL),
                    );
                }
                let _ = notices.blocking_send(Notice::Output {
                    node,
                    incarnation,
                    line: OutputLine::Report(Report::Ready),
                });
            }
            let mut leads = false;
            while let Some(leader) = &leader
                && !is_cancelled()
            {
                let start = Instant::now();
                if leader(cancelled).is_ok() != leads && !is_cancelled() {
                    leads = !leads;
                    let _ = notices.blocking_send(Notice::Leads(node, incarnation, leads));
                }
                // Run expensive checks less often, to leave CPU time for the nodes.
                std::thread::park_timeout((start.elapsed() * 4).clamp(CHECK_INTERVAL, CHECK_INTERVAL * 8));
            }
            Ok(String::new())
        });
        self.state_mut(node).checks = Some(job);
    }

    /// Begins the health check of each ready node, unless its last check or the pause after it still lasts.
    /// Returns the ready nodes that have a check.
    pub(super) fn start_health_checks(&mut self) -> Vec<NodeId> {
        let mut nodes = self.ready();
        nodes.retain(|node| self.context(*node).and_then(health_condition).is_some());
        for &node in &nodes {
            if self.state_mut(node).health_check.as_mut().is_none_or(|job| job.result().is_some()) {
                self.state_mut(node).health_check = self.start_health_check(node);
            }
        }
        for node in self.ready() {
            if let Some(result) = self.pod_health(node) {
                let result = result.map_err(Reason::from);
                self.events.push_back(Event::Health { node, started: self.clock.now(), result });
                nodes.push(node);
            }
        }
        nodes
    }

    fn start_health_check(&self, node: NodeId) -> Option<Job<()>> {
        let context = self.context(node)?;
        let check = self.check(context, &health_condition(context)?)?;
        let notices = self.notices_sender.clone();
        let clock = self.clock;
        Some(Job::start(&self.states[&node].machine, move |cancelled| {
            let started = clock.now();
            let result = check(cancelled);
            // Run expensive checks less often, to leave CPU time for the nodes.
            let pause = (clock.now().since(started) * 4).clamp(CHECK_INTERVAL * 2, CHECK_INTERVAL * 8);
            if !cancelled.load(Ordering::Relaxed) {
                let _ = notices.blocking_send(Notice::Health(node, started, result));
                std::thread::park_timeout(pause);
            }
            Ok(())
        }))
    }

    /// Records a leadership claim. If several nodes of a group claim to lead, the latest claim wins.
    pub(super) fn set_leads(&mut self, node: NodeId, leads: bool) {
        // Each role with several nodes may be a group with its own leader.
        let group = |node| {
            self.context(node).filter(|context| context.role().count > 1).map(|context| context.position().0)
        };
        let mut rivals = self.nodes.clone();
        rivals.retain(|other| group(node).zip(group(*other)).is_none_or(|(own, other)| own == other));
        let latest = |claims: &[NodeId]| claims.iter().copied().rfind(|other| rivals.contains(other));
        let before = if leads { self.leader } else { latest(&self.claims) };
        // A log line shows only that a node became leader, and never that it stepped down. So a new claim
        // replaces the earlier claims.
        if leads
            && self
                .context(node)
                .is_some_and(|context| matches!(context.role().leader, Some(NodeCondition::Log(_))))
        {
            self.claims.retain(|other| !rivals.contains(other));
        }
        self.claims.retain(|other| *other != node);
        if leads {
            self.claims.push(node);
        }
        if let Some(node) = latest(&self.claims).filter(|node| before != Some(*node)) {
            self.leader = Some(node);
            self.term += 1;
            let probe = AnyProbe::leader(self.term);
            self.events.push_back(Event::Probe { at: self.clock.now(), node, probe });
        }
    }

    /// Runs the `setup` commands in the network of the clients. Placeholders get the values of the first node
    /// that serves clients.
    pub(super) fn run_setup(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        let Some(context) =
            self.contexts().find(|context| context.role().clients && !context.program.setup.is_empty())
        else {
            return Ok(());
        };
        let on_fuse = self.states.values().filter(|state| state.storage.control().is_some());
        let shared = self.shared_disk.iter().flat_map(|disk| &disk.control).map(|_| self.shared_root());
        let disks: Vec<_> = on_fuse.map(|state| state.dir.join("data")).chain(shared).collect();
        let task = |setup: &CommandTemplate| {
            let mut task =
                Task::new(context.client_command(&setup.words), &setup.place, &self.config.executable);
            task.disks.clone_from(&disks);
            task
        };
        let tasks: Vec<Task> = context.program.setup.iter().map(task).collect();
        let timeout = context.program.setup_timeout.unwrap_or(context.program.start_timeout);
        let mut job = Job::start(&self.clients_machine, move |cancelled| {
            tasks
                .iter()
                .map(|task| task.repeat(timeout, cancelled).map_err(|error| error.to_string()))
                .collect()
        });
        loop {
            self.pump(self.clock.now() + POLL);
            self.check_start(interrupted)?;
            let Some(result) = job.result() else { continue };
            log_result(&self.config.dir.join("setup.log"), self.clock, "setup", &result);
            let reason =
                |error| format!("the cluster was not set up within {:.0} s: {error}", timeout.as_secs_f64());
            return result
                .map(drop)
                .map_err(|error| WorldError::Node { node: NodeId::CLIENTS, reason: reason(error) });
        }
    }

    /// Makes sure that no secret stays in the configuration files and logs after the run.
    pub(super) fn start_redactor(&mut self) -> io::Result<()> {
        let Some(program) = self.config.program.as_deref() else { return Ok(()) };
        if !secrets::exist() {
            return Ok(());
        }
        let variants = [Some(program), program.upgrade.as_deref()].into_iter().flatten();
        let contexts = self
            .contexts()
            .flat_map(|context| variants.clone().map(move |program| NodeContext { program, ..context }));
        self.redactor = Some(Redactor::start(&self.config.executable, contexts)?);
        Ok(())
    }
}

/// The health check of a node. This is the role's `ready` condition if that is an HTTP request or a command.
/// A role without `ready` uses the health check of its container.
pub(super) fn health_condition(context: NodeContext<'_>) -> Option<NodeCondition> {
    if context.process().is_some_and(|process| process.runs_once) {
        return None;
    }
    match &context.role().ready {
        Some(ready @ (NodeCondition::Http(..) | NodeCondition::Command(_))) => Some(ready.clone()),
        Some(NodeCondition::Tcp(_) | NodeCondition::Log(_)) => None,
        // A worker may share its image with a server, and fail that server's check without any harm.
        None if context.container()?.has_foreign_check() && !context.is_awaited() => None,
        None => context.container()?.health_command().map(NodeCondition::Command),
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{RunId, Seed};

    use super::*;
    use crate::Config;

    #[test]
    fn a_process_that_has_ended_cannot_claim_to_lead() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeId(1);
        let config = Config::named("test", |_| unreachable!(), 1, Seed(1), RunId(1), dir.path().to_owned());
        let mut world = LiveWorld::prepare(config).unwrap();
        world.state_mut(node).startup.next_incarnation();
        world.state_mut(node).startup.next_incarnation();
        world.handle_notice(Notice::Leads(node, 2, true));
        assert_eq!(world.leader, None);
        world.state_mut(node).lifecycle.attach_external(rashomon_core::Deadline::NEVER);
        for (incarnation, leader) in [(1, None), (2, Some(node))] {
            world.handle_notice(Notice::Leads(node, incarnation, true));
            assert_eq!(world.leader, leader);
        }
    }
}

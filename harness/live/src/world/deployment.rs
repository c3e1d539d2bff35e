//! Brings a program up: its roles in order, the checks of readiness and leadership, and the setup of the cluster.

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rashomon_core::{AnyProbe, Event, NodeId, WorldError};

use super::host::{Host, ProcessState};
use super::job::{Job, JobResult};
use super::{LiveWorld, POLL, doing};
use crate::control::Report;
use crate::fabric::FabricKind;
use crate::notice::{Notice, OutputLine};
use crate::program::file::commands::Sign;
use crate::program::host::HostedProgram;
use crate::program::ready::check_url;
use crate::program::redactor::Redactor;
use crate::program::site::Site;
use crate::program::task::Processes;
use crate::program::{CommandTemplate, Task, damage, secrets};

/// The pause between two checks of a node, and the longest time for one.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

type Check = Box<dyn Fn(&AtomicBool) -> Result<(), String> + Send>;

impl LiveWorld {
    /// A node of a program, as the variant that it runs describes it.
    pub(super) fn site(&self, node: NodeId) -> Option<Site<'_>> {
        Some(Site { program: self.hosts[&node].program?, addresses: &self.ips, run: &self.config.dir, node })
    }

    /// A command at a node.
    pub(super) fn task(&self, site: Site<'_>, command: &CommandTemplate) -> Task {
        let mut task = Task::new(site.command(command), &command.place, &self.config.executable);
        task.processes = match (&self.hosts[&site.node].process, self.config.fabric) {
            (ProcessState::External, _) => Processes::External,
            (_, FabricKind::Loopback) => Processes::Host,
            (ProcessState::Running(process), FabricKind::Tun) => Processes::Node(Arc::clone(&process.pidfd)),
            (_, FabricKind::Tun) => Processes::Isolated,
        };
        task
    }

    /// Starts the nodes that have not run yet, and whose roles wait for no other.
    pub(super) fn launch_unblocked(&mut self) -> Result<(), WorldError> {
        for node in self.nodes.clone() {
            let after = self.site(node).map_or(&[][..], |site| &site.role().after);
            let blocks = |host: &Host| {
                !host.ready && self.site(host.node).is_some_and(|site| after.contains(&site.position().0))
            };
            if self.hosts[&node].incarnation > 0 || self.hosts.values().any(blocks) {
                continue;
            }
            let Some(role) = self.site(node).map(Site::role).filter(|role| !role.hosts.is_empty()) else {
                self.launch(node)?;
                continue;
            };
            let (ready, ready_by) = (role.ready.is_none(), self.clock.now() + role.timeout);
            let host = self.host_mut(node);
            (host.process, host.incarnation, host.ready, host.ready_by) =
                (ProcessState::External, 1, ready, ready_by);
            self.start_checks(node);
        }
        Ok(())
    }

    /// What the next host process of a node runs, if it is one of a program.
    pub(super) fn hosted(&mut self, node: NodeId) -> Result<Option<HostedProgram>, WorldError> {
        let (Some(site), host) = (self.site(node), &self.hosts[&node]) else { return Ok(None) };
        if !host.is_prepared && !site.role().init.is_empty() {
            // A fault may have interrupted `init`.
            let dir = site.dir();
            host.machine
                .run(move || damage::wipe(&dir))
                .map_err(doing(format!("emptying the folder of {node}")))?;
        }
        let hosted = site.hosted(host.incarnation == 0, !host.is_prepared);
        let hosted = hosted.map_err(|error| WorldError::Node { node, reason: error.to_string() })?;
        let (syncs, mut watch) = (host.disk.is_some() && !host.is_prepared, host.watch.clone());
        watch.follow(site);
        self.host_mut(node).watch = watch;
        Ok(Some(HostedProgram { syncs, ..hosted }))
    }

    fn check(&self, site: Site<'_>, sign: &Sign) -> Option<Check> {
        let (url, tls) = match sign {
            Sign::Log(_) => return None,
            Sign::Command(command) => {
                let task = self.task(site, command);
                return Some(Box::new(move |cancelled| task.run(CHECK_TIMEOUT, cancelled).map(drop)));
            }
            Sign::Tcp(url) => (site.expand(url), None),
            Sign::Http(url, tls) => (site.expand(url), tls.as_ref()),
        };
        let tls =
            tls.map(|tls| tls.of_node(url.split('/').nth(2).unwrap_or_default(), &|text| site.expand(text)));
        Some(Box::new(move |_| check_url(&url, tls.as_ref()).map_err(|reason| secrets::redact(&reason))))
    }

    /// Checks a node until it is ready, unless its host process does that. Then checks again and again whether it leads.
    pub(super) fn start_checks(&mut self, node: NodeId) {
        let (Some(site), host) = (self.site(node), &self.hosts[&node]) else { return };
        let ready = site.role().ready.as_ref().filter(|_| host.is_external() || site.ready().is_none());
        let [ready, leader] = [ready, site.role().leader.as_ref()].map(|sign| self.check(site, sign?));
        let (notices, incarnation) = (self.notices_sender.clone(), host.incarnation);
        let job = Job::start(&host.machine, move |cancelled| {
            let is_cancelled = || cancelled.load(Ordering::Relaxed);
            if let Some(ready) = ready {
                let mut earlier = None;
                while let Err(missing) = ready(cancelled) {
                    if is_cancelled() {
                        return Err(earlier.unwrap_or(missing));
                    }
                    earlier = Some(missing);
                    std::thread::park_timeout(CHECK_INTERVAL);
                }
                let _ = notices.blocking_send(Notice::Output {
                    node,
                    incarnation,
                    line: OutputLine::Report(Report::Ready),
                });
            }
            let mut leads = false;
            while let Some(leader) = leader.as_ref().filter(|_| !is_cancelled()) {
                let start = std::time::Instant::now();
                if leader(cancelled).is_ok() != leads && !is_cancelled() {
                    leads = !leads;
                    let _ = notices.blocking_send(Notice::Leads(node, incarnation, leads));
                }
                // An expensive command must leave the machine to the nodes.
                std::thread::park_timeout((start.elapsed() * 4).clamp(CHECK_INTERVAL, CHECK_INTERVAL * 8));
            }
            Ok(String::new())
        });
        self.host_mut(node).checks = Some(job);
    }

    /// Records a claim to lead. Of several nodes, the one that began last is the leader.
    pub(super) fn set_leads(&mut self, node: NodeId, leads: bool) {
        // A log does not say when a node ceases to lead.
        if leads && self.site(node).is_some_and(|site| matches!(site.role().leader, Some(Sign::Log(_)))) {
            self.claims.clear();
        }
        self.claims.retain(|other| *other != node);
        self.claims.extend(leads.then_some(node));
        if let Some(node) = self.claims.last().copied().filter(|node| self.leader != Some(*node)) {
            (self.leader, self.term) = (Some(node), self.term + 1);
            let probe = AnyProbe::leader(self.term);
            self.events.push_back(Event::Probe { at: self.clock.now(), node, probe });
        }
    }

    /// Runs `setup` on the machine of the clients, with the placeholders of the first node that serves them.
    pub(super) fn set_up(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        let sites = || self.nodes.iter().filter_map(|node| self.site(*node));
        let Some(site) = sites().find(|site| site.role().clients && !site.program.setup.is_empty()) else {
            return Ok(());
        };
        let task = |setup: &CommandTemplate| {
            Task::new(site.client_command(&setup.words), &setup.place, &self.config.executable)
        };
        let tasks: Vec<Task> = site.program.setup.iter().map(task).collect();
        let timeout = site.program.setup_timeout.unwrap_or(site.program.start_timeout);
        let mut job = Job::start(&self.clients_machine, move |cancelled| {
            tasks.iter().map(|task| task.repeat(timeout, cancelled)).collect()
        });
        loop {
            self.pump(self.clock.now() + POLL);
            self.check_start(interrupted)?;
            let Some(result) = job.result() else { continue };
            log(&self.config.dir.join("setup.log"), "setup", &result);
            let reason =
                |error| format!("the cluster was not set up within {:.0} s: {error}", timeout.as_secs_f64());
            return result
                .map(drop)
                .map_err(|error| WorldError::Node { node: NodeId::CLIENTS, reason: reason(error) });
        }
    }

    /// Makes sure that no secret stays in the configuration files after the run.
    pub(super) fn start_redactor(&mut self) -> io::Result<()> {
        let Some(program) = self.config.program.filter(|_| secrets::exist()) else { return Ok(()) };
        let variants = [Some(program), program.upgrade.as_deref()].into_iter().flatten();
        let sites = self.nodes.iter().filter_map(|node| self.site(*node));
        let sites = sites.flat_map(|site| variants.clone().map(move |program| Site { program, ..site }));
        self.redactor = Some(Redactor::start(&self.config.executable, sites)?);
        Ok(())
    }
}

/// Appends the result of a command to a log. A full disk must not stop the run.
pub(super) fn log(path: &Path, what: &str, result: &JobResult) {
    let (Ok(text) | Err(text)) = result;
    let file = std::fs::File::options().append(true).create(true).open(path);
    let _: io::Result<()> = file.and_then(|mut file| {
        writeln!(file, "{}{what}\n{:.65000}", crate::program::HOST_PREFIX, text.trim_end())
    });
}

#[cfg(test)]
mod tests {
    use rashomon_core::{RunId, Seed};

    use super::*;
    use crate::Config;

    #[test]
    fn a_process_that_has_ended_cannot_claim_to_lead() {
        let (dir, node) = (tempfile::tempdir().unwrap(), NodeId(1));
        let config = Config::named("test", |_| unreachable!(), 1, Seed(1), RunId(1), dir.path().to_owned());
        let mut world = LiveWorld::prepare(config).unwrap();
        world.host_mut(node).incarnation = 2;
        for (process, incarnation, leader) in [
            (ProcessState::Killed, 2, None),
            (ProcessState::External, 1, None),
            (ProcessState::External, 2, Some(node)),
        ] {
            world.host_mut(node).process = process;
            world.handle_notice(Notice::Leads(node, incarnation, true));
            assert_eq!(world.leader, leader);
        }
    }
}

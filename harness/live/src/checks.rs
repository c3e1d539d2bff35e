//! Checks whether the nodes of a program are ready, are healthy, and lead.

use std::cell::OnceCell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rashomon_backends::{Backends, Node};
use rashomon_core::{NodeId, Reason, SmallMap};
use rashomon_process::clock::Clock;
use rashomon_process::control::Report;
use rashomon_process::guest;
use rashomon_process::job::{Job, pause};
use rashomon_process::logging::OrLog;
use rashomon_process::notice::{Notice, Notices, OutputLine};
use rashomon_process::sockets::open_ports;
use rashomon_process::stalls::Stopwatch;
use rashomon_sandbox::messages::Ready;
use rashomon_sandbox::probe::{check_url, host_of};
use rashomon_system_file::{NodeCondition, NodeContext};
use rashomon_user_text::secrets;

/// The interval between checks of a node, and the timeout of each check.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a healthy container to open a port. Some containers never open a port.
const PORT_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay before the first health check of a container that has no open port yet. An earlier check could
/// get the process id that is in the program's old lock file, so that the lock would seem to be held.
const FIRST_HEALTH_CHECK: Duration = Duration::from_secs(1);

/// Tests a condition once. It must run on the machine of its node, and ends early if the flag is set.
pub(crate) type Check = Box<dyn Fn(&AtomicBool) -> Result<(), Reason> + Send>;

/// The checks that run in the background. They send their results as notices.
#[derive(Debug)]
pub(crate) struct Checks {
    clock: Clock,
    notices: Notices,
    /// Each job checks whether its node is ready, and then whether it leads.
    polls: SmallMap<NodeId, Job>,
    /// Each job runs the latest health check of its node, and then waits until the next is due.
    health: SmallMap<NodeId, Job<()>>,
}

impl Checks {
    pub(crate) fn new(clock: Clock, notices: &Notices) -> Checks {
        Checks { clock, notices: notices.clone(), polls: SmallMap::new(), health: SmallMap::new() }
    }

    /// Polls a node for readiness, unless its supervisor does so. Then keeps polling whether the node leads.
    pub(crate) fn start(&mut self, node: &Node, backends: &Backends) {
        let Some(context) = node.context() else { return };
        let is_supervised = backends.of(node.id).capabilities().supervised;
        let ready = match &context.role().ready {
            None => container_check(node, backends),
            Some(_) if is_supervised && Ready::of(context).is_some() => None,
            Some(condition) => check(node, backends, condition),
        };
        let leader = context.role().leader.as_ref().and_then(|condition| check(node, backends, condition));
        let (id, incarnation, notices) = (node.id, node.startup.incarnation(), self.notices.clone());
        let job = Job::start(&node.machine, move |cancelled| {
            if let Some(ready) = ready {
                await_success(&ready, cancelled)?;
                let line = OutputLine::Report(Report::Ready);
                let _ = notices.blocking_send(Notice::Output { node: id, incarnation, line });
            }
            if let Some(leader) = leader {
                let send = |leads| drop(notices.blocking_send(Notice::Leads(id, incarnation, leads)));
                report_changes(&leader, cancelled, send);
            }
            Ok(String::new())
        });
        self.polls.insert(id, job);
    }

    /// Stops polling a node. Returns why it was not ready, if a check has said so.
    pub(crate) fn give_up(&mut self, node: NodeId) -> Option<String> {
        self.polls.remove(&node)?.finish().err()
    }

    /// Begins the health check of a ready node, unless its last check or the pause after it still lasts.
    /// Returns false if the node has no check.
    pub(crate) fn check_health(&mut self, node: &Node, backends: &Backends) -> bool {
        if node.context().and_then(health_condition).is_none() {
            return false;
        }
        if self.health.get_mut(&node.id).is_none_or(|job| job.result().is_some())
            && let Some(check) = health_check(node, backends)
        {
            let (id, clock, notices) = (node.id, self.clock, self.notices.clone());
            let job = Job::start(&node.machine, move |cancelled| {
                let started = clock.now();
                let result = check(cancelled);
                // Run expensive checks less often, to leave CPU time for the nodes.
                let rest = (clock.now().since(started) * 4).clamp(CHECK_INTERVAL * 2, CHECK_INTERVAL * 8);
                if !cancelled.load(Ordering::Relaxed) {
                    let _ = notices.blocking_send(Notice::Health(id, started, result));
                    pause(rest, cancelled);
                }
                Ok(())
            });
            self.health.insert(id, job);
        }
        true
    }

    /// Cancels the running health checks. A check that hangs during a fault would delay the first check after
    /// the fault.
    pub(crate) fn cancel_health_checks(&mut self) {
        self.health.clear();
    }

    /// Cancels the checks of a node whose process has ended.
    pub(crate) fn cancel(&mut self, node: NodeId) {
        self.polls.remove(&node);
        self.health.remove(&node);
    }

    /// Cancels all checks, and waits for their ends.
    pub(crate) fn finish(&mut self) {
        for mut job in std::mem::take(&mut self.health).into_values() {
            job.finish().or_log("ending a health check");
        }
        for (node, mut job) in std::mem::take(&mut self.polls) {
            job.finish().or_log(format_args!("waiting for {node}"));
        }
    }
}

/// Repeats a check until it passes. If that is cancelled, returns the last failure before the cancellation.
fn await_success(check: &Check, cancelled: &AtomicBool) -> Result<(), String> {
    let mut earlier = None;
    let start = Instant::now();
    while let Err(Reason { text: missing, .. }) = check(cancelled) {
        if cancelled.load(Ordering::Relaxed) {
            return Err(earlier.unwrap_or(missing));
        }
        earlier = Some(missing);
        // A program that starts quickly is checked more often.
        pause((start.elapsed() / 4).clamp(CHECK_INTERVAL / 10, CHECK_INTERVAL), cancelled);
    }
    Ok(())
}

/// Repeats a check until that is cancelled, and reports when it begins or ceases to pass.
fn report_changes(check: &Check, cancelled: &AtomicBool, report: impl Fn(bool)) {
    let is_cancelled = || cancelled.load(Ordering::Relaxed);
    let mut passes = false;
    while !is_cancelled() {
        let start = Instant::now();
        if check(cancelled).is_ok() != passes && !is_cancelled() {
            passes = !passes;
            report(passes);
        }
        // Run expensive checks less often, to leave CPU time for the nodes. Virtual time hides what they
        // cost.
        let least = if guest::is_active() { CHECK_INTERVAL * 4 } else { CHECK_INTERVAL };
        pause((start.elapsed() * 4).clamp(least, CHECK_INTERVAL * 8), cancelled);
    }
}

/// The check of a condition at a node. `None` for a line in the log, which needs no polling.
pub(crate) fn check(node: &Node, backends: &Backends, condition: &NodeCondition) -> Option<Check> {
    check_within(node, backends, condition, CHECK_TIMEOUT)
}

/// The check of [`health_condition`]. That of a container gets at least the time that Docker would give it.
fn health_check(node: &Node, backends: &Backends) -> Option<Check> {
    let context = node.context()?;
    let container = context.container().filter(|_| context.role().ready.is_none());
    let timeout = container.map_or(CHECK_TIMEOUT, |container| container.health_timeout().max(CHECK_TIMEOUT));
    check_within(node, backends, &health_condition(context)?, timeout)
}

/// Like [`check`], with the timeout for a command.
fn check_within(
    node: &Node,
    backends: &Backends,
    condition: &NodeCondition,
    timeout: Duration,
) -> Option<Check> {
    let context = node.context()?;
    let (url, tls) = match condition {
        NodeCondition::Log(_) => return None,
        NodeCondition::Command(command) => {
            let task = backends.task(node, command);
            return Some(Box::new(move |cancelled| {
                task.run(timeout, cancelled).map(drop).map_err(|error| error.to_string().into())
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
fn container_check(node: &Node, backends: &Backends) -> Option<Check> {
    let context = node.context()?;
    if context.container().is_none() || context.process()?.runs_once {
        return None;
    }
    let health = health_check(node, backends);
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

/// The health check of a node. This is the role's `ready` condition if that is an HTTP request or a command.
/// A role without `ready` uses the health check of its container.
pub(crate) fn health_condition(context: NodeContext<'_>) -> Option<NodeCondition> {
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
    use std::cell::RefCell;

    use super::*;

    /// A check with these results, which is cancelled during the last one.
    fn scripted(results: &'static [Result<(), &str>]) -> Check {
        let results = RefCell::new(results.iter());
        Box::new(move |cancelled| {
            let mut results = results.borrow_mut();
            cancelled.store(results.len() == 1, Ordering::Relaxed);
            results.next().unwrap().map_err(Reason::from)
        })
    }

    #[test]
    fn a_cancelled_wait_reports_the_last_check_that_was_not_cut_short() {
        let check = scripted(&[Err("refused"), Err("status 503"), Err("cancelled")]);
        assert_eq!(await_success(&check, &AtomicBool::new(false)), Err("status 503".to_owned()));
    }

    #[test]
    fn only_changes_are_reported_and_a_cancelled_check_is_none() {
        let check = scripted(&[Err("no"), Ok(()), Ok(()), Err("no"), Ok(()), Err("cancelled")]);
        let reports = RefCell::new(Vec::new());
        report_changes(&check, &AtomicBool::new(false), |passes| reports.borrow_mut().push(passes));
        assert_eq!(reports.into_inner(), [true, false, true]);
    }
}

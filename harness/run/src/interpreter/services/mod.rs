//! What a run observes of a program's services: their outages, their calls, and whether the test depends on
//! them.

mod absence;
pub(super) mod traffic;
mod outages;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rashomon_core::{
    ActiveClock, FabricKind, FaultId, FaultKind, JobsDone, Link, NodeId, ProcessExit, ReasonKind, Roles,
    Serves, SmallMap, SmallSet, Stalls, TestCommand, Time,
};
use rashomon_plan::{Plan, ProgramInfo};
use rashomon_results::services::Observed;
use rashomon_results::{Note, NoteKind, UntestedFault};
use rashomon_verdict::starvation;
use rashomon_verdict::{InjectedFault, Record};

use super::clients::pool::Open;
use super::{Completed, names};
use absence::{Absence, Source};
use outages::Outages;
use traffic::TestTraffic;

pub(super) struct Services<'a> {
    plan: &'a Plan,
    roles: Roles,
    /// The roles that keep running, if there are several.
    names: &'a [String],
    /// The nodes that may never talk to another, and whose packets all pass the harness.
    maybe_silent: Vec<NodeId>,
    /// The nodes that have answered a request.
    answering: SmallSet<NodeId>,
    /// The nodes to which a request went first.
    asked: SmallSet<NodeId>,
    /// How often the sender of each link had tried to connect when the latest fault began.
    attempts: SmallMap<Link, u64>,
    /// The links on which a node has tried to connect to one that was down.
    failed_calls: SmallSet<Link>,
    /// `None` if the verdict shows no outages.
    outages: Option<Outages>,
    absence: Absence,
    pub(super) traffic: TestTraffic,
}

impl<'a> Services<'a> {
    pub(super) fn new(plan: &'a Plan, nodes: &[NodeId], roles: Roles, clock: ActiveClock) -> Services<'a> {
        let program = plan.system.kind.external();
        let services = &plan.system.declared.services;
        let counts_packets = program.is_some() && plan.fabric == FabricKind::Tun;
        Services {
            plan,
            roles,
            names: if services.len() > 1 { services } else { &[] },
            maybe_silent: if counts_packets { nodes.to_vec() } else { Vec::new() },
            answering: SmallSet::new(),
            asked: SmallSet::new(),
            attempts: SmallMap::new(),
            failed_calls: SmallSet::new(),
            // The requests of the workload `recovery` may go to different services.
            outages: program.map(|_| Outages::new(plan.is_unchecked())),
            absence: Absence::new(clock),
            traffic: TestTraffic::default(),
        }
    }

    pub(super) fn are_several(&self) -> bool {
        !self.names.is_empty()
    }

    pub(super) fn end_warm_up(&mut self) {
        if self.are_several() {
            self.absence.begin();
        }
    }

    /// Keeps the errors of the start from counting as usual.
    pub(super) fn restart_baseline(&mut self) {
        self.absence.forget_requests();
    }

    /// Keeps the latencies and errors of another mix from counting as usual.
    pub(super) fn close_baseline(&mut self) {
        self.absence.close_baseline();
    }

    /// Handles a fault that is about to be injected beside the `active` ones.
    pub(super) fn observe_injection(
        &mut self,
        id: FaultId,
        mut active: impl Iterator<Item = FaultKind>,
        has_recovered: bool,
    ) {
        let is_alone = active.all(|kind| kind == FaultKind::SlowDisk);
        self.absence.observe_injection(id, is_alone, has_recovered);
    }

    /// Takes the attempts to connect up to the fault that has just begun.
    pub(super) fn count_attempts_from(&mut self, attempts: Vec<(Link, u64)>) {
        self.attempts = attempts.into_iter().collect();
    }

    /// Handles a fault that is about to be healed, with the attempts to connect so far.
    pub(super) fn observe_healing(
        &mut self,
        id: FaultId,
        faults: &[InjectedFault],
        attempts: Vec<(Link, u64)>,
    ) {
        let is_down =
            |fault: &&InjectedFault| fault.id == id && fault.kind.is_outage() && !fault.kind.is_link();
        let Some(fault) = faults.iter().rev().find(is_down) else { return };
        let is_new = |(link, count): &(Link, u64)| self.attempts.get(link) < Some(count);
        let new = attempts.into_iter().filter(is_new).map(|(link, _)| link);
        self.failed_calls.extend(new.filter(|link| fault.nodes.contains(&link.to)));
    }

    pub(super) fn observe_invocation(&mut self, open: &Open) {
        self.asked.insert(open.first);
        if let Some(outages) = &mut self.outages {
            outages.sent(open);
        }
    }

    /// Handles the end of a request. `wait` is the time for which it has found a write to be invisible.
    pub(super) fn observe_completion(
        &mut self,
        completed: &Completed,
        wait: Option<Range<Time>>,
        faults: &[InjectedFault],
    ) {
        if let Some(outages) = &mut self.outages {
            outages.observe(completed, completed.mismatch.is_some() && self.plan.custom_workload().is_none());
        }
        self.answering.extend(completed.answered);
        let hidden_error = completed.open.hidden_error.as_ref().map(|reason| reason.kind);
        let is_error = (completed.failure.or(hidden_error))
            .is_some_and(|kind| ReasonKind::ERRORS.contains(&kind) || kind == ReasonKind::Rejected);
        self.absence.add(Source::Requests, completed.open.invoked..completed.op.time, is_error, faults);
        if let Some(wait) = wait {
            self.absence.add(Source::Backlog, wait, false, faults);
        }
    }

    pub(super) fn observe_health(
        &mut self,
        node: NodeId,
        span: Range<Time>,
        is_error: bool,
        faults: &[InjectedFault],
    ) {
        self.absence.add(Source::Health(node), span, is_error, faults);
    }

    /// Whether a service is away, and nothing has noticed that yet.
    pub(super) fn has_unnoticed_outage(&self, faults: &[InjectedFault]) -> bool {
        faults.last().is_some_and(|fault| self.absence.is_unnoticed(fault))
    }

    /// The outages that have ended. `None` if the run has no clients.
    pub(super) fn outages(&self) -> Option<&[Range<Time>]> {
        self.outages.as_ref().filter(|_| self.plan.has_clients()).map(|outages| &outages.ended[..])
    }

    /// For each service, what has been seen so far to depend on it.
    pub(super) fn observed(&self) -> BTreeMap<String, Observed> {
        self.names.iter().map(|name| (name.clone(), self.observer_of(name))).collect()
    }

    fn observer_of(&self, service: &str) -> Observed {
        let nodes = self.roles.nodes(service);
        let is_hidden = |link: &Link| nodes.contains(&link.to) && self.callers().contains(&link.from);
        if self.is_needed(service) {
            Observed::ByOthers
        } else if nodes.iter().any(|node| self.absence.has_health_check(*node)) {
            Observed::ByOwnHealthCheck
        } else if self.failed_calls.iter().any(is_hidden) {
            Observed::ByCalls
        } else {
            Observed::No
        }
    }

    /// The nodes of the services that are needed, and those that they call, directly or through others.
    fn callers(&self) -> Vec<NodeId> {
        let needed = self.names.iter().filter(|name| self.is_needed(name));
        let mut callers: Vec<NodeId> = needed.flat_map(|name| self.roles.nodes(name)).copied().collect();
        while let Some(link) =
            self.attempts.keys().find(|link| callers.contains(&link.from) && !callers.contains(&link.to))
        {
            callers.push(link.to);
        }
        callers
    }

    /// Whether a request, a test or the health check of another service depends on this service.
    fn is_needed(&self, service: &str) -> bool {
        let nodes = self.roles.nodes(service);
        // The workload `recovery` may have left out the only request of a service.
        let is_left_out = self.plan.is_unchecked() && !nodes.iter().any(|node| self.answering.contains(node));
        let gets_requests = self.plan.has_clients()
            && !is_left_out
            && self.roles.iter().any(|(role, _)| role.name == service && role.serves != Serves::Nothing);
        gets_requests || self.traffic.reaches(nodes) || self.absence.is_noticed(service)
    }

    /// The services that get no further trials, because nothing noticed when all their nodes were down.
    ///
    /// Only the test of a Compose file alone gives up services. A user's own tests and workloads may show
    /// damage later, although they do not notice the outage.
    pub(super) fn given_up(&self, faults: &[InjectedFault], stalls: &Stalls) -> BTreeSet<String> {
        if self.new_command().is_none() {
            return BTreeSet::new();
        }
        let was_down = |service: &str| {
            faults.iter().any(|fault| {
                fault.kind.ends_process()
                    && fault.services == [service]
                    && self.roles.nodes(service).iter().all(|node| fault.nodes.contains(node))
                    && fault.until < Time::MAX
                    && !starvation::has_long_stall(stalls, fault.from..fault.until)
            })
        };
        let unobserved = self.names.iter().filter(|name| self.observer_of(name) == Observed::No);
        unobserved.filter(|name| was_down(name)).cloned().collect()
    }

    fn new_command(&self) -> Option<&str> {
        self.plan.system.declared.new_command.as_deref()
    }

    /// Says which lines would make the test reach the services that it has given up.
    fn advice(&self, faults: &[InjectedFault], stalls: &Stalls) -> Option<Note> {
        let names: Vec<String> = self.given_up(faults, stalls).into_iter().collect();
        let command = self.new_command().filter(|_| !names.is_empty())?;
        let text = format!(
            "further trials of {} were left out, since no request noticed the kill. To get them, run \
             `{command}`, and add one of these",
            names.join(", ")
        );
        let has_serves = self.roles.iter().any(|(role, _)| matches!(role.serves, Serves::Only(_)));
        let places = if has_serves { "[client.http], and to a role's `serves`" } else { "[client.http]" };
        let excerpt = vec![
            format!("data = {{ get = \"/PATH\" }}   # a page that needs {}: to {places}", names[0]),
            "verify = \"COMMAND\"         # your own tests: to [tests]".to_owned(),
        ];
        Some(Note { kind: NoteKind::Scope, text, excerpt })
    }

    /// The dependencies between roles, as pairs of caller and callee. They come from `after` in the system
    /// file and from the `opened` connections. Only callees that faults may target are included.
    pub(super) fn calls(&self, opened: &[(Link, u16)]) -> BTreeSet<(String, String)> {
        let roles = &self.roles;
        let observed = opened
            .iter()
            .filter_map(|(link, _)| Some((&roles.of(link.from)?.name, &roles.of(link.to)?.name)));
        let declared = self.plan.system.declared.dependencies.iter().map(|(role, earlier)| (role, earlier));
        let is_target = |name: &String| roles.iter().any(|(role, _)| role.faults && role.name == *name);
        let calls = observed.chain(declared).filter(|(from, to)| from != to && is_target(to));
        calls.map(|(from, to)| (from.clone(), to.clone())).collect()
    }

    /// The nodes that are known to have exchanged no packet with another node.
    pub(super) fn silent_nodes(&self, delivered: &[(Link, u64)]) -> SmallSet<NodeId> {
        let mut silent: SmallSet<NodeId> = self.maybe_silent.iter().copied().collect();
        for (link, _) in delivered.iter().filter(|(link, count)| *count > 0 && !link.is_of_clients()) {
            silent.remove(&link.from);
            silent.remove(&link.to);
        }
        silent
    }

    /// What clients have seen of the jobs of a process that has ended. The backlog last shrank at `progress`.
    pub(super) fn jobs_done(&self, exit: &ProcessExit, progress: Option<Time>) -> JobsDone {
        let (roles, ProgramInfo { workers, has_jobs, .. }) = (&self.roles, &*self.plan.system.declared);
        let role = roles.of(exit.node).map_or("", |role| role.name.as_str());
        let Some(has_readiness_check) = workers.get(role) else { return JobsDone::No };
        // Without a backlog, only `verify` sees whether jobs get done.
        let may_have_jobs =
            progress.map_or(self.plan.test_command(TestCommand::Verify).is_some(), |at| at > Time::ZERO);
        if exit.ready_for.is_zero() || !may_have_jobs {
            return JobsDone::No;
        }
        // With only `settle`, or beside another such role, this one may have nothing to do with the workload.
        let is_needed = *has_jobs && workers.len() == 1;
        let has_started = *has_readiness_check || roles.nodes(role).len() == 1;
        if is_needed && has_started && progress > Some(exit.at - exit.ready_for) {
            JobsDone::Yes
        } else {
            JobsDone::Possibly
        }
    }

    /// Records the trials that were left out because their nodes were silent.
    pub(super) fn report_silence(&self, trials: &[String], delivered: &[(Link, u64)], record: &mut Record) {
        let silent = self.silent_nodes(delivered);
        let is_total = self.roles.fault_targets().iter().all(|node| silent.contains(node));
        let kind = FaultKind::Partition;
        if record.coverage.get(&kind).is_some_and(|fault| fault.injected == 0) && is_total {
            record.coverage.remove(&kind);
            let reason = "not tried, since the nodes never sent each other a message";
            record.untested.push(UntestedFault::new(kind, reason.to_owned()));
        } else {
            let text = format!("left out `{}`: those nodes had exchanged no message", trials.join("`, `"));
            record.notes.push(Note::new(NoteKind::IdleFault, text));
        }
    }

    /// Names the nodes of a program that were sent requests, and left all of them to the others.
    fn idle_nodes(&self) -> Option<Note> {
        let idle: Vec<NodeId> = self.asked.difference(&self.answering).copied().collect();
        let text = format!(
            "{} never served a request. That is normal for a follower, and a mistake for a node that should serve",
            names(&idle)
        );
        (self.plan.system.kind.is_program() && !idle.is_empty() && !self.answering.is_empty())
            .then(|| Note::new(NoteKind::NodesDoNotServe, text))
    }

    /// Records the observations of a run that ends `now`.
    pub(super) fn finish(self, now: Time, record: &mut Record) {
        record.observed = self.observed();
        record.notes.extend(self.idle_nodes().filter(|_| record.totals.tested > Time::ZERO));
        record.notes.extend(self.advice(&record.faults, &record.stalls));
        record.outages = self.outages.unwrap_or_default().finish(now);
    }
}

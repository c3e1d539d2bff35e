//! What the live view knows. Its size does not grow with the length of a run.

use std::collections::VecDeque;
use std::time::Duration;

use rashomon_core::{
    Disruption, Downtime, FaultId, FaultKind, Kind, NodeId, Process, Roles, SmallMap, SmallSet, Time,
};
use rashomon_plan::Plan;
use rashomon_run::progress::{Event, NodeStates, Phase};

use super::FRESH_CLUSTER;

/// The longest strip. Older columns are dropped.
pub(super) const MAX_COLUMNS: usize = 120;
/// The time limit spans this many columns, which fit into a terminal of 80, unless it is very short or long.
const COLUMNS_OF_LIMIT: u32 = 48;
/// The most lines that wait for a terminal that accepts no output.
pub(super) const MAX_UNPRINTED: usize = 1000;
/// With more open faults than this, those that are healed no longer wait for an earlier one.
const MAX_OPEN_FAULTS: usize = 4;
/// A new leader is listed as a consequence of a fault until this long after its healing.
const AFTERMATH: Duration = Duration::from_secs(2);

/// All that is on the screen, or about to be printed.
#[derive(Clone, Default)]
pub(super) struct State {
    /// `None` for a single run.
    pub(super) suite: Option<Suite>,
    /// The running cases, in the order in which they began.
    pub(super) cases: SmallMap<u64, Case>,
    pub(super) unprinted: Unprinted,
}

impl State {
    /// Changes the run of a case, if it has one. Only a run that is shown in full prints lines.
    pub(super) fn change_run(&mut self, case: u64, change: impl FnOnce(&mut Run, &mut dyn FnMut(Line))) {
        let Some(run) = self.cases.get_mut(&case).and_then(|case| case.run.as_mut()) else { return };
        let prints = run.detail == Detail::Strips;
        change(run, &mut |line| {
            if prints {
                self.unprinted.push(line);
            }
        });
    }

    /// Removes a case from the screen. Its faults stay.
    pub(super) fn end_case(&mut self, case: u64) {
        self.change_run(case, Run::close_faults);
        self.cases.remove(&case);
    }
}

#[derive(Clone)]
pub(super) struct Suite {
    pub(super) unit: &'static str,
    pub(super) count: Option<u64>,
    pub(super) budget: Option<Duration>,
    pub(super) done: u64,
    pub(super) failure: Option<String>,
}

#[derive(Clone)]
pub(super) struct Case {
    pub(super) name: String,
    /// When it began, since the start of the view.
    pub(super) begun: Duration,
    /// `None` for a simulation.
    pub(super) run: Option<Run>,
}

/// The lines that will not change any more. They are printed once, above the part that is redrawn.
#[derive(Clone, Default)]
pub(super) struct Unprinted {
    pub(super) lines: VecDeque<Line>,
    /// The number of earlier lines that were dropped.
    pub(super) dropped: u64,
}

#[derive(Clone)]
pub(super) enum Line {
    Text(String),
    Fault(Fault),
}

impl Unprinted {
    pub(super) fn push(&mut self, line: Line) {
        if self.lines.len() == MAX_UNPRINTED {
            self.lines.pop_front();
            self.dropped += 1;
        }
        self.lines.push_back(line);
    }
}

/// How much of a run is shown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// Its faults, its trials and a strip for each node.
    Strips,
    /// One row, among other runs.
    Row,
}

/// The condition of a node. A column of its strip shows the greatest one that occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mark {
    Up,
    /// Under a fault that lets the node run and be reached.
    Disturbed,
    Leader,
    DisturbedLeader,
    Starting,
    Partitioned,
    Paused,
    Down,
}

#[derive(Clone)]
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) name: String,
    /// `None` if all nodes have the same role, or if the name says it.
    pub(super) role: Option<String>,
    pub(super) is_running: bool,
    pub(super) is_ready: bool,
}

/// A fault, and what followed it.
#[derive(Clone)]
pub(super) struct Fault {
    id: FaultId,
    pub(super) kind: FaultKind,
    pub(super) target: String,
    nodes: SmallSet<NodeId>,
    cuts_links: bool,
    pub(super) begun: Time,
    pub(super) healed: Option<Time>,
    /// The name of the first new leader, and when it was seen.
    pub(super) leader: Option<(String, Time)>,
}

/// One step of time in all strips.
#[derive(Clone, Default)]
pub(super) struct Column {
    /// One for each node.
    pub(super) marks: Vec<Mark>,
    /// The successful requests. `None` outside the main phase, where not all requests are recorded.
    pub(super) ok: Option<u64>,
}

/// A run with real processes.
#[derive(Clone)]
pub(super) struct Run {
    pub(super) detail: Detail,
    pub(super) limit: Duration,
    pub(super) has_clients: bool,
    /// Whether the system announces each leader. An inferred leader is not announced again after a restart.
    pub(super) announces_leaders: bool,
    pub(super) nodes: Vec<Node>,
    pub(super) cluster: Cluster,
}

/// The part of a run that begins anew with a fresh cluster.
#[derive(Clone, Default)]
pub(super) struct Cluster {
    /// `None` while the run waits for its turn.
    pub(super) phase: Option<Phase>,
    /// How much time the stalls of the machine have taken.
    pub(super) stalled: Duration,
    pub(super) now: Time,
    /// When the main phase began.
    pub(super) start: Time,
    pub(super) ok: u64,
    pub(super) fail: u64,
    pub(super) info: u64,
    pub(super) leader: Option<NodeId>,
    /// The latest leader that was reported, with the number of leader changes.
    pub(super) election: Option<(NodeId, u64)>,
    /// The faults whose lines may still change.
    pub(super) faults: Vec<Fault>,
    pub(super) columns: VecDeque<Column>,
    /// The unfinished column, and when it ends. `None` before the main phase.
    current: Option<(Column, Time)>,
}

impl Run {
    pub(super) fn new(plan: &Plan, ids: &[NodeId], detail: Detail) -> Run {
        let names = plan.system.names();
        let roles = Roles::assign(&plan.system.roles, ids).ok();
        let roles = roles.filter(|roles| names.is_empty() && roles.iter().count() > 1);
        let node = |id| Node {
            id,
            name: names.of(id),
            role: roles.as_ref().and_then(|roles| Some(roles.of(id)?.name.clone())),
            is_running: true,
            is_ready: false,
        };
        Run {
            detail,
            limit: plan.time_limit,
            has_clients: plan.has_clients(),
            announces_leaders: plan.system.leads.is_some(),
            nodes: ids.iter().copied().map(node).collect(),
            cluster: Cluster::default(),
        }
    }

    /// Applies an event, and passes the lines that are final to `print`.
    pub(super) fn update(&mut self, event: &Event<'_>, print: &mut dyn FnMut(Line)) {
        let text = match event {
            Event::Op(op) => {
                self.advance(op.time);
                return self.cluster.count(op.kind, op.process);
            }
            Event::Stalled(time) => {
                self.cluster.stalled = *time;
                return;
            }
            Event::Tick(now) => {
                self.advance(*now);
                return self.cluster.close_old_faults(print);
            }
            Event::Nodes(states) => return self.observe(states),
            Event::Injected(id, disruption, target) => return self.inject(*id, disruption, target),
            Event::Healed(id) => {
                if let Some(fault) = self.cluster.faults.iter_mut().find(|fault| fault.id == *id) {
                    fault.healed = Some(self.cluster.now);
                }
                return;
            }
            Event::Phase(phase) => return self.enter(*phase, print),
            Event::FreshCluster => {
                self.close_faults(print);
                self.cluster = Cluster::default();
                self.nodes.iter_mut().for_each(|node| (node.is_running, node.is_ready) = (true, false));
                FRESH_CLUSTER.to_owned()
            }
            Event::Violation(text) => format!("{:6.1} s  violation: {text}", self.cluster.now.as_secs_f64()),
            Event::Trial(result) => format!("  {result}"),
            Event::Waiting(text) => format!("  waiting for {text}"),
            Event::Problem(text) => format!("  problem: {text}"),
        };
        self.cluster.close_healed_faults(print);
        print(Line::Text(text));
    }

    /// Prints all faults that are still open.
    fn close_faults(&mut self, print: &mut dyn FnMut(Line)) {
        self.cluster.faults.drain(..).map(Line::Fault).for_each(print);
    }

    /// The active faults of a node.
    pub(super) fn faults_of(&self, node: NodeId) -> impl Iterator<Item = &Fault> {
        self.cluster.faults.iter().filter(move |fault| fault.healed.is_none() && fault.nodes.contains(&node))
    }

    pub(super) fn mark(&self, node: &Node) -> Mark {
        let faults = || self.faults_of(node.id);
        if !node.is_running {
            let is_killed = faults().any(|fault| fault.kind.is_crash());
            let is_paused = faults().any(|fault| fault.kind.pauses());
            return if is_paused && !is_killed { Mark::Paused } else { Mark::Down };
        }
        if faults().any(|fault| fault.cuts_links) {
            return Mark::Partitioned;
        }
        match (self.cluster.leader == Some(node.id), faults().next().is_some()) {
            _ if !node.is_ready => Mark::Starting,
            (true, true) => Mark::DisturbedLeader,
            (true, false) => Mark::Leader,
            (false, true) => Mark::Disturbed,
            (false, false) => Mark::Up,
        }
    }

    /// The successful requests per second, over about the last second. `None` outside the main phase.
    pub(super) fn rate(&self) -> Option<f64> {
        let wanted = (1.0 / self.step().as_secs_f64()).round() as usize;
        let counts: Vec<u64> =
            self.cluster.columns.iter().rev().take(wanted).map_while(|column| column.ok).collect();
        let seconds = self.step().as_secs_f64() * counts.len() as f64;
        let is_known = self.has_clients && self.cluster.phase == Some(Phase::Main) && !counts.is_empty();
        is_known.then(|| counts.iter().sum::<u64>() as f64 / seconds)
    }

    /// The time that one column covers.
    fn step(&self) -> Duration {
        (self.limit / COLUMNS_OF_LIMIT).clamp(Duration::from_millis(200), Duration::from_secs(1))
    }

    fn enter(&mut self, phase: Phase, print: &mut dyn FnMut(Line)) {
        self.cluster.phase = Some(phase);
        if phase == Phase::Main {
            self.cluster.start = self.cluster.now;
            self.cluster.current = Some((self.new_column(), self.cluster.now + self.step()));
        } else if let Some((column, _)) = &mut self.cluster.current {
            column.ok = None;
        }
        if phase == Phase::Stopping {
            self.close_faults(print);
        }
    }

    fn new_column(&self) -> Column {
        Column {
            marks: self.nodes.iter().map(|node| self.mark(node)).collect(),
            ok: (self.cluster.phase == Some(Phase::Main)).then_some(0),
        }
    }

    /// Finishes the columns that have ended by `now`.
    fn advance(&mut self, now: Time) {
        self.cluster.now = self.cluster.now.max(now);
        while let Some((column, end)) = self.cluster.current.take_if(|(_, end)| *end <= now) {
            if self.cluster.columns.len() == MAX_COLUMNS {
                self.cluster.columns.pop_front();
            }
            self.cluster.columns.push_back(column);
            self.cluster.current = Some((self.new_column(), end + self.step()));
        }
    }

    /// Adds the present condition of each node to the unfinished column.
    fn mark_column(&mut self) {
        let marks = self.new_column().marks;
        if let Some((column, _)) = &mut self.cluster.current {
            column.marks.iter_mut().zip(marks).for_each(|(old, new)| *old = new.max(*old));
        }
    }

    fn observe(&mut self, states: &NodeStates<'_>) {
        for node in &mut self.nodes {
            node.is_running = states.running.contains(&node.id);
            node.is_ready = states.ready.contains(&node.id);
        }
        let election = states.leader.map(|leader| (leader, states.leader_changes));
        if election != self.cluster.election
            && let Some(leader) = self.nodes.iter().find(|node| Some(node.id) == states.leader)
        {
            self.cluster.add_leader(&leader.name);
            (self.cluster.leader, self.cluster.election) = (states.leader, election);
        }
        self.forget_dead_leader();
        self.mark_column();
    }

    /// A leader that has lost its process does not lead again until it says so.
    fn forget_dead_leader(&mut self) {
        let leader = self.nodes.iter().find(|node| Some(node.id) == self.cluster.leader);
        if self.announces_leaders && leader.is_some_and(|node| self.mark(node) == Mark::Down) {
            self.cluster.leader = None;
        }
    }

    fn inject(&mut self, id: FaultId, disruption: &Disruption, target: &str) {
        let kind = disruption.kind();
        let nodes = hit_nodes(disruption, &self.nodes);
        // The node may be back before the next report of the states.
        if kind.is_crash() && !kind.kills_one_process() || kind.pauses() {
            for node in self.nodes.iter_mut().filter(|node| nodes.contains(&node.id)) {
                node.is_running = false;
            }
        }
        self.cluster.faults.push(Fault {
            id,
            kind,
            target: target.to_owned(),
            nodes,
            cuts_links: !disruption.cut_links().is_empty(),
            begun: self.cluster.now,
            healed: None,
            leader: None,
        });
        self.forget_dead_leader();
        self.mark_column();
    }
}

impl Cluster {
    fn count(&mut self, kind: Kind, process: Process) {
        match kind {
            _ if process == Process::Nemesis => {}
            Kind::Invoke => {}
            Kind::Ok => {
                self.ok += 1;
                if let Some((Column { ok: Some(ok), .. }, _)) = &mut self.current {
                    *ok += 1;
                }
            }
            Kind::Fail => self.fail += 1,
            Kind::Info => self.info += 1,
        }
    }

    /// Lists a new leader with the latest fault that hit the previous one, or else with the latest fault.
    fn add_leader(&mut self, name: &str) {
        let previous = self.election.map(|(node, _)| node);
        let candidates = self.faults.iter_mut().filter(|fault| fault.leader.is_none());
        let fault = candidates.max_by_key(|fault| previous.is_some_and(|node| fault.nodes.contains(&node)));
        if let Some(fault) = fault {
            fault.leader = Some((name.to_owned(), self.now));
        }
    }

    /// Prints the faults that nothing will follow any more, in the order of their injection if possible.
    fn close_old_faults(&mut self, print: &mut dyn FnMut(Line)) {
        let is_old = |fault: &&Fault| fault.healed.is_some_and(|healed| self.now.since(healed) >= AFTERMATH);
        let old = self.faults.iter().take_while(is_old).count();
        self.faults.drain(..old).map(Line::Fault).for_each(&mut *print);
        while self.faults.len() > MAX_OPEN_FAULTS
            && let Some(healed) = self.faults.iter().position(|fault| fault.healed.is_some())
        {
            print(Line::Fault(self.faults.remove(healed)));
        }
    }

    fn close_healed_faults(&mut self, print: &mut dyn FnMut(Line)) {
        self.faults.extract_if(.., |fault| fault.healed.is_some()).map(Line::Fault).for_each(print);
    }
}

impl Fault {
    /// How long it lasted. `None` while it is active, and for a fault that is over at once.
    pub(super) fn length(&self) -> Option<Duration> {
        let healed = self.healed.filter(|_| self.kind.spec().downtime != Downtime::Restart)?;
        Some(healed.since(self.begun))
    }
}

/// The nodes whose strips show a fault.
fn hit_nodes(disruption: &Disruption, nodes: &[Node]) -> SmallSet<NodeId> {
    let ids = nodes.iter().map(|node| node.id);
    match disruption {
        // A partition cuts links of every node. Leave out the nodes that have lost the fewest, which are the
        // largest side, unless all have lost as many.
        Disruption::Links { links, .. } => {
            let mut counts: SmallMap<NodeId, usize> = ids.map(|id| (id, 0)).collect();
            for end in links.iter().flat_map(|link| [link.from, link.to]) {
                counts.entry(end).and_modify(|count| *count += 1);
            }
            let fewest = counts.values().copied().min().unwrap_or(0);
            let is_even = counts.values().all(|count| *count == fewest);
            counts.into_iter().filter(|(_, count)| is_even || *count > fewest).map(|(id, _)| id).collect()
        }
        Disruption::Membership { steps } => {
            ids.filter(|id| steps.iter().any(|members| !members.contains(id))).collect()
        }
        _ => disruption.nodes().iter().copied().collect(),
    }
}

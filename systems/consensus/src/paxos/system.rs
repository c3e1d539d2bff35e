//! Multi-Paxos as a system: options, and how nodes boot.

use std::time::Duration;

use rashomon_core::{
    BootError, Context, Invariant, Node, NodeId, OptionInfo, Scenario, Setup, StateView, System, SystemInfo,
    Tolerance, Unit,
};
use rashomon_kit::{ELECTION_MAX, ELECTION_MIN, HEARTBEAT, Timing};

use super::bugs::{BUGS, QUORUM_OF_HALF};
use super::node::PaxosNode;
use super::protocol::{PaxosProtocol, Probe, Record};
use super::{invariants, views};

pub(super) type Cx<'a> = Context<'a, PaxosProtocol>;

const SNAPSHOT_EVERY: OptionInfo = OptionInfo {
    name: "snapshot-every",
    summary: "applied slots from one snapshot to the next; 0 takes none",
    unit: Unit::Count,
    default: 256,
    range: (8, 512),
};
const WINDOW: OptionInfo = OptionInfo {
    name: "window",
    summary: "most slots that a leader proposes at a time",
    unit: Unit::Count,
    default: 64,
    range: (4, 64),
};

/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) me: NodeId,
    pub(super) nodes: Vec<NodeId>,
    /// The size of a majority: any two majorities have a node in common.
    pub(super) quorum: usize,
    pub(super) timing: Timing,
    /// Applied slots from one snapshot to the next; 0 takes none.
    pub(super) snapshot_every: u64,
    /// Maximum number of slots that a leader proposes at a time.
    pub(super) window: usize,
}

impl Config {
    pub(super) fn new(setup: &Setup) -> Result<Config, BootError> {
        let half = setup.nodes.len() / 2;
        Ok(Config {
            me: setup.me,
            nodes: setup.nodes.clone(),
            quorum: if setup.has(QUORUM_OF_HALF) { half } else { half + 1 },
            timing: Timing::new(setup)?,
            snapshot_every: setup.option(&SNAPSHOT_EVERY)?,
            window: usize::try_from(setup.positive(&WINDOW)?).unwrap_or(usize::MAX),
        })
    }

    /// All other nodes.
    pub(super) fn peers(&self) -> impl Iterator<Item = NodeId> + use<'_> {
        self.nodes.iter().copied().filter(|node| *node != self.me)
    }
}

const SCENARIOS: &[Scenario] = &[
    Scenario::InboundPartition,
    Scenario::Outage,
    Scenario::SlowNetwork(Duration::from_millis(60)),
    Scenario::SlowDisks(Duration::from_millis(100)),
    Scenario::Quiescence,
];

/// Multi-Paxos, under the name `paxos`.
#[derive(Clone, Copy, Debug)]
pub struct Paxos;

impl System for Paxos {
    type Protocol = PaxosProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "paxos",
            summary: "multi-Paxos: a sequence of agreements on a log",
            paper: "Lamport, Paxos Made Simple, 2001; van Renesse and Altinbuken, Paxos Made Moderately Complex, \
                    2015",
            workloads: &["register", "set", "counter"],
            deletes: true,
            sessions: true,
            leads: Some(|probe| match probe.get() {
                Some(Probe::Leader { ballot, .. }) => Some(ballot.number()),
                _ => None,
            }),
            tolerates: Some(|setup| Ok(vec![Tolerance::minority(&setup.nodes)])),
            options: &[HEARTBEAT, ELECTION_MIN, ELECTION_MAX, SNAPSHOT_EVERY, WINDOW],
            rules_out: Timing::rules_out,
            bugs: BUGS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<PaxosProtocol>>, BootError> {
        Ok(Box::new(PaxosNode::boot(setup, records)?))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}

//! Raft as a system: options, and how nodes boot.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::{
    BootError, Context, CustomScenario, Invariant, MembershipChange, Node, NodeId, OptionInfo, Scenario,
    ScenarioStep, Setup, StateView, System, SystemInfo, Tolerance, Unit,
};
use rashomon_kit::{ELECTION_MAX, ELECTION_MIN, HEARTBEAT, Timing};

use super::bugs::BUGS;
use super::node::RaftNode;
use super::protocol::{Probe, RaftProtocol, Record};
use super::{invariants, views};

/// The context of a node that replicates the state machine `M`.
pub type Cx<'a, M> = Context<'a, RaftProtocol<M>>;

/// The option for how often a node takes a snapshot.
pub const SNAPSHOT_EVERY: OptionInfo = OptionInfo {
    name: "snapshot-every",
    summary: "applied entries from one snapshot to the next; 0 takes none",
    unit: Unit::Count,
    default: 256,
    range: (8, 512),
};
/// The option for the size of messages.
pub const BATCH: OptionInfo = OptionInfo {
    name: "batch",
    summary: "most entries that one message carries",
    unit: Unit::Count,
    default: 64,
    range: (8, 64),
};
const PRE_VOTE: OptionInfo = OptionInfo::choice(
    "pre-vote",
    "whether a node asks for pre-votes before it starts an election",
    &["on", "off"],
);

/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub struct Config {
    pub(super) me: NodeId,
    /// Every node, also those that are added later. All of them form the first configuration.
    pub(super) nodes: Vec<NodeId>,
    pub(super) timing: Timing,
    /// Applied entries from one snapshot to the next; 0 takes none.
    pub(super) snapshot_every: u64,
    /// Maximum number of entries of one message.
    pub(super) batch: usize,
    /// Whether an election timeout leads to pre-votes, or else at once to an election.
    pub(super) has_pre_vote: bool,
}

impl Config {
    /// A node of the cluster that these nodes form.
    pub fn new(setup: &Setup, nodes: Vec<NodeId>) -> Result<Config, BootError> {
        Ok(Config {
            me: setup.me,
            nodes,
            timing: Timing::new(setup)?,
            snapshot_every: setup.option(&SNAPSHOT_EVERY)?,
            batch: usize::try_from(setup.positive(&BATCH)?).unwrap_or(usize::MAX),
            has_pre_vote: setup.choice(&PRE_VOTE)? == "on",
        })
    }
}

const SCENARIOS: &[Scenario] = &[
    Scenario::InboundPartition,
    Scenario::DeadNodeRemoval,
    Scenario::Custom(&DEAD_NODE_REFUSAL),
    Scenario::Outage,
    Scenario::SlowNetwork(Duration::from_millis(60)),
    Scenario::SlowDisks(Duration::from_millis(100)),
    Scenario::Quiescence,
];

/// A server that cannot catch up must not count for a majority (dissertation, 4.2.1).
const DEAD_NODE_REFUSAL: CustomScenario = CustomScenario {
    name: "dead-node-refusal",
    summary: "refuses to add a node that is down",
    steps: |nodes, rng| {
        let node = nodes[rng.random_range(1..nodes.len())];
        let add = MembershipChange::Add(node).body();
        vec![ScenarioStep::Kill(vec![node]), ScenarioStep::Remove(vec![node]), ScenarioStep::Refuse(add)]
    },
};

/// Raft, under the name `raft`.
#[derive(Clone, Copy, Debug)]
pub struct Raft;

impl System for Raft {
    type Protocol = RaftProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "raft",
            summary: "a replicated log with a leader",
            paper: "Ongaro and Ousterhout, In Search of an Understandable Consensus Algorithm, 2014",
            workloads: &["register", "set", "counter"],
            deletes: true,
            sessions: true,
            leads: Some(|probe| match probe.get() {
                Some(Probe::Leader { term, .. }) => Some(term.0),
                _ => None,
            }),
            membership: true,
            tolerates: Some(|setup| Ok(vec![Tolerance::minority(&setup.nodes)])),
            options: &[HEARTBEAT, ELECTION_MIN, ELECTION_MAX, SNAPSHOT_EVERY, BATCH, PRE_VOTE],
            rules_out: Timing::rules_out,
            bugs: BUGS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<RaftProtocol>>, BootError> {
        let config = Config::new(setup, setup.nodes.clone())?;
        Ok(Box::new(RaftNode::boot(config, records)?))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}

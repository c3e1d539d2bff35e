//! The system `zab`: its options, and how its servers boot.

use std::time::Duration;

use rashomon_core::{
    BootError, Context, Invariant, Node, NodeId, OptionInfo, Scenario, Setup, StateView, System, SystemInfo,
    Tolerance, Unit,
};
use rashomon_kit::{ELECTION_MAX, ELECTION_MIN, HEARTBEAT, Timing};

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::invariants;
use super::node::Server;
use super::protocol::{Probe, Record, ZabProtocol};
use super::views;

pub(super) type Cx<'a> = Context<'a, ZabProtocol>;

const SESSION_TIMEOUT: OptionInfo = OptionInfo {
    name: "session-timeout",
    summary: "milliseconds without a request after which the leader ends a client's session",
    unit: Unit::Milliseconds,
    default: 1000,
    range: (300, 3000),
};
const OBSERVERS: OptionInfo = OptionInfo {
    name: "observers",
    summary: "how many of the last servers are observers, which serve clients and count in no quorum",
    unit: Unit::Count,
    default: 0,
    range: (0, 1),
};

/// The configuration of a server, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) me: NodeId,
    /// All servers but the observers.
    pub(super) voters: Vec<NodeId>,
    pub(super) timing: Timing,
    pub(super) session_timeout: Duration,
}

/// All servers but the observers.
fn voters(setup: &Setup) -> Result<&[NodeId], BootError> {
    match setup.nodes.len().saturating_sub(setup.option(&OBSERVERS)? as usize) {
        0 => Err(BootError("option `observers` must be below the number of nodes".to_owned())),
        count => Ok(&setup.nodes[..count]),
    }
}

impl Config {
    /// Whether the server votes, and counts in quorums.
    pub(super) fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node)
    }

    /// Whether a majority of the voters agrees. This server always does.
    pub(super) fn is_quorum(&self, agrees: impl Fn(&NodeId) -> bool) -> bool {
        self.voters.iter().filter(|node| **node == self.me || agrees(node)).count() > self.voters.len() / 2
    }
}

const SCENARIOS: &[Scenario] = &[
    Scenario::InboundPartition,
    Scenario::Outage,
    Scenario::EveryNodeServes,
    Scenario::SlowNetwork(Duration::from_millis(40)),
    Scenario::SlowDisks(Duration::from_millis(100)),
    Scenario::Quiescence,
];

/// A service like ZooKeeper, under the name `zab`.
#[derive(Clone, Copy, Debug)]
pub struct Zab;

impl System for Zab {
    type Protocol = ZabProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "zab",
            summary: "atomic broadcast and a tree of files, as in ZooKeeper",
            paper: "Junqueira, Reed and Serafini, Zab: High-performance broadcast for primary-backup systems, 2011",
            workloads: &["znodes", "election", "register", "read-write", "session-register"],
            leads: Some(|probe| match probe.get() {
                Some(Probe::Leader { epoch, .. }) => Some(epoch.0),
                _ => None,
            }),
            // A follower receives commits with the next message, or when that is repeated.
            settle: Duration::from_secs(1),
            tolerates: Some(|setup| Ok(vec![Tolerance::minority(voters(setup)?)])),
            options: &[HEARTBEAT, ELECTION_MIN, ELECTION_MAX, SESSION_TIMEOUT, OBSERVERS],
            rules_out: Timing::rules_out,
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<ZabProtocol>>, BootError> {
        let config = Config {
            me: setup.me,
            voters: voters(setup)?.to_vec(),
            timing: Timing::new(setup)?,
            session_timeout: setup.milliseconds(&SESSION_TIMEOUT)?,
        };
        Ok(Box::new(Server::boot(config, records)))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}

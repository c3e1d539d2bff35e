//! The systems `consistent_hashing` and `dynamo`.

use std::time::Duration;

use rashomon_core::{BootError, Invariant, Node, Scenario, Setup, StateView, System, SystemInfo};

use super::bugs::{BUGS, DYNAMO_ALLOWED_BEHAVIOURS, DYNAMO_BUGS};
use super::config::{Config, DYNAMO_OPTIONS, OPTIONS, Promise, REPLICAS};
use super::invariants;
use super::node::RingNode;
use super::protocol::{Probe, Record, RingProtocol};
use super::views;

const SCENARIOS: &[Scenario] = &[
    Scenario::InboundPartition,
    Scenario::DeadNodeRemoval,
    Scenario::Outage,
    Scenario::EveryNodeServes,
    Scenario::SlowNetwork(Duration::from_millis(55)),
    Scenario::SlowDisks(Duration::from_millis(400)),
    Scenario::Quiescence,
];

/// Linearizable registers on a ring, under the name `consistent_hashing`.
#[derive(Clone, Copy, Debug)]
pub struct ConsistentHashing;

impl System for ConsistentHashing {
    type Protocol = RingProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "consistent_hashing",
            summary: "a ring of linearizable registers with quorums",
            paper: "Karger et al., Consistent Hashing and Random Trees, 1997; Attiya, Bar-Noy and Dolev, Sharing \
                    Memory Robustly in Message-Passing Systems, 1995",
            workloads: &["read-write", "many-registers"],
            deletes: true,
            membership: true,
            tolerates: Some(|setup| Promise::Strict.tolerates(setup)),
            options: OPTIONS,
            rules_out: |setup| Ok(Vec::from_iter(setup.rule_out_above(&REPLICAS, &setup.nodes)?)),
            bugs: BUGS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<RingProtocol>>, BootError> {
        Ok(Box::new(RingNode::boot(Config::new(setup, Promise::Strict)?, records)))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::strict()
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        views::all(setup)
    }
}

/// Eventually consistent sets and registers on the same ring, under the name `dynamo`.
#[derive(Clone, Copy, Debug)]
pub struct Dynamo;

impl System for Dynamo {
    type Protocol = RingProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "dynamo",
            summary: "an always writable ring, eventually consistent",
            paper: "DeCandia et al., Dynamo: Amazon's Highly Available Key-value Store, 2007",
            workloads: &["or-set", "set", "session-register"],
            deletes: false,
            settle: Duration::from_secs(2),
            tolerates: Some(|setup| Promise::eventual(setup)?.tolerates(setup)),
            options: DYNAMO_OPTIONS,
            bugs: DYNAMO_BUGS,
            allowed_behaviours: DYNAMO_ALLOWED_BEHAVIOURS,
            ..ConsistentHashing::info()
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<RingProtocol>>, BootError> {
        Ok(Box::new(RingNode::boot(Config::new(setup, Promise::eventual(setup)?)?, records)))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::eventual()
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        views::all(setup)
    }
}

//! Chord as a system: its options, and how nodes boot.

use std::time::Duration;

use rashomon_core::{
    BootError, Invariant, Node, NodeId, OptionInfo, Scenario, Setup, StateView, System, SystemInfo,
    Tolerance, Unit,
};

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::invariants;
use super::node::{ChordNode, Config};
use super::protocol::{ChordProtocol, Probe, Record};
use super::ring::Position;
use super::views;

const SUCCESSORS: OptionInfo = OptionInfo {
    name: "successors",
    summary: "r: the length of successor lists, and how many replicas a key has besides its owner",
    unit: Unit::Count,
    default: 2,
    range: (2, 3),
};
/// Maximum length of a successor list: as many entries as a ring of 2^32 positions has fingers.
const MAX_SUCCESSORS: usize = 32;
const STABILIZE: OptionInfo = OptionInfo {
    name: "stabilize",
    summary: "milliseconds after which a node checks its pointers, fingers and keys again",
    unit: Unit::Milliseconds,
    default: 100,
    range: (100, 100),
};
const TIMEOUT: OptionInfo = OptionInfo {
    name: "timeout",
    summary: "milliseconds after which a lookup goes on without a node that has not answered",
    unit: Unit::Milliseconds,
    default: 150,
    range: (150, 150),
};

const SCENARIOS: &[Scenario] = &[
    Scenario::InboundPartition,
    Scenario::Outage,
    Scenario::EveryNodeServes,
    Scenario::SlowNetwork(Duration::from_millis(30)),
    Scenario::SlowDisks(Duration::from_millis(300)),
    Scenario::Quiescence,
];

/// Chord, under the name `chord`.
#[derive(Clone, Copy, Debug)]
pub struct Chord;

impl System for Chord {
    type Protocol = ChordProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "chord",
            summary: "a ring that finds the owner of a key in few hops",
            paper: "Stoica et al., Chord: A Scalable Peer-to-peer Lookup Protocol for Internet Applications, 2003; \
                    Zave, Reasoning about Identifier Spaces: How to Make Chord Correct, 2017",
            // Lookups write nothing, so faults of disks have no effect on them.
            workloads: &["set", "lookup"],
            membership: true,
            // Each successor list must keep a member that is alive.
            tolerates: Some(|setup| {
                Ok(vec![Tolerance::up_to(setup.positive(&SUCCESSORS)? as usize - 1, &setup.nodes)])
            }),
            settle: Duration::from_secs(4),
            options: &[SUCCESSORS, STABILIZE, TIMEOUT],
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<ChordProtocol>>, BootError> {
        if setup.option(&SUCCESSORS)? < SUCCESSORS.range.0 {
            return Err(BootError(
                "option `successors` must be at least 2, or one failure breaks the ring".to_owned(),
            ));
        }
        let mut circle: Vec<(Position, NodeId)> =
            setup.nodes.iter().map(|node| (Position::of(*node), *node)).collect();
        circle.sort_unstable();
        let config = Config {
            me: setup.me,
            nodes: setup.nodes.clone(),
            circle,
            successors: setup.count(&SUCCESSORS, MAX_SUCCESSORS)?,
            stabilize: setup.milliseconds(&STABILIZE)?,
            timeout: setup.milliseconds(&TIMEOUT)?,
        };
        Ok(Box::new(ChordNode::boot(config, records)))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        vec![views::ring(), views::figures()]
    }
}

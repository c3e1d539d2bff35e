//! The options of the ring, and what the two systems promise.

use std::time::Duration;

use rashomon_core::{BootError, Context, NodeId, OptionInfo, Setup, Tolerance, Unit};

use super::bugs::MODULO_PLACEMENT;
use super::protocol::RingProtocol;

pub(super) type Cx<'a> = Context<'a, RingProtocol>;

pub(super) const REPLICAS: OptionInfo = OptionInfo {
    name: "replicas",
    summary: "N: how many nodes store a key",
    unit: Unit::Count,
    default: 3,
    range: (2, 5),
};
const VIRTUAL_NODES: OptionInfo = OptionInfo {
    name: "virtual-nodes",
    summary: "positions of each node on the ring",
    unit: Unit::Count,
    default: 64,
    range: (64, 64),
};
const RETRY: OptionInfo = OptionInfo {
    name: "retry",
    summary: "milliseconds after which unanswered messages are repeated, or sent to other nodes",
    unit: Unit::Milliseconds,
    default: 100,
    range: (20, 200),
};
const GOSSIP: OptionInfo = OptionInfo {
    name: "gossip",
    summary: "milliseconds after which a node contacts the next one, to compare rings and versions",
    unit: Unit::Milliseconds,
    default: 100,
    range: (20, 150),
};
const CHECKPOINT_EVERY: OptionInfo = OptionInfo {
    name: "checkpoint-every",
    summary: "fewest records after which a node replaces its log by its state",
    unit: Unit::Count,
    default: 512,
    range: (8, 512),
};
const READS: OptionInfo = OptionInfo {
    name: "read-quorum",
    summary: "R: how many nodes answer a read",
    unit: Unit::Count,
    default: 2,
    range: (2, 2),
};
const WRITES: OptionInfo = OptionInfo {
    name: "write-quorum",
    summary: "W: how many nodes store a change before it is acknowledged",
    unit: Unit::Count,
    default: 2,
    range: (2, 2),
};

/// The options of `consistent_hashing`.
pub(super) const OPTIONS: &[OptionInfo] = &[REPLICAS, VIRTUAL_NODES, RETRY, GOSSIP, CHECKPOINT_EVERY];
/// The options of `dynamo`.
pub(super) const DYNAMO_OPTIONS: &[OptionInfo] =
    &[REPLICAS, READS, WRITES, VIRTUAL_NODES, RETRY, GOSSIP, CHECKPOINT_EVERY];

/// What a system promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Promise {
    /// Linearizable: a majority of a key's replicas, in one ring, takes part in each phase.
    Strict,
    /// Any R nodes answer a read, and any W nodes store a change.
    Eventual { reads: usize, writes: usize },
}

impl Promise {
    /// The promise of `dynamo`.
    pub(super) fn eventual(setup: &Setup) -> Result<Promise, BootError> {
        let count = |info| Ok(usize::try_from(setup.positive(info)?).unwrap_or(usize::MAX));
        let (replicas, reads, writes) = (count(&REPLICAS)?, count(&READS)?, count(&WRITES)?);
        if reads.max(writes) > replicas {
            return Err(BootError("`read-quorum` or `write-quorum` is above `replicas`".to_owned()));
        }
        Ok(Promise::Eventual { reads, writes })
    }

    /// How many node failures the system tolerates: the number of replicas minus the read quorum.
    pub(super) fn tolerates(self, setup: &Setup) -> Result<Vec<Tolerance>, BootError> {
        let replicas = setup.nodes.len().min(setup.positive(&REPLICAS)? as usize);
        let needed = match self {
            Promise::Strict => replicas / 2 + 1,
            Promise::Eventual { reads, .. } => reads,
        };
        Ok(vec![Tolerance::up_to(replicas.saturating_sub(needed), &setup.nodes)])
    }
}

/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) me: NodeId,
    /// Every node, whether it is in the ring or not. The first one is the seed.
    pub(super) nodes: Vec<NodeId>,
    pub(super) promise: Promise,
    /// The number of replicas of each key: N in the Dynamo paper.
    pub(super) replicas: usize,
    pub(super) virtual_nodes: u64,
    pub(super) retry: Duration,
    pub(super) gossip: Duration,
    pub(super) checkpoint_every: usize,
    /// Whether the seeded bug `modulo-placement` is active.
    pub(super) modulo: bool,
}

impl Config {
    pub(super) fn new(setup: &Setup, promise: Promise) -> Result<Config, BootError> {
        Ok(Config {
            me: setup.me,
            nodes: setup.nodes.clone(),
            promise,
            replicas: usize::try_from(setup.positive(&REPLICAS)?).unwrap_or(usize::MAX),
            virtual_nodes: setup.count(&VIRTUAL_NODES, 1024)? as u64,
            retry: setup.milliseconds(&RETRY)?,
            gossip: setup.milliseconds(&GOSSIP)?,
            checkpoint_every: usize::try_from(setup.positive(&CHECKPOINT_EVERY)?).unwrap_or(usize::MAX),
            modulo: setup.has(MODULO_PLACEMENT),
        })
    }

    /// The node that orders the changes of the ring.
    pub(super) fn seed(&self) -> NodeId {
        self.nodes[0]
    }

    pub(super) fn is_strict(&self) -> bool {
        self.promise == Promise::Strict
    }
}

//! The options of the Synod.

use std::time::Duration;

use rashomon_core::{BootError, Context, NodeId, OptionInfo, Setup, Unit};

use super::bugs::QUORUM_OF_HALF;
use super::protocol::SynodProtocol;

pub(super) type Cx<'a> = Context<'a, SynodProtocol>;

const RETRY_MIN: OptionInfo = OptionInfo {
    name: "retry-min",
    summary: "shortest time in milliseconds after which a proposer begins another ballot",
    unit: Unit::Milliseconds,
    default: 20,
    range: (5, 50),
};
const RETRY_MAX: OptionInfo = OptionInfo {
    name: "retry-max",
    summary: "longest time in milliseconds after which a proposer begins another ballot; doubles with each lost ballot",
    unit: Unit::Milliseconds,
    default: 100,
    range: (100, 800),
};

/// All options.
pub(super) const OPTIONS: &[OptionInfo] = &[RETRY_MIN, RETRY_MAX];

/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) nodes: Vec<NodeId>,
    /// The size of a majority: any two majorities have a node in common.
    pub(super) quorum: usize,
    pub(super) retry_min: Duration,
    pub(super) retry_max: Duration,
}

impl Config {
    pub(super) fn new(setup: &Setup) -> Result<Config, BootError> {
        setup.require_below(&RETRY_MIN, &RETRY_MAX)?;
        Ok(Config {
            nodes: setup.nodes.clone(),
            quorum: setup.nodes.len() / 2 + usize::from(!setup.has(QUORUM_OF_HALF)),
            retry_min: setup.milliseconds(&RETRY_MIN)?,
            retry_max: setup.milliseconds(&RETRY_MAX)?,
        })
    }
}

//! The options, and what each node knows from its start.

use std::time::Duration;

use rashomon_consensus::raft::{BATCH, SNAPSHOT_EVERY};
use rashomon_core::{BootError, Context, NodeId, OptionInfo, RoleInfo, Serves, Setup, Unit};
use rashomon_kit::{ELECTION_MAX, ELECTION_MIN, HEARTBEAT};

use super::configuration::{Configuration, Group};
use super::protocol::ShardingProtocol;

pub(super) type Cx<'a> = Context<'a, ShardingProtocol>;

pub(super) const CONTROLLER: RoleInfo = RoleInfo {
    at_least: 3,
    at_most: 3,
    serves: Serves::Nothing,
    ..RoleInfo::new("controller", "decides which group owns which shard")
};
pub(super) const SERVER: RoleInfo =
    RoleInfo { at_least: 4, ..RoleInfo::new("server", "serves the shards of its group") };

const SHARDS: OptionInfo = OptionInfo {
    name: "shards",
    summary: "parts into which the keys are divided",
    unit: Unit::Count,
    default: 4,
    range: (1, 18),
};
const GROUP_SIZE: OptionInfo = OptionInfo {
    name: "group-size",
    summary: "servers in a group; the last one may have fewer",
    unit: Unit::Count,
    default: 3,
    range: (1, 3),
};
const REBALANCE_EVERY: OptionInfo = OptionInfo {
    name: "rebalance-every",
    summary: "milliseconds after which shards move again",
    unit: Unit::Milliseconds,
    default: 500,
    range: (100, 1000),
};

/// The numbers that a plan may set. The first five are those of `raft`.
pub(super) const OPTIONS: &[OptionInfo] =
    &[HEARTBEAT, ELECTION_MIN, ELECTION_MAX, SNAPSHOT_EVERY, BATCH, SHARDS, GROUP_SIZE, REBALANCE_EVERY];

/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) controllers: Vec<NodeId>,
    /// The servers of each group, from group 1.
    pub(super) groups: Vec<Vec<NodeId>>,
    pub(super) shards: usize,
    pub(super) rebalance_every: Duration,
    /// The time after which a message without an answer is repeated.
    pub(super) repeat_after: Duration,
}

impl Config {
    pub(super) fn new(setup: &Setup) -> Result<Config, BootError> {
        let (max_groups, max_shards) = Configuration::MAX;
        let servers = setup.roles.nodes(SERVER.name);
        let groups: Vec<Vec<NodeId>> =
            servers.chunks(setup.count(&GROUP_SIZE, servers.len())?).map(<[_]>::to_vec).collect();
        if !(2..=max_groups).contains(&groups.len()) {
            return Err(BootError(format!("{} groups; there can be 2 to {max_groups}", groups.len())));
        }
        Ok(Config {
            controllers: setup.roles.nodes(CONTROLLER.name).to_vec(),
            groups,
            shards: setup.count(&SHARDS, max_shards)?,
            rebalance_every: setup.milliseconds(&REBALANCE_EVERY)?,
            repeat_after: setup.milliseconds(&HEARTBEAT)?,
        })
    }

    /// All groups.
    pub(super) fn groups(&self) -> impl ExactSizeIterator<Item = Group> + use<> {
        (1..=self.groups.len() as u8).map(Group)
    }

    /// The servers of a group.
    pub(super) fn servers(&self, group: Group) -> &[NodeId] {
        let position = usize::from(group.0).checked_sub(1);
        position.and_then(|position| self.groups.get(position)).map_or(&[], Vec::as_slice)
    }
}

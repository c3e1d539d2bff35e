//! The roles and options of primary and backup.

use std::time::Duration;

use rashomon_core::{BootError, Context, NodeId, OptionInfo, RoleInfo, Serves, Setup, Unit};

use super::protocol::PrimaryBackupProtocol;

pub(super) type Cx<'a> = Context<'a, PrimaryBackupProtocol>;

pub(super) const VIEW_SERVICE: RoleInfo = RoleInfo {
    at_most: 1,
    serves: Serves::Nothing,
    ..RoleInfo::new("view-service", "decides which server is the primary and which the backup")
};
pub(super) const SERVER: RoleInfo = RoleInfo::new("server", "is the primary, the backup, or a spare");

const PING: OptionInfo = OptionInfo {
    name: "ping",
    summary: "milliseconds between two pings of a server",
    unit: Unit::Milliseconds,
    default: 50,
    range: (10, 60),
};
const DEAD_AFTER: OptionInfo = OptionInfo {
    name: "dead-after",
    summary: "milliseconds without a ping after which a server counts as dead",
    unit: Unit::Milliseconds,
    default: 300,
    range: (150, 1500),
};
const CHECKPOINT_EVERY: OptionInfo = OptionInfo {
    name: "checkpoint-every",
    summary: "number of operations after which a server replaces its log by its state",
    unit: Unit::Count,
    default: 256,
    range: (8, 512),
};

/// All options.
pub(super) const OPTIONS: &[OptionInfo] = &[PING, DEAD_AFTER, CHECKPOINT_EVERY];

/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) view_service: NodeId,
    pub(super) servers: Vec<NodeId>,
    pub(super) ping: Duration,
    pub(super) dead_after: Duration,
    pub(super) checkpoint_every: u64,
}

impl Config {
    pub(super) fn new(setup: &Setup) -> Result<Config, BootError> {
        setup.require_below(&PING, &DEAD_AFTER)?;
        Ok(Config {
            view_service: setup.roles.nodes(VIEW_SERVICE.name)[0],
            servers: setup.roles.nodes(SERVER.name).to_vec(),
            ping: setup.milliseconds(&PING)?,
            dead_after: setup.milliseconds(&DEAD_AFTER)?,
            checkpoint_every: setup.positive(&CHECKPOINT_EVERY)?,
        })
    }
}

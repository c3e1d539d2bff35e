//! The roles and options of two-phase commit.

use std::time::Duration;

use rashomon_core::{BootError, Context, NodeId, OptionInfo, RoleInfo, Serves, Setup, Unit};

use super::protocol::TwoPhaseCommitProtocol;

pub(super) type Cx<'a> = Context<'a, TwoPhaseCommitProtocol>;

pub(super) const COORDINATOR: RoleInfo =
    RoleInfo { at_most: 1, ..RoleInfo::new("coordinator", "accepts requests, and decides on transactions") };
pub(super) const PARTICIPANT: RoleInfo = RoleInfo {
    // A single participant would keep all accounts, and its answer to a read would not fit into a message.
    at_least: 2,
    serves: Serves::Nothing,
    ..RoleInfo::new("participant", "keeps some of the accounts, and votes on transactions")
};

const RESEND: OptionInfo = OptionInfo {
    name: "resend",
    summary: "milliseconds after which the coordinator repeats unanswered messages",
    unit: Unit::Milliseconds,
    default: 50,
    range: (20, 100),
};
const GIVE_UP: OptionInfo = OptionInfo {
    name: "give-up",
    summary: "milliseconds after which the coordinator aborts a transaction without all votes",
    unit: Unit::Milliseconds,
    default: 400,
    range: (250, 1600),
};
const INQUIRE: OptionInfo = OptionInfo {
    name: "inquire",
    summary: "milliseconds between two inquiries of a participant that waits for a decision",
    unit: Unit::Milliseconds,
    default: 100,
    range: (20, 400),
};
const IDLE: OptionInfo = OptionInfo {
    name: "idle",
    summary: "milliseconds after which a participant aborts a transaction for which no vote was requested",
    unit: Unit::Milliseconds,
    default: 1000,
    range: (250, 2000),
};
const CHECKPOINT_EVERY: OptionInfo = OptionInfo {
    name: "checkpoint-every",
    summary: "number of records after which a node replaces its log by its state",
    unit: Unit::Count,
    default: 512,
    range: (8, 512),
};

/// All options.
pub(super) const OPTIONS: &[OptionInfo] = &[RESEND, GIVE_UP, INQUIRE, IDLE, CHECKPOINT_EVERY];

/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) coordinator: NodeId,
    pub(super) participants: Vec<NodeId>,
    pub(super) resend: Duration,
    pub(super) give_up: Duration,
    pub(super) inquire: Duration,
    pub(super) idle: Duration,
    pub(super) checkpoint_every: u64,
}

impl Config {
    pub(super) fn new(setup: &Setup) -> Result<Config, BootError> {
        setup.require_below(&RESEND, &GIVE_UP)?;
        Ok(Config {
            coordinator: setup.roles.nodes(COORDINATOR.name)[0],
            participants: setup.roles.nodes(PARTICIPANT.name).to_vec(),
            resend: setup.milliseconds(&RESEND)?,
            give_up: setup.milliseconds(&GIVE_UP)?,
            inquire: setup.milliseconds(&INQUIRE)?,
            idle: setup.milliseconds(&IDLE)?,
            checkpoint_every: setup.positive(&CHECKPOINT_EVERY)?,
        })
    }
}

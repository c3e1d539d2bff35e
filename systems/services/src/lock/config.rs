//! The roles and options of the lock service.

use std::time::Duration;

use rashomon_core::{
    BootError, BugInfo, Context, NodeId, OptionInfo, RoleInfo, RuledOut, Serves, Setup, Unit,
};

use super::protocol::LockProtocol;

pub(super) type Cx<'a> = Context<'a, LockProtocol>;

pub(super) const SERVER: RoleInfo = RoleInfo {
    at_most: 1,
    serves: Serves::Nothing,
    ..RoleInfo::new("server", "grants locks for a limited time")
};
pub(super) const RESOURCE: RoleInfo = RoleInfo {
    at_most: 1,
    serves: Serves::Only(&["read"]),
    ..RoleInfo::new("resource", "keeps the values that the locks protect")
};
pub(super) const HOLDER: RoleInfo = RoleInfo {
    serves: Serves::Only(&["work"]),
    ..RoleInfo::new("holder", "takes locks and works under them, for clients")
};

const LEASE: OptionInfo = OptionInfo {
    name: "lease",
    summary: "length of a lease in milliseconds, unless it is renewed",
    unit: Unit::Milliseconds,
    default: 200,
    // The first renewal ends after two round trips and a third of the lease. In a slow network, a shorter
    // lease is usually over by then.
    range: (200, 800),
};
const RETRY: OptionInfo = OptionInfo {
    name: "retry",
    summary: "milliseconds after which a holder repeats an unanswered message",
    unit: Unit::Milliseconds,
    default: 40,
    range: (20, 100),
};
const ACQUIRE_TIMEOUT: OptionInfo = OptionInfo {
    name: "acquire-timeout",
    summary: "milliseconds for which a holder tries to get a lock before it refuses the work",
    unit: Unit::Milliseconds,
    default: 250,
    range: (100, 1000),
};
const WORK: OptionInfo = OptionInfo {
    name: "work",
    summary: "milliseconds that a holder works before each write of a critical section",
    unit: Unit::Milliseconds,
    default: 3,
    range: (1, 200),
};
const CHECKPOINT_EVERY: OptionInfo = OptionInfo {
    name: "checkpoint-every",
    summary: "number of records after which the lock server replaces its log by its state",
    unit: Unit::Count,
    default: 512,
    range: (8, 512),
};

/// All options.
pub(super) const OPTIONS: &[OptionInfo] = &[LEASE, RETRY, ACQUIRE_TIMEOUT, WORK, CHECKPOINT_EVERY];

/// Rules out tests under load if critical sections are long, since they limit the throughput of a lock.
pub(super) fn rules_out(setup: &Setup) -> Result<Vec<(RuledOut, &'static str)>, BootError> {
    let reason = "with `work` above 10 ms, since clients then queue for the lock until they time out";
    Ok(Vec::from_iter((setup.option(&WORK)? > 10).then_some((RuledOut::Load, reason))))
}

/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) me: NodeId,
    /// The nodes that grant locks.
    pub(super) servers: Vec<NodeId>,
    /// The node that the locks protect.
    pub(super) resource: NodeId,
    pub(super) lease: Duration,
    pub(super) retry: Duration,
    pub(super) acquire_timeout: Duration,
    pub(super) work: Duration,
    pub(super) checkpoint_every: u64,
    setup: Setup,
}

impl Config {
    pub(super) fn new(setup: &Setup) -> Result<Config, BootError> {
        // Keep these options within their usual range. A client waits during these times, and its timeout
        // does not grow with them.
        let awaited = |option: &OptionInfo| setup.milliseconds_in(option, option.range.0..=option.range.1);
        Ok(Config {
            me: setup.me,
            servers: setup.roles.nodes(SERVER.name).to_vec(),
            resource: setup.roles.nodes(RESOURCE.name)[0],
            lease: setup.milliseconds(&LEASE)?,
            retry: setup.milliseconds(&RETRY)?,
            acquire_timeout: awaited(&ACQUIRE_TIMEOUT)?,
            work: awaited(&WORK)?,
            checkpoint_every: setup.positive(&CHECKPOINT_EVERY)?,
            setup: setup.clone(),
        })
    }

    /// Whether this seeded bug is active. For use at boot, when there is no context yet.
    pub(super) fn has(&self, bug: BugInfo) -> bool {
        self.setup.has(bug)
    }

    /// The number of lock servers that must grant a lock.
    pub(super) fn quorum(&self) -> usize {
        self.servers.len() / 2 + 1
    }

    /// How long a holder relies on a lease after it asked for it: a tenth less than its length, as clock
    /// rates differ.
    pub(super) fn reliable_lease(&self) -> Duration {
        self.lease * 9 / 10
    }
}

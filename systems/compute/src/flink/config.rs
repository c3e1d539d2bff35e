//! Roles, options, and the shape of the job.

use std::time::Duration;

use rashomon_core::{BootError, NodeId, OptionInfo, RoleInfo, RuledOut, Seed, Serves, Setup, Unit};

use crate::functions::StreamFunctions;

/// The interval of pings and retries.
pub(super) const TICK: Duration = Duration::from_millis(100);
/// The partitions of the input.
pub(super) const PARTITIONS: usize = 4;
/// The units in which state is stored and moved. Their number is the highest parallelism.
pub(super) const KEY_GROUPS: usize = 6;
/// The length of a window in event time.
pub(super) const WINDOW: u64 = 100;

pub(super) fn key_group(key: u64) -> usize {
    (key % KEY_GROUPS as u64) as usize
}

/// The key group of a key of the user.
pub(super) fn hashed_key_group(key: &str) -> usize {
    key_group(Seed(0).split(key).0)
}

/// The subtask that owns a key group. Each owns a contiguous range.
pub(super) fn owner(group: usize, parallelism: usize) -> usize {
    group * parallelism / KEY_GROUPS
}

pub(super) const JOB_MANAGER: RoleInfo = RoleInfo {
    at_least: 2,
    at_most: 2,
    serves: Serves::Only(&["savepoint", "rescale"]),
    ..RoleInfo::new("job-manager", "deploys the job and coordinates checkpoints, or stands by")
};
pub(super) const LOG: RoleInfo = RoleInfo {
    at_most: 1,
    serves: Serves::Only(&["emit"]),
    ..RoleInfo::new("log", "keeps the input for replay")
};
pub(super) const STORE: RoleInfo = RoleInfo {
    at_most: 1,
    serves: Serves::Only(&["results"]),
    ..RoleInfo::new("store", "keeps checkpoints, and pending and committed output")
};
pub(super) const TASK_MANAGER: RoleInfo = RoleInfo {
    serves: Serves::Nothing,
    ..RoleInfo::new("task-manager", "runs subtasks, with their state in memory")
};

const INTERVAL: OptionInfo = OptionInfo {
    name: "checkpoint-interval",
    summary: "milliseconds from the end of a checkpoint to the next one",
    unit: Unit::Milliseconds,
    default: 300,
    range: (100, 600),
};
const TIMEOUT: OptionInfo = OptionInfo {
    name: "timeout",
    summary: "milliseconds after which a silent node counts as dead; a checkpoint may take twice as long",
    unit: Unit::Milliseconds,
    default: 500,
    range: (400, 800),
};
const SNAPSHOTS: OptionInfo = OptionInfo::choice(
    "snapshots",
    "whether sources continue during a checkpoint",
    &["barriers", "global-stop"],
);
pub(super) const OPTIONS: &[OptionInfo] = &[INTERVAL, TIMEOUT, SNAPSHOTS];

#[derive(Clone, Debug)]
pub(super) struct Config {
    pub(super) log: NodeId,
    pub(super) store: NodeId,
    pub(super) task_managers: Vec<NodeId>,
    pub(super) interval: Duration,
    /// The number of ticks after which a silent node counts as dead.
    pub(super) timeout: u32,
    pub(super) stops_globally: bool,
    pub(super) functions: Option<StreamFunctions>,
}

/// The timeout is counted in ticks.
pub(super) fn rules_out(setup: &Setup) -> Result<Vec<(RuledOut, &'static str)>, BootError> {
    let is_rounded = setup.option(&TIMEOUT)? % TICK.as_millis() as u64 != 0;
    let reason = "it must be a multiple of the tick, 100";
    Ok(Vec::from_iter(is_rounded.then_some((RuledOut::Option(TIMEOUT.name), reason))))
}

impl Config {
    pub(super) fn new(setup: &Setup, functions: Option<StreamFunctions>) -> Result<Config, BootError> {
        Ok(Config {
            log: setup.roles.nodes(LOG.name)[0],
            store: setup.roles.nodes(STORE.name)[0],
            task_managers: setup.roles.nodes(TASK_MANAGER.name).to_vec(),
            interval: setup.milliseconds(&INTERVAL)?,
            timeout: setup.milliseconds(&TIMEOUT)?.as_millis().div_ceil(TICK.as_millis()) as u32,
            stops_globally: setup.choice(&SNAPSHOTS)? == "global-stop",
            functions,
        })
    }
}

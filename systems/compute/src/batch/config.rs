//! Roles, options, and the start of a node.

use std::time::Duration;

use rashomon_core::{
    BootError, FaultKind, Node, NodeId, OptionInfo, RoleInfo, RuledOut, Scenario, Serves, Setup, SystemInfo,
    Unit, Wipes,
};
use rashomon_kit::files::FileRecord;

use super::cluster::Scheduler;
use super::master::Master;
use super::protocol::{BatchProtocol, Probe};
use super::store::Store;
use super::worker::Worker;
use crate::functions::Pipeline;
use crate::spark::cache::CACHE;

/// The interval of pings and retries.
pub(super) const TICK: Duration = Duration::from_millis(100);

pub(crate) const MASTER: RoleInfo = RoleInfo {
    at_least: 2,
    at_most: 2,
    serves: Serves::Only(&["submit", "status"]),
    ..RoleInfo::new("master", "schedules tasks and permits commits, or stands by")
};
pub(crate) const STORE: RoleInfo = RoleInfo {
    at_most: 1,
    serves: Serves::Only(&["output", "upload", "counts"]),
    ..RoleInfo::new("store", "keeps input, output and the state of jobs")
};
pub(crate) const WORKER: RoleInfo = RoleInfo {
    serves: Serves::Nothing,
    survives_wipes: Wipes::UpTo(u16::MAX),
    ..RoleInfo::new("worker", "runs tasks, and serves their output from its local disk")
};

pub(crate) const SLOTS: OptionInfo = OptionInfo {
    name: "slots",
    summary: "the tasks that a node runs at a time",
    unit: Unit::Count,
    default: 2,
    range: (1, 3),
};
pub(crate) const TIMEOUT: OptionInfo = OptionInfo {
    name: "timeout",
    summary: "milliseconds after which a silent node counts as dead",
    unit: Unit::Milliseconds,
    default: 500,
    range: (300, 800),
};
pub(crate) const SPECULATION: OptionInfo =
    OptionInfo::choice("speculation", "whether a slow task gets a backup attempt", &["on", "off"]);

/// The properties that `mapreduce` and `spark` have in common.
pub(crate) const INFO: SystemInfo = SystemInfo {
    always_answers: true,
    extra_faults: &[FaultKind::SlowNode, FaultKind::Wipe],
    scenarios: &[Scenario::SlowNetwork(Duration::from_millis(25))],
    leads: Some(|probe| match probe.get() {
        Some(Probe::Leader { epoch }) => Some((*epoch).into()),
        _ => None,
    }),
    rules_out,
    ..SystemInfo::DEFAULT
};

/// The timeout is counted in ticks.
fn rules_out(setup: &Setup) -> Result<Vec<(RuledOut, &'static str)>, BootError> {
    let is_rounded = setup.option(&TIMEOUT)? % TICK.as_millis() as u64 != 0;
    let reason = "it must be a multiple of the tick, 100";
    Ok(Vec::from_iter(is_rounded.then_some((RuledOut::Option(TIMEOUT.name), reason))))
}

#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(crate) store: NodeId,
    pub(crate) workers: Vec<NodeId>,
    pub(super) slots: usize,
    /// The number of ticks after which a silent node counts as dead.
    pub(super) timeout: u32,
    pub(super) speculates: bool,
    pub(super) cache: usize,
    /// The functions of the user, which replace the built-in ones.
    pub(super) pipeline: Option<Pipeline>,
}

/// Starts a node. `worker` is the role that runs tasks, and `scheduler` makes the scheduler of an epoch.
pub(crate) fn boot(
    setup: &Setup,
    records: Vec<FileRecord>,
    worker: &str,
    scheduler: fn() -> Box<dyn Scheduler>,
    pipeline: Option<Pipeline>,
) -> Result<Box<dyn Node<BatchProtocol>>, BootError> {
    let config = Config {
        store: setup.roles.nodes(STORE.name)[0],
        workers: setup.roles.nodes(worker).to_vec(),
        slots: setup.count(&SLOTS, 16)?,
        timeout: setup.milliseconds(&TIMEOUT)?.as_millis().div_ceil(TICK.as_millis()) as u32,
        speculates: setup.choice(&SPECULATION)? == "on",
        cache: setup.count(&CACHE, 4096)?,
        pipeline,
    };
    Ok(match setup.role() {
        role if role == STORE.name => Box::new(Store::boot(records)),
        role if role == worker => Box::new(Worker::boot(config, records)),
        _ => Box::new(Master::boot(config, scheduler)),
    })
}

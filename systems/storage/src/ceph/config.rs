//! The roles and options of Ceph.

use std::time::Duration;

use rashomon_core::{
    BootError, FaultKind, NodeId, OptionInfo, RoleInfo, RuledOut, Serves, Setup, Skew, Unit, Wipes,
};

use super::crush::RACKS;
use super::map::MAX_OSDS;

/// The interval at which nodes repeat messages and count timeouts.
pub(super) const TICK: Duration = Duration::from_millis(50);

pub(super) const MONITOR: RoleInfo = RoleInfo {
    at_least: 3,
    at_most: 3,
    serves: Serves::Nothing,
    ..RoleInfo::new("monitor", "agrees with the others on the cluster map")
};
pub(super) const GATEWAY: RoleInfo =
    RoleInfo { at_least: 2, at_most: 2, ..RoleInfo::new("gateway", "sends requests to the primaries") };
pub(super) const OSD: RoleInfo = RoleInfo {
    at_least: 3,
    at_most: MAX_OSDS,
    serves: Serves::Nothing,
    survives_wipes: Wipes::UpTo(1),
    ..RoleInfo::new("osd", "stores, replicates and recovers placement groups")
};

const fn count(name: &'static str, summary: &'static str, default: u64, range: (u64, u64)) -> OptionInfo {
    OptionInfo { name, summary, unit: Unit::Count, default, range }
}

const fn time(name: &'static str, summary: &'static str, default: u64, range: (u64, u64)) -> OptionInfo {
    OptionInfo { name, summary, unit: Unit::Milliseconds, default, range }
}

const GROUPS: OptionInfo = count("groups", "number of placement groups", 6, (1, 8));
const SIZE: OptionInfo = count("size", "copies of each group", 3, (3, 4));
const MIN_SIZE: OptionInfo =
    count("min-size", "fewest complete copies with which a group is active", 2, (2, 2));
const LOG_LENGTH: OptionInfo = count("log-length", "committed entries that a log keeps", 8, (1, 64));
const BACKFILL: OptionInfo =
    time("backfill", "milliseconds over which an active group spreads a backfill", 2000, (500, 2000));
const MAX_DRIFT: OptionInfo =
    count("max-drift", "percent by which a clock may run fast or slow", 90, (90, 90));
const LEASE: OptionInfo = time("lease", "length of a read lease in milliseconds", 30, (20, 60));
const GRACE: OptionInfo =
    time("grace", "milliseconds without a beacon until an OSD is down", 300, (250, 800));
const DOWN_OUT: OptionInfo =
    time("down-out", "milliseconds until an OSD that is down is out", 300, (50, 1500));

pub(super) const OPTIONS: &[OptionInfo] =
    &[GROUPS, SIZE, MIN_SIZE, LOG_LENGTH, BACKFILL, MAX_DRIFT, LEASE, GRACE, DOWN_OUT];

/// The configuration of a node, which is fixed when it starts.
#[derive(Clone, Debug)]
pub(super) struct Config {
    pub(super) monitors: Vec<NodeId>,
    pub(super) gateways: Vec<NodeId>,
    pub(super) osds: Vec<NodeId>,
    pub(super) groups: usize,
    pub(super) size: usize,
    pub(super) min_size: usize,
    pub(super) log_length: u64,
    pub(super) backfill_ticks: u32,
    pub(super) lease: Duration,
    /// How many ticks to wait until another node's lease has certainly expired, even if this node's clock is
    /// as fast, and the holder's as slow, as `max-drift` allows.
    pub(super) lease_ticks: u32,
    pub(super) grace_ticks: u32,
    pub(super) down_out_ticks: u32,
}

impl Config {
    pub(super) fn new(setup: &Setup) -> Result<Config, BootError> {
        let milliseconds = |option| setup.milliseconds(option).map(|time| time.as_millis() as usize);
        let ticks = |milliseconds: usize| milliseconds.div_ceil(TICK.as_millis() as usize) as u32;
        let [monitors, gateways, osds] =
            [MONITOR, GATEWAY, OSD].map(|role| setup.roles.nodes(role.name).to_vec());
        let (size, drift) =
            (setup.count(&SIZE, RACKS)?.min(osds.len()), setup.count(&MAX_DRIFT, Skew::MAX_DRIFT.into())?);
        Ok(Config {
            monitors,
            gateways,
            osds,
            groups: setup.count(&GROUPS, 64)?,
            size,
            min_size: setup.count(&MIN_SIZE, size)?,
            log_length: setup.count(&LOG_LENGTH, 128)? as u64,
            backfill_ticks: ticks(milliseconds(&BACKFILL)?),
            lease: setup.milliseconds(&LEASE)?,
            // Add one, because the first tick may come immediately.
            lease_ticks: 1 + ticks((milliseconds(&LEASE)? * (100 + drift)).div_ceil(100 - drift)),
            grace_ticks: ticks(milliseconds(&GRACE)?),
            down_out_ticks: ticks(milliseconds(&DOWN_OUT)?),
        })
    }
}

/// The faults that break an assumption of these options, and the options that cannot take effect.
pub(super) fn rules_out(setup: &Setup) -> Result<Vec<(RuledOut, &'static str)>, BootError> {
    let wipe = (
        RuledOut::Fault(FaultKind::Wipe),
        "with `min-size=1`, one OSD may have the only copy of an acknowledged write",
    );
    let clock = (
        RuledOut::Fault(FaultKind::Clock),
        "a clock may drift by 90 percent, and leases allow only for `max-drift`",
    );
    let faults =
        [(setup.option(&MIN_SIZE)? == 1, wipe), (setup.option(&MAX_DRIFT)? < Skew::MAX_DRIFT.into(), clock)];
    let mut ruled_out: Vec<_> =
        faults.into_iter().filter_map(|(is_fatal, fault)| is_fatal.then_some(fault)).collect();
    ruled_out.extend(setup.rule_out_above(&SIZE, setup.roles.nodes(OSD.name))?);
    for option in [BACKFILL, GRACE, DOWN_OUT] {
        let is_rounded = setup.option(&option)? % TICK.as_millis() as u64 != 0;
        ruled_out.extend(
            is_rounded.then_some((RuledOut::Option(option.name), "it must be a multiple of the tick, 50")),
        );
    }
    Ok(ruled_out)
}

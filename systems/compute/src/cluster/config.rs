//! The options and properties that all three systems have.

use std::time::Duration;

use rashomon_core::{
    BootError, FaultKind, OptionInfo, Recovery, RoleInfo, Scenario, Serves, Setup, SystemInfo, Unit,
};
use rashomon_kit::worker::Resources;

use super::api::TENANTS;

/// The interval of heartbeats and retries. Timeouts are counted in ticks.
pub(crate) const TICK: Duration = Duration::from_millis(100);
/// How long a scheduler needs for one pass. What arrives meanwhile is handled together.
pub(crate) const PASS: Duration = Duration::from_millis(10);

pub(crate) const CPU: OptionInfo = count("cpu", "CPUs of each worker", 4, (3, 6));
pub(crate) const MEM: OptionInfo = count("mem", "gigabytes of memory of each worker", 8, (6, 12));

pub(crate) const CONTROL_PLANE: Serves = Serves::Only(&["apply", "list"]);

pub(crate) const INFO: SystemInfo = SystemInfo {
    workloads: &["cluster"],
    // A repeated `apply` is recognised by its generation.
    sessions: true,
    always_answers: true,
    scenarios: &[Scenario::Outage],
    extra_faults: &[FaultKind::SlowNode],
    recovery: Recovery { timeout: Duration::from_secs(20), ..Recovery::DEFAULT },
    ..SystemInfo::DEFAULT
};

pub(crate) const fn count(
    name: &'static str,
    summary: &'static str,
    default: u64,
    range: (u64, u64),
) -> OptionInfo {
    OptionInfo { name, summary, unit: Unit::Count, default, range }
}

/// A role with a fixed number of nodes.
pub(crate) const fn role(name: &'static str, summary: &'static str, nodes: u16, serves: Serves) -> RoleInfo {
    RoleInfo { at_least: nodes, at_most: nodes, serves, ..RoleInfo::new(name, summary) }
}

/// The role of the workers, which all remaining nodes get.
pub(crate) const fn workers(name: &'static str, summary: &'static str) -> RoleInfo {
    RoleInfo { at_most: 32, ..role(name, summary, 1, Serves::Only(&["inspect"])) }
}

/// The capacity of each worker. It is limited so that a report of all its runs fits into a message.
pub(crate) fn capacity(setup: &Setup) -> Result<Resources, BootError> {
    const SMALLEST: Resources = Resources { cpu: 3, mem: 3 };
    let capacity = Resources { cpu: setup.count(&CPU, 10)? as u32, mem: setup.count(&MEM, 1024)? as u32 };
    if SMALLEST.fits(capacity) {
        Ok(capacity)
    } else {
        Err(BootError(format!("a worker needs at least {SMALLEST}")))
    }
}

/// The capacity of all workers together. It is empty if the options are wrong, and no worker can start.
pub(crate) fn total_capacity(setup: &Setup) -> Resources {
    let Resources { cpu, mem } = capacity(setup).unwrap_or_default();
    let workers = setup.roles.serving("inspect").len() as u32;
    Resources { cpu: cpu * workers, mem: mem * workers }
}

/// The percentage of the cluster that each tenant is promised.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shares(pub(crate) [u64; TENANTS]);

impl Shares {
    /// Reads the percentage of tenant 0 from the option; tenant 1 gets the rest. Each must get at least 10%.
    /// In a small cluster, a tenant keeps about that much anyway, for example for its application masters.
    pub(crate) fn new(setup: &Setup, option: &OptionInfo) -> Result<Shares, BootError> {
        let first = setup.count(option, 90)? as u64;
        if first < 10 {
            return Err(BootError(format!("option `{}` is {first}; it must be at least 10", option.name)));
        }
        Ok(Shares([first, 100 - first]))
    }

    /// The dominant share of a tenant, divided by its percentage. The tenant with the lowest is served next.
    pub(crate) fn weighted(self, tenant: usize, used: Resources, total: Resources) -> u64 {
        used.dominant_share(total) / self.0[tenant]
    }

    /// Whether a tenant that uses this much has more than it is promised.
    pub(crate) fn is_exceeded(self, tenant: usize, used: Resources, total: Resources) -> bool {
        used.dominant_share(total) > self.0[tenant] * 10_000
    }
}

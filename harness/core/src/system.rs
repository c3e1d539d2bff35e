//! A distributed system under test, written once and run in every world.

use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use thiserror::Error;

use crate::{
    AnyProbe, FaultKind, Invariant, Links, Node, NodeId, Protocol, Recovery, RoleInfo, Roles, Scenario,
    StateView,
};

/// Where a seeded bug can be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FoundIn {
    /// Against real processes, and so also in simulation.
    Live,
    /// Only in simulation: its window is too narrow to hit from outside.
    Sim,
}

/// A seeded bug: a named mistake that a plan can enable.
///
/// A chapter defines each bug as a constant. A node tests for it with [`Context::has`](crate::Context::has).
#[derive(Clone, Copy, Debug, Serialize)]
pub struct BugInfo {
    /// The name that `--bug` takes.
    #[serde(rename = "bug")]
    pub name: &'static str,
    /// The mistake, and which real system made it.
    pub summary: &'static str,
    /// The anomaly that the bug causes.
    pub anomaly: &'static str,
    /// Where the bug can be found.
    pub found_in: FoundIn,
    /// A plan, in TOML or JSON, that triggers the bug, if the default plan does not.
    #[serde(skip)]
    pub plan: Option<&'static str>,
}

impl BugInfo {
    /// A bug that shows only in simulation, and needs no plan. Start from this, since fields may be added.
    pub const DEFAULT: BugInfo =
        BugInfo { name: "", summary: "", anomaly: "", found_in: FoundIn::Sim, plan: None };
}

/// Allowed behaviour that looks like a bug and must not be reported as one.
///
/// Each has a plausible invariant that does *not* hold. Only a run that violates this invariant shows
/// the behaviour, and so tests the checkers for false positives.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct AllowedBehaviour {
    /// The name that `--behaviour` takes.
    #[serde(rename = "behaviour")]
    pub name: &'static str,
    /// Why the behaviour is allowed.
    pub summary: &'static str,
    /// A plan, in TOML or JSON, that triggers the behaviour, if the default plan does not.
    #[serde(skip)]
    pub plan: Option<&'static str>,
    /// The invariant that does not hold.
    #[serde(skip)]
    pub violates: fn() -> Invariant<AnyProbe>,
}

/// A known flaw in the published design of a system, as opposed to an implementation bug.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct KnownFlaw {
    /// A description of the flaw.
    pub summary: &'static str,
    /// The names of the anomalies and invariants by which the flaw shows. A suite of several systems expects
    /// these, and no others.
    pub anomalies: &'static [&'static str],
    /// A plan, in TOML or JSON, that triggers the flaw, if the default plan does not.
    #[serde(skip)]
    pub plan: Option<&'static str>,
}

/// A number or a choice of the system that a plan may set.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct OptionInfo {
    /// The name in the plan's `options`.
    pub name: &'static str,
    /// A description that includes the unit.
    pub summary: &'static str,
    /// The unit of the value.
    pub unit: Unit,
    /// The default value.
    pub default: u64,
    /// The lowest and the highest value that a sweep chooses. The system must work with any combination of
    /// such values. A few seeds choose a count above this range, if the nodes accept it. A plan may set a
    /// time above the range, and the deadlines of the run then grow by the same factor.
    pub range: (u64, u64),
}

impl OptionInfo {
    /// A count that is always 0. Start from this, since fields may be added.
    pub const DEFAULT: OptionInfo =
        OptionInfo { name: "", summary: "", unit: Unit::Count, default: 0, range: (0, 0) };

    /// A plan may set a time option to at most this multiple of the highest value of its range.
    pub const MAX_FACTOR: u64 = 100;

    /// An option whose value is one of these names. The first name is the default, and sweeps always use it.
    pub const fn choice(
        name: &'static str,
        summary: &'static str,
        names: &'static [&'static str],
    ) -> OptionInfo {
        OptionInfo { name, summary, unit: Unit::Names(names), ..OptionInfo::DEFAULT }
    }

    /// Converts a number to its representation in a plan.
    #[doc(hidden)]
    pub fn value(&self, number: u64) -> Value {
        match self.unit {
            Unit::Count | Unit::Milliseconds => number.into(),
            Unit::Names(names) => names[number as usize].into(),
        }
    }

    /// Converts a value in a plan to a number. The error describes the valid values.
    #[doc(hidden)]
    pub fn parse(&self, value: &Value) -> Result<u64, BootError> {
        let error =
            |expected: &str| BootError(format!("option `{}` is {value}; it takes {expected}", self.name));
        match self.unit {
            Unit::Count | Unit::Milliseconds => value.as_u64().ok_or_else(|| error("a non-negative integer")),
            Unit::Names(names) => {
                let position = names.iter().position(|name| value == name);
                position.map(|position| position as u64).ok_or_else(|| error(&names.join(" or ")))
            }
        }
    }
}

/// The unit of an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Unit {
    /// A number of items, such as entries or operations.
    Count,
    /// Time: an interval or a timeout.
    Milliseconds,
    /// A choice among these names. Default and range are positions in this list.
    Names(&'static [&'static str]),
}

/// A group of nodes, and how many of them can fail at once while clients can still read everything.
#[derive(Clone, Debug)]
pub struct Tolerance {
    /// The group.
    pub nodes: Vec<NodeId>,
    /// Number of nodes that can fail.
    pub failures: usize,
}

impl Tolerance {
    /// Up to `failures` nodes can fail, but never all nodes.
    pub fn up_to(failures: usize, nodes: &[NodeId]) -> Tolerance {
        Tolerance { nodes: nodes.to_vec(), failures: failures.min(nodes.len().saturating_sub(1)) }
    }

    /// Less than half of the nodes can fail.
    pub fn minority(nodes: &[NodeId]) -> Tolerance {
        Tolerance::up_to(nodes.len().saturating_sub(1) / 2, nodes)
    }
}

/// The failures that a cluster tolerates, in all its groups at once.
pub type Tolerates = fn(&Setup) -> Result<Vec<Tolerance>, BootError>;

/// What must not be used or expected with the chosen options of a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuledOut {
    /// A kind of fault that the system does not survive with these options.
    Fault(FaultKind),
    /// A workload that checks a guarantee which the system does not give with these options.
    Workload(&'static str),
    /// The scenarios that require the system to keep up with its clients.
    Load,
    /// Any progress. Only a comparison may use such options.
    Progress,
    /// The option of this name, whose value cannot take effect as it is.
    Option(&'static str),
}

/// Returns what the options of a cluster rule out, each with the reason.
pub type RulesOut = fn(&Setup) -> Result<Vec<(RuledOut, &'static str)>, BootError>;

/// The static description of a system.
///
/// Start from [`SystemInfo::DEFAULT`] and set only the fields that differ.
#[derive(Clone, Copy, Debug, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a promise of its own")]
pub struct SystemInfo {
    /// The name on the command line.
    pub name: &'static str,
    /// The group in which the system is listed, such as `consensus`.
    pub family: &'static str,
    /// A one-line description.
    pub summary: &'static str,
    /// The paper that the chapter follows.
    pub paper: &'static str,
    /// The default number of nodes.
    pub nodes: u16,
    /// The roles of its nodes, in the order in which nodes are assigned.
    pub roles: &'static [RoleInfo],
    /// The supported workloads, the default first. Without any, no client sends requests, and a run checks
    /// the invariants.
    pub workloads: &'static [&'static str],
    /// Whether the system serves `delete` in the workloads for registers. Sweeps then also send deletes.
    pub deletes: bool,
    /// Whether the system answers a repeated (session, sequence) from memory instead of running it twice.
    pub sessions: bool,
    /// Whether a node answers every request sooner or later, even a bad one, unless its process ends first. A
    /// simulation checks this.
    pub always_answers: bool,
    /// The supported scenarios, besides those that the other fields imply.
    #[doc(hidden)]
    pub scenarios: &'static [Scenario],
    /// How a run checks that the system is healthy at the end.
    pub recovery: Recovery,
    /// Whether its nodes keep their state on disk. Otherwise, a kill loses everything by design, so a
    /// system with a workload is killed only if the test names that fault.
    pub durable: bool,
    /// Returns the term if a probe announces a new leader. `None` for a system without leaders.
    #[serde(skip)]
    pub leads: Option<fn(&AnyProbe) -> Option<u64>>,
    /// The failures that the system tolerates once it has recovered from earlier ones. A run with a failover
    /// tests this.
    #[serde(skip)]
    pub tolerates: Option<Tolerates>,
    /// Whether the system accepts a [`MembershipChange`](crate::MembershipChange). Otherwise its nodes are
    /// fixed.
    pub membership: bool,
    /// Faults that other systems get only on request, such as `slow-node` and `wipe`, and that this system
    /// gets by default and in sweeps.
    #[doc(hidden)]
    pub extra_faults: &'static [FaultKind],
    /// The faults and workloads that some options rule out. A run never chooses them randomly, and refuses a
    /// plan that names one.
    #[serde(skip)]
    #[doc(hidden)]
    pub rules_out: RulesOut,
    /// How long an eventually consistent system needs to converge once all faults are healed. The final reads
    /// wait for it.
    #[serde(with = "humantime_serde")]
    pub settle: Duration,
    /// The isolation level of its transactions, such as `snapshot-isolation`. `None` is strict
    /// serializability.
    pub isolation: Option<&'static str>,
    /// The options that a plan may set.
    pub options: &'static [OptionInfo],
    /// The seeded bugs.
    pub bugs: &'static [BugInfo],
    /// Allowed behaviour that looks like a bug.
    #[doc(hidden)]
    pub allowed_behaviours: &'static [AllowedBehaviour],
    /// A known design flaw, if any. The zoo expects a violation even without a seeded bug.
    #[doc(hidden)]
    pub flaw: Option<KnownFlaw>,
}

impl SystemInfo {
    /// A system of one kind of durable node, without leaders, options or bugs.
    pub const DEFAULT: SystemInfo = SystemInfo {
        name: "",
        family: "other",
        summary: "",
        paper: "",
        nodes: 5,
        roles: &[RoleInfo::PEER],
        workloads: &[],
        deletes: false,
        sessions: false,
        always_answers: false,
        scenarios: &[],
        recovery: Recovery::DEFAULT,
        durable: true,
        leads: None,
        tolerates: None,
        membership: false,
        extra_faults: &[],
        rules_out: |_| Ok(Vec::new()),
        settle: Duration::ZERO,
        isolation: None,
        options: &[],
        bugs: &[],
        allowed_behaviours: &[],
        flaw: None,
    };
}

/// The startup configuration of a node.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The node itself.
    pub me: NodeId,
    /// Every node of the cluster, this one included.
    pub nodes: Vec<NodeId>,
    /// The roles of all nodes.
    pub roles: Roles,
    /// The enabled seeded bugs.
    #[doc(hidden)]
    pub bugs: Vec<String>,
    /// The options that the plan sets.
    #[doc(hidden)]
    pub options: Map<String, Value>,
}

impl Setup {
    /// The setup of a cluster's first node. An error names the bug or option that the system does not have,
    /// or says how many nodes it needs.
    #[doc(hidden)]
    pub fn new(
        info: &SystemInfo,
        nodes: Vec<NodeId>,
        bugs: Vec<String>,
        options: Map<String, Value>,
    ) -> Result<Setup, BootError> {
        let system = info.name;
        let known = |kind: &str, name: &str, all: Vec<&str>| {
            let list = if all.is_empty() { "none".to_owned() } else { all.join(", ") };
            let error = || BootError(format!("{system} has no {kind} `{name}`; it has {list}"));
            if all.contains(&name) { Ok(()) } else { Err(error()) }
        };
        for bug in &bugs {
            known("bug", bug, info.bugs.iter().map(|bug| bug.name).collect())?;
        }
        for option in options.keys() {
            known("option", option, info.options.iter().map(|option| option.name).collect())?;
        }
        let roles = Roles::assign(info.roles, &nodes)?;
        let me = *nodes.first().ok_or_else(|| BootError("a cluster needs a node".to_owned()))?;
        Ok(Setup { me, nodes, roles, bugs, options })
    }

    /// The setup of another node of the same cluster.
    #[doc(hidden)]
    pub fn of(&self, me: NodeId) -> Setup {
        Setup { me, ..self.clone() }
    }

    /// The name of the role that this node plays.
    pub fn role(&self) -> &str {
        self.roles.of(self.me).map_or("", |role| &role.name)
    }

    /// Whether this seeded bug is enabled.
    pub fn has(&self, bug: BugInfo) -> bool {
        self.bugs.iter().any(|name| name == bug.name)
    }

    /// The value of an option.
    pub fn option(&self, info: &OptionInfo) -> Result<u64, BootError> {
        self.options.get(info.name).map_or(Ok(info.default), |value| info.parse(value))
    }

    /// The value of an option that is a [choice](OptionInfo::choice).
    pub fn choice(&self, info: &OptionInfo) -> Result<&'static str, BootError> {
        let Unit::Names(names) = info.unit else { panic!("option `{}` is a number", info.name) };
        Ok(names[self.option(info)? as usize])
    }

    /// The value of an option that must not be 0.
    pub fn positive(&self, info: &OptionInfo) -> Result<u64, BootError> {
        match self.option(info)? {
            0 => Err(BootError(format!("option `{}` is 0; it must be at least 1", info.name))),
            value => Ok(value),
        }
    }

    /// The value of an option that must be from 1 to `most`.
    pub fn count(&self, info: &OptionInfo, most: usize) -> Result<usize, BootError> {
        let value = self.positive(info)?;
        let count = usize::try_from(value).ok().filter(|count| *count <= most);
        count.ok_or_else(|| BootError(format!("option `{}` is {value}; it can be at most {most}", info.name)))
    }

    /// Rules an option out if it asks for more replicas than these nodes can hold.
    #[doc(hidden)]
    pub fn rule_out_above(
        &self,
        info: &OptionInfo,
        nodes: &[NodeId],
    ) -> Result<Option<(RuledOut, &'static str)>, BootError> {
        let reason = "too few nodes store data, so lower it or raise --nodes";
        Ok((self.option(info)? > nodes.len() as u64).then_some((RuledOut::Option(info.name), reason)))
    }

    /// The duration that an option gives in milliseconds. It must not be below its range, and at most
    /// [`OptionInfo::MAX_FACTOR`] times above it.
    pub fn milliseconds(&self, info: &OptionInfo) -> Result<Duration, BootError> {
        self.milliseconds_in(info, info.range.0..=info.range.1 * OptionInfo::MAX_FACTOR)
    }

    /// The duration that an option gives in milliseconds, if the system works only with these values.
    pub fn milliseconds_in(
        &self,
        info: &OptionInfo,
        limits: RangeInclusive<u64>,
    ) -> Result<Duration, BootError> {
        let (name, value, (least, most)) = (info.name, self.option(info)?, limits.into_inner());
        let limit = if value < least {
            format!("must be at least {least}, or messages and disks could not keep up")
        } else if value > most {
            format!("can be at most {most}, or clients and the end of a run would wait too long")
        } else {
            return Ok(Duration::from_millis(value));
        };
        Err(BootError(format!("option `{name}` is {value}; it {limit}")))
    }

    /// Returns an error unless the first option is below the second.
    pub fn require_below(&self, smaller: &OptionInfo, larger: &OptionInfo) -> Result<(), BootError> {
        if self.option(smaller)? < self.option(larger)? {
            return Ok(());
        }
        Err(BootError(format!("option `{}` must be below `{}`", smaller.name, larger.name)))
    }
}

/// Why a node cannot start.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct BootError(pub String);

/// A system: how to boot its nodes, and its invariants.
pub trait System: Send + Sync + 'static {
    /// The types of its messages, timers, records, requests, replies and probes.
    type Protocol: Protocol;

    /// What the links between its nodes guarantee.
    const LINKS: Links = Links::Datagrams;

    /// The static description of the system.
    fn info() -> SystemInfo;

    /// A node that starts from the records of its log, in the order in which it persisted them.
    fn boot(
        setup: &Setup,
        records: Vec<<Self::Protocol as Protocol>::Record>,
    ) -> Result<Box<dyn Node<Self::Protocol>>, BootError>;

    /// The invariants of the system, with fresh state for one run.
    fn invariants() -> Vec<Invariant<<Self::Protocol as Protocol>::Probe>> {
        Vec::new()
    }

    /// The views of its state that the report shows, for one run with this setup.
    #[doc(hidden)]
    fn state_views(_: &Setup) -> Vec<StateView<<Self::Protocol as Protocol>::Probe>> {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PING: OptionInfo =
        OptionInfo { name: "ping", summary: "", unit: Unit::Milliseconds, default: 50, range: (10, 60) };
    const DEAD: OptionInfo = OptionInfo { name: "dead", default: 300, range: (100, 900), ..PING };
    const AMNESIA: BugInfo =
        BugInfo { name: "amnesia", summary: "", anomaly: "", found_in: FoundIn::Live, plan: None };
    const TOWN: SystemInfo =
        SystemInfo { name: "town", options: &[PING, DEAD], bugs: &[AMNESIA], ..SystemInfo::DEFAULT };

    fn setup(bugs: &[&str], options: &[(&str, Value)]) -> Result<Setup, BootError> {
        let options = options.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
        let bugs = bugs.iter().map(|bug| (*bug).to_owned()).collect();
        Setup::new(&TOWN, NodeId::first(3), bugs, options)
    }

    #[test]
    fn unknown_names_are_refused_with_the_known_ones() {
        let error = |bugs: &[&str], options: &[(&str, Value)]| setup(bugs, options).unwrap_err().to_string();
        assert_eq!(error(&["amnesty"], &[]), "town has no bug `amnesty`; it has amnesia");
        assert_eq!(error(&[], &[("pong", 5.into())]), "town has no option `pong`; it has ping, dead");
        assert!(setup(&["amnesia"], &[]).unwrap().has(AMNESIA));
        assert!(!setup(&[], &[]).unwrap().has(AMNESIA));
    }

    #[test]
    fn an_option_can_be_a_name() {
        let acks = OptionInfo::choice("ping", "", &["all", "leader"]);
        let chosen = |value: Value| setup(&[], &[("ping", value)]).unwrap().choice(&acks);
        assert_eq!(setup(&[], &[]).unwrap().choice(&acks), Ok("all"));
        assert_eq!(chosen(acks.value(1)), Ok("leader"));
        assert_eq!(chosen(1.into()).unwrap_err().0, "option `ping` is 1; it takes all or leader");
    }

    #[test]
    fn option_values_are_checked() {
        let error = |value: Value| {
            let setup = setup(&[], &[("ping", value)]).unwrap();
            let checked = setup.milliseconds(&PING).and_then(|_| setup.require_below(&PING, &DEAD));
            checked.err().map_or_else(String::new, |error| error.to_string())
        };
        assert_eq!(error(299.into()), "");
        assert!(error(9.into()).starts_with("option `ping` is 9; it must be at least 10, or "));
        assert!(error(6001.into()).starts_with("option `ping` is 6001; it can be at most 6000, or "));
        assert_eq!(error(300.into()), "option `ping` must be below `dead`");
        let count = |most| setup(&[], &[]).unwrap().count(&PING, most).map_err(|error| error.to_string());
        assert_eq!(count(50), Ok(50));
        assert_eq!(count(49).unwrap_err(), "option `ping` is 50; it can be at most 49");
        assert!(error("x".into()).contains("takes a non-negative integer"));
    }
}

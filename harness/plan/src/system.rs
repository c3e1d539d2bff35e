//! The system under test, as a plan holds it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{
    AllowedBehaviour, AnyProbe, AnySystem, BugInfo, FaultKind, Invariant, KnownFlaw, Map, NodeId, NodeNames,
    OptionInfo, Recovery, Role, Roles, RuledOut, RulesOut, Scenario, Setup, SystemInfo, Tolerates, Unit,
    Value, WorldError,
};
use rashomon_results::UsedImage;
use rashomon_sim::{Config, SimWorld};
use rashomon_workloads::{NoClients, WorkloadInfo};
use serde::Serialize;

use crate::registry::{self, ExternalChecker};
use crate::{ExternalProgram, ProgramInfo};

/// A parsed system file. Only a build that reads system files knows its type.
#[cfg(feature = "cli")]
type ProgramFile = rashomon_system_file::Program;
#[cfg(not(feature = "cli"))]
type ProgramFile = dyn ExternalProgram;

/// The kind of a system, with the code that its nodes run.
#[derive(Clone, Debug)]
pub enum SystemKind {
    /// State machines in Rust, with probes and invariants.
    Reference(AnySystem),
    /// A reference system that is tested like a program: without its probes, invariants and plans.
    ReferenceAsBlackBox(AnySystem),
    /// An external program that a system file describes.
    Program {
        /// The path of the system file or the name of a built-in one, with the variant.
        file: String,
        /// The parsed file.
        program: Arc<ProgramFile>,
    },
    /// A service that a test starts itself, and reaches with its own async client.
    Service,
}

impl SystemKind {
    /// Whether the harness observes the system only from outside. Such a system is warmed up before the first
    /// fault. A fault that finds nothing to affect then adds a note, and does not make the verdict unknown.
    pub fn is_black_box(&self) -> bool {
        !matches!(self, SystemKind::Reference(_))
    }

    /// Whether this is [`SystemKind::ReferenceAsBlackBox`].
    pub fn is_reference_as_black_box(&self) -> bool {
        matches!(self, SystemKind::ReferenceAsBlackBox(_))
    }

    /// Whether this is [`SystemKind::Program`].
    pub fn is_program(&self) -> bool {
        self.external().is_some()
    }

    /// The program, if the system is one.
    pub fn external(&self) -> Option<&dyn ExternalProgram> {
        match self {
            SystemKind::Program { program, .. } => Some(program.as_ref()),
            SystemKind::Reference(_) | SystemKind::ReferenceAsBlackBox(_) | SystemKind::Service => None,
        }
    }
}

/// A system under test, of any kind.
///
/// A reference system declares its properties as constants in a [`SystemInfo`], which documents the fields.
/// This type owns its data, so it can also describe a system that is read from a file.
#[derive(Clone, Debug, Serialize)]
#[expect(missing_docs, clippy::struct_excessive_bools, reason = "the fields are those of `SystemInfo`")]
pub struct System {
    #[serde(skip)]
    pub kind: SystemKind,
    /// What the system file declares, if there is one.
    #[serde(skip)]
    pub declared: Arc<ProgramInfo>,
    pub name: String,
    pub family: &'static str,
    pub summary: String,
    pub paper: &'static str,
    pub nodes: u16,
    pub roles: Vec<Role>,
    pub workloads: Vec<String>,
    pub deletes: bool,
    pub sessions: bool,
    pub always_answers: bool,
    pub scenarios: &'static [Scenario],
    pub recovery: Recovery,
    pub durable: bool,
    #[serde(skip)]
    pub leads: Option<fn(&AnyProbe) -> Option<u64>>,
    #[serde(skip)]
    pub tolerates: Option<Tolerates>,
    pub membership: bool,
    pub extra_faults: Vec<FaultKind>,
    #[serde(skip)]
    pub rules_out: RulesOut,
    /// The faults and workloads that the system does not support with the plan's options, each with the
    /// reason.
    #[serde(skip)]
    pub ruled_out: Vec<(RuledOut, &'static str)>,
    /// The factor by which the options of the plan lengthen deadlines. `recovery` and `settle` include it.
    #[serde(skip)]
    pub slowness: f64,
    #[serde(with = "humantime_serde")]
    pub settle: Duration,
    pub isolation: Option<String>,
    pub options: &'static [OptionInfo],
    pub bugs: &'static [BugInfo],
    pub allowed_behaviours: &'static [AllowedBehaviour],
    pub flaw: Option<KnownFlaw>,
    /// The workloads that a test has added. They are in no registry.
    #[serde(skip)]
    pub own_workloads: Vec<WorkloadInfo>,
    /// The checkers that a test has added.
    #[serde(skip)]
    pub own_checkers: Vec<ExternalChecker>,
}

impl From<AnySystem> for System {
    fn from(system: AnySystem) -> System {
        System::new(SystemKind::Reference(system), &system.info)
    }
}

impl System {
    /// A system with a copy of these properties.
    pub fn new(kind: SystemKind, info: &SystemInfo) -> System {
        let is_in_rust = matches!(kind, SystemKind::Reference(_) | SystemKind::ReferenceAsBlackBox(_));
        System {
            kind,
            declared: Arc::default(),
            name: info.name.to_owned(),
            family: info.family,
            summary: info.summary.to_owned(),
            paper: info.paper,
            nodes: info.nodes,
            roles: info.roles.iter().copied().map(Role::from).collect(),
            workloads: match info.workloads {
                [] if is_in_rust => vec![NoClients::INFO.name.to_owned()],
                names => names.iter().copied().map(str::to_owned).collect(),
            },
            deletes: info.deletes,
            sessions: info.sessions,
            always_answers: info.always_answers,
            scenarios: info.scenarios,
            recovery: info.recovery,
            durable: info.durable,
            leads: info.leads,
            tolerates: info.tolerates,
            membership: info.membership,
            extra_faults: info.extra_faults.to_vec(),
            rules_out: info.rules_out,
            ruled_out: Vec::new(),
            slowness: 1.0,
            settle: info.settle,
            isolation: info.isolation.map(str::to_owned),
            options: info.options,
            bugs: info.bugs,
            allowed_behaviours: info.allowed_behaviours,
            flaw: info.flaw,
            own_workloads: Vec::new(),
            own_checkers: Vec::new(),
        }
    }

    /// Whether the system lists a workload. Otherwise it gets no requests.
    pub fn has_workload(&self) -> bool {
        self.workloads != [NoClients::INFO.name]
    }

    /// The invariants, with fresh state. A black box has none.
    pub fn invariants(&self) -> Vec<Invariant<AnyProbe>> {
        if let SystemKind::Reference(system) = &self.kind { (system.invariants)() } else { Vec::new() }
    }

    /// Looks up a workload by name, first in `own_workloads` and then in the registry.
    pub fn workload(&self, name: &str) -> Option<WorkloadInfo> {
        self.own_workloads.iter().find(|info| info.name == name).copied().or_else(|| registry::workload(name))
    }

    /// Whether the checkers of a workload have isolation levels.
    pub fn has_transactions(&self, workload: &str) -> bool {
        let has_levels =
            |name: &&str| rashomon_checkers::registry::find(name).is_some_and(|entry| entry.has_levels);
        self.workload(workload).is_some_and(|info| info.checkers.iter().any(has_levels))
    }

    /// The system with the deadlines, faults and workloads that follow from these options.
    ///
    /// A system must meet its usual deadlines even if all its timeouts are at the top of their declared
    /// ranges. If an option exceeds its range by some factor, it is therefore enough to lengthen the
    /// deadlines by that factor.
    pub(crate) fn with_options(self: Arc<System>, options: &Map<String, Value>) -> Arc<System> {
        if options.is_empty() {
            return self;
        }
        let factors = self.times(options).map(|(value, option)| value as f64 / option.range.1 as f64);
        // The nodes refuse a larger factor, and they also report other bad options.
        let slowness = factors.fold(1.0, f64::max).min(OptionInfo::MAX_FACTOR as f64);
        let ruled_out = self.setup(self.nodes, options).and_then(|setup| (self.rules_out)(&setup).ok());
        let ruled_out = ruled_out.unwrap_or_default();
        let mut workloads = self.workloads.clone();
        workloads.retain(|name| {
            ruled_out.iter().all(|(what, _)| !matches!(what, RuledOut::Workload(other) if other == name))
        });
        let stretch = |time: Duration| stretched(time, slowness / self.slowness);
        Arc::new(System {
            recovery: Recovery { timeout: stretch(self.recovery.timeout), ..self.recovery },
            settle: stretch(self.settle),
            ruled_out,
            workloads,
            slowness,
            ..System::clone(&self)
        })
    }

    /// Lengthens a `usual` deadline by [`Self::slowness`], for options that exceed their ranges.
    pub fn deadline(&self, usual: Duration) -> Duration {
        stretched(usual, self.slowness)
    }

    /// The factor by which simulated messages and disks must be faster, because an option sets a timeout
    /// below its declared range. It is 1 if no option does.
    pub(crate) fn haste(&self, options: &Map<String, Value>) -> u32 {
        let factors = self.times(options).map(|(value, option)| option.range.0.div_ceil(value.max(1)));
        factors.fold(1, u64::max) as u32
    }

    /// A reference system with only the properties that a system file could declare.
    pub(crate) fn black_box(system: &AnySystem) -> System {
        let timeout = system.info.recovery.timeout.max(Recovery::PROGRAM.timeout);
        System {
            recovery: Recovery { timeout, ..Recovery::PROGRAM },
            leads: None,
            always_answers: false,
            allowed_behaviours: &[],
            flaw: None,
            ..System::new(SystemKind::ReferenceAsBlackBox(*system), &system.info)
        }
    }

    /// The word that selects the system on the command line and in plans: its name or its file.
    pub fn argument(&self) -> &str {
        if let SystemKind::Program { file, .. } = &self.kind {
            return file;
        }
        &self.name
    }

    /// The version that an external program reports, or else the names and short ids of its images.
    pub fn version(&self) -> Option<String> {
        let short =
            |image: &UsedImage| format!("{} {:.12}", image.name, image.id.trim_start_matches("sha256:"));
        let images: BTreeSet<String> = self.declared.images.iter().map(short).collect();
        let reported = self.kind.external()?.installed().ok()?.map(str::to_owned);
        reported.or_else(|| (!images.is_empty()).then(|| Vec::from_iter(images).join(", ")))
    }

    /// The nodes of a cluster of this size, in order. Those of a program for Maelstrom begin with `n0`.
    pub fn node_ids(&self, count: u16) -> Vec<NodeId> {
        self.conventions().first_node.and_following(count)
    }

    /// The names of the nodes, if this is a program with several roles.
    pub fn names(&self) -> NodeNames {
        let roles = Roles::assign(&self.roles, &self.node_ids(self.nodes));
        match roles {
            Ok(roles) if self.kind.is_program() => NodeNames::new(&roles),
            _ => NodeNames::default(),
        }
    }

    /// Starts a system in Rust in virtual time.
    pub fn simulate(&self, config: Config) -> Result<SimWorld, WorldError> {
        let (SystemKind::Reference(system) | SystemKind::ReferenceAsBlackBox(system)) = &self.kind else {
            let source = std::io::Error::other("it is not written in Rust");
            return Err(WorldError::Io { context: "simulating the system".to_owned(), source });
        };
        SimWorld::start(system, config)
    }

    /// The setup of a cluster without bugs. `None` if the roles do not fit this number of nodes.
    pub fn setup(&self, nodes: u16, options: &Map<String, Value>) -> Option<Setup> {
        let nodes = self.node_ids(nodes);
        let roles = Roles::assign(&self.roles, &nodes).ok()?;
        Some(Setup { me: *nodes.first()?, nodes, roles, bugs: Vec::new(), options: options.clone() })
    }

    /// The longest interval or timeout, with these options. `None` for a system without options that are
    /// times.
    pub fn longest_timeout(&self, options: &Map<String, Value>) -> Option<Duration> {
        self.times(options).map(|(value, _)| value).max().map(Duration::from_millis)
    }

    /// Scales down the message `delay` that the system tolerates with its default options. A shorter timeout
    /// leaves less time for messages, and so may a longer interval. So the delay shrinks by the factor by
    /// which each time differs from its default.
    ///
    /// A count above its range, such as the number of replicas in a pipeline, can make a request pass through
    /// more nodes. The delay shrinks by that factor too, with the count limited to the number of `nodes`.
    pub fn delay_with(&self, delay: Duration, options: &Map<String, Value>, nodes: u16) -> Duration {
        let factor =
            |(value, default): (u64, u64)| value.min(default) as f64 / value.max(default).max(1) as f64;
        let counts = self.options.iter().filter(|option| option.unit == Unit::Count);
        let larger = counts.filter_map(|option| {
            let value = options.get(option.name)?.as_u64()?.min(nodes.into());
            (value > option.range.1).then_some((value, option.range.1))
        });
        self.times(options)
            .map(|(value, option)| (value, option.default))
            .chain(larger)
            .map(factor)
            .fold(delay, Duration::mul_f64)
    }

    /// The options that are durations, each with its value in milliseconds.
    fn times(&self, options: &Map<String, Value>) -> impl Iterator<Item = (u64, &OptionInfo)> {
        let times = self.options.iter().filter(|option| option.unit == Unit::Milliseconds);
        let value = |name| options.get(name).and_then(Value::as_u64);
        times.map(move |option| (value(option.name).unwrap_or(option.default), option))
    }
}

/// Multiplies a time, and rounds it to milliseconds.
fn stretched(time: Duration, factor: f64) -> Duration {
    Duration::from_millis((time.as_millis() as f64 * factor).round() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PING: OptionInfo =
        OptionInfo { name: "ping", summary: "", unit: Unit::Milliseconds, default: 50, range: (10, 60) };
    const DEAD: OptionInfo = OptionInfo { name: "dead", default: 300, range: (100, 900), ..PING };
    const COPIES: OptionInfo =
        OptionInfo { name: "copies", summary: "", unit: Unit::Count, default: 2, range: (2, 3) };

    fn delay(options: &[(&str, u64)]) -> u128 {
        let info = SystemInfo { options: &[PING, DEAD, COPIES], ..SystemInfo::DEFAULT };
        let options = options.iter().map(|&(name, value)| (name.to_owned(), value.into())).collect();
        System::new(SystemKind::Service, &info)
            .delay_with(Duration::from_millis(40), &options, 12)
            .as_millis()
    }

    #[test]
    fn deadlines_grow_only_with_times_above_their_range() {
        let info = SystemInfo { options: &[PING, DEAD, COPIES], ..SystemInfo::DEFAULT };
        let timeout = |name: &str, value: u64| {
            let options = [(name.to_owned(), value.into())].into_iter().collect();
            let system = Arc::new(System::new(SystemKind::Service, &info)).with_options(&options);
            system.with_options(&options).recovery.timeout.as_secs()
        };
        assert_eq!([100, 900, 2700, u64::MAX].map(|dead| timeout("dead", dead)), [10, 10, 30, 1000]);
        assert_eq!(timeout("copies", 30), 10);
    }

    #[test]
    fn the_tolerated_delay_shrinks_with_other_times() {
        assert_eq!(delay(&[]), 40);
        assert_eq!(delay(&[("dead", 150)]), 20);
        assert_eq!(delay(&[("dead", 150), ("ping", 100)]), 10);
    }

    #[test]
    fn the_tolerated_delay_shrinks_with_counts_above_their_range() {
        assert_eq!([3, 6, 12, 1000].map(|copies| delay(&[("copies", copies)])), [40, 20, 10, 10]);
    }
}

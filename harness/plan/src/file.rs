//! The format of plan files: TOML or JSON, with kebab-case keys.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::Path;
use std::time::Duration;

use rashomon_core::{
    DiskKind, Disruption, FabricKind, Fault, FaultId, FaultKind, Map, NodeId, NodeNames, Point, Roles, Value,
    format, text,
};
use rashomon_results::store::migration::{self, REPLACED_KEYS};
use rashomon_sim::Timing;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{AdaptiveOptions, MaxDown, Mixes, Pacing, Random, Timed};

/// Maximum size of a plan file or a schedule, in bytes.
pub(crate) const MAX_PLAN_BYTES: u64 = 64 << 20;
use crate::Learned;
use crate::derives::{Args, JsonSchema};

/// The options of a run, from flags, a plan file or the `[defaults]` of a system file.
///
/// Everything is optional, and only the types are checked. A field is also a flag unless it has `arg(skip)`,
/// and its comment is the help text. A field that is not set must not be serialized.
#[derive(Clone, Debug, Default, Serialize, Deserialize, Args, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct PlanFile {
    /// The version of the format. Every version since 1 is accepted.
    #[arg(skip)]
    pub version: u64,
    /// A system file, a Compose file, or a name from `rashomon list systems`.
    ///
    /// Several Compose files are merged: `compose.yaml,ci.yaml`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
    /// The number of nodes.
    ///
    /// Default: the system's own number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, short, help_heading = "System")]
    pub nodes: Option<u16>,
    /// What clients request; see `rashomon list workloads`.
    ///
    /// Default: the system's first workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, short, value_name = "NAME", help_heading = "Workload")]
    pub workload: Option<String>,
    /// A text for the workload word-count, which this selects. The result is counts.txt in the run's folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "FILE", help_heading = "Workload")]
    pub input: Option<String>,
    /// The isolation level that the system promises for transactions, such as snapshot-isolation.
    ///
    /// Default: the level that the system declares, or else strict-serializable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "LEVEL", help_heading = "Workload")]
    pub isolation: Option<String>,
    /// How long clients send requests, such as `30s`.
    ///
    /// Default: 15s; for programs, until each service has had its trials.
    #[serde(default, with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[arg(
        long,
        short,
        value_name = "TIME",
        value_parser = crate::parse_time,
        help_heading = "Workload"
    )]
    #[schemars(with = "Option<String>")]
    pub time_limit: Option<Duration>,
    /// Let the time limit and the faults last longer by the time that a busy machine takes away.
    ///
    /// This is for regression tests on shared machines. The variable `RASHOMON_STRETCH=1` sets it too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[arg(long, help_heading = "Faults")]
    pub stretch: bool,
    /// Operations per second over all clients; 0 is unlimited.
    ///
    /// Default: 500, and for a program also spells without a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, short, help_heading = "Workload")]
    pub rate: Option<u32>,
    /// The number of concurrent clients.
    ///
    /// Default: two per node, and at least 10 for a program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, short, help_heading = "Workload")]
    pub concurrency: Option<usize>,
    /// Whether half of the clients keep using one node even when a fault cuts it off, with an extra read-only
    /// client for each node. This keeps requests flowing on both sides of a partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(skip)]
    pub both_sides: Option<bool>,
    /// Test a reference system like an external program: without probes, invariants and the plans of bugs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[arg(long, conflicts_with = "behaviour", help_heading = "System")]
    pub black_box: bool,
    /// The options of the workload, such as `reads = "90%"`; see `rashomon list workloads`.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[arg(skip)]
    pub workload_options: Map<String, Value>,
    /// How a test of a program varies the other options of the workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(skip)]
    pub mixes: Option<Mixes>,
    /// What is measured, and its limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[command(flatten)]
    pub measure: Option<super::Measure>,
    /// The seed of all random choices.
    ///
    /// Default: a new one, which is printed. With --seeds, `test` and `sim` start at 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, short, help_heading = "Repeating a run")]
    pub seed: Option<u64>,
    /// How real nodes are connected: `loopback` or `tun`.
    ///
    /// `tun` gives each node its own network, and needs root or user namespaces; see `rashomon doctor`.
    /// Default: `tun` for programs if it works, or else `loopback`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, help_heading = "Faults")]
    pub fabric: Option<FabricKind>,
    /// What a power failure may do to the files of a program: `default`, `strict` or `ext4`.
    ///
    /// `default` allows what ext4 or XFS may do, and `strict` what POSIX allows. Both need /dev/fuse.
    /// `ext4` is the real file system, and needs root. It is the default without FUSE, and for `compare`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, help_heading = "Faults")]
    pub disk: Option<DiskKind>,
    /// Enable a seeded bug; see `rashomon list bugs`.
    ///
    /// May be given more than once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[arg(long = "bug", value_name = "NAME", help_heading = "System")]
    pub bugs: Vec<String>,
    /// Use the plan that provokes allowed behaviour which looks like a bug; see `rashomon list behaviours`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "NAME", help_heading = "System")]
    pub behaviour: Option<String>,
    /// The system's options.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[arg(skip)]
    pub options: Map<String, Value>,
    /// Values that override the `[settings]` of a system file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[arg(skip)]
    pub settings: BTreeMap<String, String>,
    /// How fast machines and network are in simulation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(skip)]
    pub simulation: Option<Simulation>,
    /// Which faults, and when.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(skip)]
    pub nemesis: Option<Nemesis>,
    /// How many nodes random faults may make unavailable at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(skip)]
    pub max_down: Option<MaxDown>,
    /// The scenarios to run after the faults, or `all` or `none`; see `rashomon list scenarios`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[arg(long = "scenario", value_name = "NAMES", value_delimiter = ',', help_heading = "Faults")]
    pub scenarios: Vec<String>,
    /// Whether to add the scenarios in which no node fails permanently. A sweep chooses this by seed, and
    /// `--scenario all` or `none` sets it.
    #[serde(skip)]
    #[arg(skip)]
    pub liveness: Option<bool>,
    /// Whether the scenario `failover` is added if possible. With `liveness`, all scenarios are added.
    #[serde(skip)]
    #[arg(skip)]
    pub failover: Option<bool>,
    /// The command that repeats the run. It is for people and ignored when the file is read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(skip)]
    pub command: Option<String>,
}

/// The properties of simulated machines and networks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Simulation {
    /// The latencies of the simulation.
    pub timing: Timing,
    /// Whether messages and records are converted to JSON and back, as on a real network and disk. This makes
    /// a simulation several times slower.
    pub through_json: bool,
    /// Whether the [limits](rashomon_core::Context::limit) of the nodes are small.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub small_limits: bool,
    /// Whether a duplicate between nodes is the copy of an older message of the same kind.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stale_duplicates: bool,
    /// The time at which a run checks whether too few operations have succeeded to prove anything. If so,
    /// random faults stop for half of this time, and clients use longer timeouts for the rest of the run.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub backoff_at: Option<Duration>,
}

/// Which faults are injected, and when.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "NemesisFile", into = "NemesisFile")]
#[expect(clippy::large_enum_variant, reason = "a plan has only one")]
pub enum Nemesis {
    /// Random faults, each kind as often as the others.
    Random(Random),
    /// Scripted faults.
    Script(Script),
    /// The faults of another run.
    Recorded(Vec<RecordedFault>),
}

impl Nemesis {
    /// The kinds of fault that it injects.
    pub fn kinds(&self) -> BTreeSet<FaultKind> {
        match self {
            Nemesis::Random(random) => {
                let slow = (random.kinds.contains(&FaultKind::PowerOff) && !random.no_slow_disk)
                    .then_some(FaultKind::SlowDisk);
                random.kinds.iter().copied().chain(slow).collect()
            }
            Nemesis::Recorded(faults) => faults.iter().map(|recorded| recorded.disruption.kind()).collect(),
            Nemesis::Script(script) => {
                script.steps.iter().filter_map(|step| step.fault.as_ref().map(Fault::kind)).collect()
            }
        }
    }

    /// The options of random faults. `None` for scripted or recorded faults.
    pub fn random(&self) -> Option<&Random> {
        if let Nemesis::Random(random) = self { Some(random) } else { None }
    }

    /// Replaces names such as `worker-2` in the targets of a script.
    pub(super) fn with_node_ids(mut self, roles: &Roles) -> Nemesis {
        if let Nemesis::Script(script) = &mut self {
            for step in &mut script.steps {
                step.fault = step.fault.take().map(|fault| fault.with_node_ids(roles));
            }
        }
        self
    }

    pub(super) fn with_max_down(self, max_down: MaxDown) -> Nemesis {
        match self {
            Nemesis::Random(random) => Nemesis::Random(Random { max_down, ..random }),
            Nemesis::Script(_) | Nemesis::Recorded(_) => self,
        }
    }

    /// The options of the adaptive nemesis, if this nemesis is one.
    pub fn adaptive(&self) -> Option<&AdaptiveOptions> {
        self.random()?.adaptive()
    }
}

/// A fault of another run, to be injected at the same time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordedFault {
    /// The fault's id in the original run, which seeds its random decisions. The default is its index in the
    /// list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u32>,
    /// When the fault starts.
    #[serde(with = "humantime_serde")]
    #[schemars(with = "String")]
    pub at: Duration,
    /// When the fault is healed; by default at the end of the run.
    #[serde(default, with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub until: Option<Duration>,
    /// The point that a node must reach, after `at`, before the fault is injected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<Point>,
    /// The leader when the fault began. The leader of a replay takes the place of this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<NodeId>,
    /// The fault as the plan of the original run described it.
    pub fault: Fault,
    /// The nodes and links that the fault targeted.
    pub disruption: Disruption,
}

impl RecordedFault {
    /// The id of this fault, which has this index in its list.
    pub fn id_at(&self, index: usize) -> FaultId {
        FaultId(self.id.unwrap_or(index as u32))
    }
}

/// Scripted faults.
#[derive(Clone, Debug, PartialEq)]
pub struct Script {
    /// The steps. Each waits for its own trigger.
    pub steps: Vec<ScriptStep>,
}

/// A nemesis as written: `kinds` with options, or a `script`, or `recorded` faults.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "each is a key of the file")]
struct NemesisFile {
    #[serde(skip_serializing_if = "Option::is_none")]
    kinds: Option<Vec<FaultKind>>,
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    interval: Option<Duration>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    clients: bool,
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    late: Option<Duration>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    triggered: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    at_once: Option<u8>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    delayed_messages: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    retries: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    adaptive: bool,
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    at_least: Option<Duration>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    search: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    no_slow_disk: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    crash_points: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    only: Vec<String>,
    /// The `kinds` that the user has not named.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    implied: Vec<FaultKind>,
    #[serde(skip_serializing_if = "Learned::is_empty")]
    learned: Learned,
    #[serde(skip_serializing_if = "Option::is_none")]
    script: Option<Vec<ScriptStep>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    recorded: Option<Vec<RecordedFault>>,
}

impl TryFrom<NemesisFile> for Nemesis {
    type Error = &'static str;

    fn try_from(file: NemesisFile) -> Result<Nemesis, &'static str> {
        let timed = Timed {
            interval: file.interval,
            triggered: file.triggered,
            at_once: file.at_once,
            delayed_messages: file.delayed_messages,
            retries: file.retries,
        };
        let adaptive = AdaptiveOptions {
            at_least: file.at_least,
            search: file.search,
            crash_points: file.crash_points,
            only: file.only,
        };
        if file.adaptive && timed != Timed::default() {
            return Err(
                "an `adaptive` nemesis times its faults itself, so it takes no `interval`, `at-once`, \
                `triggered`, `delayed-messages` or `retries`",
            );
        }
        if !file.adaptive && (adaptive != AdaptiveOptions::default() || !file.implied.is_empty()) {
            return Err(
                "`at-least`, `search`, `crash-points`, `only` and `implied` are for an `adaptive` nemesis",
            );
        }
        let named =
            file.kinds.iter().flatten().copied().filter(|kind| !file.implied.contains(kind)).collect();
        let options = Random {
            pacing: if file.adaptive { Pacing::Adaptive(adaptive) } else { Pacing::Timed(timed) },
            named,
            clients: file.clients,
            late: file.late,
            no_slow_disk: file.no_slow_disk,
            learned: file.learned,
            ..Random::default()
        };
        match (file.kinds, file.script, file.recorded) {
            (Some(kinds), None, None) => Ok(Nemesis::Random(Random { kinds, ..options })),
            (None, Some(steps), None) if options == Random::default() => {
                Ok(Nemesis::Script(Script { steps }))
            }
            (None, None, Some(faults)) if options == Random::default() => Ok(Nemesis::Recorded(faults)),
            _ => Err("a nemesis takes `kinds` with their options, or a `script`, or what was `recorded`"),
        }
    }
}

impl From<Nemesis> for NemesisFile {
    fn from(nemesis: Nemesis) -> NemesisFile {
        match nemesis {
            Nemesis::Random(random) => {
                let named = random.named_kinds();
                let implied = random.kinds.iter().copied().filter(|kind| !named.contains(kind)).collect();
                let common = NemesisFile {
                    kinds: Some(random.kinds),
                    clients: random.clients,
                    late: random.late,
                    no_slow_disk: random.no_slow_disk,
                    learned: random.learned,
                    ..NemesisFile::default()
                };
                match random.pacing {
                    Pacing::Timed(Timed { interval, triggered, at_once, delayed_messages, retries }) => {
                        NemesisFile { interval, triggered, at_once, delayed_messages, retries, ..common }
                    }
                    Pacing::Adaptive(AdaptiveOptions { at_least, search, crash_points, only }) => {
                        NemesisFile {
                            adaptive: true,
                            at_least,
                            search,
                            crash_points,
                            only,
                            implied,
                            ..common
                        }
                    }
                }
            }
            Nemesis::Script(Script { steps }) => {
                NemesisFile { script: Some(steps), ..NemesisFile::default() }
            }
            Nemesis::Recorded(faults) => NemesisFile { recorded: Some(faults), ..NemesisFile::default() },
        }
    }
}

/// One fault of a script.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ScriptStep {
    /// The name by which other steps refer to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Injects the fault at this time after the start.
    #[serde(default, with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub at: Option<Duration>,
    /// Injects the fault when a node emits this probe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<ProbeMatch>,
    /// The delay between the trigger and the injection.
    #[serde(default, with = "humantime_serde", skip_serializing_if = "is_zero")]
    #[schemars(with = "String")]
    pub after: Duration,
    /// The steps that must all be injected before this step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub once_after: Vec<String>,
    /// Waits for a leader, and gives it this name in the faults of this step and of later ones. The node that
    /// had this name gets the leader's old name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_as: Option<NodeId>,
    /// After the trigger, waits until a node of the fault reaches this crash point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<Point>,
    /// The id of the fault. With the seed, it decides which data a power failure keeps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u32>,
    /// The fault to inject.
    #[serde(default, rename = "do", skip_serializing_if = "Option::is_none")]
    pub fault: Option<Fault>,
    /// The names of earlier steps whose faults this step heals. A step either injects or heals.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub heal: Vec<String>,
    /// How long the fault stays active; by default to the end of the run.
    #[serde(default, rename = "for", with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub lasts: Option<Duration>,
    /// Whether the step waits for its trigger again after it is healed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeat: bool,
}

fn is_zero(duration: &Duration) -> bool {
    duration.is_zero()
}

/// A pattern for probes that trigger a fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProbeMatch {
    /// The name of the probe.
    pub probe: String,
    /// The node that must emit it; by default any node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// Fields that must have one of these values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fields: BTreeMap<String, Vec<Value>>,
}

/// An error in a plan.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{origin}{}: {reason}", line.map_or_default(|line| format!(":{line}")))]
pub struct PlanError {
    /// The file or flag that is wrong.
    pub origin: String,
    /// The line, from 1.
    pub line: Option<usize>,
    /// What is wrong.
    pub reason: String,
}

impl PlanError {
    /// An error in the flags.
    pub fn of_flags(reason: String) -> PlanError {
        PlanError { origin: "command line".to_owned(), line: None, reason }
    }

    pub(crate) fn of_json(origin: &str, cause: &serde_json::Error) -> PlanError {
        PlanError {
            origin: origin.to_owned(),
            line: Some(cause.line().max(1)),
            reason: without_rust_types(&plain(&cause.to_string())),
        }
    }

    /// For an error in a converted text, whose lines are not those of the file.
    pub(crate) fn without_line(self) -> PlanError {
        PlanError { line: None, ..self }
    }
}

/// Parses the text of a plan: as JSON if it starts with a brace or `origin` ends in `.json`, or else as TOML.
///
/// JSON of an earlier version is converted, since a run may have stored it.
pub fn parse(origin: &str, text: &str) -> Result<PlanFile, PlanError> {
    let is_json = is_json(text) || Path::new(origin).extension().is_some_and(|name| name == "json");
    let fields: Map<String, Value> = deserialize(origin, text, is_json)?;
    if let Some(current) = upgrade(origin, text, "plan", fields.get("version").and_then(Value::as_u64))? {
        return deserialize(origin, &current, true).map_err(PlanError::without_line);
    }
    if let Some((key, advice)) = REPLACED_KEYS.into_iter().find(|(key, _)| fields.contains_key(*key)) {
        let line = line_of(text, &format!("\"{key}\""));
        return Err(PlanError { origin: origin.to_owned(), line, reason: advice.to_owned() });
    }
    deserialize(origin, text, is_json)
}

fn deserialize<T: DeserializeOwned>(origin: &str, text: &str, is_json: bool) -> Result<T, PlanError> {
    if is_json {
        return serde_json::from_str(text).map_err(|cause| PlanError::of_json(origin, &cause));
    }
    toml::from_str(text).map_err(|cause| {
        let before = cause.span().and_then(|span| text.get(..span.start));
        let line = before.map(|before| before.split('\n').count());
        PlanError { origin: origin.to_owned(), line, reason: without_rust_types(cause.message()) }
    })
}

/// Checks the version of a plan or a schedule. This comes first, since other errors would mislead if the
/// version is unknown. Returns the current form of the text, if the text is JSON and has another form.
pub(crate) fn upgrade(
    origin: &str,
    text: &str,
    name: &str,
    version: Option<u64>,
) -> Result<Option<String>, PlanError> {
    // The parser reports a missing version.
    let Some(version) = version else { return Ok(None) };
    let wrong = |reason| PlanError { origin: origin.to_owned(), line: line_of(text, "\"version\""), reason };
    format::check_version(name, version).map_err(wrong)?;
    if !is_json(text) {
        return Ok(None);
    }
    migration::upgrade(Path::new(origin), name, version, text.as_bytes())
        .map_err(|cause| PlanError::of_json(origin, &cause))
}

/// Reads a plan file, or a bundled plan for an external program, such as `etcd/kill-all.json`.
pub fn read(path: &Path) -> Result<(PlanFile, String), PlanError> {
    let origin = path.display().to_string();
    let shipped = crate::registry::files().find(|(name, _)| *name == origin && !path.exists());
    let text = shipped
        .map_or_else(|| text::read(File::open(path)?, MAX_PLAN_BYTES), |(_, text)| Ok(text.to_owned()))
        .map_err(|cause| PlanError { origin: origin.clone(), line: None, reason: cause.to_string() })?;
    parse(&origin, &text).map(|file| (file, text))
}

/// Like [`read`], for a plan that may refer to nodes by the names of their services.
///
/// Those names are not known before the system file is read, so each is parsed as a placeholder. Call
/// [`resolve_names`] before using the nemesis of the result.
pub fn read_with_names(path: &Path) -> Result<(PlanFile, String), PlanError> {
    NodeId::with_parser(|name| name.parse().or(Ok(NodeId(1))), || read(path))
}

/// Reads the nemesis of a plan file again, now that the names of the nodes are known.
pub fn resolve_names(
    file: &mut PlanFile,
    origin: &str,
    text: &str,
    names: NodeNames,
) -> Result<(), PlanError> {
    file.nemesis = NodeId::with_parser(move |name| names.parse(name), || parse(origin, text))?.nemesis;
    Ok(())
}

/// Removes the position from a message of `serde_json`, since the error already has the line.
pub fn plain(message: &str) -> String {
    message.rsplit_once(" at line ").map_or(message, |(reason, _)| reason).to_owned()
}

/// Replaces the name of a numeric type at the end of a message of `serde` by what it accepts.
fn without_rust_types(message: &str) -> String {
    let Some((found, expected)) = message.rsplit_once(", expected ") else { return message.to_owned() };
    let whole = |max: u64| format!("a whole number from 0 to {max}, without quotes or a decimal point");
    let expected = match expected {
        "u8" => whole(u8::MAX.into()),
        "u16" => whole(u16::MAX.into()),
        "u32" => whole(u32::MAX.into()),
        "u64" | "usize" => whole(u64::MAX),
        "f64" => "a number without quotes".to_owned(),
        other => other.to_owned(),
    };
    format!("{found}, expected {expected}")
}

/// Parses the value of a flag that is a time.
pub fn parse_time(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text).map_err(|error| {
        let reason = if text.contains(',') {
            "a fraction follows a point, not a comma".to_owned()
        } else {
            error.to_string()
        };
        format!("this is not a time such as 1.5s or 500ms: {reason}")
    })
}

fn is_json(text: &str) -> bool {
    text.trim_start().starts_with('{')
}

/// The first line that contains `token`. A token in double quotes also matches a bare key of TOML.
/// `TOKEN#N` is the table with the index N, if the token names an array of tables.
pub(crate) fn line_of(text: &str, token: &str) -> Option<usize> {
    let (token, index) = token.split_once('#').unwrap_or((token, ""));
    let name =
        if is_json(text) { None } else { token.strip_prefix('"').and_then(|name| name.strip_suffix('"')) };
    let has_name = |line: &str| {
        let code = line.split('#').next().unwrap_or_default();
        code.split(|c: char| c.is_whitespace() || "=.,'[]{}".contains(c)).any(|word| Some(word) == name)
    };
    let has_token =
        |line: &str| !line.trim_start().starts_with('#') && (line.contains(token) || has_name(line));
    let mut lines = text.lines().zip(1..).filter(|(line, _)| has_token(line));
    let mut tables = lines.clone().filter(|(line, _)| line.trim_start().starts_with("[["));
    index.parse().ok().and_then(|index| tables.nth(index)).or(lines.next()).map(|(_, number)| number)
}

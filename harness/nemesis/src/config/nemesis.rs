//! The faults of a plan, and their form in a plan file.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::{Disruption, Fault, FaultId, FaultKind, NodeId, Point, Roles, SmallSet, Value};
use serde::{Deserialize, Serialize};

use super::{AdaptiveOptions, JsonSchema, Learned, MaxDown, Pacing, Random, Timed};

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
    pub fn kinds(&self) -> SmallSet<FaultKind> {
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
    pub fn with_node_ids(mut self, roles: &Roles) -> Nemesis {
        if let Nemesis::Script(script) = &mut self {
            for step in &mut script.steps {
                step.fault = step.fault.take().map(|fault| fault.with_node_ids(roles));
            }
        }
        self
    }

    /// Limits how many nodes random faults may make unavailable at once.
    pub fn with_max_down(self, max_down: MaxDown) -> Nemesis {
        match self {
            Nemesis::Random(random) => Nemesis::Random(Random { max_down, ..random }),
            Nemesis::Script(_) | Nemesis::Recorded(_) => self,
        }
    }

    /// Replaces built-in kinds of fault with the `custom` faults of the same name. A system file with `hosts`
    /// may define its own `kill`, for example.
    pub fn prefer_custom(&mut self, custom: &[FaultKind]) {
        let own =
            |kind: FaultKind| custom.iter().copied().find(|own| own.name() == kind.name()).unwrap_or(kind);
        match self {
            Nemesis::Random(random) => random.kinds.iter_mut().for_each(|kind| *kind = own(*kind)),
            Nemesis::Recorded(faults) => {
                for fault in faults {
                    if let Disruption::Operational { kind, .. } = &mut fault.disruption {
                        *kind = own(*kind);
                    }
                }
            }
            Nemesis::Script(_) => {}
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
            pauses_at_messages: false,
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

//! The format of plan files: TOML or JSON, with kebab-case keys.

mod error;
mod lines;
mod parse;

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::{DiskKind, FabricKind, Map, Value};
use rashomon_sim::Timing;
use serde::{Deserialize, Serialize};

use crate::derives::{Args, JsonSchema};
use crate::{MaxDown, Mixes, Nemesis};
pub(crate) use error::Mistake;
pub use error::{PlanError, plain};
pub(crate) use lines::{line_at, line_of, offset_of};
pub(crate) use parse::{MAX_PLAN_BYTES, upgrade};
pub use parse::{parse, parse_time, read, read_with_names, resolve_names};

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
    /// A system file, Compose file, Maelstrom program, or name from `rashomon list systems`.
    ///
    /// Several Compose files are merged: `compose.yaml,ci.yaml`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(value_parser = system_argument())]
    pub system: Option<String>,
    /// The number of nodes.
    ///
    /// Default: the system's own number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, short, help_heading = "System")]
    pub nodes: Option<u16>,
    /// What clients request; see `rashomon list workloads`.
    ///
    /// Default: the system's first workload. `test` runs each workload that your own system file lists.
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
    /// Fail if a smaller share of the operations succeeds: a fraction from 0 to 1, or `total`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "FRACTION", help_heading = "Limits")]
    #[schemars(with = "Option<Value>")]
    pub availability: Option<super::Availability>,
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
    /// The command that repeats the run. It marks the plan as that of a run, and is never executed.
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

/// Parses the name or file of a system. A file name that is not UTF-8 is marked, and fails only that system.
#[cfg(feature = "cli")]
pub fn system_argument() -> impl clap::builder::TypedValueParser<Value = String> {
    use clap::builder::{OsStringValueParser, TypedValueParser};
    OsStringValueParser::new().map(|word| {
        let mut text = String::new();
        for chunk in word.as_encoded_bytes().utf8_chunks() {
            text.push_str(chunk.valid());
            text.extend(
                chunk.invalid().iter().map(|byte| format!("{}{byte:02X}", char::REPLACEMENT_CHARACTER)),
            );
        }
        text
    })
}

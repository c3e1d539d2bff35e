//! The features that are timed, and their inputs.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

/// The kinds of history that `rashomon generate` makes. Each has a checker of the same name.
const GENERATED: [&str; 9] = [
    "cas-register",
    "queue",
    "stack",
    "priority-queue",
    "set",
    "counter",
    "bank",
    "list-append",
    "rw-register",
];
/// The formats that Rashomon writes.
const FORMATS: [&str; 3] = ["jsonl", "jepsen-edn", "plume"];
/// Each client, and a built-in program that uses it.
const CLIENTS: [(&str, &str); 7] = [
    ("http", "nginx"),
    ("redis", "redis"),
    ("postgres", "postgres"),
    ("etcd", "etcd"),
    ("zookeeper", "zookeeper"),
    ("nats", "nats"),
    ("program", "sqlite"),
];

pub(super) struct Feature {
    pub(super) name: String,
    /// The arguments of `rashomon`. Only the last command is measured, and the others make its input.
    pub(super) commands: Vec<String>,
    /// The content of `plan.toml`, apart from its version.
    pub(super) plan: String,
    /// Why the feature cannot be measured.
    pub(super) skipped: Option<String>,
}

impl Feature {
    fn new<const N: usize>(name: String, commands: [String; N]) -> Feature {
        Feature { name, commands: commands.into(), plan: String::new(), skipped: None }
    }
}

#[derive(Deserialize)]
struct System {
    name: String,
    family: String,
    workloads: Vec<String>,
    /// Why a correct run of this system may be invalid.
    flaw: Option<IgnoredAny>,
    /// What this machine lacks for a program.
    missing: Option<String>,
}

#[derive(Deserialize)]
struct Workload {
    #[serde(rename = "workload")]
    name: String,
}

/// The systems and the workloads of a binary.
pub(super) struct Catalogue {
    systems: Vec<System>,
    workloads: Vec<Workload>,
}

fn list<T: DeserializeOwned>(binary: &Path, what: &str) -> Result<Vec<T>> {
    Ok(serde_json::from_slice(&Command::new(binary).args(["list", what, "--json"]).output()?.stdout)?)
}

impl Catalogue {
    pub(super) fn of(binary: &Path) -> Result<Catalogue> {
        Ok(Catalogue { systems: list(binary, "systems")?, workloads: list(binary, "workloads")? })
    }

    /// All features, with inputs that are `scale` times the usual ones.
    pub(super) fn features(&self, seed: u64, scale: u64) -> Vec<Feature> {
        let groups = [
            self.runs(seed, scale),
            self.checks_of_runs(seed, scale),
            checks_of_files(seed, scale),
            self.clients(seed, scale),
            tools(seed, scale),
        ];
        groups.into_iter().flatten().collect()
    }

    fn reference_systems(&self) -> impl Iterator<Item = &System> {
        self.systems.iter().filter(|system| system.family != "programs" && system.flaw.is_none())
    }

    fn runs(&self, seed: u64, scale: u64) -> Vec<Feature> {
        let (simulated, live, seeds) = (12 * scale, scale, 2 * scale);
        let of_system = |System { name, .. }: &System| {
            [
                ("sim", format!("sim {name} --plan plan.toml --seed {seed} --time-limit {simulated}s")),
                ("sweep", format!("sim {name} --seed {seed} --seeds {seeds} --jobs 1")),
                ("test", format!("test {name} --seed {seed} --time-limit {live}s --nemesis none")),
            ]
            .map(|(kind, command)| Feature::new(format!("{kind} {name}"), [command]))
        };
        self.reference_systems().flat_map(of_system).collect()
    }

    /// Checks a simulated run of each workload again.
    fn checks_of_runs(&self, seed: u64, scale: u64) -> Vec<Feature> {
        let of_workload = |Workload { name }: &Workload| {
            let system = self.reference_systems().find(|system| system.workloads.contains(name));
            let flags = format!("--workload {name} --seed {seed} --time-limit {}s", 30 * scale);
            let run = system.map(|system| format!("sim {} --plan plan.toml {flags} --no-trace", system.name));
            Feature {
                skipped: system.is_none().then(|| "no reference system has this workload".to_owned()),
                ..Feature::new(
                    format!("check run {name}"),
                    [run.unwrap_or_default(), "check runs/latest".to_owned()],
                )
            }
        };
        self.workloads.iter().map(of_workload).collect()
    }

    fn clients(&self, seed: u64, scale: u64) -> Vec<Feature> {
        let of_client = |(client, program): (&str, &str)| {
            let command = format!("test {program} --seed {seed} --time-limit {}s --nemesis none", 2 * scale);
            let system = self.systems.iter().find(|system| system.name == program);
            Feature {
                skipped: system.and_then(|system| system.missing.clone()),
                ..Feature::new(format!("client {client}"), [command])
            }
        };
        CLIENTS.map(of_client).into()
    }
}

fn checks_of_files(seed: u64, scale: u64) -> Vec<Feature> {
    let generate =
        |kind: &str| format!("generate {kind} --seed {seed} --ops {} --out history", 50_000 * scale);
    let of_kind = |kind| {
        Feature::new(format!("check {kind}"), [generate(kind), format!("check history --model {kind}")])
    };
    let of_format = |format| {
        let convert = format!("convert history --to {format} --out converted");
        [
            Feature::new(format!("write {format}"), [generate("rw-register"), convert.clone()]),
            Feature::new(
                format!("read {format}"),
                [generate("rw-register"), convert, "check converted".to_owned()],
            ),
        ]
    };
    GENERATED.map(of_kind).into_iter().chain(FORMATS.into_iter().flat_map(of_format)).collect()
}

fn tools(seed: u64, scale: u64) -> Vec<Feature> {
    let run = |seconds| format!("sim raft --plan plan.toml --seed {seed} --time-limit {seconds}s");
    let shard = |number| {
        format!("sim echo --seed {seed} --seeds {} --shard {number}/2 --out shard-{number}", 40 * scale)
    };
    let step = |second| format!("{{ at = '{second}s', for = '500ms', do = {{ fault = 'pause' }} }}");
    let steps: Vec<String> = (0..100 * scale).map(step).collect();
    vec![
        Feature::new(
            "compare".to_owned(),
            [format!("compare raft paxos --sim --seed {seed} --seeds {scale}")],
        ),
        Feature::new("merge".to_owned(), [shard(1), shard(2), "merge shard-1 shard-2".to_owned()]),
        Feature::new("report".to_owned(), [run(12 * scale), "report runs/latest".to_owned()]),
        Feature {
            plan: format!("rate = 5\nnemesis.script = [{}]", steps.join(",\n")),
            ..Feature::new("large plan".to_owned(), [run(100 * scale + 1) + " --no-trace"])
        },
    ]
}

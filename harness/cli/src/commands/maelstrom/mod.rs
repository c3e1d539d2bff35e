//! `rashomon maelstrom test`: runs a program that speaks Maelstrom's protocol.

pub(crate) mod flags;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::generator::{Mix, MixOption};
use rashomon_core::{FabricKind, FaultKind, NodeId, Recovery, Seed, SystemInfo};
use rashomon_live::maelstrom::{Latency, LatencyDistribution, MaelstromConfig, Shown, Topology};
use rashomon_plan::registry::{self, unknown};
use rashomon_plan::{Environment, Nemesis, PlanFile, Random, Request, System, SystemKind, Timed, Values};
use rashomon_results::{CommandLine, UntestedFault};
use rashomon_run::MaelstromTest;
use rashomon_workloads::{Echo, Register, Workload};

use self::flags::{Distribution, MaelstromTestArguments, Shape};
use crate::driver::Driver;
use crate::exit::{CommandError, Exit};
use crate::input::plan::{fresh_seed, program, stretches_by_default};
use crate::input::words;
use crate::output::progress;
use crate::output::results::conclude;

/// How long a program may take to answer `init`.
const READY_TIMEOUT: Duration = Duration::from_secs(10);

/// A workload of Maelstrom.
struct Known {
    /// The workload's name in Maelstrom.
    name: &'static str,
    /// The workload's name in Rashomon.
    workload: &'static str,
    /// Whether the workload requires only eventual consistency.
    settles: bool,
    /// How long a client waits for a reply.
    timeout: Duration,
}

const fn known(name: &'static str, workload: &'static str) -> Known {
    Known { name, workload, settles: false, timeout: Duration::from_secs(5) }
}

const fn eventual(name: &'static str) -> Known {
    Known { settles: true, ..known(name, name) }
}

const WORKLOADS: [Known; 10] = [
    eventual("broadcast"),
    known("echo", "echo"),
    eventual("g-counter"),
    eventual("g-set"),
    eventual("kafka"),
    Known { timeout: Duration::from_secs(1), ..known("lin-kv", "register") },
    eventual("pn-counter"),
    known("txn-list-append", "append"),
    known("txn-rw-register", "rw-register"),
    known("unique-ids", "unique-ids"),
];

pub(crate) fn test(arguments: &MaelstromTestArguments) -> Result<Exit, CommandError> {
    let test = planned(arguments).map_err(|error| CommandError::usage(&error))?;
    let mut driver = Driver::for_plan(Environment::Processes, &test.plan, &arguments.output)?;
    driver.shared.full_length = true;
    let settings = driver.settings(&test.plan, &command(test.plan.seed));
    let name = format!("maelstrom test {}", test.plan.system.name);
    // The lines of nodes and of the network would break up the live view.
    let has_log = arguments.log_stderr || arguments.log_net_send || arguments.log_net_recv;
    let mut observer = if has_log {
        progress::log(&test.plan)
    } else {
        progress::observer_of_nodes(&test.plan, &test.config.nodes)
    };
    let outcome = rashomon_run::maelstrom(test, &settings, observer.as_mut(), &driver.interrupted);
    drop(observer);
    Ok(conclude(outcome, &name, &arguments.output))
}

fn planned(arguments: &MaelstromTestArguments) -> Result<MaelstromTest, String> {
    let names = WORKLOADS.iter().map(|known| known.name);
    let known = WORKLOADS
        .iter()
        .find(|known| known.name == arguments.workload)
        .ok_or_else(|| unknown("workload", &arguments.workload, names))?;
    let workload = registry::workload(known.workload).expect("every workload of the table exists");
    let clients: Box<dyn Workload> = match known.name {
        "echo" => Box::new(Echo::with_text()),
        "lin-kv" => Box::new(Register::with_integer_keys()),
        _ => (workload.make)(),
    };
    let nodes: Vec<NodeId> = match arguments.node_count {
        Some(count) => (0..count).map(NodeId).collect(),
        None => NodeId::first(5),
    };
    // Like Maelstrom, a test of one node accepts a partition, which then has nothing to cut.
    let (kinds, without_links): (Vec<_>, Vec<_>) =
        faults(&arguments.nemesis)?.into_iter().partition(|kind| nodes.len() >= kind.spec().min_nodes.into());
    let untested = |kind| UntestedFault {
        kind,
        possible: false,
        partial: false,
        reason: "it needs at least two nodes".to_owned(),
        no_time: false,
    };
    let system = System {
        name: name(&arguments.bin),
        summary: "a program that speaks Maelstrom's protocol".to_owned(),
        workloads: vec![known.name.to_owned()],
        durable: false,
        recovery: Recovery { passes: 1, ..Recovery::PROGRAM },
        settle: if known.settles { arguments.settle } else { Duration::ZERO },
        ..System::new(SystemKind::Maelstrom, &SystemInfo::DEFAULT)
    };
    let flags = PlanFile {
        nodes: Some(nodes.len() as u16),
        fabric: Some(FabricKind::Loopback),
        time_limit: Some(arguments.time_limit),
        stretch: stretches_by_default(),
        rate: Some(arguments.rate),
        concurrency: Some(arguments.concurrency.clients(nodes.len())),
        nemesis: Some(Nemesis::Random(Random::timed(kinds, Timed::default()))),
        ..PlanFile::default()
    };
    let request = Request::of_flags(flags)
        .with_faults(None, Some(arguments.nemesis_interval))
        .with_system(Some(Arc::new(system)))
        .on(Environment::Processes, rashomon_run::LOCAL_MACHINE);
    // The workload has Maelstrom's name, under which a request would not find its options.
    let mix = mix(arguments, known)?;
    let complete = |plan: &mut Values| {
        (plan.mix, plan.isolation) = (mix, arguments.consistency_models);
        plan.impossible_faults = without_links.into_iter().map(untested).collect();
    };
    let plan =
        request.resolve(arguments.seed.unwrap_or_else(fresh_seed)).and_then(|plan| plan.changed(complete));
    let plan = plan.map_err(|error| error.to_string())?;
    let latency = Latency {
        mean: Duration::from_millis(arguments.latency.into()),
        distribution: match arguments.latency_dist {
            Distribution::Constant => LatencyDistribution::Constant,
            Distribution::Uniform => LatencyDistribution::Uniform,
            Distribution::Exponential => LatencyDistribution::Exponential,
        },
    };
    let config = MaelstromConfig {
        command: [executable(&arguments.bin)?]
            .into_iter()
            .chain(words::revealed(&arguments.arguments)?)
            .collect(),
        executable: PathBuf::new(),
        topology: topology(arguments.topology, known)?.map(|topology| topology.neighbours(&nodes)),
        nodes,
        latency,
        shows: Shown {
            stderr: arguments.log_stderr,
            sent: arguments.log_net_send,
            received: arguments.log_net_recv,
        },
        timeout: known.timeout.max(10 * latency.mean),
        ready_timeout: READY_TIMEOUT,
        seed: plan.seed,
        dir: PathBuf::new(),
        tracer: rashomon_live::Tracer::off(),
    };
    let (checkers, availability) = (workload.checkers, arguments.availability);
    Ok(MaelstromTest { plan, clients, checkers, availability, config })
}

/// The name of a program in results.
fn name(bin: &Path) -> String {
    bin.file_name().map_or_else(|| "program".into(), |name| name.to_string_lossy().into_owned())
}

/// Checks that the program exists, and returns its absolute path. Nodes run in another folder, where a
/// relative path would be wrong.
fn executable(bin: &Path) -> Result<String, String> {
    let wrong = |reason: &str| format!("--bin {}: {reason}", bin.display());
    let path = std::path::absolute(bin).map_err(|error| wrong(&error.to_string()))?;
    if !path.is_file() {
        return Err(wrong("there is no such file"));
    }
    path.into_os_string().into_string().map_err(|_| wrong("its path is not valid UTF-8"))
}

/// The neighbours that this workload gives to nodes.
fn topology(shape: Option<Shape>, known: &Known) -> Result<Option<Topology>, String> {
    match (known.name, shape) {
        ("broadcast", shape) => Ok(Some(match shape.unwrap_or(Shape::Grid) {
            Shape::Grid => Topology::Grid,
            Shape::Line => Topology::Line,
            Shape::Total => Topology::Total,
            Shape::Tree => Topology::Tree(2),
            Shape::Tree3 => Topology::Tree(3),
            Shape::Tree4 => Topology::Tree(4),
        })),
        (_, None) => Ok(None),
        (name, Some(_)) => Err(format!("--topology is for the workload broadcast; {name} has none")),
    }
}

/// The options of the workload that Maelstrom's flags for transactions set.
fn mix(arguments: &MaelstromTestArguments, known: &Known) -> Result<Mix, String> {
    let MaelstromTestArguments { key_count, max_txn_length, max_writes_per_key, .. } = arguments;
    if known.workload == "append" || known.workload == "rw-register" {
        let values = [
            (MixOption::Keys, key_count.map(u64::from)),
            (MixOption::TransactionLength, max_txn_length.map(u64::from)),
            // Half of the operations on a key write.
            (MixOption::KeyLifetime, max_writes_per_key.map(|writes| writes.saturating_mul(2))),
        ];
        let mut given = values.into_iter().filter_map(|(option, value)| Some((option, value?)));
        return given.try_fold(Mix::default(), |mix, (option, value)| {
            Ok(mix.with(option, option.parse(&value.into())?))
        });
    }
    let given = [
        ("--consistency-models", arguments.consistency_models.is_some()),
        ("--key-count", key_count.is_some()),
        ("--max-txn-length", max_txn_length.is_some()),
        ("--max-writes-per-key", max_writes_per_key.is_some()),
    ];
    match given.iter().find(|(_, is_given)| *is_given) {
        Some((flag, _)) => Err(format!("{flag} is for transactions; the workload {} has none", known.name)),
        None => Ok(Mix::default()),
    }
}

/// Parses the value of `--nemesis`.
fn faults(text: &str) -> Result<Vec<FaultKind>, String> {
    let list = rashomon_plan::parse_kinds(text, &[]).map_err(|reason| format!("--nemesis: {reason}"))?;
    let mut kinds = list.kinds;
    kinds.retain(|kind| !(kind.is_operational() && list.implied.contains(kind)));
    Ok(kinds)
}

/// The command that repeats the run: the one that was given, with the seed.
fn command(seed: Seed) -> CommandLine {
    let mut command = CommandLine::default().with([program()]);
    let mut given = words::shown();
    while let Some(word) = given.next() {
        match word.as_str() {
            "--seed" | "-s" => drop(given.next()),
            word if word.starts_with("--seed=") => {}
            "--" => return command.with_flag("--seed", seed).with(["--"]).with(given),
            _ => command = command.with([word]),
        }
    }
    command.with_flag("--seed", seed)
}

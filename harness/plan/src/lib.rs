//! Plans: what a run does. A plan is validated once, when it is parsed.
//!
//! A plan file is a JSON object. Every field except `version` is optional. Flags override the file, and the
//! file overrides the plan of a bug. A run stores its plan in the same format, so the `plan.json` of any run
//! is a plan file.

mod capabilities;
mod check;
mod clocks;
mod demands;
mod derives;
mod experiment;
mod external;
mod file;
mod input;
mod kinds;
mod known;
mod machine;
mod measure;
mod mixes;
mod points;
mod programs;
mod random;
pub mod replay;
pub mod scenarios;
mod shell;
mod system;
mod timetable;
mod learned;
mod avoidance;
pub mod draw;
pub mod registry;
pub mod schedule;
pub mod secrets;
#[cfg(feature = "cli")]
pub mod system_files;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub use random::{AdaptiveOptions, MaxDown, Pacing, Random, Timed};
use rashomon_checkers::isolation::Level;
use rashomon_core::format::VERSION;
use rashomon_core::generator::Mix;
use rashomon_core::{
    DiskKind, FabricKind, Family, FaultKind, FoundIn, Map, NodeId, Roles, RuledOut, Scenario, Seed,
    Tolerance, Unit, Value, unknown_of,
};
use rashomon_results::UntestedFault;
use rashomon_sim::Timing;

use crate::draw::{Feature, Profile};
pub use avoidance::Avoidance;
pub(crate) use capabilities::Capabilities;
pub use capabilities::Environment;
pub(crate) use check::recorded as check_recorded;
pub use check::{LEAST_LATE, exists};
pub use clocks::{Clocks, PlannedTime, TIME_TOLERANCE};
pub use demands::Demands;
pub use external::{CustomWorkloadInfo, ExternalProgram, ValueCodec};
pub(crate) use file::line_of;
pub use file::{
    Nemesis, PlanError, PlanFile, ProbeMatch, RecordedFault, Script, ScriptStep, Simulation, parse,
    parse_time, plain, read, read_with_names, resolve_names,
};
pub use input::Input;
use kinds::default_kinds;
pub use kinds::{KindList, KindListError, parse_kinds};
pub(crate) use kinds::{is_applicable, is_possible};
pub use known::{KnownEntry, stored_pattern};
pub use learned::{Learned, Reaction};
pub use machine::Machine;
pub use measure::Measure;
use mixes::AskedLoad;
pub use mixes::{Mixes, RecordedMix};
pub use points::{LONG_ROUND, is_first_start, is_removal, round_name};
pub use schedule::Schedule;
pub use system::{System, SystemKind};
pub use timetable::{SLOW_BEFORE_POWER_OFF, Timetable};

/// The default faults. A short run uses only the first of them.
pub const DEFAULT_KINDS: [FaultKind; 4] =
    [FaultKind::Partition, FaultKind::Kill, FaultKind::Pause, FaultKind::PowerOff];
const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(15);
const DEFAULT_RATE: u32 = 500;

/// The nemesis flags, and the environment that determines which faults are possible.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    /// The kinds of fault from `--nemesis`, which replace those in the plan file.
    pub kinds: Option<KindList>,
    /// The mean interval of random faults.
    pub interval: Option<Duration>,
    /// Where the run happens, which decides which faults are possible.
    pub environment: Environment,
    /// The machine that runs the processes.
    pub machine: Machine,
}

impl Faults {
    fn on_top_of(
        self,
        base: Option<Nemesis>,
        nodes: u16,
        system: &System,
        options: &Map<String, Value>,
        time_limit: Option<Duration>,
        world: &Capabilities,
    ) -> Result<Nemesis, &'static str> {
        let base = match self.kinds {
            Some(mut list) => {
                list.restrict(system, nodes, world);
                let mut random = match base {
                    Some(Nemesis::Random(random)) => random,
                    Some(Nemesis::Script(_) | Nemesis::Recorded(_)) | None => Random::default(),
                };
                if let Pacing::Timed(timed) = &mut random.pacing {
                    timed.interval = None;
                }
                Some(Nemesis::Random(Random {
                    named: list.named(),
                    kinds: list.kinds,
                    no_slow_disk: list.excluded.contains(&FaultKind::SlowDisk),
                    ..random
                }))
            }
            None => base,
        };
        let interval = match &base {
            Some(Nemesis::Random(random)) => self.interval.or(random.interval()),
            Some(Nemesis::Script(_) | Nemesis::Recorded(_)) if self.interval.is_some() => {
                return Err("--nemesis-interval is for random faults; this plan sets the time of each fault");
            }
            Some(Nemesis::Script(_) | Nemesis::Recorded(_)) | None => self.interval,
        };
        let timetable = Timetable::new(time_limit.unwrap_or(DEFAULT_TIME_LIMIT), interval);
        let mut random = match base {
            Some(Nemesis::Random(random)) => random,
            Some(other) => return Ok(other),
            None => Random {
                kinds: default_kinds(
                    system,
                    nodes,
                    world,
                    &timetable,
                    interval.is_none() && time_limit.is_none_or(|limit| limit > DEFAULT_TIME_LIMIT * 2),
                ),
                pacing: Pacing::Timed(Timed { retries: !system.kind.is_black_box(), ..Timed::default() }),
                ..Random::default()
            },
        };
        let Random { kinds, named, no_slow_disk, .. } = random.clone();
        let has_options = random != Random { kinds, named, no_slow_disk, ..Random::default() };
        if system.kind.is_black_box() && !has_options {
            random.pacing = Pacing::Adaptive(AdaptiveOptions::default());
        }
        match &mut random.pacing {
            Pacing::Timed(timed) => timed.interval = Some(timetable.interval),
            Pacing::Adaptive(_) if interval.is_some() || random.kinds.is_empty() => {
                random.pacing = Pacing::Timed(Timed::every(timetable.interval));
            }
            Pacing::Adaptive(options) if time_limit.is_none() => {
                options.at_least.get_or_insert(DEFAULT_TIME_LIMIT);
            }
            Pacing::Adaptive(_) => {}
        }
        let late = random
            .late
            .or_else(|| system.longest_timeout(options).map(|timeout| (timeout * 3).max(LEAST_LATE)));
        Ok(Nemesis::Random(Random { late, ..random }))
    }
}

/// The default time limit. For the adaptive nemesis, this is a generous upper bound that lets every trial
/// wait for a slow system. Such a run usually ends much earlier.
fn default_time_limit(nemesis: &Nemesis, system: &System) -> Duration {
    nemesis.random().zip(nemesis.adaptive()).map_or(DEFAULT_TIME_LIMIT, |(random, options)| {
        let timeout = system.recovery.timeout.min(Duration::from_hours(1));
        let settle = system.settle.min(Duration::from_hours(1));
        let services = system.roles.iter().filter(|role| role.faults).count().max(1);
        let tests = system.kind.external().and_then(ExternalProgram::test_timeout);
        let trial = settle
            + tests.unwrap_or_default()
            + if services > 1 { timeout / 2 } else { Duration::ZERO }.max(Duration::from_secs(10));
        let trials = (random.kinds.len() * services) as u32;
        let rounds = random.kinds.iter().filter(|kind| kind.is_connection()).count() as u32;
        options.at_least.unwrap_or_default().saturating_add(
            crate::LONG_ROUND * rounds + timeout * 2 + (trial * trials).min(Duration::from_hours(2)),
        )
    })
}

/// A valid plan: every name in it exists, and every number is in its range.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The system under test.
    pub system: Arc<System>,
    /// How many nodes.
    pub nodes: u16,
    /// The name of the workload.
    pub workload: String,
    /// The user's text for the workload.
    pub input: Option<Input>,
    /// The isolation level that the system promises. `None` means the strongest level, or a workload without
    /// transactions.
    pub isolation: Option<Level>,
    /// How long clients run.
    pub time_limit: Duration,
    /// Which times run on the wall clock.
    pub clocks: Clocks,
    /// Operations per second on average; 0 means as many as the clients can do.
    pub rate: u32,
    /// The number of concurrent clients.
    pub concurrency: usize,
    /// See [`PlanFile::both_sides`].
    pub both_sides: bool,
    /// The options of the workload that the user or the seed has set.
    pub mix: Mix,
    /// How a run of a black box varies the other options.
    pub mixes: Mixes,
    /// What is measured, and its limits.
    pub measure: Option<Measure>,
    /// The seed of all random decisions.
    pub seed: Seed,
    /// How real processes are connected.
    pub fabric: FabricKind,
    /// The kind of disk that a program gets, if a fault needs one.
    pub disk: DiskKind,
    /// The machine for which the plan was made.
    pub machine: Machine,
    /// The faults that the plan leaves out, because this machine, user or fabric cannot inject them.
    pub impossible_faults: Vec<UntestedFault>,
    /// The seeded bugs to enable.
    pub bugs: Vec<String>,
    /// The allowed behaviour whose plan this is.
    pub behaviour: Option<String>,
    /// The system's options.
    pub options: Map<String, Value>,
    /// How fast machines and network are in simulation.
    pub simulation: Simulation,
    /// Which faults, and when.
    pub nemesis: Nemesis,
    /// Whether the seed chose the kinds of fault, because no flag or file names any.
    pub has_drawn_faults: bool,
    /// The scenarios that follow the faults, in the order in which they run.
    pub scenarios: Vec<Scenario>,
    /// The merged options that this plan was made from. Use it for options that have no field above.
    pub given: Box<PlanFile>,
}

/// Overrides the fields of `base` with those that `over` sets. Maps, such as `options`, are merged by key.
fn overlay(mut base: PlanFile, mut over: PlanFile) -> PlanFile {
    // These fields are replaced as a whole.
    let nemesis = over.nemesis.take().or(base.nemesis.take());
    let simulation = over.simulation.take().or(base.simulation.take());
    // A stored plan says whether its rate and its clients were defaults. Newer values are not.
    let mixes = over.mixes.take().or(base.mixes.take().map(|mixes| Mixes {
        unpaced: mixes.unpaced && over.rate.is_none(),
        gentle: mixes.gentle && over.concurrency.is_none(),
        ..mixes
    }));
    let liveness = over.liveness.or(base.liveness);
    let failover = over.failover.or(base.failover);

    let mut fields = serde_json::json!(base);
    let Value::Object(over) = serde_json::json!(over) else { unreachable!("a plan is a JSON object") };
    for (name, value) in over {
        match (&mut fields[name], value) {
            (Value::Object(map), Value::Object(entries)) => map.extend(entries),
            (field, value) => *field = value,
        }
    }
    let merged = serde_json::from_value(fields).expect("each field comes from a plan");
    PlanFile { version: VERSION, mixes, simulation, nemesis, liveness, failover, command: None, ..merged }
}

/// Fills in the fields that the user has not `asked` for with the values that a seed has chosen randomly
/// (`drawn`). Random values that conflict with the user's choices are dropped.
fn onto_drawn(mut drawn: PlanFile, asked: PlanFile, system: &System, faults: &Faults) -> PlanFile {
    drawn.workload.take_if(|workload| {
        asked.workload_options.keys().any(|name| !mixes::has_option(system, workload, name))
    });
    if drawn.nemesis.as_ref().and_then(Nemesis::adaptive).is_some() {
        // For the adaptive nemesis, the random values were already chosen to fit the requested plan.
        return overlay(drawn, asked);
    }
    let has_script = matches!(asked.nemesis, Some(Nemesis::Script(_) | Nemesis::Recorded(_)));
    // Drop all random options if the user has set any, since options depend on each other. Also drop them for
    // a script, whose timing assumes particular options.
    if !asked.options.is_empty() || has_script {
        drawn.options.clear();
    }
    // Scripts and measurements need the same conditions during the whole run.
    if (has_script || asked.measure.is_some())
        && let Some(simulation) = &mut drawn.simulation
    {
        simulation.backoff_at = None;
    }
    // Keep the workload: bugs, allowed behaviours and isolation levels are each tied to a specific workload.
    if has_script || !asked.bugs.is_empty() || asked.behaviour.is_some() || asked.isolation.is_some() {
        drawn.workload = None;
        drawn.failover = None;
    }
    // Faults, options and bugs that were asked for may need more nodes than one or two.
    let has_faults = faults.kinds.is_some()
        || asked.nemesis.is_some()
        || asked.failover == Some(true)
        || !asked.scenarios.is_empty();
    let is_plain = asked.options.is_empty() && asked.bugs.is_empty() && asked.behaviour.is_none();
    if is_plain && !has_faults {
        drawn.nodes = small_cluster(&drawn, system).or(drawn.nodes);
    }
    // Some profiles check liveness, unless the plan asks for something that can overload the system.
    let has_load = asked.rate.is_some() || asked.concurrency.is_some() || asked.simulation.is_some();
    let is_drawn = is_plain
        && !has_script
        && !has_load
        && drawn.seed.is_some_and(|seed| Profile::of(seed).has(Feature::Liveness));
    if !asked.scenarios.is_empty() {
        // Only the requested scenarios run, with the system's default workload and size.
        drawn = PlanFile {
            liveness: None,
            failover: None,
            workload: None,
            nodes: None,
            ..with_liveness(drawn, system)
        };
    } else if asked.liveness.unwrap_or(is_drawn) {
        drawn = with_liveness(drawn, system);
    }
    let has_sizes = asked.nodes.is_some() || asked.time_limit.is_some() || asked.liveness == Some(true);
    if is_plain && !has_faults && !has_load && !has_sizes && asked.workload_options.is_empty() {
        drawn = crate::draw::with_extremes(drawn, system);
    }
    if let (Some(Nemesis::Random(random)), Some(nodes)) = (&mut drawn.nemesis, asked.nodes.or(drawn.nodes)) {
        random.kinds.retain(|kind| is_applicable(*kind, system, nodes));
    }
    overlay(drawn, asked)
}

/// Adds a liveness check to a random plan. Also lowers the rate, and resets timeouts and latencies: a system
/// can promise progress only if it keeps up with its clients and its timeouts are long enough.
fn with_liveness(mut drawn: PlanFile, system: &System) -> PlanFile {
    for option in system.options.iter().filter(|option| option.unit == Unit::Milliseconds) {
        drawn.options.remove(option.name);
    }
    let simulation = drawn.simulation.map(|drawn| Simulation { timing: Timing::default(), ..drawn });
    PlanFile { liveness: Some(true), rate: Some(50), simulation, ..drawn }
}

/// Returns a cluster size of one or two if the seed's profile asks for it and the system can run with so few
/// nodes. These sizes are edge cases: a quorum is a single node, or all nodes.
fn small_cluster(drawn: &PlanFile, system: &System) -> Option<u16> {
    let profile = Profile::of(drawn.seed?);
    let (_, nodes) =
        [(Feature::OneNode, 1), (Feature::TwoNodes, 2)].into_iter().find(|(size, _)| profile.has(*size))?;
    // The randomly chosen options may need more nodes, for example if they make some nodes observers.
    let setup = system.setup(nodes, &drawn.options)?;
    (nodes < system.nodes && system.tolerates.is_none_or(|tolerates| tolerates(&setup).is_ok()))
        .then_some(nodes)
}

/// Fills in the unset fields of a plan from the plans that come with its seeded bugs, its behaviour and the
/// system's known flaw. `mixed` says whether a seed fills in the remaining fields afterwards.
fn onto_own_plans(
    mut asked: PlanFile,
    system: &System,
    mixed: bool,
    wrong: impl Fn(&str, String) -> PlanError,
) -> Result<PlanFile, PlanError> {
    for name in asked.bugs.clone() {
        let bug = system.bugs.iter().find(|bug| bug.name == name.as_str()).ok_or_else(|| {
            let known = system.bugs.iter().map(|bug| bug.name);
            wrong(&name, unknown_of("bug", &name, &system.name, known))
        })?;
        if !system.kind.is_black_box()
            && let Some(own) = bug.plan
        {
            let own = parse(&format!("the plan of bug {name}"), own)?;
            // In a sweep, the seed's random plan replaces the plan of a bug, unless the bug needs exact
            // timing that only a simulation provides. The bug's workload stays, since other workloads may not
            // reach the bug.
            let is_replaced = mixed && bug.found_in != FoundIn::Sim;
            let workload = PlanFile { version: 1, workload: own.workload.clone(), ..PlanFile::default() };
            asked = overlay(if is_replaced { workload } else { own }, asked);
        }
    }
    if let Some(name) = asked.behaviour.clone() {
        let behaviour =
            system.allowed_behaviours.iter().find(|behaviour| behaviour.name == name).ok_or_else(|| {
                let known = system.allowed_behaviours.iter().map(|behaviour| behaviour.name);
                wrong(&name, unknown_of("behaviour", &name, &system.name, known))
            })?;
        if let Some(own) = behaviour.plan {
            asked = overlay(parse(&format!("the plan of behaviour {name}"), own)?, asked);
        }
    }
    if let Some(own) = system.flaw.and_then(|weak| weak.plan) {
        asked = overlay(parse(&format!("the plan of {}", system.name), own)?, asked);
    }
    Ok(asked)
}

impl Plan {
    /// The longest pause between the retries of a client at a program. It is the mean time between two
    /// requests of that client, but at most 250 ms, since the pause counts as latency and as time to recover.
    pub fn retry_interval(&self) -> Duration {
        let interval = Duration::from_secs(self.usual_concurrency() as u64).checked_div(self.rate);
        interval.unwrap_or_default().min(Duration::from_millis(250))
    }

    /// Builds a plan from flags and an optional file with its name and text. `fresh_seed` is the default
    /// seed.
    ///
    /// `base` has the defaults for fields that neither sets, and replaces the plans of bugs except for their
    /// workloads. The plan of a system's known flaw has the lowest priority. An error names the line of the
    /// file that contains the wrong token, or else the command line.
    pub fn assemble(
        flags: PlanFile,
        file: Option<(PlanFile, &str, &str)>,
        base: Option<PlanFile>,
        faults: Faults,
        fresh_seed: u64,
    ) -> Result<Plan, PlanError> {
        Plan::assemble_with(None, flags, file, base, faults, fresh_seed)
    }

    /// Like [`Plan::assemble`], but uses `system` instead of the registry or a system file.
    pub fn assemble_with(
        system: Option<Arc<System>>,
        flags: PlanFile,
        file: Option<(PlanFile, &str, &str)>,
        base: Option<PlanFile>,
        mut faults: Faults,
        fresh_seed: u64,
    ) -> Result<Plan, PlanError> {
        let source = file.as_ref().map(|(_, origin, text)| (*origin, *text));
        let wrong = |token: &str, reason: String| match source {
            Some((origin, text)) if line_of(text, token).is_some() => {
                PlanError { origin: origin.to_owned(), line: line_of(text, token), reason }
            }
            _ => PlanError::of_flags(reason),
        };
        let mut asked = overlay(file.map_or_default(|(file, ..)| file), flags);
        let named_options = asked.workload_options.clone();
        // The empty token matches the first line of the file.
        let name = system_name(&asked).map_err(|reason| wrong("", reason))?;
        let system = programs::find_system(&name, system, &asked, faults.machine, wrong)?;
        let (program, given) = (system.kind.external(), asked.clone());
        let wrong = |token: &str, reason| match program {
            Some(program) => program.locate_error(wrong(token, reason), token, &given),
            None => wrong(token, reason),
        };
        if let Some(program) = program {
            asked = program.complete_plan(asked, &system, &mut faults)?;
        }
        let clocks = Clocks::of(&asked, &faults);
        if asked.input.is_some() && asked.workload.is_none() {
            asked.workload = input::workload_of(&system);
        }
        asked = onto_own_plans(asked, &system, base.is_some(), wrong)?;
        let system = Arc::clone(&system).with_options(&asked.options);
        crate::scenarios::expand_groups(&mut asked);
        check::distinct_bugs(&asked.bugs).map_err(|reason| wrong("\"bugs\"", reason))?;
        let is_search = base.as_ref().and_then(|base| base.nemesis.as_ref()?.adaptive()).is_some();
        if is_search && let Some(kinds) = &mut faults.kinds {
            kinds.make_pool();
        }
        let has_drawn_faults = base.is_some() && asked.nemesis.is_none() && faults.kinds.is_none();
        let choice = machine::Choice::new(&asked, &system, &faults, base.is_some());
        let load = AskedLoad::new(&asked, named_options, base.is_some());
        if let Some(base) = base {
            asked = onto_drawn(base, asked, &system, &faults);
        }
        let workload = workload(asked.workload.as_deref(), &system)
            .map_err(|reason| wrong(asked.workload.as_deref().unwrap_or_default(), reason))?;
        let input = asked.input.as_ref().map(|file| Input::read(file, workload, &system)).transpose();
        let isolation = isolation(asked.isolation.as_deref(), &system, workload)
            .map_err(|reason| wrong("\"isolation\"", reason))?;
        let mix = load
            .mix(&mut asked.workload_options, &system, workload)
            .map_err(|(name, reason)| wrong(&name, reason))?;
        options(&asked.options, &system).map_err(|(name, reason)| wrong(&name, reason))?;
        let nodes = asked.nodes.unwrap_or(system.nodes);
        let roles = check::cluster_size(nodes, &system, faults.environment)
            .map_err(|reason| wrong("\"nodes\"", reason))?;
        let (mixes, concurrency) = Mixes::new(&asked, &system, nodes, load.has_rate);
        check::concurrency(concurrency).map_err(|reason| wrong("\"concurrency\"", reason))?;
        let mut world = choice.capabilities(&system, faults.environment);
        world.is_experiment = asked.measure.is_some_and(|measure| measure.experiment);
        let seed = Seed(asked.seed.unwrap_or(fresh_seed));
        if is_search && let Some(pool) = &mut faults.kinds {
            pool.draw(seed, &system, nodes, &world);
        }
        let nemesis = faults
            .on_top_of(asked.nemesis.take(), nodes, &system, &asked.options, asked.time_limit, &world)
            .map_err(|reason| PlanError::of_flags(reason.to_owned()))?;
        let nemesis =
            choice.adapt(nemesis).with_node_ids(&roles).with_max_down(asked.max_down.unwrap_or_default());
        let time_limit = asked.time_limit.unwrap_or_else(|| default_time_limit(&nemesis, &system));
        check::time_limit(time_limit).map_err(|reason| wrong("\"time-limit\"", reason))?;
        check::nemesis(&nemesis, &system, nodes, &world).map_err(|(token, reason)| wrong(&token, reason))?;
        let simulation = asked.simulation.unwrap_or_default();
        simulation.timing.validate().map_err(|error| wrong("\"timing\"", error.to_string()))?;
        let mut plan = Plan {
            system: Arc::clone(&system),
            nodes,
            workload: workload.to_owned(),
            input: input.map_err(|reason| wrong("\"input\"", reason))?,
            isolation,
            time_limit,
            clocks,
            rate: load.rate(mix, asked.rate).map_err(|reason| wrong("unpaced", reason))?,
            concurrency,
            both_sides: asked.both_sides.unwrap_or(nemesis.adaptive().is_some()),
            mix,
            mixes,
            measure: asked.measure,
            seed,
            fabric: choice.fabric,
            disk: choice.disk.unwrap_or_default(),
            machine: choice.machine,
            impossible_faults: choice.impossible(&system, nodes, &world),
            bugs: asked.bugs.clone(),
            behaviour: asked.behaviour.clone(),
            options: asked.options.clone(),
            simulation,
            nemesis,
            has_drawn_faults,
            scenarios: Vec::new(),
            given: Box::new(asked),
        };
        load.complete(&mut plan).map_err(|(name, reason)| wrong(&name, reason))?;
        programs::check_any_fault(&plan)?;
        let scenarios = crate::scenarios::select(&plan)
            .map_err(|(name, reason)| wrong(&format!("\"{name}\""), reason))?;
        Ok(Plan { scenarios, ..plan })
    }

    /// Whether both the system and the workload tolerate the permanent failure of a node.
    pub fn can_fail_over(&self) -> bool {
        self.system.workload(&self.workload).is_none_or(|info| info.allows_failover)
            && self.tolerances().iter().any(|group| group.failures > 0)
    }

    /// Whether this is a test of a program whose trials are known before the run.
    pub fn has_named_trials(&self) -> bool {
        self.system.kind.is_program() && self.nemesis.adaptive().is_some_and(|options| !options.search)
    }

    /// The names of the trials that were selected. Empty if all run.
    pub fn selected_trials(&self) -> &[String] {
        self.nemesis.adaptive().map_or(&[], |options| &options.only)
    }

    /// The names of the plan's scenarios.
    pub fn scenario_names(&self) -> Vec<&'static str> {
        self.scenarios.iter().map(|scenario| scenario.name()).collect()
    }

    /// How many node failures each group of nodes tolerates. Empty if the system does not declare this, or
    /// cannot start with these options.
    pub fn tolerances(&self) -> Vec<Tolerance> {
        let setup = self.system.setup(self.nodes, &self.options);
        self.system.tolerates.and_then(|tolerates| tolerates(&setup?).ok()).unwrap_or_default()
    }

    /// The roles of the nodes.
    pub fn roles(&self) -> Roles {
        Roles::assign(&self.system.roles, &NodeId::first(self.nodes))
            .expect("a plan has enough nodes for every role")
    }

    /// The kinds of fault in the plan.
    pub fn kinds(&self) -> BTreeSet<FaultKind> {
        self.nemesis.kinds()
    }

    /// Whether no fault pauses a node or changes its clock. Invariants about timing hold only then.
    pub fn has_timely_nodes(&self) -> bool {
        !self.kinds().iter().any(|kind| kind.pauses() || kind.spec().family == Family::Clock)
    }

    /// The plan in the format of a plan file.
    pub fn to_file(&self) -> PlanFile {
        PlanFile {
            version: VERSION,
            system: Some(self.system.argument().to_owned()),
            nodes: Some(self.nodes),
            workload: Some(self.workload.clone()),
            input: self.input.as_ref().map(|input| input.file.clone()),
            isolation: self.isolation.map(|level| level.to_string()),
            time_limit: Some(self.time_limit),
            stretch: self.clocks.stretch,
            rate: Some(self.rate),
            concurrency: Some(self.concurrency),
            both_sides: Some(self.both_sides).filter(|both| *both || self.nemesis.adaptive().is_some()),
            black_box: self.system.kind.is_reference_as_black_box(),
            workload_options: self.mix.into(),
            mixes: Some(self.mixes.clone()).filter(|mixes| *mixes != Mixes::default()),
            measure: self.measure,
            seed: Some(self.seed.0),
            // For programs, always store the fabric, since the default depends on the machine.
            fabric: Some(self.fabric)
                .filter(|fabric| self.system.kind.is_black_box() || *fabric != FabricKind::default()),
            disk: Some(self.disk).filter(|disk| *disk != DiskKind::default()),
            bugs: self.bugs.clone(),
            behaviour: self.behaviour.clone(),
            options: self.options.clone(),
            // Without this field, the plan of a bug would supply it.
            simulation: Some(self.simulation).filter(|simulation| {
                *simulation != Simulation::default() || !self.bugs.is_empty() && self.is_experiment()
            }),
            nemesis: Some(self.nemesis.clone()),
            scenarios: self.scenario_names().into_iter().map(str::to_owned).collect(),
            liveness: None,
            failover: None,
            ..PlanFile::clone(&self.given)
        }
    }

    /// A hash of all that the plan does to its system. It leaves out the system itself, with its bugs,
    /// options and settings, since a fix changes these.
    pub fn hash(&self) -> String {
        let mut file = PlanFile { version: HASHED_VERSION, ..self.to_file() };
        (file.system, file.command) = (None, None);
        file.bugs.clear();
        file.options.clear();
        file.settings.clear();
        file.simulation = Some(self.simulation);
        file.input = self.input.as_ref().map(|input| input.text.to_string());
        hash_of(&serde_json::json!(file).to_string())
    }
}

/// Stands for the version of the format in a hash, so that a plan keeps its hash in a new version.
const HASHED_VERSION: u64 = 1;

/// A hash that is the same on every machine, and in every version.
fn hash_of(text: &str) -> String {
    format!("{:016x}", Seed(0).split(text).0)
}

/// The name of the system that a plan asks for.
fn system_name(asked: &PlanFile) -> Result<String, String> {
    let missing = || format!("no system is named; there are: {}", registry::names().join(", "));
    asked.system.clone().ok_or_else(missing)
}

/// The workload of that name, or the first one that the system serves.
fn workload<'a>(asked: Option<&'a str>, system: &'a System) -> Result<&'a str, String> {
    let Some(name) = asked else { return Ok(&system.workloads[0]) };
    let is_asked = |what: &RuledOut| matches!(what, RuledOut::Workload(other) if *other == name);
    if let Some((_, reason)) = system.ruled_out.iter().find(|(what, _)| is_asked(what)) {
        return Err(format!("{} does not promise what the workload {name} checks: {reason}", system.name));
    }
    let served = system.workloads.iter().map(String::as_str);
    let implies = |own| system.workload(own).is_some_and(|info| info.implies.contains(&name));
    if served.clone().any(|own| own == name || implies(own)) {
        Ok(name)
    } else {
        Err(unknown_of("workload", name, &system.name, served))
    }
}

/// The isolation level to check: the plan's, or else the system's.
fn isolation(asked: Option<&str>, system: &System, workload: &str) -> Result<Option<Level>, String> {
    match asked.or(system.isolation.as_deref()) {
        Some(level) if system.has_transactions(workload) => {
            level.parse::<Level>().map(Some).map_err(|error| error.to_string())
        }
        Some(_) if asked.is_some() => {
            Err(format!("an isolation level is for transactions, and the workload {workload} has none"))
        }
        _ => Ok(None),
    }
}

/// Returns the name of an option that is unknown or has an invalid value, and the reason.
fn options(options: &Map<String, Value>, system: &System) -> Result<(), (String, String)> {
    for (name, value) in options {
        let Some(option) = system.options.iter().find(|option| option.name == name) else {
            let known = system.options.iter().map(|option| option.name);
            return Err((name.clone(), unknown_of("option", name, &system.name, known)));
        };
        option.parse(value).map_err(|error| (name.clone(), error.0))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;

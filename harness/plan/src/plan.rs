//! A plan, which only [`Request::resolve`](crate::Request::resolve) makes, and its form as a plan file.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checkers::isolation::Level;
use rashomon_core::format::VERSION;
use rashomon_core::generator::Mix;
use rashomon_core::{
    DiskKind, FabricKind, Family, FaultKind, Map, NodeId, Roles, Scenario, Seed, SmallSet, Tolerance, Value,
};
use rashomon_results::UntestedFault;

use crate::capabilities::Capabilities;
use crate::support::Cluster;
use crate::{
    Availability, Clocks, Input, Learned, MaxDown, Measure, Mixes, Nemesis, PlanError, PlanFile, Simulation,
    System, check,
};

/// A valid plan: every name in it exists, and every number is in its range. It can be read like its
/// [`Values`], and changed only through a check.
#[derive(Clone, Debug)]
pub struct Plan {
    pub(crate) values: Values,
    /// What the world can do for which the plan was made.
    pub(crate) world: Arc<Capabilities>,
}

/// What a [`Plan`] says.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the values are independent")]
pub struct Values {
    /// The system under test.
    pub system: Arc<System>,
    /// How many nodes.
    pub nodes: u16,
    /// Whether neither the system file nor the user has chosen that number, for a program that may be a
    /// single server.
    pub is_size_assumed: bool,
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
    /// The share of the operations that must succeed.
    pub availability: Option<Availability>,
    /// The seed of all random decisions.
    pub seed: Seed,
    /// How real processes are connected.
    pub fabric: FabricKind,
    /// The kind of disk that a program gets, if a fault needs one.
    pub disk: DiskKind,
    /// The faults that the plan leaves out, because this machine, user or fabric cannot inject them.
    pub impossible_faults: Vec<UntestedFault>,
    /// The seeded bugs to enable.
    pub bugs: Vec<String>,
    /// The allowed behaviour whose plan this is.
    pub behaviour: Option<String>,
    /// The system's options.
    pub options: Map<String, Value>,
    /// The values that override the `[settings]` of a system file.
    pub settings: BTreeMap<String, String>,
    /// How fast machines and network are in simulation.
    pub simulation: Simulation,
    /// Which faults, and when.
    pub nemesis: Nemesis,
    /// See [`PlanFile::max_down`].
    pub max_down: Option<MaxDown>,
    /// Whether the seed chose the kinds of fault, because no flag or file names any.
    pub has_drawn_faults: bool,
    /// The scenarios that follow the faults, in the order in which they run.
    pub scenarios: Vec<Scenario>,
    /// Whether the `[[known]]` entries of the system file apply to its simulations. A plan file lacks this.
    pub uses_known: bool,
}

impl Deref for Plan {
    type Target = Values;

    fn deref(&self) -> &Values {
        &self.values
    }
}

/// The values in which a variant may differ from its plan. See [`Values`] for their meaning.
#[derive(Debug)]
#[expect(missing_docs, reason = "`Values` describes each")]
pub struct Variation {
    pub nodes: u16,
    pub concurrency: usize,
    pub rate: u32,
    pub time_limit: Duration,
    pub clocks: Clocks,
    pub nemesis: Nemesis,
}

impl Plan {
    /// A variant of this plan, such as that of a control run. Fails unless it passes the checks of a request.
    pub fn changed(&self, change: impl FnOnce(&mut Variation)) -> Result<Plan, PlanError> {
        let Values { nodes, concurrency, rate, time_limit, clocks, .. } = self.values;
        let mut variation =
            Variation { nodes, concurrency, rate, time_limit, clocks, nemesis: self.nemesis.clone() };
        change(&mut variation);
        self.varied(variation).map_err(|reason| PlanError {
            origin: "the changed plan".to_owned(),
            line: None,
            reason,
        })
    }

    fn varied(&self, variation: Variation) -> Result<Plan, String> {
        // Every rate and every choice of clocks is valid.
        let Variation { nodes, concurrency, rate, time_limit, clocks, mut nemesis } = variation;
        check::cluster_size(nodes, &self.system, self.world.environment)?;
        check::concurrency(concurrency)?;
        if time_limit != self.time_limit {
            check::time_limit(time_limit)?;
        }
        if nemesis != self.nemesis || nodes != self.nodes {
            nemesis.prefer_custom(&self.system.declared.custom_faults);
            check::nemesis(&nemesis, Cluster { nodes, ..self.cluster() })
                .map_err(|mistake| mistake.reason)?;
        }
        let values = Values { nodes, time_limit, clocks, rate, concurrency, nemesis, ..self.values.clone() };
        Ok(Plan { values, world: Arc::clone(&self.world) })
    }

    /// A plan that no request gives, for a test of what reads plans. Nothing is checked.
    #[doc(hidden)]
    pub fn forged_for_test(&self, change: impl FnOnce(&mut Values)) -> Plan {
        self.with(change)
    }

    /// The same plan with the seeded bugs of `other`, which is a plan for the same system. The plans of these
    /// bugs do not apply.
    pub fn with_bugs_of(&self, other: &Plan) -> Plan {
        self.with(|plan| {
            // The stored plan must name the options that the plan of a bug would otherwise supply.
            for option in self.system.options.iter().filter(|option| other.options.contains_key(option.name))
            {
                plan.options.entry(option.name).or_insert(option.value(option.default));
            }
            plan.bugs.clone_from(&other.bugs);
        })
    }

    /// For changes that cannot make a plan invalid.
    pub(crate) fn with(&self, change: impl FnOnce(&mut Values)) -> Plan {
        let mut plan = self.clone();
        change(&mut plan.values);
        plan
    }

    /// The same plan with another seed. What the first seed has drawn stays.
    pub fn with_seed(&self, seed: Seed) -> Plan {
        self.with(|plan| plan.seed = seed)
    }

    /// The same plan, with [`Values::uses_known`].
    pub fn with_known(&self, uses_known: bool) -> Plan {
        self.with(|plan| plan.uses_known = uses_known)
    }

    /// The same plan with only those of its scenarios that are in `kept`.
    pub fn with_scenarios(&self, kept: &[Scenario]) -> Plan {
        self.with(|plan| plan.scenarios.retain(|own| kept.iter().any(|other| other.name() == own.name())))
    }

    /// Adds what earlier runs have observed, if the plan has the adaptive nemesis.
    pub fn learn(&mut self, learned: &Learned) {
        if let Nemesis::Random(random) = &mut self.values.nemesis
            && random.adaptive().is_some()
        {
            random.learned.add(learned);
        }
    }

    /// Lowers the load of a program for a busy machine, unless the user has set its rate: the rate is divided
    /// by `divisor`, and no mix ignores it.
    pub fn lower_load(&mut self, divisor: u32) {
        const LOWEST_RATE: u32 = 20;
        if divisor > 1 && self.mixes.unpaced && self.rate > 0 {
            self.values.rate = (self.rate / divisor).max(LOWEST_RATE.min(self.rate));
            self.values.mixes.unpaced = false;
        }
    }

    pub(crate) fn cluster(&self) -> Cluster<'_> {
        Cluster { system: &self.system, nodes: self.nodes, world: &self.world }
    }

    /// The longest pause between the retries of a client at a program. It is the mean time between two
    /// requests of that client, but at most 250 ms, since the pause counts as latency and as time to recover.
    pub fn retry_interval(&self) -> Duration {
        let interval = Duration::from_secs(self.usual_concurrency() as u64).checked_div(self.rate);
        interval.unwrap_or_default().min(Duration::from_millis(250))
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

    /// The nodes, in order.
    pub fn node_ids(&self) -> Vec<NodeId> {
        self.system.node_ids(self.nodes)
    }

    /// The roles of the nodes.
    pub fn roles(&self) -> Roles {
        Roles::assign(&self.system.roles, &self.node_ids()).expect("a plan has enough nodes for every role")
    }

    /// The kinds of fault in the plan.
    pub fn kinds(&self) -> SmallSet<FaultKind> {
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
            availability: self.availability,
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
            settings: self.settings.clone(),
            max_down: self.max_down,
            command: None,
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
pub(crate) const HASHED_VERSION: u64 = 1;

/// A hash that is the same on every machine, and in every version.
pub(crate) fn hash_of(text: &str) -> String {
    format!("{:016x}", Seed(0).split(text).0)
}

//! Builds a plan for every column and fault. All plans are validated before the first runs.
//!
//! A comparison is a controlled experiment. So all columns get the same load, and as far as possible the same
//! workload, size and network. None of these choices depends on the order of the columns. Each run lists the
//! settings that it really has, so that the results can name every difference that was not asked for.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::generator::MixOption;
use rashomon_core::{FabricKind, Map, NodeId, Roles, RuledOut, Serves, Value};
use rashomon_plan::{Plan, PlanError};
use rashomon_results::comparison::{Condition, Size};
use rashomon_results::{CommandLine, counted, untested};
use serde_json::json;

use super::columns::{Column, is_for_one_system};
use super::faults::{DEFAULT_KINDS, Treatment, time, treatments};
use super::flags::CompareArguments;
use super::options::options;
use super::targets::is_common;
use crate::input::flags::PlanArguments;
use crate::input::plan;

/// A set is replaced after this many operations, unless the user sets a lifetime. A system may limit the size
/// of a value, and its refusals of a full set would look like an effect of the fault.
const SMALL_SETS: u64 = 64;
/// The fields of a plan that describe its system or its fault. Columns may differ in them without a remark.
const OWN_FIELDS: [&str; 11] = [
    "system",
    "nodes",
    "black-box",
    "settings",
    "disk",
    "isolation",
    "bugs",
    "nemesis",
    "both-sides",
    "time-limit",
    "measure",
];

/// The planned runs of a comparison, which are repeated for each seed. There is at least one run.
pub(super) struct Design {
    pub(super) runs: Vec<Planned>,
    /// The settings that all runs share, and the remarks after them.
    facts: Vec<String>,
    remarks: String,
}

/// One planned run of a comparison. Its plan has the first seed.
pub(super) struct Planned {
    pub(super) condition: Condition,
    pub(super) plan: Plan,
    /// The command that repeats this run alone, without the seed.
    pub(super) command: CommandLine,
    facts: Vec<String>,
}

impl Design {
    pub(super) fn new(arguments: &CompareArguments) -> Result<Design, PlanError> {
        let mut columns = Column::all(arguments)?;
        equalize(&mut columns, arguments)?;
        let usual = plans(&columns, true)?;
        let mut runs = Vec::new();
        for treatments in treatments(arguments, &columns, &usual)? {
            for ((column, treatment), own) in columns.iter().zip(&treatments).zip(&usual) {
                runs.push(Planned::new(arguments, column, name(column, own, &usual), treatment, own)?);
            }
        }
        let mut facts = runs[0].facts.clone();
        facts.retain(|fact| runs.iter().all(|run| run.facts.contains(fact)));
        let is_shown = |text: &&String| {
            let is_varied = text.split_once('=').is_some_and(|(name, _)| arguments.varies(name));
            !is_varied && is_for_one_system(&arguments.systems(), text)
        };
        facts.extend(arguments.plan.set.iter().filter(is_shown).cloned());
        facts.extend(arguments.plan.fields.bugs.iter().map(|bug| format!("bug {bug} in all columns")));
        let mut impossible: Vec<_> = usual.iter().flat_map(|plan| plan.impossible_faults.clone()).collect();
        impossible.retain(|fault| arguments.plan.nemesis.is_some() || DEFAULT_KINDS.contains(&fault.kind));
        impossible.sort_unstable();
        impossible.dedup();
        let mut remarks = String::new();
        remarks
            .extend(untested::listed(&impossible).iter().map(|(_, text)| format!(" Not possible: {text}.")));
        if arguments.sim && runs.iter().any(|run| run.plan.system.kind.is_program()) {
            remarks += " Computing takes no time here, so latencies show only messages, timers and syncs.";
        }
        if arguments.sim
            && (arguments.varies("rate") || arguments.varies("concurrency") || runs[0].plan.rate == 0)
        {
            remarks +=
                " The simulation has no cost of CPU, so it cannot show at which load a system saturates.";
        }
        Ok(Design { runs, facts, remarks })
    }

    /// Describes what all runs share, if each had so many `seeds`.
    pub(super) fn setup(&self, seeds: &str) -> String {
        let facts: Vec<&str> = self.facts.iter().map(String::as_str).chain([seeds]).collect();
        format!("Setup: {}.{}", facts.join(", "), self.remarks)
    }
}

/// The plan that `rashomon test` would run for each column, with or without its faults.
fn plans(columns: &[Column], has_faults: bool) -> Result<Vec<Plan>, PlanError> {
    let first = columns[0].request(|_| {})?;
    let plan = |column: &Column| {
        let request = column.request(|flags| {
            // A short time limit would drop some of the default faults. That is unnecessary here, because
            // each fault gets its own run.
            flags.fields.time_limit = flags.fields.time_limit.filter(|_| first.times_faults());
            if !has_faults {
                flags.nemesis = Some("none".to_owned());
            }
        })?;
        request.resolve(first.seed().unwrap_or(0))
    };
    columns.iter().map(plan).collect()
}

/// Gives all columns the same value for what the user has left open.
///
/// An external program keeps its own number of nodes. Five copies of a single server are not a cluster, and
/// would contradict each other. Systems that share no workload, or not the targeted role, keep theirs too.
fn equalize(columns: &mut [Column], arguments: &CompareArguments) -> Result<(), PlanError> {
    let own = plans(columns, false)?;
    let workload = common_workload(&own);
    let are_alike = workload.is_some() && arguments.target.iter().all(|target| is_common(target, &own));
    let smallest =
        own.iter().min_by_key(|plan| (!plan.system.kind.is_program(), plan.nodes)).map(|plan| plan.nodes);
    for (column, plan) in columns.iter_mut().zip(&own) {
        let fits = |nodes: &u16| Roles::assign(&plan.system.roles, &NodeId::first(*nodes)).is_ok();
        let nodes = smallest.filter(|nodes| are_alike && !plan.system.kind.is_program() && fits(nodes));
        column.usual_nodes = (column.flags.fields.nodes.is_none()
            && nodes.is_some_and(|nodes| nodes != plan.nodes))
        .then_some(plan.nodes);
        let fields = &mut column.flags.fields;
        fields.nodes = fields.nodes.or(nodes);
        fields.workload = workload.clone().or(fields.workload.take());
    }

    let sized = plans(columns, false)?;
    // A rate of 0 has no limit.
    let rate = sized.iter().map(|plan| plan.rate).min_by_key(|rate| (*rate == 0, *rate));
    let concurrency = sized.iter().map(|plan| plan.concurrency).max();
    let tun = sized.iter().map(|plan| plan.fabric).find(|fabric| *fabric == FabricKind::Tun);
    for fields in columns.iter_mut().map(|column| &mut column.flags.fields) {
        fields.rate = fields.rate.or(rate);
        fields.concurrency = fields.concurrency.or(concurrency);
        fields.fabric = fields.fabric.or(tun);
    }
    Ok(())
}

/// The workload that all systems have, and that they list earliest. The order of the systems does not matter.
fn common_workload(plans: &[Plan]) -> Option<String> {
    let lists: Vec<Vec<&str>> = plans.iter().map(preferences).collect();
    let rank = |name: &str| -> Option<usize> {
        lists.iter().map(|list| list.iter().position(|other| *other == name)).sum()
    };
    lists[0].iter().filter_map(|name| Some((rank(name)?, *name))).min().map(|(_, name)| name.to_owned())
}

/// The workloads that the system of a plan can run, beginning with that of the plan.
fn preferences(plan: &Plan) -> Vec<&str> {
    let system = &plan.system;
    let mut names = vec![plan.workload.as_str()];
    for name in &system.workloads {
        names.push(name);
        names.extend(system.workload(name).map_or_default(|info| info.implies));
    }
    names.retain(|name| {
        !system.ruled_out.iter().any(|(what, _)| matches!(what, RuledOut::Workload(other) if other == name))
    });
    names
}

/// The `name` of a system. If another system has the same one, this is the word on the command line.
fn name(column: &Column, own: &Plan, all: &[Plan]) -> String {
    let is_namesake = |other: &Plan| {
        other.system.name == own.system.name && other.system.argument() != own.system.argument()
    };
    if all.iter().any(is_namesake) { &column.system } else { &own.system.name }.clone()
}

impl Planned {
    fn new(
        arguments: &CompareArguments,
        column: &Column,
        system: String,
        treatment: &Treatment,
        usual: &Plan,
    ) -> Result<Planned, PlanError> {
        let complete = |flags: &mut PlanArguments| {
            flags.nemesis.clone_from(&treatment.kinds);
            flags.fields.seed = None;
            flags.fields.time_limit = Some(treatment.time_limit);
            if usual.workload == "set" && usual.mix.get(MixOption::KeyLifetime).is_none() {
                let lifetime = usual.usual_mix().get(MixOption::KeyLifetime).unwrap_or(SMALL_SETS);
                let name = MixOption::KeyLifetime.name().to_owned();
                flags.fields.workload_options.insert(name, lifetime.min(SMALL_SETS).into());
            }
            let measure = flags.fields.measure.get_or_insert_default();
            measure.steady = treatment.steady;
            measure.sides = usual.measure.and_then(|measure| measure.sides).or(Some(true));
        };
        let blame = |flag: &str, origin: &str, error: PlanError| {
            if error.origin == flag { PlanError { origin: origin.to_owned(), ..error } } else { error }
        };
        let plan = column.request(complete)?.under(treatment.nemesis.clone()).resolve(usual.seed.0);
        let mut plan = plan.map_err(|error| blame("--nemesis", &treatment.origin, error))?;
        let settings = settings(arguments, column, &plan);
        if let Some(bug) = &column.bug {
            let request = column.request(|flags| {
                complete(flags);
                flags.fields.bugs.push(bug.clone());
            })?;
            let with_bug = request.under(treatment.nemesis.clone()).resolve(usual.seed.0);
            let with_bug = with_bug.map_err(|error| blame("--bug", "--vary bug", error))?;
            plan = plan.with_bugs_of(&with_bug);
        }

        let mut flags = column.flags.clone();
        complete(&mut flags);
        // The default leaves time for a recovery, also if this run needs none.
        flags.fields.time_limit = flags.fields.time_limit.filter(|_| !plan.leaves_nodes_down());
        flags.fields.fabric = (!arguments.sim).then_some(plan.fabric);
        let command = plan::command_as_given("compare", &plan, &flags)
            .followed_by(&treatment.flags)
            .with_each("--vary", column.bug.as_ref().map(|bug| format!("bug={bug}")))
            .with_switch("--sim", arguments.sim);

        let mut facts = vec![
            format!("workload {}", plan.workload),
            counted(plan.nodes.into(), "node", "nodes"),
            counted(plan.concurrency as u64, "client", "clients"),
            if plan.rate == 0 {
                "unlimited rate".to_owned()
            } else {
                format!("{} requests per second", plan.rate)
            },
            if arguments.sim { "simulated".to_owned() } else { format!("fabric {}", plan.fabric) },
        ];
        facts.extend(treatment.steady.map(|steady| format!("steady state for {}", time(steady))));
        facts.extend(treatment.fault_time.map(|lasts| format!("each fault for {}", time(lasts))));
        let condition = Condition {
            system,
            workload: plan.workload.clone(),
            value: column.value.clone(),
            varied: column.varied.clone(),
            fault: treatment.name.clone(),
            rate: plan.rate,
            settings,
            options: options(arguments, column, treatment, &plan),
            size: size(column, &plan),
            has_fixed_target: treatment.has_fixed_target,
        };
        Ok(Planned { condition, plan, command, facts })
    }
}

fn size(column: &Column, plan: &Plan) -> Size {
    let roles = plan.roles();
    let internal = roles.iter().filter(|(role, _)| role.serves == Serves::Nothing);
    Size {
        nodes: plan.nodes,
        usual: column.usual_nodes,
        roles: roles.iter().map(|(role, nodes)| (role.name.clone(), nodes.len())).collect(),
        internal_roles: internal.map(|(role, _)| role.name.clone()).collect(),
    }
}

/// The fields and options of a plan that should be the same in all columns, by their names.
fn settings(arguments: &CompareArguments, column: &Column, plan: &Plan) -> BTreeMap<String, String> {
    let Value::Object(mut fields) = json!(plan.to_file()) else { unreachable!("a plan is a JSON object") };
    fields.retain(|name, _| {
        !["options", "workload-options"].contains(&name.as_str())
            && !OWN_FIELDS.contains(&name.as_str())
            && !arguments.varies(name)
    });
    fields.insert("fabric".to_owned(), json!(plan.fabric));
    let asked: BTreeSet<&str> =
        column.flags.set.iter().filter_map(|text| Some(text.split_once('=')?.0)).collect();
    let mix = Map::from(plan.mix).into_iter().map(|(name, value)| (format!("workload.{name}"), value));
    fields.extend(
        plan.options.clone().into_iter().chain(mix).filter(|(name, _)| !asked.contains(name.as_str())),
    );
    let text = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    fields.into_iter().map(|(name, value)| (name, text(value))).collect()
}

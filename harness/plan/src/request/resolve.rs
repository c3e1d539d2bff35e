//! Makes the plan of a seed from the layers of a request.

use std::collections::BTreeSet;
use std::sync::Arc;

use rashomon_checkers::isolation::Level;
use rashomon_core::{Map, RuledOut, Seed, Value, unknown_of};

use super::world::World;
use super::{Mode, Request, drawn, faults, own_plans};
use crate::layers::{Layer, Layers, Place, Sourced, Table, values};
use crate::scenarios::{self, AskedScenarios};
use crate::support::Cluster;
use crate::{
    Clocks, Input, LayerKind, Measure, Mixes, Nemesis, Plan, PlanError, PlanFile, System, Values, check,
    draw, input, maelstrom, mixes,
};

impl Request {
    /// The plan of a seed. An error names the flag or the line that has given the wrong value.
    pub fn resolve(&self, seed: u64) -> Result<Plan, PlanError> {
        let seed = Seed(seed);
        if self.mode == Mode::Shell {
            let without_faults = self.clone().in_mode(Mode::Test).under(Nemesis::Recorded(Vec::new()));
            return without_faults.resolve(seed.0).map(Plan::by_hand);
        }
        let (system, layers) = self.subject(seed)?;
        let asked = self.resolve_with(&system, layers.clone(), seed, Mode::Test, None)?;
        // A seed may draw the number of nodes, so only this plan can keep to an option that depends on it.
        asked.check_options(&layers.table(|fields| &fields.options))?;
        let (mode, mut drawn) = match self.mode {
            Mode::Test | Mode::Shell => return Ok(asked),
            Mode::Sweep if !system.kind.is_black_box() => {
                (Mode::Sweep, draw::for_sweep(&asked, self.time_limit()))
            }
            Mode::Sweep | Mode::Search => (Mode::Search, draw::for_search(&asked)),
        };
        drawn.workload = drawn.workload.map(|drawn| self.preferred_workload.clone().unwrap_or(drawn));
        self.resolve_with(&system, layers, seed, mode, Some(drawn))
    }

    /// Adds the lower layers to those of the user, and makes their plan in the world that suits it.
    fn resolve_with(
        &self,
        system: &Arc<System>,
        mut layers: Layers,
        seed: Seed,
        mode: Mode,
        drawn: Option<PlanFile>,
    ) -> Result<Plan, PlanError> {
        own_plans::add(&mut layers, system, mode)?;
        let system = &Arc::clone(system).with_options(&values(&layers.table(|fields| &fields.options)));
        if let Some(drawn) = drawn {
            let fitting = drawn::fit(drawn, &layers, system, mode);
            layers.add(Layer::new(LayerKind::Seed, Place::Nowhere, fitting));
        }
        let system = &Arc::clone(system).serving(layers.get(|fields| fields.workload.as_deref()).value);
        World::choose(self, &layers, system, |world| plan(&layers, system, seed, mode, world))
    }
}

/// Reads and checks each key.
fn plan(
    layers: &Layers,
    system: &Arc<System>,
    seed: Seed,
    mode: Mode,
    world: &World,
) -> Result<Plan, PlanError> {
    let workload = workload(layers, system)?;
    let Sourced { value: file, origin } = layers.get(|fields| fields.input.as_deref());
    let input = file.map(|file| Input::read(file, &workload, system)).transpose();
    let input = input.map_err(|reason| origin.error("input", reason))?;

    let Sourced { value: level, origin } = layers.get(|fields| fields.isolation.as_deref());
    // The default of a system file is for those of its workloads that have transactions.
    let is_for_others = !system.has_transactions(&workload)
        && system.workloads.iter().any(|other| system.has_transactions(other));
    let level = level.filter(|_| !is_for_others || origin.layer != LayerKind::Defaults);
    let isolation =
        isolation(level, system, &workload).map_err(|reason| origin.error("isolation", reason))?;

    let mix = mixes::resolve(layers, system, &workload)?;
    let options = options(&layers.table(|fields| &fields.options), system)?;

    let Sourced { value: nodes, origin } = layers.get(|fields| fields.nodes);
    let is_size_assumed =
        nodes.is_none() && system.declared.lacks_size && !system.conventions().is_always_cluster;
    let nodes = nodes.unwrap_or(system.nodes);
    check::cluster_size(nodes, system, world.capabilities.environment)
        .map_err(|reason| origin.error("nodes", reason))?;

    let measure = layers.iter().filter_map(|layer| layer.fields.measure).reduce(Measure::or);
    let cluster = Cluster { system, nodes, world: &world.capabilities };
    let (mixes, usual_clients) = Mixes::resolve(layers, cluster, measure.is_some());
    let Sourced { value: concurrency, origin } = layers.get(|fields| fields.concurrency);
    let concurrency = concurrency.unwrap_or(usual_clients);
    check::concurrency(concurrency).map_err(|reason| origin.error("concurrency", reason))?;

    let max_down = layers.get(|fields| fields.max_down).value;
    let nemesis = faults::nemesis(layers, cluster, &options, seed, mode)?;
    let nemesis = world.adapt(nemesis).with_max_down(max_down.unwrap_or_default());

    let Sourced { value: time_limit, origin } = layers.get(|fields| fields.time_limit);
    let time_limit = time_limit.unwrap_or_else(|| faults::default_time_limit(&nemesis, system));
    check::time_limit(time_limit).map_err(|reason| origin.error("time-limit", reason))?;
    faults::check(&nemesis, layers, cluster)?;

    let Sourced { value: simulation, origin } = layers.get(|fields| fields.simulation);
    let simulation = simulation.unwrap_or_default();
    let timing = simulation.timing.validate();
    timing.map_err(|error| origin.error_at("--timing", &["simulation", "timing"], error.to_string()))?;

    let values = Values {
        system: Arc::clone(system),
        nodes,
        is_size_assumed,
        workload,
        input,
        isolation,
        time_limit,
        clocks: Clocks::of(layers, world.capabilities.environment),
        rate: mixes::rate(layers, mix)?,
        concurrency,
        both_sides: layers.get(|fields| fields.both_sides).value.unwrap_or(nemesis.adaptive().is_some()),
        mix,
        mixes,
        measure,
        availability: layers.get(|fields| fields.availability).value,
        seed,
        fabric: world.fabric,
        disk: world.disk.unwrap_or_default(),
        impossible_faults: [
            world.impossible(faults::wanted(layers, system, mode), cluster),
            faults::left_out_for_maelstrom(&nemesis, layers, cluster),
        ]
        .concat(),
        bugs: layers.list(|fields| &fields.bugs).value.to_vec(),
        behaviour: layers.get(|fields| fields.behaviour.clone()).value,
        options,
        settings: values(&layers.table(|fields| &fields.settings)),
        simulation,
        nemesis,
        max_down,
        has_drawn_faults: layers.kinds().origin.layer == LayerKind::Seed,
        scenarios: Vec::new(),
        uses_known: false,
    };
    let mut plan = Plan { values, world: Arc::clone(&world.capabilities) };
    plan.complete_mix(layers, mode)?;
    plan.check_any_fault()?;
    plan.values.scenarios = scenarios::select(&plan, &AskedScenarios::of(layers))?;
    Ok(plan)
}

/// The workload that the user names or implies by an input, or else the first one that the system serves.
fn workload(layers: &Layers, system: &System) -> Result<String, PlanError> {
    let Sourced { value: name, origin } = layers.get(|fields| fields.workload.as_deref());
    let has_input = layers.get(|fields| fields.input.as_ref()).origin.is_user();
    if has_input
        && !origin.is_user()
        && let Some(workload) = input::workload_of(system)
    {
        return Ok(workload);
    }
    let Some(name) = name else { return Ok(system.workloads[0].clone()) };
    let served = system.workloads.iter().map(String::as_str);
    let alias = maelstrom::workload(name).filter(|_| served.clone().all(|own| own != name));
    let name = alias.map_or(name, |workload| workload.name);
    let wrong = |reason| Err(origin.error("workload", reason));
    let is_asked = |what: &RuledOut| matches!(what, RuledOut::Workload(other) if *other == name);
    if let Some((_, reason)) = system.ruled_out.iter().find(|(what, _)| is_asked(what)) {
        return wrong(format!("{} does not promise what the workload {name} checks: {reason}", system.name));
    }
    let implies = |own| system.workload(own).is_some_and(|info| info.implies.contains(&name));
    if served.clone().any(|own| own == name || implies(own)) {
        Ok(name.to_owned())
    } else if system.conventions().takes_any_workload {
        let others = maelstrom::WORKLOADS.iter().map(|workload| workload.alias);
        wrong(unknown_of("workload", name, &system.name, served.chain(others).collect::<BTreeSet<_>>()))
    } else {
        wrong(unknown_of("workload", name, &system.name, served))
    }
}

/// The isolation level to check: the plan's, or else the system's.
pub(crate) fn isolation(
    asked: Option<&str>,
    system: &System,
    workload: &str,
) -> Result<Option<Level>, String> {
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

/// Checks the name and the value of each option of the system.
fn options(options: &Table<'_, Value>, system: &System) -> Result<Map<String, Value>, PlanError> {
    for (name, Sourced { value, origin }) in options {
        let wrong = |reason| origin.error_in_option(name, reason);
        let Some(option) = system.options.iter().find(|option| option.name == *name) else {
            let known = system.options.iter().map(|option| option.name);
            return Err(wrong(unknown_of("option", name, &system.name, known)));
        };
        option.parse(value).map_err(|error| wrong(error.0))?;
    }
    Ok(values(options))
}

//! Fits what a seed has drawn to the higher layers. Drawn values that conflict with those are dropped.

use rashomon_core::Unit;
use rashomon_sim::Timing;

use super::Mode;
use crate::draw::{Feature, Profile, with_extremes};
use crate::layers::Layers;
use crate::scenarios::AskedScenarios;
use crate::{Nemesis, PlanFile, Simulation, System, mixes, support};

pub(super) fn fit(mut drawn: PlanFile, asked: &Layers, system: &System, mode: Mode) -> PlanFile {
    let workload_options = asked.table(|fields| &fields.workload_options);
    drawn
        .workload
        .take_if(|workload| workload_options.keys().any(|name| !mixes::has_option(system, workload, name)));
    if mode == Mode::Search {
        // A search has drawn its values to fit the requested plan.
        return drawn;
    }
    let has = |is_set: fn(&PlanFile) -> bool| asked.iter().any(|layer| is_set(&layer.fields));
    let has_script = asked.nemesis().value.is_some_and(|nemesis| nemesis.random().is_none());
    let has_options = has(|fields| !fields.options.is_empty());
    let has_variant = has(|fields| !fields.bugs.is_empty() || fields.behaviour.is_some());
    let scenarios = AskedScenarios::of(asked);
    let has_scenarios = !scenarios.names.value.is_empty();

    // Drop all random options if the user has set any, since options depend on each other. Also drop them for
    // a script, whose timing assumes particular options.
    if has_options || has_script {
        drawn.options.clear();
    }
    // Scripts and measurements need the same conditions during the whole run.
    if (has_script || has(|fields| fields.measure.is_some()))
        && let Some(simulation) = &mut drawn.simulation
    {
        simulation.backoff_at = None;
    }
    // Keep the workload: bugs, allowed behaviours and isolation levels are each tied to a specific workload.
    if has_script || has_variant || has(|fields| fields.isolation.is_some()) {
        drawn.workload = None;
        drawn.failover = None;
    }
    // Faults, options and bugs that were asked for may need more nodes than one or two.
    let has_faults = asked.kinds().origin.is_fixed() || scenarios.failover == Some(true) || has_scenarios;
    let is_plain = !has_options && !has_variant;
    if is_plain && !has_faults {
        drawn.nodes = small_cluster(&drawn, system).or(drawn.nodes);
    }
    // Some profiles check liveness, unless the plan asks for something that can overload the system.
    let has_load =
        has(|fields| fields.rate.is_some() || fields.concurrency.is_some() || fields.simulation.is_some());
    let draws_liveness = is_plain
        && !has_script
        && !has_load
        && drawn.seed.is_some_and(|seed| Profile::of(seed).has(Feature::Liveness));
    if has_scenarios {
        // Only the requested scenarios run, with the system's default workload and size.
        drawn = PlanFile {
            liveness: None,
            failover: None,
            workload: None,
            nodes: None,
            ..with_liveness(drawn, system)
        };
    } else if scenarios.liveness.unwrap_or(draws_liveness) {
        drawn = with_liveness(drawn, system);
    }
    let nodes = asked.get(|fields| fields.nodes).value;
    if nodes.is_some_and(|nodes| !fits(system, nodes, &drawn)) {
        drawn.options.clear();
    }
    let has_sizes =
        nodes.is_some() || has(|fields| fields.time_limit.is_some()) || scenarios.liveness == Some(true);
    if is_plain && !has_faults && !has_load && !has_sizes && workload_options.is_empty() {
        drawn = with_extremes(drawn, system);
    }
    if let (Some(Nemesis::Random(random)), Some(nodes)) = (&mut drawn.nemesis, nodes.or(drawn.nodes)) {
        random.kinds.retain(|kind| support::suits(*kind, system, nodes));
    }
    drawn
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
    (nodes < system.nodes && fits(system, nodes, drawn)).then_some(nodes)
}

/// Whether the system runs with this many nodes and the drawn options. Those may need more nodes, for example
/// if they make some nodes observers.
fn fits(system: &System, nodes: u16, drawn: &PlanFile) -> bool {
    let setup = system.setup(nodes, &drawn.options);
    setup.is_some_and(|setup| system.tolerates.is_none_or(|tolerates| tolerates(&setup).is_ok()))
}

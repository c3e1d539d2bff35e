//! The random plan of a seed: values for all fields that the flags and the plan file leave unset.
//! `docs/reference/seeds.md` says which values vary, and why.

mod profile;
mod extremes;
mod observed;

use std::fmt::Write as _;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::{DurationRange, FaultKind, Map, NodeId, OptionInfo, Rng, Roles, Seed, Value};
use rashomon_sim::Timing;

use crate::support::suits;
use crate::{
    Mode, Nemesis, Pacing, Plan, PlanError, PlanFile, Random, Request, Simulation, System, Timed, Timetable,
    Values,
};
pub(crate) use extremes::with_extremes;
pub(crate) use observed::{draw_kinds, for_search};
pub(crate) use profile::{Feature, Profile};

/// The shortest mean time between the faults of a sweep.
const SHORTEST_INTERVAL: Duration = Duration::from_millis(100);
/// How long a run of a sweep is, unless a time limit is given.
const TIME_LIMIT: Duration = Duration::from_secs(15);

/// Chooses the random plan of a seed.
///
/// In a run that is shorter than usual, faults follow each other faster, and those that would not fit are
/// left out.
pub fn draw(seed: u64, system: &System, time_limit: Option<Duration>) -> PlanFile {
    let mut rng = Seed(seed).split("swarm").rng();
    let profile = Profile::of(seed);
    let nodes = nodes(system, &mut rng);
    let mut kinds: Vec<FaultKind> = FaultKind::general()
        .filter(|kind| !kind.spec().is_extra)
        .chain(system.extra_faults.iter().copied())
        .filter(|kind| suits(*kind, system, nodes))
        .collect();
    // Keep a random third of the kinds. With every kind of fault at once, a system rarely makes progress.
    kinds.retain(|_| rng.random_range(0..3_u8) == 0);
    let delayed_messages = profile.has(Feature::DelayedMessages);
    if delayed_messages {
        kinds = kinds_with_delayed_messages(seed, profile);
        kinds.retain(|kind| suits(*kind, system, nodes));
    }
    let mut of = |values: &[u64]| *values.choose(&mut rng).expect("there is something to choose from");
    let mut interval = Duration::from_millis(of(&[200, 400, 700, 1000, 1500]));
    if let Some(time_limit) = time_limit.filter(|limit| *limit < TIME_LIMIT) {
        interval =
            interval.mul_f64(time_limit.as_secs_f64() / TIME_LIMIT.as_secs_f64()).max(SHORTEST_INTERVAL);
        kinds = Timetable::new(time_limit, Some(interval)).fitting(kinds);
    }
    // Prefer low rates: a quiet run reaches the same states of a protocol in a tenth of the time. Some bugs
    // need load.
    let rate = of(&[20, 50, 100, 200, 500]) as u32;
    let concurrency = of(&[2, 5, 10, 20]) as usize;
    let message = match of(&[0, 0, 1, 2]) {
        0 => DurationRange::micros(50, 1_000),
        1 => DurationRange::micros(200, 10_000),
        // Latencies long enough that rounds of a protocol overlap.
        _ => DurationRange::micros(1_000, 40_000),
    };
    let sync = if of(&[0, 0, 1]) == 0 {
        DurationRange::micros(100, 300)
    } else {
        DurationRange::micros(500, 10_000)
    };
    let timing = Timing { message, sync, ..Timing::default() };
    // Enabled rarely, since serialization costs more than the rest of the run. It finds types that JSON does
    // not preserve.
    let through_json = of(&[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]) == 0;
    let clients = of(&[0, 1]) == 1 && system.has_workload();
    let triggered = of(&[0, 1]) == 1;
    let at_once = Some(of(&[1, 2, 2, 3, 4]) as u8);
    let timed = Timed { triggered, at_once, delayed_messages, ..Timed::every(interval) };
    let random = Random { clients, ..Random::timed(kinds, timed) };
    let small_limits = profile.has(Feature::SmallLimits);
    let stale_duplicates = profile.has(Feature::StaleDuplicates);
    let backoff_at = backoff_at(time_limit.unwrap_or(TIME_LIMIT));
    let failover =
        profile.has(Feature::Failover) || Seed(seed).split("has failover").rng().random_ratio(1, 3);
    PlanFile {
        version: 1,
        nodes: Some(nodes),
        simulation: Some(Simulation { timing, through_json, small_limits, stale_duplicates, backoff_at }),
        time_limit: Some(TIME_LIMIT),
        rate: Some(rate),
        concurrency: Some(concurrency),
        seed: Some(seed),
        nemesis: Some(Nemesis::Random(random)),
        options: options(system.options, &mut rng),
        workload: workload(seed, system),
        failover: Some(failover),
        ..PlanFile::default()
    }
}

/// The value of [`Simulation::backoff_at`]. A short run never backs off, since it would have no time left to
/// recover and get further faults.
pub(super) fn backoff_at(time_limit: Duration) -> Option<Duration> {
    (time_limit >= TIME_LIMIT).then(|| time_limit / 5 * 2)
}

/// The kinds of fault for a profile with delayed messages. A late message does harm only if something has
/// changed meanwhile, so these include faults that change leaders, restart processes and change members.
fn kinds_with_delayed_messages(seed: u64, profile: &Profile) -> Vec<FaultKind> {
    use FaultKind::{Duplicate, Isolate, Kill, Membership, Partition, Pause, PowerOff, Reorder, Restart};
    let mut rng = Seed(seed).split("stragglers").rng();
    let groups = [&[Partition, Isolate, Pause][..], &[Kill, Restart, PowerOff, PowerOff]];
    let mut kinds: Vec<FaultKind> =
        groups.iter().filter_map(|group| group.choose(&mut rng)).copied().collect();
    kinds.extend([Duplicate, Reorder]);
    if rng.random_bool(0.5) {
        kinds.push(Membership);
    }
    // With uneven clocks, timers of different nodes expire in otherwise impossible orders.
    if profile.has(Feature::UnevenClocks) {
        kinds.push(FaultKind::Clock);
    }
    kinds
}

/// Chooses the default workload for half of the seeds, and any workload for the others. It uses its own
/// random stream, so that the seed's other choices do not depend on the list of workloads.
fn workload(seed: u64, system: &System) -> Option<String> {
    let mut rng = Seed(seed).split("workload").rng();
    let drawn =
        if rng.random_bool(0.5) { system.workloads.first() } else { system.workloads.choose(&mut rng) };
    drawn.cloned()
}

/// The number of nodes: half of the time as many as usual, otherwise fewer or one more, to cover even sizes
/// too.
fn nodes(system: &System, rng: &mut Rng) -> u16 {
    let usual = system.nodes;
    let others = [usual.saturating_sub(2), usual.saturating_sub(1), usual + 1];
    let possible = |nodes: &u16| *nodes >= 3 && Roles::assign(&system.roles, &NodeId::first(*nodes)).is_ok();
    let others: Vec<u16> = others.into_iter().filter(possible).collect();
    // Only systems whose default is 2 to 5 nodes vary in size.
    if !(2..=5).contains(&usual) || rng.random_bool(0.5) {
        return usual;
    }
    others.choose(rng).copied().unwrap_or(usual)
}

/// The options that differ from their defaults: none in a quarter of the seeds, otherwise about half of them.
fn options(options: &[OptionInfo], rng: &mut Rng) -> Map<String, Value> {
    if rng.random_range(0..4_u8) == 0 {
        return Map::new();
    }
    let drawn = options.iter().filter_map(|option| {
        let value = value(option.range, rng)?;
        (value != option.default).then(|| (option.name.to_owned(), option.value(value)))
    });
    drawn.collect()
}

/// Chooses the value of an option: its default (`None`), an end of its range, or a value in between. Small
/// values are more likely than large ones.
fn value((lowest, highest): (u64, u64), rng: &mut Rng) -> Option<u64> {
    match rng.random_range(0..8_u8) {
        0..=2 => None,
        3 | 4 => Some(lowest),
        5 => Some(highest),
        _ => {
            // Each power of two is equally likely.
            let doublings = (highest / lowest.max(1)).checked_ilog2().unwrap_or(0);
            let from = lowest.max(1) << rng.random_range(0..=doublings);
            Some(rng.random_range(from..=(2 * from).min(highest).max(from)).clamp(lowest, highest))
        }
    }
}

/// Describes the random plan of a seed in one line.
pub fn describe(plan: &Plan) -> String {
    format!("{}; profile {}", describe_fields(plan), Profile::of(plan.seed.0).name)
}

/// Describes the fields of a plan that a seed could choose, in one line.
pub fn describe_fields(plan: &Plan) -> String {
    let Values { nodes, rate, concurrency, workload, .. } = &plan.values;
    let mut text = rashomon_results::counted((*nodes).into(), "node", "nodes");
    if plan.system.has_workload() {
        let _ = write!(text, ", {rate}/s from {concurrency} clients");
    }
    if *workload != plan.system.workloads[0] {
        let _ = write!(text, " ({workload})");
    }
    if plan.time_limit != TIME_LIMIT && plan.nemesis.adaptive().is_none() {
        let _ = write!(text, " for {:?}", plan.time_limit);
    }
    if !plan.mix.is_empty() {
        let _ = write!(text, ", {}", plan.mix);
    }
    let explored = plan.system.declared.explored_settings.iter();
    text.extend(explored.filter_map(|(name, _)| Some(format!(", {name}={}", plan.settings.get(name)?))));
    match &plan.nemesis {
        Nemesis::Random(random) if random.kinds.is_empty() => text.push_str("; no faults"),
        Nemesis::Random(Random { kinds, clients, pacing, .. }) => {
            let Timed { interval, triggered, at_once, delayed_messages, .. } = match pacing {
                Pacing::Timed(timed) => *timed,
                Pacing::Adaptive(_) => Timed::default(),
            };
            let kinds: Vec<&str> = kinds.iter().map(FaultKind::name).collect();
            let _ = write!(text, "; {}", kinds.join(" "));
            text.push_str(if plan.nemesis.adaptive().is_some() { " with the adaptive nemesis" } else { "" });
            text.push_str(if plan.nemesis.has_crash_points() { ", with crash points" } else { "" });
            if let Some(interval) = interval {
                let _ = write!(text, " every {interval:?}");
            }
            if let Some(most) = at_once {
                let _ = write!(text, ", {most} at once");
            }
            text.push_str(if triggered { ", triggered" } else { "" });
            text.push_str(if *clients { ", also at clients" } else { "" });
            text.push_str(if delayed_messages { ", with delayed messages" } else { "" });
            text.push_str(if plan.simulation.stale_duplicates { ", with stale duplicates" } else { "" });
        }
        Nemesis::Script(_) => text.push_str("; faults by script"),
        Nemesis::Recorded(_) => text.push_str("; recorded faults"),
    }
    if !plan.scenarios.is_empty() {
        let _ = write!(text, ", then {}", plan.scenario_names().join(" "));
    }
    let Timing { message, sync, .. } = plan.simulation.timing;
    if plan.nemesis.adaptive().is_none() && !plan.system.kind.is_black_box() {
        let _ = write!(text, "; messages up to {:?}, syncs up to {:?}", message.at_most, sync.at_most);
    } else if plan.world.simulates_program {
        let _ = write!(text, "; messages up to {:?}", message.at_most);
    }
    text.push_str(if plan.simulation.small_limits { "; small limits" } else { "" });
    for (name, value) in &plan.options {
        let _ = write!(text, "; {name}={value}");
    }
    text
}

/// The plan of a seed in a sweep. Fields that the flags leave unset are chosen randomly.
pub fn plan_of(seed: u64, flags: &PlanFile) -> Result<Plan, PlanError> {
    Request::new(flags.clone()).in_mode(Mode::Sweep).resolve(seed)
}

/// Chooses the random fields for a sweep. `asked` is the plan without random choices, and `time_limit` is the
/// limit that the user has set.
pub(crate) fn for_sweep(asked: &Plan, time_limit: Option<Duration>) -> PlanFile {
    let mut drawn = draw(asked.seed.0, &asked.system, time_limit);
    let haste = asked.system.haste(&asked.options);
    if let Some(simulation) = &mut drawn.simulation {
        let timing = &mut simulation.timing;
        for range in [&mut timing.message, &mut timing.sync] {
            range.at_least /= haste;
            range.at_most /= haste;
        }
    }
    drawn
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::registry;

    fn flags(system: &System) -> PlanFile {
        PlanFile { version: 1, system: Some(system.name.clone()), ..PlanFile::default() }
    }

    #[test]
    fn seeds_draw_machines_and_networks_of_their_own() {
        let system = System::from(registry::system("raft").expect("it is there"));
        let drawn: Vec<PlanFile> = (0..200).map(|seed| draw(seed, &system, None)).collect();
        let simulations: Vec<Simulation> = drawn.iter().filter_map(|drawn| drawn.simulation).collect();
        let latencies: BTreeSet<Duration> =
            simulations.iter().map(|drawn| drawn.timing.message.at_most).collect();
        assert_eq!((simulations.len(), latencies.len()), (200, 3));
        assert!((1..40).contains(&simulations.iter().filter(|drawn| drawn.through_json).count()));
        assert!(simulations.iter().all(|drawn| drawn.timing.validate().is_ok()));
        let sizes: BTreeSet<Option<u16>> = drawn.iter().map(|drawn| drawn.nodes).collect();
        assert_eq!(sizes, [3, 4, 5, 6].map(Some).into(), "even and odd");
        let snapshots = drawn.iter().map(|drawn| drawn.options.get("snapshot-every").and_then(Value::as_u64));
        let smallest = snapshots.filter(|value| *value == Some(8)).count();
        assert!((20..80).contains(&smallest), "{smallest} of 200 take a snapshot as often as possible");
    }

    #[test]
    fn every_system_starts_with_the_extreme_values_of_its_options() {
        for system in registry::systems().into_iter().map(System::from) {
            // Every combination of the lowest and the highest values.
            for combination in 0..1_u32 << system.options.len() {
                let value = |(position, option): (usize, &OptionInfo)| {
                    let (lowest, highest) = option.range;
                    let value = if combination >> position & 1 == 0 { lowest } else { highest };
                    (option.name.to_owned(), option.value(value))
                };
                let options = system.options.iter().enumerate().map(value).collect();
                let plan = Request::new(PlanFile { options, ..flags(&system) }).resolve_or(1);
                let config = rashomon_sim::Config {
                    options: plan.unwrap().options.clone(),
                    ..rashomon_sim::Config::new(system.nodes, Seed(1))
                };
                assert!(system.simulate(config).is_ok(), "{}: {combination:b}", system.name);
            }
        }
    }

    #[test]
    fn a_profile_is_described_in_one_line() {
        let system = System::from(registry::system("lock").expect("it is there"));
        let plan = plan_of(3, &flags(&system)).unwrap();
        let text = describe(&plan);
        assert!(
            text.contains(" nodes, ") && text.contains("; messages up to ") && !text.contains('\n'),
            "{text}"
        );
        let same = plan_of(3, &flags(&system)).unwrap();
        assert_eq!(describe(&same), text);
    }

    #[test]
    fn a_bug_keeps_the_workload_that_it_needs() {
        let system = Some("chord".to_owned());
        let flags = PlanFile { system, bugs: vec!["no-wrap-around".to_owned()], ..PlanFile::default() };
        assert_eq!(plan_of(1, &flags).unwrap().workload, "lookup");
    }

    #[test]
    fn small_clusters_get_only_faults_that_they_can_have() {
        let flags = PlanFile { system: Some("raft".to_owned()), ..PlanFile::default() };
        let sizes = |profile, flags: &PlanFile| -> Vec<u16> {
            Profile::seeds(profile).take(32).map(|seed| plan_of(seed, flags).unwrap().nodes).collect()
        };
        assert_eq!(sizes("one-node", &flags), [1; 32]);
        assert_eq!(sizes("two-nodes", &flags), [2; 32]);
        assert_eq!(sizes("swarm", &PlanFile { nodes: Some(1), ..flags.clone() }), [1; 32]);
        assert!(!sizes("one-node", &PlanFile { failover: Some(true), ..flags }).contains(&1));

        let zab = PlanFile { system: Some("zab".to_owned()), ..PlanFile::default() };
        assert_ne!(sizes("one-node", &zab), [1; 32], "some seeds draw observers");
    }

    #[test]
    fn a_profile_checks_liveness_unless_the_flags_rule_it_out() {
        let flags = PlanFile { system: Some("raft".to_owned()), ..PlanFile::default() };
        let checks = |profile, flags| {
            plan_of(Profile::seeds(profile).next().unwrap(), &flags)
                .unwrap()
                .scenario_names()
                .contains(&"liveness")
        };
        assert!(checks("liveness", flags.clone()));
        assert!(!checks("swarm", flags.clone()));
        assert!(!checks("liveness", PlanFile { liveness: Some(false), ..flags.clone() }));
        assert!(!checks("liveness", PlanFile { rate: Some(5000), ..flags }));
    }
}

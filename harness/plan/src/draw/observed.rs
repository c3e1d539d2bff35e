//! The random plan of a seed for real processes, or for a system that is tested as a black box.
//!
//! A real run takes as long as a thousand simulated runs, so a search has few of them. Each therefore gets
//! more kinds of fault, and uses the adaptive nemesis.

use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rashomon_core::generator::{Mix, MixOption};
use rashomon_core::{DurationRange, FaultKind, OrderBy, SearchGroup, Seed};
use rashomon_sim::Timing;

use super::{Feature, Profile, draw};
use crate::{AdaptiveOptions, DEFAULT_KINDS, Nemesis, Plan, PlanFile, Random, Simulation, System};

/// Minimum length of a run.
const LENGTH: Duration = Duration::from_secs(30);
/// The rates of a program in virtual time. Each request costs real time there, and waiting costs none.
const SIMULATED_RATES: [u32; 3] = [10, 20, 50];

/// Chooses the random plan of a seed, with the adaptive nemesis. `asked` is the plan without random choices.
pub(crate) fn for_search(asked: &Plan) -> PlanFile {
    let system = &asked.system;
    let profile = Profile::of(asked.seed.0);
    let drawn = draw(asked.seed.0, system, None);
    let rng = &mut asked.seed.split("observed").rng();
    let world = &asked.world;
    let own = if system.kind.is_program() { &system.declared.custom_faults } else { &system.extra_faults };
    let is_late = profile.has(Feature::DelayedMessages);
    let pool = FaultKind::builtin().filter(|kind| kind.spec().group.is_some()).chain(own.iter().copied());
    let pool = pool.filter(|kind| asked.cluster().is_possible(*kind)).collect();
    let crash_points = system.durable && world.crash_points.is_ok();
    let at_least = Some(if profile.has(Feature::LongRun) { LENGTH * 3 } else { LENGTH });
    let options = AdaptiveOptions { at_least, search: true, crash_points, ..AdaptiveOptions::default() };
    let random = Random {
        clients: world.supports(FaultKind::Delay, true).is_ok() && rng.random_bool(0.5),
        late: Some(Duration::from_millis(if is_late { 2000 } else { 200 })),
        ..Random::new_adaptive(draw_kinds(asked.seed, system, pool), options)
    };
    // Rare file operations, such as those of a snapshot, need many writes between two crashes.
    let least_rate = if crash_points && asked.nodes == 1 { 500 } else { 50 };
    let is_busy = profile.has(Feature::HighLoad) && !world.simulates_program;
    let rate = if world.simulates_program {
        SIMULATED_RATES.choose(&mut asked.seed.split("rate").rng()).copied()
    } else if is_busy {
        Some(1000)
    } else {
        drawn.rate.max(Some(least_rate))
    };
    let long_lives = Mix::default().with(MixOption::KeyLifetime, 2000);
    let has_default_isolation = asked.isolation.is_none()
        || asked.isolation == system.isolation.as_ref().and_then(|level| level.parse().ok());
    PlanFile {
        version: 1,
        // A requested isolation level is tied to the workload.
        workload: if has_default_isolation { drawn.workload } else { None },
        rate,
        time_limit: simulated_length(asked),
        simulation: slow_network(asked),
        // At least two clients per node: one that stays with the node during a fault, and one that moves on.
        concurrency: Some(
            usize::from(asked.nodes.max(3)) * if is_busy { 8 } else { rng.random_range(2..=4) },
        ),
        workload_options: if profile.has(Feature::LargeObjects) { long_lives } else { Mix::default() }.into(),
        // Options are not varied for a black box, whose valid values are unknown. Nor are they if the number
        // of nodes differs from the one that they were chosen for, since quorums may depend on it.
        options: if system.kind.is_black_box()
            || !asked.options.is_empty()
            || drawn.nodes != Some(asked.nodes)
        {
            rashomon_core::Map::new()
        } else {
            drawn.options
        },
        nemesis: Some(Nemesis::Random(random)),
        ..PlanFile::default()
    }
}

/// The time limit of a program in virtual time. A violation shows only when its run has ended, so most runs
/// are short. The others have the default, which has room for every trial.
fn simulated_length(asked: &Plan) -> Option<Duration> {
    let lengths = [Some(LENGTH), Some(LENGTH * 2), Some(LENGTH * 2), None];
    let drawn = lengths.choose(&mut asked.seed.split("length").rng()).copied().flatten();
    drawn.filter(|_| asked.world.simulates_program && asked.nemesis.random().is_some())
}

/// Half of the seeds give a program in virtual time slower messages, so that rounds of its protocol overlap.
fn slow_network(asked: &Plan) -> Option<Simulation> {
    let timing = Timing { message: DurationRange::micros(2_000, 10_000), ..Timing::default() };
    let is_slow = asked.world.simulates_program && asked.seed.split("slow network").rng().random_bool(0.5);
    is_slow.then(|| Simulation { timing, ..Simulation::default() })
}

/// Chooses the kinds of fault for a seed from `pool`: one kind each from at least half of the
/// [`SearchGroup`]s.
///
/// A short search may have only one run. So every run also gets the kinds that its first trials need: the
/// default faults, `preempt`, the operator actions of the system file, and faults of connections if there are
/// several services. Other systems get the faults of messages that their episodes need.
pub(crate) fn draw_kinds(seed: Seed, system: &System, mut pool: Vec<FaultKind>) -> Vec<FaultKind> {
    let rng = &mut seed.split("kinds").rng();
    let profile = Profile::of(seed.0);
    pool.order_by_key(|kind| (kind.spec().group, *kind));
    pool.dedup();
    let preempt = pool.extract_if(.., |kind| *kind == FaultKind::Preempt).next();
    let mut kinds = Vec::new();
    let mut spare = Vec::new();
    for group in
        pool.chunk_by(|one, other| one.spec().group.is_some() && one.spec().group == other.spec().group)
    {
        let Some(kind) = group.choose(rng).copied() else { continue };
        let is_required = match kind.spec().group {
            Some(SearchGroup::Messages) => profile.has(Feature::DelayedMessages),
            Some(SearchGroup::Clock) => profile.has(Feature::UnevenClocks),
            _ => false,
        };
        // Clock faults are chosen less often, because a failed recovery after one costs a control run to find
        // its cause.
        let thirds = if kind.spec().group == Some(SearchGroup::Clock) { 1 } else { 2 };
        if is_required || rng.random_ratio(thirds, 3) {
            kinds.push(kind);
        } else {
            spare.push(kind);
        }
    }
    spare.shuffle(rng);
    while kinds.len() < spare.len() {
        kinds.extend(spare.pop());
    }
    let has_services = system.kind.is_program() && system.roles.len() > 1;
    kinds.extend(pool.into_iter().filter(|kind| {
        let is_of_services = *kind == FaultKind::Stop || kind.is_connection();
        let is_of_drivers = matches!(kind, FaultKind::Reset | FaultKind::Stall);
        let is_of_episodes = matches!(kind, FaultKind::Delay | FaultKind::Reorder | FaultKind::Loss);
        DEFAULT_KINDS.contains(kind)
            || !has_services && is_of_episodes
            || kind.is_action()
            || has_services && is_of_services
            || system.declared.has_client_program && is_of_drivers
    }));
    kinds.extend(preempt);
    kinds.sort_unstable();
    kinds.dedup();
    kinds
}

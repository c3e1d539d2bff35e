//! The profiles that make a run unusually long, large or busy.
//!
//! A usual run is short and small, so it never fills a message or overflows a counter, and its faults end
//! before the longest backoff. Each of these seeds makes one thing large, since all at once would take too
//! long to simulate.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::generator::{Mix, MixOption};
use rashomon_core::{Rng, Seed, Unit};
use rashomon_sim::Config;

use super::{Feature, Profile};
use crate::{Nemesis, Pacing, PlanFile, System, Timetable};

/// Long enough that a few dozen keys fill a message.
const KEY_LENGTH: u64 = 200;

/// Enlarges one dimension of a random plan, if the profile of its seed asks for that.
pub(crate) fn with_extremes(mut drawn: PlanFile, system: &System) -> PlanFile {
    let Some(seed) = drawn.seed else { return drawn };
    let extremes = [Feature::LongRun, Feature::LargeObjects, Feature::HighLoad, Feature::ManyNodes];
    let profile = Profile::of(seed);
    let Some(extreme) = extremes.into_iter().find(|feature| profile.has(*feature)) else { return drawn };
    let mut rng = Seed(seed).split("extremes").rng();
    let mut mix = Mix::default();
    if rng.random_bool(0.5) {
        mix = mix.with(MixOption::KeyLength, KEY_LENGTH);
    }
    match extreme {
        Feature::LongRun => {
            let interval = *[4, 15, 60, 240].choose(&mut rng).expect("there are intervals");
            drawn.rate = Some(2);
            set_times(&mut drawn, Duration::from_mins(5), Some(Duration::from_secs(interval)));
        }
        Feature::LargeObjects => {
            mix = mix.with(MixOption::KeyLifetime, 5000);
            drawn.rate = Some(500);
            drawn.concurrency = Some(10);
        }
        // Each key gets few operations, since no checker could order so many concurrent operations on one
        // key.
        Feature::HighLoad => {
            mix = mix.with(MixOption::KeyLifetime, 15);
            drawn.rate = Some(2000);
            drawn.concurrency = Some(100);
            set_times(&mut drawn, Duration::from_secs(3), None);
        }
        _ => {
            let nodes = Some(rng.random_range(system.nodes + 2..=system.nodes + 8));
            let larger = PlanFile { nodes, rate: Some(50), ..drawn.clone() };
            if starts(&larger, system) {
                drawn = larger;
            }
        }
    }
    if let Some(simulation) = &mut drawn.simulation {
        // JSON encoding reveals oversized messages.
        simulation.through_json |= extreme != Feature::LongRun;
    }
    drawn.workload_options = mix.into();
    with_large_counts(drawn, system, &mut rng)
}

/// Sets the time limit and the interval of faults, and leaves out the kinds that would not fit.
fn set_times(drawn: &mut PlanFile, time_limit: Duration, interval: Option<Duration>) {
    drawn.time_limit = Some(time_limit);
    if let Some(simulation) = &mut drawn.simulation {
        simulation.backoff_at = simulation.backoff_at.and(super::backoff_at(time_limit));
    }
    if let Some(Nemesis::Random(random)) = &mut drawn.nemesis
        && let Pacing::Timed(timed) = &mut random.pacing
    {
        let timetable = Timetable::new(time_limit, interval);
        timed.interval = Some(timetable.interval);
        random.kinds = timetable.fitting(std::mem::take(&mut random.kinds));
    }
}

/// Raises some options above their range. The system must refuse to start with such a value, or else work
/// with it.
fn with_large_counts(mut drawn: PlanFile, system: &System, rng: &mut Rng) -> PlanFile {
    // Skip options whose range is a single value, such as the size of a quorum. The system's guarantees
    // depend on that value.
    let counts =
        system.options.iter().filter(|option| option.unit == Unit::Count && option.range.0 < option.range.1);
    for option in counts {
        let highest = option.range.1;
        let values = [highest + 1, 2 * highest, 8 * highest, 64 * highest, u64::MAX];
        let Some(value) = values.get(rng.random_range(0..2 * values.len())) else { continue };
        let mut larger = drawn.clone();
        larger.options.insert(option.name.to_owned(), (*value).into());
        if starts(&larger, system) {
            drawn = larger;
        }
    }
    drawn
}

/// Whether the nodes accept their number and their options.
fn starts(drawn: &PlanFile, system: &System) -> bool {
    let nodes = drawn.nodes.unwrap_or(system.nodes);
    let config = Config { options: drawn.options.clone(), ..Config::new(nodes, Seed(0)) };
    system.simulate(config).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Plan;
    use crate::draw::plan_of;

    fn plans(flags: &PlanFile) -> Vec<Plan> {
        let profiles = ["long-run", "large-objects", "high-load", "many-nodes"];
        let seeds = (0..12).flat_map(|round| profiles.map(|name| Profile::seeds(name).nth(round).unwrap()));
        seeds.map(|seed| plan_of(seed, flags).unwrap()).collect()
    }

    fn flags(system: &str) -> PlanFile {
        PlanFile { system: Some(system.to_owned()), ..PlanFile::default() }
    }

    #[test]
    fn each_seed_makes_one_thing_large() {
        let plans = plans(&flags("raft"));
        let [long, large, crowd, cluster, ..] = &plans[..] else { panic!() };
        assert_eq!(long.time_limit, Duration::from_mins(5));
        assert_eq!(large.mix.get(MixOption::KeyLifetime), Some(5000));
        assert_eq!((crowd.concurrency, crowd.simulation.through_json), (100, true));
        assert!(cluster.nodes > 6);
    }

    #[test]
    fn some_large_clusters_have_a_liveness_check() {
        for name in ["liveness-many-nodes", "failover-many-nodes"] {
            let seed = Profile::seeds(name).next().unwrap();
            let plan = plan_of(seed, &flags("raft")).unwrap();
            assert!(plan.scenario_names().contains(&"liveness") && plan.nodes > 6);
        }
    }

    #[test]
    fn sizes_that_were_asked_for_stay() {
        let flags = PlanFile { time_limit: Some(Duration::from_secs(3)), ..flags("raft") };
        assert!(
            plans(&flags).iter().all(|plan| plan.mix.get(MixOption::KeyLength).is_none() && plan.nodes <= 6)
        );
    }

    #[test]
    fn counts_are_as_large_as_the_system_allows() {
        let plans = plans(&flags("hdfs"));
        let largest = |name| plans.iter().filter_map(|plan| plan.options.get(name)?.as_u64()).max();
        assert_eq!((largest("block-size"), largest("checkpoint-every")), (Some(256), Some(u64::MAX)));
    }
}

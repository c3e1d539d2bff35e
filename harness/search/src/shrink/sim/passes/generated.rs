//! Shrinks a run whose failure needs clients that react to the system, such as a system that does not
//! recover.
//!
//! Even a correct system seems not to recover if a fixed list of operations comes too early or is too short.
//! So the workload still generates the operations, and scenarios and final reads keep their time limits. Only
//! the plan shrinks: its scenarios, faults, duration and load.

use std::time::Duration;

use rashomon_core::Scenario;
use rashomon_core::generator::Mix;
use rashomon_plan::schedule::Schedule;
use rashomon_plan::{Nemesis, RecordedFault, Variation};

use super::super::search::Shrinker;
use super::{faults, fewer_faults};
use crate::shrink::minimize::minimize;

/// The lowest rate that is tried, in operations per second. Below it, a scenario would see too few
/// operations.
const MIN_RATE: u32 = 10;
const MIN_TIME: Duration = Duration::from_millis(100);

/// Simplifies a failing run until the time is up. `injected` are the faults that the original run injected.
pub(in crate::shrink::sim) fn all(
    search: &Shrinker<'_>,
    mut current: Schedule,
    injected: &[RecordedFault],
) -> Schedule {
    // Try to replace the random faults with the recorded ones. If the failure then disappears, for example
    // because a scenario needs further random faults, the faults stay random.
    let recorded = current.with_faults(injected.to_vec()).up_to(current.plan.time_limit);
    current = first(search, current, &[recorded]);
    loop {
        let before = current.to_text();
        search.step("scenarios", &current);
        let with = |scenarios: Vec<Scenario>| Schedule::generated(current.plan.with_scenarios(&scenarios));
        let left = minimize(current.plan.scenarios.clone(), &|count, left| {
            search.first(count, &|number| with(left(number)))
        });
        current = with(left);
        search.step("seconds and clients", &current);
        let candidates = smaller(&current);
        current = first(search, current, &candidates);
        if matches!(current.plan.nemesis, Nemesis::Recorded(_)) {
            search.step("faults", &current);
            current = faults::narrower(search, fewer_faults(search, &current));
        }
        if search.is_over() || current.to_text() == before {
            return current;
        }
    }
}

/// The first of the candidates that fails, or else the current run.
fn first(search: &Shrinker<'_>, current: Schedule, candidates: &[Schedule]) -> Schedule {
    search
        .first(candidates.len(), &|number| candidates[number].clone())
        .map_or(current, |number| candidates[number].clone())
}

/// Candidates with no faults, the default mix, less time, a lower rate or fewer clients. For each parameter,
/// the largest change comes first.
fn smaller(current: &Schedule) -> Vec<Schedule> {
    let plan = &current.plan;
    let mut all = Vec::new();
    if !plan.kinds().is_empty() {
        all.push(current.with_faults(Vec::new()));
    }
    if !plan.mix.is_empty() {
        let fewer = plan.mix.values().map(|(option, _)| plan.mix.without(option));
        all.extend(
            [Mix::default()].into_iter().chain(fewer).map(|mix| Schedule::generated(plan.with_mix(mix))),
        );
    }
    let changed = |change: &dyn Fn(&mut Variation)| plan.changed(change).ok().map(Schedule::generated);
    for eighths in [1, 2, 4, 6] {
        let time_limit = Duration::from_millis((plan.time_limit * eighths / 8).as_millis() as u64);
        let rate = plan.rate / 8 * eighths;
        let concurrency = plan.concurrency * eighths as usize / 8;
        if time_limit >= MIN_TIME {
            all.extend(match plan.nemesis {
                Nemesis::Recorded(_) => Some(current.up_to(time_limit)),
                Nemesis::Random(_) | Nemesis::Script(_) => changed(&|plan| plan.time_limit = time_limit),
            });
        }
        if rate >= MIN_RATE {
            all.extend(changed(&|plan| plan.rate = rate));
        }
        all.extend(changed(&|plan| plan.concurrency = concurrency));
    }
    all
}

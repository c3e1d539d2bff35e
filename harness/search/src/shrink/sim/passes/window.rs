//! Keeps only the last seconds before the failure of a program.
//!
//! A list of operations does not repeat the run of a program: it lacks the requests that are in no history,
//! and each request changes the program's random choices. So this pass tries several seeds. It comes first,
//! because each attempt costs real time for every virtual second.

use std::time::Duration;

use rashomon_core::Time;
use rashomon_plan::schedule::Schedule;

use super::super::search::Shrinker;

/// The lengths of the window in seconds, each with how many seeds it gets.
const WINDOWS: [(u64, u64); 5] = [(2, 6), (4, 12), (8, 12), (16, 6), (32, 3)];
/// How long a run goes on after the failure.
const MARGIN: Duration = Duration::from_millis(500);

/// The first window that fails. The failure was `found` at this time, and the system `serves` from that one
/// on.
pub(in crate::shrink::sim) fn shortest(
    search: &Shrinker<'_>,
    whole: &Schedule,
    found: Time,
    serves: Time,
) -> Option<Schedule> {
    search.step("seconds", whole);
    let (found, serves) = (found.since(Time::ZERO), serves.since(Time::ZERO));
    let head = whole.up_to(found + MARGIN);
    let attempts: Vec<(u64, u64)> = WINDOWS
        .into_iter()
        .flat_map(|(seconds, seeds)| (0..seeds).map(move |seed| (seconds, seed)))
        .collect();
    let candidate = |number: usize| {
        let (seconds, seed) = attempts[number];
        let from = found.saturating_sub(Duration::from_secs(seconds)).max(serves);
        head.without(serves..from).with_seed(whole.plan.seed.0.wrapping_add(seed))
    };
    search.first(attempts.len(), &candidate).map(candidate)
}

//! The passes of live shrinking. Each proposes smaller candidates. A *miss* is an attempt that does not show
//! the failure.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::iter::successors;
use std::time::Duration;

use rashomon_core::generator::Mix;
use rashomon_core::{Fault, NodePhase, OrderBy, Point};
use rashomon_plan::{Plan, is_removal};

use super::Original;
use super::candidate::{Candidate, Period};
use super::script::on_leader_only;
use super::search::{LiveShrinker, Threshold};
use crate::shrink::minimize::minimize;

/// How many of the faults or held calls nearest to the anomaly are tried alone at first.
const SINGLE_GUESSES: usize = 3;
/// How many values, counting from zero, are tried for the `skip` of a point.
const SKIP_GUESSES: u32 = 3;
/// Minimum idle time left in place of removed faults.
const MIN_RECOVERY: Duration = Duration::from_secs(3);
/// Periods are not shortened below this length. That would save little, since starting a cluster takes
/// longer.
const MIN_PERIOD: Duration = Duration::from_secs(1);

/// Runs all passes, and returns the smallest candidate that fails repeatedly.
pub(super) fn all(search: &mut LiveShrinker<'_>, original: &Original) -> Option<Candidate> {
    let Original { whole, points, held_calls, .. } = original;
    // The longest idle period of the original run is enough for the system to recover between two faults.
    let idle = whole.periods().into_iter().filter(|period| period.is_idle);
    let recovery = idle.map(|period| period.length).fold(MIN_RECOVERY, Duration::max);
    let mut best = reproduce(search, original, recovery)?;
    best = fewer_faults(search, &best, recovery);
    // Try again without shortening the run: the failure may need only the time that the removed faults took.
    best = fewer_faults(search, &best, Duration::MAX);
    best = at_a_point(search, &best, points).unwrap_or(best);
    best = fewer_calls(search, &best, held_calls).unwrap_or(best);

    // The other passes gain less, so they must not make the failure much rarer.
    let threshold = Threshold { failures: 3, misses: search.tally(&best).misses() + 1 };
    let passes: [(&str, Pass); 5] = [
        ("default mix", default_mix),
        ("simpler points", simpler_points),
        ("simpler targets", simpler_targets),
        ("less time", less_time),
        ("fewer clients", fewer_clients),
    ];
    for (phase, pass) in passes {
        pass(search.base, &mut best, &mut |best, candidate| {
            let is_better = candidate != *best
                && search.accept(phase, std::slice::from_ref(&candidate), threshold).is_some();
            if is_better {
                *best = candidate;
            }
            is_better
        });
    }
    Some(best)
}

type Pass = fn(&Plan, &mut Candidate, Attempt<'_>);
/// Replaces the best candidate if the new candidate fails often enough. Returns true if replaced.
type Attempt<'a> = &'a mut dyn FnMut(&mut Candidate, Candidate) -> bool;

/// Finds a first candidate that fails. Tries the faults near the anomaly, and then the whole run. If none
/// fails often enough, tries them all again and allows one more miss.
fn reproduce(search: &mut LiveShrinker<'_>, original: &Original, recovery: Duration) -> Option<Candidate> {
    let whole = &original.whole;
    let count = whole.faults.len();
    let singles = (0..count.min(SINGLE_GUESSES)).map(|only| whole.keeping(|rank| rank == only));
    let sizes = successors(Some(2), |size| Some(size * 2)).take_while(|size| *size < count);
    let nearest = sizes.map(|size| whole.keeping(|rank| rank < size));
    let mut guesses: Vec<Candidate> =
        singles.chain(nearest).map(|guess| guess.idle_at_most(recovery)).collect();
    // Also try each series of faults at message points as a whole. Its damage may show only at the end of the
    // run, so the distance from the anomaly is no guide.
    let rounds =
        whole.faults.chunk_by(|one, next| one.fault.kind() == next.fault.kind() && next.is_at_message());
    let mut rounds: Vec<_> = rounds.filter(|round| (2..count).contains(&round.len())).collect();
    rounds.order_by_key(|round| round.iter().map(|fault| fault.rank).min());
    let rounds =
        rounds.into_iter().map(|round| Candidate { faults: round.to_vec(), ..*whole }.idle_at_most(recovery));
    guesses.splice(count.min(SINGLE_GUESSES)..count.min(SINGLE_GUESSES), rounds);
    guesses.splice(0..0, races(original).into_iter().map(|race| race.idle_at_most(recovery)));
    guesses.extend([whole.clone(), whole.clone().without_leaders()]);
    // The damage may come from another mix than the one in which it has shown.
    guesses.extend(original.plan.changes_mix().then(|| Candidate { mix: None, ..whole.clone() }));
    for misses in 1..=search.budget.tries * 2 {
        if misses > search.budget.tries {
            guesses.retain(|guess| guess.faults.len() == count || search.tally(guess).failed > 0);
        }
        if let Some(found) = search.accept("reproducing", &guesses, Threshold { failures: 2, misses }) {
            return Some(guesses.swap_remove(found));
        }
    }
    None
}

/// If the fault nearest to the anomaly is `preempt`, candidates that only hold one kind of call. That call is
/// then held more often, so a race is likelier than in the original run.
fn races(original: &Original) -> Vec<Candidate> {
    let mut race = original.whole.clone();
    race.faults.retain(|timed| matches!(timed.fault, Fault::Preempt { .. }));
    if race.faults.iter().all(|timed| timed.rank != 0) {
        return Vec::new();
    }
    original.held_calls.chunks(1).take(SINGLE_GUESSES).map(|name| with_calls(&race, name)).collect()
}

/// The threshold for a candidate that leaves out faults or calls of `from`. It allows at least the misses
/// that the user asked for, since `from` may have been accepted after a few lucky runs.
fn removal_threshold(search: &mut LiveShrinker<'_>, from: &Candidate) -> Threshold {
    Threshold { failures: 2, misses: search.budget.tries.max(search.tally(from).misses() + 1) }
}

/// Removes faults, beginning with those far from the anomaly. Gaps between the remaining faults are cut to
/// `idle`.
fn fewer_faults(search: &mut LiveShrinker<'_>, from: &Candidate, idle: Duration) -> Candidate {
    let threshold = removal_threshold(search, from);
    let mut ranks: Vec<usize> = from.faults.iter().map(|fault| fault.rank).collect();
    ranks.order_by_key(|rank| Reverse(*rank));
    let with = |ranks: &[usize]| from.keeping(|rank| ranks.contains(&rank)).idle_at_most(idle);
    let search = RefCell::new(search);
    let left = minimize(ranks, &|count, ranks| {
        let candidates: Vec<Candidate> = (0..count).map(|number| with(&ranks(number))).collect();
        search.borrow_mut().accept("fewer faults", &candidates, threshold)
    });
    if left.len() == from.faults.len() { from.clone() } else { with(&left) }
}

/// Lets each `preempt` hold only the system calls with these names.
fn with_calls(from: &Candidate, names: &[String]) -> Candidate {
    let mut candidate = from.clone();
    for timed in &mut candidate.faults {
        if let Fault::Preempt { calls, .. } = &mut timed.fault {
            *calls = names.to_vec();
        }
    }
    candidate
}

/// Restricts `preempt` to the system calls that the failure needs. `held` begins with the likeliest.
fn fewer_calls(search: &mut LiveShrinker<'_>, from: &Candidate, held: &[String]) -> Option<Candidate> {
    let with = |names: &[String]| with_calls(from, names);
    let has_one_call = held.chunks(1).any(|name| with(name) == *from);
    if held.is_empty() || with(held) == with(&[]) || has_one_call {
        return None;
    }
    let threshold = removal_threshold(search, from);
    let singles: Vec<Candidate> = held.chunks(1).take(SINGLE_GUESSES).map(with).collect();
    if let Some(found) = search.accept("fewer calls", &singles, threshold) {
        return singles.into_iter().nth(found);
    }
    let search = RefCell::new(search);
    let left = minimize(held.iter().rev().cloned().collect(), &|count, names| {
        // An empty list would mean all calls.
        let lists = (0..count).map(names).take_while(|names| !names.is_empty());
        let candidates: Vec<Candidate> = lists.map(|names| with(&names)).collect();
        search.borrow_mut().accept("fewer calls", &candidates, threshold)
    });
    (left.len() < held.len()).then(|| with(&left))
}

/// Moves the last crash to a point at which it always fails, if it has no point or fails only sometimes.
fn at_a_point(search: &mut LiveShrinker<'_>, from: &Candidate, points: &[Point]) -> Option<Candidate> {
    let last = from.faults.iter().rposition(|timed| timed.fault.kind().takes_crash_point())?;
    if let Some(point) = &from.faults[last].point
        && (point.file().is_none_or(|point| point.during != NodePhase::Serving)
            || search.tally(from).misses() == 0)
    {
        return None;
    }
    let mut candidates = vec![from.clone(); points.len()];
    for (candidate, point) in candidates.iter_mut().zip(points) {
        candidate.faults[last].point = Some(point.clone());
    }
    let found = search.accept("crash points", &candidates, Threshold { failures: 3, misses: 1 })?;
    Some(candidates.swap_remove(found))
}

/// Simplifies each point: lowers its `skip`, and removes the operations that must precede it (`after`). A
/// `write` or `fsync` that follows the removal of a file keeps that condition, since it would otherwise match
/// every request.
fn simpler_points(_: &Plan, best: &mut Candidate, attempt: Attempt<'_>) {
    for position in 0..best.faults.len() {
        let Some(point) = best.faults[position].point.clone() else { continue };
        for skip in 0..point.skip().min(SKIP_GUESSES) {
            let mut candidate = best.clone();
            candidate.faults[position].point = Some(point.skipping(skip));
            if attempt(best, candidate) {
                break;
            }
        }
        let Point::File(point) = point else { continue };
        let is_common = point.during == NodePhase::Serving
            && matches!(point.operation.split(' ').next(), Some("write" | "fsync"));
        if is_common && point.after.iter().any(|operation| is_removal(operation)) {
            continue;
        }
        let mut candidate = best.clone();
        if let Some(Point::File(point)) = &mut candidate.faults[position].point {
            point.after.clear();
            attempt(best, candidate);
        }
    }
}

fn simpler_targets(base: &Plan, best: &mut Candidate, attempt: Attempt<'_>) {
    for position in 0..best.faults.len() {
        if let Some(fault) = on_leader_only(base, &best.faults[position]) {
            let mut candidate = best.clone();
            candidate.faults[position].fault = fault;
            attempt(best, candidate);
        }
    }
}

/// Cuts all idle time at once, and then halves each period to whole seconds, the longest first.
fn less_time(_: &Plan, best: &mut Candidate, attempt: Attempt<'_>) {
    attempt(best, best.clone().idle_at_most(MIN_PERIOD));
    let mut periods: Vec<(usize, Period)> = best.periods().into_iter().enumerate().collect();
    periods.order_by_key(|(_, period)| Reverse(period.length));
    for (position, _) in periods {
        loop {
            let period = best.periods()[position];
            let half = Duration::from_secs(period.length.as_secs().div_ceil(2)).max(MIN_PERIOD);
            if !attempt(best, best.clone().shortened(period, half)) {
                break;
            }
        }
    }
}

/// Tries the default mix, and else the default of each option by itself.
fn default_mix(_: &Plan, best: &mut Candidate, attempt: Attempt<'_>) {
    if attempt(best, Candidate { mix: Some(Mix::default()), ..best.clone() }) {
        return;
    }
    for (option, _) in best.mix.unwrap_or_default().values() {
        attempt(best, Candidate { mix: best.mix.map(|mix| mix.without(option)), ..best.clone() });
    }
}

fn fewer_clients(_: &Plan, best: &mut Candidate, attempt: Attempt<'_>) {
    while attempt(best, Candidate { clients: best.clients.div_ceil(2), ..best.clone() }) {}
}

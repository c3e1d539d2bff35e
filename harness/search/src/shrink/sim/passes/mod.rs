//! The order in which a run is simplified.
//!
//! A round removes whole faults, then clients, then single operations; then it reduces the targets and
//! durations of the remaining faults, the idle time between events, and the effects on single messages. After
//! each pass, everything after the failure is cut off. Rounds repeat until one changes nothing. A smaller
//! cluster is tried once, early, while there are enough operations to fail in another way. Finally the number
//! of clients is reduced.

mod cluster;
mod faults;
pub(super) mod generated;
mod idle_time;
mod messages;
pub(super) mod window;

use std::time::Duration;

use rashomon_core::Time;
use rashomon_plan::schedule::{Schedule, ScheduledOp};

use super::search::Shrinker;
use crate::shrink::minimize::minimize;

/// How long a run continues after the failure, tried in this order. Some failures show only when open
/// operations end.
const MARGINS: [Duration; 4] = [
    Duration::from_millis(1),
    Duration::from_millis(100),
    Duration::from_millis(500),
    Duration::from_millis(1200),
];

/// Simplifies a failing run until nothing changes, or the search reaches a limit.
pub(super) fn all(search: &Shrinker<'_>, whole: &Schedule) -> Schedule {
    search.step("the end", whole);
    let mut current = cut(search, whole.clone());
    let mut first = true;
    loop {
        let before = current.clone();
        search.step("faults", &current);
        current = cut(search, fewer_faults(search, &current));
        if first {
            first = false;
            search.step("nodes", &current);
            current = cut(search, cluster::smaller(search, whole, current));
            search.step("faults", &current);
            current = cut(search, fewer_faults(search, &current));
        }
        search.step("clients", &current);
        current = fewer_clients(search, &current);
        search.step("ops", &current);
        current = cut(search, fewer_ops(search, &current));
        search.step("targets", &current);
        current = faults::narrower(search, current);
        search.step("times", &current);
        current = cut(search, faults::shorter(search, current));
        current = cut(search, idle_time::reduce(search, current));
        current = cut(search, idle_time::round(search, current));
        search.step("messages", &current);
        current = cut(search, messages::untouched(search, current));
        if search.is_over() || (current.faults() == before.faults() && current.ops == before.ops) {
            break;
        }
    }
    search.step("clients", &current);
    cluster::fewest_clients(search, current)
}

/// Removes everything after the failure.
fn cut(search: &Shrinker<'_>, current: Schedule) -> Schedule {
    let Some(found) = search.fails(&current) else { return current };
    let limits: Vec<Duration> = MARGINS
        .iter()
        .map(|margin| found.since(Time::ZERO) + *margin)
        .filter(|limit| *limit < current.plan.time_limit)
        .collect();
    let shorter = |number: usize| current.up_to(limits[number]);
    match search.first(limits.len(), &shorter) {
        Some(number) => shorter(number),
        None => current,
    }
}

fn fewer_faults(search: &Shrinker<'_>, current: &Schedule) -> Schedule {
    let left = minimize(current.faults().to_vec(), &|count, faults| {
        search.first(count, &|number| current.with_faults(faults(number)))
    });
    current.with_faults(left)
}

fn fewer_clients(search: &Shrinker<'_>, current: &Schedule) -> Schedule {
    let of = |clients: &[u64]| -> Schedule {
        let ops = current.ops.iter().filter(|op| clients.contains(&op.process)).cloned().collect();
        Schedule { ops, ..current.clone() }
    };
    let all: Vec<u64> = current.clients().into_iter().map(|(process, _)| process).collect();
    let left = minimize(all, &|count, clients| search.first(count, &|number| of(&clients(number))));
    of(&left)
}

fn fewer_ops(search: &Shrinker<'_>, current: &Schedule) -> Schedule {
    let with = |ops: Vec<ScheduledOp>| Schedule { ops, ..current.clone() };
    let left = minimize(current.ops.clone(), &|count, ops| search.first(count, &|number| with(ops(number))));
    with(left)
}

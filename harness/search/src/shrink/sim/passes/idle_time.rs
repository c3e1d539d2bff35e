//! Removes idle time.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_plan::RecordedFault;
use rashomon_plan::schedule::{Schedule, ScheduledOp};

use super::super::search::Shrinker;

/// Gaps between events of up to this length are not shortened.
const SHORT: Duration = Duration::from_millis(4);
/// The lengths to which a gap is shortened, in sixteenths of the gap and in the order in which they are
/// tried.
const LEFT: [u32; 5] = [0, 2, 4, 8, 12];

/// Moves faults and operations closer to the events before them.
pub(super) fn reduce(search: &Shrinker<'_>, mut current: Schedule) -> Schedule {
    let mut place = 0;
    while let Some((from, to)) = gaps(&current).get(place).copied() {
        let candidate =
            |number: usize| earlier(&current, to, to.saturating_sub(from) * (16 - LEFT[number]) / 16);
        match search.first(LEFT.len(), &candidate) {
            Some(number) => current = candidate(number),
            None => place += 1,
        }
        if search.is_over() {
            break;
        }
    }
    current
}

/// Rounds all times to 10 ms, 1 ms or 10 µs.
pub(super) fn round(search: &Shrinker<'_>, current: Schedule) -> Schedule {
    const UNITS: [Duration; 3] =
        [Duration::from_millis(10), Duration::from_millis(1), Duration::from_micros(10)];
    let candidate = |number: usize| {
        let unit = UNITS[number].as_nanos();
        // The cast loses nothing, since a schedule lasts at most a day.
        moved(&current, |time| Duration::from_nanos((time.as_nanos() / unit * unit) as u64))
    };
    match search.first(UNITS.len(), &candidate) {
        Some(number) => candidate(number),
        None => current,
    }
}

/// The gaps between events, as start and end.
fn gaps(current: &Schedule) -> Vec<(Duration, Duration)> {
    let faults = current.faults().iter().flat_map(|fault| [Some(fault.at), fault.until]).flatten();
    let ops = current.ops.iter().map(|op| op.at);
    let times: BTreeSet<Duration> = faults.chain(ops).chain([Duration::ZERO]).collect();
    let times: Vec<Duration> = times.into_iter().collect();
    times
        .windows(2)
        .map(|pair| (pair[0], pair[1]))
        .filter(|(from, to)| to.saturating_sub(*from) > SHORT)
        .collect()
}

/// Moves all events from `when` on to an earlier time. The end of the run stays, since the effects of an
/// event may take as long as before.
fn earlier(current: &Schedule, when: Duration, by: Duration) -> Schedule {
    moved(current, |time| if time >= when { time.saturating_sub(by) } else { time })
}

/// Applies `to` to the time of each fault and operation. `to` must preserve the order of times.
fn moved(current: &Schedule, to: impl Fn(Duration) -> Duration) -> Schedule {
    let faults = current.faults().iter().map(|fault| RecordedFault {
        at: to(fault.at),
        until: fault.until.map(&to),
        ..fault.clone()
    });
    let ops = current.ops.iter().map(|op| ScheduledOp { at: to(op.at), ..op.clone() }).collect();
    Schedule { ops, ..current.clone() }.with_faults(faults.collect())
}

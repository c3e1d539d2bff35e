//! Exempts messages from faults where the failure does not depend on them.

use std::collections::BTreeSet;

use rashomon_core::Link;
use rashomon_plan::schedule::Schedule;
use rashomon_sim::Override;

use super::super::search::Shrinker;
use crate::shrink::minimize::minimize;

/// How often the pass repeats. A message that is now delivered can cause new messages, which faults then
/// affect.
const ROUNDS: u32 = 4;

/// Restores normal delivery of dropped, delayed, duplicated or corrupted messages, as long as the run still
/// fails.
pub(super) fn untouched(search: &Shrinker<'_>, mut current: Schedule) -> Schedule {
    let mut matter: BTreeSet<(Link, u64)> = BTreeSet::new();
    for _ in 0..ROUNDS {
        let touched: Vec<(Link, u64)> =
            search.touched(&current).into_iter().filter(|message| !matter.contains(message)).collect();
        if touched.is_empty() {
            break;
        }
        let all: BTreeSet<(Link, u64)> = touched.iter().copied().collect();
        let but = |kept: &[(Link, u64)]| -> Schedule {
            let kept: BTreeSet<&(Link, u64)> = kept.iter().collect();
            let passed = all.iter().filter(|message| !kept.contains(message));
            let mut messages = current.messages.clone();
            messages.extend(passed.map(|message| (*message, Override::Pass)));
            Schedule { messages, ..current.clone() }
        };
        let left = minimize(touched, &|count, kept| search.first(count, &|number| but(&kept(number))));
        current = but(&left);
        matter.extend(left);
    }
    current
}
